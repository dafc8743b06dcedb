//! Flags that select how a plan's limits are enforced when a data node needs the leader or cannot reach it.

use clap::{Args, ValueEnum};
use sluice_proto::{admin::PatchOperation, model::UsagePlan};

use crate::args::patch::replace;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Mode {
    /// Never exceed the limit; a request may wait for one round trip to the leader
    Exact,
    /// Never wait for the leader. The cluster may admit an extra 5% of the burst (at least one request per data node),
    /// and throttles most of a sudden burst from an idle key
    NoWait,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum OnIsolation {
    /// Continue with an equal share of the rate
    Share,
    /// Use up the tokens that the node holds, then throttle all requests
    Closed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum OnUnavailable {
    /// Reject the requests
    Deny,
    /// Admit the requests and count them later
    Allow,
}

/// The enforcement flags of a plan.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct EnforcementFlags {
    /// How to enforce the rate limit when a data node has used up its share and the leader may have more
    #[arg(long, value_enum)]
    mode: Option<Mode>,
    /// How a data node enforces the rate limit after 5 seconds without contact to a control node
    #[arg(long, value_enum)]
    on_isolation: Option<OnIsolation>,
    /// How to treat requests that are subject to a quota while the cluster has no leader
    #[arg(long, value_enum)]
    quota_on_unavailable: Option<OnUnavailable>,
}

impl EnforcementFlags {
    /// Puts what was chosen into a new plan.
    pub(crate) fn put_into(self, plan: &mut UsagePlan) {
        plan.mode = name(self.mode);
        plan.on_isolation = name(self.on_isolation);
        plan.quota_on_unavailable = name(self.quota_on_unavailable);
    }

    /// The patch operations that set it.
    pub(crate) fn operations(self) -> impl Iterator<Item = PatchOperation> {
        let chosen = [
            ("mode", name(self.mode)),
            ("onIsolation", name(self.on_isolation)),
            ("quotaOnUnavailable", name(self.quota_on_unavailable)),
        ];
        chosen.into_iter().filter_map(|(field, value)| Some(replace(field, value?)))
    }
}

/// Returns the spelling that both the command line and the document use.
fn name<V: ValueEnum>(value: Option<V>) -> Option<String> {
    Some(value?.to_possible_value()?.get_name().to_owned())
}
