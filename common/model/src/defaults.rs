//! The rules of an API's defaults: which routes they cover, and when a write replaces them.
//!
//! The compiler and the review of guards both decide with these functions, so they agree on every route.

use sluice_proto::model::{ApiDefaults, Authorizer, DefaultExceptions, RestApi};

use crate::{
    check::{authorizer::JWT, expression::Source},
    level::leveled,
    protocol::Protocol,
};

/// The ID of the default authorizer in a compiled deployment. No stored authorizer can have it.
pub const AUTHORIZER_ID: &str = "sluice-default";

/// The algorithms of a JWT authorizer that lists none: those of AWS's HTTP APIs.
const JWT_ALGORITHMS: [&str; 3] = ["RS256", "RS384", "RS512"];

/// Returns the defaults to store when a write specifies `given`. Omitted defaults remain, and empty ones are removed.
pub fn after_write(stored: Option<&ApiDefaults>, given: Option<ApiDefaults>) -> Option<ApiDefaults> {
    let defaults = given.or_else(|| stored.cloned());
    defaults.filter(|defaults| *defaults != ApiDefaults::default())
}

/// Returns an API's default authorizer as a complete document.
pub fn authorizer(api: &RestApi) -> Option<Authorizer> {
    let mut authorizer = api.defaults.as_ref()?.authorizer.clone()?;
    AUTHORIZER_ID.clone_into(&mut authorizer.id);
    authorizer.api_id.clone_from(&api.id);
    if authorizer.name.is_empty() {
        AUTHORIZER_ID.clone_into(&mut authorizer.name);
    }
    let reads_token = matches!(authorizer.r#type.as_str(), JWT | "TOKEN" | "COGNITO_USER_POOLS");
    if reads_token && authorizer.identity_source.is_none() {
        let request = if Protocol::from_api(api) == Protocol::Rest { "method.request" } else { "$request" };
        authorizer.identity_source = Some(format!("{request}.header.Authorization"));
    }
    if let Some(jwt) = &mut authorizer.jwt_configuration
        && jwt.default_algorithms.is_empty()
    {
        jwt.default_algorithms = JWT_ALGORITHMS.map(str::to_owned).into();
    }
    Some(leveled(authorizer))
}

/// Returns whether any of the defaults becomes a setting of single routes.
pub fn changes_routes(defaults: &ApiDefaults) -> bool {
    let has_guard = defaults.authorizer.is_some() || defaults.api_key_required();
    has_guard || defaults.backend.is_some() || !defaults.request_headers.is_empty()
}

/// Returns whether the default authorizer covers `route`, such as `GET /pets`, if that has no authorization of its own.
pub fn authorizes(defaults: &ApiDefaults, route: &str) -> bool {
    defaults.authorizer.is_some() && !is_excepted(defaults, |exceptions| &exceptions.authorizer, route)
}

/// Returns whether the defaults require an API key for `route`.
pub fn requires_key(defaults: &ApiDefaults, route: &str) -> bool {
    defaults.api_key_required() && !is_excepted(defaults, |exceptions| &exceptions.api_key_required, route)
}

fn is_excepted(defaults: &ApiDefaults, list: fn(&DefaultExceptions) -> &Vec<String>, route: &str) -> bool {
    defaults.exceptions.iter().flat_map(list).any(|exception| names_route(exception, route))
}

/// Returns whether an exception names `route`, either by its method and path or by its path alone.
pub fn names_route(exception: &str, route: &str) -> bool {
    let exception = without_trailing_slash(exception);
    exception == route || route.split_once(' ').is_some_and(|(_, path)| path == exception)
}

/// A route's path has no trailing slash, although the file that defines the route can have one.
pub(crate) fn without_trailing_slash(exception: &str) -> &str {
    match exception.strip_suffix('/') {
        Some(rest) if rest.contains('/') => rest,
        _ => exception,
    }
}

/// Returns the variable that is the whole value of a default request header, without its `$`.
pub fn header_variable(value: &str) -> Option<&str> {
    let name = value.strip_prefix('$')?;
    matches!(Source::parse(name), Some(Source::Context(_) | Source::StageVariable(_))).then_some(name)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn an_exception_names_whole_routes() {
        for (exception, route, expected) in [
            ("GET /health", "GET /health", true),
            ("GET /health", "POST /health", false),
            ("GET /health", "ANY /health", false),
            ("/health", "POST /health", true),
            ("/health", "GET /health/details", false),
            ("/health", "GET /Health", false),
            ("/items/", "GET /items", true),
            ("GET /items/", "GET /items", true),
            ("/", "GET /", true),
            ("GET /", "GET /", true),
            ("/", "GET /items", false),
            ("/", "$default", false),
            ("$default", "$default", true),
        ] {
            assert_eq!(names_route(exception, route), expected, "{exception} and {route}");
        }
    }

    #[test]
    fn a_write_retains_omitted_defaults_and_removes_empty_ones() {
        let stored: ApiDefaults = from_value(json!({"apiKeyRequired": true})).unwrap();
        let other: ApiDefaults = from_value(json!({"backend": {"url": "http://a"}})).unwrap();
        assert_eq!(after_write(Some(&stored), None), Some(stored.clone()));
        assert_eq!(after_write(Some(&stored), Some(other.clone())), Some(other));
        assert_eq!(after_write(Some(&stored), Some(ApiDefaults::default())), None);
    }
}
