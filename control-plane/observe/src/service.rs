//! The services: `Telemetry` for data nodes, `Kept` for other control nodes, `Metrics` for operators.

use std::{sync::atomic::Ordering, time::Instant};

use sluice_identity::Peer;
use sluice_proto::{
    admin::{GetMetricsReply, GetMetricsRequest},
    raft::Table,
    telemetry::{
        Asker, By, GetFramesReply, GetFramesRequest, GetLinesReply, GetLinesRequest, GetSumsReply, GetSumsRequest,
        Lines, ReportReply, ReportRequest, TeamFilter, record,
    },
};
use sluice_rpc::{
    admin::metrics_server::{Metrics, MetricsServer},
    telemetry::{
        kept_server::{Kept, KeptServer},
        telemetry_server::{Telemetry, TelemetryServer},
    },
};
use tonic::{Request, Response, Status, metadata::MetadataValue};

use crate::{
    frames::{self, FrameWriter},
    inventory, lines,
    metrics::ValidatedQuery,
    observer::{Inner, Observer},
    querier::{ClusterQuerier, READ_TIMEOUT},
    query,
    store::{Store, StoreError},
    sums::{self, AggregationError},
};

/// The response header that lets a data node defer reports without requests or log lines. `sluice-report` reads it.
const DEFER_IDLE_HEADER: &str = "x-sluice-defer-idle";

impl Observer {
    /// Returns the `Telemetry` gRPC service, to which data nodes send reports.
    pub fn telemetry_service(&self) -> TelemetryServer<Self> {
        TelemetryServer::new(self.clone())
    }

    /// Returns the gRPC service through which other control nodes read this store. It must not run on Raft's threads.
    pub fn kept_service(&self) -> KeptServer<Self> {
        KeptServer::new(self.clone())
    }
}

impl ClusterQuerier {
    /// Returns the `Metrics` gRPC service for the admin port.
    pub fn metrics_service(&self) -> MetricsServer<Self> {
        MetricsServer::new(self.clone())
    }

    /// Runs a metrics query, like the `Metrics.Get` RPC.
    ///
    /// # Errors
    /// `InvalidArgument` for an invalid field; `ResourceExhausted` if the query is too large.
    pub async fn metrics(&self, request: GetMetricsRequest) -> Result<GetMetricsReply, Status> {
        self.filtered_metrics(request, None).await
    }

    async fn filtered_metrics(
        &self,
        request: GetMetricsRequest,
        team_filter: Option<TeamFilter>,
    ) -> Result<GetMetricsReply, Status> {
        let now_ms = self.this().inner.now_ms();
        let mut validated = ValidatedQuery::parse(request, &self.this().inner.settings.cluster_id, now_ms)?;
        validated.spec.template.set_asker(self.origin);
        validated.spec.template.team_filter = team_filter.or(validated.spec.template.team_filter.take());
        let mut result = query::run(self.all().await, &validated.spec, now_ms).await?;
        // A killed node reveals its lost frames when it restarts, which a removed one never does.
        result.missing_frames += self.count_removed(&result.unfinished);
        let from_ms = validated.spec.times.from.saturating_mul(1_000);
        result.coverage = self.with_early_removals(from_ms, result.coverage);
        let removed_nodes = self.removed_since(from_ms, result.coverage);
        Ok(GetMetricsReply { removed_nodes, ..validated.reply(result) })
    }
}

#[tonic::async_trait]
impl Telemetry for Observer {
    async fn report(&self, request: Request<ReportRequest>) -> Result<Response<ReportReply>, Status> {
        let node_id = Peer::data_node(&request)?;
        let report = request.into_inner();
        self.check_cluster(&report.cluster_id)?;
        self.inner.check_disk()?;
        let now_ms = time_for(&self.inner, &report)?;
        self.with_store(move |inner, store| keep(inner, store, &node_id, report, now_ms)).await?;
        let mut response = Response::new(ReportReply {});
        if self.inner.is_fleet_large.load(Ordering::Relaxed) {
            response.metadata_mut().insert(DEFER_IDLE_HEADER, MetadataValue::from_static("1"));
        }
        Ok(response)
    }
}

#[tonic::async_trait]
impl Kept for Observer {
    async fn get_frames(&self, request: Request<GetFramesRequest>) -> Result<Response<GetFramesReply>, Status> {
        let request = request.into_inner();
        self.check_cluster(&request.cluster_id)?;
        let inner = self.inner.clone();
        let read = self.read_store(request.asker(), move |store| {
            let status = Some(inner.status(store)?);
            let reply = inventory::frames(store, &request)?;
            Ok::<_, StoreError>(GetFramesReply { refuses_reports: inner.is_disk_full(), status, ..reply })
        });
        read.await.map(Response::new)
    }

    async fn get_sums(&self, request: Request<GetSumsRequest>) -> Result<Response<GetSumsReply>, Status> {
        let request = request.into_inner();
        self.check_cluster(&request.cluster_id)?;
        let until = Instant::now() + READ_TIMEOUT;
        self.read_store(request.asker(), move |store| sums::sums(store, &request, until)).await.map(Response::new)
    }

    async fn get_lines(&self, request: Request<GetLinesRequest>) -> Result<Response<GetLinesReply>, Status> {
        let request = request.into_inner();
        self.check_cluster(&request.cluster_id)?;
        let retention = self.inner.log_retention(self.inner.now_ms());
        let inner = self.inner.clone();
        let read = self.read_store(Asker::Operator, move |store| {
            let status = Some(inner.status(store)?);
            Ok::<_, StoreError>(GetLinesReply { status, ..lines::get(store, &request, retention)? })
        });
        read.await.map(Response::new)
    }
}

#[tonic::async_trait]
impl Metrics for ClusterQuerier {
    async fn get(&self, request: Request<GetMetricsRequest>) -> Result<Response<GetMetricsReply>, Status> {
        let table = match request.get_ref().by() {
            By::Target => Table::VpcLink,
            By::WafRule => Table::WebAcl,
            By::Function | By::FunctionVersion | By::AllFunctions => Table::Function,
            By::Nothing | By::Api | By::Stage | By::Method | By::Key | By::Node | By::Canary => Table::RestApi,
        };
        let team_filter = self.team_filter(&request, table);
        self.filtered_metrics(request.into_inner(), team_filter).await.map(Response::new)
    }
}

/// Returns the current time to use when checking whether the metrics and logs in `report` are too old or in the future.
///
/// # Errors
/// `Unavailable` if the records disagree with a clock that no majority has confirmed. The data node then sends them again.
fn time_for(inner: &Inner, report: &ReportRequest) -> Result<u64, Status> {
    let times = report.records.iter().filter_map(|record| match record.kind.as_ref()? {
        record::Kind::Frame(frame) => Some(frame.second.saturating_mul(1_000)),
        record::Kind::Lines(lines) | record::Kind::FunctionLines(lines) => lines.heads.first().map(|head| head.time_ms),
    });
    let now_ms = inner.now_ms();
    let newest_ms = times.max().unwrap_or(now_ms);
    let tolerance_ms = frames::AHEAD_MAX * 1_000;
    match inner.settled_ms() {
        // The data node has not followed a recent jump of this node's clock, if there was one.
        Some(settled_ms) if newest_ms.saturating_sub(settled_ms) <= tolerance_ms => Ok(settled_ms),
        None if newest_ms.abs_diff(now_ms) > tolerance_ms => Err(Status::unavailable(
            "this control node stores only current metrics and logs until a majority of the control nodes confirms its clock",
        )),
        Some(_) | None => Ok(now_ms),
    }
}

/// Stores all metrics and log lines of a data node's report in one atomic write.
fn keep(inner: &Inner, store: &Store, node_id: &str, report: ReportRequest, now_ms: u64) -> Result<(), Status> {
    let ReportRequest { spool_id, records, .. } = report;
    let count = records.len() as u64;
    let _turn = inner.turn(&spool_id);
    // Checked under the lock, because the leader starts to copy once it has seen every lock free.
    if inner.leaving.period().is_some() {
        return Err(Status::unavailable("this control node is being removed, so it rejects metrics and logs"));
    }
    let mut batch = store.batch();
    let now_second = now_ms / 1_000;
    let mut retention = inner.log_retention(inner.settled_ms().unwrap_or(0)).for_storage();
    let mut frames = FrameWriter::new(store, &spool_id, node_id, now_second);
    let functions = lines::FunctionRows { spool_id: &spool_id, node_id, encoding: inner.row_encoding() };
    let is_retained = |lines: &Lines| {
        let mut times_ms = lines.heads.iter().map(|head| head.time_ms).chain(lines::lost_ms(lines));
        times_ms.all(|time_ms| frames::is_retained(time_ms / 1_000, now_second))
    };
    for record in records {
        match record.kind {
            Some(record::Kind::Frame(frame)) => {
                let outcome = frames.keep(&mut batch, frame)?;
                inner.refused.time.increment(u64::from(outcome == frames::WriteOutcome::WrongTime));
            }
            Some(record::Kind::Lines(lines) | record::Kind::FunctionLines(lines)) if !is_retained(&lines) => {
                inner.refused.time.increment(1);
            }
            Some(record::Kind::Lines(mut lines)) => {
                lines.log_group = retention.current_group(&lines);
                retention.apply(&mut lines);
                lines::keep(&mut batch, &spool_id, node_id, record.sequence, &lines, functions.encoding);
            }
            Some(record::Kind::FunctionLines(lines)) => {
                functions.write(&mut batch, &mut retention, record.sequence, lines)
            }
            // A record type from a later release.
            None => {}
        }
    }
    frames.finish(&mut batch);
    batch.write()?;
    inner.stored_records.increment(count);
    Ok(())
}

impl From<StoreError> for Status {
    fn from(failure: StoreError) -> Self {
        Self::unavailable(failure.to_string())
    }
}

impl From<AggregationError> for Status {
    fn from(failure: AggregationError) -> Self {
        match failure {
            AggregationError::Store(failure) => failure.into(),
            AggregationError::TooMany => Self::resource_exhausted(failure.to_string()),
            // Not `Unavailable`, because the node itself is healthy.
            AggregationError::Late => Self::aborted(failure.to_string()),
        }
    }
}
