//! The client side of joining a cluster: exchanges a join token for an identity and a certificate.
//!
//! The private key never leaves the node. Each attempt is saved before it is sent. After a crash or a lost response, it is retried with the
//! same key and request ID, so the single-use token is not wasted. A permanently rejected attempt is deleted. The identity file is written
//! last.

#[cfg(test)]
mod tests;

use std::{
    path::Path,
    time::{Duration, Instant},
};

use serde::{Deserialize, Serialize};
use sluice_proto::{
    admin::{CreateTokenRequest, JoinReply, JoinRequest},
    raft::Node,
};
use sluice_rpc::admin::cluster_client::ClusterClient;
use tonic::{Code, Request, Status};
use tracing::info;
use uuid::Uuid;

use crate::{
    Backoff, Channel, ClusterKey, Credentials, Dialer, Identity, IdentityError, JoinToken, Keyring, NodeRole,
    Plaintext, Purpose, Secret, Trust, ca_bundle, certificate_request, files, status_text, unused_token::TOKEN_ID_FILE,
    write_secret,
};

/// The timeout of one call to a control node.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// The first and the longest delay before trying all control nodes again.
const BACKOFF_FIRST: Duration = Duration::from_millis(250);
const BACKOFF_MAX: Duration = Duration::from_secs(1);
/// The file that stores an unfinished join attempt.
pub(crate) const JOINING_FILE: &str = "joining.json";

/// The options for joining a cluster.
#[derive(Debug)]
pub struct Join<'a> {
    /// The control nodes' admin addresses (port 7100 by default), as `HOST:PORT` or URLs. They are tried in order.
    pub control: &'a [String],
    /// The join token. In a local cluster without TLS, `None` makes the node create its own.
    pub token: Option<&'a JoinToken>,
    /// The new node's role.
    pub role: NodeRole,
    /// The node's advertised addresses, version and feature level. The cluster assigns its ID.
    pub node: Node,
    /// The directory in which to save the identity.
    pub folder: &'a Path,
    /// The addresses on which connections without TLS are allowed.
    pub plaintext: Plaintext,
    /// How long to retry while no control node is available.
    pub patience: Duration,
}

/// The result of joining a cluster.
#[derive(Debug)]
pub struct JoinOutcome {
    /// The node's new identity, already saved to disk.
    pub identity: Identity,
    /// The cluster's encryption keys. Empty for a data node.
    pub cluster_keys: Vec<ClusterKey>,
    /// The control nodes' admin addresses, as `HOST:PORT`.
    pub control_addresses: Vec<String>,
}

/// A join attempt, saved to disk so that it can be retried after a crash.
#[derive(Serialize, Deserialize)]
struct Attempt {
    request_id: [u8; 16],
    token_id: String,
    token_secret: String,
    key_pem: String,
    csr_pem: String,
}

/// Joins the cluster. On a control node, `save_keys` stores the cluster's keys before the identity is written.
///
/// Cancel safe: the next call resumes the same attempt.
///
/// # Errors
/// `Join` if the cluster rejects the request or remains unavailable; `File`; `Certificate`.
pub async fn join(
    request: Join<'_>,
    save_keys: impl FnOnce(&[ClusterKey]) -> Result<(), IdentityError>,
) -> Result<JoinOutcome, IdentityError> {
    exchange_token(request, None, save_keys).await
}

/// Gets a new certificate for the data node `identity`, which retains its ID. Cancel safe.
///
/// # Errors
/// As for [`join`], and `Removed` if the node is no longer a member.
pub async fn rejoin(mut request: Join<'_>, identity: &Identity) -> Result<JoinOutcome, IdentityError> {
    // An older release rejects a request with an ID, instead of admitting a new node.
    request.node.id.clone_from(&identity.node_id);
    exchange_token(request, identity.credentials(), |_| Ok(())).await
}

async fn exchange_token(
    request: Join<'_>,
    previous: Option<&Credentials>,
    save_keys: impl FnOnce(&[ClusterKey]) -> Result<(), IdentityError>,
) -> Result<JoinOutcome, IdentityError> {
    check_token(&request)?;
    let dialer = Dialer::of_joining(request.token, request.plaintext)?;
    let channels: Vec<Channel> = request
        .control
        .iter()
        .map(|address| dialer.channel(address, NodeRole::Control, Purpose::Admin))
        .collect::<Result<_, _>>()?;
    let give_up = Instant::now() + request.patience;
    let attempt = prepare(&request, &channels, give_up).await?;
    let mut message = JoinRequest {
        request_id: attempt.request_id.to_vec(),
        token_id: attempt.token_id.clone(),
        token_secret: attempt.token_secret.clone(),
        csr_pem: attempt.csr_pem.clone(),
        node: Some(request.node.clone()),
        ..JoinRequest::default()
    };
    if let Some(previous) = previous {
        crate::rejoin::sign(&mut message, previous)?;
    }
    let call = call_with_retries(&channels, give_up, |channel| {
        let message = message.clone();
        async move { Ok(ClusterClient::new(channel).join(timed(message)).await?.into_inner()) }
    });
    match call.await {
        Ok(reply) => keep(&request, attempt, reply, save_keys),
        // The cluster has removed the node that tries to rejoin.
        Err(CallError::Refused(status)) if previous.is_some() && status.code() == Code::NotFound => {
            files::remove(&request.folder.join(JOINING_FILE))?;
            Err(IdentityError::Removed { folder: request.folder.to_owned() })
        }
        Err(CallError::Refused(status)) if is_final(status.code()) => {
            files::remove(&request.folder.join(JOINING_FILE))?;
            Err(IdentityError::Join { reason: format!("{}; {}", status_text(&status), begin_again(&request)) })
        }
        Err(unanswered) => Err(unanswered.into()),
    }
}

/// Returns the advice to print after a permanent rejection.
fn begin_again(request: &Join<'_>) -> String {
    match request.token {
        Some(_) => format!(
            "to retry, create a token with `sluice cluster token create --role {}` and restart the node with it",
            request.role
        ),
        None => "restart the node to try again".to_owned(),
    }
}

fn check_token(request: &Join<'_>) -> Result<(), IdentityError> {
    let refuse = |reason: String| Err(IdentityError::Join { reason });
    if request.control.is_empty() {
        return refuse("the address of a control node is required (--join URL)".to_owned());
    }
    match request.token {
        Some(token) if token.role != request.role => {
            refuse(format!("the join token is for a {} node, but this is a {} node", token.role, request.role))
        }
        _ => Ok(()),
    }
}

/// Loads the unfinished attempt for this token, or creates and saves a new one.
async fn prepare(request: &Join<'_>, channels: &[Channel], give_up: Instant) -> Result<Attempt, IdentityError> {
    let path = request.folder.join(JOINING_FILE);
    let previous = files::read_if_exists(&path)?.and_then(|text| serde_json::from_str::<Attempt>(&text).ok());
    if let Some(previous) = previous
        && request.token.is_none_or(|token| token.id == previous.token_id)
    {
        return Ok(previous);
    }
    let (token_id, token_secret) = match request.token {
        Some(token) => (token.id.clone(), token.secret.expose().clone()),
        None => {
            let token = own_token(request.role, channels, give_up).await?;
            (token.id, token.secret.expose().clone())
        }
    };
    let certified = request.token.is_some_and(|token| token.ca_pem.is_some());
    let (key_pem, csr_pem) =
        if certified { certificate_request()? } else { (Secret::new(String::new()), String::new()) };
    let key_pem = key_pem.expose().clone();
    let attempt = Attempt { request_id: Uuid::now_v7().into_bytes(), token_id, token_secret, key_pem, csr_pem };
    files::create_directory(request.folder)?;
    let text = serde_json::to_string(&attempt).expect("strings always have a JSON form");
    write_secret(&path, &text)?;
    Ok(attempt)
}

/// Requests a join token for this node. Without TLS, any caller can act as an operator.
async fn own_token(role: NodeRole, channels: &[Channel], give_up: Instant) -> Result<JoinToken, IdentityError> {
    let message = CreateTokenRequest {
        request_id: Uuid::now_v7().into_bytes().to_vec(),
        role: role.as_str().to_owned(),
        ..CreateTokenRequest::default()
    };
    let reply = call_with_retries(channels, give_up, |channel| {
        let message = message.clone();
        async move { Ok(ClusterClient::new(channel).create_token(timed(message)).await?.into_inner()) }
    })
    .await?;
    JoinToken::parse(&reply.token)
}

/// The reason that a call to the control nodes failed.
enum CallError {
    /// A control node rejected the call.
    Refused(Status),
    /// No control node was available before the deadline. Contains the last error message.
    Unreachable(String),
}

impl From<CallError> for IdentityError {
    fn from(unanswered: CallError) -> Self {
        let reason = match unanswered {
            CallError::Refused(status) => status_text(&status),
            CallError::Unreachable(last) => format!("no control node accepted the request to join; last error: {last}"),
        };
        Self::Join { reason }
    }
}

/// Tries the control nodes in turn until one accepts or rejects the call, or the deadline passes.
async fn call_with_retries<T, F: Future<Output = Result<T, Status>>>(
    channels: &[Channel],
    give_up: Instant,
    call: impl Fn(Channel) -> F,
) -> Result<T, CallError> {
    let mut backoff = Backoff::new(BACKOFF_FIRST, BACKOFF_MAX);
    let mut logged = String::new();
    loop {
        let mut last = String::new();
        for channel in channels {
            match call(channel.clone()).await {
                Ok(reply) => return Ok(reply),
                Err(status) if is_retryable(status.code()) => last = status_text(&status),
                Err(status) => return Err(CallError::Refused(status)),
            }
        }
        if Instant::now() >= give_up {
            return Err(CallError::Unreachable(last));
        }
        if last != logged {
            info!(reason = %last, "waiting to join the cluster");
            logged = last;
        }
        backoff.wait().await;
    }
}

fn timed<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(CALL_TIMEOUT);
    request
}

/// Returns whether the call's outcome is unknown, so that it should be retried.
fn is_retryable(code: Code) -> bool {
    matches!(code, Code::Unavailable | Code::DeadlineExceeded | Code::Unknown | Code::Cancelled | Code::Aborted)
}

/// Returns whether this status code means that the join was permanently rejected and no node was registered.
fn is_final(code: Code) -> bool {
    matches!(
        code,
        Code::Unauthenticated
            | Code::PermissionDenied
            | Code::InvalidArgument
            | Code::FailedPrecondition
            | Code::NotFound
            | Code::AlreadyExists
    )
}

fn keep(
    request: &Join<'_>,
    attempt: Attempt,
    reply: JoinReply,
    save_keys: impl FnOnce(&[ClusterKey]) -> Result<(), IdentityError>,
) -> Result<JoinOutcome, IdentityError> {
    let refuse = |reason: &str| IdentityError::Join { reason: reason.to_owned() };
    if request.token.is_some_and(|token| token.cluster_id != reply.cluster_id) {
        return Err(refuse("the response came from a different cluster than the one that issued the token"));
    }
    let trust = if attempt.csr_pem.is_empty() {
        Trust::Plaintext
    } else {
        let ca_pem = request.token.and_then(|token| token.ca_pem.clone()).unwrap_or_default();
        // A rotation of the CA may have advanced since the token was created.
        let is_outdated = ca_bundle::version(&ca_pem) < ca_bundle::version(&reply.ca_certificate_pem);
        let ca_pem = if is_outdated { reply.ca_certificate_pem } else { ca_pem };
        // Detect a mismatched certificate and key now, rather than on the first call.
        Trust::Tls { ca_pem, credentials: Credentials::new(&reply.certificate_pem, Secret::new(attempt.key_pem))? }
    };
    let cluster_keys = match request.role {
        NodeRole::Data => Vec::new(),
        NodeRole::Control => Keyring::parse(&reply.cluster_key)?,
    };
    let raft_id = (request.role == NodeRole::Control).then_some(reply.raft_id);
    let identity =
        Identity { node_id: reply.node_id, cluster_id: reply.cluster_id, role: request.role, raft_id, trust };
    Dialer::of_node(&identity, request.plaintext)?;
    if !cluster_keys.is_empty() {
        save_keys(&cluster_keys)?;
    }
    files::write_public(&request.folder.join(TOKEN_ID_FILE), &attempt.token_id)?;
    identity.save(request.folder)?;
    files::remove(&request.folder.join(JOINING_FILE))?;
    info!(node_id = %identity.node_id, cluster_id = %identity.cluster_id, role = %identity.role, "joined the cluster");
    Ok(JoinOutcome { identity, cluster_keys, control_addresses: reply.control_addresses })
}
