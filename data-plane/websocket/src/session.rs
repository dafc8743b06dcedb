//! Serves one connection from its handshake to `$disconnect`.
//!
//! Messages run concurrently and start in the order of their arrival. The session stops reading while too many are in
//! flight or their responses pile up, so TCP slows the client down. A message that was read always runs to completion,
//! and `$disconnect` runs once, after the last of them.

use std::{
    future::poll_fn,
    pin::{Pin, pin},
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use futures_util::{SinkExt as _, StreamExt as _, future::LocalBoxFuture, stream::FuturesUnordered};
use sluice_compile::WebSocketLimits;
use sluice_pipeline::{ClientIo, ConnectionRoutes, Upgraded, WebSocketMessage};
use tokio::{
    io::AsyncWriteExt as _,
    time::{Instant, Sleep, sleep_until, timeout},
};
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{
        Error, Message,
        protocol::{
            CloseFrame, Role, WebSocketConfig,
            frame::{
                Frame,
                coding::{Data, OpCode},
            },
        },
    },
};

use crate::{closure::Closure, registry::Registration};

/// The size of a connection's read buffer. It is small because idle connections also hold one.
const READ_BUFFER_BYTES: usize = 1024;
/// The maximum number of messages from one connection that are processed concurrently.
const IN_FLIGHT_MAX: usize = 16;
/// The number of messages that a connection reads before it yields to other tasks.
const MESSAGES_PER_TURN: usize = 32;
/// How long the closing handshake waits for a client without any progress. The socket shutdown that follows has the same timeout.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The limit of a closing handshake that makes progress, such as routing the messages that precede the client's close frame.
const CLOSE_DURATION_MAX: Duration = Duration::from_secs(60);

struct Session<'r> {
    socket: WebSocketStream<Box<dyn ClientIo>>,
    registration: Registration,
    limits: WebSocketLimits,
    routes: &'r dyn ConnectionRoutes,
    in_flight: FuturesUnordered<LocalBoxFuture<'r, Option<WebSocketMessage>>>,
    /// The rest of a message that needs several frames.
    unsent: Option<Bytes>,
    /// The number of queued route responses. It keeps them from being counted as `@connections` posts in the metrics.
    queued_responses: u32,
    /// Whether a pong has yet to be flushed. Reading pauses meanwhile, so that a ping flood cannot grow the write buffer.
    owes_pong: bool,
    last_traffic: Instant,
}

/// Runs a connection to its end.
pub(crate) async fn serve(
    Upgraded { io, mut draining }: Upgraded,
    registration: Registration,
    limits: WebSocketLimits,
    routes: Box<dyn ConnectionRoutes>,
) {
    let config = WebSocketConfig::default()
        .read_buffer_size(READ_BUFFER_BYTES)
        .write_buffer_size(0)
        .max_message_size(Some(limits.message_bytes))
        .max_frame_size(Some(limits.frame_bytes));
    // Boxed, so that the task of an idle connection stays small.
    let socket = Box::pin(WebSocketStream::from_raw_socket(io, Role::Server, Some(config))).await;
    let last_traffic = Instant::now();
    let in_flight = FuturesUnordered::new();
    let mut session = Box::new(Session {
        socket,
        registration,
        limits,
        routes: &*routes,
        in_flight,
        unsent: None,
        queued_responses: 0,
        owes_pong: false,
        last_traffic,
    });
    let expires = last_traffic + limits.connection_duration;
    let mut timer = pin!(sleep_until(expires.min(last_traffic + limits.idle_timeout)));
    let closure = poll_fn(|cx| {
        if draining.as_mut().poll(cx).is_ready() {
            return Poll::Ready(Closure::Drain);
        }
        match session.poll_open(cx) {
            Poll::Pending => session.poll_timeouts(cx, timer.as_mut(), expires),
            closed => closed,
        }
    })
    .await;
    Box::pin(session.close(closure)).await;
}

impl Session<'_> {
    /// Exchanges messages until the connection has to close.
    fn poll_open(&mut self, cx: &mut Context<'_>) -> Poll<Closure> {
        for _ in 0..MESSAGES_PER_TURN {
            if let Some(closure) = self.registration.poll_closure(cx.waker()) {
                return Poll::Ready(closure);
            }
            self.poll_routes(cx);
            if let Poll::Ready(Err(_)) = self.poll_send(cx) {
                return Poll::Ready(Closure::Lost);
            }
            if self.is_saturated() || self.owes_pong || self.registration.is_overfull() {
                return Poll::Pending;
            }
            let received = match ready!(self.socket.poll_next_unpin(cx)) {
                Some(Ok(message)) => self.receive(message),
                Some(Err(error)) => Err(Closure::from_read_error(&error)),
                None => Err(Closure::Lost),
            };
            if let Err(closure) = received {
                return Poll::Ready(closure);
            }
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }

    /// Polls the idle timeout and the connection's maximum duration. The timer is reset only when it fires, to avoid a reset per message.
    fn poll_timeouts(&self, cx: &mut Context<'_>, mut timer: Pin<&mut Sleep>, expires: Instant) -> Poll<Closure> {
        loop {
            ready!(timer.as_mut().poll(cx));
            let fired = timer.deadline();
            let idle_at = self.last_traffic + self.limits.idle_timeout;
            if fired >= expires {
                return Poll::Ready(Closure::DurationLimit);
            }
            if fired >= idle_at {
                return Poll::Ready(Closure::IdleTimeout);
            }
            timer.as_mut().reset(expires.min(idle_at));
        }
    }

    /// Handles a message from the client, dispatching data messages to their route. Returns an error if the connection must close.
    fn receive(&mut self, message: Message) -> Result<(), Closure> {
        self.last_traffic = Instant::now();
        self.registration.touch();
        let message = match message {
            Message::Text(text) => WebSocketMessage { data: text.into(), is_binary: false },
            Message::Binary(data) if self.limits.binary_messages => WebSocketMessage { data, is_binary: true },
            Message::Binary(_) => return Err(Closure::Binary),
            Message::Close(frame) => {
                return Err(Closure::Client(frame.map(|frame| (frame.code.into(), frame.reason.as_str().to_owned()))));
            }
            Message::Ping(_) => {
                self.owes_pong = true;
                return Ok(());
            }
            Message::Pong(_) | Message::Frame(_) => return Ok(()),
        };
        self.registration.registry.meters.received.increment(1);
        self.in_flight.push(self.routes.message(message));
        Ok(())
    }

    /// Polls the running route handlers, and queues their responses for the client.
    fn poll_routes(&mut self, cx: &mut Context<'_>) {
        while let Poll::Ready(Some(response)) = self.in_flight.poll_next_unpin(cx) {
            if let Some(response) = response {
                self.registration.respond(&response);
                self.queued_responses += 1;
            }
        }
    }

    /// Writes everything that is queued.
    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        loop {
            ready!(self.socket.poll_flush_unpin(cx))?;
            self.owes_pong = false;
            let Some(frame) = self.next_frame() else { return Poll::Ready(Ok(())) };
            self.socket.start_send_unpin(Message::Frame(frame))?;
            self.last_traffic = Instant::now();
        }
    }

    fn next_frame(&mut self) -> Option<Frame> {
        let (mut data, kind) = match self.unsent.take() {
            Some(rest) => (rest, Data::Continue),
            None => {
                let WebSocketMessage { data, is_binary } = self.registration.pop()?;
                self.registration.registry.meters.sent.increment(1);
                match self.queued_responses.checked_sub(1) {
                    Some(remaining) => self.queued_responses = remaining,
                    None => self.routes.count_posted_message(),
                }
                let kind = if is_binary || std::str::from_utf8(&data).is_err() { Data::Binary } else { Data::Text };
                (data, kind)
            }
        };
        if data.len() > self.limits.frame_bytes {
            self.unsent = Some(data.split_off(self.limits.frame_bytes));
        }
        Some(Frame::message(data, OpCode::Data(kind), self.unsent.is_none()))
    }

    /// Performs the closing handshake, finishes the routes in flight and runs `$disconnect`.
    async fn close(&mut self, mut closure: Closure) {
        self.registration.registry.meters.closed[closure.label_index()].increment(1);
        if !closure.grace().is_zero() {
            let _ = timeout(closure.grace(), poll_fn(|cx| self.poll_responses(cx))).await;
        }
        self.registration.seal(&closure);
        self.last_traffic = Instant::now();
        // The connection closes whether or not the client cooperates.
        let deadline = self.last_traffic + CLOSE_DURATION_MAX;
        let is_sent = closure != Closure::Lost && self.send_close(&closure, deadline).await.is_some();
        // `$disconnect` must not report an orderly close if messages were dropped.
        if !is_sent && (closure.is_routine() || closure == Closure::Deleted) {
            closure = Closure::Lost;
        }
        if !matches!(closure, Closure::Client(_)) {
            self.read_remaining(&closure, deadline).await;
        }
        let Self { socket, in_flight, routes, .. } = self;
        let disconnect = async {
            while in_flight.next().await.is_some() {}
            let (code, reason) = closure.status();
            routes.disconnect(code, reason).await;
        };
        let _ = tokio::join!(timeout(CLOSE_TIMEOUT, socket.get_mut().shutdown()), disconnect);
    }

    /// Sends route responses to the client until all route handlers have finished or the connection closes.
    fn poll_responses(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let is_closed = self.registration.poll_closure(cx.waker()).is_some();
        self.poll_routes(cx);
        let has_failed = matches!(self.poll_send(cx), Poll::Ready(Err(_)));
        if is_closed || has_failed || self.in_flight.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Sends the queued messages and the close frame. Returns `None` if the client did not take them all.
    async fn send_close(&mut self, closure: &Closure, deadline: Instant) -> Option<()> {
        // tungstenite has prepared the reply to a client's close frame.
        if !matches!(closure, Closure::Client(_)) {
            self.while_routing(deadline, Self::poll_send).await?.ok()?;
            let (code, reason) = closure.status();
            let frame = CloseFrame { code: code.into(), reason: reason.into() };
            self.socket.start_send_unpin(Message::Close(Some(frame))).ok()?;
        }
        self.while_routing(deadline, |session, cx| session.socket.poll_flush_unpin(cx)).await?.ok()
    }

    /// Reads up to the client's close frame. The client sent these messages before it could know of the close.
    async fn read_remaining(&mut self, closure: &Closure, deadline: Instant) {
        let is_lost = *closure == Closure::Lost;
        let poll_read = |session: &mut Self, cx: &mut Context<'_>| {
            if session.is_saturated() {
                return Poll::Pending;
            }
            match session.socket.poll_next_unpin(cx) {
                // A broken connection delivers only what has already arrived.
                Poll::Pending if is_lost => Poll::Ready(None),
                read => read,
            }
        };
        // After a read error the stream has ended, so this does not wait for a client that broke the protocol.
        while let Some(Some(Ok(message))) = self.while_routing(deadline, poll_read).await {
            self.last_traffic = Instant::now();
            let is_routed = is_lost || closure.is_routine();
            if message.is_close() || (is_routed && self.receive(message).is_err()) || Instant::now() >= deadline {
                break;
            }
        }
    }

    fn is_saturated(&self) -> bool {
        self.in_flight.len() >= IN_FLIGHT_MAX
    }

    /// Waits for `poll` during the closing handshake. Meanwhile, drives the running route handlers and discards their responses.
    ///
    /// Returns `None` at `deadline`, or once the client has made no progress for [`CLOSE_TIMEOUT`].
    async fn while_routing<T>(
        &mut self,
        deadline: Instant,
        mut poll: impl FnMut(&mut Self, &mut Context<'_>) -> Poll<T>,
    ) -> Option<T> {
        let mut timer = pin!(sleep_until(deadline));
        poll_fn(|cx| {
            // The time in which a slow backend prevents reading does not count against the client.
            if self.is_saturated() {
                self.last_traffic = Instant::now();
            }
            while let Poll::Ready(Some(_)) = self.in_flight.poll_next_unpin(cx) {}
            if let Poll::Ready(value) = poll(self, cx) {
                return Poll::Ready(Some(value));
            }
            timer.as_mut().reset(deadline.min(self.last_traffic + CLOSE_TIMEOUT));
            timer.as_mut().poll(cx).map(|()| None)
        })
        .await
    }
}
