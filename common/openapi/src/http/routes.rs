//! Converts the operations of a file to routes.

use std::collections::{BTreeSet, HashMap};

use sluice_model::{
    check, codes,
    protocol::{DEFAULT, HttpRouteKey, TARGET_PREFIX},
};
use sluice_proto::model::{Route, RouteIntegration};

use super::{integrations::Integrations, settings::warn_rest_only};
use crate::{
    BasePath, LEVEL, backend::Backend, fields, integration, node::Node, path::PathTemplate, paths, request_validator,
    security::Schemes,
};

/// Reads the operations of one file.
pub(super) struct RouteReader<'r> {
    pub(super) security: &'r Schemes,
    pub(super) backend: Option<&'r Backend>,
    pub(super) integrations: &'r mut Integrations,
}

impl RouteReader<'_> {
    /// Returns the routes, and the paths that end with a slash in the file and have a route without an integration.
    pub(super) fn read(mut self, root: &Node<'_>, base_path: BasePath) -> (Vec<Route>, BTreeSet<String>) {
        let mut trailing_slash_paths = BTreeSet::new();
        let base = base_path.read(root);
        let mut routes = Vec::new();
        let mut keys_by_shape = HashMap::new();
        for (path, entry) in root.entries_of("paths").into_iter().filter(|(path, _)| !path.starts_with("x-")) {
            if root.document.problems.expansion.is_exceeded() {
                break;
            }
            // AWS exports the default route with a slash, and SAM writes it without one.
            let is_default_path = path.strip_prefix('/').unwrap_or(path) == DEFAULT;
            let template = if is_default_path { Some(PathTemplate::default()) } else { paths::template(path, &entry) };
            let Some(template) = template.map(|template| template.below(&base)) else { continue };
            let Some(item) = entry.resolved().filter(|item| item.object().is_some()) else { continue };
            for (method, operation) in paths::verbs(&item) {
                let is_default = operation.flag("isDefaultRoute").unwrap_or(false) || is_default_path;
                let key = if is_default { DEFAULT.to_owned() } else { format!("{method} {template}") };
                let shape = (!is_default).then(|| (method, template.shape()));
                if is_default && method != "ANY" {
                    let message = format!("the default route matches all methods, found {method}");
                    operation.error("route-invalid", message, "use x-amazon-apigateway-any-method");
                } else if let Err(error) = HttpRouteKey::parse(&key) {
                    entry.error("path-invalid", error.to_string(), "");
                } else if let Some(other) = keys_by_shape.insert(shape, key.clone()) {
                    let message = format!("the route {other} matches the same requests as this one");
                    operation.error("route-conflict", message, "remove one of the two operations");
                } else {
                    let route = self.route(key, method, (!is_default).then_some(&template), &operation);
                    if route.target.is_none() && !is_default && template.ends_with_slash() {
                        trailing_slash_paths.insert(template.to_string());
                    }
                    routes.push(route);
                }
            }
        }
        warn_of_missing_integrations(root, &routes);
        routes.sort_by(|a, b| a.route_key.cmp(&b.route_key));
        (routes, trailing_slash_paths)
    }

    /// Converts an OpenAPI operation to the route `key`. `path` is `None` for the `$default` route.
    fn route(&mut self, key: String, method: &str, path: Option<&PathTemplate<'_>>, operation: &Node<'_>) -> Route {
        fields::OPERATION.check_except(operation, &["isDefaultRoute"]);
        operation.field(request_validator::USE).iter().for_each(warn_rest_only);
        operation.document.problems.tolerating_missing_models(|| follow_schema_references(operation));
        let authorization = self.security.of_operation(&operation.document.root(), operation, &key);
        let mut route = Route {
            level: LEVEL,
            route_key: key,
            authorization_type: Some(authorization.kind.to_owned()),
            authorizer_id: authorization.authorizer_id,
            authorization_scopes: authorization.scopes,
            api_key_required: authorization.is_key_required.then_some(true),
            operation_name: operation.non_empty_text("operationId"),
            ..Route::default()
        };
        // The check would reject the placeholder in the target.
        operation.absorb(check::route::check(&route));
        let id = match (operation.resolved_field(integration::FIELD), self.backend) {
            (Some(node), _) => self.integrations.id_for_route(&route.route_key, &node),
            (None, Some(backend)) => {
                let integration = RouteIntegration {
                    integration_type: "HTTP_PROXY".to_owned(),
                    integration_method: Some(method.to_owned()),
                    // The default route appends the request's path by itself.
                    integration_uri: Some(path.map_or_else(|| backend.base().to_owned(), |path| backend.uri(path))),
                    payload_format_version: Some("1.0".to_owned()),
                    ..RouteIntegration::default()
                };
                Some(self.integrations.add(route.route_key.clone(), integration))
            }
            (None, None) => None,
        };
        route.target = id.map(|id| format!("{TARGET_PREFIX}{id}"));
        operation.document.problems.expansion.add(&route);
        route
    }
}

/// Reports references to missing schemas, as AWS does, although an HTTP API uses no schemas.
fn follow_schema_references(operation: &Node<'_>) {
    let responses = operation.entries_of("responses").into_iter().filter(|(status, _)| !status.starts_with("x-"));
    for owner in responses.map(|(_, response)| response).chain(operation.field("requestBody")) {
        for (_, media_type) in owner.entries_of("content") {
            let is_local =
                |schema: &Node<'_>| schema.value["$ref"].as_str().is_some_and(|target| target.starts_with('#'));
            drop(media_type.field("schema").filter(is_local).and_then(|schema| schema.resolved()));
        }
    }
}

fn warn_of_missing_integrations(root: &Node<'_>, routes: &[Route]) {
    let mut without = routes.iter().filter(|route| route.target.is_none());
    let Some(first) = without.next() else { return };
    let others = match without.count() {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    let message = format!("no integration is defined for the route {}{others}", first.route_key);
    let hint = "add x-amazon-apigateway-integration, import with --backend URL, or give the API a default backend";
    root.document.problems.warn(codes::INTEGRATION_MISSING, "paths".to_owned(), message, hint);
}
