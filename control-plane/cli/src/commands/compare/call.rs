//! A request with its credentials, and the variants of it that lack them or have wrong ones.

use http::{HeaderMap, HeaderName, HeaderValue, header};

use super::pool::Sample;

/// The headers that select an API or a representation. Any other header of the user may be a credential.
const NEUTRAL_HEADERS: [&str; 7] =
    ["accept", "accept-encoding", "accept-language", "content-type", "origin", "user-agent", "x-apigw-api-id"];

/// A shorter value in a query is taken for an ordinary parameter.
const TOKEN_CHARS_MIN: usize = 16;

enum Credential {
    Header(HeaderName),
    Signature,
    /// The whole query, because a lost authorizer no longer names its parameter.
    Query,
}

#[derive(Clone)]
pub(super) struct Call {
    pub(super) sample: Sample,
    /// The headers that the user adds.
    pub(super) headers: HeaderMap,
    pub(super) is_signed: bool,
    /// Whether one credential is wrong.
    pub(super) is_forged: bool,
    /// Whether the signature is altered after signing.
    pub(super) has_wrong_signature: bool,
    /// The name of the credentials that were removed or altered.
    pub(super) without: Option<String>,
}

impl Call {
    fn credentials(&self) -> Vec<Credential> {
        let headers = self.headers.keys().filter(|name| !NEUTRAL_HEADERS.contains(&name.as_str()));
        let signature = self.is_signed.then_some(Credential::Signature);
        let query = self.sample.target.contains('?').then_some(Credential::Query);
        headers.cloned().map(Credential::Header).chain(signature).chain(query).collect()
    }

    pub(super) fn has_credentials(&self) -> bool {
        !self.credentials().is_empty()
    }

    /// Returns whether this variant of `original` has all its credentials except the header `name`.
    pub(super) fn lacks_only(&self, original: &Self, name: &HeaderName) -> bool {
        let is_removed = original.headers.contains_key(name) && !self.headers.contains_key(name);
        is_removed && self.credentials().len() + 1 == original.credentials().len()
    }

    /// Returns the request without any credentials.
    pub(super) fn anonymous(&self, origin: &HeaderValue) -> Self {
        self.remove(&self.credentials(), "credentials".to_owned(), origin)
    }

    /// Returns the request without each one of several credentials. A key requirement would otherwise hide a lost authorizer.
    pub(super) fn partial(&self, origin: &HeaderValue) -> Vec<Self> {
        let credentials = self.credentials();
        if credentials.len() < 2 {
            return Vec::new();
        }
        let remove = |credential| {
            let name = match &credential {
                Credential::Header(name) => format!("header {name}"),
                Credential::Signature => "the signature".to_owned(),
                Credential::Query => "the query".to_owned(),
            };
            self.remove(&[credential], name, origin)
        };
        credentials.into_iter().map(remove).collect()
    }

    /// Returns the request with a wrong value of each credential in turn. A gateway may only check that one is present.
    pub(super) fn forged(&self, origin: &HeaderValue) -> Vec<Self> {
        let forge = |credential| {
            let mut call = self.remove(&[], String::new(), origin);
            let name = match credential {
                Credential::Header(name) => {
                    let wrong = wrong_value(&String::from_utf8_lossy(self.headers.get(&name)?.as_bytes()));
                    call.headers.insert(&name, wrong.parse().ok()?);
                    format!("a valid header {name}")
                }
                Credential::Signature => {
                    call.has_wrong_signature = true;
                    "a valid signature".to_owned()
                }
                Credential::Query => {
                    call.sample.target = with_wrong_tokens(&self.sample.target)?;
                    "a valid token in the query".to_owned()
                }
            };
            Some(Self { is_forged: true, without: Some(name), ..call })
        };
        self.credentials().into_iter().filter_map(forge).collect()
    }

    fn remove(&self, credentials: &[Credential], name: String, origin: &HeaderValue) -> Self {
        let mut call = Self { without: Some(name), ..self.clone() };
        for credential in credentials {
            let target = &mut call.sample.target;
            match credential {
                Credential::Header(name) => drop(call.headers.remove(name)),
                Credential::Query => target.truncate(target.find('?').unwrap_or(target.len())),
                Credential::Signature => {
                    call.is_signed = false;
                    *target = without_presigning(target);
                }
            }
        }
        // A gateway may add CORS headers only if the request has an origin.
        if call.sample.headers.iter().all(|(name, _)| name != "origin") {
            call.headers.entry(header::ORIGIN).or_insert_with(|| origin.clone());
        }
        call
    }
}

/// Removes the parameters of a presigned URL, which are valid for one host only.
pub(super) fn without_presigning(target: &str) -> String {
    let Some((path, query)) = target.split_once('?') else { return target.to_owned() };
    let pairs: Vec<_> = query.split('&').filter(|pair| !pair.starts_with("X-Amz-")).collect();
    if pairs.is_empty() { path.to_owned() } else { format!("{path}?{}", pairs.join("&")) }
}

/// Replaces the secret part of a credential: what follows its scheme, or the signature of a JWT or of SigV4.
pub(super) fn wrong_value(value: &str) -> String {
    let start = value.trim_end_matches('=').rfind([' ', '.', '=']).map_or(0, |separator| separator + 1);
    let (public, secret) = value.split_at(start);
    // This digit is valid in hexadecimal and at the end of Base64.
    let filler = if secret.starts_with('0') && secret.ends_with('0') { "4" } else { "0" };
    format!("{public}{}", secret.replace(|character: char| character != '=', filler))
}

/// Alters the values in a query that may be tokens. Returns `None` if it has none.
fn with_wrong_tokens(target: &str) -> Option<String> {
    let (path, query) = target.split_once('?')?;
    let alter = |pair: &str| match pair.split_once('=') {
        Some((name, value)) if value.len() >= TOKEN_CHARS_MIN => format!("{name}={}", wrong_value(value)),
        _ => pair.to_owned(),
    };
    let altered = query.split('&').map(alter).collect::<Vec<_>>().join("&");
    (altered != query).then(|| format!("{path}?{altered}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_credential_has_the_form_of_the_right_one_but_not_its_secret() {
        for (value, expected) in [
            ("key-12", "000000"),
            ("000", "444"),
            ("Bearer head.claims.sig", "Bearer head.claims.000"),
            ("Basic YQ==", "Basic 00=="),
            ("AWS4-HMAC-SHA256 Credential=a, Signature=1f", "AWS4-HMAC-SHA256 Credential=a, Signature=00"),
        ] {
            assert_eq!(wrong_value(value), expected);
        }
        assert_eq!(with_wrong_tokens("/a?page=2"), None);
        assert_eq!(with_wrong_tokens("/a?page=2&t=abcdefghijklmnop").unwrap(), "/a?page=2&t=0000000000000000");
    }
}
