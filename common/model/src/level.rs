//! Feature levels, which stop configuration from using new features while older nodes are still in the cluster.
//!
//! This release supports levels up to [`LEVEL`]. The leader raises the cluster's level to the highest that all nodes support, and rejects
//! documents above it.
//!
//! Each document records the lowest level that supports all fields it uses, which depends only on the document. A newer leader therefore
//! writes documents that older nodes accept, unless the author uses a new feature.

use sluice_proto::{model, raft::Table};

use crate::catalog::describe;

/// The newest feature level that this release supports, which its nodes report to the leader.
///
/// A build with the feature `next-level` simulates the following release for upgrade tests: it supports one more level.
pub const LEVEL: u32 = if cfg!(feature = "next-level") { NEXT } else { SIXTH };
/// The level of release 0.1.0, which every node supports.
pub const FIRST: u32 = 1;
/// The level of every field, table and command that release 0.2.0 added.
pub const SECOND: u32 = 2;
/// The level of every field, table and command that release 0.3.0 added.
pub const THIRD: u32 = 3;
/// The level of every field, table and command that release 0.4.0 added.
pub const FOURTH: u32 = 4;
/// The level of every field, table and command that release 0.5.0 added.
pub const FIFTH: u32 = 5;
/// The level of every field, table and command added since release 0.5.0.
pub const SIXTH: u32 = 6;
/// The level of the following release, which only upgrade tests use.
pub const NEXT: u32 = SIXTH + 1;

/// A configuration document that records the feature level it requires.
pub trait Leveled {
    /// Computes the lowest feature level that supports every field the document uses.
    fn level_needed(&self) -> u32;

    /// Returns the feature level recorded in the document.
    fn level(&self) -> u32;

    /// Returns a mutable reference to the recorded feature level.
    fn level_mut(&mut self) -> &mut u32;
}

/// Sets the document's feature level to the lowest that supports its fields.
pub fn leveled<D: Leveled>(mut document: D) -> D {
    *document.level_mut() = document.level_needed();
    document
}

fn level_if<D>(document: &D, level: u32, is_used: fn(&D) -> bool) -> u32 {
    if is_used(document) { level } else { FIRST }
}

/// Implements [`Leveled`] for every kind. A document needs the level of its table and of the fields that it uses.
macro_rules! impl_leveled {
    ($($kind:ident {
        table: $table:ident, check: $check:path, put: $put:ident,
        levels: [$($level:ident: $is_used:expr),* $(,)?], $($rest:tt)*
    })+) => {$(
        impl Leveled for model::$kind {
            fn level_needed(&self) -> u32 {
                describe(Table::$table).level$(.max(level_if(self, $level, $is_used)))*
            }

            fn level(&self) -> u32 {
                self.level
            }

            fn level_mut(&mut self) -> &mut u32 {
                &mut self.level
            }
        }
    )+};
}

crate::with_kinds!(impl_leveled);

#[cfg(test)]
mod tests {
    use sluice_proto::model::Stage;

    use super::*;

    #[test]
    fn the_required_level_replaces_the_declared_level() {
        for declared in [0, LEVEL, LEVEL + 1] {
            let stage = leveled(Stage { level: declared, ..Stage::default() });
            assert_eq!(stage.level, stage.level_needed());
            assert!((FIRST..=LEVEL).contains(&stage.level));
        }
    }
}
