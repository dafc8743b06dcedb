//! Exports the selected signals to an OpenTelemetry receiver.

use std::sync::Arc;

use sluice_otlp::{Exporter, Receiver};
use sluice_pipeline::{LineSink, SpanSink};
use sluice_telemetry::Metrics;

use crate::{
    listener::Addresses,
    settings::{OtlpSignal, Settings},
};

/// The OTLP exporter and the signals enabled for it.
#[derive(Debug)]
pub(crate) struct OtlpExport {
    exporter: Exporter,
    signals: Vec<OtlpSignal>,
}

impl OtlpExport {
    /// Exports to `receiver`, identifying the node by its advertised client address.
    pub(crate) fn new(receiver: Receiver, settings: &Settings, addresses: &Addresses, metrics: &Metrics) -> Self {
        let address = settings.advertise.clone().unwrap_or_else(|| addresses.http.to_string());
        Self { exporter: Exporter::new(receiver, &address, metrics), signals: settings.otlp_signals.clone() }
    }

    /// The sink for log lines, if logs are exported.
    pub(crate) fn lines(&self) -> Option<Arc<dyn LineSink>> {
        self.exports(OtlpSignal::Logs).then(|| self.exporter.lines())
    }

    /// The sink for spans, if traces are exported.
    pub(crate) fn spans(&self) -> Option<Arc<dyn SpanSink>> {
        self.exports(OtlpSignal::Traces).then(|| self.exporter.spans())
    }

    /// Exports the metrics that `page` renders, if metrics are exported.
    pub(crate) fn report(&self, page: impl Fn() -> String + Send + Sync + 'static) {
        if self.exports(OtlpSignal::Metrics) {
            self.exporter.report(page);
        }
    }

    fn exports(&self, signal: OtlpSignal) -> bool {
        self.signals.contains(&signal)
    }

    /// Flushes the exporter, with a short timeout.
    pub(crate) async fn finish(self) {
        self.exporter.finish().await;
    }
}
