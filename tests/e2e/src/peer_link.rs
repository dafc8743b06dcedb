//! A TCP proxy for a control node's peer port, with a latency that a test can change.

use std::{
    io,
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::{
    net::{TcpListener, TcpStream},
    task::JoinHandle,
};

use crate::{ports::free_address, relay::delay};

/// A running proxy. It stops accepting connections when dropped.
#[derive(Debug)]
pub struct PeerLink {
    pub(crate) address: SocketAddr,
    round_trips: Arc<Mutex<RoundTrips>>,
    accepting: JoinHandle<()>,
}

#[derive(Debug)]
struct RoundTrips {
    /// The round trip of each accepted connection.
    open: Vec<Duration>,
    /// The round trip of later connections.
    new: Duration,
}

impl PeerLink {
    pub(crate) async fn start(to: SocketAddr, round_trip: Duration) -> Self {
        let address = free_address();
        let listener = TcpListener::bind(address).await.expect("the address is free");
        let round_trips = Arc::new(Mutex::new(RoundTrips { open: Vec::new(), new: round_trip }));
        let shared = round_trips.clone();
        let accepting = tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(forward(client, to, shared.clone()));
            }
        });
        Self { address, round_trips, accepting }
    }

    /// Sets the round trip of all connections to the node.
    pub fn set_round_trip(&self, round_trip: Duration) {
        lock(&self.round_trips).new = round_trip;
        self.delay_open_connections(round_trip);
    }

    /// Sets the round trip of the connections that are open now. Until an election, only the leader has Raft connections to a follower.
    pub fn delay_open_connections(&self, round_trip: Duration) {
        lock(&self.round_trips).open.fill(round_trip);
    }
}

impl Drop for PeerLink {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

async fn forward(client: TcpStream, to: SocketAddr, round_trips: Arc<Mutex<RoundTrips>>) -> io::Result<()> {
    let index = {
        let RoundTrips { open, new } = &mut *lock(&round_trips);
        open.push(*new);
        open.len() - 1
    };
    let latency = || lock(&round_trips).open[index] / 2;
    // TCP's handshake is immediate on loopback, but takes a round trip on a real link.
    tokio::time::sleep(latency() * 2).await;
    let server = TcpStream::connect(to).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (from_client, to_client) = client.into_split();
    let (from_server, to_server) = server.into_split();
    tokio::join!(delay(from_client, to_server, latency), delay(from_server, to_client, latency));
    Ok(())
}

fn lock(round_trips: &Mutex<RoundTrips>) -> MutexGuard<'_, RoundTrips> {
    round_trips.lock().unwrap_or_else(PoisonError::into_inner)
}
