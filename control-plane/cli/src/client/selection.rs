//! Resolves an argument that can be an ID or a name.
//!
//! The control node reports whether a member chose an ID, and rejects a change by such an ID itself.

use sluice_proto::{
    admin::{GetReply, GetRequest, ListReply, ListRequest},
    model::IdOrigin,
};

use crate::{
    client::{
        resource_kind::ResourceKind,
        session::{Session, id_of_stored},
    },
    error::{CliError, Exit},
};

/// The object whose ID equals an argument.
struct IdMatch {
    reply: GetReply,
    /// Whether a member has named the object, so that its name does not select it for the platform.
    is_named_by_team: bool,
}

/// The longest run of consonants in a name.
const CONSONANTS_MAX: usize = 4;

impl Session {
    /// Resolves an ID or name to an ID.
    ///
    /// # Errors
    /// `Exit::Failed` if there is no match, `Exit::Usage` if the name is ambiguous.
    pub(crate) async fn id_of(&self, resource_kind: &ResourceKind, named: &str) -> Result<String, CliError> {
        let Some(found) = self.match_id(resource_kind, named).await? else {
            return self.id_of_name(resource_kind, named).await;
        };
        let reply = &found.reply;
        if reply.team.is_empty() || reply.id_origin() == IdOrigin::Generated {
            return Ok(named.to_owned());
        }
        // A team can choose an ID, which must not hide another owner's name.
        let namesakes = self.list_by_name(resource_kind, named).await?.items;
        let others: Vec<_> = namesakes.iter().filter_map(id_of_stored).filter(|id| id != named).collect();
        let mut rivals = self.selectable(resource_kind, &others).await;
        if !rivals.is_empty() {
            rivals.insert(0, named.to_owned());
            return Err(ambiguous(resource_kind, named, &rivals));
        }
        let object = format!("{} {named}", resource_kind.word);
        if reply.id_origin() == IdOrigin::Chosen {
            self.client.foreign_names.record(&object, named, reply, self.output);
        } else if found.is_named_by_team && resembles_name(named) {
            // Below level 6, the cluster did not record who chose an ID.
            let reply = GetReply { protected_name: true, id_origin: IdOrigin::Chosen.into(), ..reply.clone() };
            self.client.foreign_names.record(&object, named, &reply, self.output);
        } else if found.is_named_by_team {
            self.client.foreign_names.record_unverified_id(&object, &reply.team, self.output);
        }
        Ok(named.to_owned())
    }

    /// Resolves an ID or name to an ID. Also accepts the ID of a deleted resource, because its metrics and logs are retained.
    pub(crate) async fn id_of_retained(&self, resource_kind: &ResourceKind, named: &str) -> Result<String, CliError> {
        match self.id_of(resource_kind, named).await {
            Err(failure) if failure.code == "not-found" && resource_kind.is_id(named) => Ok(named.to_owned()),
            found => found,
        }
    }

    async fn match_id(&self, resource_kind: &ResourceKind, text: &str) -> Result<Option<IdMatch>, CliError> {
        if !resource_kind.is_id(text) {
            return Ok(None);
        }
        let message = GetRequest { for_upsert: true, ..GetRequest::default() };
        match self.get_by(resource_kind, &[text], message).await {
            Ok((_, reply)) => Ok(Some(IdMatch { is_named_by_team: reply.protected_name, reply })),
            Err(failure) if failure.code == "conflict" => {
                let (_, reply) = self.get_by(resource_kind, &[text], GetRequest::default()).await?;
                Ok(Some(IdMatch { reply, is_named_by_team: true }))
            }
            Err(failure) if failure.code == "not-found" => Ok(None),
            Err(failure) => Err(failure),
        }
    }

    async fn id_of_name(&self, resource_kind: &ResourceKind, name: &str) -> Result<String, CliError> {
        let ListReply { items, teams, .. } = self.list_by_name(resource_kind, name).await?;
        let mut ids: Vec<_> = items.iter().filter_map(id_of_stored).collect();
        if ids.len() > 1 {
            let selectable = self.selectable(resource_kind, &ids).await;
            if !selectable.is_empty() {
                ids = selectable;
            }
        }
        let word = resource_kind.word;
        match ids.as_slice() {
            [] => Err(CliError::not_found(format!("no {word} has the ID or name {name}; see `sluice {word} list`"))),
            // The control node checks a kind whose ID counts as its name.
            [id] if resource_kind.id_chars.is_some() && teams.contains_key(id) => {
                let (_, reply) = self.get_by(resource_kind, &[id], GetRequest::default()).await?;
                self.client.foreign_names.record(&format!("{word} {name}"), id, &reply, self.output);
                Ok(id.clone())
            }
            [id] => Ok(id.clone()),
            several => Err(ambiguous(resource_kind, name, several)),
        }
    }

    async fn list_by_name(&self, resource_kind: &ResourceKind, name: &str) -> Result<ListReply, CliError> {
        let kind = resource_kind.kind.into();
        self.list(ListRequest { kind, name: Some(name.to_owned()), summary: true, ..ListRequest::default() }).await
    }

    /// Returns the objects that their name selects. As in a file, a team's choice of the same name does not concern the platform.
    async fn selectable(&self, resource_kind: &ResourceKind, ids: &[String]) -> Vec<String> {
        let mut selectable = Vec::new();
        for id in ids {
            match self.get_for_upsert(resource_kind, id).await {
                Err(failure) if failure.code == "conflict" => {}
                _ => selectable.push(id.clone()),
            }
        }
        selectable
    }
}

fn ambiguous(resource_kind: &ResourceKind, name: &str, ids: &[String]) -> CliError {
    let word = resource_kind.word;
    let message = format!("{} {word}s are named {name}; use one of these IDs: {}", ids.len(), ids.join(", "));
    CliError::new(Exit::Usage, "ambiguous", message)
}

/// Returns whether an ID looks like words, perhaps with a number. About one generated ID in fifty does.
fn resembles_name(id: &str) -> bool {
    let words = id.trim_end_matches(|character: char| character.is_ascii_digit());
    let is_vowel = |character: char| "aeiouy".contains(character);
    words.chars().all(|character| character.is_ascii_lowercase())
        && words.split(is_vowel).all(|consonants| consonants.len() <= CONSONANTS_MAX)
        && 5 * words.matches(is_vowel).count() >= words.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_resemble_a_name_and_most_generated_ids_do_not() {
        for name in ["storefront", "billingapi", "orders2024", "prodapi001", "paymentsv2"] {
            assert!(resembles_name(name), "{name}");
        }
        let ids = (0..10_000_u32).map(|seed| {
            sluice_model::ids::id_from_random(sluice_model::Digest::of(&seed.to_le_bytes()).as_bytes(), 10)
        });
        let count = ids.filter(|id| resembles_name(id)).count();
        assert!(count < 250, "{count}");
    }
}
