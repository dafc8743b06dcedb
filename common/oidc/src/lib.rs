//! An OpenID Connect relying party: the authorization code flow with PKCE, state and nonce.
//!
//! It stores nothing about a sign-in. The caller seals the [`Attempt`] into a cookie, so that any node can finish it.

mod id_token;
mod provider;

use std::{
    fmt,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use base64::{
    Engine as _,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};
use http::{Request, header};
use ring::{digest, rand::SecureRandom as _};
use serde::{Deserialize, Serialize};
use sluice_http_client::HttpClient;

pub use crate::id_token::Identity;
use crate::{
    id_token::IdToken,
    provider::{Provider, Providers, Refresh},
};

/// The time that a user has to sign in at the provider.
pub const ATTEMPT_LIFETIME: Duration = Duration::from_secs(15 * 60);

/// The registration of an application at a provider.
#[derive(Clone, Default)]
pub struct Client {
    /// The provider's issuer URL, exactly as in its tokens.
    pub issuer: String,
    /// The client ID.
    pub client_id: String,
    /// The OAuth client secret; `None` for a public client.
    pub client_secret: Option<String>,
    /// The OAuth scopes to request in addition to `openid`.
    pub scopes: Vec<String>,
}

impl fmt::Debug for Client {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Client")
            .field("issuer", &self.issuer)
            .field("client_id", &self.client_id)
            .finish_non_exhaustive()
    }
}

/// The secrets of a sign-in in progress.
#[derive(Clone, Serialize, Deserialize)]
pub struct Attempt {
    state: String,
    nonce: String,
    verifier: String,
    redirect_uri: String,
    /// When the sign-in attempt expires, in Unix seconds.
    expires: u64,
}

impl fmt::Debug for Attempt {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Attempt").finish_non_exhaustive()
    }
}

/// Why a sign-in failed. Messages contain no token or secret.
#[derive(Debug, thiserror::Error)]
pub enum OidcError {
    /// The provider is unreachable or misconfigured.
    #[error("cannot use the identity provider: {0}")]
    Provider(String),
    /// The callback does not belong to the attempt, or the attempt has expired.
    #[error("the sign-in has expired or was started in another window; sign in again")]
    Attempt,
    /// The provider returned this OAuth error code.
    #[error("the identity provider rejected the sign-in ({0})")]
    Rejected(String),
    /// The ID token is invalid. The string identifies the validation that failed.
    #[error("the ID token is invalid: {0}")]
    Token(&'static str),
}

impl OidcError {
    /// Creates a `Rejected` error from an OAuth error code. Other text is discarded, because anyone can forge a callback URL.
    fn rejected(code: &str) -> Self {
        let is_code =
            (1..=64).contains(&code.len()) && code.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_');
        Self::Rejected(if is_code { code } else { "unknown error" }.to_owned())
    }
}

/// Signs users in at any number of providers, whose metadata and keys it caches.
#[derive(Debug)]
pub struct RelyingParty {
    providers: Providers,
}

impl RelyingParty {
    /// Creates a relying party that reaches providers through `http`.
    pub fn new(http: HttpClient) -> Self {
        Self { providers: Providers::new(http) }
    }

    /// Creates a relying party that trusts the system's CA certificates, or those in `SSL_CERT_FILE`.
    pub fn with_system_roots() -> Self {
        let mut roots = rustls::RootCertStore::empty();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        let tls = rustls::ClientConfig::builder_with_provider(sluice_x509::crypto_provider().into())
            .with_safe_default_protocol_versions()
            .expect("ring supports the default TLS versions")
            .with_root_certificates(roots)
            .with_no_client_auth();
        Self::new(HttpClient::new(tls.into()))
    }

    /// Starts a sign-in. Returns the URL to which the browser must be redirected.
    ///
    /// # Errors
    /// [`OidcError::Provider`] if the provider is unreachable or misconfigured.
    pub async fn begin(&self, client: &Client, redirect_uri: &str) -> Result<(String, Attempt), OidcError> {
        let provider = self.providers.get(&client.issuer, Refresh::IfExpired).await?;
        let attempt = Attempt {
            state: random_text()?,
            nonce: random_text()?,
            verifier: random_text()?,
            redirect_uri: redirect_uri.to_owned(),
            expires: now_seconds() + ATTEMPT_LIFETIME.as_secs(),
        };
        let others = client.scopes.iter().map(String::as_str).filter(|scope| *scope != "openid");
        let scope = std::iter::once("openid").chain(others).collect::<Vec<_>>().join(" ");
        let challenge = URL_SAFE_NO_PAD.encode(digest::digest(&digest::SHA256, attempt.verifier.as_bytes()));
        let query = form(&[
            ("response_type", "code"),
            ("client_id", &client.client_id),
            ("redirect_uri", redirect_uri),
            ("scope", &scope),
            ("state", &attempt.state),
            ("nonce", &attempt.nonce),
            ("code_challenge", &challenge),
            ("code_challenge_method", "S256"),
        ]);
        let endpoint = &provider.metadata.authorization_endpoint;
        Ok((format!("{endpoint}{}{query}", if endpoint.contains('?') { '&' } else { '?' }), attempt))
    }

    /// Finishes a sign-in with the query string of the provider's redirect.
    ///
    /// # Errors
    /// Any [`OidcError`].
    pub async fn finish(&self, client: &Client, attempt: &Attempt, query: &str) -> Result<Identity, OidcError> {
        Ok(self.redeem(client, attempt, query).await?.0)
    }

    /// Finishes a sign-in, and queries the UserInfo endpoint if the ID token has no email address. Providers may return it only there
    /// (OpenID Connect Core 1.0, section 5.4).
    ///
    /// # Errors
    /// Any [`OidcError`].
    pub async fn finish_with_profile(
        &self,
        client: &Client,
        attempt: &Attempt,
        query: &str,
    ) -> Result<Identity, OidcError> {
        let (identity, access_token) = self.redeem(client, attempt, query).await?;
        let provider = self.providers.get(&client.issuer, Refresh::IfExpired).await?;
        let (None, Some(url), Some(token)) = (&identity.email, &provider.metadata.userinfo_endpoint, access_token)
        else {
            return Ok(identity);
        };
        let request =
            Request::get(url).header(header::AUTHORIZATION, format!("Bearer {token}")).body(bytes::Bytes::new());
        let request = request.map_err(|error| OidcError::Provider(format!("invalid UserInfo request: {error}")))?;
        let (status, body) = self.providers.send(request).await?;
        // Some providers reject the request if the scopes include no profile.
        let claims = serde_json::from_slice(&body).ok().filter(|_| status.is_success());
        Ok(identity.with_user_info(claims.unwrap_or_default()))
    }

    /// Exchanges the authorization code. Returns the user and the access token.
    async fn redeem(
        &self,
        client: &Client,
        attempt: &Attempt,
        query: &str,
    ) -> Result<(Identity, Option<String>), OidcError> {
        let parameter =
            |name: &str| form_urlencoded::parse(query.as_bytes()).find(|(key, _)| key == name).map(|(_, value)| value);
        // RFC 9207: a provider that names itself must be the one at which the attempt started.
        let is_other_issuer = parameter("iss").is_some_and(|issuer| issuer != client.issuer);
        if parameter("state").as_deref() != Some(attempt.state.as_str())
            || attempt.expires < now_seconds()
            || is_other_issuer
        {
            return Err(OidcError::Attempt);
        }
        let code = parameter("code").ok_or_else(|| OidcError::rejected(&parameter("error").unwrap_or_default()))?;
        let provider = self.providers.get(&client.issuer, Refresh::IfExpired).await?;
        let (status, body) = self.providers.send(token_request(&provider, client, attempt, &code)?).await?;
        let mut response: TokenResponse = serde_json::from_slice(&body).unwrap_or_default();
        let access_token = response.access_token.take();
        let token = match response {
            TokenResponse { id_token: Some(token), .. } if status.is_success() => token,
            TokenResponse { error: Some(code), .. } => return Err(OidcError::rejected(&code)),
            _ => return Err(OidcError::Provider(format!("the token endpoint returned {status} without an ID token"))),
        };
        let identity = self.verify(client, &token).await?;
        if identity.claims.get("nonce").and_then(|nonce| nonce.as_str()) != Some(attempt.nonce.as_str()) {
            return Err(OidcError::Token("its nonce belongs to another sign-in"));
        }
        Ok((identity, access_token))
    }

    /// Verifies the signature, issuer, audience and validity period of an ID token.
    ///
    /// # Errors
    /// `Token` or `Provider`.
    pub async fn verify(&self, client: &Client, id_token: &str) -> Result<Identity, OidcError> {
        let token = IdToken::parse(id_token)?;
        let mut provider = self.providers.get(&client.issuer, Refresh::IfExpired).await?;
        if !token.is_signed_by(&provider.key_set) {
            // The provider may have rotated its keys.
            provider = self.providers.get(&client.issuer, Refresh::Early).await?;
        }
        token.verify(&provider.key_set, client, now_seconds())
    }
}

#[derive(Default, Deserialize)]
struct TokenResponse {
    id_token: Option<String>,
    access_token: Option<String>,
    error: Option<String>,
}

fn token_request(
    provider: &Provider,
    client: &Client,
    attempt: &Attempt,
    code: &str,
) -> Result<Request<bytes::Bytes>, OidcError> {
    let mut request = Request::post(&provider.metadata.token_endpoint)
        .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
    let mut fields = vec![
        ("grant_type", "authorization_code"),
        ("code", code),
        ("redirect_uri", attempt.redirect_uri.as_str()),
        ("code_verifier", attempt.verifier.as_str()),
    ];
    match &client.client_secret {
        Some(secret) if provider.metadata.accepts_basic_authentication() => {
            // RFC 6749, section 2.3.1: both values are form-encoded first.
            let encode = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
            let credentials = STANDARD.encode(format!("{}:{}", encode(&client.client_id), encode(secret)));
            request = request.header(header::AUTHORIZATION, format!("Basic {credentials}"));
        }
        Some(secret) => fields.extend([("client_id", client.client_id.as_str()), ("client_secret", secret.as_str())]),
        None => fields.push(("client_id", client.client_id.as_str())),
    }
    request.body(form(&fields).into()).map_err(|error| OidcError::Provider(format!("invalid token endpoint: {error}")))
}

fn form(fields: &[(&str, &str)]) -> String {
    form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish()
}

fn random_text() -> Result<String, OidcError> {
    let mut bytes = [0; 32];
    let filled = ring::rand::SystemRandom::new().fill(&mut bytes);
    filled.map_err(|_| OidcError::Provider("this system has no source of randomness".to_owned()))?;
    Ok(URL_SAFE_NO_PAD.encode(bytes))
}

fn now_seconds() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}
