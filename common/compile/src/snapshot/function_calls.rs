//! A local function's invocations of other functions.

use sluice_model::{
    Diagnostic,
    function::{arn, role_name},
};
use sluice_proto::raft::Table;

use crate::{
    auth::function_access::InvocationSource,
    integration::function::{direct::DirectInvocation, version::LocalFunction},
    snapshot::owner::OwnerSnapshot,
};

impl OwnerSnapshot {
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
        if !self.has_function(name) {
            return Err(DirectInvocation::missing(caller, name, qualifier));
        }
        self.authorize_function_call(caller, name, qualifier, now).map_err(|reason| {
            let role = role_name(&caller.document).unwrap_or_default();
            let message = format!(
                "User: {} is not authorized to perform: lambda:InvokeFunction on resource: {} because {reason}",
                caller.account.session_arn(role, &caller.document.function_name),
                arn(&caller.account, name, qualifier)
            );
            Diagnostic::error(DirectInvocation::DENIED, "", message)
        })?;
        // A remote function signs with its own owner's credential.
        let credentials = self.credentials().in_scope(self.scope.teams.scope(Table::Function, name));
        self.functions.resolve_direct(caller, name, qualifier, &credentials)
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
        let permission = self.functions.direct_permission(name, qualifier, &role.arn, &self.scope);
        let permission = permission.ok_or("no policy allows it")?;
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
