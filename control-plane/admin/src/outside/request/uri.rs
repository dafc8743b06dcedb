//! Decodes request targets and encodes them canonically, so that the service reads exactly what was authorized.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::outside::error::{OutsideError, rejected};

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
const RESERVED_IN_PATH: &AsciiSet = &RESERVED.remove(b'/');

pub(crate) fn encode(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}

pub(crate) fn encode_path(text: &str) -> String {
    utf8_percent_encode(text, RESERVED_IN_PATH).to_string()
}

pub(super) fn decode(text: &str) -> Result<String, OutsideError> {
    percent_decode_str(text).decode_utf8().map(String::from).map_err(|_| rejected("its URL is not UTF-8"))
}

pub(super) fn decode_query(query: Option<&str>) -> Result<Vec<(String, String)>, OutsideError> {
    let pairs = query.unwrap_or_default().split('&').filter(|pair| !pair.is_empty());
    let pairs = pairs.map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    pairs.map(|(name, value)| Ok((decode(name)?, decode(value)?))).collect()
}

/// Appends a query to an encoded path.
pub(crate) fn with_query(path: &str, query: &[(String, String)]) -> String {
    let pairs: Vec<_> = query.iter().map(|(name, value)| format!("{}={}", encode(name), encode(value))).collect();
    if pairs.is_empty() { path.to_owned() } else { format!("{path}?{}", pairs.join("&")) }
}

/// Rejects a decoded path that a server or a proxy could resolve to another resource.
pub(super) fn check_segments(path: &str) -> Result<(), OutsideError> {
    if path.split(['/', '\\']).any(|segment| matches!(segment, "." | "..")) {
        return Err(rejected("a path or key has a segment `.` or `..`"));
    }
    Ok(())
}
