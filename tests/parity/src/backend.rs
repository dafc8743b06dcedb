//! A mock backend that returns a test case's response and records the requests.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::Result;
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;

use crate::case::{Answer, Values};

/// A mock backend that runs until the runtime shuts down.
pub(crate) struct Backend {
    pub(crate) address: SocketAddr,
    seen: Arc<Mutex<Vec<Request<Bytes>>>>,
}

impl Backend {
    /// Starts a backend that responds to every request with `spec`.
    pub(crate) async fn start(spec: &Answer) -> Result<Self> {
        let mut response = Response::builder().status(spec.status);
        for (name, Values(values)) in &spec.headers {
            response = values.iter().fold(response, |response, value| response.header(name, value.as_bytes()));
        }
        let response = response.body(spec.body.bytes()?)?;
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let seen = Arc::<Mutex<Vec<_>>>::default();
        let recorded = Arc::clone(&seen);
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let recorded = Arc::clone(&recorded);
                let response = response.clone();
                let serve =
                    service_fn(move |request| record_and_respond(request, Arc::clone(&recorded), response.clone()));
                tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(socket), serve));
            }
        });
        Ok(Self { address, seen })
    }

    /// Removes and returns the recorded requests.
    pub(crate) fn take(&self) -> Vec<Request<Bytes>> {
        std::mem::take(&mut self.seen.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

async fn record_and_respond(
    request: Request<Incoming>,
    seen: Arc<Mutex<Vec<Request<Bytes>>>>,
    response: Response<Bytes>,
) -> hyper::Result<Response<Full<Bytes>>> {
    let (head, body) = request.into_parts();
    let body = body.collect().await?.to_bytes();
    seen.lock().unwrap_or_else(PoisonError::into_inner).push(Request::from_parts(head, body));
    Ok(response.map(Full::new))
}
