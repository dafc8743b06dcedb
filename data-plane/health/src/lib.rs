//! Health checks of VPC links, on a data node: it probes the targets that the control node which leads gives it, tells what it
//! found, and hears which addresses no data node is to call.
//!
//! Promise: nothing here runs on a traffic core, which learns of unhealthy addresses by looking once a second; probes are
//! bounded in number and time and do not begin all at once; without a leader the node goes on with what it knows for a minute,
//! then calls every target again and leaves out only those that fail its requests.
//! Absent: who probes what, which the leader decides (`sluice-sync`, where the protocol is explained); a probe's bytes
//! (`sluice-integrate`).

mod checked;
mod known;
mod probing;
mod target;

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use sluice_identity::Channel;
use sluice_integrate::{Prober, Unhealthy};
use sluice_proto::health::{ReportRequest, TargetHealth, Told};
use sluice_rpc::health::health_client::HealthClient;
use sluice_telemetry::{Gauge, Metrics, metric};
use tokio::{
    sync::{mpsc, watch},
    time::{MissedTickBehavior, interval, sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use self::{known::Known, probing::Probing};

/// Between two calls of the leader, where nothing has changed.
const REPORT_EVERY: Duration = Duration::from_secs(1);
/// Between news and the call that tells of it: what fails often fails with others.
const NEWS_AFTER: Duration = Duration::from_millis(50);
/// For the leader to answer.
const ANSWER_MAX: Duration = Duration::from_secs(1);
/// Targets whose news wait to be reported; more wait before they are probed again.
const NEWS_MAX: usize = 64;

/// A data node's part in the health checks of its cluster.
#[derive(Debug)]
pub struct Health {
    /// The connection to the control node that leads, while one does.
    leader: watch::Receiver<Option<Channel>>,
    known: Known,
    probing: Probing,
    news: mpsc::Receiver<TargetHealth>,
    unhealthy: watch::Sender<Arc<Unhealthy>>,
    metrics: Metrics,
    /// How many addresses of a link are unhealthy, by its id.
    counts: BTreeMap<Box<str>, Gauge>,
}

impl Health {
    /// One that has probed nothing yet, and what traffic cores look at.
    pub fn new(
        leader: watch::Receiver<Option<Channel>>,
        prober: Prober,
        metrics: &Metrics,
    ) -> (Self, watch::Receiver<Arc<Unhealthy>>) {
        let (out, news) = mpsc::channel(NEWS_MAX);
        let (unhealthy, looked_at) = watch::channel(Arc::default());
        let (known, probing) = (Known::default(), Probing::new(prober, out, metrics));
        let (metrics, counts) = (metrics.clone(), BTreeMap::new());
        (Self { leader, known, probing, news, unhealthy, metrics, counts }, looked_at)
    }

    /// Probes and tells until `stop`.
    pub async fn run(mut self, stop: CancellationToken) {
        stop.run_until_cancelled(self.take_part()).await;
    }

    async fn take_part(&mut self) {
        let mut ticks = interval(REPORT_EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            // Both branches are cancel-safe.
            let mut is_due = tokio::select! {
                _ = ticks.tick() => true,
                Some(news) = self.news.recv() => self.probing.take(news),
            };
            if is_due {
                sleep(NEWS_AFTER).await;
            }
            while let Ok(news) = self.news.try_recv() {
                is_due |= self.probing.take(news);
            }
            if is_due {
                if let Some(told) = self.report().await {
                    self.known.hear(Instant::now(), told);
                }
                self.known.forget(Instant::now());
                self.probing.assign(self.known.probed(), &self.known.unhealthy());
                self.publish();
            }
        }
    }

    /// Tells the leader what is known here; what it says, if it says anything. An earlier release does not know the call.
    async fn report(&self) -> Option<Told> {
        let leader = self.leader.borrow().clone()?;
        let request = ReportRequest { targets: self.probing.report(), discovered: self.probing.discovered() };
        let reply = timeout(ANSWER_MAX, HealthClient::new(leader).report(request)).await.ok()?;
        reply.ok()?.into_inner().told
    }

    fn publish(&mut self) {
        let unhealthy = self.known.unhealthy();
        for (link, addresses) in &unhealthy {
            let new = || self.metrics.gauge(&metric::UNHEALTHY_TARGETS, &[link]);
            self.counts.entry(link.clone()).or_insert_with(new).set(addresses.len() as f64);
        }
        for (_, gauge) in self.counts.iter().filter(|(link, _)| !unhealthy.contains_key(*link)) {
            gauge.set(0.0);
        }
        self.unhealthy.send_if_modified(|before| {
            let is_news = **before != unhealthy;
            if is_news {
                *before = Arc::new(unhealthy);
            }
            is_news
        });
    }
}
