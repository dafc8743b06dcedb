//! Developer portals: subscription statuses and IDs, and encryption of their secrets.

pub mod image;
pub mod visibility;

use sluice_proto::model::{Portal, PortalPlan, PortalSignIn};

use crate::{CredentialKey, Diagnostics, credential::sealed_text, ids::id_from_name};

/// A subscription that waits for an operator's decision.
pub const PENDING: &str = "PENDING";
/// The status of an approved subscription, for which the developer may create API keys.
pub const APPROVED: &str = "APPROVED";
/// A subscription that an operator has rejected or suspended. The developer cannot change it.
pub const REJECTED: &str = "REJECTED";
/// A subscription that its developer has ended.
pub const CANCELLED: &str = "CANCELLED";
/// Every status of a subscription.
pub const STATUSES: [&str; 4] = [PENDING, APPROVED, REJECTED, CANCELLED];

/// The maximum number of stages in one portal, and also the maximum number of usage plans.
pub const ENTRIES_MAX: usize = 200;
/// The maximum number of API keys per subscription.
pub const KEYS_MAX: i32 = 10;
/// The maximum length, in characters, of a message between a developer and an operator.
pub const MESSAGE_CHARS_MAX: usize = 1_000;
/// The default lifetime of a portal sign-in session, in minutes.
pub const SESSION_MINUTES_DEFAULT: i32 = 480;

/// The length of a developer ID. Its 103 bits make collisions negligible.
const DEVELOPER_ID_CHARS: usize = 20;
const CLIENT_SECRET: &[u8] = b"client secret of a portal";
const SIGNING_SECRET: &[u8] = b"signing secret of a portal";

/// Returns whether a portal uses a field of feature level 3.
pub fn needs_level_3(portal: &Portal) -> bool {
    let Portal { logo, dark_logo, favicon, accent_color, footer, webhook_url, signing_secret, .. } = portal;
    [logo, dark_logo, favicon, accent_color, footer, webhook_url, signing_secret].iter().any(|field| field.is_some())
        || !portal.links.is_empty()
        || !portal.pages.is_empty()
        || portal.stages.iter().any(|stage| stage.visibility.is_some() || !stage.required_claims.is_empty())
}

/// Derives a developer's ID from their OpenID Connect issuer and subject. It is the prefix of all their subscription IDs.
pub fn developer_id(issuer: &str, subject: &str) -> String {
    id_from_name(&format!("{}:{issuer}:{subject}", issuer.len()), DEVELOPER_ID_CHARS)
}

/// Returns the ID of a developer's subscription to a plan.
pub fn subscription_id(issuer: &str, subject: &str, plan_id: &str) -> String {
    format!("{}{plan_id}", developer_id(issuer, subject))
}

/// Returns the number of keys that a subscription to `plan` may have.
pub fn max_keys(plan: &PortalPlan) -> u32 {
    plan.max_keys.unwrap_or(1).clamp(1, KEYS_MAX).unsigned_abs()
}

/// Returns whether `host` is a name or address that only reaches the local machine.
pub fn is_loopback(host: &str) -> bool {
    let address = host.trim_start_matches('[').trim_end_matches(']').parse::<std::net::IpAddr>();
    host == "localhost" || host.ends_with(".localhost") || address.is_ok_and(|address| address.is_loopback())
}

/// The scheme and host of an `http` or `https` URL without credentials, query or fragment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BaseUrl<'a> {
    /// Whether the scheme is `https`.
    pub is_https: bool,
    /// The host, without the port.
    pub host: &'a str,
    /// The URL's path, which is empty or starts with a slash.
    pub path: &'a str,
}

impl<'a> BaseUrl<'a> {
    /// Parses `url`.
    pub fn parse(url: &'a str) -> Option<Self> {
        let (scheme, rest) = url.split_once("://").filter(|(scheme, _)| matches!(*scheme, "http" | "https"))?;
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let host = match authority.rsplit_once(':').filter(|_| !authority.ends_with(']')) {
            Some((host, port)) => port.parse::<u16>().ok().map(|_| host)?,
            None => authority,
        };
        let has_only =
            |text: &str, extra: &[u8]| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || extra.contains(&byte));
        let is_host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
            Some(address) => address.parse::<std::net::Ipv6Addr>().is_ok(),
            None => !host.is_empty() && has_only(host, b"-._"),
        };
        (is_host && has_only(path, b"/-._~%$+!*(),:@=")).then_some(Self { is_https: scheme == "https", host, path })
    }

    /// Returns whether traffic to the URL is encrypted or stays on the local machine.
    pub fn is_secure(&self) -> bool {
        self.is_https || is_loopback(self.host)
    }
}

/// Returns whether a portal has a secret in plain text, which must not be stored.
pub fn has_readable_secret(portal: &Portal) -> bool {
    let secret = portal.sign_in.as_ref().and_then(|sign_in| sign_in.client_secret.as_deref());
    secret.into_iter().chain(portal.signing_secret.as_deref()).any(|secret| sealed_text(secret).is_none())
}

impl CredentialKey {
    /// Encrypts a portal's plaintext secrets. Returns an error for one that another cluster encrypted.
    pub fn seal_portal(&self, portal: &mut Portal) -> Diagnostics {
        let mut problems = Diagnostics::new();
        if let Some(secret) = portal.sign_in.as_mut().and_then(|sign_in| sign_in.client_secret.as_mut()) {
            self.seal_secret(("signIn.clientSecret", CLIENT_SECRET), secret, &mut problems);
        }
        if let Some(secret) = &mut portal.signing_secret {
            self.seal_secret(("signingSecret", SIGNING_SECRET), secret, &mut problems);
        }
        problems
    }

    /// Returns the secret that signs a portal's webhooks, or `None` if there is none or it cannot be decrypted.
    pub fn open_portal_signing_secret(&self, portal: &Portal) -> Option<String> {
        self.open_secret(SIGNING_SECRET, portal.signing_secret.as_ref()?)
    }

    /// Returns the settings with the client secret in plain text, or `None` if it cannot be decrypted.
    pub fn open_sign_in(&self, mut sign_in: PortalSignIn) -> Option<PortalSignIn> {
        if let Some(secret) = &mut sign_in.client_secret {
            *secret = self.open_secret(CLIENT_SECRET, secret)?;
        }
        Some(sign_in)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_base_url_has_no_credentials_query_or_markup() {
        let parsed = |url| BaseUrl::parse(url).map(|url| (url.host, url.path, url.is_secure()));
        assert_eq!(parsed("https://a.example:8443/v1"), Some(("a.example", "/v1", true)));
        assert_eq!(parsed("http://[::1]"), Some(("[::1]", "", true)));
        assert_eq!(parsed("http://portal.localhost:80"), Some(("portal.localhost", "", true)));
        assert_eq!(parsed("http://localhost.example"), Some(("localhost.example", "", false)));
        for url in
            ["", "ftp://a", "https://", "https://u@a", "https://a:x", "https://a/?q", "https://a/\"", "https://a#"]
        {
            assert_eq!(parsed(url), None, "{url}");
        }
    }

    #[test]
    fn the_boundary_between_issuer_and_subject_changes_the_id() {
        assert_ne!(developer_id("https://a", "b:c"), developer_id("https://a:b", "c"));
    }
}
