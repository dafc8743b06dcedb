//! Converts OpenAPI 3.0 schemas to JSON Schema 2020-12, which MCP requires.

use std::collections::VecDeque;

use serde_json::{Map, Value, json};

use crate::schema::{composition::is_read_only, in_unicode_mode};

const MODELS: &str = "#/components/schemas";
const MODEL_PREFIX: &str = "#/components/schemas/";
/// The size of one tool's models above which further ones accept any value. Some APIs link all of their models.
const MODELS_BYTES_MAX: usize = 64 * 1024;

/// Converts the schemas of one tool, and collects the models that they refer to.
pub(super) struct SchemaConverter<'a> {
    models: &'a Value,
    used: Map<String, Value>,
    /// The used models that are not converted yet, nearest first.
    pending: VecDeque<String>,
}

impl<'a> SchemaConverter<'a> {
    pub(super) fn new(file: &'a Value) -> Self {
        Self { models: &file["components"]["schemas"], used: Map::new(), pending: VecDeque::new() }
    }

    fn convert(&mut self, schema: &Value) -> Value {
        self.convert_part(schema, &Value::Null)
    }

    /// Converts a schema. `owner` is the one whose `allOf` lists it, or null.
    fn convert_part(&mut self, schema: &Value, owner: &Value) -> Value {
        let keywords = match schema {
            Value::Object(keywords) => keywords,
            Value::Array(schemas) => return schemas.iter().map(|schema| self.convert(schema)).collect(),
            Value::Bool(_) => return schema.clone(),
            _ => return json!({}),
        };
        let mut converted = Map::new();
        for (keyword, value) in keywords {
            let (keyword, value) = match (keyword.as_str(), value) {
                ("$ref", _) => ("$ref", self.reference(value)),
                ("example", _) => ("examples", Some(json!([value]))),
                ("examples", _) => ("examples", value.is_array().then(|| value.clone())),
                ("required", _) => ("required", self.required(value, [schema, owner])),
                ("allOf", Value::Array(parts)) => {
                    ("allOf", Some(parts.iter().map(|part| self.convert_part(part, schema)).collect()))
                }
                ("pattern", _) => ("pattern", value.as_str().and_then(in_unicode_mode).map(Value::from)),
                ("patternProperties", _) => {
                    // The empty pattern allows every name.
                    let named = value.as_object().into_iter().flatten().map(|(pattern, schema)| {
                        in_unicode_mode(pattern).map_or((String::new(), json!({})), |name| (name, self.convert(schema)))
                    });
                    ("patternProperties", Some(Value::Object(named.collect())))
                }
                ("nullable" | "discriminator", _) | ("exclusiveMinimum" | "exclusiveMaximum", Value::Bool(_)) => {
                    continue;
                }
                ("minimum", _) if schema["exclusiveMinimum"] == true => ("exclusiveMinimum", Some(value.clone())),
                ("maximum", _) if schema["exclusiveMaximum"] == true => ("exclusiveMaximum", Some(value.clone())),
                ("type", Value::String(_)) if schema["nullable"] == true => ("type", Some(json!([value, "null"]))),
                ("items", Value::Array(_)) => ("prefixItems", Some(self.convert(value))),
                ("additionalItems", _) => ("items", schema["items"].is_array().then(|| self.convert(value))),
                ("properties" | "definitions" | "$defs" | "dependentSchemas", _) => {
                    let named = value.as_object().into_iter().flatten();
                    let named = named.map(|(name, schema)| (name.clone(), self.convert(schema)));
                    (keyword.as_str(), Some(Value::Object(named.collect())))
                }
                (
                    "items"
                    | "prefixItems"
                    | "contains"
                    | "additionalProperties"
                    | "propertyNames"
                    | "anyOf"
                    | "oneOf"
                    | "not"
                    | "if"
                    | "then"
                    | "else"
                    | "unevaluatedItems"
                    | "unevaluatedProperties",
                    _,
                ) => (keyword.as_str(), Some(self.convert(value))),
                (keyword, _) => (keyword, Some(value.clone())),
            };
            converted.extend(value.map(|value| (keyword.to_owned(), value)));
        }
        if let Some(pattern) = schema["pattern"].as_str().filter(|_| !converted.contains_key("pattern")) {
            let text = format!("{}\n\nMust match {pattern}", schema["description"].as_str().unwrap_or_default());
            converted.insert("description".to_owned(), text.trim_start().into());
        }
        converted.into()
    }

    /// Returns the required properties that are not read-only in one of `schemas`.
    fn required(&self, names: &Value, schemas: [&Value; 2]) -> Option<Value> {
        let resolve = |(), reference: &str| Some(((), self.models.pointer(reference.strip_prefix(MODELS)?)?));
        let is_sent = |name: &&str| !schemas.iter().any(|schema| is_read_only(((), *schema), name, &resolve));
        Some(names.as_array()?.iter().filter_map(Value::as_str).filter(is_sent).collect())
    }

    /// Converts the schema of an argument. A reference to a model is replaced by the model, because many clients read only the
    /// argument's own `type`.
    pub(super) fn convert_argument(&mut self, schema: &Value) -> Map<String, Value> {
        let name = schema["$ref"].as_str().and_then(|reference| reference.strip_prefix(MODEL_PREFIX));
        match self.convert(name.and_then(|name| self.models.get(name)).unwrap_or(schema)) {
            Value::Object(keywords) => keywords,
            _ => Map::new(),
        }
    }

    /// Returns the value of `$defs`.
    pub(super) fn into_definitions(mut self) -> Map<String, Value> {
        let mut bytes = 0;
        while let Some(name) = self.pending.pop_front().filter(|_| bytes < MODELS_BYTES_MAX) {
            let model = self.convert(&self.models[&name]);
            bytes += model.to_string().len();
            self.used.insert(name, model);
        }
        self.used
    }

    fn reference(&mut self, reference: &Value) -> Option<Value> {
        let path = reference.as_str()?.strip_prefix(MODEL_PREFIX)?;
        let name = path.split('/').next()?;
        if !self.used.contains_key(name) {
            self.used.insert(name.to_owned(), json!({}));
            self.pending.push_back(name.to_owned());
        }
        Some(format!("#/$defs/{path}").into())
    }
}
