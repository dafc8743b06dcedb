//! OAuth protected resource metadata (RFC 9728), from which a client learns where to get a token.

use std::collections::BTreeSet;

use http::HeaderValue;
use serde_json::{Value, json};
use sluice_compile::{AuthorizerMechanism, CompiledMethod, CompiledStage, McpTool};

/// The path of a resource's metadata is this prefix and the resource's own path.
pub(crate) const METADATA_PREFIX: &str = "/.well-known/oauth-protected-resource";

/// The issuers and scopes of the tokens that some tools accept.
#[derive(Debug, Default)]
pub(crate) struct TokenRequirements<'a> {
    issuers: BTreeSet<&'a str>,
    scopes: BTreeSet<&'a str>,
}

/// Returns the method of the stage's main deployment that `tool` calls.
pub(crate) fn method_of<'a>(stage: &'a CompiledStage, tool: &McpTool) -> Option<&'a CompiledMethod> {
    tool.method(&stage.main.api)
}

impl<'a> TokenRequirements<'a> {
    /// Returns `None` if none of the tools has a JWT or Cognito authorizer.
    pub(crate) fn new(stage: &'a CompiledStage, tools: &[McpTool]) -> Option<Self> {
        let mut found = Self::default();
        for reference in tools.iter().filter_map(|tool| method_of(stage, tool)?.judged.as_deref()) {
            match stage.main.authorizer(&reference.authorizer).map(|authorizer| &authorizer.judge) {
                Ok(AuthorizerMechanism::Jwt(rules)) => found.issuers.extend(rules.issuer_names()),
                Ok(AuthorizerMechanism::Issuers(pools)) => {
                    found.issuers.extend(pools.issuers.iter().map(|issuer| &*issuer.url))
                }
                Ok(AuthorizerMechanism::Function(..)) | Err(_) => continue,
            }
            // Any one of a method's scopes suffices, but a client requests all that it is given.
            found.scopes.extend(reference.scopes.first().map(|scope| &**scope));
        }
        (!found.issuers.is_empty()).then_some(found)
    }

    pub(crate) fn metadata(&self, resource: &str) -> Value {
        let mut metadata = json!({"resource": resource, "authorization_servers": self.issuers, "bearer_methods_supported": ["header"]});
        if !self.scopes.is_empty() {
            metadata["scopes_supported"] = json!(self.scopes);
        }
        metadata
    }

    /// Builds a `WWW-Authenticate` value (RFC 6750, section 3). Unlike AWS's, it has commas between its attributes.
    pub(crate) fn challenge(&self, metadata_url: &str, error: Option<&str>) -> Option<HeaderValue> {
        let scopes = Vec::from_iter(self.scopes.iter().copied()).join(" ");
        let attributes =
            [("resource_metadata", metadata_url), ("scope", &scopes), ("error", error.unwrap_or_default())];
        let attributes = attributes.iter().filter(|(_, value)| !value.is_empty());
        let attributes: Vec<_> = attributes.map(|(name, value)| format!("{name}={value:?}")).collect();
        HeaderValue::from_bytes(format!("Bearer {}", attributes.join(", ")).as_bytes()).ok()
    }
}
