//! Plans puts of deployments: creates one without a stage, or updates its description. `deploy` handles deploying to a stage.

use sluice_compile::{Entry, Staging, check_access};
use sluice_model::protocol::Protocol;
use sluice_proto::{
    model::{Deployment, Diagnostic, Route, Stage},
    raft::Table,
};

use super::{
    OperationPlan, Planner, Tools,
    callees::{callees, default_credential_warnings},
    check_id, checked, missing, planned, seconds,
    usage::caller_coverage::coverage_warning,
};
use crate::{
    StateView,
    document::{read, resource_kind::ResourceKind},
    error::{AdminError, fault},
};

impl Tools {
    /// Returns the errors and warnings of compiling `entries` for `stage`.
    ///
    /// # Errors
    /// `Unavailable` if the key of the backend credentials cannot be read.
    pub fn deployment_problems(
        &self,
        view: &StateView,
        entries: &[Entry],
        stage: &Stage,
    ) -> Result<Vec<Diagnostic>, AdminError> {
        let mut problems = match self.compile(view, &stage.api_id, entries, Some(stage)) {
            Ok(warnings) => warnings,
            Err(error) if error.diagnostics.is_empty() => return Err(error),
            Err(error) => error.diagnostics,
        };
        problems.extend(check_access(entries, &read::aws_account(view)).into_messages());
        Ok(problems)
    }

    /// Compiles an API with the settings of `deployment`, and returns the warnings.
    pub(super) fn compile_deployment(
        &self,
        view: &StateView,
        deployment: &Deployment,
        entries: &[Entry],
        stage: Option<&Stage>,
    ) -> Result<Vec<Diagnostic>, AdminError> {
        let credentials = self.secrets.credentials(view)?;
        let unstaged = Stage { api_id: deployment.api_id.clone(), ..Stage::default() };
        let callees = callees(view, &credentials, &[entries], stage.unwrap_or(&unstaged));
        let staging = stage.map(|stage| Staging { stage, callees: &callees });
        let mut warnings = self.compiler.compile(deployment, entries, &credentials, staging)?;
        warnings.extend(self.function_host_warnings(view, &callees, entries, stage));
        warnings.extend(default_credential_warnings(view, entries, stage));
        if let Some(stage) = stage
            && let Some(warning) = coverage_warning(view, stage, entries)
        {
            let at = format!("stages[{:?}].{}", stage.stage_name, warning.at);
            warnings.push(Diagnostic { at, ..warning.into() });
        }
        Ok(warnings)
    }
}

impl Planner<'_> {
    /// Creates a deployment if `expected` is 0, or replaces the description of one.
    pub(super) fn put_deployment(
        &mut self,
        mut deployment: Deployment,
        expected: Option<u64>,
    ) -> Result<OperationPlan, AdminError> {
        if deployment.id.is_empty() {
            return Err(AdminError::invalid(
                "id",
                "a deployment cannot be created directly",
                "create a deployment with `sluice api deploy` (the deploy operation)",
            ));
        }
        self.leveled(&mut deployment)?;
        let is_new = expected == Some(0);
        let (found, expected) = self.present(&deployment, expected)?;
        if is_new && found.is_none() {
            return self.create_deployment(deployment);
        }
        let found = found.ok_or_else(|| missing(Deployment::KIND, &deployment.key()))?;
        deployment.created_date = found.document.created_date;
        deployment.allow_invalid_integrations = found.document.allow_invalid_integrations;
        deployment.auto_deployed = found.document.auto_deployed;
        self.leveled(&mut deployment)?;
        let warnings = checked(&deployment)?;
        let rows = vec![self.row(&deployment, Vec::new(), expected)?];
        Ok(OperationPlan { warnings, ..planned(deployment, rows) })
    }

    /// Copies the API to a deployment without a stage. AWS: CreateDeployment.
    fn create_deployment(&self, mut deployment: Deployment) -> Result<OperationPlan, AdminError> {
        check_id(&deployment.id, "id")?;
        deployment.created_date = Some(seconds(self.now_ms));
        checked(&deployment)?;
        let api = self.deployable(&deployment.api_id)?;
        let entries = self.tools.compiler.entries_of_api(self.view, &deployment.api_id);
        let is_rest = Protocol::from_api(&api.document) == Protocol::Rest;
        if !is_rest && !has_routes(&entries) {
            let hint = "add a route with an integration before deploying";
            return Err(AdminError::faults(vec![fault(
                "no-routes",
                "apiId",
                "the API has no route with a target",
                hint,
            )]));
        }
        if is_rest && !entries.iter().any(|entry| entry.table == Table::Method) {
            let hint = "add a method with an integration before deploying";
            return Err(AdminError::faults(vec![fault("no-methods", "apiId", "the API has no methods", hint)]));
        }
        self.copied(&api, deployment, None, None)
    }
}

/// Returns whether an HTTP or WebSocket API has a route with a target.
pub(super) fn has_routes(entries: &[Entry]) -> bool {
    let mut routes = entries.iter().filter(|entry| entry.table == Table::Route);
    routes.any(|entry| read::decode::<Route>(entry.table, &entry.bytes).is_some_and(|route| route.target.is_some()))
}
