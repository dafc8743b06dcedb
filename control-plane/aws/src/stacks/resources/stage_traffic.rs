//! Decides what a stage serves after an update: its deployment, variables and canary.
//!
//! A rollout or an operator may have rejected the values in the template. As in CloudFormation, an update therefore applies only those
//! that have changed. A stack's rollback returns to what the stage served before the update, instead of the previous template's values.

use serde_json::{Value, json};
use sluice_proto::model::Stage;

use super::{shape::entries, step::Step};

/// The key in a resource's state for what the stage served before the last update.
const SERVED: &str = "served";
/// A merge always sets these fields to the template's values, from which [`Step::retain_traffic`] then selects.
pub(super) const TRAFFIC_FIELDS: [&str; 4] = ["deploymentId", "autoDeploy", "variables", "canarySettings"];
/// The names of the variables' property in REST stages and other stages.
const VARIABLES: [&str; 2] = ["Variables", "StageVariables"];

impl Step<'_> {
    /// Corrects `merged`, which has all values of the template. `state` is the resource's state.
    pub(super) fn retain_traffic(&self, stored: &Stage, merged: &mut Stage, state: &mut Value) {
        let Some(old) = self.old.as_ref().filter(|old| old.is_object()) else { return };
        let is_moved = self.has_changed("DeploymentId") || self.has_changed("AutoDeploy");
        // A canary without a deployment of its own follows the stage's.
        let canary = &self.properties["CanarySetting"];
        let sets_canary =
            self.has_changed("CanarySetting") || (is_moved && canary.is_object() && canary["DeploymentId"].is_null());
        if is_moved || sets_canary || VARIABLES.iter().any(|name| self.has_changed(name)) {
            self.record_served(stored, state);
        }
        let target = self.served_before_update(&stored.api_id, state).unwrap_or_else(|| merged.clone());

        merged.canary_settings.clone_from(if sets_canary { &target.canary_settings } else { &stored.canary_settings });
        let source = if is_moved { &target } else { stored };
        merged.auto_deploy = source.auto_deploy;
        merged.deployment_id.clone_from(if source.auto_deploy() {
            &stored.deployment_id
        } else {
            &source.deployment_id
        });
        // A new deployment gets all its variables, including those of a rejected predecessor.
        merged.variables.clone_from(&source.variables);
        for (old, new) in VARIABLES.map(|name| (&old[name], &self.properties[name])) {
            for (name, _) in entries(old).chain(entries(new)).filter(|(name, _)| old[*name] != new[*name]) {
                merged.variables.remove(name);
                merged.variables.extend(target.variables.get(name).map(|value| (name.clone(), value.clone())));
            }
        }
    }

    /// Records what the stage serves, once in each update of the stack.
    fn record_served(&self, stored: &Stage, state: &mut Value) {
        let epoch = self.context.epoch();
        if self.context.is_rollback() || state[SERVED]["epoch"] == epoch || !self.context.has_fourth_level() {
            return;
        }
        let stage = Stage {
            deployment_id: stored.deployment_id.clone(),
            auto_deploy: stored.auto_deploy,
            variables: stored.variables.clone(),
            canary_settings: stored.canary_settings.clone(),
            ..Stage::default()
        };
        state[SERVED] = json!({"epoch": epoch, "stage": stage});
    }

    /// Returns the record of the update that is being rolled back, unless one of its deployments has been deleted.
    fn served_before_update(&self, api_id: &str, state: &Value) -> Option<Stage> {
        if !self.context.is_rollback() || state[SERVED]["epoch"] != self.context.epoch() {
            return None;
        }
        let stage: Stage = serde_json::from_value(state[SERVED]["stage"].clone()).ok()?;
        let exists = |id: &str| id.is_empty() || self.context.has_deployment(api_id, id);
        let is_intact =
            exists(&stage.deployment_id) && stage.canary_settings.iter().all(|canary| exists(&canary.deployment_id));
        is_intact.then_some(stage)
    }
}
