//! An HTTP/1.1 client for infrequent requests off the request path: webhooks, credentials and log posting.
//!
//! Each request has its own connection, which closes when the future completes or is dropped. Redirects are not
//! followed. The caller sets the timeout.

use std::{error::Error as _, io, sync::Arc};

use bytes::Bytes;
use http::{HeaderValue, Request, Response, StatusCode, Uri, header, uri::Scheme};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::{body::Incoming, client::conn::http1};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls_pki_types::ServerName;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};
use tokio_rustls::TlsConnector;
use tokio_util::task::AbortOnDropHandle;

/// The task that drives a connection. Dropping it closes the connection.
type Connection = AbortOnDropHandle<hyper::Result<()>>;

/// Why a request got no complete response. The message never contains the URL, whose path may be a secret.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    /// The name did not resolve, or the TCP connection failed.
    #[error("cannot connect: {0}")]
    Connect(io::Error),
    /// The TLS handshake failed.
    #[error("TLS handshake failed: {0}")]
    Tls(io::Error),
    /// No valid response head arrived.
    #[error("no response: {}", with_cause(.0))]
    Response(#[from] hyper::Error),
    /// The response body was truncated or too large.
    #[error("cannot read the response body: {0}")]
    Body(io::Error),
}

fn with_cause(error: &hyper::Error) -> String {
    error.source().map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}"))
}

/// Sends requests whose URI has a scheme and a host.
#[derive(Debug, Clone)]
pub struct HttpClient {
    tls: Arc<ClientConfig>,
}

impl HttpClient {
    /// Creates a client that uses `tls` for `https` URIs.
    pub fn new(tls: Arc<ClientConfig>) -> Self {
        Self { tls }
    }

    /// Sends `request` and returns the response's status without reading its body.
    ///
    /// # Errors
    /// When no response head arrives.
    pub async fn status(&self, request: Request<Bytes>) -> Result<StatusCode, HttpError> {
        Ok(self.send(request).await?.0.status())
    }

    /// Sends `request` and returns the whole response.
    ///
    /// # Errors
    /// When no complete response arrives, or its body exceeds `body_bytes_max`.
    pub async fn fetch(&self, request: Request<Bytes>, body_bytes_max: usize) -> Result<Response<Bytes>, HttpError> {
        let (response, _connection) = self.send(request).await?;
        let (head, body) = response.into_parts();
        let body = Limited::new(body, body_bytes_max).collect().await.map_err(io::Error::other);
        Ok(Response::from_parts(head, body.map_err(HttpError::Body)?.to_bytes()))
    }

    async fn send(&self, request: Request<Bytes>) -> Result<(Response<Incoming>, Connection), HttpError> {
        let uri = request.uri();
        let is_tls = uri.scheme() == Some(&Scheme::HTTPS);
        let port = uri.port_u16().unwrap_or(if is_tls { 443 } else { 80 });
        let host = uri.host().unwrap_or_default().trim_start_matches('[').trim_end_matches(']').to_owned();
        let tcp = TcpStream::connect((host.as_str(), port)).await.map_err(HttpError::Connect)?;
        if !is_tls {
            return exchange(tcp, request).await;
        }
        let name = ServerName::try_from(host).map_err(io::Error::other).map_err(HttpError::Tls)?;
        let tls = TlsConnector::from(Arc::clone(&self.tls)).connect(name, tcp).await.map_err(HttpError::Tls)?;
        exchange(tls, request).await
    }
}

async fn exchange<I>(io: I, request: Request<Bytes>) -> Result<(Response<Incoming>, Connection), HttpError>
where
    I: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let (mut sender, connection) = http1::handshake(TokioIo::new(io)).await?;
    let connection = AbortOnDropHandle::new(tokio::spawn(connection));
    Ok((sender.send_request(origin_form(request).map(Full::new)).await?, connection))
}

/// Moves the URI's authority to `Host`, unless that header is set. User information is dropped (RFC 9110, section 4.2.4).
fn origin_form(mut request: Request<Bytes>) -> Request<Bytes> {
    let uri = std::mem::take(request.uri_mut());
    let host = uri.authority().and_then(|authority| authority.as_str().rsplit('@').next());
    if let Some(host) = host.and_then(|host| HeaderValue::from_str(host).ok()) {
        request.headers_mut().entry(header::HOST).or_insert(host);
    }
    *request.uri_mut() = uri.path_and_query().cloned().map_or_else(Uri::default, Uri::from);
    request
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_authority_becomes_the_host_header_without_user_information() {
        let request = Request::post("http://user@logs.example:9000/in?x=1").body(Bytes::new()).unwrap();
        let request = origin_form(request);
        assert_eq!(request.uri().to_string(), "/in?x=1");
        assert_eq!(request.headers()[header::HOST], "logs.example:9000");
    }

    #[test]
    fn a_signed_host_header_is_preserved() {
        let request = Request::get("https://sts.example:443/").header(header::HOST, "sts.example");
        assert_eq!(origin_form(request.body(Bytes::new()).unwrap()).headers()[header::HOST], "sts.example");
    }
}
