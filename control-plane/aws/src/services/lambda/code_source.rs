//! The archive of a function or layer, which is either in the request or in S3.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use serde::Deserialize;
use sluice_admin::OutsideError;
use sluice_model::limits::CODE_ARCHIVE_BYTES_MAX;
use sluice_proto::model::FunctionCode;
use tokio::sync::{Semaphore, SemaphorePermit};
use tonic::Status;

use super::{
    errors::invalid_parameter,
    settings::{OtherMembers, non_empty},
};
use crate::{
    client::AdminClient,
    error::{AwsError, OperationError, Result},
};

/// Limits the archives from S3 that are in memory at once. The port's budget covers only request bodies.
static S3_ARCHIVES: Semaphore = Semaphore::const_new(4);
const PERMIT_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(30);

/// AWS's `FunctionCode` and `LayerVersionContentInput`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct CodeSource {
    zip_file: Option<String>,
    s3_bucket: Option<String>,
    s3_key: Option<String>,
    s3_object_version: Option<String>,
    s3_object_storage_mode: Option<String>,
    #[serde(flatten)]
    other: OtherMembers,
}

/// A zip archive in memory.
pub(super) struct Archive {
    bytes: Bytes,
    _permit: Option<SemaphorePermit<'static>>,
}

impl Archive {
    pub(super) async fn upload(self, admin: &AdminClient) -> Result<FunctionCode> {
        admin.upload_code(self.bytes).await
    }
}

impl CodeSource {
    /// Decodes the archive, or reads it from S3 in `region` with the caller's rights.
    pub(super) async fn read(self, admin: &AdminClient, region: Option<&str>) -> Result<Archive> {
        self.other.reject_unsupported()?;
        if let Some(mode) = self.s3_object_storage_mode.filter(|mode| !["", "COPY"].contains(&mode.as_str())) {
            let message = format!("Sluice does not support S3ObjectStorageMode {mode}: it stores a copy, so use COPY");
            return Err(invalid_parameter(message).into());
        }
        let location = [self.s3_bucket, self.s3_key, self.s3_object_version].map(|member| non_empty(member.as_ref()));
        let message = match (self.zip_file.filter(|encoded| !encoded.is_empty()), location) {
            (Some(encoded), [None, None, None]) => {
                let bytes =
                    STANDARD.decode(encoded).map_err(|_| AwsError::serialization("ZipFile is not valid Base64"))?;
                return Ok(Archive { bytes: bytes.into(), _permit: None });
            }
            (None, [Some(bucket), Some(key), version]) => {
                let Ok(Ok(permit)) = tokio::time::timeout(PERMIT_TIMEOUT, S3_ARCHIVES.acquire()).await else {
                    return Err(Status::unavailable("too many archives are being read from S3; try again").into());
                };
                let outside = admin.channel().outside().in_region(region);
                let bytes_max = usize::try_from(CODE_ARCHIVE_BYTES_MAX).unwrap_or(usize::MAX);
                let bytes = outside.get_object(&bucket, &key, version.as_deref(), bytes_max).await.map_err(s3_error)?;
                return Ok(Archive { bytes, _permit: Some(permit) });
            }
            (Some(_), _) => "Please do not provide other FunctionCode parameters when providing a ZipFile.",
            (None, [None, None, None]) => "Please provide a source for function code.",
            (None, _) => "S3 Bucket and Key are required for uploading with S3 parameters.",
        };
        Err(invalid_parameter(message).into())
    }
}

fn s3_error(error: OutsideError) -> OperationError {
    match error {
        OutsideError::Service { status, code, message } if status < 500 => {
            let message = format!("Error occurred while GetObject. S3 Error Code: {code}. S3 Error Message: {message}");
            invalid_parameter(message).into()
        }
        other => Status::from(other).into(),
    }
}
