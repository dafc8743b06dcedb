//! Copies event source mappings, and the functions that only a queue invokes.
//!
//! A new copy is disabled, so that it takes no messages from AWS. Later runs neither enable, disable nor delete a mapping.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use sluice_model::{
    arn,
    event_source::{FILTER_REMEDY, SOURCE_REMEDY, key, queue_name},
};
use sluice_proto::model::{EventSourceMapping, Function, Kind, document};

use super::{
    FunctionMode, InvokedFunction, SOURCE_TAG,
    source::{API_VERSION, integer, list},
};
use crate::{
    codes,
    commands::migrate::{
        aws::NOT_FOUND,
        members::{self, optional_text, text},
        migration::Migration,
        records::RecordUpdate,
        report::{Effect, Item},
    },
    error::{CliError, Exit},
};

const KIND: &str = "EventSourceMapping";
/// The start of the ID of a record about an enabled mapping that AWS has replaced.
const REPLACED: &str = "replaced-mapping-";

#[derive(Default)]
pub(in crate::commands::migrate) struct EventSources {
    /// The mappings on AWS in each region that has been read.
    by_region: BTreeMap<String, Vec<Value>>,
    /// The words in the copied SQS integrations and function variables, any of which can be a queue's name.
    words: BTreeSet<String>,
}

impl EventSources {
    /// Returns whether a setting may name the queue with this ARN.
    pub(super) fn names_queue(&self, arn: &str) -> bool {
        queue_name(arn).is_some_and(|name| self.words.contains(name))
    }

    /// Records the queues that a setting may name, by name, URL or ARN.
    pub(in crate::commands::migrate) fn note_queues_in(&mut self, setting: &str) {
        let is_separator = |character: char| !character.is_ascii_alphanumeric() && !"_-.".contains(character);
        self.words.extend(setting.replace("%2F", "/").split(is_separator).map(str::to_owned));
    }
}

/// Returns all mappings of a region, because a filter by function may omit those of its aliases. Reports an error once, as a warning.
async fn in_region<'a>(migration: &'a mut Migration<'_>, region: &str) -> &'a [Value] {
    if !migration.event_sources.by_region.contains_key(region) {
        let arn = format!("arn:aws:lambda:{region}:*:event-source-mapping:*");
        let listed = list(migration.aws, &arn, &[API_VERSION, "event-source-mappings"], "EventSourceMappings").await;
        let mappings = listed.unwrap_or_else(|error| {
            let mut item = Item::new(KIND, "*", "(all)");
            item.warn(
                codes::MAPPING_NOT_COPIED,
                error.message,
                "allow lambda:ListEventSourceMappings, or pass --skip-functions",
            );
            migration.report.add(item, Effect::Skipped);
            Vec::new()
        });
        migration.event_sources.by_region.insert(region.to_owned(), mappings);
    }
    &migration.event_sources.by_region[region]
}

/// Copies the functions that queues invoke. With `--api`, only the queues that the copied stages and functions name count.
pub(in crate::commands::migrate) async fn copy_workers(migration: &mut Migration<'_>) -> Result<(), CliError> {
    let mode = migration.function_flags.mode;
    if mode == FunctionMode::Remote || (mode == FunctionMode::Keep && !migration.has_local_functions) {
        return super::remote::report_enabled_mappings(migration).await;
    }
    let aws = migration.aws;
    let copies_all = migration.selected_apis.is_empty();
    if migration.function_flags.skip_functions || (!copies_all && migration.event_sources.words.is_empty()) {
        return Ok(());
    }
    let mut pending = in_region(migration, &aws.region).await.to_vec();
    pending.extend(mappings_of_copies(migration, &pending).await?);
    let is_needed = |mapping: &Value, sources: &EventSources| {
        let arn = text(mapping, "EventSourceArn");
        sources.names_queue(arn) || (copies_all && queue_name(arn).is_some())
    };
    // The variables of a worker can name further queues.
    while let Some(index) = pending.iter().position(|mapping| is_needed(mapping, &migration.event_sources)) {
        let mapping = pending.remove(index);
        let Some(function) = InvokedFunction::from_uri(text(&mapping, "FunctionArn")) else { continue };
        let is_copied = |migration: &Migration<'_>| migration.function_arns.values().any(|arn| arn == function.arn);
        if is_copied(migration) {
            continue;
        }
        let result = super::copy(migration, InvokedFunction { version: None, ..function }).await;
        if !is_copied(migration) {
            let mut item = Item::new(KIND, text(&mapping, "UUID"), text(&mapping, "EventSourceArn"));
            let message = format!("function {} is not copied, so neither is its mapping", function.name);
            item.warn(
                codes::MAPPING_NOT_COPIED,
                message,
                "create it with `aws lambda create-event-source-mapping --no-enabled`",
            );
            migration.report.record(item, result.map(|_| Effect::Skipped))?;
        }
    }
    Ok(())
}

/// Returns, in AWS's form, the mappings of the earlier copies whose originals have none among `on_aws`. A cutover may have deleted those.
async fn mappings_of_copies(migration: &Migration<'_>, on_aws: &[Value]) -> Result<Vec<Value>, CliError> {
    let mut mappings = Vec::new();
    for found in migration.target.list(Kind::Function, &[]).await? {
        let document::Kind::Function(function) = found else { continue };
        let Some(arn) = function.tags.get(SOURCE_TAG) else { continue };
        let is_mapped = on_aws
            .iter()
            .filter_map(|mapping| InvokedFunction::from_uri(text(mapping, "FunctionArn")))
            .any(|mapped| mapped.arn == arn);
        let is_from_source = migration.records.is_from_source(Kind::Function, &function.function_name);
        if function.event_source_mappings.is_empty() || is_mapped || !is_from_source {
            continue;
        }
        let original = migration.aws.get_lambda(arn, &[API_VERSION, "functions", arn], &[]).await;
        if original.is_err_and(|error| error.code == NOT_FOUND) {
            continue;
        }
        for mapping in &function.event_source_mappings {
            mappings
                .push(json!({"UUID": mapping.uuid, "FunctionArn": arn, "EventSourceArn": mapping.event_source_arn}));
        }
    }
    Ok(mappings)
}

/// Returns disabled copies of the mappings of the function `arn`, and reports those that cannot be copied.
pub(super) async fn read(migration: &mut Migration<'_>, arn: &str, item: &mut Item) -> Vec<EventSourceMapping> {
    let aws = migration.aws;
    let mut mappings = Vec::new();
    for object in in_region(migration, arn::region(arn).unwrap_or_default()).await {
        let suffix = text(object, "FunctionArn").strip_prefix(arn);
        let Some(suffix) = suffix.filter(|suffix| suffix.is_empty() || suffix.starts_with(':')) else { continue };
        let Some(mut mapping) = convert(object, item) else { continue };
        mapping.qualifier = suffix.strip_prefix(':').map(str::to_owned);
        if let Some(own_arn) = optional_text(object, "EventSourceMappingArn") {
            match aws.get_lambda(&own_arn, &["2017-03-31", "tags", &own_arn], &[]).await {
                Ok(response) => mapping.tags = members::tags(&response["Tags"]),
                Err(error) => {
                    item.warn(codes::SETTING_NOT_COPIED, error.message, "allow lambda:ListTags on the mapping")
                }
            }
        }
        mappings.push(mapping);
    }
    mappings
}

fn convert(object: &Value, item: &mut Item) -> Option<EventSourceMapping> {
    let uuid = text(object, "UUID");
    let source = text(object, "EventSourceArn");
    if queue_name(source).is_none() {
        let message =
            format!("event source mapping {uuid} is not copied, because its source {source:?} is not an SQS queue");
        item.warn(codes::MAPPING_NOT_COPIED, message, SOURCE_REMEDY);
        return None;
    }
    // Lambda's list omits a filter that a KMS key encrypts.
    if !object["FilterCriteria"]["Filters"][0].is_null() || !text(object, "KMSKeyArn").is_empty() {
        item.warn(
            codes::MAPPING_NOT_COPIED,
            format!("the mapping of {source} is not copied, because it has a filter"),
            FILTER_REMEDY,
        );
        return None;
    }
    for (member, value) in [
        ("MetricsConfig", &object["MetricsConfig"]["Metrics"][0]),
        ("ProvisionedPollerConfig", &object["ProvisionedPollerConfig"]),
    ] {
        if !value.is_null() {
            item.warn(codes::SETTING_NOT_COPIED, format!("{member} of the mapping of {source} is not copied"), "");
        }
    }
    let response_types = object["FunctionResponseTypes"].as_array().into_iter().flatten().filter_map(Value::as_str);
    Some(EventSourceMapping {
        uuid: uuid.to_owned(),
        event_source_arn: source.to_owned(),
        enabled: Some(false),
        batch_size: integer(&object["BatchSize"]),
        maximum_batching_window_in_seconds: integer(&object["MaximumBatchingWindowInSeconds"]),
        function_response_types: response_types.map(str::to_owned).collect(),
        maximum_concurrency: integer(&object["ScalingConfig"]["MaximumConcurrency"]),
        ..EventSourceMapping::default()
    })
}

/// Retains the state of the mappings in `existing`, and those that AWS lacks: a cutover may have deleted them there. Returns the records
/// of those that AWS has replaced.
pub(super) fn merge(desired: &mut Function, existing: Option<&Function>, item: &mut Item) -> Vec<RecordUpdate> {
    let mut added_queues = BTreeSet::new();
    let mut local = existing.map(|existing| existing.event_source_mappings.clone()).unwrap_or_default();
    let name = &desired.function_name;
    let mappings = &mut desired.event_source_mappings;
    for mapping in mappings.iter_mut() {
        if let Some(index) = local.iter().position(|old| old.uuid == mapping.uuid || key(old) == key(mapping)) {
            let old = local.remove(index);
            mapping.uuid = old.uuid;
            mapping.enabled = old.enabled;
        } else {
            added_queues.insert(mapping.event_source_arn.clone());
        }
        if mapping.enabled == Some(false) {
            let queue = queue_name(&mapping.event_source_arn).unwrap_or_default();
            let message =
                format!("the mapping of queue {queue} is disabled here, so that it takes no messages from AWS");
            let hint = format!(
                "to switch over, disable it on AWS, then run `sluice function event-source enable {name} {queue}`"
            );
            item.warn(codes::MAPPING_DISABLED, message, hint);
        }
    }
    let replaced = local.iter().filter(|old| added_queues.contains(&old.event_source_arn));
    let records = replaced.filter_map(|old| replaced_record(name, old)).collect();
    mappings.append(&mut local);
    // The cluster stores them in this order.
    mappings.sort_by(|left, right| key(left).cmp(&key(right)));
    records
}

/// Returns the record with which later runs remember that an enabled mapping of the function `name` was replaced.
fn replaced_record(name: &str, old: &EventSourceMapping) -> Option<RecordUpdate> {
    let record = RecordUpdate::new(Kind::Account, &format!("{REPLACED}{}", old.uuid), json!({"function": name}));
    (old.enabled != Some(false)).then_some(record)
}

/// Fails for each replaced mapping that is still enabled, because its messages go to code that AWS no longer runs for them.
pub(in crate::commands::migrate) async fn report_replaced(migration: &mut Migration<'_>) -> Result<(), CliError> {
    for id in migration.records.ids(Kind::Account) {
        let Some(uuid) = id.strip_prefix(REPLACED) else { continue };
        let record = migration.records.digests(Kind::Account, &id);
        let name = text(&record, "function");
        let mappings = match migration.target.find(Kind::Function, &[name]).await? {
            Some(document::Kind::Function(function)) => function.event_source_mappings,
            _ => Vec::new(),
        };
        let Some(old) = mappings.iter().find(|old| old.uuid == uuid && old.enabled != Some(false)) else {
            migration.commit_records(&[RecordUpdate::new(Kind::Account, &id, Value::Null)]).await?;
            continue;
        };
        let message = format!(
            "AWS has replaced this mapping, but function {name} still polls the queue here; enable the new mapping, and run \
             `aws lambda delete-event-source-mapping --uuid {uuid}` against this cluster"
        );
        let error = CliError::new(Exit::Failed, codes::MAPPING_ENABLED.name(), message);
        migration.report.record(Item::new(KIND, uuid, &old.event_source_arn), Err(error))?;
    }
    Ok(())
}

/// Lets the cluster choose the UUID of a mapping that AWS has moved here from another function, whose copy retains its own. Returns the
/// records of such copies.
pub(super) async fn resolve_moves(
    migration: &Migration<'_>,
    desired: &mut Function,
    existing: Option<&Function>,
) -> Result<Vec<RecordUpdate>, CliError> {
    let mut records = Vec::new();
    let own = existing.map(|existing| existing.event_source_mappings.as_slice()).unwrap_or_default();
    let mappings = desired.event_source_mappings.iter_mut();
    let mut added: Vec<_> = mappings.filter(|mapping| own.iter().all(|old| old.uuid != mapping.uuid)).collect();
    if added.is_empty() {
        return Ok(records);
    }
    for found in migration.target.list(Kind::Function, &[]).await? {
        let document::Kind::Function(other) = found else { continue };
        for old in &other.event_source_mappings {
            if let Some(moved) = added.iter_mut().find(|mapping| mapping.uuid == old.uuid) {
                moved.uuid.clear();
                records.extend(replaced_record(&other.function_name, old));
            }
        }
    }
    Ok(records)
}
