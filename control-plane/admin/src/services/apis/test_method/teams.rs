//! Gives a test invocation the limits of its team. The rows are sent with the test, because a data node may not have them yet.

use std::collections::BTreeSet;

use prost::Message as _;
use sluice_model::{part::join_key, team::kind_name};
use sluice_plan::StateView;
use sluice_proto::{
    model::Ownership,
    raft::Table,
    sync::{Row, Test},
};

/// Adds the owners of the tested API and of the objects that it uses, and their teams.
pub(super) fn add_rows(view: &StateView, caller_team: Option<&str>, test: &mut Test) {
    let (Some(stage), Some(request)) = (&test.stage, &test.request) else { return };
    let objects = test.rows.iter().map(|row| {
        let id = String::from_utf8_lossy(&row.key).into_owned();
        (row.table(), view.ownership(row.table(), &id), id)
    });
    let mut objects: Vec<_> = objects.collect();
    let team = match caller_team {
        Some(team) => Some(team.to_owned()),
        // A direct invocation has a synthetic API, which acts for the function's team.
        None if request.api_id.is_empty() => {
            objects.iter().find(|(table, ..)| *table == Table::Function).map(|(_, owner, _)| owner.team.clone())
        }
        None => Some(view.ownership(Table::RestApi, &stage.api_id).team),
    };
    objects.push((
        Table::RestApi,
        Ownership { team: team.unwrap_or_default(), ..Ownership::default() },
        stage.api_id.clone(),
    ));
    objects.retain(|(_, ownership, _)| *ownership != Ownership::default());

    let row = |table: Table, key: &[&str], value: Vec<u8>| Row {
        table: table.into(),
        key: join_key(key).into(),
        number: 0,
        value: value.into(),
    };
    for (table, ownership, id) in &objects {
        test.rows.extend(
            kind_name(*table).map(|kind| row(Table::TeamObject, &[kind, id.as_str()], ownership.encode_to_vec())),
        );
    }
    let teams: BTreeSet<_> =
        objects.iter().map(|(_, ownership, _)| ownership.team.as_str()).filter(|name| !name.is_empty()).collect();
    for name in teams {
        let Some(team) = view.team_settings(name) else { continue };
        test.rows.push(row(Table::Team, &[name], team.encode_to_vec()));
        if let Some(credential) = team.default_credential.as_deref() {
            let stored = view.all_owners().get(Table::Credential, &[credential]);
            test.rows.extend(stored.map(|stored| row(Table::Credential, &[credential], stored.bytes.to_vec())));
        }
    }
}
