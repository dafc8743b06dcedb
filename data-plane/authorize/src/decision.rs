//! The decision of an authorizer.
//!
//! AWS: "Output from an API Gateway Lambda authorizer".

use std::{borrow::Cow, fmt, time::Instant};

use serde_json::{Map, Value};
use sluice_model::limits;
use sluice_policy::{Asked, Policy, Verdict};

/// Where the context has what a token says.
const CLAIMS: &str = "claims";

/// What an authorizer says of a caller.
#[derive(Debug)]
pub struct Decision {
    /// What its function said, as texts, with the `principalId`; or the `claims` of a token.
    context: Map<String, Value>,
    /// `None`: a token, which allows what its scopes do.
    policy: Option<Policy>,
    usage_key: Option<Box<str>>,
    /// Bytes of the answer that it was read from.
    bytes: usize,
    /// When a token expires.
    until: Option<Instant>,
}

/// Why an answer is no decision; for logs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Malformed(String);

impl fmt::Display for Malformed {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "the authorizer's response is malformed: {}", self.0)
    }
}

impl Decision {
    /// Reads what the function of an authorizer has answered.
    ///
    /// # Errors
    /// The response is too large, lacks a principal or a valid policy, or has a list or an object as a context value.
    pub fn read(answer: &[u8]) -> Result<Self, Malformed> {
        let malformed = |why: &str| Malformed(why.to_owned());
        if answer.len() > limits::AUTHORIZER_RESULT_BYTES_MAX {
            return Err(Malformed(format!("it is larger than {} bytes", limits::AUTHORIZER_RESULT_BYTES_MAX)));
        }
        let Ok(Value::Object(mut answer_of)) = serde_json::from_slice(answer) else {
            return Err(malformed("expected an object"));
        };
        let principal = answer_of.remove("principalId").as_ref().and_then(text_of);
        let principal = principal.ok_or_else(|| malformed("principalId must be a string"))?;
        let policy = answer_of.get("policyDocument").ok_or_else(|| malformed("policyDocument is missing"))?;
        let policy = Policy::from_authorizer(policy).map_err(|problems| {
            let first = problems.iter().next().map(ToString::to_string);
            Malformed(format!("policyDocument: {}", first.unwrap_or_default()))
        })?;
        let mut context = match answer_of.remove("context") {
            None | Some(Value::Null) => Map::new(),
            Some(Value::Object(context)) => context,
            Some(_) => return Err(malformed("context must be an object")),
        };
        context.retain(|_, value| !value.is_null());
        for (name, value) in &mut context {
            let text = text_of(value);
            *value =
                text.ok_or_else(|| Malformed(format!("context.{name} must be a string, number or boolean")))?.into();
        }
        context.insert("principalId".to_owned(), principal.into());
        let usage_key = answer_of.get("usageIdentifierKey").and_then(Value::as_str).map(Into::into);
        Ok(Self { context, policy: Some(policy), usage_key, bytes: answer.len(), until: None })
    }

    /// What a verified token says, until it expires.
    pub(crate) fn of_claims(claims: Map<String, Value>, bytes: usize, until: Option<Instant>) -> Self {
        let context = [(CLAIMS.to_owned(), claims.into())].into_iter().collect();
        Self { context, policy: None, usage_key: None, bytes, until }
    }

    /// Says whether the caller may do what it asks. A token allows it to whoever has one.
    pub fn judge(&self, asked: &Asked<'_>) -> Verdict {
        self.policy.as_ref().map_or(Verdict::Allowed, |policy| policy.judge(asked))
    }

    /// Whether there is anything that the caller may do.
    pub(crate) fn allows_something(&self) -> bool {
        self.policy.as_ref().is_none_or(Policy::allows_something)
    }

    /// Returns the policy by which it judges; `None`: a token.
    pub fn policy(&self) -> Option<&Policy> {
        self.policy.as_ref()
    }

    /// Returns the value of `$context.authorizer.NAME`: of a token `claims.NAME`.
    pub fn value(&self, name: &str) -> Option<Cow<'_, str>> {
        let of_token = || self.context.get(CLAIMS)?.get(name.strip_prefix("claims.")?);
        self.context.get(name).or_else(of_token)?.as_str().map(Cow::Borrowed)
    }

    /// Says whether a token has one of these scopes.
    pub fn has_scope(&self, scopes: &[Box<str>]) -> bool {
        let granted = self.value("claims.scope").or_else(|| self.value("claims.scp")).unwrap_or_default();
        granted.split([' ', ',']).any(|granted| scopes.iter().any(|scope| **scope == *granted))
    }

    /// Returns all of `$context.authorizer`.
    pub fn context(&self) -> &Map<String, Value> {
        &self.context
    }

    /// Returns the API key by whose plans the caller is counted, if the authorizer has named one.
    pub fn usage_key(&self) -> Option<&str> {
        self.usage_key.as_deref()
    }

    /// The same decision without that key.
    #[must_use]
    pub fn without_usage_key(self) -> Self {
        Self { usage_key: None, ..self }
    }

    /// The end of the time for which it may be kept, `until` at the latest.
    pub(crate) fn holds_until(&self, until: Instant) -> Instant {
        self.until.map_or(until, |expires| expires.min(until))
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }
}

/// What is no list and no object, as a text.
fn text_of(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn answer() -> Value {
        let statement = json!({"Effect": "Allow", "Action": "execute-api:Invoke", "Resource": "arn:a/*"});
        json!({"principalId": "me", "policyDocument": {"Version": "2012-10-17", "Statement": [statement]}})
    }

    fn read(answer: &Value) -> Result<Decision, Malformed> {
        Decision::read(answer.to_string().as_bytes())
    }

    #[test]
    fn values_of_the_context_are_texts() {
        let mut answer = answer();
        answer["context"] = json!({"text": "value", "number": 1, "truth": true});
        answer["usageIdentifierKey"] = "key".into();
        let decision = read(&answer).unwrap();
        let values = ["principalId", "text", "number", "truth", "none"].map(|name| decision.value(name));
        let expected = [Some("me"), Some("value"), Some("1"), Some("true"), None];
        assert_eq!(values.each_ref().map(|value| value.as_deref()), expected);
        assert_eq!(decision.usage_key(), Some("key"));
        let judge = |resource| decision.judge(&Asked { action: "execute-api:Invoke", resource, facts: &() });
        assert_eq!([judge("arn:a/b"), judge("arn:b")], [Verdict::Allowed, Verdict::Silent]);
    }

    #[test]
    fn responses_from_blueprints_and_serializers_are_valid() {
        let judge = |answer: &Value| {
            let decision = read(answer).unwrap();
            assert_eq!(decision.value("unset"), None);
            decision.judge(&Asked { action: "execute-api:Invoke", resource: "arn:a/b", facts: &() })
        };
        let many: Vec<String> = (0..1_000).map(|number| format!("arn:other/prod/GET/pets/{number}")).collect();
        for deny in [
            json!({"Effect": "Deny", "Action": "execute-api:Invoke", "Resource": [], "Condition": {}}),
            json!({"Effect": "Deny", "Action": [], "Resource": "*"}),
            json!({"Sid": null, "Effect": "Deny", "Action": "*", "Resource": "x", "NotResource": null, "Condition": null}),
            json!({"Effect": "Deny", "Action": "*", "Resource": many}),
        ] {
            let mut answer = answer();
            answer["policyDocument"]["Statement"].as_array_mut().unwrap().push(deny);
            answer["context"] = json!({"unset": null});
            assert_eq!(judge(&answer), Verdict::Allowed);
        }
        let with = |statements: Value| json!({"principalId": "me", "policyDocument": {"Statement": statements}});
        assert_eq!(judge(&with(Value::Null)), Verdict::Silent);
        assert_eq!(judge(&with(json!({"Effect": "Allow", "Action": "*", "Resource": []}))), Verdict::Silent);
        assert!(read(&with(json!({"Effect": "Allow", "Action": "*", "NotResource": []}))).is_err());
    }

    #[test]
    fn an_operator_without_keys_is_malformed_but_compiles_in_a_stored_policy() {
        let mut response = answer();
        response["policyDocument"]["Statement"][0]["Condition"] = json!({});
        assert!(read(&response).is_ok());
        response["policyDocument"]["Statement"][0]["Condition"] = json!({"IpAddress": {}});
        assert!(read(&response).unwrap_err().to_string().contains("no condition key"));
        assert!(Policy::read(&response["policyDocument"], sluice_policy::Attached::ToCaller).is_ok());
    }

    #[test]
    fn what_aws_refuses_is_no_decision() {
        assert!(read(&answer()).is_ok());
        let with = |name: &str, value: Value| {
            let mut answer = answer();
            answer[name] = value;
            read(&answer).is_err()
        };
        assert!(with("principalId", Value::Null));
        assert!(with("policyDocument", Value::Null));
        assert!(with("policyDocument", json!({"Statement": [{"Effect": "Allow"}]})));
        assert!(with("context", json!({"list": ["a"]})));
        assert!(with("context", json!({"object": {}})));
        assert!(with("context", json!("text")));
        assert!(with("padding", json!("x".repeat(limits::AUTHORIZER_RESULT_BYTES_MAX))));
        assert!(Decision::read(b"null").is_err() && Decision::read(b"").is_err());
    }
}
