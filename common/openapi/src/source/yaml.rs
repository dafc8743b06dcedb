//! Converts the events of the YAML parser, and applies YAML's own tags.

use std::borrow::Cow;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use granit_parser::{self as parser, Marker, Parser, ScalarStyle, Tag};

use super::{
    Rules, SyntaxError,
    event::{Event, Properties, Sink},
    excerpt,
    scalar::{Scalar, ScalarKind, is_boolean},
};

pub(super) fn parse<'a>(text: &'a str, sink: &mut dyn Sink<'a>) -> Result<(), SyntaxError> {
    let mut options = parser::Options::default();
    options.set_emit_comments(false);
    for next in Parser::new_from_str_with_options(text, options) {
        let (event, span) = next.map_err(|error| syntax_error(error.marker(), error.info()))?;
        let event = match event {
            parser::Event::Scalar(text, style, anchor, tag) => {
                scalar(text, style, anchor, tag.as_deref(), sink.rules())
            }
            parser::Event::SequenceStart(_, anchor, tag) => {
                Ok(Event::StartList(properties(anchor, custom(tag.as_deref(), "seq"))))
            }
            parser::Event::MappingStart(_, anchor, tag) => {
                Ok(Event::StartMapping(properties(anchor, custom(tag.as_deref(), "map"))))
            }
            parser::Event::SequenceEnd | parser::Event::MappingEnd => Ok(Event::End),
            parser::Event::Alias(anchor) => Ok(Event::Alias(anchor)),
            _ => continue,
        };
        event.and_then(|event| sink.accept(event)).map_err(|message| syntax_error(&span.start, message))?;
    }
    Ok(())
}

fn syntax_error(position: &Marker, message: String) -> SyntaxError {
    SyntaxError { line: position.line(), column: position.col() + 1, message }
}

fn properties(anchor: usize, tag: Option<&Tag>) -> Properties {
    Properties { anchor: (anchor != 0).then_some(anchor), tag: tag.map(Tag::original) }
}

/// Returns a list's or mapping's YAML tag if it is a custom one, such as `!Join`.
fn custom<'t>(tag: Option<&'t Tag>, standard: &str) -> Option<&'t Tag> {
    tag.filter(|tag| !tag.is_yaml_core_schema_tag(standard) && tag.original() != "!")
}

fn scalar<'a>(
    text: Cow<'a, str>,
    style: ScalarStyle,
    anchor: usize,
    tag: Option<&Tag>,
    rules: Rules,
) -> Result<Event<'a>, String> {
    let Some(tag) = tag else {
        let is_plain = style == ScalarStyle::Plain;
        let scalar = if is_plain { Scalar::from_plain(text, rules) } else { Scalar::new(text, ScalarKind::String) };
        return Ok(Event::Scalar(scalar, properties(anchor, None)));
    };
    let scalar = match tag.suffix_in_namespace("tag:yaml.org,2002:").as_deref() {
        Some("str" | "timestamp") => Scalar::new(text, ScalarKind::String),
        Some("int" | "float") => Scalar::new(text, ScalarKind::Number),
        Some("bool") => Scalar::new(text, ScalarKind::Boolean),
        Some("null") => Scalar::new(text, ScalarKind::Null),
        Some("merge") => Scalar::new(text, ScalarKind::MergeKey),
        Some("binary") => Scalar::new(binary(&text)?, ScalarKind::String),
        _ if tag.original() == "!" => Scalar::new(text, ScalarKind::String),
        _ => return Ok(Event::Scalar(Scalar::new(text, ScalarKind::String), properties(anchor, Some(tag)))),
    };
    let is_other_word =
        scalar.kind == ScalarKind::Boolean && rules == Rules::Strict && !is_boolean(&scalar.text, rules);
    if is_other_word || scalar.to_value().is_none() {
        return Err(format!("`{}` is not a valid {}", excerpt(&scalar.text), tag.original()));
    }
    Ok(Event::Scalar(scalar, properties(anchor, None)))
}

fn binary(text: &str) -> Result<String, String> {
    let bytes = STANDARD.decode(text.split_whitespace().collect::<String>()).ok();
    let text = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
    text.ok_or_else(|| "a !!binary value must be UTF-8 text in Base64".to_owned())
}
