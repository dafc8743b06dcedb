//! Read access to the encoded rows that are replicated to data nodes, and descriptions of changes to them.

use sluice_proto::raft::Table;

/// Visible rows. Keys are as stored: parts joined by `/`, or the 32 bytes of a digest.
pub trait Rows {
    /// Returns the value of a row.
    fn get(&self, table: Table, key: &[u8]) -> Option<&[u8]>;

    /// Returns all rows of a table, in no order.
    fn rows(&self, table: Table) -> Box<dyn Iterator<Item = (&[u8], &[u8])> + '_>;
}

/// What has changed since the previous snapshot.
#[derive(Debug)]
pub enum Changed {
    /// Anything.
    All,
    /// These rows.
    Rows(Vec<RowChange>),
}

/// A row that has come, changed or gone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RowChange {
    /// Its table.
    pub table: Table,
    /// Its key.
    pub key: Vec<u8>,
    /// The value before, where there was one; needed of `Table::KeyView`, others may leave it out.
    pub before: Option<Vec<u8>>,
}
