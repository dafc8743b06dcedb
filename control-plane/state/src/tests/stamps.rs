//! The owners of rows from before feature level 5, and the commands that record them.

use prost::Message;
use sluice_model::level::{FIFTH, FOURTH};
use sluice_proto::{
    model::{Ownership, Team},
    raft::{
        Change, ChangeOperator, Command, CreateOperator, ManagementGrant, Operator, PutRow, RaiseLevel, RowChange,
        Table, command, row_change::Kind,
    },
};

use super::cluster::{Cluster, done, put, put_row};
use crate::level_of;

fn named(table: Table, id: &str, name: &str) -> Kind {
    Kind::Put(PutRow { name: name.into(), ..put_row(table, &[id], b"value") })
}

fn give_to_shop(kind: &str, id: &str) -> Kind {
    put(
        Table::TeamControlObject,
        &[kind, id],
        &Ownership { team: "shop".into(), ..Ownership::default() }.encode_to_vec(),
    )
}

#[test]
fn a_legacy_parameter_has_a_derived_owner_and_changes_no_counter() {
    let mut cluster = Cluster::founded();
    done(cluster.apply(command::Kind::RaiseLevel(RaiseLevel { stamp: None, level: FOURTH })));
    let shop = Team { level: FOURTH, name: "shop".into(), ..Team::default() };
    cluster.done(vec![
        put(Table::Team, &["shop"], &shop.encode_to_vec()),
        named(Table::Stack, "platforms", "idle"),
        named(Table::Stack, "released", "deleted"),
        named(Table::Stack, "shops", "deleted"),
        give_to_shop("stack", "shops"),
    ]);
    for (name, team) in [
        ("shared", ""),
        ("platforms shop", ""),
        ("shops ", "shop"),
        ("released ", ""),
        ("released shop", "shop.deleted"),
        ("purged shop", "shop"),
        ("purged bank", "bank.deleted"),
    ] {
        cluster.done(vec![named(Table::StagingParameter, "id", name)]);
        let view = cluster.view();
        assert!(
            view.for_owner(sluice_model::owner::Owner::from_name(team)).owns(Table::StagingParameter, "id"),
            "{name}"
        );
        assert_eq!([view.team_object_count("shop"), view.team_stored_bytes("shop")], [0, 0], "{name}");
    }
}

#[test]
fn recording_an_owner_needs_level_5() {
    let change =
        |kind| command::Kind::Change(Change { rows: vec![RowChange { kind: Some(kind) }], ..Change::default() });
    let grant = ManagementGrant { team_id: "shop.a".into(), ..ManagementGrant::default() };
    let operator = Operator { team_id: "shop.a".into(), ..Operator::default() };
    for kind in [
        change(give_to_shop("parameter", "id")),
        change(give_to_shop("bucket", "id")),
        change(put(Table::ManagementGrant, &["key"], &grant.encode_to_vec())),
        command::Kind::CreateOperator(CreateOperator { stamp: None, operator: Some(operator) }),
        command::Kind::ChangeOperator(ChangeOperator { team_id: "shop.a".into(), ..ChangeOperator::default() }),
    ] {
        assert_eq!(level_of(&Command { kind: Some(kind) }), FIFTH);
    }
}
