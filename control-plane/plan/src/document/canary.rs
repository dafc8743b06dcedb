//! Derives the stage that a canary serves.

use sluice_proto::model::Stage;

/// Returns the canary as a standalone stage, with the canary's deployment and variable overrides applied.
pub fn canary_as_stage(stage: &Stage) -> Option<Stage> {
    let canary = stage.canary_settings.as_ref()?;
    let mut variables = stage.variables.clone();
    variables.extend(canary.stage_variable_overrides.clone());
    let deployment_id = canary.deployment_id.clone();
    Some(Stage { deployment_id, variables, canary_settings: None, ..stage.clone() })
}
