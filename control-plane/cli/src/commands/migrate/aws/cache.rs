//! Caches everything that a run reads from AWS, so that its passes see the same state and no read can fail after a write.

use std::{cell::RefCell, collections::HashMap, fs, path::PathBuf};

use bytes::Bytes;
use tempfile::{NamedTempFile, TempPath};

use crate::error::CliError;

/// The region and URL of a request, and the operation and body of a POST request.
type RequestKey = (String, Option<(String, Bytes)>);

#[derive(Default)]
pub(super) struct SourceCache {
    responses: RefCell<HashMap<RequestKey, Result<Bytes, CliError>>>,
    /// The code archives by digest. They are files, because an account's code may not fit in memory.
    archives: RefCell<HashMap<String, Result<TempPath, CliError>>>,
}

impl SourceCache {
    pub(super) async fn response(
        &self,
        key: RequestKey,
        fetch: impl Future<Output = Result<Bytes, CliError>>,
    ) -> Result<Bytes, CliError> {
        if let Some(result) = self.responses.borrow().get(&key) {
            return result.clone();
        }
        let result = fetch.await;
        self.responses.borrow_mut().insert(key, result.clone());
        result
    }

    pub(super) async fn archive(
        &self,
        sha256: &str,
        download: impl Future<Output = Result<Bytes, CliError>>,
    ) -> Result<Bytes, CliError> {
        if !self.archives.borrow().contains_key(sha256) {
            let result = download.await.and_then(|archive| save(&archive));
            self.archives.borrow_mut().insert(sha256.to_owned(), result);
        }
        let path = self.archives.borrow()[sha256].as_ref().map(PathBuf::from).map_err(CliError::clone)?;
        fs::read(&path).map(Bytes::from).map_err(|error| CliError::file(&path, &error))
    }
}

fn save(archive: &[u8]) -> Result<TempPath, CliError> {
    let file = NamedTempFile::new().map_err(|error| CliError::file(&std::env::temp_dir(), &error))?;
    fs::write(&file, archive).map_err(|error| CliError::file(file.path(), &error))?;
    Ok(file.into_temp_path())
}
