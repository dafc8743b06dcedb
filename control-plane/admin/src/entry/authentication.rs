//! Authenticates a request and checks that its caller may use the method, before the message is read.

use std::{
    convert::Infallible,
    sync::Arc,
    task::{Context, Poll},
};

use futures_util::future::BoxFuture;
use http::{HeaderValue, Request, Response, header::AUTHORIZATION};
use sluice_identity::{
    ConnectionPeer, OperatorRole, Peer, Proof, Role,
    roles::{self, Method},
};
use sluice_model::owner::OwnerId;
use sluice_plan::{
    StateView,
    error::{AdminError, Reason},
};
use tonic::{Status, body::Body};
use tower::{Service, ServiceExt as _};

use super::{
    BoxedService,
    audit::PrincipalSlot,
    call_limit::CallLimiter,
    client::{ClientCredential, InProcessCaller},
    signature::IamCredential,
    stack_caller::StackCredential,
};
use crate::{
    access::{
        federated,
        forwarded::invalid_credential,
        iam::{IamPrincipal, unauthenticated},
        operators::restrict,
        principal::Principal,
        restrictions::{BACKUP_METHODS, BACKUP_ROLE, Restriction, is_open_to_members, require_team},
    },
    node::replica::Replica,
    services::admin::Admin,
};

/// Authenticates IAM principals itself, and passes all other callers to the layers of `sluice-identity`.
#[derive(Clone)]
pub(super) struct Authentication<R> {
    pub(super) admin: Arc<Admin<R>>,
    /// The service for operators and nodes. It authenticates them and then calls `authenticated`.
    pub(super) peers: BoxedService,
    /// Serves a request whose caller may use the method.
    pub(super) authenticated: BoxedService,
}

impl<R: Replica> Service<Request<Body>> for Authentication<R> {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let next = match request.extensions_mut().remove::<Arc<InProcessCaller>>() {
            Some(caller) => self.present(&caller, &mut request),
            None => Ok(&self.peers),
        };
        match next {
            Ok(next) => Box::pin(next.clone().oneshot(request)),
            Err(status) => Box::pin(std::future::ready(Ok(status.into_http()))),
        }
    }
}

impl<R: Replica> Authentication<R> {
    /// Adds the credential of an in-process caller to `request`, in the form that it has on the gRPC port. Returns the service
    /// that handles the request next.
    fn present(&self, caller: &InProcessCaller, request: &mut Request<Body>) -> Result<&BoxedService, Status> {
        let is_plaintext = || self.admin.replica.view().cluster().is_some_and(|cluster| cluster.plaintext);
        let proof = match &caller.credential {
            ClientCredential::Iam(credential) => {
                self.authenticate_iam(credential, request)?;
                return Ok(&self.authenticated);
            }
            ClientCredential::Stack(credential) => {
                self.authenticate_stack(credential, request)?;
                return Ok(&self.authenticated);
            }
            ClientCredential::OperatorToken(token) => {
                let value = HeaderValue::from_bytes(format!("Bearer {}", token.expose()).as_bytes());
                let value = value.map_err(|_| Status::unauthenticated("the operator token has invalid characters"))?;
                request.headers_mut().insert(AUTHORIZATION, value);
                Proof::NoCertificate
            }
            ClientCredential::OperatorCertificate(certificate) => Proof::Operator(certificate.clone()),
            ClientCredential::Federated { name, role } => Proof::Certificate(federated::peer(name, *role)),
            ClientCredential::FederatedMember { name, role, team } => {
                // A mapping to a name that no team can have must not make the user one of the platform.
                let settings = self.admin.replica.view().team_settings(team);
                let id = settings.as_ref().map_or_else(|| OwnerId::for_deleted_team(team), OwnerId::from_team);
                request.extensions_mut().insert(Restriction::Team(id));
                Proof::Certificate(federated::peer(name, OperatorRole::Deployer.min(*role)))
            }
            ClientCredential::None if is_plaintext() => Proof::Plaintext,
            ClientCredential::None => Proof::NoCertificate,
        };
        request.extensions_mut().insert(ConnectionPeer::new(caller.address, proof));
        Ok(&self.peers)
    }

    fn authenticate_iam(&self, credential: &IamCredential, request: &mut Request<Body>) -> Result<(), Status> {
        let view = self.admin.replica.view();
        let principal = IamPrincipal::look_up(&view, (*credential.caller).clone());
        let principal = principal.map_err(|error| unauthenticated(&error))?;
        admit(&view, Principal::Iam(Box::new(principal)), request)
    }

    fn authenticate_stack(&self, credential: &StackCredential, request: &mut Request<Body>) -> Result<(), Status> {
        let view = self.admin.replica.view();
        // A forwarded call would reach the new leader without the step, and so without the check of its lease.
        request.headers_mut().insert(roles::LOCAL_METADATA, HeaderValue::from_static("1"));
        request.extensions_mut().insert(Arc::clone(&credential.step));
        admit(&view, credential.principal(&view, self.admin.replica.now_ms())?, request)
    }
}

/// Follows `PeerLayer`. Applies the restriction of an operator, and checks that the caller may use the method.
#[derive(Clone)]
pub(super) struct PeerAdmission<R> {
    pub(super) replica: R,
    pub(super) limiter: CallLimiter,
    pub(super) authenticated: BoxedService,
}

impl<R: Replica> PeerAdmission<R> {
    pub(super) fn into_service(self) -> BoxedService {
        BoxedService::new(tower::service_fn(move |request| self.serve(request)))
    }

    fn serve(&self, mut request: Request<Body>) -> BoxFuture<'static, Result<Response<Body>, Infallible>> {
        match self.check(&mut request) {
            Ok(()) => Box::pin(self.authenticated.clone().oneshot(request)),
            Err(status) => Box::pin(std::future::ready(Ok(status.into_http()))),
        }
    }

    fn check(&self, request: &mut Request<Body>) -> Result<(), Status> {
        let peer = request.extensions().get::<Peer>().cloned().unwrap_or_else(Peer::anonymous);
        if !matches!(peer.role, Role::Operator(_)) {
            return roles::allow(request.uri().path(), peer.role).map(drop);
        }
        let view = self.replica.view();
        let actor = peer.actor.clone();
        let found = restrict(&view, peer, request.extensions_mut().remove(), self.replica.now_ms());
        let principal = Principal::Peer(found.ok_or_else(|| invalid_credential(&actor))?);
        // Before `admit`, so that the audit trail names only teams that exist. Older releases cannot store the name.
        if let Some(team) = require_team(&view, &principal.owner_id())? {
            self.limiter.check(&team)?;
        }
        admit(&view, principal, request)
    }
}

/// Adds an authenticated caller to `request`, if it may use the method.
fn admit(view: &StateView, principal: Principal, request: &mut Request<Body>) -> Result<(), Status> {
    if let Some(PrincipalSlot(slot)) = request.extensions().get::<PrincipalSlot>() {
        slot.get_or_init(|| principal.clone());
    }
    allow_method(view, &principal, request.uri().path())?;
    if let Some(value) = request.headers_mut().remove(sluice_model::owner::ACTING_TEAM_METADATA) {
        let team = String::from_utf8_lossy(value.as_bytes());
        let path = request.uri().path().to_owned();
        crate::access::call::acting_team::limit(view, &principal, &path, &team, request.extensions_mut())?;
    }
    principal.insert_into(request.extensions_mut());
    Ok(())
}

/// Returns the method at `path` if `principal` may call it. An IAM principal needs a granted role and policies that permit the call, and is
/// limited to deployer methods.
pub(super) fn allow_method(view: &StateView, principal: &Principal, path: &str) -> Result<&'static Method, Status> {
    if let Some(team) = principal.team().filter(|_| !is_open_to_members(path) && roles::find(path).is_some()) {
        let message =
            format!("{path} applies to the whole cluster, but the caller is limited to team {team}; ask an admin");
        return Err(AdminError::new(Reason::Denied, message).into());
    }
    match principal {
        Principal::Peer(_) if principal.is_backup_only() => {
            roles::find(path).filter(|_| BACKUP_METHODS.contains(&path)).ok_or_else(|| {
                Status::permission_denied(format!(
                    "the caller has the role {BACKUP_ROLE}, which allows only `sluice cluster backup`"
                ))
            })
        }
        Principal::Peer(peer) => roles::allow(path, peer.role),
        Principal::Iam(principal) => {
            let role = principal.authorize(view)?;
            let method = roles::allow(path, Role::Operator(OperatorRole::Deployer));
            let method = method.map_err(|_| principal.denied("because it is reserved for operators"))?;
            if !method.roles.contains(&Role::Operator(role)) {
                return Err(principal.lacking(OperatorRole::Deployer).into());
            }
            Ok(method)
        }
    }
}
