//! Divides a worker's backend connections among backends and teams.

use std::{cell::RefCell, rc::Rc};

use sluice_model::fair_share::FairShare;

use super::pool::Backend;

/// The open connections of one worker, by backend and by team.
#[derive(Debug, Clone)]
pub(crate) struct ConnectionShares(Rc<RefCell<[FairShare<String>; 2]>>);

/// One connection's place in the shares, until it is dropped.
#[derive(Debug)]
pub(crate) struct ConnectionPermit {
    shares: ConnectionShares,
    /// The backend and the team, which is empty for the platform.
    users: [String; 2],
}

impl ConnectionShares {
    pub(crate) fn new(capacity: u64) -> Self {
        Self(Rc::new(RefCell::new([FairShare::new(capacity), FairShare::new(capacity)])))
    }

    /// Returns a permit, unless the backend or its team has its whole share. The platform is limited only for each backend.
    pub(crate) fn take(&self, backend: &Backend) -> Option<ConnectionPermit> {
        let team = backend.network.as_ref().map(|policy| policy.team().to_owned()).unwrap_or_default();
        let users = [format!("{}:{} {:?}", backend.host, backend.port, backend.at), team];
        let mut shares = self.0.borrow_mut();
        shares.iter().zip(&users).all(|(share, user)| user.is_empty() || share.admits(user, 1)).then_some(())?;
        shares.iter_mut().zip(&users).for_each(|(share, user)| share.add(user, 1));
        Some(ConnectionPermit { shares: self.clone(), users })
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        self.shares.0.borrow_mut().iter_mut().zip(&self.users).for_each(|(share, user)| share.remove(user, 1));
    }
}
