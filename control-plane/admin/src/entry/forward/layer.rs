//! The layer that runs a call locally or forwards it to the leader.
//!
//! A unary message is buffered whole, within its method's limit and the node's memory budget. Streams pass through.

use std::{
    future::Future,
    pin::Pin,
    task::{Context, Poll},
    time::{Duration, Instant},
};

use bytes::Bytes;
use http::{Request, Response, request::Parts};
use sluice_identity::{
    Peer, Role,
    roles::{self, Message, Method, Runs},
};
use sluice_proto::raft::{ForwardReply, ForwardRequest};
use sluice_raft::Raft;
use tonic::{Code, Status, body::Body};
use tower::{Layer, Service};

use crate::{
    access::{
        call::{CarriedRequestId, leave_by, new_request_id, timeout_of},
        forwarded::with_shown,
        origin::Origin,
    },
    entry::forward::{budget::Room, frame},
    error::{NOT_LEADER, Reason, Refused},
    node::replica::{Leader, Replica},
    proposal::{
        leader_change::unless_replaced,
        propose::{no_answer, outcome_unknown},
    },
};

/// A call without a deadline of its own looks for a leader for this long.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(30);
/// First and longest pause between tries: an election takes 600 to 1,200 ms.
const PAUSE_FIRST: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// Carries calls that run on the leader to the leader. Goes behind `PeerLayer` and `RolesLayer`.
#[derive(Clone)]
pub struct ForwardLayer {
    raft: Raft,
    room: Room,
}

impl ForwardLayer {
    /// For the node of `raft`, which has `room` for messages.
    pub(crate) fn new(raft: Raft, room: Room) -> Self {
        Self { raft, room }
    }
}

impl<S> Layer<S> for ForwardLayer {
    type Service = Forward<S, Raft>;

    fn layer(&self, inner: S) -> Self::Service {
        Forward { inner, replica: self.raft.clone(), room: self.room.clone() }
    }
}

/// A service behind a [`ForwardLayer`].
#[derive(Clone)]
pub struct Forward<S, R> {
    inner: S,
    replica: R,
    room: Room,
}

impl<S, R> Service<Request<Body>> for Forward<S, R>
where
    S: Service<Request<Body>, Response = Response<Body>> + Clone + Send + 'static,
    S::Future: Send,
    S::Error: Send,
    R: Replica,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, S::Error>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        // The clone takes the place of the service that was polled ready.
        let clone = self.inner.clone();
        let mut inner = std::mem::replace(&mut self.inner, clone);
        let method = roles::find(request.uri().path());
        let Some(&Method { message: Message::Whole { bytes_max, stay }, runs, .. }) = method else {
            return Box::pin(inner.call(request));
        };
        let stays = runs != Runs::Leader || request.headers().contains_key(roles::LOCAL_METADATA);
        let (replica, room) = (self.replica.clone(), self.room.clone());
        Box::pin(async move {
            let (parts, body) = request.into_parts();
            let deadline = deadline_of(&parts);
            let received = match room.receive(body, role_of(&parts), bytes_max, stay, deadline).await {
                Ok(received) => received,
                Err(status) => return Ok(status.into_http()),
            };
            if stays {
                return inner.call(Request::from_parts(parts, frame::raw_body(received.framed.clone()))).await;
            }
            at_the_leader(inner, replica, parts, &received.framed, deadline).await
        })
    }
}

#[cfg(test)]
impl<S, R> Forward<S, R> {
    pub(crate) fn over(inner: S, replica: R) -> Self {
        Self { inner, replica, room: Room::default() }
    }
}

/// Until when an answer is of use to the caller.
fn deadline_of(parts: &Parts) -> Instant {
    let header = parts.headers.get("grpc-timeout").and_then(|value| value.to_str().ok());
    leave_by(Instant::now() + header.and_then(timeout_of).unwrap_or(TIMEOUT_DEFAULT))
}

fn role_of(parts: &Parts) -> Role {
    parts.extensions.get::<Peer>().map_or(Role::Anonymous, |peer| peer.role)
}

/// Tries until a leader has answered or the caller's time is over.
async fn at_the_leader<S, R>(
    mut inner: S,
    replica: R,
    mut parts: Parts,
    framed: &Bytes,
    deadline: Instant,
) -> Result<Response<Body>, S::Error>
where
    S: Service<Request<Body>, Response = Response<Body>> + Clone,
    R: Replica,
{
    let request_id = match parts.extensions.get::<CarriedRequestId>() {
        Some(carried) => carried.0.clone(),
        None => new_request_id(),
    };
    parts.extensions.insert(CarriedRequestId(request_id.clone()));
    let changes = roles::find(parts.uri.path()).is_some_and(Method::changes);
    // Whether a leader was asked for a change, and its answer was lost.
    let mut is_lost = false;
    let mut pause = PAUSE_FIRST;
    loop {
        match replica.leader() {
            Leader::This => {
                std::future::poll_fn(|context| inner.poll_ready(context)).await?;
                let request = Request::from_parts(parts.clone(), frame::raw_body(framed.clone()));
                let response = inner.call(request).await?;
                if !response.headers().contains_key(NOT_LEADER) {
                    return Ok(response);
                }
            }
            Leader::Other(leader) => {
                let reply = carry(&replica, leader, &parts, framed, &request_id, deadline).await;
                is_lost |= changes && reply.is_err();
                if let Some(response) = answer_of(reply, deadline) {
                    return Ok(response);
                }
            }
            Leader::Unknown => {}
        }
        if Instant::now() + pause >= deadline {
            return Ok(Status::from(no_answer(is_lost)).into_http());
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

async fn carry<R: Replica>(
    replica: &R,
    leader: u64,
    parts: &Parts,
    framed: &Bytes,
    request_id: &[u8],
    deadline: Instant,
) -> Result<ForwardReply, Status> {
    let peer = parts.extensions.get::<Peer>().cloned().unwrap_or_else(Peer::anonymous);
    let origin = parts.extensions.get::<Origin>().cloned().unwrap_or_default();
    let left = deadline.saturating_duration_since(Instant::now());
    let request = ForwardRequest {
        path: parts.uri.path().to_owned(),
        message: frame::message_of(framed)?,
        actor: peer.actor.clone(),
        role: peer.role.as_str().to_owned(),
        timeout_ms: u64::try_from(left.as_millis()).unwrap_or(u64::MAX),
        request_id: request_id.to_vec().into(),
        caller_address: origin.address,
        taken_by: origin.taken_by,
        ..ForwardRequest::default()
    };
    let request = with_shown(request, &peer.shown);
    unless_replaced(replica, leader, replica.forward(leader, request, deadline)).await
}

/// The answer for the caller; none when the call has to be tried again.
fn answer_of(reply: Result<ForwardReply, Status>, deadline: Instant) -> Option<Response<Body>> {
    match reply {
        Ok(reply) if reply.not_leader => None,
        Ok(reply) if reply.code == 0 => Some(success(&reply.message)),
        Ok(reply) => {
            let code = Code::from(i32::try_from(reply.code).unwrap_or(2));
            Some(Status::with_details(code, reply.status_message, reply.details).into_http())
        }
        // The leader is gone or restarting: another will be there.
        Err(status) if matches!(status.code(), Code::Unavailable | Code::Cancelled | Code::Unknown) => None,
        Err(status) if status.code() == Code::DeadlineExceeded || Instant::now() >= deadline => {
            Some(Status::from(outcome_unknown("the leader did not answer in time")).into_http())
        }
        // It may be what the caller asked for; then it is done, and any other node answers so.
        Err(status) if sluice_identity::says_removed(&status) => {
            let message = "this control node was removed from the cluster while it asked the leader; the change may have \
                           been made: ask another with the same request id";
            Some(Status::from(Refused::new(Reason::OutcomeUnknown, message)).into_http())
        }
        Err(status) => Some(status.into_http()),
    }
}

/// A unary answer: one message, and the trailer that says OK.
fn success(message: &[u8]) -> Response<Body> {
    use http_body_util::BodyExt as _;
    let mut trailers = http::HeaderMap::new();
    trailers.insert("grpc-status", http::HeaderValue::from_static("0"));
    let body = frame::body_of(message).with_trailers(std::future::ready(Some(Ok(trailers))));
    let mut response = Response::new(Body::new(body));
    response.headers_mut().insert(http::header::CONTENT_TYPE, http::HeaderValue::from_static("application/grpc"));
    response
}
