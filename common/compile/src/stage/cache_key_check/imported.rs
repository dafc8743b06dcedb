//! Reads the credentials and parameters of an operation from the details that an import stores in the API's documentation.
//!
//! `sluice-openapi` writes the details, in the shape of OpenAPI 3. Anyone who edits the API can change them, so they may have any shape.

use std::io::Read as _;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use flate2::read::GzDecoder;
use serde::Deserialize;
use serde_json::Value;
use sluice_model::json::check_weight;

use super::AUTHORIZATION;
use crate::{api::method::CompiledMethod, routing::verb::MethodVerb};

/// The limits within which an import stores details.
const BYTES_MAX: u64 = 8 << 20;
const WEIGHT_MAX: usize = 1_000_000;

#[derive(Default, Deserialize)]
pub(super) struct ImportedDetails {
    #[serde(default, rename = "x-sluice-details")]
    details: Value,
}

impl ImportedDetails {
    pub(super) fn parse(documentation: Option<&str>) -> Self {
        match documentation.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default() {
            Self { details: Value::String(text) } => Self { details: decompress(&text).unwrap_or_default() },
            plain => plain,
        }
    }

    /// Returns the cache key parameters that carry the credentials which the backend checks.
    pub(super) fn credentials(&self, method: &CompiledMethod) -> Vec<String> {
        let requirements = self.operation(method)["security"].as_array().into_iter().flatten();
        let credentials = requirements.flat_map(names).filter_map(|name| {
            let scheme = self.details["securitySchemes"].get(name)?;
            match scheme["in"].as_str().filter(|_| scheme["type"] == "apiKey").map(str::to_ascii_lowercase).as_deref() {
                Some("cookie") => Some("method.request.header.Cookie".to_owned()),
                Some(location) => parameter(location, scheme["name"].as_str()?),
                None => Some(AUTHORIZATION.to_owned()),
            }
        });
        credentials.collect()
    }

    /// Returns the parameters that the method cannot declare itself: those of a route, and the properties of an object in the query.
    pub(super) fn parameters(&self, method: &CompiledMethod) -> Vec<String> {
        let mut found = Vec::new();
        for source in self.operation(method)["parameters"].as_array().into_iter().flatten() {
            let (Some(location), Some(name)) = (source["in"].as_str(), source["name"].as_str()) else { continue };
            found.extend(parameter(location, name).filter(|_| method.route.is_some()));
            let properties = names(&source["schema"]["properties"]).filter(|_| location == "query");
            found.extend(properties.filter_map(|property| match source["style"].as_str() {
                Some("deepObject") => parameter(location, &format!("{name}[{property}]")),
                _ => parameter(location, property).filter(|_| source["explode"] != false),
            }));
        }
        found
    }

    fn operation(&self, method: &CompiledMethod) -> &Value {
        let item = &self.details["paths"][format!("/{}", method.resource.path.trim_start_matches('/'))];
        match method.verb {
            MethodVerb::Exact(verb) => &item[verb.as_str().to_ascii_lowercase()],
            MethodVerb::Any => &item["x-amazon-apigateway-any-method"],
        }
    }
}

fn parameter(location: &str, name: &str) -> Option<String> {
    match location {
        "query" => Some(format!("method.request.querystring.{name}")),
        "header" => Some(format!("method.request.header.{name}")),
        _ => None,
    }
}

fn names(object: &Value) -> impl Iterator<Item = &String> {
    object.as_object().into_iter().flat_map(|members| members.keys())
}

/// Decodes large details, which are gzipped JSON in Base64.
fn decompress(text: &str) -> Option<Value> {
    let (compressed, mut json) = (STANDARD.decode(text).ok()?, Vec::new());
    GzDecoder::new(&compressed[..]).take(BYTES_MAX).read_to_end(&mut json).ok()?;
    check_weight(&json, WEIGHT_MAX).ok()?;
    serde_json::from_slice(&json).ok()
}
