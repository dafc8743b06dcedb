//! Gives the backend the headers that a URL authorizer has set, and removes the client's copies.
//!
//! A backend usually trusts these headers on all of its paths, so they are also removed on the API's other routes.

use std::cell::OnceCell;

use http::{HeaderMap, HeaderName, HeaderValue, header, request};
use sluice_compile::{CompiledAuthorizer, ValueSource};

use crate::context::exchange::Exchange;
use crate::context::routed::Routed;
use crate::phases::route::loose::OtherRoute;
use crate::request::header_spelling::HeaderSpelling;
use crate::request::headers::is_credential;
use crate::request::lookalike::{hyphenated, is_lookalike};

const FORWARDED_HOST: &str = "x-forwarded-host";
/// The headers with which a client could make a backend serve another request than the authorized one.
const DESCRIPTIONS: [&str; 7] = [
    FORWARDED_HOST,
    "x-forwarded-method",
    "x-forwarded-uri",
    "x-original-method",
    "x-original-uri",
    "x-original-url",
    "x-rewrite-url",
];

/// Points `routed` at a copy of its head in `storage`, if any header must change.
#[inline]
pub(super) fn replace<'v>(
    routed: &mut Routed<'v>,
    others: &[OtherRoute<'_>],
    exchange: &Exchange,
    storage: &'v OnceCell<Box<request::Parts>>,
) {
    let granted = exchange.authorized().and_then(|result| result.decision.backend_headers());
    if granted.is_none() && others.is_empty() && !exchange.has_authorizer_headers {
        return;
    }
    let forged = forged_headers(routed, others, exchange);
    if forged.is_empty() && granted.is_none_or(HeaderMap::is_empty) {
        return;
    }
    let mut head = Box::new(routed.received.parts.clone());
    for name in forged {
        head.headers.remove(name);
    }
    if let Some((granted, authorizer)) = granted.zip(routed.authorizer()) {
        add(&mut head, granted, authorizer);
    }
    routed.received.parts = storage.get_or_init(|| head);
}

/// Returns the client's headers that the backend must not receive.
fn forged_headers<'v>(routed: &Routed<'v>, others: &[OtherRoute<'_>], exchange: &Exchange) -> Vec<&'v HeaderName> {
    let references = others.iter().filter_map(|other| other.route.method.judged.as_deref());
    let of_others = references.filter_map(|reference| routed.variant.authorizer(&reference.authorizer).ok());
    let passed = routed.authorizer().into_iter().chain(of_others);
    let passed: Vec<_> = passed.filter(|authorizer| authorizer.url_request().is_some()).collect();
    let is_replaced = |name: &HeaderName| {
        let mut names = passed.iter().flat_map(|authorizer| authorizer.response_headers());
        names.any(|set| set.eq_ignore_ascii_case(name.as_str()))
    };
    let is_verified = |name: &HeaderName| {
        let mut sources = routed.authorizer().into_iter().flat_map(|authorizer| &authorizer.sources);
        sources.any(|source| matches!(source, ValueSource::MultiHeader(source) if **source == *name))
    };
    // Where no authorizer replaces a credential, the backend still needs the client's.
    let is_retained = |name: &HeaderName| (is_credential(name) || is_verified(name)) && !is_replaced(name);
    let is_imitation = |name: &HeaderName| {
        routed.variant.api.authorizer_headers().any(|set| name == set || is_lookalike(name, set)) && !is_retained(name)
    };
    let is_from_proxy = exchange.core().settings.trusted_proxies.trusts(routed.received.connection.peer);
    let is_false_description = |name: &HeaderName| {
        let is_description = DESCRIPTIONS.contains(&hyphenated(name).as_deref().unwrap_or(name.as_str()));
        is_description && !passed.is_empty() && !(is_from_proxy && name == FORWARDED_HOST)
    };
    routed.received.parts.headers.keys().filter(|name| is_imitation(name) || is_false_description(name)).collect()
}

/// Adds the `granted` headers so that the client can neither suppress nor respell them.
fn add(head: &mut request::Parts, granted: &HeaderMap, authorizer: &CompiledAuthorizer) {
    for (name, value) in granted {
        head.headers.append(name, value.clone());
    }
    // A header that `Connection` lists is not forwarded.
    let is_granted = |option: &[u8]| granted.keys().any(|name| option.eq_ignore_ascii_case(name.as_ref()));
    let fields = head.headers.get_all(header::CONNECTION).into_iter();
    let options: Vec<&[u8]> =
        fields.flat_map(|value| value.as_bytes().split(|byte| *byte == b',')).map(<[u8]>::trim_ascii).collect();
    if options.iter().any(|option| is_granted(option)) {
        let retained: Vec<&[u8]> = options.into_iter().filter(|option| !is_granted(option)).collect();
        let retained =
            HeaderValue::from_bytes(&retained.join(&b", "[..])).expect("it consists of parts of valid values");
        head.headers.insert(header::CONNECTION, retained);
    }
    // Function events use the first spelling of a name.
    let configured = authorizer.response_headers().iter().map(|name| &**name);
    let sent = head.extensions.get::<HeaderSpelling>().into_iter().flat_map(HeaderSpelling::names);
    let spelling = HeaderSpelling::from_names(configured.chain(sent));
    head.extensions.insert(spelling);
}
