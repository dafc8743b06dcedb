//! Resolves requests to custom domains.

use std::sync::Arc;

use sluice_compile::{CompiledDomain, CompiledStage, Domains};
use sluice_model::protocol::Protocol;

use crate::context::domain::DomainRequest;
use crate::context::exchange::Exchange;
use crate::context::snapshot::SnapshotView;
use crate::fault::{Fault, FaultKind};
use crate::request::address::{self, Address};
use crate::request::received::Received;
use crate::request::tls;

/// Checks the connection against the domain's settings, and applies its routing rules and mappings.
pub(super) fn route<'v>(
    (domain, domains): (&'v CompiledDomain, &Domains),
    received: &Received<'v>,
    exchange: &mut Exchange,
) -> Result<Address<'v>, Fault> {
    let client = tls::admit((domain, domains), received.host(), received.connection.transport())?;
    let parts = received.parts;
    let target = domain.routes.select(parts.uri.path(), &parts.headers);
    let target =
        target.ok_or_else(|| Fault::new(FaultKind::UnknownApi, "no mapping or routing rule of the domain matches"))?;
    exchange.set_domain(DomainRequest::new(target.selector, client.cloned()));
    Ok(address::from_domain(target, parts.uri.path()))
}

/// Returns the stage of a WebSocket connection that has closed. Its `$disconnect` route must run even if the mapping
/// was deleted or the client's certificate was revoked.
#[cold]
pub(super) fn stage_of_disconnect<'v>(
    view: &'v SnapshotView,
    exchange: &mut Exchange,
) -> Result<&'v Arc<CompiledStage>, Fault> {
    exchange.set_protocol(Protocol::WebSocket);
    let name = exchange.web_socket().map(|event| &event.connection.stage);
    let stage = name.and_then(|(api_id, stage)| view.snapshot.stage(api_id, stage)?.serving.as_ref());
    stage.ok_or_else(|| Fault::new(FaultKind::UnknownApi, "no such API or stage"))
}
