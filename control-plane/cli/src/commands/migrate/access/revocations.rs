//! Ends the access of keys that were deleted or disabled on AWS. This precedes all other changes, so no conflict prevents it.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use sluice_proto::model::{ApiKey, Kind, document};
use time::OffsetDateTime;

use super::{
    inventory::{Inventory, Key, Objects},
    key_record::{flag_digest, is_recorded, recorded_plans, value_digest, withdrawn_stages},
};
use crate::{
    codes,
    commands::migrate::{
        members::text,
        migration::Migration,
        records::{RecordUpdate, Records},
        report::{Effect, Item},
        target::deletion,
    },
    error::{CliError, Exit},
};

/// The tag of a key that a developer created in a portal.
const PORTAL_TAG: &str = "sluice:portal";

/// The ID of the copy of each key that was created again on AWS with the same value, by its new ID.
pub(super) type Predecessors = BTreeMap<String, String>;

/// Removes the copies of the keys that AWS no longer has, except those whose value belongs to a new key there.
pub(super) async fn remove_deleted(
    migration: &mut Migration<'_>,
    inventory: &mut Inventory,
    keys: &mut Objects,
) -> Result<Predecessors, CliError> {
    note_unrecorded_keys(migration, inventory, keys);
    let new_keys = keys.iter().filter(|(id, _)| !inventory.local_keys.contains_key(*id));
    let new_by_value: BTreeMap<_, _> =
        new_keys.map(|(id, key)| (value_digest(text(key, "value")).to_string(), id.clone())).collect();
    let mut predecessors = Predecessors::new();
    let mut foreign_count = 0;
    for id in migration.records.ids(Kind::ApiKey) {
        let digests = migration.records.digests(Kind::ApiKey, &id);
        // The cluster may also have copies from other accounts.
        let is_from_source = migration.records.is_from_source(Kind::ApiKey, &id)
            || recorded_plans(&digests).iter().any(|plan| inventory.source_plans.contains_key(plan));
        if keys.contains_key(&id) {
            continue;
        }
        let Some(local) = inventory.local_keys.get(&id) else {
            if let Some(new_id) = new_by_value.get(&digests["value"].to_string()) {
                predecessors.entry(new_id.clone()).or_insert(id);
            }
            continue;
        };
        if !is_from_source {
            foreign_count += 1;
            continue;
        }
        let mut item = Item::new("ApiKey", &id, &local.document.name);
        let mut value = Ok(digests["value"].clone());
        // After a rotation here, AWS may have been given the new value.
        let may_have_new_value = local.is_rotated() && !new_by_value.contains_key(&digests["value"].to_string());
        if (may_have_new_value || !is_recorded(&digests)) && !new_by_value.is_empty() {
            value = migration.target.key_value(&id).await.map(|value| value_digest(&value));
        }
        if let Some(new_id) = value.as_ref().ok().and_then(|value| new_by_value.get(&value.to_string())) {
            predecessors.insert(new_id.clone(), id);
            continue;
        }
        if !migration.selected_apis.is_empty() && !inventory.is_in_selected_plan(&id) {
            continue;
        }
        // A list that changes between its pages can omit a key.
        if let Ok(key) = migration.aws.get(&["apikeys", &id], &[("includeValue", "true")]).await {
            keys.insert(id, key);
            continue;
        }
        let result = match value {
            Err(error) if !is_recorded(&digests) => {
                let message = format!("AWS lacks this key, but a new key may have its value: {}", error.message);
                Err(CliError { message, ..error })
            }
            _ => remove(migration, inventory, &digests, &mut item).await,
        };
        migration.report.record(item, result)?;
    }
    if foreign_count > 0 && migration.selected_apis.is_empty() && !migration.records.is_known_source {
        migration.report.notes.push(format!(
            "warning: {foreign_count} keys of earlier copies remain, because they seem to be from another account or region; if \
             they were deleted in this one, run `sluice key delete`"
        ));
    }
    report_keys_of_teams(migration, inventory, keys).await?;
    Ok(predecessors)
}

/// Fails for the keys in a team's copied plan that AWS lacks, if the team's own run has copied them. A team writes its records itself, so
/// they must not make this run change anything.
async fn report_keys_of_teams(
    migration: &mut Migration<'_>,
    inventory: &Inventory,
    keys: &Objects,
) -> Result<(), CliError> {
    let mut unknown_by_plan = BTreeMap::<&str, Vec<&str>>::new();
    for (id, key) in inventory.local_keys.iter().filter(|(id, _)| !keys.contains_key(*id)) {
        let has_known_origin = key.document.tags.contains_key(PORTAL_TAG) || migration.records.has(Kind::ApiKey, id);
        if has_known_origin || !key.access().enabled {
            continue;
        }
        for plan in key.plans.intersection(&inventory.selected).filter(|id| inventory.source_plans.contains_key(*id)) {
            unknown_by_plan.entry(plan).or_default().push(id);
        }
    }
    for (plan, ids) in unknown_by_plan {
        let team = migration.target.other_owner(Kind::UsagePlan, plan).await?;
        if team.is_empty() {
            continue;
        }
        let records = Records::read_for_team(migration.target, migration.level, &team).await?;
        for id in ids.into_iter().filter(|id| is_recorded(&records.digests(Kind::ApiKey, id))) {
            let message = format!(
                "the key was deleted on AWS but is still valid here, because team {team} copied it; repeat the migration with \
                 --team {team}"
            );
            let item = Item::new("ApiKey", id, &inventory.local_keys[id].document.name);
            migration.report.record(item, Err(CliError::new(Exit::Failed, "key-of-team", message)))?;
        }
    }
    Ok(())
}

/// Treats the keys that only the copy of a plan has as deleted on AWS, if no record shows where they came from.
fn note_unrecorded_keys(migration: &Migration<'_>, inventory: &Inventory, keys: &Objects) {
    for (id, key) in inventory.local_keys.iter().filter(|(id, _)| !keys.contains_key(*id)) {
        let plans = &key.plans & &inventory.unrecorded;
        let has_known_origin = key.document.tags.contains_key(PORTAL_TAG) || migration.records.has(Kind::ApiKey, id);
        if !has_known_origin && !plans.is_empty() {
            let plans: Value = plans.into_iter().map(|plan| (plan, flag_digest(true))).collect();
            migration.records.add_doubt(RecordUpdate::new(Kind::ApiKey, id, json!({"plans": plans})));
        }
    }
}

/// Returns whether this cluster has ended an access of the value that was copied.
fn is_revoked_here(migration: &Migration<'_>, inventory: &Inventory, key: &Key, digests: &Value) -> bool {
    let is_disabled = !key.access().enabled && digests["enabled"] == flag_digest(true);
    let has_expired = key.document.expires_date.is_some_and(|date| date <= OffsetDateTime::now_utc().unix_timestamp());
    // A change of the plan itself concerns all of its keys, and also applies to a new one.
    let has_left_plan =
        !recorded_plans(digests).is_subset(&key.plans) && !withdrawn_stages(migration, inventory, key).is_empty();
    is_disabled || has_expired || has_left_plan || key.is_rotated()
}

/// Deletes a copied key. A key of unknown origin only leaves the copied plans.
async fn remove(
    migration: &Migration<'_>,
    inventory: &mut Inventory,
    digests: &Value,
    item: &mut Item,
) -> Result<Effect, CliError> {
    let id = item.id.clone();
    // This fails if a team has taken the ID.
    migration.target.find(Kind::ApiKey, &[&id]).await?;
    let Some(key) = inventory.local_keys.get(&id) else { return Ok(Effect::Unchanged) };
    let is_copy = is_recorded(digests);
    let plans = if is_copy { key.plans.clone() } else { &key.plans & &recorded_plans(digests) };
    let mut operations: Vec<_> = plans.iter().map(|plan| deletion(Kind::UsagePlanKey, &[plan, &id])).collect();
    operations.extend(is_copy.then(|| deletion(Kind::ApiKey, &[&id])));
    // The record of a value that was revoked here remains, so that a later key of AWS cannot bring the value back.
    let remains = is_copy && is_revoked_here(migration, inventory, key, digests);
    let record = RecordUpdate::new(Kind::ApiKey, &id, if remains { digests.clone() } else { Value::Null });
    migration.commit(operations, &[record]).await?;
    if is_copy {
        item.fields.push("(deleted)".to_owned());
        item.warn(codes::KEY_REMOVED, "the key is deleted, because it was deleted on AWS", "");
        inventory.local_keys.remove(&id);
    } else {
        item.fields.extend(plans.iter().map(|plan| format!("plans.{plan}")));
        let message =
            "the key leaves the copied plans, because AWS lacks it and no record shows that it was created here";
        item.warn(codes::KEY_REMOVED, message, "if it was, add it again with `sluice plan add-key`");
        inventory.local_keys.entry(id).and_modify(|key| key.plans = &key.plans - &plans);
    }
    Ok(Effect::Changed)
}

/// Disables the copy `id` of a key that is disabled on AWS, unless it was enabled here since.
pub(super) async fn disable(
    migration: &Migration<'_>,
    inventory: &mut Inventory,
    id: &str,
    item: &mut Item,
) -> Result<Effect, CliError> {
    let Some(key) = inventory.local_keys.get_mut(id).filter(|key| key.access().enabled) else {
        return Ok(Effect::Unchanged);
    };
    let mut digests = migration.records.digests(Kind::ApiKey, id);
    if digests["enabled"] == flag_digest(false) {
        return Ok(Effect::Unchanged);
    }
    let Some(document::Kind::ApiKey(stored)) = migration.target.find(Kind::ApiKey, &[id]).await? else {
        return Ok(Effect::Unchanged);
    };
    if is_recorded(&digests) {
        digests["enabled"] = flag_digest(false);
    }
    let disabled = ApiKey { enabled: Some(false), ..stored };
    let operation = migration.target.put(Kind::ApiKey, &[id], document::Kind::ApiKey(disabled.clone()));
    migration.commit(vec![operation], &[RecordUpdate::new(Kind::ApiKey, id, digests)]).await?;
    key.document = disabled;
    item.fields.push("enabled".to_owned());
    item.warn(codes::KEY_DISABLED, "the key is disabled, because it is disabled on AWS", "");
    Ok(Effect::Changed)
}
