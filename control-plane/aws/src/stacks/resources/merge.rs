//! Updates a resource by building its document from the previous and the new properties, and applying the difference to the stored one.
//!
//! A property that leaves the template thus returns to its default. Fields that the update does not change remain, whoever has set them:
//! a function's aliases, a stage's web ACL, a lowered rate limit. So do Sluice's own settings inside a replaced field.

pub(super) mod fields;

use prost::Message as _;
use serde_json::{Value, json};
use sluice_model::{Digest, match_document};
use sluice_proto::{
    admin::{GetRequest, Put},
    model::{Document, Kind, Ref, document},
};

use self::fields::{Fields, apply_difference, has_other_type, outline, unknown_values};
use super::{
    row::Update,
    shape::{items, text},
    stage_traffic::TRAFFIC_FIELDS,
    step::{ATTEMPTS_MAX, Result, Step, contention, find_operation},
};
use crate::{
    client::{AdminClient, Draft, RemovedSettings, retain_settings},
    stacks::resource_type::{Physical, StepError},
};

/// Records the key of a document and the fields that it sets.
pub(super) fn record(state: &mut Value, reference: &Ref, put: &Put) {
    state["key"] = json!(reference.ids);
    state["fields"] = outline(fields(put.document.as_ref()));
}

fn fields(document: Option<&Document>) -> Fields {
    match document.and_then(|document| document.kind.as_ref()).map(|kind| match_document!(kind, inner => json!(inner)))
    {
        Some(Value::Object(fields)) => fields,
        _ => Fields::new(),
    }
}

/// Returns the keys in a resource's `Tags`, which is a map or a list.
fn tag_keys(properties: &Value) -> Vec<String> {
    match &properties["Tags"] {
        Value::Object(tags) => tags.keys().cloned().collect(),
        tags => items(tags).map(|tag| text(&tag["Key"])).collect(),
    }
}

impl Step<'_> {
    /// Like [`Self::merge_from`], for a document that another resource has created.
    pub(super) async fn merge_into(
        &self,
        key: &[&str],
        previous: Option<Step<'_>>,
        physical: &mut Physical,
    ) -> Result<()> {
        physical.state[self.row.name]["key"] = json!(key);
        self.merge_from(previous, physical).await
    }

    /// Applies the changed properties to the resource's document.
    pub(super) async fn merge(&self, physical: &mut Physical) -> Result<()> {
        self.merge_from(self.previous(), physical).await
    }

    /// Applies the differences from the properties of `previous`. Without it, all properties are applied.
    pub(super) async fn merge_from(&self, previous: Option<Step<'_>>, physical: &mut Physical) -> Result<()> {
        let state = &physical.state[self.row.name];
        let updater = self.authorize_update()?;
        let reference =
            Ref { kind: self.row.kind.unwrap_or_default().into(), ids: items(&state["key"]).map(text).collect() };
        let draft = Draft::replacing(reference.clone(), self.retained_fields());
        let (creator, _) = self.draft(&draft, &self.creation()).await?;
        let admin = updater.unwrap_or(creator);
        let written = std::mem::take(&mut *draft.puts());
        let Some((_, desired)) = written.iter().find(|(other, _)| *other == reference) else {
            return Err(StepError::new("This change needs a new resource; give it another logical ID"));
        };
        let mut new = fields(desired.document.as_ref());
        let mut unknown = unknown_values(&state["fields"], &new);
        let mut old = unknown.clone();
        if let Some(previous) = previous {
            Box::pin(self.fill_in_values(&mut old, previous, &reference)).await?;
        }
        for fields in [&mut unknown, &mut old, &mut new] {
            fields.retain(|name, _| !draft.retains(name));
        }
        let mut updated = physical.clone();
        record(&mut updated.state[self.row.name], &reference, desired);
        for _ in 0..ATTEMPTS_MAX {
            let mut updated = updated.clone();
            let request = GetRequest { r#ref: Some(reference.clone()), ..GetRequest::default() };
            let response = admin.config().get(request).await.map_err(|status| self.error(status.into()))?;
            let stored = response.into_inner().stored.unwrap_or_default();
            let mut document = stored.document.unwrap_or_default();
            let expected_digest = Some(Digest::of(&document.encode_to_vec()).as_bytes().to_vec());
            if let Some(document::Kind::Stage(stage)) = &mut document.kind {
                *stage = sluice_model::rollout::declared(std::mem::take(stage));
            }

            let mut merged = fields(Some(&document));
            // The changed properties would not fit another type, so all of them are applied.
            let base = if has_other_type(&merged, &old) { &unknown } else { &old };
            apply_difference(&mut merged, base, &new);
            let mut removed = RemovedSettings::default();
            if let Some(kind) = &mut document.kind {
                let before = kind.clone();
                match_document!(&mut *kind, inner => serde_json::from_value(merged.into()).map(|parsed| *inner = parsed))
                    .map_err(|error| StepError::new(format!("The update cannot be merged: {error}")))?;
                removed = retain_settings(&before, kind);
                if let (document::Kind::Stage(stored), document::Kind::Stage(merged)) = (&before, kind) {
                    self.retain_traffic(stored, merged, &mut updated.state);
                }
            }
            self.context.set_receipt(&updated);
            // A domain needs the copy of its trust store. Other documents, such as an API's default models, exist already.
            let copies = written.iter().filter(|(other, _)| other.kind() == Kind::TrustStore);
            let mut puts: Vec<_> = copies.map(|(_, put)| put.clone()).collect();
            puts.push(Put {
                document: Some(document),
                expected_version: Some(stored.version),
                expected_digest,
                automatic_rollout: true,
                ..Put::default()
            });
            if self.commit(&admin, puts).await? {
                *physical = updated;
                for warning in removed.warnings {
                    self.context.report(&format!("Warning: {} [{}]", warning.message, warning.code)).await?;
                }
                return Ok(());
            }
        }
        Err(contention())
    }

    /// Gives the fields in `old` the values that result from the properties of `previous`. It adds no field, because an earlier release
    /// may have ignored a property.
    async fn fill_in_values(&self, old: &mut Fields, mut previous: Step<'_>, reference: &Ref) -> Result<()> {
        // The previous code or layers may be gone, so the new ones stand in for them.
        let mut unknown = Vec::new();
        for (property, field) in self.row.applied_on_change {
            unknown.push(*field);
            if let Some(member) = previous.members.get_mut(property) {
                member.clone_from(&self.members[property]);
            }
        }
        if reference.kind() == Kind::Stage {
            unknown.extend(TRAFFIC_FIELDS);
        }
        let draft = Draft::replacing(reference.clone(), unknown);
        if let Err(error) = previous.draft(&draft, &previous.creation()).await {
            if error.is_transient() {
                return Err(error);
            }
            let warning = "Warning: the unchanged properties are applied too, because the previous ones cannot be read";
            return Ok(self.context.report(&format!("{warning}: {}", error.message)).await?);
        }
        let puts = draft.puts();
        let put = puts.iter().find(|(other, _)| other == reference);
        let mut known = fields(put.and_then(|(_, put)| put.document.as_ref()));
        known.retain(|name, _| old.contains_key(name) && !draft.retains(name));
        old.retain(|name, _| draft.retains(name));
        old.extend(known);
        Ok(())
    }

    /// Returns the fields that an update leaves as they are, because their properties have not changed.
    fn retained_fields(&self) -> Vec<&'static str> {
        let is_unchanged = |property: &str| self.old.is_some() && !self.has_changed(property);
        let unchanged = self.row.applied_on_change.iter().filter(|(property, _)| is_unchanged(property));
        unchanged.map(|(_, field)| *field).collect()
    }

    /// Checks the rights for the operations whose effect a merge can have, and returns the client of the first. A merge that completes a
    /// creation needs none.
    fn authorize_update(&self) -> Result<Option<AdminClient>> {
        let (Update::Merge(operations), Some(old)) = (&self.row.update, &self.old) else { return Ok(None) };
        let mut first = None;
        let mut arn = None;
        for name in operations.split(' ') {
            let mut request = self.request(name);
            if name == "DeleteUserPolicy" && old["Policies"].is_null() {
                continue;
            }
            if name.contains("Tag") || name.starts_with("Untag") {
                if !self.has_changed("Tags") {
                    continue;
                }
                request.labels.splice(..0, arn.clone());
                let current = tag_keys(&self.properties);
                let removed = tag_keys(old).into_iter().filter(|key| !current.contains(key));
                request.query.extend(removed.map(|key| ("tagKeys".to_owned(), key)));
            } else if self.row.service() == "apigateway" {
                // API Gateway tags a resource by an ARN that contains its path.
                let pattern = find_operation(self.row, name)?.1.route.as_ref().map_or("", |route| route.pattern);
                let literals = pattern.trim_start_matches("/v2").split_terminator(['{', '}']).step_by(2);
                let path: String = literals.zip(&request.labels).flat_map(|(text, label)| [text, label]).collect();
                let prefix = self.expand("arn:{partition}:apigateway:{region}::", &Value::Null).unwrap_or_default();
                arn.get_or_insert(format!("{prefix}{path}"));
            }
            first.get_or_insert(self.authorize(request)?.admin);
        }
        Ok(first)
    }
}
