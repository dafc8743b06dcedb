//! Reads the settings that decide access from the stored parts of an API, and caches them by each part's digest.

use std::{
    collections::{BTreeMap, HashMap},
    sync::{Arc, Mutex, PoisonError},
};

use bytes::Bytes;
use sluice_compile::{Entry, Exposure, KeySource, enforced_authorizer};
use sluice_model::{
    Digest, defaults,
    protocol::{Protocol, target_id},
};
use sluice_proto::{
    model::{ApiDefaults, Authorizer, Method, Resource, RestApi, Route, RouteIntegration},
    raft::Table,
};

use super::mappings::Mappings;
use crate::{StateView, cache::compiler::uncached_entries_of_parts, document::read};

/// The cache is emptied when it has more parts and routes than this.
const WEIGHT_MAX: usize = 200_000;

/// The settings of a whole API that decide access.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct ApiSettings {
    pub(super) protocol: Protocol,
    pub(super) is_default_endpoint_closed: bool,
    pub(super) is_private: bool,
    pub(super) policy: Option<String>,
    pub(super) has_authorizer_keys: bool,
    pub(super) relaxed_checks: Vec<String>,
    pub(super) defaults: ApiDefaults,
}

/// A method or route as it is stored, before its authorizer is looked up.
#[derive(Debug, PartialEq)]
pub(super) struct DeclaredRoute {
    /// Such as `GET /pets/{id}` or `$default`.
    pub(super) name: Arc<str>,
    pub(super) is_signed: bool,
    pub(super) authorizer_id: Option<String>,
    pub(super) scopes: Vec<String>,
    pub(super) needs_key: bool,
    pub(super) is_options: bool,
    pub(super) target: Target,
    /// The mappings of a method's own integration.
    pub(super) mappings: Mappings,
    /// The integration of a route, which is a document of its own.
    pub(super) integration_id: Option<String>,
}

/// The integration that a method or route has of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Target {
    Missing,
    Mock,
    Backend,
}

/// The contents of one part that decide access.
#[derive(Debug, Default, PartialEq)]
pub(super) struct PartGuards {
    pub(super) settings: Option<ApiSettings>,
    pub(super) routes: Vec<DeclaredRoute>,
    pub(super) authorizers: Vec<Authorizer>,
    /// The mappings of the integrations that have any, by ID.
    pub(super) integrations: Vec<(String, Mappings)>,
}

/// Caches the guards in parts. An edit rewrites one part, so only that one is read again.
#[derive(Debug, Default)]
pub struct GuardCache(Mutex<CachedParts>);

#[derive(Debug, Default)]
struct CachedParts {
    parts: HashMap<Digest, Arc<PartGuards>>,
    weight: usize,
}

impl GuardCache {
    pub(super) fn get(&self, view: &StateView, digest: &Bytes) -> Arc<PartGuards> {
        let Some(key) = Digest::from_slice(digest) else { return Arc::default() };
        let lock = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(cached) = lock().parts.get(&key) {
            return Arc::clone(cached);
        }
        let part = Arc::new(PartGuards::new(&uncached_entries_of_parts(view, std::slice::from_ref(digest))));
        let mut cache = lock();
        if cache.weight > WEIGHT_MAX {
            *cache = CachedParts::default();
        }
        cache.weight += 1 + part.routes.len();
        cache.parts.insert(key, Arc::clone(&part));
        part
    }
}

impl PartGuards {
    fn new(entries: &[Entry]) -> Self {
        // A method is stored in the part of its resource.
        let resources = documents::<Resource>(entries, Table::Resource);
        let paths: BTreeMap<String, String> = resources.map(|resource| (resource.id, resource.path)).collect();
        let methods = documents::<Method>(entries, Table::Method).filter_map(|method| {
            let name = format!("{} {}", method.http_method, paths.get(&method.resource_id)?);
            Some(DeclaredRoute::from_method(&name, &method))
        });
        let routes = documents::<Route>(entries, Table::Route).map(DeclaredRoute::from_route);
        let api = documents::<RestApi>(entries, Table::RestApi).next();
        let default_authorizer = api.as_ref().and_then(defaults::authorizer);
        let integrations = documents::<RouteIntegration>(entries, Table::RouteIntegration);
        let mapping = integrations.filter(|integration| !integration.request_parameters.is_empty());
        Self {
            integrations: mapping
                .map(|integration| (integration.id, Mappings::new(&integration.request_parameters)))
                .collect(),
            settings: api.map(ApiSettings::new),
            routes: methods.chain(routes).collect(),
            authorizers: documents(entries, Table::Authorizer).chain(default_authorizer).collect(),
        }
    }
}

fn documents<D: prost::Message + Default>(entries: &[Entry], table: Table) -> impl Iterator<Item = D> {
    entries.iter().filter(move |entry| entry.table == table).filter_map(move |entry| read::decode(table, &entry.bytes))
}

impl ApiSettings {
    fn new(api: RestApi) -> Self {
        Self {
            protocol: Protocol::from_api(&api),
            is_default_endpoint_closed: api.disable_execute_api_endpoint(),
            is_private: Exposure::from_api(&api) == Exposure::Private,
            has_authorizer_keys: KeySource::from_api(&api) == KeySource::Authorizer,
            policy: api.policy.filter(|text| !text.is_empty()),
            relaxed_checks: api.relaxed_checks,
            defaults: api.defaults.unwrap_or_default(),
        }
    }
}

impl DeclaredRoute {
    fn from_method(name: &str, method: &Method) -> Self {
        let target = match &method.method_integration {
            None => Target::Missing,
            Some(integration) if integration.r#type == "MOCK" => Target::Mock,
            Some(_) => Target::Backend,
        };
        let integration = method.method_integration.as_ref();
        Self {
            name: name.into(),
            is_signed: method.authorization_type() == "AWS_IAM",
            authorizer_id: enforced_authorizer(method).map(str::to_owned),
            scopes: method.authorization_scopes.clone(),
            needs_key: method.api_key_required(),
            is_options: method.http_method == "OPTIONS",
            target,
            mappings: integration.map(|integration| Mappings::new(&integration.request_parameters)).unwrap_or_default(),
            integration_id: None,
        }
    }

    fn from_route(route: Route) -> Self {
        let integration_id = target_id(&route).map(str::to_owned);
        let target = if integration_id.is_some() { Target::Backend } else { Target::Missing };
        let method = Method {
            authorization_type: route.authorization_type,
            authorizer_id: route.authorizer_id,
            authorization_scopes: route.authorization_scopes,
            api_key_required: route.api_key_required,
            ..Method::default()
        };
        Self { target, integration_id, ..Self::from_method(&route.route_key, &method) }
    }
}
