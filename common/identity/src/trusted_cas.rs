//! Replaces the trusted CAs of a running process.
//!
//! Each handshake uses the current bundle. When a CA is retired, channels send new calls over new connections. After a grace period for
//! calls in flight, a connection whose peer has a certificate from that CA is closed.

use std::{
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    time::{Duration, Instant},
};

use rustls_pki_types::{CertificateDer, UnixTime};
use tokio::sync::Notify;

use crate::{IdentityError, ca_bundle, tls};

/// How long a connection stays open after its peer's CA is retired. Nodes learn of a retirement within about a second.
const GRACE_PERIOD: Duration = Duration::from_secs(10);

/// The CA bundle that has replaced the one with which the process started. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct TrustedCas {
    state: Arc<Mutex<State>>,
    offers: Arc<Notify>,
}

#[derive(Debug, Default)]
struct State {
    installed: Option<Arc<str>>,
    /// The newest bundle received from the cluster. It is saved before it is installed.
    offered: String,
    next_retirement: Arc<OnceLock<Instant>>,
    /// On a control node, the certificates that link earlier CAs to the current one.
    cross_certificates: Vec<CertificateDer<'static>>,
}

impl TrustedCas {
    /// Passes a bundle to the renewal task, unless it is older than the previous one.
    pub(crate) fn offer(&self, pem: &str) {
        let mut state = self.state();
        if ca_bundle::version(pem) >= ca_bundle::version(&state.offered).max(1) {
            pem.clone_into(&mut state.offered);
            self.offers.notify_one();
        }
    }

    pub(crate) async fn wait_for_offer(&self) {
        self.offers.notified().await;
    }

    pub(crate) fn offered(&self) -> String {
        self.state().offered.clone()
    }

    pub(crate) fn installed(&self) -> Option<Arc<str>> {
        self.state().installed.clone()
    }

    pub(crate) fn install(&self, pem: &str) -> Result<(), IdentityError> {
        let ends_rotation = tls::roots(pem)?.len() == 1;
        let mut state = self.state();
        state.installed = Some(pem.into());
        if ends_rotation {
            std::mem::take(&mut state.next_retirement).get_or_init(Instant::now);
        }
        Ok(())
    }

    pub(crate) fn cross_certificates(&self) -> Vec<CertificateDer<'static>> {
        self.state().cross_certificates.clone()
    }

    pub(crate) fn set_cross_certificates(&self, certificates: Vec<CertificateDer<'static>>) {
        self.state().cross_certificates = certificates;
    }

    /// Watches for the next retirement of a CA. Call it before [`Self::installed`], so that none is missed.
    pub(crate) fn watch(&self) -> RetirementWatch {
        RetirementWatch { cas: self.clone(), retired_at: Arc::clone(&self.state().next_retirement) }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Detects the retirement of a CA with one atomic load.
#[derive(Debug, Clone)]
pub(crate) struct RetirementWatch {
    cas: TrustedCas,
    retired_at: Arc<OnceLock<Instant>>,
}

impl RetirementWatch {
    pub(crate) fn has_fired(&self) -> bool {
        self.retired_at.get().is_some()
    }

    pub(crate) fn reset(&mut self) {
        *self = self.cas.watch();
    }

    /// Returns whether a connection to the peer with this certificate may stay open.
    pub(crate) fn allows(&mut self, certificate: &CertificateDer<'_>) -> bool {
        if self.retired_at.get().is_none_or(|time| time.elapsed() < GRACE_PERIOD) {
            return true;
        }
        let next = self.cas.watch();
        let is_trusted =
            self.cas.installed().is_some_and(|pem| tls::verify(&pem, certificate, UnixTime::now()).is_ok());
        if is_trusted {
            *self = next;
        }
        is_trusted
    }
}
