//! A request with its credentials, and the variants of it that lack them.

use http::{HeaderMap, HeaderName, HeaderValue, header};

use super::pool::Sample;

/// The headers that select an API or a representation. Any other header of the user may be a credential.
const NEUTRAL_HEADERS: [&str; 7] =
    ["accept", "accept-encoding", "accept-language", "content-type", "origin", "user-agent", "x-apigw-api-id"];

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
    /// The name of the credentials that were removed.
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
