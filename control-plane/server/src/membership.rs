//! Establishes cluster membership: a node bootstraps a cluster, joins one, or loads its existing identity.

use std::time::{SystemTime, UNIX_EPOCH};

use sluice_identity::{
    BootstrapOptions, Host, Identity, Join, JoinToken, Keyring, NodeRole, Trust, found, join, read_secret,
};
use sluice_proto::raft::{FoundCluster, Node};
use tracing::info;

use crate::{Settings, StartFailure, data_dir::DataDir};

/// The identity and keys that make a node a member of its cluster.
#[derive(Debug)]
pub(crate) struct Membership {
    pub(crate) identity: Identity,
    pub(crate) keys: Keyring,
    /// The bootstrap command, if this node still has to initialize the cluster.
    pub(crate) founding: Option<FoundCluster>,
}

/// The addresses that a node advertises.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AdvertisedAddresses {
    /// The HOST:PORT for other control nodes.
    pub(crate) peer: String,
    /// The HOST:PORT for operators and data nodes.
    pub(crate) admin: String,
}

impl AdvertisedAddresses {
    /// Returns the advertised addresses from the settings, with defaults derived from the bound addresses.
    pub(crate) fn of(settings: &Settings, peer_bound: &str, admin_bound: &str) -> Result<Self, StartFailure> {
        let peer = settings.advertise.clone().unwrap_or_else(|| peer_bound.to_owned());
        let admin = match &settings.advertise_admin {
            Some(admin) => admin.clone(),
            None => match (peer.rsplit_once(':'), admin_bound.rsplit_once(':')) {
                (Some((host, _)), Some((_, port))) => format!("{host}:{port}"),
                _ => admin_bound.to_owned(),
            },
        };
        check_reachable("advertise", &peer)?;
        check_reachable("advertise-admin", &admin)?;
        Ok(Self { peer, admin })
    }

    /// Returns the hosts to include in the node's certificate.
    pub(crate) fn hosts(&self) -> Vec<String> {
        let hosts = [&self.peer, &self.admin].into_iter().filter_map(|address| Host::of_address(address).ok());
        hosts.map(|host| host.to_string()).collect()
    }
}

/// Rejects an address that other machines cannot connect to: a missing host or port, a reserved cluster name, or a wildcard address.
fn check_reachable(setting: &'static str, address: &str) -> Result<(), StartFailure> {
    match Host::of_address(address) {
        Ok(host) if !host.is_unspecified() => Ok(()),
        _ => Err(StartFailure::Advertise { setting, found: address.to_owned() }),
    }
}

/// Bootstraps a cluster, joins one or loads the existing membership, depending on the settings and the data directory.
pub(crate) async fn establish(
    settings: &Settings,
    data: &DataDir,
    advertised: &AdvertisedAddresses,
) -> Result<Membership, StartFailure> {
    if settings.plaintext && !settings.bootstrap {
        return Err(StartFailure::PlaintextWithoutBootstrap);
    }
    match data.identity()? {
        Some(identity) if settings.bootstrap && settings.plaintext != matches!(identity.trust, Trust::Plaintext) => {
            Err(StartFailure::AlreadyFounded { folder: data.root().to_owned(), cluster: identity.cluster_id })
        }
        Some(identity) => {
            identity.check_unused_token(data.root(), settings.join_token_file.as_deref())?;
            Ok(Membership { identity, keys: data.cluster_keys()?, founding: data.founding()? })
        }
        None if settings.bootstrap => bootstrap_cluster(settings, data, advertised),
        None if settings.join.is_empty() => Err(StartFailure::Nothing { folder: data.root().to_owned() }),
        None => join_cluster(settings, data, advertised).await,
    }
}

/// Writes the first node of a new cluster to the data directory, unless that has a node. The node initializes the cluster when it starts.
///
/// # Errors
/// If an advertised address is invalid, or the directory cannot be written.
pub fn prepare_cluster(settings: &Settings) -> Result<(), StartFailure> {
    let data = DataDir::new(&settings.data_dir);
    let advertised = AdvertisedAddresses::of(settings, &settings.listen_peer, &settings.listen_admin)?;
    if data.identity()?.is_none() {
        bootstrap_cluster(settings, &data, &advertised)?;
    }
    Ok(())
}

/// Returns whether the node is about to bootstrap or join a cluster without TLS.
pub(crate) fn begins_in_plaintext(settings: &Settings, data: &DataDir) -> Result<bool, StartFailure> {
    if data.identity()?.is_some() {
        return Ok(false);
    }
    if settings.bootstrap || settings.join.is_empty() {
        return Ok(settings.bootstrap && settings.plaintext);
    }
    Ok(join_token(settings)?.is_none_or(|token| token.ca_pem.is_none()))
}

fn join_token(settings: &Settings) -> Result<Option<JoinToken>, StartFailure> {
    match &settings.join_token_file {
        Some(path) => Ok(Some(JoinToken::parse(read_secret(path)?.expose())?)),
        None => Ok(None),
    }
}

fn bootstrap_cluster(
    settings: &Settings,
    data: &DataDir,
    advertised: &AdvertisedAddresses,
) -> Result<Membership, StartFailure> {
    let hosts = advertised.hosts();
    let hosts: Vec<&str> = hosts.iter().map(String::as_str).collect();
    let now_ms = now_ms();
    let request = if settings.plaintext {
        BootstrapOptions::Plaintext { now_ms }
    } else {
        BootstrapOptions::Certified { hosts: &hosts, life: settings.certificate_lifetime, now_ms }
    };
    let founding = found(request)?;
    data.save_bootstrap(&founding)?;
    let identity = founding.identity;
    let ca_file = (!settings.plaintext).then(|| Identity::ca_path(&data.identity_directory()));
    info!(
        cluster_id = %identity.cluster_id,
        node_id = %identity.node_id,
        token_file = %data.operator_token_path().display(),
        ca_file = ca_file.as_ref().map(|path| tracing::field::display(path.display())),
        "initializing a new cluster"
    );
    Ok(Membership { identity, keys: data.cluster_keys()?, founding: Some(founding.command) })
}

async fn join_cluster(
    settings: &Settings,
    data: &DataDir,
    advertised: &AdvertisedAddresses,
) -> Result<Membership, StartFailure> {
    let token = join_token(settings)?;
    let directory = data.identity_directory();
    let request = Join {
        control: &settings.join,
        token: token.as_ref(),
        role: NodeRole::Control,
        // The leader sets the join time, so that a request retried after a restart is identical.
        node: Node { joined_ms: 0, ..node_row(advertised) },
        folder: &directory,
        plaintext: settings.plaintext_reach(),
        patience: settings.join_patience,
    };
    let joined = join(request, |keys| Keyring::save(&data.cluster_key_path(), keys)).await?;
    Ok(Membership { identity: joined.identity, keys: data.cluster_keys()?, founding: None })
}

/// Returns this control node's row for the node table, without the IDs that the cluster assigns.
pub(crate) fn node_row(advertised: &AdvertisedAddresses) -> Node {
    Node {
        role: NodeRole::Control.as_str().to_owned(),
        peer_address: advertised.peer.clone(),
        public_address: advertised.admin.clone(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        level: sluice_model::LEVEL,
        joined_ms: now_ms(),
        ..Node::default()
    }
}

pub(crate) fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn advertised(settings: &Settings) -> Result<AdvertisedAddresses, StartFailure> {
        AdvertisedAddresses::of(settings, "127.0.0.1:7101", "127.0.0.1:7100")
    }

    #[test]
    fn a_node_announces_its_advertised_or_listen_address() {
        let settings = Settings::default();
        let expect = AdvertisedAddresses { peer: "127.0.0.1:7101".into(), admin: "127.0.0.1:7100".into() };
        assert_eq!(advertised(&settings).unwrap(), expect);
        let settings = Settings { advertise: Some("control-1.example:7111".into()), ..settings };
        let expect =
            AdvertisedAddresses { peer: "control-1.example:7111".into(), admin: "control-1.example:7100".into() };
        assert_eq!(advertised(&settings).unwrap(), expect);
        assert_eq!(expect.hosts(), ["control-1.example", "control-1.example"]);
    }

    #[test]
    fn an_invalid_advertised_address_is_rejected() {
        for wrong in [
            "0.0.0.0:7101",
            "[::]:7101",
            "host",
            "host:0",
            ":7101",
            "*.example:7101",
            "control.c1.sluice.internal:7101",
        ] {
            let settings = Settings { advertise: Some(wrong.into()), ..Settings::default() };
            let message = advertised(&settings).unwrap_err().to_string();
            assert!(message.contains("--advertise"), "{message}");
        }
    }

    #[tokio::test]
    async fn an_empty_directory_needs_a_flag_and_bootstrap_starts_an_initialized_one() {
        let directory = tempfile::tempdir().unwrap();
        let data = DataDir::new(directory.path());
        let idle = Settings::default();
        let names = advertised(&idle).unwrap();
        let nothing = establish(&idle, &data, &names).await.unwrap_err();
        assert!(matches!(nothing, StartFailure::Nothing { .. }), "{nothing}");
        let first = Settings { bootstrap: true, plaintext: true, ..idle.clone() };
        let founded = establish(&first, &data, &names).await.unwrap();
        assert!(founded.founding.is_some());
        let repeated = establish(&first, &data, &names).await.unwrap();
        assert_eq!(repeated.identity.node_id, founded.identity.node_id);
        let with_tls = Settings { plaintext: false, ..first };
        let refused = establish(&with_tls, &data, &names).await.unwrap_err();
        assert!(matches!(refused, StartFailure::AlreadyFounded { .. }), "{refused}");
        let again = establish(&idle, &data, &names).await.unwrap();
        assert_eq!(again.identity.node_id, founded.identity.node_id);
        assert_eq!(again.founding, founded.founding, "an unfinished founding is finished");
    }

    #[tokio::test]
    async fn bootstrap_writes_nothing_to_a_directory_that_has_lost_its_identity() {
        let directory = tempfile::tempdir().unwrap();
        let data = DataDir::new(directory.path());
        let settings = Settings { bootstrap: true, plaintext: true, ..Settings::default() };
        let names = advertised(&settings).unwrap();
        establish(&settings, &data, &names).await.unwrap();
        let key = std::fs::read(data.cluster_key_path()).unwrap();
        std::fs::create_dir(directory.path().join("raft")).unwrap();
        std::fs::remove_dir_all(data.identity_directory()).unwrap();

        let refused = establish(&settings, &data, &names).await.unwrap_err();
        assert!(matches!(refused, StartFailure::Missing { .. }), "{refused}");
        assert_eq!(std::fs::read(data.cluster_key_path()).unwrap(), key);
        assert!(!data.identity_directory().exists());
    }
}
