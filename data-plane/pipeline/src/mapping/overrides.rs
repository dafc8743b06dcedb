//! Applies `$context.requestOverride` to the integration call.
//!
//! AWS, "Override your API's request and response parameters and status codes". An override replaces the mapping of the
//! same name. Its value is encoded like a mapped one, so it cannot escape its path segment or parameter.

use std::borrow::Cow;

use http::{HeaderName, HeaderValue};
use sluice_compile::{HeaderMapping, HttpProxy, Piece, QueryMapping, ValueSource};
use sluice_template::RequestOverride;

/// Returns the integration with the template's overrides applied.
pub(super) fn overridden<'v>(
    proxy: &'v HttpProxy,
    path_names: &[Box<str>],
    set: &RequestOverride,
) -> Cow<'v, HttpProxy> {
    if set.header.is_empty() && set.path.is_empty() && set.querystring.is_empty() {
        return Cow::Borrowed(proxy);
    }
    let mut own = proxy.clone();
    let fixed = |text: &str| ValueSource::Static(text.into());
    let headers = set.header.iter().filter_map(|(name, value)| {
        let name = HeaderName::from_bytes(name.as_bytes()).ok()?;
        // Ignore an override that is not a valid header value.
        HeaderValue::from_bytes(value.as_bytes()).ok().map(|_| HeaderMapping { name, value: fixed(value) })
    });
    let headers: Vec<_> = headers.collect();
    let unchanged = own.headers.iter().filter(|mapped| headers.iter().all(|new| new.name != mapped.name)).cloned();
    own.headers = unchanged.chain(headers.iter().cloned()).collect();

    let is_set = |name: &str| set.querystring.iter().any(|(new, _)| new == name);
    let unchanged = own.query.iter().filter(|mapped| !is_set(&mapped.name)).cloned();
    let new =
        set.querystring.iter().map(|(name, value)| QueryMapping { name: name.as_str().into(), value: fixed(value) });
    own.query = unchanged.chain(new).collect();

    let pieces = own.uri.path.iter_mut().chain(&mut own.uri.query);
    let variables = pieces.filter(|piece| matches!(piece, Piece::Value(_)));
    for (piece, name) in variables.zip(path_names) {
        if let Some((_, value)) = set.path.iter().find(|(new, _)| **new == **name) {
            *piece = Piece::Value(fixed(value));
        }
    }
    Cow::Owned(own)
}
