//! Parses and evaluates CloudFormation templates.
//!
//! The steps are [`Dialect::parse`], [`Dialect::parameter_values`], [`expand_includes`], [`apply_language_extensions`], the caller's
//! transforms, and [`Template::new`]. Errors have the path of their cause, and do not quote parameter values. Dynamic references
//! (`{{resolve:...}}`) are left as written.

mod dialect;
mod document;
mod evaluator;
mod expansion;
mod functions;
mod language_extensions;
mod marks;
mod order;
mod parameters;
mod sections;
mod stack_output;
mod template;
mod validation;

pub use dialect::{Dialect, parse};
pub use document::{TEMPLATE_BYTES_MAX, transforms};
pub use evaluator::{NoValues, Values, contains_unknown, is_unknown};
pub use expansion::{expand_includes, include_locations};
pub use language_extensions::apply_language_extensions;
pub use marks::{Marks, Sensitivity};
pub use parameters::{Inputs, Parameter, parameter_values, parameters};
pub use stack_output::StackOutput;
pub use template::{Output, Resource, RetentionPolicy, Template};
pub use validation::validate;
