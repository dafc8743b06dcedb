//! Sends one request to an outside service on behalf of a caller.

use std::{fmt, sync::Arc};

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use http::{Method, Request, Response, header::CONTENT_LENGTH, request::Parts};
use ring::digest::{SHA256, digest};
use sluice_compile::Signing;
use sluice_http_client::ByteStream;
use sluice_plan::error::Reason;

use super::{
    destination::{self, RELAYED, RelaySettings},
    error::{OutsideError, rejected},
    gate::Gate,
    request::classify,
};
use crate::access::{call::Call, outside_actions::OutsideAction};

/// The body of a request to an outside service.
#[non_exhaustive]
pub enum OutsideBody {
    /// A complete body.
    Buffered(Bytes),
    /// The body of an S3 upload. It is not polled before the call is authorized, and an error aborts the request.
    Streamed {
        /// The value of `x-amz-content-sha256`.
        content_sha256: String,
        /// The bytes to send.
        stream: ByteStream,
    },
}

/// Calls outside services with the default credential, within the rights of one caller.
#[derive(Clone)]
pub struct OutsideClient {
    gate: Arc<dyn Gate>,
    pub(super) call: Arc<Call>,
    region: Option<String>,
}

impl fmt::Debug for OutsideClient {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("OutsideClient").field("actor", &self.call.actor).finish_non_exhaustive()
    }
}

/// An authorized request, before it is signed.
pub(super) struct OutgoingRequest {
    pub(super) head: Parts,
    pub(super) body: ByteStream,
    pub(super) content_sha256: String,
    pub(super) signing: Signing,
    pub(super) account_region: String,
    audit_rows: Vec<String>,
    /// Whether `audit_rows` name every action and resource exactly.
    is_exact: bool,
}

impl OutsideClient {
    pub(crate) fn new(gate: Arc<dyn Gate>, call: Call) -> Self {
        Self { gate, call: Arc::new(call), region: None }
    }

    /// Sets the region of the calls. The default is the account's, and `None` changes nothing.
    #[must_use]
    pub fn in_region(mut self, region: Option<&str>) -> Self {
        self.region = region.map(str::to_owned).or(self.region);
        self
    }

    /// Sends `request` to the service with the signing name `service`, and returns its response, whatever the status.
    ///
    /// The request's host and signature headers are ignored. S3 requests must be path-style. Redirects are not followed.
    ///
    /// # Errors
    /// The call is not allowed, or no response head arrives.
    pub async fn send(
        &self,
        service: &str,
        request: Request<OutsideBody>,
    ) -> Result<Response<ByteStream>, OutsideError> {
        let (client, service) = (self.clone(), service.to_owned());
        let prepared = tokio::task::spawn_blocking(move || client.prepare(&service, request)).await;
        let request = prepared.map_err(|error| OutsideError::Unavailable(error.to_string()))??;
        let shared = self.gate.shared();
        let permit = shared.transport.reserve().await.inspect_err(|_| {
            if let Some(observers) = shared.observers.get() {
                observers.limit_reached.increment(1);
            }
        })?;
        self.gate.audit(&self.call, &request.audit_rows, request.is_exact).await.map_err(|error| {
            OutsideError::Unavailable(format!(
                "the call was not sent, because it could not be audited: {}",
                error.message
            ))
        })?;
        shared.transport.send(request, permit).await
    }

    /// Classifies and authorizes a request, and audits its rejection.
    fn prepare(&self, service: &str, request: Request<OutsideBody>) -> Result<OutgoingRequest, OutsideError> {
        let mut rows = vec![format!("{service}:*")];
        let prepared =
            self.gate.settings(service).and_then(|settings| self.authorize(settings, service, request, &mut rows));
        match &prepared {
            Err(OutsideError::Denied(_) | OutsideError::NotRelayed(_)) => {
                self.gate.audit_rejection(&self.call, &rows, Reason::Denied);
            }
            Err(OutsideError::Invalid(_)) => self.gate.audit_rejection(&self.call, &rows, Reason::Invalid),
            _ => {}
        }
        prepared
    }

    /// Replaces `rows` with the request's actions as soon as they are known.
    fn authorize(
        &self,
        settings: RelaySettings,
        service: &str,
        request: Request<OutsideBody>,
        rows: &mut Vec<String>,
    ) -> Result<OutgoingRequest, OutsideError> {
        let (mut head, body) = request.into_parts();
        if head.headers.contains_key(RELAYED) {
            return Err(rejected(
                "it was relayed already; the default credential's endpoint must not be a Sluice management port",
            ));
        }
        let region = self.region.as_deref().unwrap_or(&settings.region);
        let buffered = if let OutsideBody::Buffered(bytes) = &body { Some(&bytes[..]) } else { None };
        let classification = classify(service, region, &mut head, buffered)?;
        let required = || classification.actions.iter().filter(|action| action.needs_allow);
        *rows = required().map(|action| format!("{} on {} in {region}", action.action, action.resource)).collect();
        let is_exact = required().all(OutsideAction::is_exact);
        if !is_exact && head.uri.path() != "/" {
            rows.push(format!("{} {}", head.method, head.uri.path()));
        }
        self.gate.authorize(&self.call, region, &classification.actions)?;
        let (mut head, signing) = destination::resolve(&settings, region, &classification, &head)?;
        let (content_sha256, body) = match body {
            OutsideBody::Streamed { content_sha256, stream } => (content_sha256, stream),
            OutsideBody::Buffered(bytes) => {
                head.headers.remove(CONTENT_LENGTH);
                if !bytes.is_empty() || ![Method::GET, Method::HEAD].contains(&head.method) {
                    head.headers.insert(CONTENT_LENGTH, bytes.len().into());
                }
                (hex::encode(digest(&SHA256, &bytes)), stream::iter([Ok::<_, std::io::Error>(bytes)]).boxed())
            }
        };
        let (account_region, audit_rows) = (settings.region, rows.clone());
        Ok(OutgoingRequest { head, body, content_sha256, signing, account_region, audit_rows, is_exact })
    }
}
