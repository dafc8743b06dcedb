//! `Functions.DownloadCode`: streams a stored archive. Any control node that has it responds, even without a leader.

use futures_util::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use sluice_plan::{document::code::find_archive, error::AdminError};
use sluice_proto::{admin::DownloadCodeReply, raft::Table};
use tonic::Status;

use super::upload::checked_key;
use crate::{
    access::call::Call,
    node::{blocking::run_blocking, replica::Replica},
    proposal::view::fresh_view,
};

pub(crate) type Chunks = BoxStream<'static, Result<DownloadCodeReply, Status>>;

/// Streams the archive with the digest `sha256`. Chunks are read on demand, so a slow caller does not hold a database snapshot open.
pub(super) async fn download<R: Replica>(replica: &R, call: &Call, sha256: &str) -> Result<Chunks, AdminError> {
    let key = checked_key(sha256)?;
    let mut archive = find_archive(&call.readable(replica.view()), &key);
    if archive.is_none() {
        archive = find_archive(&fresh_view(replica, call, false).await?, &key);
    }
    let archive = archive.ok_or_else(|| AdminError::not_found(format!("the code archive {sha256} does not exist")))?;
    let replica = replica.clone();
    Ok(stream::iter(archive.chunks).then(move |key| read_chunk(replica.clone(), key)).boxed())
}

async fn read_chunk<R: Replica>(replica: R, key: String) -> Result<DownloadCodeReply, Status> {
    let stored = run_blocking(move || replica.view().get(Table::CodeChunk, &[key])).await?;
    let stored = stored.ok_or_else(|| AdminError::not_found("the code archive was deleted during the download"))?;
    Ok(DownloadCodeReply { chunk: stored.bytes.into() })
}
