//! Checks what the documents of a member's change contain and use.
//!
//! A use or secret that an object already has may stay, because an admin has put it there or moved the object with it.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use sluice_model::{
    check::alarm::cloudwatch::{API_NAME, unavailable_reason},
    log_group::{EXECUTION_GROUP_PREFIX, access_group, function_group, row_key},
    team::may_use,
};
use sluice_proto::{
    model::{Alarm, Certificate, Credential, Function, Portal, Stage, Team, VpcLink, WebAcl},
    raft::{RowChange, RowRef, Table, row_change::Kind},
};

use super::{
    domain::check_host_name,
    rows::{ObjectId, denied, part_documents, put_of, stored_documents},
    sealed::{SealedValueCheck, sealed_values},
    uses::{metric_name, monitored_objects, named_objects, web_acls_with_metric},
};
use crate::{
    StateView,
    document::{read, resource_kind::ResourceKind},
    error::{AdminError, describe_row},
    secrets::Secrets,
};

/// A member's change, with unscoped views of the state before and after it.
pub(super) struct MemberChange<'a> {
    pub(super) before: &'a StateView<'a>,
    pub(super) after: &'a StateView<'a>,
    pub(super) team: &'a Team,
}

impl MemberChange<'_> {
    /// Checks every written document, not only the final state: a change can deploy a document and then remove it.
    pub(super) fn check(&self, secrets: Option<&dyn Secrets>, rows: &[RowChange]) -> Result<(), AdminError> {
        let mut written: BTreeMap<ObjectId, Vec<(RowRef, Bytes)>> = BTreeMap::new();
        for change in rows {
            if let Some(Kind::ReplaceParts(replace)) = &change.kind {
                let old = self.before.api_row(&replace.api_id).map(|(_, api)| api.parts).unwrap_or_default();
                let documents = part_documents(self.after, replace.parts.iter().filter(|part| !old.contains(part)));
                written.entry(ObjectId::new(Table::RestApi, &replace.api_id)).or_default().extend(documents);
            }
            let Some((row, put)) = put_of(change) else { continue };
            let Some(object) = ObjectId::from_row(row) else { continue };
            for to in &put.refs {
                if let Some(used) = ObjectId::from_row(to).filter(|used| self.is_foreign(used))
                    && !self.before.refs_from(row.table(), &row.key).contains(to)
                {
                    return Err(self.no_access(row, &used));
                }
            }
            self.check_settings(row, &put.document)?;
            written.entry(object).or_default().push((row.clone(), put.document.clone()));
        }
        for (object, documents) in &written {
            self.check_named_objects(object, documents)?;
            self.check_sealed_values(secrets, object, documents)?;
        }
        Ok(())
    }

    fn is_foreign(&self, object: &ObjectId) -> bool {
        !may_use(&object.ownership(self.before), &self.team.name) && object.exists(self.before)
    }

    fn no_access(&self, row: &RowRef, used: &ObjectId) -> AdminError {
        denied(format!("{} cannot use {used}, which does not belong to team {}", describe_row(row), self.team.name))
    }

    fn check_named_objects(&self, object: &ObjectId, documents: &[(RowRef, Bytes)]) -> Result<(), AdminError> {
        let visible = self.after.for_team(Some(self.team.name.as_str()));
        let mut existing: Option<BTreeSet<ObjectId>> = None;
        for (row, bytes) in documents {
            for used in named_objects(&visible, row.table(), bytes) {
                let is_group = used.table == Table::LogGroup && !used.exists(self.before);
                if !is_group && !self.is_foreign(&used) {
                    continue;
                }
                let existing = existing.get_or_insert_with(|| {
                    let stored = stored_documents(self.before, object);
                    stored.iter().flat_map(|(row, bytes)| named_objects(&visible, row.table(), bytes)).collect()
                });
                if !existing.contains(&used) && (!is_group || self.has_foreign_events(&used.id)) {
                    return Err(self.no_access(row, &used));
                }
            }
        }
        Ok(())
    }

    /// Returns whether another owner's function or stage logs to the group with this row key, which need not be stored.
    fn has_foreign_events(&self, group: &str) -> bool {
        let is_foreign = |table: Table, id: &str| self.is_foreign(&ObjectId::new(table, id));
        let api =
            [EXECUTION_GROUP_PREFIX, "%2Faws%2Fapigateway%2F"].iter().find_map(|prefix| group.strip_prefix(*prefix));
        api.and_then(|rest| rest.split("%2F").next()).is_some_and(|id| is_foreign(Table::RestApi, id))
            || read::all::<Function>(self.before).iter().any(|function| {
                row_key(&function_group(function)) == group && is_foreign(Table::Function, &function.function_name)
            })
            || read::all::<Stage>(self.before).iter().any(|stage| {
                access_group(stage).is_some_and(|name| row_key(name) == group)
                    && is_foreign(Table::RestApi, &stage.api_id)
            })
    }

    fn check_sealed_values(
        &self,
        secrets: Option<&dyn Secrets>,
        object: &ObjectId,
        documents: &[(RowRef, Bytes)],
    ) -> Result<(), AdminError> {
        let values = documents.iter().map(|(row, bytes)| (row, sealed_values(row.table(), bytes)));
        let values: Vec<_> = values.filter(|(_, values)| !values.is_empty()).collect();
        if values.is_empty() {
            return Ok(());
        }
        let secrets = secrets.ok_or_else(|| denied("this call does not accept `sealed:` values"))?;
        let key = secrets.credentials(self.before)?;
        let check = SealedValueCheck::new(self.before, &key, Some(self.team.name.as_str()), object.clone());
        let error = values.iter().find_map(|(row, values)| check.error(values, &describe_row(row)));
        error.map_or(Ok(()), |error| Err(AdminError::faults(vec![error])))
    }

    /// Returns the stored document, or an empty one, and the new document.
    fn versions<N: ResourceKind>(&self, row: &RowRef, bytes: &[u8]) -> (N, N) {
        let stored = read::find::<N>(self.before, &row.key).map(|found| found.document);
        (stored.unwrap_or_default(), read::decode(N::TABLE, bytes).unwrap_or_default())
    }

    /// Rejects settings that use the nodes' own files or identity, or that reach beyond the team.
    fn check_settings(&self, row: &RowRef, bytes: &[u8]) -> Result<(), AdminError> {
        let forbidden = match row.table() {
            Table::Credential => has_node_identity(&self.versions::<Credential>(row, bytes).1)
                .then_some("use a profile or the identity of a data node; provide an access key"),
            Table::Function => {
                let (old, new) = self.versions::<Function>(row, bytes);
                let is_added = !directories(&new).is_subset(&directories(&old));
                is_added.then_some("run code from a directory of the data nodes; upload the code")
            }
            Table::VpcLink => {
                let (old, new) = self.versions::<VpcLink>(row, bytes);
                let is_added = new.mapped_arns.iter().any(|arn| !old.mapped_arns.contains(arn));
                is_added.then_some("map a load balancer's ARN, because a mapping applies to the whole cluster")
            }
            Table::Certificate => {
                let (old, new) = self.versions::<Certificate>(row, bytes);
                let (old, new) = (old.acme.unwrap_or_default(), new.acme.unwrap_or_default());
                let mut added = new.domain_names.iter().filter(|name| !old.domain_names.contains(name));
                added.try_for_each(|name| check_host_name(self.before, self.team, name))?;
                (new.issuer.is_some() && new.issuer != old.issuer).then_some("choose an ACME issuer; use the account's")
            }
            Table::Portal => {
                let (old, new) = self.versions::<Portal>(row, bytes);
                let is_own = self.after.ownership(Table::DomainName, &new.domain_name).team == self.team.name;
                (!is_own && new.domain_name != old.domain_name).then_some("serve a portal on a shared domain")
            }
            Table::LogGroup => {
                let is_new = !read::exists(self.before, Table::LogGroup, &row.key);
                (is_new && self.has_foreign_events(&row.key.concat()))
                    .then_some("create a log group that others log to")
            }
            Table::WebAcl => {
                let (old, new) = self.versions::<WebAcl>(row, bytes);
                let others = web_acls_with_metric(self.before, metric_name(&new));
                let is_taken = others.iter().any(|id| self.before.ownership(Table::WebAcl, id).team != self.team.name);
                (is_taken && metric_name(&new) != metric_name(&old)).then_some("use a metric name that others use")
            }
            Table::Alarm => (!self.may_monitor(&self.versions::<Alarm>(row, bytes).1))
                .then_some("monitor anything but an API, VPC link or web ACL of the team; name one as a dimension"),
            _ => None,
        };
        forbidden
            .map_or(Ok(()), |action| Err(denied(format!("{}: a team's member cannot {action}", describe_row(row)))))
    }

    /// An alarm's state reveals its metric. The evaluator resolves `ApiName` within the alarm's team.
    fn may_monitor(&self, alarm: &Alarm) -> bool {
        let is_own = |object: &ObjectId| object.ownership(self.after).team == self.team.name;
        unavailable_reason(alarm).is_some()
            || alarm.dimensions.contains_key(API_NAME)
            || monitored_objects(self.after, alarm).iter().any(is_own)
    }
}

/// Returns whether data nodes obtain a credential's key from their own files, environment or platform.
pub(super) fn has_node_identity(credential: &Credential) -> bool {
    credential.profile.is_some() || credential.credential_source.is_some()
}

fn directories(function: &Function) -> BTreeSet<&str> {
    let code = function.versions.values().filter_map(|version| version.code.as_ref()).chain(&function.code);
    code.map(|code| code.directory.as_str()).filter(|directory| !directory.is_empty()).collect()
}
