//! The entry point to the admin services. Every transport calls it, and none calls a service directly.
//!
//! A call passes these steps in order:
//! 1. `audit` notes its origin, and records it later if it is rejected.
//! 2. `authentication` identifies the caller and its team, applies the team's `call_limit`, and checks that it may use the method.
//! 3. `forward` reads the message, authorizes its action and resource kinds, and runs it here or on the leader.
//!
//! The leader authenticates and authorizes a forwarded call again. `signature` verifies an AWS request before its first call.

pub(crate) mod assembly;
pub(crate) mod audit;
mod authentication;
mod call_limit;
pub(crate) mod catch_up;
pub(crate) mod client;
pub(crate) mod denial_recorder;
pub(crate) mod forward;
mod function_caller;
pub(crate) mod signature;
pub(crate) mod stack_caller;
pub(crate) mod stack_store;
#[cfg(test)]
mod tests;

use std::{
    convert::Infallible,
    fmt,
    sync::Arc,
    task::{Context, Poll},
};

use futures_util::future::BoxFuture;
use http::{Request, Response};
use sluice_identity::PeerLayer;
use tonic::{body::Body, service::Routes};
use tower::{Layer as _, Service, util::BoxCloneSyncService};

use self::{
    audit::AuditLayer,
    authentication::{Authentication, PeerAdmission},
    call_limit::CallLimiter,
    catch_up::NewcomerLayer,
    denial_recorder::Recorder,
    forward::{Forward, MessageBudget},
    signature::Verifier,
    stack_store::StackStore,
};
use crate::{
    node::{import_memory::ImportMemory, replica::Replica},
    outside::Gate,
    services::admin::Admin,
};

type BoxedService = BoxCloneSyncService<Request<Body>, Response<Body>, Infallible>;

/// The admin services behind authentication, authorization, auditing and forwarding to the leader.
///
/// The gRPC port serves it. Other transports call it through an [`AdminChannel`](crate::AdminChannel).
#[derive(Clone)]
pub struct EntryPoint {
    service: BoxedService,
    verifier: Verifier,
    stacks: StackStore,
    outside: Arc<dyn Gate>,
    import_memory: ImportMemory,
}

impl EntryPoint {
    fn new<R: Replica>(
        admin: &Admin<R>,
        routes: Routes,
        peer_layer: &PeerLayer,
        recorder: Recorder,
        budget: MessageBudget,
    ) -> Self {
        let authenticated = BoxedService::new(Forward::new(routes, admin.replica.clone(), budget));
        let limiter = CallLimiter::default();
        let admission = PeerAdmission {
            replica: admin.replica.clone(),
            limiter: limiter.clone(),
            authenticated: authenticated.clone(),
        };
        let peers = peer_layer.layer(admission.into_service());
        let peers = BoxedService::new(NewcomerLayer::of(admin.replica.clone()).layer(peers));
        let authentication = Authentication { admin: Arc::new(admin.clone()), peers, authenticated };
        let node_id = admin.about.node_id.clone();
        let service = BoxedService::new(AuditLayer::new(recorder.clone(), &node_id).layer(authentication));
        Self {
            service,
            stacks: StackStore::new(admin, recorder.clone()),
            verifier: Verifier { keys: Arc::new(admin.clone()), recorder, node_id, limiter },
            outside: admin.outside_gate(),
            import_memory: admin.imports.memory.clone(),
        }
    }

    /// Returns the budget for a transport that loads an API description itself.
    pub fn import_memory(&self) -> &ImportMemory {
        &self.import_memory
    }
}

impl fmt::Debug for EntryPoint {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("EntryPoint").finish_non_exhaustive()
    }
}

impl Service<Request<Body>> for EntryPoint {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.service.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        // This service calls the entry point. Storing a clone in it would be a reference cycle.
        if request.uri().path().starts_with("/sluice.sync.v1.FunctionCalls/") {
            request.extensions_mut().insert(self.clone());
        }
        self.service.call(request)
    }
}
