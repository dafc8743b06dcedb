//! Probes the `/readyz` endpoint of a node over plain HTTP.

use std::{net::SocketAddr, time::Duration};

use http_body_util::Empty;
use hyper_util::rt::TokioIo;
use tokio::{net::TcpStream, task::JoinSet, time::timeout};

const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Whether `/readyz` at this address returns 200.
pub(crate) async fn is_ready(address: SocketAddr) -> bool {
    timeout(PROBE_TIMEOUT, status(address)).await.ok().flatten() == Some(http::StatusCode::OK)
}

async fn status(address: SocketAddr) -> Option<http::StatusCode> {
    let stream = TcpStream::connect(address).await.ok()?;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.ok()?;
    // The connection task is aborted when this probe ends.
    let mut driver = JoinSet::new();
    driver.spawn(connection);
    let request = http::Request::get("/readyz").header(http::header::HOST, "localhost");
    let request = request.body(Empty::<bytes::Bytes>::new()).ok()?;
    Some(sender.send_request(request).await.ok()?.status())
}
