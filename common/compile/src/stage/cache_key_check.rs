//! Finds the cached methods whose key omits a value on which the response probably depends.
//!
//! As on AWS, the cache itself uses only the configured key. This check is the operator's only notice that callers share responses.

mod imported;

use std::{cell::LazyCell, sync::Arc};

use sluice_model::Diagnostic;
use sluice_proto::model::Stage;

use self::imported::ImportedDetails;
use crate::{
    api::{
        cache_key::CacheKeyParameter,
        deployment::CompiledApi,
        field_path::integration_path,
        method::{CompiledMethod, KeyNeed, SignatureNeed},
    },
    expression::{context::ContextVariable, value_source::ValueSource},
    stage::caching::StageCaching,
};

const AUTHORIZATION: &str = "method.request.header.Authorization";
/// Separates IAM callers. The signature is unsuitable, because it differs for each request.
const IAM_CALLER: &str = "context.identity.caller";
const SIGNATURE_HEADERS: [&str; 3] = ["authorization", "x-amz-date", "x-amz-security-token"];
const CREDENTIAL_HEADERS: [&str; 3] = ["authorization", "cookie", "x-api-key"];
/// The headers that do not select a response, or that the cache handles itself. Most differ for each request.
const IGNORED_HEADERS: &str = "accept-encoding cache-control content-length correlation-id date idempotency-key if-modified-since \
    if-none-match request-id traceparent tracestate user-agent x-amzn-trace-id x-correlation-id x-request-id";

/// A method whose cached response different requests would share.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct IncompleteCacheKey {
    /// The method.
    pub method: Arc<CompiledMethod>,
    /// The entries to add to `cacheKeyParameters`, in the syntax of REST APIs.
    pub missing: Vec<String>,
    /// Whether one of them is a credential or the caller's identity.
    pub omits_caller: bool,
    /// The `cache-key` warning. Its field path is relative to the stage.
    pub warning: Diagnostic,
}

/// A value of the request on which the response probably depends.
struct Input {
    /// Its name as a cache key parameter.
    name: String,
    source: ValueSource,
    is_caller: bool,
}

/// How the gateway itself identifies the callers of a method.
#[derive(Default)]
struct Authentication {
    /// The parameters that the key still needs for that.
    missing: Vec<String>,
    /// The credentials for which an identity in the key stands.
    replaced: Vec<String>,
}

impl CompiledApi {
    /// Returns the methods that `stage` would cache with an incomplete key.
    pub fn incomplete_cache_keys(&self, stage: &Stage) -> Vec<IncompleteCacheKey> {
        let Some(caching) = StageCaching::of(stage) else { return Vec::new() };
        let details = LazyCell::new(|| {
            ImportedDetails::parse(self.parts.iter().find_map(|part| part.rest_api.as_ref()?.documentation.as_deref()))
        });
        let cached = self.methods().iter().filter(|method| !caching.method(method).is_empty());
        let incomplete = cached.filter_map(|method| {
            let inputs = self.omitted_inputs(method, &details);
            (!inputs.is_empty()).then(|| IncompleteCacheKey {
                method: Arc::clone(method),
                omits_caller: inputs.iter().any(|input| input.is_caller),
                warning: warning(&stage.api_id, method, &inputs),
                missing: inputs.into_iter().map(|input| input.name).collect(),
            })
        });
        incomplete.collect()
    }

    /// Returns the inputs that a method's key omits. Those that identify the caller come last.
    fn omitted_inputs(&self, method: &CompiledMethod, details: &ImportedDetails) -> Vec<Input> {
        let input = |name: String, is_caller: bool| {
            let source = ValueSource::parse(&name, &method.resource.variables).ok()?;
            let is_credential = header_name(&source).is_some_and(|name| CREDENTIAL_HEADERS.contains(&name));
            Some(Input { name, source, is_caller: is_caller || is_credential })
        };
        let Authentication { missing, replaced } = self.authentication(method);
        let callers = missing.into_iter().chain(details.credentials(method)).filter_map(|name| input(name, true));
        let paths = method.resource.variables.iter().map(|name| format!("method.request.path.{name}"));
        let declared = method.declared_parameters.iter().map(ToString::to_string).chain(details.parameters(method));
        let others = paths.chain(declared).filter_map(|name| input(name, false)).filter(|input| {
            header_name(&input.source).is_none_or(|name| IGNORED_HEADERS.split(' ').all(|ignored| ignored != name))
        });
        let mut covered: Vec<_> = parameters(method).iter().map(|parameter| parameter.source.clone()).collect();
        covered.extend(replaced.into_iter().filter_map(|name| Some(input(name, true)?.source)));
        let mut omitted = Vec::new();
        for input in callers.chain(others) {
            if !covered.iter().any(|source| covers(source, &input.source)) {
                covered.push(input.source.clone());
                omitted.push(input);
            }
        }
        omitted.sort_by_key(|input| (input.is_caller, !input.is_caller && header_name(&input.source).is_some()));
        omitted
    }

    fn authentication(&self, method: &CompiledMethod) -> Authentication {
        use ContextVariable::{AccessKey, ApiKey, ApiKeyId, Caller, CallerAccountId, UserArn};
        let key = || parameters(method).iter().map(|parameter| &parameter.source);
        let has_any = |variables: &[ContextVariable]| {
            key().any(|source| matches!(source, ValueSource::Context(variable) if variables.contains(variable)))
        };
        if method.signature == SignatureNeed::Required {
            let is_identified = has_any(&[AccessKey, Caller, CallerAccountId, UserArn]);
            return Authentication {
                missing: (!is_identified).then(|| IAM_CALLER.to_owned()).into_iter().collect(),
                replaced: SIGNATURE_HEADERS.map(|name| format!("method.request.header.{name}")).into(),
            };
        }
        let (credentials, is_identified) = match &method.judged {
            Some(reference) => {
                let authorizer = self.authorizers.iter().find(|one| one.id() == &*reference.authorizer);
                let sources = authorizer.into_iter().flat_map(|authorizer| authorizer.sources());
                let sent: Vec<_> = sources.filter_map(parameter_name).collect();
                let has_identity = key().any(|source| matches!(source, ValueSource::Authorizer(_)));
                // The credential is unknown, so any header in the key may be it.
                let may_be_credential =
                    |source: &ValueSource| header_name(source).is_some() || matches!(source, ValueSource::Context(_));
                match sent.is_empty() {
                    true => (vec![AUTHORIZATION.to_owned()], has_identity || key().any(may_be_credential)),
                    false => (sent, has_identity),
                }
            }
            None if method.api_key == KeyNeed::Required => {
                (vec!["method.request.header.x-api-key".to_owned()], has_any(&[ApiKey, ApiKeyId]))
            }
            None => return Authentication::default(),
        };
        match is_identified {
            true => Authentication { missing: Vec::new(), replaced: credentials },
            false => Authentication { missing: credentials, replaced: Vec::new() },
        }
    }
}

fn parameters(method: &CompiledMethod) -> &[CacheKeyParameter] {
    method.cache_key().map(|key| &*key.parameters).unwrap_or_default()
}

fn header_name(source: &ValueSource) -> Option<&str> {
    if let ValueSource::Header(name) | ValueSource::MultiHeader(name) = source { Some(name.as_str()) } else { None }
}

fn query_name(source: &ValueSource) -> Option<&str> {
    if let ValueSource::Query(name) | ValueSource::MultiQuery(name) = source { Some(name) } else { None }
}

/// Returns the cache key parameter for a header or a query parameter.
fn parameter_name(source: &ValueSource) -> Option<String> {
    match header_name(source) {
        Some("authorization") => Some(AUTHORIZATION.to_owned()),
        Some(name) => Some(format!("method.request.header.{name}")),
        None => query_name(source).map(|name| format!("method.request.querystring.{name}")),
    }
}

/// Returns whether requests that differ in `input` also differ in `source`.
fn covers(source: &ValueSource, input: &ValueSource) -> bool {
    match source {
        ValueSource::RequestPath | ValueSource::StagePath | ValueSource::Context(ContextVariable::Path) => {
            matches!(input, ValueSource::Path(_))
        }
        ValueSource::QueryString => query_name(input).is_some(),
        ValueSource::Header(_) | ValueSource::MultiHeader(_) => header_name(source) == header_name(input),
        ValueSource::Query(_) | ValueSource::MultiQuery(_) => query_name(source) == query_name(input),
        _ => source == input,
    }
}

fn warning(api_id: &str, method: &CompiledMethod, inputs: &[Input]) -> Diagnostic {
    let describe = |Input { name, source, .. }: &Input| {
        let name = name.splitn(4, '.').last().unwrap_or_default();
        match source {
            ValueSource::Path(_) => format!("the path parameter {{{name}}}"),
            ValueSource::Header(_) | ValueSource::MultiHeader(_) => format!("the header {name}"),
            ValueSource::Query(_) | ValueSource::MultiQuery(_) => format!("the query parameter {name}"),
            _ => IAM_CALLER.to_owned(),
        }
    };
    let described = |is_caller: bool| inputs.iter().filter(move |input| input.is_caller == is_caller).map(describe);
    let callers = described(true).reduce(|all, next| format!("{all}, {next}"));
    let omitted: Vec<_> = described(false).chain(callers.map(|all| format!("the caller's identity ({all})"))).collect();
    let message =
        format!("different requests share one cached response, because the cache key omits {}", omitted.join(" and "));
    let hint = format!("if that is not intended, {}", remedy(api_id, method, inputs));
    Diagnostic::warning("cache-key", integration_path(method, "cacheKeyParameters"), message).hint(hint)
}

fn remedy(api_id: &str, method: &CompiledMethod, inputs: &[Input]) -> String {
    /// The form in which AWS, too, accepts a context variable in a cache key.
    const MAPPED_CALLER: &str = "integration.request.header.caller";
    let missing = inputs.iter().map(|input| input.name.as_str());
    if method.route.is_some() {
        let mut names: Vec<_> = missing.map(|name| format!("${}", name.trim_start_matches("method."))).collect();
        // The query string is in the key only until the integration has parameters of its own.
        let query = parameters(method).iter().find(|parameter| parameter.source == ValueSource::QueryString);
        names.extend(query.map(|parameter| parameter.name.to_string()));
        return format!("add these to cacheKeyParameters: {}", names.join(", "));
    }
    let mapping = match missing.clone().any(|name| name == IAM_CALLER) {
        true => format!("'methodIntegration/requestParameters/{MAPPED_CALLER}={IAM_CALLER}' "),
        false => String::new(),
    };
    let missing = missing.map(|name| if name == IAM_CALLER { MAPPED_CALLER } else { name });
    let names: Vec<_> = parameters(method).iter().map(|parameter| &*parameter.name).chain(missing).collect();
    let (verb, path, names) = (method.verb.as_str(), &method.resource.path, names.join(","));
    format!(
        "extend the cache key and redeploy: `sluice route set {api_id} {verb} '{path}' \
         {mapping}'methodIntegration/cacheKeyParameters={names}'`"
    )
}
