//! Compiles the regular expressions of templates and JSONPath filters, which a client can supply.

use fancy_regex::{CompileError, Error, Expr, Regex, RegexBuilder};

/// Maximum backtracking steps in one search.
const BACKTRACKS_MAX: usize = 100_000;

/// Compiles `pattern` with a backtracking limit. The error states what is wrong with the pattern.
pub(crate) fn compile(pattern: &str) -> Result<Regex, String> {
    let tree = Expr::parse_tree(pattern).map_err(|error| error.to_string())?;
    // Java has no subroutine calls, and `fancy-regex` inlines them, so a short pattern could exhaust the memory.
    if tree.contains_subroutines {
        return Err("subroutine calls are not supported".to_owned());
    }
    RegexBuilder::new(pattern).backtrack_limit(BACKTRACKS_MAX).build().map_err(|error| match error {
        Error::CompileError(error) if matches!(*error, CompileError::VariableLookBehindRequiresFeature) => {
            "a look-behind must have a fixed length".to_owned()
        }
        other => other.to_string(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn constructs_that_java_or_older_nodes_lack_are_rejected() {
        for (pattern, reason) in [
            (r"(a\g<1>?\g<1>?\g<1>?)", "subroutine calls"),
            ("(?P<n>a)(?P>n)", "subroutine calls"),
            ("(?<=a+)b", "fixed length"),
        ] {
            assert!(compile(pattern).unwrap_err().contains(reason), "{pattern}");
        }
        assert!(compile(r"(?<=a)(b)\1").unwrap().is_match("abb").unwrap());
    }
}
