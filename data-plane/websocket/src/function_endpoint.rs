//! The `@connections` endpoint for functions that run on this node.
//!
//! It listens on loopback, and stays open during a drain so that `$disconnect` handlers can still post. Each function
//! gets a URL with a secret of its own, which identifies the function and its owner. Signatures are ignored, so a function can use
//! whatever AWS credentials it needs for other services.
//!
//! The bundled runtimes redirect `https://HOST/STAGE/@connections/ID` here. They first send `OPTIONS` with that host, and get 204 if
//! the URL belongs to this cluster or 421 if not.

use std::{
    convert::Infallible,
    fmt, io,
    net::{Ipv4Addr, SocketAddr},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use http::{Method, Request, Response, StatusCode, header::HOST};
use http_body_util::{BodyExt as _, Full, LengthLimitError, Limited};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use sluice_compile::{CompiledStage, LocalFunction, Snapshot};
use sluice_function::{ExtraEnvironment, has_own_credentials};
use sluice_pipeline::{ManagementRequest, Served, connection_id_in_path};
use sluice_proto::raft::Table;
use tokio::{net::TcpListener, task::JoinSet};
use tokio_util::sync::CancellationToken;

use crate::{
    host::WebSockets,
    id::ConnectionId,
    management::{error, gone},
};

/// The variable from which AWS's SDKs take the endpoint of the API Gateway Management API.
const ENDPOINT_VARIABLE: &str = "AWS_ENDPOINT_URL_APIGATEWAYMANAGEMENTAPI";
/// Dummy AWS credentials for functions that configure none, because AWS SDKs refuse to send a request without credentials.
const PLACEHOLDER_CREDENTIALS: [(&str, &str); 2] =
    [("AWS_ACCESS_KEY_ID", "sluice-local-function"), ("AWS_SECRET_ACCESS_KEY", "not-a-secret")];
/// The variable from which the bundled runtimes take this endpoint. A function may give [`ENDPOINT_VARIABLE`] another value.
const REDIRECT_VARIABLE: &str = "_SLUICE_CONNECTIONS_URL";
/// The maximum number of concurrent HTTP connections to this endpoint. Further connections wait.
const CONNECTIONS_MAX: usize = 8_192;
/// The backoff after a failed accept.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// The WebSocket stages of one configuration.
type Stages = Arc<[Arc<CompiledStage>]>;

/// The loopback `@connections` endpoint for local functions. It also supplies the environment variables that point their AWS SDKs to it.
pub struct FunctionEndpoint {
    host: Arc<WebSockets>,
    address: SocketAddr,
    /// The in-memory key from which the secret in each function's endpoint URL is derived.
    key: [u8; 32],
    /// The cached list of WebSocket stages, and the configuration version from which it was built.
    stages: Mutex<Option<(u64, Stages)>>,
}

impl fmt::Debug for FunctionEndpoint {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("FunctionEndpoint").field("address", &self.address).finish_non_exhaustive()
    }
}

impl FunctionEndpoint {
    /// Binds a free loopback port. The returned future serves it until `stop`. Must be called within a tokio runtime.
    ///
    /// # Errors
    /// The port cannot be bound.
    pub fn bind(
        host: Arc<WebSockets>,
        stop: CancellationToken,
    ) -> io::Result<(Arc<Self>, impl Future<Output = ()> + Send + use<>)> {
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let listener = TcpListener::from_std(listener)?;
        let (address, key) = (listener.local_addr()?, rand::random());
        let endpoint = Arc::new(Self { host, address, key, stages: Mutex::default() });
        Ok((Arc::clone(&endpoint), endpoint.serve(listener, stop)))
    }

    async fn serve(self: Arc<Self>, listener: TcpListener, stop: CancellationToken) {
        let mut connections = JoinSet::new();
        loop {
            // All branches are cancel-safe.
            let accepted = tokio::select! {
                accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => accepted,
                Some(_) = connections.join_next() => continue,
                () = stop.cancelled() => return,
            };
            let Ok((socket, _)) = accepted else {
                tokio::time::sleep(ACCEPT_BACKOFF).await;
                continue;
            };
            drop(socket.set_nodelay(true));
            let endpoint = Arc::clone(&self);
            let service = service_fn(move |request| {
                let endpoint = Arc::clone(&endpoint);
                async move { Ok::<_, Infallible>(endpoint.respond(request).await.map(Full::new)) }
            });
            connections.spawn(http1::Builder::new().serve_connection(TokioIo::new(socket), service));
        }
    }

    async fn respond(&self, request: Request<Incoming>) -> Response<Bytes> {
        let forbidden = |message: &str| error(StatusCode::FORBIDDEN, "ForbiddenException", message);
        let (parts, body) = request.into_parts();
        let Some((served, stages)) = self.configuration() else { return gone() };
        let Some((function, connection_id)) = self.authenticate(&served.snapshot, parts.uri.path()) else {
            return forbidden(&format!("Use the value of {ENDPOINT_VARIABLE} as the endpoint, without a stage name"));
        };
        let cluster_key = &served.lookup_key;
        let stage = ConnectionId::parse(connection_id)
            .and_then(|id| stages.iter().find(|stage| id.belongs_to(cluster_key, &stage.api_id, &stage.name)));
        if parts.method == Method::OPTIONS {
            // An authentic ID suffices, because `domainName` is whichever name or address the client connected to.
            let host = parts.headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
            let is_local = stage.is_some() || is_own_host(&served.snapshot, &stages, host);
            let mut response = Response::default();
            *response.status_mut() = if is_local { StatusCode::NO_CONTENT } else { StatusCode::MISDIRECTED_REQUEST };
            return response;
        }
        let Some(stage) = stage else { return gone() };
        let (api_id, stage_name, method) = (&*stage.api_id, &*stage.name, &parts.method);
        if !served.snapshot.function_may_manage_connections(function, stage, method.as_str(), now_seconds()) {
            return forbidden(&format!(
                "The function {function} may not manage the connections of {api_id}/{stage_name}. It must be an \
                 integration of that stage or have a role that allows execute-api:ManageConnections, and its role \
                 must not deny the action"
            ));
        }
        let limit = stage.web_socket_limits.message_bytes;
        let data = match Limited::new(body, limit).collect().await {
            Ok(body) => body.to_bytes(),
            Err(failure) if failure.is::<LengthLimitError>() => {
                let message = format!("The message exceeds {limit} bytes");
                return error(StatusCode::PAYLOAD_TOO_LARGE, "PayloadTooLargeException", &message);
            }
            Err(_) => return error(StatusCode::BAD_REQUEST, "BadRequestException", "The request body is incomplete"),
        };
        let request = ManagementRequest { cluster_key, api_id, stage: stage_name, method, connection_id, data };
        self.host.manager.manage(request).await
    }

    /// Returns the function name and the connection ID of `/FUNCTION/SECRET/@connections/ID`, if the secret is valid.
    fn authenticate<'a>(&self, snapshot: &Snapshot, path: &'a str) -> Option<(&'a str, &'a str)> {
        let (function, rest) = path.strip_prefix('/')?.split_once('/')?;
        let (secret, rest) = rest.split_at(rest.find('/')?);
        // Hashes are compared in constant time.
        let is_valid = blake3::Hash::from_hex(secret).is_ok_and(|secret| secret == self.secret(snapshot, function));
        Some((function, connection_id_in_path(rest).filter(|_| is_valid)?))
    }

    /// The secret depends on the owner, so that a copied URL does not work for the next owner of the name.
    fn secret(&self, snapshot: &Snapshot, function: &str) -> blake3::Hash {
        let owner = snapshot.teams.owner_id(Table::Function, function);
        blake3::keyed_hash(&self.key, format!("{owner}:{function}").as_bytes())
    }

    fn configuration(&self) -> Option<(Served, Stages)> {
        // The version is read first: if the configuration changes in between, the next call looks again.
        let version = self.host.source.version();
        let served = self.host.source.load()?;
        let mut cached = self.stages.lock().unwrap_or_else(PoisonError::into_inner);
        cached.take_if(|(known, _)| *known != version);
        let stages = Arc::clone(&cached.get_or_insert_with(|| (version, web_socket_stages(&served.snapshot))).1);
        Some((served, stages))
    }
}

impl ExtraEnvironment for FunctionEndpoint {
    fn version(&self) -> u64 {
        self.host.source.version()
    }

    /// Returns the endpoint URL and, if needed, dummy AWS credentials. A function that may not manage any stage's connections gets neither.
    fn variables(&self, function: &LocalFunction) -> Vec<(&'static str, String)> {
        let Some((served, stages)) = self.configuration() else { return Vec::new() };
        let (name, now) = (&function.document.function_name, now_seconds());
        let may_manage = |stage: &Arc<CompiledStage>| {
            let is_allowed = |method| served.snapshot.function_may_manage_connections(name, stage, method, now);
            ["POST", "GET", "DELETE"].into_iter().any(is_allowed)
        };
        if !stages.iter().any(may_manage) {
            return Vec::new();
        }
        let url = format!("http://{}/{name}/{}", self.address, self.secret(&served.snapshot, name));
        let mut variables = vec![(ENDPOINT_VARIABLE, url.clone()), (REDIRECT_VARIABLE, url)];
        if !has_own_credentials(function) {
            variables.extend(PLACEHOLDER_CREDENTIALS.map(|(name, value)| (name, value.to_owned())));
        }
        variables
    }
}

/// Returns whether `host` is a custom domain of the cluster, or the default host of one of its WebSocket APIs.
fn is_own_host(snapshot: &Snapshot, stages: &Stages, host: &str) -> bool {
    let host = host.rsplit_once(':').map_or(host, |(name, _)| name);
    let api_id = host.split_once(".execute-api.").map(|(api_id, _)| api_id);
    stages.iter().any(|stage| Some(&*stage.api_id) == api_id) || snapshot.domains.find(host).is_some()
}

fn web_socket_stages(snapshot: &Snapshot) -> Stages {
    let apis = snapshot.api_ids().filter_map(|api_id| snapshot.api(api_id));
    let stages = apis.flat_map(|api| api.stages()).filter_map(|(_, unit)| unit.serving.as_ref());
    stages.filter(|stage| stage.main.api.web_socket.is_some()).cloned().collect()
}

fn now_seconds() -> u64 {
    std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}
