//! Reads a function process's stdout and stderr, which share one pipe, and splits them into lines.
//!
//! Output written before a response is read before the next event is delivered, so each line is attributed to the right event. Lines longer
//! than [`LINE_BYTES_MAX`] are split.

use std::io::{self, ErrorKind, PipeWriter};

use tokio::net::unix::pipe::Receiver;

/// Maximum bytes per line.
const LINE_BYTES_MAX: usize = 16 * 1024;
/// Maximum consecutive reads, so that a process that writes endlessly cannot starve other tasks.
const READS_MAX: usize = 64;

/// The node's end of the pipe.
#[derive(Debug)]
pub(crate) struct Output {
    pipe: Option<Receiver>,
    /// An incomplete line, buffered until its newline arrives.
    rest: Vec<u8>,
}

impl Output {
    /// Creates the pipe. The returned writer is for the child process.
    pub(crate) fn new() -> io::Result<(Self, PipeWriter)> {
        let (reader, writer) = io::pipe()?;
        Ok((Self { pipe: Some(Receiver::from_owned_fd(reader.into())?), rest: Vec::new() }, writer))
    }

    /// Waits until the pipe is readable. Never completes after EOF. Cancel safe.
    pub(crate) async fn readable(&self) {
        match &self.pipe {
            Some(pipe) => drop(pipe.readable().await),
            None => std::future::pending().await,
        }
    }

    /// Reads the available output and calls `line` for each complete line.
    pub(crate) fn read(&mut self, mut line: impl FnMut(&str)) {
        let mut buffer = [0; 4096];
        for _ in 0..READS_MAX {
            let Some(pipe) = &self.pipe else { break };
            match pipe.try_read(&mut buffer) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Ok(0) | Err(_) => {
                    self.pipe = None;
                    // The last line may lack a newline.
                    self.rest.extend(if self.rest.is_empty() { None } else { Some(b'\n') });
                }
                Ok(count) => self.rest.extend_from_slice(&buffer[..count]),
            }
            self.take_lines(&mut line);
        }
    }

    fn take_lines(&mut self, line: &mut impl FnMut(&str)) {
        let mut begin = 0;
        while let Some(rest) = self.rest.get(begin..).filter(|rest| !rest.is_empty()) {
            let end = rest.iter().take(LINE_BYTES_MAX).position(|byte| *byte == b'\n');
            let (length, next) = match end {
                Some(end) => (end, end + 1),
                None if rest.len() >= LINE_BYTES_MAX => (LINE_BYTES_MAX, LINE_BYTES_MAX),
                None => break,
            };
            line(String::from_utf8_lossy(&rest[..length]).trim_end_matches('\r'));
            begin += next;
        }
        self.rest.drain(..begin);
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[tokio::test]
    async fn lines_come_whole_and_the_last_one_without_its_end() {
        let (mut output, mut process) = Output::new().unwrap();
        let mut lines = Vec::new();
        process.write_all(b"one\ntw").unwrap();
        output.readable().await;
        output.read(|line| lines.push(line.to_owned()));
        assert_eq!(lines, ["one"]);
        process.write_all(&[b"o\r\n".as_slice(), &[b'x'; LINE_BYTES_MAX + 1], b"\n\nend"].concat()).unwrap();
        drop(process);
        while lines.len() < 6 {
            output.readable().await;
            output.read(|line| lines.push(line.to_owned()));
        }
        let long = "x".repeat(LINE_BYTES_MAX);
        assert_eq!(lines, ["one", "two", &long, "x", "", "end"]);
    }
}
