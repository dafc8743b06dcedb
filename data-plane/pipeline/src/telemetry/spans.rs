//! The spans of a sampled request, and the sink that exports them.

use std::net::IpAddr;
use std::num::{NonZeroU64, NonZeroU128};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use http::{Method, StatusCode, Version};
use sluice_compile::{HttpProxy, Piece, Scheme as UriScheme};

use crate::util::text::lossy;

/// Takes the spans of all cores.
pub trait SpanSink: Send + Sync {
    /// Takes those of one request, or counts them as lost. It is called on traffic cores, and must not wait.
    fn take(&self, request: Box<TracedRequest>);
}

/// A request that was recorded, when it has ended.
#[derive(Debug, Clone)]
pub struct TracedRequest {
    /// The trace that it is part of.
    pub trace_id: NonZeroU128,
    /// Its own span.
    pub span_id: NonZeroU64,
    /// The client's span.
    pub parent_id: Option<NonZeroU64>,
    /// The client's `tracestate`.
    pub trace_state: String,
    /// When its head had arrived.
    pub arrived: SystemTime,
    /// From there to where its answer began; `None`: its client was gone before that.
    pub answered: Option<Duration>,
    /// From its arrival to the last byte of its answer.
    pub lasted: Duration,
    /// What its answer has as `x-amzn-RequestId`.
    pub request_id: String,
    /// The id of its API, and the name of its stage.
    pub stage: (Arc<str>, Arc<str>),
    /// The path of its resource, such as `/pets/{id}`; `None` where it has found no method.
    pub route: Option<Box<str>>,
    /// Its verb.
    pub method: Method,
    /// `http` or `https`.
    pub scheme: &'static str,
    /// The host that it asked for, with its port.
    pub host: String,
    /// Its path as it was sent.
    pub path: String,
    /// Of HTTP.
    pub version: Version,
    /// What its client says it is.
    pub user_agent: Option<String>,
    /// Who sent it.
    pub client: IpAddr,
    /// Of its answer; `None`: its client was gone before there was one.
    pub status: Option<StatusCode>,
    /// Why it has no answer of its integration's, or not a whole one, as AWS names that.
    pub error: Option<&'static str>,
    /// Those that took part, in their order: each ends where the next one begins, the last one with the journey.
    pub phases: Vec<TracedPhase>,
    /// What has answered it, unless that was the gateway.
    pub callee: Option<Callee>,
}

/// A phase of its journey.
#[derive(Debug, Clone)]
pub struct TracedPhase {
    /// Its verb.
    pub name: &'static str,
    /// Its span.
    pub span_id: NonZeroU64,
    /// Since the request's arrival.
    pub began: Duration,
    /// Why the journey ended here before its time.
    pub error: Option<&'static str>,
}

/// What an integration calls.
#[derive(Debug, Clone)]
pub enum Callee {
    /// A backend.
    Backend {
        /// The verb that it was called with.
        method: Method,
        /// Where it is, without its query; `REDACTED` stands for values of mappings.
        url: String,
        /// Its host.
        host: String,
        /// Its port.
        port: u16,
        /// What it answered.
        status: Option<StatusCode>,
    },
    /// A function on this node, by its name.
    Function(String),
}

impl Callee {
    /// The backend that `proxy` leads to; `asked` is the client's verb.
    pub(crate) fn backend(proxy: &HttpProxy, asked: &Method) -> Self {
        let origin = &proxy.uri.origin;
        let scheme = if origin.scheme == UriScheme::Https { "https" } else { "http" };
        let path = proxy.uri.path.iter().map(|piece| match piece {
            Piece::Literal(text) => text,
            Piece::Value(_) => "REDACTED",
        });
        Self::Backend {
            method: proxy.verb.as_ref().unwrap_or(asked).clone(),
            url: format!("{scheme}://{}{}", lossy(origin.authority.as_bytes()), path.collect::<String>()),
            host: origin.host.to_string(),
            port: origin.port,
            status: None,
        }
    }
}
