//! Mapping templates: Velocity 1.7 as AWS API Gateway runs it.
//!
//! A [`Template`] is compiled once and rendered for many requests, each described by an [`Exchange`]. The caller selects the template by
//! content type.
//!
//! # Layers
//!
//! | Role | Modules |
//! |---|---|
//! | Public interface | `template`, `exchange`, `overrides`, `sample` |
//! | Compiler | `parse` turns source text into a `program` |
//! | Interpreter | `render` runs the program; `methods` implements Java's methods, `$input` and `$util` |
//! | Documents | [`json`] follows json-smart, and [`json_path`] follows Jayway |
//! | Values | `value`, `text`, `entries`, `contents`, `decimal`, `math` |
//!
//! # Invariants
//!
//! - The crate does no I/O, and templates have no access to Java reflection.
//! - Output matches Java's Velocity 1.7 with AWS's configuration. `tests/velocity` compares the two and lists the exceptions.
//! - A [`Budget`] limits the work and memory of every render, and depth limits protect the stack.
//!
//! # Where AWS differs from Velocity's guide
//!
//! The sources are "API Gateway mapping template and access logging variable reference" and recorded AWS behaviour.
//!
//! - An undefined reference is an empty string: `Hello $name` prints `Hello `, and `#if($name)` is true. Only `false` is false.
//! - JSON arrays print as compact JSON, and maps as `{a=1, b=2}`. Objects preserve member order.
//! - `#macro`, `#evaluate`, `#parse` and `#include` are unavailable, and print literally.
//! - A loop stops after 1,000 iterations.
//! - For an empty body, `$input.body` and the path `$` are `{}`. `$input.json` of a missing path is `""`.
//! - For a body that is not JSON, the path `$` is the body as a string.
//! - `$context.requestOverride` and `$context.responseOverride` modify the request and response. The last value for a name wins.

mod compat;
mod contents;
mod decimal;
mod entries;
mod exchange;
mod java_regex;
pub mod json;
pub mod json_path;
mod math;
mod methods;
mod overrides;
mod parse;
mod program;
mod render;
mod sample;
mod template;
mod text;
mod value;

pub use contents::Contents;
pub use decimal::Decimal;
pub use entries::Entries;
pub use exchange::{AsParameters, Exchange, Parameters, TracedReference, Variables};
pub use overrides::{CustomOverrides, Overrides, RequestOverride, ResponseOverride};
pub use sample::Sample;
pub use template::{Budget, RenderError, Template, TemplateDiagnostic};
pub use text::Text;
pub use value::{List, Map, Number, Object, Value};

#[doc(hidden)]
pub use compat::{Mistake, Seen, Stopped};
