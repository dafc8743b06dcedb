//! The input and the output of a rule: a changed field, and the findings about it.

use std::{cell::RefCell, collections::BTreeMap};

use serde_json::{Value, json};
use sluice_compile::Verb;

use super::{
    definition::Definition,
    json,
    schema::{self, Direction, Reasons},
};

/// The results of schema comparisons, by direction and by the names of the old and the new model.
type SchemaCache = RefCell<BTreeMap<(Direction, [String; 2]), Reasons>>;

#[derive(Clone, Copy)]
pub(super) struct Context<'a> {
    pub(super) old: &'a Definition,
    pub(super) new: &'a Definition,
    /// The compared methods or routes. Null for a setting of the whole API, and for a `$connect` that is not defined.
    pub(super) old_route: &'a Value,
    pub(super) new_route: &'a Value,
    /// The HTTP methods of the requests that went to `old_route` and now go to `new_route`.
    pub(super) verbs: &'a [Verb],
    pub(super) serves_mcp: bool,
    pub(super) schemas: &'a SchemaCache,
}

impl<'a> Context<'a> {
    pub(super) fn new(old: &'a Definition, new: &'a Definition, schemas: &'a SchemaCache, serves_mcp: bool) -> Self {
        Self { old, new, old_route: &Value::Null, new_route: &Value::Null, verbs: &[], serves_mcp, schemas }
    }

    /// Compares two entries of `requestModels` or `responseModels`.
    pub(super) fn compare_models(self, direction: Direction, old: &Value, new: &Value) -> Reasons {
        if old == new {
            return Reasons::new();
        }
        let names = [old, new].map(|model| json::text(&model["name"]));
        let compare = || schema::compare(direction, (&self.old.models, names[0]), (&self.new.models, names[1]));
        self.schemas.borrow_mut().entry((direction, names.map(str::to_owned))).or_insert_with(compare).clone()
    }

    pub(super) fn new_integration(self) -> &'a Value {
        self.new_route.get("methodIntegration").unwrap_or(&self.new_route["target"])
    }

    /// Returns whether a template, a mapping or another setting of the new integration contains one of `words`.
    pub(super) fn integration_mentions(self, words: &[&str]) -> bool {
        let settings = self.new_integration().to_string();
        words.iter().any(|word| settings.contains(word))
    }

    /// Returns whether the new integration sends a function the whole request context.
    pub(super) fn sends_proxy_event(self) -> bool {
        self.integration_mentions(&["AWS_PROXY"]) && self.new_integration()["integrationSubtype"].is_null()
    }
}

/// A field, or an entry of a map, whose values differ. An absent value is null.
#[derive(Clone)]
pub(crate) struct Field<'a> {
    pub(super) context: Context<'a>,
    pub(super) kind: &'static str,
    /// For example, `integration.requestTemplates[application/xml]`.
    pub(super) path: String,
    /// The last component of `path`.
    pub(super) name: &'a str,
    pub(super) old: &'a Value,
    pub(super) new: &'a Value,
    /// The messages that contain the field.
    pub(super) old_parent: &'a Value,
    pub(super) new_parent: &'a Value,
}

impl<'a> Field<'a> {
    /// Returns the entries of a map that differ.
    pub(super) fn changed_entries(&self) -> Vec<Self> {
        let entry = |name: &'a str| Self {
            path: format!("{}[{name}]", self.path),
            name,
            old: &self.old[name],
            new: &self.new[name],
            ..self.clone()
        };
        json::keys(self.old, self.new).into_iter().map(entry).filter(|entry| entry.old != entry.new).collect()
    }

    /// Returns the items that only the old list has, separated by commas.
    pub(super) fn removed_items(&self) -> Option<String> {
        let removed = &json::texts(self.old) - &json::texts(self.new);
        (!removed.is_empty()).then(|| Vec::from_iter(removed).join(", "))
    }

    pub(super) fn may_break(&self, message: impl Into<String>) -> Finding {
        Finding::new(self.kind, message, json!([self.path, self.old, self.new]))
    }

    pub(super) fn breaks(&self, message: impl Into<String>) -> Finding {
        self.may_break(message).certain()
    }

    /// Reports a change whose result is unknown. The message omits the values, which can be long or contain secrets.
    pub(super) fn changed(&self) -> Finding {
        let verb = match (self.old, self.new) {
            (Value::Null, _) => "is added",
            (_, Value::Null) => "is removed",
            _ => "changes",
        };
        self.may_break(format!("{} {verb}", self.path))
    }
}

pub(crate) struct Finding {
    pub(super) kind: &'static str,
    pub(super) message: String,
    pub(super) certain: bool,
    /// The values that distinguish this change from any other of its route. The ID is their hash.
    pub(super) evidence: Value,
}

impl Finding {
    pub(super) fn new(kind: &'static str, message: impl Into<String>, evidence: Value) -> Self {
        Self { kind, message: message.into(), certain: false, evidence }
    }

    pub(super) fn certain(self) -> Self {
        Self { certain: true, ..self }
    }

    pub(super) fn with_kind(self, kind: &'static str) -> Self {
        Self { kind, ..self }
    }
}
