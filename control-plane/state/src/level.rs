//! The feature level that a command needs.
//!
//! A command or table that a release adds has a new level, and is proposed only once every node supports that level. An older
//! node would reject what the others apply, and its state would diverge.

use prost::Message as _;
use sluice_model::{LEVEL, catalog::describe, level, team};
use sluice_proto::{
    model::{IdOrigin, Ownership},
    raft::{
        AuditCall, Change, Command, Node, Presence, PutNode, PutRow, RowChange, RowRef, Settlement, Stamp, Table,
        UpdateKeys, UseJoinToken, command::Kind, row_change, update_keys::Step,
    },
};

use crate::{
    entry_size::{large_puts, puts},
    stamp::stamp_ref,
};

/// Returns the minimum cluster feature level that `command` requires. For an unknown command, returns a level higher than this release
/// supports.
pub fn level_of(command: &Command) -> u32 {
    let fields = if has_sixth_level_field(command) {
        level::SIXTH
    } else if has_fifth_level_field(command) {
        level::FIFTH
    } else if has_third_level_field(command) {
        level::THIRD
    } else {
        level::FIRST
    };
    level_of_kind(command).max(fields)
}

/// Returns whether an older command carries a field or value of level 3.
fn has_third_level_field(command: &Command) -> bool {
    let has_team = |call: Option<&AuditCall>| call.is_some_and(|call| !call.team.is_empty());
    let in_body = match &command.kind {
        Some(Kind::CreateOperator(create)) => {
            create.operator.as_ref().is_some_and(|new| !new.team.is_empty() || new.role == "backup")
        }
        Some(Kind::PutNode(PutNode { node, .. }) | Kind::UseJoinToken(UseJoinToken { node, .. })) => {
            node.as_ref().is_some_and(|node| node.ca_version > 0)
        }
        Some(Kind::Reseal(reseal)) => !reseal.sealed_credential_keys.is_empty() || !reseal.sealed_new_ca_key.is_empty(),
        Some(Kind::RecordCalls(record)) => record.entries.iter().any(|entry| has_team(entry.call.as_ref())),
        _ => false,
    };
    in_body || stamp_ref(command).is_some_and(|stamp| has_team(stamp.audit.as_ref()))
}

/// Returns whether an older command carries a field of level 5.
fn has_fifth_level_field(command: &Command) -> bool {
    match &command.kind {
        Some(
            Kind::PutNode(PutNode { node, .. })
            | Kind::UseJoinToken(UseJoinToken { node, .. })
            | Kind::UpdateKeys(UpdateKeys { step: Some(Step::Rejoin(UseJoinToken { node, .. })), .. }),
        ) => node.as_ref().is_some_and(|node| node.presence.is_some()),
        Some(Kind::CreateOperator(create)) => create.operator.as_ref().is_some_and(|new| !new.team_id.is_empty()),
        Some(Kind::ChangeOperator(change)) => !change.team_id.is_empty(),
        Some(Kind::UpdateKeys(UpdateKeys { step: Some(Step::SetAuthority(set)), .. })) => {
            set.expected.iter().chain(&set.rotation).any(|rotation| !rotation.cross_certificate_pems.is_empty())
        }
        _ => false,
    }
}

/// Returns whether an older command carries a field of level 6.
fn has_sixth_level_field(command: &Command) -> bool {
    let is_new_presence =
        |presence: &Presence| presence.absence != 0 || presence.has_undelivered_reports || presence.ahead_number > 0;
    let has_new_field = |node: &Node| {
        let has_membership = !node.name.is_empty() || node.ephemeral_timeout_ms > 0;
        has_membership || node.presence.as_ref().is_some_and(is_new_presence) || !node.data_peer_address.is_empty()
    };
    let has_changes =
        |call: Option<&AuditCall>| call.is_some_and(|call| !call.changes.is_empty() || call.more_changes > 0);
    let stamp_has_changes = |stamp: Option<&Stamp>| stamp.is_some_and(|stamp| has_changes(stamp.audit.as_ref()));
    if stamp_has_changes(stamp_ref(command)) {
        return true;
    }
    match &command.kind {
        Some(Kind::PutNode(put)) => put.node.as_ref().is_some_and(has_new_field),
        Some(Kind::UseJoinToken(used) | Kind::UpdateKeys(UpdateKeys { step: Some(Step::Rejoin(used)), .. })) => {
            let has_new_node = used.replaced.is_some() || used.node.as_ref().is_some_and(has_new_field);
            has_new_node || stamp_has_changes(used.stamp.as_ref())
        }
        Some(Kind::PutJoinToken(put)) => {
            put.token.as_ref().is_some_and(|token| token.is_reusable || token.uses > 0 || token.ca_version > 0)
        }
        Some(Kind::RemoveNode(remove)) => remove.node.as_ref().is_some_and(|node| {
            node.is_automatic || node.may_be_serving || node.lost_events > 0 || node.has_lost_reports
        }),
        Some(Kind::RecordPresence(record)) => record.nodes.values().any(is_new_presence),
        Some(Kind::RecordCalls(record)) => record.entries.iter().any(|entry| has_changes(entry.call.as_ref())),
        Some(Kind::Restore(restore)) => restore.after_number > 0,
        _ => false,
    }
}

fn level_of_kind(command: &Command) -> u32 {
    match &command.kind {
        Some(Kind::Restore(restore)) if !restore.history_cluster_id.is_empty() => level::SECOND,
        Some(Kind::GrantUsage(grant)) if !grant.imported_used.is_empty() => level::FOURTH,
        Some(Kind::SettleUsage(batch)) if batch.settlements.iter().any(has_caller_fields) => level::FOURTH,
        Some(Kind::Change(change)) if puts(change).any(has_key_validity) => level::FOURTH,
        Some(Kind::Change(change)) => {
            let tables = tables_in(change).map(|table| describe(table).level);
            let ownerships = change.rows.iter().filter_map(|row| ownership_level(row).or_else(|| grant_level(row)));
            tables.chain(ownerships).chain(large_puts(change).map(|_| level::THIRD)).fold(level::FIRST, u32::max)
        }
        Some(
            Kind::UploadContent(_)
            | Kind::RaiseLevel(_)
            | Kind::Trim(_)
            | Kind::FoundCluster(_)
            | Kind::PutNode(_)
            | Kind::PutJoinToken(_)
            | Kind::DeleteJoinToken(_)
            | Kind::UseJoinToken(_)
            | Kind::RemoveNode(_)
            | Kind::HoldNode(_)
            | Kind::RenewCertificate(_)
            | Kind::RotateKey(_)
            | Kind::Reseal(_)
            | Kind::CreateOperator(_)
            | Kind::ChangeOperator(_)
            | Kind::DeleteOperator(_)
            | Kind::RecordCalls(_)
            | Kind::StageRestore(_)
            | Kind::Restore(_)
            | Kind::DropRestore(_)
            | Kind::SettleUsage(_)
            | Kind::GrantUsage(_),
        ) => level::FIRST,
        Some(Kind::ResetTime(_) | Kind::UpdateKeys(_)) => level::THIRD,
        Some(Kind::RecordPresence(_) | Kind::EraseCaller(_)) => level::FIFTH,
        Some(Kind::Probe(_)) => level::NEXT,
        None => LEVEL + 1,
    }
}

fn has_caller_fields(settlement: &Settlement) -> bool {
    !settlement.caller.is_empty() || !settlement.caller_source.is_empty() || settlement.max_callers != 0
}

fn has_key_validity(put: &PutRow) -> bool {
    put.key_fields.as_ref().is_some_and(|fields| fields.validity.is_some())
}

/// An ownership row has no `level` field, unlike a document.
fn ownership_level(change: &RowChange) -> Option<u32> {
    let Some(row_change::Kind::Put(put)) = &change.kind else { return None };
    let row = put.row.as_ref().filter(|row| matches!(row.table(), Table::TeamObject | Table::TeamControlObject))?;
    let table = team::table_of_kind(row.key.first()?)?;
    let ownership = Ownership::decode(put.document.clone()).ok()?;
    if ownership.id_origin() != IdOrigin::Unspecified {
        return Some(level::SIXTH);
    }
    if ownership.protected_name || sluice_model::staging::TABLES.contains(&table) {
        return Some(level::FIFTH);
    }
    team::needs_level_4(table, &ownership).then_some(level::FOURTH)
}

/// A grant has no `level` field either.
fn grant_level(change: &RowChange) -> Option<u32> {
    let Some(row_change::Kind::Put(put)) = &change.kind else { return None };
    put.row.as_ref().filter(|row| row.table() == Table::ManagementGrant)?;
    let grant = sluice_proto::raft::ManagementGrant::decode(put.document.clone()).ok()?;
    if !grant.team_id.is_empty() {
        return Some(level::FIFTH);
    }
    (!grant.function_role.is_empty()).then_some(level::FOURTH)
}

/// Returns every table that `change` modifies or references. An unknown table is returned as `Unspecified`.
fn tables_in(change: &Change) -> impl Iterator<Item = Table> {
    change.rows.iter().flat_map(|row| {
        let (put, deleted): (Option<&PutRow>, Option<&RowRef>) = match &row.kind {
            Some(row_change::Kind::Put(put)) => (Some(put), None),
            Some(row_change::Kind::Deploy(deploy)) => (deploy.stage.as_ref(), None),
            Some(row_change::Kind::Delete(delete)) => (None, delete.row.as_ref()),
            Some(row_change::Kind::ReplaceParts(_)) | None => (None, None),
        };
        put.into_iter().flat_map(|put| put.row.iter().chain(&put.refs)).chain(deleted).map(RowRef::table)
    })
}

#[cfg(test)]
mod tests {
    use sluice_proto::raft::{DeleteRow, Deploy};

    use super::*;

    fn row(table: Table) -> RowRef {
        RowRef { table: table.into(), key: Vec::new() }
    }

    fn change(rows: impl IntoIterator<Item = row_change::Kind>) -> Change {
        Change { rows: rows.into_iter().map(|kind| RowChange { kind: Some(kind) }).collect(), ..Change::default() }
    }

    #[test]
    fn targets_and_references_count_towards_the_level() {
        let put = |table, to| PutRow { row: Some(row(table)), refs: vec![row(to)], ..PutRow::default() };
        let change = change([
            row_change::Kind::Put(put(Table::IamUser, Table::IamPolicy)),
            row_change::Kind::Delete(DeleteRow { row: Some(row(Table::Alarm)), ..DeleteRow::default() }),
            row_change::Kind::Deploy(Deploy { stage: Some(put(Table::Stage, Table::VpcLink)), ..Deploy::default() }),
        ]);
        let expected = [Table::IamUser, Table::IamPolicy, Table::Alarm, Table::Stage, Table::VpcLink];
        assert_eq!(tables_in(&change).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn audited_differences_need_level_6() {
        let audit = AuditCall { changes: vec![Default::default()], ..AuditCall::default() };
        let stamp = Stamp { audit: Some(audit), ..Default::default() };
        let command = Command { kind: Some(Kind::Change(Change { stamp: Some(stamp), rows: Vec::new() })) };
        assert_eq!(level_of(&command), level::SIXTH);
    }

    /// A change to an unknown table must pass the feature level check and be rejected when applied, to match release 0.1.0.
    #[test]
    fn an_unknown_table_does_not_raise_the_level() {
        let unknown = DeleteRow { row: Some(RowRef { table: 9_999, key: Vec::new() }), ..DeleteRow::default() };
        let command = Command { kind: Some(Kind::Change(change([row_change::Kind::Delete(unknown)]))) };
        assert_eq!(level_of(&command), level::FIRST);
    }
}
