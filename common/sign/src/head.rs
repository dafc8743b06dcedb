//! Converts between a serialized HTTP request head and the parts that SigV4 signs.
//!
//! AWS, "Create a signed AWS API request": `host`, `content-type` and every `x-amz-` header are signed. S3 also rejects an unsigned
//! `content-md5`. Other headers may change in transit, so they are not signed.

use http::{HeaderMap, HeaderName, HeaderValue, Request, Uri, header, request::Parts, uri::InvalidUri};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode, percent_encode};
use sluice_compile::Signing;

use crate::Unsigned;

const CONTENT_SHA256: HeaderName = HeaderName::from_static("x-amz-content-sha256");

/// The characters that AWS's `UriEncode` escapes in a path.
pub(crate) const ENCODED: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b'/');

/// Re-encodes the path in `head` as S3 does before it verifies a signature.
///
/// Clients may send `+`, `(` and `%2F` (RFC 3986). S3's SDKs send none of these, and S3 reads `+` as a space.
pub(crate) fn encode_path(head: &mut Vec<u8>) {
    let Some(start) = head.iter().position(|byte| *byte == b'/') else { return };
    let length = head[start..].iter().position(|byte| b" ?".contains(byte)).unwrap_or_default();
    let path = start..start + length;
    let decoded: Vec<u8> = percent_decode(&head[path.clone()]).collect();
    head.splice(path, percent_encode(&decoded, ENCODED).to_string().into_bytes());
}

/// Returns whether the signature covers the header with this lowercase name.
pub(crate) fn is_signed(name: &str) -> bool {
    matches!(name, "host" | "content-type" | "content-md5") || name.starts_with("x-amz-")
}

/// Returns whether `path` certainly has no empty, `.` or `..` segment.
pub(crate) fn is_normalized(path: &str) -> bool {
    !path.contains("//") && !path.contains("/.")
}

/// Parses the parts of `head` that are signed. `payload` is the hash of the body.
pub(crate) fn read(head: &[u8], payload: &str) -> Result<Parts, Unsigned> {
    let invalid = |what: &str| Unsigned::Unfit(format!("expected {what}"));
    let mut lines = head.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii).filter(|line| !line.is_empty());
    let mut first = lines.next().unwrap_or_default().split(|byte| *byte == b' ');
    let method = first.next().unwrap_or_default();
    let target = first.next().unwrap_or_default();
    let mut headers = HeaderMap::new();
    for line in lines {
        let colon =
            line.iter().position(|byte| *byte == b':').ok_or_else(|| invalid("a name and a value in each field"))?;
        let name = HeaderName::from_bytes(&line[..colon]).map_err(|_| invalid("names of fields"))?;
        if !is_signed(name.as_str()) {
            continue;
        }
        // A run of whitespace is signed as one space. reqsign only trims the value.
        let words = line[colon + 1..].split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
        let value = words.collect::<Vec<_>>().join(&b' ');
        // Repeated headers are signed as one comma-separated value.
        let value = match headers.get(&name) {
            Some(before) => [before.as_bytes(), value.as_slice()].join(&b","[..]),
            None => value,
        };
        headers.insert(name, HeaderValue::from_bytes(&value).map_err(|_| invalid("values of fields"))?);
    }
    let host = headers.get(header::HOST).map(HeaderValue::as_bytes).unwrap_or_default();
    let uri = Uri::builder().scheme("http").authority(host).path_and_query(target).build();
    let request = Request::builder().method(method).uri(uri.map_err(|error| Unsigned::Unfit(error.to_string()))?);
    let (mut parts, ()) = request.body(()).map_err(|error| Unsigned::Unfit(error.to_string()))?.into_parts();
    headers.insert(CONTENT_SHA256, HeaderValue::from_bytes(payload.as_bytes()).map_err(|_| invalid("a hash"))?);
    parts.headers = headers;
    Ok(parts)
}

/// Removes empty, `.` and `..` path segments for signing, as every service except S3 requires. The path on the wire is unchanged.
pub(crate) fn normalized(mut parts: Parts) -> Result<Parts, Unsigned> {
    let path = parts.uri.path();
    if is_normalized(path) {
        return Ok(parts);
    }
    let mut segments = Vec::new();
    for segment in path.split('/') {
        match segment {
            "" | "." => {}
            ".." => drop(segments.pop()),
            segment => segments.push(segment),
        }
    }
    // Preserve the trailing slash of a directory path.
    let is_directory = path.ends_with('/') || path.ends_with("/.") || path.ends_with("/..");
    let end = if is_directory && !segments.is_empty() { "/" } else { "" };
    let query = parts.uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    let target = format!("/{}{end}{query}", segments.join("/")).parse();
    let mut uri = parts.uri.into_parts();
    uri.path_and_query = Some(target.map_err(|error: InvalidUri| Unsigned::Unfit(error.to_string()))?);
    parts.uri = Uri::from_parts(uri).map_err(|error| Unsigned::Unfit(error.to_string()))?;
    Ok(parts)
}

/// Appends the signature-related headers in `headers` to the serialized `head`.
pub(crate) fn append(head: &mut Vec<u8>, headers: &HeaderMap) {
    for (name, value) in headers.iter().filter(|(name, _)| Signing::makes(name)) {
        head.extend_from_slice(name.as_str().as_bytes());
        head.extend_from_slice(b": ");
        head.extend_from_slice(value.as_bytes());
        head.extend_from_slice(b"\r\n");
    }
}
