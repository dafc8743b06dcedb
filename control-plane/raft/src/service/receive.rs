//! Receives a Raft snapshot from the leader.
//!
//! Each chunk has a timeout, disk writes run on blocking threads, and an incomplete snapshot is deleted.

use std::{sync::Arc, time::Duration};

use sluice_proto::raft::{SnapshotBegin, SnapshotChunk, SnapshotMeta as MetaMessage, snapshot_chunk::Kind};
use tonic::{Status, Streaming};

use super::malformed;
use crate::{
    durable::{Durable, MessageError},
    machine::StateImage,
    state_manager::StateManager,
    store::image::ImageWriter,
    types::{Snapshot, SnapshotMeta},
};

/// The maximum wait for the next snapshot chunk.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(30);

type Chunks = Streaming<SnapshotChunk>;

/// Receives the first chunk, which contains the snapshot's metadata.
pub(super) async fn begin(chunks: &mut Chunks) -> Result<SnapshotBegin, Status> {
    match next(chunks).await? {
        Some(Kind::Begin(begin)) => Ok(begin),
        Some(Kind::Rows(_) | Kind::End(_)) | None => {
            Err(Status::invalid_argument("the Raft snapshot from the leader does not start with its metadata"))
        }
    }
}

/// Receives the remaining chunks into a new state database and syncs it.
pub(super) async fn state(
    chunks: &mut Chunks,
    meta: Option<MetaMessage>,
    states: Arc<StateManager>,
) -> Result<Snapshot, Status> {
    let meta = meta.ok_or(MessageError::Missing { what: "a snapshot", field: "its metadata" });
    let meta = meta.and_then(SnapshotMeta::from_message).map_err(malformed)?;
    let mut image = blocking(move || states.receive().map_err(|failure| failure.to_string())).await?;
    loop {
        match next(chunks).await? {
            Some(Kind::Rows(rows)) => {
                image =
                    blocking(move || image.add(rows.rows).map(|()| image).map_err(|error| error.to_string())).await?;
            }
            Some(Kind::End(end)) => return finish(image, meta, end.rows, end.hash.to_vec()).await,
            Some(Kind::Begin(_)) | None => {
                return Err(Status::invalid_argument(
                    "unexpected message in the Raft snapshot from the leader; expected data or the end marker",
                ));
            }
        }
    }
}

async fn finish(image: ImageWriter, meta: SnapshotMeta, rows: u64, hash: Vec<u8>) -> Result<Snapshot, Status> {
    let (store, meta) = blocking(move || {
        let store = image.finish(&meta, (rows, &hash)).map_err(|error| error.to_string())?;
        Ok((store, meta))
    })
    .await?;
    Ok(Snapshot { meta, snapshot: StateImage::Received(store) })
}

async fn next(chunks: &mut Chunks) -> Result<Option<Kind>, Status> {
    match tokio::time::timeout(CHUNK_TIMEOUT, chunks.message()).await {
        Ok(Ok(Some(chunk))) => Ok(chunk.kind),
        Ok(Ok(None)) => Ok(None),
        Ok(Err(status)) => Err(status),
        Err(_) => Err(Status::deadline_exceeded("the leader sent no data of its Raft snapshot for 30 seconds")),
    }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T, String> + Send + 'static) -> Result<T, Status> {
    match tokio::task::spawn_blocking(work).await {
        Ok(Ok(done)) => Ok(done),
        Ok(Err(problem)) => Err(Status::internal(problem)),
        Err(error) => Err(Status::internal(error.to_string())),
    }
}
