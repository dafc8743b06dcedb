//! Checks a plan by caller against its stages: their other plans, their methods, and the data nodes that serve them.

use sluice_model::{check::usage_plan::callers::CallerRule, codes, level::FOURTH};
use sluice_proto::{
    model::{ApiStage, Diagnostic, Stage, UsagePlan},
    raft::Table,
};

use super::{
    caller_coverage::{caller_plans_of, route_names, route_verifiers},
    usage_plan::same,
};
use crate::{
    document::read,
    error::{AdminError, warning},
    planner::Planner,
};

impl Planner<'_> {
    /// Checks the stages on which the plan's rule is new, and returns warnings about their methods.
    pub(super) fn check_caller_plan(
        &self,
        plan: &UsagePlan,
        before: Option<&UsagePlan>,
    ) -> Result<Vec<Diagnostic>, AdminError> {
        let Some(rule) = CallerRule::from_plan(plan) else { return Ok(Vec::new()) };
        let before = before.filter(|before| CallerRule::from_plan(before).as_ref() == Some(&rule));
        let mut warnings = Vec::new();
        for (index, stage) in plan.api_stages.iter().enumerate() {
            if before.is_none_or(|before| !before.api_stages.iter().any(|old| same(old, stage))) {
                self.check_node_releases()?;
                self.check_single_owner(plan, stage)?;
                self.check_overlap(plan, &rule, stage)?;
                warnings.extend(self.identity_warning(plan, &rule, stage, format!("apiStages[{index}]")));
            }
        }
        Ok(warnings)
    }

    /// Rejects a data node that was downgraded after the cluster reached the level. It would continue to serve its last configuration.
    fn check_node_releases(&self) -> Result<(), AdminError> {
        let older = self.view.nodes().into_iter().find(|node| node.role == "data" && node.level < FOURTH);
        let Some(node) = older else { return Ok(()) };
        let message = format!("data node {} runs a release that cannot enforce a plan by caller", node.id);
        Err(AdminError::invalid("per", message, "upgrade or remove that node"))
    }

    /// Rejects a plan if another owner limits the callers of `stage`. Otherwise, a condition of one could replace the other's default plan.
    fn check_single_owner(&self, plan: &UsagePlan, stage: &ApiStage) -> Result<(), AdminError> {
        let holder = self.view.for_holder(Table::Plan, &plan.id);
        let plans = caller_plans_of(self.view, &stage.api_id, &stage.stage);
        if plans.iter().all(|other| other.id == plan.id || holder.owns(Table::Plan, &other.id)) {
            return Ok(());
        }
        Err(AdminError::conflict(format!(
            "stage {} of api {} has a plan by caller of another owner; all its plans by caller must have one owner, so an admin \
             must first detach or assign that plan",
            stage.stage, stage.api_id
        )))
    }

    /// Rejects a plan if a request to `stage` could select both it and another one.
    fn check_overlap(&self, plan: &UsagePlan, rule: &CallerRule, stage: &ApiStage) -> Result<(), AdminError> {
        let ids = read::plans_of_stage(self.view, &stage.api_id, &stage.stage);
        let others = ids.iter().filter(|id| **id != plan.id).filter_map(|id| read::plan(self.view, id));
        let overlaps = |other: &UsagePlan| CallerRule::from_plan(other).is_some_and(|other| other.overlaps(rule));
        let Some(other) = others.map(|found| found.document).find(overlaps) else { return Ok(()) };
        Err(AdminError::conflict(format!(
            "a request to stage {} of api {} could also match usage plan {} ({}); a stage can have one plan without `when`, \
             and its other plans must test one attribute for different values",
            stage.stage, stage.api_id, other.id, other.name
        )))
    }

    /// Warns about the methods of a stage whose authorization cannot supply the plan's identity.
    fn identity_warning(
        &self,
        plan: &UsagePlan,
        rule: &CallerRule,
        stage: &ApiStage,
        at: String,
    ) -> Option<Diagnostic> {
        let deployed = read::find::<Stage>(self.view, &[stage.api_id.clone(), stage.stage.clone()])?;
        let mut verifiers = route_verifiers(self.view, &stage.api_id, &self.served_entries(&deployed.document));
        verifiers.retain(|_, verifier| *verifier != Some(rule.per.verifier));
        if verifiers.is_empty() {
            return None;
        }
        let names = route_names(&verifiers);
        let (effect, alternative) = match rule.when {
            Some(_) => ("this plan never applies to them", ""),
            None => ("their requests get 403 unless another plan matches", ", or select callers with `--when`"),
        };
        let message =
            format!("these routes of stage {} have no identity {}, so {effect}: {names}", stage.stage, plan.per());
        let hint = format!("give the routes that type of authorization and deploy the API{alternative}");
        Some(warning(codes::NO_CALLER_IDENTITY, at, message, hint))
    }
}
