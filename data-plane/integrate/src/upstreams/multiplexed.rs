//! Calls of HTTP/2 backends, directly or through a VPC link.
//!
//! A request is sent again, on another connection or to another target, only if the backend has not processed it.

use std::error::Error as _;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use http::{Method, request};
use sluice_compile::HttpProxy;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::Core;
use super::failover::{FAILOVER_CONNECT_TIMEOUT, TRIED_MAX};
use crate::call::{BackendResponse, Call, Values};
use crate::counters::add;
use crate::fault::{Fault, FaultKind, FaultOrigin, Retry};
use crate::grpc::GrpcOutcome;
use crate::http2::download::response_body;
use crate::http2::messages::{request_head, response_headers};
use crate::http2::pool::Lease;
use crate::http2::upload::Duplex;

/// The limit on attempts at one backend address.
const ATTEMPTS_MAX: usize = 4;
/// The number of attempts that may use a pooled connection. Later attempts open a new one, in case the backend limits its requests per
/// connection.
const POOLED_ATTEMPTS_MAX: usize = 2;

/// The limit on the wait for the response headers.
#[derive(Debug, Clone, Copy)]
pub(super) enum HeadTimeout {
    /// The integration's timeout, from the start of the call.
    Integration,
    /// The idle timeout, from the last data of the request. A backend may respond only at the end of a long client stream.
    Idle,
}

/// One request, which may be tried on several connections.
struct Attempts<'a> {
    proxy: &'a HttpProxy,
    values: &'a dyn Values,
    head: request::Parts,
    duplex: Duplex,
    deadline: Instant,
    head_timeout: HeadTimeout,
    idle_timeout: Duration,
}

impl Attempts<'_> {
    /// Waits until the response headers are overdue.
    async fn head_timeout_fault(&self) -> Fault {
        match self.head_timeout {
            HeadTimeout::Integration => {
                sleep_until(self.deadline).await;
                Fault::new(FaultKind::Timeout, "the integration timed out while waiting for the response headers")
            }
            HeadTimeout::Idle => self.duplex.idle_fault(self.idle_timeout).await,
        }
    }

    /// Returns whether `error` shows that the request has had no effect (RFC 9113, section 8.7).
    fn is_unprocessed(&self, error: &hyper::Error) -> bool {
        match error.source().and_then(|cause| cause.downcast_ref::<h2::Error>()) {
            // h2 reports a GOAWAY only to the streams above its last stream ID.
            Some(cause) => {
                cause.is_remote() && (cause.is_go_away() || cause.reason() == Some(h2::Reason::REFUSED_STREAM))
            }
            // If the connection ends while a stream waits to be opened, hyper reports a user error without the cause.
            None => error.is_user() && (self.head.method.is_safe() || self.duplex.has_unsent_body()),
        }
    }
}

impl Core {
    pub(super) async fn call_http2(
        &self,
        proxy: &HttpProxy,
        call: Call<'_>,
        head_timeout: HeadTimeout,
        idle_timeout: Duration,
    ) -> Result<BackendResponse, Fault> {
        let count = |fault: &Fault| self.counters.failed(fault.kind);
        let head = request_head(proxy, &call).inspect_err(count)?;
        let deadline = Instant::from_std(call.began) + proxy.timeout;
        let duplex = Duplex::new(call.body, proxy, call.values, self.settings.remainder_within);
        let request = Attempts { proxy, values: call.values, head, duplex, deadline, head_timeout, idle_timeout };
        self.send_to_any_target(&request).await.inspect_err(count)
    }

    async fn send_to_any_target(&self, request: &Attempts<'_>) -> Result<BackendResponse, Fault> {
        let Some(link) = &request.proxy.link else { return self.send_http2(request, None, Duration::MAX).await };
        let link = timeout_at(request.deadline, self.links.link(link, &self.dialer.names)).await.map_err(|_| {
            Fault::before_sending(FaultKind::Resolve, "timed out resolving the targets of the VPC link")
        })??;
        let mut tried = Vec::new();
        let mut last_fault = Fault::before_sending(FaultKind::Connect, "the VPC link has no targets");
        while let Some(target) = link.next(&tried, Instant::now()) {
            let is_last = tried.len() + 1 >= link.len().min(TRIED_MAX);
            let connect_timeout = if is_last { Duration::MAX } else { FAILOVER_CONNECT_TIMEOUT };
            let address = target.member.address;
            let mut result = self.send_http2(request, Some(address), connect_timeout).await;
            target.record(&mut result);
            last_fault = match result {
                Err(fault) if fault.origin() == FaultOrigin::Integration => fault,
                result => return result,
            };
            if is_last || last_fault.retry == Retry::Unsafe || last_fault.kind == FaultKind::Timeout {
                break;
            }
            tried.push(address);
            add(&self.counters.retried, 1);
        }
        Err(last_fault)
    }

    async fn send_http2(
        &self,
        request: &Attempts<'_>,
        target: Option<SocketAddr>,
        connect_timeout: Duration,
    ) -> Result<BackendResponse, Fault> {
        let backend = self.pool.backend(request.proxy, request.values, target)?;
        let mut attempt = 1;
        loop {
            let pooled = if attempt <= POOLED_ATTEMPTS_MAX { self.http2.lease(&backend) } else { None };
            let lease = if let Some(lease) = pooled {
                add(&self.counters.reused, 1);
                lease
            } else {
                let connected = timeout_at(request.deadline, self.dialer.dial_http2(&backend, connect_timeout)).await;
                let conn = connected.map_err(|_| {
                    Fault::before_sending(
                        FaultKind::Timeout,
                        "the integration timed out while connecting to the backend",
                    )
                })??;
                self.http2.add(Rc::clone(&backend), conn, &self.settings).await?
            };
            let tracked = lease.track_request();
            match self.send_on(lease, request).await {
                Err(fault) if fault.retry == Retry::Safe && attempt < ATTEMPTS_MAX => add(&self.counters.retried, 1),
                mut result => {
                    if let Some(tracked) = tracked {
                        tracked.record(&mut result);
                    }
                    return result;
                }
            }
            attempt += 1;
        }
    }

    async fn send_on(&self, lease: Lease, request: &Attempts<'_>) -> Result<BackendResponse, Fault> {
        let outgoing = http::Request::from_parts(request.head.clone(), request.duplex.upload(lease.uploads()));
        let sent = lease.sender().try_send_request(outgoing);
        let result = tokio::select! {
            biased;
            result = sent => Ok(result),
            fault = request.head_timeout_fault() => Err(fault),
        };
        let response = match result {
            Ok(Ok(response)) => response,
            Ok(Err(mut failure)) => {
                let is_unsent = failure.take_message().is_some();
                let error = failure.into_error();
                let mut retry = Retry::Unsafe;
                if is_unsent || request.is_unprocessed(&error) {
                    lease.retire();
                    if request.duplex.rewind() {
                        retry = Retry::Safe;
                    }
                }
                return Err(Fault { retry, ..request.duplex.fault(&error) });
            }
            Err(fault) => {
                // The connection may be dead. Pings cannot test it: gRPC servers disconnect clients that send them.
                lease.retire();
                return Err(fault);
            }
        };
        let (head, incoming) = response.into_parts();
        let headers = response_headers(&head.headers, request.head.method == Method::HEAD);
        let is_post = request.head.method == Method::POST;
        let grpc = if is_post { GrpcOutcome::from_head(head.status, &head.headers) } else { None };
        let body = response_body(incoming, grpc, request.duplex.hand_over(), lease, request.idle_timeout);
        Ok(BackendResponse { status: head.status, headers, body })
    }
}
