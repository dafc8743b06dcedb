//! A simulated TCP connection for a stream of a data node, with an ordered pipe in each direction.
//!
//! A lost message is retransmitted until the partition heals, unless the connection resets at both ends. Killing a process resets its
//! connections promptly. After a power failure, the peer notices only by timing out or by sending to the rebooted host.

use std::time::Duration;

use tokio::{
    sync::mpsc,
    time::{Instant, sleep, sleep_until},
};
use tokio_stream::{Stream, StreamExt as _};
use tokio_util::sync::CancellationToken;
use tonic::Status;

use crate::{
    network::{End, NoAnswer, Party, RETRANSMISSION},
    world::World,
};

/// The number of messages that a pipe buffers.
const UNDER_WAY: usize = 4;
/// The number of messages that can be in transit in one direction.
const WINDOW: usize = 256;
/// The time after which both ends close a connection that drops all packets.
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(10);

/// A shared handle to a connection between a data node and a control node.
#[derive(Clone)]
pub(crate) struct Connection {
    world: World,
    broken: CancellationToken,
    data: End,
    control: End,
}

/// The delivery outcome of one message.
enum Sent {
    Arrived,
    Broken,
}

impl Connection {
    pub(crate) fn new(world: World, data: End, control: End) -> Self {
        let this = Self { world, broken: CancellationToken::new(), data, control };
        tokio::spawn(this.clone().watch(this.control.clone()));
        tokio::spawn(this.clone().watch(this.data.clone()));
        this
    }

    /// Resets the connection when the process at `end` is killed. If its host loses power, the connection times out.
    async fn watch(self, end: End) {
        tokio::select! {
            () = end.life.ended() => {}
            () = self.broken.cancelled() => return,
        }
        if end.life.is_told() {
            // The reset is subject to latency and partitions, like any message.
            let network = self.world.network();
            sleep(network.latency(self.world.dice(), self.data.party, self.control.party)).await;
            network.flowing(self.data.party, self.control.party).await;
            if !self.is_cut() {
                return self.broken.cancel();
            }
        }
        sleep(KEEPALIVE_TIMEOUT).await;
        self.broken.cancel();
    }

    /// Reads the sender's messages at once, and gives each its earliest arrival, so that their latencies overlap.
    fn transmit<T: Send + 'static>(
        &self,
        from: End,
        mut messages: impl Stream<Item = T> + Send + Unpin + 'static,
        see: impl Fn(&T) + Send + Sync + 'static,
    ) -> mpsc::Receiver<(Instant, T)> {
        let (sender, in_transit) = mpsc::channel(WINDOW);
        let this = self.clone();
        tokio::spawn(self.broken.clone().run_until_cancelled_owned(async move {
            while let Some(message) = messages.next().await.filter(|_| !from.life.has_ended()) {
                see(&message);
                let latency = this.world.network().latency(this.world.dice(), this.data.party, this.control.party);
                if sender.send((Instant::now() + latency, message)).await.is_err() {
                    return;
                }
            }
        }));
        in_transit
    }

    fn is_cut(&self) -> bool {
        let network = self.world.network();
        network.is_cut(self.data.party, self.control.party) || network.is_cut(self.control.party, self.data.party)
    }

    /// Forwards the messages in `said` from `from` to `to` until either end is gone. Calls `see` on each message as it is sent.
    pub(crate) fn carry<T: Send + 'static>(
        &self,
        from: End,
        to: End,
        said: impl Stream<Item = T> + Send + Unpin + 'static,
        see: impl Fn(&T) + Send + Sync + 'static,
    ) -> mpsc::Receiver<Result<T, Status>> {
        let (heard, hearing) = mpsc::channel(UNDER_WAY);
        let this = self.clone();
        let mut said = self.transmit(from.clone(), said, see);
        tokio::spawn(async move {
            loop {
                // Cancel safe: unreceived messages stay in the channel.
                let message = tokio::select! {
                    biased;
                    () = this.broken.cancelled() => break,
                    () = from.life.ended() => break,
                    message = said.recv() => message,
                };
                let Some((arrival, message)) = message else { break };
                let sent = tokio::select! {
                    biased;
                    () = this.broken.cancelled() => Sent::Broken,
                    sent = this.send(&from, &to, arrival) => sent,
                };
                if matches!(sent, Sent::Broken) {
                    this.broken.cancel();
                    break;
                }
                // A slow reader applies backpressure, like a full TCP window.
                let taken = tokio::select! {
                    biased;
                    () = this.broken.cancelled() => break,
                    taken = heard.send(Ok(message)) => taken,
                };
                if taken.is_err() {
                    // The reader has closed its half. The connection ends after the reader's own last messages.
                    sleep(KEEPALIVE_TIMEOUT).await;
                    this.broken.cancel();
                    break;
                }
            }
            this.end(&from, &heard).await;
        });
        hearing
    }

    /// Reports a broken connection to the reader. If the sender crashed, first waits for the connection to be reset.
    async fn end<T>(&self, from: &End, heard: &mpsc::Sender<Result<T, Status>>) {
        if from.life.has_ended() {
            // A host without power sends no reset.
            tokio::select! {
                () = self.broken.cancelled() => {}
                () = heard.closed() => return,
            }
        }
        self.broken.cancel();
        // If the channel is full, the reader sees it close instead.
        let _ = heard.try_send(Err(Status::unavailable("the connection broke")));
    }

    async fn send(&self, from: &End, to: &End, arrival: Instant) -> Sent {
        let network = self.world.network();
        sleep_until(arrival).await;
        network.flowing(from.party, to.party).await;
        while network.is_cut(from.party, to.party) {
            if self.world.dice().chance(30) {
                return Sent::Broken;
            }
            sleep(RETRANSMISSION).await;
        }
        // A random loss costs one retransmission.
        if self.world.dice().chance(self.world.circumstances().lost_in_1000) {
            network.record_disturbance(self.data.party);
            sleep(RETRANSMISSION).await;
        }
        if to.life.has_ended() {
            return self.nobody(to).await;
        }
        Sent::Arrived
    }

    /// Retransmits to a crashed peer until its host is up to reset the connection.
    async fn nobody(&self, to: &End) -> Sent {
        while !to.life.is_told() && !self.is_up(to.party) {
            sleep(RETRANSMISSION).await;
        }
        Sent::Broken
    }

    fn is_up(&self, party: Party) -> bool {
        match party {
            Party::Control(node) => self.world.control(node).is_some(),
            Party::Data(number) => self.world.data_node(number).is_some_and(|node| node.is_running()),
            Party::Operator => true,
        }
    }
}

/// Converts a connection failure to a gRPC status.
pub(crate) fn status(no_answer: NoAnswer) -> Status {
    match no_answer {
        NoAnswer::Refused => Status::unavailable("nobody listens there"),
        NoAnswer::Broken => Status::unavailable("the connection broke"),
    }
}
