//! What logs do not show of a request, nor who watches it sees: values are known by the names under which they come, and hidden from then on
//! wherever they turn up.

use std::borrow::Cow;

use sluice_compile::RedactedNames;
use sluice_integrate::RequestBody;

use super::Exchange;
use crate::redact::{HIDDEN, Why};
use crate::telemetry::step_recorder::{Depth, TEXT_BYTES_MAX};
use crate::util::text::lossy;

impl Exchange {
    /// What is not shown of it beside credentials; nothing is named for a request that has reached no stage.
    pub(crate) fn redacted(&self) -> RedactedNames {
        self.seat.as_ref().map(|seat| seat.redacted.clone()).unwrap_or_default()
    }

    /// Does not show what is not to be shown of a body, or of another text with names, wherever it turns up.
    pub(crate) fn hide_fields(&self, body: &[u8]) {
        if let Some(trace) = self.trace().filter(|_| self.execution_log().is_some_and(|log| log.data_trace)) {
            trace.hide_those_in(&lossy(body), &self.redacted());
        }
    }

    /// The same of what an integration is sent. Nobody has a body whole that streams: it is looked through when the request has ended.
    pub(crate) fn hide_sent(&self, body: &mut RequestBody) {
        match (self.trace(), body.as_replayable()) {
            (_, Some(body)) => self.hide_fields(body),
            (Some(trace), None) => trace.copy(self.upstreams(), body),
            (None, None) => {}
        }
    }

    /// Notes the body of the request for the execution log: `phase` has it whole. What is hidden of it may go on under another name.
    pub(crate) fn note_body(&self, phase: &'static str, body: &[u8]) {
        if self.execution_log().is_some() {
            self.hide_fields(body);
            self.note(phase, "body", || lossy(&body[..body.len().min(TEXT_BYTES_MAX)]).into_owned());
        }
    }

    /// Does not show a value to who watches.
    pub(crate) fn hide(&self, value: &str, why: Why) {
        if let Some(trace) = self.trace() {
            trace.hide(value, why);
        }
    }

    /// The same of those of some values whose names say so: a mapping may pass them on under others.
    pub(crate) fn hide_by_name<'v>(&self, values: impl Iterator<Item = (&'v str, Cow<'v, str>)>) {
        if let Some(trace) = self.trace().filter(|trace| trace.shows(Depth::Data)) {
            trace.hide_by_name(values, &self.redacted());
        }
    }

    /// Does not show those of the path's variables that the operator has named.
    pub(crate) fn hide_variables<'v>(&mut self, variables: impl Iterator<Item = (&'v str, &'v str)>) {
        // Most have none, and a clone would be counted where all cores see it.
        if self.seat.as_ref().is_none_or(|seat| seat.redacted.is_empty()) {
            return;
        }
        let redacted = self.redacted();
        for (_, value) in variables.filter(|(name, _)| redacted.has(name)) {
            self.hide(value, Why::Named);
            self.aside.get_or_insert_default().in_path.push(format!("/{value}"));
        }
    }

    /// A path of the request as logs show it.
    pub(crate) fn shown_path(&self, path: &str) -> String {
        let hidden = self.aside.iter().flat_map(|aside| &aside.in_path);
        hidden.fold(path.to_owned(), |path, hidden| path.replace(hidden, &format!("/{HIDDEN}")))
    }
}
