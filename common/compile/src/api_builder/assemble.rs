//! Assembles a compiled API from its parts, and builds its route index.

use std::sync::Arc;

use ahash::{AHashMap, AHashSet};
use sluice_model::{
    AwsAccount, Diagnostic, Diagnostics, codes,
    protocol::{DEFAULT, Protocol},
    strictness::Strictness,
};
use sluice_proto::model::RestApi;

use crate::{
    api::{
        cors::Cors,
        defaults::DefaultHeaders,
        deployment::{CompiledApi, Endpoint, Exposure},
        field_path::method_path,
        method::{CompiledMethod, MethodIntegration},
        part::CompiledPart,
        resource::CompiledResource,
        tls::TlsRequirements,
        web_socket::WebSocketApi,
    },
    api_builder::{
        authorizers::{arn, authorizers},
        invalid_integration::OnInvalidIntegration,
        routes,
        validator::validated,
    },
    auth::{authorizer::KeySource, resource_policy},
    input::level::check_level,
    integration::payload::{ContentHandling, Payloads},
    routing::{
        folded::FoldedRoutes,
        index::{Conflict, MethodIndex, RouteBuilder, RouteIndex, segments},
    },
    schema::ModelTable,
};

impl CompiledApi {
    /// Builds an API from its compiled parts and its models.
    pub(crate) fn assemble(
        mut parts: Vec<Arc<CompiledPart>>,
        models: &ModelTable<'_, '_>,
        (account, on_invalid): (&AwsAccount, OnInvalidIntegration),
        previous: Option<&Self>,
        mut problems: Diagnostics,
    ) -> Result<Arc<Self>, Diagnostics> {
        let settings = parts.iter().find_map(|part| part.rest_api.clone());
        let Some(settings) = &settings else {
            problems.error("content-missing", "", "the stored settings of this API (its RestApi object) are missing");
            return Err(problems);
        };
        check_settings(settings, &mut problems);
        let protocol = Protocol::from_api(settings);
        if protocol != Protocol::Rest {
            let previous = previous.map_or(&[][..], |previous| &previous.parts);
            let lowered = routes::compile(settings, &parts, on_invalid, previous, &mut problems);
            parts.push(Arc::new(lowered));
        }
        let cors = compile_cors(settings, &mut problems);
        let default_headers = settings.defaults.as_ref().map(|found| DefaultHeaders::compile(found, &mut problems));
        let payloads = Payloads::new(settings);
        warn_of_binary_mocks(payloads.as_deref(), &parts, &mut problems);
        let previous_schemas = previous.and_then(|previous| previous.schemas.as_ref());
        let (methods, schemas) = validated(&parts, models, previous_schemas, &mut problems);
        let web_socket = (protocol == Protocol::WebSocket)
            .then(|| Box::new(WebSocketApi::compile(settings, &methods, models, &mut problems)));
        let key_source = KeySource::from_api(settings);
        let authorizers = authorizers(&parts, &methods, (protocol, key_source), &mut problems);
        let arn = arn(&settings.id, &parts, account);
        let policy = settings.policy.as_deref().filter(|text| !text.is_empty());
        let policy = policy.and_then(|text| resource_policy::compile(text, &arn, account, &mut problems));
        let keyed_routes = keyed_routes(protocol, &methods, &mut problems);
        let reusable = previous.filter(|api| api.has_same_routes(protocol, &parts, &methods));
        let (routes, route_problems) = match reusable {
            Some(previous) => (previous.routes.clone(), previous.route_problems.clone()),
            None => build_routes(protocol, &parts, &methods),
        };
        let folded_routes = match reusable {
            Some(previous) => previous.folded_routes.clone(),
            None if protocol == Protocol::WebSocket => None,
            None => FoldedRoutes::new(methods.iter().map(|method| (&*method.resource.path, method.verb))).map(Arc::new),
        };
        problems.absorb("", route_problems.clone());
        if problems.has_errors() {
            return Err(problems);
        }
        let responses = parts.iter().flat_map(|part| part.gateway_responses.iter().cloned());
        let disabled = settings.disable_execute_api_endpoint == Some(true);
        Ok(Arc::new(Self {
            id: settings.id.as_str().into(),
            name: settings.name.as_str().into(),
            protocol,
            cors,
            default_headers: default_headers.map(Box::new),
            web_socket,
            is_edge: is_edge(settings),
            endpoint: if disabled { Endpoint::Disabled } else { Endpoint::Enabled },
            exposure: Exposure::from_api(settings),
            tls: TlsRequirements::from_api(settings),
            warnings: problems,
            payloads,
            arn,
            region: settings.region.as_deref().map(Box::from),
            account: account.clone(),
            policy,
            strictness: Strictness::from_api(settings),
            key_source,
            authorizers,
            gateway_responses: responses.collect(),
            routes,
            folded_routes,
            route_problems,
            keyed_routes,
            trailing_slash_paths: trailing_slash_paths(settings),
            methods,
            schemas,
            parts: parts.into(),
        }))
    }

    /// Returns whether a new deployment can reuse this API's route index: it must have the same paths and HTTP methods in the same order.
    fn has_same_routes(
        &self,
        protocol: Protocol,
        parts: &[Arc<CompiledPart>],
        methods: &[Arc<CompiledMethod>],
    ) -> bool {
        let same_path =
            |old: &Arc<CompiledResource>, new: &Arc<CompiledResource>| Arc::ptr_eq(old, new) || old.path == new.path;
        let same_route = |(old, new): (&Arc<CompiledMethod>, &Arc<CompiledMethod>)| {
            Arc::ptr_eq(old, new) || (old.verb == new.verb && same_path(&old.resource, &new.resource))
        };
        self.protocol == protocol
            && self.methods.len() == methods.len()
            && self.methods.iter().zip(methods).all(same_route)
            && resources(&self.parts).count() == resources(parts).count()
            && resources(&self.parts).zip(resources(parts)).all(|(old, new)| same_path(old, new))
    }

    /// Merges the API's compiled parts (shards) into one, so that a compilation of unsharded entries can reuse their methods.
    pub(crate) fn joined(&self) -> CompiledPart {
        let mut joined = CompiledPart::default();
        for part in &self.parts {
            joined.resources.extend(part.resources.iter().cloned());
            joined.methods.extend(part.methods.iter().cloned());
        }
        joined
    }

    pub(crate) fn with_warnings(self: Arc<Self>, warnings: Diagnostics) -> Arc<Self> {
        match Arc::try_unwrap(self) {
            Ok(api) => Arc::new(Self { warnings, ..api }),
            // The API is shared, so it must not receive the warnings of one stage.
            Err(shared) => shared,
        }
    }
}

impl KeySource {
    /// Returns where an API reads its callers' keys.
    pub fn from_api(settings: &RestApi) -> Self {
        let is_selected = settings.api_key_selection_expression().contains("context.authorizer.usageIdentifierKey");
        if settings.api_key_source() == "AUTHORIZER" || is_selected { Self::Authorizer } else { Self::Header }
    }
}

impl Exposure {
    /// Returns whether an API is public or private.
    pub fn from_api(settings: &RestApi) -> Self {
        let types = settings.endpoint_configuration.iter().flat_map(|endpoint| &endpoint.types);
        if types.into_iter().any(|kind| kind == "PRIVATE") { Self::Private } else { Self::Public }
    }
}

/// Returns whether the API has the endpoint type `EDGE`. Only REST APIs can have it, and it is their default, as on AWS.
fn is_edge(settings: &RestApi) -> bool {
    let mut types = settings.endpoint_configuration.iter().flat_map(|endpoint| &endpoint.types);
    Protocol::from_api(settings) == Protocol::Rest && types.all(|kind| kind == "EDGE")
}

fn compile_cors(settings: &RestApi, problems: &mut Diagnostics) -> Option<Arc<Cors>> {
    if Protocol::from_api(settings) == Protocol::WebSocket {
        return None;
    }
    Cors::compile(settings.cors_configuration.as_ref()?, problems).map(Arc::new)
}

/// Returns the paths that also match with a trailing slash. In a REST API, all of them do anyway.
fn trailing_slash_paths(settings: &RestApi) -> AHashSet<Box<str>> {
    match Protocol::from_api(settings) {
        Protocol::Http => settings.trailing_slash_paths.iter().map(|path| path.as_str().into()).collect(),
        Protocol::Rest | Protocol::WebSocket => AHashSet::new(),
    }
}

/// Checks the API's feature level, and that a private API has a resource policy (AWS, "Private REST APIs in API Gateway").
fn check_settings(settings: &RestApi, problems: &mut Diagnostics) {
    check_level(settings.level, problems);
    if Exposure::from_api(settings) == Exposure::Private && settings.policy.as_deref().is_none_or(str::is_empty) {
        let message = "a private API requires a resource policy";
        let hint = "add a policy that allows execute-api:Invoke for the principal \"*\", optionally with a condition \
             on aws:SourceVpce";
        problems.push(Diagnostic::error("policy-missing", "policy", message).hint(hint));
    }
    let has_vpc_endpoints =
        settings.endpoint_configuration.iter().any(|endpoint| !endpoint.vpc_endpoint_ids.is_empty());
    if has_vpc_endpoints && Exposure::from_api(settings) != Exposure::Private {
        let message = "the API has VPC endpoints but is not PRIVATE, so it is served on the public listener";
        let hint = "set the endpoint type to PRIVATE; in OpenAPI, add `types: [PRIVATE]` to \
            x-amazon-apigateway-endpoint-configuration";
        problems.push(Diagnostic::warning(codes::ENDPOINT_NOT_PRIVATE, "endpointConfiguration", message).hint(hint));
    }
}

/// Warns about mock integrations that fail because the API treats JSON as binary, for example through the media type `*/*`.
///
/// A mock's template cannot read a binary request, and a request without a content type counts as JSON. AWS therefore responds to every
/// CORS preflight with 500.
fn warn_of_binary_mocks(payloads: Option<&Payloads>, parts: &[Arc<CompiledPart>], problems: &mut Diagnostics) {
    if !payloads.is_some_and(|payloads| payloads.is_binary("application/json")) {
        return;
    }
    let is_mock = |method: &&Arc<CompiledMethod>| {
        matches!(method.integration, MethodIntegration::Mock(_) | MethodIntegration::MappedMock(_))
    };
    let mocks = parts.iter().flat_map(|part| &part.methods).filter(is_mock);
    for method in mocks.filter(|method| method.content_handling != Some(ContentHandling::ToText)) {
        let at = format!("{}.methodIntegration.contentHandling", method_path(method));
        let message = "requests to this MOCK integration match the API's binaryMediaTypes, so the request template \
                       cannot read their body";
        problems
            .push(Diagnostic::warning(codes::BINARY_MOCK, at, message).hint("set contentHandling to CONVERT_TO_TEXT"));
    }
}

/// Whether the resource with this path is in the route index.
fn is_indexed(protocol: Protocol, path: &str) -> bool {
    protocol != Protocol::WebSocket && path != DEFAULT
}

fn keyed_routes(
    protocol: Protocol,
    methods: &[Arc<CompiledMethod>],
    problems: &mut Diagnostics,
) -> AHashMap<Box<str>, MethodIndex> {
    let mut keyed = AHashMap::new();
    if protocol == Protocol::Rest {
        return keyed;
    }
    for (index, method) in methods.iter().enumerate() {
        let Some(route) = method.route.as_ref().filter(|_| !is_indexed(protocol, &method.resource.path)) else {
            continue;
        };
        if keyed.insert(route.key.clone(), MethodIndex::new(index)).is_some() {
            let duplicate = Diagnostic::error("duplicate-route", method_path(method), "two routes have this key");
            problems.push(duplicate.hint("remove one of the two routes"));
        }
    }
    keyed
}

fn resources(parts: &[Arc<CompiledPart>]) -> impl Iterator<Item = &Arc<CompiledResource>> {
    parts.iter().flat_map(|part| &part.resources)
}

fn build_routes(
    protocol: Protocol,
    parts: &[Arc<CompiledPart>],
    methods: &[Arc<CompiledMethod>],
) -> (RouteIndex, Diagnostics) {
    let mut builder = RouteBuilder::new();
    let mut problems = Diagnostics::new();
    let mut nodes: AHashMap<&str, u32> = AHashMap::new();
    for resource in resources(parts).filter(|resource| is_indexed(protocol, &resource.path)) {
        let path = segments(&resource.path).expect("a resource whose path cannot be read is not compiled");
        let (node, other_name) = builder.path(&path);
        nodes.insert(&resource.id, node);
        if let Some(other) = other_name.filter(|_| protocol == Protocol::Rest) {
            let message =
                format!("another resource with the same parent uses a different path parameter name: {other}");
            let hint = "AWS rejects this; Sluice accepts it, and each path uses its own parameter names";
            let at = format!("resources[{:?}].pathPart", resource.path);
            problems.push(Diagnostic::warning(codes::SIBLING_VARIABLES, at, message).hint(hint));
        }
    }
    for (position, method) in
        methods.iter().enumerate().filter(|(_, method)| is_indexed(protocol, &method.resource.path))
    {
        let node = nodes.get(&*method.resource.id).copied().expect("a method's resource stands in its part");
        if let Err(Conflict::With(other)) = builder.method(node, method.verb, MethodIndex::new(position)) {
            let message = format!("this method matches the same requests as {}", method_path(&methods[other.get()]));
            problems.push(
                Diagnostic::error("duplicate-route", method_path(method), message)
                    .hint("remove one of the two methods"),
            );
        }
    }
    (builder.build(), problems)
}
