//! Finds the automatic deployments of a stack's APIs that have failed.
//!
//! Such a failure does not fail the change that causes it, and a route can still use its previous integration. An update must not go on to
//! delete what that integration needs.

use std::collections::{BTreeMap, BTreeSet};

use sluice_plan::{document::read, planner::has_failed_deployment};
use sluice_proto::{model::Stage, raft::Table};

use super::run::Run;
use crate::error::Result;

/// The text of each failure, by the API's ID and the stage's name.
pub(super) type FailedDeployments = BTreeMap<(String, String), String>;

impl Run {
    pub(super) fn failed_deployments(&self) -> Result<FailedDeployments> {
        // `sluice check` reads these from the cluster's problems.
        if self.engine.is_trial {
            return Ok(FailedDeployments::new());
        }
        let api_ids: BTreeSet<String> = self
            .instances
            .all()
            .filter_map(|instance| match instance.resource_type.strip_prefix("AWS::ApiGatewayV2::")? {
                "Api" => Some(instance.physical_id().to_owned()),
                "ApiMapping" => None,
                _ => Some(instance.settings.properties().get("ApiId")?.as_str()?.to_owned()),
            })
            .filter(|id| !id.is_empty())
            .collect();
        let snapshot = self.state()?.0;
        let mut failed = FailedDeployments::new();
        for api_id in api_ids {
            let rows = snapshot.read(|view| view.list(Table::Stage, &[&api_id], None, usize::MAX - 1).items);
            let stages = rows.iter().filter_map(|(_, row)| read::decode::<Stage>(Table::Stage, &row.bytes));
            for stage in stages.filter(|stage| stage.auto_deploy() && has_failed_deployment(stage)) {
                let status = stage.last_deployment_status_message();
                let text = format!("Stage {} of API {api_id}: {status:.400}.", stage.stage_name);
                failed.insert((api_id.clone(), stage.stage_name), self.stack.version.secrets().redact(&text));
            }
        }
        Ok(failed)
    }
}
