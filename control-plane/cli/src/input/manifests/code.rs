//! `code.path` of a function or layer: a zip file or directory on this machine, which is uploaded before the files are applied.

use std::path::Path;

use serde_json::{Map, Value};

use super::Reader;
use crate::input::archive::Archive;

/// Returns whether objects of this kind refer to code archives.
pub(crate) fn has_code(kind: &str) -> bool {
    matches!(kind, "Function" | "Layer")
}

/// Returns the `code` mappings of a spec, its versions and their layers, with their field paths.
pub(crate) fn code_fields(spec: &mut Map<String, Value>) -> Vec<(String, &mut Map<String, Value>)> {
    let mut found = Vec::new();
    for (name, value) in spec {
        match (name.as_str(), value) {
            ("code", Value::Object(code)) => found.push(("code".to_owned(), code)),
            ("versions", Value::Object(versions)) => {
                found.extend(
                    versions.iter_mut().flat_map(|(number, version)| nested(format!("versions[{number:?}]"), version)),
                );
            }
            ("layers", Value::Array(layers)) => {
                found.extend(
                    layers.iter_mut().enumerate().flat_map(|(index, layer)| nested(format!("layers[{index}]"), layer)),
                );
            }
            _ => {}
        }
    }
    found
}

fn nested(prefix: String, object: &mut Value) -> Vec<(String, &mut Map<String, Value>)> {
    let fields = object.as_object_mut().into_iter().flat_map(code_fields);
    fields.map(|(field, code)| (format!("{prefix}.{field}"), code)).collect()
}

impl Reader<'_> {
    /// Replaces each `path` with the digest of its archive.
    pub(super) fn code_paths(&mut self, directory: &Path, source: &str, spec: &mut Map<String, Value>) {
        for (field, code) in code_fields(spec) {
            let Some(path) = code.remove("path") else { continue };
            let archive = match path.as_str() {
                _ if !code.is_empty() => Err("path cannot be combined with other fields of code".to_owned()),
                None | Some("") => {
                    Err("expected the name of a zip file or directory, relative to this file".to_owned())
                }
                Some(path) => Archive::read(&directory.join(path)).map_err(|error| error.message),
            };
            match archive {
                Ok(archive) => {
                    code.insert("sha256".to_owned(), archive.sha256.clone().into());
                    self.archives.push((format!("{source}.spec.{field}.path"), archive));
                }
                Err(message) => self.problem(&format!("{source}.spec.{field}.path"), message, ""),
            }
        }
    }
}
