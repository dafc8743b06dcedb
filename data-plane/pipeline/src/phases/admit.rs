//! Admit: applies the rate limits and the quota of the caller's usage plan.
//!
//! As on AWS, the plan's per-method limit is checked before its overall limit. Both count per key, the latter across
//! all stages of the plan. The quota comes last, so a throttled request does not consume it. A rejected request returns
//! all of its tokens, including the stage's.

use std::rc::Rc;
use std::time::SystemTime;

use sluice_limit::Shortage;

use crate::context::exchange::Exchange;
use crate::context::per_core::Core;
use crate::context::routed::Caller;
use crate::fault::{Fault, FaultKind};
use crate::flow::Flow;
use crate::limits::headers::RateLimitStatus;
use crate::limits::{Demands, Throttled};
use crate::phases::authorize::Authorized;
use crate::phases::guard::{explain_limits, refund_team_token, team_throttle};
use crate::phases::phase::Phase;
use crate::telemetry::counters::ThrottledBy;
use crate::telemetry::phase_name;

/// The log message for a request that is rejected because this node temporarily cannot obtain a share of the quota.
const NO_CREDIT: &str = "the usage plan's quota is temporarily unavailable: the control nodes have no leader to \
                         allocate it, or other data nodes have reserved the remaining requests";

/// The phase that applies the usage plan.
#[derive(Debug)]
pub(crate) struct Admit {
    pub(crate) core: Rc<Core>,
}

/// A request that has passed all rate limits and quotas, and has consumed its tokens.
#[derive(Debug)]
pub(crate) struct Admitted<'v> {
    pub(crate) authorized: Authorized<'v>,
}

impl<'v> Phase<'v> for Admit {
    type In = Authorized<'v>;
    type Out = Admitted<'v>;
    const NAME: &'static str = phase_name::ADMIT;

    async fn run(&self, authorized: Authorized<'v>, exchange: &mut Exchange) -> Flow<Admitted<'v>> {
        let Caller::Key { key, plan } = authorized.caller else {
            self.set_rate_limit(&authorized, &Demands::default(), exchange);
            return Ok(Admitted { authorized });
        };
        let routed = &authorized.guarded.routed;
        let (of_method, of_plan) = (plan.method_throttle(routed.stage, &routed.route, key), plan.throttle(key));
        exchange
            .explain(Self::NAME, "limits", || explain_limits([("method", of_method), ("plan", of_plan)], Some(plan)));
        let demands = Demands::new(of_method, of_plan);
        let limits = &self.core.limits;
        if let Err(Throttled(id)) = limits.take(exchange.started(), &demands).done().await {
            limits.give_back(&authorized.guarded.tokens());
            refund_team_token(&self.core, exchange);
            exchange.throttled(ThrottledBy::Plan);
            let limited = RateLimitStatus::refused("plan", routed.stage, &**limits, (&demands, id));
            let fault = Fault::new(FaultKind::Throttled, "the usage plan's rate limit was exceeded");
            return Err(fault.with_rate_limit(limited).into());
        }
        if demands.iter().next().is_some() {
            self.core.tally.let_in(ThrottledBy::Plan);
        }
        let usage = plan.usage(key);
        if let Err(shortage) = limits.count(exchange.started(), &usage).done().await {
            limits.give_back(&demands);
            limits.give_back(&authorized.guarded.tokens());
            refund_team_token(&self.core, exchange);
            exchange.throttled(ThrottledBy::Quota);
            let is_told = routed.stage.rate_limit_headers;
            let limited = is_told.then(|| RateLimitStatus::by_quota(plan, SystemTime::now(), shortage)).flatten();
            let fault = match shortage {
                Shortage::UsedUp => Fault::new(FaultKind::QuotaExceeded, "the usage plan's quota is exhausted"),
                Shortage::Passing => Fault::new(FaultKind::Throttled, NO_CREDIT),
            };
            return Err(fault.with_rate_limit(limited).into());
        }
        if usage.quota.is_some() {
            self.core.tally.let_in(ThrottledBy::Quota);
        }
        self.set_rate_limit(&authorized, &demands, exchange);
        Ok(Admitted { authorized })
    }
}

impl Admit {
    /// Sets the rate limit response headers from the limit with the fewest tokens left, if the stage enables them.
    fn set_rate_limit(&self, authorized: &Authorized<'_>, of_plan: &Demands, exchange: &mut Exchange) {
        let routed = &authorized.guarded.routed;
        if !routed.stage.rate_limit_headers {
            return;
        }
        let account = routed.view.snapshot.account.map(|account| account.id);
        let held = authorized.guarded.tokens();
        let of_all = held.iter().map(|rate| (if account == Some(rate.id) { "account" } else { "stage" }, rate));
        let team = team_throttle(exchange);
        let limits =
            of_all.chain(team.iter().map(|rate| ("team", rate))).chain(of_plan.iter().map(|rate| ("plan", rate)));
        let limits = limits.map(|(policy, rate)| (policy, rate, self.core.limits.left(exchange.started(), rate)));
        if let Some((policy, rate, left)) = limits.min_by_key(|(_, _, left)| left.unwrap_or(u64::MAX)) {
            exchange.set_rate_limit(RateLimitStatus::within(policy, rate, left));
        }
    }
}
