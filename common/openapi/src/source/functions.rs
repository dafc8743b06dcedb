//! CloudFormation's `Ref`, `Fn::GetAtt`, `Fn::Join` and `Fn::Sub`, and the AWS variables of API Gateway.
//!
//! Sources: CloudFormation's "Intrinsic function reference", and API Gateway's "AWS variables for OpenAPI import".

use serde_json::{Map, Value};
use sluice_model::Diagnostic;

use super::{
    context::{Area, Context, Role},
    excerpt,
    parameters::NO_VALUE,
    resolver::Resolver,
    scalar::Scalar,
    tree::{Content, Entries, Tree},
};

/// The names of request-time variables, which `Fn::Sub` leaves unchanged. For example, `${stageVariables.host}` needs no escaping.
const RUNTIME_OBJECTS: [&str; 6] = ["stageVariables", "context", "input", "util", "method", "foreach"];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Function {
    Ref,
    GetAtt,
    Join,
    Sub,
}

impl Function {
    fn from_name(name: &str) -> Option<Self> {
        match name {
            "Ref" | "!Ref" => Some(Self::Ref),
            "Fn::GetAtt" | "!GetAtt" => Some(Self::GetAtt),
            "Fn::Join" | "!Join" => Some(Self::Join),
            "Fn::Sub" | "!Sub" => Some(Self::Sub),
            _ => None,
        }
    }

    fn usage(self) -> &'static str {
        match self {
            Self::Ref => "a parameter name",
            Self::GetAtt => "`Resource.Attribute` or [Resource, Attribute]",
            Self::Join => "[delimiter, [strings]]",
            Self::Sub => "a string, or [string, {name: string}]",
        }
    }
}

impl Resolver<'_> {
    /// If the mapping is a CloudFormation function call, returns the index of its `Ref` or `Fn::...` entry.
    pub(super) fn function_key(&self, entries: &Entries<'_>, context: Context) -> Option<usize> {
        if let [(key, argument)] = entries.as_slice()
            && key == "Ref"
        {
            let is_call = match (argument.content(), context.area) {
                _ if context.role == Role::NameMap => false,
                (Content::Scalar(name), Area::Example) => self.parameters.get(&name.text).is_some(),
                (Content::Scalar(_), _) => !argument.is_null(),
                (Content::Tagged(_), _) => true,
                (Content::Mapping(inner), _) => self.function_key(inner, Context::ARGUMENT).is_some(),
                _ => false,
            };
            return is_call.then_some(0);
        }
        entries.iter().position(|(key, value)| {
            // A schema can describe a CloudFormation template. Only Fn::Transform takes a mapping as its argument.
            let is_property = context.area == Area::Schema
                && context.role == Role::NameMap
                && key != "Fn::Transform"
                && matches!(value.content(), Content::Mapping(_));
            key.starts_with("Fn::") && !is_property
        })
    }

    /// Evaluates the CloudFormation function `name`. Returns `None` for `AWS::NoValue`.
    ///
    /// `siblings` is the number of other keys in the mapping that contains the call.
    pub(super) fn call(&mut self, name: &str, argument: Tree<'_>, siblings: usize, context: Context) -> Option<Value> {
        self.has_substituted = true;
        let Some(function) = Function::from_name(name) else {
            let kind = if name.starts_with('!') { "YAML tag" } else { "CloudFormation function" };
            let hint = "replace it with its result; only Ref, Fn::Sub, Fn::GetAtt and Fn::Join are supported, with \
                        values from --parameter";
            let message = format!("the {kind} `{}` is not supported", excerpt(name));
            return Some(self.fail(Diagnostic::error("intrinsic-unsupported", "", message).hint(hint)));
        };
        if siblings > 0 {
            let message = format!("`{name}` must be the only key of its mapping");
            return Some(self.fail(Diagnostic::error("intrinsic-invalid", "", message)));
        }
        let failures = self.failures;
        let argument = self.value(argument, Context::ARGUMENT).unwrap_or_default();
        if function == Function::Ref && argument == NO_VALUE {
            return None;
        }
        // A template can have further missing names. The other functions would only report follow-on errors.
        if self.failures > failures && function != Function::Sub {
            return Some("".into());
        }
        let result = match function {
            Function::Ref => argument.as_str().and_then(|parameter| self.reference(parameter, name)),
            Function::GetAtt => attribute_name(&argument).and_then(|attribute| self.reference(&attribute, name)),
            Function::Join => self.join(&argument),
            Function::Sub => self.substitute(&argument, name),
        };
        Some(match result {
            // Parameters are text, but `maxLength` needs a number.
            Some(Value::String(text)) if context.role == Role::TypedKeyword => {
                Scalar::from_plain(text.into()).to_value().unwrap_or_default()
            }
            Some(value) => value,
            None => {
                let message = format!("the argument of `{name}` must be {}", function.usage());
                self.fail(Diagnostic::error("intrinsic-invalid", "", message))
            }
        })
    }

    /// Reports an error and returns a placeholder, so that the rest of the file is still checked.
    fn fail(&mut self, error: Diagnostic) -> Value {
        self.failures += 1;
        self.report(error);
        "".into()
    }

    /// Returns the value of a CloudFormation parameter. A value written as a JSON array of strings is returned as a list.
    fn reference(&mut self, parameter: &str, function: &str) -> Option<Value> {
        if parameter.is_empty() {
            return None;
        }
        let value = self.require(parameter, function);
        let value = if self.reserve(value.len()) { value } else { "" };
        Some(serde_json::from_str::<Vec<String>>(value).map_or_else(|_| value.into(), Value::from))
    }

    fn join(&mut self, argument: &Value) -> Option<Value> {
        let [Value::String(delimiter), items] = argument.as_array()?.as_slice() else { return None };
        let items: Vec<&str> = match items {
            // The value of a CommaDelimitedList parameter.
            Value::String(list) => list.split(',').map(str::trim).collect(),
            other => other.as_array()?.iter().map(Value::as_str).collect::<Option<_>>()?,
        };
        let fits = self.reserve(delimiter.len().saturating_mul(items.len()));
        Some(self.replace_variables(if fits { items.join(delimiter) } else { String::new() }).into())
    }

    fn substitute(&mut self, argument: &Value, function: &str) -> Option<Value> {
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
                let name = name.trim();
                let local = locals.get(name).and_then(Value::as_str);
                let value = local.or_else(|| self.lookup(name));
                Some((value.or_else(|| is_parameter_name(name).then(|| self.require(name, function)))?, rest))
            });
            match variable {
                Some((value, rest)) => text.extend([if self.reserve(value.len()) { value } else { "" }, rest]),
                None => text.extend(["${", piece.strip_prefix('!').unwrap_or(piece)]),
            }
        }
        if template.rsplit_once("${").is_some_and(|(_, rest)| !rest.contains('}') && !rest.starts_with('!')) {
            let message = format!("a `${{` in `{function}` is not closed and is left as written");
            let hint = "add the closing `}`, or write `${!` for a literal `${`";
            self.report(Diagnostic::warning("variable-unresolved", "", message).hint(hint));
        }
        Some(text.into())
    }

    /// Replaces `${AWS::Region}` and the other pseudo parameters in a string that is not the argument of `Fn::Sub`.
    pub(super) fn replace_variables(&mut self, text: String) -> String {
        if !text.contains('{') {
            return text;
        }
        let mut pieces = text.split("${AWS::");
        let mut replaced = pieces.next().unwrap_or_default().to_owned();
        for piece in pieces {
            let variable = piece.split_once('}').and_then(|(name, rest)| {
                let name = format!("AWS::{name}");
                let value = self.lookup(&name);
                if value.is_none() {
                    let name = excerpt(&name);
                    let message = format!("`${{{name}}}` has no value and is left as written");
                    let hint = format!("pass --parameter {name}=VALUE");
                    self.report(Diagnostic::warning("variable-unresolved", "", message).hint(hint));
                }
                Some((value?, rest))
            });
            match variable {
                Some((value, rest)) => replaced.extend([if self.reserve(value.len()) { value } else { "" }, rest]),
                None => replaced.extend(["${AWS::", piece]),
            }
        }
        replaced
    }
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
fn is_parameter_name(name: &str) -> bool {
    let name = name.strip_prefix("AWS::").unwrap_or(name);
    let object = name.split('.').next().unwrap_or_default();
    let is_runtime = name.contains('.') && RUNTIME_OBJECTS.contains(&object);
    let is_name = !object.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    is_name && !is_runtime
}
