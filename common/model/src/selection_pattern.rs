//! Selection patterns of integration responses: Java regular expressions that must match a whole string.
//!
//! The document check and the data plane both compile patterns here, so a pattern that passes the check also runs. A pattern without
//! look-around, backreferences or atomic groups runs in linear time. Any other runs under a step limit.

mod class;
mod escape;
mod translate;

use fancy_regex::{CompileError, Error, Regex, RegexBuilder};

/// The step limit for matching a function's error message. A repetition costs one to three steps per character.
pub const MESSAGE_STEPS_MAX: usize = 300_000;
/// The step limit for matching a three-digit status code.
pub const STATUS_STEPS_MAX: usize = 2_000;

/// A compiled selection pattern.
#[derive(Debug, Clone)]
pub struct SelectionPattern(Regex);

/// The reason why a pattern does not compile.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct PatternError(String);

impl SelectionPattern {
    /// Compiles a pattern whose matches may take up to `steps_max` steps.
    ///
    /// A pattern that is not valid Java but is valid for the `regex` crate keeps that meaning, because release 0.1.0 stored such patterns.
    ///
    /// # Errors
    /// The pattern is invalid, too large, or uses a construct that has no translation.
    pub fn new(pattern: &str, steps_max: usize) -> Result<Self, PatternError> {
        Self::from_java(pattern, steps_max).or_else(|error| {
            let is_rust_syntax = regex::Regex::new(pattern).is_ok();
            is_rust_syntax.then(|| Self::build(pattern, steps_max).ok()).flatten().ok_or(error)
        })
    }

    /// Returns whether the pattern matches all of `text`. A match that exceeds the step limit fails.
    pub fn is_match(&self, text: &str) -> bool {
        self.0.is_match(text).unwrap_or(false)
    }

    fn from_java(pattern: &str, steps_max: usize) -> Result<Self, PatternError> {
        Self::build(&translate::translate(pattern)?, steps_max)
    }

    fn build(pattern: &str, steps_max: usize) -> Result<Self, PatternError> {
        let built = RegexBuilder::new(&format!(r"\A(?:{pattern})\z")).backtrack_limit(steps_max).build();
        built.map(Self).map_err(|error| match error {
            Error::CompileError(error) => PatternError::from_compile_error(*error),
            // The position refers to the translation, so it would mislead.
            Error::ParseError(_, reason) => PatternError::new(reason.to_string()),
            other => PatternError::new(other.to_string()),
        })
    }
}

impl PatternError {
    fn new(reason: impl Into<String>) -> Self {
        Self(reason.into())
    }

    fn from_compile_error(error: CompileError) -> Self {
        match error {
            CompileError::LookBehindNotConst | CompileError::VariableLookBehindRequiresFeature => {
                Self::new("each alternative of a look-behind must have a fixed length")
            }
            CompileError::InnerError(inner) if inner.size_limit().is_some() => {
                Self::new("the pattern is too large; reduce its repetition counts")
            }
            CompileError::InnerError(_) => Self::new("unknown character property"),
            other => Self::new(Error::from(other).to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each row has a pattern, strings that `Pattern.matches` of OpenJDK 17 accepts, and strings that it rejects.
    #[test]
    fn patterns_match_as_in_java() {
        let rows: Vec<(String, Vec<String>, Vec<String>)> =
            serde_json::from_str(include_str!("selection_pattern/cases.json")).unwrap();
        let mut wrong = Vec::new();
        for (pattern, accepted, rejected) in &rows {
            match SelectionPattern::from_java(pattern, MESSAGE_STEPS_MAX) {
                Ok(compiled) => {
                    let texts = accepted.iter().map(|text| (text, true)).chain(rejected.iter().map(|t| (t, false)));
                    let texts = texts.filter(|(text, expected)| compiled.is_match(text) != *expected);
                    wrong.extend(texts.map(|(text, expected)| format!("{pattern} on {text:?}: expected {expected}")));
                }
                Err(error) => wrong.push(format!("{pattern}: {error}")),
            }
        }
        assert!(wrong.is_empty(), "{wrong:#?}");
    }

    #[test]
    fn invalid_patterns_report_the_reason() {
        for (pattern, reason) in [
            ("(a", "unclosed group"),
            ("a)|(b", "unmatched `)`"),
            ("2[", "unclosed character class"),
            ("*a", "`*` has nothing to repeat"),
            (r#".*{"code".*"#, r"write `\{`"),
            ("a{3,2}", "invalid repetition"),
            ("[z-a]", "invalid character range"),
            (r"a\", "ends with a backslash"),
            (r"\y", r"unsupported escape `\y`"),
            (r"\k<none>", "no group is named `none`"),
            (r"\p{Nothing}", "property `Nothing`"),
            ("(?z)a", "unknown inline flag `z`"),
            ("(?<=a+)b", "fixed length"),
            (r"(\p{L}{1000}){1000}", "too large"),
            ("(".repeat(10_000).as_str(), "nested"),
        ] {
            let error = SelectionPattern::new(pattern, MESSAGE_STEPS_MAX).unwrap_err().to_string();
            assert!(error.contains(reason), "{pattern}: {error}");
        }
    }

    #[test]
    fn patterns_in_the_syntax_of_release_0_1_0_keep_their_meaning() {
        for (pattern, accepted, rejected) in [
            (r"(?P<code>4\d\d)", "404", "500"),
            (r"\p{Greek}+", "αβ", "ab"),
            ("[[:digit:]]{3}", "404", "dig"),
            (r"\u{41}", "A", "u"),
        ] {
            let compiled = SelectionPattern::new(pattern, MESSAGE_STEPS_MAX).unwrap();
            assert!(compiled.is_match(accepted) && !compiled.is_match(rejected), "{pattern}");
        }
    }

    #[test]
    fn the_step_limit_applies_only_to_patterns_that_backtrack() {
        let is_match = |pattern: &str, text: &str| SelectionPattern::new(pattern, 5_000).unwrap().is_match(text);
        let long = format!("{}x", "a".repeat(20_000));
        assert!(is_match("^(a+)+.*x$", &long));
        assert!(!is_match(r"(a+)+\1b", &long[..60]), "exponential backtracking ends");
        // This one never backtracks, but its look-ahead scans the rest of the text at every character.
        let quadratic = "(?:(?=a*x).)*";
        assert!(is_match(quadratic, &long[19_980..]) && !is_match(quadratic, &long[19_000..]));
    }
}
