//! The paths that an entry of `mcp.methods` excludes.

use std::sync::Arc;

use regex::Regex;

/// The path pattern of an exclusion, in lower case. `*` matches any text, `{name}` one segment, and `{name+}` one or more.
#[derive(Debug, Clone)]
pub(super) struct ExcludedPath {
    pattern: Arc<str>,
    /// `None` if the pattern is too large to compile. It then excludes every path.
    regex: Option<Arc<Regex>>,
}

impl ExcludedPath {
    pub(super) fn new(pattern: &str) -> Self {
        let pattern = pattern.to_lowercase();
        let literal = |text: &str| text.split('*').map(regex::escape).collect::<Vec<_>>().join(".*");
        let mut pieces = pattern.split('{');
        let mut source = literal(pieces.next().unwrap_or_default());
        for piece in pieces {
            let (variable, rest) = match piece.split_once('}').filter(|(name, _)| !name.contains('/')) {
                Some((name, rest)) => (if name.ends_with('+') { ".+" } else { "[^/]+" }, rest),
                None => (r"\{", piece),
            };
            source.extend([variable, &*literal(rest)]);
        }
        let regex = Regex::new(&format!("(?s)^{source}$")).ok().map(Arc::new);
        Self { pattern: pattern.into(), regex }
    }

    /// Returns whether the pattern applies to the paths of `resource`. As in routing, `/pets/{id}` does not stand for the resource
    /// `/pets/export`.
    pub(super) fn applies_to(&self, resource: &str) -> bool {
        resource.contains('{') || !self.pattern.contains('{')
    }

    /// Returns whether the pattern matches a decoded path in lower case.
    pub(super) fn matches(&self, path: &str) -> bool {
        self.regex.as_ref().is_none_or(|regex| regex.is_match(path))
    }

    /// Returns whether the pattern matches every path of `resource`, whatever the names of its variables.
    pub(super) fn covers(&self, resource: &str) -> bool {
        let is_open_ended = self.pattern.ends_with("+}") || self.pattern.ends_with('*');
        (is_open_ended || !resource.ends_with("+}")) && self.matches(&resource.to_lowercase())
    }
}
