//! Creates the host of WebSocket connections.

use std::sync::Arc;

use sluice_peer::Peers;
use sluice_pipeline::SnapshotSource;
use sluice_telemetry::Metrics;
use sluice_websocket::{LoopbackAccess, WebSockets};

use crate::settings::Settings;

/// The file in the data directory that lists the cluster's data nodes.
const DIRECTORY_FILE: &str = "data-nodes";

/// Creates the manager of this node's WebSocket connections.
pub(crate) fn host(
    settings: &Settings,
    source: Arc<dyn SnapshotSource>,
    peers: Option<&Peers>,
    metrics: &Metrics,
) -> Arc<WebSockets> {
    let router = peers.map(Peers::connections);
    if let Some(router) = &router {
        router.persist_to(settings.data_dir.join(DIRECTORY_FILE));
    }
    let loopback = if settings.development { LoopbackAccess::Trusted } else { LoopbackAccess::Signed };
    Arc::new(WebSockets::new(source, router, loopback, metrics))
}
