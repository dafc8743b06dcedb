//! `Developers.GetAccount`: one developer's subscriptions, keys and usage.

use std::collections::BTreeSet;

use sluice_model::{
    day::{self, day_of_ms, quota_on},
    level,
    portal::{CANCELLED, ENTRIES_MAX, developer_id, max_keys},
};
use sluice_plan::{
    StateView,
    document::read,
    error::AdminError,
    planner::{Developer, seconds},
};
use sluice_proto::{
    model::{ApiKey, Portal, PortalSubscription},
    portal::{DailyUsage, DeveloperAccount, GetAccountRequest, Key, Subscription},
    raft::{Quota, Table},
};
use sluice_state::UsageProcesses;

use super::session::SignInPortal;
use crate::{
    access::call::Call,
    node::{blocking::run_blocking, replica::Replica},
    proposal::view::fresh_view,
    services::admin::Admin,
};

const USAGE_DAYS: u32 = 30;

pub(super) async fn get<R: Replica>(
    admin: &Admin<R>,
    call: &Call,
    request: GetAccountRequest,
) -> Result<DeveloperAccount, AdminError> {
    let view = fresh_view(&admin.replica, call, false).await?;
    let site = SignInPortal::read(&view, &request.portal_name)?;
    let developer = site.authenticate(&admin.secrets, &request.sealed_session, admin.replica.clock_ms())?;
    if request.audiences_only {
        return Ok(DeveloperAccount { audiences: developer.audiences, ..DeveloperAccount::default() });
    }
    let reachable = admin.sessions.here();
    let now_ms = admin.replica.now_ms();
    run_blocking(move || AccountReader::new(&view, reachable, now_ms).account(&site.portal, &developer)).await
}

struct AccountReader<'a> {
    view: &'a StateView<'a>,
    today: u32,
    /// Unix seconds.
    now: i64,
    /// The reachable data node processes, whose unused credits count as remaining.
    processes: UsageProcesses,
}

impl<'a> AccountReader<'a> {
    fn new(view: &'a StateView<'a>, reachable: Option<BTreeSet<String>>, now_ms: u64) -> Self {
        let processes = match reachable {
            Some(nodes) => view.usage_processes().split(&nodes).0,
            None => view.usage_processes(),
        };
        Self { view, today: day_of_ms(now_ms), now: seconds(now_ms), processes }
    }

    fn account(&self, portal: &Portal, developer: &Developer) -> DeveloperAccount {
        let start = [portal.name.clone(), developer_id(&developer.issuer, &developer.subject)];
        let page = self.view.list(Table::PortalSubscription, &start[..1], Some(&start[..]), 2 * ENTRIES_MAX);
        let own = page.items.into_iter().take_while(|(key, _)| key[1].starts_with(&start[1]));
        let subscriptions = own
            .filter_map(|(_, row)| read::decode::<PortalSubscription>(Table::PortalSubscription, &row.bytes))
            .filter(|subscription| subscription.status != CANCELLED)
            .filter_map(|subscription| self.subscription(portal, subscription));
        let display_name = developer.name.clone().or_else(|| developer.email.clone());
        DeveloperAccount {
            display_name: display_name.unwrap_or_else(|| developer.label()),
            subscriptions: subscriptions.collect(),
            audiences: Vec::new(),
        }
    }

    /// Describes a subscription with its keys and their usage. Returns `None` if its usage plan was deleted.
    fn subscription(&self, portal: &Portal, stored: PortalSubscription) -> Option<Subscription> {
        let plan = read::plan(self.view, &stored.plan_id)?;
        let quota = plan.document.quota.as_ref().and_then(|quota| quota_on(quota, self.today, plan.version));
        let keys = sluice_plan::planner::developer_keys(self.view, &stored);
        let find = |id: &str| keys.iter().map(|found| &found.document).find(|key| key.id == id).cloned();
        Some(Subscription {
            keys: stored.key_ids.iter().map(|id| self.key(&stored.plan_id, id, find(id), quota.as_ref())).collect(),
            max_keys: portal.plans.iter().find(|offer| offer.plan_id == stored.plan_id).map_or(0, max_keys),
            plan_id: stored.plan_id,
            plan_name: plan.document.name,
            status: stored.status,
            status_message: stored.status_message.unwrap_or_default(),
        })
    }

    fn key(&self, plan_id: &str, id: &str, key: Option<ApiKey>, quota: Option<&Quota>) -> Key {
        let status = match &key {
            None => "REVOKED",
            Some(key) if key.enabled == Some(false) => "DISABLED",
            Some(key) if key.expires_date.is_some_and(|date| date <= self.now) => "EXPIRED",
            Some(_) => "ACTIVE",
        };
        let key = key.unwrap_or_default();
        let overlap_ends = key.previous_values.iter().filter_map(|previous| previous.expires_date);
        let usage = (self.today.saturating_sub(USAGE_DAYS - 1)..=self.today).map(|day| DailyUsage {
            day: day::text(day),
            requests: self.view.used_by(plan_id, id, day, &self.processes).map_or(0, |used| used.used),
        });
        Key {
            id: id.to_owned(),
            status: status.to_owned(),
            updated_date: key.last_updated_date(),
            expires_date: key.expires_date,
            overlap_end_date: overlap_ends.max().filter(|date| *date > self.now),
            supports_overlap: self.view.level() >= level::FOURTH,
            usage: usage.collect(),
            remaining: quota.map(|quota| self.view.left(plan_id, id, quota, &self.processes)),
        }
    }
}
