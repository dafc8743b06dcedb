//! What an integration is called with, and what it answers.

use std::sync::Arc;
use std::time::Instant;

use http::header::HeaderMap;
use http::{HeaderValue, Method, StatusCode};
use sluice_compile::{CompiledCertificate, HttpProxy, ValueSource};

use crate::body::Body;
use crate::fault::Fault;
use crate::outbound;
use crate::request_body::RequestBody;

/// A request on its way to an integration. All but the body is borrowed, so that it can be sent twice.
#[derive(Debug)]
pub struct Call<'a> {
    /// The client's verb.
    pub method: &'a Method,
    /// The client's header fields, as they came.
    pub headers: &'a HeaderMap,
    /// The client's query as sent, without `?`; empty for none.
    pub query: &'a str,
    /// What of these two the backend is sent.
    pub passed: Passed,
    /// The client's body.
    pub body: RequestBody,
    /// Values that the integration's mappings name.
    pub values: &'a dyn Values,
    /// The API's id, which backends see in `User-Agent` and `X-Amzn-Apigateway-Api-Id`.
    pub api_id: &'a str,
    /// `X-Amzn-Trace-Id` for a request that has none.
    pub trace_id: Option<&'a HeaderValue>,
    /// `traceparent` in the place of the client's; then `trace_id` stands in the place of the client's too.
    pub traceparent: Option<&'a Traceparent>,
    /// How the client came.
    pub forwarded: Forwarded<'a>,
    /// When the call began: the integration's time runs from here.
    pub began: Instant,
}

/// What a backend is sent of the client's header fields and query, beside what is mapped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Passed {
    /// All that may cross a gateway.
    All,
    /// Like `All`, with the gateway headers of an HTTP API instead of those of a REST API.
    HttpApi,
    /// The content type alone, `application/json` for a body that came without one: as AWS has it where the integration is no
    /// proxy.
    ContentType,
}

impl Call<'_> {
    /// The head that the backend of `proxy` is sent, up to the fields that frame the body.
    ///
    /// # Errors
    /// `DotSegment` when the path with its values has one.
    pub fn head(&self, proxy: &HttpProxy) -> Result<Vec<u8>, Fault> {
        outbound::head(proxy, proxy.verb.as_ref().unwrap_or(self.method), self)
    }
}

/// What a backend is told of the trace that its call is part of (W3C, "Trace Context").
#[derive(Debug, Clone)]
pub struct Traceparent {
    /// The field's value.
    pub value: HeaderValue,
    /// Whether the client's `tracestate` is of this trace, and goes with it.
    pub keeps_state: bool,
}

/// What backends learn of the client's connection. Texts, so that a connection formats them once.
#[derive(Debug, Clone, Copy)]
pub struct Forwarded<'a> {
    /// The peer's address, appended to `X-Forwarded-For`.
    pub address: &'a str,
    /// The port that the client called, for `X-Forwarded-Port`.
    pub port: &'a str,
    /// `http` or `https`, for `X-Forwarded-Proto`.
    pub proto: &'a str,
}

/// The values of one request that mappings can name.
pub trait Values: std::fmt::Debug {
    /// Calls `take` with each value of `source`: once for all but the multi-valued sources, never for an absent value.
    /// Values are decoded, but for `ValueSource::Path`, which is as the client sent it.
    fn each(&self, source: &ValueSource, take: &mut dyn FnMut(&str));

    /// Returns the certificate that the request's stage presents to HTTPS backends.
    fn client_certificate(&self) -> Option<&Arc<CompiledCertificate>> {
        None
    }
}

/// What an integration answered, without the fields that the HTTP engine writes.
#[derive(Debug)]
pub struct Answer {
    /// The status.
    pub status: StatusCode,
    /// The fields that the client may see.
    pub headers: HeaderMap,
    /// The body; streaming where it has not come yet.
    pub body: Body,
}
