//! Calls of HTTP/2 backends, directly or through a VPC link.
//!
//! A request is sent again, on a new connection or to another target, only if none of it has left the gateway.

use std::net::SocketAddr;
use std::time::Duration;

use http::{Method, request};
use sluice_compile::HttpProxy;
use tokio::time::{Instant, timeout_at};

use super::Core;
use super::linked::{CONNECT_WITHIN, TRIED_MAX};
use crate::call::{Answer, Call, Values};
use crate::counters::add;
use crate::fault::{Fault, FaultKind, FaultOrigin, Retry};
use crate::http2::bodies::{Duplex, response_body};
use crate::http2::messages::{request_head, response_headers};
use crate::http2::pool::Lease;

/// One request, which may be tried on several connections.
struct Attempts<'a> {
    proxy: &'a HttpProxy,
    values: &'a dyn Values,
    head: request::Parts,
    duplex: Duplex,
    deadline: Instant,
    idle_timeout: Duration,
}

impl Core {
    pub(super) async fn call_http2(
        &self,
        proxy: &HttpProxy,
        call: Call<'_>,
        idle_timeout: Duration,
    ) -> Result<Answer, Fault> {
        let head = request_head(proxy, &call)?;
        let deadline = Instant::from_std(call.began) + proxy.timeout;
        let duplex = Duplex::new(call.body, proxy, self.settings.remainder_within);
        let request = Attempts { proxy, values: call.values, head, duplex, deadline, idle_timeout };
        let Some(link) = &proxy.link else { return self.send_http2(&request, None, Duration::MAX).await };
        let link = timeout_at(deadline, self.links.link(link, &self.dialer.names)).await.map_err(|_| {
            Fault::before_sending(FaultKind::Resolve, "timed out resolving the targets of the VPC link")
        })??;
        let mut tried = Vec::new();
        let mut last_fault = Fault::before_sending(FaultKind::Connect, "the VPC link has no targets");
        while let Some(target) = link.next(&tried, Instant::now()) {
            let is_last = tried.len() + 1 >= link.len().min(TRIED_MAX);
            let connect_timeout = if is_last { Duration::MAX } else { CONNECT_WITHIN };
            last_fault = match self.send_http2(&request, Some(target.member.address), connect_timeout).await {
                Ok(response) => {
                    if response.status.is_server_error() {
                        target.answered_failure();
                    } else {
                        target.answered();
                    }
                    return Ok(response);
                }
                Err(fault) if fault.origin() != FaultOrigin::Integration => return Err(fault),
                Err(fault) => fault,
            };
            target.failed(Instant::now());
            if is_last || last_fault.retry == Retry::Unsafe || last_fault.kind == FaultKind::Timeout {
                break;
            }
            tried.push(target.member.address);
            add(&self.counters.retried, 1);
        }
        Err(last_fault)
    }

    async fn send_http2(
        &self,
        request: &Attempts<'_>,
        target: Option<SocketAddr>,
        connect_timeout: Duration,
    ) -> Result<Answer, Fault> {
        let backend = self.pool.backend(request.proxy, request.values, target)?;
        if let Some(lease) = self.http2.lease(&backend) {
            add(&self.counters.reused, 1);
            match self.send_on(lease, request).await {
                Err(fault) if fault.retry == Retry::Safe => add(&self.counters.retried, 1),
                result => return result,
            }
        }
        let connected = timeout_at(request.deadline, self.dialer.dial_http2(&backend, connect_timeout)).await;
        let conn = connected.map_err(|_| {
            Fault::before_sending(FaultKind::Timeout, "the integration timed out while connecting to the backend")
        })??;
        self.send_on(self.http2.add(backend, conn, &self.settings).await?, request).await
    }

    async fn send_on(&self, lease: Lease, request: &Attempts<'_>) -> Result<Answer, Fault> {
        let outgoing = http::Request::from_parts(request.head.clone(), request.duplex.upload());
        let response = match timeout_at(request.deadline, lease.sender().try_send_request(outgoing)).await {
            Ok(Ok(response)) => response,
            Ok(Err(mut failure)) => {
                let is_unsent = failure.take_message().is_some();
                let fault = request.duplex.fault(&failure.into_error());
                if is_unsent {
                    lease.retire();
                    return Err(Fault { retry: Retry::Safe, ..fault });
                }
                return Err(fault);
            }
            Err(_) => {
                // The connection may be dead. Pings cannot test it: gRPC servers disconnect clients that send them.
                lease.retire();
                let detail = "the integration timed out while waiting for the response headers";
                return Err(Fault::new(FaultKind::Timeout, detail));
            }
        };
        let (head, incoming) = response.into_parts();
        let headers = response_headers(&head.headers, request.head.method == Method::HEAD);
        let body = response_body(incoming, request.duplex.hand_over(), lease, request.idle_timeout);
        Ok(Answer { status: head.status, headers, body })
    }
}
