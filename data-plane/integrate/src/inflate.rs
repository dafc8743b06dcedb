//! A request's body whose content coding is undone as it is read.
//!
//! Promise: however large it becomes, one piece of it is held, and other requests have their turn between two full ones; it
//! ends with an error above its limit, where it is not in its coding, and where something follows its end.
//! Absent: gzip of several members, which no client sends.

use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes};
use flate2::{Decompress, FlushDecompress, Status};

use crate::coding::{Coding, PIECE_BYTES_MAX};
use crate::fault::{Fault, FaultKind};
use crate::request_body::RequestBody;

/// A body in a coding.
#[derive(Debug)]
pub(crate) struct Inflating {
    body: RequestBody,
    undoing: Decompress,
    /// What has come and is still coded.
    input: Bytes,
    /// The first piece, where it was made already.
    ahead: Option<Bytes>,
    /// Bytes that it may still become.
    left: u64,
    next: Next,
}

/// What comes before the next piece.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Next {
    /// More of the body, where nothing is left of what has come.
    Input,
    /// The other requests of this core: the last piece was full, and there may be more of it.
    Others,
    /// Nothing: they had their turn.
    Output,
    /// The end: the coding's own has come.
    End,
}

impl Inflating {
    /// `input` is what of the coded `body` is there already.
    pub(crate) fn new(body: RequestBody, input: Bytes, coding: Coding, bytes_max: u64) -> Self {
        Self { body, undoing: coding.undone(), input, ahead: None, left: bytes_max, next: Next::Input }
    }

    /// The whole of what it becomes, where the coded body is there and that is one piece.
    ///
    /// # Errors
    /// As [`Self::poll_data`], where the first piece shows it.
    pub(crate) fn at_once(&mut self) -> Result<Option<Bytes>, Fault> {
        if self.input.is_empty() {
            return Ok(None);
        }
        let first = Bytes::from(self.undo()?);
        if self.next == Next::End && self.input.is_empty() {
            return Ok(Some(first));
        }
        self.ahead = (!first.is_empty()).then_some(first);
        Ok(None)
    }

    /// The next piece of what it becomes.
    pub(crate) fn poll_data(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, Fault>>> {
        if let Some(first) = self.ahead.take() {
            return Poll::Ready(Some(Ok(first)));
        }
        loop {
            match self.next {
                Next::Others => {
                    self.next = Next::Output;
                    cx.waker().wake_by_ref();
                    return Poll::Pending;
                }
                Next::Input | Next::End if self.input.is_empty() => match ready!(self.body.poll_data(cx)) {
                    Some(input) => self.input = input?,
                    None if self.next == Next::End => return Poll::Ready(None),
                    None => return Poll::Ready(Some(Err(not_coded("the data is truncated")))),
                },
                Next::End => return Poll::Ready(Some(Err(not_coded("there is trailing data")))),
                Next::Input | Next::Output => {
                    let piece = self.undo()?;
                    if !piece.is_empty() {
                        return Poll::Ready(Some(Ok(piece.into())));
                    }
                }
            }
        }
    }

    fn undo(&mut self) -> Result<Vec<u8>, Fault> {
        let mut piece = Vec::with_capacity(PIECE_BYTES_MAX);
        let before = self.undoing.total_in();
        let status = self.undoing.decompress_vec(&self.input, &mut piece, FlushDecompress::None);
        let status = status.map_err(|_| not_coded("the data is invalid"))?;
        // Never more than the input's length.
        self.input.advance((self.undoing.total_in() - before) as usize);
        self.next = match status {
            Status::StreamEnd => Next::End,
            Status::Ok | Status::BufError if piece.len() == piece.capacity() => Next::Others,
            Status::Ok | Status::BufError => Next::Input,
        };
        let too_large = || Fault::new(FaultKind::BodyTooLarge, "the decompressed request body exceeds the size limit");
        self.left = self.left.checked_sub(piece.len() as u64).ok_or_else(too_large)?;
        Ok(piece)
    }
}

fn not_coded(why: &str) -> Fault {
    Fault::new(FaultKind::UnsupportedMediaType, format!("request body does not match its Content-Encoding: {why}"))
}
