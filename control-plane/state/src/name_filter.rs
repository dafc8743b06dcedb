//! Resolves the names that an operator without a team gives among one owner's objects.
//!
//! Such an operator may use any object whose ID it knows, so this filter hides only what a name or a search would find.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, PoisonError},
};

use sluice_model::{
    owner::{NameUse, Owner, Selection},
    team::owning_object,
};
use sluice_proto::raft::{RowRef, Table};

use crate::{View, keys, tables::Tables};

/// The maximum number of hidden objects that are recorded for an error message.
const HIDDEN_MAX: usize = 16;
/// The version of the rows that a planned change has written to its draft.
const PENDING_VERSION: u64 = u64::MAX;

/// Returns whether the objects of `table` have an ID besides their name. The key of any other object counts as its name.
pub fn has_generated_ids(table: Table) -> bool {
    matches!(table, Table::RestApi | Table::ApiKey | Table::Plan | Table::VpcLink | Table::Stack | Table::IamAccessKey)
}

/// How a store's entry is reached.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    Key,
    Scan,
}

#[derive(Clone, Debug)]
pub(crate) struct NameFilter {
    pub(crate) owner: Owner,
    /// The rows that the changed object already refers to. They stay visible, because an admin can force a move.
    attached: Vec<RowRef>,
    /// The objects that a lookup would have found for another owner.
    hidden: Arc<Mutex<BTreeSet<(Table, String)>>>,
}

impl NameFilter {
    pub(crate) fn new(owner: Owner, attached: Vec<RowRef>) -> Self {
        Self { owner, attached, hidden: Arc::default() }
    }

    pub(crate) fn hidden(&self) -> BTreeSet<(Table, String)> {
        self.hidden.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns whether an entry of the unrestricted store `base` is visible.
    pub(crate) fn includes(&self, base: &dyn Tables, access: Access, key: &[u8], value: &[u8]) -> bool {
        let is_name = keys::is_name_index(key);
        // The index of references stays complete, so that a change is checked against all users of its object.
        let subject = if is_name { keys::subject_of(key, value) } else { keys::row_of(key) };
        let Some(row) = subject else { return true };
        let parts = row.parts();
        let Some((table, id)) = owning_object(row.table, &parts) else { return true };
        let is_search = access == Access::Scan && row.table == table;
        let is_by_id = has_generated_ids(table) && !is_name && !is_search;
        if is_by_id || self.can_name(&View(base), table, id) {
            return true;
        }
        let mut hidden = self.hidden.lock().unwrap_or_else(PoisonError::into_inner);
        if (is_name || access == Access::Key) && hidden.len() < HIDDEN_MAX {
            hidden.insert((table, id.to_owned()));
        }
        false
    }

    fn can_name(&self, view: &View<&dyn Tables>, table: Table, id: &str) -> bool {
        let ownership = view.ownership(table, id);
        let is_selected = !matches!(self.owner.selection(&ownership, NameUse::Reference), Selection::Denied(_));
        let is_attached = || self.attached.iter().any(|row| owning_object(row.table(), &row.key) == Some((table, id)));
        // An object gets its owner only after the whole change is planned.
        let is_new =
            || ownership.team.is_empty() && view.get(table, &[id]).is_some_and(|row| row.version == PENDING_VERSION);
        is_selected || view.may_refer(&self.owner, &ownership) || is_attached() || is_new()
    }
}
