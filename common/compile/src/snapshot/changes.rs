//! Finds the APIs that must be compiled again after a change of rows.

use std::collections::BTreeSet;

use sluice_proto::raft::Table;

use crate::{
    input::rows::RowChange,
    integration::function::FunctionNames,
    snapshot::{ApiUnit, Snapshot},
    stage::callees::Callees,
    team::reassigned,
};

/// The changes to the cluster-wide resources that stages refer to.
pub(super) enum ChangedCallees {
    Nothing,
    Functions(FunctionNames),
    Any,
}

impl ChangedCallees {
    pub(super) fn new(changes: &[RowChange]) -> Self {
        let mut names = FunctionNames::new();
        for change in changes {
            let (table, key) =
                reassigned(change).map_or((change.table, &change.key[..]), |(table, id)| (table, id.as_bytes()));
            match table {
                Table::Function => {
                    names.insert(String::from_utf8_lossy(key).into());
                }
                // The account holds the custom issuers of user pools, and a setting holds the key that opens secrets.
                Table::Account | Table::Setting | Table::Team => return Self::Any,
                table if Callees::TABLES.contains(&table) => return Self::Any,
                _ => {}
            }
        }
        // An API that has moved to another team must resolve its references again.
        if names.is_empty() && reassigned_apis(changes).next().is_none() {
            Self::Nothing
        } else {
            Self::Functions(names)
        }
    }
}

fn reassigned_apis(changes: &[RowChange]) -> impl Iterator<Item = &str> {
    changes.iter().filter_map(reassigned).filter(|(table, _)| *table == Table::RestApi).map(|(_, id)| id)
}

/// Returns the IDs of the APIs to recompile after these changes. Broken APIs are retried when deployment data changes, because they may
/// have been missing that data.
pub(super) fn touched_apis(changes: &[RowChange], callees: &ChangedCallees, previous: &Snapshot) -> BTreeSet<String> {
    let mut touched: BTreeSet<_> = reassigned_apis(changes).map(str::to_owned).collect();
    for change in changes.iter().filter(|change| matches!(change.table, Table::Stage | Table::Deployment)) {
        if let Some((api_id, _)) = std::str::from_utf8(&change.key).ok().and_then(|key| key.split_once('/')) {
            touched.insert(api_id.to_owned());
        }
    }
    if changes.iter().any(|change| matches!(change.table, Table::Part | Table::Content)) {
        let broken = previous.apis.iter().filter(|(_, unit)| unit.stages().any(|(_, stage)| stage.broken.is_some()));
        touched.extend(broken.map(|(api_id, _)| api_id.to_string()));
    }
    let is_affected = |unit: &ApiUnit| match callees {
        ChangedCallees::Nothing => false,
        ChangedCallees::Functions(names) => !unit.functions.is_disjoint(names),
        ChangedCallees::Any => {
            unit.stages().filter_map(|(_, stage)| stage.serving.as_ref()).any(|stage| stage.is_linked())
        }
    };
    if !matches!(callees, ChangedCallees::Nothing) {
        let affected = previous.apis.iter().filter(|(_, unit)| is_affected(unit));
        touched.extend(affected.map(|(api_id, _)| api_id.to_string()));
    }
    touched
}
