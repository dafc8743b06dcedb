//! Generates and caches the files of a published stage: OpenAPI, a Postman collection and SDKs.

use std::{
    collections::VecDeque,
    io::{Read as _, Write as _},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use http::{StatusCode, header, request};
use serde_json::{Value, json};
use sluice_model::portal::visibility::is_public;
use sluice_pipeline::PortalVisit;
use sluice_proto::{
    model::PortalStage,
    portal::{Download, Reference},
};
use sluice_sdk::{Language, Options};
use tokio::sync::Semaphore;
use tracing::warn;

use crate::{
    address::StageAddress,
    response::{self, PortalError, PortalResult},
};

pub(crate) const PREFIX: &str = "/downloads/";

const CACHE_BYTES_MAX: usize = 64 * 1024 * 1024;
const CACHE_FILES_MAX: usize = 512;
/// How long a download request may wait for its turn to generate a file.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug, Clone, Copy)]
enum Format {
    OpenApi,
    Postman,
    Sdk(Language),
}

impl Format {
    fn all() -> impl Iterator<Item = Self> {
        [Self::OpenApi, Self::Postman].into_iter().chain(Language::AVAILABLE.iter().copied().map(Self::Sdk))
    }

    fn file_name(self) -> String {
        match self {
            Self::OpenApi => "openapi.json".to_owned(),
            Self::Postman => "postman.json".to_owned(),
            Self::Sdk(language) => format!("sdk-{}.zip", language.id()),
        }
    }

    fn label(self) -> String {
        match self {
            Self::OpenApi => "OpenAPI".to_owned(),
            Self::Postman => "Postman collection".to_owned(),
            Self::Sdk(language) => format!("{} SDK", language.display_name()),
        }
    }
}

pub(crate) fn list(stage: &PortalStage) -> Vec<Download> {
    let path = |format: Format| format!("{PREFIX}{}/{}/{}", stage.api_id, stage.stage, format.file_name());
    Format::all().map(|format| Download { label: format.label(), path: path(format) }).collect()
}

#[derive(Debug)]
struct File {
    /// The `ETag` and cache key: a hash of everything from which the file was generated.
    etag: String,
    content_type: &'static str,
    body: Bytes,
    /// The gzip-compressed body. Empty if the file is already a compressed archive.
    gzip: Bytes,
}

/// Generates and caches downloadable files. Only one is generated at a time, so that visitors cannot occupy more than one core.
#[derive(Debug)]
pub(crate) struct Downloads {
    cache: Arc<Mutex<VecDeque<Arc<File>>>>,
    generator: Arc<Semaphore>,
}

impl Default for Downloads {
    fn default() -> Self {
        Self { cache: Arc::default(), generator: Arc::new(Semaphore::new(1)) }
    }
}

impl Downloads {
    pub(crate) async fn serve(&self, visit: &PortalVisit, parts: &request::Parts) -> PortalResult {
        let found = StageAddress::from_path(visit, &parts.uri.path()[PREFIX.len()..]);
        let (stage, name) = found.ok_or_else(PortalError::not_found)?;
        let format = Format::all().find(|format| name.strip_prefix('/') == Some(format.file_name().as_str()));
        let reference = visit.snapshot.portals.reference(&stage.published.settings);
        let reference = reference.filter(|reference| !reference.openapi_gzip.is_empty());
        let (format, reference) = format.zip(reference).ok_or_else(PortalError::not_found)?;
        let file = self.get(format, Arc::clone(reference), stage.url()).await?;
        let mut response = response::content(file.content_type, file.body.clone());
        let accepts_gzip =
            response::header_text(parts, header::ACCEPT_ENCODING).split(',').any(|coding| coding.trim() == "gzip");
        if accepts_gzip && !file.gzip.is_empty() {
            *response.body_mut() = file.gzip.clone();
            response::append(&mut response, header::CONTENT_ENCODING, "gzip");
        }
        let title: String = reference
            .title
            .chars()
            .take(60)
            .map(|char| if char.is_ascii_alphanumeric() { char } else { '-' })
            .collect();
        let stage_name = stage.published.settings.stage.trim_start_matches('$');
        let disposition = format!("attachment; filename=\"{title}-{stage_name}-{}\"", format.file_name());
        response::append(&mut response, header::CONTENT_DISPOSITION, &disposition);
        let cache_control = if is_public(&stage.published.settings) { "no-cache" } else { "private, no-store" };
        Ok(response::cacheable(response, parts, &file.etag, cache_control))
    }

    async fn get(&self, format: Format, reference: Arc<Reference>, url: String) -> Result<Arc<File>, PortalError> {
        let inputs = format!("{} {} {url} ", env!("CARGO_PKG_VERSION"), format.file_name());
        let hash = blake3::hash(&[inputs.as_bytes(), &reference.source_digest].concat());
        let etag = format!("W/\"{}\"", &hash.to_hex()[..32]);
        let cached =
            || self.cache.lock().unwrap_or_else(PoisonError::into_inner).iter().find(|file| file.etag == etag).cloned();
        if let Some(file) = cached() {
            return Ok(file);
        }
        let permit = tokio::time::timeout(QUEUE_TIMEOUT, Arc::clone(&self.generator).acquire_owned()).await;
        let busy = || PortalError::new(StatusCode::SERVICE_UNAVAILABLE, "the portal is busy; try again shortly");
        let permit = permit.ok().and_then(Result::ok).ok_or_else(busy)?;
        if let Some(file) = cached() {
            return Ok(file);
        }
        let cache = Arc::clone(&self.cache);
        // The task holds the permit and fills the cache, because it continues if the client disconnects.
        let generated = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            let file = Arc::new(generate(format, &reference, &url, etag)?);
            insert(&mut cache.lock().unwrap_or_else(PoisonError::into_inner), Arc::clone(&file));
            Ok::<_, GenerateError>(file)
        });
        generated.await.unwrap_or_else(|error| Err(error.into())).map_err(|error| {
            warn!(file = format.file_name(), %error, "cannot generate a portal download");
            PortalError::new(StatusCode::INTERNAL_SERVER_ERROR, "this file cannot be generated for this API")
        })
    }
}

fn insert(cache: &mut VecDeque<Arc<File>>, file: Arc<File>) {
    cache.push_back(file);
    let bytes = |cache: &VecDeque<Arc<File>>| cache.iter().map(|file| file.body.len() + file.gzip.len()).sum::<usize>();
    while cache.len() > CACHE_FILES_MAX || cache.len() > 1 && bytes(cache) > CACHE_BYTES_MAX {
        cache.pop_front();
    }
}

type GenerateError = Box<dyn std::error::Error + Send + Sync>;

fn generate(format: Format, reference: &Reference, url: &str, etag: String) -> Result<File, GenerateError> {
    let mut text = Vec::new();
    GzDecoder::new(&reference.openapi_gzip[..]).read_to_end(&mut text)?;
    let mut openapi: serde_json::Map<String, Value> = serde_json::from_slice(&text)?;
    openapi.shift_insert(openapi.len().min(2), "servers".to_owned(), json!([{"url": url}]));
    let openapi = Value::Object(openapi);
    let document = match format {
        Format::OpenApi => openapi,
        Format::Postman => sluice_sdk::postman_collection(&openapi),
        Format::Sdk(language) => {
            let body = sluice_sdk::generate(&openapi, language, &Options::default())?.zip()?.into();
            return Ok(File { etag, content_type: "application/zip", body, gzip: Bytes::new() });
        }
    };
    let body = serde_json::to_vec_pretty(&document)?;
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(&body)?;
    Ok(File { etag, content_type: "application/json", gzip: encoder.finish()?.into(), body: body.into() })
}
