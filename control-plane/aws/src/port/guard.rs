//! Protects routes that change the cluster from web pages, which can make a browser call any address.
//!
//! A page on another site sends a foreign `Origin`. A page that has pointed its own name at this node (DNS rebinding) sends a
//! foreign `Host`; with TLS, the certificate stops it.

use http::{HeaderValue, header, request::Parts, uri::Authority};

/// Checks the `Host` and `Origin` of requests.
#[derive(Debug, Clone)]
pub struct RequestGuard {
    /// The allowed hosts other than loopback.
    hosts: Vec<String>,
}

impl RequestGuard {
    /// Returns a guard that allows loopback and `hosts`: names or IP addresses without a port.
    pub fn new(hosts: Vec<String>) -> Self {
        Self { hosts }
    }

    /// Checks a request. `secure` is whether it arrived over TLS.
    ///
    /// # Errors
    /// The message for a 403 response.
    pub fn check(&self, head: &Parts, secure: bool) -> Result<(), String> {
        self.check_host(head, host_of(head), secure)
    }

    /// Splits the host of a virtual-hosted S3 request into the bucket and this node's name.
    pub(super) fn split_bucket<'a>(&self, host: &'a str) -> Option<(&'a str, &'a str)> {
        let is_own = |host: &str| {
            let name = host.split(':').next().unwrap_or_default();
            let mut names = self.hosts.iter().map(String::as_str).chain(["localhost", "s3.localhost"]);
            names.any(|own| own.eq_ignore_ascii_case(name))
        };
        if is_own(host) || host.contains(['/', '?', '#', '@']) {
            return None;
        }
        host.match_indices('.').map(|(dot, _)| (&host[..dot], &host[dot + 1..])).find(|(_, rest)| is_own(rest))
    }

    /// Checks a request as if its `Host` were `host`.
    pub(super) fn check_host(&self, head: &Parts, host: &str, secure: bool) -> Result<(), String> {
        if !secure && !self.allows_host(host) {
            return Err(format!(
                "The host '{host}' is not allowed without TLS. Use a loopback address, or add the host to the control \
                 node's --management-hosts"
            ));
        }
        let is_own = |origin: &&HeaderValue| match origin.to_str().unwrap_or_default().split_once("://") {
            Some(("https", authority)) => authority.eq_ignore_ascii_case(host),
            Some(("http", authority)) => !secure && authority.eq_ignore_ascii_case(host),
            _ => false,
        };
        match head.headers.get_all(header::ORIGIN).iter().find(|origin| !is_own(origin)) {
            Some(origin) => Err(format!(
                "Requests from the origin '{}' are not allowed: other web sites cannot manage this cluster",
                String::from_utf8_lossy(origin.as_bytes())
            )),
            None => Ok(()),
        }
    }

    fn allows_host(&self, host: &str) -> bool {
        let Some(authority) = host.parse::<Authority>().ok().filter(|_| !host.contains('@')) else { return false };
        let name = authority.host().trim_start_matches('[').trim_end_matches(']').to_ascii_lowercase();
        sluice_identity::is_loopback(&name) || self.hosts.iter().any(|allowed| allowed.eq_ignore_ascii_case(&name))
    }
}

/// Returns the `Host` header, or an empty string if it is missing or not text.
pub(super) fn host_of(head: &Parts) -> &str {
    head.headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_hosts_and_the_own_origin_pass() {
        let guard = RequestGuard::new(vec!["sluice.test".to_owned(), "fd00::1".to_owned()]);
        for (secure, host, origin, expected) in [
            (false, "127.0.0.1:7180", None, true),
            (false, "[::1]:7180", None, true),
            (false, "[fd00::1]:7180", None, true),
            (false, "Sluice.Test", Some("http://sluice.test"), true),
            (false, "localhost:7180", Some("http://localhost:7180"), true),
            (false, "localhost:7180", Some("http://localhost:3000"), false),
            (false, "localhost:7180", Some("null"), false),
            (false, "other.test:7180", Some("http://other.test:7180"), false),
            (false, "localhost.other.test", None, false),
            (false, "other.test@localhost", None, false),
            (false, "0.0.0.0:7180", None, false),
            (false, "", None, false),
            (true, "other.test", Some("https://other.test"), true),
            (true, "other.test", Some("http://other.test"), false),
            (true, "sluice.test", Some("https://other.test"), false),
        ] {
            let request = http::Request::builder().header(header::HOST, host);
            let request = origin.into_iter().fold(request, |request, origin| request.header(header::ORIGIN, origin));
            let (head, ()) = request.body(()).unwrap().into_parts();
            assert_eq!(guard.check(&head, secure).is_ok(), expected, "{host} {origin:?}");
        }
    }
}
