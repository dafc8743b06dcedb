//! What tells the answers of a cache apart: of a request, and of what its backend says it has looked at.

use http::{HeaderMap, HeaderValue, Method, header};
use sluice_cache::{Key, KeyParts};
use sluice_compile::{CacheKeyParameter, ValueSource};
use sluice_integrate::Values as _;

use crate::context::exchange::Exchange;
use crate::phases::integrate::ReverseProxy;
use crate::phases::map_request::{Mapped, Target};
use crate::phases::shared::content_coding;

/// What backends compress their answers with: who does not take one of them must not be sent such an answer.
const CODINGS: [&str; 4] = ["br", "deflate", "gzip", "zstd"];

/// The key of a request's answer; `None` where its backend may read another one from the same values than is read here.
pub(super) fn key(mapped: &Mapped<'_>, reverse_proxy: Option<&ReverseProxy>, exchange: &Exchange) -> Option<Key> {
    let routed = &mapped.routed;
    let method = routed.route.method;
    let mut parts = KeyParts::default();
    // After a restore the epoch of a cache may be one that it had before.
    parts.add(routed.view.snapshot.revision.generation.as_bytes());
    parts.add(&routed.variant.cache_id.to_be_bytes());
    let key = method.cache_key();
    let namespace = key.and_then(|key| key.namespace.as_deref());
    parts.add(namespace.unwrap_or(&method.resource.id).as_bytes());
    parts.add(routed.received.parts.method.as_str().as_bytes());
    if let Target::HttpProxy { .. } = mapped.target {
        // The backend is sent what the client takes, and chooses from that.
        let asked = &routed.received.parts.headers;
        parts.add(&CODINGS.map(|coding| u8::from(content_coding::accepts(asked, coding))));
    }
    if let Some(reverse_proxy) = reverse_proxy {
        reverse_proxy.add_to_cache_key(&mut parts);
    }
    let values = mapped.values(exchange);
    let parameters = key.map(|key| &*key.parameters).unwrap_or_default();
    // Some divide a query at semicolons, and most do not.
    let mut is_plain =
        parameters.is_empty() || !routed.received.parts.uri.query().is_some_and(|query| query.contains(';'));
    let reads_body =
        |parameter: &CacheKeyParameter| matches!(parameter.source, ValueSource::Body | ValueSource::BodyPath(_));
    // The body of such a request means nothing (RFC 9110, section 9.3.1), but to some backends.
    is_plain &= !(routed.received.has_body && matches!(routed.received.parts.method, Method::GET | Method::HEAD))
        || parameters.iter().any(reads_body);
    for parameter in parameters {
        // A deployment may count others than the one before.
        parts.add(parameter.name.as_bytes());
        values.each(&parameter.source, &mut |value| {
            // What stands for bytes that are no text stands for any of them.
            is_plain &= !value.contains(char::REPLACEMENT_CHARACTER);
            parts.add(value.as_bytes());
        });
        parts.add_absent();
    }
    is_plain.then(|| parts.key())
}

/// What a request has of the headers by which its backend chose the answer (RFC 9110, section 12.5.5); `None` where it chose by none.
/// Of the codings that a client takes, that of the answer counts: one without a coding is for all.
pub(super) fn variant(answered: &HeaderMap, asked: &HeaderMap) -> Option<HeaderValue> {
    let mut parts = KeyParts::default();
    let coding = answered.get(header::CONTENT_ENCODING).and_then(|coding| coding.to_str().ok());
    let mut is_chosen = coding.is_some();
    if let Some(coding) = coding {
        parts.add(&[content_coding::accepts(asked, coding).into()]);
    }
    for name in varied(answered).filter(|name| !name.eq_ignore_ascii_case(header::ACCEPT_ENCODING.as_str())) {
        is_chosen = true;
        asked.get_all(name).iter().for_each(|value| parts.add(value.as_bytes()));
        parts.add_absent();
    }
    let Key(hash) = is_chosen.then(|| parts.key())?;
    let text = hash.iter().take(16).map(|byte| format!("{byte:02x}")).collect::<String>();
    Some(HeaderValue::try_from(text).expect("digits are a value"))
}

/// The headers by which a backend says that it chooses.
pub(super) fn varied(answered: &HeaderMap) -> impl Iterator<Item = &str> {
    let fields = answered.get_all(header::VARY).iter().filter_map(|value| value.to_str().ok());
    fields.flat_map(|value| value.split(',')).map(str::trim)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_for_those_who_are_alike_in_what_its_backend_has_looked_at() {
        let headers =
            |name: &'static str, value: &str| HeaderMap::from_iter([(name.parse().unwrap(), value.parse().unwrap())]);
        let answered = headers("vary", "accept-encoding, Origin");
        let of = |origin: &str| variant(&answered, &headers("origin", origin));
        assert_eq!(of("https://a.example"), of("https://a.example"));
        assert_ne!(of("https://a.example"), of("https://b.example"));
        assert_ne!(of(""), variant(&answered, &HeaderMap::new()));
        assert_eq!(variant(&headers("vary", "Accept-Encoding"), &headers("accept-encoding", "gzip")), None);
        let coded =
            |accepted: &str| variant(&headers("content-encoding", "gzip"), &headers("accept-encoding", accepted));
        assert_eq!(coded("gzip"), coded("br, gzip;q=0.5"));
        assert_ne!(coded("gzip"), coded("br"));
        assert_eq!(variant(&HeaderMap::new(), &HeaderMap::new()), None);
    }
}
