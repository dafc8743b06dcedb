//! CloudFormation's `Ref`, `Fn::GetAtt`, `Fn::Join` and `Fn::Sub`, for both imports and stacks.
//!
//! Source: CloudFormation's "Intrinsic function reference".

use serde_json::{Map, Value};

/// The names of request-time variables, which `Fn::Sub` leaves unchanged. For example, `${stageVariables.host}` needs no escaping.
const RUNTIME_OBJECTS: [&str; 6] = ["stageVariables", "context", "input", "util", "method", "foreach"];

/// Supplies the values that functions refer to. It reports missing names itself, and limits the size of the values it returns.
pub trait Scope {
    /// Returns the value of `Name` or `Resource.Attribute`.
    fn reference(&mut self, name: &str) -> Value;
    /// Returns the text of `${name}` in `Fn::Sub`, or `None` to leave it as written.
    fn variable(&mut self, name: &str) -> Option<String>;
    /// Counts `bytes` of generated text, and returns false if they exceed the limit. Nested functions can grow exponentially.
    fn reserve(&mut self, bytes: usize) -> bool;
}

/// A function that needs no section of a template.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Function {
    /// `Ref`.
    Ref,
    /// `Fn::GetAtt`.
    GetAtt,
    /// `Fn::Join`.
    Join,
    /// `Fn::Sub`.
    Sub,
}

impl Function {
    /// Looks up a function by its key or its YAML tag.
    pub fn from_name(name: &str) -> Option<Self> {
        match name {
            "Ref" | "!Ref" => Some(Self::Ref),
            "Fn::GetAtt" | "!GetAtt" => Some(Self::GetAtt),
            "Fn::Join" | "!Join" => Some(Self::Join),
            "Fn::Sub" | "!Sub" => Some(Self::Sub),
            _ => None,
        }
    }

    /// Describes a valid argument.
    pub fn usage(self) -> &'static str {
        match self {
            Self::Ref => "a parameter name",
            Self::GetAtt => "`Resource.Attribute` or [Resource, Attribute]",
            Self::Join => "[delimiter, [strings]]",
            Self::Sub => "a string, or [string, {name: string}]",
        }
    }

    /// Applies the function to an evaluated argument whose scalars are strings. Returns `None` if the argument is invalid.
    pub fn apply(self, argument: &Value, scope: &mut dyn Scope) -> Option<Value> {
        match self {
            Self::Ref => argument.as_str().filter(|name| !name.is_empty()).map(|name| scope.reference(name)),
            Self::GetAtt => attribute_name(argument).map(|name| scope.reference(&name)),
            Self::Join => join(argument, scope).map(Value::String),
            Self::Sub => substitute(argument, scope).map(Value::String),
        }
    }
}

fn join(argument: &Value, scope: &mut dyn Scope) -> Option<String> {
    let [Value::String(delimiter), items] = argument.as_array()?.as_slice() else { return None };
    let items: Vec<&str> = match items {
        // The value of a CommaDelimitedList parameter.
        Value::String(list) => list.split(',').map(str::trim).collect(),
        other => other.as_array()?.iter().map(Value::as_str).collect::<Option<_>>()?,
    };
    let fits = scope.reserve(delimiter.len().saturating_mul(items.len()));
    Some(if fits { items.join(delimiter) } else { String::new() })
}

fn substitute(argument: &Value, scope: &mut dyn Scope) -> Option<String> {
    let no_locals = Map::new();
    let (template, locals) = match argument {
        Value::String(template) => (template, &no_locals),
        other => match other.as_array()?.as_slice() {
            [Value::String(template)] => (template, &no_locals),
            [Value::String(template), Value::Object(locals)] if locals.values().all(Value::is_string) => {
                (template, locals)
            }
            _ => return None,
        },
    };
    let mut pieces = template.split("${");
    let mut text = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let variable = piece.split_once('}').and_then(|(name, rest)| {
            let value = match locals.get(name.trim()).and_then(Value::as_str) {
                Some(local) if scope.reserve(local.len()) => local.to_owned(),
                Some(_) => String::new(),
                None => scope.variable(name.trim())?,
            };
            Some((value, rest))
        });
        match variable {
            Some((value, rest)) => text.extend([value.as_str(), rest]),
            None => text.extend(["${", piece.strip_prefix('!').unwrap_or(piece)]),
        }
    }
    Some(text)
}

/// Returns the parameter name for the argument of `Fn::GetAtt`: `Resource.Attribute`.
fn attribute_name(argument: &Value) -> Option<String> {
    let name = match argument {
        Value::String(name) => name.clone(),
        other => other.as_array()?.iter().map(Value::as_str).collect::<Option<Vec<_>>>()?.join("."),
    };
    name.contains('.').then_some(name)
}

/// Returns whether `${name}` in `Fn::Sub` refers to a CloudFormation parameter, rather than to a stage, Velocity or IAM policy variable.
pub fn is_parameter_name(name: &str) -> bool {
    let name = name.strip_prefix("AWS::").unwrap_or(name);
    let object = name.split('.').next().unwrap_or_default();
    let is_runtime = name.contains('.') && RUNTIME_OBJECTS.contains(&object);
    let is_name = !object.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    is_name && !is_runtime
}
