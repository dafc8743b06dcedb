//! Finds the IAM users and roles to which a restore gives other permissions.

use std::collections::BTreeSet;

use serde_json::json;
use sluice_proto::{
    model::{IamPolicy, IamRole, IamUser},
    raft::Table,
};

use super::weakening::{Loss, Weakening};
use crate::{StateView, document::read};

/// Compares the identity in a row of `table`, if both states have it.
pub(super) fn weakening(before: &StateView, after: &StateView, table: Table, key: &[String]) -> Option<Weakening> {
    let old = policies(before, table, key)?;
    let new = policies(after, table, key)?;
    let has_lost_deny = old.difference(&new).any(|policy| policy.contains("Deny"));
    if new.is_subset(&old) && !has_lost_deny {
        return None;
    }
    let loss = Loss::possible("attachedPolicies", "changes the policies of", json!([old, new]))
        .with_hint("if a permission was revoked on purpose, revoke it again");
    let kind = if table == Table::IamUser { "user" } else { "role" };
    Some(Weakening::new(loss, format!("IAM {kind} {}", key.concat())))
}

/// Returns the texts of an identity's policies, or the ARNs of those that AWS manages.
fn policies(view: &StateView, table: Table, key: &[String]) -> Option<BTreeSet<String>> {
    let mut texts = BTreeSet::new();
    let attached = if table == Table::IamUser {
        let user = read::find::<IamUser>(view, key)?.document;
        texts.extend(user.inline_policies.into_values());
        user.attached_policies
    } else {
        let role = read::find::<IamRole>(view, key)?.document;
        texts.extend(role.inline_policies.into_values());
        texts.extend(role.aws_managed_policies);
        texts.extend(role.assume_role_policy_document);
        role.attached_policies
    };
    let stored = attached.iter().filter_map(|name| read::by_id::<IamPolicy>(view, name));
    texts.extend(stored.map(|policy| policy.policy_document));
    Some(texts)
}
