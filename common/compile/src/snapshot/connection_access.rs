//! Decides whether a function that runs on a data node may use the `@connections` API of a stage.

use std::borrow::Cow;

use sluice_policy::{Asked, Facts, Verdict};
use sluice_proto::raft::Table;

use crate::{
    snapshot::owner::OwnerSnapshot,
    stage::{CompiledIntegration, CompiledStage},
};

/// The IAM action of all `@connections` requests.
pub const MANAGE_CONNECTIONS: &str = "execute-api:ManageConnections";

/// Returns the ARN of an `@connections` request. As on AWS, it has a placeholder instead of the connection ID.
pub fn connections_arn(stage: &CompiledStage, method: &str) -> String {
    format!("{}/{}/{method}/@connections/{{connectionId}}", stage.main.api.arn, stage.name)
}

/// The condition keys of a function's request.
struct FunctionFacts<'a> {
    role_arn: &'a str,
    now: u64,
}

impl Facts for FunctionFacts<'_> {
    fn fact(&self, key: &str) -> Option<Cow<'_, str>> {
        match key {
            "aws:principalarn" => Some(self.role_arn.into()),
            "aws:securetransport" => Some("true".into()),
            "aws:currenttime" | "aws:epochtime" => Some(self.now.to_string().into()),
            _ => None,
        }
    }
}

impl OwnerSnapshot {
    /// Returns whether the owner's function may call the stage's `@connections` API. The stage's own integrations may do so unless their role
    /// denies it. Other functions need an explicit allow, which does not reach beyond their team.
    ///
    /// `method` is the HTTP method, and `now` is in Unix seconds.
    pub fn may_manage_connections(&self, function: &str, stage: &CompiledStage, method: &str, now: u64) -> bool {
        if !self.owns_function(function) {
            return false;
        }
        let team = self.scope.team_name();
        let is_foreign = team.is_some() && !self.scope.owns(Table::RestApi, &stage.api_id);
        let role = self.functions.role_name(function).and_then(|name| self.identities.role(name, team.as_deref()));
        let verdict = role.map_or(Verdict::Silent, |role| {
            let facts = FunctionFacts { role_arn: &role.arn, now };
            role.judge(&Asked { action: MANAGE_CONNECTIONS, resource: &connections_arn(stage, method), facts: &facts })
        });
        let is_function = |integration: &CompiledIntegration| match integration {
            CompiledIntegration::Function(call) | CompiledIntegration::MappedFunction(_, call) => {
                call.local.as_ref().is_some_and(|local| local.document.function_name == function)
            }
            _ => false,
        };
        match verdict {
            Verdict::Allowed if !is_foreign => true,
            Verdict::Denied => false,
            Verdict::Allowed | Verdict::Silent => {
                stage.main.methods.iter().any(|method| is_function(&method.integration))
            }
        }
    }
}
