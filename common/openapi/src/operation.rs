//! Converts an OpenAPI operation to an API method.

use std::collections::BTreeMap;

use sluice_model::{Diagnostics, check};
use sluice_proto::model::Method;

use crate::{
    LEVEL,
    backend::Backend,
    fields, integration,
    model::Models,
    node::{Dialect, Node},
    parameter::Parameters,
    path::PathTemplate,
    request_validator::Validators,
    response,
    security::{Authorization, Schemes},
    unchecked_parameters,
};

/// The file-level context for converting operations.
pub(crate) struct Operations<'r> {
    pub(crate) security: &'r Schemes,
    pub(crate) validators: &'r Validators,
    pub(crate) backend: Option<&'r Backend>,
}

impl Operations<'_> {
    /// Converts the operation for the HTTP method `verb` at `path`. Adds its inline schemas to `models`.
    pub(crate) fn method<'d>(
        &self,
        path: &PathTemplate<'d>,
        verb: &'static str,
        item: &Node<'d>,
        operation: &Node<'d>,
        models: &mut Models<'d>,
    ) -> Method {
        fields::OPERATION.check(operation);
        let root = operation.document.root();
        let operation_name = operation.text("operationId");
        models.name_after(operation_name.as_deref().unwrap_or(""), verb, path);
        let parameters = Parameters::read(path, item, operation);
        let request_validator_id = self.validators.of_operation(operation);
        let is_validated = self.validators.validates_body(request_validator_id.as_deref());
        if self.validators.validates_parameters(request_validator_id.as_deref()) {
            unchecked_parameters::warn(item, operation);
        }
        let is_openapi3 = operation.document.dialect == Dialect::OpenApi3;
        let body = is_openapi3.then(|| operation.resolved_field("requestBody")).flatten();
        body.iter().for_each(|body| fields::REQUEST_BODY.check(body));
        let mut read_models = || match &body {
            Some(body) => models.of_content(body, "Request"),
            None if is_openapi3 => BTreeMap::new(),
            None => parameters.body_models(&media_types(operation, "consumes"), models),
        };
        // Without its model, a validator would accept any body.
        let request_models = if is_validated {
            read_models()
        } else {
            operation.document.problems.tolerating_missing_models(read_models)
        };
        let authorization = self.security.of_operation(&root, operation, &format!("{verb} {path}"));
        let mut method_integration = integration::read(operation);
        if let (None, Some(backend)) = (&method_integration, self.backend) {
            method_integration = Some(backend.integration(path, verb));
        }
        let method = Method {
            level: LEVEL,
            api_id: String::new(),
            resource_id: path.to_string(),
            http_method: verb.to_owned(),
            request_validator_id,
            operation_name,
            request_parameters: parameters.required,
            request_models,
            method_responses: response::read(operation, models),
            method_integration,
            ..authorized(authorization)
        };
        operation.absorb(with_file_locations(check::method::check(&method)));
        method
    }
}

/// Rewrites diagnostic paths to use the integration's OpenAPI extension name.
fn with_file_locations(found: Diagnostics) -> Diagnostics {
    let renamed = found.into_iter().map(|mut diagnostic| {
        if let Some(rest) = diagnostic.at.strip_prefix("methodIntegration") {
            diagnostic.at = format!("{}{rest}", integration::FIELD);
        }
        diagnostic
    });
    renamed.collect()
}

fn authorized(authorization: Authorization) -> Method {
    Method {
        authorization_type: Some(authorization.kind.to_owned()),
        authorizer_id: authorization.authorizer_id,
        authorization_scopes: authorization.scopes,
        api_key_required: authorization.is_key_required.then_some(true),
        ..Method::default()
    }
}

/// Returns a Swagger 2 operation's `consumes` or `produces` list, falling back to the file's list and then to JSON.
pub(crate) fn media_types<'d>(operation: &Node<'d>, key: &'d str) -> Vec<String> {
    let own = operation.texts(key);
    let found = if own.is_empty() { operation.document.root().texts(key) } else { own };
    if found.is_empty() { vec!["application/json".to_owned()] } else { found }
}
