//! Detects charsets, such as UTF-7, that could make a backend parse a request body differently from the gateway.

use http::{HeaderMap, header::CONTENT_TYPE};

/// Name prefixes of the charsets that cannot disguise ASCII characters. UTF-7 is excluded, for example, because it can encode `"` as
/// `+ACI-`.
const PLAIN_CHARSETS: [&str; 15] = [
    "ascii", "big5", "binary", "cp125", "euc", "gb", "iso8859", "koi8", "latin", "ms932", "shiftjis", "sjis",
    "usascii", "utf8", "windows",
];
/// Name prefixes of the charsets with several bytes for each ASCII character. Such a body fails to parse, but a search misses its text.
const WIDE_CHARSETS: [&str; 2] = ["utf16", "utf32"];
const BYTE_ORDER_MARK: u32 = 0xfeff;

/// Returns whether any `Content-Type` names a charset that may change the meaning of ASCII text.
pub(crate) fn has_ambiguous_charset(headers: &HeaderMap) -> bool {
    names_other_charset(headers, &WIDE_CHARSETS)
}

/// Returns whether a backend may find ASCII text in `body` that a search of its bytes does not.
pub(crate) fn hides_ascii(headers: &HeaderMap, body: &[u8]) -> bool {
    !body.is_empty() && (names_other_charset(headers, &[]) || starts_as_wide_text(body))
}

/// Returns whether any `Content-Type` names a charset that is neither plain nor `accepted`.
fn names_other_charset(headers: &HeaderMap, accepted: &[&str]) -> bool {
    headers.get_all(CONTENT_TYPE).iter().any(|value| {
        let value = String::from_utf8_lossy(value.as_bytes());
        value.split([';', ',']).filter_map(|parameter| parameter.split_once('=')).any(|(name, charset)| {
            let name = name.trim().to_ascii_lowercase();
            let charset = charset.to_ascii_lowercase().replace(|letter: char| !letter.is_ascii_alphanumeric(), "");
            let is_known = |prefixes: &[&str]| prefixes.iter().any(|prefix| charset.starts_with(prefix));
            let is_plain = charset.is_empty() || is_known(&PLAIN_CHARSETS) || is_known(accepted);
            // An RFC 2231 parameter encodes its value.
            name.starts_with("charset*") || (name == "charset" && !is_plain)
        })
    })
}

/// Returns whether `body` starts as JSON, XML or text with a byte order mark, in UTF-16 or UTF-32. Many parsers detect these encodings
/// whatever `Content-Type` specifies (RFC 4627, section 3).
fn starts_as_wide_text(body: &[u8]) -> bool {
    let push = |unit: u32, byte: &u8| (unit << 8) | u32::from(*byte);
    [2, 4].into_iter().any(|width| {
        starts_as_text(body.chunks_exact(width).map(|bytes| bytes.iter().fold(0, push)))
            || starts_as_text(body.chunks_exact(width).map(|bytes| bytes.iter().rfold(0, push)))
    })
}

fn starts_as_text(units: impl Iterator<Item = u32>) -> bool {
    let ascii = |unit: u32| u8::try_from(unit).ok();
    let mut units = units.filter(|unit| !ascii(*unit).is_some_and(|byte| byte.is_ascii_whitespace()));
    let opens = |unit: u32| unit == BYTE_ORDER_MARK || matches!(ascii(unit), Some(b'{' | b'[' | b'<'));
    units.next().is_some_and(opens) && units.next().and_then(ascii).is_some_and(|byte| byte.is_ascii_graphic())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_needs_a_stricter_charset_than_a_parser() {
        for (charset, is_ambiguous, hides) in [
            ("charset=UTF-8", false, false),
            ("charset=\"iso-8859-1\"", false, false),
            ("charset=UTF-16LE", false, true),
            ("charset=utf-32", false, true),
            ("charset=utf-7", true, true),
            ("charset=utf-8; charset=ibm037", true, true),
            ("charset*=utf-8''utf-8", true, true),
        ] {
            let headers = HeaderMap::from_iter([(CONTENT_TYPE, format!("text/plain; {charset}").parse().unwrap())]);
            assert_eq!(
                (has_ambiguous_charset(&headers), hides_ascii(&headers, b"a")),
                (is_ambiguous, hides),
                "{charset}"
            );
            assert!(!hides_ascii(&headers, b""));
        }
    }

    #[test]
    fn undeclared_wide_text_is_detected_but_binary_data_is_not() {
        for text in ["{\"a\": 1}", "\r\n [\n 1]", "<a/>", "\u{feff}a=1"] {
            let bodies: [Vec<u8>; 4] = [
                text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
                text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
                text.chars().map(u32::from).flat_map(u32::to_le_bytes).collect(),
                text.chars().map(u32::from).flat_map(u32::to_be_bytes).collect(),
            ];
            assert!(bodies.iter().all(|body| starts_as_wide_text(body)), "{text}");
            assert!(!starts_as_wide_text(text.as_bytes()), "{text}");
        }
        // An MP4 file, a gRPC message and a JPEG image.
        for body in [&b"\0\0\0<ftypisom"[..], b"\0\0\0\0{\n\x03abc", b"\xff\xd8\xff\xe0\0\x10JFIF"] {
            assert!(!starts_as_wide_text(body), "{body:?}");
        }
    }
}
