//! Released lookups that take no owner. Sluice itself uses [`OwnerSnapshot`](crate::OwnerSnapshot).

use std::sync::Arc;

use sluice_model::Diagnostic;
use sluice_proto::raft::Table;

use crate::{CompiledStage, Credentials, DirectInvocation, LocalFunction, QueueSource, Snapshot, auth::iam::Identity};

impl Snapshot {
    /// Returns whether any owner has a function of this name.
    #[deprecated(note = "use `OwnerSnapshot::has_function`")]
    pub fn has_function(&self, name: &str) -> bool {
        self.for_function(name).is_some()
    }

    /// Returns a version of any owner's local function.
    #[deprecated(note = "use `OwnerSnapshot::function_version`")]
    pub fn function_version(&self, name: &str, version: &str) -> Option<Arc<LocalFunction>> {
        self.for_function(name)?.function_version(name, version)
    }

    /// Returns an event source mapping of any owner's function, if it is enabled.
    #[deprecated(note = "use `OwnerSnapshot::queue_source`")]
    pub fn queue_source(&self, function: &str, id: u64) -> Option<&Arc<QueueSource>> {
        self.callees.functions.queue_source(function, id)
    }

    /// Returns the credentials that a function can use. In a cluster with teams, a missing function has none.
    #[deprecated(note = "use `OwnerSnapshot::credentials`")]
    pub fn function_credentials(&self, name: &str) -> Credentials {
        if self.teams.is_empty() {
            return self.credentials().clone();
        }
        self.for_function(name).map(|owner| owner.credentials().clone()).unwrap_or_default()
    }

    /// Returns a function's IAM role, if the role exists and has the function's owner.
    #[deprecated(note = "use `OwnerSnapshot::function_role`")]
    pub fn function_role(&self, function: &LocalFunction) -> Option<&Identity> {
        let team = self.teams.owner_name(Table::Function, &function.document.function_name);
        self.identities.role(sluice_model::function::role_name(&function.document)?, team.as_deref())
    }

    /// Authorizes and resolves `caller`'s invocation of the function `name`.
    ///
    /// # Errors
    /// As [`OwnerSnapshot::resolve_invocation`](crate::OwnerSnapshot::resolve_invocation).
    #[deprecated(note = "use `OwnerSnapshot::resolve_invocation`")]
    pub fn resolve_invocation(
        &self,
        caller: &LocalFunction,
        name: &str,
        qualifier: Option<&str>,
        now: u64,
    ) -> Result<DirectInvocation, Diagnostic> {
        let owner = self.for_holder(Table::Function, &caller.document.function_name);
        owner.resolve_invocation(caller, name, qualifier, now)
    }

    /// Returns whether a function may call the stage's `@connections` API.
    #[deprecated(note = "use `OwnerSnapshot::may_manage_connections`")]
    pub fn function_may_manage_connections(
        &self,
        function: &str,
        stage: &CompiledStage,
        method: &str,
        now: u64,
    ) -> bool {
        self.for_holder(Table::Function, function).may_manage_connections(function, stage, method, now)
    }
}
