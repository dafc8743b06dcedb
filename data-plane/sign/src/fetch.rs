//! What sources of access keys may use of this machine: its files, its environment, and HTTP.

use std::{io, sync::Arc};

use bytes::Bytes;
use http::{HeaderValue, Request, Response, Uri, header, uri::Scheme};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use reqsign_core::{Context, Error, FileRead, HttpSend, OsEnv, Result};
use rustls::ClientConfig;
use rustls_pki_types::ServerName;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};
use tokio_rustls::TlsConnector;
use tokio_util::task::AbortOnDropHandle;

/// Bytes of an answer; those with an access key have two thousand.
const ANSWER_BYTES_MAX: usize = 64 * 1024;

pub(crate) fn context(tls: Arc<ClientConfig>) -> Context {
    Context::new().with_file_read(Files).with_env(OsEnv).with_http_send(Http { tls })
}

#[derive(Debug)]
struct Files;

impl FileRead for Files {
    async fn file_read(&self, path: &str) -> Result<Vec<u8>> {
        let bytes = tokio::fs::read(path).await.map_err(|error| failed(format!("{path}: {error}")))?;
        Ok(sluice_model::text::decode_if_text(bytes))
    }
}

/// A connection for each request: there are few of them, and hours apart.
#[derive(Debug)]
struct Http {
    tls: Arc<ClientConfig>,
}

impl HttpSend for Http {
    async fn http_send(&self, request: Request<Bytes>) -> Result<Response<Bytes>> {
        let uri = request.uri().clone();
        let host = uri.host().unwrap_or_default();
        let answered = async {
            let is_tls = uri.scheme() == Some(&Scheme::HTTPS);
            let port = uri.port_u16().unwrap_or(if is_tls { 443 } else { 80 });
            let name = host.trim_start_matches('[').trim_end_matches(']');
            let tcp = TcpStream::connect((name, port)).await?;
            if !is_tls {
                return exchange(tcp, request).await;
            }
            let name = ServerName::try_from(name.to_owned()).map_err(io::Error::other)?;
            exchange(TlsConnector::from(Arc::clone(&self.tls)).connect(name, tcp).await?, request).await
        };
        answered.await.map_err(|error: io::Error| failed(format!("{host}: {error}")))
    }
}

async fn exchange<I>(io: I, mut request: Request<Bytes>) -> io::Result<Response<Bytes>>
where
    I: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let uri = std::mem::take(request.uri_mut());
    if !request.headers().contains_key(header::HOST) {
        let authority = uri.authority().map_or("", |authority| authority.as_str());
        let host = HeaderValue::from_str(authority).map_err(io::Error::other)?;
        request.headers_mut().insert(header::HOST, host);
    }
    *request.uri_mut() = uri.path_and_query().cloned().map_or_else(Uri::default, Uri::from);
    let (mut sender, connection) = http1::handshake(TokioIo::new(io)).await.map_err(io::Error::other)?;
    // It ends with this exchange.
    let _driven = AbortOnDropHandle::new(tokio::spawn(connection));
    let answer = sender.send_request(request.map(Full::new)).await.map_err(io::Error::other)?;
    let (head, body) = answer.into_parts();
    let body = Limited::new(body, ANSWER_BYTES_MAX).collect().await.map_err(io::Error::other)?;
    Ok(Response::from_parts(head, body.to_bytes()))
}

fn failed(why: String) -> Error {
    Error::unexpected(why).set_retryable(true)
}
