//! Writes a request's head and body to a backend, with backpressure.
//!
//! The head and the first chunk go out in one system call if both are ready. Large chunks are never copied. An upload does not own its
//! connection, so it can be retried on another one (RFC 9112, section 9.3.1).

use std::io::{self, IoSlice, Write as _};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes};
use tokio::io::AsyncWrite;

use crate::body::request::RequestBody;
use crate::fault::{Fault, FaultKind};

/// Chunks up to this size in bytes are copied into the write buffer, so that they share a TLS record with the head or size line. Larger
/// chunks are sent with `writev`.
const COPIED_PIECE_BYTES_MAX: usize = 2_048;

/// How the body's end is marked (RFC 9112, section 6).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Framing {
    Length { left: u64 },
    Chunked,
}

/// Why an upload stopped.
#[derive(Debug)]
pub(crate) enum UploadError {
    /// Reading the client's body failed.
    Client(Fault),
    /// Writing to the backend failed.
    Backend(io::Error),
}

/// A request being written.
#[derive(Debug)]
pub(crate) struct Upload {
    /// The write buffer for the request head, chunk size lines and small body chunks. `wire[sent..]` has not been written yet.
    wire: Vec<u8>,
    sent: usize,
    /// A large body chunk, which is written after the `wire` buffer without being copied.
    piece: Bytes,
    framing: Framing,
    /// Whether the CRLF that ends the current chunk still has to be written.
    chunk_open: bool,
    body: RequestBody,
    body_ended: bool,
    complete: bool,
    head_bytes: usize,
    written: u64,
    /// The number of earlier attempts that wrote at least one byte.
    rewound: u32,
    /// The last poll found nothing to send and waited for the client.
    waits_for_client: bool,
    /// The request is a WebSocket handshake, so a 101 response is valid.
    pub(crate) is_upgrade: bool,
}

impl Upload {
    /// Creates an upload, completing `head` with the framing headers and the blank line.
    pub(crate) fn new(mut head: Vec<u8>, body: RequestBody, length_expected: LengthExpected) -> Self {
        let framing = match body.exact_len() {
            Some(0) => {
                if length_expected == LengthExpected::Yes {
                    head.extend_from_slice(b"content-length: 0\r\n");
                }
                Framing::Length { left: 0 }
            }
            Some(length) => {
                // Writing to a Vec cannot fail.
                let _ = write!(head, "content-length: {length}\r\n");
                Framing::Length { left: length }
            }
            None => {
                head.extend_from_slice(b"transfer-encoding: chunked\r\n");
                Framing::Chunked
            }
        };
        head.extend_from_slice(b"\r\n");
        let head_bytes = head.len();
        let mut upload = Self {
            wire: head,
            sent: 0,
            piece: Bytes::new(),
            framing,
            chunk_open: false,
            body_ended: body.is_empty(),
            body,
            complete: false,
            head_bytes,
            written: 0,
            rewound: 0,
            waits_for_client: false,
            is_upgrade: false,
        };
        upload.begin_replayable();
        upload
    }

    /// Returns whether the whole request has been written.
    pub(crate) fn is_complete(&self) -> bool {
        self.complete
    }

    /// Returns whether the client's body has been fully received.
    pub(crate) fn has_complete_body(&self) -> bool {
        self.body_ended
    }

    /// Bytes that reached a connection since the start or the last [`Self::rewind`].
    pub(crate) fn written(&self) -> u64 {
        self.written
    }

    /// Returns the number of attempts that wrote at least one byte.
    pub(crate) fn departures(&self) -> u32 {
        self.rewound + u32::from(self.written > 0)
    }

    /// Returns whether the upload is blocked on data from the client.
    pub(crate) fn waits_for_client(&self) -> bool {
        self.waits_for_client
    }

    /// Returns whether the request can be resent from its first byte.
    pub(crate) fn is_replayable(&self) -> bool {
        self.written == 0 || !self.body.is_stream()
    }

    /// Restarts the request from its first byte, for a retry. Requires [`Self::is_replayable`].
    pub(crate) fn rewind(&mut self) {
        debug_assert!(self.is_replayable(), "callers ask first");
        self.complete = false;
        self.sent = 0;
        if self.written > 0 {
            self.written = 0;
            self.rewound += 1;
            self.wire.truncate(self.head_bytes);
            self.begin_replayable();
        }
    }

    fn begin_replayable(&mut self) {
        let Some(bytes) = self.body.as_replayable() else { return };
        self.body_ended = true;
        if bytes.len() <= COPIED_PIECE_BYTES_MAX {
            self.wire.extend_from_slice(bytes);
        } else {
            self.piece = bytes.clone();
        }
    }

    /// Writes until the request is complete, or until the backend or the client would block.
    pub(crate) fn poll_send<W>(&mut self, cx: &mut Context<'_>, io: &mut W) -> Poll<Result<(), UploadError>>
    where
        W: AsyncWrite + Unpin,
    {
        if self.complete {
            return Poll::Ready(Ok(()));
        }
        loop {
            self.waits_for_client = false;
            let filled = self.poll_fill(cx).map_err(UploadError::Client)?;
            if self.has_bytes() && !self.awaits_end() {
                ready!(self.poll_write_some(cx, io)).map_err(UploadError::Backend)?;
                continue;
            }
            let flushed = Pin::new(&mut *io).poll_flush(cx).map_err(UploadError::Backend)?;
            if filled.is_pending() {
                self.waits_for_client = true;
                return Poll::Pending;
            }
            ready!(flushed);
            self.complete = true;
            return Poll::Ready(Ok(()));
        }
    }

    fn has_bytes(&self) -> bool {
        self.sent < self.wire.len() || !self.piece.is_empty()
    }

    /// Returns whether the declared length has been read, but not the body's end. An HTTP/2 client can still send more, which makes its
    /// request malformed (RFC 9113, section 8.1.1), so the backend must not get the last byte yet.
    fn awaits_end(&self) -> bool {
        self.framing == Framing::Length { left: 0 } && !self.body_ended
    }

    fn has_room(&self) -> bool {
        self.piece.is_empty() && self.wire.len() - self.sent <= COPIED_PIECE_BYTES_MAX
    }

    /// Reads body chunks until the write buffer is full. Returns `Pending` if the client has no data ready.
    fn poll_fill(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Fault>> {
        while self.awaits_end() || (!self.body_ended && self.has_room()) {
            if self.chunk_open {
                self.chunk_open = false;
                self.wire.extend_from_slice(b"\r\n");
            }
            match ready!(self.body.poll_data(cx)) {
                Some(piece) => self.push_piece(piece?)?,
                None => self.push_end()?,
            }
        }
        Poll::Ready(Ok(()))
    }

    fn push_piece(&mut self, piece: Bytes) -> Result<(), Fault> {
        match &mut self.framing {
            Framing::Chunked => {
                // Writing to a Vec cannot fail.
                let _ = write!(self.wire, "{:x}\r\n", piece.len());
                self.chunk_open = true;
            }
            Framing::Length { left } => {
                let Some(rest) = left.checked_sub(piece.len() as u64) else {
                    return Err(Fault::new(FaultKind::BadFraming, "request body is longer than its Content-Length"));
                };
                *left = rest;
            }
        }
        if piece.len() <= COPIED_PIECE_BYTES_MAX {
            self.wire.extend_from_slice(&piece);
        } else {
            self.piece = piece;
        }
        Ok(())
    }

    fn push_end(&mut self) -> Result<(), Fault> {
        self.body_ended = true;
        match self.framing {
            Framing::Chunked => self.wire.extend_from_slice(b"0\r\n\r\n"),
            Framing::Length { left: 0 } => {}
            Framing::Length { left } => {
                let detail = format!("request body ended {left} bytes short of its Content-Length");
                return Err(Fault::new(FaultKind::BadFraming, detail));
            }
        }
        Ok(())
    }

    fn poll_write_some<W>(&mut self, cx: &mut Context<'_>, io: &mut W) -> Poll<io::Result<()>>
    where
        W: AsyncWrite + Unpin,
    {
        let unsent = &self.wire[self.sent..];
        let count = if self.piece.is_empty() {
            ready!(Pin::new(io).poll_write(cx, unsent))?
        } else {
            let parts = [IoSlice::new(unsent), IoSlice::new(&self.piece)];
            ready!(Pin::new(io).poll_write_vectored(cx, &parts))?
        };
        if count == 0 {
            return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
        }
        self.written += count as u64;
        let of_wire = count.min(unsent.len());
        self.sent += of_wire;
        self.piece.advance(count - of_wire);
        if self.piece.is_empty() && count > of_wire {
            // An empty slice would retain the chunk, and its share of the memory budget.
            self.piece = Bytes::new();
        }
        // A partly sent stream is never retried, so the written bytes can be dropped.
        if self.sent == self.wire.len() && self.body.is_stream() {
            self.wire.clear();
            self.sent = 0;
        }
        Poll::Ready(Ok(()))
    }
}

/// Whether an empty body needs `Content-Length: 0`, as it does for methods such as POST (RFC 9110, section 8.6).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LengthExpected {
    Yes,
    No,
}

impl LengthExpected {
    pub(crate) fn of(method: &http::Method) -> Self {
        if matches!(*method, http::Method::POST | http::Method::PUT | http::Method::PATCH) {
            Self::Yes
        } else {
            Self::No
        }
    }
}
