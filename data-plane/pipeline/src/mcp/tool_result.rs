//! Converts the response of an API method to the result of a tool call.

use std::{future::poll_fn, pin::pin, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use encoding_rs::{Encoding, UTF_8};
use http::{HeaderMap, HeaderName, header, response};
use http_body::Body;
use serde_json::{Value, json};
use sluice_integrate::{Coding, DecodeEnd};

/// How long a response body may take after its head. A stream might never end.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// The most content codings that are undone for one body.
const CODINGS_MAX: usize = 2;

const CACHE_STATUS: HeaderName = HeaderName::from_static("cache-status");

/// Why a body is incomplete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Interruption {
    TooLarge,
    TimedOut,
    Failed,
}

pub(crate) fn error(message: &str) -> Value {
    json!({"content": [text(message)], "isError": true})
}

/// Reads up to `bytes_max` bytes of the body, and builds the result. Any status but 2xx is an error.
pub(crate) async fn from_response(head: &response::Parts, body: impl Body<Data = Bytes>, bytes_max: usize) -> Value {
    let mut bytes = Vec::new();
    let reading = tokio::time::timeout(BODY_TIMEOUT, read(body, &mut bytes, bytes_max));
    let mut interruption = reading.await.unwrap_or(Err(Interruption::TimedOut)).err();
    let header = |name: HeaderName| head.headers.get(name).and_then(|value| value.to_str().ok());
    let mut content = Vec::new();
    if !head.status.is_success() || bytes.is_empty() {
        let details =
            [header::LOCATION, header::RETRY_AFTER].map(|name| Some(format!("\n{name}: {}", header(name.clone())?)));
        content.push(text(&format!("HTTP {}{}", head.status, details.into_iter().flatten().collect::<String>())));
    }
    let media_type = header(header::CONTENT_TYPE).unwrap_or("application/octet-stream");
    match decompress(bytes, &head.headers, bytes_max, &mut interruption) {
        Ok(bytes) => match body_content(&bytes, media_type, interruption) {
            None if !bytes.is_empty() => content.push(text(&format!("The {media_type} body is omitted."))),
            block => content.extend(block),
        },
        Err(coding) => {
            content
                .push(text(&format!("The {media_type} body is omitted: its encoding `{coding}` cannot be decoded.")));
        }
    }
    if header(CACHE_STATUS).is_some_and(|status| status.contains("stale-if-error")) {
        let age = header(header::AGE).unwrap_or("some");
        content.push(text(&format!("The backend is unavailable. This response was cached {age} seconds ago.")));
    }
    content.extend(interruption.map(|interruption| match interruption {
        Interruption::TooLarge => {
            text(&format!("The response is incomplete: it exceeds the limit of {bytes_max} bytes."))
        }
        Interruption::TimedOut => text(&format!("The response is incomplete: it did not end within {BODY_TIMEOUT:?}.")),
        Interruption::Failed => text("The response is incomplete: it was interrupted."),
    }));
    // A call with a long response has had its effect, so the model must not be led to repeat it.
    json!({"content": content, "isError": !head.status.is_success() || interruption == Some(Interruption::Failed)})
}

async fn read(body: impl Body<Data = Bytes>, bytes: &mut Vec<u8>, bytes_max: usize) -> Result<(), Interruption> {
    let mut body = pin!(body);
    while let Some(frame) = poll_fn(|context| body.as_mut().poll_frame(context)).await {
        let Ok(data) = frame.map_err(|_| Interruption::Failed)?.into_data() else { continue };
        let remaining = bytes_max - bytes.len();
        bytes.extend_from_slice(&data[..data.len().min(remaining)]);
        if data.len() > remaining {
            return Err(Interruption::TooLarge);
        }
    }
    Ok(())
}

/// Undoes the content codings that a backend applied although the request asked for none.
///
/// # Errors
/// The name of a coding that is unsupported, or that does not match the body.
fn decompress<'h>(
    mut bytes: Vec<u8>,
    headers: &'h HeaderMap,
    bytes_max: usize,
    interruption: &mut Option<Interruption>,
) -> Result<Vec<u8>, &'h str> {
    let values = headers.get_all(header::CONTENT_ENCODING).into_iter().map(|value| value.to_str().unwrap_or("?"));
    let names = values.flat_map(|value| value.split(',')).map(str::trim);
    let names = names.filter(|name| !name.is_empty() && !name.eq_ignore_ascii_case("identity"));
    for (index, name) in names.rev().enumerate() {
        if bytes.is_empty() {
            break;
        }
        let coding = Coding::parse(name).filter(|_| index < CODINGS_MAX).ok_or(name)?;
        let (decoded, end) = coding.decode_prefix(&bytes, bytes_max + 1);
        bytes = decoded;
        match end {
            DecodeEnd::Limit => *interruption = Some(Interruption::TooLarge),
            DecodeEnd::InputEnd => {}
            _ => return Err(name),
        }
    }
    bytes.truncate(bytes_max);
    Ok(bytes)
}

/// Returns the character encoding that the byte order mark or the `charset` of a text declares, unless it is UTF-8.
fn declared_encoding(bytes: &[u8], media_type: &str) -> Option<&'static Encoding> {
    let media_type = media_type.to_ascii_lowercase();
    let label = media_type.split(';').find_map(|parameter| parameter.trim().strip_prefix("charset="));
    let label = label.filter(|_| !media_type.starts_with("image/") && !media_type.starts_with("audio/"));
    let is_text = label.is_some() || ["text/", "json", "xml"].iter().any(|word| media_type.contains(word));
    let marked = Encoding::for_bom(bytes).filter(|_| is_text).map(|(encoding, _)| encoding);
    let encoding = marked.or_else(|| Encoding::for_label_no_replacement(label?.trim_matches('"').as_bytes()));
    encoding.filter(|encoding| *encoding != UTF_8)
}

/// Returns the body as a content block. Incomplete binary data is omitted, because it cannot be used.
fn body_content(bytes: &[u8], media_type: &str, interruption: Option<Interruption>) -> Option<Value> {
    let readable = match std::str::from_utf8(bytes) {
        _ if bytes.is_empty() => return None,
        // The limit can split the last character.
        Err(error) if interruption.is_some() && error.error_len().is_none() => {
            std::str::from_utf8(&bytes[..error.valid_up_to()]).ok()
        }
        whole => whole.ok(),
    };
    // Many servers label UTF-8 with their default charset.
    let encoding =
        declared_encoding(bytes, media_type).filter(|encoding| readable.is_none() || !encoding.is_ascii_compatible());
    if let Some(encoding) = encoding {
        return Some(text(&encoding.decode(bytes).0));
    }
    let media_type = media_type.split(';').next().unwrap_or_default().trim();
    match (readable, media_type.split_once('/')) {
        (Some(readable), _) => Some(text(readable)),
        (None, Some(("text", _))) => Some(text(&String::from_utf8_lossy(bytes))),
        _ if interruption.is_some() => None,
        (None, Some((kind @ ("image" | "audio"), _))) => {
            Some(json!({"type": kind, "data": STANDARD.encode(bytes), "mimeType": media_type}))
        }
        (None, _) => {
            let resource = json!({"uri": "sluice:response", "mimeType": media_type, "blob": STANDARD.encode(bytes)});
            Some(json!({"type": "resource", "resource": resource}))
        }
    }
}

fn text(text: &str) -> Value {
    json!({"type": "text", "text": text})
}

#[cfg(test)]
mod tests {
    use http_body_util::Full;

    use super::*;

    #[tokio::test]
    async fn a_body_becomes_the_content_that_suits_its_type() {
        let incomplete = "The response is incomplete: it exceeds the limit of 4 bytes.";
        let stale = "The backend is unavailable. This response was cached 7 seconds ago.";
        let image = json!({"type": "image", "data": "/w==", "mimeType": "image/png"});
        for ((name, value), body, expected) in [
            (("content-type", "text/plain"), &b""[..], vec![text("HTTP 200 OK")]),
            (("content-type", "text/plain"), "abcé".as_bytes(), vec![text("abc"), text(incomplete)]),
            (("content-type", "text/plain; charset=ISO-8859-1"), b"caf\xe9", vec![text("café")]),
            (("content-type", "text/plain; charset=\"Shift_JIS\""), b"\x93\xfa", vec![text("日")]),
            (("content-type", "application/json; charset=utf-16le"), b"[\0]\0", vec![text("[]")]),
            (("content-type", "application/json"), b"\xfe\xff\x007", vec![text("7")]),
            (("content-type", "image/png"), b"\xff", vec![image]),
            (
                ("content-type", "image/png"),
                b"\xff1234",
                vec![text("The image/png body is omitted."), text(incomplete)],
            ),
            (("cache-status", "sluice; hit; detail=stale-if-error"), b"a", vec![text("a"), text(stale)]),
        ] {
            let head = http::Response::builder().header(name, value).header("age", 7).body(()).unwrap().into_parts().0;
            let result = from_response(&head, Full::new(Bytes::from_static(body)), 4).await;
            assert_eq!(result, json!({"content": expected, "isError": false}), "{value}");
        }
    }
}
