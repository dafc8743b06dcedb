//! A client for one SQS queue, in AWS's JSON protocol.
//!
//! The queue's URL is built from its ARN, because Lambda's execution role needs no permission for `GetQueueUrl`.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use http::{Request, Response, Uri, header};
use ring::digest::{SHA256, digest};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};
use sluice_compile::{Signing, aws_host};
use sluice_http_client::{HttpClient, egress};
use sluice_identity::Backoff;
use sluice_model::check::account::is_region;
use sluice_sign::Signer;
use tokio::time::timeout;

use super::event::{Message, Record};

/// Maximum messages in one call.
const CALL_MESSAGES_MAX: usize = 10;
/// Ten messages of 1 MiB, whose characters JSON may escape.
const RESPONSE_BYTES_MAX: usize = 40 * 1024 * 1024;
/// The timeout of a call, in addition to its `WaitTimeSeconds`.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
const BATCH_ATTEMPTS: usize = 4;
const BATCH_BACKOFF: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(1));
/// Maximum concurrent calls for the messages of one batch.
const BATCH_CALLS_MAX: usize = 8;
const ERROR_CHARS_MAX: usize = 300;

/// The reason that a queue cannot be used.
#[derive(Debug, Clone)]
pub(super) struct QueueError {
    pub(super) code: String,
    pub(super) message: String,
}

impl QueueError {
    /// Uses only the first line of `message`: the rest of a signature error repeats the request, with its session token.
    pub(super) fn new(code: &str, message: impl Display) -> Self {
        let shorten = |text: &str| text.chars().take_while(|char| !char.is_control()).take(ERROR_CHARS_MAX).collect();
        Self { code: shorten(code), message: shorten(&message.to_string()) }
    }

    fn from_response(response: &Response<Bytes>) -> Self {
        let body: Value = serde_json::from_slice(response.body()).unwrap_or_default();
        let status = format!("status {}", response.status());
        let code = body["__type"].as_str().and_then(|name| name.rsplit('#').next());
        let message = body["message"].as_str().or(body["Message"].as_str()).filter(|message| !message.is_empty());
        Self::new(code.unwrap_or("ServiceError"), message.unwrap_or(&status))
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ReceiveResult {
    messages: Option<Vec<Message>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct AttributesResult {
    attributes: BTreeMap<String, Value>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct BatchResult {
    failed: Option<Vec<FailedEntry>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct FailedEntry {
    id: String,
    code: String,
    message: Option<String>,
    #[serde(default)]
    sender_fault: bool,
}

#[derive(Debug)]
pub(super) struct Queue {
    http: HttpClient,
    signer: Signer,
    /// The function's credential, in the function's region.
    home: Signing,
    signing: Signing,
    arn: Arc<str>,
    endpoint: String,
    url: String,
}

impl Queue {
    pub(super) fn new(http: HttpClient, signer: Signer, home: Signing, arn: Arc<str>) -> Result<Self, QueueError> {
        let parts: Vec<_> = arn.split(':').collect();
        let (region, account, name) = match parts[..] {
            // The region becomes part of a host name.
            ["arn", _, "sqs", region, account, name] if is_region(region) => (region, account, name),
            _ => return Err(QueueError::new("InvalidArn", "expected arn:aws:sqs:REGION:ACCOUNT:NAME")),
        };
        let endpoint = home.credential.endpoint("sqs", region);
        let endpoint = endpoint.map_or_else(|| format!("https://{}", aws_host("sqs", region).0), str::to_owned);
        let url = format!("{endpoint}/{account}/{name}");
        let signing = Signing { service: "sqs".into(), region: region.into(), ..home.clone() };
        Ok(Self { http, signer, home, signing, arn, endpoint, url })
    }

    pub(super) async fn visibility_timeout(&self) -> Result<Duration, QueueError> {
        let input = json!({"AttributeNames": ["VisibilityTimeout"]});
        let result: AttributesResult = self.call("GetQueueAttributes", input, Duration::ZERO).await?;
        let seconds = result.attributes.get("VisibilityTimeout").and_then(|value| value.as_str()?.parse::<u32>().ok());
        let missing = || QueueError::new("InvalidResponse", "the queue has no VisibilityTimeout");
        seconds.map(|seconds| Duration::from_secs(seconds.into())).ok_or_else(missing)
    }

    /// Receives up to `count` messages, or as many as one call allows.
    pub(super) async fn receive(&self, count: usize, wait: Duration) -> Result<Vec<Record>, QueueError> {
        let input = json!({
            "MaxNumberOfMessages": count.min(CALL_MESSAGES_MAX),
            "WaitTimeSeconds": wait.as_secs(),
            "AttributeNames": ["All"],
            "MessageAttributeNames": ["All"],
        });
        let result: ReceiveResult = self.call("ReceiveMessage", input, wait).await?;
        let messages = result.messages.unwrap_or_default().into_iter();
        Ok(messages.map(|message| Record::new(message, &self.arn, &self.signing.region)).collect())
    }

    /// Deletes messages. Returns an error for each that remains.
    pub(super) async fn delete(&self, records: &[&Record]) -> Vec<QueueError> {
        self.call_batches("DeleteMessageBatch", &json!({}), records).await
    }

    /// Makes messages visible again. Returns an error for each that stays hidden.
    pub(super) async fn release(&self, records: &[&Record]) -> Vec<QueueError> {
        self.call_batches("ChangeMessageVisibilityBatch", &json!({"VisibilityTimeout": 0}), records).await
    }

    async fn call_batches(&self, action: &str, template: &Value, records: &[&Record]) -> Vec<QueueError> {
        let mut calls = Vec::new();
        for records in records.chunks(CALL_MESSAGES_MAX) {
            let mut entries = vec![template.clone(); records.len()];
            for (id, (entry, record)) in entries.iter_mut().zip(records).enumerate() {
                entry["Id"] = id.to_string().into();
                entry["ReceiptHandle"] = record.receipt_handle.as_str().into();
            }
            calls.push(self.call_batch(action, entries));
        }
        stream::iter(calls).buffer_unordered(BATCH_CALLS_MAX).concat().await
    }

    /// Sends one batch call, and repeats the entries that failed through the service's fault.
    async fn call_batch(&self, action: &str, mut entries: Vec<Value>) -> Vec<QueueError> {
        let (mut errors, mut backoff) = (Vec::new(), Backoff::new(BATCH_BACKOFF.0, BATCH_BACKOFF.1));
        for attempt in 1..=BATCH_ATTEMPTS {
            let is_last = attempt == BATCH_ATTEMPTS;
            match self.call::<BatchResult>(action, json!({"Entries": entries}), Duration::ZERO).await {
                Ok(BatchResult { failed }) => entries.retain(|entry| {
                    let Some(failure) = failed.iter().flatten().find(|failure| entry["Id"] == failure.id) else {
                        return false;
                    };
                    let is_final = is_last || failure.sender_fault;
                    let message = failure.message.as_deref().unwrap_or("the entry was rejected");
                    errors.extend(is_final.then(|| QueueError::new(&failure.code, message)));
                    !is_final
                }),
                Err(error) if is_last => errors.extend(vec![error; entries.len()]),
                Err(_) => {}
            }
            if entries.is_empty() || is_last {
                break;
            }
            backoff.wait().await;
        }
        errors
    }

    async fn call<T: DeserializeOwned>(&self, action: &str, mut input: Value, wait: Duration) -> Result<T, QueueError> {
        input["QueueUrl"] = self.url.as_str().into();
        let request = self.sign(action, input.to_string().into()).await?;
        let sent =
            egress::restrict(self.home.credential.network_policy(), self.http.fetch(request, RESPONSE_BYTES_MAX));
        let response = timeout(wait + CALL_TIMEOUT, sent).await;
        let response = response.map_err(|_| QueueError::new("Unreachable", format!("{action} timed out")))?;
        let response = response.map_err(|error| QueueError::new("Unreachable", error))?;
        if !response.status().is_success() {
            return Err(QueueError::from_response(&response));
        }
        // The parser's message could quote a message body.
        let invalid =
            |_| QueueError::new("InvalidResponse", format!("expected the result of {action} in SQS's JSON protocol"));
        serde_json::from_slice(response.body()).map_err(invalid)
    }

    async fn sign(&self, action: &str, body: Bytes) -> Result<Request<Bytes>, QueueError> {
        let uri =
            Uri::try_from(format!("{}/", self.endpoint)).map_err(|error| QueueError::new("InvalidEndpoint", error))?;
        let host = uri.authority().and_then(|authority| authority.as_str().rsplit('@').next()).unwrap_or_default();
        let request = Request::post(&uri)
            .header(header::HOST, host)
            .header(header::CONTENT_TYPE, "application/x-amz-json-1.0")
            .header("x-amz-target", format!("AmazonSQS.{action}"))
            .body(body);
        let (mut head, body) = request.map_err(|error| QueueError::new("InvalidEndpoint", error))?.into_parts();
        let unsigned = |error: sluice_sign::Unsigned| QueueError::new("NoAccessKey", error);
        // The first use of a credential selects the region of STS for its refreshes, so a queue's ARN must not choose it.
        self.signer.current_key(&self.home).await.map_err(unsigned)?;
        let body_hash = hex::encode(digest(&SHA256, &body));
        self.signer.sign_parts(&self.signing, &mut head, &body_hash).await.map_err(unsigned)?;
        Ok(Request::from_parts(head, body))
    }
}
