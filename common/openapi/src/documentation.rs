//! Parses and writes AWS documentation parts (`x-amazon-apigateway-documentation`), which `RestApi.documentation` stores as JSON text.
//!
//! Invalid entries and unknown fields are preserved. One such field holds the *details* of an imported file, which parts cannot express.

mod details;
pub(crate) mod import;
mod storage;

use std::{
    collections::{HashMap, hash_map::Entry},
    fmt,
};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use sluice_model::{
    check::text::is_status_code,
    ids::{SHORT_ID_CHARS, id_from_name},
    protocol::Protocol,
};

use crate::{
    path::PathTemplate,
    paths::VERBS,
    source::{Parameters, Resolver},
    text,
};

/// The top-level OpenAPI extension that holds an API's documentation parts.
pub const FIELD: &str = crate::rest_api::DOCUMENTATION;
const PARTS: &str = "documentationParts";

/// The kinds of API element that can be documented, in the order in which AWS's validation error lists them.
pub const TYPES: [&str; 12] = [
    "RESPONSE_BODY",
    "RESPONSE",
    "METHOD",
    "MODEL",
    "AUTHORIZER",
    "RESPONSE_HEADER",
    "RESOURCE",
    "PATH_PARAMETER",
    "REQUEST_BODY",
    "QUERY_PARAMETER",
    "API",
    "REQUEST_HEADER",
];

/// Identifies the API element that a documentation entry describes, like AWS's `DocumentationPartLocation`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Location {
    /// The kind of API element, such as `RESPONSE_BODY`. [`TYPES`] lists the valid values.
    pub r#type: String,
    /// The path of a resource.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// An HTTP method, or `*`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    /// A status code, or `*`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status_code: Option<String>,
    /// The name of a parameter, header, model or authorizer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

impl Location {
    /// Removes empty fields and fills in AWS's defaults, so that equal locations compare equal.
    ///
    /// # Errors
    /// A message, if the type is unknown, or a field is missing or does not apply to the type.
    pub fn normalize(self) -> Result<Self, String> {
        let kind = self.r#type;
        let fields: &[&str] = match kind.as_str() {
            "API" => &[],
            "AUTHORIZER" | "MODEL" => &["name"],
            "RESOURCE" => &["path"],
            "METHOD" => &["path", "method"],
            "PATH_PARAMETER" | "QUERY_PARAMETER" | "REQUEST_HEADER" | "REQUEST_BODY" => &["path", "method", "name"],
            "RESPONSE" | "RESPONSE_BODY" => &["path", "method", "statusCode"],
            "RESPONSE_HEADER" => &["path", "method", "statusCode", "name"],
            _ => return Err(format!("Invalid documentation part location type '{kind}'")),
        };
        let field = |name: &str, value: Option<String>, default: Option<&str>| match (
            fields.contains(&name),
            value.filter(|value| !value.trim().is_empty()),
        ) {
            (true, value) => Ok(value.or_else(|| default.map(str::to_owned))),
            (false, None) => Ok(None),
            (false, Some(_)) => Err(format!("Location field '{name}' is not valid for type '{kind}'")),
        };
        let path = field("path", self.path, Some("/"))?;
        let method = field("method", self.method, Some("*"))?;
        let status_code = field("statusCode", self.status_code, Some("*"))?;
        let name = field("name", self.name, None)?;
        if name.is_none() && fields.contains(&"name") && kind != "REQUEST_BODY" {
            return Err(format!("Location field 'name' is required for type '{kind}'"));
        }
        if let Some(status) = status_code.as_deref().filter(|status| *status != "*" && !is_status_code(status)) {
            return Err(format!("Location field 'statusCode' must be a status code or '*', found '{status}'"));
        }
        Ok(Self { r#type: kind, path, method, status_code, name })
    }

    fn child(&self, kind: &str, name: Option<&str>) -> Self {
        Self { r#type: kind.to_owned(), name: name.map(str::to_owned), ..self.clone() }
    }
}

impl fmt::Display for Location {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "type '{}'", self.r#type)?;
        let fields =
            [("path", &self.path), ("method", &self.method), ("statusCode", &self.status_code), ("name", &self.name)];
        fields.iter().try_for_each(|(name, value)| value.iter().try_for_each(|value| write!(out, ", {name} '{value}'")))
    }
}

/// The documentation of one element. AWS: DocumentationPart.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Part {
    /// The documentation part's ID. If none is stored, it is derived from `location`.
    pub id: String,
    /// The API element that is documented. It is normalized, and unique within the API.
    pub location: Location,
    /// The documentation content: a JSON object, or a string that contains one.
    pub properties: Value,
}

impl Part {
    fn new(location: Location, properties: Value) -> Self {
        Self { id: id_from_name(&location.to_string(), SHORT_ID_CHARS), location, properties }
    }

    fn from_value(value: &Value) -> Result<Self, String> {
        let mut location = value["location"].clone();
        // YAML reads an unquoted status code as a number.
        if let Some(status) = location.get_mut("statusCode").filter(|status| status.is_number()) {
            *status = status.to_string().into();
        }
        let location = Location::deserialize(location).map_err(|error| format!("Invalid location: {error}"))?;
        let mut part = Self::new(location.normalize()?, value.get("properties").cloned().unwrap_or_else(|| json!({})));
        if let Some(id) = value["id"].as_str() {
            id.clone_into(&mut part.id);
        }
        Ok(part)
    }

    /// Returns the properties, parsed if they are JSON text.
    pub fn parsed_properties(&self) -> Value {
        let parsed = self.properties.as_str().and_then(|text| serde_json::from_str(text).ok());
        parsed.unwrap_or_else(|| self.properties.clone())
    }
}

/// The documentation of an API.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Documentation {
    /// The valid documentation parts, oldest first.
    pub parts: Vec<Part>,
    /// The invalid documentation entries, each with its validation error.
    invalid_parts: Vec<(Value, String)>,
    /// The extension's fields other than `documentationParts`, such as `version`.
    other_fields: Map<String, Value>,
}

impl Documentation {
    /// Reads `RestApi.documentation`.
    pub fn parse(text: Option<&str>) -> Self {
        let mut other_fields: Map<String, Value> =
            text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
        let entries = other_fields.shift_remove(PARTS).unwrap_or_default();
        let mut documentation = Self { other_fields, ..Self::default() };
        let mut parts = Vec::new();
        for entry in entries.as_array().into_iter().flatten() {
            match Part::from_value(entry) {
                Ok(part) => parts.push(part),
                Err(reason) => documentation.invalid_parts.push((entry.clone(), reason)),
            }
        }
        documentation.merge(parts);
        documentation
    }

    /// Reads the documentation of an OpenAPI file: its extension if it has one, else its descriptions and summaries.
    ///
    /// Returns `None` if the file is not an API description, or its extension has too many values.
    pub fn from_file(bytes: &[u8]) -> Option<Self> {
        let file = text::parse(bytes, "file", &mut Resolver::new(&Parameters::default())).ok()??;
        if let Some(extension) = file.get(FIELD) {
            let text = extension.as_str().map_or_else(|| extension.to_string(), str::to_owned);
            sluice_model::json::check_weight(text.as_bytes(), sluice_model::json::WEIGHT_MAX).ok()?;
            return Some(Self::parse(Some(&text)));
        }
        let details = details::extract(&file, Protocol::Rest, &PathTemplate::default()).unwrap_or_default();
        let mut documentation = Self::default();
        documentation.merge(parts_of(&file).filter(|part| part.location.path.is_none()).collect());
        documentation.merge(parts_of(&details).filter(|part| part.location.path.is_some()).collect());
        Some(documentation)
    }

    /// Serializes the documentation to the JSON text that `RestApi.documentation` stores.
    pub fn to_text(&self) -> Option<String> {
        let invalid = self.invalid_parts.iter().map(|(entry, _)| entry.clone());
        let entries: Vec<Value> = self.parts.iter().map(|part| json!(part)).chain(invalid).collect();
        if entries.is_empty() && self.other_fields.is_empty() {
            return None;
        }
        let mut fields = self.other_fields.clone();
        fields.insert(PARTS.to_owned(), entries.into());
        Some(Value::Object(fields).to_string())
    }

    /// Returns the extension as AWS exports it for a documentation version.
    pub fn to_extension(&self, version: &str, created_date: &str) -> Value {
        let entry = |part: &Part| json!({"location": part.location, "properties": part.parsed_properties()});
        json!({"version": version, "createdDate": created_date, PARTS: self.parts.iter().map(entry).collect::<Vec<_>>()})
    }

    /// Removes invalid documentation entries, and returns a warning for each.
    pub fn remove_invalid_parts(&mut self) -> Vec<String> {
        self.invalid_parts.drain(..).map(|(_, reason)| format!("Documentation part ignored: {reason}")).collect()
    }

    /// Adds documentation entries and returns their IDs. If an element is already documented, only its entry's properties are replaced.
    pub fn merge(&mut self, parts: Vec<Part>) -> Vec<String> {
        let mut indexes: HashMap<Location, usize> =
            self.parts.iter().map(|part| part.location.clone()).zip(0..).collect();
        let merge_one = |part: Part| match indexes.entry(part.location.clone()) {
            Entry::Occupied(index) => {
                let existing = &mut self.parts[*index.get()];
                existing.properties = part.properties;
                existing.id.clone()
            }
            Entry::Vacant(slot) => {
                slot.insert(self.parts.len());
                let id = part.id.clone();
                self.parts.push(part);
                id
            }
        };
        parts.into_iter().map(merge_one).collect()
    }

    /// Adds the documentation to the standard fields of an exported OpenAPI file, such as `description` and `summary`.
    pub fn annotate(&self, file: &mut Value) {
        for (location, pointer) in elements(file) {
            // The part with the fewest wildcards and the longest path applies.
            let candidates = self.parts.iter().filter(|part| applies(&part.location, &location));
            let best = candidates.max_by_key(|Part { location, .. }| {
                let is_exact = |field: &Option<String>| field.as_deref() != Some("*");
                (location.path.as_ref().map(String::len), is_exact(&location.method), is_exact(&location.status_code))
            });
            let (Some(part), Some(Value::Object(element))) = (best, file.pointer_mut(&pointer)) else { continue };
            let properties = part.parsed_properties();
            let properties = properties.get("info").filter(|_| location.r#type == "API").unwrap_or(&properties);
            let fields = standard_fields(&location).iter();
            element.extend(fields.filter_map(|name| Some(((*name).to_owned(), properties.get(name)?.clone()))));
        }
    }
}

/// Returns a part for each element of `file` that has a description or another standard field.
fn parts_of(file: &Value) -> impl Iterator<Item = Part> {
    elements(file).into_iter().filter_map(move |(location, pointer)| {
        let element = file.pointer(&pointer)?;
        let fields = standard_fields(&location).iter();
        let properties: Map<_, _> =
            fields.filter_map(|name| Some(((*name).to_owned(), element.get(name)?.clone()))).collect();
        if properties.is_empty() {
            return None;
        }
        let properties = if location.r#type == "API" { json!({"info": properties}) } else { properties.into() };
        Some(Part::new(location, properties))
    })
}

/// Returns whether documentation at the location `part` applies to `element`. Parameters and responses inherit documentation from parent
/// paths and wildcards.
fn applies(part: &Location, element: &Location) -> bool {
    if part.r#type != element.r#type || part.name != element.name {
        return false;
    }
    if matches!(part.r#type.as_str(), "API" | "AUTHORIZER" | "METHOD" | "MODEL" | "REQUEST_BODY" | "RESOURCE") {
        return part == element;
    }
    let matches =
        |pattern: &Option<String>, value: &Option<String>| pattern == value || pattern.as_deref() == Some("*");
    let parent = part.path.as_deref().unwrap_or_default().trim_end_matches('/');
    let rest = element.path.as_deref().and_then(|path| path.strip_prefix(parent));
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        && matches(&part.method, &element.method)
        && matches(&part.status_code, &element.status_code)
}

/// Returns the documentation fields that OpenAPI defines for an element.
fn standard_fields(location: &Location) -> &'static [&'static str] {
    match location.r#type.as_str() {
        "API" => &["description", "termsOfService", "contact", "license"],
        "METHOD" => &["tags", "summary", "description", "externalDocs", "deprecated"],
        "MODEL" => &["title", "description"],
        _ => &["description"],
    }
}

/// Lists the elements of a file that can be documented, each with its JSON pointer.
fn elements(file: &Value) -> Vec<(Location, String)> {
    let children = |pointer: &str| -> Vec<(String, String)> {
        let names = file.pointer(pointer).and_then(Value::as_object).into_iter().flat_map(Map::keys);
        names.map(|name| (name.clone(), format!("{pointer}/{}", name.replace('~', "~0").replace('/', "~1")))).collect()
    };
    let root = Location::default();
    let mut found = vec![(root.child("API", None), "/info".to_owned())];
    for (name, pointer) in children("/definitions").into_iter().chain(children("/components/schemas")) {
        found.push((root.child("MODEL", Some(&name)), pointer));
    }
    for (path, item) in children("/paths") {
        for (field, verb) in VERBS {
            let pointer = format!("{item}/{field}");
            let Some(operation) = file.pointer(&pointer) else { continue };
            let method =
                Location { path: Some(path.clone()), method: Some(verb.to_owned()), ..root.child("METHOD", None) };
            found.push((method.child("REQUEST_BODY", None), format!("{pointer}/requestBody")));
            for (index, parameter) in operation["parameters"].as_array().into_iter().flatten().enumerate() {
                let location = match (parameter["in"].as_str(), parameter["name"].as_str()) {
                    (Some("path"), name @ Some(_)) => method.child("PATH_PARAMETER", name),
                    (Some("query"), name @ Some(_)) => method.child("QUERY_PARAMETER", name),
                    (Some("header"), name @ Some(_)) => method.child("REQUEST_HEADER", name),
                    (Some("body"), _) => method.child("REQUEST_BODY", None),
                    _ => continue,
                };
                found.push((location, format!("{pointer}/parameters/{index}")));
            }
            let responses = children(&format!("{pointer}/responses"));
            for (status, pointer) in responses.into_iter().filter(|(status, _)| is_status_code(status)) {
                let response = Location { status_code: Some(status), ..method.child("RESPONSE", None) };
                for (name, pointer) in children(&format!("{pointer}/headers")) {
                    found.push((response.child("RESPONSE_HEADER", Some(&name)), pointer));
                }
                found.push((response, pointer));
            }
            found.push((method, pointer));
        }
    }
    found
}
