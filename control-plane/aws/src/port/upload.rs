//! Streams the body of an S3 upload while checking it.
//!
//! The last bytes are withheld until the whole body has passed the check, so the service never receives a complete invalid body.

use std::{
    io,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use futures_util::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use http::{StatusCode, header, request::Parts};
use sluice_sigv4::{PayloadDecoder, PayloadError};

use super::body::RequestBody;
use crate::error::AwsError;

/// The timeout for receiving the next bytes of an upload.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// Reports how a streamed body ended. Clones share the state.
#[derive(Clone, Default)]
pub(super) struct UploadOutcome(Arc<Mutex<State>>);

#[derive(Default)]
enum State {
    #[default]
    Complete,
    Streaming,
    Failed(AwsError),
}

impl UploadOutcome {
    pub(super) fn is_incomplete(&self) -> bool {
        !matches!(*self.state(), State::Complete)
    }

    pub(super) fn error(&self) -> Option<AwsError> {
        if let State::Failed(error) = &*self.state() { Some(error.clone()) } else { None }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct Upload {
    /// `None` after the end of the body.
    source: Option<(RequestBody, PayloadDecoder)>,
    withheld: Option<Bytes>,
    /// Whether the client still waits for `100 Continue`, which the first read sends.
    awaits_continue: bool,
    outcome: UploadOutcome,
}

impl Upload {
    async fn next_chunk(&mut self) -> Result<Option<Bytes>, AwsError> {
        self.awaits_continue = false;
        while let Some((body, decoder)) = &mut self.source {
            let Some(chunk) = body.next_chunk(IDLE_TIMEOUT).await.map_err(|error| error.into_aws(None))? else { break };
            decoder.update(&chunk, |_| {}).map_err(payload_error)?;
            if !chunk.is_empty()
                && let Some(previous) = self.withheld.replace(chunk)
            {
                return Ok(Some(previous));
            }
        }
        if let Some((_, decoder)) = self.source.take() {
            decoder.finish().map_err(payload_error)?;
            *self.outcome.state() = State::Complete;
        }
        Ok(self.withheld.take())
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        if let Some((body, _)) = self.source.take()
            && !self.awaits_continue
            && tokio::runtime::Handle::try_current().is_ok()
        {
            body.discard();
        }
    }
}

/// Returns the bytes of `body` unchanged, so that the service also receives the checksum trailer.
pub(super) fn checked(
    body: RequestBody,
    head: &Parts,
    decoder: PayloadDecoder,
    outcome: UploadOutcome,
) -> BoxStream<'static, io::Result<Bytes>> {
    *outcome.state() = State::Streaming;
    let awaits_continue = head.headers.contains_key(header::EXPECT);
    let upload = Upload { source: Some((body, decoder)), withheld: None, awaits_continue, outcome };
    let chunks = stream::try_unfold(upload, |mut upload| async move {
        match upload.next_chunk().await {
            Ok(chunk) => Ok(chunk.map(|chunk| (chunk, upload))),
            Err(error) => {
                *upload.outcome.state() = State::Failed(error);
                Err(io::Error::other("the upload is invalid or incomplete"))
            }
        }
    });
    chunks.boxed()
}

pub(super) fn payload_error(error: PayloadError) -> AwsError {
    let code = match error {
        PayloadError::HashMismatch => "XAmzContentSHA256Mismatch",
        PayloadError::Malformed => "IncompleteBody",
        _ => "InvalidArgument",
    };
    AwsError::new(StatusCode::BAD_REQUEST, code, error.to_string())
}
