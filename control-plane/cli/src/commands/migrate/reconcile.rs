//! Decides what becomes of one copied object, by AWS's version, the cluster's and the record of the last copy.

use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use sluice_compile::unrepairable_errors;
use sluice_model::native_settings::{AsKind, Write, retain_native};
use sluice_proto::model::{Kind, document};

use super::{
    merge::{Differences, MergeRules, UNKNOWN},
    migration::Migration,
    records::RecordUpdate,
    report::{Effect, Item},
    web_acls,
};
use crate::{
    codes,
    error::{CliError, Exit},
};

pub(super) const CONFLICT: &str = "changed-on-both-sides";
const NO_RECORD: &str = "no-record";

/// The identity of a copied object, and the rules for it.
pub(super) struct Subject {
    kind: Kind,
    id: String,
    pub(super) rules: MergeRules,
    /// Whether a run that left no record would have copied the object. If it is missing, it may then have been deleted here.
    pub(super) is_part_of_unrecorded_copy: bool,
    /// Whether the user has named the missing object, which settles that doubt.
    pub(super) is_requested: bool,
}

impl Subject {
    /// Leaves `field` as it is in the cluster if AWS has no value for it.
    pub(super) fn retain_unless_set<T>(&mut self, field: &str, source: Option<T>) {
        if source.is_none() {
            self.rules.ignored.push(field.to_owned());
        }
    }
}

/// The document that the cluster should have, with its record.
pub(super) struct Update<D> {
    pub(super) document: D,
    pub(super) effect: Effect,
    pub(super) record: RecordUpdate,
}

impl Migration<'_> {
    pub(super) fn subject(&self, kind: Kind, id: &str) -> Subject {
        let rules = MergeRules { overwrite: self.overwrite, ignored: Vec::new() };
        Subject { kind, id: id.to_owned(), rules, is_part_of_unrecorded_copy: false, is_requested: false }
    }

    /// Merges AWS's changes into `local`, whose native settings remain. Returns `None` if the copy was deleted here.
    ///
    /// # Errors
    /// The two sides conflict, so the object must remain as it is.
    pub(super) fn reconcile<D: AsKind + Serialize + DeserializeOwned>(
        &self,
        subject: &Subject,
        mut source: D,
        local: Option<&D>,
        item: &mut Item,
    ) -> Result<Option<Update<D>>, CliError> {
        let base = self.records.digests(subject.kind, &subject.id);
        let Some(local) = local else { return self.reconcile_against(base, subject, source, None, item) };
        // This keeps the settings out of the comparison. Only the merged document shows whether one is removed.
        drop(retain_native(local, &mut source, Write::Replacement, unrepairable_errors));
        let mut update = self.reconcile_against(base, subject, source, Some(local), item)?;
        if let Some(update) = &mut update {
            item.extend(retain_native(local, &mut update.document, Write::Edit, unrepairable_errors));
        }
        Ok(update)
    }

    /// Like [`Self::reconcile`], with the digests `base` instead of the object's own record.
    pub(super) fn reconcile_against<D: Serialize + DeserializeOwned>(
        &self,
        mut base: Value,
        subject: &Subject,
        source: D,
        local: Option<&D>,
        item: &mut Item,
    ) -> Result<Option<Update<D>>, CliError> {
        let source_json = json!(source);
        let mut record = RecordUpdate::new(subject.kind, &subject.id, subject.rules.digests(&base, &source_json));
        let Some(local) = local else {
            let update = Update { document: source, effect: Effect::Created, record };
            return Ok(self.may_create(subject, &base, item)?.then_some(update));
        };
        if base.is_null() {
            base = UNKNOWN.into();
        }
        let (merged, differences) = subject.rules.merge(&base, source_json, json!(local));
        reject_conflicts(&differences)?;
        subject.rules.retain_removals(&base, json!(local), &mut record.digests);
        let document = serde_json::from_value(merged)
            .map_err(|_| CliError::failed("the changes on AWS and here cannot be combined; pass --overwrite"))?;
        let effect = if differences.copied.is_empty() { Effect::Unchanged } else { Effect::Changed };
        item.fields.extend(differences.copied);
        item.retain(differences.retained);
        Ok(Some(Update { document, effect, record }))
    }

    fn may_create(&self, subject: &Subject, base: &Value, item: &mut Item) -> Result<bool, CliError> {
        let is_new = base.is_null() && !subject.is_part_of_unrecorded_copy;
        let is_settled = subject.is_requested && !base.is_object();
        if is_new || is_settled || subject.rules.overwrite {
            return Ok(true);
        }
        if base.is_object() {
            let hint = "to copy it again, pass --overwrite";
            item.warn(codes::LOCAL_CHANGE_RETAINED, "the copy was deleted here, and stays deleted", hint);
            return Ok(false);
        }
        self.records.add_doubt(RecordUpdate::new(subject.kind, &subject.id, UNKNOWN.into()));
        let message = "the earlier copy left no record, so this object is either new on AWS or was deleted here; delete it on \
                       AWS, or pass --overwrite to create it, or --api for a whole API";
        Err(CliError::new(Exit::Failed, NO_RECORD, message))
    }

    /// Reconciles a document and stores the result.
    pub(super) async fn copy_document<D: AsKind + Serialize + DeserializeOwned>(
        &self,
        subject: &Subject,
        source: D,
        local: Option<&D>,
        wrap: fn(D) -> document::Kind,
        item: &mut Item,
    ) -> Result<Effect, CliError> {
        let Some(update) = self.reconcile(subject, source, local, item)? else { return Ok(Effect::Skipped) };
        web_acls::reject_lost_changes(self, &json!(local), &json!(update.document)).await?;
        self.store(subject, update, wrap, item).await
    }

    /// Stores a document together with its record, and reports the cluster's warnings.
    pub(super) async fn store<D>(
        &self,
        subject: &Subject,
        update: Update<D>,
        wrap: fn(D) -> document::Kind,
        item: &mut Item,
    ) -> Result<Effect, CliError> {
        if update.effect == Effect::Unchanged {
            self.commit(Vec::new(), &[update.record]).await?;
        } else {
            let record = self.records.operation(&update.record);
            item.extend(self.target.store(subject.kind, &subject.id, wrap(update.document), record).await?);
            self.records.apply(&update.record);
        }
        Ok(update.effect)
    }
}

fn reject_conflicts(differences: &Differences) -> Result<(), CliError> {
    let (code, fields, cause) = if !differences.conflicts.is_empty() {
        (CONFLICT, &differences.conflicts, "changed both on AWS and here")
    } else if !differences.unrecorded.is_empty() {
        (NO_RECORD, &differences.unrecorded, "different from AWS, and no record shows which side changed")
    } else {
        return Ok(());
    };
    let remedy = "make both sides equal, or pass --overwrite to let AWS win";
    let message = format!("{cause}: {}; the object remains as it is; {remedy}", fields.join(", "));
    Err(CliError::new(Exit::Failed, code, message))
}
