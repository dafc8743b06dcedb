//! A scripted TCP backend and a single-threaded runtime for calling it.
//!
//! The clock is paused until a test advances it, so that a slow machine cannot trigger a timeout.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{HeaderMap, HeaderValue};
use http::{Method, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use sluice_compile::{CompiledUri, HttpProxy, Origin, Piece, Scheme, TlsPolicy, ValueSource};
use sluice_integrate::{
    BackendResponse, Call, Fault, FaultKind, Forwarded, ForwardingMode, RequestBody, SystemRoots, UpstreamSettings,
    UpstreamTls, Upstreams, Values,
};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream};
use tokio::net::{TcpListener, TcpStream};

/// Runs a test on a single-threaded runtime with a `LocalSet` and a paused clock.
pub(crate) fn on_a_core(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
    // Tokio advances a paused clock when all tasks are idle, even with bytes in flight. A running blocking task prevents that.
    let (ended, wait) = std::sync::mpsc::channel::<()>();
    runtime.spawn_blocking(move || wait.recv());
    tokio::task::LocalSet::new().block_on(&runtime, test);
    drop(ended);
}

/// Advances the clock in small steps until `future` completes.
pub(crate) async fn passing_time<T>(future: impl Future<Output = T>) -> T {
    let passing = async {
        loop {
            tokio::time::advance(Duration::from_millis(500)).await;
        }
    };
    tokio::select! { biased; done = future => done, () = passing => unreachable!("it passes for ever") }
}

/// Lets other tasks run until a condition holds.
pub(crate) async fn until(what: &str, condition: impl Fn() -> bool) {
    for _ in 0..10_000_000 {
        if condition() {
            return;
        }
        tokio::task::yield_now().await;
    }
    panic!("waited in vain until {what}");
}

/// A listening backend.
pub(crate) struct Backend {
    listener: TcpListener,
    pub(crate) port: u16,
}

impl Backend {
    pub(crate) async fn start() -> Self {
        Self::bind("127.0.0.1:0").await.unwrap()
    }

    pub(crate) async fn bind(address: &str) -> std::io::Result<Self> {
        let listener = TcpListener::bind(address).await?;
        let port = listener.local_addr()?.port();
        Ok(Self { listener, port })
    }

    /// Responds to every request on every connection with an empty 200 that has these header lines.
    pub(crate) async fn serve(self, headers: String) {
        loop {
            let mut peer = self.accept().await;
            let response = format!("HTTP/1.1 200 OK\r\n{headers}\r\nContent-Length: 0\r\n\r\n");
            tokio::task::spawn_local(async move {
                while peer.read_more().await > 0 {
                    peer.respond(&response).await;
                }
            });
        }
    }

    pub(crate) async fn accept(&self) -> Peer<TcpStream> {
        let (stream, _) = self.listener.accept().await.unwrap();
        stream.set_nodelay(true).unwrap();
        Peer::new(stream)
    }
}

/// The backend's side of one connection.
pub(crate) struct Peer<S> {
    stream: S,
    read: Vec<u8>,
}

impl Peer<TcpStream> {
    /// Waits until the sent bytes are in the receive queue of the gateway's socket.
    pub(crate) async fn delivered(&self) {
        let ends = [self.stream.peer_addr(), self.stream.local_addr()].map(|end| end.unwrap().port());
        let sockets = || std::fs::read_to_string("/proc/net/tcp").unwrap();
        let port = |address: &str| u16::from_str_radix(address.split_once(':').unwrap().1, 16).unwrap();
        let unread = |line: &str| {
            let columns: Vec<&str> = line.split_whitespace().collect();
            [port(columns[1]), port(columns[2])] == ends && !columns[4].ends_with(":00000000")
        };
        while !sockets().lines().skip(1).any(unread) {
            tokio::task::yield_now().await;
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Peer<S> {
    pub(crate) fn new(stream: S) -> Self {
        Self { stream, read: Vec::new() }
    }

    /// Reads a request head, with its empty line.
    pub(crate) async fn head(&mut self) -> String {
        loop {
            if let Some(end) = self.read.windows(4).position(|window| window == b"\r\n\r\n") {
                return String::from_utf8(self.read.drain(..end + 4).collect()).unwrap();
            }
            assert!(self.read_more().await > 0, "connection ended inside a head");
        }
    }

    /// Reads exactly `count` bytes.
    pub(crate) async fn bytes(&mut self, count: usize) -> Vec<u8> {
        while self.read.len() < count {
            assert!(self.read_more().await > 0, "connection ended after {} of {count} bytes", self.read.len());
        }
        self.read.drain(..count).collect()
    }

    /// Sends `bytes` in one write.
    pub(crate) async fn send(&mut self, bytes: impl AsRef<[u8]>) {
        self.stream.write_all(bytes.as_ref()).await.unwrap();
        self.stream.flush().await.unwrap();
    }

    /// Sends `bytes` and ignores errors, because the gateway may have closed the connection.
    pub(crate) async fn offer(&mut self, bytes: &[u8]) {
        let _ = self.stream.write_all(bytes).await;
    }

    /// Reads a request without a body, sends `response`, and returns the request head.
    pub(crate) async fn respond(&mut self, response: &str) -> String {
        let head = self.head().await;
        self.send(response).await;
        head
    }

    /// Waits until the gateway has closed the connection; returns what it sent before.
    pub(crate) async fn closed(&mut self) -> Vec<u8> {
        while self.read_more().await > 0 {}
        std::mem::take(&mut self.read)
    }

    /// Shuts down the write half of the connection.
    pub(crate) async fn shut_down(&mut self) {
        let _ = self.stream.shutdown().await;
    }

    async fn read_more(&mut self) -> usize {
        // Treat a reset as EOF.
        self.stream.read_buf(&mut self.read).await.unwrap_or(0)
    }
}

pub(crate) fn upstreams() -> Upstreams {
    upstreams_with(UpstreamSettings::default())
}

pub(crate) fn upstreams_with(settings: UpstreamSettings) -> Upstreams {
    Upstreams::new(settings, UpstreamTls::load(SystemRoots::Ignored, &[]).unwrap())
}

/// Returns an integration for `http://127.0.0.1:PORT/` with a five-second timeout.
pub(crate) fn proxy(port: u16) -> HttpProxy {
    proxy_to(Scheme::Http, "127.0.0.1", port)
}

pub(crate) fn proxy_to(scheme: Scheme, host: &str, port: u16) -> HttpProxy {
    let authority = HeaderValue::from_bytes(format!("{host}:{port}").as_bytes()).unwrap();
    let origin = Arc::new(Origin { scheme, host: host.into(), port, authority });
    HttpProxy {
        verb: None,
        uri: CompiledUri { origin, path: [Piece::Literal("/".into())].into(), query: [].into() },
        headers: [].into(),
        query: [].into(),
        timeout: Duration::from_secs(5),
        tls: TlsPolicy::Verify,
        link: None,
        signing: None,
    }
}

/// A source of mapping values in which every value is absent.
#[derive(Debug)]
pub(crate) struct NoValues;

impl Values for NoValues {
    fn each(&self, _source: &ValueSource, _take: &mut dyn FnMut(&str)) {}
}

/// Returns the current time on the paused test clock.
pub(crate) fn now() -> std::time::Instant {
    tokio::time::Instant::now().into_std()
}

/// Calls the backend without any client headers.
pub(crate) async fn call(
    upstreams: &Upstreams,
    proxy: &HttpProxy,
    method: Method,
    body: RequestBody,
) -> Result<BackendResponse, Fault> {
    let headers = HeaderMap::new();
    let call = Call {
        method: &method,
        headers: &headers,
        query: "",
        passed: ForwardingMode::All,
        body,
        values: &NoValues,
        api_id: "abc",
        trace_id: None,
        traceparent: None,
        forwarded: Forwarded { address: "192.0.2.1", port: "80", proto: "http" },
        began: now(),
    };
    upstreams.call(proxy, call).await
}

pub(crate) async fn get(upstreams: &Upstreams, proxy: &HttpProxy) -> Result<BackendResponse, Fault> {
    call(upstreams, proxy, Method::GET, RequestBody::empty()).await
}

/// A fully buffered response.
#[derive(PartialEq, Eq)]
pub(crate) struct BufferedResponse {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
    pub(crate) trailers: HeaderMap,
}

impl fmt::Debug for BufferedResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?} {:?}", self.status, self.headers, self.body)
    }
}

/// Reads a response to its end.
pub(crate) async fn whole(result: Result<BackendResponse, Fault>) -> Result<BufferedResponse, FaultKind> {
    let BackendResponse { status, headers, body } = result.map_err(|fault| fault.kind)?;
    let collected = body.collect().await.map_err(|fault| fault.kind)?;
    let trailers = collected.trailers().cloned().unwrap_or_default();
    Ok(BufferedResponse { status, headers, body: collected.to_bytes(), trailers })
}

/// Returns a response's status and body text.
pub(crate) async fn text(result: Result<BackendResponse, Fault>) -> Result<(u16, String), FaultKind> {
    let whole = whole(result).await?;
    Ok((whole.status.as_u16(), String::from_utf8(whole.body.to_vec()).unwrap()))
}

/// Returns an incoming request body and the client stream that feeds it. `framing` is the request's framing header.
pub(crate) async fn client_body(framing: &str) -> (Incoming, DuplexStream) {
    let (mut client, server) = tokio::io::duplex(1024 * 1024);
    let (found, body) = tokio::sync::oneshot::channel();
    let found = std::cell::Cell::new(Some(found));
    tokio::task::spawn_local(async move {
        let service = hyper::service::service_fn(|request: http::Request<Incoming>| {
            found.take().unwrap().send(request.into_body()).unwrap();
            std::future::pending::<Result<http::Response<String>, std::convert::Infallible>>()
        });
        // Tests may break the client connection on purpose, so ignore errors.
        let _ = hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(server), service).await;
    });
    client.write_all(format!("POST / HTTP/1.1\r\nhost: x\r\n{framing}\r\n\r\n").as_bytes()).await.unwrap();
    (body.await.unwrap(), client)
}

/// Like [`client_body`], for an HTTP/2 request that declares this `Content-Length`.
pub(crate) async fn http2_client_body(length: usize) -> (Incoming, h2::SendStream<bytes::Bytes>) {
    let (client, server) = tokio::io::duplex(1024 * 1024);
    let (found, mut bodies) = tokio::sync::mpsc::unbounded_channel();
    let service = hyper::service::service_fn(move |request: http::Request<Incoming>| {
        found.send(request.into_body()).unwrap();
        std::future::pending::<Result<http::Response<String>, std::convert::Infallible>>()
    });
    let builder = hyper::server::conn::http2::Builder::new(hyper_util::rt::TokioExecutor::new());
    tokio::task::spawn_local(builder.serve_connection(TokioIo::new(server), service));
    let (mut sender, connection) = h2::client::handshake(client).await.unwrap();
    tokio::task::spawn_local(connection);
    let request = http::Request::post("http://x/").header("content-length", length).body(()).unwrap();
    let (response, upload) = sender.send_request(request, false).unwrap();
    // Without a reader of its response, the stream would be cancelled as soon as `upload` is dropped.
    tokio::task::spawn_local(response);
    (bodies.recv().await.unwrap(), upload)
}
