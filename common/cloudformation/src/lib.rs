//! Parses and evaluates CloudFormation templates.
//!
//! The steps are [`parse`], [`parameter_values`], [`expand_includes`], the caller's transforms, and [`Template::new`]. Errors have
//! the path of their cause, and do not quote parameter values. Dynamic references (`{{resolve:...}}`) are left as written.

mod document;
mod evaluator;
mod expansion;
mod functions;
mod marks;
mod order;
mod parameters;
mod sections;
mod template;

pub use document::{TEMPLATE_BYTES_MAX, parse, transforms};
pub use evaluator::{NoValues, Values, contains_unknown, is_unknown};
pub use expansion::{expand_includes, include_locations};
pub use marks::{Marks, Sensitivity};
pub use parameters::{Inputs, Parameter, parameter_values, parameters};
pub use template::{Output, Resource, RetentionPolicy, Template};
