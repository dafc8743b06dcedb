//! Marks the parts of an evaluated resource or output that depend on a secret.
//!
//! The result of a function has the highest sensitivity of the values that it reads, so no function can remove a mark. `Fn::If`
//! returns one of its branches with that branch's marks; its condition adds none.

use std::fmt;

use serde_json::Value;
use sluice_model::dynamic_reference::START;

use crate::document::children;

/// How a value must be protected.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Sensitivity {
    /// Anyone may read the value.
    #[default]
    Public,
    /// The value is masked, but nobody has declared it secret, so it can be a name.
    Masked,
    /// The value depends on a `NoEcho` parameter, a secret attribute or a dynamic reference to a secret.
    Secret,
}

/// A value that a function has read or returned at a path of the template.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Mark {
    pub(crate) path: String,
    pub(crate) sensitivity: Sensitivity,
    pub(crate) value: Value,
}

/// The sensitive parts of a resource or an output.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Marks(Vec<Mark>);

impl fmt::Debug for Marks {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_map().entries(self.0.iter().map(|mark| (&mark.path, mark.sensitivity))).finish()
    }
}

impl Marks {
    /// Retains the marks below the path `root`, with paths relative to it.
    pub(crate) fn new(marks: Vec<Mark>, root: &str) -> Self {
        let relative =
            |mark: Mark| Some(Mark { path: mark.path.strip_prefix(root)?.strip_prefix('.')?.to_owned(), ..mark });
        Self(marks.into_iter().filter_map(relative).collect())
    }

    /// Returns the highest sensitivity of any part of the value at `path`, such as `Properties.Body.info`.
    pub fn at(&self, path: &str) -> Sensitivity {
        let overlapping = self.0.iter().filter(|mark| contains(&mark.path, path) || contains(path, &mark.path));
        overlapping.map(|mark| mark.sensitivity).max().unwrap_or_default()
    }

    /// Returns the sensitive values, including the intermediate results of functions.
    pub fn values(&self) -> impl Iterator<Item = &Value> {
        self.0.iter().map(|mark| &mark.value)
    }
}

/// Returns whether the path `inner` is `outer` or lies below it.
fn contains(outer: &str, inner: &str) -> bool {
    inner.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
}

/// Returns whether a dynamic reference to a secret starts in `value`. The rest of the reference may not be known yet.
pub(crate) fn has_secret_reference(value: &Value) -> bool {
    let mut references = value.as_str().unwrap_or_default().split(START).skip(1);
    references.any(|rest| rest.starts_with("secretsmanager:") || rest.starts_with("ssm-secure:"))
        || children(value).any(has_secret_reference)
}
