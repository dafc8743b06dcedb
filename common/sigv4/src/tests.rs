use std::collections::BTreeMap;

use http::{HeaderMap, HeaderName, HeaderValue};

use super::{
    read::{of_header, of_query},
    *,
};

const SUITE: &str = include_str!("../../../tests/data/signatures.json");
const SECRET: &str = "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY";
/// The signing time of AWS's test suite, 20150830T123600Z, in Unix seconds.
const THEN: i64 = 1_440_938_160;

/// A request parsed from AWS's SigV4 test suite.
struct SuiteRequest<'a> {
    verb: &'a str,
    target: &'a str,
    headers: HeaderMap,
    body: &'a str,
}

impl<'a> SuiteRequest<'a> {
    fn read(text: &'a str) -> Self {
        let (head, body) = text.split_once("\n\n").unwrap_or((text, ""));
        let (line, fields) = head.split_once('\n').unwrap();
        let (verb, target) = line.split_once(' ').unwrap();
        let mut headers = HeaderMap::new();
        let mut last = None;
        for field in fields.lines() {
            let (name, value) = match field.split_once(':') {
                Some((name, value)) => (HeaderName::from_bytes(name.as_bytes()).unwrap(), value.to_owned()),
                // A continuation line (obsolete HTTP line folding).
                None => {
                    let name: HeaderName = last.clone().unwrap();
                    let before = headers.remove(&name).unwrap();
                    (name, format!("{} {field}", before.to_str().unwrap()))
                }
            };
            headers.append(name.clone(), HeaderValue::from_bytes(value.trim().as_bytes()).unwrap());
            last = Some(name);
        }
        Self { verb, target: target.strip_suffix(" HTTP/1.1").unwrap(), headers, body }
    }

    fn request(&self) -> Request<'_> {
        let (path, query) = self.target.split_once('?').unwrap_or((self.target, ""));
        let host = self.headers["host"].to_str().unwrap();
        Request { verb: self.verb, path, query, host, headers: &self.headers }
    }
}

fn body(text: &str) -> BodyHash {
    let mut hash = BodyHash::default();
    let (first, second) = text.split_at(text.len() / 2);
    hash.update(first.as_bytes());
    hash.update(second.as_bytes());
    hash
}

/// Verifies a request with a well-formed but wrong signature, after `change` has modified its headers.
fn signed(change: impl FnOnce(&mut HeaderMap)) -> Result<(), Unverified> {
    let mut headers = HeaderMap::new();
    let text = "AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/20150830/us-east-1/execute-api/aws4_request, \
                SignedHeaders=host;x-amz-date, Signature=0000000000000000000000000000000000000000000000000000000000000000";
    headers.insert("authorization", text.parse().unwrap());
    headers.insert("x-amz-date", "20150830T123600Z".parse().unwrap());
    change(&mut headers);
    let request = Request { verb: "GET", path: "/", query: "", host: "example.amazonaws.com", headers: &headers };
    let signature = Signature::read(&request, THEN)?;
    SigningKeys::default().verify(&signature, SECRET, &request, BodyHash::default())
}

fn authorization(from: &str, to: &str) -> String {
    let from = from.to_owned();
    let to = to.to_owned();
    let changed = signed(|headers| {
        let text = headers["authorization"].to_str().unwrap().replace(&from, &to);
        headers.insert("authorization", text.parse().unwrap());
    });
    changed.unwrap_err().to_string()
}

#[test]
fn the_aws_test_suite_verifies_and_altered_requests_fail() {
    let suite: BTreeMap<String, Vec<String>> = serde_json::from_str(SUITE).unwrap();
    let keys = SigningKeys::default();
    let mut count = 0;
    for (name, text) in suite.iter().flat_map(|(name, texts)| texts.iter().map(move |text| (name, text))) {
        let written = SuiteRequest::read(text);
        let request = written.request();
        let signature = match written.headers.get("authorization") {
            Some(value) => of_header(value.as_bytes(), &written.headers).unwrap(),
            None => of_query(request.query).unwrap().0,
        };
        let verify =
            |secret: &str, request: &Request<'_>, sent: &str| keys.verify(&signature, secret, request, body(sent));
        assert_eq!(verify(SECRET, &request, written.body), Ok(()), "{name}: {text}");
        assert!(verify("another", &request, written.body).is_err(), "{name}");
        assert!(verify(SECRET, &request, "another body").is_err(), "{name}");
        assert!(verify(SECRET, &Request { verb: "DELETE", ..request }, written.body).is_err(), "{name}");
        assert!(verify(SECRET, &Request { path: "/others", ..request }, written.body).is_err(), "{name}");
        assert!(verify(SECRET, &Request { host: "example.com", ..request }, written.body).is_err(), "{name}");
        let query = format!("{}&more=1", request.query);
        assert!(verify(SECRET, &Request { query: &query, ..request }, written.body).is_err(), "{name}");
        count += 1;
    }
    assert!(count > 50, "{count}");
}

#[test]
fn a_path_that_was_encoded_is_encoded_once_more() {
    // `https://example.amazonaws.com/stage/a%20b/%C3%A4`, as botocore signs it.
    let signed = |path| {
        let headers = HeaderMap::new();
        let request = Request { verb: "GET", path, query: "", host: "a", headers: &headers };
        let signature = Signature {
            credential: "A/20150830/us-east-1/execute-api/aws4_request".into(),
            signed_headers: "host".into(),
            signature: "".into(),
            date: "20150830T123600Z".into(),
            token: None,
            location: SignatureLocation::Header,
        };
        canonical::hash(&request, &signature, BodyHash::default()).as_ref().to_vec()
    };
    assert_ne!(signed("/a%20b"), signed("/a b"));
    assert_eq!(signed("/a//b/./c/../"), signed("/a/b/"));
}

#[test]
fn error_messages_match_aws() {
    let mismatch = signed(|_| ()).unwrap_err();
    assert!(matches!(&mismatch, Unverified::Invalid(text) if text.starts_with("The request signature we calculated")));
    let unsigned = signed(|headers| drop(headers.remove("authorization")));
    assert_eq!(unsigned, Err(Unverified::Unsigned));
    let bearer = signed(|headers| drop(headers.insert("authorization", "Bearer abc".parse().unwrap())));
    let expect = "Invalid key=value pair (missing equal-sign) in Authorization header (hashed with SHA-256 and encoded with Base64): '";
    assert!(matches!(bearer, Err(Unverified::Incomplete(text)) if text.starts_with(expect) && !text.contains("abc")));
    for (from, to, expect) in [
        (", SignedHeaders=host;x-amz-date", "", "Authorization header requires 'SignedHeaders' parameter. (Hashed"),
        ("AWS4-HMAC-SHA256", "AWS4-ECDSA-P256-SHA256", "Unsupported AWS 'algorithm': 'AWS4-ECDSA-P256-SHA256'."),
        ("host;x-amz-date", "x-amz-date", "'Host' or ':authority' must be a 'SignedHeader' in the AWS Authorization."),
        ("host;x-amz-date", "host;x-more", "'x-more' is named as a SignedHeader, but it does not exist"),
        ("/us-east-1/", "/", "Credential must have exactly 5 slash-delimited elements, e.g. keyid/date/region/service"),
        ("us-east-1", "US-EAST-1", "Credential should be scoped to a valid region."),
        ("execute-api", "s3", "Credential should be scoped to correct service: 'execute-api'."),
        ("/20150830/", "/20150831/", "Date in Credential scope does not match YYYYMMDD from ISO-8601 version of date"),
    ] {
        let found = authorization(from, to);
        assert!(found.starts_with(expect), "{from} as {to}: {found}");
    }
}

#[test]
fn a_signature_is_valid_for_five_minutes_and_a_presigned_url_until_it_expires() {
    let dated = |date: &str| {
        let found = signed(|headers| drop(headers.insert("x-amz-date", date.parse().unwrap())));
        found.unwrap_err().to_string()
    };
    assert!(dated("20150830T123100Z").starts_with("The request signature"));
    assert_eq!(
        dated("20150830T123059Z"),
        "Signature expired: 20150830T123059Z is now earlier than 20150830T123100Z (20150830T123600Z - 5 min.)"
    );
    assert_eq!(
        dated("20150830T124101Z"),
        "Signature not yet current: 20150830T124101Z is still later than 20150830T124100Z (20150830T123600Z + 5 min.)"
    );
    assert!(dated("Sun, 30 Aug 2015 12:36:00 GMT").starts_with("Date must be in ISO-8601 'basic format'. Got 'Sun"));
    let url = |expires: &str, now| {
        let query = format!(
            "X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=A%2F20150830%2Fus-east-1%2Fexecute-api%2Faws4_request&\
             X-Amz-Date=20150830T123600Z&{expires}X-Amz-SignedHeaders=host&X-Amz-Signature=00"
        );
        let headers = HeaderMap::new();
        let request = Request { verb: "GET", path: "/", query: &query, host: "a", headers: &headers };
        Signature::read(&request, now).map(drop).map_err(|error| error.to_string())
    };
    assert_eq!(url("X-Amz-Expires=3600&", THEN + 3600), Ok(()));
    assert!(url("X-Amz-Expires=3600&", THEN + 3601).unwrap_err().starts_with("Signature expired"));
    assert!(url("X-Amz-Expires=604801&", THEN).is_err());
    assert!(url("", THEN).unwrap_err().starts_with("AWS query-string parameters must include 'X-Amz-Expires'."));
}

#[test]
fn the_signing_key_cache_distinguishes_secrets() {
    let suite: BTreeMap<String, Vec<String>> = serde_json::from_str(SUITE).unwrap();
    let written = SuiteRequest::read(&suite["get-vanilla"][0]);
    let signature = of_header(written.headers["authorization"].as_bytes(), &written.headers).unwrap();
    let keys = SigningKeys::default();
    for (secret, is_valid) in [("old", false), (SECRET, true), ("new", false), (SECRET, true)] {
        assert_eq!(keys.verify(&signature, secret, &written.request(), BodyHash::default()).is_ok(), is_valid);
    }
}

#[test]
fn a_signature_is_valid_only_for_the_service_in_its_scope() {
    let authorization = "AWS4-HMAC-SHA256 Credential=AKID/20150830/us-east-1/apigateway/aws4_request, \
                         SignedHeaders=host, Signature=00";
    let mut headers = HeaderMap::new();
    headers.insert("authorization", HeaderValue::from_static(authorization));
    headers.insert("x-amz-date", HeaderValue::from_static("20150830T123600Z"));
    let request = Request { verb: "GET", path: "/restapis", query: "", host: "example.com", headers: &headers };
    assert_eq!(Signature::read_for_service(&request, "apigateway", THEN).unwrap().access_key_id(), "AKID");
    let error = Signature::read(&request, THEN).unwrap_err();
    assert_eq!(error.to_string(), "Credential should be scoped to correct service: 'execute-api'.");
}
