//! Scans a JSON body without building a tree.
//!
//! A general parser does not fit: rules must see every duplicate key, bodies that are truncated or not UTF-8, and everything
//! before a syntax error, at any depth. The scanner is iterative and takes linear time.

use std::{borrow::Cow, ops::ControlFlow};

use memchr::{memchr, memchr2};

/// One step of the path to a value.
#[derive(Debug)]
pub(crate) enum Step<'a> {
    Key(Cow<'a, [u8]>),
    Index(usize),
}

/// The role of a text in a JSON document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Element {
    Key,
    String,
    /// A number, `true`, `false` or `null`.
    Literal,
}

/// Why a scan stopped before the end of a valid document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stop {
    /// The visitor returned true.
    Found,
    /// The text ends inside the document.
    Truncated,
    Invalid,
}

/// Receives each key and scalar with the path of its container (keys) or its own path (scalars). Returns true to stop.
pub(crate) type Visitor<'v> = &'v mut dyn FnMut(Element, &[u8], &[Step<'_>]) -> bool;

struct Scanner<'a, 'v> {
    rest: &'a [u8],
    path: Vec<Step<'a>>,
    visit: Visitor<'v>,
}

/// Returns the decoded keys and strings of a JSON text, or `None` if its structure is invalid.
pub fn json_strings(text: &[u8]) -> Option<Vec<Vec<u8>>> {
    let mut strings = Vec::new();
    let stop = scan(text, &mut |element, text, _| {
        strings.extend((element != Element::Literal).then(|| text.to_vec()));
        false
    });
    stop.is_none().then_some(strings)
}

/// Visits all keys and scalars. Returns `None` after a complete document.
pub(crate) fn scan(text: &[u8], visit: Visitor<'_>) -> Option<Stop> {
    let rest = text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text);
    Scanner { rest, path: Vec::new(), visit }.document().break_value()
}

impl<'a> Scanner<'a, '_> {
    fn document(&mut self) -> ControlFlow<Stop> {
        loop {
            if self.value()? {
                continue;
            }
            loop {
                if self.path.is_empty() {
                    let is_end = self.rest.trim_ascii_start().is_empty();
                    return if is_end { ControlFlow::Continue(()) } else { ControlFlow::Break(Stop::Invalid) };
                }
                match (self.next_token()?, self.path.pop()) {
                    (b']', Some(Step::Index(_))) | (b'}', Some(Step::Key(_))) => continue,
                    (b',', Some(Step::Index(index))) => self.path.push(Step::Index(index + 1)),
                    (b',', _) => self.key()?,
                    _ => return ControlFlow::Break(Stop::Invalid),
                }
                break;
            }
        }
    }

    /// Reads a scalar, an empty container or the start of a container. Returns true in the last case.
    fn value(&mut self) -> ControlFlow<Stop, bool> {
        let start = self.rest.trim_ascii_start();
        match self.next_token()? {
            b'{' if self.skip(b'}') => {}
            b'[' if self.skip(b']') => {}
            b'{' => return self.key().map_continue(|()| true),
            b'[' => {
                self.path.push(Step::Index(0));
                return ControlFlow::Continue(true);
            }
            b'"' => {
                self.string(Element::String)?;
            }
            _ => {
                let is_literal = |byte: &&u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'+' | b'.');
                let literal;
                (literal, self.rest) = start.split_at(start.iter().take_while(is_literal).count());
                if !matches!(literal, b"true" | b"false" | b"null" | [b'-' | b'0'..=b'9', ..]) {
                    return ControlFlow::Break(if self.rest.is_empty() { Stop::Truncated } else { Stop::Invalid });
                }
                self.emit(Element::Literal, literal)?;
            }
        }
        ControlFlow::Continue(false)
    }

    fn key(&mut self) -> ControlFlow<Stop> {
        self.expect(b'"')?;
        let key = self.string(Element::Key)?;
        self.path.push(Step::Key(key));
        self.expect(b':')
    }

    /// Reads and visits a string after its opening quote, even if it is truncated.
    fn string(&mut self, element: Element) -> ControlFlow<Stop, Cow<'a, [u8]>> {
        let (rest, mut position) = (self.rest, 0);
        let end = loop {
            match rest.get(position..).and_then(|tail| memchr2(b'"', b'\\', tail)) {
                Some(offset) if rest[position + offset] == b'\\' => position += offset + 2,
                found => break found.map(|offset| position + offset),
            }
        };
        let text = unescape(&rest[..end.unwrap_or(rest.len())]);
        self.emit(element, &text)?;
        let Some(end) = end else { return ControlFlow::Break(Stop::Truncated) };
        self.rest = &rest[end + 1..];
        ControlFlow::Continue(text)
    }

    fn emit(&mut self, element: Element, text: &[u8]) -> ControlFlow<Stop> {
        if (self.visit)(element, text, &self.path) {
            ControlFlow::Break(Stop::Found)
        } else {
            ControlFlow::Continue(())
        }
    }

    fn next_token(&mut self) -> ControlFlow<Stop, u8> {
        let [token, rest @ ..] = self.rest.trim_ascii_start() else { return ControlFlow::Break(Stop::Truncated) };
        self.rest = rest;
        ControlFlow::Continue(*token)
    }

    fn expect(&mut self, token: u8) -> ControlFlow<Stop> {
        if self.next_token()? == token { ControlFlow::Continue(()) } else { ControlFlow::Break(Stop::Invalid) }
    }

    fn skip(&mut self, token: u8) -> bool {
        let rest = self.rest.trim_ascii_start().strip_prefix(&[token]);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }
}

fn unescape(text: &[u8]) -> Cow<'_, [u8]> {
    let (mut output, mut rest) = (Vec::new(), text);
    while let Some(start) = memchr(b'\\', rest) {
        output.extend_from_slice(&rest[..start]);
        rest = &rest[start..];
        if let Some(unit) = code_unit(rest) {
            let low = code_unit(&rest[6..]).filter(|low| unit & 0xfc00 == 0xd800 && low & 0xfc00 == 0xdc00);
            let character = char::decode_utf16([unit].into_iter().chain(low)).find_map(Result::ok);
            let character = character.unwrap_or(char::REPLACEMENT_CHARACTER);
            output.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
            rest = &rest[if low.is_some() { 12 } else { 6 }..];
            continue;
        }
        output.push(match rest.get(1) {
            Some(b'b') => 0x08,
            Some(b'f') => 0x0c,
            Some(b'n') => b'\n',
            Some(b'r') => b'\r',
            Some(b't') => b'\t',
            other => other.copied().unwrap_or(b'\\'),
        });
        rest = rest.get(2..).unwrap_or_default();
    }
    if output.is_empty() {
        return Cow::Borrowed(text);
    }
    output.extend_from_slice(rest);
    Cow::Owned(output)
}

/// Reads `\uXXXX`.
fn code_unit(text: &[u8]) -> Option<u16> {
    let digits = text.strip_prefix(b"\\u")?.get(..4)?;
    digits.iter().try_fold(0, |unit, digit| Some((unit << 4) | char::from(*digit).to_digit(16)? as u16))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scan_visits_everything_before_it_stops() {
        for (text, expected, stop) in [
            (r#" {"a": [1, "x\n", {}, []], "a": {"b": null}} "#, "a 1 x\n a b null", None),
            (r#""\u003c\ud83d\ude00\ud83d\/""#, "<\u{1f600}\u{fffd}/", None),
            (r#"{"a": "cut"#, "a cut", Some(Stop::Truncated)),
            (r#"{"a": "cut\"#, "a cut\\", Some(Stop::Truncated)),
            (r#"{"a": 1 "b": 2}"#, "a 1", Some(Stop::Invalid)),
            ("[1}", "1", Some(Stop::Invalid)),
            ("{} {}", "", Some(Stop::Invalid)),
            ("a=b", "", Some(Stop::Invalid)),
        ] {
            let mut texts = Vec::new();
            let found = scan(text.as_bytes(), &mut |_, text, _| {
                texts.push(String::from_utf8_lossy(text).into_owned());
                false
            });
            assert_eq!((&*texts.join(" "), found), (expected, stop), "{text}");
        }
    }

    #[test]
    fn depth_is_not_limited() {
        let text = format!("{}\"deep\"{}", "[".repeat(30_000), "]".repeat(30_000));
        assert_eq!(json_strings(text.as_bytes()).unwrap(), [b"deep"]);
    }
}
