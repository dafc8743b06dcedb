//! Selects the objects whose guards a change can affect, so that a review costs as much as the change and not as the cluster.

use std::collections::BTreeSet;

use sluice_model::part::is_entry_table;
use sluice_proto::raft::{PutRow, RowChange, RowRef, Table, row_change};

use crate::StateView;

/// The tables besides an API's own whose rows decide access.
const TABLES: [Table; 10] = [
    Table::Account,
    Table::Stage,
    Table::DomainName,
    Table::TrustStore,
    Table::WebAcl,
    Table::RuleGroup,
    Table::IpSet,
    Table::RegexPatternSet,
    Table::ApiKey,
    Table::IamAccessKey,
];
/// The tables of an API's documents that decide access. A method's path is in its resource.
const API_TABLES: [Table; 6] =
    [Table::RestApi, Table::Resource, Table::Method, Table::Route, Table::RouteIntegration, Table::Authorizer];

/// The rows to compare, by table and key. An API's documents are represented by its row.
#[derive(Debug, Default)]
pub struct ChangedObjects {
    rows: BTreeSet<(Table, Vec<String>)>,
    /// Whether the change is a restore, in which nobody has asked for a new object by name.
    pub(super) is_restore: bool,
}

impl ChangedObjects {
    /// Selects the objects that `rows` write.
    pub fn from_rows(rows: &[RowChange]) -> Self {
        let mut changed = Self::default();
        for change in rows {
            match &change.kind {
                Some(row_change::Kind::Put(put)) => changed.add_put(put),
                Some(row_change::Kind::Deploy(deploy)) => deploy.stage.iter().for_each(|put| changed.add_put(put)),
                // The requests of a deleted route or domain can go to another. Any other deletion only removes access.
                Some(row_change::Kind::Delete(delete)) => {
                    let is_inner = |table| is_entry_table(table) && table != Table::RestApi;
                    let has_successor = |row: &&RowRef| is_inner(row.table()) || row.table() == Table::DomainName;
                    delete.row.iter().filter(has_successor).for_each(|row| changed.add(row));
                }
                Some(row_change::Kind::ReplaceParts(replace)) if replace.expected_version != Some(0) => {
                    changed.rows.insert((Table::RestApi, vec![replace.api_id.clone()]));
                }
                Some(row_change::Kind::ReplaceParts(_)) | None => {}
            }
        }
        changed
    }

    /// Selects every stage, domain, trust store, web ACL and IAM identity of a restored state, and the `current` domains, whose requests a
    /// wildcard domain can take. Revived credentials are reported separately.
    pub fn from_restored(current: &StateView, restored: &StateView) -> Self {
        let keys = |view: &StateView, table| {
            view.list::<&str>(table, &[], None, usize::MAX - 1).items.into_iter().map(move |(key, _)| (table, key))
        };
        let tables = [
            Table::Account,
            Table::Stage,
            Table::DomainName,
            Table::TrustStore,
            Table::WebAcl,
            Table::IamUser,
            Table::IamRole,
        ];
        let of_restored = tables.into_iter().flat_map(|table| keys(restored, table));
        Self { rows: of_restored.chain(keys(current, Table::DomainName)).collect(), is_restore: true }
    }

    /// Returns whether the review of a restored state reads the rows of `table`.
    pub fn is_read_after_restore(table: Table) -> bool {
        let is_of_api = matches!(table, Table::RestApi | Table::Deployment | Table::Part | Table::Content);
        let is_of_identity = matches!(table, Table::IamUser | Table::IamRole | Table::IamPolicy);
        is_of_api
            || is_of_identity
            || (TABLES.contains(&table) && !matches!(table, Table::ApiKey | Table::IamAccessKey))
    }

    /// Returns whether no guard can have changed.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    pub(super) fn keys(&self, table: Table) -> impl Iterator<Item = &[String]> {
        self.rows.iter().filter(move |(own, _)| *own == table).map(|(_, key)| key.as_slice())
    }

    fn add_put(&mut self, put: &PutRow) {
        let Some(row) = &put.row else { return };
        // A new domain is a new entrance, and a new route can take the requests of another.
        let can_weaken_when_new = matches!(row.table(), Table::DomainName | Table::Method | Table::Route);
        if put.expected_version != Some(0) || can_weaken_when_new {
            self.add(row);
        }
    }

    fn add(&mut self, row: &RowRef) {
        if API_TABLES.contains(&row.table()) {
            self.rows.insert((Table::RestApi, row.key.iter().take(1).cloned().collect()));
        } else if TABLES.contains(&row.table()) {
            self.rows.insert((row.table(), row.key.clone()));
        }
    }
}

/// Returns whether `rows` leave the stored documents smaller than they are in `view`.
pub fn frees_space(view: &StateView, rows: &[RowChange]) -> bool {
    let stored_bytes = |row: &Option<RowRef>| {
        let stored = row.as_ref().and_then(|row| view.get(row.table(), &row.key));
        stored.map_or(0, |stored| stored.bytes.len())
    };
    let mut removed = 0;
    let mut added = 0;
    for change in rows {
        match &change.kind {
            Some(row_change::Kind::Put(put)) => {
                removed += stored_bytes(&put.row);
                added += put.document.len();
            }
            Some(row_change::Kind::Delete(delete)) => removed += stored_bytes(&delete.row),
            Some(row_change::Kind::Deploy(_) | row_change::Kind::ReplaceParts(_)) | None => return false,
        }
    }
    added < removed
}
