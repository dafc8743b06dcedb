//! Web ACLs: compiles and evaluates the rules of AWS WAF.
