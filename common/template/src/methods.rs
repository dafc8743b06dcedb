//! The Java methods that templates can call, grouped by receiver class.
//!
//! As in Java, a method is selected by name and argument types. An unknown method returns null, which renders as an empty string.
//! Reflection (`getClass`) is unavailable.

mod escape;
mod format;
mod input;
mod list;
mod map;
mod pattern;
mod statics;
mod text;
mod unsupported;
mod utf16;
mod util;
mod xml;

use pattern::Pattern;
pub(crate) use unsupported::is_unsupported;

use crate::{
    json_path::JsonPath,
    program::Expression,
    render::{Flow, Renderer},
    value::{Number, Object, Value},
};

/// The maximum number of arguments of any supported Java method, excluding variadic ones.
pub(crate) const ARGUMENTS_MAX: usize = 3;

/// A constant first argument (a JSONPath or regular expression), parsed when the template is compiled.
#[derive(Debug)]
pub(crate) enum CompiledArgument {
    Nothing,
    Path(JsonPath),
    Pattern(Pattern),
}

impl CompiledArgument {
    /// Compiles a call's first argument if it is a constant. Fails if the method always throws for it.
    pub(crate) fn new(method: &str, arguments: &[Expression]) -> Result<Self, String> {
        let [Expression::Text(text), others @ ..] = arguments else { return Ok(Self::Nothing) };
        match method {
            "path" | "json" => JsonPath::parse(text).map(Self::Path).map_err(|problem| problem.message),
            "replaceAll" | "replaceFirst" | "split" => Pattern::new(text).map(Self::Pattern),
            "matches" => Pattern::whole(text).map(Self::Pattern),
            "format" => format::check(text, others.len()).map(|()| Self::Nothing),
            _ => Ok(Self::Nothing),
        }
    }
}

impl Renderer<'_, '_, '_> {
    /// Calls a method. Returns null if none matches the name and arguments.
    pub(crate) fn method(
        &mut self,
        on: Value,
        name: &str,
        arguments: &[Value],
        prepared: &CompiledArgument,
    ) -> Flow<Value> {
        let on = self.whole(on);
        let found = match &on {
            Value::Text(text) => self.text_method(text, name, arguments, prepared)?,
            Value::Map(map) => self.map_method(&on, map, name, arguments)?,
            Value::List(list) | Value::Array(list) => self.list_method(&on, list, name, arguments)?,
            Value::Object(Object::View(list)) => self.view_method(list, name, arguments)?,
            Value::Object(Object::Split(list)) => self.split_method(&on, list, name, arguments)?,
            Value::Object(Object::Input) => self.input_method(name, arguments, prepared)?,
            Value::Object(Object::Util) => self.util_method(name, arguments)?,
            Value::Object(Object::Entry(entry)) => match (name, arguments) {
                ("getKey", []) => Some(entry.key.clone()),
                ("getValue", []) => Some(entry.value()),
                _ => None,
            },
            Value::Object(Object::Loop(scope)) if arguments.is_empty() => {
                let bare = name.strip_prefix("get").or_else(|| name.strip_prefix("is")).unwrap_or(name);
                scope.property(&lowercase_first(bare))
            }
            Value::Object(Object::Character(char)) => character_method(*char, name, arguments),
            Value::Number(number) => number_method(number, name, arguments),
            _ => None,
        };
        match found {
            Some(value) => Ok(value),
            None => self.any_method(&on, name, arguments),
        }
    }

    /// Implements the methods of `java.lang.Object`.
    fn any_method(&mut self, on: &Value, name: &str, arguments: &[Value]) -> Flow<Value> {
        match (name, arguments) {
            ("toString", []) => {
                let mut text = String::new();
                self.print(on, &mut text)?;
                self.text(text)
            }
            ("equals", [other]) => Ok(Value::Bool(self.equals(on, other)?)),
            _ => Ok(self.static_method(on, name, arguments)?.unwrap_or(Value::Null)),
        }
    }
}

fn number_method(number: &Number, name: &str, arguments: &[Value]) -> Option<Value> {
    let number = match (name, arguments) {
        ("intValue", []) => Number::Int(number.int()),
        ("longValue", []) => Number::Long(number.long()),
        ("doubleValue", []) => Number::Double(number.double()),
        ("compareTo", [Value::Number(other)]) if std::mem::discriminant(number) == std::mem::discriminant(other) => {
            Number::Int(crate::math::compare(number, other).ok()? as i32)
        }
        _ => return None,
    };
    Some(Value::Number(number))
}

fn character_method(char: char, name: &str, arguments: &[Value]) -> Option<Value> {
    let number = match (name, arguments) {
        ("charValue", []) => return Some(Value::Object(Object::Character(char))),
        ("hashCode", []) => u32::from(char) as i32,
        ("compareTo", [Value::Object(Object::Character(other))]) => u32::from(char) as i32 - u32::from(*other) as i32,
        _ => return None,
    };
    Some(Value::Number(Number::Int(number)))
}

/// Lowercases the first letter, so that `HasNext` becomes the property name `hasNext`.
fn lowercase_first(name: &str) -> String {
    let mut letters = name.chars();
    letters.next().map_or(String::new(), |first| first.to_lowercase().chain(letters).collect())
}

fn int(value: usize) -> Value {
    // A text or list of 2^31 elements does not fit into any budget.
    Value::Number(Number::Int(i32::try_from(value).unwrap_or(i32::MAX)))
}
