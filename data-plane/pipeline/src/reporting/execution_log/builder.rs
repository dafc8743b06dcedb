//! Steps of a request in AWS's words, and in its order.

use std::borrow::Cow;
use std::time::Duration;

use sluice_compile::RedactedNames;

use super::message::Message;
use crate::context::exchange::{Exchange, IntegrationStatus};
use crate::fault::{Fault, FaultKind};
use crate::redact::{HALF_BYTES_MAX, HIDDEN, Secrets, why_of_value, without_hidden};
use crate::telemetry::step_recorder::{LINE_BYTES_MAX, Step, Trace};
use crate::util::text::beginning;

/// Behind what was cut.
const CUT: &str = "[TRUNCATED]";

/// Bytes of a text that are looked through for a line: what is hidden in it takes no room there.
const READ_BYTES_MAX: usize = 16 * 1024;

/// The lines so far.
pub(super) struct Told<'e> {
    exchange: &'e Exchange,
    trace: Option<&'e Trace>,
    /// What is not shown beside credentials.
    redacted: RedactedNames,
    id: String,
    /// The query and the headers of the request, until its method has its line.
    asked: Option<[String; 2]>,
    /// Whether its body has one.
    is_received: bool,
    /// What a template has made for the integration, until that is sent it.
    made: Option<String>,
    /// Whether that the integration has answered has a line.
    is_answered: bool,
    /// The headers of the answer, until its body has its line.
    answer_fields: Option<String>,
    pub(super) lines: Vec<(Duration, String)>,
}

impl<'e> Told<'e> {
    pub(super) fn new(exchange: &'e Exchange) -> Self {
        let mut told = Self {
            exchange,
            trace: exchange.trace(),
            redacted: exchange.redacted(),
            id: exchange.id().uuid().to_string(),
            asked: None,
            is_received: false,
            made: None,
            is_answered: false,
            answer_fields: None,
            lines: Vec::new(),
        };
        told.say(Duration::ZERO, &format!("Extended Request Id: {}", exchange.id().extended()));
        told
    }

    pub(super) fn begin(&mut self) {
        self.say(Duration::ZERO, &format!("Starting execution for request: {}", self.id));
    }

    pub(super) fn step(&mut self, step: &Step) {
        let Step { phase, what, text, at, .. } = step;
        let at = *at;
        match (*phase, *what) {
            // The end says which of them has refused it.
            (_, "limits" | "refused") => {}
            ("route", "request") => {
                let message = self.message(text);
                let query = message.first.split_once('?').map_or("", |(_, query)| query);
                self.asked = Some([self.shown(query).replace('&', ", "), message.fields]);
            }
            ("route", "method") => self.method(step),
            ("authorize", "authorizer") => {
                self.say(at, &format!("Starting authorizer: {} for request: {}", step.field("authorizer"), self.id));
            }
            ("authorize", "decision") => self.tell(at, "Successfully completed authorizer execution", text),
            ("authorize", "key") => {
                let (api_id, stage) = self.exchange.stage().map_or(("", ""), |(api_id, stage)| (api_id, stage));
                let key = step.field("keyId");
                self.say(at, &format!("Usage Plan check succeeded for API Key {key} and API Stage {api_id}/{stage}"));
            }
            (_, "body") => {
                if !std::mem::replace(&mut self.is_received, true) {
                    self.tell(at, "Method request body before transformations", text);
                }
            }
            ("map_request", "template" | "event") => self.made = Some(text.clone()),
            ("integrate", "request") => self.call(at, text),
            ("integrate", "answer") => {
                self.answered(at);
                let message = self.message(text);
                self.say(at, &format!("Endpoint response headers: {}", message.fields));
                self.tell_some(at, "Endpoint response body before transformations", message.body);
            }
            ("map_response", "answer") => {
                self.answered(at);
                self.answer_fields = Some(self.message(text).fields);
            }
            (_, what) => self.tell(at, &format!("{}{}", what[..1].to_uppercase(), &what[1..]), text),
        }
    }

    /// How it ended.
    pub(super) fn end(&mut self) {
        let (exchange, at) = (self.exchange, self.exchange.started().elapsed());
        self.answered(at);
        let mismatch = exchange.fault().and_then(|fault| fault.said.as_ref()?.mismatch.as_ref());
        if let Some(mismatch) = mismatch {
            let words = format!("Request body does not match model schema for content type {}", mismatch.media_type);
            self.tell(at, &words, &mismatch.errors);
        }
        let body = self.trace.map(Trace::answered).unwrap_or_default();
        self.tell_some(at, "Method response body after transformations", &body);
        if let Some(fields) = self.answer_fields.take() {
            self.say(at, &format!("Method response headers: {fields}"));
        }
        let status = exchange.status().map(|status| status.as_str());
        match exchange.fault() {
            Some(fault) => {
                if mismatch.is_none() {
                    self.tell(at, &format!("Execution failed{}", cause(fault)), &fault.detail);
                }
                if let Some((kind, status)) = fault.kind.answered().response_type.zip(status) {
                    self.say(at, &format!("Gateway response type: {kind} with status code: {status}"));
                }
            }
            None if status.is_some() => self.say(at, "Successfully completed execution"),
            None => {}
        }
        self.say(
            at,
            &match status {
                Some(status) => format!("Method completed with status: {status}"),
                None => "Client closed the connection".to_owned(),
            },
        );
    }

    /// Which method it has reached, and with what.
    fn method(&mut self, step: &Step) {
        let (verb, at) = (step.field("verb"), step.at);
        let path = self.exchange.shown_path(step.field("path"));
        self.tell(at, &format!("HTTP Method: {verb}, Resource Path"), &path);
        let Some([query, headers]) = self.asked.take() else { return };
        let variable = |line: &str| {
            let (name, value) = line.split_once(" = ")?;
            let is_named = self.redacted.has(name);
            Some(format!("{name}={}", if is_named { HIDDEN.into() } else { self.shown(value) }))
        };
        let variables: Vec<String> = step.text.lines().skip(1).filter_map(variable).collect();
        self.say(at, &format!("Method request path: {{{}}}", variables.join(", ")));
        self.say(at, &format!("Method request query string: {{{query}}}"));
        self.say(at, &format!("Method request headers: {headers}"));
    }

    /// What the integration is called with.
    fn call(&mut self, at: Duration, text: &str) {
        let message = self.message(text);
        let (origin, how) = message.first.split_once(", ").unwrap_or((message.first, ""));
        let uri = format!("{origin}{}", message.target.as_deref().unwrap_or_default());
        if message.target.is_some() {
            self.say(at, &format!("Endpoint request URI: {}", uri.trim_start_matches("to ")));
            self.say(at, &format!("Endpoint request headers: {}", message.fields));
        }
        if !message.body.is_empty() {
            self.made = Some(message.body.to_owned());
        }
        self.sent(at);
        let between = if how.is_empty() { "" } else { ", " };
        self.say(at, &format!("Sending request {uri}{between}{how}"));
    }

    /// What the integration is sent, unless that was said.
    fn sent(&mut self, at: Duration) {
        let made = self.made.take().unwrap_or_default();
        self.tell_some(at, "Endpoint request body after transformations", &made);
    }

    /// That the integration has answered, if it has, unless that was said.
    fn answered(&mut self, at: Duration) {
        self.sent(at);
        let Some((status, within)) = self.exchange.integration_status().zip(self.exchange.integrated_within()) else {
            return;
        };
        let (IntegrationStatus::Answer(status) | IntegrationStatus::Invocation(status)) = status;
        if !std::mem::replace(&mut self.is_answered, true) {
            let (status, ms) = (status.as_str(), within.as_millis());
            self.say(at, &format!("Received response. Status: {status}, Integration latency: {ms} ms"));
        }
    }

    fn message<'t>(&self, text: &'t str) -> Message<'t> {
        Message::of(text, |text| self.shown(text), |name, value| why_of_value(name, value, &self.redacted).is_some())
    }

    /// A text of the request's without what is not to be shown.
    fn shown<'t>(&self, text: &'t str) -> Cow<'t, str> {
        match self.trace {
            Some(trace) => trace.logged(text, &self.redacted),
            None => without_hidden(text, &self.redacted, &Secrets::default()),
        }
    }

    /// Writes a line with a text of the request's behind words of the gateway's, if there is one.
    fn tell_some(&mut self, at: Duration, words: &str, text: &str) {
        if !text.is_empty() {
            self.tell(at, words, text);
        }
    }

    /// The same in any case.
    fn tell(&mut self, at: Duration, words: &str, text: &str) {
        let read = beginning(text, READ_BYTES_MAX);
        let mut shown = self.shown(read);
        if read.len() < text.len() {
            // What is last may be the half of a secret.
            let whole = shown.len().saturating_sub(HALF_BYTES_MAX);
            shown = beginning(&shown, whole).to_owned().into();
        }
        self.say(at, &format!("{words}: {shown}"));
    }

    /// Writes a line as it is, but that it stays one.
    fn say(&mut self, at: Duration, text: &str) {
        let mut line = format!("({}) ", self.id);
        for letter in text.chars() {
            if letter.is_control() || matches!(letter, '\u{2028}' | '\u{2029}') {
                line.extend(letter.escape_default());
            } else {
                line.push(letter);
            }
            if line.len() > LINE_BYTES_MAX {
                let end = (0..=LINE_BYTES_MAX - CUT.len()).rev().find(|end| line.is_char_boundary(*end));
                line.truncate(end.unwrap_or_default());
                line.push_str(CUT);
                break;
            }
        }
        // Who reads lines by their times has them in this order.
        let at = self.lines.last().map_or(at, |(before, _)| at.max(*before));
        self.lines.push((at, line));
    }
}

/// AWS's word for whose fault it is.
fn cause(fault: &Fault) -> &'static str {
    match fault.kind {
        FaultKind::ApiConfigurationError | FaultKind::AuthorizerConfigurationError => " due to configuration error",
        FaultKind::IntegrationTimeout => " due to a timeout error",
        _ => "",
    }
}
