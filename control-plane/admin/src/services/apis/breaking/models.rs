//! The schemas of an API's models, with digests that change whenever a model or one that it refers to does.

use std::{
    cell::OnceCell,
    collections::{BTreeMap, BTreeSet},
};

use serde_json::{Value, json};
use sluice_model::check::model::BUILT_IN;

use super::json;

pub(super) struct Models(BTreeMap<String, ModelSchema>);

#[derive(Default)]
struct ModelSchema {
    value: Value,
    references: BTreeSet<String>,
    /// The names of the properties that any part of the schema declares or requires.
    properties: BTreeSet<String>,
    own_digest: String,
    /// Also covers the referenced models.
    digest: OnceCell<String>,
}

impl Models {
    /// Parses pairs of a name and a schema.
    pub(super) fn new(own: Vec<(String, String)>) -> Self {
        let all = BUILT_IN.into_iter().map(|(name, text)| (name.to_owned(), text.to_owned())).chain(own);
        Self(all.map(|(name, text)| (name, ModelSchema::new(&text))).collect())
    }

    pub(super) fn get(&self, name: &str) -> Option<&Value> {
        self.0.get(name).map(|schema| &schema.value)
    }

    /// Converts a map of model names to a map of `{name, digest}`.
    pub(super) fn resolve(&self, names: &Value) -> Value {
        let resolve = |name: &str| {
            let compute = || json::digest(self.reachable(name).map(|schema| schema.own_digest.as_str()).collect());
            json!({"name": name, "digest": self.0.get(name).map(|schema| schema.digest.get_or_init(compute))})
        };
        json::entries(names).map(|(key, name)| (key, resolve(json::text(name)))).collect()
    }

    /// Returns the property names that occur anywhere in a model, also through `$ref`.
    pub(super) fn properties(&self, name: &str) -> BTreeSet<&str> {
        self.reachable(name).flat_map(|schema| &schema.properties).map(String::as_str).collect()
    }

    fn reachable<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a ModelSchema> + use<'a> {
        let mut found = BTreeMap::new();
        let mut pending = Vec::from_iter(self.0.get_key_value(name));
        while let Some((name, schema)) = pending.pop() {
            if found.insert(name, schema).is_none() {
                pending.extend(schema.references.iter().filter_map(|name| self.0.get_key_value(name)));
            }
        }
        found.into_values()
    }
}

impl ModelSchema {
    fn new(text: &str) -> Self {
        let mut value = serde_json::from_str(text).unwrap_or_default();
        let mut schema = Self::default();
        schema.normalize(&mut value);
        Self { own_digest: json::digest(value.clone()), value, ..schema }
    }

    /// Removes descriptions and the API IDs in references, and collects the references and the property names.
    fn normalize(&mut self, value: &mut Value) {
        if let Some(items) = value.as_array_mut() {
            return items.iter_mut().for_each(|item| self.normalize(item));
        }
        if let Some((_, target)) =
            json::text(&value["$ref"]).split_once("/models/").filter(|(url, _)| !url.contains('#'))
        {
            self.references.extend(target.split('#').next().map(str::to_owned));
            value["$ref"] = format!("/models/{target}").into();
        }
        self.properties.extend(json::entries(&value["properties"]).map(|(name, _)| name.clone()));
        self.properties.extend(json::texts(&value["required"]).into_iter().map(str::to_owned));
        let Some(fields) = value.as_object_mut() else { return };
        fields.retain(|key, value| !(matches!(key.as_str(), "description" | "title") && value.is_string()));
        for (key, value) in fields {
            match (key.as_str(), value) {
                // These hold data instead of schemas.
                ("enum" | "const", _) => {}
                // The keys below these are names instead of keywords.
                ("properties" | "definitions" | "$defs", Value::Object(named)) => {
                    named.values_mut().for_each(|schema| self.normalize(schema));
                }
                (_, value) => self.normalize(value),
            }
        }
    }
}
