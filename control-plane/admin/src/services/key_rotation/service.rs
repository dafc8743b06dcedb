//! The `Rotations` service.

use std::time::Instant;

use sluice_model::level;
use sluice_plan::{
    StateView,
    command::level::level_fits,
    error::{AdminError, Reason},
};
use sluice_proto::{
    admin::{
        CaStatus, CredentialKeyStatus, GetCaRequest, GetCredentialKeyRequest, RotateCaRequest,
        RotateCredentialKeyRequest,
    },
    raft::{Command, Stamp, UpdateKeys, command, update_keys::Step},
};
use sluice_rpc::admin::rotations_server;
use tonic::{Request, Response, Status};

use super::{authority, credentials, secret_list};
use crate::{
    access::call::Call,
    node::{blocking::run_blocking, replica::Replica},
    proposal::{propose::here, view::fresh_view},
    services::admin::Admin,
};

const SECRETS_LISTED_MAX: usize = 10_000;
const NODES_NAMED_MAX: usize = 10;

#[tonic::async_trait]
impl<R: Replica> rotations_server::Rotations for Admin<R> {
    async fn rotate_credential_key(
        &self,
        request: Request<RotateCredentialKeyRequest>,
    ) -> Result<Response<CredentialKeyStatus>, Status> {
        let call = Call::from_request(&request);
        credentials::begin(self, &call, request.get_ref()).await?;
        Ok(Response::new(credentials::status(&self.replica.view())))
    }

    async fn get_credential_key(
        &self,
        request: Request<GetCredentialKeyRequest>,
    ) -> Result<Response<CredentialKeyStatus>, Status> {
        let view = fresh_view(&self.replica, &Call::from_request(&request), false).await?;
        let mut status = credentials::status(&view);
        if request.get_ref().list_secrets {
            status.secrets = run_blocking(move || secret_list::list(&view)).await?;
            status.omitted = status.secrets.len().saturating_sub(SECRETS_LISTED_MAX) as u64;
            status.secrets.truncate(SECRETS_LISTED_MAX);
        }
        Ok(Response::new(status))
    }

    async fn rotate_ca(&self, request: Request<RotateCaRequest>) -> Result<Response<CaStatus>, Status> {
        let call = Call::from_request(&request);
        authority::rotate(self, &call, request.get_ref()).await?;
        Ok(Response::new(authority::status(&self.replica.view())?))
    }

    async fn get_ca(&self, request: Request<GetCaRequest>) -> Result<Response<CaStatus>, Status> {
        let call = Call::from_request(&request);
        let view = fresh_view(&self.replica, &call, false).await?;
        let mut status = authority::status(&view)?;
        if !call.reads_all_owners() {
            status.pending_nodes.clear();
            status.outdated_operators.clear();
        }
        Ok(Response::new(status))
    }
}

/// Commits one step on the leader.
pub(crate) async fn update_keys<R: Replica>(
    admin: &Admin<R>,
    stamp: Stamp,
    step: Step,
    deadline: Instant,
) -> Result<(), AdminError> {
    let update = UpdateKeys { stamp: Some(stamp), step: Some(step) };
    here(&admin.replica, Command { kind: Some(command::Kind::UpdateKeys(update)) }, deadline).await.map(drop)
}

/// Checks that every node can follow a rotation. The cluster's feature level ignores disconnected data nodes.
pub(super) fn require_upgraded_nodes(view: &StateView) -> Result<(), AdminError> {
    level_fits(level::THIRD, view)?;
    let older = view.nodes().into_iter().filter(|node| node.level < level::THIRD);
    let ids: Vec<String> = older.map(|node| node.id).take(NODES_NAMED_MAX).collect();
    if ids.is_empty() {
        return Ok(());
    }
    let message =
        format!("these nodes run a release that cannot follow a rotation: {}; upgrade or remove them", ids.join(", "));
    Err(AdminError::new(Reason::Level, message))
}
