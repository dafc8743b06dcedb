//! The ordered key-value store that the state machine reads: a trait, so that a simulation can replace RocksDB.

use sluice_model::owner::Owner;

/// An iterator over a scan's key-value pairs.
pub type Rows<'a> = Box<dyn Iterator<Item = (Vec<u8>, Vec<u8>)> + 'a>;

/// A consistent, read-only view of an ordered key-value store.
///
/// Reads return no errors. A disk-backed implementation must stop the process if a read fails, because continuing would make the nodes
/// diverge.
pub trait Tables {
    /// The value of `key`.
    fn get(&self, key: &[u8]) -> Option<Vec<u8>>;

    /// The rows from `from` (inclusive) to `to` (exclusive), ascending.
    fn scan<'a>(&'a self, from: &[u8], to: &[u8]) -> Rows<'a>;

    /// The rows from `from` (inclusive) to `to` (exclusive), descending.
    fn scan_back<'a>(&'a self, from: &[u8], to: &[u8]) -> Rows<'a>;

    /// If the store is restricted to an owner, returns the owner's name and the unrestricted store.
    fn scope(&self) -> Option<(&str, &dyn Tables)> {
        None
    }

    /// If an operator without a team plans on this store, returns the owner among whose objects it resolves names.
    fn name_owner(&self) -> Option<&Owner> {
        None
    }
}

impl<T: Tables + ?Sized> Tables for &T {
    fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        (**self).get(key)
    }

    fn scan<'a>(&'a self, from: &[u8], to: &[u8]) -> Rows<'a> {
        (**self).scan(from, to)
    }

    fn scan_back<'a>(&'a self, from: &[u8], to: &[u8]) -> Rows<'a> {
        (**self).scan_back(from, to)
    }

    fn scope(&self) -> Option<(&str, &dyn Tables)> {
        (**self).scope()
    }

    fn name_owner(&self) -> Option<&Owner> {
        (**self).name_owner()
    }
}

impl<T: Tables + ?Sized> Tables for std::sync::Arc<T> {
    fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        (**self).get(key)
    }

    fn scan<'a>(&'a self, from: &[u8], to: &[u8]) -> Rows<'a> {
        (**self).scan(from, to)
    }

    fn scan_back<'a>(&'a self, from: &[u8], to: &[u8]) -> Rows<'a> {
        (**self).scan_back(from, to)
    }

    fn scope(&self) -> Option<(&str, &dyn Tables)> {
        (**self).scope()
    }

    fn name_owner(&self) -> Option<&Owner> {
        (**self).name_owner()
    }
}

/// Returns the exclusive end key for a scan of `prefix`. The result is empty if no such key exists, for example for an empty prefix.
pub(crate) fn prefix_end(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    while let Some(last) = end.last_mut() {
        if *last < u8::MAX {
            *last += 1;
            return end;
        }
        end.pop();
    }
    end
}
