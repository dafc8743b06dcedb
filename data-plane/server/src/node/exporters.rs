//! Starts and stops a node's telemetry outputs: access logs, reports to the cluster and OTLP export.

use std::{io, sync::Arc, time::Duration};

use sluice_function::FunctionMetrics;
use sluice_pipeline::{EventSink, LineSink, SpanSink};
use sluice_proto::admin::NodeHealth;
use sluice_report::Reporter;
use sluice_telemetry::Metrics;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::{
    cluster::configuration::Configuration,
    node::{preflight::Preflight, sockets::Sockets},
    settings::Settings,
    telemetry::{access_log::AccessLogs, cluster_report, otlp_export::OtlpExport},
};

/// The exporters that the settings enable.
#[derive(Debug)]
pub(crate) struct Exporters {
    access_logs: Option<AccessLogs>,
    reporter: Option<Reporter>,
    otlp: Option<OtlpExport>,
}

/// Destinations for the cores' events, log lines and spans.
pub(crate) struct Sinks {
    pub(crate) events: Option<Arc<dyn EventSink>>,
    pub(crate) lines: Vec<Arc<dyn LineSink>>,
    pub(crate) spans: Option<Arc<dyn SpanSink>>,
}

impl Exporters {
    /// Starts the exporters, taking their loaded settings out of `preflight`.
    ///
    /// # Errors
    /// When a thread cannot be spawned.
    pub(crate) fn start(
        settings: &Settings,
        preflight: &mut Preflight,
        configuration: &Configuration,
        sockets: &Sockets,
        metrics: &Metrics,
    ) -> io::Result<Self> {
        let control = configuration.control_nodes();
        let destination = preflight.destination.take();
        let receiver = preflight.receiver.take();
        Ok(Self {
            access_logs: AccessLogs::start(settings, metrics)?,
            reporter: cluster_report::start(settings, control, destination, &sockets.balancer, metrics)?,
            otlp: receiver.map(|receiver| OtlpExport::new(receiver, settings, &sockets.addresses, metrics)),
        })
    }

    pub(crate) fn sinks(&self) -> Sinks {
        let reporter = self.reporter.as_ref();
        let otlp = self.otlp.as_ref();
        let lines = self.access_logs.iter().map(AccessLogs::sink).chain(reporter.map(Reporter::lines));
        Sinks {
            events: reporter.map(Reporter::events),
            lines: lines.chain(otlp.and_then(OtlpExport::lines)).collect(),
            spans: otlp.and_then(OtlpExport::spans),
        }
    }

    /// Exports the metrics that `page` renders, if OTLP metrics are enabled.
    pub(crate) fn report(&self, page: impl Fn() -> String + Send + Sync + 'static) {
        if let Some(otlp) = &self.otlp {
            otlp.report(page);
        }
    }

    /// Reports the series of `metrics` to the cluster. Returns false if the node reports nothing.
    pub(crate) fn report_functions(&self, metrics: FunctionMetrics) -> bool {
        self.reporter.as_ref().map(|reporter| reporter.collect_functions(move || metrics.take_series())).is_some()
    }

    /// Copies the state of the reporter's backlog to `health`, until the returned task is dropped.
    pub(crate) fn report_backlog(&self, health: watch::Sender<NodeHealth>) -> Option<AbortOnDropHandle<()>> {
        let mut has_backlog = self.reporter.as_ref()?.has_backlog();
        let task = tokio::spawn(async move {
            while has_backlog.changed().await.is_ok() {
                health.send_modify(|health| health.has_undelivered_reports = *has_backlog.borrow());
            }
        });
        Some(AbortOnDropHandle::new(task))
    }

    /// Flushes all exporters with a short timeout, or the reporter with `delivery_timeout`. Returns whether the reporter has delivered
    /// everything.
    pub(crate) async fn finish(self, delivery_timeout: Option<Duration>) -> bool {
        if let Some(logs) = self.access_logs {
            logs.finish().await;
        }
        if let Some(otlp) = self.otlp {
            otlp.finish().await;
        }
        let Some(reporter) = self.reporter else { return true };
        reporter.deliver_and_finish(delivery_timeout).await
    }
}
