//! Reads and writes the replicated state on the leader.

use std::time::{Duration, Instant};

use prost::Message as _;
use sluice_identity::Keyring;
use sluice_model::{CredentialKey, credential, ids::ACCOUNT_ID};
use sluice_proto::{
    model::{Account, AcmeIssuer},
    raft::{Change, Command, PutRow, RowChange, RowRef, Stamp, Table, command, outcome, rejected::Code, row_change},
};
use sluice_raft::Raft;
use sluice_state::{StoredDocument, Tables, View};
use sluice_sync::Fleet;
use tokio::sync::Semaphore;

use crate::error::AcmeError;

pub(crate) const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for data nodes to apply a change. It exceeds the time that a new leader waits for missing data nodes to reconnect.
const DATA_NODES_TIMEOUT: Duration = Duration::from_secs(60);
const PAGE_ROWS: usize = 500;

/// Gives the ACME client access to the cluster's replicated state, data nodes and encryption keys.
#[derive(Debug)]
pub(crate) struct Store {
    pub(crate) raft: Raft,
    pub(crate) fleet: Fleet,
    pub(crate) keys: Keyring,
    pub(crate) node_id: String,
    /// Allows one account registration at a time.
    pub(crate) registration: Semaphore,
}

impl Store {
    /// Returns the time in Unix seconds.
    pub(crate) fn now(&self) -> i64 {
        i64::try_from(self.now_ms() / 1_000).unwrap_or(i64::MAX)
    }

    fn now_ms(&self) -> u64 {
        self.raft.agreed_ms().unwrap_or(0).max(self.raft.view().stamp())
    }

    /// Returns the key that encrypts the secrets in `view`.
    pub(crate) fn credentials<T: Tables>(&self, view: &View<T>) -> Result<CredentialKey, AcmeError> {
        let row = view.get(Table::Setting, &[credential::KEY_ROW]);
        let key = self.keys.credential_key(&view.cluster().unwrap_or_default(), row.as_ref().map(|row| &*row.bytes));
        key.map_err(|error| AcmeError::Other(error.to_string()))
    }

    /// Commits a row in place of `current`. Returns false if the row has changed since it was read.
    pub(crate) async fn put(
        &self,
        table: Table,
        key: &str,
        document: Vec<u8>,
        current: Option<StoredDocument>,
    ) -> Result<bool, AcmeError> {
        let put = PutRow {
            row: Some(RowRef { table: table.into(), key: vec![key.to_owned()] }),
            document: document.into(),
            expected_version: Some(current.as_ref().map_or(0, |current| current.version)),
            name: current.map(|current| current.name).unwrap_or_default(),
            ..PutRow::default()
        };
        let stamp = Stamp { actor: format!("node:{}", self.node_id), time_ms: self.now_ms(), ..Stamp::default() };
        let change = Change { stamp: Some(stamp), rows: vec![RowChange { kind: Some(row_change::Kind::Put(put)) }] };
        let command = Command { kind: Some(command::Kind::Change(change)) };
        let failed = |reason: String| AcmeError::Other(format!("cannot store the progress of the order: {reason}"));
        let proposed = self.raft.propose(command, Instant::now() + COMMIT_TIMEOUT).await;
        match proposed.map_err(|error| failed(error.to_string()))?.outcome.kind {
            Some(outcome::Kind::Rejected(rejected)) => match rejected.code() {
                Code::VersionChanged | Code::AlreadyExists | Code::NotFound => Ok(false),
                _ => Err(failed(rejected.message)),
            },
            _ => Ok(true),
        }
    }

    /// Waits until every connected data node serves the current revision, and there is at least one.
    pub(crate) async fn wait_for_data_nodes(&self) -> Result<(), AcmeError> {
        let revision = self.raft.view().revision();
        // No API has an empty ID, so APIs that fail to compile are ignored.
        let reply = self.fleet.wait(revision.into(), vec![String::new()], DATA_NODES_TIMEOUT).await;
        if reply.served {
            return Ok(());
        }
        let late = reply.nodes.iter().filter(|node| node.state != "served" && node.state != "gone");
        let late: Vec<&str> = late.map(|node| node.node_id.as_str()).collect();
        Err(AcmeError::Other(match &late[..] {
            [] => "no data node is available to respond to the challenge; see `sluice node list`".to_owned(),
            _ => {
                format!("these data nodes have not received the challenge: {}; see `sluice node list`", late.join(", "))
            }
        }))
    }
}

/// Returns the issuer of certificates that have none of their own.
pub(crate) fn default_issuer<T: Tables>(view: &View<T>) -> Option<AcmeIssuer> {
    Account::decode(view.get(Table::Account, &[ACCOUNT_ID])?.bytes).ok()?.acme_issuer
}

/// Calls `visit` with every document of a table and the revision number of its last change.
pub(crate) fn for_each<T: Tables, D: prost::Message + Default>(
    view: &View<T>,
    table: Table,
    mut visit: impl FnMut(D, u64),
) {
    let mut after: Option<Vec<String>> = None;
    loop {
        let page = view.list::<&str>(table, &[], after.as_deref(), PAGE_ROWS);
        for (key, row) in page.items {
            after = Some(key);
            if let Ok(document) = D::decode(row.bytes) {
                visit(document, row.number);
            }
        }
        if !page.more {
            return;
        }
    }
}
