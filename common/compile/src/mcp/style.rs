//! Serializes parameters and form fields in OpenAPI's styles. As in RFC 6570, null items and properties are absent.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

use crate::mcp::json::Json;

/// Everything except the unreserved characters of RFC 3986.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
/// The size limit of a query string or a form. A name is repeated for each item, so either can be much larger than its message.
const PAIRS_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The serialization of a list or an object in a query string.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum QueryStyle {
    /// One parameter for each item or property.
    Exploded,
    /// One parameter with this separator between the items.
    Joined(&'static str),
    /// One parameter `name[property]` for each property.
    DeepObject,
}

/// The serialization of a value in a path or a header.
#[derive(Debug, Clone)]
pub(super) struct TextStyle {
    /// The text before the value.
    prefix: String,
    separator: &'static str,
    /// The text before each item of a list.
    item_prefix: String,
    /// The text between the name and the value of a property.
    assignment: &'static str,
}

/// Encoded names and values.
#[derive(Default)]
pub(super) struct Pairs {
    pub(super) all: Vec<(String, String)>,
    bytes: usize,
}

impl QueryStyle {
    pub(super) fn new(parameter: &Value) -> Self {
        match (parameter["style"].as_str(), parameter["explode"].as_bool()) {
            (Some("deepObject"), _) => Self::DeepObject,
            (Some("spaceDelimited"), None | Some(false)) => Self::Joined(" "),
            (Some("pipeDelimited"), None | Some(false)) => Self::Joined("|"),
            (_, Some(false)) => Self::Joined(","),
            _ => Self::Exploded,
        }
    }
}

impl TextStyle {
    pub(super) fn new(parameter: &Value) -> Self {
        let named = format!("{}=", encode(parameter["name"].as_str().unwrap_or_default()));
        let is_exploded = parameter["explode"] == true;
        let (prefix, separator, item_prefix) = match (parameter["style"].as_str(), is_exploded) {
            (Some("label"), _) => (".".to_owned(), if is_exploded { "." } else { "," }, String::new()),
            (Some("matrix"), true) => (";".to_owned(), ";", named),
            (Some("matrix"), false) => (format!(";{named}"), ",", String::new()),
            _ => (String::new(), ",", String::new()),
        };
        Self { prefix, separator, item_prefix, assignment: if is_exploded { "=" } else { "," } }
    }

    /// Serializes a value. `escape` is applied to its names and items, but not to the delimiters.
    pub(super) fn write(&self, value: &Json, escape: impl Fn(&str) -> String) -> String {
        let entries = entries(value).into_iter().map(|(name, item)| match name {
            Some(name) => format!("{}{}{}", escape(name), self.assignment, escape(&text(item))),
            None => format!("{}{}", self.item_prefix, escape(&text(item))),
        });
        format!("{}{}", self.prefix, entries.collect::<Vec<_>>().join(self.separator))
    }
}

impl Pairs {
    pub(super) fn add(&mut self, name: &str, style: QueryStyle, value: &Json) -> Result<(), String> {
        match (style, value) {
            (_, Json::Null) => Ok(()),
            (QueryStyle::DeepObject, Json::Object(members)) => members.iter().try_for_each(|(property, member)| {
                let name = format!("{name}[{property}]");
                self.reserve(name.len())?;
                self.add(&name, if matches!(member, Json::Array(_)) { QueryStyle::Joined(",") } else { style }, member)
            }),
            (QueryStyle::Exploded, Json::Object(members)) => {
                members.iter().try_for_each(|(property, member)| self.add(property, QueryStyle::DeepObject, member))
            }
            (QueryStyle::Joined(separator), _) => {
                let texts =
                    entries(value).into_iter().flat_map(|(name, item)| [name.map(str::to_owned), Some(text(item))]);
                self.push(name, &texts.flatten().collect::<Vec<_>>().join(separator))
            }
            _ => entries(value).into_iter().try_for_each(|(_, item)| self.push(name, &text(item))),
        }
    }

    fn push(&mut self, name: &str, value: &str) -> Result<(), String> {
        self.reserve(name.len() + value.len())?;
        self.all.push((encode(name), encode(value)));
        Ok(())
    }

    fn reserve(&mut self, bytes: usize) -> Result<(), String> {
        self.bytes += bytes;
        if self.bytes > PAIRS_BYTES_MAX { Err(format!("expands to more than {PAIRS_BYTES_MAX} bytes")) } else { Ok(()) }
    }
}

/// Returns the properties of an object, the items of a list, or else the value itself.
fn entries(value: &Json) -> Vec<(Option<&str>, &Json)> {
    let mut entries: Vec<_> = match value {
        Json::Object(members) => members.iter().map(|(name, member)| (Some(name.as_str()), member)).collect(),
        Json::Array(items) => items.iter().map(|item| (None, item)).collect(),
        _ => vec![(None, value)],
    };
    entries.retain(|(_, entry)| **entry != Json::Null);
    entries
}

/// Returns a string as it is, a list with commas between its items, and any other value as JSON.
fn text(value: &Json) -> String {
    match value {
        Json::String(text) => text.clone(),
        Json::Array(_) => entries(value).into_iter().map(|(_, item)| text(item)).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

pub(super) fn encode(text: &str) -> String {
    utf8_percent_encode(text, ENCODED).to_string()
}
