//! Messages as phases note them: a first line, fields, a body.

use std::borrow::Cow;

use crate::redact::HIDDEN;

/// How the line of a request ends that a backend is sent.
const VERSION: &str = " HTTP/1.1";

/// A message as lines tell it.
pub(super) struct Message<'t> {
    /// As it was noted, as is the body.
    pub(super) first: &'t str,
    /// What a backend is asked for: `/pets?page=2`.
    pub(super) target: Option<Cow<'t, str>>,
    /// Its fields as AWS writes them.
    pub(super) fields: String,
    pub(super) body: &'t str,
}

impl<'t> Message<'t> {
    /// Reads one; target and fields are as they may be `shown`, but those whose names are hidden.
    pub(super) fn of(
        text: &'t str,
        shown: impl Fn(&'t str) -> Cow<'t, str>,
        is_hidden: impl Fn(&str, &str) -> bool,
    ) -> Self {
        let (head, body) = text.split_once("\n\n").unwrap_or((text, ""));
        let (first, rest) = head.split_once('\n').unwrap_or((head, ""));
        let (mut target, mut fields) = (None, Vec::new());
        for line in rest.lines() {
            if let Some(request) = line.strip_suffix(VERSION) {
                target = request.split_once(' ').map(|(_, target)| shown(target));
                continue;
            }
            let (name, value) = line.split_once(':').unwrap_or((line, ""));
            let value = value.trim_start();
            let value = if is_hidden(name, value) { HIDDEN.into() } else { shown(value) };
            fields.push(format!("{name}={value}"));
        }
        Self { first, target, fields: format!("{{{}}}", fields.join(", ")), body }
    }
}
