//! Reads a function process's stdout and stderr, which share one pipe.
//!
//! Output written before a response is read before the next event is delivered, so each entry is attributed to the right event.

use std::io::{self, ErrorKind, PipeWriter};

use tokio::net::unix::pipe::Receiver;

use super::framing::{Entry, Splitter};

/// Maximum consecutive reads, so that a process that writes endlessly cannot starve other tasks.
const READS_MAX: usize = 64;

/// The handling of a log entry whose end has not arrived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Incomplete {
    Buffer,
    Emit,
}

/// The node's end of the pipe.
#[derive(Debug)]
pub(crate) struct Output {
    pipe: Option<Receiver>,
    splitter: Splitter,
}

impl Output {
    /// Creates the pipe. The returned writer is for the child process.
    pub(crate) fn new() -> io::Result<(Self, PipeWriter)> {
        let (reader, writer) = io::pipe()?;
        Ok((Self { pipe: Some(Receiver::from_owned_fd(reader.into())?), splitter: Splitter::default() }, writer))
    }

    /// Waits until the pipe is readable. Never completes after EOF. Cancel safe.
    pub(crate) async fn readable(&self) {
        match &self.pipe {
            Some(pipe) => drop(pipe.readable().await),
            None => std::future::pending().await,
        }
    }

    /// Reads the available output and calls `emit` for each entry.
    pub(crate) fn read(&mut self, incomplete: Incomplete, mut emit: impl FnMut(Entry<'_>)) {
        let mut buffer = [0; 4096];
        for _ in 0..READS_MAX {
            let Some(pipe) = &self.pipe else { break };
            match pipe.try_read(&mut buffer) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Ok(0) | Err(_) => self.pipe = None,
                Ok(count) => self.splitter.push(&buffer[..count], &mut emit),
            }
        }
        if incomplete == Incomplete::Emit || self.pipe.is_none() {
            self.splitter.flush(&mut emit);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;
    use crate::logs::framing::LINE_BYTES_MAX;

    #[tokio::test]
    async fn lines_come_whole_and_the_last_one_without_its_end() {
        let (mut output, mut process) = Output::new().unwrap();
        let mut lines = Vec::new();
        process.write_all(b"one\ntw").unwrap();
        output.readable().await;
        output.read(Incomplete::Buffer, |line| lines.push(line.text.to_owned()));
        assert_eq!(lines, ["one"]);
        process.write_all(&[b"o\r\n".as_slice(), &[b'x'; LINE_BYTES_MAX + 1], b"\n\nend"].concat()).unwrap();
        drop(process);
        while lines.len() < 6 {
            output.readable().await;
            output.read(Incomplete::Buffer, |line| lines.push(line.text.to_owned()));
        }
        let long = "x".repeat(LINE_BYTES_MAX);
        assert_eq!(lines, ["one", "two", &long, "x", "", "end"]);
    }
}
