//! Reserves the memory for authorizing an import, which loads the whole definition to find its roles and tags.

use bytes::Bytes;
use serde_json::Value;
use sluice_admin::{ImportMemory, ImportReservation};
use tonic::Status;

use super::Input;

/// Waits for the memory to load the definition in a request's `body`. Returns `None` at once if the operation is not an import.
///
/// Drop the result before the operation runs, because it reserves its own memory.
pub(crate) async fn reserve(
    memory: &ImportMemory,
    team: Option<&str>,
    operation: &str,
    body: &Bytes,
) -> Result<Option<ImportReservation>, Status> {
    let definition = match operation {
        "ImportRestApi" | "PutRestApi" => body.clone(),
        "ImportApi" | "ReimportApi" => {
            let input = Input { body: body.clone(), ..Input::default() };
            // Authorization reports a malformed request.
            let read =
                tokio::task::spawn_blocking(move || Some(input.members::<Value>().ok()?["body"].as_str()?.to_owned()));
            read.await.map_err(|error| Status::internal(error.to_string()))?.unwrap_or_default().into()
        }
        _ => return Ok(None),
    };
    Ok(Some(memory.reserve_for_file(team, definition).await?))
}
