//! The `Problems` service: conditions that need an operator's attention, derived from the current state.
//!
//! Each submodule is a detector. A problem is an error if something fails now, and otherwise a warning. Its `at` names the
//! object, and its hint gives the remedy. Viewers can list problems, so they never contain a secret.

mod alarms;
mod api_keys;
mod breakers;
mod caller_plans;
mod certificates;
pub(super) mod cluster_time;
mod confinement;
mod deleted_teams;
mod foreign_accounts;
mod links;
mod log_groups;
mod management_grants;
mod nodes;
mod shared_credentials;
mod shares;
mod slow_links;
mod stages;
mod team_limits;
mod waf;

use std::time::{Duration, Instant};

use sluice_model::Diagnostic;
use sluice_proto::admin::{ListProblemsReply, ListProblemsRequest};
use sluice_rpc::admin::problems_server;
use sluice_state::View;
use sluice_telemetry::{Metrics, metric};
use tonic::{Request, Response, Status};

use crate::{
    access::call::Call,
    node::{
        blocking::run_blocking,
        replica::{Leader, Replica},
    },
    proposal::view::fresh_view,
    services::admin::Admin,
};

/// Maximum number of problems listed per code, so that a common code cannot hide a rare one.
const LISTED_PER_CODE_MAX: usize = 100;
/// Minimum interval between updates of the cluster problems metric.
const METRIC_INTERVAL: Duration = Duration::from_secs(10);
/// The delay between scans for cluster problems, as a multiple of the last scan's duration. Capped at [`METRIC_INTERVAL_MAX`].
const METRIC_PAUSE_FACTOR: u32 = 100;
const METRIC_INTERVAL_MAX: Duration = Duration::from_secs(120);

/// Runs every detector. Call it on the leader, on a thread that may block.
fn detect<R: Replica>(admin: &Admin<R>, view: &View<R::Tables>) -> Vec<Diagnostic> {
    let mut problems = Vec::new();
    problems.extend(api_keys::detect(view, admin.replica.clock_ms()));
    problems.extend(alarms::detect(view, &*admin.alarm_progress, admin.replica.now_ms()));
    problems.extend(certificates::detect(view));
    problems.extend(links::detect(admin, view));
    problems.extend(log_groups::detect(view));
    problems.extend(foreign_accounts::detect(view));
    problems.extend(stages::detect(admin, view));
    problems.extend(breakers::detect(view, &admin.sessions.nodes()));
    problems.extend(waf::detect(view));
    problems.extend(caller_plans::detect(view, admin.replica.now_ms()));
    problems.extend(admin.tools.function_problems(view));
    problems.extend(crate::services::event_sources::problems(view, &*admin.sessions));
    // The detectors after this block concern the whole cluster, and may name any team's objects.
    if view.team().is_some() {
        problems.extend(nodes::detect_for_team(view, &admin.sessions.nodes()));
        return problems;
    }
    problems.extend(crate::services::backups::schedule::problems(view, admin.replica.clock_ms()));
    problems.extend(cluster_time::detect(&admin.replica));
    problems.extend(management_grants::detect(view));
    problems.extend(deleted_teams::detect(view));
    problems.extend(sluice_plan::team::unreviewed_callers(view));
    problems.extend(team_limits::detect(view));
    problems.extend(shared_credentials::detect(view));
    problems.extend(shares::detect(view));
    problems.extend(nodes::detect(admin, view));
    problems.extend(slow_links::detect(admin, view));
    problems.extend(admin.outside.problems());
    problems.extend(admin.trial_warnings.list());
    problems
}

#[tonic::async_trait]
impl<R: Replica> problems_server::Problems for Admin<R> {
    async fn list(&self, request: Request<ListProblemsRequest>) -> Result<Response<ListProblemsReply>, Status> {
        let view = fresh_view(&self.replica, &Call::from_request(&request), false).await?;
        let admin = self.clone();
        Ok(Response::new(run_blocking(move || to_reply(detect(&admin, &view))).await?))
    }
}

fn to_reply(mut problems: Vec<Diagnostic>) -> ListProblemsReply {
    problems.sort_by(|a, b| (!a.is_error(), &a.code, &a.at).cmp(&(!b.is_error(), &b.code, &b.at)));
    let listed = problems.chunk_by(|a, b| a.code == b.code).flat_map(|same| same.iter().take(LISTED_PER_CODE_MAX));
    let items: Vec<_> = listed.cloned().map(Into::into).collect();
    ListProblemsReply { omitted: (problems.len() - items.len()) as u64, items }
}

/// Exports the number of problems while this node is the leader, until the future is dropped.
pub(crate) async fn export_metric<R: Replica>(admin: Admin<R>, metrics: Metrics) {
    let [errors, warnings] = ["error", "warning"].map(|severity| metrics.gauge(&metric::CLUSTER_PROBLEMS, &[severity]));
    let mut pause = METRIC_INTERVAL;
    loop {
        tokio::time::sleep(pause).await;
        let (tasks, admin, started) = (&admin.tasks, admin.clone(), Instant::now());
        let detected = tasks.spawn_blocking(move || match admin.replica.leader() {
            Leader::This => detect(&admin, &admin.replica.view()),
            Leader::Other(_) | Leader::Unknown => Vec::new(),
        });
        let Ok(problems) = detected.await else { continue };
        let error_count = problems.iter().filter(|problem| problem.is_error()).count();
        errors.set(error_count as f64);
        warnings.set((problems.len() - error_count) as f64);
        pause = (started.elapsed() * METRIC_PAUSE_FACTOR).clamp(METRIC_INTERVAL, METRIC_INTERVAL_MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_come_first_and_a_common_code_hides_no_other() {
        let mut problems = vec![Diagnostic::warning("a-rare-code", "", "")];
        problems.extend(vec![Diagnostic::error("common", "", ""); LISTED_PER_CODE_MAX + 7]);
        let reply = to_reply(problems);
        assert_eq!((reply.items.len(), reply.omitted), (LISTED_PER_CODE_MAX + 1, 7));
        assert_eq!(reply.items.last().unwrap().code, "a-rare-code");
    }
}
