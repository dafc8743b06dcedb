//! The HTTPS client for one certificate authority.

use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering::Relaxed},
    },
    time::{Duration, SystemTime},
};

use bytes::Bytes;
use http::{HeaderValue, Request, Response, header, uri::Scheme};
use http_body_util::BodyExt as _;
use instant_acme::{BodyWrapper, BytesResponse, Problem};
use rustls::{ClientConfig, RootCertStore};
use sluice_http_client::HttpClient;
use sluice_proto::model::AcmeIssuer;
use tokio::time::timeout;

use crate::error::AcmeError;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const RESPONSE_BYTES_MAX: usize = 1 << 20;
const USER_AGENT: &str = concat!("sluice/", env!("CARGO_PKG_VERSION"));

/// The HTTPS client for one attempt to obtain a certificate.
#[derive(Debug, Clone)]
pub(crate) struct Transport {
    http: HttpClient,
    /// The longest `Retry-After` of an error response, in seconds.
    retry_after: Arc<AtomicI64>,
}

impl Transport {
    /// Creates a client that trusts the issuer's own roots, or else the system's.
    pub(crate) fn new(issuer: &AcmeIssuer) -> Result<Self, AcmeError> {
        let certificates = match &issuer.ca_certificates {
            Some(pem) => sluice_x509::certificates(pem).unwrap_or_default(),
            None => rustls_native_certs::load_native_certs().certs,
        };
        let mut roots = RootCertStore::empty();
        if roots.add_parsable_certificates(certificates).0 == 0 {
            let message = "no root certificate is available to verify the ACME directory; set --acme-ca-file";
            return Err(AcmeError::Other(message.to_owned()));
        }
        let tls = ClientConfig::builder_with_provider(Arc::new(sluice_x509::crypto_provider()))
            .with_safe_default_protocol_versions()
            .expect("ring supports the default TLS versions")
            .with_root_certificates(roots)
            .with_no_client_auth();
        Ok(Self { http: HttpClient::new(Arc::new(tls)), retry_after: Arc::default() })
    }

    /// Returns the number of seconds that the certificate authority has asked clients to wait.
    pub(crate) fn retry_after(&self) -> Option<i64> {
        Some(self.retry_after.load(Relaxed)).filter(|seconds| *seconds > 0)
    }

    /// Sends an unsigned GET request.
    pub(crate) async fn get(&self, url: &str) -> Result<Response<Bytes>, AcmeError> {
        self.send(built(Request::get(url).body(Bytes::new()))?).await
    }

    /// Sends an HTTPS request. An HTTP error response is returned as `Ok` only if it contains an ACME problem document.
    pub(crate) async fn send(&self, mut request: Request<Bytes>) -> Result<Response<Bytes>, AcmeError> {
        let url = request.uri().to_string();
        let failed = |problem: String| AcmeError::Other(format!("{url}: {problem}"));
        if request.uri().scheme() != Some(&Scheme::HTTPS) {
            return Err(failed("ACME requires HTTPS".to_owned()));
        }
        request.headers_mut().insert(header::USER_AGENT, HeaderValue::from_static(USER_AGENT));
        let response = timeout(REQUEST_TIMEOUT, self.http.fetch(request, RESPONSE_BYTES_MAX)).await;
        let response = response.map_err(|_| failed(format!("no response within {} s", REQUEST_TIMEOUT.as_secs())))?;
        let response = response.map_err(|error| match error.to_string() {
            text if text.contains("UnknownIssuer") => failed(format!("{text}; set --acme-ca-file for a private CA")),
            text => failed(text),
        })?;
        if response.status().is_success() {
            return Ok(response);
        }
        let delay = response.headers().get(header::RETRY_AFTER).and_then(delay_seconds);
        self.retry_after.fetch_max(delay.unwrap_or(0), Relaxed);
        match serde_json::from_slice(response.body()) {
            Ok(Problem { r#type: Some(_), .. }) => Ok(response),
            _ => Err(AcmeError::Status { url, status: response.status() }),
        }
    }
}

pub(crate) fn built(request: http::Result<Request<Bytes>>) -> Result<Request<Bytes>, AcmeError> {
    request.map_err(|error| AcmeError::Other(format!("invalid ACME URL: {error}")))
}

/// Parses a `Retry-After` header, either seconds or an HTTP date, into a delay in seconds.
pub(crate) fn delay_seconds(value: &HeaderValue) -> Option<i64> {
    let text = value.to_str().ok()?;
    let until_date = || httpdate::parse_http_date(text).ok()?.duration_since(SystemTime::now()).ok();
    text.parse().ok().or_else(|| until_date()?.as_secs().try_into().ok())
}

impl instant_acme::HttpClient for Transport {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, instant_acme::Error>> + Send>> {
        let transport = self.clone();
        Box::pin(async move {
            let (parts, body) = request.into_parts();
            let Ok(body) = body.collect().await;
            let response = transport.send(Request::from_parts(parts, body.to_bytes())).await;
            let (parts, body) = response.map_err(|error| instant_acme::Error::Other(Box::new(error)))?.into_parts();
            Ok(BytesResponse { parts, body: Box::new(body) })
        })
    }
}
