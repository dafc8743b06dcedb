//! Decides whether a TLS connection that ends without `close_notify` has cut a body that has no other framing.
//!
//! RFC 9112, section 9.8, says that it has. But many servers never send the alert, and nginx accepts that. Its absence therefore counts
//! only for a backend that ended its last such body with it.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::transport::pool::{Backend, TransportSecurity};

/// Further backends are not remembered.
const BACKENDS_MAX: usize = 4_096;

type BackendKey = (Box<str>, u16, Option<SocketAddr>);

/// The backends that send the alert. A pool cannot remember them: it belongs to one thread, and forgets a backend without connections.
fn announcing() -> MutexGuard<'static, BTreeSet<BackendKey>> {
    static BACKENDS: Mutex<BTreeSet<BackendKey>> = Mutex::new(BTreeSet::new());
    BACKENDS.lock().unwrap_or_else(PoisonError::into_inner)
}

fn key(backend: &Backend) -> BackendKey {
    (backend.host.clone(), backend.port, backend.at)
}

/// Records that `backend` has closed a connection in order.
pub(super) fn record_orderly(backend: &Backend) {
    if backend.speaks == TransportSecurity::Http {
        return;
    }
    let mut backends = announcing();
    if backends.len() < BACKENDS_MAX {
        backends.insert(key(backend));
    }
}

/// Returns whether a missing alert means that the body is cut. It does so only once, in case another server has taken the address.
pub(super) fn is_cut(backend: &Backend) -> bool {
    announcing().remove(&key(backend))
}
