//! Sends each request when it is due, on the connection that has been idle longest.

use std::collections::VecDeque;
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use mio::{Events, Interest, Poll, Token, unix::SourceFd};
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};

use crate::connection::Connection;

/// How long the last response may take.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);
/// The token of a connection is its index.
const TIMER: Token = Token(usize::MAX);

/// Durations from the time at which a request was due.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Timing {
    /// Until the last byte of the response.
    pub(crate) latency: Duration,
    /// Until the generator noticed that the request was due. This part of the latency is not the server's.
    pub(crate) generator_delay: Duration,
}

pub(crate) struct Generator<'a> {
    poll: Poll,
    /// epoll rounds a timeout up to a millisecond, which would send requests in bursts.
    timer: TimerFd,
    request: &'a [u8],
    connections: Vec<Connection>,
}

impl<'a> Generator<'a> {
    pub(crate) fn connect(port: u16, request: &'a [u8], body_bytes: usize, count: usize) -> Result<Self> {
        let poll = Poll::new()?;
        let timer = TimerFd::new(ClockId::CLOCK_MONOTONIC, TimerFlags::empty())?;
        poll.registry().register(&mut SourceFd(&timer.as_fd().as_raw_fd()), TIMER, Interest::READABLE)?;
        let mut connections = Vec::new();
        for index in 0..count {
            let mut connection = Connection::open(port, body_bytes)?;
            poll.registry().register(&mut connection.stream, Token(index), Interest::READABLE)?;
            connections.push(connection);
        }
        Ok(Self { poll, timer, request, connections })
    }

    /// Sends `count` requests, and waits for their responses.
    pub(crate) fn run(&mut self, interval: Duration, count: usize) -> Result<Vec<Timing>> {
        let due = |index: usize| interval.mul_f64(index as f64);
        let mut timings: Vec<Timing> = Vec::with_capacity(count);
        let mut idle: VecDeque<usize> = (0..self.connections.len()).collect();
        let mut events = Events::with_capacity(idle.len() + 1);
        let mut buffer = vec![0; 64 * 1024];
        let mut sent = 0;
        let mut completed = 0;
        let start = Instant::now();
        self.timer.set(Expiration::Interval(interval.into()), TimerSetTimeFlags::empty())?;
        while completed < count {
            let now = start.elapsed();
            ensure!(now < due(count) + DRAIN_TIMEOUT, "{} of {count} requests had no response", count - completed);
            while timings.len() < count && due(timings.len()) <= now {
                timings.push(Timing { latency: Duration::ZERO, generator_delay: now - due(timings.len()) });
            }
            while sent < timings.len()
                && let Some(connection) = idle.pop_front()
            {
                self.connections[connection].send(sent, self.request)?;
                sent += 1;
            }
            self.poll.poll(&mut events, None)?;
            for event in &events {
                let Token(connection) = event.token();
                if event.token() == TIMER {
                    // The timer reports no further expiration until it is read.
                    self.timer.wait()?;
                } else if let Some(index) = self.connections[connection].receive(&mut buffer)? {
                    timings[index].latency = start.elapsed() - due(index);
                    completed += 1;
                    idle.push_back(connection);
                }
            }
        }
        Ok(timings)
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::net::{Ipv4Addr, TcpListener};
    use std::thread;

    use super::*;

    const REQUEST: &[u8] = b"GET / HTTP/1.1\r\n\r\n";

    /// Runs ten requests, a millisecond apart, against a server that stalls before its first response.
    fn run(response: &'static [u8], stall: Duration) -> Result<Vec<Timing>> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let mut generator = Generator::connect(listener.local_addr()?.port(), REQUEST, 2, 1)?;
        let (mut stream, _) = listener.accept()?;
        thread::spawn(move || {
            let mut stall = Some(stall);
            while stream.read_exact(&mut [0; REQUEST.len()]).is_ok() {
                thread::sleep(stall.take().unwrap_or_default());
                stream.write_all(response).unwrap();
            }
        });
        generator.run(Duration::from_millis(1), 10)
    }

    #[test]
    fn a_stall_is_charged_to_every_request_that_it_delays() {
        let timings = run(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok", Duration::from_millis(100)).unwrap();
        assert_eq!(timings.len(), 10);
        assert!(timings.iter().all(|timing| timing.latency > Duration::from_millis(90)), "{timings:?}");
    }

    #[test]
    fn an_error_response_fails_the_run() {
        let error = run(b"HTTP/1.1 502 Bad Gateway\r\nContent-Length: 2\r\n\r\nno", Duration::ZERO).unwrap_err();
        assert!(error.to_string().contains("502 Bad Gateway"), "{error}");
    }
}
