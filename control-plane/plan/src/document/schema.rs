//! Document field names and types, read from the protobuf descriptors.
//!
//! Fields use their JSON names, and internal fields are omitted. All unknown fields and type mismatches are reported together, with their
//! paths and the closest known name. `sluice-model` validates the values.

use std::collections::{BTreeMap, BTreeSet};

use prost_reflect::{DescriptorPool, FieldDescriptor, Kind, MessageDescriptor};
use serde_json::Value;
use sluice_model::{limits::DIAGNOSTICS_MAX, nearest::did_you_mean};
use sluice_proto::model::Diagnostic;

use crate::error::fault;

/// Internal fields that clients never see. Must match those that the `sluice-proto` build script hides.
const HIDDEN: [&str; 10] = [
    "level",
    "sealed_value",
    "value_hash",
    "empty_maps",
    "read_only_from_version",
    "publishes_to_topics",
    "reservation_caps_queues",
    "signed_region",
    "former_log_groups",
    "incarnation",
];
const PACKAGE: &str = "sluice.model.v1";
/// Maximum depth of the field paths suggested in error messages.
const PATH_DEPTH_MAX: usize = 5;

/// The type of a field.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Shape {
    Text,
    Flag,
    /// An integer, 32 bits wide if `narrow`.
    Whole {
        narrow: bool,
    },
    Real,
    Message(String),
    List(Box<Shape>),
    /// A map from strings to values of the given type.
    Map(Box<Shape>),
}

/// All messages of the model, by name, with their fields by JSON name.
#[derive(Debug)]
pub struct Schema {
    messages: BTreeMap<String, BTreeMap<String, Shape>>,
}

impl Default for Schema {
    fn default() -> Self {
        Self::new()
    }
}

impl Schema {
    /// Reads the descriptors that are compiled into `sluice-proto`.
    pub fn new() -> Self {
        let pool = DescriptorPool::decode(sluice_proto::DESCRIPTORS).expect("descriptors are written by our build");
        let messages = pool
            .all_messages()
            .filter(|message| message.package_name() == PACKAGE && message.parent_message().is_none())
            .map(|message| (message.name().to_owned(), fields_of(&message)))
            .collect();
        Self { messages }
    }

    /// The fields of a message, by JSON name.
    pub(crate) fn fields(&self, message: &str) -> &BTreeMap<String, Shape> {
        self.messages.get(message).expect("shapes name messages of the same package")
    }

    /// Converts strings to numbers and booleans where a field needs one, because CloudFormation parameters are text.
    pub(crate) fn coerce(&self, shape: &Shape, value: &mut Value) {
        match (shape, &mut *value) {
            (Shape::Message(name), Value::Object(object)) => {
                let fields = self.fields(name);
                for (field, value) in object {
                    fields.get(field).into_iter().for_each(|shape| self.coerce(shape, value));
                }
            }
            (Shape::Map(of), Value::Object(object)) => object.values_mut().for_each(|value| self.coerce(of, value)),
            (Shape::List(of), Value::Array(items)) => items.iter_mut().for_each(|item| self.coerce(of, item)),
            (Shape::Flag | Shape::Whole { .. } | Shape::Real, Value::String(text)) => {
                if let Some(typed) =
                    sluice_model::json::from_str(&text.to_ascii_lowercase()).ok().filter(|typed| fits(shape, typed))
                {
                    *value = typed;
                }
            }
            // Some generators write every number with a fraction: `1000.0`.
            (Shape::Whole { .. }, Value::Number(number)) if number.is_f64() => {
                if let Some(whole) = number.as_f64().and_then(|real| real.to_string().parse::<i64>().ok()) {
                    *value = whole.into();
                }
            }
            _ => {}
        }
    }

    /// Reports up to [`DIAGNOSTICS_MAX`] unknown fields and values of the wrong type.
    pub(crate) fn check(&self, shape: &Shape, value: &Value, at: &str, faults: &mut Vec<Diagnostic>) {
        let mut found = Vec::new();
        self.collect_faults(shape, value, at, &mut found);
        faults.append(&mut found);
    }

    fn collect_faults(&self, shape: &Shape, value: &Value, at: &str, faults: &mut Vec<Diagnostic>) {
        match (shape, value) {
            _ if faults.len() >= DIAGNOSTICS_MAX => {}
            (Shape::Message(name), Value::Object(object)) => {
                let fields = self.fields(name);
                for (field, value) in object {
                    let at = crate::error::join(at, field);
                    match fields.get(field) {
                        Some(shape) => self.collect_faults(shape, value, &at, faults),
                        None if faults.len() >= DIAGNOSTICS_MAX => return,
                        None => faults.push(fault(
                            "unknown-field",
                            at,
                            format!("unknown field `{field}`"),
                            did_you_mean(field, fields.keys().map(String::as_str)),
                        )),
                    }
                }
            }
            (Shape::Map(of), Value::Object(object)) => {
                object
                    .iter()
                    .for_each(|(key, value)| self.collect_faults(of, value, &format!("{at}[\"{key}\"]"), faults));
            }
            (Shape::List(of), Value::Array(items)) => {
                items
                    .iter()
                    .enumerate()
                    .for_each(|(n, item)| self.collect_faults(of, item, &format!("{at}[{n}]"), faults));
            }
            _ if fits(shape, value) => {}
            // The number may be a password or a key that lacks its quotes.
            (Shape::Text, Value::Number(_)) => {
                faults.push(fault("wrong-type", at, "expected text, found a number", "put it in quotes"))
            }
            _ => faults.push(fault(
                "wrong-type",
                at,
                format!("expected {}, found {}", shape.in_words(), value_in_words(value)),
                "",
            )),
        }
    }

    /// Returns a message's field paths up to five levels deep, for suggestions in errors. `{name}` stands for a map key or list element.
    pub fn paths(&self, message: &str) -> BTreeSet<String> {
        let mut paths = BTreeSet::new();
        self.collect_paths(&Shape::Message(message.to_owned()), String::new(), 0, &mut paths);
        paths
    }

    fn collect_paths(&self, shape: &Shape, path: String, depth: usize, paths: &mut BTreeSet<String>) {
        if !path.is_empty() {
            paths.insert(path.clone());
        }
        if depth == PATH_DEPTH_MAX {
            return;
        }
        let below = |name: &str| if path.is_empty() { name.to_owned() } else { format!("{path}/{name}") };
        match shape {
            Shape::Message(name) => {
                for (field, shape) in self.fields(name) {
                    self.collect_paths(shape, below(field), depth + 1, paths);
                }
            }
            Shape::Map(of) | Shape::List(of) => self.collect_paths(of, below("{name}"), depth + 1, paths),
            Shape::Text | Shape::Flag | Shape::Whole { .. } | Shape::Real => {}
        }
    }
}

impl Shape {
    pub(crate) fn in_words(&self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::Flag => "true or false",
            Self::Whole { .. } => "a whole number",
            Self::Real => "a number",
            Self::Message(_) | Self::Map(_) => "an object",
            Self::List(_) => "a list",
        }
    }
}

fn fits(shape: &Shape, value: &Value) -> bool {
    match shape {
        Shape::Text => value.is_string(),
        Shape::Flag => value.is_boolean(),
        Shape::Whole { narrow: true } => value.as_i64().is_some_and(|number| i32::try_from(number).is_ok()),
        Shape::Whole { narrow: false } => value.is_i64() || value.is_u64(),
        Shape::Real => value.is_number(),
        Shape::Message(_) | Shape::Map(_) | Shape::List(_) => false,
    }
}

fn value_in_words(value: &Value) -> String {
    match value {
        Value::Null => "nothing".to_owned(),
        Value::Bool(flag) => flag.to_string(),
        Value::Number(number) => number.to_string(),
        Value::String(_) => "text".to_owned(),
        Value::Array(_) => "a list".to_owned(),
        Value::Object(_) => "an object".to_owned(),
    }
}

fn fields_of(message: &MessageDescriptor) -> BTreeMap<String, Shape> {
    let visible = message.fields().filter(|field| !HIDDEN.contains(&field.name()));
    visible.map(|field| (field.json_name().to_owned(), shape_of(&field))).collect()
}

fn shape_of(field: &FieldDescriptor) -> Shape {
    let shape = match field.kind() {
        Kind::Message(entry) if field.is_map() => Shape::Map(Box::new(shape_of(&entry.map_entry_value_field()))),
        Kind::Message(message) => Shape::Message(message.name().to_owned()),
        Kind::Bool => Shape::Flag,
        Kind::Int32 | Kind::Uint32 | Kind::Sint32 => Shape::Whole { narrow: true },
        Kind::Int64 | Kind::Uint64 | Kind::Sint64 => Shape::Whole { narrow: false },
        Kind::Double | Kind::Float => Shape::Real,
        _ => Shape::Text,
    };
    if field.is_list() { Shape::List(Box::new(shape)) } else { shape }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_wrong_field_is_reported_with_its_path_and_the_nearest_name() {
        let schema = Schema::new();
        let mut faults = Vec::new();
        let stage = json!({"stagename": "prod", "variables": {"a": 1}, "tracingEnabled": true});
        schema.check(&Shape::Message("Stage".into()), &stage, "spec", &mut faults);
        let found: Vec<_> = faults.iter().map(|fault| (fault.at.as_str(), fault.hint.as_str())).collect();
        assert_eq!(
            found,
            [("spec.stagename", "did you mean `stageName`"), ("spec.variables[\"a\"]", "put it in quotes")]
        );
    }

    #[test]
    fn names_are_those_of_aws_also_where_they_are_not_camel_case() {
        let schema = Schema::new();
        assert_eq!(schema.fields("Authorizer")["providerARNs"], Shape::List(Box::new(Shape::Text)));
        let mut faults = Vec::new();
        let old = json!({"name": "pool", "providerArns": ["arn:x"]});
        schema.check(&Shape::Message("Authorizer".into()), &old, "", &mut faults);
        assert_eq!(faults[0].hint, "did you mean `providerARNs`");
    }

    #[test]
    fn values_are_converted_only_where_the_field_needs_it() {
        let throttle = json!({"rateLimit": "2.5", "burstLimit": 10.0});
        let mut plan = json!({"description": "5", "throttle": throttle, "quota": {"limit": "1.5", "offset": 0.5}});
        let expected =
            json!({"description": "5", "throttle": {"rateLimit": 2.5, "burstLimit": 10}, "quota": plan["quota"]});
        Schema::new().coerce(&Shape::Message("UsagePlan".into()), &mut plan);
        assert_eq!(plan, expected);
    }

    #[test]
    fn bookkeeping_fields_do_not_exist() {
        let schema = Schema::new();
        assert!(!schema.fields("ApiKey").contains_key("sealedValue"));
        assert!(schema.fields("ApiKey").contains_key("customerId"));
        assert_eq!(
            schema.fields("Stage")["methodSettings"],
            Shape::Map(Box::new(Shape::Message("MethodSetting".into())))
        );
    }
}
