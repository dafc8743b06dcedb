//! Removes the client's headers and query parameters that a backend could take for the gateway's.
//!
//! This follows authorization, because a signature covers the request as it was sent.

use std::cell::OnceCell;

use http::{HeaderName, Uri, header, request};
use sluice_compile::{
    CompiledIntegration, ContextVariable, HeaderMapping, HttpProxy, KeyNeed, Piece, Profile, QueryMapping, Route,
    ValueSource,
};
use sluice_integrate::{is_gateway_header, query};
use sluice_model::strictness::Check;

use crate::context::routed::Routed;
use crate::phases::route::loose::OtherRoute;
use crate::request::headers::API_KEY;
use crate::request::lookalike::{hyphenated, is_lookalike};
use crate::request::received::METHOD_OVERRIDE;

/// Points `routed` at a copy of its head in `storage`, if anything must be removed.
pub(super) fn remove<'v>(
    routed: &mut Routed<'v>,
    others: &[OtherRoute<'_>],
    profile: Profile,
    storage: &'v OnceCell<Box<request::Parts>>,
) {
    let sent = routed.received.parts;
    let checks_spelling = routed.variant.api.strictness.has(Check::HeaderSpelling);
    let is_forged = |name: &&HeaderName| {
        let is_set_by_other = others.iter().any(|other| is_set_by(&other.route, name, checks_spelling));
        (is_set_by_other || (checks_spelling && is_imitation(routed, name))) && !is_read_by(&routed.route, name)
    };
    let forged: Vec<&HeaderName> = sent.headers.keys().filter(is_forged).collect();
    let uri = without_mapped_parameters(&sent.uri, others, profile);
    if forged.is_empty() && uri.is_none() {
        return;
    }
    let mut head = Box::new(sent.clone());
    for name in forged {
        head.headers.remove(name);
    }
    if let Some(uri) = uri {
        head.uri = uri;
    }
    routed.received.parts = storage.get_or_init(|| head);
}

/// Returns whether `name` differs only in punctuation from a header that the gateway sets, maps, removes or verifies.
fn is_imitation(routed: &Routed<'_>, name: &HeaderName) -> bool {
    let is_of_gateway = |plain: String| {
        let is_forwarding = routed.stage.reverse_proxy && plain.starts_with("x-forwarded-");
        is_gateway_header(&plain) || is_forwarding || plain == METHOD_OVERRIDE.as_str()
    };
    // Any other integration receives only mapped headers, and its templates may read any.
    let is_proxy =
        matches!(routed.route.integration, CompiledIntegration::HttpProxy(_) | CompiledIntegration::Function(_));
    let defaults = routed.variant.api.default_headers.iter().flat_map(|defaults| &defaults.event.headers);
    let mut mapped = mappings(&routed.route).0.iter().chain(defaults);
    hyphenated(name).is_some_and(is_of_gateway)
        || (is_proxy && mapped.any(|mapping| is_lookalike(name, &mapping.name)))
        || imitates_credential(routed, name)
}

fn imitates_credential(routed: &Routed<'_>, name: &HeaderName) -> bool {
    if routed.route.method.api_key == KeyNeed::Required && is_lookalike(name, &API_KEY) {
        return true;
    }
    let Some(authorizer) = routed.authorizer() else { return false };
    let sources = || authorizer.sources.iter().filter_map(source_header);
    sources().any(|source| is_lookalike(name, source)) && sources().all(|source| source != name)
}

/// Returns whether another route would have replaced the header with a value that the client cannot choose.
fn is_set_by(route: &Route<'_>, name: &HeaderName, checks_spelling: bool) -> bool {
    // These describe the message, and the request's own route needs them.
    let is_descriptive = name == header::HOST || name == header::ACCEPT || name.as_str().starts_with("content-");
    let is_named =
        |mapping: &HeaderMapping| mapping.name == name || (checks_spelling && is_lookalike(name, &mapping.name));
    !is_descriptive && mappings(route).0.iter().any(|mapping| is_named(mapping) && !is_from_client(&mapping.value))
}

/// Returns whether the route maps the header's value, as it may from `X_Role` to `X-Role`.
fn is_read_by(route: &Route<'_>, name: &HeaderName) -> bool {
    mappings(route).0.iter().any(|mapping| source_header(&mapping.value) == Some(name))
}

/// Returns `uri` without the query parameters that one of `others` would have replaced, or `None` if it has none.
fn without_mapped_parameters(uri: &Uri, others: &[OtherRoute<'_>], profile: Profile) -> Option<Uri> {
    let mapped = others.iter().flat_map(|other| mappings(&other.route).1);
    let names: Vec<&str> =
        mapped.filter(|mapping| !is_from_client(&mapping.value)).map(|mapping| &*mapping.name).collect();
    if names.is_empty() {
        return None;
    }
    let sent = uri.query()?;
    if !query::parameters(sent).any(|parameter| names.contains(&&*query::decoded(parameter.name))) {
        return None;
    }
    let retained = query::without(sent, profile, |name| names.contains(&name));
    let separator = if retained.is_empty() { "" } else { "?" };
    let target = [uri.path(), separator, &retained].concat();
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(target.parse().expect("it has only the characters of a valid target"));
    Some(Uri::from_parts(parts).expect("only the query differs"))
}

/// Returns a query parameter that `other` fixes for the same backend, and `own` does not. It may be a filter, such as a tenant, so neither the
/// client's value nor none is safe.
pub(super) fn missing_parameter(own: &Route<'_>, other: &Route<'_>) -> Option<String> {
    if proxy(own).zip(proxy(other)).is_some_and(|(own, other)| own.uri.origin != other.uri.origin) {
        return None;
    }
    let present = fixed_parameters(own);
    fixed_parameters(other).into_iter().find(|name| !present.contains(name))
}

/// Returns the names of the query parameters to which a route gives a value that the client cannot choose.
fn fixed_parameters(route: &Route<'_>) -> Vec<String> {
    /// Stands for a value from the client. A URI cannot contain it.
    const CHOSEN: &str = "\0";
    let is_fixed = |source: &ValueSource| {
        !is_from_client(source) && !matches!(source, ValueSource::Context(ContextVariable::Absent))
    };
    let mapped = mappings(route).1.iter().filter(|mapping| is_fixed(&mapping.value));
    let mut names: Vec<String> = mapped.map(|mapping| mapping.name.to_string()).collect();
    let mut in_uri = String::new();
    for piece in proxy(route).iter().flat_map(|proxy| &proxy.uri.query) {
        match piece {
            Piece::Literal(text) => in_uri.push_str(text),
            Piece::Value(source) if !is_fixed(source) => in_uri.push_str(CHOSEN),
            Piece::Value(_) => {}
        }
    }
    let fixed = query::parameters(&in_uri).filter(|parameter| !parameter.sent.contains(CHOSEN));
    names.extend(fixed.map(|parameter| query::decoded(parameter.name).into_owned()));
    names
}

fn proxy<'a>(route: &Route<'a>) -> Option<&'a HttpProxy> {
    match route.integration {
        CompiledIntegration::HttpProxy(proxy) | CompiledIntegration::Http(_, proxy) => Some(proxy),
        _ => None,
    }
}

fn is_from_client(source: &ValueSource) -> bool {
    use ValueSource::{Body, BodyPath, Header, MultiHeader, MultiQuery, Query};
    matches!(source, Header(_) | MultiHeader(_) | Query(_) | MultiQuery(_) | Body | BodyPath(_))
}

fn source_header(source: &ValueSource) -> Option<&HeaderName> {
    if let ValueSource::Header(name) | ValueSource::MultiHeader(name) = source { Some(name) } else { None }
}

/// Returns the headers and query parameters that a route sets for its backend.
fn mappings<'a>(route: &Route<'a>) -> (&'a [HeaderMapping], &'a [QueryMapping]) {
    match (proxy(route), route.method.http_route()) {
        (Some(proxy), _) => (&proxy.headers, &proxy.query),
        (_, Some(http_route)) => (&http_route.request.headers, &http_route.request.query),
        (_, None) => (&[], &[]),
    }
}
