//! What a test and the execution log show of a request: what each phase saw, made and decided.
//!
//! Promise: a request that nobody watches pays one comparison where something would be noted. No credential of the request is
//! shown, nor one that its backend is sent, wherever it turns up: some backends answer with what they were sent.

use std::borrow::Cow;
use std::cell::RefCell;
use std::fmt::Write as _;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, request};
use serde_json::Value;
use sluice_compile::{ExecutionLog, HttpProxy, LogLevel, Piece, RedactedNames, ValueSource};
use sluice_integrate::{Copied, RequestBody, Upstreams};

use crate::redact::{
    HIDDEN, Hidden, Secrets, Why, hidden, texts_of_element, values_of_cookies, why_of_value, without_hidden,
};
use crate::request::received::HEADER_VALUE_BYTES_MAX;
use crate::util::text::{beginning, lossy};

/// Bytes of a text that are shown.
pub(crate) const TEXT_BYTES_MAX: usize = 64 * 1024;

/// Bytes of an answer that are kept for a line of the execution log: a credential that begins in the line is whole here, and not shown.
/// The last one says that there may be more.
const ANSWER_BYTES_MAX: usize = LINE_BYTES_MAX + HEADER_VALUE_BYTES_MAX + 1;

/// Shorter ones are words that stand in many texts, and nobody's secret.
const CREDENTIAL_BYTES_MIN: usize = 8;

/// The same of what the operator has named, which may be a number.
const NAMED_BYTES_MIN: usize = 4;

/// Bytes of a body that are looked through for what is not to be shown. It takes some milliseconds, in which the core does nothing else: of
/// a request with a larger one nothing is shown.
const SEARCHED_BYTES_MAX: usize = 256 * 1024;

/// Something that a phase saw, made or decided.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    /// The phase's verb.
    pub phase: &'static str,
    /// What it is.
    pub what: &'static str,
    /// The thing itself, or its beginning.
    pub text: String,
    /// The same of a decision for programs, by name.
    pub fields: Vec<(&'static str, String)>,
    /// Since the request arrived.
    pub at: Duration,
}

/// How much is noted of a request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Depth {
    /// What its phases decide.
    Decisions,
    /// What is sent and answered too, as far as it is in memory anyway.
    Data,
    /// All of it: a test waits for whole bodies.
    #[default]
    Everything,
}

/// The steps of one request. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Trace(Rc<Noted>);

#[derive(Debug, Default)]
struct Noted {
    depth: Depth,
    steps: RefCell<Vec<Step>>,
    /// The beginning of what the client is sent, for the execution log.
    answer: RefCell<Vec<u8>>,
    /// What has passed from the client to the integration, where nobody has it whole.
    passed: RefCell<Option<Copied>>,
    /// What is not shown wherever it turns up.
    secrets: RefCell<Secrets>,
}

/// A decision: in words for people, as fields for programs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Because {
    pub(crate) text: String,
    pub(crate) fields: Vec<(&'static str, String)>,
}

impl Because {
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), fields: Vec::new() }
    }

    /// The same with a field.
    pub(crate) fn with(mut self, name: &'static str, value: impl ToString) -> Self {
        self.fields.push((name, value.to_string()));
        self
    }

    /// The same with a field that is a line of the text too.
    pub(crate) fn line(mut self, name: &'static str, value: String) -> Self {
        let between = if self.text.is_empty() { "" } else { "\n" };
        let _ = write!(self.text, "{between}{name}: {value}");
        self.with(name, value)
    }
}

impl Step {
    /// The value of a field; nothing where there is none.
    pub(crate) fn field(&self, name: &str) -> &str {
        self.fields.iter().find(|(known, _)| *known == name).map_or("", |(_, value)| value)
    }
}

impl Trace {
    /// One that takes no more than that.
    pub(crate) fn of(depth: Depth) -> Self {
        Self(Rc::new(Noted { depth, ..Noted::default() }))
    }

    pub(crate) fn shows(&self, depth: Depth) -> bool {
        depth <= self.0.depth
    }

    /// Takes what was noted so far.
    pub fn take(&self) -> Vec<Step> {
        self.0.steps.take()
    }

    /// Keeps the beginning of the answer's body, if it is logged.
    pub(crate) fn answer(&self, data: &[u8]) {
        if self.0.depth == Depth::Data {
            let mut answer = self.0.answer.borrow_mut();
            let room = ANSWER_BYTES_MAX.saturating_sub(answer.len());
            answer.extend_from_slice(&data[..data.len().min(room)]);
        }
    }

    /// Has a body copied that passes to an integration, which may repeat what is in it.
    pub(crate) fn copy(&self, upstreams: &Upstreams, body: &mut RequestBody) {
        self.0.passed.replace(upstreams.copy(body, SEARCHED_BYTES_MAX as u64));
    }

    /// Does not show what is not to be shown of the bodies that have passed.
    pub(crate) fn hide_those_passed(&self, redacted: &RedactedNames) {
        match self.0.passed.take().map(|copied| copied.take()) {
            Some(Some(body)) => self.hide_those_in(&lossy(&body), redacted),
            // Nobody knows what was in it.
            Some(None) => self.0.secrets.borrow_mut().give_up(),
            None => {}
        }
        self.hide_those_in(&lossy(&self.0.answer.borrow()), redacted);
    }

    /// Takes what was kept of it, without credentials.
    pub(crate) fn answered(&self) -> String {
        let answer = self.0.answer.take();
        // All of it may be more.
        let bytes_max = if answer.len() < ANSWER_BYTES_MAX { answer.len() } else { LINE_BYTES_MAX };
        self.beginning_redacted(&lossy(&answer), bytes_max)
    }

    /// Returns a text, such as the answer to the request, without the credentials that are in it.
    pub fn redacted(&self, text: &str) -> String {
        self.0.secrets.borrow().removed_from(text)
    }

    /// The same for logs: without what is called like a credential or `redacted`, too, however it is encoded.
    pub(crate) fn logged<'t>(&self, text: &'t str, redacted: &RedactedNames) -> Cow<'t, str> {
        without_hidden(text, redacted, &self.0.secrets.borrow())
    }

    /// The same of the beginning of a text. Where it was cut, what may be the half of a credential is left out.
    fn beginning_redacted(&self, text: &str, bytes_max: usize) -> String {
        let read = beginning(text, bytes_max + HEADER_VALUE_BYTES_MAX);
        let mut shown = self.redacted(read);
        let is_cut = read.len() < text.len();
        let whole = if is_cut { shown.len().saturating_sub(HEADER_VALUE_BYTES_MAX) } else { shown.len() };
        shown.truncate(beginning(&shown, whole.min(bytes_max)).len());
        shown.shrink_to_fit();
        shown
    }

    /// The same of a body. One without credentials stays as it came, text or not.
    pub fn redacted_body(&self, body: Bytes) -> Bytes {
        let text = lossy(&body);
        let redacted = self.redacted(&text);
        if redacted == *text { body.clone() } else { redacted.into() }
    }

    pub(crate) fn note(&self, phase: &'static str, what: &'static str, because: Because, at: Duration) {
        let text = self.beginning_redacted(&because.text, TEXT_BYTES_MAX);
        let fields = because.fields.into_iter().map(|(name, value)| (name, self.redacted(&value))).collect();
        self.0.steps.borrow_mut().push(Step { phase, what, text, fields, at });
    }

    /// Does not show a value from here on, wherever it turns up, as far as it is long enough to stand in no other text; of a credential nor
    /// what stands behind the scheme of an `Authorization`.
    pub(crate) fn hide(&self, value: &str, why: Why) {
        let behind = value.split_once(' ').filter(|_| why != Why::Named).map(|(_, behind)| behind);
        [Some(value), behind].into_iter().flatten().for_each(|text| self.add_secret(text, why));
    }

    /// The same of the values in a body that are not to be shown, as it has them and as its reader does.
    pub(crate) fn hide_those_in(&self, body: &str, redacted: &RedactedNames) {
        if body.len() > SEARCHED_BYTES_MAX {
            return self.0.secrets.borrow_mut().give_up();
        }
        for Hidden { at, value, why } in hidden(body, redacted) {
            match serde_json::from_str(&value) {
                Ok(parsed @ (Value::Array(_) | Value::Object(_))) => self.hide_parts(&parsed, why),
                // A plain word may well be none.
                _ if why == Why::Likely && value.chars().all(|letter| letter.is_alphabetic() || letter == ' ') => {}
                _ => {
                    [&body[at], &value].into_iter().for_each(|text| self.add_secret(text, why));
                    let parts = if why == Why::Named { texts_of_element(&value) } else { Vec::new() };
                    parts.into_iter().for_each(|text| self.add_secret(text, why));
                }
            }
        }
    }

    /// A mapping may pass each text and number of a value on by itself.
    fn hide_parts(&self, value: &Value, why: Why) {
        match value {
            Value::Array(items) => items.iter().for_each(|item| self.hide_parts(item, why)),
            Value::Object(members) => members.values().for_each(|member| self.hide_parts(member, why)),
            Value::String(text) => self.add_secret(text, why),
            Value::Number(number) => self.add_secret(&number.to_string(), why),
            Value::Null | Value::Bool(_) => {}
        }
    }

    fn add_secret(&self, text: &str, why: Why) {
        let bytes_min = if why == Why::Named { NAMED_BYTES_MIN } else { CREDENTIAL_BYTES_MIN };
        let text = text.trim();
        if text.len() >= bytes_min {
            self.0.secrets.borrow_mut().add(text);
        }
    }

    /// Does not show the value of a header: backends may repeat a single cookie.
    fn hide_header(&self, name: &str, value: &str, why: Why) {
        self.hide(value, why);
        values_of_cookies(name, value).iter().for_each(|cookie| self.hide(cookie, why));
    }

    /// Does not show the credentials that a client sends, nor what has a name that is `redacted`.
    pub(crate) fn hide_those_of(&self, request: &request::Parts, redacted: &RedactedNames) {
        self.hide_by_name(texts(&request.headers), redacted);
        if request.uri.query().is_some() {
            let uri = request.uri.to_string();
            for Hidden { at, value, why } in hidden(&uri, redacted) {
                [&uri[at], &value].into_iter().for_each(|text| self.hide(text, why));
            }
        }
    }

    /// Does not show those of some values whose names say so.
    pub(crate) fn hide_by_name<'v>(
        &self,
        values: impl Iterator<Item = (&'v str, Cow<'v, str>)>,
        redacted: &RedactedNames,
    ) {
        for (name, value) in values {
            if let Some(why) = why_of_value(name, &value, redacted) {
                self.hide_header(name, &value, why);
            }
        }
    }
}

/// Headers by name, as texts.
pub(crate) fn texts(headers: &HeaderMap) -> impl Iterator<Item = (&str, Cow<'_, str>)> {
    headers.iter().map(|(name, value)| (name.as_str(), lossy(value.as_bytes())))
}

/// A message as people read it: its first lines, its fields, and its body.
pub(crate) fn message(first: &str, headers: &HeaderMap, body: &Bytes) -> String {
    let mut text = first.to_owned();
    for (name, value) in headers {
        let _ = write!(text, "\n{name}: {}", lossy(value.as_bytes()));
    }
    with_body(text, body)
}

/// A proxy whose path shows no constant that its method sets there: which of them are credentials, only their names say, and
/// those are not in a path.
pub(crate) fn without_constants(proxy: &HttpProxy) -> HttpProxy {
    let mut shown = proxy.clone();
    for piece in &mut shown.uri.path {
        if matches!(piece, Piece::Value(ValueSource::Static(_))) {
            *piece = Piece::Literal(HIDDEN.into());
        }
    }
    shown
}

/// The head of a request with one line for each field, without the values in its target and its fields that are not to be shown, which
/// `hide` is given.
pub(crate) fn without_credentials(head: &str, redacted: &RedactedNames, hide: impl Fn(&str, Why)) -> String {
    let (first, fields) = head.split_once("\r\n").unwrap_or((head, ""));
    let shown = |text: &str| {
        hidden(text, redacted).iter().for_each(|one| hide(&text[one.at.clone()], one.why));
        without_hidden(text, redacted, &Secrets::default()).into_owned()
    };
    let mut lines = first.split(' ').map(shown).collect::<Vec<_>>().join(" ");
    for field in fields.lines() {
        let (name, value) = field.split_once(": ").unwrap_or((field, ""));
        let value = match why_of_value(name, value, redacted) {
            Some(why) => {
                hide(value, why);
                HIDDEN.to_owned()
            }
            None => shown(value),
        };
        let _ = write!(lines, "\n{name}: {value}");
    }
    lines
}

/// A head with the body behind it.
pub(crate) fn with_body(mut head: String, body: &[u8]) -> String {
    if !body.is_empty() {
        head.push_str("\n\n");
        head.push_str(&lossy(&body[..body.len().min(TEXT_BYTES_MAX)]));
    }
    head
}

/// Bytes of a line. AWS, "Set up CloudWatch logging for REST APIs": what is longer is cut there.
pub(crate) const LINE_BYTES_MAX: usize = 1_024;

/// What is kept of a request for its lines; `None` where its end says it all.
pub(crate) fn for_execution_log(log: ExecutionLog, parts: &request::Parts, redacted: &RedactedNames) -> Option<Trace> {
    let trace = match log {
        ExecutionLog { data_trace: true, .. } => Trace::of(Depth::Data),
        ExecutionLog { level: LogLevel::Info, .. } => Trace::of(Depth::Decisions),
        ExecutionLog { level: LogLevel::Error, .. } => return None,
    };
    trace.hide_those_of(parts, redacted);
    if log.data_trace {
        let fields = parts.headers.iter().map(|(name, value)| format!("\r\n{name}: {}", lossy(value.as_bytes())));
        let head = format!("{} {}{}", parts.method, parts.uri, fields.collect::<String>());
        let head = without_credentials(&head, redacted, |value, why| trace.hide(value, why));
        trace.note("route", "request", Because::new(head), Duration::ZERO);
    }
    Some(trace)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_of_a_head_are_not_shown_and_all_else_is() {
        let head = "GET /a=b/token=1?page=2&access_token=abc&key=x HTTP/1.1\r\nAuthorization: Bearer me\r\nx-api-key: k\r\naccept: */*\r\n";
        let shown = "GET /a=b/token=1?page=2&access_token=***&key=*** HTTP/1.1\nAuthorization: ***\nx-api-key: ***\naccept: */*";
        let (hidden, none) = (RefCell::new(Vec::new()), RedactedNames::default());
        assert_eq!(without_credentials(head, &none, |text, _| hidden.borrow_mut().push(text.to_owned())), shown);
        assert_eq!(hidden.take(), ["abc", "x", "Bearer me", "k"]);
        assert_eq!(without_credentials("GET / HTTP/1.1\r\n", &none, |_, _| ()), "GET / HTTP/1.1");
    }

    #[test]
    fn a_credential_is_not_shown_wherever_it_turns_up() {
        let request = http::Request::get("/?page=12345678&apikey=query%2Dsecret")
            .header("authorization", "Bearer to\"ken-value")
            .header("x-api-key", "key-value-1")
            .header("x-token", "allow");
        let trace = Trace::default();
        trace.hide_those_of(&request.body(()).unwrap().into_parts().0, &RedactedNames::default());
        let echo = r#"{"auth":"Bearer to\"ken-value","bare":"to\"ken-value","keys":["key-value-1","query-secret"],"page":"12345678"}"#;
        let because = Because::new(echo).with("key", "key-value-1");
        trace.note("integrate", "answer", because, Duration::ZERO);
        let step = trace.take().remove(0);
        assert_eq!(step.text, r#"{"auth":"***","bare":"***","keys":["***","***"],"page":"12345678"}"#);
        assert_eq!(step.fields, [("key", "***".to_owned())]);
        assert_eq!(trace.redacted("allowed"), "allowed", "a short one would take words apart");
    }

    #[test]
    fn parts_of_an_element_that_the_operator_has_named_are_shown_nowhere() {
        let trace = Trace::default();
        let body = r#"<a><owner id="4711"><city>Rome &amp; Bari</city></owner><page>8888</page></a>"#;
        trace.hide_those_in(body, &RedactedNames::of(&["owner".to_owned()]));
        assert_eq!(trace.redacted(r#"["4711","Rome & Bari","8888"]"#), r#"["***","***","8888"]"#);
    }
}
