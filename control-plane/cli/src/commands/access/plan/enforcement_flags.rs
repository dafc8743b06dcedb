//! Flags that select how a plan's limits are enforced when a data node needs the leader or cannot reach it.

use clap::{Args, ValueEnum};
use sluice_proto::{admin::PatchOperation, model::UsagePlan};

use crate::args::patch::replace;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Mode {
    /// Ask the control plane for more, which delays the request by one round trip. The limit is never exceeded
    Exact,
    /// Decide immediately. The cluster may exceed the limit by 5% of the burst (at least one request per data node),
    /// and throttles most of a sudden burst from an API key that was idle
    NoWait,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum OnIsolation {
    /// Keep serving, at the rate and burst divided by the number of data nodes
    Share,
    /// Use up the node's remaining allowance, then throttle all requests
    Closed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum OnUnavailable {
    /// Accept up to the node's part of a tenth of the quota, unless less than a fifth is left. The default for a new quota
    Overdraft,
    /// Reject the requests
    Deny,
    /// Accept the requests and count them later, so the quota can be exceeded
    Allow,
}

/// The enforcement flags of a plan.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct EnforcementFlags {
    /// Each data node (a server that handles API requests) enforces a share of the rate limit. This option sets what a
    /// node does with a request after it has used up its share
    #[arg(long, value_enum)]
    mode: Option<Mode>,
    /// How a data node (a server that handles API requests) enforces the rate limit while it cannot reach the control
    /// plane
    #[arg(long, value_enum)]
    on_isolation: Option<OnIsolation>,
    /// Policy for requests that have a quota when the control plane is unavailable and the remaining quota cannot
    /// be checked
    #[arg(long, value_enum)]
    quota_on_unavailable: Option<OnUnavailable>,
}

impl EnforcementFlags {
    /// Applies the enforcement flags to a new usage plan.
    pub(crate) fn put_into(self, plan: &mut UsagePlan) {
        plan.mode = name(self.mode);
        plan.on_isolation = name(self.on_isolation);
        plan.quota_on_unavailable = name(self.quota_on_unavailable);
    }

    /// Returns a patch operation for each given flag.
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
