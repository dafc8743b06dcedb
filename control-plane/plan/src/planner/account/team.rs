//! Plans changes to a team's settings.

use sluice_model::{level::FOURTH, owner::OwnerId};
use sluice_proto::{model::Team, raft::Table};

use crate::{
    document::{read, resource_kind::row},
    error::AdminError,
    planner::{OperationPlan, Planner, checked, planned},
    team::changed_stack_credential,
};

impl Planner<'_> {
    /// Creates or replaces a team. The caller cannot choose its ID.
    pub(crate) fn put_team(&mut self, mut team: Team, expected: Option<u64>) -> Result<OperationPlan, AdminError> {
        team.allowed_domains.iter_mut().for_each(|name| name.make_ascii_lowercase());
        team.default_credential.take_if(|name| name.is_empty());
        let (stored, expected) = self.present(&team, expected)?;
        let former_credential = stored.as_ref().and_then(|stored| stored.document.default_credential.clone());
        team.id = match stored {
            Some(stored) => stored.document.id,
            None if self.view.level() >= FOURTH => {
                OwnerId::for_new_team(&team.name, &self.ids.api(|_| false)).to_string()
            }
            None => String::new(),
        };
        self.leveled(&mut team)?;
        let mut warnings = checked(&team)?;
        if !self.view.ids_of_team(&team.name, Table::Stack).is_empty() {
            let of_account = || read::default_credential(self.view);
            let next = team.default_credential.clone().or_else(of_account);
            warnings.extend(changed_stack_credential(former_credential.clone().or_else(of_account), next.as_deref()));
        }
        if let Some(name) = team.default_credential.as_ref().filter(|name| Some(*name) != former_credential.as_ref()) {
            self.check_default_credential(name)?;
        }
        let refs = team.default_credential.iter().map(|name| row(Table::Credential, vec![name.clone()])).collect();
        let rows = vec![self.row(&team, refs, expected)?];
        Ok(OperationPlan { warnings, ..planned(team, rows) })
    }

    /// Nodes trust the endpoints of a default credential, so no team's member may have chosen them.
    fn check_default_credential(&self, name: &str) -> Result<(), AdminError> {
        if self.view.owns(Table::Credential, name) && self.view.get(Table::Credential, &[name]).is_some() {
            return Ok(());
        }
        let hint = format!("run `sluice credential create {name}`, or `sluice team assign none credential/{name}`");
        Err(AdminError::invalid("defaultCredential", format!("the platform has no credential {name:?}"), &hint))
    }
}
