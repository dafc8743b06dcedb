//! Names that say that a value is not to be shown.

use std::sync::LazyLock;

use aho_corasick::AhoCorasick;
use sluice_compile::RedactedNames;
use sluice_model::credential;

/// What names of credentials have in them, beside those of credentials that an API sets itself: of signed URLs, and of sessions.
const OF_REQUESTS: [&str; 3] = ["jwt", "session", "signature"];

/// Those of them that names of other things have too: `keyword`, `author`.
const AMBIGUOUS: [&str; 2] = ["auth", "key"];

/// What names of numbers of tokens have in them beside `tokens`: `max_tokens`, `promptTokens`, as those who run language models call them.
const COUNTED: [&str; 14] = [
    "budget",
    "cached",
    "completion",
    "count",
    "input",
    "limit",
    "max",
    "min",
    "output",
    "prompt",
    "reasoning",
    "remaining",
    "total",
    "used",
];

/// Looks for all of them at once: a body has many names.
static WORDS: LazyLock<AhoCorasick> = LazyLock::new(|| {
    let words = credential::WORDS.iter().chain(&OF_REQUESTS);
    AhoCorasick::builder().ascii_case_insensitive(true).build(words).expect("they are few")
});

/// Why a value is not shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RedactionReason {
    /// It is called like a credential.
    Credential,
    /// The same, but its name may be one of something else.
    Likely,
    /// It is called like a number of tokens: as a number it is shown.
    Count,
    /// The operator has named it: nothing of it is shown, whatever it is.
    Named,
}

impl RedactionReason {
    /// Whether this value is not shown.
    pub(super) fn hides(self, value: &str) -> bool {
        self != Self::Count || value.is_empty() || !value.bytes().all(|byte| byte.is_ascii_digit())
    }
}

/// Why what has this name and this value is not shown; `None`: it is.
pub(crate) fn why_of_value(name: &str, value: &str, redacted: &RedactedNames) -> Option<RedactionReason> {
    why(name, redacted).filter(|why| why.hides(value))
}

/// Why what has this name is not shown; `None`: it is.
pub(super) fn why(name: &str, redacted: &RedactedNames) -> Option<RedactionReason> {
    if redacted.has(name) {
        return Some(RedactionReason::Named);
    }
    if name.eq_ignore_ascii_case("sig") {
        return Some(RedactionReason::Credential);
    }
    let found: Vec<_> = WORDS.find_overlapping_iter(name).map(|word| &name[word.range()]).collect();
    let are_all = |known: &[&str]| found.iter().all(|word| known.iter().any(|known| known.eq_ignore_ascii_case(word)));
    match found[..] {
        [] => None,
        _ if are_all(&["token"]) && is_count(name) => Some(RedactionReason::Count),
        _ if are_all(&AMBIGUOUS) => Some(RedactionReason::Likely),
        _ => Some(RedactionReason::Credential),
    }
}

/// Whether a name with tokens in it says how many there are. One is a secret, and so may several be: `token`, `input_token`, `tokens`.
fn is_count(name: &str) -> bool {
    let words: Vec<_> = words(name).collect();
    let has = |known: &str| words.iter().any(|word| word.eq_ignore_ascii_case(known));
    (has("tokens") && COUNTED.into_iter().any(has)) || (has("token") && has("count"))
}

/// The words of a name: `max`, `new` and `tokens` of `max_new_tokens` and of `maxNewTokens`.
fn words(name: &str) -> impl Iterator<Item = &str> {
    let begins_word = |pair: &[u8]| pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase();
    let mut from = 0;
    let ends = name.as_bytes().windows(2).enumerate().filter(move |(_, pair)| begins_word(pair)).map(|(at, _)| at + 1);
    let humps = ends.chain([name.len()]).map(move |end| &name[std::mem::replace(&mut from, end)..end]);
    humps.flat_map(|hump| hump.split(|letter: char| !letter.is_ascii_alphanumeric()))
}

/// The same as [`why`] of a parameter, which may name the objects that its value is in: `owner[iban]`, `owner.iban`.
pub(super) fn why_of_parameter(name: &str, redacted: &RedactedNames) -> Option<RedactionReason> {
    let is_within = || name.split(['[', ']', '.']).any(|part| redacted.has(part));
    if !redacted.is_empty() && is_within() { Some(RedactionReason::Named) } else { why(name, redacted) }
}

/// Whether what has this name is not shown.
pub(crate) fn is_hidden(name: &str, redacted: &RedactedNames) -> bool {
    why(name, redacted).is_some()
}
