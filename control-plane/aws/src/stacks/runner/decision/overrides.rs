//! Protects data from the indirect effects of skips and mappings. These can cross nested stacks, where a plan does not know all values.

use super::Instances;
use crate::stacks::{
    evaluation::comparison::changed_names,
    outside,
    record::{
        Instance, Retention, STACK_TYPE, Status,
        treatment::{Mode, declared_type},
    },
};

/// The types of the cluster that hold data, or whose values clients hold.
const OWN_STORES: [&str; 4] = ["AWS::ApiGateway::ApiKey", "AWS::IAM::AccessKey", "AWS::Logs::LogGroup", STACK_TYPE];
/// The ends of the outside types that only connect other resources, and so must follow a mapping.
const LINKS: [&str; 8] =
    ["Association", "Attachment", "Permission", "Policy", "RecordSet", "RecordSetGroup", "Rule", "Subscription"];

/// Returns whether a resource of this instance's type has something that the template cannot create again.
pub(in crate::stacks::runner) fn holds_data(instance: &Instance) -> bool {
    let name = declared_type(&instance.resource_type);
    let is_outside = outside::find(name, &instance.logical_id).is_some();
    (is_outside && !LINKS.iter().any(|end| name.ends_with(end))) || OWN_STORES.contains(&name)
}

/// Returns whether data is deleted when an instance leaves its stack with `policy`.
pub(in crate::stacks::runner) fn loses_data(instance: &Instance, policy: Retention) -> bool {
    !instance.is_mapped && holds_data(instance) && policy == Retention::Delete
}

/// Returns whether an update in place gives a secret another random value.
pub(in crate::stacks::runner) fn regenerates_secret(old: &Instance, new: &Instance) -> bool {
    changed_names(&old.settings.declared, &new.settings.declared).any(|name| name == "GenerateSecretString")
}

pub(super) fn service(instance: &Instance) -> Option<&str> {
    instance.resource_type.split("::").nth(1)
}

/// Returns a logical ID whose values the update in `epoch` has changed by ending a skip or changing a mapping.
pub(in crate::stacks::runner) fn changed_override(instances: &Instances, epoch: u64) -> Option<&str> {
    let has_changed = |old: &&Instance| {
        let Some(current) = instances.current(&old.logical_id) else { return false };
        let before = &old.rollback_target(epoch).treatment;
        let after = &current.settings.treatment;
        let has_other_mode = before.mode != Mode::Declared && before.mode != after.mode;
        // An instance that an earlier update has replaced can still await its deletion.
        let is_of_this_update = current.id == old.id || current.created_epoch == epoch;
        is_of_this_update && (has_other_mode || !before.skipped_properties.is_subset(&after.skipped_properties))
    };
    instances
        .all()
        .filter(|instance| instance.is_usable())
        .find(has_changed)
        .map(|instance| instance.logical_id.as_str())
}

/// Returns a logical ID that the update since `started_ms` has mapped, unless a mapping retains the resource `removed`.
pub(in crate::stacks::runner) fn added_mapping<'a>(
    instances: &'a Instances,
    removed: &Instance,
    started_ms: u64,
) -> Option<&'a str> {
    if instances.all().any(|instance| maps(instance, removed)) {
        return None;
    }
    let mut mappings = instances.all().filter(|instance| matches!(instance.settings.treatment.mode, Mode::Mapped(_)));
    let added =
        mappings.find(|mapping| mapping.status == Status::CreateComplete && mapping.updated_ms >= started_ms)?;
    Some(&added.logical_id)
}

/// Returns whether `mapping` stands for the resource that a stack has created as `created`.
pub(super) fn maps(mapping: &Instance, created: &Instance) -> bool {
    let is_same_service = service(mapping) == service(created);
    let is_same_resource = identifiers(mapping).any(|id| identifiers(created).any(|other| id == other));
    mapping.is_mapped && !created.is_mapped && is_same_service && is_same_resource
}

pub(super) fn identifiers(instance: &Instance) -> impl Iterator<Item = &str> {
    let arn = instance.physical.as_ref().and_then(|physical| physical.attributes.get("Arn")?.as_str());
    // A secret's `Ref` is its ARN, but its name works in the same places.
    let name = instance.settings.declared.get("Name").and_then(|name| name.as_str()).filter(|_| instance.is_usable());
    let texts = [instance.physical_id()].into_iter().chain(arn).chain(name);
    texts.map(short_name).filter(|text| !text.is_empty())
}

/// Shortens a URL to its name, because a queue has URLs on several hosts. A wrong match only retains a resource.
pub(super) fn short_name(text: &str) -> &str {
    if text.contains("://") { text.rsplit('/').next().unwrap_or_default() } else { text }
}

#[cfg(test)]
mod tests {
    use super::{
        super::fixtures::{EPOCH, instance, instances},
        *,
    };
    use crate::stacks::resource_type::Physical;

    fn resource(type_name: &str, id: &str) -> Instance {
        let physical = Some(Physical { id: id.to_owned(), ..Physical::default() });
        Instance { resource_type: format!("AWS::{type_name}"), physical, ..instance("A1", Status::CreateComplete) }
    }

    #[test]
    fn stores_and_keys_hold_data_but_links_do_not() {
        let cases = [
            ("DynamoDB::Table", Retention::Delete, true),
            ("DynamoDB::Table", Retention::Retain, false),
            ("Kinesis::Stream", Retention::Delete, true),
            ("ApiGateway::ApiKey", Retention::Delete, true),
            ("S3::BucketPolicy", Retention::Delete, false),
            ("Lambda::Permission", Retention::Delete, false),
        ];
        for (type_name, policy, expected) in cases {
            assert_eq!(loses_data(&resource(type_name, "a"), policy), expected, "{type_name} {policy:?}");
        }
    }

    #[test]
    fn a_skip_counts_only_in_the_update_that_ends_it() {
        for (epoch, expected) in [(EPOCH, Some("A")), (EPOCH - 1, None)] {
            let mut skipped = instance("A1", Status::CreateComplete);
            skipped.settings.treatment.mode = Mode::Skipped;
            assert_eq!(changed_override(&instances([skipped.clone()]), EPOCH), None);
            let created = Instance { created_epoch: epoch, ..instance("A2", Status::UpdateComplete) };
            assert_eq!(changed_override(&instances([skipped, created]), EPOCH), expected);

            let mut updated = instance("A1", Status::UpdateComplete);
            updated.settings.treatment.skipped_properties.insert("P".to_owned());
            updated.note_rollback_target(epoch);
            updated.settings.treatment.skipped_properties.clear();
            assert_eq!(changed_override(&instances([updated]), EPOCH), expected);
        }
    }
}
