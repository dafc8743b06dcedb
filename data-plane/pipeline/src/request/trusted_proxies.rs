//! The client's address, protocol and port: those of the connection, or those that a trusted proxy reports.
//!
//! Headers from an untrusted peer never change them. The PROXY protocol is handled by the server, before this module.

use std::net::{IpAddr, Ipv4Addr};
use std::num::NonZeroU16;

use http::uri::Authority;
use http::{HeaderMap, request};
use ipnet::IpNet;

use crate::request::connection::{Connection, Scheme};
use crate::request::headers::host;

/// The header in which proxies list client addresses.
const X_FORWARDED_FOR: &str = "x-forwarded-for";
/// The address of a client for which a trusted proxy reports none. No host has it, so an operator has no reason to allow it.
const UNKNOWN_CLIENT: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

/// The networks whose `X-Forwarded-*` headers are trusted.
#[derive(Debug, Clone, Default)]
pub struct TrustedProxies(Vec<IpNet>);

impl TrustedProxies {
    /// Parses CIDR blocks and single IP addresses.
    ///
    /// # Errors
    /// The first invalid entry.
    pub fn parse<T: AsRef<str>>(networks: &[T]) -> Result<Self, NotANetwork> {
        let read = |text: &str| {
            let net = text.parse::<IpNet>().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
            net.map_err(|_| NotANetwork(text.to_owned()))
        };
        networks.iter().map(|text| read(text.as_ref().trim())).collect::<Result<_, _>>().map(Self)
    }

    /// Whether `address` lies in one of the networks.
    pub fn trusts(&self, address: IpAddr) -> bool {
        self.0.iter().any(|net| net.contains(&address))
    }

    /// The client behind `peer`: the right-most entry of `X-Forwarded-For` that is not itself a trusted proxy.
    ///
    /// If that entry is not an address, the client is `0.0.0.0`: the entries before it cannot be trusted, and the proxy's own address may
    /// be in an allowed network.
    pub fn client(&self, peer: IpAddr, headers: &HeaderMap) -> IpAddr {
        let peer = peer.to_canonical();
        if self.0.is_empty() || !self.trusts(peer) {
            return peer;
        }
        let mut client = peer;
        for entry in entries_from_last(headers, X_FORWARDED_FOR) {
            let Some(address) = entry.and_then(parse_entry) else { return UNKNOWN_CLIENT };
            client = address;
            if !self.trusts(address) {
                break;
            }
        }
        client
    }

    /// Returns a copy of `connection` with the scheme and port from a trusted proxy's `X-Forwarded-Proto` and `X-Forwarded-Port`.
    ///
    /// If only the scheme is given, the port comes from the request's host, or else is the scheme's default.
    pub(crate) fn forwarded(&self, connection: &Connection, parts: &request::Parts) -> Option<Box<Connection>> {
        if !self.trusts(connection.peer) {
            return None;
        }
        let headers = &parts.headers;
        let scheme = last_entry(headers, "x-forwarded-proto").and_then(|proto| {
            [Scheme::Http, Scheme::Https].into_iter().find(|scheme| proto.eq_ignore_ascii_case(scheme.as_str()))
        });
        let reported_port = last_entry(headers, "x-forwarded-port").and_then(|port| port.parse::<NonZeroU16>().ok());
        let port = match (reported_port, scheme) {
            (Some(port), _) => port.get(),
            (None, Some(scheme)) => {
                let host = last_entry(headers, "x-forwarded-host").unwrap_or_else(|| host(&parts.uri, headers));
                let port = host.parse::<Authority>().ok().and_then(|authority| authority.port_u16());
                port.unwrap_or(if scheme == Scheme::Https { 443 } else { 80 })
            }
            (None, None) => return None,
        };
        let forwarded = Connection::new(connection.peer, port, scheme.unwrap_or(connection.scheme));
        Some(Box::new(Connection { network: connection.network.clone(), tls: connection.tls.clone(), ..forwarded }))
    }
}

/// The last entry of a list header. The nearest proxy wrote it; earlier entries may come from the client.
pub(crate) fn last_entry<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    entries_from_last(headers, name).next().flatten()
}

/// Returns the entries of a list header in reverse order; `None` for one that is not ASCII.
///
/// A proxy may append to the client's line, so the line is split first: the client's bytes must not hide the proxy's entry.
fn entries_from_last<'a>(headers: &'a HeaderMap, name: &str) -> impl Iterator<Item = Option<&'a str>> + use<'a> {
    let lines = headers.get_all(name).into_iter().rev();
    let entries = lines.flat_map(|line| line.as_bytes().rsplit(|byte| *byte == b','));
    entries.map(|entry| str::from_utf8(entry.trim_ascii()).ok().filter(|text| text.is_ascii()))
}

/// The error for a string that is neither a CIDR block nor an IP address.
#[derive(Debug, thiserror::Error)]
#[error("expected a network such as 10.0.0.0/8, found {0:?}")]
pub struct NotANetwork(String);

/// Reads `ADDRESS`, `ADDRESS:PORT` or `[ADDRESS]:PORT`.
fn parse_entry(entry: &str) -> Option<IpAddr> {
    let address = entry.parse::<IpAddr>().ok();
    let address = address.or_else(|| entry.parse::<std::net::SocketAddr>().ok().map(|socket| socket.ip()));
    let address = address.or_else(|| entry.strip_prefix('[')?.strip_suffix(']')?.parse().ok());
    address.map(|address| address.to_canonical())
}

#[cfg(test)]
mod tests {
    use http::{HeaderName, HeaderValue};

    use super::*;

    fn check(peer: &str, forwarded: &[&str], expect: &str) {
        let trusted = TrustedProxies::parse(&["10.0.0.0/8", "127.0.0.1", "fd00::/8"]).unwrap();
        let mut headers = HeaderMap::new();
        for value in forwarded {
            headers.append(X_FORWARDED_FOR, HeaderValue::from_bytes(value.as_bytes()).unwrap());
        }
        let client = trusted.client(peer.parse().unwrap(), &headers);
        assert_eq!(client, expect.parse::<IpAddr>().unwrap(), "{peer} {forwarded:?}");
    }

    #[test]
    fn the_right_most_untrusted_entry_is_the_client() {
        check("203.0.113.9", &["198.51.100.1"], "203.0.113.9");
        check("10.0.0.1", &[], "10.0.0.1");
        check("10.0.0.1", &["198.51.100.1"], "198.51.100.1");
        check("10.0.0.1", &["1.2.3.4, 198.51.100.1, 10.0.0.7"], "198.51.100.1");
        check("10.0.0.1", &["1.2.3.4", "198.51.100.1"], "198.51.100.1");
        check("10.0.0.1", &["10.0.0.3, 10.0.0.2"], "10.0.0.3");
        check("10.0.0.1", &["198.51.100.1:4711"], "198.51.100.1");
        check("10.0.0.1", &["[2001:db8::1]:4711"], "2001:db8::1");
        check("10.0.0.1", &["2001:db8::1"], "2001:db8::1");
        check("::ffff:10.0.0.1", &["198.51.100.1"], "198.51.100.1");
    }

    #[test]
    fn a_trusted_proxy_reports_protocol_and_port() {
        let trusted = TrustedProxies::parse(&["10.0.0.0/8"]).unwrap();
        for (peer, headers, expected) in [
            ("203.0.113.9", "x-forwarded-proto=https x-forwarded-port=443", "http 8080"),
            ("10.0.0.1", "host=a.example", "http 8080"),
            ("10.0.0.1", "x-forwarded-proto=HTTPS host=a.example", "https 443"),
            ("10.0.0.1", "x-forwarded-proto=http", "http 80"),
            ("10.0.0.1", "x-forwarded-proto=https host=[::1]:8443", "https 8443"),
            ("10.0.0.1", "x-forwarded-proto=https host=a.example:8080 x-forwarded-host=b.example", "https 443"),
            ("10.0.0.1", "x-forwarded-proto=https x-forwarded-port=9443 host=a.example:1", "https 9443"),
            ("10.0.0.1", "x-forwarded-port=81", "http 81"),
            ("10.0.0.1", "x-forwarded-proto=https,http x-forwarded-port=443,80", "http 80"),
            ("10.0.0.1", "x-forwarded-proto=http x-forwarded-proto=https", "https 443"),
            ("10.0.0.1", "x-forwarded-proto=é,https x-forwarded-port=é,9443", "https 9443"),
            ("10.0.0.1", "x-forwarded-proto=https,ftp x-forwarded-port=65536", "http 8080"),
            ("10.0.0.1", "x-forwarded-proto=https x-forwarded-port=0", "https 443"),
        ] {
            let pairs = headers.split(' ').map(|pair| pair.split_once('=').unwrap());
            let request =
                pairs.fold(http::Request::builder(), |request, (name, value)| request.header(name, value.as_bytes()));
            let connection = Connection::new(peer.parse().unwrap(), 8080, Scheme::Http);
            let forwarded = trusted.forwarded(&connection, &request.body(()).unwrap().into_parts().0);
            let effective = forwarded.as_deref().unwrap_or(&connection);
            assert_eq!(format!("{} {}", effective.scheme.as_str(), effective.port), expected, "{peer} {headers}");
        }
    }

    #[test]
    fn an_invalid_entry_never_gives_the_client_a_proxys_address() {
        check("10.0.0.1", &["198.51.100.1, unknown"], "0.0.0.0");
        check("10.0.0.1", &["198.51.100.1, unknown, 10.0.0.5"], "0.0.0.0");
        check("10.0.0.1", &["198.51.100.1, "], "0.0.0.0");
        check("10.0.0.1", &["198.51.100.1", "é"], "0.0.0.0");
    }

    #[test]
    fn no_byte_from_the_client_hides_the_proxys_entry() {
        let trusted = TrustedProxies::parse(&["10.0.0.0/8"]).unwrap();
        for byte in 0..=u8::MAX {
            let line = [&[byte][..], b", 198.51.100.1"].concat();
            let Ok(value) = HeaderValue::from_bytes(&line) else { continue };
            let headers = HeaderMap::from_iter([(HeaderName::from_static(X_FORWARDED_FOR), value)]);
            assert_eq!(trusted.client([10, 0, 0, 1].into(), &headers), IpAddr::from([198, 51, 100, 1]), "{byte}");
        }
    }

    #[test]
    fn an_invalid_network_is_rejected_with_its_value() {
        let refused = TrustedProxies::parse(&["10.0.0.0/8", "lan"]).unwrap_err();
        assert_eq!(refused.to_string(), "expected a network such as 10.0.0.0/8, found \"lan\"");
    }
}
