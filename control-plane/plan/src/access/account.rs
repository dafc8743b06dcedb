//! Finds the account's settings that make authorizers and policies trust other callers.

use serde_json::json;
use sluice_proto::model::Account;

use super::weakening::{Loss, Weakening};

const SEPARATE: &str = "separate";

/// Compares two versions of the account. A pool's first issuer is part of its setup, and not a weakened guard.
pub(super) fn weakenings(old: &Account, new: &Account) -> Vec<Weakening> {
    let mut losses = Vec::new();
    for (pool, issuer) in &old.user_pools {
        let successor = new.user_pools.get(pool);
        if successor != Some(issuer) {
            let effect = format!("replaces the issuer of user pool {pool} in");
            losses.push(Loss::possible("userPools", effect, json!([pool, issuer, successor])));
        }
    }
    if old.foreign_accounts() == SEPARATE {
        if new.foreign_accounts() != SEPARATE {
            losses.push(Loss::possible("foreignAccounts", "lets any account ID in a policy stand for", json!(null)));
        }
        for id in new.additional_account_ids.iter().filter(|id| !old.additional_account_ids.contains(id)) {
            let effect = format!("lets the account ID {id} in a policy stand for");
            losses.push(Loss::possible("additionalAccountIds", effect, json!(id)));
        }
    }
    losses.into_iter().map(|loss| Weakening::new(loss, "the account".to_owned())).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn only_a_setting_that_trusts_other_callers_warns() {
        let account = |fields: &Value| serde_json::from_value::<Account>(fields.clone()).unwrap();
        let pool = |issuer: &str| json!({"userPools": {"pool": issuer}});
        let separate = json!({"foreignAccounts": "separate"});
        for (old, new, count) in [
            (pool("https://a.test"), pool("https://b.test"), 1),
            (pool("https://a.test"), json!({}), 1),
            (json!({}), pool("https://a.test"), 0),
            (separate.clone(), json!({"foreignAccounts": "merged"}), 1),
            (separate.clone(), json!({"foreignAccounts": "separate", "additionalAccountIds": ["111122223333"]}), 1),
            (json!({}), separate, 0),
        ] {
            assert_eq!(weakenings(&account(&old), &account(&new)).len(), count, "{old} {new}");
        }
    }
}
