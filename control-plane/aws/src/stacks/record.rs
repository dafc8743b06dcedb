//! The stored state of stacks, as encrypted JSON. Later releases must read these fields, and give new ones a default.

pub(super) mod treatment;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use sluice_admin::{StackCaller, StackOwner};
use sluice_cloudformation::{Dialect, Sensitivity};

use self::treatment::{Mode, Overrides, Treatment};
use super::{
    resource_type::{Physical, Properties},
    secrets::{MASK, Secrets},
};

pub(super) const STACK_TYPE: &str = "AWS::CloudFormation::Stack";

/// The status of a stack or a resource.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(super) enum Status {
    #[default]
    ReviewInProgress,
    CreateInProgress,
    CreateFailed,
    CreateComplete,
    RollbackInProgress,
    RollbackFailed,
    RollbackComplete,
    UpdateInProgress,
    UpdateFailed,
    UpdateCompleteCleanupInProgress,
    UpdateComplete,
    UpdateRollbackInProgress,
    UpdateRollbackFailed,
    UpdateRollbackCompleteCleanupInProgress,
    UpdateRollbackComplete,
    DeleteInProgress,
    DeleteFailed,
    DeleteComplete,
    DeleteSkipped,
}

impl Status {
    /// Returns whether a stack in this status needs a runner.
    pub(super) fn is_running(self) -> bool {
        self.is_rollback()
            || matches!(
                self,
                Self::CreateInProgress
                    | Self::UpdateInProgress
                    | Self::UpdateCompleteCleanupInProgress
                    | Self::DeleteInProgress
            )
    }

    /// Returns whether an operation has failed without a rollback.
    pub(super) fn has_failed_changes(self) -> bool {
        matches!(self, Self::CreateFailed | Self::UpdateFailed)
    }

    pub(super) fn is_rollback(self) -> bool {
        matches!(
            self,
            Self::RollbackInProgress | Self::UpdateRollbackInProgress | Self::UpdateRollbackCompleteCleanupInProgress
        )
    }
}

impl fmt::Display for Status {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(out)
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Stack {
    /// The UUID at the end of `id`. It starts the key of each of the stack's rows.
    pub(super) key: String,
    pub(super) id: String,
    pub(super) name: String,
    pub(super) region: String,
    /// Level 5. Whether the name is indexed with the region, so that other regions can use it too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_regional: bool,
    pub(super) status: Status,
    pub(super) reason: Option<String>,
    /// Whether a request has interrupted the runner, which has yet to add the event for `status`.
    pub(super) lacks_event: bool,
    pub(super) created_ms: u64,
    pub(super) updated_ms: Option<u64>,
    pub(super) deleted_ms: Option<u64>,
    pub(super) termination_protection: bool,
    /// The settings of the creation. Terraform replaces a stack if they appear to change.
    pub(super) disable_rollback: bool,
    pub(super) timeout_minutes: Option<u32>,
    /// The version that is deployed, or is being deployed.
    pub(super) version: Version,
    /// The version to which an update rolls back.
    pub(super) previous: Option<Version>,
    /// Counts the states to which a rollback could return. A rollback undoes what has the current number.
    pub(super) epoch: u64,
    pub(super) operation: StackOperation,
    pub(super) outputs: Vec<Output>,
    /// Level 4. The ID of the stack that contains this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) parent_id: Option<String>,
    /// Level 4. The outputs of `previous`, once a nested stack has replaced them. Its parent can still roll it back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) previous_outputs: Option<Vec<Output>>,
}

impl Stack {
    /// Returns whether the stack is being deleted because its creation, or the parent's operation that created it, has failed.
    pub(super) fn is_deleted_on_failure(&self) -> bool {
        self.status == Status::DeleteInProgress && self.operation.on_failure == OnFailure::Delete
    }

    /// Returns whether the stack is running an operation that its parent has started.
    pub(super) fn is_run_by_parent(&self) -> bool {
        self.status.is_running() && self.operation.parent.is_some()
    }
}

/// Returns the key in the ID of a stack.
pub(super) fn key_of(stack_id: &str) -> &str {
    stack_id.rsplit('/').next().unwrap_or_default()
}

/// The settings of one creation or update.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Version {
    /// The ID of the [`Definition`].
    pub(super) definition: String,
    pub(super) description: Option<String>,
    pub(super) parameters: BTreeMap<String, ParameterValue>,
    pub(super) tags: BTreeMap<String, String>,
    pub(super) capabilities: Vec<String>,
    /// Only reported. A stack always has its caller's rights.
    pub(super) role_arn: Option<String>,
    pub(super) imports: BTreeSet<String>,
    /// Level 4. The values of `Fn::GetStackOutput`. The other stacks can change during the operation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) stack_outputs: Vec<ReadOutput>,
    /// Level 4. The request's `ResourceTypes`, if the template has nested stacks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) resource_types: Option<Vec<String>>,
    /// Level 5. The target of the rewritten addresses of APIs. Without it, only outputs are rewritten.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) gateway: Option<crate::services::Gateway>,
    /// Level 5. The resources that the account's `stackOverrides` affect, by logical ID.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) treatments: BTreeMap<String, Treatment>,
    /// Level 5. The entries at the time of the plan, if the template has nested stacks, because the runner plans those again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) overrides: Option<Overrides>,
    /// Level 5. The entries and changes that have no effect, for the status reason of the complete stack.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) warning: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ParameterValue {
    pub(super) value: String,
    /// The value of the SSM parameter that `value` names.
    pub(super) resolved: Option<String>,
    pub(super) no_echo: bool,
}

impl ParameterValue {
    /// Masks a `NoEcho` value. Viewers see no value, because any parameter can be a function variable.
    pub(super) fn masked_for(&self, caller: &StackCaller) -> Self {
        if caller.is_deployer() && !self.no_echo {
            self.clone()
        } else {
            Self { value: MASK.to_owned(), resolved: None, no_echo: true }
        }
    }

    pub(super) fn effective(&self) -> &str {
        self.resolved.as_deref().unwrap_or(&self.value)
    }
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Definition {
    pub(super) original: String,
    /// The template after includes and transforms, so that a new leader needs neither.
    pub(super) processed: Value,
    /// Level 4. Whether `original` and its included files are read by CloudFormation's rules.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_aws_dialect: bool,
}

impl Definition {
    pub(super) fn dialect(&self) -> Dialect {
        if self.is_aws_dialect { Dialect::Aws } else { Dialect::Strict }
    }
}

/// An output of another stack, with the `StackName` and `Region` by which the template selects that stack.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct ReadOutput {
    pub(super) stack: String,
    pub(super) region: Option<String>,
    pub(super) output: Output,
}

/// The running or last operation of a stack.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct StackOperation {
    pub(super) id: String,
    pub(super) actor: String,
    /// The caller's identity, until the operation and its deferred cleanup end.
    pub(super) identity: Vec<u8>,
    /// The generation of the configuration. It differs after a restore.
    pub(super) generation: String,
    pub(super) started_ms: u64,
    pub(super) token: Option<String>,
    /// Level 6. The digest of the request, if it has a token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) request_digest: Option<String>,
    pub(super) change_set: Option<String>,
    pub(super) on_failure: OnFailure,
    pub(super) retain_except_on_create: bool,
    /// The logical IDs that a deletion retains or a rollback skips.
    pub(super) skipped: BTreeSet<String>,
    /// Level 4. The stages whose promotion a complete update awaits, in order to finish its cleanup.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) awaited: Vec<DeclaredStage>,
    /// Level 4. Set if the stack's parent has started the operation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) parent: Option<ParentOperation>,
}

/// The ID of a parent's operation, and the parent's epoch in it.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct ParentOperation {
    pub(super) id: String,
    pub(super) epoch: u64,
}

/// A stage of a REST API, and the deployment that the template gives it.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct DeclaredStage {
    /// The API's ID and the stage's name.
    pub(super) key: [String; 2],
    pub(super) deployment_id: String,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(super) enum OnFailure {
    #[default]
    Rollback,
    DoNothing,
    Delete,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Output {
    pub(super) key: String,
    pub(super) value: String,
    pub(super) description: Option<String>,
    pub(super) export_name: Option<String>,
    /// Whether the value may reveal a secret or a function variable.
    pub(super) is_sensitive: bool,
    /// Level 4. Whether the value depends on a secret, so that an importing stack cannot use it as a name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_secret: bool,
}

impl Output {
    pub(super) fn sensitivity(&self) -> Sensitivity {
        match (self.is_secret, self.is_sensitive) {
            (true, _) => Sensitivity::Secret,
            (_, true) => Sensitivity::Masked,
            _ => Sensitivity::Public,
        }
    }

    pub(super) fn value_for(&self, caller: &StackCaller) -> &str {
        if self.is_sensitive && !caller.is_deployer() { MASK } else { &self.value }
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct Export {
    pub(super) stack_id: String,
    pub(super) stack_name: String,
    pub(super) output: Output,
}

/// One physical resource. During a replacement, a logical ID has two.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Instance {
    /// Also the suffix of generated names.
    pub(super) id: String,
    pub(super) logical_id: String,
    pub(super) resource_type: String,
    /// Whether the resource stands for an outside one that the stack did not create.
    pub(super) is_mapped: bool,
    /// Orders the stack's instances by age.
    pub(super) sequence: u64,
    pub(super) created_epoch: u64,
    pub(super) status: Status,
    pub(super) reason: Option<String>,
    pub(super) updated_ms: u64,
    pub(super) physical: Option<Physical>,
    /// The key of the row that the creation wrote.
    pub(super) row_key: Option<Vec<String>>,
    /// The settings of the creation, or of the last complete update.
    pub(super) settings: Settings,
    /// The settings of an update that is running, or that failed halfway.
    pub(super) attempt: Option<Settings>,
    /// An epoch, and the settings before the first update in it.
    pub(super) previous: Option<(u64, Settings)>,
    /// Level 4. The epoch in which this replaced instance became the current one again, and its `sequence` until then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) reinstated: Option<(u64, u64)>,
}

impl Instance {
    pub(super) fn owner(&self, stack: &Stack) -> StackOwner {
        StackOwner::new(&stack.key, &self.id, &self.logical_id)
    }

    /// Returns whether the creation is complete and the deletion has not started.
    pub(super) fn is_usable(&self) -> bool {
        matches!(
            self.status,
            Status::CreateComplete | Status::UpdateInProgress | Status::UpdateFailed | Status::UpdateComplete
        )
    }

    pub(super) fn is_skipped(&self) -> bool {
        self.settings.treatment.mode == Mode::Skipped
    }

    /// Returns whether a resource of this type modifies the instance. One that is no longer skipped is added instead.
    pub(super) fn precedes(&self, type_name: &str) -> bool {
        self.is_usable() && (!self.is_skipped() || self.resource_type == type_name)
    }

    /// Returns what the account's `stackOverrides` mean for the resource.
    pub(super) fn treatment_warning(&self) -> Option<String> {
        self.settings.treatment.warning(&self.logical_id, self.settings.declared.values())
    }

    pub(super) fn is_nested(&self) -> bool {
        self.resource_type == STACK_TYPE
    }

    pub(super) fn physical_id(&self) -> &str {
        self.physical.as_ref().map_or("", |physical| &physical.id)
    }
}

/// A resource's entry in the template, evaluated.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Settings {
    /// The properties, with dynamic references as written.
    pub(super) declared: Properties,
    /// The resolved form of each string that contains a dynamic reference.
    pub(super) resolved: BTreeMap<String, String>,
    pub(super) secrets: Secrets,
    pub(super) dependencies: BTreeSet<String>,
    pub(super) on_delete: Retention,
    pub(super) on_replace: Retention,
    /// Level 5.
    #[serde(default, skip_serializing_if = "Treatment::is_default")]
    pub(super) treatment: Treatment,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Retention {
    #[default]
    Delete,
    Retain,
    RetainExceptOnCreate,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Event {
    pub(super) number: u64,
    pub(super) time_ms: u64,
    pub(super) logical_id: String,
    pub(super) physical_id: String,
    pub(super) resource_type: String,
    pub(super) status: Status,
    pub(super) reason: Option<String>,
    pub(super) token: Option<String>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct ChangeSet {
    pub(super) id: String,
    pub(super) name: String,
    pub(super) description: Option<String>,
    pub(super) token: Option<String>,
    /// Level 6. The digest of the request, if it has a token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) request_digest: Option<String>,
    pub(super) created_ms: u64,
    pub(super) on_failure: Option<OnFailure>,
    pub(super) version: Version,
    /// `None` if executing the change set would have no effect.
    pub(super) changes: Option<Vec<Change>>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Change {
    pub(super) action: ChangeAction,
    pub(super) logical_id: String,
    pub(super) physical_id: Option<String>,
    pub(super) resource_type: String,
    /// Each modified property, and whether it replaces the resource.
    pub(super) properties: BTreeMap<String, bool>,
    /// Level 4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) details: Option<ChangeDetails>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct ChangeDetails {
    /// The properties that change only if a value that they read does, each with the resource or attribute that has this value.
    pub(super) dynamic: BTreeMap<String, Option<String>>,
    /// The properties before and after the change, with their secrets masked.
    pub(super) before: Option<Properties>,
    pub(super) after: Option<Properties>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) nested: Option<NestedChanges>,
}

/// The changes in a nested stack.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct NestedChanges {
    /// The UUID in the ID by which clients describe them.
    pub(super) key: String,
    pub(super) changes: Vec<Change>,
}

impl Change {
    pub(super) fn is_replacement(&self) -> bool {
        self.properties.values().any(|replaces| *replaces)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum ChangeAction {
    Add,
    Modify,
    Remove,
}
