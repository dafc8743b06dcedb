//! The identity of a local function, and its invocations of other functions.

use std::sync::Arc;

use sluice_model::{
    Diagnostic,
    function::{arn, role_name},
};
use sluice_proto::raft::Table;

use crate::{
    auth::{function_access::InvocationSource, iam::Identity},
    integration::function::{direct::DirectInvocation, version::LocalFunction},
    snapshot::Snapshot,
};

impl Snapshot {
    /// Returns a version of a local function.
    pub fn function_version(&self, name: &str, version: &str) -> Option<Arc<LocalFunction>> {
        self.callees.functions.version(name, version)
    }

    /// Returns a function's IAM role, if the role exists and has the function's owner.
    pub fn function_role(&self, function: &LocalFunction) -> Option<&Identity> {
        let team = self.teams.function_owner(&function.document.function_name);
        self.identities.role(role_name(&function.document)?, team.map(|team| &*team.name))
    }

    /// Authorizes and resolves `caller`'s invocation of the function `name`. `now` is in Unix seconds.
    ///
    /// # Errors
    /// [`DirectInvocation::DENIED`], [`DirectInvocation::MISSING`], or the reason that a remote function's credential is unusable.
    pub fn resolve_invocation(
        &self,
        caller: &LocalFunction,
        name: &str,
        qualifier: Option<&str>,
        now: u64,
    ) -> Result<DirectInvocation, Diagnostic> {
        if self.has_function(name) {
            self.authorize_function_call(caller, name, qualifier, now).map_err(|reason| {
                let role = role_name(&caller.document).unwrap_or_default();
                let message = format!(
                    "User: {} is not authorized to perform: lambda:InvokeFunction on resource: {} because {reason}",
                    caller.account.session_arn(role, &caller.document.function_name),
                    arn(&caller.account, name, qualifier)
                );
                Diagnostic::error(DirectInvocation::DENIED, "", message)
            })?;
        }
        // The credentials' own scope has the teams of the revision at which they last changed.
        let credentials = self.credentials().in_scope(self.teams.scope(Table::Function, name));
        self.callees.functions.resolve_direct(caller, name, qualifier, &credentials)
    }

    /// The error is the reason for the denial.
    fn authorize_function_call(
        &self,
        caller: &LocalFunction,
        name: &str,
        qualifier: Option<&str>,
        now: u64,
    ) -> Result<(), &'static str> {
        let role = self.function_role(caller).ok_or(
            "the calling function has no IAM role in the cluster; create a role that allows the action, in the function's team, \
             and pass it to `sluice function set NAME --role`",
        )?;
        let scope = self.teams.scope(Table::Function, &caller.document.function_name);
        let permission = self.callees.functions.direct_permission(name, qualifier, &role.arn, &scope);
        let permission =
            permission.ok_or("the function belongs to another owner; an admin can run `sluice team share`")?;
        let source = InvocationSource { account: &caller.account, api_id: "", path: "", caller: Some(role), now };
        permission.authorize(&source, Some(role)).map_err(|_| {
            if role.is_foreign_to(permission.function_team.as_deref()) {
                "the role's policies and the policy of another owner's function must both allow it"
            } else {
                "neither the role's policies nor the function's policy allow it, or one of them denies it"
            }
        })
    }
}
