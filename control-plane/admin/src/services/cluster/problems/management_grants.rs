//! Management grants that are void, or less restricted than an admin may expect.

use std::collections::BTreeMap;

use sluice_model::{Diagnostic, owner::PLATFORM};
use sluice_plan::{StateView, document::read, team::grant_fits};
use sluice_proto::model::{IamAccessKey, IamPolicy, IamUser};

use crate::access::grants::{self, Grantee};

pub(super) fn detect(view: &StateView) -> Vec<Diagnostic> {
    let (mut problems, mut policies) = (Vec::new(), BTreeMap::new());
    for grant in grants::all(view) {
        let (id, user, role) = (&grant.access_key_id, &grant.user_name, &grant.role);
        if !grant.function_role.is_empty() {
            if !grants::roles::is_current(view, &grant) {
                let message =
                    "the role's grant has no effect, because the role was removed, replaced or moved to another owner";
                let hint =
                    format!("run `sluice iam grant revoke {id}`, and create a new grant if its functions need one");
                problems.push(
                    Diagnostic::warning("grant-void", format!("role {}", grant.function_role), message).hint(hint),
                );
            }
            continue;
        }
        let key = read::by_id::<IamAccessKey>(view, id);
        let Some(key) = key.filter(|key| grants::fingerprint(view, key) == grant.key_fingerprint) else {
            let message = "the key's grant has no effect, because the key was removed or replaced, as by a restore";
            let hint = format!("run `sluice iam grant revoke {id}`, and create a new grant if {user} needs one");
            problems.push(Diagnostic::warning("grant-void", format!("access key {id}"), message).hint(hint));
            continue;
        };
        let IamUser { attached_policies, inline_policies, .. } = read::by_id(view, user).unwrap_or_default();
        let attached = attached_policies.iter().filter_map(|name| read::by_id::<IamPolicy>(view, name));
        policies.extend(attached.map(|policy| (format!("policy {}", policy.policy_name), policy.policy_document)));
        policies.extend(inline_policies.into_iter().map(|(name, text)| (format!("user {user} policy {name}"), text)));
        let owner = Grantee::User(user).owner(view);
        if !grant_fits(&grant, &owner) {
            let message = format!("the key's grant does not match its user {user}, which belongs to {owner}");
            let team = if grant.team.is_empty() { PLATFORM } else { &grant.team };
            let hint = format!("run `sluice team assign {team} user/{user}`, or `sluice iam grant revoke {id}`");
            problems.push(Diagnostic::warning("grant-team-mismatch", format!("access key {id}"), message).hint(hint));
        }
        if !key.management_only() {
            let team = if grant.team.is_empty() { String::new() } else { format!(" --team {}", grant.team) };
            let message = format!("the key may manage the cluster as {role}, and every data node has its secret");
            let hint = format!(
                "replace it: run `sluice iam grant create --user {user} --role {role}{team} --management-only`, then \
                 `sluice iam grant revoke {id}`"
            );
            problems.push(
                Diagnostic::warning("grant-secret-on-data-nodes", format!("access key {id}"), message).hint(hint),
            );
        }
    }
    for (at, document) in policies {
        let found = sluice_policy::unchecked_denials(&serde_json::from_str(&document).unwrap_or_default());
        problems.extend(found.into_iter().map(|one| Diagnostic { at: at.clone(), ..one }));
    }
    problems
}
