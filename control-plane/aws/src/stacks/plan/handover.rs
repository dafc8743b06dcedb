//! Gives a team the artifacts of a template that the platform deploys to the team's stack, because that stack reads no others.
//!
//! Only keys that the platform's own request spells out are copied. A member could influence any value that needs evaluation.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use http::{Method, Request, StatusCode};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use sluice_admin::{OutsideBody, OutsideClient, OutsideError};
use sluice_cloudformation::{Dialect, TEMPLATE_BYTES_MAX};
use sluice_model::{
    owner::{NameUse, Owner, Selection},
    staging::BOOTSTRAP,
};
use sluice_proto::raft::Table;
use tonic::Status;

use super::{parse_template, source::s3_location};
use crate::{
    error::Result,
    stacks::{errors::invalid, record::Stack, store::State},
};

const KEY_ESCAPES: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'.').remove(b'-').remove(b'_').remove(b'~');
/// The size limit of a staged object.
const OBJECT_BYTES_MAX: usize = 50 << 20;
/// Limits the work of one request. An owner cannot stage more unused objects.
const ARTIFACTS_MAX: usize = 2_000;

/// An S3 object that a template names.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Location {
    /// `None` if the template computes the name, as the CDK's do.
    bucket: Option<String>,
    key: String,
}

/// Copies objects of the bootstrap buckets from the platform to one team, with the caller's rights.
pub(in crate::stacks) struct Handover {
    platform: OutsideClient,
    team: OutsideClient,
    buckets: Vec<String>,
}

impl Handover {
    /// Returns `None` unless `stack` is a team's that the platform can change by name. `client` is that of a caller without a team.
    pub(in crate::stacks) fn new(client: OutsideClient, state: &State, stack: &Stack) -> Option<Self> {
        state.0.read(|view| {
            let platform = view.for_owner(Owner::Platform);
            let Selection::Foreign(team) = platform.selection(Table::Stack, &stack.key, NameUse::Edit) else {
                return None;
            };
            Some(Self {
                platform: client.clone().for_owner(&Owner::Platform),
                team: client.for_owner(&team),
                buckets: platform.by_name(Table::StagingBucket, BOOTSTRAP).concat(),
            })
        })
    }

    /// Returns whether only the platform can have written the template at `url`. Members may be able to write to any other bucket.
    pub(in crate::stacks) fn is_platforms(&self, url: &str) -> bool {
        s3_location(url).is_some_and(|(bucket, _, _)| self.buckets.contains(&bucket))
    }

    /// Copies the objects that `template` and its nested templates name, unless the team already has their keys.
    pub(in crate::stacks) async fn run(&self, template: &Value, parameters: &BTreeMap<&str, &str>) -> Result<()> {
        let mut pending = Vec::new();
        collect(template, parameters, false, &mut pending);
        let mut visited = BTreeSet::new();
        while let Some(location) = pending.pop().filter(|_| visited.len() < ARTIFACTS_MAX) {
            if !visited.insert(location.clone()) {
                continue;
            }
            let is_named = |bucket: &&String| location.bucket.as_ref().is_none_or(|named| named == *bucket);
            for bucket in self.buckets.iter().filter(is_named) {
                if let Some(bytes) = self.copy(bucket, &location.key).await?
                    && bytes.len() <= TEMPLATE_BYTES_MAX
                    && let Ok(nested) = parse_template(bytes, Dialect::Aws).await
                {
                    collect(&nested, &BTreeMap::new(), false, &mut pending);
                }
            }
        }
        Ok(())
    }

    /// Returns the platform's object, if the caller can read one.
    async fn copy(&self, bucket: &str, key: &str) -> Result<Option<Bytes>> {
        let bytes = match self.platform.get_object(bucket, key, None, OBJECT_BYTES_MAX).await {
            Ok(bytes) => bytes,
            Err(error @ OutsideError::Unavailable(_)) => return Err(Status::from(error).into()),
            // A resource that needs the object reports that it is missing.
            Err(_) => return Ok(None),
        };
        let path = format!("/{bucket}/{}", utf8_percent_encode(key, KEY_ESCAPES));
        if self.send(Method::HEAD, &path, Bytes::new()).await? == StatusCode::NOT_FOUND {
            let status = self.send(Method::PUT, &path, bytes.clone()).await?;
            if !status.is_success() {
                return Err(invalid(format!(
                    "Copying an artifact in {bucket} to the stack's team failed with status {status}; upload it with a key of that team"
                )));
            }
        }
        Ok(Some(bytes))
    }

    async fn send(&self, method: Method, path: &str, body: Bytes) -> Result<StatusCode> {
        let request = Request::builder().method(method).uri(path).body(OutsideBody::Buffered(body));
        let request = request.map_err(|error| invalid(error.to_string()))?;
        Ok(self.team.send("s3", request).await.map_err(Status::from)?.status())
    }
}

/// Adds the objects that `value` names. `is_url` is set within a property whose value is the URL of an artifact.
fn collect(value: &Value, parameters: &BTreeMap<&str, &str>, is_url: bool, found: &mut Vec<Location>) {
    let literal =
        |value: &Value| value.as_str().or_else(|| parameters.get(value["Ref"].as_str()?).copied()).map(str::to_owned);
    if is_url && let Some(url) = literal(value) {
        found.extend(url_location(&url));
        return;
    }
    for (bucket, key) in [("S3Bucket", "S3Key"), ("Bucket", "Key")] {
        if let (Some(bucket), Some(key)) = (value.get(bucket), literal(&value[key])) {
            found.push(Location { bucket: literal(bucket), key });
        }
    }
    for item in value.as_array().into_iter().flatten() {
        collect(item, parameters, is_url, found);
    }
    for (name, member) in value.as_object().into_iter().flatten() {
        let is_url = is_url || name == "TemplateURL" || name.ends_with("Uri") || name.ends_with("Location");
        collect(member, parameters, is_url, found);
    }
}

/// Parses a whole URL, or the end of one whose bucket comes from `Fn::Sub` or `Fn::Join`.
fn url_location(text: &str) -> Option<Location> {
    let end = text.rsplit_once('}').map_or(text, |(_, end)| end);
    let Some(path) = end.strip_prefix('/') else {
        return s3_location(text).map(|(bucket, key, _)| Location { bucket: Some(bucket), key });
    };
    // For a known account and region, the CDK computes only the host.
    let (bucket, key) = match path.split_once('/').filter(|_| path.starts_with("cdk-")) {
        Some((bucket, key)) => (Some(bucket.to_owned()), key),
        None => (None, path),
    };
    (!key.is_empty()).then(|| Location { bucket, key: key.to_owned() })
}
