//! Decides the settings and plans of one API key.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sluice_proto::model::{ApiKey, Kind};

use super::{
    inventory::{Inventory, Key, stages_of},
    key_record::{flag_digest, is_recorded, recorded_plans, recorded_withdrawals, set_withdrawals, value_digest},
};
use crate::{
    codes,
    commands::migrate::{
        members::{text, to_document},
        merge::UNKNOWN,
        migration::Migration,
        reconcile::Subject,
        records::RecordUpdate,
        report::{Effect, Item},
    },
    error::{CliError, Exit},
};

/// The settings of a key that have no effect on its access.
const LABELS: [&str; 4] = ["name", "description", "customerId", "tags"];

/// The part of a key that AWS has. The value is not compared: it cannot change on AWS, and the result of a rotation here remains.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct KeySettings {
    name: String,
    description: Option<String>,
    customer_id: Option<String>,
    enabled: bool,
    tags: BTreeMap<String, String>,
    plans: BTreeMap<String, bool>,
}

impl KeySettings {
    fn from_key(key: &Key) -> Self {
        let ApiKey { name, description, customer_id, tags, .. } = key.document.clone();
        let plans = key.plans.iter().map(|id| (id.clone(), true)).collect();
        Self { name, description, customer_id, enabled: key.access().enabled, tags, plans }
    }

    fn into_key(self, rest: ApiKey) -> Key {
        let Self { name, description, customer_id, enabled, tags, plans } = self;
        let document = ApiKey { name, description, customer_id, enabled: Some(enabled), tags, ..rest };
        Key { document, plans: plans.into_keys().collect() }
    }
}

/// The key that the cluster should have. Only a new document has a value.
pub(super) struct KeyUpdate {
    pub(super) key: Key,
    pub(super) effect: Effect,
    pub(super) records: Vec<RecordUpdate>,
}

/// Decides the key `object` of AWS, whose earlier copy had the ID `local_id`. Returns `None` if that copy was deleted here.
pub(super) fn decide(
    migration: &Migration<'_>,
    inventory: &Inventory,
    object: Value,
    local_id: &str,
    item: &mut Item,
) -> Result<Option<KeyUpdate>, CliError> {
    // Checked first, because a conversion error would quote the value, and the cluster would generate a missing one.
    if text(&object, "value").is_empty() {
        return Err(CliError::failed("AWS did not return the key's value"));
    }
    let mut document: ApiKey = to_document(object, item)?;
    // The default is disabled on AWS, but enabled here.
    document.enabled = Some(document.enabled());
    let mut source = Key { plans: inventory.source_plans_of(&document.id), document };
    let local = inventory.local_keys.get(local_id);
    let mut base = migration.records.digests(Kind::ApiKey, local_id);
    if local.is_none() && is_recorded(&base) {
        item.warn(
            codes::LOCAL_CHANGE_RETAINED,
            "the key's value was revoked here, so it is not copied",
            "delete it on AWS too",
        );
        return Ok(None);
    }
    let is_replacement = local_id != source.document.id;
    let is_rotated = local.is_some_and(Key::is_rotated);
    if is_replacement && is_rotated && base["value"] == value_digest(source.document.value()) {
        let message = format!(
            "the key has the value that a rotation of key {local_id} has replaced here; on AWS, replace it with a key that has \
             the current value"
        );
        return Err(CliError::new(Exit::Failed, "value-rotated", message));
    }
    let withdrawn = recorded_withdrawals(&base);
    let was_recorded = is_recorded(&base);
    if local.is_some() && !was_recorded {
        base = unknown_base(migration, inventory, local_id);
    }
    let mut subject = subject(migration, inventory, &source, local, &base);
    // The record does not follow AWS here, so that enabling the key there later does not end the revocation.
    let is_revoked = local.is_some_and(|key| !key.access().enabled) && base["enabled"] == flag_digest(true);
    if is_revoked {
        subject.rules.ignored.push("enabled".to_owned());
        item.retain(Vec::from_iter(source.access().enabled.then(|| "enabled".to_owned())));
    }
    source.plans.retain(|plan| inventory.local_plans.contains_key(plan));
    let settings = local.map(KeySettings::from_key);
    let mut reconcile =
        |base| migration.reconcile_against(base, &subject, KeySettings::from_key(&source), settings.as_ref(), item);
    let mut reconciled = reconcile(base.clone());
    // The old key was deleted on AWS, which a conflict about its labels must not delay.
    if is_replacement && was_recorded && reconciled.is_err() {
        LABELS.into_iter().for_each(|field| base[field] = UNKNOWN.into());
        reconciled = reconcile(base);
    }
    let Some(mut update) = reconciled? else { return Ok(None) };
    set_withdrawals(&mut update.record.digests, &withdrawn);
    update.record.digests["value"] = value_digest(source.document.value());
    // This run has not compared these memberships, so a later one must not take them for changes on AWS.
    for plan in inventory.unrecorded.iter().filter(|plan| !was_recorded && !inventory.is_copied(plan)) {
        update.record.digests["plans"][plan] = UNKNOWN.into();
    }
    let mut records = vec![update.record];
    let mut rest = local.map(|key| key.document.clone()).unwrap_or_default();
    if is_replacement {
        // The record of a rotated key remains, because its first value is revoked.
        records.extend((!is_rotated).then(|| RecordUpdate::new(Kind::ApiKey, local_id, Value::Null)));
        item.warn(codes::KEY_REMOVED, format!("key {local_id} is deleted, because this key has its value on AWS"), "");
        update.effect = Effect::Created;
    }
    if update.effect == Effect::Created {
        rest.id = source.document.id;
        rest.value = source.document.value;
    }
    Ok(Some(KeyUpdate { key: update.document.into_key(rest), effect: update.effect, records }))
}

/// Returns the digests of a key that was copied without a record. Only a plan that both sides had can have been part of that copy.
fn unknown_base(migration: &Migration<'_>, inventory: &Inventory, id: &str) -> Value {
    let mut plans = recorded_plans(&migration.records.digests(Kind::ApiKey, id));
    plans.extend(inventory.unrecorded.iter().cloned());
    let plans: Value = plans.into_iter().map(|plan| (plan, UNKNOWN)).collect();
    let mut base = json!({"enabled": UNKNOWN, "plans": plans});
    LABELS.into_iter().for_each(|field| base[field] = UNKNOWN.into());
    migration.records.add_doubt(RecordUpdate::new(Kind::ApiKey, id, base.clone()));
    base
}

fn subject(
    migration: &Migration<'_>,
    inventory: &Inventory,
    source: &Key,
    local: Option<&Key>,
    base: &Value,
) -> Subject {
    let mut subject = migration.subject(Kind::ApiKey, &source.document.id);
    subject.is_part_of_unrecorded_copy = !source.plans.is_disjoint(&inventory.unrecorded);
    let source_stages = inventory.source_stages_of(&source.document.id);
    let recorded = recorded_plans(base);
    for id in recorded.iter().chain(local.iter().flat_map(|key| &key.plans)) {
        let local_plan = inventory.local_plans.get(id);
        let is_ignored = if inventory.source_plans.contains_key(id) {
            !inventory.is_copied(id) || local_plan.is_none()
        } else if recorded.contains(id) {
            !inventory.selected.contains(id)
        } else {
            // Even `--overwrite` leaves the key in a plan of this cluster, unless one of AWS needs the same stage.
            migration.overwrite && local_plan.is_some_and(|plan| stages_of(plan).is_disjoint(&source_stages))
        };
        if is_ignored {
            subject.rules.ignored.push(format!("plans.{id}"));
        }
    }
    subject
}
