//! Removes credentials from the few texts that a report takes from requests and responses.

use std::sync::LazyLock;

use percent_encoding::percent_decode_str;
use regex::{Captures, Regex};

const MASK: &str = "***";
const TEXT_CHARS_MAX: usize = 200;
/// Shorter values would match ordinary text.
const SECRET_BYTES_MIN: usize = 6;

static LONG_WORD: LazyLock<Regex> =
    LazyLock::new(|| Regex::new("[A-Za-z0-9_+=%~-]{20,}").expect("the pattern is valid"));

/// Masks known credentials, and words that look like tokens.
#[derive(Default, Clone)]
pub(super) struct Redactor {
    secrets: Vec<String>,
}

impl Redactor {
    /// Adds a header value or a query, and its parts, such as the token in `Bearer TOKEN`.
    pub(super) fn add(&mut self, value: &str) {
        let parts = value.split([' ', ';', ',', '=', '&']).chain([value]);
        let parts = parts.flat_map(|part| [part.to_owned(), percent_decode_str(part).decode_utf8_lossy().into_owned()]);
        self.secrets.extend(parts.filter(|part| part.len() >= SECRET_BYTES_MIN));
        self.secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
    }

    /// Returns a redactor that also masks the values in a request's query.
    pub(super) fn with_query(&self, target: &str) -> Self {
        let mut redactor = self.clone();
        let query = target.split_once('?').map_or("", |(_, query)| query);
        let values = query.split('&').map(|pair| pair.split_once('=').map_or(pair, |(_, value)| value));
        // A plain word, as in `?sort=created`, is often also the name of a field.
        let is_word = |value: &str| value.len() < 16 && value.bytes().all(|byte| byte.is_ascii_lowercase());
        values.filter(|value| !is_word(value)).for_each(|value| redactor.add(value));
        redactor
    }

    pub(super) fn text(&self, text: &str) -> String {
        let text = self.secrets.iter().fold(text.to_owned(), |text, secret| text.replace(secret, MASK));
        let mask = |word: &Captures<'_>| {
            if word[0].contains(|c: char| c.is_ascii_digit()) { MASK.to_owned() } else { word[0].to_owned() }
        };
        LONG_WORD.replace_all(&text, mask).chars().filter(|c| !c.is_control()).take(TEXT_CHARS_MAX).collect()
    }

    /// Returns a request's path without its query, its `;` parameters and any user information.
    pub(super) fn path(&self, target: &str) -> String {
        let (path, rest) = target.split_at(target.find(['?', ';']).unwrap_or(target.len()));
        let segments: Vec<_> =
            path.split('/').map(|segment| if segment.contains('@') { MASK } else { segment }).collect();
        let rest = rest.get(..1).map(|mark| format!("{mark}{MASK}")).unwrap_or_default();
        self.text(&segments.join("/")) + &rest
    }
}
