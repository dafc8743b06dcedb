//! `Apis.Diff`: what has changed from one deployment to another, or since one.
//!
//! Promise: compared is what files would hold, so that ids which the leader made anew are no difference.

use sluice_proto::{
    admin::{DiffReply, DiffRequest},
    model::Kind,
};
use sluice_state::{Tables, View};
use tonic::Response;

use crate::{
    access::call::Call,
    error::Refused,
    node::{blocking::run_blocking, replica::Replica},
    planning::{
        compiler::Compiler,
        contents::Contents,
        files::{Differences, api_spec},
    },
    proposal::view::fresh_view,
    services::admin::Admin,
};

/// Compares two states of an API.
pub(super) async fn diff<R: Replica>(
    admin: &Admin<R>,
    call: &Call,
    message: DiffRequest,
) -> Result<Response<DiffReply>, Refused> {
    let view = fresh_view(&admin.replica, call, message.stale).await?;
    let (stale, number, tools) = (message.stale, view.number(), admin.tools.clone());
    let Differences { lines, more } = run_blocking(move || differences(&view, &tools.compiler, &message)).await??;
    let reply = DiffReply { differences: lines, more: u32::try_from(more).unwrap_or(u32::MAX) };
    Ok(admin.answer(stale, number, reply))
}

fn differences<T: Tables>(view: &View<T>, compiler: &Compiler, message: &DiffRequest) -> Result<Differences, Refused> {
    let state = |id| state(view, compiler, &message.api_id, id);
    let (before, after) = (state(message.from.as_deref())?, state(message.to.as_deref())?);
    Ok(Differences::between(&api_spec(&before), &api_spec(&after)))
}

/// The API as the deployment `id` has it; none: as it is now.
fn state<T: Tables>(view: &View<T>, compiler: &Compiler, api_id: &str, id: Option<&str>) -> Result<Contents, Refused> {
    let found = match id {
        Some(id) => Contents::of_entries(&compiler.entries_of_deployment(view, api_id, id)),
        None => Contents::load(view, api_id),
    };
    found.ok_or_else(|| match id {
        Some(id) => Refused::not_found(format!("deployment {id} of api {api_id} does not exist"))
            .about(Kind::Deployment, &[api_id, id]),
        None => Refused::not_found(format!("api {api_id} does not exist")).about(Kind::RestApi, &[api_id]),
    })
}
