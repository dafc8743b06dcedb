//! Binds all ports of a node before anything else runs, so that a port conflict does not use up the join token.
//!
//! Each core gets one socket on every client port.

use std::{net::SocketAddr, sync::Arc};

use sluice_compile::Exposure;
use sluice_http_client::cluster_ports::{self, AddressSource};
use sluice_pipeline::Scheme;
use tokio::net::TcpListener;
use tracing::info;

use crate::{
    error::StartFailure,
    listener::{self, Addresses, ClientSocket},
    settings::Settings,
    traffic::{CoreSockets, balancer::Balancer},
};

/// The listening sockets of a node.
pub(crate) struct Sockets {
    pub(crate) cores: Vec<CoreSockets>,
    pub(crate) balancer: Arc<Balancer>,
    pub(crate) operations: TcpListener,
    pub(crate) addresses: Addresses,
}

impl Sockets {
    /// Registers the listeners to which teams must not connect: all except those for public APIs.
    pub(crate) fn exclude_from_teams(&self, peer: SocketAddr) {
        let Addresses { operations, private_http, private_https, .. } = self.addresses;
        let internal = [operations, peer].into_iter().chain(private_http).chain(private_https);
        cluster_ports::set(AddressSource::DataListeners, internal.map(|address| address.to_string()).collect());
    }

    /// Binds all configured ports.
    ///
    /// # Errors
    /// [`StartFailure::Listen`], for the first port that cannot be bound.
    pub(crate) async fn bind(settings: &Settings) -> Result<Self, StartFailure> {
        let count = settings.core_count();
        let (balancer, queues) = Balancer::new(count, settings.limits_connections as usize);
        let mut cores: Vec<_> = queues.into_iter().map(|handed| CoreSockets { clients: Vec::new(), handed }).collect();
        let mut clients = |name, address: Option<SocketAddr>, scheme, exposure| {
            let Some(address) = address else { return Ok(None) };
            let sockets = listener::bind(name, address, count)?;
            let bound = sockets[0].local_addr().map_err(StartFailure::Core)?;
            for (core, socket) in cores.iter_mut().zip(sockets) {
                core.clients.push(ClientSocket { socket, scheme, exposure });
            }
            Ok::<_, StartFailure>(Some(bound))
        };
        let http = clients("http", Some(settings.listen_http), Scheme::Http, Exposure::Public)?;
        let https = match clients("https", Some(settings.listen_https), Scheme::Https, Exposure::Public) {
            // Nodes that do not use HTTPS can share a machine without choosing a port for it.
            Err(error)
                if settings.tls_certificates.is_empty()
                    && settings.listen_https == Settings::default().listen_https =>
            {
                info!(%error, "HTTPS is disabled, because its default address is not available");
                None
            }
            bound => bound?,
        };
        let private_http = clients("private-http", settings.listen_private_http, Scheme::Http, Exposure::Private)?;
        let private_https = clients("private-https", settings.listen_private_https, Scheme::Https, Exposure::Private)?;
        let operations = listener::bind("operations", settings.listen_operations, 1)?;
        let operations = operations.into_iter().next().expect("one was asked for");
        let operations = TcpListener::from_std(operations).map_err(StartFailure::Core)?;
        let addresses = Addresses {
            http: http.expect("every node has one"),
            https,
            private_http,
            private_https,
            operations: operations.local_addr().map_err(StartFailure::Core)?,
        };
        Ok(Self { cores, balancer, operations, addresses })
    }
}
