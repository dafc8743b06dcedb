//! Binds all ports of a node before anything else runs, so that a port conflict does not use up the join token.
//!
//! Each core gets one socket on every client port.

use std::{net::SocketAddr, sync::Arc};

use sluice_compile::Exposure;
use sluice_http_client::cluster_ports::{self, AddressSource};
use sluice_pipeline::Scheme;
use tokio::net::TcpListener;
use tracing::info;

use super::{budget::ConnectionBudget, socket_store::SocketStore};
use crate::{
    error::StartFailure,
    listener::{self, Addresses, ClientSocket},
    settings::Settings,
    traffic::{CoreSockets, balancer::Balancer, handover::Handover},
};

/// The listening sockets of a node.
pub(crate) struct Sockets {
    pub(crate) cores: Vec<CoreSockets>,
    pub(crate) balancer: Arc<Balancer>,
    pub(crate) operations: TcpListener,
    pub(crate) addresses: Addresses,
    /// Set if systemd holds the client ports open through a restart.
    pub(crate) handover: Option<Arc<Handover>>,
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
        let connections_max = ConnectionBudget::new(settings).clients;
        if connections_max < settings.limits_connections as usize {
            info!(connections_max, "the open file limit allows fewer client connections than limits.connections");
        }
        let (balancer, queues) = Balancer::new(count, connections_max);
        let mut cores: Vec<_> = queues.into_iter().map(|handed| CoreSockets { clients: Vec::new(), handed }).collect();
        let mut store = SocketStore::take(settings);
        let mut bound = [None; 4];
        let listeners = [
            ("http", Some(settings.listen_http), Scheme::Http, Exposure::Public),
            ("https", Some(settings.listen_https), Scheme::Https, Exposure::Public),
            ("private-http", settings.listen_private_http, Scheme::Http, Exposure::Private),
            ("private-https", settings.listen_private_https, Scheme::Https, Exposure::Private),
        ];
        // Nodes that do not use HTTPS can share a machine without choosing a port for it.
        let is_https_optional =
            settings.tls_certificates.is_empty() && settings.listen_https == Settings::default().listen_https;
        for ((name, address, scheme, exposure), bound) in listeners.into_iter().zip(&mut bound) {
            let Some(address) = address else { continue };
            let sockets = match store.listen(name, address, count).await {
                Err(error) if name == "https" && is_https_optional => {
                    info!(%error, "HTTPS is disabled, because its default address is not available");
                    continue;
                }
                sockets => sockets?,
            };
            *bound = Some(sockets[0].local_addr().map_err(StartFailure::Core)?);
            for (index, socket) in sockets.into_iter().enumerate() {
                cores[index % count].clients.push(ClientSocket { socket, scheme, exposure });
            }
        }
        let [http, https, private_http, private_https] = bound;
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
        let handover = store.is_used.then(|| Arc::new(Handover::new(count, store.has_backlog)));
        Ok(Self { cores, balancer, operations, addresses, handover })
    }
}
