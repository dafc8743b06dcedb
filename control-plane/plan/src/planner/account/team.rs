//! Plans changes to a team's settings.

use sluice_proto::model::Team;

use crate::{
    error::AdminError,
    planner::{OperationPlan, Planner, checked, planned},
};

impl Planner<'_> {
    /// Creates or replaces a team.
    pub(crate) fn put_team(&mut self, mut team: Team, expected: Option<u64>) -> Result<OperationPlan, AdminError> {
        team.allowed_domains.iter_mut().for_each(|name| name.make_ascii_lowercase());
        self.leveled(&mut team)?;
        let warnings = checked(&team)?;
        let (_, expected) = self.present(&team, expected)?;
        let rows = vec![self.row(&team, Vec::new(), expected)?];
        Ok(OperationPlan { warnings, ..planned(team, rows) })
    }
}
