//! Evaluates mapping expressions such as `method.request.header.X` and `context.requestId` for one request.
//!
//! Values are borrowed from the request where possible.

mod binary;
mod domain;
mod headers;
mod log_variables;
#[cfg(test)]
pub(crate) mod tests;
mod types;

use std::borrow::Cow;
use std::cell::OnceCell;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::SystemTime;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, Method, Uri, Version, header};
use percent_encoding::percent_decode_str;
use sluice_compile::{
    BodyPath, CompiledCertificate, CompiledMethod, CompiledStage, CompiledVariant, ContextVariable, LogVariable, Piece,
    Profile, ValueSource, Variables,
};
use sluice_integrate::{Values as _, query};
use sluice_model::network::NetworkPolicy;
use sluice_model::protocol::DEFAULT;
use sluice_model::strictness::Strictness;
use sluice_template::{Value, json};

use self::log_variables::ending;
use self::types::AUTHORIZER_LATENCY;
use crate::context::exchange::{AuthorizerResult, Exchange, Signer};
use crate::fault::Fault;
use crate::request::headers::sent_key;
use crate::request::id::RequestId;
use crate::request::view::RequestView;
use crate::util::text::{escaped, joined, lossy, protocol, text_of};
use crate::util::time::{apache_time, epoch_ms};

pub(crate) use self::headers::VisibleHeaders;
pub(crate) use self::types::ContextValue;

/// The request data that mapping expressions can read.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RequestValues<'a> {
    pub(crate) request: RequestView<'a>,
    pub(crate) stage: Option<StageView<'a>>,
    pub(crate) route: Option<RouteView<'a>>,
    /// The ID of the API key that authenticated the request.
    pub(crate) key_id: Option<&'a str>,
    /// The body, if parameters are mapped from it.
    pub(crate) body: Option<&'a BufferedBody>,
    pub(crate) error: Option<ErrorView<'a>>,
    /// The authorizer's result.
    pub(crate) authorized: Option<&'a AuthorizerResult>,
    /// The IAM caller.
    pub(crate) signed: Option<&'a Signer>,
    pub(crate) id: &'a RequestId,
    pub(crate) client: IpAddr,
    /// The finished request, for the access log.
    pub(crate) ended: Option<&'a Exchange>,
    /// The request's state while it is in progress. Mappings read variables such as latencies from it.
    pub(crate) in_flight: Option<&'a Exchange>,
}

/// A request body that is buffered so that parameter mappings can read it.
#[derive(Debug)]
pub(crate) struct BufferedBody {
    bytes: Bytes,
    /// The body as JSON, parsed on first use. Holds `None` if the body is not JSON.
    document: OnceCell<Option<Value>>,
}

/// The properties of the API stage that mapping expressions can read.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StageView<'a> {
    pub(crate) account_id: &'a str,
    pub(crate) api_id: &'a str,
    pub(crate) name: &'a str,
    pub(crate) deployment_id: &'a str,
    pub(crate) variables: &'a Variables,
    /// The deployment that serves the request; `None` if the stage has no canary.
    pub(crate) variant: Option<Variant>,
}

/// The properties of the matched API method that mapping expressions can read.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RouteView<'a> {
    pub(crate) resource_id: &'a str,
    pub(crate) resource_path: &'a str,
    /// The route key, such as `GET /pets`; `None` in REST APIs.
    pub(crate) route_key: Option<&'a str>,
    /// Whether the method has authorization scopes.
    pub(crate) has_scopes: bool,
    pub(crate) operation_name: Option<&'a str>,
    /// The names of the path variables, in path order.
    pub(crate) names: &'a [Box<str>],
    pub(crate) captured: PathCaptures<'a>,
}

/// The values of the path's variables, percent-encoded as sent.
#[derive(Debug, Clone, Copy)]
pub(crate) enum PathCaptures<'a> {
    /// The byte ranges of the values, and the resource path that they index into.
    InPath(&'a sluice_compile::Captures, &'a str),
    /// Copies of the values, for use after the request has been consumed.
    Retained(&'a [Box<str>]),
}

/// The fault that a gateway response or log line describes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ErrorView<'a> {
    pub(crate) fault: &'a Fault,
}

/// The parts of a request that a gateway response or the access log can use after the request itself is consumed.
#[derive(Debug)]
pub(crate) struct RetainedRequest {
    pub(crate) method: Method,
    pub(crate) uri: Uri,
    pub(crate) headers: HeaderMap,
    pub(crate) version: Version,
    pub(crate) path_start: usize,
    pub(crate) api_id: Arc<str>,
    pub(crate) stage: Arc<str>,
    pub(crate) variant: Variant,
    pub(crate) route: Option<RetainedRoute>,
}

/// Which deployment of a stage serves a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Variant {
    Main,
    Canary,
}

/// The API method that a request matched, saved for gateway responses and the access log.
#[derive(Debug)]
pub(crate) struct RetainedRoute {
    pub(crate) method: Arc<CompiledMethod>,
    pub(crate) captured: Vec<Box<str>>,
}

impl Variant {
    /// Returns whether `variant` is the main deployment or the canary of `stage`.
    pub(crate) fn of(stage: &CompiledStage, variant: &CompiledVariant) -> Self {
        if std::ptr::eq(variant, &stage.main) { Self::Main } else { Self::Canary }
    }
}

impl<'a> StageView<'a> {
    /// Creates the view of `stage` for a request that the deployment `variant` serves.
    pub(crate) fn new(stage: &'a CompiledStage, variant: &'a CompiledVariant) -> Self {
        Self {
            account_id: stage.account.id(),
            api_id: &stage.api_id,
            name: &stage.name,
            deployment_id: &variant.deployment_id,
            variables: &variant.variables,
            variant: stage.canary.as_ref().map(|_| Variant::of(stage, variant)),
        }
    }
}

impl<'a> RouteView<'a> {
    /// Creates the view of the matched method and its captured path variables.
    pub(crate) fn new(method: &'a CompiledMethod, captured: PathCaptures<'a>) -> Self {
        let resource = &method.resource;
        Self {
            resource_id: &resource.id,
            resource_path: &resource.path,
            route_key: method.route.as_ref().map(|route| &*route.key),
            has_scopes: method.judged.as_ref().is_some_and(|authorizer| !authorizer.scopes.is_empty()),
            operation_name: method.operation_name.as_deref(),
            names: &resource.variables,
            captured,
        }
    }

    /// Returns the name and value of each captured path variable.
    pub(crate) fn variables(&self) -> impl Iterator<Item = (&'a str, &'a str)> {
        let captured = self.captured;
        self.names.iter().enumerate().filter_map(move |(index, name)| Some((&**name, captured.get(index)?)))
    }

    fn variable(&self, name: &str) -> Option<&'a str> {
        self.captured.get(self.names.iter().position(|known| **known == *name)?)
    }
}

impl RetainedRequest {
    pub(crate) fn request(&self) -> RequestView<'_> {
        RequestView {
            method: &self.method,
            uri: &self.uri,
            headers: &self.headers,
            extensions: None,
            version: self.version,
            path_start: self.path_start,
        }
    }

    pub(crate) fn route(&self) -> Option<RouteView<'_>> {
        self.route.as_ref().map(|route| RouteView::new(&route.method, PathCaptures::Retained(&route.captured)))
    }
}

impl BufferedBody {
    pub(crate) fn new(bytes: Bytes) -> Self {
        Self { bytes, document: OnceCell::new() }
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns the body without copying it.
    pub(crate) fn shared(&self) -> Bytes {
        self.bytes.clone()
    }

    pub(crate) fn text(&self) -> Cow<'_, str> {
        lossy(&self.bytes)
    }

    /// Evaluates a JSON path and returns the result as text.
    pub(crate) fn at(&self, path: &BodyPath) -> Option<String> {
        Some(text_of(&path.path.read(self.document()?)?).into_owned())
    }

    /// Returns the parsed body, or `None` if it is not JSON.
    pub(crate) fn document(&self) -> Option<&Value> {
        self.document.get_or_init(|| json::parse(&self.text())).as_ref()
    }
}

impl<'a> RequestValues<'a> {
    /// Evaluates a mapping expression. Multiple values are joined by commas. Returns `None` if the request has no such value.
    pub(crate) fn value<'s>(&'s self, source: &'s ValueSource) -> Option<Cow<'s, str>> {
        match source {
            ValueSource::Static(text) => Some(Cow::Borrowed(text)),
            ValueSource::Path(index) => self.route.as_ref()?.captured.get(usize::from(*index)).map(Cow::Borrowed),
            ValueSource::Query(name) => self.query(name).last(),
            ValueSource::MultiQuery(name) => joined(self.query(name)),
            ValueSource::Header(name) => self.request.header(name).next_back(),
            ValueSource::MultiHeader(name) => joined(self.request.header(name)),
            ValueSource::Context(variable) => self.context(*variable),
            ValueSource::Authorizer(name) => match name.strip_prefix("$callerPlan.") {
                Some(name) => self.caller_plan(name),
                None => self.authorizer(name),
            },
            ValueSource::StageVariable(name) => self.stage.as_ref()?.variables.get(name).map(Cow::Borrowed),
            ValueSource::Body => self.body.map(BufferedBody::text),
            ValueSource::BodyPath(path) => self.body?.at(path).map(Cow::Owned),
            ValueSource::PathName(name) => self.route.as_ref()?.variable(name).map(Cow::Borrowed),
            ValueSource::Parameter(name) => self.parameter(name),
            ValueSource::RequestPath => Some(self.request.path().into()),
            ValueSource::StagePath => Some(match self.stage.as_ref()?.name {
                DEFAULT => self.request.path().into(),
                stage => format!("/{stage}{}", &self.request.uri.path()[self.request.path_start..]).into(),
            }),
            ValueSource::QueryString => self.request.uri.query().map(Cow::Borrowed),
            ValueSource::Interpolated(pieces) => self.interpolate(pieces),
            ValueSource::CallResult(_) => None,
        }
    }

    /// Concatenates the literals and evaluated expressions in `pieces`, percent-decoding path values. Returns `None` if no piece has a
    /// value.
    fn interpolate<'s>(&'s self, pieces: &'s [Piece]) -> Option<Cow<'s, str>> {
        let parts = pieces.iter().filter_map(|piece| match piece {
            Piece::Literal(text) => Some(Cow::Borrowed(&**text)),
            Piece::Value(source) if source.is_encoded_path() => {
                Some(percent_decode_str(&self.value(source)?).decode_utf8_lossy().into_owned().into())
            }
            Piece::Value(source) => self.value(source),
        });
        parts.reduce(|text, part| text + part)
    }

    /// Returns the values of a query parameter.
    pub(crate) fn query(&self, name: &str) -> impl Iterator<Item = Cow<'a, str>> {
        self.request.encoded_query(name, self.profile()).map(query::decoded)
    }

    /// Finds a parameter in the path, then the query string, then the client's headers.
    fn parameter(&self, name: &str) -> Option<Cow<'a, str>> {
        let in_header = || self.request.header(&HeaderName::from_bytes(name.as_bytes()).ok()?).next_back();
        self.path_or_query(name).or_else(in_header)
    }

    /// Returns the path variable with this name, else the last value of the query parameter.
    pub(crate) fn path_or_query(&self, name: &str) -> Option<Cow<'a, str>> {
        let in_path = self.route.as_ref().and_then(|route| route.variable(name)).map(Cow::Borrowed);
        in_path.or_else(|| self.query(name).last())
    }

    /// Returns a member of `$context.callerPlan`.
    pub(crate) fn caller_plan(&self, name: &str) -> Option<Cow<'a, str>> {
        self.ended.or(self.in_flight)?.caller_plan_variable(name)
    }

    /// Returns a member of `$context.authorizer`.
    pub(crate) fn authorizer(&self, name: &str) -> Option<Cow<'a, str>> {
        match name {
            AUTHORIZER_LATENCY => Some(self.authorized?.within.as_millis().to_string().into()),
            name => self.authorized?.decision.value(name),
        }
    }

    /// Concatenates the literals and evaluated expressions in `pieces`. A missing value becomes an empty string.
    pub(crate) fn render(&self, pieces: &[Piece]) -> String {
        pieces
            .iter()
            .map(|piece| match piece {
                Piece::Literal(text) => Cow::Borrowed(&**text),
                Piece::Value(source) => self.value(source).unwrap_or_default(),
            })
            .collect()
    }

    /// Returns a `$context` variable as text.
    pub(crate) fn context(&self, variable: ContextVariable) -> Option<Cow<'a, str>> {
        let domain = || {
            let host = self.request.host();
            host.rsplit_once(':').map_or(host, |(host, _)| host)
        };
        let stage = self.stage.as_ref();
        let borrowed = match variable {
            ContextVariable::AccountId => stage?.account_id,
            ContextVariable::ApiId => stage?.api_id,
            ContextVariable::DeploymentId => stage?.deployment_id,
            ContextVariable::Stage => stage?.name,
            ContextVariable::IsCanaryRequest => match stage?.variant? {
                Variant::Main => "false",
                Variant::Canary => "true",
            },
            ContextVariable::DomainName => domain(),
            ContextVariable::DomainPrefix => domain().split('.').next()?,
            ContextVariable::HttpMethod => self.request.method.as_str(),
            ContextVariable::Protocol => protocol(self.request.version),
            ContextVariable::ResourceId => self.route.as_ref()?.resource_id,
            ContextVariable::ResourcePath => self.route.as_ref()?.resource_path,
            ContextVariable::RouteKey => self.route.as_ref()?.route_key?,
            ContextVariable::ApiKey => {
                self.key_id?;
                let named = self.authorized.and_then(|authorized| authorized.decision.usage_key());
                named.or_else(|| sent_key(self.request.headers))?
            }
            ContextVariable::ApiKeyId => self.key_id?,
            ContextVariable::ErrorMessage => self.error.as_ref()?.fault.message()?,
            ContextVariable::ErrorResponseType => self.error.as_ref()?.fault.kind.default_response().response_type?,
            ContextVariable::UserAgent => return self.request.header(&header::USER_AGENT).next_back(),
            ContextVariable::Path if self.domain().is_some() => self.request.uri.path(),
            ContextVariable::Path if stage?.name == DEFAULT => self.request.sent_path(),
            ContextVariable::Path => return Some(format!("/{}{}", stage?.name, self.request.sent_path()).into()),
            ContextVariable::ErrorMessageString => {
                let message = self.error.as_ref()?.fault.message();
                return Some(message.map_or("null".into(), |message| format!("\"{}\"", escaped(message)).into()));
            }
            // AWS escapes it, and leaves the quotes to the template.
            ContextVariable::ErrorValidationString => {
                let details = self.error.as_ref()?.fault.details.as_ref()?;
                let logged =
                    details.mismatch.as_ref().filter(|_| self.ended.is_some()).map(|mismatch| &mismatch.errors);
                return Some(escaped(logged.or(details.validation_errors.as_ref())?).into());
            }
            ContextVariable::ExtendedRequestId => return Some(self.id.extended().into()),
            ContextVariable::RequestId => return Some(self.id.uuid().to_string().into()),
            ContextVariable::RequestTime => return Some(apache_time(self.arrived()).into()),
            ContextVariable::RequestTimeEpoch => return Some(epoch_ms(self.arrived()).to_string().into()),
            ContextVariable::SourceIp => return Some(self.client.to_string().into()),
            ContextVariable::AccessKey => &*self.signed?.access_key_id,
            ContextVariable::CallerAccountId => self.signed?.signatory.identity.account_id(),
            ContextVariable::Caller => return Some(self.signed?.signatory.id()),
            ContextVariable::UserArn => return Some(self.signed?.signatory.arn()),
            // The outcome of a failed check is recorded only after its gateway response is built.
            ContextVariable::Logged(LogVariable::CheckStatus(_)) if self.in_flight.and(self.error).is_some() => {
                return None;
            }
            ContextVariable::Logged(variable) => return ending(self.ended.or(self.in_flight)?, variable),
            ContextVariable::WebSocket(variable) => {
                return self.ended.or(self.in_flight)?.web_socket()?.variable(variable, self.id);
            }
            ContextVariable::Endpoint(variable) => self.ended.or(self.in_flight)?.endpoint_variable(variable)?,
            ContextVariable::Absent => return None,
        };
        Some(Cow::Borrowed(borrowed))
    }

    /// The arrival time. While the request is in flight, the current time approximates it.
    fn arrived(&self) -> SystemTime {
        let now = SystemTime::now();
        self.ended.and_then(|exchange| now.checked_sub(exchange.started().elapsed())).unwrap_or(now)
    }
}

impl sluice_integrate::Values for RequestValues<'_> {
    fn client_certificate(&self) -> Option<&Arc<CompiledCertificate>> {
        self.in_flight?.backend_certificate()
    }

    fn network_policy(&self) -> Option<&Arc<NetworkPolicy>> {
        Some(&self.in_flight?.team()?.network)
    }

    fn profile(&self) -> Profile {
        self.in_flight.or(self.ended).map_or(Profile::REST, |exchange| exchange.profile)
    }

    fn each_bytes(&self, source: &ValueSource, take: &mut dyn FnMut(&[u8])) {
        match source {
            ValueSource::Path(index) => {
                if let Some(value) = self.route.as_ref().and_then(|route| route.captured.get(usize::from(*index))) {
                    take(value.as_bytes());
                }
            }
            ValueSource::MultiQuery(name) => self.query_bytes(name).for_each(|value| take(&value)),
            ValueSource::MultiHeader(name) => self.request.header_bytes(name).for_each(|value| take(&value)),
            source => {
                if let Some(value) = self.bytes(source) {
                    take(&value);
                }
            }
        }
    }

    fn has_authorizer_headers(&self) -> bool {
        self.in_flight.is_some_and(|exchange| exchange.has_authorizer_headers)
    }

    fn strictness(&self) -> Strictness {
        self.in_flight.map(|exchange| exchange.strictness).unwrap_or_default()
    }

    fn each(&self, source: &ValueSource, take: &mut dyn FnMut(&str)) {
        match source {
            ValueSource::MultiQuery(name) => self.query(name).for_each(|value| take(&value)),
            ValueSource::MultiHeader(name) => self.request.header(name).for_each(|value| take(&value)),
            ValueSource::Path(index) => {
                if let Some(value) = self.route.as_ref().and_then(|route| route.captured.get(usize::from(*index))) {
                    take(value);
                }
            }
            source => {
                if let Some(value) = self.value(source) {
                    take(&value);
                }
            }
        }
    }
}

impl<'a> PathCaptures<'a> {
    pub(crate) fn get(&self, index: usize) -> Option<&'a str> {
        match *self {
            Self::InPath(captures, path) => captures.text(index, path),
            Self::Retained(values) => values.get(index).map(|value| &**value),
        }
    }
}
