//! Translates admin operations into row changes, with one module per resource kind.
//!
//! Planning reads one state view and has no side effects. The changes include the row versions that they depend on, so the state machine
//! rejects a plan invalidated by a concurrent write. The caller proposes the change and retries.

mod account;
mod alarm;
mod api;
mod auto_deploy;
mod callees;
mod closed;
mod credential;
mod deploy;
mod deployment;
mod dry_run;
mod edge;
mod function;
mod iam;
mod log_group;
mod row;
mod served;
mod stage;
mod tools;
mod usage;
mod vpc_link;

use prost::Message as _;
use sluice_model::{
    Digest, LEVEL, catalog::describe, level::FOURTH, match_document, native_settings::level_of_removed,
};
use sluice_proto::{
    admin::{Delete, Operation, Patch, Put, operation},
    model::{Diagnostic, Document, DomainName, Kind, Ref, document},
    raft::{PutRow, RowChange, RowRef, Stamp},
};
use sluice_state::OwnerView;

use self::row::expect;
use crate::{
    StateView,
    command::level::{level_fits, require_level},
    document::{
        ids::Ids,
        lost_fields::level_of_lost_fields,
        patch,
        read::{self, Found},
        resource_kind::{KindLayout, ResourceKind, kind_of, level_of, ref_of},
    },
    error::AdminError,
    team::{chosen_id_claims, explain_missing, select_owner},
};

pub(crate) use crate::document::change::PENDING;
pub use crate::document::{
    canary::canary_as_stage,
    change::{checked, put_row, removal},
};
pub use account::implicit_foreign_accounts;
pub(crate) use auto_deploy::AutoDeployed;
pub use auto_deploy::{changed_apis, has_failed_deployment};
pub(crate) use closed::newly_closed;
pub(crate) use deploy::deploy_planned;
pub use dry_run::DryRun;
pub(crate) use edge::{WafTarget, removed_client_certificate};
pub use function::layer::unmapped_layer;
pub use iam::ACCESS_KEY;
pub(crate) use served::DeployedRoutes;
pub(crate) use stage::{no_canary, stage_row, stage_stamped, unserved_settings};
pub use stage::{
    review::{StageReview, StageReviewCache},
    rollout::{AlarmStatus, alarm_status},
    rollout_state::{restart_step, with_state},
};
pub use tools::{FunctionHosts, Tools};
pub(crate) use usage::is_developer_key;
pub use usage::{Developer, developer_keys, joined, key_fields, key_row, printable, shared_stage, without_secrets};

/// Maximum number of operations in one change.
const OPERATIONS_MAX: usize = 1_000;

/// Translates the operations of one request into row changes.
#[non_exhaustive]
pub struct Planner<'a> {
    /// The state, including the effects of earlier operations of the same change.
    pub view: &'a StateView<'a>,
    /// The node's shared services and caches.
    pub tools: &'a Tools,
    /// Generates the IDs of new resources.
    pub ids: &'a mut Ids,
    /// The current Unix time in milliseconds, never earlier than the last command's timestamp.
    pub(crate) now_ms: u64,
}

/// The planned row changes and result of one operation.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct OperationPlan {
    /// The row changes to commit.
    pub rows: Vec<RowChange>,
    /// The result to return once the rows are committed.
    pub result: OperationResult,
    /// Problems that do not prevent the change.
    pub warnings: Vec<Diagnostic>,
}

/// The result of one operation, as returned to the caller. A deletion has no document.
#[derive(Debug, Clone, Default, PartialEq)]
#[non_exhaustive]
pub struct OperationResult {
    /// The kind and IDs of the resource.
    pub name: Ref,
    /// The resource after the change.
    pub document: Option<Document>,
}

/// Like [`plan_for_owner`]. A view of all owners counts as the platform's.
#[deprecated(note = "use `plan_for_owner`")]
pub fn plan(
    base: &StateView,
    tools: &Tools,
    ids: &mut Ids,
    stamp: &Stamp,
    operations: &[Operation],
) -> Result<Vec<OperationPlan>, AdminError> {
    plan_for_owner(&OwnerView::new(base), tools, ids, stamp, operations)
}

/// Plans all operations of a change against `base`. Each sees the effects of the earlier ones.
///
/// # Errors
/// The error of the first operation that fails. With several operations, its field paths start with `operations[n]`.
pub fn plan_for_owner(
    base: &OwnerView<'_>,
    tools: &Tools,
    ids: &mut Ids,
    stamp: &Stamp,
    operations: &[Operation],
) -> Result<Vec<OperationPlan>, AdminError> {
    if operations.is_empty() || operations.len() > OPERATIONS_MAX {
        let message = format!("expected 1 to {OPERATIONS_MAX} operations, found {}", operations.len());
        return Err(AdminError::invalid("operations", message, ""));
    }
    let mut dry_run = DryRun::new(base, stamp);
    let mut planned = Vec::with_capacity(operations.len());
    for (index, operation) in operations.iter().enumerate() {
        let place = |error: AdminError| match operations.len() {
            1 => error,
            _ => error.under(&format!("operations[{index}]")),
        };
        ids.start_operation(index);
        let (view, warning) = select_owner(dry_run.view(), operation).map_err(place)?;
        let next = Planner::for_owner(&view, tools, ids, stamp).operation(operation);
        let mut next = next.map_err(|error| place(explain_missing(&view, error)))?;
        next.warnings.extend(warning);
        if index + 1 < operations.len() {
            dry_run.play(&next.rows).map_err(place)?;
        }
        planned.push(next);
    }
    let rows: Vec<&RowChange> = planned.iter().flat_map(|plan| &plan.rows).collect();
    let api_ids = changed_apis(dry_run.view(), rows.iter().copied());
    if let Some(last) = planned.last().filter(|_| !api_ids.is_empty()) {
        dry_run.play(&last.rows)?;
        let view = OwnerView::new(dry_run.view());
        let mut planner = Planner::for_owner(&view, tools, ids, stamp);
        let deployed = planner.auto_deploy(base, &rows, &api_ids)?;
        add_deployments(&mut planned, deployed);
    }
    for plan in &mut planned {
        let claims = chosen_id_claims(base, ids, &plan.rows);
        plan.rows.extend(claims);
    }
    Ok(planned)
}

/// Adds automatic deployments to the last operation, and updates the stages in the results.
fn add_deployments(planned: &mut [OperationPlan], deployed: AutoDeployed) {
    for (stage, _) in deployed.stages {
        let name = ref_of(&stage);
        for matching in planned.iter_mut().filter(|plan| plan.result.name == name && plan.result.document.is_some()) {
            matching.result.document = Some(stage.clone().into_document());
        }
    }
    if let Some(last) = planned.last_mut() {
        last.rows.extend(deployed.rows);
        last.warnings.extend(deployed.warnings);
    }
}

/// Dispatches a put to the planner method of the document's kind.
pub(crate) trait PlanPut {
    fn plan_put(self, planner: &mut Planner<'_>, expected: Option<u64>) -> Result<OperationPlan, AdminError>;
}

macro_rules! impl_plan_put {
    ($($kind:ident { table: $table:ident, check: $check:path, put: $put:ident, $($rest:tt)* })+) => {$(
        impl PlanPut for sluice_proto::model::$kind {
            fn plan_put(
                self,
                planner: &mut Planner<'_>,
                expected: Option<u64>,
            ) -> Result<OperationPlan, AdminError> {
                planner.check_kind(&self)?;
                planner.$put(self, expected)
            }
        }
    )+};
}

sluice_model::with_kinds!(impl_plan_put);

impl<'a> Planner<'a> {
    /// Returns a planner that reads one owner's `view`, at the time of `stamp`.
    pub fn for_owner(view: &'a OwnerView<'a>, tools: &'a Tools, ids: &'a mut Ids, stamp: &Stamp) -> Self {
        Self { view, tools, ids, now_ms: stamp.time_ms }
    }

    /// Returns a planner that reads any `view`, at the time of `stamp`.
    #[deprecated(note = "use `Planner::for_owner`")]
    pub fn new(view: &'a StateView<'a>, tools: &'a Tools, ids: &'a mut Ids, stamp: &Stamp) -> Self {
        Self { view, tools, ids, now_ms: stamp.time_ms }
    }

    fn operation(&mut self, operation: &Operation) -> Result<OperationPlan, AdminError> {
        match &operation.kind {
            Some(operation::Kind::Put(put)) => self.put(put),
            Some(operation::Kind::Patch(patch)) => self.patch(patch),
            Some(operation::Kind::Delete(delete)) => self.delete(delete),
            Some(operation::Kind::Deploy(deploy)) => self.deploy(deploy),
            Some(operation::Kind::DeployCanary(deploy)) => self.deploy_canary(deploy),
            Some(operation::Kind::StartRollout(start)) => self.start_rollout(start),
            Some(operation::Kind::ControlRollout(control)) => self.control_rollout(control),
            Some(operation::Kind::FlushStageCache(flush)) => self.flush_stage_cache(flush),
            Some(operation::Kind::RenewAcmeCertificate(renew)) => self.renew_acme_certificate(renew),
            Some(operation::Kind::RotateApiKey(rotate)) => self.rotate_api_key(rotate),
            Some(operation::Kind::RevokePreviousKeyValues(revoke)) => self.revoke_previous_key_values(&revoke.id),
            None => {
                Err(AdminError::invalid("", "the operation is empty; expected put, patch, delete, deploy or flush", ""))
            }
        }
    }

    fn put(&mut self, put: &Put) -> Result<OperationPlan, AdminError> {
        let Some(kind) = put.document.as_ref().and_then(|document| document.kind.clone()) else {
            return Err(AdminError::invalid("document", "the request contains no configuration object", ""));
        };
        // The supplied feature level is later replaced by the required one. An omitted level is 0, which always passes.
        level_fits(level_of(&kind), self.view)?;
        let expected = self.version_if_unchanged(put, &kind).or(put.expected_version);
        let planned = match kind {
            document::Kind::Stage(stage) if put.automatic_rollout => {
                self.check_kind(&stage)?;
                self.plan_stage(stage, expected, Self::stamp_declared)?
            }
            kind => match_document!(kind, document => document.plan_put(self, expected))?,
        };
        self.check_client_level(put, &planned)?;
        if put.reject_warnings && !planned.warnings.is_empty() {
            let as_error = |warning| Diagnostic { severity: "error".to_owned(), ..warning };
            return Err(AdminError::faults(planned.warnings.into_iter().map(as_error).collect()));
        }
        Ok(planned)
    }

    /// Fails if an older client has read a document and writes it back without the settings that it does not know.
    fn check_client_level(&self, put: &Put, planned: &OperationPlan) -> Result<(), AdminError> {
        let is_rewrite = put.expected_version.is_some_and(|version| version > 0);
        if !is_rewrite || put.client_level >= LEVEL {
            return Ok(());
        }
        let OperationResult { name, document } = &planned.result;
        let level = |document: &Document| document.kind.as_ref().map_or(0, level_of);
        let (Some((stored, _)), Some(new)) = (read::document(self.view, name.kind(), &name.ids), document) else {
            return Ok(());
        };
        let stored_level = level(&stored);
        let known_level = put.client_level.max(FOURTH);
        // A setting that the leader retains, such as an API's `defaults`, can hold the level up while another one is lost.
        let removes_unknown = || match (&stored.kind, &new.kind) {
            (Some(stored), Some(new)) => {
                level_of_removed(stored, new).max(level_of_lost_fields(stored, new)) > known_level
            }
            _ => false,
        };
        if stored_level > known_level && (level(new) < stored_level || removes_unknown()) {
            let message = format!(
                "{} has settings of feature level {stored_level}, which this client does not know and would remove",
                described(name.kind(), &name.ids)
            );
            return Err(AdminError::invalid("clientLevel", message, "upgrade the client"));
        }
        Ok(())
    }

    /// Returns the stored object's row version if its digest equals `put.expected_digest`.
    fn version_if_unchanged(&self, put: &Put, document: &document::Kind) -> Option<u64> {
        let expected = put.expected_digest.as_deref()?;
        let key = match_document!(document, document => document.key());
        let (stored, version) = read::document(self.view, kind_of(document), &key)?;
        (Digest::of(&stored.encode_to_vec()).as_bytes() == expected).then_some(version)
    }

    /// Sets a document's feature level to the lowest that supports its fields. Fails if the cluster is below that level.
    fn leveled<N: ResourceKind>(&self, document: &mut N) -> Result<(), AdminError> {
        let needed = document.level_needed();
        *document.level_mut() = needed;
        require_level(describe(N::TABLE).display_name, needed, self.view)
    }

    /// Plans the update that results from applying `patch` to the stored object.
    fn patch(&mut self, patch: &Patch) -> Result<OperationPlan, AdminError> {
        let (kind, key) = target(patch.target.as_ref())?;
        let (document, version) = read::document(self.view, kind, &key).ok_or_else(|| missing(kind, &key))?;
        let found = document.kind.ok_or_else(|| missing(kind, &key))?;
        debug_assert_eq!(kind_of(&found), kind);
        // Expect the version that was patched, even if the caller specified none.
        let expected = match patch.expected_version {
            None if version == PENDING => None,
            None => Some(version),
            given => given,
        };
        if let document::Kind::Function(stored) = found {
            return self.patch_function(stored, &patch.operations, expected);
        }
        if let document::Kind::RestApi(stored) = &found {
            return self.patch_rest_api(stored, &patch.operations, expected);
        }
        match_document!(found, document => {
            patch::patched(&self.tools.schema, &document, &patch.operations)?.plan_put(self, expected)
        })
    }

    fn delete(&mut self, delete: &Delete) -> Result<OperationPlan, AdminError> {
        let (kind, key) = target(delete.target.as_ref())?;
        let version = read::version(self.view, kind, &key).ok_or_else(|| missing(kind, &key))?;
        let expected = expect(delete.expected_version, Some(version), || described(kind, &key))
            .map_err(|error| error.about(kind, &key))?;
        if kind == Kind::Deployment
            && let Some(deferred) = self.defer_baseline_deletion(&key)?
        {
            return Ok(deferred);
        }
        let mut rows = match kind {
            Kind::Resource => self.below_resource(&key)?,
            Kind::LogGroup => self.log_event_deletion(&key, delete)?,
            Kind::Model => self.model_is_free(&key).map(|()| Vec::new())?,
            Kind::RequestValidator => self.request_validator_is_free(&key).map(|()| Vec::new())?,
            Kind::Authorizer => self.authorizer_is_free(&key).map(|()| Vec::new())?,
            Kind::PortalSubscription => self.key_removals_of(&key),
            Kind::RouteIntegration => self.integration_is_free(&key).map(|()| Vec::new())?,
            // The state machine handles the other kinds: it deletes dependent rows as the table's `ChangeRule` specifies, and
            // rejects the deletion of a row that another refers to.
            _ => Vec::new(),
        };
        let layout = KindLayout::from_kind(kind).ok_or_else(|| missing(kind, &key))?;
        rows.push(removal(crate::document::resource_kind::row(layout.table, key.clone()), expected));
        let domain = (kind == Kind::DomainName).then(|| read::find::<DomainName>(self.view, &key)).flatten();
        let mut warnings = Vec::from_iter(domain.and_then(|found| self.unused_acme_certificate(&found.document, None)));
        if kind == Kind::Credential {
            warnings.extend(self.credential_fallback_warning(&key.concat()).map(Diagnostic::from));
        }
        let name = Ref { kind: kind.into(), ids: key };
        Ok(OperationPlan { rows, result: OperationResult { name, document: None }, warnings })
    }

    /// Builds the default row write for `document`.
    ///
    /// # Errors
    /// `Level` if the cluster's feature level is too low.
    fn row<N: ResourceKind>(
        &self,
        document: &N,
        refs: Vec<RowRef>,
        expected_version: Option<u64>,
    ) -> Result<RowChange, AdminError> {
        Ok(put_row(PutRow { refs, expected_version, ..row::row_of_document(self.view, document)? }))
    }

    /// Returns the stored document with the same key, and the row version to expect at commit. Fails if `expected` does not match.
    fn present<N: ResourceKind>(
        &self,
        document: &N,
        expected: Option<u64>,
    ) -> Result<(Option<Found<N>>, Option<u64>), AdminError> {
        let key = document.key();
        let found = read::find::<N>(self.view, &key);
        let expected = expect(expected, found.as_ref().map(|found| found.version), || described(N::KIND, &key))
            .map_err(|error| error.about(N::KIND, &key))?;
        Ok((found, expected))
    }
}

/// Builds a plan that commits `rows` and returns `document` to the caller.
fn planned<N: ResourceKind>(document: N, rows: Vec<RowChange>) -> OperationPlan {
    let result = OperationResult { name: ref_of(&document), document: Some(document.into_document()) };
    OperationPlan { rows, result, warnings: Vec::new() }
}

fn target(target: Option<&Ref>) -> Result<(Kind, Vec<String>), AdminError> {
    let target = target
        .ok_or_else(|| AdminError::invalid("target", "the operation does not specify which resource to change", ""))?;
    let (kind, _) = read::named(target, "target")?;
    Ok((kind, target.ids.clone()))
}

fn missing(kind: Kind, key: &[String]) -> AdminError {
    AdminError::not_found(format!("{} does not exist", described(kind, key))).about(kind, key)
}

/// Describes a document by kind and key, for messages.
pub fn described(kind: Kind, key: &[String]) -> String {
    match KindLayout::from_kind(kind) {
        Some(layout) => crate::error::describe_row(&crate::document::resource_kind::row(layout.table, key.to_vec())),
        None => "this".to_owned(),
    }
}

/// Converts Unix milliseconds to the Unix seconds that documents store.
pub fn seconds(now_ms: u64) -> i64 {
    i64::try_from(now_ms / 1000).unwrap_or(i64::MAX)
}

/// Rejects a malformed ID.
fn check_id(id: &str, at: &str) -> Result<(), AdminError> {
    if sluice_model::ids::is_id(id) {
        return Ok(());
    }
    let message = format!("an ID can contain only a-z and 0-9, found `{id}`");
    Err(AdminError::invalid(at, message, "omit the ID to have one generated"))
}

#[cfg(test)]
mod tests;
