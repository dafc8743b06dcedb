//! Estimates the peak resident memory of an import.
//!
//! The factors are fitted to measured imports of files that consist mostly of routes, parameters, inline schemas or templates.

use prost::Message;
use sluice_model::Digest;
use sluice_plan::{StateView, contents::Contents};
use sluice_proto::admin::Object;

/// The copies of a file that is rejected before it is loaded.
const REJECTED_COPIES: u64 = 3;
/// The copies of a file's text, from the upload to the Raft log.
const TEXT_COPIES: u64 = 8;
const BYTES_PER_VALUE: u64 = 100;
/// The additional cost of a list or mapping. Schemas consist of many small ones.
const BYTES_PER_COLLECTION: u64 = 400;
/// The cost of a path, an operation or a model, without its contents.
const BYTES_PER_DOCUMENT: u64 = 2_000;
/// The cost of a typical YAML alias, and that of the largest expansion that the parser allows.
const BYTES_PER_ALIAS: u64 = 64 << 10;
const ALIAS_BYTES_MAX: u64 = 128 << 20;
/// The additional cost of each encoded byte of a method or route, whose parameters and responses are small maps.
const MAP_FACTOR: u64 = 50;
/// The limit on that cost. A longer method consists mostly of templates.
const MAP_BYTES_MAX: u64 = 16_000;

/// Returns the estimate for an uncompressed OpenAPI file, without the expansion of its `$ref`s.
pub(crate) fn for_file(file: &[u8], file_name: &str) -> u64 {
    let size = file.len() as u64;
    let Some(counts) = sluice_openapi::count_nodes(file, file_name) else { return size * REJECTED_COPIES };
    size * TEXT_COPIES
        + counts.values as u64 * BYTES_PER_VALUE
        + counts.collections as u64 * BYTES_PER_COLLECTION
        + counts.definitions as u64 * BYTES_PER_DOCUMENT
        + ALIAS_BYTES_MAX.min(counts.aliases as u64 * BYTES_PER_ALIAS)
}

/// Returns the estimate for the OpenAPI files of an `apply`. It loads them one at a time, and retains only their encoded documents.
pub(crate) fn for_objects(objects: &[Object]) -> u64 {
    let files = objects.iter().filter_map(|object| Some((object.openapi.as_ref()?, &object.source)));
    let mut retained = 0;
    let mut peak = 0;
    for (text, name) in files {
        peak = peak.max(retained + for_file(text.as_bytes(), name));
        retained += text.len() as u64 * TEXT_COPIES;
    }
    peak
}

/// Returns the estimate for planning and committing a parsed file.
pub(crate) fn for_contents(contents: &Contents) -> u64 {
    fn total(documents: &[impl Message], map_factor: u64) -> u64 {
        let sizes = documents.iter().map(|document| document.encoded_len() as u64);
        sizes.map(|size| BYTES_PER_DOCUMENT + size * TEXT_COPIES + MAP_BYTES_MAX.min(size * map_factor)).sum()
    }
    total(&contents.resources, 0)
        + total(&contents.models, 0)
        + total(&contents.methods, MAP_FACTOR)
        + total(&contents.routes, MAP_FACTOR)
}

/// Returns the estimate for loading a stored API, as an update or a copy does.
pub(crate) fn for_stored_api(view: &StateView, api_id: &str) -> u64 {
    let Some((_, api)) = view.api_row(api_id) else { return 0 };
    let parts = api.parts.iter().filter_map(|digest| view.part(&Digest::from_slice(digest)?));
    parts.map(|part| part.entries.len() as u64 * BYTES_PER_DOCUMENT).sum()
}
