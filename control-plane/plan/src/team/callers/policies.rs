//! Reads the statements of an API's or function's policies, and finds the callers that they name.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use sluice_compile::read_function_policy;
use sluice_model::{
    AwsAccount, Digest,
    function::policies,
    part::{key_is_valid, part_of},
    team::table_of_kind,
};
use sluice_policy::{Attached, CallerRule, Policy, document_for_account};
use sluice_proto::{
    model::{Function, RestApi},
    raft::{ReplaceParts, RowChange, Table, row_change::Kind},
};

use crate::{
    StateView,
    command::uploads::Uploads,
    document::read,
    team::rows::{ObjectId, target},
};

/// The tables whose objects have policies that can admit another team.
pub(super) const HOLDERS: [Table; 2] = [Table::RestApi, Table::Function];

/// Statements by ID.
pub(super) type Rules = BTreeMap<u64, CallerRule>;

pub(super) fn ids(view: &StateView, table: Table) -> Vec<String> {
    view.list::<&str>(table, &[], None, usize::MAX - 1).items.into_iter().map(|(key, _)| key.concat()).collect()
}

/// Returns the policies in an object's current definition.
pub(super) fn saved_policies(view: &StateView, holder: &ObjectId) -> Vec<String> {
    view.get(holder.table, &[&holder.id]).map(|stored| policies_in(holder.table, &stored.bytes)).unwrap_or_default()
}

fn policies_in(table: Table, document: &[u8]) -> Vec<String> {
    if table == Table::RestApi {
        return Vec::from_iter(read::decode::<RestApi>(table, document).and_then(|api| api.policy));
    }
    let function: Function = read::decode(table, document).unwrap_or_default();
    policies(&function).map(|(_, text)| text.to_owned()).collect()
}

/// Returns the policies of each API and function that `rows` write, as they are after the change.
pub(super) fn written_policies(
    view: &StateView,
    uploads: &Uploads,
    rows: &[RowChange],
) -> BTreeMap<ObjectId, Vec<String>> {
    let mut written = BTreeMap::new();
    for change in rows {
        let Some(row) = target(change).filter(|row| HOLDERS.contains(&row.table())) else { continue };
        let holder = ObjectId::new(row.table(), row.key.concat());
        let document = match &change.kind {
            Some(Kind::Put(put)) => Some(put.document.clone()),
            Some(Kind::ReplaceParts(replace)) => api_document(view, uploads, replace),
            _ => None,
        };
        match document {
            Some(document) => written.insert(holder, policies_in(row.table(), &document)),
            None => written.remove(&holder),
        };
    }
    written
}

/// Returns the `RestApi` document of a new definition, whose content is either stored or about to be uploaded.
fn api_document(view: &StateView, uploads: &Uploads, replace: &ReplaceParts) -> Option<Bytes> {
    let uploaded = |all: &[Bytes], digest: &Digest| all.iter().find(|bytes| Digest::of(bytes) == *digest).cloned();
    let digest = Digest::from_slice(replace.parts.get(part_of(&replace.api_id))?)?;
    let part = view.part(&digest).or_else(|| read::decode(Table::Part, &uploaded(&uploads.parts, &digest)?))?;
    let digest = Digest::from_slice(&part.entries.iter().find(|entry| entry.table() == Table::RestApi)?.content)?;
    view.content(&digest).or_else(|| uploaded(&uploads.contents, &digest))
}

/// Returns the statements of an object's current definition and of all its deployments.
pub(super) fn all_rules(view: &StateView, holder: &ObjectId) -> Rules {
    let mut texts = BTreeSet::from_iter(saved_policies(view, holder));
    if holder.table == Table::RestApi {
        let mut seen = BTreeSet::new();
        for (key, _) in view.list(Table::Deployment, &[&holder.id], None, usize::MAX - 1).items {
            let Some(id) = key.last() else { continue };
            let part = view.deployment(&holder.id, id).and_then(|(_, row)| row.parts.get(part_of(&holder.id)).cloned());
            if seen.insert(part) {
                texts.extend(read::deployed_policy(view, &holder.id, id));
            }
        }
    }
    rules(view, holder.table, &Vec::from_iter(texts))
}

/// Returns the statements of policies that belong to an object of `table`.
pub(super) fn rules(view: &StateView, table: Table, texts: &[String]) -> Rules {
    let account = read::aws_account(view);
    let all = texts.iter().filter_map(|text| parse(table, text, &account)).flat_map(Policy::into_caller_rules);
    all.map(|rule| (rule.id(), rule)).collect()
}

/// Parses a policy as data nodes do. An invalid one admits nobody.
pub(super) fn parse(table: Table, text: &str, account: &AwsAccount) -> Option<Policy> {
    if table == Table::Function {
        return read_function_policy(text, account).ok();
    }
    Some(Policy::read(&document_for_account(text, account), Attached::ToResource).ok()?.with_statement_ids(text))
}

/// Returns the object for a name such as `role/auditor`. It need not exist.
pub(super) fn named_object(name: &str) -> Option<ObjectId> {
    let (kind, id) = name.split_once('/').filter(|(_, id)| key_is_valid(&[(*id).to_owned()]))?;
    let table =
        table_of_kind(kind).filter(|table| matches!(table, Table::RestApi | Table::IamUser | Table::IamRole))?;
    Some(ObjectId::new(table, id))
}
