//! Plans changes to the functions that `AWS` and `AWS_PROXY` integrations invoke.

pub(super) mod archives;
mod dead_letter;
mod event_source;
mod history;
pub(super) mod layer;
mod logging;
mod reservation;
pub(super) mod review;
mod version;
mod vpc;

use sluice_compile::{Callees, Entry, callees_needed};
use sluice_model::{
    CredentialKey, Diagnostics,
    check::function::is_name,
    codes,
    function::{LATEST, MASK, has_plain_variables, has_policy, has_sealed_variables, policies, qualifier_settings},
    level,
};
use sluice_proto::{
    admin::PatchOperation,
    model::{Credential, Diagnostic, Function, Stage},
    raft::Table,
};

use super::{OperationPlan, PlanPut as _, Planner, Tools, checked, level_fits, planned};
use crate::{
    StateView,
    document::{patch::patched, read, resource_kind::row_of},
    error::{AdminError, fault},
    function_code,
    secrets::VariableReader,
    team::check_function_name,
};

impl Planner<'_> {
    /// Creates or replaces a function. Its variables are stored encrypted from feature level 2 on, and returned in plaintext.
    pub(crate) fn put_function(
        &mut self,
        mut function: Function,
        expected: Option<u64>,
    ) -> Result<OperationPlan, AdminError> {
        if has_sealed_variables(&function) {
            let message = "this field is set by the server and cannot be specified";
            return Err(AdminError::invalid("sealedVariables", message, "put the values in environment.variables"));
        }
        // A reservation can also be set below the level at which it caps queues.
        function.reservation_caps_queues &= self.view.level() >= level::FIFTH;
        history::clear(&mut function);
        self.leveled(&mut function)?;
        // Validate before the lookup, because not every string is a valid row key.
        if !is_name(&function.function_name) {
            return Err(AdminError::faults(sluice_model::check::function::check(&function).into_messages()));
        }
        let (before, expected) = self.present(&function, expected)?;
        if before.is_none() {
            check_function_name(self.view, &function.function_name)?;
        }
        if self.view.level() >= level::SIXTH {
            history::record(&mut function, before.as_ref().map(|before| &before.document), self.now_ms);
        }
        let key = self.tools.secrets.credentials(self.view)?;
        let before = before.and_then(|before| key.open_variables(before.document));
        if let Some(before) = &before {
            qualifier_settings::remove_orphaned(&mut function, before);
        }
        let mut refs = function_code::resolve(self.view, &mut function, before.as_ref())?;
        let mut warnings = unmask(&mut function, before.as_ref())?;
        warnings.extend(checked(&function)?);
        for archive in layer::resolve(self.view, &mut function, before.as_ref().unwrap_or(&Function::default()))? {
            if !refs.contains(&archive) {
                refs.push(archive);
            }
        }
        dead_letter::check(&function, before.as_ref())?;
        logging::check(&function, before.as_ref())?;
        warnings.extend(self.tools.check_unenforced(self.view, &function, before.as_ref())?);
        version::check_policies(&function)?;
        if before.as_ref().is_some_and(has_policy) && !has_policy(&function) {
            let message = "the function's last resource policy is removed, so every API can invoke it";
            let hint = "to allow no API, set the policy to {\"Statement\": []}";
            warnings.push(warning(fault(codes::FUNCTION_OPENED.name(), "policy", message, hint)));
        }
        warnings.extend(policies(&function).filter_map(|(_, policy)| self.foreign_account_warning("policy", policy)));
        let texts = policies(&function).map(|(_, text)| text);
        warnings.extend(crate::team::caller_warnings(self.view, Table::Function, &function.function_name, texts));
        version::check_immutable(&function, before.as_ref())?;
        self.identify_mappings(&mut function, before.as_ref())?;
        version::record_read_only(&mut function, before.as_ref(), self.view.level());
        reservation::record_scope(&mut function, before.as_ref(), self.view.level());
        version::record_history(&mut function, before.as_ref(), self.now_ms);
        self.leveled(&mut function)?;
        if function.code.is_some() {
            warnings
                .extend(self.tools.function_hosts.warning().map(|warning| Diagnostic { at: "code".into(), ..warning }));
        }
        let hosts = self.tools.function_hosts.runtimes();
        warnings.extend(self.tools.review_function(self.view, &function, &hosts).into_iter().map(Diagnostic::from));
        warnings.extend(reservation::request_warning(&function, before.as_ref(), hosts.len()).map(Diagnostic::from));
        if let Some(name) = &function.credential {
            refs.push(row_of(&self.function_credential(&function, name, &key)?));
        }
        let can_seal = level_fits(level::SECOND, self.view).is_ok();
        let stored = if can_seal { key.seal_variables(function.clone()) } else { function.clone() };
        if has_plain_variables(&stored) {
            let message = "the environment variables are stored in plain text, because some nodes run an older release \
                           that cannot decrypt them";
            let hint = "upgrade all nodes; the values are then encrypted automatically";
            warnings.push(warning(fault(codes::VARIABLES_NOT_SEALED.name(), "environment.variables", message, hint)));
        }
        let rows = vec![self.row(&stored, refs, expected)?];
        Ok(OperationPlan { warnings, ..planned(function, rows) })
    }

    /// Returns the credential `name`, if it exists and may sign the function's invocations.
    fn function_credential(
        &self,
        function: &Function,
        name: &str,
        key: &CredentialKey,
    ) -> Result<Credential, AdminError> {
        let found = read::by_id::<Credential>(self.view, name).ok_or_else(|| {
            let hint = format!("create it: `sluice credential create {name}`, see its --help");
            AdminError::invalid(
                "credential",
                format!("the credential {name:?} (AWS access keys stored in Sluice) does not exist"),
                &hint,
            )
        })?;
        if function.code.is_none() {
            let credentials = super::callees::credentials(self.view, key);
            let allowed = credentials.check_function_url(name, &function.endpoint, "credential");
            allowed.map_err(|error| AdminError::faults(Diagnostics::from_iter([error]).into_messages()))?;
        }
        Ok(found)
    }

    /// Applies patch operations to a stored function. An operation on its reservation sets that again, even with the same value.
    pub(super) fn patch_function(
        &mut self,
        stored: Function,
        operations: &[PatchOperation],
        expected: Option<u64>,
    ) -> Result<OperationPlan, AdminError> {
        let mut function = patched(&self.tools.schema, &self.opened_function(stored), operations)?;
        function.reservation_caps_queues =
            operations.iter().any(|operation| operation.path.trim_start_matches('/') == reservation::FIELD);
        function.plan_put(self, expected)
    }

    /// Returns a stored function with its variables in plain text.
    pub(crate) fn opened_function(&self, stored: Function) -> Function {
        VariableReader::unrestricted(&*self.tools.secrets, self.view).function(stored)
    }
}

impl Tools {
    /// Returns warnings for each function that a deployment calls and that some data nodes cannot run as it requests.
    pub(super) fn function_host_warnings(
        &self,
        view: &StateView,
        callees: &Callees,
        entries: &[Entry],
        stage: Option<&Stage>,
    ) -> Vec<Diagnostic> {
        if callees.functions.local().next().is_none() {
            return Vec::new();
        }
        let disabled = self.function_hosts.warning();
        let hosts = self.function_hosts.runtimes();
        let called = callees_needed(entries, stage.unwrap_or(&Stage::default()));
        let local = callees.functions.local().filter(|function| &*function.version == LATEST);
        let local = local.map(|function| &function.document.function_name);
        let mut warnings = Vec::new();
        for name in local.filter(|name| called.contains(&(Table::Function, (*name).clone()))) {
            let at = format!("functions[{name:?}]");
            warnings.extend(disabled.iter().map(|found| Diagnostic { at: at.clone(), ..found.clone() }));
            let Some(function) = read::by_id::<Function>(view, name) else { continue };
            let found = self.review_function(view, &function, &hosts).into_iter().map(Diagnostic::from);
            warnings.extend(found.map(|found| Diagnostic { at: format!("{at}.{}", found.at), ..found }));
        }
        warnings
    }
}

/// Replaces masked values with those of the function `before`, so that applying a viewer's export destroys no secret.
fn unmask(function: &mut Function, before: Option<&Function>) -> Result<Vec<Diagnostic>, AdminError> {
    let latest = (String::new(), &mut function.environment, before.and_then(|before| before.environment.as_ref()));
    let versions = function.versions.iter_mut().map(|(number, version)| {
        let stored = before.and_then(|before| before.versions.get(number)?.environment.as_ref());
        (format!("versions[{number:?}]."), &mut version.environment, stored)
    });
    let mut warnings = Vec::new();
    let mut errors = Vec::new();
    for (prefix, environment, stored) in [latest].into_iter().chain(versions) {
        let variables = environment.iter_mut().flat_map(|environment| &mut environment.variables);
        for (name, value) in variables.filter(|(_, value)| value.as_str() == MASK) {
            let problem = |message: &str| {
                let hint = "write the real value, or export the function with the role deployer to get it";
                fault(
                    codes::MASKED_VALUE.name(),
                    format!("{prefix}environment.variables[{name:?}]"),
                    format!("{MASK} {message}"),
                    hint,
                )
            };
            match stored.and_then(|stored| stored.variables.get(name)) {
                Some(known) if known == MASK => {}
                Some(known) => {
                    value.clone_from(known);
                    warnings
                        .push(warning(problem("is the placeholder for a hidden value; the stored value is unchanged")));
                }
                None => {
                    errors.push(problem("is the placeholder for a hidden value, and there is no stored value to use"))
                }
            }
        }
    }
    if errors.is_empty() { Ok(warnings) } else { Err(AdminError::faults(errors)) }
}

fn warning(diagnostic: Diagnostic) -> Diagnostic {
    Diagnostic { severity: "warning".to_owned(), ..diagnostic }
}
