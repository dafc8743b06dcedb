//! Plans changes to the credentials that sign requests to AWS services.

use sluice_model::{
    Diagnostic,
    check::credential::{check, is_name},
    codes,
    owner::{NameUse, Selection},
};
use sluice_proto::{
    model::{Credential, Function},
    raft::Table,
};

use super::{OperationPlan, Planner, checked, planned};
use crate::{document::read, error::AdminError};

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

    /// Warns about the deletion of a credential that the roles of local functions name.
    ///
    /// Such a function has no reference to the row, because the credential can be created later.
    pub(super) fn credential_fallback_warning(&self, name: &str) -> Option<Diagnostic> {
        let mut users = Vec::new();
        for (key, stored) in self.view.all_owners().list::<&str>(Table::Function, &[], None, usize::MAX - 1).items {
            let function_name = key.concat();
            let user = match self.view.selection(Table::Function, &function_name, NameUse::Reference) {
                Selection::Foreign(owner) | Selection::Denied(owner) => {
                    let is_shared = self.view.for_owner(owner.clone()).get(Table::Credential, &[name]).is_some();
                    is_shared.then(|| (stored, format!("a function of {owner}")))
                }
                // The same change may have edited or deleted the function.
                _ => self.view.get(Table::Function, &key).map(|own| (own, format!("function {function_name}"))),
            };
            if let Some((row, user)) = user
                && read::decode(Table::Function, &row.bytes).is_some_and(|function| has_role(&function, name))
            {
                users.push(user);
            }
        }
        let first = users.first()?;
        let others = if users.len() > 1 { format!(" and {} more", users.len() - 1) } else { String::new() };
        let message = format!(
            "the role of {first}{others} names credential {name}; such a function now gets its owner's default credential if it may \
             use that, and otherwise no access key"
        );
        Some(
            Diagnostic::warning(codes::CREDENTIAL_MISSING, "name", message)
                .hint("create the credential again, or change the role"),
        )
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

/// Returns whether any version of a local function has the role `name`.
fn has_role(function: &Function, name: &str) -> bool {
    let published = function.versions.values().map(|version| &version.lambda_settings);
    let mut settings = published.chain([&function.lambda_settings]).flatten();
    function.code.is_some() && settings.any(|settings| settings.role().rsplit('/').next() == Some(name))
}
