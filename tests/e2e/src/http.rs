//! A minimal HTTP/1 client that sends one request per connection and buffers the response.

use std::net::SocketAddr;

use anyhow::{Context as _, Result};
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt as _, Full};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

/// Sends `request` on a new connection and returns the buffered response.
///
/// # Errors
/// If connecting, sending or receiving fails.
pub async fn send(to: SocketAddr, request: Request<Full<Bytes>>) -> Result<Response<Bytes>> {
    let stream = TcpStream::connect(to).await.with_context(|| format!("connecting to {to}"))?;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    let connection = tokio::spawn(connection);
    let (head, body) = sender.send_request(request).await?.into_parts();
    let body = body.collect().await?.to_bytes();
    connection.abort();
    Ok(Response::from_parts(head, body))
}

/// Sends `GET path` with `headers` to the address `to`.
///
/// # Errors
/// If the request fails.
pub async fn get(to: SocketAddr, path: &str, headers: &[(&str, &str)]) -> Result<Response<Bytes>> {
    call(to, "GET", path, headers, Bytes::new()).await
}

/// Sends a request with the given method, headers and body.
///
/// # Errors
/// If the request is invalid or fails.
pub async fn call(
    to: SocketAddr,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: Bytes,
) -> Result<Response<Bytes>> {
    let mut request = Request::builder().method(method).uri(path);
    if !headers.iter().any(|(name, _)| *name == "host") {
        request = request.header("host", to.to_string());
    }
    for (name, value) in headers {
        request = request.header(*name, value.as_bytes());
    }
    send(to, request.body(Full::new(body))?).await
}

/// Reads one value from a node's `/metrics`. `name` must include any labels.
///
/// # Errors
/// If the request fails or the metric is missing.
pub async fn metric(operations: SocketAddr, name: &str) -> Result<u64, String> {
    let page = get(operations, "/metrics", &[]).await.map_err(|error| error.to_string())?;
    let text = String::from_utf8_lossy(page.body()).into_owned();
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok());
    value.ok_or(format!("{name} is not on the page"))
}

/// Parses the socket address from a URL of the form `http://HOST:PORT`.
///
/// # Panics
/// When the URL is of another form.
#[must_use]
pub fn address(url: &str) -> SocketAddr {
    let text = url.strip_prefix("http://").unwrap_or(url).trim_end_matches('/');
    text.parse().unwrap_or_else(|error| panic!("{url} is not http://ADDRESS:PORT: {error}"))
}
