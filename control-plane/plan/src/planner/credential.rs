//! Plans changes to the credentials that sign requests to AWS services.

use sluice_model::check::credential::{check, is_name};
use sluice_proto::model::Credential;

use super::{OperationPlan, Planner, checked, planned};
use crate::error::AdminError;

impl Planner<'_> {
    /// Creates or replaces a credential. The response contains its secrets encrypted.
    pub(crate) fn put_credential(
        &mut self,
        credential: Credential,
        expected: Option<u64>,
    ) -> Result<OperationPlan, AdminError> {
        // Validate before the lookup, because not every string is a valid row key.
        if !is_name(&credential.name) {
            return Err(AdminError::faults(check(&credential).into_messages()));
        }
        let credential = self.sealed(credential)?;
        let (_, expected) = self.present(&credential, expected)?;
        let rows = vec![self.row(&credential, Vec::new(), expected)?];
        Ok(planned(credential, rows))
    }

    /// Validates a credential and encrypts its secrets for storage.
    pub(crate) fn sealed(&self, mut credential: Credential) -> Result<Credential, AdminError> {
        credential.for_functions.take_if(|is_marked| !*is_marked);
        self.leveled(&mut credential)?;
        // Validate before the secrets are encrypted.
        checked(&credential)?;
        let unopened = self.tools.secrets.credentials(self.view)?.seal_secrets(&mut credential);
        if unopened.has_errors() { Err(AdminError::faults(unopened.into_messages())) } else { Ok(credential) }
    }
}
