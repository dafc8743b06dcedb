//! SRV records of a name (RFC 2782): the system's resolver, which `resolve` asks, looks up addresses only.
//!
//! Promise: the name servers are those that `/etc/resolv.conf` names at the time, and what they say is as old as they have it.
//! Absent: search domains, and the addresses of the hosts that records name, which are `resolve`'s.

use std::io;
use std::net::SocketAddr;

use hickory_resolver::Resolver;
use hickory_resolver::config::{ConnectionConfig, NameServerConfig, ResolverConfig};
use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::RData;
use hickory_resolver::proto::rr::rdata::SRV;

/// A record: a host that offers the service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Record {
    /// Hosts of the lowest are called first.
    pub(crate) priority: u16,
    /// The share of requests among those of one priority.
    pub(crate) weight: u16,
    pub(crate) port: u16,
    pub(crate) host: String,
}

/// The SRV records of `name`, at least one, as `servers` know them; where there are none, the system's do.
///
/// # Errors
/// `NotFound` when the name has no record; another kind when the name servers failed.
pub(crate) async fn lookup(name: &str, servers: &[SocketAddr]) -> io::Result<Vec<Record>> {
    match query(name, servers).await {
        Ok(records) if records.is_empty() => {
            Err(io::Error::new(io::ErrorKind::NotFound, "the SRV record has no targets"))
        }
        Ok(records) => Ok(records),
        Err(error) if error.is_no_records_found() => Err(io::Error::new(io::ErrorKind::NotFound, error)),
        Err(error) => Err(io::Error::other(error)),
    }
}

async fn query(name: &str, servers: &[SocketAddr]) -> Result<Vec<Record>, NetError> {
    let builder = match servers {
        [] => Resolver::builder_tokio()?,
        servers => Resolver::builder_with_config(config(servers), TokioRuntimeProvider::default()),
    };
    // With a dot at its end it is the whole name.
    let found = builder.build()?.srv_lookup(format!("{}.", name.trim_end_matches('.'))).await?;
    Ok(found.answers().iter().filter_map(|record| host(&record.data)).collect())
}

/// What a record says; others than SRV say how the name came to its records.
fn host(data: &RData) -> Option<Record> {
    let RData::SRV(SRV { priority, weight, port, target, .. }) = data else { return None };
    // RFC 2782: a target of "." says that the service is not there.
    let is_there = !target.is_root() && *port > 0;
    let host = || target.to_ascii().trim_end_matches('.').to_owned();
    is_there.then(|| Record { priority: *priority, weight: *weight, port: *port, host: host() })
}

fn config(servers: &[SocketAddr]) -> ResolverConfig {
    let at = |connection, server: &SocketAddr| {
        let mut connection: ConnectionConfig = connection;
        connection.port = server.port();
        connection
    };
    let server = |server: &SocketAddr| {
        let ways = vec![at(ConnectionConfig::udp(), server), at(ConnectionConfig::tcp(), server)];
        NameServerConfig::new(server.ip(), true, ways)
    };
    ResolverConfig::from_name_servers(servers.iter().map(server).collect())
}

#[cfg(test)]
mod tests {
    use hickory_resolver::proto::rr::Name;

    use super::*;

    #[test]
    fn a_service_that_is_offered_nowhere_has_no_host() {
        let record = |port, target: &str| host(&RData::SRV(SRV::new(1, 2, port, Name::from_ascii(target).unwrap())));
        let expected = Record { priority: 1, weight: 2, port: 80, host: "b1.internal".to_owned() };
        assert_eq!(record(80, "b1.internal."), Some(expected));
        assert_eq!((record(80, "."), record(0, "b1.internal.")), (None, None));
    }
}
