//! One side of a comparison: an API's documents as JSON, with each reference replaced by its target.
//!
//! No generated ID remains, so two copies of an API have equal routes. A field that is not mentioned here or in [`resolve`] stays as it is.

use serde_json::{Value, json};
use sluice_compile::Entry;
use sluice_model::protocol::{DEFAULT, Protocol};
use sluice_plan::document::{read, resource_kind::ResourceKind};
use sluice_proto::model::{
    Authorizer, GatewayResponse, Method, Model, RequestValidator, Resource, RestApi, Route, RouteIntegration,
};

use super::{
    json::{self, take, text},
    models::Models,
    resolve,
};

pub(super) struct Definition {
    pub(super) protocol: Protocol,
    pub(super) api: Value,
    /// The methods or routes, by names such as `GET /pets`.
    pub(super) routes: Value,
    /// By response type.
    pub(super) gateway_responses: Value,
    /// The models without their schemas, by name.
    pub(super) model_settings: Value,
    pub(super) models: Models,
}

impl Definition {
    pub(super) fn new(entries: &[Entry]) -> Self {
        let mut model_settings = index::<Model>(entries, "name");
        let named = model_settings.as_object_mut().into_iter().flatten();
        let schemas = named.map(|(name, model)| (name.clone(), text(&take(model, "schema")).to_owned())).collect();
        let mut definition = Self {
            protocol: protocol(entries),
            api: json!(documents::<RestApi>(entries).next()),
            routes: json!({}),
            gateway_responses: index::<GatewayResponse>(entries, "responseType"),
            model_settings,
            models: Models::new(schemas),
        };
        let authorizers = index::<Authorizer>(entries, "id");
        definition.add_methods(entries, &authorizers);
        definition.add_routes(entries, &authorizers);
        definition
    }

    /// Returns the gateway response of a type, or the default one that applies instead.
    pub(super) fn gateway_response(&self, name: &str) -> &Value {
        let server_errors = ["API_CONFIGURATION_", "AUTHORIZER_", "INTEGRATION_", "DEFAULT_5XX"];
        let is_server_error = server_errors.iter().any(|prefix| name.starts_with(prefix));
        let default = if is_server_error { "DEFAULT_5XX" } else { "DEFAULT_4XX" };
        self.gateway_responses.get(name).unwrap_or(&self.gateway_responses[default])
    }

    fn add_methods(&mut self, entries: &[Entry], authorizers: &Value) {
        let mut resources = index::<Resource>(entries, "id");
        values(&mut resources).for_each(|resource| _ = take(resource, "parentId"));
        let validators = index::<RequestValidator>(entries, "id");
        for document in documents::<Method>(entries) {
            let mut method = without_ids(json!(document));
            let resource = &resources[&document.resource_id];
            let path = text(&resource["path"]);
            let name = format!("{} {path}", text(&take(&mut method, "httpMethod")));
            let mut validator = validators[document.request_validator_id()].clone();
            if take(&mut validator, "validateRequestParameters") != true {
                take(&mut method, "requestParameters");
            }
            if take(&mut validator, "validateRequestBody") != true {
                take(&mut method, "requestModels");
            }
            method["resourceId"] = resource.clone();
            method["requestValidatorId"] = validator;
            resolve::lowercase_keys(&mut method["requestModels"]);
            resolve::method_integration(&mut method["methodIntegration"], &document.resource_id, path);
            self.add(&name, method, "methodResponses", authorizers);
        }
    }

    fn add_routes(&mut self, entries: &[Entry], authorizers: &Value) {
        let integrations = index::<RouteIntegration>(entries, "id");
        let validates = take(&mut self.api, "disableSchemaValidation") != true;
        for document in documents::<Route>(entries) {
            let mut route = without_ids(json!(document));
            if self.protocol != Protocol::WebSocket {
                take(&mut route, "requestParameters");
                take(&mut route, "requestModels");
            }
            if let Some(models) = route["requestModels"].as_object_mut() {
                models.retain(|key, _| {
                    validates && (key == DEFAULT || !document.model_selection_expression().is_empty())
                });
            }
            route["target"] = integrations[document.target().trim_start_matches("integrations/")].clone();
            resolve::route_integration(&mut route["target"], self.protocol, &document.route_key);
            resolve::key_by(&mut route["routeResponses"], "routeResponseKey");
            self.add(&document.route_key, route, "routeResponses", authorizers);
        }
    }

    /// Resolves the fields that methods and routes share. `responses` names the field with the declared responses.
    fn add(&mut self, name: &str, mut route: Value, responses: &str, authorizers: &Value) {
        resolve::authorization(&mut route, authorizers, self.protocol);
        route["requestParameters"] = resolve::required_parameters(&route["requestParameters"], name);
        route["requestModels"] = self.models.resolve(&route["requestModels"]);
        for response in values(&mut route[responses]) {
            response["responseModels"] = self.models.resolve(&response["responseModels"]);
        }
        self.routes[name] = route;
    }

    pub(super) fn any_route(&self, matches: impl Fn(&Value) -> bool) -> bool {
        json::entries(&self.routes).any(|(_, route)| matches(route))
    }
}

/// Returns the documents of one kind by their field `key`, which is removed from them.
fn index<N: ResourceKind>(entries: &[Entry], key: &str) -> Value {
    let keyed = |mut document: Value| (text(&take(&mut document, key)).to_owned(), without_ids(document));
    documents::<N>(entries).map(|document| keyed(json!(document))).collect()
}

fn without_ids(mut document: Value) -> Value {
    take(&mut document, "id");
    take(&mut document, "apiId");
    document
}

fn values(map: &mut Value) -> impl Iterator<Item = &mut Value> {
    map.as_object_mut().into_iter().flat_map(|fields| fields.values_mut())
}

pub(super) fn protocol(entries: &[Entry]) -> Protocol {
    documents(entries).next().map(|api: RestApi| Protocol::from_api(&api)).unwrap_or_default()
}

pub(super) fn documents<N: ResourceKind>(entries: &[Entry]) -> impl Iterator<Item = N> {
    entries.iter().filter(|entry| entry.table == N::TABLE).filter_map(|entry| read::decode(entry.table, &entry.bytes))
}
