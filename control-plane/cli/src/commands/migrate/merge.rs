//! The three-way merge of an object on AWS and its copy, against the digests of what AWS had at the last copy.
//!
//! Digests have the shape of the object's JSON, so each field is known to have changed on AWS, here, or on both sides.

use std::collections::BTreeSet;

use base64::{Engine, engine::general_purpose::STANDARD_NO_PAD};
use ring::digest::{SHA256, digest as sha};
use serde_json::{Map, Value, json};
use sluice_model::Arn;
use sluice_waf::id_from_arn;

use super::members::{take, text};

/// Stands for the digest of a value that was copied without a record.
pub(super) const UNKNOWN: &str = "?";
const DIGEST_BYTES: usize = 12;
/// The fields that the cluster sets.
const GENERATED: [&str; 6] = [
    "createdDate",
    "lastDeploymentStatusMessage",
    "lastUpdatedDate",
    "previousDeploymentId",
    "previousVariables",
    "quotaOnUnavailable",
];
/// The maps whose entries are independent. JSON omits an empty one, which must not look like a change of the whole map.
const MAPS: [&str; 7] = ["aliases", "methodSettings", "plans", "routeSettings", "tags", "variables", "versions"];
/// The lists whose items are independent, with the members that identify an item. Any other list is one value.
const KEYED_LISTS: [(&str, &[&str]); 4] = [
    ("apiStages", &["apiId", "stage"]),
    ("eventSourceMappings", &["eventSourceArn", "qualifier"]),
    ("mappings", &["basePath"]),
    ("routingRules", &["priority"]),
];
/// The maps and lists whose entries grant access.
const GRANTS: [&str; 4] = ["apiStages", "mappings", "plans", "routingRules"];
/// The fields that have no influence on who has access.
const WITHOUT_ACCESS_EFFECT: [&str; 13] = [
    "Description",
    "certificateId",
    "customerId",
    "description",
    "eventInvokeConfigs",
    "eventSourceMappings",
    "memorySize",
    "name",
    "productCode",
    "provisionedConcurrencyConfigs",
    "tags",
    "timeout",
    "tracingEnabled",
];

#[derive(Debug, Default)]
pub(super) struct MergeRules {
    /// Whether AWS's values replace all changes in the cluster.
    pub(super) overwrite: bool,
    /// The fields, as `NAME` or `MAP.KEY`, that this run does not take from AWS. Their values and digests remain.
    pub(super) ignored: Vec<String>,
}

/// The fields in which an object differs from its copy.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Differences {
    pub(super) copied: Vec<String>,
    pub(super) retained: Vec<String>,
    pub(super) conflicts: Vec<String>,
    /// The fields without a digest whose copying could widen access.
    pub(super) unrecorded: Vec<String>,
}

impl MergeRules {
    /// Returns the digests to record once `source` is copied. `base` has the present ones.
    pub(super) fn digests(&self, base: &Value, source: &Value) -> Value {
        let mut digests = digest("", &indexed(source.clone()));
        for name in GENERATED {
            take(&mut digests, name);
        }
        for field in &self.ignored {
            let (parent, name, old) = match field.split_once('.') {
                Some((map, key)) => (&mut digests[map], key, &base[map][key]),
                None => (&mut digests, field.as_str(), &base[field]),
            };
            take(parent, name);
            if !old.is_null() {
                parent[name] = old.clone();
            }
        }
        without_empty_maps(digests)
    }

    /// Adds the digests of the grants that were removed here. They remain even if AWS lacks them too, so that they cannot return.
    pub(super) fn retain_removals(&self, base: &Value, local: Value, digests: &mut Value) {
        let local = indexed(local);
        for name in GRANTS.into_iter().filter(|_| !self.overwrite) {
            for (key, old) in base[name].as_object().into_iter().flatten() {
                if old != UNKNOWN && local[name][key].is_null() && digests[name][key].is_null() {
                    digests[name][key] = old.clone();
                }
            }
        }
    }

    /// Returns `local` with the changes that were made only on AWS.
    pub(super) fn merge(&self, base: &Value, source: Value, local: Value) -> (Value, Differences) {
        let mut differences = Differences::default();
        let merged = self.merge_field(&[], base, &indexed(source), &indexed(local), &mut differences);
        (listed(merged), differences)
    }

    /// Merges the value at `path`. Null stands for an absent value.
    fn merge_field(
        &self,
        path: &[&str],
        base: &Value,
        source: &Value,
        local: &Value,
        found: &mut Differences,
    ) -> Value {
        let field = path.join(".");
        if GENERATED.contains(&field.as_str()) || self.ignored.contains(&field) {
            return local.clone();
        }
        if let (Value::Object(source_members), Value::Object(local_members)) = (source, local) {
            let mut merged = Map::new();
            let copied_before = found.copied.len();
            let retained_before = found.retained.len();
            for name in source_members.keys().chain(local_members.keys()).collect::<BTreeSet<_>>() {
                let path = [path, &[name]].concat();
                let base = if base == UNKNOWN { base } else { &base[name] };
                let value = self.merge_field(&path, base, &source[name], &local[name], found);
                if !value.is_null() {
                    merged.insert(name.clone(), value);
                }
            }
            // A mixture of these, such as one side's API and the other's stage, is a value that neither side chose.
            let is_indivisible = matches!(path, ["mappings" | "routingRules", _] | ["quota"]);
            if is_indivisible && found.copied.len() > copied_before && found.retained.len() > retained_before {
                found.conflicts.push(field);
            }
            return merged.into();
        }
        let name = path.last().copied().unwrap_or_default();
        let source_digest = digest(name, source);
        let local_digest = digest(name, local);
        if source_digest == local_digest {
            return local.clone();
        }
        let is_safe_without_record = base == UNKNOWN && !can_widen_access(path, source);
        if self.overwrite || local_digest == *base || is_safe_without_record {
            found.copied.push(field);
            return source.clone();
        }
        if source_digest == *base {
            found.retained.push(field);
        } else if base == UNKNOWN {
            found.unrecorded.push(field);
        } else {
            found.conflicts.push(field);
        }
        local.clone()
    }
}

/// Returns the top-level fields in which `local` differs from its record `base`; none if it has no record.
pub(super) fn changed_fields(base: &Value, local: &Value) -> BTreeSet<String> {
    let Some(recorded) = base.as_object() else { return BTreeSet::new() };
    let current = MergeRules::default().digests(base, local);
    let names = recorded.keys().chain(current.as_object().into_iter().flat_map(Map::keys));
    names.filter(|name| base[name] != current[name]).cloned().collect()
}

/// Like [`changed_fields`], for the fields of a function that can restrict its callers or what it does.
pub(super) fn changed_access_fields(base: &Value, local: &Value) -> BTreeSet<String> {
    let mut fields = changed_fields(base, local);
    fields.retain(|name| {
        ["policy", "environment", "credential", "reservedConcurrentExecutions"].contains(&name.as_str())
    });
    let has_other_policy =
        |(name, alias): (&String, &Value)| base["aliases"][name]["policy"] != digest("policy", &alias["policy"]);
    if base.is_object() && local["aliases"].as_object().into_iter().flatten().any(has_other_policy) {
        fields.insert("aliases".to_owned());
    }
    fields
}

fn can_widen_access(path: &[&str], source: &Value) -> bool {
    match path {
        ["apiStages" | "plans", _] => !source.is_null(),
        _ => !path.first().is_some_and(|name| WITHOUT_ACCESS_EFFECT.contains(name)),
    }
}

/// Replaces each value in the field `name` with its hash, so that a record contains no secrets.
pub(super) fn digest(name: &str, value: &Value) -> Value {
    match value {
        Value::Null => Value::Null,
        Value::Object(members) => members.iter().map(|(name, member)| (name.clone(), digest(name, member))).collect(),
        _ => {
            let hash = sha(&SHA256, canonical(name, value).to_string().as_bytes());
            STANDARD_NO_PAD.encode(&hash.as_ref()[..DIGEST_BYTES]).into()
        }
    }
}

/// Removes the differences that the cluster introduces when it stores a value.
fn canonical(name: &str, value: &Value) -> Value {
    match (name, value) {
        // The cluster may store ARNs of its own account.
        ("ARN" | "webAclArn", Value::String(arn)) => id_from_arn(arn).into(),
        ("arn", Value::String(arn)) => layer_id(arn).into(),
        // The cluster stores PEM without comments and with its own line breaks.
        ("certificates", Value::String(pem)) => match sluice_x509::certificates(pem) {
            Ok(certificates) => certificates.iter().map(|der| STANDARD_NO_PAD.encode(der)).collect(),
            Err(_) => value.clone(),
        },
        (_, Value::Array(items)) => items.iter().map(|item| canonical(name, item)).collect(),
        (_, Value::Object(members)) => {
            let names: BTreeSet<_> = members.keys().collect();
            names.into_iter().map(|name| (name.clone(), canonical(name, &members[name]))).collect()
        }
        _ => value.clone(),
    }
}

/// Returns `NAME:VERSION` of a reference to a layer, which may be an ARN.
pub(super) fn layer_id(reference: &str) -> &str {
    Arn::parse(reference).and_then(|arn| arn.resource.strip_prefix("layer:")).unwrap_or(reference)
}

/// Turns the keyed lists of a document into maps, and adds the maps that it omits.
fn indexed(mut document: Value) -> Value {
    for name in MAPS {
        if document[name].is_null() {
            document[name] = json!({});
        }
    }
    for (name, members) in KEYED_LISTS {
        let items = document[name].as_array().into_iter().flatten();
        document[name] = items.map(|item| (item_key(item, members), item.clone())).collect();
    }
    document
}

fn item_key(item: &Value, members: &[&str]) -> String {
    let part = |member: &&str| match item[*member].as_number() {
        Some(number) => number.to_string(),
        None => text(item, member).to_owned(),
    };
    let key = members.iter().map(part).filter(|part| !part.is_empty()).collect::<Vec<_>>().join("/");
    if key.is_empty() { "(none)".to_owned() } else { key }
}

/// Reverses [`indexed`].
fn listed(document: Value) -> Value {
    let mut document = without_empty_maps(document);
    for (name, _) in KEYED_LISTS {
        if let Value::Object(items) = take(&mut document, name) {
            document[name] = items.into_values().collect();
        }
    }
    document
}

fn without_empty_maps(mut document: Value) -> Value {
    for name in MAPS.into_iter().chain(KEYED_LISTS.map(|(name, _)| name)) {
        if document[name].as_object().is_some_and(Map::is_empty) {
            take(&mut document, name);
        }
    }
    document
}

#[cfg(test)]
mod tests {
    use super::*;

    fn merge(last: &Value, source: Value, local: Value) -> (Value, Differences) {
        let rules = MergeRules::default();
        rules.merge(&rules.digests(&Value::Null, last), source, local)
    }

    #[test]
    fn changes_of_different_entries_are_combined() {
        let last = json!({"variables": {"a": "1"}, "mappings": [{"apiId": "x"}]});
        let source = json!({"mappings": [{"apiId": "y"}]});
        let local = json!({"variables": {"a": "1", "b": "2"}, "mappings": [{"basePath": "v2"}, {"apiId": "x"}]});
        let (merged, found) = merge(&last, source, local);
        assert_eq!(merged, json!({"variables": {"b": "2"}, "mappings": [{"apiId": "y"}, {"basePath": "v2"}]}));
        assert_eq!(found.copied, ["mappings.(none).apiId", "variables.a"]);
        assert_eq!(found.retained, ["mappings.v2", "variables.b"]);
    }

    #[test]
    fn different_changes_of_one_field_conflict() {
        let quota = |limit: u32| json!({"quota": {"limit": limit}});
        assert_eq!(merge(&quota(1), quota(2), quota(3)).1.conflicts, ["quota.limit"]);
        assert_eq!(merge(&quota(1), json!({}), quota(3)).1.conflicts, ["quota"]);
        assert_eq!(merge(&quota(1), quota(2), quota(2)).1, Differences::default());
    }

    #[test]
    fn the_api_and_stage_of_a_mapping_are_not_mixed() {
        let domain = |api: &str, stage: &str| json!({"mappings": [{"basePath": "v1", "apiId": api, "stage": stage}]});
        assert_eq!(merge(&domain("a", "prod"), domain("b", "prod"), domain("a", "test")).1.conflicts, ["mappings.v1"]);
    }

    #[test]
    fn access_is_only_narrowed_without_a_record() {
        let source = json!({"name": "new", "enabled": true, "plans": {"b": true}});
        let local = json!({"name": "old", "enabled": false, "plans": {"a": true}});
        let (_, found) = MergeRules::default().merge(&UNKNOWN.into(), source, local);
        assert_eq!(found.copied, ["name", "plans.a"]);
        assert_eq!(found.unrecorded, ["enabled", "plans.b"]);
    }

    #[test]
    fn ignored_fields_retain_their_values_and_digests() {
        let last = json!({"plans": {"a": true}});
        let base = MergeRules::default().digests(&Value::Null, &last);
        let rules = MergeRules { overwrite: true, ignored: vec!["plans.a".to_owned()] };
        assert_eq!(rules.merge(&base, json!({}), last.clone()).0, last);
        assert_eq!(rules.digests(&base, &json!({})), base);
    }

    #[test]
    fn the_stored_format_of_digests_is_stable() {
        let digests =
            MergeRules::default().digests(&Value::Null, &json!({"createdDate": 2, "variables": {"a": "secret"}}));
        assert_eq!(digests, json!({"variables": {"a": "wZgCZPwiOokK+ug8"}}));
    }
}
