//! An HTTP/1.1 connection to a backend, without pipelining.
//!
//! A response is detected even while the request is still being sent (RFC 9112, section 9.5). Interim (1xx) responses are skipped, because
//! hyper's server cannot forward them. Dropping the future of an exchange closes the connection.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};
use tokio::task::coop::unconstrained;
use tokio::time::{Instant, Sleep, sleep_until};

use crate::counters::{Counters, add, less};
use crate::discovery::resolve::ResolvedAddress;
use crate::fault::{Fault, FaultKind};
use crate::http1::upload::{Upload, UploadError};
use crate::member::{InFlightRequest, Member};
use crate::response::{Head, HeadReader, RequestKind};
use crate::tls::explain_alert;
use crate::transport::connection_share::ConnectionPermit;
use crate::transport::io::Io;

/// The size of one read. A response up to this size can be relayed with one read and one write.
const READ_BYTES: usize = 128 * 1024;
/// The largest read that is copied out of the shared read buffer. Copying prevents a small response to a slow client from pinning the whole
/// buffer.
const COPIED_READ_BYTES_MAX: usize = 32 * 1024;
/// Maximum number of interim (1xx) responses before the final response.
const INTERIM_MAX: u32 = 16;
/// The safety margin subtracted from a backend's `Keep-Alive` timeout. It is capped at half of that timeout.
const KEEP_ALIVE_MARGIN: Duration = Duration::from_secs(1);

thread_local! {
    /// The read buffer that all backend connections of a core share. It stays in the CPU cache, and waiting connections need no buffer of
    /// their own.
    static READ_BUFFER: RefCell<BytesMut> = RefCell::default();
}

/// A backend connection, which handles one request at a time.
#[derive(Debug)]
pub(crate) struct Conn {
    pub(crate) io: Io,
    /// Bytes read but not yet parsed. Empty between requests.
    pub(crate) buffer: BytesMut,
    heads: HeadReader,
    /// Whether the connection has served an earlier request.
    pub(crate) reused: bool,
    /// The time after which the connection must not be reused.
    pub(crate) expires: Option<Instant>,
    /// The remote address with its DNS cache entry, or `None` if it was not resolved from the backend's host name.
    peer: Option<ResolvedAddress>,
    /// The health of the remote address, if the backend's host name has other addresses.
    pub(crate) member: Option<Rc<Member>>,
    /// The response timeout timer. It is reused across requests, because resetting a timer is much cheaper than creating one.
    timer: Option<Pin<Box<Sleep>>>,
    _open: OpenConnectionGuard,
}

/// A failure that occurred before a complete response head arrived.
#[derive(Debug)]
pub(crate) struct ExchangeError {
    pub(crate) fault: Fault,
    /// The number of response bytes received before the failure.
    pub(crate) received: u64,
}

impl Conn {
    pub(crate) fn new(
        io: Io,
        peer: Option<ResolvedAddress>,
        member: Option<Rc<Member>>,
        open: OpenConnectionGuard,
    ) -> Self {
        Self {
            io,
            buffer: BytesMut::new(),
            heads: HeadReader::default(),
            reused: false,
            expires: None,
            peer,
            member,
            timer: None,
            _open: open,
        }
    }

    /// Takes the DNS entry that the connection was opened for.
    pub(crate) fn take_address(&mut self) -> Option<ResolvedAddress> {
        self.peer.take()
    }

    /// Returns a guard that records a request's result in the health of the remote address, if that is tracked.
    pub(crate) fn track_request(&self) -> Option<InFlightRequest> {
        self.member.clone().map(|member| InFlightRequest::new(member, Instant::now()))
    }

    /// Whether an idle connection can carry another request.
    pub(crate) fn is_reusable(&mut self, now: Instant) -> bool {
        self.expires.is_none_or(|expires| now <= expires)
            && self.peer.as_ref().is_none_or(ResolvedAddress::is_current)
            && self.member.as_ref().is_none_or(|member| !member.is_ejected())
            && self.io.is_quiet()
    }

    /// Sends the request and returns the response head, which may arrive before the upload is complete. Returns `None` if `deadline` passes
    /// first.
    pub(crate) fn exchange(
        &mut self,
        upload: &mut Upload,
        kind: RequestKind,
        head_bytes_max: usize,
        deadline: Instant,
    ) -> impl Future<Output = Option<Result<Head, ExchangeError>>> {
        let mut attempt = Attempt { upload, refused: None, interim: 0, received: 0 };
        poll_fn(move |cx| match self.poll_exchange(cx, &mut attempt, kind, head_bytes_max) {
            Poll::Ready(head) => {
                Poll::Ready(Some(head.map_err(|fault| ExchangeError { fault, received: attempt.received })))
            }
            Poll::Pending => self.poll_deadline(cx, deadline).map(|()| None),
        })
    }

    fn poll_deadline(&mut self, cx: &mut Context<'_>, deadline: Instant) -> Poll<()> {
        let timer = self.timer.get_or_insert_with(|| Box::pin(sleep_until(deadline)));
        if timer.deadline() != deadline {
            timer.as_mut().reset(deadline);
        }
        // An upload that uses the task's whole budget in every poll must still time out.
        pin!(unconstrained(timer.as_mut())).poll(cx)
    }

    fn poll_exchange(
        &mut self,
        cx: &mut Context<'_>,
        attempt: &mut Attempt<'_>,
        kind: RequestKind,
        head_bytes_max: usize,
    ) -> Poll<Result<Head, Fault>> {
        if attempt.refused.is_none() {
            match attempt.upload.poll_send(cx, &mut self.io) {
                Poll::Ready(Err(UploadError::Client(fault))) => return Poll::Ready(Err(fault)),
                // The backend may have responded before it closed, so read before reporting the error.
                Poll::Ready(Err(UploadError::Backend(error))) => attempt.refused = Some(error),
                Poll::Ready(Ok(())) | Poll::Pending => {}
            }
        }
        loop {
            let count = match self.poll_fill(cx) {
                Poll::Pending => return Poll::Pending,
                Poll::Ready(Ok(0)) => return Poll::Ready(Err(attempt.ended(None))),
                Poll::Ready(Err(error)) => return Poll::Ready(Err(attempt.ended(Some(error)))),
                Poll::Ready(Ok(count)) => count,
            };
            attempt.received += count as u64;
            if let Some(head) = self.next_final_head(&mut attempt.interim, kind, head_bytes_max)? {
                // Measured from the head: the backend's idle timer can start long before a slow client has read the body.
                self.expires = head
                    .keep_alive_timeout
                    .map(|timeout| Instant::now() + timeout - KEEP_ALIVE_MARGIN.min(timeout / 2));
                return Poll::Ready(Ok(head));
            }
        }
    }

    fn next_final_head(
        &mut self,
        interim: &mut u32,
        kind: RequestKind,
        bytes_max: usize,
    ) -> Result<Option<Head>, Fault> {
        while !self.buffer.is_empty() {
            match self.heads.read(&mut self.buffer, kind, bytes_max)? {
                None => break,
                Some(Some(head)) => return Ok(Some(head)),
                Some(None) => {
                    *interim += 1;
                    if *interim > INTERIM_MAX {
                        return Err(Fault::new(FaultKind::BadResponse, "too many interim responses"));
                    }
                }
            }
        }
        Ok(None)
    }

    /// Reads once, and appends the bytes to `buffer`.
    pub(crate) fn poll_fill(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        READ_BUFFER.with_borrow_mut(|shared| {
            // This reuses the allocation unless a previous read is still on its way to a client.
            shared.reserve(READ_BYTES);
            let count = ready!(pin!(self.io.read_buf(shared)).poll(cx))?;
            if count > COPIED_READ_BYTES_MAX && self.buffer.is_empty() {
                self.buffer = shared.split();
            } else {
                self.buffer.extend_from_slice(shared);
                shared.clear();
            }
            Poll::Ready(Ok(count))
        })
    }

    /// Releases the allocation of `buffer` if it is empty.
    pub(crate) fn release_buffer(&mut self) {
        if self.buffer.is_empty() {
            self.buffer = BytesMut::new();
        }
    }
}

/// Reads raw bytes for protocols other than HTTP/1.1, starting with any that are already buffered.
impl AsyncRead for Conn {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.buffer.is_empty() {
            this.buffer = BytesMut::new();
            return Pin::new(&mut this.io).poll_read(cx, buf);
        }
        let count = this.buffer.len().min(buf.remaining());
        buf.put_slice(&this.buffer.split_to(count));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Conn {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().io).poll_write(cx, buf)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().io).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().io).poll_shutdown(cx)
    }
}

struct Attempt<'a> {
    upload: &'a mut Upload,
    /// The write error, if the backend stopped accepting the request.
    refused: Option<io::Error>,
    interim: u32,
    received: u64,
}

impl Attempt<'_> {
    fn ended(&self, error: Option<io::Error>) -> Fault {
        match error.as_ref().or(self.refused.as_ref()) {
            Some(error) => {
                Fault::new(FaultKind::Reset, explain_alert(format!("connection failed before the response: {error}")))
            }
            None => Fault::new(FaultKind::Reset, "connection closed before the response"),
        }
    }
}

/// Counts a connection in the `open` gauge until dropped.
#[derive(Debug)]
pub(crate) struct OpenConnectionGuard {
    counters: Rc<Counters>,
    _permit: ConnectionPermit,
}

impl OpenConnectionGuard {
    pub(crate) fn new(counters: &Rc<Counters>, permit: ConnectionPermit) -> Self {
        add(&counters.open, 1);
        Self { counters: Rc::clone(counters), _permit: permit }
    }
}

impl Drop for OpenConnectionGuard {
    fn drop(&mut self) {
        less(&self.counters.open, 1);
    }
}
