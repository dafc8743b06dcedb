//! Reads the keys and plans of AWS and of the cluster.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use sluice_proto::model::{ApiKey, Kind, UsagePlan, document};

use super::transition::{AccessState, KeyAccess, Stages};
use crate::{
    commands::migrate::{aws::AwsClient, members::text, migration::Migration, report::Item},
    error::CliError,
};

/// AWS's objects by ID.
pub(in crate::commands::migrate) type Objects = BTreeMap<String, Value>;

fn by_id(objects: Vec<Value>) -> Objects {
    objects.into_iter().map(|object| (text(&object, "id").to_owned(), object)).collect()
}

pub(in crate::commands::migrate) async fn list_keys(aws: &AwsClient) -> Result<Objects, CliError> {
    aws.list(&["apikeys"], &[("includeValues", "true")]).await.map(by_id)
}

pub(in crate::commands::migrate) async fn list_plans(aws: &AwsClient) -> Result<Objects, CliError> {
    aws.list(&["usageplans"], &[]).await.map(by_id)
}

pub(super) fn stages_of(plan: &UsagePlan) -> Stages {
    plan.api_stages.iter().map(|stage| format!("{}/{}", stage.api_id, stage.stage)).collect()
}

fn source_stages(plan: &Value) -> Stages {
    let stages = plan["apiStages"].as_array().into_iter().flatten();
    stages.map(|stage| format!("{}/{}", text(stage, "apiId"), text(stage, "stage"))).collect()
}

#[derive(Debug, Clone, Default)]
pub(super) struct Key {
    pub(super) document: ApiKey,
    pub(super) plans: BTreeSet<String>,
}

impl Key {
    pub(super) fn is_rotated(&self) -> bool {
        !self.document.previous_values.is_empty()
    }

    pub(super) fn access(&self) -> KeyAccess {
        KeyAccess { enabled: self.document.enabled != Some(false), plans: self.plans.clone() }
    }
}

#[derive(Default)]
pub(super) struct Inventory {
    pub(super) local_keys: BTreeMap<String, Key>,
    pub(super) local_plans: BTreeMap<String, UsagePlan>,
    pub(super) source_plans: Objects,
    /// Whether AWS listed its plans.
    pub(super) has_source_plans: bool,
    /// The key IDs of each plan on AWS whose keys were read.
    pub(super) source_members: BTreeMap<String, BTreeSet<String>>,
    /// The plans of either side that `--api` selects.
    pub(super) selected: BTreeSet<String>,
    /// The plans that both sides had at the start of the run, without a record.
    pub(super) unrecorded: BTreeSet<String>,
}

impl Inventory {
    /// Reads everything except AWS's keys, and reports the plans that cannot be read.
    pub(super) async fn read(migration: &mut Migration<'_>) -> Result<Self, CliError> {
        let mut inventory = Self::default();
        inventory.read_local(migration).await?;
        match list_plans(migration.aws).await {
            Ok(plans) => {
                inventory.source_plans = plans;
                inventory.has_source_plans = true;
            }
            Err(error) => drop(migration.report.record(Item::new("UsagePlan", "*", "(all)"), Err(error))?),
        }
        let source = inventory.source_plans.iter().map(|(id, plan)| (id, source_stages(plan)));
        let local = inventory.local_plans.iter().map(|(id, plan)| (id, stages_of(plan)));
        let mut covered = Stages::new();
        for (id, stages) in source.chain(local) {
            let is_selected = |stage: &String| stage.split('/').next().is_some_and(|api| migration.includes(api));
            if migration.selected_apis.is_empty() || stages.iter().any(is_selected) {
                inventory.selected.insert(id.clone());
                covered.extend(stages);
            }
        }
        for (id, plan) in &inventory.source_plans {
            if inventory.local_plans.contains_key(id) && !migration.records.has(Kind::UsagePlan, id) {
                inventory.unrecorded.insert(id.clone());
            }
            // A key that left a selected plan may still reach one of its stages through another plan.
            if !inventory.selected.contains(id) && source_stages(plan).is_disjoint(&covered) {
                continue;
            }
            match migration.aws.list(&["usageplans", id, "keys"], &[]).await {
                Ok(keys) => drop(inventory.source_members.insert(id.clone(), by_id(keys).into_keys().collect())),
                Err(error) => {
                    migration.report.record(Item::new("UsagePlan", id, text(plan, "name")), Err(error))?;
                }
            }
        }
        Ok(inventory)
    }

    async fn read_local(&mut self, migration: &Migration<'_>) -> Result<(), CliError> {
        let target = migration.target;
        for found in target.list(Kind::ApiKey, &[]).await? {
            if let document::Kind::ApiKey(document) = found {
                self.local_keys.insert(document.id.clone(), Key { document, plans: BTreeSet::new() });
            }
        }
        for found in target.list(Kind::UsagePlan, &[]).await? {
            let document::Kind::UsagePlan(plan) = found else { continue };
            for found in target.list(Kind::UsagePlanKey, &[&plan.id]).await? {
                if let document::Kind::UsagePlanKey(member) = found
                    && let Some(key) = self.local_keys.get_mut(&member.key_id)
                {
                    key.plans.insert(plan.id.clone());
                }
            }
            self.local_plans.insert(plan.id.clone(), plan);
        }
        Ok(())
    }

    /// Returns whether this run copies a plan of AWS and its memberships.
    pub(super) fn is_copied(&self, plan_id: &str) -> bool {
        self.selected.contains(plan_id) && self.source_members.contains_key(plan_id)
    }

    /// Returns the selected plans that have a key on AWS.
    pub(super) fn source_plans_of(&self, key_id: &str) -> BTreeSet<String> {
        let plans = self.source_members.iter().filter(|(id, keys)| self.is_copied(id) && keys.contains(key_id));
        plans.map(|(id, _)| id.clone()).collect()
    }

    /// Returns the stages that an enabled key may reach on AWS. A plan whose keys are unknown may have it.
    pub(super) fn source_stages_of(&self, key_id: &str) -> Stages {
        let may_have_key = |id: &String| self.source_members.get(id).is_none_or(|keys| keys.contains(key_id));
        let plans = self.source_plans.iter().filter(|(id, _)| may_have_key(id));
        plans.flat_map(|(_, plan)| source_stages(plan)).collect()
    }

    /// Returns whether a key is in a selected plan on either side.
    pub(super) fn is_in_selected_plan(&self, key_id: &str) -> bool {
        let is_here = self.local_keys.get(key_id).is_some_and(|key| !key.plans.is_disjoint(&self.selected));
        is_here || !self.source_plans_of(key_id).is_empty()
    }

    /// Returns whether a key is in a plan in the cluster.
    pub(super) fn has_member(&self, plan_id: &str, key_id: &str) -> bool {
        self.local_keys.get(key_id).is_some_and(|key| key.plans.contains(plan_id))
    }

    pub(super) fn access_state(&self) -> AccessState {
        AccessState {
            keys: self.local_keys.iter().map(|(id, key)| (id.clone(), key.access())).collect(),
            plans: self.local_plans.iter().map(|(id, plan)| (id.clone(), stages_of(plan))).collect(),
        }
    }
}
