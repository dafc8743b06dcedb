//! Creates, updates and deletes deployments. A deployment freezes an API by recording the digests of its definition's 64 shards (parts).

use std::collections::BTreeSet;

use prost::Message;
use sluice_model::{level, limits, part};
use sluice_proto::raft::{Deploy, DeploymentRow, PartEntry, PutRow, RowRef, StoredRow, Table};

use super::{
    rejection::{StepResult, invalid, not_found},
    transaction::{Transaction, already_exists, row_id, version_changed},
};
use crate::{keys::RowId, rows, tables::Tables};

impl<T: Tables + ?Sized> Transaction<'_, '_, T> {
    /// Creates a deployment from an API's current definition, and optionally points a stage at the deployment.
    pub(super) fn deploy(&mut self, deploy: &Deploy) -> StepResult {
        let api = RowRef { table: Table::RestApi as i32, key: vec![deploy.api_id.clone()] };
        let api_id = row_id(&api)?;
        let key = vec![deploy.api_id.clone(), deploy.deployment_id.clone()];
        let target = RowRef { table: Table::Deployment as i32, key };
        let id = row_id(&target)?;
        if deploy.deployment.len() > limits::DOCUMENT_BYTES_MAX || deploy.models.len() > limits::CHANGE_ROWS_MAX {
            return invalid("expected a deployment of bounded size, found a larger one");
        }
        self.close_api(&deploy.api_id)?;
        let Some(current) = self.stored(&api_id) else { return not_found(&api_id) };
        // An API that this command creates has version 0.
        let seen = self.version_before(&api_id, &current);
        if let Some(expected) = deploy.expected_api_version.filter(|expected| *expected != seen) {
            return version_changed(&api_id, expected, seen);
        }
        // An ID that this command deleted cannot be reused yet, because its reference counts are still pending.
        if self.stored(&id).is_some() || self.before.contains_key(&id) {
            return already_exists(&id);
        }
        let models = self.models_of(deploy)?;
        let parts = rows::api_row(&current).parts;
        let row = DeploymentRow { document: deploy.deployment.clone(), parts, models };
        self.count_deployment(&row, 1);
        let stored = StoredRow { document: row.encode_to_vec().into(), ..StoredRow::default() };
        self.write_row(&id, stored)?;
        match &deploy.stage {
            Some(stage) => self.point_stage(&target, stage),
            None => Ok(()),
        }
    }

    fn models_of(&mut self, deploy: &Deploy) -> StepResult<Vec<PartEntry>> {
        let mut models = Vec::new();
        for name in deploy.models.iter().collect::<BTreeSet<_>>() {
            let key = vec![deploy.api_id.clone(), name.clone()];
            let id = row_id(&RowRef { table: Table::Model as i32, key: key.clone() })?;
            match self.entry_content(Table::Model, &key) {
                Some(content) => models.push(part::entry(Table::Model, key, content)),
                None => return not_found(&id),
            }
        }
        Ok(models)
    }

    fn point_stage(&mut self, deployment: &RowRef, stage: &PutRow) -> StepResult {
        let is_stage = stage.row.as_ref().is_some_and(|row| row.table() == Table::Stage);
        if !is_stage || !stage.refs.contains(deployment) {
            return invalid("expected a stage that refers to the deployment, found another row");
        }
        self.put(stage)
    }

    /// Updates a deployment's metadata, such as its description. The deployed API definition is unchanged.
    pub(super) fn put_deployment(&mut self, id: &RowId, put: &PutRow) -> StepResult {
        let current = self.stored(id);
        self.check_version(id, current.as_ref(), put.expected_version.into())?;
        let Some(current) = current else { return not_found(id) };
        let row = DeploymentRow { document: put.document.clone(), ..rows::deployment_row(&current) };
        let created_version = self.created_version_to_store(&current);
        let stored = StoredRow { document: row.encode_to_vec().into(), created_version, ..StoredRow::default() };
        self.write_row(id, stored)
    }

    /// Returns the `created_version` for a deployment whose version changes. Below level 3 it is 0, because older nodes do not write it.
    pub(super) fn created_version_to_store(&self, deployment: &StoredRow) -> u64 {
        let is_supported = rows::cluster(self.draft).is_some_and(|cluster| cluster.level >= level::THIRD);
        if is_supported { rows::created_version(deployment) } else { 0 }
    }

    /// Removes a deployment to which no row refers.
    pub(super) fn remove_deployment(&mut self, id: &RowId, current: StoredRow) {
        self.count_deployment(&rows::deployment_row(&current), -1);
        self.remove_row(id, current);
    }

    fn count_deployment(&mut self, row: &DeploymentRow, change: i64) {
        for digest in &row.parts {
            self.count_any(Table::Part, digest, change);
        }
        for model in &row.models {
            self.count_any(Table::Content, &model.content, change);
        }
    }
}
