//! Serves the web console under `/console/` on a control node's HTTP port.
//!
//! | request | purpose |
//! |---|---|
//! | `GET /console/FILE` | the front end, built from `web` and embedded |
//! | `GET /console/session` | the available ways to sign in |
//! | `POST`, `DELETE /console/session` | sign in with an operator token; sign out |
//! | `GET /console/login`, `/console/callback` | sign in with OpenID Connect |
//! | `POST /console/rpc/SERVICE/METHOD` | the admin services as gRPC-Web |
//!
//! The console has no privileges of its own: every call passes through the admin entry point with the user's credential.
//! All URLs that it generates are relative, so a proxy may serve it under any path prefix.

#[cfg(manual_directory)]
mod manual_directory;
mod oidc;
mod pages;
mod session;
mod settings;

use std::time::Duration;

use axum::{
    body::Body,
    response::{IntoResponse as _, Response},
};
use http::{Method, Request, StatusCode, Uri, header, request::Parts};
use serde_json::json;
pub use settings::{ConsoleSettings, OidcSettings, PublicUrl, RoleMapping};
use sluice_admin::{AdminChannel, ClientCredential, EntryPoint, Services};
use sluice_aws::{ClientConnection, RequestGuard};
use sluice_identity::Secret;
use sluice_proto::admin::GetCallerRequest;
use sluice_rpc::admin::console_client::ConsoleClient;
use tonic::Code;
use tonic_web::GrpcWebLayer;
use tower::{Layer as _, ServiceExt as _};

use crate::{
    oidc::SingleSignOn,
    pages::HttpError,
    session::{CSRF_HEADER, Cookies, User},
};

/// The path of the console on the HTTP port.
pub const PATH: &str = "/console/";
/// The only gRPC package that browsers can call.
const ADMIN_PACKAGE: &str = "sluice.admin.v1.";
const TOKEN_BYTES_MAX: usize = 1024;
const TOKEN_READ_TIMEOUT: Duration = Duration::from_secs(10);

/// The console of one control node.
pub struct Console {
    entry_point: EntryPoint,
    guard: RequestGuard,
    cookies: Cookies,
    single_sign_on: Option<SingleSignOn>,
    url: Option<PublicUrl>,
    trust_loopback: bool,
}

impl Console {
    /// Creates the console of a node in the cluster `cluster_id`.
    pub fn new(
        settings: ConsoleSettings,
        cluster_id: &str,
        services: Services,
        entry_point: EntryPoint,
        guard: RequestGuard,
    ) -> Self {
        let ConsoleSettings { url, oidc, session_lifetime, trust_loopback } = settings;
        let cookies = Cookies::new(services, cluster_id, session_lifetime);
        Self { entry_point, guard, cookies, single_sign_on: oidc.map(SingleSignOn::new), url, trust_loopback }
    }

    /// Returns whether a request is for the console.
    pub fn accepts(head: &Parts) -> bool {
        head.uri.path() == "/console" || head.uri.path().starts_with(PATH)
    }

    /// Serves a request that [`Console::accepts`].
    pub async fn serve(&self, request: Request<Body>, connection: ClientConnection) -> Response {
        let (head, body) = request.into_parts();
        let response = self.route(head, body, connection).await;
        pages::with_security_headers(response.unwrap_or_else(HttpError::into_response))
    }

    async fn route(&self, mut head: Parts, body: Body, connection: ClientConnection) -> Result<Response, HttpError> {
        let origin = pages::header_text(&head, header::ORIGIN.as_str());
        let is_https = connection.secure || origin.starts_with("https://");
        if self.url.as_ref().is_some_and(|url| url.has_origin(origin)) {
            // A proxy may have replaced `Host`, which the guard compares the origin with.
            head.headers.remove(header::ORIGIN);
        }
        self.guard.check(&head, connection.secure).map_err(|message| HttpError(StatusCode::FORBIDDEN, message))?;
        let is_read = head.method == Method::GET || head.method == Method::HEAD;
        if !is_read && !head.headers.contains_key(CSRF_HEADER) {
            return Err(HttpError(StatusCode::FORBIDDEN, format!("The request lacks the header {CSRF_HEADER}")));
        }
        let Some(path) = head.uri.path().strip_prefix(PATH).map(str::to_owned) else {
            return Ok(pages::redirect("console/"));
        };
        #[cfg(manual_directory)]
        if is_read && let Some(name) = path.strip_prefix("manual/") {
            return manual_directory::file(name).await;
        }
        match (path.as_str(), &self.single_sign_on) {
            ("session", _) if is_read => {
                let methods = json!({"required": !self.is_trusted(connection), "oidc": self.single_sign_on.is_some()});
                Ok(pages::json(&methods))
            }
            ("session", _) if head.method == Method::POST => self.sign_in(body, connection, is_https).await,
            ("session", _) if head.method == Method::DELETE => {
                Ok(([(header::SET_COOKIE, self.cookies.end_session())], StatusCode::NO_CONTENT).into_response())
            }
            ("login", Some(provider)) if is_read => Ok(provider.begin(&self.cookies).await),
            ("callback", Some(provider)) if is_read => Ok(provider.finish(&self.cookies, &head).await),
            ("manual", _) if is_read => Ok(pages::redirect("manual/")),
            (file, _) if is_read => pages::asset(file, &head),
            (path, _) => match path.strip_prefix("rpc/").filter(|method| method.starts_with(ADMIN_PACKAGE)) {
                Some(method) => self.call(method, Request::from_parts(head, body), connection).await,
                None => Err(HttpError::not_found()),
            },
        }
    }

    fn is_trusted(&self, connection: ClientConnection) -> bool {
        self.trust_loopback && connection.address.ip().to_canonical().is_loopback()
    }

    /// Starts a session for the operator token in `body`. The entry point verifies the token, and audits a wrong one.
    async fn sign_in(&self, body: Body, connection: ClientConnection, is_https: bool) -> Result<Response, HttpError> {
        let invalid =
            || HttpError(StatusCode::UNAUTHORIZED, "This operator token is invalid or has expired".to_owned());
        let bytes = tokio::time::timeout(TOKEN_READ_TIMEOUT, axum::body::to_bytes(body, TOKEN_BYTES_MAX)).await;
        let bytes = bytes.ok().and_then(Result::ok).ok_or_else(invalid)?;
        let token = String::from_utf8_lossy(&bytes).trim().to_owned();
        let credential = ClientCredential::OperatorToken(Secret::new(token.clone()));
        let channel = AdminChannel::new(self.entry_point.clone(), credential, connection.address);
        ConsoleClient::new(channel).get_caller(GetCallerRequest {}).await.map_err(|status| match status.code() {
            Code::Unauthenticated => invalid(),
            _ => HttpError(StatusCode::SERVICE_UNAVAILABLE, status.message().to_owned()),
        })?;
        let (cookie, csrf_token) = self.cookies.start_session(User::Operator { token }, is_https)?;
        Ok(([(header::SET_COOKIE, cookie)], pages::json(&json!({"csrfToken": csrf_token}))).into_response())
    }

    /// Translates a gRPC-Web call. Its body may hold several messages, which is how a browser calls a client-streaming method.
    async fn call(
        &self,
        method: &str,
        request: Request<Body>,
        connection: ClientConnection,
    ) -> Result<Response, HttpError> {
        let (mut head, body) = request.into_parts();
        let credential = match self.cookies.user(&head) {
            _ if self.is_trusted(connection) => Some(ClientCredential::None),
            Some(User::Operator { token }) => Some(ClientCredential::OperatorToken(Secret::new(token))),
            Some(User::Federated(user)) => self.single_sign_on.as_ref().and_then(|provider| provider.credential(user)),
            None => None,
        };
        let credential =
            credential.ok_or_else(|| HttpError(StatusCode::UNAUTHORIZED, "Sign in to continue".to_owned()))?;
        head.uri = Uri::try_from(format!("/{method}")).map_err(|_| HttpError::not_found())?;
        let channel = AdminChannel::new(self.entry_point.clone(), credential, connection.address);
        let Ok(response) = GrpcWebLayer::new().layer(channel).oneshot(Request::from_parts(head, body)).await;
        // tonic-web passes on a size that excludes the trailers. As `Content-Length`, it would cut off the status.
        Ok(response.map(|body| Body::from_stream(Body::new(body).into_data_stream())))
    }
}
