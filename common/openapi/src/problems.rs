//! Collects diagnostics while a file is imported.
//!
//! A problem is reported once per field, however many references lead there. A frequently repeated warning is listed a few times and then
//! only counted.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, HashSet},
};

use serde_json::Value;
use sluice_model::{
    codes,
    diagnostic::{Code, Diagnostic, Diagnostics, Severity},
    limits::DIAGNOSTICS_MAX,
};

use crate::{expansion::Expansion, notes::UnenforcedScheme};

/// How many instances of a repeated warning are listed before the rest are only counted.
const LISTED_ONE_BY_ONE: usize = 10;

/// Collects an import's diagnostics. It uses interior mutability, so that every node can report through a shared reference.
#[derive(Debug, Default)]
pub(crate) struct Problems {
    found: RefCell<Diagnostics>,
    seen: RefCell<HashSet<(&'static str, String, String)>>,
    /// The count and latest instance of each warning message.
    similar: RefCell<BTreeMap<String, (usize, Diagnostic)>>,
    /// The memory addresses of objects whose unknown fields were already reported.
    reported: RefCell<HashSet<usize>>,
    /// Whether a reference to an undefined model is currently a warning instead of an error.
    tolerates_missing_models: Cell<bool>,
    /// Tracks the size of the imported configuration. The import stops with an error if it exceeds the limit.
    pub(crate) expansion: Expansion,
    /// The routes behind each `security-not-enforced` warning.
    pub(crate) unenforced_schemes: RefCell<Vec<UnenforcedScheme>>,
}

impl Problems {
    pub(crate) fn for_file(file: &[u8]) -> Self {
        Self { expansion: Expansion::for_file(file), ..Self::default() }
    }

    pub(crate) fn error(&self, code: &'static str, at: String, message: impl Into<String>, hint: impl Into<String>) {
        let is_tolerated = code == codes::REFERENCE_MISSING.name() && self.tolerates_missing_models.get();
        self.push(
            if is_tolerated { Severity::Warning } else { Severity::Error },
            code,
            at,
            message.into(),
            hint.into(),
        );
    }

    /// Runs `read_schemas` with references to undefined models reported as warnings, as AWS does.
    ///
    /// A deployment rejects a model with such a reference if a request validator uses it.
    pub(crate) fn tolerating_missing_models<T>(&self, read_schemas: impl FnOnce() -> T) -> T {
        let before = self.tolerates_missing_models.replace(true);
        let result = read_schemas();
        self.tolerates_missing_models.set(before);
        result
    }

    pub(crate) fn warn(&self, code: Code, at: String, message: impl Into<String>, hint: impl Into<String>) {
        self.push(Severity::Warning, code.name(), at, message.into(), hint.into());
    }

    /// Adds the diagnostics in `found`, prepending `prefix` to their paths.
    pub(crate) fn absorb(&self, prefix: &str, found: Diagnostics) {
        self.found.borrow_mut().absorb(prefix, found);
    }

    /// Adds warnings for the first few `(path, message)` pairs, and a count of the rest.
    pub(crate) fn warn_each(&self, code: Code, warnings: Vec<(String, String)>, hint: &str) {
        let more = warnings.len().saturating_sub(LISTED_ONE_BY_ONE);
        let mut last_at = String::new();
        for (at, message) in warnings.into_iter().take(LISTED_ONE_BY_ONE) {
            last_at.clone_from(&at);
            self.warn(code, at, message, hint);
        }
        if more > 0 {
            self.warn(code, last_at, format!("and {more} more like this one"), hint);
        }
    }

    /// Returns true only on the first call for `object`, so that an object with many references is reported once.
    pub(crate) fn is_new(&self, object: &Value) -> bool {
        self.reported.borrow_mut().insert(std::ptr::from_ref(object).addr())
    }

    /// Adds the warning that `describe` builds. Frequent repeats of a message are only counted. `describe` is not called if the diagnostic
    /// list is full and the code is harmless.
    pub(crate) fn warn_grouped(&self, code: Code, describe: impl FnOnce() -> Diagnostic) {
        let mut found = self.found.borrow_mut();
        if !code.is_blocking() && found.len() >= DIAGNOSTICS_MAX {
            return found.push(Diagnostic::warning(codes::MORE, "", ""));
        }
        let warning = describe();
        let mut similar = self.similar.borrow_mut();
        let (count, last) = similar.entry(warning.message.clone()).or_insert_with(|| (0, warning.clone()));
        *count += 1;
        if *count <= LISTED_ONE_BY_ONE {
            found.push(warning);
        } else {
            *last = warning;
        }
    }

    fn push(&self, severity: Severity, code: &'static str, at: String, message: String, hint: String) {
        let mut seen = self.seen.borrow_mut();
        let mut found = self.found.borrow_mut();
        let key = (code, at.clone(), message.clone());
        // A full list only counts further problems, so they are not remembered either.
        let is_new = if found.len() < DIAGNOSTICS_MAX { seen.insert(key) } else { !seen.contains(&key) };
        if is_new {
            found.push(Diagnostic { severity, hint, ..Diagnostic::error(code, at, message) });
        }
    }

    /// Returns all diagnostics, as `Err` if any is an error.
    pub(crate) fn into_result(self) -> Result<Diagnostics, Diagnostics> {
        if let Some(error) = self.expansion.error() {
            return Err(Diagnostics::from_iter([error]));
        }
        let mut found = self.found.into_inner();
        for (count, last) in self.similar.into_inner().into_values().filter(|(count, _)| *count > LISTED_ONE_BY_ONE) {
            found.push(Diagnostic { message: format!("and {} more like this one", count - LISTED_ONE_BY_ONE), ..last });
        }
        if found.has_errors() { Err(found) } else { Ok(found) }
    }
}
