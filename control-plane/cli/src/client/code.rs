//! Uploads and downloads function code.

use std::time::Duration;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use futures_util::{TryStreamExt as _, stream};
use sluice_model::limits::{CODE_CHUNK_BYTES, FUNCTION_ZIP_BYTES_MAX};
use sluice_proto::{
    admin::{DownloadCodeRequest, UploadCodeRequest},
    model::FunctionCode,
};
use sluice_rpc::admin::functions_client::FunctionsClient;
use tonic::Request;

use super::{session::Session, streamed};
use crate::{error::CliError, input::archive::Archive};

/// The time for transferring an archive, unless `--timeout` is longer.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(600);

impl Session {
    /// Returns the archive with this digest, if the cluster has it.
    pub(crate) async fn find_code(&self, sha256: &str) -> Result<Option<FunctionCode>, CliError> {
        self.find_archive(UploadCodeRequest { sha256: sha256.to_owned(), ..Default::default() }).await
    }

    async fn find_archive(&self, digest: UploadCodeRequest) -> Result<Option<FunctionCode>, CliError> {
        let look_up = async |channel, request: Request<UploadCodeRequest>| {
            FunctionsClient::new(channel).upload_code(request.map(|message| stream::iter([message]))).await
        };
        Ok(self.client.read(self.timeout, digest, look_up).await?.code)
    }

    /// Stores an archive, unless the cluster already has it.
    ///
    /// # Errors
    /// The cluster rejects the archive, does not support uploads, or cannot be reached.
    pub(crate) async fn upload_code(&self, archive: &Archive) -> Result<FunctionCode, CliError> {
        self.upload_team_code(archive, "").await
    }

    /// Like [`Session::upload_code`], for `team` unless that is empty.
    pub(crate) async fn upload_team_code(&self, archive: &Archive, team: &str) -> Result<FunctionCode, CliError> {
        let digest = UploadCodeRequest { sha256: archive.sha256.clone(), chunk: Vec::new(), team: team.to_owned() };
        if let Some(code) = self.find_archive(digest.clone()).await? {
            return Ok(code);
        }
        let upload = async |channel, request: Request<()>| {
            let chunks = archive.bytes.chunks(CODE_CHUNK_BYTES).map(|chunk| archive.bytes.slice_ref(chunk));
            let chunks = chunks.collect::<Vec<_>>().into_iter();
            let messages = chunks.map(|chunk| UploadCodeRequest { chunk: chunk.into(), ..Default::default() });
            let messages = stream::iter([digest.clone()].into_iter().chain(messages));
            FunctionsClient::new(channel).upload_code(request.map(|()| messages)).await
        };
        Ok(self.client.read(self.timeout.max(TRANSFER_TIMEOUT), (), upload).await?.code.unwrap_or_default())
    }

    /// Like [`Session::upload_code`], but returns a small archive inline while the cluster has a node of release 0.1.0.
    ///
    /// # Errors
    /// The same errors as [`Session::upload_code`].
    pub(crate) async fn upload_or_inline_code(&self, archive: &Archive) -> Result<FunctionCode, CliError> {
        match self.upload_code(archive).await {
            Err(error) if matches!(error.code.as_str(), "level" | "unimplemented") => {
                let size = archive.bytes.len();
                if size > FUNCTION_ZIP_BYTES_MAX {
                    let limit = format!("the limit is {FUNCTION_ZIP_BYTES_MAX} until every node is upgraded");
                    let message = format!("the archive has {size} bytes, but {limit}: {}", error.message);
                    return Err(CliError { message, ..error });
                }
                Ok(FunctionCode { zip_file: STANDARD.encode(&archive.bytes), ..FunctionCode::default() })
            }
            result => result,
        }
    }

    /// Downloads an archive and verifies its digest.
    ///
    /// # Errors
    /// The cluster does not have the archive, or cannot be reached.
    pub(crate) async fn download_code(&self, sha256: &str) -> Result<Archive, CliError> {
        let download = async |channel, request: Request<DownloadCodeRequest>| {
            let chunks = streamed(FunctionsClient::new(channel).download_code(request).await?)?;
            chunks.map_ok(|reply| reply.chunk).try_concat().await.map(tonic::Response::new)
        };
        let request = DownloadCodeRequest { sha256: sha256.to_owned() };
        let archive = Archive::new(self.client.read(self.timeout.max(TRANSFER_TIMEOUT), request, download).await?);
        if archive.sha256 != sha256 {
            let found = archive.sha256;
            return Err(CliError::failed(format!("expected code with the digest {sha256}, found {found}; try again")));
        }
        Ok(archive)
    }
}
