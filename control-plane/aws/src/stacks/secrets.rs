//! Removes secrets from messages: `NoEcho` values, what a template derives from them, and function variables.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// CloudFormation's replacement for a `NoEcho` value.
pub(super) const MASK: &str = "****";
/// A shorter secret is masked only as a whole word, so that a value such as `1` leaves messages readable.
const WORD_BYTES_MAX: usize = 5;
/// Messages may truncate a value, so this much of its start counts as the value.
const PREFIX_CHARS: usize = 24;

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Secrets(BTreeSet<String>);

impl<'a> Extend<&'a str> for Secrets {
    fn extend<I: IntoIterator<Item = &'a str>>(&mut self, values: I) {
        self.0.extend(values.into_iter().filter(|value| !value.is_empty()).map(str::to_owned));
    }
}

impl Secrets {
    pub(super) fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(String::as_str)
    }

    pub(super) fn occur_in(&self, text: &str) -> bool {
        self.redact(text) != text
    }

    pub(super) fn redact(&self, text: &str) -> String {
        let mut is_secret = vec![false; text.len()];
        let quoted = |secret: &str| format!("{secret:?}").trim_matches('"').to_owned();
        for secret in self.iter().flat_map(|secret| [secret.to_owned(), quoted(secret)]) {
            let prefix: String = secret.chars().take(PREFIX_CHARS).collect();
            for (start, _) in text.match_indices(&prefix) {
                let common = text[start..].chars().zip(secret.chars()).take_while(|(a, b)| a == b);
                let end = start + common.map(|(character, _)| character.len_utf8()).sum::<usize>();
                let is_word =
                    !text[..start].ends_with(char::is_alphanumeric) && !text[end..].starts_with(char::is_alphanumeric);
                if is_word || secret.len() > WORD_BYTES_MAX {
                    is_secret[start..end].fill(true);
                }
            }
        }
        let mut redacted = String::new();
        for (index, character) in text.char_indices() {
            if !is_secret[index] {
                redacted.push(character);
            } else if index == 0 || !is_secret[index - 1] {
                redacted.push_str(MASK);
            }
        }
        redacted
    }
}

/// Returns all strings in `value`, without the keys of its objects.
pub(super) fn strings(value: &Value) -> Vec<&str> {
    let (mut found, mut pending) = (Vec::new(), vec![value]);
    while let Some(value) = pending.pop() {
        match value {
            Value::String(text) => found.push(text.as_str()),
            Value::Array(items) => pending.extend(items),
            Value::Object(members) => pending.extend(members.values()),
            _ => {}
        }
    }
    found
}

/// Returns whether an expression of a template reads the parameter `name`.
pub(super) fn reads(expression: &Value, name: &str) -> bool {
    match expression {
        Value::String(text) => text.contains("${") && text.contains(&format!("${{{name}}}")),
        Value::Array(items) => items.iter().any(|item| reads(item, name)),
        Value::Object(members) => expression["Ref"] == name || members.values().any(|member| reads(member, name)),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_truncated_and_overlapping_secrets_are_masked() {
        let mut secrets = Secrets::default();
        secrets.extend(["1", "", "pass\"wörd", "abcdefgh", "efghijkl", "a value that is longer than a message shows"]);
        for (text, expected) in [
            ("found 1, expected 128", "found ****, expected 128"),
            (r#"found "pass\"wörd" in xpass"wörd"#, r#"found "****" in x****"#),
            ("abcdefghijkl", "****"),
            ("found `a value that is longer than a m...`", "found `****...`"),
        ] {
            assert_eq!(secrets.redact(text), expected);
        }
    }
}
