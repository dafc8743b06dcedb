//! Parser events, common to JSON and YAML.

use super::{Rules, scalar::Scalar};

/// An event from the streaming JSON or YAML parser. Within a mapping, key and value events alternate.
pub(super) enum Event<'a> {
    Scalar(Scalar<'a>, Properties),
    StartList(Properties),
    StartMapping(Properties),
    /// Ends the innermost list or mapping.
    End,
    /// Refers to an anchor by its ID.
    Alias(usize),
}

/// The YAML properties of a node.
#[derive(Default)]
pub(super) struct Properties {
    pub(super) anchor: Option<usize>,
    /// A tag that is not one of YAML's own, as written: `!Ref`.
    pub(super) tag: Option<String>,
}

/// Consumes events.
pub(super) trait Sink<'a> {
    /// Handles the next parser event. Returning an error stops the parser, which adds the file position to the message.
    fn accept(&mut self, event: Event<'a>) -> Result<(), String>;

    /// Returns the rules that give unquoted scalars their types.
    fn rules(&self) -> Rules {
        Rules::Strict
    }
}
