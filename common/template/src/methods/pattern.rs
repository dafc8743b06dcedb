//! Java regular expressions, for methods such as `replaceAll` and `matches`.
//!
//! Most patterns are literals, as in `replaceAll("\\'", "'")`, and use substring search. Others are translated for `fancy-regex`, with a
//! backtracking limit. An untranslatable pattern throws, as an invalid one does in Java.

use fancy_regex::{Captures, Regex};

use super::CompiledArgument;
use crate::{
    java_regex,
    render::{Flow, Renderer, throw},
};

/// A compiled pattern.
#[derive(Debug, Clone)]
pub(crate) enum Pattern {
    Plain(Box<str>),
    Regex(Box<Regex>),
}

impl Pattern {
    /// Compiles a pattern; `Err` says what is wrong with it.
    pub(super) fn new(text: &str) -> Result<Self, String> {
        if let Some(plain) = plain(text) {
            return Ok(Self::Plain(plain.into()));
        }
        let regex = java_regex::compile(&translated(text))?;
        Ok(Self::Regex(Box::new(regex)))
    }

    /// Compiles a pattern that has to match a whole text.
    pub(super) fn whole(text: &str) -> Result<Self, String> {
        match Self::new(text)? {
            Self::Regex(regex) => Self::new(&format!(r"\A(?:{})\z", regex.as_str())),
            plain => Ok(plain),
        }
    }

    /// Returns the precompiled pattern if there is one, and otherwise compiles `text` with `new`.
    pub(super) fn from_argument(
        prepared: &CompiledArgument,
        text: &str,
        new: fn(&str) -> Result<Self, String>,
    ) -> Flow<Self> {
        match prepared {
            CompiledArgument::Pattern(pattern) => Ok(pattern.clone()),
            _ => new(text).or_else(|error| throw(format!("expected a regular expression, found {text:?}: {error}"))),
        }
    }

    /// Returns whether the whole of `text` matches. The pattern must come from [`Pattern::whole`].
    pub(super) fn matches(&self, text: &str) -> Flow<bool> {
        match self {
            Self::Plain(plain) => Ok(**plain == *text),
            Self::Regex(regex) => regex.is_match(text).or_else(|error| throw(error.to_string())),
        }
    }

    /// Replaces up to `count` matches. The replacement `with` uses Java's syntax: `$1` inserts a capture group, and `\` escapes a
    /// character.
    pub(super) fn replace(
        &self,
        text: &str,
        with: &str,
        count: usize,
        renderer: &mut Renderer<'_, '_, '_>,
    ) -> Flow<String> {
        let mut out = String::new();
        let mut copied = 0;
        match self {
            Self::Plain(plain) => {
                for (at, found) in text.match_indices(&**plain).take(count) {
                    out.push_str(&text[copied..at]);
                    replacement(with, |group| (group == 0).then_some(found), &mut out)?;
                    copied = at + found.len();
                    renderer.spend_bytes(with.len())?;
                }
            }
            Self::Regex(regex) => {
                for captures in regex.captures_iter(text).take(count) {
                    let captures: Captures<'_, str> = captures.or_else(|error| throw(error.to_string()))?;
                    let Some(whole) = captures.get(0) else { continue };
                    out.push_str(&text[copied..whole.start()]);
                    let group = |group| {
                        (group < captures.len()).then(|| captures.get(group).map_or("", |found| found.as_str()))
                    };
                    replacement(with, group, &mut out)?;
                    copied = whole.end();
                    renderer.spend_bytes(with.len())?;
                }
            }
        }
        out.push_str(&text[copied..]);
        Ok(out)
    }

    /// Implements Java's `split`. A zero-width match at the start yields no empty part, and a `limit` of 0 drops trailing empty parts.
    pub(super) fn split<'a>(&self, text: &'a str, limit: i32) -> Flow<Vec<&'a str>> {
        let most = usize::try_from(limit).ok().filter(|most| *most > 0).unwrap_or(usize::MAX);
        let mut parts = Vec::new();
        let mut start = 0;
        for found in self.match_ranges(text) {
            let (from, to) = found?;
            if parts.len() + 1 == most {
                break;
            }
            if to > 0 {
                parts.push(&text[start..from]);
                start = to;
            }
        }
        if start == 0 && parts.is_empty() {
            return Ok(vec![text]);
        }
        parts.push(&text[start..]);
        while limit == 0 && parts.last().is_some_and(|last| last.is_empty()) {
            parts.pop();
        }
        Ok(parts)
    }

    fn match_ranges<'a>(&'a self, text: &'a str) -> Box<dyn Iterator<Item = Flow<(usize, usize)>> + 'a> {
        match self {
            Self::Plain(plain) => Box::new(text.match_indices(&**plain).map(|(at, found)| Ok((at, at + found.len())))),
            Self::Regex(regex) => Box::new(regex.find_iter(text).map(|found| match found {
                Ok(found) => Ok((found.start(), found.end())),
                Err(error) => throw(error.to_string()),
            })),
        }
    }
}

/// Returns the literal string that `pattern` matches, or `None` if it uses metacharacters.
fn plain(pattern: &str) -> Option<String> {
    let mut text = String::with_capacity(pattern.len());
    let mut chars = pattern.chars();
    while let Some(char) = chars.next() {
        match char {
            '\\' => text.push(chars.next().filter(|escaped| !escaped.is_ascii_alphanumeric())?),
            '.' | '^' | '$' | '|' | '?' | '*' | '+' | '(' | ')' | '[' | '{' => return None,
            _ => text.push(char),
        }
    }
    Some(text)
}

/// Translates a Java pattern for `fancy-regex`: restricts classes such as `\d` to ASCII, and expands `\Q` quoting.
fn translated(pattern: &str) -> String {
    let mut out = String::with_capacity(pattern.len());
    let mut rest = pattern;
    while let Some(at) = rest.find('\\') {
        out.push_str(&rest[..at]);
        let escaped = rest[at + 1..].chars().next();
        rest = &rest[at + 1 + escaped.map_or(0, char::len_utf8)..];
        match escaped {
            Some('d') => out.push_str("[0-9]"),
            Some('D') => out.push_str("[^0-9]"),
            Some('w') => out.push_str("[0-9A-Za-z_]"),
            Some('W') => out.push_str("[^0-9A-Za-z_]"),
            Some('s') => out.push_str(r"[ \t\n\x0B\x0C\r]"),
            Some('S') => out.push_str(r"[^ \t\n\x0B\x0C\r]"),
            Some('Q') => {
                let end = rest.find(r"\E").unwrap_or(rest.len());
                out.push_str(&fancy_regex::escape(&rest[..end]));
                rest = rest.get(end + 2..).unwrap_or_default();
            }
            Some(other) => out.extend(['\\', other]),
            None => out.push('\\'),
        }
    }
    out.push_str(rest);
    out
}

/// Expands a Java replacement string into `out`. A reference to a nonexistent group throws.
fn replacement<'a>(with: &str, group: impl Fn(usize) -> Option<&'a str>, out: &mut String) -> Flow<()> {
    let mut chars = with.chars().peekable();
    while let Some(char) = chars.next() {
        match char {
            '\\' => match chars.next() {
                Some(escaped) => out.push(escaped),
                None => return throw("the replacement string ends with an unescaped \\"),
            },
            '$' => {
                let digit = chars.next().and_then(|digit| digit.to_digit(10));
                let Some(mut number) = digit.map(|digit| digit as usize) else {
                    return throw("the replacement string has a $ without a group reference");
                };
                // Consume further digits as long as they name an existing group.
                while let Some(digit) = chars.peek().and_then(|digit| digit.to_digit(10)) {
                    let longer = number * 10 + digit as usize;
                    if group(longer).is_none() {
                        break;
                    }
                    number = longer;
                    chars.next();
                }
                let Some(found) = group(number) else {
                    return throw(format!("the replacement string refers to group {number}, which does not exist"));
                };
                out.push_str(found);
            }
            _ => out.push(char),
        }
    }
    Ok(())
}
