//! Mapping templates: Velocity 1.7 as AWS API Gateway runs it.
//!
//! A [`Template`] is compiled once and rendered for many requests, each an [`Exchange`]: pure functions of text and values.
//!
//! Promise: what a template prints is what Java's Velocity 1.7 prints, set up as AWS has it; `tests/velocity` compares the two. A
//! rendering is bounded by its [`Budget`], whatever the template says, and so is the stack it takes.
//!
//! What AWS does otherwise than Velocity's guide says ("API Gateway mapping template and access logging variable reference", and
//! its recorded behaviour):
//! - a reference that leads to nothing is an empty text: `Hello $name` prints `Hello `, and `#if($name)` holds. Only `false` is false;
//! - lists of a document print as compact JSON, maps as `{a=1, b=2}`; objects keep the order of their members;
//! - `#macro`, `#evaluate`, `#parse` and `#include` are not available: a call prints as it is written;
//! - a loop ends after 1000 rounds;
//! - an empty body is `{}` to `$input.body` and to the path `$`, and `$input.json` of a missing path is `""`;
//! - the path `$` of a body that is not JSON is the body as a string;
//! - `$context.requestOverride` and `$context.responseOverride` change the request and the answer, the last value of a name counts.
//!
//! Absent: Java's reflection, and the choice of a template by content type, which is the gateway's.

mod contents;
mod decimal;
mod entries;
mod exchange;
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
pub use exchange::{AsParameters, Exchange, Parameters, Seen, Variables};
pub use overrides::{CustomOverrides, Overrides, RequestOverride, ResponseOverride};
pub use sample::Sample;
pub use template::{Budget, Mistake, Stopped, Template};
pub use text::Text;
pub use value::{List, Map, Number, Object, Value};
