//! Obtains and renews certificates with ACME.
