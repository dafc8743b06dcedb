//! Finds the REST APIs whose resource policy admits no client, and the private APIs that would become public.

use serde_json::{Value, json};
use sluice_model::Diagnostic;
use sluice_policy::{Asked, Attached, Policy, Verdict};

use super::failing::entries;
use crate::codes;

/// The stage that the command creates for an API without stages.
pub(super) const TRIAL_STAGE: &str = "check";
const API_ARN: &str = "arn:aws:execute-api:us-east-1:000000000000:0000000000";
/// The condition keys that only requests to a private API have.
const VPC_KEYS: [&str; 3] = ["aws:sourcevpc", "aws:sourcevpce", "aws:vpcsourceip"];
/// The prefixes of the condition keys that only signed requests have.
const SIGNER_KEYS: [&str; 6] = [
    "aws:principalaccount",
    "aws:principalarn",
    "aws:principaltag/",
    "aws:principaltype",
    "aws:userid",
    "aws:username",
];
const MAKE_PRIVATE: &str = "set the endpoint type to PRIVATE; in OpenAPI, add `types: [PRIVATE]` to \
                            x-amazon-apigateway-endpoint-configuration";

/// Returns the warnings about the endpoint type and the resource policy of an exported API.
pub(super) fn warnings(spec: &Value) -> Vec<Diagnostic> {
    let parsed = spec["policy"].as_str().and_then(|text| serde_json::from_str::<Value>(text).ok());
    let statements = &parsed.as_ref().unwrap_or(&spec["policy"])["Statement"];
    let endpoint = &spec["endpointConfiguration"];
    let access = Access {
        spec,
        statements: items(statements),
        is_private: items(&endpoint["types"]).iter().any(|kind| kind == "PRIVATE"),
    };
    let mut found = if statements.is_null() { Vec::new() } else { access.denials() };
    // AWS's exports omit the endpoint type, even that of a private API.
    let is_type_unknown = items(&endpoint["types"]).is_empty() && items(&endpoint["vpcEndpointIds"]).is_empty();
    if found.is_empty() && is_type_unknown && access.has_vpc_condition() {
        let message = "the policy has VPC conditions, but an API without an endpoint type is public";
        let remedy = format!("{MAKE_PRIVATE}. Use REGIONAL for a public API");
        found.push(Diagnostic::warning(codes::ENDPOINT_TYPE_UNKNOWN, "endpointConfiguration", message).hint(remedy));
    }
    found
}

/// Returns the values of a field that holds a list or a single value.
fn items(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(items) => items,
        single => std::slice::from_ref(single),
    }
}

struct Access<'a> {
    spec: &'a Value,
    statements: &'a [Value],
    is_private: bool,
}

impl Access<'_> {
    /// Reports a policy that rejects every request, or else the methods whose callers it allows on no resource.
    ///
    /// A policy that closes only some paths or stages is assumed to be deliberate.
    fn denials(&self) -> Vec<Diagnostic> {
        // A statement that matches nothing has a more precise warning.
        let lints = sluice_policy::lint(&json!({"Statement": self.statements}).to_string(), Attached::ToResource, None);
        let has_warning = lints.into_iter().any(|lint| lint.code == "policy-never-matches");
        if has_warning {
            return Vec::new();
        }
        let remedy = if !self.is_private && self.has_vpc_condition() {
            format!("only requests to a private API come from a VPC, so {MAKE_PRIVATE}")
        } else {
            "add an Allow statement that applies to the clients, or narrow the Deny statement".to_owned()
        };
        let warning = |at: String, message: &str| Diagnostic::warning(codes::ROUTE_FAILS, at, message).hint(&remedy);
        // A policy that cannot be read has its own error.
        let (Some(signed), Some(unsigned)) = (self.best_case(true), self.best_case(false)) else { return Vec::new() };
        let stages = self.stages();
        let allows_unsigned = self.allows_unsigned_requests();
        let mut found = Vec::new();
        let mut reachable = Vec::new();
        for (path, resource) in entries(&self.spec["resources"]) {
            for (verb, method) in entries(&resource["methods"]) {
                let is_signed = method["authorizationType"] == "AWS_IAM";
                // The policy of the caller or of a Lambda authorizer can allow the request instead.
                let has_second_policy = is_signed || method["authorizationType"] == "CUSTOM";
                // One ARN cannot represent all the requests to such a method.
                let is_variable = verb == "ANY" || path.contains('{');
                let policy = if is_signed { &signed } else { &unsigned };
                reachable.push(stages.iter().any(|stage| match evaluate(policy, &format!("{stage}/{verb}{path}")) {
                    Verdict::Allowed => true,
                    Verdict::Denied => false,
                    Verdict::Silent => has_second_policy || (is_variable && allows_unsigned),
                }));
                if !has_second_policy && !allows_unsigned {
                    let at = format!("resources[{path:?}].methods[{verb:?}].authorizationType");
                    found.push(warning(at, "the resource policy allows no anonymous request, so clients get 403"));
                }
            }
        }
        if !reachable.is_empty() && !reachable.contains(&true) {
            return vec![warning("policy".to_owned(), "the resource policy rejects every request, so clients get 403")];
        }
        found
    }

    fn has_vpc_condition(&self) -> bool {
        let operators = self.statements.iter().flat_map(|statement| entries(&statement["Condition"]));
        operators.flat_map(|(_, keys)| entries(keys)).any(|(key, _)| VPC_KEYS.contains(&&*key.to_ascii_lowercase()))
    }

    /// Returns the API's stages or, if it has none yet, every name that the policy may mean as a stage.
    fn stages(&self) -> Vec<&str> {
        let mut stages: Vec<_> = entries(&self.spec["stages"]).map(|(name, _)| name.as_str()).collect();
        if stages.iter().all(|name| *name == TRIAL_STAGE) {
            let patterns = self.statements.iter().flat_map(|statement| items(&statement["Resource"]));
            stages.extend(patterns.filter_map(|pattern| pattern.as_str()?.split('/').nth(1)));
            stages.push(TRIAL_STAGE);
            stages.sort_unstable();
            stages.dedup();
        }
        stages
    }

    /// Returns whether an `Allow` can apply to an unsigned request, on any resource.
    fn allows_unsigned_requests(&self) -> bool {
        let grants = self.statements.iter().filter(|statement| statement["Effect"] == "Allow");
        grants.filter_map(|statement| self.relax(statement, false)).any(|mut statement| {
            statement["Resource"] = json!("*");
            compile(vec![statement]).is_none_or(|policy| evaluate(&policy, TRIAL_STAGE) == Verdict::Allowed)
        })
    }

    /// Compiles the policy as it applies to the most privileged client.
    fn best_case(&self, is_signed: bool) -> Option<Policy> {
        compile(self.statements.iter().filter_map(|statement| self.relax(statement, is_signed)).collect())
    }

    /// Removes the conditions of an `Allow` that a client may meet. Returns `None` for a `Deny` that a client may avoid.
    fn relax(&self, statement: &Value, is_signed: bool) -> Option<Value> {
        let mut fields = statement.as_object()?.clone();
        let mut depends_on_request = is_signed && fields.contains_key("NotPrincipal");
        if fields.remove("NotResource").is_some() {
            fields.insert("Resource".to_owned(), json!("*"));
            depends_on_request = true;
        }
        fields.remove("Condition");
        let mut relaxed = Value::Object(fields);
        for (operator, keys) in entries(&statement["Condition"]) {
            for (key, values) in entries(keys) {
                if self.is_absent(key, is_signed) {
                    relaxed["Condition"][operator][key] = values.clone();
                } else {
                    depends_on_request = true;
                }
            }
        }
        (statement["Effect"] == "Allow" || !depends_on_request).then_some(relaxed)
    }

    /// Returns whether every request lacks a condition key.
    fn is_absent(&self, key: &str, is_signed: bool) -> bool {
        let key = key.to_ascii_lowercase();
        (!self.is_private && VPC_KEYS.contains(&&*key))
            || (!is_signed && SIGNER_KEYS.iter().any(|prefix| key.starts_with(prefix)))
    }
}

fn compile(mut statements: Vec<Value>) -> Option<Policy> {
    // A policy needs a statement. This one does not apply to invocations.
    statements
        .push(json!({"Effect": "Deny", "Principal": "*", "Action": "execute-api:InvalidateCache", "Resource": "*"}));
    let document = json!({"Version": "2012-10-17", "Statement": statements});
    Policy::read(&document, Attached::ToResource).ok().map(|policy| policy.bound_to_api(API_ARN))
}

/// Evaluates a request for `STAGE/METHOD/PATH` that has no condition keys.
fn evaluate(policy: &Policy, route: &str) -> Verdict {
    policy.judge(&Asked { action: "execute-api:Invoke", resource: &format!("{API_ARN}/{route}"), facts: &() })
}
