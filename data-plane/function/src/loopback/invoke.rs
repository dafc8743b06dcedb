//! Serves Lambda's `Invoke` from this node's configuration, so that it works without the control plane.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use http::{HeaderValue, Response, StatusCode};
use sluice_compile::{DirectInvocation, LocalFunction, Teams};
use sluice_model::Diagnostic;
use sluice_pipeline::{LocalEvent, LocalFunctions as _, NotQueued, Outcome};
use tokio::time::timeout;
use tokio_util::task::{AbortOnDropHandle, LocalPoolHandle};

use super::call::{AwsCall, CallError, CallResult, response};
use super::outside::OutsideClient;
use super::syntax::InvokeTarget;
use crate::error::{error, timed_out};
use crate::invocation::{LOOP_ERROR, is_loop, loop_message};
use crate::{handle::Functions, logs::Logs};

/// Lambda's limit on an event and on a result.
pub(super) const PAYLOAD_BYTES_MAX: usize = 6 << 20;
const CLIENT_CONTEXT_BYTES_MAX: usize = 3_583;
/// The longest time that a function can take to start and run.
const RUN_TIMEOUT: Duration = Duration::from_secs(1_810);
const LOG_RESULT: &str = "x-amz-log-result";
const REQUEST_ID: &str = "x-amzn-requestid";
const JSON: &str = "application/json";

pub(super) struct Invoker {
    functions: Functions,
    logs: Logs,
    /// The thread that awaits invocations, whose futures are not `Send`.
    thread: LocalPoolHandle,
}

impl Invoker {
    pub(super) fn new(functions: &Functions, logs: Logs) -> Self {
        Self { functions: functions.for_nested_calls(), logs, thread: LocalPoolHandle::new(1) }
    }

    pub(super) async fn invoke(&self, call: &AwsCall, callee: InvokeTarget, outside: &OutsideClient) -> CallResult {
        let InvokeTarget { name, qualifier, is_ambiguous } = callee;
        if is_ambiguous {
            let message = "The derived qualifier from the function name does not match the specified qualifier.";
            return Err(CallError::bad_request("InvalidParameterValueException", message));
        }
        if !call.snapshot.has_function(&name)
            && let Some(response) = outside.relay(call, call.body.clone()).await?
        {
            return Ok(response);
        }
        let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        let invocation =
            call.snapshot.resolve_invocation(&call.function, &name, qualifier.as_deref(), now).map_err(rejection)?;
        let invocation_type = choice(call, "x-amz-invocation-type", &["RequestResponse", "Event", "DryRun"])?;
        let log_type = choice(call, "x-amz-log-type", &["None", "Tail"])?;
        let event = event(call, qualifier)?;
        if is_loop(invocation.local.as_ref().map(|(function, _)| &**function), &event) {
            return Err(CallError::bad_request(LOOP_ERROR, loop_message()));
        }
        let request_id = event.request_id.clone();
        let mut response = match (invocation_type, invocation.local.clone()) {
            ("DryRun", _) => response(StatusCode::NO_CONTENT, JSON, Bytes::new()),
            (_, None) => invoke_remote(call, outside, invocation, event.payload).await?,
            (_, Some((function, weighted))) => {
                let weighted = weighted.filter(|weighted| rand::random::<f64>() * 100.0 < weighted.percent);
                let function = weighted.map_or(function, |weighted| weighted.function);
                self.invoke_local(call.teams.clone(), function, event, invocation_type).await?
            }
        };
        // Another owner's output stays with that owner.
        if !call.snapshot.owns_function(&name) {
            response.headers_mut().remove(LOG_RESULT);
        } else if (invocation_type, log_type) == ("RequestResponse", "Tail")
            && let Some(tail) = self.logs.tail(&request_id)
        {
            set(&mut response, LOG_RESULT, &STANDARD.encode(tail));
        }
        if !response.headers().contains_key(REQUEST_ID) {
            set(&mut response, REQUEST_ID, &request_id);
        }
        Ok(response)
    }

    async fn invoke_local(
        &self,
        teams: Teams,
        function: Arc<LocalFunction>,
        event: LocalEvent,
        invocation_type: &str,
    ) -> CallResult {
        let functions = self.functions.clone();
        let is_event = invocation_type == "Event";
        if teams.is_disabled(&function.document) {
            functions.count_throttle(&teams, &function, &event);
            return Err(CallError::throttled("Rate Exceeded."));
        }
        let run = move || async move {
            if !is_event {
                return result(functions.invoke_for_owner(&teams, &function, event).await, &function.version);
            }
            let counted = LocalEvent { qualifier: event.qualifier.clone(), ..LocalEvent::default() };
            match functions.enqueue_for_owner(&teams, &function, event).await {
                Ok(()) => Ok(response(StatusCode::ACCEPTED, JSON, Bytes::new())),
                Err(NotQueued::Full) => {
                    functions.count_throttle(&teams, &function, &counted);
                    Err(CallError::throttled("The queue of asynchronous invocations is full"))
                }
                Err(NotQueued::Closed) => {
                    Err(CallError::unavailable("This data node accepts no asynchronous invocations"))
                }
            }
        };
        // If the caller leaves, an event that still waits for a process is cancelled.
        let finished = timeout(RUN_TIMEOUT, AbortOnDropHandle::new(self.thread.spawn_pinned(run))).await;
        finished
            .ok()
            .and_then(Result::ok)
            .unwrap_or_else(|| Err(CallError::unavailable("The function did not respond")))
    }
}

async fn invoke_remote(
    call: &AwsCall,
    outside: &OutsideClient,
    invocation: DirectInvocation,
    payload: Bytes,
) -> CallResult {
    let sent = outside.send(call, &invocation.url, payload, invocation.signing.as_ref(), invocation.network.clone());
    timeout(invocation.timeout, sent)
        .await
        .unwrap_or_else(|_| Ok(failure(error("Sandbox.Timedout", &timed_out(invocation.timeout)))))
}

/// Returns the value of a header that must be one of `values`. The first is the default.
fn choice(call: &AwsCall, header: &str, values: &[&'static str]) -> Result<&'static str, CallError> {
    let header_value = call.header(header);
    values.iter().copied().find(|value| header_value.is_none_or(|header_value| header_value == *value)).ok_or_else(
        || {
            let message =
                format!("{header} must be one of {}, found {}", values.join(", "), header_value.unwrap_or_default());
            CallError::bad_request("ValidationException", message)
        },
    )
}

fn event(call: &AwsCall, qualifier: Option<String>) -> Result<LocalEvent, CallError> {
    let invalid = |message: String| CallError::bad_request("InvalidRequestContentException", message);
    let payload = if call.body.is_empty() { Bytes::from_static(b"{}") } else { call.body.clone() };
    let text = std::str::from_utf8(&payload).map_err(serde::de::Error::custom);
    text.and_then(serde_json::from_str::<serde::de::IgnoredAny>)
        .map_err(|error| invalid(format!("Could not parse request body into json: {error}")))?;
    let client_context = call.header("x-amz-client-context").map(|encoded| {
        let decoded =
            (encoded.len() <= CLIENT_CONTEXT_BYTES_MAX).then(|| LocalEvent::decode_client_context(encoded)).flatten();
        let object = decoded.filter(|json| json.as_bytes().starts_with(b"{"));
        object.ok_or_else(|| invalid("Client context must be a valid Base64-encoded JSON object.".to_owned()))
    });
    Ok(LocalEvent {
        client_context: client_context.transpose()?,
        trace_id: call.header("x-amzn-trace-id").unwrap_or_default().to_owned(),
        request_id: uuid::Uuid::now_v7().to_string(),
        qualifier: qualifier.map(Arc::from),
        payload,
        ..LocalEvent::default()
    })
}

fn result(outcome: Outcome, version: &str) -> CallResult {
    let mut response = match outcome {
        Outcome::Returned(payload) if payload.len() > PAYLOAD_BYTES_MAX => {
            let message =
                format!("Response payload size exceeded maximum allowed payload size ({PAYLOAD_BYTES_MAX} bytes).");
            failure(error("Function.ResponseSizeTooLarge", &message))
        }
        Outcome::Returned(payload) => response(StatusCode::OK, JSON, payload),
        Outcome::Failed(payload) => failure(payload),
        Outcome::Throttled => return Err(CallError::throttled("Rate Exceeded.")),
    };
    set(&mut response, "x-amz-executed-version", version);
    Ok(response)
}

fn failure(payload: Bytes) -> Response<Bytes> {
    let mut response = response(StatusCode::OK, JSON, payload);
    set(&mut response, "x-amz-function-error", "Unhandled");
    response
}

fn rejection(Diagnostic { code, message, .. }: Diagnostic) -> CallError {
    match &*code {
        DirectInvocation::DENIED => CallError::denied(message),
        DirectInvocation::MISSING => CallError::new(StatusCode::NOT_FOUND, "ResourceNotFoundException", message),
        _ => CallError::bad_request(
            "InvalidParameterValueException",
            format!("The remote function cannot be invoked: {message}"),
        ),
    }
}

fn set(response: &mut Response<Bytes>, name: &'static str, value: &str) {
    if let Ok(value) = HeaderValue::from_bytes(value.as_bytes()) {
        response.headers_mut().insert(name, value);
    }
}
