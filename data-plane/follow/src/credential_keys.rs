//! Passes rotated credential keys to the compiler.
//!
//! The compiler reads its keys from a row that the lookup key decrypts. A stolen lookup key must not reveal rotated keys, so they arrive
//! in the welcome message instead, and this row exists only in memory.

use sluice_compile::Rows;
use sluice_model::{CredentialKey, credential::KEY_ROW};
use sluice_proto::raft::Table;

/// The configuration rows, with a key row that includes the rotated keys.
pub(crate) struct RowsWithKeys<'a> {
    rows: &'a dyn Rows,
    key_row: Vec<u8>,
}

impl<'a> RowsWithKeys<'a> {
    pub(crate) fn new(rows: &'a dyn Rows, lookup_key: &[u8; 32], rotated: &[u8]) -> Self {
        let key = CredentialKey::with_rotations(lookup_key, rotated, rows.get(Table::Setting, KEY_ROW.as_bytes()));
        Self { rows, key_row: key.to_row(lookup_key) }
    }
}

impl Rows for RowsWithKeys<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Option<&[u8]> {
        if table == Table::Setting && key == KEY_ROW.as_bytes() {
            Some(&self.key_row)
        } else {
            self.rows.get(table, key)
        }
    }

    fn rows(&self, table: Table) -> Box<dyn Iterator<Item = (&[u8], &[u8])> + '_> {
        self.rows.rows(table)
    }
}
