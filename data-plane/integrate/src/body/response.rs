//! The body of a backend's response.
//!
//! A small body that arrived with its head is a slice of the read buffer, and its connection returns to the pool at once. A longer body
//! streams, with at most one read buffered. A truncated body is an error, and dropping a body early closes its connection. A response can
//! end before its request does; see `http1::pending_upload`.
//!
//! Only integrations with transfer settings use trait objects.

use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use http::header::HeaderMap;
use http_body::{Frame, SizeHint};

use crate::body::closure;
use crate::body::compress::Deflating;
use crate::body::end_observer::EndObservers;
use crate::body::idle_timer::IdleTimer;
use crate::chunked::{ChunkedDecoder, DecodeStep};
use crate::fault::{Fault, FaultKind};
use crate::grpc::GrpcOutcome;
use crate::http1::connection::Conn;
use crate::http1::pending_upload::{PendingUpload, UploadOutcome};
use crate::response::Framing;
use crate::streaming::tunnel::Tunnel;
use crate::transport::pool::Backend;

/// The maximum size of a backend response body that is returned as [`Body::Full`]. Such small bodies are exempt from the memory budget.
const FULL_BYTES_MAX: usize = 8 * 1024;

/// A response body. Reading it fails if the backend fails, or if a client upload that is still in progress does.
#[derive(Debug, Default)]
pub enum Body {
    /// No body, or one that has been consumed.
    #[default]
    Empty,
    /// A fully buffered body.
    Full(Bytes),
    /// A body that is still arriving from the backend.
    Streaming(Box<Download>),
    /// A body that is compressed as it is read.
    Deflating(Box<Deflating>),
    /// Any other stream, such as an HTTP/2 response or a function's output.
    Boxed(BoxedBody),
    /// The connection that follows a 101 response. As an HTTP body, it is empty.
    Upgraded(Box<Tunnel>),
}

/// A type-erased streaming response body.
pub struct BoxedBody {
    stream: Pin<Box<dyn http_body::Body<Data = Bytes, Error = Fault>>>,
    observers: EndObservers,
    grpc: Option<GrpcOutcome>,
}

impl std::fmt::Debug for BoxedBody {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BoxedBody").finish_non_exhaustive()
    }
}

impl Body {
    /// Wraps a stream. It is dropped after its end, its trailers or its first error.
    pub fn boxed(body: impl http_body::Body<Data = Bytes, Error = Fault> + 'static) -> Self {
        Self::boxed_with_outcome(body, None)
    }

    /// Like [`Self::boxed`], for a stream that records the outcome of a gRPC call in `grpc`.
    pub(crate) fn boxed_with_outcome(
        body: impl http_body::Body<Data = Bytes, Error = Fault> + 'static,
        grpc: Option<GrpcOutcome>,
    ) -> Self {
        Self::Boxed(BoxedBody { stream: Box::pin(body), observers: EndObservers::default(), grpc })
    }

    /// Returns the outcome of the call, if this is a gRPC response that has failed or still can. Call this before reading the body.
    #[inline]
    pub fn grpc_outcome(&self) -> Option<GrpcOutcome> {
        if let Self::Boxed(boxed) = self { boxed.grpc.clone() } else { None }
    }

    /// Returns whether the body is in memory, and so cannot fail.
    pub fn is_complete(&self) -> bool {
        matches!(self, Self::Empty | Self::Full(_) | Self::Upgraded(_))
    }

    /// Calls `callback` when the body ends or is dropped, with the error if it has failed. For a complete body, that is at once.
    pub fn on_end(&mut self, callback: impl FnOnce(Option<&Fault>) + 'static) {
        match self.observers() {
            Some(observers) => observers.add(callback),
            None => callback(None),
        }
    }

    /// Ends the body because of `fault`.
    pub(crate) fn fail(&mut self, fault: &Fault) {
        if let Some(observers) = self.observers() {
            observers.notify(Some(fault));
        }
        *self = Self::Empty;
    }

    fn observers(&mut self) -> Option<&mut EndObservers> {
        match self {
            Self::Empty | Self::Full(_) | Self::Upgraded(_) => None,
            Self::Streaming(download) => Some(&mut download.observers),
            Self::Deflating(deflating) => deflating.body.observers(),
            Self::Boxed(boxed) => Some(&mut boxed.observers),
        }
    }

    /// Returns whether only the end of the connection will end this body, so that a cut cannot be detected (RFC 9112, section 8).
    pub fn ends_with_connection(&self) -> bool {
        matches!(self, Self::Streaming(download) if download.framing == Framing::UntilClose)
    }
}

impl http_body::Body for Body {
    type Data = Bytes;
    type Error = Fault;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Fault>>> {
        let body = self.get_mut();
        match body {
            Body::Empty | Body::Upgraded(_) => Poll::Ready(None),
            Body::Boxed(BoxedBody { stream, observers, .. }) => {
                let frame = ready!(stream.as_mut().poll_frame(cx));
                if let Some(Err(fault)) = &frame {
                    observers.notify(Some(fault));
                }
                if !matches!(&frame, Some(Ok(frame)) if frame.is_data()) || stream.is_end_stream() {
                    *body = Body::Empty;
                }
                Poll::Ready(frame)
            }
            Body::Full(_) => match std::mem::take(body) {
                Body::Full(bytes) if !bytes.is_empty() => Poll::Ready(Some(Ok(Frame::data(bytes)))),
                _ => Poll::Ready(None),
            },
            Body::Streaming(download) => {
                let frame = ready!(download.poll_frame(cx));
                if let Some(Err(fault)) = &frame {
                    download.backend.failed(fault.kind);
                    download.observers.notify(Some(fault));
                }
                if frame.as_ref().is_none_or(|frame| frame.is_err()) || download.is_over() {
                    *body = Body::Empty;
                }
                Poll::Ready(frame)
            }
            Body::Deflating(deflating) => {
                let frame = ready!(deflating.poll_frame(cx));
                if frame.as_ref().is_none_or(|frame| frame.is_err()) || deflating.is_over() {
                    *body = Body::Empty;
                }
                Poll::Ready(frame)
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Body::Empty | Body::Upgraded(_) => true,
            Body::Full(bytes) => bytes.is_empty(),
            // A gRPC response without messages must end with its headers.
            Body::Boxed(boxed) => boxed.grpc.is_some() && boxed.stream.is_end_stream(),
            Body::Streaming(_) | Body::Deflating(_) => false,
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Body::Empty | Body::Upgraded(_) => SizeHint::with_exact(0),
            Body::Boxed(boxed) => boxed.stream.size_hint(),
            Body::Full(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Body::Streaming(download) => download.size_hint(),
            Body::Deflating(_) => SizeHint::new(),
        }
    }
}

/// A response body that is still arriving, with its backend connection.
#[derive(Debug)]
pub struct Download {
    /// The backend connection, or `None` once it has been released or closed.
    conn: Option<Box<Conn>>,
    backend: Rc<Backend>,
    framing: Framing,
    /// Data that was read ahead.
    buffered: Option<Bytes>,
    trailers: Option<HeaderMap>,
    /// The unsent part of the request, if the backend responded before it had read all of it.
    upload: Option<Box<PendingUpload>>,
    /// Whether the upload was abandoned because the client was too slow.
    client_was_late: bool,
    persistent: bool,
    stall: IdleTimer,
    observers: EndObservers,
}

/// The backend connection and its state just after the response head, from which the response body is built.
pub(crate) struct BodyBuilder {
    pub(crate) conn: Box<Conn>,
    pub(crate) backend: Rc<Backend>,
    pub(crate) framing: Framing,
    pub(crate) persistent: bool,
    /// The part of the request that remains to be sent.
    pub(crate) upload: Option<Box<PendingUpload>>,
    pub(crate) stall_after: Duration,
}

impl BodyBuilder {
    /// Builds the response body. If it has already arrived in full, releases the connection at once.
    ///
    /// # Errors
    /// `BadResponse` if the first chunk is malformed.
    pub(crate) fn body(mut self) -> Result<Body, Fault> {
        let first = decode(&mut self.framing, &mut self.conn.buffer)?;
        let whole = is_whole(&mut self.framing, &mut self.conn.buffer);
        Ok(match first {
            DecodeStep::End(None) => self.ended(Body::Empty),
            DecodeStep::Data(data) if whole && data.len() <= FULL_BYTES_MAX => self.ended(Body::Full(data)),
            DecodeStep::Data(data) => self.streaming(Some(data), None),
            DecodeStep::End(trailers) => self.streaming(None, trailers),
            DecodeStep::NeedsMore => self.streaming(None, None),
        })
    }

    fn ended(self, body: Body) -> Body {
        release_connection(&self.backend, self.conn, self.upload, self.persistent);
        body
    }

    fn streaming(self, buffered: Option<Bytes>, trailers: Option<HeaderMap>) -> Body {
        Body::Streaming(Box::new(Download {
            conn: Some(self.conn),
            backend: self.backend,
            framing: self.framing,
            buffered,
            trailers,
            upload: self.upload,
            client_was_late: false,
            persistent: self.persistent,
            stall: IdleTimer::new(self.stall_after),
            observers: EndObservers::default(),
        }))
    }
}

impl Download {
    fn poll_frame(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Fault>>> {
        self.poll_upload(cx)?;
        if let Some(data) = self.buffered.take() {
            return Poll::Ready(Some(Ok(self.data_frame(data))));
        }
        loop {
            let Some(conn) = &mut self.conn else {
                return Poll::Ready(self.trailers.take().map(|trailers| Ok(Frame::trailers(trailers))));
            };
            match decode(&mut self.framing, &mut conn.buffer)? {
                DecodeStep::Data(data) => {
                    self.stall.record_progress();
                    return Poll::Ready(Some(Ok(self.data_frame(data))));
                }
                DecodeStep::End(trailers) => {
                    self.trailers = self.trailers.take().or(trailers);
                    self.end();
                }
                DecodeStep::NeedsMore => {
                    if let Err(fault) = ready!(self.poll_more(cx)) {
                        return Poll::Ready(Some(Err(fault)));
                    }
                }
            }
        }
    }

    pub(crate) fn set_idle_timeout(&mut self, idle_timeout: Duration) {
        self.stall = IdleTimer::new(idle_timeout);
    }

    /// Puts back all bytes read so far, so that the body streams from its start again.
    pub(crate) fn push_front(&mut self, prefix: Bytes) {
        // Polling empties `buffered`, so at most one of the two has data.
        self.buffered = Some(prefix).filter(|prefix| !prefix.is_empty()).or(self.buffered.take());
    }

    /// Wraps `data` in a body frame. Releases the backend connection on the last frame, because hyper does not poll again after it.
    fn data_frame(&mut self, data: Bytes) -> Frame<Bytes> {
        if self.conn.as_mut().is_none_or(|conn| is_whole(&mut self.framing, &mut conn.buffer)) {
            self.end();
        }
        Frame::data(data)
    }

    fn poll_upload(&mut self, cx: &mut Context<'_>) -> Result<(), Fault> {
        let (Some(upload), Some(conn)) = (&mut self.upload, &mut self.conn) else {
            return Ok(());
        };
        let written = upload.written();
        let sent = upload.poll_send(cx, &mut conn.io);
        if upload.written() > written {
            self.stall.record_progress();
        }
        match sent {
            Poll::Pending => {}
            Poll::Ready(UploadOutcome::Sent) => self.upload = None,
            Poll::Ready(UploadOutcome::ClientFailed(fault)) => return Err(fault),
            Poll::Ready(UploadOutcome::Refused | UploadOutcome::TimedOut) => {
                // The backend gets no more of the request, and may still send the rest of its response.
                self.client_was_late = upload.waits_for_client();
                self.upload = None;
                self.persistent = false;
            }
        }
        Ok(())
    }

    /// Performs one read from the backend connection.
    fn poll_more(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Fault>> {
        let Some(conn) = &mut self.conn else { return Poll::Ready(Ok(())) };
        conn.release_buffer();
        let is_unframed = self.framing == Framing::UntilClose;
        let read = conn.poll_fill(cx).map(|result| match result {
            Ok(0) if is_unframed => {
                closure::record_orderly(&self.backend);
                Ok(0)
            }
            // Without TLS's `close_notify`, the framing decides whether the body is complete, as it does without TLS.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                if is_unframed && closure::is_cut(&self.backend) { Err(error) } else { Ok(0) }
            }
            result => result,
        });
        match read {
            Poll::Pending => self.poll_stall(cx).map(Err),
            Poll::Ready(Ok(0)) if self.framing == Framing::UntilClose => {
                self.framing = Framing::Length { left: 0 };
                self.persistent = false;
                Poll::Ready(Ok(()))
            }
            Poll::Ready(Ok(0)) => {
                Poll::Ready(Err(Fault::new(FaultKind::Reset, "connection closed before the end of the body")))
            }
            Poll::Ready(Err(error)) => Poll::Ready(Err(Fault::new(
                FaultKind::Reset,
                format!("connection failed before the end of the body: {error}"),
            ))),
            Poll::Ready(Ok(_)) => Poll::Ready(Ok(())),
        }
    }

    fn poll_stall(&mut self, cx: &mut Context<'_>) -> Poll<Fault> {
        ready!(self.stall.poll(cx));
        let for_client = self.upload.as_ref().map_or(self.client_was_late, |upload| upload.waits_for_client());
        Poll::Ready(if for_client {
            Fault::new(FaultKind::ClientStalled, "client stopped sending its request body")
        } else {
            Fault::new(FaultKind::Stalled, "backend stopped sending its response body")
        })
    }

    fn end(&mut self) {
        if let Some(mut conn) = self.conn.take() {
            // An idle connection must not retain the large buffer of a long body.
            conn.release_buffer();
            release_connection(&self.backend, conn, self.upload.take(), self.persistent);
        }
    }

    fn is_over(&self) -> bool {
        self.conn.is_none() && self.buffered.is_none() && self.trailers.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        let buffered = self.buffered.as_ref().map_or(0, Bytes::len) as u64;
        match self.framing {
            Framing::Length { left } => SizeHint::with_exact(buffered.saturating_add(left)),
            Framing::Chunked(_) | Framing::UntilClose => SizeHint::new(),
        }
    }
}

/// Releases the connection after a complete response. Closes it if extra bytes follow, because they would be mistaken for the next response
/// (RFC 9112, section 9.3). A persistent connection finishes any pending upload before it returns to the pool.
fn release_connection(backend: &Rc<Backend>, conn: Box<Conn>, upload: Option<Box<PendingUpload>>, persistent: bool) {
    if !persistent || !conn.buffer.is_empty() {
        return;
    }
    match upload {
        None => backend.put(conn),
        Some(upload) => upload.finish_in_background(Rc::clone(backend), conn),
    }
}

/// Decodes the next piece of the body from the read buffer.
fn decode(framing: &mut Framing, buffer: &mut BytesMut) -> Result<DecodeStep, Fault> {
    match framing {
        Framing::Length { left: 0 } => Ok(DecodeStep::End(None)),
        Framing::Chunked(chunked) => {
            chunked.decode(buffer).map_err(|reason| Fault::new(FaultKind::BadResponse, reason))
        }
        Framing::Length { .. } | Framing::UntilClose if buffer.is_empty() => Ok(DecodeStep::NeedsMore),
        Framing::UntilClose => Ok(DecodeStep::Data(buffer.split().freeze())),
        Framing::Length { left } => {
            let length = usize::try_from(*left).unwrap_or(usize::MAX).min(buffer.len());
            *left -= length as u64;
            Ok(DecodeStep::Data(buffer.split_to(length).freeze()))
        }
    }
}

/// Returns whether the body is complete. Consumes the final chunk if it is already buffered and has no trailers.
fn is_whole(framing: &mut Framing, buffer: &mut BytesMut) -> bool {
    const BARE_END: &[u8] = b"\r\n0\r\n\r\n";
    match framing {
        Framing::Length { left } => *left == 0,
        Framing::Chunked(chunked) => {
            if *chunked == ChunkedDecoder::DataEnd && buffer.starts_with(BARE_END) {
                buffer.advance(BARE_END.len());
                *chunked = ChunkedDecoder::Ended;
            }
            *chunked == ChunkedDecoder::Ended
        }
        Framing::UntilClose => false,
    }
}
