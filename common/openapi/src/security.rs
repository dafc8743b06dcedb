//! Converts `securitySchemes` and `security` to API key, authorizer and IAM settings.
//!
//! Using a scheme that cannot be enforced causes a warning. API Gateway cannot express alternatives, so if an operation lists several, all
//! enforceable ones are required.

use std::collections::HashMap;

use sluice_model::{check::authorizer::JWT, codes, protocol::Protocol};
use sluice_proto::model::Authorizer;

use crate::{
    authorizer::{self, AUTH_TYPE, COGNITO},
    fields,
    node::{Dialect, Document, Node},
    notes::UnenforcedScheme,
};

/// The field of a security scheme that has its authorizer.
pub(crate) const AUTHORIZER: &str = "x-amazon-apigateway-authorizer";
/// Holds an authorizer that AWS does not have. It takes precedence over [`AUTHORIZER`].
pub(crate) const NATIVE_AUTHORIZER: &str = "x-sluice-authorizer";
/// The auth type that selects IAM authorization instead of an authorizer.
pub(crate) const IAM: &str = "awsSigv4";
const AUTH: &str = "x-amazon-apigateway-auth";
/// The security scheme name that AWS SAM uses, without defining it, for `Authorizer: NONE`.
const SAM_NONE: &str = "NONE";

/// The kind of authentication that a security scheme requires.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Scheme {
    ApiKey,
    Iam,
    /// An authorizer, with the `authorizationType` of methods that use it.
    Authorizer(&'static str),
    /// A scheme that the gateway cannot enforce, with the reason.
    Unenforced {
        at: String,
        message: String,
    },
}

/// A file's security schemes by name, and the authorizers that they define.
pub(crate) struct Schemes {
    schemes: HashMap<String, Scheme>,
    pub(crate) authorizers: Vec<Authorizer>,
}

/// A method's authorization requirements.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Authorization {
    /// NONE, AWS_IAM, CUSTOM, COGNITO_USER_POOLS or JWT.
    pub(crate) kind: &'static str,
    pub(crate) authorizer_id: Option<String>,
    pub(crate) scopes: Vec<String>,
    pub(crate) is_key_required: bool,
}

impl Schemes {
    pub(crate) fn read(document: &Document<'_>, protocol: Protocol) -> Self {
        let root = document.root();
        let definitions = match document.dialect {
            Dialect::Swagger2 => root.entries_of("securityDefinitions"),
            Dialect::OpenApi3 => {
                root.field("components").map(|node| node.entries_of("securitySchemes")).unwrap_or_default()
            }
        };
        let mut found = Self { schemes: HashMap::new(), authorizers: Vec::new() };
        for (name, node) in definitions {
            if let Some(node) = node.resolved() {
                fields::SECURITY_SCHEME.check(&node);
                let scheme = found.scheme(name, &node, protocol);
                found.schemes.insert(name.to_owned(), scheme);
            }
        }
        found.authorizers.sort_by(|a, b| a.name.cmp(&b.name));
        found
    }

    fn scheme(&mut self, name: &str, node: &Node<'_>, protocol: Protocol) -> Scheme {
        let text = |key| node.text(key).unwrap_or_default();
        if let Some(definition) = node.field(NATIVE_AUTHORIZER).or_else(|| node.field(AUTHORIZER)) {
            let Some(authorizer) = authorizer::read(name, node, &definition, protocol) else {
                return unenforced(node, format!("the authorizer of the security scheme `{name}` is invalid"));
            };
            let kind = [COGNITO, JWT].into_iter().find(|kind| *kind == authorizer.r#type);
            self.authorizers.push(authorizer);
            return Scheme::Authorizer(kind.unwrap_or("CUSTOM"));
        }
        if text(AUTH_TYPE).eq_ignore_ascii_case(IAM) {
            return Scheme::Iam;
        }
        let kind = text("type");
        let location = text("in");
        let header = text("name");
        match (kind.to_ascii_lowercase().as_str(), location.to_ascii_lowercase().as_str()) {
            ("apikey", "header") if header.eq_ignore_ascii_case("x-api-key") => Scheme::ApiKey,
            ("apikey", _) => {
                let message = format!(
                    "the security scheme `{name}` expects the key in `{header}` ({location}), but API keys are read \
                     only from the header x-api-key"
                );
                unenforced(node, message)
            }
            _ => unenforced(node, format!("the security scheme `{name}` of type {kind} has no {AUTHORIZER}")),
        }
    }

    /// Returns the authorization requirements of `operation`, falling back to the file's top-level `security`. `route` is its name.
    pub(crate) fn of_operation(&self, root: &Node<'_>, operation: &Node<'_>, route: &str) -> Authorization {
        let owner = if operation.field("security").is_some() { operation } else { root };
        let requirements = owner.items_of("security");
        let mut authorization =
            Authorization { kind: "NONE", authorizer_id: None, scopes: Vec::new(), is_key_required: false };
        for requirement in &requirements {
            for (name, scopes) in requirement.entries() {
                self.require(name, &scopes, requirement, &mut authorization);
                if let Some(Scheme::Unenforced { at, .. }) = self.schemes.get(name) {
                    let unenforced = UnenforcedScheme { route: route.to_owned(), at: at.clone() };
                    operation.document.problems.unenforced_schemes.borrow_mut().push(unenforced);
                }
            }
            self.reject_combined_authorizers(requirement);
        }
        let is_enforced = authorization.is_key_required || authorization.kind != "NONE";
        let alternatives = requirements.iter().filter(|requirement| !self.is_sam_none(requirement)).count();
        if alternatives > 1 && is_enforced {
            let message = "alternative security requirements are not supported: a request must satisfy all listed \
                           requirements that Sluice can enforce";
            owner.warn(codes::SECURITY_ALTERNATIVES, message, "list only one requirement");
        }
        if let Some(auth) = operation.field(AUTH).or_else(|| root.field(AUTH)) {
            fields::AUTH.check(&auth);
            let overrides_default = operation.field(AUTH).is_some() && operation.field("security").is_none();
            match auth.keyword("type").as_deref() {
                Some("AWS_IAM") => {
                    if let Some(name) = authorization.authorizer_id.take().filter(|_| !overrides_default) {
                        let message = format!(
                            "the operation requires both AWS_IAM and `{name}`, but a method can have only one kind of \
                             authorization"
                        );
                        auth.error("security-conflict", message, "remove one of the two");
                    }
                    authorization = Authorization { kind: "AWS_IAM", scopes: Vec::new(), ..authorization };
                }
                Some("NONE") if overrides_default || authorization.kind == "NONE" => {
                    authorization =
                        Authorization { kind: "NONE", authorizer_id: None, scopes: Vec::new(), ..authorization };
                }
                Some("NONE") => {
                    let message =
                        "the authorization type NONE contradicts the operation's `security`; `security` is enforced";
                    auth.warn(codes::AUTH_CONFLICT, message, "write `security: []` to make an operation public");
                }
                _ => auth.error("auth-invalid", "`type` must be AWS_IAM or NONE", "correct it"),
            }
        }
        authorization
    }

    /// Reports an error if a security requirement combines several authorizers, because a method can have only one.
    fn reject_combined_authorizers(&self, requirement: &Node<'_>) {
        let names = requirement.entries().map(|(name, _)| name);
        let mut authorizers =
            names.filter(|name| matches!(self.schemes.get(*name), Some(Scheme::Iam | Scheme::Authorizer(_))));
        if let (Some(first), Some(second)) = (authorizers.next(), authorizers.next()) {
            let message = format!(
                "the operation requires both `{first}` and `{second}`, but a method can have only one authorizer"
            );
            requirement.error("security-conflict", message, "remove one of the two");
        }
    }

    fn is_sam_none(&self, requirement: &Node<'_>) -> bool {
        let only_none = requirement.value.as_object().is_some_and(|names| names.keys().eq([SAM_NONE]));
        only_none && !self.schemes.contains_key(SAM_NONE)
    }

    fn require(&self, name: &str, scopes: &Node<'_>, requirement: &Node<'_>, authorization: &mut Authorization) {
        match self.schemes.get(name) {
            Some(Scheme::ApiKey) => authorization.is_key_required = true,
            Some(Scheme::Iam) => {
                authorization.kind = "AWS_IAM";
                authorization.authorizer_id = None;
                authorization.scopes.clear();
            }
            Some(Scheme::Authorizer(kind)) => {
                authorization.kind = kind;
                authorization.authorizer_id = Some(name.to_owned());
                if *kind == "CUSTOM" && scopes.value.as_array().is_some_and(|scopes| !scopes.is_empty()) {
                    let message =
                        format!("`{name}` is a Lambda authorizer, so the gateway does not check these scopes");
                    scopes.warn(codes::SCOPES_NOT_ENFORCED, message, "check the scopes in the authorizer function");
                }
                // Lambda authorizers do not use scopes, and OpenAPI requires an empty list for them.
                let listed = scopes.value.as_array().filter(|_| *kind != "CUSTOM").into_iter().flatten();
                authorization.scopes = listed.filter_map(|scope| scope.as_str().map(str::to_owned)).collect();
            }
            Some(Scheme::Unenforced { at, message }) => {
                let message = format!("{message}; operations that use this scheme are not protected by it");
                let hint =
                    "give the API a default authorizer, or protect these operations with an API key (header x-api-key)";
                requirement.document.problems.warn(codes::SECURITY_NOT_ENFORCED, at.clone(), message, hint);
                // A default authorizer settles that warning, but not this one.
                if scopes.value.as_array().is_some_and(|scopes| !scopes.is_empty()) {
                    let message = format!("the gateway does not check the scopes that operations list for `{name}`");
                    let hint = format!("check them in the backend, or add {AUTHORIZER} to the scheme");
                    requirement.document.problems.warn(codes::SCOPES_NOT_ENFORCED, at.clone(), message, hint);
                }
            }
            None if name == SAM_NONE => {}
            None => {
                requirement.error("scheme-missing", format!("the security scheme `{name}` does not exist"), "add it")
            }
        }
    }
}

fn unenforced(node: &Node<'_>, message: String) -> Scheme {
    Scheme::Unenforced { at: node.at(), message }
}
