//! The part of a snapshot that one owner can refer to. A name is looked up here, so that another owner's object counts as missing.

use std::sync::Arc;

use sluice_model::{function::role_name, owner::OwnerId};
use sluice_proto::raft::Table;

use crate::{
    auth::iam::{Identities, Identity},
    integration::{
        credential::Credentials,
        function::{Functions, queue_source::QueueSource, version::LocalFunction},
    },
    snapshot::Snapshot,
    team::{CompiledTeam, ReferenceScope},
};

/// The functions, roles and credentials that one owner has or shares. Cheap to clone.
#[derive(Debug, Clone)]
pub struct OwnerSnapshot {
    pub(super) scope: ReferenceScope,
    pub(super) functions: Functions,
    pub(super) identities: Identities,
    credentials: Credentials,
}

impl Snapshot {
    /// Returns the view of the owner with this ID, unless it is a team that no longer exists.
    pub fn for_owner(&self, owner: &OwnerId) -> Option<OwnerSnapshot> {
        Some(self.in_scope(self.teams.scope_by_id(owner)?))
    }

    /// Returns the view of a function's present owner, if the function exists.
    ///
    /// This is for a function that the node itself runs. Never pass a name that another object refers to.
    pub fn for_function(&self, name: &str) -> Option<OwnerSnapshot> {
        self.callees.functions.contains(name).then(|| self.for_holder(Table::Function, name))
    }

    /// Returns the view for a process of `function`. A process can outlive its function, and its owner is then known only without teams.
    pub fn for_process(&self, function: &LocalFunction) -> Option<OwnerSnapshot> {
        if self.teams.is_empty() {
            return self.for_owner(&OwnerId::platform());
        }
        self.for_function(&function.document.function_name)
    }

    pub(super) fn for_holder(&self, table: Table, id: &str) -> OwnerSnapshot {
        self.in_scope(self.teams.scope(table, id))
    }

    fn in_scope(&self, scope: ReferenceScope) -> OwnerSnapshot {
        OwnerSnapshot {
            functions: self.callees.functions.clone(),
            identities: self.identities.clone(),
            credentials: self.callees.credentials.in_scope(scope.clone()),
            scope,
        }
    }
}

impl OwnerSnapshot {
    /// Returns the owner's ID.
    pub fn id(&self) -> OwnerId {
        self.team().map_or_else(OwnerId::platform, |team| team.id.clone())
    }

    /// Returns the owner's limits, unless it is the platform.
    pub fn team(&self) -> Option<&Arc<CompiledTeam>> {
        self.scope.team()
    }

    /// Returns the credentials that the owner can use.
    pub fn credentials(&self) -> &Credentials {
        &self.credentials
    }

    /// Returns whether the owner has or shares a function.
    pub fn has_function(&self, name: &str) -> bool {
        self.functions.contains(name) && self.scope.includes_function(name)
    }

    /// Returns whether the owner has a function, and does not only share it.
    pub fn owns_function(&self, name: &str) -> bool {
        self.functions.contains(name) && self.scope.owns(Table::Function, name)
    }

    /// Returns whether the owner has or shares an existing API.
    pub fn includes_api(&self, id: &str) -> bool {
        self.scope.includes(Table::RestApi, id)
    }

    /// Returns whether the owner has or shares an existing custom domain.
    pub fn includes_domain(&self, name: &str) -> bool {
        self.scope.includes(Table::DomainName, name)
    }

    /// Returns a version of one of the owner's own local functions.
    pub fn function_version(&self, name: &str, qualifier: &str) -> Option<Arc<LocalFunction>> {
        self.functions.version(name, qualifier).filter(|_| self.owns_function(name))
    }

    /// Returns an event source mapping of one of the owner's own functions, if it is enabled.
    pub fn queue_source(&self, function: &str, id: u64) -> Option<&Arc<QueueSource>> {
        self.functions.queue_source(function, id).filter(|_| self.owns_function(function))
    }

    /// Returns the IAM role that a function names, if the owner has it.
    pub fn function_role(&self, function: &LocalFunction) -> Option<&Identity> {
        self.identities.role(role_name(&function.document)?, self.scope.team_name().as_deref())
    }
}
