//! Compares the rows of a restore with the current state: finds the credentials that they revive, and the guards that they weaken.

use std::collections::BTreeMap;

use prost::Message;
use sluice_model::{
    codes,
    portal::{APPROVED, CANCELLED},
    team::kind_name,
};
use sluice_plan::{
    StateView,
    access::{ChangedObjects, Comparison, GuardCache, Weakening, credentials, review, unchecked_returns},
    document::read,
    error::{AdminError, warning},
    planner::{key_fields, seconds},
};
use sluice_proto::{
    admin::RetainedRevocations,
    model::{ApiKey, Diagnostic, IamAccessKey, PortalSubscription, TrustStore, UsagePlan, UsagePlanKey},
    raft::{BackupRow, StoredRow, Table},
};
use sluice_state::{MemoryTables, View};

/// The number of revived credentials that a response names.
const LISTED_MAX: usize = 1_000;

/// What a restore does with a credential that is valid in its source, but not in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Revocations {
    Undone,
    Retained,
}

impl Revocations {
    pub(super) fn from_flag(retain_revocations: bool) -> Self {
        if retain_revocations { Self::Retained } else { Self::Undone }
    }
}

/// Where a restore's rows are from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lineage {
    /// The current state has developed from them.
    SameGeneration,
    /// The cluster has been restored since, so some of them may be later than the current ones.
    SameCluster,
    /// A key that the cluster lacks was not deleted from it.
    OtherCluster,
}

impl Lineage {
    /// Classifies the rows of this cluster's `generation`.
    pub(super) fn from_own_generation(current: &StateView, generation: &str) -> Self {
        if &*current.revision().generation == generation { Self::SameGeneration } else { Self::SameCluster }
    }
}

/// The findings about one restore.
#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) warnings: Vec<Diagnostic>,
    pub(super) retained: Option<RetainedRevocations>,
}

/// Examines the rows of one restore as they are read.
pub(super) struct RestoreReview<'a> {
    current: &'a StateView<'a>,
    cache: &'a GuardCache,
    now_ms: u64,
    revocations: Revocations,
    lineage: Lineage,
    /// The restored rows from which guards are derived.
    restored: MemoryTables,
    /// The restored usage plans by ID. They precede their keys.
    plans: BTreeMap<String, UsagePlan>,
    revived: RetainedRevocations,
}

impl<'a> RestoreReview<'a> {
    pub(super) fn new(
        current: &'a StateView<'a>,
        cache: &'a GuardCache,
        now_ms: u64,
        revocations: Revocations,
        lineage: Lineage,
    ) -> Self {
        Self {
            current,
            cache,
            now_ms,
            revocations,
            lineage,
            restored: MemoryTables::new(),
            plans: BTreeMap::new(),
            revived: RetainedRevocations::default(),
        }
    }

    /// Returns the row to restore in place of `row`, if any. Its secrets are encrypted for this cluster.
    ///
    /// # Errors
    /// A stored API key is damaged, or the revocations of a trust store cannot be retained.
    pub(super) fn row(&mut self, mut row: BackupRow) -> Result<Option<BackupRow>, AdminError> {
        let retained = match row.table() {
            Table::ApiKey => self.api_key(&row)?,
            Table::IamAccessKey => self.access_key(&row),
            Table::TrustStore => self.trust_store(&row)?,
            Table::PortalSubscription if self.lineage != Lineage::OtherCluster => self.subscription(&row),
            Table::Plan if self.lineage != Lineage::OtherCluster => self.plan(&row),
            Table::PlanKey if self.is_former_membership(&row) && self.revocations == Revocations::Retained => {
                return Ok(None);
            }
            _ => None,
        };
        if let (Some(retained), Revocations::Retained) = (retained, self.revocations) {
            row.row = retained.encode_to_vec().into();
        }
        if ChangedObjects::is_read_after_restore(row.table()) || is_api_ownership(&row) {
            self.restored.add_backup_row(&row);
        }
        Ok(Some(row))
    }

    /// Returns the row with the key's current revocations, if it would undo some.
    fn api_key(&mut self, row: &BackupRow) -> Result<Option<StoredRow>, AdminError> {
        let Some((stored, restored)) = decode::<ApiKey>(row) else { return Ok(None) };
        let current = read::by_id::<ApiKey>(self.current, &restored.id);
        if current.is_none() && self.lineage == Lineage::OtherCluster {
            return Ok(None);
        }
        let current = current.map(|current| credentials::with_later_values(&current, &restored));
        let revived = credentials::revived_key(current.as_ref(), &restored, seconds(self.now_ms));
        // A key that is restored as a disabled one must not keep a replaced value either.
        if revived.is_none() && current.as_ref().is_none_or(|current| current.value_hash == restored.value_hash) {
            return Ok(None);
        }
        revived.into_iter().for_each(|description| self.add(description));
        let key = credentials::key_with_revocations(current.as_ref(), restored);
        let fields = key_fields(&key)?;
        Ok(Some(StoredRow {
            document: key.encode_to_vec().into(),
            unique: fields.hash.clone(),
            key_fields: Some(fields),
            ..stored
        }))
    }

    fn access_key(&mut self, row: &BackupRow) -> Option<StoredRow> {
        let (stored, restored) = decode::<IamAccessKey>(row)?;
        let current = read::by_id::<IamAccessKey>(self.current, &restored.access_key_id);
        if current.is_none() && self.lineage == Lineage::OtherCluster {
            return None;
        }
        self.add(credentials::revived_access_key(current.as_ref(), &restored)?);
        Some(StoredRow { document: credentials::inactive_access_key(restored).encode_to_vec().into(), ..stored })
    }

    /// Returns the row with its current status, if it would approve a developer again.
    fn subscription(&mut self, row: &BackupRow) -> Option<StoredRow> {
        let (stored, restored) = decode::<PortalSubscription>(row)?;
        let PortalSubscription { portal_name, id, subject, .. } = &restored;
        let current = read::find::<PortalSubscription>(self.current, &[portal_name.clone(), id.clone()]);
        let status = current.map_or_else(|| CANCELLED.to_owned(), |current| current.document.status);
        if restored.status != APPROVED || status == APPROVED {
            return None;
        }
        let developer = restored.email.as_ref().unwrap_or(subject);
        self.add(format!("the subscription of {developer} in portal {portal_name}"));
        Some(StoredRow { document: PortalSubscription { status, ..restored }.encode_to_vec().into(), ..stored })
    }

    /// Returns the row without the stages that were detached from the plan, if there are any.
    fn plan(&mut self, row: &BackupRow) -> Option<StoredRow> {
        let (mut stored, mut plan) = decode::<UsagePlan>(row)?;
        self.plans.insert(plan.id.clone(), plan.clone());
        let reattached = credentials::reattached_stages(self.current, &plan);
        if reattached.is_empty() {
            return None;
        }
        for (stage, description) in reattached {
            let key = [stage.api_id.clone(), stage.stage.clone()];
            plan.api_stages.retain(|other| *other != stage);
            stored.refs.retain(|row| row.table() != Table::Stage || row.key != key);
            self.add(description);
        }
        Some(StoredRow { document: plan.encode_to_vec().into(), ..stored })
    }

    /// Returns whether the row puts a key back into a plan from which it was removed, and records that.
    fn is_former_membership(&mut self, row: &BackupRow) -> bool {
        let Some((_, member)) = decode::<UsagePlanKey>(row) else { return false };
        let Some(plan) = self.plans.get(&member.plan_id) else { return false };
        let revived = credentials::revived_membership(self.current, &member, plan);
        revived.map(|description| self.add(description)).is_some()
    }

    fn trust_store(&mut self, row: &BackupRow) -> Result<Option<StoredRow>, AdminError> {
        let Some((stored, restored)) = decode::<TrustStore>(row) else { return Ok(None) };
        let Some(current) = read::by_id::<TrustStore>(self.current, &restored.name) else { return Ok(None) };
        let revived = credentials::revived_certificates(&current, &restored);
        if revived.is_empty() {
            return Ok(None);
        }
        let is_undecided =
            self.lineage != Lineage::SameGeneration && !credentials::have_common_authority(&current, &restored);
        if is_undecided && self.revocations == Revocations::Retained {
            let message = format!(
                "trust store {} has only other authorities now, and either version may be the revoked one",
                restored.name
            );
            let hint =
                "restore without --retain-revocations, and repeat the revocations that it names; nothing was changed";
            return Err(AdminError::invalid("retainRevocations", message, hint));
        }
        revived.into_iter().for_each(|description| self.add(description));
        let store = credentials::store_with_revocations(&current, restored);
        Ok(Some(StoredRow { document: store.encode_to_vec().into(), ..stored }))
    }

    fn add(&mut self, description: String) {
        if self.revived.items.len() < LISTED_MAX {
            self.revived.items.push(description);
        } else {
            self.revived.more += 1;
        }
    }

    pub(super) fn finish(self) -> Findings {
        let restored = View(&self.restored);
        let comparison = Comparison::new(self.current, &restored, self.cache, self.now_ms, &|_| true);
        let mut weakened = review(comparison, &ChangedObjects::from_restored(self.current, &restored));
        if self.lineage != Lineage::OtherCluster {
            weakened.extend(unchecked_returns(self.current, &restored));
        }
        let weakened = weakened.iter().map(Weakening::to_warning);
        if self.revocations == Revocations::Retained {
            return Findings { warnings: weakened.collect(), retained: Some(self.revived) };
        }
        let RetainedRevocations { mut items, more } = self.revived;
        items.extend((more > 0).then(|| format!("{more} further credentials")));
        let revival = |credential| {
            let message = format!("the restore makes {credential} valid again");
            warning(codes::REVOCATION_REMOVED, "", message, "to prevent that, restore with --retain-revocations")
        };
        Findings { warnings: items.iter().map(revival).chain(weakened).collect(), retained: None }
    }
}

/// Returns whether a row may name an API's team. The same table has a row for each of a team's API keys, which can be millions.
fn is_api_ownership(row: &BackupRow) -> bool {
    let kind = kind_name(Table::RestApi).expect("teams can own APIs").as_bytes();
    row.table() == Table::TeamObject && row.key.windows(kind.len()).any(|part| part == kind)
}

/// Decodes a row and its document. The state machine rejects a damaged row.
fn decode<D: Message + Default>(row: &BackupRow) -> Option<(StoredRow, D)> {
    let stored = StoredRow::decode(row.row.clone()).ok()?;
    let document = D::decode(stored.document.clone()).ok()?;
    Some((stored, document))
}
