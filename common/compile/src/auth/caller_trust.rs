//! Decides how far a policy statement trusts a caller of another team, from the bindings that the leader stored with the policy.

use sluice_model::owner::OwnerId;
use sluice_policy::Trust;
use sluice_proto::{model::CallerBinding, raft::Table};

use crate::{auth::iam::Identity, team::Teams};

/// A user, role or API that makes a call.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OwnedCaller<'a> {
    /// `user`, `role` or `api`.
    pub(crate) kind: &'a str,
    pub(crate) name: &'a str,
    pub(crate) team: Option<&'a str>,
    /// See [`Teams::bound_id`].
    pub(crate) owner_id: Option<&'a OwnerId>,
}

impl OwnedCaller<'_> {
    /// Returns the trust of a statement in a policy of the team `holder`. `bindings` are sorted by statement.
    pub(crate) fn trust(&self, holder: Option<&str>, bindings: &[CallerBinding], statement: u64) -> Trust {
        let (Some(team), Some(owner_id)) = (self.team.filter(|_| self.team != holder), self.owner_id) else {
            return Trust::Full;
        };
        let first = bindings.partition_point(|binding| binding.statement < statement);
        let has_same_owner = |caller: (&str, &str)| {
            let mut candidates = bindings[first..].iter().take_while(|binding| binding.statement == statement);
            let binding = candidates.find(|binding| binding.caller.split_once('/') == Some(caller));
            binding.map(|binding| binding.owner_id == owner_id.as_str())
        };
        if has_same_owner((self.kind, self.name)) == Some(true) {
            Trust::Full
        } else if has_same_owner(("team", team)) == Some(false) {
            Trust::Nothing
        } else {
            Trust::IfTeamNamed
        }
    }
}

impl Teams {
    /// Returns how far a statement of an API's resource policy trusts the signer of a request.
    pub fn api_trust(&self, api_id: &str, signer: &Identity, statement: u64) -> Trust {
        if signer.team().is_none() {
            return Trust::Full;
        }
        let holder = self.api_owner(api_id).map(|team| &*team.name);
        signer.as_caller().trust(holder, self.caller_bindings(Table::RestApi, api_id), statement)
    }
}
