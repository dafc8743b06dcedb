//! The attempts to deliver one event.

use std::sync::Arc;
use std::time::{Duration, Instant};

use sluice_compile::{Credentials, LocalFunction, OwnerSnapshot};
use sluice_identity::Backoff;
use sluice_model::{destination::Destination, function::LATEST};
use tracing::warn;

use super::{Clients, Counters, FunctionState, message::Message};
use crate::events::backlog::AsyncEvent;
use crate::events::completion::{Completion, MESSAGE_BYTES_MAX, Target};
use crate::events::record::unix_time;
use crate::queues::sqs::Queue;
use crate::service_client::{ServiceClient, ServiceError, xml_text};

const BACKOFF_FIRST: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(60);
/// The number of failed attempts after which a delivery is a problem.
const PROBLEM_ATTEMPTS: usize = 3;
/// The time after the event's completion at which a failing delivery is abandoned.
const AGE_MAX: Duration = Duration::from_secs(24 * 3600);
/// The code of an error that no retry can overcome.
const TOO_LARGE: &str = "MessageTooLarge";

pub(super) struct DeliveryTask {
    pub(super) event: AsyncEvent,
    pub(super) completion: Completion,
    pub(super) clients: Arc<Clients>,
    pub(super) function: Arc<FunctionState>,
    pub(super) counters: Counters,
    pub(super) has_failed: bool,
}

impl DeliveryTask {
    pub(super) async fn run(mut self) {
        self.event.save(&self.completion).await;
        let mut backoff = Backoff::new(BACKOFF_FIRST, BACKOFF_MAX);
        for attempt in 1.. {
            let Some(error) = self.attempt_all().await else { break };
            if attempt == 1 {
                self.has_failed = true;
                self.event.log(&format!("{error}; will retry"));
            }
            if attempt >= PROBLEM_ATTEMPTS {
                if let Some(reason) = self.reason_to_abandon() {
                    self.abandon(self.completion.targets.len(), &format!("{reason}: {error}"));
                    break;
                }
                self.function.status.fail(&self.event.event.request_id, error);
            }
            backoff.wait().await;
        }
        self.function.status.remove(&self.event.event.request_id);
        self.event.finish();
    }

    fn reason_to_abandon(&mut self) -> Option<&'static str> {
        if unix_time().saturating_sub(Duration::from_millis(self.completion.time_ms)) >= AGE_MAX {
            return Some("it has failed for a day");
        }
        (!self.event.try_mark_failing()).then_some("too many deliveries are failing")
    }

    /// Tries each remaining target once. Returns the error of one that needs a retry.
    async fn attempt_all(&mut self) -> Option<String> {
        let mut last_error = None;
        for target in self.completion.targets.clone() {
            if let Err(error) = self.attempt(target).await {
                self.counters.failed.increment(1);
                last_error = Some(error);
                continue;
            }
            self.completion.targets.retain(|remaining| *remaining != target);
            if !self.completion.targets.is_empty() {
                self.event.save(&self.completion).await;
            }
        }
        last_error
    }

    /// Returns an error only if the target needs a retry.
    async fn attempt(&self, target: Target) -> Result<(), String> {
        let _function_permit = self.function.calls.acquire().await;
        let _owner_permit = self.function.owner_calls.acquire().await;
        let name = target.name();
        let Some((latest, credentials)) = self.current_function() else {
            self.report_undelivered(1, "its function was deleted or has another owner");
            return Ok(());
        };
        // A published version cannot change, so a wrong dead-letter queue is corrected by moving the alias.
        let aliased = self.aliased_version().filter(|_| target == Target::DeadLetter && self.has_failed);
        let corrected = aliased.as_deref().and_then(|version| Some((dead_letter_arn(version)?, version)));
        let configured = || Some((target.arn(&self.event, &latest)?, self.event.version(&latest)));
        let Some((arn, version)) = corrected.or_else(configured) else {
            self.report_undelivered(1, &format!("the {name} was removed"));
            return Ok(());
        };
        let Err(error) = self.send(target, arn, version, &credentials).await else {
            self.counters.delivered.increment(1);
            if target != Target::OnSuccess {
                self.event.log(&format!("asynchronous event sent to the {name} {arn}"));
            }
            return Ok(());
        };
        let description = format!("cannot send to the {name} {arn}: {}: {}", error.code, error.message);
        if error.code != TOO_LARGE {
            return Err(description);
        }
        self.abandon(1, &description);
        Ok(())
    }

    /// Returns the version that the event's qualifier selects now.
    fn aliased_version(&self) -> Option<Arc<LocalFunction>> {
        let qualifier = self.event.event.qualifier.as_deref()?;
        self.owner_view()?.function_version(self.event.function_name(), qualifier)
    }

    /// Returns `$LATEST` and the credentials that it may use, while the event's owner has the function.
    fn current_function(&self) -> Option<(Arc<LocalFunction>, Credentials)> {
        let view = self.owner_view()?;
        let latest = view.function_version(self.event.function_name(), LATEST)?;
        (latest.document.incarnation == self.event.incarnation()).then(|| (latest, view.credentials().clone()))
    }

    fn owner_view(&self) -> Option<OwnerSnapshot> {
        self.clients.source.load()?.snapshot.for_owner(&self.event.owner)
    }

    async fn send(
        &self,
        target: Target,
        arn: &str,
        function: &LocalFunction,
        credentials: &Credentials,
    ) -> Result<(), ServiceError> {
        let Clients { keys, http, signer, .. } = &*self.clients;
        let signing = keys.signing_or_reason(credentials, function);
        let signing = signing.map_err(|reason| ServiceError::new("NoCredential", reason))?;
        let message = Message::new(target, function, &self.event.event, &self.completion);
        let message = message.filter(|message| message.bytes() <= MESSAGE_BYTES_MAX);
        let message = message.ok_or_else(|| ServiceError::new(TOO_LARGE, "the message exceeds 1 MiB"))?;
        let Some(topic) = Destination::topic(arn) else {
            let queue = Queue::new(http.clone(), signer.clone(), signing, arn.into())?;
            return queue.send_message(message.to_sqs_input()).await;
        };
        let client = ServiceClient::new(http.clone(), signer.clone(), signing, topic.service, topic.region);
        let headers = [
            ("content-type", "application/x-www-form-urlencoded; charset=utf-8"),
            ("x-amzn-trace-id", message.trace_header.as_str()),
        ];
        let body = client.post("Publish", &headers, message.to_sns_form(arn).into(), Duration::ZERO).await?;
        xml_text(&body, "MessageId")
            .map(drop)
            .ok_or_else(|| ServiceError::new("InvalidResponse", "SNS returned no MessageId"))
    }

    /// Reports a loss that no change of the configuration requested, which makes it a problem.
    fn abandon(&self, messages: usize, reason: &str) {
        let description = format!("the delivery of event {} was abandoned: {reason}", self.event.event.request_id);
        self.function.status.record_loss(description, Instant::now());
        self.report_undelivered(messages, reason);
    }

    fn report_undelivered(&self, messages: usize, reason: &str) {
        self.counters.undelivered.increment(messages as u64);
        let request_id = &self.event.event.request_id;
        warn!(function = self.event.function_name(), %request_id, reason, "asynchronous event not delivered");
        self.event.log(&format!("asynchronous event not delivered: {reason}"));
    }
}

fn dead_letter_arn(version: &LocalFunction) -> Option<&str> {
    let arn = version.document.lambda_settings.as_ref()?.dead_letter_target_arn.as_deref();
    arn.filter(|arn| Destination::parse(arn).is_some())
}
