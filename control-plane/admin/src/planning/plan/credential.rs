//! Credentials: what calls of AWS's services are signed with.

use sluice_model::check::credential::{check, is_name};
use sluice_proto::model::Credential;
use sluice_state::Tables;

use super::{Planned, Planner, checked, planned};
use crate::error::Refused;

impl<T: Tables> Planner<'_, T> {
    /// Creates or replaces a credential; the answer shows its secrets as they are stored.
    pub(crate) fn put_credential(&mut self, credential: Credential, expected: Option<u64>) -> Result<Planned, Refused> {
        // Before it is looked for: not every text can be a key.
        if !is_name(&credential.name) {
            return Err(Refused::faults(check(&credential).into_messages()));
        }
        let credential = self.sealed(credential)?;
        let (_, expected) = self.present(&credential, expected)?;
        let rows = vec![self.row(&credential, Vec::new(), expected)?];
        Ok(planned(credential, rows))
    }

    /// The credential as it is stored, if it can be.
    pub(crate) fn sealed(&self, mut credential: Credential) -> Result<Credential, Refused> {
        self.leveled(&mut credential)?;
        // While its secrets can be read.
        checked(&credential)?;
        let unopened = self.tools.secrets.credentials(&self.view)?.seal_secrets(&mut credential);
        if unopened.has_errors() { Err(Refused::faults(unopened.into_messages())) } else { Ok(credential) }
    }
}
