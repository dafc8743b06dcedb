//! Lets a resource type call operations as the stack's caller.

use std::{
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use serde_json::Value;
use sluice_admin::{
    AdminChannel, ClientCredential, EntryPoint, ImportReservation, OutsideClient, StackOwner, StackStep, StackStore,
};
use sluice_model::{AwsAccount, CredentialKey};
use sluice_plan::document::read;
use sluice_proto::{
    model::Stage,
    raft::{IamAction, IamTags, Table},
};
use tonic::Status;

use super::{
    record::{self, Event, Instance, Settings, Stack},
    resource_type::{Physical, StepError},
    runner::slots::{OutsideWait, OutsideWaits},
    store::{Records, State, Transaction},
};
use crate::{
    client::AdminClient,
    error::{AwsError, Result},
    operation::{Call, Caller, Input, Operation, Service, import_memory, request_tags::request_tags},
};

/// Returns the IAM actions that the management port requires for a request.
type ActionTable = fn(&Service, &Operation, &Input, &AwsAccount) -> Result<Vec<IamAction>, AwsError>;

/// The services of one node that runners use.
#[derive(Clone)]
pub(crate) struct Engine {
    pub(crate) entry_point: EntryPoint,
    pub(crate) actions: ActionTable,
    pub(super) outside_waits: OutsideWaits,
    pub(crate) is_trial: bool,
    /// Replaces AWS's default for `ServiceTimeout`.
    pub(crate) custom_resource_timeout: Option<Duration>,
}

impl Engine {
    pub(crate) fn new(entry_point: EntryPoint, actions: ActionTable) -> Self {
        Self {
            entry_point,
            actions,
            outside_waits: OutsideWaits::default(),
            is_trial: false,
            custom_resource_timeout: None,
        }
    }

    pub(super) fn store(&self) -> &StackStore {
        self.entry_point.stack_store()
    }

    /// Returns this node's records of all stacks. On the leader, they include every change that a runner has committed.
    pub(super) fn records(&self) -> Result<Records> {
        Ok(Records::new(self.store().snapshot()?))
    }

    /// Returns this node's state, as the owner of a stack sees it.
    pub(super) fn state(&self, stack_key: &str) -> Result<State> {
        Ok(self.records()?.state_of(stack_key))
    }

    /// Like [`Self::state`], but includes everything that was committed before the call.
    pub(super) async fn fresh_state(&self, stack_key: &str) -> Result<State> {
        Ok(Records::new(self.store().fresh_snapshot().await?).state_of(stack_key))
    }
}

/// One step on one resource.
pub(crate) struct Context {
    engine: Engine,
    stack: Arc<Stack>,
    lease: String,
    owner: StackOwner,
    /// The resource at the start of the step.
    pub(super) instance: Box<Instance>,
    /// Whether the outside service has been reached, so that the step waits for it from now on.
    pub(super) has_reached_service: AtomicBool,
    /// Whether a mapping or another stack names the resource that the step updates.
    pub(super) is_claimed: bool,
    /// Whether that resource has something that its template cannot create again.
    pub(super) holds_data: bool,
    step: Arc<StackStep>,
    account: AwsAccount,
    cluster_account: AwsAccount,
    key: CredentialKey,
}

impl Context {
    /// Frees the stack's slot until the result is dropped.
    pub(super) fn wait_outside(&self) -> OutsideWait {
        self.engine.outside_waits.begin(&self.stack.key)
    }

    pub(super) fn new(
        engine: &Engine,
        stack: &Arc<Stack>,
        lease: &str,
        instance: &Instance,
        table: Option<Table>,
    ) -> Result<Self> {
        let state = engine.state(&stack.key)?;
        let owner = instance.owner(stack);
        Ok(Self {
            engine: engine.clone(),
            stack: Arc::clone(stack),
            lease: lease.to_owned(),
            step: Arc::new(StackStep::new(owner.clone(), lease, table, instance.row_key.clone())),
            owner,
            instance: Box::new(instance.clone()),
            has_reached_service: AtomicBool::new(false),
            is_claimed: false,
            holds_data: false,
            account: state.account(Some(&stack.region)),
            cluster_account: state.account(None),
            key: state.0.key().clone(),
        })
    }

    pub(super) fn state(&self) -> Result<State> {
        self.engine.state(&self.stack.key)
    }

    /// Checks the IAM actions of an operation, and returns its call.
    pub(crate) fn authorize(&self, service: &Service, operation: &Operation, input: Input) -> Result<Call, StepError> {
        let actions = (self.engine.actions)(service, operation, &input, &self.cluster_account)?;
        let admin = self.client(Some((actions, request_tags(service, operation, &input))))?;
        Ok(Call { admin, input, caller: Caller { identity: None }, region: Some(self.stack.region.clone()) })
    }

    /// Waits for the memory to load the API definition in the `body` of an import.
    pub(crate) async fn reserve_import(
        &self,
        operation: &str,
        body: &Bytes,
    ) -> Result<Option<ImportReservation>, StepError> {
        let owner = self.state()?.owner();
        Ok(import_memory::reserve(self.engine.entry_point.import_memory(), owner.team(), operation, body).await?)
    }

    /// Checks one IAM action, and returns a client for direct access to documents.
    pub(crate) fn admin(&self, action: &str, resource: &str) -> Result<AdminClient, StepError> {
        self.client(Some((
            vec![IamAction { action: action.to_owned(), resource: resource.to_owned() }],
            Some(IamTags::default()),
        )))
    }

    /// Returns a client that is authorized for `actions`, or else for the request that started the operation.
    ///
    /// Use it for one operation: like those of a request to the management port, its reads share a read barrier until it writes.
    pub(super) fn client(&self, actions: Option<(Vec<IamAction>, Option<IamTags>)>) -> Result<AdminClient, StepError> {
        let secrets = self.settings().flat_map(|settings| settings.secrets.iter());
        self.step.set_secrets(secrets.map(str::to_owned).collect());
        let (credential, address) =
            self.engine.store().authorize_step(&self.stack.operation.identity, Arc::clone(&self.step), actions)?;
        Ok(AdminClient::new(AdminChannel::for_request(
            self.engine.entry_point.clone(),
            ClientCredential::Stack(credential),
            address,
        )))
    }

    /// Returns a client for staged artifacts and outside services. It authorizes each call.
    pub(super) fn outside(&self) -> Result<OutsideClient, StepError> {
        Ok(self.client(None)?.channel().outside().in_region(Some(&self.stack.region)))
    }

    /// Confirms with a majority that this runner has not been replaced. Needed before an effect outside the cluster.
    pub(super) async fn confirm_lease(&self) -> Result<State> {
        let state = self.engine.fresh_state(&self.stack.key).await?;
        state.0.renew_lease(&self.stack.key, &self.lease)?;
        Ok(state)
    }

    pub(crate) async fn read_object(
        &self,
        bucket: &str,
        key: &str,
        version: Option<&str>,
        bytes_max: usize,
    ) -> Result<Bytes, StepError> {
        let _wait = self.wait_outside();
        Ok(self.outside()?.get_object(bucket, key, version, bytes_max).await.map_err(Status::from)?)
    }

    /// Sets the result that is committed with the step's first change, for a new leader to continue from.
    pub(crate) fn set_receipt(&self, physical: &Physical) {
        self.step
            .set_result(STANDARD.encode(self.key.seal_stack_data(&serde_json::to_vec(physical).unwrap_or_default())));
    }

    /// Returns `STACK-LOGICALID-SUFFIX`, which is the same in every step on this physical resource.
    pub(crate) fn generated_name(&self, chars_max: usize) -> String {
        let stack = self.stack_name();
        let logical_id = self.logical_id();
        let available = chars_max.saturating_sub(self.seed().len() + 2);
        let stack_chars = stack.len().min(available.saturating_sub(logical_id.len()).max(available / 2));
        let id_chars = available - stack_chars;
        format!("{stack:.stack_chars$}-{logical_id:.id_chars$}-{}", self.seed())
    }

    pub(crate) fn seed(&self) -> &str {
        &self.owner.instance
    }

    /// Returns the account, in the stack's region.
    pub(crate) fn account(&self) -> &AwsAccount {
        &self.account
    }

    pub(crate) fn stack_name(&self) -> &str {
        &self.stack.name
    }

    pub(crate) fn logical_id(&self) -> &str {
        &self.owner.logical_id
    }

    /// Returns the engine, the stack and the lease of the runner, for a type that stores records of its own.
    pub(super) fn runner(&self) -> (&Engine, &Stack, &str) {
        (&self.engine, &self.stack, &self.lease)
    }

    pub(super) fn type_name(&self) -> &str {
        &self.instance.resource_type
    }

    /// Returns the settings that the step starts from and leads to.
    pub(super) fn settings(&self) -> impl Iterator<Item = &Settings> {
        self.instance.attempt.iter().chain([&self.instance.settings])
    }

    /// Returns whether a request has ended the operation that this step belongs to.
    pub(super) fn is_cancelled(&self) -> Result<bool> {
        let state = self.state()?;
        let stored = state.stack_by_key(&self.stack.key)?;
        Ok(stored.is_none_or(|stored| stored.operation.id != self.stack.operation.id)
            || state.is_abandoned(&self.stack))
    }

    /// Adds an event for each guard that the step's changes have weakened.
    pub(super) async fn report_weakened_guards(&self) -> Result<()> {
        for warning in self.step.take_warnings() {
            self.report(&format!("Warning: {} [{}]", warning.message, warning.code)).await?;
        }
        Ok(())
    }

    /// Adds an event about the running step.
    pub(crate) async fn report(&self, reason: &str) -> Result<()> {
        let reason = self.settings().fold(reason.to_owned(), |text, settings| settings.redact(&text));
        let status = match self.instance.status {
            status @ (record::Status::CreateInProgress | record::Status::DeleteInProgress) => status,
            _ => record::Status::UpdateInProgress,
        };
        let event = Event {
            logical_id: self.logical_id().to_owned(),
            physical_id: self.instance.physical_id().to_owned(),
            resource_type: self.type_name().to_owned(),
            status,
            reason: Some(reason),
            ..Event::default()
        };
        let mut transaction = Transaction::new(self.state()?);
        transaction.rows.push(transaction.state.0.renew_lease(&self.stack.key, &self.lease)?);
        transaction.add_event(&self.stack, event)?;
        Ok(self.engine.store().commit(transaction.rows).await?)
    }

    pub(crate) fn is_rollback(&self) -> bool {
        self.stack.status.is_rollback()
    }

    /// Returns whether the operation that created the resource has not succeeded, or not yet.
    pub(crate) fn is_creation_unconfirmed(&self) -> bool {
        // A nested stack that is complete ends its epoch, but its parent can still undo it.
        self.instance.created_epoch == self.stack.epoch || self.stack.is_deleted_on_failure()
    }

    /// Returns the number that an update of the stack shares with its rollback.
    pub(crate) fn epoch(&self) -> u64 {
        self.stack.epoch
    }

    pub(crate) fn has_fourth_level(&self) -> bool {
        self.has_level(sluice_model::level::FOURTH)
    }

    pub(crate) fn has_level(&self, level: u32) -> bool {
        self.state().is_ok_and(|state| state.0.read(|view| view.level()) >= level)
    }

    pub(crate) fn has_deployment(&self, api_id: &str, id: &str) -> bool {
        self.state().is_ok_and(|state| state.0.read(|view| view.deployment(api_id, id).is_some()))
    }

    /// Returns whether a stage serves a deployment only because the automatic rollout of its successor was not promoted.
    pub(crate) fn is_rollout_baseline(&self, stage_key: [&str; 2], deployment_id: &str) -> bool {
        let key = stage_key.map(str::to_owned);
        let stage = self.state().ok().and_then(|state| state.0.read(|view| read::find::<Stage>(view, &key)));
        let rollout = stage.and_then(|found| found.document.rollout);
        rollout.is_some_and(|rollout| rollout.automatic() && rollout.baseline_deployment_id == deployment_id)
    }

    /// Returns whether the inline policy of a role or user is no longer the one that this resource added.
    pub(crate) fn is_inline_policy_lost(&self, table: Table, holder: String, name: &str) -> Result<bool> {
        let holder = sluice_proto::raft::RowRef { table: table.into(), key: vec![holder] };
        Ok(self.state()?.0.is_inline_policy_lost(&self.owner, &holder, name))
    }

    /// Returns a property of the resource that has replaced this one.
    pub(crate) fn successor_property(&self, name: &str) -> Option<Value> {
        let resources = self.state().ok()?.resources(&self.stack).ok()?;
        let successor = resources.get(self.logical_id()).filter(|other| other.sequence > self.instance.sequence)?;
        successor.settings.declared.get(name).filter(|_| successor.is_usable()).cloned()
    }

    /// Returns whether this stack created a row.
    pub(crate) fn owns(&self, table: Table, key: &[&str]) -> bool {
        let key: Vec<_> = key.iter().map(|part| (*part).to_owned()).collect();
        self.state()
            .ok()
            .and_then(|state| state.0.owner(table, &key))
            .is_some_and(|owner| owner.stack == self.stack.key)
    }
}
