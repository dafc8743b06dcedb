//! Sending a webhook: one connection, one request.
//!
//! Absent: connections that are kept, and redirects, which are answers that take nothing.

use std::{error::Error as _, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{Request, StatusCode, Uri, header, uri::Scheme};
use http_body_util::Full;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use rustls::{ClientConfig, RootCertStore, crypto::ring::default_provider};
use rustls_pki_types::ServerName;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
    time::timeout,
};
use tokio_rustls::TlsConnector;
use tokio_util::task::AbortOnDropHandle;
use tracing::warn;

use super::signature::Signed;

/// From the look-up of the name to the head of the answer. Standard Webhooks: 15 to 30 seconds.
const TIMEOUT: Duration = Duration::from_secs(15);

/// Calls receivers of webhooks; those behind https are known by the authorities of this system.
#[derive(Debug)]
pub(crate) struct Client {
    tls: Arc<ClientConfig>,
}

impl Client {
    pub(crate) fn new() -> Self {
        let mut roots = RootCertStore::empty();
        let native = rustls_native_certs::load_native_certs();
        if roots.add_parsable_certificates(native.certs).0 == 0 {
            warn!(
                errors = native.errors.len(),
                "no CA certificates found on this system; webhooks to https URLs will fail"
            );
        }
        let tls = ClientConfig::builder_with_provider(Arc::new(default_provider()))
            .with_safe_default_protocol_versions()
            .expect("ring has the default versions of TLS")
            .with_root_certificates(roots)
            .with_no_client_auth();
        Self { tls: Arc::new(tls) }
    }

    /// Sends a webhook.
    ///
    /// # Errors
    /// Why it was not taken, in words: no answer in time, or one with another status than 2xx.
    pub(crate) async fn post(&self, url: &str, signed: &Signed) -> Result<(), String> {
        let uri: Uri = url.parse().map_err(|error| format!("its address is none: {error}"))?;
        // A URL may have a secret in its path: it is not told.
        let host = uri.host().unwrap_or_default().to_owned();
        match timeout(TIMEOUT, self.exchange(&uri, &host, signed)).await {
            Ok(Ok(status)) if status.is_success() => Ok(()),
            Ok(Ok(status)) => Err(format!("{host} answered {status}")),
            Ok(Err(error)) => Err(format!("{host}: {error}")),
            Err(_) => Err(format!("{host} did not answer within {} s", TIMEOUT.as_secs())),
        }
    }

    async fn exchange(&self, uri: &Uri, host: &str, signed: &Signed) -> Result<StatusCode, String> {
        let is_tls = uri.scheme() == Some(&Scheme::HTTPS);
        let port = uri.port_u16().unwrap_or(if is_tls { 443 } else { 80 });
        let name = host.trim_start_matches('[').trim_end_matches(']');
        let request = request(uri, signed).map_err(|error| format!("its address is none: {error}"))?;
        let tcp = TcpStream::connect((name, port)).await.map_err(|error| format!("no connection: {error}"))?;
        if !is_tls {
            return answered(tcp, request).await;
        }
        let name = ServerName::try_from(name.to_owned()).map_err(|error| format!("no TLS: {error}"))?;
        let tls = TlsConnector::from(Arc::clone(&self.tls)).connect(name, tcp).await;
        answered(tls.map_err(|error| format!("no TLS: {error}"))?, request).await
    }
}

fn request(uri: &Uri, signed: &Signed) -> http::Result<Request<Full<Bytes>>> {
    Request::post(uri.path_and_query().map_or("/", |path| path.as_str()))
        .header(header::HOST, uri.authority().map_or("", |authority| authority.as_str()))
        .header(header::CONTENT_TYPE, "application/json")
        .header(header::USER_AGENT, concat!("sluice/", env!("CARGO_PKG_VERSION")))
        .header("webhook-id", &signed.id)
        .header("webhook-timestamp", &signed.timestamp)
        .header("webhook-signature", &signed.signature)
        .body(Full::new(Bytes::from(signed.body.clone())))
}

async fn answered<I>(io: I, request: Request<Full<Bytes>>) -> Result<StatusCode, String>
where
    I: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let (mut sender, connection) = http1::handshake(TokioIo::new(io)).await.map_err(|error| unanswered(&error))?;
    // It ends with this exchange.
    let _driven = AbortOnDropHandle::new(tokio::spawn(connection));
    let answer = sender.send_request(request).await.map_err(|error| unanswered(&error))?;
    Ok(answer.status())
}

fn unanswered(error: &hyper::Error) -> String {
    let cause = error.source().map(|cause| format!(": {cause}")).unwrap_or_default();
    format!("no answer: {error}{cause}")
}
