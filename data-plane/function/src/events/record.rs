//! The file of one asynchronous event.
//!
//! It contains a digest of the rest, a line of JSON, and the payload. Its name is `ID.FAILURES.RETRY_MS`, so a failed attempt is recorded
//! by a rename, which is atomic and needs no space for the payload. IDs sort in the order of acceptance.

use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use http::HeaderValue;
use serde::{Deserialize, Serialize};
use sluice_compile::LocalFunction;
use sluice_model::{Digest, owner::OwnerId};
use sluice_pipeline::LocalEvent;

use super::completion::Completion;

/// An event's metadata. It names the function instead of copying its configuration, which contains secrets.
#[derive(Debug, Serialize, Deserialize)]
struct Header {
    /// The owner's ID. Release 0.3.0 neither writes nor reads it.
    #[serde(default)]
    owner: String,
    function: String,
    /// Level 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    incarnation: Option<NonZeroU64>,
    version: String,
    accepted_ms: u64,
    request_id: String,
    trace_id: String,
    stage: Option<(Arc<str>, Arc<str>)>,
    qualifier: Option<Arc<str>>,
    client_context: Option<Vec<u8>>,
    /// Releases up to 0.4.0 neither write nor read it, so they run such an event again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    completion: Option<Completion>,
}

/// An event that was read from disk.
#[derive(Debug)]
pub(crate) struct Record {
    pub(crate) path: PathBuf,
    /// The ID of the function's owner at the time of acceptance. Empty if release 0.3.0 accepted the event.
    pub(crate) owner: String,
    pub(crate) function: String,
    pub(crate) incarnation: u64,
    pub(crate) version: String,
    pub(crate) event: LocalEvent,
    pub(crate) failures: usize,
    /// Present if only the delivery of the event remains.
    pub(crate) completion: Option<Completion>,
    /// The time of acceptance, since the Unix epoch.
    pub(crate) accepted: Duration,
    /// The earliest time of the next attempt, since the Unix epoch.
    pub(crate) retry: Duration,
}

pub(crate) fn unix_time() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

pub(super) fn new_path(directory: &Path) -> PathBuf {
    directory.join(format!("{}.0.0", uuid::Uuid::now_v7()))
}

pub(super) fn path_after_failure(path: &Path, failures: usize, retry: Duration) -> PathBuf {
    path.with_extension("").with_extension(format!("{failures}.{}", retry.as_millis()))
}

pub(super) fn encode(
    owner: &OwnerId,
    function: &LocalFunction,
    event: &LocalEvent,
    completion: Option<&Completion>,
    now: Duration,
) -> serde_json::Result<Vec<u8>> {
    let mut content = serde_json::to_vec(&Header {
        owner: owner.to_string(),
        function: function.document.function_name.clone(),
        incarnation: NonZeroU64::new(function.document.incarnation),
        version: function.version.to_string(),
        accepted_ms: now.as_millis() as u64,
        request_id: event.request_id.clone(),
        trace_id: event.trace_id.clone(),
        stage: event.stage.clone(),
        qualifier: event.qualifier.clone(),
        client_context: event.client_context.as_ref().map(|context| context.as_bytes().to_vec()),
        completion: completion.cloned(),
    })?;
    content.push(b'\n');
    content.extend_from_slice(&event.payload);
    Ok([&Digest::of(&content).as_bytes()[..], &content[..]].concat())
}

/// Returns `None` if the file is incomplete or damaged.
pub(super) fn decode(path: &Path, bytes: &[u8]) -> Option<Record> {
    let (_, content) =
        bytes.split_first_chunk().filter(|(digest, content)| Digest::of(content).as_bytes() == *digest)?;
    let mut lines = content.splitn(2, |byte| *byte == b'\n');
    let Header {
        owner,
        function,
        incarnation,
        version,
        accepted_ms,
        request_id,
        trace_id,
        stage,
        qualifier,
        client_context,
        completion,
    } = serde_json::from_slice(lines.next()?).ok()?;
    let payload = Bytes::copy_from_slice(lines.next()?);
    let client_context = client_context.and_then(|context| HeaderValue::from_bytes(&context).ok());
    let mut name = path.file_name()?.to_str()?.split('.').skip(1);
    Some(Record {
        path: path.to_owned(),
        owner,
        function,
        incarnation: incarnation.map_or(0, NonZeroU64::get),
        version,
        event: LocalEvent { payload, request_id, trace_id, stage, qualifier, client_context, chunks: None },
        completion,
        failures: name.next()?.parse().ok()?,
        accepted: Duration::from_millis(accepted_ms),
        retry: Duration::from_millis(name.next()?.parse().ok()?),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_of_an_earlier_release_is_decoded() {
        let header = r#"{"function":"mail","version":"1","accepted_ms":5,"request_id":"r","trace_id":"","stage":null}"#;
        let content = format!("{header}\n[]");
        let bytes = [&Digest::of(content.as_bytes()).as_bytes()[..], content.as_bytes()].concat();
        let record = decode(Path::new("id.1.0"), &bytes).unwrap();
        assert_eq!(record.event.payload, "[]");
        assert_eq!(record.completion, None);
    }

    #[test]
    fn only_an_intact_file_is_decoded() {
        let event = LocalEvent {
            payload: Bytes::from_static(b"{\n}"),
            request_id: "request".into(),
            trace_id: "trace".into(),
            stage: Some(("api".into(), "prod".into())),
            qualifier: Some("live".into()),
            client_context: Some(HeaderValue::from_static("{}")),
            chunks: None,
        };
        let function = LocalFunction {
            digest: Digest::of(b"mail"),
            document: sluice_proto::model::Function {
                function_name: "mail".into(),
                incarnation: 3,
                ..Default::default()
            },
            account: sluice_model::aws_account::AwsAccount::default(),
            version: "7".into(),
        };
        let bytes =
            encode(&OwnerId::for_new_team("shop", "1"), &function, &event, None, Duration::from_secs(5)).unwrap();
        let path = path_after_failure(&new_path(Path::new("a.b")), 2, Duration::from_secs(9));
        let record = decode(&path, &bytes).unwrap();
        assert_eq!(format!("{:?}", record.event), format!("{event:?}"));
        assert_eq!((&*record.owner, record.incarnation), ("shop.1", 3));
        assert_eq!(
            (&*record.version, record.failures, record.accepted.as_secs(), record.retry.as_secs()),
            ("7", 2, 5, 9)
        );
        for index in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[index] ^= 1;
            assert!(decode(&path, &damaged).is_none() && decode(&path, &bytes[..index]).is_none(), "byte {index}");
        }
    }
}
