//! Fuzzes SigV4 verification: any request yields an access key ID or an error, and no signature verifies without the secret.
//!
//! The first input line holds the method, path and query. Each further line is a header.

use http::{HeaderMap, HeaderName, HeaderValue};
use sluice_sigv4::{BodyHash, Request, Signature, SigningKeys, Unverified};

use crate::Target;

/// The verifier's clock, 2015-08-30T12:36:00Z, in Unix seconds.
const NOW: i64 = 1_440_938_160;

/// The `signatures` fuzz target, with its seeds and mutation dictionary.
pub const TARGET: Target = Target {
    name: "signatures",
    run,
    seeds: Vec::new,
    words: &[
        "Authorization: ",
        "AWS4-HMAC-SHA256 ",
        "Credential=",
        ", SignedHeaders=",
        ", Signature=",
        "host;x-amz-date",
        "X-Amz-Date: 20150830T123600Z",
        "20150830T123600Z",
        "/20150830/us-east-1/execute-api/aws4_request",
        "X-Amz-Algorithm=AWS4-HMAC-SHA256",
        "&X-Amz-Expires=604800",
        "/../",
        "%2F",
        "%C3%",
        ";",
        "&",
        "=",
        "\n",
    ],
};

/// Parses and verifies a request's signature.
///
/// # Panics
/// If an invariant of `sluice_sigv4` is violated.
pub fn run(input: &[u8]) {
    is_read(input);
}

/// Parses the input as a request and verifies its SigV4 signature. Returns whether the signature was well-formed.
///
/// # Panics
/// If an invariant of `sluice_sigv4` is violated, for example if a signature verifies with the wrong secret.
pub fn is_read(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let (line, fields) = text.split_once('\n').unwrap_or((&text, ""));
    let (verb, target) = line.split_once(' ').unwrap_or(("GET", line));
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let mut headers = HeaderMap::new();
    for (name, value) in fields.lines().filter_map(|field| field.split_once(':')) {
        if let (Ok(name), Ok(value)) =
            (HeaderName::from_bytes(name.as_bytes()), HeaderValue::from_bytes(value.trim().as_bytes()))
        {
            headers.append(name, value);
        }
    }
    let request = Request { verb, path, query, host: "example.amazonaws.com", headers: &headers };
    let signature = match Signature::read(&request, NOW) {
        Ok(signature) => signature,
        Err(why) => {
            assert!(!why.to_string().is_empty(), "a signature is refused for a reason");
            return false;
        }
    };
    assert!(signature.covers("host"), "who signs says for whom");
    let verified = SigningKeys::default().verify(&signature, "nobody knows it", &request, BodyHash::default());
    assert!(matches!(verified, Err(Unverified::Invalid(_))), "nobody signs without the secret");
    true
}
