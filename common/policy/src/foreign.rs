//! Handles foreign account IDs: IDs in a policy that are not the cluster's own.
//!
//! The parser treats every account ID as the cluster's. If the cluster is configured to distinguish accounts, policies are rewritten before
//! parsing so that foreign IDs cannot grant access. They can still restrict it, so the result never allows more than the original.

use std::collections::BTreeSet;

use serde_json::Value;
use sluice_model::{AwsAccount, Diagnostic, codes, iam::ACCOUNT};

use crate::{key::KeyKind, pattern::Pattern, policy::Polarity};

/// The replacement for another account's ID in a policy. It matches no ARN or account ID, and is also valid for numeric operators.
const NO_MATCH: &str = "-1";
/// The replacement for another account's ID in greater-than conditions. No 12-digit account ID reaches it.
const NO_MATCH_ABOVE: &str = "+1000000000000";
/// The index of the account among the fields of an ARN.
const ACCOUNT_FIELD: usize = 4;

/// Parses a policy's JSON, returning null if it is invalid. If the cluster distinguishes AWS accounts, also disables grants that name
/// another account.
pub fn document_for_account(text: &str, account: &AwsAccount) -> Value {
    let mut document = serde_json::from_str(text).unwrap_or_default();
    disable_foreign_grants(&mut document, account);
    document
}

/// Rewrites a parsed policy so that other AWS accounts' IDs cannot grant access. Does nothing unless the cluster distinguishes accounts.
pub fn disable_foreign_grants(document: &mut Value, account: &AwsAccount) {
    if !account.is_separate() {
        return;
    }
    visit_account_values(document, &mut |value, polarity, no_match| {
        // The parser must still see what it does not support.
        let is_supported = value.as_str().is_none_or(|text| !text.contains("${") && !text.contains(":assumed-role/"));
        if polarity == Polarity::Grants && is_supported && foreign_id(value, account).is_some() {
            *value = no_match.into();
        }
    });
}

/// Returns a warning if a policy names AWS accounts other than the cluster's. The warning explains how the cluster treats them.
pub fn foreign_account_warning(text: &str, account: &AwsAccount) -> Option<Diagnostic> {
    let mut ids = BTreeSet::new();
    visit_account_values(&mut serde_json::from_str(text).ok()?, &mut |value, _, _| {
        ids.extend(foreign_id(value, account))
    });
    if ids.is_empty() {
        return None;
    }
    let ids = Vec::from_iter(ids).join(", ");
    Some(if account.is_separate() {
        let message = format!(
            "the policy names other AWS accounts ({ids}); they grant no access, and a restriction on them applies to this \
             cluster too"
        );
        Diagnostic::warning(codes::POLICY_FOREIGN_ACCOUNT, "", message)
            .hint("if an ID stands for this cluster, ask an admin to run `sluice account set --additional-account-ids`")
    } else {
        let message =
            format!("the policy names other AWS accounts ({ids}), and this cluster treats them all as its own");
        Diagnostic::warning(codes::POLICY_ACCOUNTS_MERGED, "", message).hint(
            "ask an admin to run `sluice account set --account-id ID --foreign-accounts separate`, with \
             --additional-account-ids if further IDs stand for this cluster",
        )
    })
}

/// Calls `visit` for each policy value that can contain an AWS account ID.
///
/// The second argument is whether a match grants or restricts access. The third is a substitute value that never matches.
fn visit_account_values(document: &mut Value, visit: &mut dyn FnMut(&mut Value, Polarity, &'static str)) {
    for statement in one_or_many(document.get_mut("Statement")) {
        let is_allow = statement["Effect"] == "Allow";
        let polarity =
            |name: &str| if is_allow == name.contains("Not") { Polarity::Restricts } else { Polarity::Grants };
        for element in ["/Principal/AWS", "/NotPrincipal/AWS", "/Resource", "/NotResource"] {
            for value in one_or_many(statement.pointer_mut(element)).iter_mut().filter(|value| value.is_string()) {
                // A resource such as `*1` is a path, not an account.
                if element.ends_with("AWS") || value.as_str().is_some_and(|text| text.starts_with("arn:")) {
                    visit(value, polarity(element), NO_MATCH);
                }
            }
        }
        for (operator, keys) in statement.get_mut("Condition").and_then(Value::as_object_mut).into_iter().flatten() {
            let no_match = if operator.contains("Greater") { NO_MATCH_ABOVE } else { NO_MATCH };
            for (key, values) in keys.as_object_mut().into_iter().flatten() {
                if matches!(KeyKind::new(key), Some(KeyKind::Account | KeyKind::PrincipalArn)) {
                    one_or_many(Some(values)).iter_mut().for_each(|value| visit(value, polarity(operator), no_match));
                }
            }
        }
    }
}

fn one_or_many(value: Option<&mut Value>) -> &mut [Value] {
    match value {
        Some(Value::Array(items)) => items,
        other => other.map(std::slice::from_mut).unwrap_or_default(),
    }
}

/// Extracts the account ID from a policy value, such as an ARN. Returns `None` if there is none or it matches the cluster's account.
fn foreign_id(value: &Value, account: &AwsAccount) -> Option<String> {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let fields: Vec<&str> = text.split('/').next().unwrap_or_default().split(':').collect();
    // In a shorter pattern, a wildcard covers several fields, so the account can be in any of them.
    let candidates =
        if fields.len() > ACCOUNT_FIELD + 1 { &fields[ACCOUNT_FIELD..=ACCOUNT_FIELD] } else { &fields[..] };
    let is_digits = |piece: &str| piece.bytes().all(|byte| byte.is_ascii_digit() || byte == b'?');
    let mut patterns = candidates.iter().map(|field| {
        field.split('*').map(|piece| if is_digits(piece) { piece } else { "" }).collect::<Vec<_>>().join("*")
    });
    // The default ID is no AWS account. Policies name it if they were written before the cluster's ID was set.
    patterns.find(|pattern| {
        pattern.bytes().any(|byte| byte.is_ascii_digit())
            && pattern != ACCOUNT
            && !account.own_ids().any(|id| Pattern::new(pattern).matches(id))
    })
}
