//! What templates set in `$context.requestOverride` and `$context.responseOverride`.

use crate::Value;

/// Changes to the request that goes to the backend and to the answer that goes to the client. Plain data: it outlives the
/// template that set it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Overrides {
    /// `$context.requestOverride`.
    pub request: RequestOverride,
    /// `$context.responseOverride`.
    pub response: ResponseOverride,
}

/// Of the request to the backend; each name once, the last value that was set.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RequestOverride {
    /// Headers.
    pub header: Vec<(String, String)>,
    /// Parameters of the path.
    pub path: Vec<(String, String)>,
    /// Parameters of the query string.
    pub querystring: Vec<(String, String)>,
}

/// Of the answer to the client.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ResponseOverride {
    /// Headers.
    pub header: Vec<(String, String)>,
    /// The status, where a template set a number.
    pub status: Option<u16>,
}

/// Members that a template adds to the two override maps, such as `$context.responseOverride.note`.
///
/// They change neither the request nor the response, and only carry values from the request template to the response template.
#[derive(Debug, Clone, Default)]
pub struct CustomOverrides {
    pub(crate) request: Vec<(Value, Value)>,
    pub(crate) response: Vec<(Value, Value)>,
}
