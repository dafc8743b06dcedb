//! An HTTP/1.1 client for calls off the request path: queues, webhooks, credentials, log posting and relayed calls.
//!
//! A connection is reused once its response has been read, and closes if the call is dropped earlier. A request that may have reached
//! the server is repeated only if it is idempotent. Redirects are not followed. The caller sets the timeout.

pub mod cluster_ports;
pub mod egress;
mod pool;
pub mod proxy;

use std::{error::Error as _, io, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::{
    TryStreamExt as _,
    stream::{self, BoxStream},
};
use http::{HeaderValue, Request, Response, StatusCode, Uri, header, uri::Scheme};
use http_body_util::{BodyExt as _, Full, Limited, StreamBody};
use hyper::body::{Frame, Incoming};
use rustls::ClientConfig;
use rustls_pki_types::ServerName;
use tokio::{net::TcpStream, time::timeout};
use tokio_rustls::{TlsConnector, client::TlsStream};
use tokio_util::either::Either;

use self::pool::{Connection, Pool, RequestBody};

/// A streamed request or response body.
pub type ByteStream = BoxStream<'static, io::Result<Bytes>>;

type Socket = Either<TcpStream, Box<TlsStream<TcpStream>>>;

/// The limits for reading a response body only so that its connection can be reused.
const DISCARD_BYTES_MAX: usize = 64 * 1024;
const DISCARD_TIMEOUT: Duration = Duration::from_secs(1);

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

/// Sends requests whose URI has a scheme and a host. Clones share their connections.
#[derive(Debug, Clone)]
pub struct HttpClient {
    tls: Arc<ClientConfig>,
    pool: Pool,
}

impl HttpClient {
    /// Creates a client that uses `tls` for `https` URIs.
    pub fn new(tls: Arc<ClientConfig>) -> Self {
        Self { tls, pool: Pool::default() }
    }

    /// Sends `request` and returns the response's status without waiting for its body.
    ///
    /// # Errors
    /// When no response head arrives.
    pub async fn status(&self, request: Request<Bytes>) -> Result<StatusCode, HttpError> {
        let (response, connection) = self.send(request).await?;
        let status = response.status();
        let pool = self.pool.clone();
        tokio::spawn(async move {
            if let Ok(Ok(_)) = timeout(DISCARD_TIMEOUT, read_body(response.into_body(), DISCARD_BYTES_MAX)).await {
                pool.put(connection);
            }
        });
        Ok(status)
    }

    /// Sends `request` and returns the whole response.
    ///
    /// # Errors
    /// When no complete response arrives, or its body exceeds `body_bytes_max`.
    pub async fn fetch(&self, request: Request<Bytes>, body_bytes_max: usize) -> Result<Response<Bytes>, HttpError> {
        let (response, connection) = self.send(request).await?;
        let (head, body) = response.into_parts();
        let body = read_body(body, body_bytes_max).await.map_err(HttpError::Body)?;
        self.pool.put(connection);
        Ok(Response::from_parts(head, body))
    }

    /// Sends `request` and streams both bodies. An error in the request body closes the connection, as does dropping the response body.
    ///
    /// # Errors
    /// When connecting takes longer than `connect_timeout`, or no response head arrives.
    pub async fn stream(
        &self,
        request: Request<ByteStream>,
        connect_timeout: Duration,
    ) -> Result<Response<ByteStream>, HttpError> {
        let request = request.map(|body| RequestBody::new(StreamBody::new(body.map_ok(Frame::data))));
        let (response, connection) = self.exchange(request, None, connect_timeout).await?;
        Ok(response.map(|body| response_stream(body, connection, self.pool.clone())))
    }

    async fn send(&self, request: Request<Bytes>) -> Result<(Response<Incoming>, Connection), HttpError> {
        let copy = request.method().is_idempotent().then(|| request.clone().map(full_body));
        self.exchange(request.map(full_body), copy, Duration::MAX).await
    }

    /// Sends `request` on an idle connection, or else on a new one. `copy` is sent if the idle connection fails after `request` was written.
    async fn exchange(
        &self,
        request: Request<RequestBody>,
        copy: Option<Request<RequestBody>>,
        connect_timeout: Duration,
    ) -> Result<(Response<Incoming>, Connection), HttpError> {
        let uri = request.uri().clone();
        let mut request = origin_form(request);
        if let Some(mut connection) = self.pool.take(&uri) {
            let mut error = match connection.sender.try_send_request(request).await {
                Ok(response) => return Ok((response, connection)),
                Err(error) => error,
            };
            // hyper returns the request if it has written none of it.
            let repeatable = error.take_message().or_else(|| copy.map(origin_form));
            request = repeatable.ok_or_else(|| error.into_error())?;
        }
        // The state of a TLS handshake is large, and would be part of every caller's future.
        let socket = timeout(connect_timeout, Box::pin(self.connect(&uri))).await;
        let socket = socket.map_err(|elapsed| HttpError::Connect(elapsed.into()))??;
        let mut connection = Connection::new(&uri, socket).await?;
        let response = connection.sender.send_request(request).await?;
        Ok((response, connection))
    }

    async fn connect(&self, uri: &Uri) -> Result<Socket, HttpError> {
        let is_tls = uri.scheme() == Some(&Scheme::HTTPS);
        let port = uri.port_u16().unwrap_or(if is_tls { 443 } else { 80 });
        let host = uri.host().unwrap_or_default().trim_start_matches('[').trim_end_matches(']').to_owned();
        let tcp = proxy::connect(uri, &host, port).await.map_err(HttpError::Connect)?;
        tcp.set_nodelay(true).map_err(HttpError::Connect)?;
        if !is_tls {
            return Ok(Either::Left(tcp));
        }
        let name = ServerName::try_from(host).map_err(io::Error::other).map_err(HttpError::Tls)?;
        let tls = TlsConnector::from(Arc::clone(&self.tls)).connect(name, tcp).await.map_err(HttpError::Tls)?;
        Ok(Either::Right(Box::new(tls)))
    }
}

fn full_body(bytes: Bytes) -> RequestBody {
    RequestBody::new(Full::new(bytes).map_err(io::Error::other))
}

async fn read_body(body: Incoming, bytes_max: usize) -> io::Result<Bytes> {
    Ok(Limited::new(body, bytes_max).collect().await.map_err(io::Error::other)?.to_bytes())
}

/// Returns a stream that owns its connection, and puts it in `pool` at the end of the body.
fn response_stream(body: Incoming, connection: Connection, pool: Pool) -> ByteStream {
    let state = (body.into_data_stream(), connection, pool);
    Box::pin(stream::try_unfold(state, |(mut chunks, connection, pool)| async move {
        let Some(chunk) = chunks.try_next().await.map_err(io::Error::other)? else {
            pool.put(connection);
            return Ok(None);
        };
        Ok(Some((chunk, (chunks, connection, pool))))
    }))
}

/// Moves the URI's authority to `Host`, unless that header is set. User information is dropped (RFC 9110, section 4.2.4).
fn origin_form<B>(mut request: Request<B>) -> Request<B> {
    let uri = std::mem::take(request.uri_mut());
    let host = uri.authority().and_then(|authority| authority.as_str().rsplit('@').next());
    if let Some(host) = host.and_then(|host| HeaderValue::from_bytes(host.as_bytes()).ok()) {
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
