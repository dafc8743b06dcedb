//! The values of `aws:RequestTag` and `aws:TagKeys`.
//!
//! Only the members that an operation uses count, so that an ignored member cannot satisfy a condition.

use std::collections::BTreeMap;

use serde::{Deserialize, de::IgnoredAny};
use serde_json::Value;
use sluice_model::protocol::Protocol;
use sluice_openapi::{Imported, Options, source::Parameters};
use sluice_proto::raft::IamTags;

use super::{Input, Operation, Service};

/// The operations that accept tags for their resource, other than the tagging operations and imports.
const ACCEPTS_TAGS: &str = "CreateApi CreateApiKey CreateChangeSet CreateDomainName CreateFunction CreateIPSet CreateLayer \
    CreateLogGroup CreatePolicy CreateRegexPatternSet CreateRestApi CreateRole CreateRuleGroup CreateStack CreateStage \
    CreateUsagePlan CreateUser CreateVpcLink CreateWebACL GenerateClientCertificate ImportCertificate PutMetricAlarm \
    RequestCertificate UpdateStack CreateEventSourceMapping";

#[derive(Default, Deserialize)]
#[serde(default)]
struct TagMembers {
    #[serde(rename = "tags")]
    camel_tags: Value,
    #[serde(rename = "tagKeys")]
    camel_keys: Value,
    #[serde(rename = "Tags")]
    pascal_tags: Value,
    #[serde(rename = "TagKeys")]
    pascal_keys: Value,
    /// Makes serde reject any input that is not a JSON object.
    #[serde(flatten)]
    _others: BTreeMap<String, IgnoredAny>,
}

/// Returns the tags that a request sets or removes, or `None` if they cannot be determined.
pub(crate) fn request_tags(service: &Service, operation: &Operation, input: &Input) -> Option<IamTags> {
    let members = || {
        let members: TagMembers = input.members().ok()?;
        Some(match service.signing_name {
            "apigateway" | "logs" => (members.camel_tags, members.camel_keys),
            _ => (members.pascal_tags, members.pascal_keys),
        })
    };
    let values = match operation.name {
        "ImportRestApi" | "PutRestApi" => imported(Protocol::Rest, &input.body)?,
        "ImportApi" | "ReimportApi" => {
            imported(Protocol::Http, input.members::<Value>().ok()?["body"].as_str()?.as_bytes())?
        }
        name if name.starts_with("Tag") || name == "AddTagsToCertificate" => pairs(&members()?.0)?,
        name if name.starts_with("Untag") || name == "RemoveTagsFromCertificate" => {
            // Stack updates list the removed keys in the query, for every service.
            let in_query = input.query.iter().filter(|(name, _)| name == "tagKeys");
            let mut removed_keys: Vec<_> = in_query.map(|(_, key)| key.clone()).collect();
            if operation.route.is_none() {
                let (tags, keys) = members()?;
                let tags = tags.as_array().filter(|_| matches!(service.signing_name, "acm" | "logs"));
                for item in keys.as_array().into_iter().chain(tags).flatten() {
                    removed_keys.push(item.get("Key").unwrap_or(item).as_str()?.to_owned());
                }
            }
            return Some(IamTags { removed_keys, ..IamTags::default() });
        }
        name if ACCEPTS_TAGS.split(' ').any(|known| known == name) => pairs(&members()?.0)?,
        _ => BTreeMap::new(),
    };
    Some(IamTags { values, ..IamTags::default() })
}

/// Reads a map of tags, or a list of `Key` and `Value` pairs without duplicates.
fn pairs(tags: &Value) -> Option<BTreeMap<String, String>> {
    let text = |value: &Value| if value.is_null() { Some(String::new()) } else { value.as_str().map(str::to_owned) };
    match tags {
        Value::Object(map) => map.iter().map(|(key, value)| Some((key.clone(), text(value)?))).collect(),
        Value::Array(list) => {
            let pairs = list.iter().map(|tag| Some((tag["Key"].as_str()?.to_owned(), text(&tag["Value"])?)));
            pairs.collect::<Option<BTreeMap<_, _>>>().filter(|map| map.len() == list.len())
        }
        // The query protocol sends an empty list as an empty string.
        other => text(other)?.is_empty().then(BTreeMap::new),
    }
}

fn imported(protocol: Protocol, definition: &[u8]) -> Option<BTreeMap<String, String>> {
    match sluice_openapi::read_as(Some(protocol), definition, "body", &Options::default(), &Parameters::default())
        .ok()?
    {
        Imported::Rest(imported) => Some(imported.rest_api.tags),
        Imported::Http(imported) => Some(imported.api.tags),
    }
}
