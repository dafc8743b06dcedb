//! Plans changes to a team's settings.

use sluice_model::{level::FOURTH, owner::OwnerId};
use sluice_proto::model::Team;

use crate::{
    error::AdminError,
    planner::{OperationPlan, Planner, checked, planned},
};

impl Planner<'_> {
    /// Creates or replaces a team. The caller cannot choose its ID.
    pub(crate) fn put_team(&mut self, mut team: Team, expected: Option<u64>) -> Result<OperationPlan, AdminError> {
        team.allowed_domains.iter_mut().for_each(|name| name.make_ascii_lowercase());
        let (stored, expected) = self.present(&team, expected)?;
        team.id = match stored {
            Some(stored) => stored.document.id,
            None if self.view.level() >= FOURTH => {
                OwnerId::for_new_team(&team.name, &self.ids.api(|_| false)).to_string()
            }
            None => String::new(),
        };
        self.leveled(&mut team)?;
        let warnings = checked(&team)?;
        let rows = vec![self.row(&team, Vec::new(), expected)?];
        Ok(OperationPlan { warnings, ..planned(team, rows) })
    }
}
