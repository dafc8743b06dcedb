//! The request and response types of an integration call.

use std::sync::Arc;
use std::time::Instant;

use http::header::HeaderMap;
use http::{HeaderValue, Method, StatusCode};
use sluice_compile::{CompiledCertificate, HttpProxy, Profile, ValueSource};
use sluice_model::network::NetworkPolicy;
use sluice_model::strictness::Strictness;

use crate::body::request::RequestBody;
use crate::body::response::Body;
use crate::fault::Fault;
use crate::http1::request_head;

/// A request to an integration. Everything but the body is borrowed, so that the request can be retried.
#[derive(Debug)]
pub struct Call<'a> {
    /// The client's HTTP method.
    pub method: &'a Method,
    /// The client's headers, unmodified.
    pub headers: &'a HeaderMap,
    /// The client's query as sent, without `?`; empty for none.
    pub query: &'a str,
    /// Which of the client's headers and query parameters are forwarded.
    pub passed: ForwardingMode,
    /// The client's body.
    pub body: RequestBody,
    /// The request values that parameter mappings can refer to.
    pub values: &'a dyn Values,
    /// The API's id, which backends see in `User-Agent` and `X-Amzn-Apigateway-Api-Id`.
    pub api_id: &'a str,
    /// `X-Amzn-Trace-Id` for a request that has none.
    pub trace_id: Option<&'a HeaderValue>,
    /// A `traceparent` that replaces the client's. If set, `trace_id` also replaces the client's `X-Amzn-Trace-Id`.
    pub traceparent: Option<&'a Traceparent>,
    /// The client connection's details, for the `X-Forwarded-*` headers.
    pub forwarded: Forwarded<'a>,
    /// When the call started. The integration timeout is measured from this instant.
    pub began: Instant,
}

/// Which of the client's headers and query parameters are forwarded to the backend, in addition to the mapped ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ForwardingMode {
    /// Everything that the [profile](Values::profile) does not drop.
    All,
    /// Like `All`, but always with the profile of an HTTP API.
    HttpApi,
    /// Only `Content-Type`, which defaults to `application/json` if there is a body. AWS does this for non-proxy integrations.
    ContentType,
}

impl Call<'_> {
    /// Serializes the request head for the backend of `proxy`, without the body framing headers.
    ///
    /// # Errors
    /// `DotSegment` if substitution creates a `.`, `..` or empty segment in the path, or `BadFraming` if a header cannot hold its value.
    pub fn head(&self, proxy: &HttpProxy) -> Result<Vec<u8>, Fault> {
        request_head::head(proxy, proxy.verb.as_ref().unwrap_or(self.method), self)
    }

    pub(crate) fn profile(&self) -> Profile {
        match self.passed {
            ForwardingMode::All => self.values.profile(),
            ForwardingMode::HttpApi => Profile::HTTP,
            ForwardingMode::ContentType => Profile::REST,
        }
    }
}

/// The W3C Trace Context to propagate to the backend.
#[derive(Debug, Clone)]
pub struct Traceparent {
    /// The value of the `traceparent` header.
    pub value: HeaderValue,
    /// Whether the client's `tracestate` belongs to this trace and is therefore forwarded.
    pub keeps_state: bool,
}

/// The values of the `X-Forwarded-*` headers. They are strings so that each client connection formats them only once.
#[derive(Debug, Clone, Copy)]
pub struct Forwarded<'a> {
    /// The peer's address, appended to `X-Forwarded-For`.
    pub address: &'a str,
    /// The port that the client called, for `X-Forwarded-Port`.
    pub port: &'a str,
    /// `http` or `https`, for `X-Forwarded-Proto`.
    pub proto: &'a str,
}

/// Supplies the request values that parameter mappings refer to.
pub trait Values: std::fmt::Debug {
    /// Calls `take` once for each value of `source`, and not at all if the value is absent. Values are percent-decoded, except for
    /// `ValueSource::Path`, which is passed as the client sent it.
    fn each(&self, source: &ValueSource, take: &mut dyn FnMut(&str));

    /// Like [`Self::each`], but retains the bytes of a value that is not UTF-8.
    fn each_bytes(&self, source: &ValueSource, take: &mut dyn FnMut(&[u8])) {
        self.each(source, &mut |value| take(value.as_bytes()));
    }

    /// Returns the profile of the request's route.
    fn profile(&self) -> Profile {
        Profile::REST
    }

    /// Returns the certificate that the request's stage presents to HTTPS backends.
    fn client_certificate(&self) -> Option<&Arc<CompiledCertificate>> {
        None
    }

    /// Returns the network limits of the request's team.
    fn network_policy(&self) -> Option<&Arc<NetworkPolicy>> {
        None
    }

    /// Returns whether an authorizer of the request's API sets headers for the backend. A client could send those as trailers.
    fn has_authorizer_headers(&self) -> bool {
        false
    }

    /// Returns the checks of the request's API that are stricter than AWS's.
    fn strictness(&self) -> Strictness {
        Strictness::default()
    }

    /// Returns whether the call goes to a remote function or a token issuer. Like a signed call, it may then use the outbound proxy.
    fn is_service_call(&self) -> bool {
        false
    }
}

/// A request's values, marked as those of a [service call](Values::is_service_call). The route's profile does not apply to it.
#[derive(Debug)]
pub struct ServiceValues<'a>(&'a dyn Values);

impl<'a> ServiceValues<'a> {
    /// Marks `values`.
    pub fn new(values: &'a dyn Values) -> Self {
        Self(values)
    }
}

impl Values for ServiceValues<'_> {
    fn each(&self, source: &ValueSource, take: &mut dyn FnMut(&str)) {
        self.0.each(source, take);
    }

    fn each_bytes(&self, source: &ValueSource, take: &mut dyn FnMut(&[u8])) {
        self.0.each_bytes(source, take);
    }

    fn client_certificate(&self) -> Option<&Arc<CompiledCertificate>> {
        self.0.client_certificate()
    }

    fn network_policy(&self) -> Option<&Arc<NetworkPolicy>> {
        self.0.network_policy()
    }

    fn strictness(&self) -> Strictness {
        self.0.strictness()
    }

    fn is_service_call(&self) -> bool {
        true
    }
}

/// An integration's response, without the headers that the gateway's HTTP server generates itself.
#[derive(Debug)]
pub struct BackendResponse {
    /// The status.
    pub status: StatusCode,
    /// The headers to forward to the client.
    pub headers: HeaderMap,
    /// The body, which streams if it has not fully arrived.
    pub body: Body,
}
