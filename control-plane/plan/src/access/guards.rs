//! Derives the guards of an API's routes from the state.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use bytes::Bytes;
use sluice_compile::Variables;
use sluice_model::{
    defaults::{self, AUTHORIZER_ID},
    protocol::{CONNECT, Protocol},
};
use sluice_proto::{
    model::{ApiDefaults, Authorizer, Stage, UrlAuthorizerConfiguration, WebAcl},
    raft::Table,
};

use super::{
    authorization::Authorization,
    mappings::Mappings,
    parts::{ApiSettings, DeclaredRoute, GuardCache, Target},
};
use crate::{
    StateView,
    document::{canary::canary_as_stage, read},
};

/// A version of an API whose guards can be derived: its definition, or a deployment on a stage.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct ApiVersion {
    parts: Vec<Bytes>,
    variables: BTreeMap<String, String>,
    web_acl_id: Option<String>,
    /// For a canary, the parts of its stage's deployment.
    stage_parts: Vec<Bytes>,
}

impl ApiVersion {
    /// Returns the API's current definition, if the API exists.
    pub(super) fn definition(view: &StateView, api_id: &str) -> Option<Self> {
        let (_, row) = view.api_row(api_id)?;
        Some(Self { parts: row.parts, ..Self::default() })
    }

    /// Returns a deployment apart from any stage. It is empty if the deployment does not exist.
    pub(super) fn deployment(view: &StateView, api_id: &str, deployment_id: &str) -> Self {
        let parts = view.deployment(api_id, deployment_id).map(|(_, row)| row.parts).unwrap_or_default();
        Self { parts, ..Self::default() }
    }

    /// Returns what a stage serves to the requests that its canary does not take.
    pub(super) fn served(view: &StateView, stage: &Stage) -> Self {
        let refs = view.refs_from(Table::Stage, &[&stage.api_id, &stage.stage_name]);
        let web_acl_id = refs.into_iter().find(|row| row.table() == Table::WebAcl).map(|row| row.key.concat());
        Self {
            variables: stage.variables.clone(),
            web_acl_id,
            ..Self::deployment(view, &stage.api_id, &stage.deployment_id)
        }
    }

    /// Returns what a stage's canary serves, if it has one.
    pub(super) fn canary(view: &StateView, stage: &Stage) -> Option<Self> {
        let canary = Self::served(view, &canary_as_stage(stage)?);
        Some(Self { stage_parts: Self::deployment(view, &stage.api_id, &stage.deployment_id).parts, ..canary })
    }

    /// Returns whether both certainly have the same guards. Reads only the parts that differ.
    pub(super) fn has_same_guards(
        &self,
        view: &StateView,
        other: &Self,
        other_view: &StateView,
        cache: &GuardCache,
    ) -> bool {
        let are_alike = |own: &[Bytes], others: &[Bytes]| {
            let is_alike = |(own, other)| own == other || cache.get(view, own) == cache.get(other_view, other);
            own.len() == others.len() && own.iter().zip(others).all(is_alike)
        };
        self.variables == other.variables
            && self.web_acl_id == other.web_acl_id
            && are_alike(&self.parts, &other.parts)
            && are_alike(&self.stage_parts, &other.stage_parts)
    }

    /// Returns the settings of the whole API, without reading its routes.
    pub(super) fn settings(&self, view: &StateView, cache: &GuardCache, api_id: &str) -> ApiSettings {
        let read = |parts: &[Bytes]| cache.get(view, parts.get(sluice_model::part::part_of(api_id))?).settings.clone();
        let mut settings = read(&self.parts).unwrap_or_default();
        // Data nodes do not let a canary be more exposed than its stage.
        if let Some(stage) = read(&self.stage_parts) {
            settings.is_default_endpoint_closed |= stage.is_default_endpoint_closed;
            settings.is_private |= stage.is_private;
        }
        settings
    }
}

/// The guards of each route of one version of an API. [`super::domains::entrances`] adds a stage's domains.
#[derive(Debug)]
pub(super) struct Guards {
    pub(super) settings: ApiSettings,
    pub(super) web_acl: Option<WebAcl>,
    /// By name, such as `GET /pets/{id}`.
    pub(super) routes: BTreeMap<Arc<str>, RouteGuards>,
}

/// The guards that differ between the routes of an API.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct RouteGuards {
    pub(super) authorization: Option<Authorization>,
    pub(super) needs_key: bool,
    /// Whether the gateway itself responds to CORS preflight requests here.
    pub(super) is_preflight: bool,
    /// The values that the route sets for its backend, if it has one.
    pub(super) mappings: Option<Mappings>,
}

impl RouteGuards {
    pub(super) fn needs_credentials(&self) -> bool {
        self.authorization.is_some() || self.needs_key
    }
}

impl Guards {
    /// Derives the guards of `version`, which belongs to the API `api_id`.
    pub(super) fn derive(view: &StateView, cache: &GuardCache, api_id: &str, version: &ApiVersion) -> Self {
        let settings = version.settings(view, cache, api_id);
        let parts: Vec<_> = version.parts.iter().map(|digest| cache.get(view, digest)).collect();
        let variables: Variables = version.variables.iter().collect();
        let authorizers = parts.iter().flat_map(|part| &part.authorizers);
        let authorizers: HashMap<&str, Arc<Authorizer>> =
            authorizers.map(|authorizer| (authorizer.id.as_str(), on_stage(authorizer, &variables))).collect();
        let integrations = parts.iter().flat_map(|part| &part.integrations);
        let integrations: HashMap<&str, &Mappings> =
            integrations.map(|(id, mappings)| (id.as_str(), mappings)).collect();
        // An HTTP API does not serve a route without an integration, so its requests go to another.
        let serves_all = settings.protocol != Protocol::Http || settings.defaults.backend.is_some();
        let is_served = |route: &&DeclaredRoute| serves_all || route.target != Target::Missing;
        let declared = parts.iter().flat_map(|part| &part.routes).filter(is_served);
        let mut routes: BTreeMap<_, _> = declared
            .map(|route| (Arc::clone(&route.name), resolve(route, &settings.defaults, &authorizers, &integrations)))
            .collect();
        if settings.protocol == Protocol::WebSocket {
            inherit_from_connect(&mut routes);
        }
        let web_acl = version.web_acl_id.clone().and_then(|id| read::referrer(view, &[id]));
        Self { settings, web_acl, routes }
    }
}

fn on_stage(authorizer: &Authorizer, variables: &Variables) -> Arc<Authorizer> {
    let substitute = |text: &String| variables.substitute(text).unwrap_or_else(|| text.clone());
    Arc::new(Authorizer {
        authorizer_uri: authorizer.authorizer_uri.as_ref().map(substitute),
        provider_arns: authorizer.provider_arns.iter().map(substitute).collect(),
        url_configuration: authorizer.url_configuration.as_ref().map(|configuration| UrlAuthorizerConfiguration {
            url: substitute(&configuration.url),
            vpc_link: configuration.vpc_link.as_ref().map(substitute),
            ..configuration.clone()
        }),
        ..authorizer.clone()
    })
}

fn resolve(
    route: &DeclaredRoute,
    api: &ApiDefaults,
    authorizers: &HashMap<&str, Arc<Authorizer>>,
    integrations: &HashMap<&str, &Mappings>,
) -> RouteGuards {
    let by_authorizer = |id: &str, scopes| Authorization::new(authorizers.get(id).cloned().unwrap_or_default(), scopes);
    let authorization = match &route.authorizer_id {
        _ if route.is_signed => Some(Authorization::Iam),
        Some(id) => Some(by_authorizer(id, &route.scopes)),
        None if defaults::authorizes(api, &route.name) => Some(by_authorizer(AUTHORIZER_ID, &api.authorization_scopes)),
        None => None,
    };
    let has_backend = match route.target {
        Target::Backend => true,
        Target::Mock => false,
        // AWS's tools create a preflight's method before its mock.
        Target::Missing => api.backend.is_some(),
    };
    let own = route.integration_id.as_deref().and_then(|id| integrations.get(id).copied()).unwrap_or(&route.mappings);
    RouteGuards {
        authorization,
        mappings: if has_backend { Some(own.clone().with_defaults(&api.request_headers)) } else { None },
        needs_key: route.needs_key || defaults::requires_key(api, &route.name),
        is_preflight: route.is_options && !has_backend,
    }
}

/// Gives each route of a WebSocket API the guards of the handshake, which exists even without a `$connect` route.
fn inherit_from_connect(routes: &mut BTreeMap<Arc<str>, RouteGuards>) {
    let connect = routes.entry(CONNECT.into()).or_default().clone();
    for route in routes.values_mut() {
        route.authorization.clone_from(&connect.authorization);
        route.needs_key |= connect.needs_key;
    }
}
