//! Names the access that a restore brings back, and that cannot be compared with the current state.
//!
//! A deleted object has no guards or revocations left. It may have been deleted to end access, or been restricted before its deletion.

use serde_json::json;
use sluice_proto::raft::Table;

use super::{
    review::api_name,
    weakening::{Loss, Weakening, listed},
};
use crate::{StateView, document::read};

/// The objects that admit callers by themselves.
const KINDS: [(Table, &str); 4] = [
    (Table::RestApi, "API"),
    (Table::DomainName, "domain"),
    (Table::TrustStore, "trust store"),
    (Table::IamRole, "IAM role"),
];

/// Returns the deleted objects that return, and the APIs that get another owner. Both states must be of one cluster.
pub fn unchecked_returns(current: &StateView, restored: &StateView) -> Vec<Weakening> {
    let mut found = Vec::new();
    for (table, noun) in KINDS {
        let mut deleted = keys(restored, table);
        deleted.retain(|key| !exists(current, table, key));
        let loss = Loss::possible("", "brings back the deleted", json!(deleted))
            .with_detail(", without any later guard or revocation")
            .with_hint("repeat those that still apply, or delete it again");
        found.extend(for_objects(restored, table, noun, &deleted, loss));
    }
    let mut moved = keys(restored, Table::RestApi);
    moved.retain(|id| {
        exists(current, Table::RestApi, id) && current.owner(Table::RestApi, id) != restored.owner(Table::RestApi, id)
    });
    let loss = Loss::possible("team", "gives another owner, and its IAM callers, the", json!(moved))
        .with_hint("if that is not intended, run `sluice team assign` again");
    found.extend(for_objects(restored, Table::RestApi, "API", &moved, loss));
    found
}

fn keys(view: &StateView, table: Table) -> Vec<String> {
    let rows = view.list::<&str>(table, &[], None, usize::MAX - 1).items;
    rows.into_iter().map(|(key, _)| key.concat()).collect()
}

fn exists(view: &StateView, table: Table, key: &str) -> bool {
    if table == Table::RestApi { read::api_exists(view, key) } else { view.get(table, &[key]).is_some() }
}

fn for_objects(view: &StateView, table: Table, noun: &str, keys: &[String], loss: Loss) -> Option<Weakening> {
    if keys.is_empty() {
        return None;
    }
    let names = keys.iter().map(|key| if table == Table::RestApi { api_name(view, key) } else { key.clone() });
    let plural = if keys.len() > 1 { "s" } else { "" };
    Some(Weakening::new(loss, format!("{noun}{plural} {}", listed(names))))
}
