//! Makes a `dev` cluster reachable on another address, as a container's published ports require.
//!
//! The nodes stay on loopback, the only address on which they run without authentication. Connections are forwarded to them.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    time::Duration,
};

use clap::Args;
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    task::JoinSet,
};

use crate::{error::CliError, output::Output};

/// Maximum number of forwarded connections per listener. Further ones wait in the listen queue.
const CONNECTIONS_MAX: usize = 4_096;
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

#[derive(Debug, Args)]
pub(super) struct Listen {
    /// Also accept clients of the admin, management and gateway ports on this IP address, or on all with 0.0.0.0.
    /// APIs see these clients as 127.0.0.1
    #[arg(long = "listen", value_name = "IP")]
    address: Option<IpAddr>,
    /// Allow a --listen address outside loopback. Anyone who reaches it is an admin and can run code on this machine
    #[arg(long, requires = "address")]
    allow_unauthenticated: bool,
    /// Host names by which clients reach the console and the AWS management API, in addition to localhost and the
    /// --listen addresses
    #[arg(long, value_name = "HOST", value_delimiter = ',', value_parser = host)]
    management_hosts: Vec<String>,
}

fn host(text: &str) -> Result<String, String> {
    let is_name = text.parse::<http::uri::Authority>().is_ok_and(|authority| authority.host() == text);
    if is_name && !text.contains(['*', '[']) || text.parse::<IpAddr>().is_ok() {
        return Ok(text.to_owned());
    }
    Err(format!("expected a host name or IP address without a scheme, port or wildcard, found `{text}`"))
}

impl Listen {
    /// Returns the addresses to listen on. A wildcard is expanded, because it would collide with the nodes' own sockets.
    pub(super) fn addresses(&self, output: Output) -> Result<BTreeSet<IpAddr>, CliError> {
        let Some(address) = self.address else { return Ok(BTreeSet::new()) };
        if !address.is_loopback() {
            let risk = format!("anyone who reaches {address} is an admin and can run code on this machine");
            if !self.allow_unauthenticated {
                return Err(CliError::usage(format!(
                    "with --listen, {risk}; accept this with --allow-unauthenticated"
                )));
            }
            output.note(&format!("warning: {risk}"));
        }
        let mut addresses = BTreeSet::from([address]);
        if address.is_unspecified() {
            let interfaces = if_addrs::get_if_addrs()
                .map_err(|error| CliError::failed(format!("cannot list this machine's addresses: {error}")))?;
            let all = interfaces.iter().map(if_addrs::Interface::ip);
            addresses = all.filter(|ip| ip.is_ipv4() || address.is_ipv6()).collect();
        }
        addresses.remove(&Ipv4Addr::LOCALHOST.into());
        Ok(addresses)
    }

    /// Returns the `Host` values that control nodes must accept.
    pub(super) fn hosts(&self, addresses: &BTreeSet<IpAddr>) -> Vec<String> {
        addresses.iter().map(ToString::to_string).chain(self.management_hosts.iter().cloned()).collect()
    }
}

/// Forwards `ports` on each address to the same ports on loopback, until the returned tasks are dropped.
pub(super) async fn forward(addresses: &BTreeSet<IpAddr>, ports: &[u16]) -> Result<JoinSet<()>, CliError> {
    let mut tasks = JoinSet::new();
    for &ip in addresses {
        for &port in ports {
            let address = SocketAddr::new(ip, port);
            let listener = TcpListener::bind(address).await;
            let listener =
                listener.map_err(|error| CliError::failed(format!("cannot listen on {address}: {error}")))?;
            tasks.spawn(accept(listener, port));
        }
    }
    Ok(tasks)
}

async fn accept(listener: TcpListener, port: u16) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            // Cancel safe: both branches only wait.
            Some(_) = connections.join_next() => {}
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                Ok((client, _)) => drop(connections.spawn(relay(client, port))),
                Err(_) => tokio::time::sleep(ACCEPT_BACKOFF).await,
            },
        }
    }
}

async fn relay(mut client: TcpStream, port: u16) -> std::io::Result<()> {
    let mut node = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    client.set_nodelay(true)?;
    node.set_nodelay(true)?;
    copy_bidirectional(&mut client, &mut node).await.map(drop)
}
