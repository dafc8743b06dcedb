//! Runs a test case: starts the mocks and a data node, then sends the setup requests and the tested request.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use bytes::Bytes;
use http::Response;
use http_body_util::{BodyExt as _, Full};
use hyper_util::rt::TokioIo;
use sluice_data::{DataNode, Settings};
use tokio::net::TcpStream;

use crate::backend::Backend;
use crate::case::{Case, Listener, Request, Values};
use crate::comparison::Comparison;
use crate::configuration::{API_ID, FixedSnapshot, STAGE};

/// How long a request may take.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Runs a case on its own data node. Must be called inside a multi-threaded tokio runtime.
///
/// # Errors
/// The differences between expected and actual values, or the reason why the case cannot run.
pub async fn run(case: &Case) -> Result<()> {
    let backend = Backend::start(&case.backend).await?;
    let authorizer = Backend::start(&case.authorizer.answer).await?;
    let source = FixedSnapshot::new(case, [("backend", backend.address), ("authorizer", authorizer.address)])?;
    let node = DataNode::start_with(settings(), source).await?;
    let called = match case.listener {
        Listener::Public => node.http(),
        Listener::Private => node.private_http().context("the settings name a private listener")?,
    };
    let exchange = tokio::time::timeout(TIMEOUT, async {
        for request in &case.before {
            send(called, request).await?;
        }
        drop((backend.take(), authorizer.take()));
        send(called, &case.request).await
    });
    let exchange = exchange.await;
    node.shutdown().await;
    let response = exchange.context("no answer")??;
    let calls = backend.take();
    let events = authorizer.take();
    let mut comparison = Comparison::default();
    comparison.response(&case.answer, &response)?;
    comparison.event(case.authorizer.event.as_ref(), &events)?;
    comparison.upstream(case.upstream.as_ref(), &calls)?;
    if comparison.differs() {
        bail!("{comparison}  source: {}", case.source);
    }
    Ok(())
}

/// Returns data node settings with ephemeral ports, so that cases can run in parallel.
fn settings() -> Settings {
    let any = SocketAddr::from(([127, 0, 0, 1], 0));
    Settings {
        listen_http: any,
        listen_https: any,
        listen_private_http: Some(any),
        private_vpc: Some("vpc-1a2b3c4d".to_owned()),
        private_vpc_endpoint: Some("vpce-1a2b3c4d".to_owned()),
        listen_operations: any,
        cores: Some(1),
        drain_delay: Duration::ZERO,
        drain_timeout: TIMEOUT,
        ..Settings::default()
    }
}

/// Sends the request on a connection of its own.
async fn send(node: SocketAddr, request: &Request) -> Result<Response<Bytes>> {
    let (verb, target) = request.line.split_once(' ').context("a request's line is its verb and its target")?;
    let host = format!("{API_ID}.execute-api.localhost");
    let mut head = http::Request::builder().method(verb).uri(format!("/{STAGE}{target}")).header("Host", host);
    for (name, Values(values)) in &request.headers {
        head = values.iter().fold(head, |head, value| head.header(name, value.as_bytes()));
    }
    let signed = &request.signed;
    let body = request.body.bytes()?;
    let mut request = head.body(Full::new(body.clone()))?;
    if let Some(signature) = signed {
        signature.sign(verb, &format!("/{STAGE}{target}"), request.headers_mut(), &body)?;
    }
    let stream = TcpStream::connect(node).await?;
    // Functions and templates see header names as they are sent, and hyper's default is lower case.
    let mut client = hyper::client::conn::http1::Builder::new();
    let (mut sender, connection) = client.title_case_headers(true).handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    let (head, body) = sender.send_request(request).await?.into_parts();
    Ok(Response::from_parts(head, body.collect().await?.to_bytes()))
}
