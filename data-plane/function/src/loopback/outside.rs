//! Signs and sends the calls that leave the cluster: to an outside service, or to a remote function.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Request, Response, Uri, header, request::Parts};
use ring::digest::{SHA256, digest};
use sluice_compile::{Signing, aws_host};
use sluice_http_client::{HttpClient, egress};
use sluice_model::network::NetworkPolicy;
use sluice_sign::Signer;

use super::call::{AwsCall, CallError, CallResult};
use crate::runtime::role::CredentialAccess;

/// No function waits longer.
const TIMEOUT: Duration = Duration::from_secs(900);
const RESPONSE_BYTES_MAX: usize = 10 << 20;

/// The client for the calls of functions that the cluster does not serve itself.
#[derive(Debug)]
pub struct OutsideClient {
    http: HttpClient,
    signer: Signer,
    access: CredentialAccess,
}

impl OutsideClient {
    /// Creates a client that signs with the credentials whose keys functions receive.
    pub fn new(http: HttpClient, signer: Signer, access: CredentialAccess) -> Self {
        Self { http, signer, access }
    }

    /// Sends `call` with `body` to the outside service, as the function itself would. Returns `None` if it has no credential.
    pub(super) async fn relay(&self, call: &AwsCall, body: Bytes) -> Result<Option<Response<Bytes>>, CallError> {
        let document = &call.function.document;
        let credential = call.snapshot.credentials().for_function(document);
        let Some(credential) = credential.filter(|credential| self.access.allows(credential)) else { return Ok(None) };
        let (base, region) = match credential.endpoint(call.service, &call.region) {
            Some(url) => (url.to_owned(), call.region.clone()),
            None => {
                let (host, region) = aws_host(call.service, &call.region);
                (format!("https://{host}"), region)
            }
        };
        let network = credential.network_policy();
        let url = format!("{base}{}", call.target);
        let signing = Signing { credential, service: call.service.into(), region: region.into() };
        let sent = tokio::time::timeout(TIMEOUT, self.send(call, &url, body, Some(&signing), network)).await;
        sent.map_err(|_| failed(call, "timed out"))?.map(Some)
    }

    /// Sends `call` with `body` to `url`, within the limits of `network`. The caller sets the timeout.
    pub(super) async fn send(
        &self,
        call: &AwsCall,
        url: &str,
        body: Bytes,
        signing: Option<&Signing>,
        network: Option<Arc<NetworkPolicy>>,
    ) -> CallResult {
        let mut head = request_head(call, url).ok_or_else(|| failed(call, "its URL is invalid"))?;
        if let Some(signing) = signing {
            let hash = hex::encode(digest(&SHA256, &body));
            self.signer
                .sign_parts(signing, &mut head, &hash)
                .await
                .map_err(|error| failed(call, &error.to_string()))?;
        }
        let fetched =
            egress::restrict(network, self.http.fetch(Request::from_parts(head, body), RESPONSE_BYTES_MAX)).await;
        let mut response = fetched.map_err(|error| failed(call, &error.to_string()))?;
        for name in [header::CONNECTION, header::CONTENT_LENGTH, header::TRANSFER_ENCODING] {
            response.headers_mut().remove(name);
        }
        Ok(response)
    }
}

fn request_head(call: &AwsCall, url: &str) -> Option<Parts> {
    let (mut head, ()) = Request::new(()).into_parts();
    head.method = call.method.clone();
    head.uri = Uri::try_from(url).ok()?;
    head.headers.extend(call.operation_headers().map(|(name, value)| (name.clone(), value.clone())));
    let host = HeaderValue::from_bytes(head.uri.authority()?.as_str().rsplit('@').next()?.as_bytes()).ok()?;
    head.headers.insert(header::HOST, host);
    Some(head)
}

fn failed(call: &AwsCall, reason: &str) -> CallError {
    CallError::unavailable(format!("The data node's call to {} outside the cluster failed: {reason}", call.service))
}
