//! The request body of an HTTP/2 call.
//!
//! hyper sends the request body from a task of its own, so it shares some state with the response: the upload resets the idle
//! timeout, reports the client's errors, and is aborted when the response is abandoned.

use std::cell::{Cell, RefCell};
use std::error::Error as _;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures_util::task::AtomicWaker;
use http::{HeaderMap, HeaderName};
use http_body::{Frame, SizeHint};
use sluice_compile::HttpProxy;
use tokio::time::{Instant, sleep_until};

use super::replay::ReplayBody;
use super::upload_tasks::{AbortSignal, UploadTask, UploadTasks};
use crate::body::request::RequestBody;
use crate::fault::{Fault, FaultKind};
use crate::fields::{self, RequestField};
use crate::tls::explain_alert;

/// Controls the upload of an HTTP/2 request body. Dropping it aborts the upload, unless [`Self::hand_over`] was called.
pub(crate) struct Duplex {
    shared: Rc<UploadState>,
    /// How long the upload may continue after this handle is dropped. `None` after ownership has moved to another handle.
    grace: Cell<Option<Duration>>,
}

struct UploadState {
    body: RefCell<ReplayBody>,
    /// The length of the whole body, if it is known.
    length: Option<u64>,
    /// A counter that identifies the current attempt to send the request. Earlier attempts may no longer read the body.
    attempt: Cell<u32>,
    /// Whether there is a body and the current attempt has not started to read it.
    is_unread: Cell<bool>,
    /// The names of the headers that the integration sets. Client trailers with these names are dropped, and all if this is `None`.
    mapped: Option<Vec<HeaderName>>,
    /// How long the upload may continue after a complete response.
    remainder_timeout: Duration,
    client_fault: RefCell<Option<Fault>>,
    last_active: Cell<Instant>,
    /// Whether the backend has been given all that the client has sent, and more is to come.
    waits_for_client: Cell<bool>,
    abort: Rc<AbortSignal>,
    upload_waker: AtomicWaker,
}

impl Duplex {
    pub(crate) fn new(
        mut body: RequestBody,
        proxy: &HttpProxy,
        values: &dyn crate::Values,
        remainder_timeout: Duration,
    ) -> Self {
        // A stream can carry any number of messages. Flow control limits its memory.
        body.lift_size_limit();
        let mapped = proxy.headers.iter().map(|mapping| mapping.name.clone()).collect();
        let shared = UploadState {
            length: body.exact_len(),
            body: RefCell::new(ReplayBody::new(body)),
            attempt: Cell::new(0),
            is_unread: Cell::new(false),
            mapped: if values.has_authorizer_headers() { None } else { Some(mapped) },
            remainder_timeout,
            client_fault: RefCell::default(),
            last_active: Cell::new(Instant::now()),
            waits_for_client: Cell::new(false),
            abort: Rc::default(),
            upload_waker: AtomicWaker::new(),
        };
        Self { shared: Rc::new(shared), grace: Cell::new(Some(Duration::ZERO)) }
    }

    /// Returns the request body for one attempt. Call [`Self::rewind`] between attempts.
    pub(crate) fn upload(&self, tasks: &UploadTasks) -> UploadBody {
        let body = self.shared.body.borrow();
        let buffered = body.source().as_replayable().cloned();
        let is_stream = body.source().is_stream();
        self.shared.is_unread.set(is_stream || buffered.is_some());
        UploadBody {
            shared: Rc::clone(&self.shared),
            attempt: self.shared.attempt.get(),
            buffered,
            is_stream,
            task: tasks.register(Rc::clone(&self.shared.abort)),
        }
    }

    /// Ends the current attempt's upload. Returns whether another attempt can send the whole body.
    pub(crate) fn rewind(&self) -> bool {
        self.shared.attempt.set(self.shared.attempt.get() + 1);
        self.shared.upload_waker.wake();
        self.shared.body.borrow_mut().rewind()
    }

    /// Returns whether the request has a body, of which the current attempt has sent nothing.
    pub(crate) fn has_unsent_body(&self) -> bool {
        self.shared.is_unread.get()
    }

    /// Moves ownership of the upload to a new handle, and stops recording the body for retries.
    pub(crate) fn hand_over(&self) -> Self {
        self.shared.body.borrow_mut().stop_recording();
        self.record_activity();
        Self { shared: Rc::clone(&self.shared), grace: Cell::new(self.grace.take()) }
    }

    /// Converts an HTTP/2 stream error to a `Fault`. If reading the client's body failed, returns that error instead.
    pub(crate) fn fault(&self, error: &hyper::Error) -> Fault {
        self.shared.client_fault.take().unwrap_or_else(|| {
            let cause = error.source().map(|cause| format!(": {cause}")).unwrap_or_default();
            Fault::new(
                FaultKind::Reset,
                explain_alert(format!("the HTTP/2 request to the backend failed: {error}{cause}")),
            )
        })
    }

    pub(super) fn has_body(&self) -> bool {
        self.shared.length != Some(0)
    }

    /// Returns when either direction last had data.
    pub(super) fn last_active(&self) -> Instant {
        self.shared.last_active.get()
    }

    pub(super) fn record_activity(&self) {
        self.shared.last_active.set(Instant::now());
    }

    /// Waits until the upload has had no data for `idle_timeout`. Returns the fault of a call whose response has not begun by then.
    pub(crate) async fn idle_fault(&self, idle_timeout: Duration) -> Fault {
        while self.last_active().elapsed() < idle_timeout {
            sleep_until(self.last_active() + idle_timeout).await;
        }
        if self.shared.waits_for_client.get() {
            // Otherwise a silent client could open the backend's breaker.
            return Fault::new(FaultKind::ClientStalled, "the client's HTTP/2 stream exceeded the idle timeout");
        }
        Fault::new(FaultKind::Timeout, "the HTTP/2 stream exceeded the idle timeout before the response headers")
    }

    /// Lets the upload continue for a while after this handle is dropped.
    pub(super) fn complete_response(&self) {
        self.grace.set(Some(self.shared.remainder_timeout));
    }
}

impl Drop for Duplex {
    fn drop(&mut self) {
        if let Some(grace) = self.grace.get() {
            self.shared.abort.schedule(Instant::now() + grace);
        }
    }
}

/// A request body as hyper sends it. An error resets the stream.
pub(crate) struct UploadBody {
    shared: Rc<UploadState>,
    attempt: u32,
    buffered: Option<Bytes>,
    is_stream: bool,
    task: UploadTask,
}

impl UploadBody {
    fn poll_source(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, &'static str>>> {
        if self.attempt != self.shared.attempt.get() {
            return Poll::Ready(Some(Err("the attempt has ended")));
        }
        self.shared.is_unread.set(false);
        if !self.is_stream {
            return Poll::Ready(self.buffered.take().map(|bytes| Ok(Frame::data(bytes))));
        }
        let shared = &*self.shared;
        shared.upload_waker.register(cx.waker());
        let frame = shared.body.borrow_mut().poll_frame(cx);
        shared.waits_for_client.set(frame.is_pending());
        let frame = ready!(frame);
        shared.last_active.set(Instant::now());
        Poll::Ready(frame.map(|frame| match frame.map(Frame::into_trailers) {
            Ok(Ok(trailers)) => Ok(Frame::trailers(request_trailers(&trailers, shared.mapped.as_deref()))),
            Ok(Err(data)) => Ok(data),
            Err(fault) => {
                shared.client_fault.replace(Some(fault));
                Err("the client's request body failed")
            }
        }))
    }
}

impl http_body::Body for UploadBody {
    type Data = Bytes;
    type Error = &'static str;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, &'static str>>> {
        let this = self.get_mut();
        let frame = this.poll_source(cx);
        this.task.record_poll(matches!(frame, Poll::Ready(Some(_))));
        frame
    }

    fn is_end_stream(&self) -> bool {
        !self.is_stream && self.buffered.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        self.shared.length.map_or_else(SizeHint::new, SizeHint::with_exact)
    }
}

/// Returns the client trailers to forward, omitting any field that the gateway would drop, check or set if it were a header.
fn request_trailers(trailers: &HeaderMap, mapped: Option<&[HeaderName]>) -> HeaderMap {
    let Some(mapped) = mapped else { return HeaderMap::new() };
    // Many backends do not distinguish `_` from `-`.
    let hyphenated = |name: &HeaderName| name.as_str().replace('_', "-");
    let is_passed = |name: &HeaderName| {
        let name = hyphenated(name);
        let is_mapped = mapped.iter().any(|other| hyphenated(other) == name);
        fields::of_request(&name) == RequestField::Passed && name != "forwarded" && !is_mapped
    };
    trailers.iter().filter(|(name, _)| is_passed(name)).map(|(name, value)| (name.clone(), value.clone())).collect()
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    #[test]
    fn trailers_cannot_replace_headers_of_the_gateway() {
        let names = ["checksum", "x-forwarded-for", "forwarded", "authorization", "host", "x-user", "x_user"];
        let trailers = names.map(|name| (HeaderName::from_static(name), HeaderValue::from(1)));
        let trailers = HeaderMap::from_iter(trailers);
        assert!(request_trailers(&trailers, None).is_empty());
        let passed = request_trailers(&trailers, Some(&[HeaderName::from_static("x-user")]));
        assert_eq!(passed.keys().collect::<Vec<_>>(), ["checksum"]);
    }
}
