//! Reads the JSON and YAML files that people write: API descriptions and `sluice apply` files.
//!
//! [`outline`] rejects a large file of the wrong kind without loading it. [`documents`] parses a file into trees that
//! retain YAML tags and the spelling of numbers. A [`Resolver`] evaluates CloudFormation functions and returns JSON values.

mod context;
mod event;
mod functions;
pub mod intrinsics;
mod json;
mod long_form;
pub mod outline;
mod parameters;
mod resolver;
mod scalar;
mod tree;
mod yaml;

use std::collections::HashMap;

pub use long_form::{long_form, template_long_form};
pub use parameters::Parameters;
pub use resolver::{Resolver, Substitution};
pub use tree::Tree;

use self::{event::Sink, tree::TreeBuilder};

/// The original spelling of numbers and booleans, by field path, where it differs from the JSON form of the value.
pub(crate) type Spellings = HashMap<String, String>;

/// The syntax of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Syntax {
    /// Strict JSON. Several times faster to parse than YAML.
    Json,
    /// YAML 1.2, which includes JSON, with merge keys (`<<`).
    Yaml,
}

/// The rules in which CloudFormation's parser differs from Sluice's own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rules {
    Strict,
    /// Booleans are those of YAML 1.1, and a key can be repeated.
    CloudFormation,
}

/// A file is malformed, or exceeds a limit.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message} at line {line}, column {column}")]
pub struct SyntaxError {
    /// The line of the error, starting at 1.
    pub line: usize,
    /// The column of the error, starting at 1.
    pub column: usize,
    /// The problem, without its position.
    pub message: String,
}

/// Parses all documents of a YAML or JSON file.
///
/// # Errors
/// The first syntax error, duplicate key or exceeded limit.
pub fn documents(text: &str) -> Result<Vec<Tree<'_>>, SyntaxError> {
    let mut builder = TreeBuilder::new(Syntax::Yaml, Rules::Strict, usize::MAX);
    parse(text, Syntax::Yaml, &mut builder)?;
    Ok(builder.finish())
}

/// Parses a file that may contain at most one non-empty document. Returns `None` if it contains none.
pub(crate) fn document(text: &str, syntax: Syntax) -> Result<Option<Tree<'_>>, SyntaxError> {
    document_with(text, syntax, Rules::Strict)
}

fn document_with(text: &str, syntax: Syntax, rules: Rules) -> Result<Option<Tree<'_>>, SyntaxError> {
    let mut builder = TreeBuilder::new(syntax, rules, 1);
    parse(text, syntax, &mut builder)?;
    Ok(builder.finish().into_iter().find(|tree| !tree.is_null()))
}

fn parse<'a>(text: &'a str, syntax: Syntax, sink: &mut dyn Sink<'a>) -> Result<(), SyntaxError> {
    let result = match syntax {
        Syntax::Json => json::parse(text, sink),
        Syntax::Yaml => yaml::parse(text, sink),
    };
    result.map_err(|error| match likely_cause(text, error.line) {
        Some(cause) => SyntaxError { message: format!("{} ({cause})", error.message), ..error },
        None => error,
    })
}

/// Returns a hint if a syntax error looks like a copy-and-paste artifact: a Markdown code fence, a C-style comment or a no-break space.
fn likely_cause(text: &str, error_line: usize) -> Option<String> {
    // The parser often notices the problem a few lines later.
    const LINES_BEFORE: usize = 3;
    let lines = (1..).zip(text.lines()).take(error_line).skip(error_line.saturating_sub(LINES_BEFORE + 1));
    let mut causes = lines.filter_map(|(number, line): (usize, &str)| {
        let line = line.trim_start_matches([' ', '\t']);
        let cause = if line.starts_with("```") {
            "a Markdown code fence"
        } else if line.starts_with("//") || line.starts_with("/*") {
            "a comment in a style that JSON and YAML do not allow"
        } else if line.starts_with('\u{a0}') || line.contains(":\u{a0}") {
            "a no-break space, U+00A0"
        } else {
            return None;
        };
        Some(format!("line {number} has {cause}"))
    });
    causes.next()
}

/// Shortens text from a file for use in a message.
pub(crate) fn excerpt(text: &str) -> String {
    const CHARS_MAX: usize = 256;
    match text.char_indices().nth(CHARS_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}
