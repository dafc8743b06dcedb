//! The parts of a key's record that outlast changes on AWS: its value, and the stages that it has lost here.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use sluice_proto::model::Kind;

use super::{
    inventory::{Inventory, Key, stages_of},
    transition::Stages,
};
use crate::{
    commands::migrate::{
        members::take,
        merge::{UNKNOWN, digest},
        migration::Migration,
        records::RecordUpdate,
    },
    error::CliError,
};

const WITHDRAWN: &str = "withdrawnStages";

pub(super) fn value_digest(value: &str) -> Value {
    digest("value", &value.into())
}

pub(super) fn flag_digest(flag: bool) -> Value {
    digest("", &flag.into())
}

/// Returns whether a key's digests are those of a copy, as opposed to a doubt.
pub(super) fn is_recorded(digests: &Value) -> bool {
    digests["value"].is_string()
}

pub(super) fn recorded_plans(digests: &Value) -> BTreeSet<String> {
    digests["plans"].as_object().into_iter().flatten().map(|(id, _)| id.clone()).collect()
}

pub(super) fn recorded_withdrawals(digests: &Value) -> Stages {
    serde_json::from_value(digests[WITHDRAWN].clone()).unwrap_or_default()
}

pub(super) fn set_withdrawals(digests: &mut Value, stages: &Stages) {
    take(digests, WITHDRAWN);
    if !stages.is_empty() {
        digests[WITHDRAWN] = json!(stages);
    }
}

/// Returns the stages that a copy gave a key, and that a change of the key's plans here has taken away.
pub(super) fn withdrawn_stages(migration: &Migration<'_>, inventory: &Inventory, key: &Key) -> Stages {
    let digests = migration.records.digests(Kind::ApiKey, &key.document.id);
    let mut copied = recorded_withdrawals(&digests);
    for id in recorded_plans(&digests).iter().filter(|id| digests["plans"][id] != UNKNOWN) {
        let plan = migration.records.digests(Kind::UsagePlan, id);
        copied.extend(plan["apiStages"].as_object().into_iter().flatten().map(|(stage, _)| stage.clone()));
    }
    let present = key.plans.iter().filter_map(|id| inventory.local_plans.get(id)).flat_map(stages_of).collect();
    &copied - &present
}

/// Records the withdrawn stages of the keys `ids`, before the run changes the plans from which they follow.
pub(super) async fn record_withdrawals(
    migration: &Migration<'_>,
    inventory: &Inventory,
    ids: impl Iterator<Item = &String>,
) -> Result<(), CliError> {
    let mut updates = Vec::new();
    for key in ids.filter_map(|id| inventory.local_keys.get(id)) {
        let mut digests = migration.records.digests(Kind::ApiKey, &key.document.id);
        let stages = if migration.overwrite { Stages::new() } else { withdrawn_stages(migration, inventory, key) };
        if is_recorded(&digests) && stages != recorded_withdrawals(&digests) {
            set_withdrawals(&mut digests, &stages);
            updates.push(RecordUpdate::new(Kind::ApiKey, &key.document.id, digests));
        }
    }
    migration.commit_records(&updates).await
}
