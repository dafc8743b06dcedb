//! Sign-in with OpenID Connect. The role is determined once, from the claims of the ID token.

use axum::response::{IntoResponse as _, Response};
use http::{StatusCode, header, request::Parts};
use sluice_admin::ClientCredential;
use sluice_identity::{OperatorRole, token_hash};
use sluice_oidc::{ATTEMPT_LIFETIME, Attempt, Client, Identity, OidcError, RelyingParty};
use tracing::{info, warn};

use crate::{
    OidcSettings, PublicUrl, RoleMapping,
    pages::{self, HttpError},
    session::{Cookies, FederatedUser, LOGIN, User},
};

/// The console as a client of one identity provider.
pub(crate) struct SingleSignOn {
    relying_party: RelyingParty,
    client: Client,
    roles: Vec<RoleMapping>,
    url: PublicUrl,
    settings_hash: String,
}

impl SingleSignOn {
    pub(crate) fn new(settings: OidcSettings) -> Self {
        let OidcSettings { issuer, client_id, client_secret, scopes, roles, url } = settings;
        let mappings = roles.iter().map(|RoleMapping { role, team, claim, value }| {
            (team.as_ref().map_or_else(|| role.to_string(), |team| format!("{role}@{team}")), claim, value)
        });
        let hashed = serde_json::json!([issuer, client_id, mappings.collect::<Vec<_>>()]);
        let client_secret = client_secret.map(|secret| secret.expose().clone());
        Self {
            relying_party: RelyingParty::with_system_roots(),
            client: Client { issuer, client_id, client_secret, scopes },
            roles,
            url,
            settings_hash: token_hash(&hashed.to_string()).to_hex().to_string(),
        }
    }

    /// Returns the credential of a session's user, unless the provider or the role mappings have changed since the sign-in.
    pub(crate) fn credential(&self, user: FederatedUser) -> Option<ClientCredential> {
        let role = OperatorRole::parse(&user.role).filter(|_| user.settings_hash == self.settings_hash)?;
        Some(match user.team {
            Some(team) => ClientCredential::FederatedMember { name: user.name, role, team },
            None => ClientCredential::Federated { name: user.name, role },
        })
    }

    /// Redirects the browser to the provider.
    pub(crate) async fn begin(&self, cookies: &Cookies) -> Response {
        let started = async {
            let (location, attempt) = self.relying_party.begin(&self.client, &self.url.join("callback")).await?;
            let cookie = cookies.write(LOGIN, &attempt, ATTEMPT_LIFETIME, self.url.is_https())?;
            Ok::<_, HttpError>(([(header::SET_COOKIE, cookie)], pages::redirect(&location)).into_response())
        };
        started.await.unwrap_or_else(error_page)
    }

    /// Handles the provider's redirect: starts a session and returns the console's page with the CSRF token.
    pub(crate) async fn finish(&self, cookies: &Cookies, head: &Parts) -> Response {
        let mut response = self.start_session(cookies, head).await.unwrap_or_else(error_page);
        if let Ok(removal) = cookies.remove(LOGIN).try_into() {
            response.headers_mut().append(header::SET_COOKIE, removal);
        }
        response
    }

    async fn start_session(&self, cookies: &Cookies, head: &Parts) -> Result<Response, HttpError> {
        let attempt: Attempt = cookies.read(LOGIN, head).ok_or(OidcError::Attempt)?;
        let identity = self.relying_party.finish(&self.client, &attempt, head.uri.query().unwrap_or_default()).await?;
        let name = user_name(&identity);
        let Some(RoleMapping { role, team, .. }) = self.mapping(&identity).cloned() else {
            warn!(user = name, "console sign-in denied: no role mapping matches the ID token");
            let message =
                format!("{name} has no role in this cluster; ask an admin to add one to --console-oidc-roles");
            return Err(HttpError(StatusCode::FORBIDDEN, message));
        };
        info!(user = name, %role, team = team.as_deref(), "console sign-in");
        let user =
            FederatedUser { name, role: role.as_str().to_owned(), team, settings_hash: self.settings_hash.clone() };
        let (cookie, csrf_token) = cookies.start_session(User::Federated(user), self.url.is_https())?;
        let page = pages::index_with(StatusCode::OK, "sluice-csrf-token", &csrf_token);
        Ok(([(header::SET_COOKIE, cookie)], page).into_response())
    }

    /// Returns the matching rule with the highest role. Among equal roles, one without a team wins, and then the first.
    fn mapping(&self, identity: &Identity) -> Option<&RoleMapping> {
        // Some providers let users enter any address.
        let trusted = self.roles.iter().filter(|mapping| mapping.claim != "email" || identity.email_verified);
        let matching = trusted.filter(|mapping| identity.has_claim(&mapping.claim, &mapping.value));
        matching.rev().max_by_key(|mapping| (mapping.role, mapping.team.is_none()))
    }
}

/// Returns the user's name for the audit trail. A user-chosen display name is prefixed with the token's unique subject.
fn user_name(identity: &Identity) -> String {
    match (&identity.email, &identity.name) {
        (Some(email), _) if identity.email_verified => email.clone(),
        (_, Some(name)) | (Some(name), None) => format!("{} ({name})", identity.subject),
        (None, None) => identity.subject.clone(),
    }
}

impl From<OidcError> for HttpError {
    fn from(error: OidcError) -> Self {
        let is_provider_error = matches!(error, OidcError::Provider(_));
        Self(if is_provider_error { StatusCode::BAD_GATEWAY } else { StatusCode::UNAUTHORIZED }, error.to_string())
    }
}

fn error_page(HttpError(status, message): HttpError) -> Response {
    pages::index_with(status, "sluice-sign-in-error", &message)
}
