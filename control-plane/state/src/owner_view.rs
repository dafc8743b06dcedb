//! The two views that code can ask for: one owner's, which resolves names, and all owners', which only lists and reads.

use std::{collections::BTreeSet, ops::Deref};

use sluice_model::{owner::Owner, team::owning_object};
use sluice_proto::raft::{RowRef, Table};

use crate::{
    Page, StoredDocument, View,
    name_filter::NameFilter,
    tables::Tables,
    team_scope::{TeamScope, Unscoped},
};

/// A view in which a name finds only the objects of one owner, and those that are shared with it. The planner accepts no other view.
///
/// No constructor widens the view of a team's member, and none yields a view of all owners.
pub struct OwnerView<'a>(View<TeamScope<&'a dyn Tables>>);

impl<'a> OwnerView<'a> {
    /// Returns the view of the owner to which `view` is restricted, or else of the platform.
    pub fn new(view: &'a View<dyn Tables + 'a>) -> Self {
        Self::with_filter(view, view.scope_owner(), Vec::new())
    }

    /// Returns the view for changing a row: that of its object's owner. The caller must have been entitled to select that object.
    pub fn for_row<S: AsRef<str>>(view: &'a View<dyn Tables + 'a>, table: Table, key: &[S]) -> Self {
        let owner = owning_object(table, key).map_or(Owner::Platform, |(table, id)| view.owner(table, id));
        let mut attached = view.refs_from(table, key);
        // A change of an API can deploy it, which writes its stages again.
        if let Some((Table::RestApi, api_id)) = owning_object(table, key).filter(|_| view.has_teams()) {
            for (stage, _) in view.list(Table::Stage, &[api_id], None, usize::MAX - 1).items {
                attached.extend(view.refs_from(Table::Stage, &stage));
            }
        }
        Self::with_filter(view, owner, attached)
    }

    fn with_filter(view: &'a View<dyn Tables + 'a>, owner: Owner, attached: Vec<RowRef>) -> Self {
        let scope = TeamScope::unfiltered(&view.0);
        Self(View(if view.team().is_some() { scope } else { scope.with_filter(NameFilter::new(owner, attached)) }))
    }

    /// Returns other owners' objects that were looked up in this view, for an error message. Always empty for a team's member.
    pub fn hidden_objects(&self) -> BTreeSet<(Table, String)> {
        self.0.0.name_filter().map(NameFilter::hidden).unwrap_or_default()
    }
}

impl<'a> Deref for OwnerView<'a> {
    type Target = View<dyn Tables + 'a>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

/// The rows of all owners, for limits and checks that cover the whole cluster. Unlike a [`View`], it cannot resolve a name or be planned on.
///
/// For a member's change, it lacks the rows that have been planned so far.
pub struct AllOwners<'a, T: Tables + ?Sized>(pub(crate) View<Unscoped<'a, T>>);

impl<T: Tables + ?Sized> AllOwners<'_, T> {
    /// Reads a row by its key.
    pub fn get<S: AsRef<str>>(&self, table: Table, key: &[S]) -> Option<StoredDocument> {
        self.0.get(table, key)
    }

    /// Lists rows, as [`View::list`] does.
    pub fn list<S: AsRef<str>>(&self, table: Table, prefix: &[S], after: Option<&[String]>, limit: usize) -> Page {
        self.0.list(table, prefix, after, limit)
    }

    /// Returns up to `limit` rows that refer to a row.
    pub fn refs_to<S: AsRef<str>>(&self, table: Table, key: &[S], limit: usize) -> Vec<(Table, Vec<String>)> {
        self.0.refs_to(table, key, limit)
    }

    /// Counts the rows that have an indexed name.
    pub fn count_by_name(&self, table: Table, name: &str) -> usize {
        self.0.by_name(table, name).len()
    }

    /// Returns whether a row holds a unique value.
    pub fn is_taken(&self, table: Table, value: &[u8]) -> bool {
        self.0.by_unique(table, value).is_some()
    }
}
