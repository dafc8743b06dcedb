//! JSONPath as Jayway's library evaluates it, which AWS's mapping templates use.
//!
//! Promise: where version 2.0 answers, this answers the same; the tests compare the two on thousands of paths. What 2.0 refuses or
//! gets wrong is as versions from 2.1 on have it:
//! - an index below zero counts from the end; an index beyond the end is passed over in `[0,9]`;
//! - a path that can lead to many goes on where one of its branches leads nowhere; 2.0 gives up the whole path then;
//! - functions at the end: `length() min() max() avg() sum() stddev()`;
//! - names in double quotes, and names in quotes with `]` in them; `['a','b'].c`;
//! - in filters: parentheses group, texts may hold operators, a text that is no number differs from every number, lists are equal by
//!   their items, an operand may lead to many, `10 < @.price`, `[?($.flag)]` looks at the document, and the operators
//!   `in nin subsetof anyof noneof contains all size empty`.
//!
//! Kept from 2.0 is that a condition on a missing field is false, `!=` and `nin` too, and that numbers equal their texts.
//! Absent: arguments of functions, placeholders (`[?]`), and everything that changes a document.

mod compare;
mod filter;
mod function;
mod parse;
mod step;
mod walk;

use step::Step;

use crate::Value;

/// A path that was parsed.
#[derive(Debug, Clone)]
pub struct JsonPath {
    steps: Vec<Step>,
}

/// Why a text is no path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// What was expected, what was found.
    pub message: String,
}

impl JsonPath {
    /// Parses a path; one that does not start with `$` starts at the root all the same.
    ///
    /// # Errors
    /// A [`Problem`] where Jayway throws `InvalidPathException`.
    pub fn parse(text: &str) -> Result<Self, Problem> {
        Ok(Self { steps: parse::path(text)? })
    }

    /// Returns whether this is the path `$`.
    pub(crate) fn is_root(&self) -> bool {
        self.steps.is_empty()
    }

    /// The names that it consists of; none where it has other steps.
    pub(crate) fn names(&self) -> Option<impl Iterator<Item = &str>> {
        self.steps.iter().all(|step| step.name().is_some()).then(|| self.steps.iter().filter_map(Step::name))
    }

    /// The value at the path, none where it leads nowhere. Where the path can lead to many: the list of all, which may be empty.
    #[must_use]
    pub fn read(&self, document: &Value) -> Option<Value> {
        walk::read(&self.steps, document, document, &mut walk::Budget::default())
    }
}
