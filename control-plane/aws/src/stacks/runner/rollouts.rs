//! Defers the deletions of an update while a stage serves the baseline of a rollout, which may need the old resources.
//!
//! The update completes, so that clients return and a later update can replace the rollout. The leader resumes the cleanup after the
//! promotion. If the rollout ends in another way, the baseline stays in service, and so do its resources.

use serde_json::Value;
use sluice_model::rollout::PROMOTED;
use sluice_plan::document::read;
use sluice_proto::model::Stage;

use crate::stacks::{
    record::{DeclaredStage, Instance, Stack},
    store::State,
};

impl State {
    /// Returns whether a stage serves the baseline of a rollout instead of its declared deployment. Any deployment that an operator
    /// chooses after the declared one was rejected counts as the baseline.
    pub(super) fn serves_baseline(&self, declared: &DeclaredStage) -> bool {
        let Some(found) = self.0.read(|view| read::find::<Stage>(view, &declared.key)) else { return false };
        let Stage { deployment_id, rollout, .. } = found.document;
        deployment_id != declared.deployment_id
            && rollout.is_some_and(|rollout| {
                rollout.baseline_deployment_id == deployment_id
                    || (rollout.deployment_id == declared.deployment_id && rollout.state != PROMOTED)
            })
    }

    /// Returns whether a stack has a deferred cleanup that can run now.
    pub(super) fn is_cleanup_due(&self, stack: &Stack) -> bool {
        let awaited = &stack.operation.awaited;
        !awaited.is_empty() && !awaited.iter().any(|stage| self.serves_baseline(stage))
    }
}

impl Instance {
    /// Returns the stage to which this resource deploys a REST API.
    pub(super) fn declared_stage(&self) -> Option<DeclaredStage> {
        let property = |name: &str| {
            let value = self.settings.properties().shift_remove(name)?;
            Some(if let Value::String(text) = value { text } else { value.to_string() })
        };
        let (name, deployment_id) = match self.resource_type.as_str() {
            "AWS::ApiGateway::Stage" => (self.physical_id().to_owned(), property("DeploymentId")?),
            "AWS::ApiGateway::Deployment" => (property("StageName")?, self.physical_id().to_owned()),
            _ => return None,
        };
        Some(DeclaredStage { key: [property("RestApiId")?, name], deployment_id })
            .filter(|stage| !stage.key[1].is_empty())
    }

    /// Returns whether a deployment may need this resource to serve requests.
    ///
    /// A deployment has its own copy of its API's contents, and the stage defers the deletion of the deployment itself. Removing a
    /// caller's key or rights must never wait.
    pub(super) fn may_back_deployment(&self) -> bool {
        match self.resource_type.trim_start_matches("AWS::") {
            _ if !self.is_usable() => false,
            "ApiGateway::VpcLink" | "ApiGatewayV2::VpcLink" => true,
            "IAM::User" | "IAM::AccessKey" => false,
            "IAM::ManagedPolicy" => !self.settings.declared.contains_key("Users"),
            name => !["ApiGateway", "CertificateManager", "WAFv2"].iter().any(|service| name.starts_with(service)),
        }
    }
}
