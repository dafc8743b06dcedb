//! Finds the revoked credentials that become valid again, and can keep them revoked.
//!
//! A credential that is new is not a weakened guard.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use sluice_model::{codes, level::leveled, trust_store::STORE};
use sluice_proto::{
    model::{ApiKey, ApiStage, IamAccessKey, TrustStore, UsagePlan, UsagePlanKey},
    raft::Table,
};
use sluice_x509::{certificates, der_to_pem, describe, describe_revocation_lists};

use super::{
    review::api_name,
    weakening::{Loss, Weakening, listed},
};
use crate::{StateView, document::read};

const INACTIVE: &str = "Inactive";

/// Returns the hashes of the values that data nodes accept for `key` at `now`, in Unix seconds.
fn valid_values(key: &ApiKey, now: i64) -> BTreeSet<&str> {
    if key.enabled == Some(false) || key.expires_date.is_some_and(|date| date <= now) {
        return BTreeSet::new();
    }
    let previous = key.previous_values.iter().filter(|previous| previous.expires_date() > now);
    previous.map(|previous| previous.value_hash()).chain([key.value_hash()]).collect()
}

/// Describes the key or values that are valid in `restored` but not in `current`, which is `None` if the key was deleted.
pub fn revived_key(current: Option<&ApiKey>, restored: &ApiKey, now: i64) -> Option<String> {
    let valid_at = |time| current.map(|key| valid_values(key, time)).unwrap_or_default();
    // A value that is about to expire must not become permanent either.
    let overlaps = current.iter().flat_map(|key| &key.previous_values).map(|previous| previous.expires_date());
    let expiries = overlaps.chain(current.and_then(|key| key.expires_date)).filter(|date| *date > now);
    let time =
        [now].into_iter().chain(expiries).find(|time| !valid_values(restored, *time).is_subset(&valid_at(*time)))?;
    let name = key_name(restored);
    Some(match current {
        None => format!("the deleted API key {name}"),
        Some(key) if key.enabled == Some(false) => format!("the disabled API key {name}"),
        Some(_) if valid_at(now).is_empty() => format!("the expired API key {name}"),
        Some(_) if valid_at(time).is_empty() => format!("API key {name}, after its expiry,"),
        Some(_) => format!("a replaced value of API key {name}"),
    })
}

/// Returns `restored` with the later values and the earlier expiry of the two. It is disabled if `current` is disabled or deleted.
pub fn key_with_revocations(current: Option<&ApiKey>, restored: ApiKey) -> ApiKey {
    let Some(current) = current else { return ApiKey { enabled: Some(false), ..restored } };
    let ApiKey { sealed_value, value_hash, previous_values, .. } = with_later_values(current, &restored);
    leveled(ApiKey {
        enabled: if current.enabled == Some(false) { current.enabled } else { restored.enabled },
        expires_date: current.expires_date.into_iter().chain(restored.expires_date).min(),
        last_updated_date: current.last_updated_date.max(restored.last_updated_date),
        sealed_value,
        value_hash,
        previous_values,
        ..restored
    })
}

/// Returns `current` with the values of `restored` if those are later, as they are if an earlier restore has undone a rotation.
pub fn with_later_values(current: &ApiKey, restored: &ApiKey) -> ApiKey {
    let has_replaced = |key: &ApiKey, other: &ApiKey| {
        key.previous_values.iter().any(|previous| previous.value_hash == other.value_hash)
    };
    let is_restored_later = has_replaced(restored, current)
        || (!has_replaced(current, restored) && restored.last_updated_date > current.last_updated_date);
    let ApiKey { sealed_value, value_hash, previous_values, .. } =
        if is_restored_later { restored } else { current }.clone();
    ApiKey { sealed_value, value_hash, previous_values, ..current.clone() }
}

/// Describes a membership that a restore adds to an existing key, unless the key has since moved to plans with the same stages.
/// `restored` is the plan as the restore writes it.
pub fn revived_membership(current: &StateView, member: &UsagePlanKey, restored: &UsagePlan) -> Option<String> {
    if read::exists(current, Table::PlanKey, &[member.plan_id.clone(), member.key_id.clone()]) {
        return None;
    }
    let key: ApiKey = read::by_id(current, &member.key_id)?;
    let memberships = current.refs_to(Table::ApiKey, &[&key.id], usize::MAX).into_iter();
    let others = memberships
        .filter(|(table, _)| *table == Table::PlanKey)
        .filter_map(|(_, row)| read::by_id::<UsagePlan>(current, &row[0]));
    let reachable: Vec<ApiStage> = others.flat_map(|other| other.api_stages).collect();
    let has_moved = restored.api_stages.iter().any(|stage| has_stage(&reachable, stage));
    let has_left = !has_moved && read::by_id::<UsagePlan>(current, &member.plan_id).is_some();
    let is_revived = has_left || regained_stages(current, &reachable, restored).next().is_some();
    is_revived.then(|| format!("API key {} in its former usage plan {}", key_name(&key), restored.name))
}

/// Returns the stages that a restore attaches to an existing plan again, each with a description.
pub fn reattached_stages(current: &StateView, restored: &UsagePlan) -> Vec<(ApiStage, String)> {
    let Some(plan) = read::by_id::<UsagePlan>(current, &restored.id) else { return Vec::new() };
    let describe = |stage: &ApiStage| {
        let api = api_name(current, &stage.api_id);
        (stage.clone(), format!("usage plan {} for stage {} of API {api}", plan.name, stage.stage))
    };
    regained_stages(current, &plan.api_stages, restored).map(describe).collect()
}

/// Returns the stages of `restored` that exist now, but are not `reachable`.
fn regained_stages<'a>(
    current: &'a StateView,
    reachable: &'a [ApiStage],
    restored: &'a UsagePlan,
) -> impl Iterator<Item = &'a ApiStage> {
    let exists = |stage: &ApiStage| read::exists(current, Table::Stage, &[stage.api_id.clone(), stage.stage.clone()]);
    restored.api_stages.iter().filter(move |stage| !has_stage(reachable, stage) && exists(stage))
}

fn has_stage(stages: &[ApiStage], stage: &ApiStage) -> bool {
    stages.iter().any(|own| own.api_id == stage.api_id && own.stage == stage.stage)
}

fn key_name(key: &ApiKey) -> String {
    if key.name.is_empty() { key.id.clone() } else { format!("{} ({})", key.name, key.id) }
}

/// Compares two versions of a key. A value that `old` never had is a rotation's, and not a revived one.
pub(super) fn key_weakening(old: &ApiKey, new: &ApiKey, now: i64) -> Option<Weakening> {
    let known: BTreeSet<&str> =
        old.previous_values.iter().map(|previous| previous.value_hash()).chain([old.value_hash()]).collect();
    let valid = valid_values(old, now);
    valid_values(new, now).iter().find(|value| known.contains(*value) && !valid.contains(*value))?;
    let loss = revival("enabled", "if it was revoked on purpose, disable it again, also in any file that declares it");
    Some(Weakening::new(loss, revived_key(Some(old), new, now)?))
}

/// Describes an access key that is active in `restored` but not in `current`, which is `None` if the key was deleted.
pub fn revived_access_key(current: Option<&IamAccessKey>, restored: &IamAccessKey) -> Option<String> {
    let state = match current {
        None => "deleted",
        Some(key) if key.status() == INACTIVE => "inactive",
        Some(_) => return None,
    };
    let IamAccessKey { access_key_id, user_name, .. } = restored;
    (restored.status() != INACTIVE).then(|| format!("the {state} access key {access_key_id} of user {user_name}"))
}

/// Returns `restored` as an inactive key.
pub fn inactive_access_key(restored: IamAccessKey) -> IamAccessKey {
    IamAccessKey { status: Some(INACTIVE.to_owned()), ..restored }
}

pub(super) fn access_key_weakening(old: &IamAccessKey, new: &IamAccessKey) -> Option<Weakening> {
    let loss = revival("status", "if it was revoked on purpose, deactivate or delete it");
    Some(Weakening::new(loss, revived_access_key(Some(old), new)?))
}

fn revival(field: &'static str, hint: &str) -> Loss {
    let loss = Loss::certain(field, "makes", json!(null)).with_detail(" valid again").with_hint(hint);
    Loss { code: codes::REVOCATION_REMOVED, ..loss }
}

/// Describes the client certificates that `restored` accepts and `current` does not.
pub fn revived_certificates(current: &TrustStore, restored: &TrustStore) -> Vec<String> {
    let store = &restored.name;
    let mut revived = Vec::new();
    for (issuer, serials) in lost_revocations(current, restored) {
        let describe = |serial| format!("the revoked certificate {serial} issued by {issuer:?} in trust store {store}");
        revived.extend(serials.iter().map(describe));
    }
    let describe =
        |(subject, _)| format!("the certificates of the removed authority {subject:?} in trust store {store}");
    revived.extend(added_authorities(current, restored).into_iter().map(describe));
    revived
}

/// Returns `restored` without the authorities that `current` lacks, and with the revocation lists of `current`.
pub fn store_with_revocations(current: &TrustStore, restored: TrustStore) -> TrustStore {
    let trusted = authorities(current);
    let common: String = authorities(&restored).into_iter().filter(|pem| trusted.contains(pem)).collect();
    // A trust store cannot be empty.
    let certificates = if common.is_empty() { current.certificates.clone() } else { common };
    let subjects: BTreeSet<String> =
        describe(&certificates).unwrap_or_default().into_iter().map(|info| info.subject).collect();
    let lost = lost_revocations(current, &restored);
    let mut lists = describe_revocation_lists(restored.revocation_lists()).unwrap_or_default();
    let is_removed = |issuer: &String| !subjects.contains(issuer) && has_authority(&restored, issuer);
    lists.retain(|list| !lost.contains_key(&list.issuer) && !is_removed(&list.issuer));
    let newer = describe_revocation_lists(current.revocation_lists()).unwrap_or_default();
    lists.extend(newer.into_iter().filter(|list| lost.contains_key(&list.issuer)));
    let revocation_lists =
        Some(lists.into_iter().map(|list| list.pem).collect::<String>()).filter(|pem| !pem.is_empty());
    TrustStore { certificates, revocation_lists, ..restored }
}

/// Returns whether two versions of a trust store have an authority in common.
pub fn have_common_authority(store: &TrustStore, other: &TrustStore) -> bool {
    let trusted = authorities(store);
    authorities(other).iter().any(|pem| trusted.contains(pem))
}

fn has_authority(store: &TrustStore, subject: &str) -> bool {
    describe(&store.certificates).unwrap_or_default().iter().any(|info| info.subject == subject)
}

/// Whether a comparison is of a trust store that a domain uses, or of a domain's old and new trust store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TrustChange {
    Unused,
    Used,
    Replaced,
}

/// Returns the ways in which `new` accepts client certificates that `old` rejects.
pub(super) fn trust_losses(old: &TrustStore, new: &TrustStore, change: TrustChange) -> Vec<Loss> {
    let field = |own: &'static str| if change == TrustChange::Replaced { "mutualTlsAuthentication" } else { own };
    let mut losses = Vec::new();
    for (issuer, serials) in lost_revocations(old, new) {
        if change == TrustChange::Replaced && !has_authority(new, &issuer) {
            continue;
        }
        let noun = if serials.len() == 1 { "certificate" } else { "certificates" };
        let effect = format!(
            "drops the revocation of {} {noun} issued by {issuer:?} ({}) from",
            serials.len(),
            listed(serials.iter())
        );
        let hint = "unless they have expired or their issuer is removed too, add the issuer's current revocation list";
        let loss = Loss::certain(field("revocationLists"), effect, json!([issuer, serials])).with_hint(hint);
        losses.push(Loss { code: codes::REVOCATION_REMOVED, ..loss });
    }
    let added = added_authorities(old, new);
    if change != TrustChange::Unused && !added.is_empty() {
        let subjects = listed(added.iter().map(|(subject, _)| format!("{subject:?}")));
        let loss =
            Loss::certain(field("certificates"), format!("adds the certificate authority {subjects} to"), json!(added));
        losses.push(loss.with_hint("if its clients must not connect, remove it"));
    }
    if old.chain_source() == STORE && new.chain_source() != STORE {
        let loss = Loss::certain(field("chainSource"), "lets", json!(null))
            .with_detail(" accept intermediate authorities that only the client presents")
            .with_hint(format!("to reject them, run `sluice trust-store set {} --chain-source {STORE}`", new.name));
        losses.push(loss);
    }
    losses
}

/// Returns the subject and the PEM of each authority that only `new` has.
fn added_authorities(old: &TrustStore, new: &TrustStore) -> Vec<(String, String)> {
    if old.certificates == new.certificates {
        return Vec::new();
    }
    let trusted: BTreeSet<String> = authorities(old).into_iter().collect();
    let added = authorities(new).into_iter().filter(|pem| !trusted.contains(pem));
    added.filter_map(|pem| Some((describe(&pem).ok()?.pop()?.subject, pem))).collect()
}

fn authorities(store: &TrustStore) -> Vec<String> {
    certificates(&store.certificates).unwrap_or_default().iter().filter_map(|der| der_to_pem(der)).collect()
}

/// Returns the serial numbers that are revoked in `old` but not in `new`, in hexadecimal and by issuer.
fn lost_revocations(old: &TrustStore, new: &TrustStore) -> BTreeMap<String, BTreeSet<String>> {
    if old.revocation_lists == new.revocation_lists {
        return BTreeMap::new();
    }
    let mut lost = revoked_serials(old);
    for (issuer, retained) in revoked_serials(new) {
        lost.entry(issuer).and_modify(|serials| serials.retain(|serial| !retained.contains(serial)));
    }
    lost.retain(|_, serials| !serials.is_empty());
    lost
}

fn revoked_serials(store: &TrustStore) -> BTreeMap<String, BTreeSet<String>> {
    let mut by_issuer = BTreeMap::<_, BTreeSet<_>>::new();
    for list in describe_revocation_lists(store.revocation_lists()).unwrap_or_default() {
        by_issuer.entry(list.issuer).or_default().extend(list.serials.iter().map(hex::encode));
    }
    by_issuer
}
