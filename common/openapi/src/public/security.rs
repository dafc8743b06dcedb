//! Reduces authorizers to the headers and query parameters in which a caller sends credentials.

use serde_json::{Map, Value, json};

use super::members;
use crate::{
    authorizer::{AUTH_TYPE, UNUSED},
    security::{AUTHORIZER, IAM},
};

/// The prefixes of the identity sources that a caller controls, with their OpenAPI locations.
const SOURCES: [(&str, &str); 4] = [
    ("method.request.header.", "header"),
    ("method.request.querystring.", "query"),
    ("$request.header.", "header"),
    ("$request.querystring.", "query"),
];

pub(super) struct Schemes<'a> {
    definitions: &'a Value,
    used: Map<String, Value>,
}

impl<'a> Schemes<'a> {
    pub(super) fn new(export: &'a Value) -> Self {
        Self { definitions: &export["components"]["securitySchemes"], used: Map::new() }
    }

    /// Converts a security requirement. An authorizer with several identity sources becomes several schemes.
    pub(super) fn requirement(&mut self, requirement: &Value) -> Value {
        let mut public = Map::new();
        for (name, scopes) in members(requirement) {
            for (index, scheme) in schemes(&self.definitions[name]).into_iter().enumerate() {
                let name = if index == 0 { name.clone() } else { format!("{name}.{}", index + 1) };
                public.insert(name.clone(), scopes.clone());
                self.used.insert(name, scheme);
            }
        }
        public.into()
    }

    pub(super) fn into_used(self) -> Map<String, Value> {
        self.used
    }
}

fn schemes(definition: &Value) -> Vec<Value> {
    if definition[AUTH_TYPE] == IAM && definition.get(AUTHORIZER).is_none() {
        return vec![json!({"type": "apiKey", "name": "Authorization", "in": "header", AUTH_TYPE: IAM})];
    }
    let authorizer = &definition[AUTHORIZER];
    let own_header = definition["name"].as_str().filter(|name| *name != UNUSED).map(|name| ("header", name));
    let sources = authorizer["identitySource"].as_str().unwrap_or_default().split(',').filter_map(|source| {
        SOURCES.iter().find_map(|(prefix, location)| Some((*location, source.trim().strip_prefix(prefix)?)))
    });
    let scheme = |(location, name): (&str, &str)| {
        if authorizer["type"] == "jwt" && location == "header" && name.eq_ignore_ascii_case("authorization") {
            json!({"type": "http", "scheme": "bearer", "bearerFormat": "JWT"})
        } else {
            json!({"type": "apiKey", "name": name, "in": location})
        }
    };
    own_header.into_iter().chain(sources).map(scheme).collect()
}
