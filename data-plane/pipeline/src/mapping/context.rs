//! What templates read of a request beside its body.
//!
//! AWS: "API Gateway mapping template and access logging variable reference". Values are made when a template asks for them. Path
//! variables stay percent-encoded as they were sent, and queries are decoded, as for Lambda functions (recorded on AWS). Header
//! names are lost in lower case before they come here, while AWS has them as they were sent: they are shown as most clients write
//! them, `X-Api-Key`.

use std::borrow::Cow;

use sluice_compile::ContextVariable;
use sluice_integrate::query;
use sluice_template::{AsParameters, Map, Parameters, Value, Variables, json};

use crate::values::{RequestValues, RouteView, lossy, title_case};

/// `$context`.
pub(super) struct Context<'a>(pub(super) &'a RequestValues<'a>);

/// `$stageVariables`.
pub(super) struct Stage<'a>(pub(super) &'a RequestValues<'a>);

/// `$input.params`.
pub(super) struct Sent<'a>(pub(super) &'a RequestValues<'a>);

/// What `$context` shows as a whole.
const NAMES: [&str; 16] = [
    "accountId",
    "apiId",
    "deploymentId",
    "domainName",
    "domainPrefix",
    "extendedRequestId",
    "httpMethod",
    "isCanaryRequest",
    "path",
    "protocol",
    "requestId",
    "requestTime",
    "requestTimeEpoch",
    "resourceId",
    "resourcePath",
    "stage",
];
/// What `$context.identity` shows as a whole.
const IDENTITY: [&str; 9] = [
    "identity.accessKey",
    "identity.accountId",
    "identity.apiKey",
    "identity.apiKeyId",
    "identity.caller",
    "identity.sourceIp",
    "identity.user",
    "identity.userAgent",
    "identity.userArn",
];

impl Variables for Context<'_> {
    fn variable(&self, name: &str) -> Option<Value> {
        match name {
            "" => {
                let all = self.group(&NAMES);
                all.put_text("identity", Value::Map(self.group(&IDENTITY)));
                if let Some(authorizer) = self.authorizer() {
                    all.put_text("authorizer", authorizer);
                }
                Some(Value::Map(all))
            }
            "identity" => Some(Value::Map(self.group(&IDENTITY))),
            "authorizer" => self.authorizer(),
            name => self.text(name).map(|value| text(&value)),
        }
    }

    fn text(&self, name: &str) -> Option<Cow<'_, str>> {
        match name.strip_prefix("authorizer.") {
            Some(name) => self.0.authorizer(name),
            None => self.0.context(ContextVariable::parse(name)?),
        }
    }
}

impl Context<'_> {
    /// All that an authorizer says of the caller.
    fn authorizer(&self) -> Option<Value> {
        let context = self.0.authorized?.decision.context();
        json::parse(&serde_json::to_string(context).ok()?)
    }

    fn group(&self, names: &[&str]) -> Map {
        let map = Map::default();
        for name in names {
            if let Some(value) = self.variable(name) {
                map.put_text(name.trim_start_matches("identity."), value);
            }
        }
        map
    }
}

impl Variables for Stage<'_> {
    fn variable(&self, name: &str) -> Option<Value> {
        let variables = self.0.stage.as_ref()?.variables;
        if !name.is_empty() {
            return variables.get(name).map(text);
        }
        let map = Map::default();
        variables.iter().for_each(|(name, value)| map.put_text(name, text(value)));
        Some(Value::Map(map))
    }
}

fn text(value: &str) -> Value {
    Value::Text(value.into())
}

impl AsParameters for Sent<'_> {
    fn parameters(&self) -> Cow<'_, Parameters<'_>> {
        let request = &self.0.request;
        let query = query::parameters(request.uri.query().unwrap_or_default());
        let header =
            request.headers.iter().map(|(name, value)| (title_case(name.as_str()).into(), lossy(value.as_bytes())));
        Cow::Owned(Parameters {
            path: self
                .0
                .route
                .iter()
                .flat_map(RouteView::variables)
                .map(|(name, value)| (name.into(), value.into()))
                .collect(),
            querystring: query.map(|one| (query::decoded(one.name), query::decoded(one.value))).collect(),
            header: header.collect(),
        })
    }

    fn parameter(&self, name: &str) -> Option<Cow<'_, str>> {
        self.0.parameter(name)
    }
}
