//! Checks the `sealed:` values in a member's documents.

use std::{cell::OnceCell, collections::BTreeSet};

use serde_json::Value;
use sluice_model::CredentialKey;
use sluice_proto::{
    model::{self, Diagnostic},
    raft::Table,
};

use super::rows::{ObjectId, stored_documents};
use crate::{
    StateView,
    document::{read, resource_kind::ResourceKind},
    error::fault,
};

const PREFIX: &str = "sealed:";

/// Accepts the `sealed:` values that were encrypted for a team, and those that one of its objects already contains.
///
/// The planner must run this check before it compiles a document, because compile errors can quote a decrypted value.
pub(crate) struct SealedValueCheck<'a> {
    view: &'a StateView<'a>,
    key: &'a CredentialKey,
    /// Without a team, every value is accepted.
    team: Option<&'a str>,
    object: ObjectId,
    stored: OnceCell<BTreeSet<String>>,
}

impl<'a> SealedValueCheck<'a> {
    pub(super) fn new(
        view: &'a StateView<'a>,
        key: &'a CredentialKey,
        team: Option<&'a str>,
        object: ObjectId,
    ) -> Self {
        Self { view, key, team, object, stored: OnceCell::new() }
    }

    /// Creates the check for the documents of an API, which need not exist, and for the team of `view`.
    pub(crate) fn for_api(view: &'a StateView<'a>, key: &'a CredentialKey, api_id: &str) -> Self {
        Self::new(view, key, view.team(), ObjectId::new(Table::RestApi, api_id))
    }

    /// Returns the errors of a document whose plaintext secrets are already encrypted.
    pub(crate) fn errors<N: ResourceKind>(&self, document: &N) -> Vec<Diagnostic> {
        Vec::from_iter(self.team.and_then(|_| self.error(&sealed_values(N::TABLE, &document.encode_to_vec()), "")))
    }

    /// Returns an error for the field `at` if the team may not use one of `values`.
    pub(super) fn error(&self, values: &[String], at: &str) -> Option<Diagnostic> {
        let team = self.team?;
        values.iter().find(|value| !self.accepts(team, value))?;
        let message = format!("a `sealed:` value was not encrypted for team {team}");
        Some(fault("sealed-elsewhere", at, message, "provide the secret in plain text"))
    }

    fn accepts(&self, team: &str, value: &str) -> bool {
        let owner = self.key.sealing_team(value);
        if owner.as_deref() == Some(self.view.team_id(team).as_str()) {
            return true;
        }
        let stored = self.stored.get_or_init(|| {
            // This view lacks the earlier operations of the same change, which could otherwise introduce any value.
            let documents =
                stored_documents(&self.view.for_owner(sluice_model::owner::Owner::from_name(team)), &self.object);
            documents.iter().flat_map(|(row, bytes)| sealed_values(row.table(), bytes)).collect()
        });
        // A comparison with the team's own values would confirm a guess.
        let is_same = |other: &String| self.key.sealing_team(other) == owner && self.key.is_same_secret(other, value);
        stored.contains(value) || stored.iter().any(is_same)
    }
}

macro_rules! define_to_json {
    ($($kind:ident { table: $table:ident, $($rest:tt)* })+) => {
        fn to_json(table: Table, bytes: &[u8]) -> Option<Value> {
            match table {
                $(Table::$table => serde_json::to_value(read::decode::<model::$kind>(table, bytes)?).ok(),)+
                _ => None,
            }
        }
    };
}

sluice_model::with_kinds!(define_to_json);

/// Returns the sealed values that a client could have supplied. Only the server seals the variables of functions.
pub(super) fn sealed_values(table: Table, bytes: &[u8]) -> Vec<String> {
    let has_any = table != Table::Function && bytes.windows(PREFIX.len()).any(|window| window == PREFIX.as_bytes());
    let mut pending = Vec::from_iter(has_any.then(|| to_json(table, bytes)).flatten());
    let mut found = Vec::new();
    while let Some(value) = pending.pop() {
        match value {
            Value::String(text) if text.starts_with(PREFIX) && !text.contains(' ') => found.push(text),
            Value::Array(items) => pending.extend(items),
            Value::Object(fields) => pending.extend(fields.into_iter().map(|(_, value)| value)),
            _ => {}
        }
    }
    found
}
