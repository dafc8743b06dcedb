//! Plans the records of objects that were copied from an AWS account.

use sluice_proto::model::MigrationRecord;

use crate::{
    error::AdminError,
    planner::{OperationPlan, Planner, checked, planned},
};

impl Planner<'_> {
    /// Creates or replaces the record that the caller's team, or the platform, has for an object.
    pub(crate) fn put_migration_record(
        &mut self,
        mut record: MigrationRecord,
        expected: Option<u64>,
    ) -> Result<OperationPlan, AdminError> {
        let id = self.view.migration_record_id(&self.view.scope_owner(), &record.object);
        if !record.id.is_empty() && record.id != id {
            return Err(AdminError::invalid("id", "the ID belongs to another object or owner", "omit the ID"));
        }
        record.id = id;
        self.leveled(&mut record)?;
        let warnings = checked(&record)?;
        let (_, expected) = self.present(&record, expected)?;
        let rows = vec![self.row(&record, Vec::new(), expected)?];
        Ok(OperationPlan { warnings, ..planned(record, rows) })
    }
}
