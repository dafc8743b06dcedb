//! A TCP proxy for a control node's peer port, with a latency that a test can change.

use std::{
    io,
    net::SocketAddr,
    process::Command,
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
    /// The client's address and the round trip of each accepted connection.
    open: Vec<(SocketAddr, Duration)>,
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

    /// Sets the round trip of the connections that are open now.
    pub fn delay_open_connections(&self, round_trip: Duration) {
        self.delay_where(|_| true, round_trip);
    }

    /// Sets the round trip of the connections that the process `pid` has open now.
    ///
    /// # Panics
    /// When `ss` does not start.
    pub fn delay_connections_from(&self, pid: u32, round_trip: Duration) {
        let listing = Command::new("ss").args(["-Htnp", "dst", &self.address.to_string()]).output().expect("ss starts");
        let listing = String::from_utf8_lossy(&listing.stdout);
        let owner = format!("pid={pid},");
        let sockets = listing.lines().filter(|line| line.contains(&owner));
        let addresses: Vec<SocketAddr> = sockets.flat_map(str::split_whitespace).flat_map(str::parse).collect();
        self.delay_where(|client| addresses.contains(client), round_trip);
    }

    fn delay_where(&self, is_selected: impl Fn(&SocketAddr) -> bool, round_trip: Duration) {
        for (client, current) in &mut lock(&self.round_trips).open {
            if is_selected(client) {
                *current = round_trip;
            }
        }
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
        open.push((client.peer_addr()?, *new));
        open.len() - 1
    };
    let latency = || lock(&round_trips).open[index].1 / 2;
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
