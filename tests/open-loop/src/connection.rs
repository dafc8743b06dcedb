//! A keep-alive connection with at most one request in flight.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpStream};

use anyhow::{Context as _, Result, bail, ensure};

const HEADERS_MAX: usize = 32;

pub(crate) struct Connection {
    pub(crate) stream: mio::net::TcpStream,
    /// The index of the request in flight.
    request: Option<usize>,
    body_bytes: usize,
    /// The part of the response that has arrived.
    received: Vec<u8>,
}

impl Connection {
    pub(crate) fn open(port: u16, body_bytes: usize) -> Result<Self> {
        let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
        stream.set_nodelay(true)?;
        stream.set_nonblocking(true)?;
        Ok(Self { stream: mio::net::TcpStream::from_std(stream), request: None, body_bytes, received: Vec::new() })
    }

    pub(crate) fn send(&mut self, index: usize, request: &[u8]) -> Result<()> {
        self.request = Some(index);
        Ok(self.stream.write_all(request)?)
    }

    /// Reads what has arrived. Returns the index of the request once its response is complete.
    pub(crate) fn receive(&mut self, buffer: &mut [u8]) -> Result<Option<usize>> {
        loop {
            let count = match self.stream.read(buffer) {
                Ok(0) => bail!("the server closed a connection"),
                Ok(count) => count,
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(None),
                Err(error) => return Err(error.into()),
            };
            self.received.extend_from_slice(&buffer[..count]);
            if self.is_complete()? {
                self.received.clear();
                return self.request.take().context("the server sent a response without a request").map(Some);
            }
        }
    }

    /// Fails on any response other than the expected one.
    fn is_complete(&self) -> Result<bool> {
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut response = httparse::Response::new(&mut headers);
        let httparse::Status::Complete(head_bytes) = response.parse(&self.received)? else { return Ok(false) };
        let header = response.headers.iter().find(|header| header.name.eq_ignore_ascii_case("content-length"));
        let length = header.and_then(|header| str::from_utf8(header.value).ok()?.parse().ok());
        ensure!(
            response.code == Some(200) && length == Some(self.body_bytes),
            "expected status 200 and a Content-Length of {}, found {:?}",
            self.body_bytes,
            String::from_utf8_lossy(&self.received[..head_bytes])
        );
        Ok(self.received.len() >= head_bytes + self.body_bytes)
    }
}
