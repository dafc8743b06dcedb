//! Finds the automatic deployments of a stack's APIs that have failed.
//!
//! Such a failure does not fail the change that causes it, and a route can still use its previous integration. The stack must not report
//! a success then, and an update must not go on to delete what that integration needs.

use std::collections::BTreeSet;

use sluice_cloudformation::Resource;
use sluice_plan::{document::read, planner::has_failed_deployment};
use sluice_proto::{model::Stage, raft::Table};

use super::run::Run;
use crate::error::Result;

impl Run {
    /// Returns the text of the first failure, whether or not this operation has caused it.
    pub(super) fn failed_deployment(&self, resources: &[&Resource]) -> Result<Option<String>> {
        // `sluice check` reads these from the cluster's problems.
        if self.engine.is_trial {
            return Ok(None);
        }
        // An update can drop or replace an API whose deployment fails.
        let declared: BTreeSet<_> = resources.iter().map(|resource| resource.logical_id.as_str()).collect();
        let api_ids: BTreeSet<String> = self
            .instances
            .all()
            .filter(|instance| declared.contains(instance.logical_id.as_str()))
            .filter(|instance| self.instances.current_sibling(instance).is_none())
            .filter_map(|instance| match instance.resource_type.strip_prefix("AWS::ApiGatewayV2::")? {
                "Api" => Some(instance.physical_id().to_owned()),
                "ApiMapping" => None,
                _ => Some(instance.settings.properties().get("ApiId")?.as_str()?.to_owned()),
            })
            .filter(|id| !id.is_empty())
            .collect();
        let snapshot = self.state()?.0;
        for api_id in api_ids {
            let rows = snapshot.read(|view| view.list(Table::Stage, &[&api_id], None, usize::MAX - 1).items);
            let mut stages = rows.iter().filter_map(|(_, row)| read::decode::<Stage>(Table::Stage, &row.bytes));
            if let Some(stage) = stages.find(|stage| stage.auto_deploy() && has_failed_deployment(stage)) {
                let status = stage.last_deployment_status_message();
                let text = format!("Stage {} of API {api_id}: {status:.400}.", stage.stage_name);
                return Ok(Some(self.stack.version.secrets().redact(&text)));
            }
        }
        Ok(None)
    }
}
