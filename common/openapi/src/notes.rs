//! The facts about an imported file that matter only beside an API's defaults, which the importer does not know.

use crate::node::Document;

/// Marks an export in which the API's defaults have become settings of each route.
pub const APPLIED_DEFAULTS: &str = "x-sluice-applied-defaults";

/// The facts about a file that its API's documents do not retain.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct FileNotes {
    /// Whether the file has the mark [`APPLIED_DEFAULTS`].
    pub has_applied_defaults: bool,
    /// Each use of a security scheme that the gateway cannot enforce.
    pub unenforced_schemes: Vec<UnenforcedScheme>,
}

/// A route that requires a security scheme which the gateway cannot enforce.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct UnenforcedScheme {
    /// Such as `GET /pets`.
    pub route: String,
    /// The scheme's field path, which is also that of its warning.
    pub at: String,
}

impl FileNotes {
    /// Returns the notes of a file that has been converted.
    pub(crate) fn take(document: &Document<'_>) -> Self {
        Self {
            has_applied_defaults: document.root().value[APPLIED_DEFAULTS] == true,
            unenforced_schemes: document.problems.unenforced_schemes.take(),
        }
    }
}
