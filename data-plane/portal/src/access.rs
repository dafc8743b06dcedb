//! Enforces the visibility of stages. Only control nodes can open a session, so restricted stages are hidden while none responds.

use std::time::Duration;

use http::request;
use sluice_model::portal::visibility::{Visitor, is_public};
use sluice_pipeline::PortalVisit;
use sluice_proto::portal::GetAccountRequest;

use crate::{address::StageAddress, control::ControlPlane, cookies::Cookie, response::PortalError};

/// Limits the delay of the public content during an outage of the control plane.
const SESSION_TIMEOUT: Duration = Duration::from_secs(5);

/// Identifies the visitor, if the portal has a restricted stage.
pub(crate) async fn visitor(control: &ControlPlane, visit: &PortalVisit, parts: &request::Parts) -> Visitor {
    let settings = &visit.portal.settings;
    let session = Cookie::session(visit).read(parts).filter(|_| !settings.stages.iter().all(is_public));
    let Some(sealed_session) = session else { return Visitor::Anonymous };
    let message = GetAccountRequest { portal_name: settings.name.clone(), sealed_session, audiences_only: true };
    let call = control.call(message, |mut client, request| async move { client.get_account(request).await });
    match tokio::time::timeout(SESSION_TIMEOUT, call).await {
        Ok(Ok(account)) => Visitor::SignedIn(account.audiences),
        Ok(Err(_)) | Err(_) => Visitor::Anonymous,
    }
}

/// Checks that the visitor sees the stage whose `API/STAGE` follows `prefix` in the path. A hidden stage is reported as missing.
pub(crate) async fn require_visible(
    control: &ControlPlane,
    visit: &PortalVisit,
    parts: &request::Parts,
    prefix: &str,
) -> Result<(), PortalError> {
    let found = StageAddress::from_path(visit, &parts.uri.path()[prefix.len()..]);
    let stage = &found.ok_or_else(PortalError::not_found)?.0.published.settings;
    if is_public(stage) || visitor(control, visit, parts).await.sees_stage(stage) {
        return Ok(());
    }
    Err(PortalError::not_found())
}
