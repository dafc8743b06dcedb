//! Plans changes to the account, which stores cluster-wide settings.

mod acme;
mod team;

use sluice_model::{
    aws_account::{SEPARATE, SEPARATE_BY_DEFAULT},
    ids::ACCOUNT_ID,
};
use sluice_proto::{
    model::{Account, ThrottleSettings},
    raft::Table,
};

use super::{OperationPlan, Planner, checked, newly_closed, planned};
use crate::{
    StateView,
    document::{read, resource_kind::row},
    error::AdminError,
};

impl Planner<'_> {
    /// Creates or replaces the cluster's single account document.
    pub(crate) fn put_account(
        &mut self,
        mut account: Account,
        expected: Option<u64>,
    ) -> Result<OperationPlan, AdminError> {
        if account.id.is_empty() {
            ACCOUNT_ID.clone_into(&mut account.id);
        }
        account.throttle_settings =
            account.throttle_settings.filter(|settings| *settings != ThrottleSettings::default());
        account.default_credential.take_if(|name| name.is_empty());
        if account.foreign_accounts.is_none() {
            account.foreign_accounts = implicit_foreign_accounts(self.view, &account);
        }
        self.leveled(&mut account)?;
        let (found, expected) = self.present(&account, expected)?;
        let mut warnings = checked(&account)?;
        self.seal_acme_issuer("acmeIssuer", account.acme_issuer.as_mut())?;
        warnings.extend(newly_closed(&account, found.map(|found| found.document).as_ref()));
        let mut refs = Vec::new();
        if let Some(name) = &account.default_credential {
            if self.view.get(Table::Credential, &[name]).is_none() {
                let hint = format!("create it with `sluice credential create {name}`");
                return Err(AdminError::invalid(
                    "defaultCredential",
                    format!("the credential {name:?} does not exist"),
                    &hint,
                ));
            }
            refs.push(row(Table::Credential, vec![name.clone()]));
        }
        let rows = vec![self.row(&account, refs, expected)?];
        Ok(OperationPlan { warnings, ..planned(account, rows) })
    }
}

/// Returns the value of `foreignAccounts` that `account` gets if it specifies none.
pub fn implicit_foreign_accounts(view: &StateView, account: &Account) -> Option<String> {
    let separates = account.account_id.is_some() && view.get(Table::InitialDefault, &[SEPARATE_BY_DEFAULT]).is_some();
    let stored = read::by_id::<Account>(view, ACCOUNT_ID).and_then(|stored| stored.foreign_accounts);
    stored.or_else(|| separates.then(|| SEPARATE.to_owned()))
}
