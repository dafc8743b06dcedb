//! The address of a machine: an IP address or a host name, without a port.

use std::{
    fmt,
    net::{IpAddr, ToSocketAddrs as _},
};

use sluice_identity::Host;

use crate::error::CliError;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Address(String);

impl Address {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        if Host::of_address(text).is_ok() {
            return Err("expected an IP address or a host name without a port; change ports with --set".to_owned());
        }
        let bare = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
        let host = Host::parse(bare).map_err(|error| error.to_string())?;
        if host.is_unspecified() {
            return Err("expected an address at which other machines can reach the machine".to_owned());
        }
        Ok(Self(host.to_string()))
    }

    /// Returns `HOST:PORT`.
    pub(super) fn with_port(&self, port: u16) -> String {
        if self.0.contains(':') { format!("[{self}]:{port}") } else { format!("{self}:{port}") }
    }

    pub(super) fn https_url(&self, port: u16) -> String {
        format!("https://{}", self.with_port(port))
    }

    /// Returns the IP address to listen on.
    pub(super) fn resolve(&self) -> Result<IpAddr, CliError> {
        if let Ok(ip) = self.0.parse() {
            return Ok(ip);
        }
        let error = |problem: String| {
            CliError::usage(format!("the host name {self} {problem}; pass the IP address with --listen-address"))
        };
        let resolved = (self.0.as_str(), 0).to_socket_addrs();
        let resolved = resolved.map_err(|cause| error(format!("cannot be resolved: {cause}")))?;
        // Debian maps a machine's own name to 127.0.1.1, which other machines cannot reach.
        let usable = resolved.map(|address| address.ip()).filter(|ip| !ip.is_loopback());
        usable.min_by_key(IpAddr::is_ipv6).ok_or_else(|| error("resolves only to loopback addresses".to_owned()))
    }
}

impl fmt::Display for Address {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_a_host_without_a_port() {
        for (text, expected) in [
            ("10.0.0.1", "10.0.0.1:80"),
            ("fd00::1", "[fd00::1]:80"),
            ("[fd00::1]", "[fd00::1]:80"),
            ("gateway-1.example.", "gateway-1.example:80"),
        ] {
            assert_eq!(Address::parse(text).unwrap().with_port(80), expected);
        }
        for text in ["", "0.0.0.0", "::", "10.0.0.1:7100", "https://10.0.0.1", "10.0.0", "a b"] {
            assert!(Address::parse(text).is_err(), "{text}");
        }
    }
}
