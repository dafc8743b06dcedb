//! The checks of requests in which Sluice is stricter than AWS. An API turns single ones off with `relaxedChecks`.

use sluice_proto::model::RestApi;

/// A check that AWS does not make.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Check {
    /// A request must also pass the routes and `Deny` statements that other readings of its path select.
    PathSpelling,
    /// A `HEAD` request must also pass the route and the `Deny` statements for `GET`.
    HeadAsGet,
    /// A `.` or `..` segment is rejected under a policy, and in a backend's path.
    DotSegments,
    /// A mapped value cannot leave a segment of a backend's path empty.
    EmptySegments,
    /// A client's header is dropped if it differs only in punctuation from one that the gateway controls.
    HeaderSpelling,
    /// `X-HTTP-Method-Override` must have a single method.
    MethodOverride,
    /// A query parameter in an integration's URI replaces the client's.
    UriQuery,
    /// A validator applies the model of every `Content-Type`, and rejects ambiguous charsets.
    ContentTypes,
    /// A REST API does not cache a `private` or `no-store` response to a request with credentials that its cache key omits.
    PrivateResponses,
}

/// The checks with their names in `relaxedChecks`.
const NAMES: [(Check, &str); 9] = [
    (Check::PathSpelling, "path-spelling"),
    (Check::HeadAsGet, "head-as-get"),
    (Check::DotSegments, "dot-segments"),
    (Check::EmptySegments, "empty-segments"),
    (Check::HeaderSpelling, "header-spelling"),
    (Check::MethodOverride, "method-override"),
    (Check::UriQuery, "uri-query"),
    (Check::ContentTypes, "content-types"),
    (Check::PrivateResponses, "private-responses"),
];

/// Returns the valid entries of `relaxedChecks`.
pub fn check_names() -> Vec<&'static str> {
    NAMES.iter().map(|(_, name)| *name).collect()
}

/// The checks that an API makes. The default has all of them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Strictness {
    /// One bit for each [`Check`] that is off.
    relaxed: u16,
}

impl Strictness {
    /// Reads an API's `relaxedChecks`.
    pub fn from_api(api: &RestApi) -> Self {
        let relaxed = NAMES.iter().filter(|(_, name)| api.relaxed_checks.iter().any(|listed| listed == name));
        relaxed.fold(Self::default(), |strictness, (check, _)| strictness.without(*check))
    }

    /// Turns `check` off.
    #[must_use]
    pub fn without(self, check: Check) -> Self {
        Self { relaxed: self.relaxed | 1 << check as u16 }
    }

    /// Returns whether `check` is on.
    pub fn has(self, check: Check) -> bool {
        self.relaxed & 1 << check as u16 == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_turns_off_only_its_check() {
        for (relaxed, name) in NAMES {
            let strictness = Strictness::from_api(&RestApi { relaxed_checks: vec![name.into()], ..RestApi::default() });
            for (check, _) in NAMES {
                assert_eq!(strictness.has(check), check != relaxed, "{name}");
            }
        }
    }
}
