//! The `Logs` gRPC service, which searches the logs of all control nodes, like FilterLogEvents in CloudWatch Logs.
//!
//! A call returns within a few seconds. If nothing has matched by then, the page is empty and its token continues the search.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use futures_util::future::join_all;
use prost::Message as _;
use sluice_model::limits::{LOG_LINES_DEFAULT, LOG_LINES_MAX};
use sluice_proto::{
    admin::{LogLine, QueryLogsReply, QueryLogsRequest},
    raft::Table,
    telemetry::{GetLinesRequest, KeptLine, Shown},
};
use sluice_rpc::admin::logs_server::{Logs, LogsServer};
use tonic::{Request, Response, Status};
use tracing::debug;
use uuid::Uuid;

use super::merge::{LogQuery, MergedPage};
use crate::{
    error::invalid,
    querier::{ClusterQuerier, StoreClient},
};

impl ClusterQuerier {
    /// Returns the `Logs` gRPC service for the admin port.
    pub fn logs_service(&self) -> LogsServer<Self> {
        LogsServer::new(self.clone())
    }
}

#[tonic::async_trait]
impl Logs for ClusterQuerier {
    async fn query(&self, request: Request<QueryLogsRequest>) -> Result<Response<QueryLogsReply>, Status> {
        let team_filter = self.team_filter(&request, Table::RestApi);
        let parsed = parse(request.into_inner(), &self.this().inner.settings.cluster_id)?;
        let log_query = LogQuery::new(GetLinesRequest { team_filter, ..parsed }, self.this().inner.now_ms());
        let (mut page, unreachable) = read_page(&self.all().await, &log_query).await?;
        page.coverage = self.with_early_removals(log_query.start_ms, page.coverage);
        let removed_nodes = self.removed_since(log_query.start_ms, page.coverage);
        Ok(Response::new(QueryLogsReply { removed_nodes, ..to_reply(page, unreachable) }))
    }
}

/// Runs an operator's query on the given stores.
pub(crate) async fn query_stores(
    clients: Vec<StoreClient>,
    request: QueryLogsRequest,
    cluster_id: &str,
    now_ms: u64,
) -> Result<QueryLogsReply, Status> {
    run_query(clients, &LogQuery::new(parse(request, cluster_id)?, now_ms)).await
}

async fn run_query(clients: Vec<StoreClient>, log_query: &LogQuery) -> Result<QueryLogsReply, Status> {
    let (page, unreachable) = read_page(&clients, log_query).await?;
    Ok(to_reply(page, unreachable))
}

fn to_reply(page: MergedPage, unreachable: Vec<String>) -> QueryLogsReply {
    let MergedPage { lines, next_cursor, more, coverage, .. } = page;
    let incomplete_before_ms = coverage.incomplete_before_ms;
    let next_page_token =
        next_cursor.map(|next_cursor| URL_SAFE_NO_PAD.encode(next_cursor.encode_to_vec())).unwrap_or_default();
    let items = lines.into_iter().map(line).collect();
    QueryLogsReply { items, next_page_token, more, unreachable, incomplete_before_ms, removed_nodes: Vec::new() }
}

/// Sends the query to each control node and merges the responses. Also returns the nodes that did not respond.
///
/// # Errors
/// Returns the first node's error if all nodes fail.
pub(super) async fn read_page(
    clients: &[StoreClient],
    log_query: &LogQuery,
) -> Result<(MergedPage, Vec<String>), Status> {
    let responses =
        join_all(clients.iter().map(|client| client.service.get_lines(Request::new(log_query.request.clone()))));
    let mut replies = Vec::new();
    let mut unreachable = Vec::new();
    let mut first_error = None;
    for (client, response) in clients.iter().zip(responses.await) {
        match response {
            Ok(reply) => replies.push(reply.into_inner()),
            Err(status) => {
                debug!(node = client.node_id, %status, "log query to a control node failed");
                unreachable.push(client.node_id.clone());
                first_error.get_or_insert(status);
            }
        }
    }
    if let Some(status) = first_error.filter(|_| replies.is_empty()) {
        return Err(status);
    }
    Ok((log_query.page(&replies), unreachable))
}

/// Validates an operator's query and converts it to the request for each control node.
///
/// # Errors
/// `InvalidArgument`, naming the field.
fn parse(request: QueryLogsRequest, cluster_id: &str) -> Result<GetLinesRequest, Status> {
    let log = request.log;
    let QueryLogsRequest {
        api_id, stage, from_ms, to_ms, contains, status_min, status_max, newest_first, hung_up, ..
    } = request;
    let request_id = match request.request_id.as_str() {
        "" if api_id.is_empty() => return Err(invalid("apiId", "an API ID is required", "")),
        "" => Vec::new(),
        text => {
            let invalid_value = || {
                invalid(
                    "requestId",
                    format!("expected a UUID, found {text:?}"),
                    "use the value of the x-amzn-RequestId response header",
                )
            };
            Uuid::parse_str(text).map_err(|_| invalid_value())?.into_bytes().to_vec()
        }
    };
    let lines_max = match request.page_size.unwrap_or(LOG_LINES_DEFAULT) {
        size @ 1..=LOG_LINES_MAX => size,
        other => {
            return Err(invalid(
                "pageSize",
                format!("the number of log lines must be 1 to {LOG_LINES_MAX}, found {other}"),
                "",
            ));
        }
    };
    Ok(GetLinesRequest {
        cluster_id: cluster_id.to_owned(),
        api_id,
        stage,
        log,
        from_ms,
        to_ms: to_ms.unwrap_or(u64::MAX),
        contains,
        request_id: request_id.into(),
        status_min,
        status_max,
        shown: decode_page_token(request.page_token.as_deref())?,
        newest_first,
        lines_max,
        hung_up,
        team_filter: None,
        function: None,
    })
}

/// Decodes a page token.
fn decode_page_token(token: Option<&str>) -> Result<Option<Shown>, Status> {
    let Some(token) = token.filter(|token| !token.is_empty()) else { return Ok(None) };
    let decoded = URL_SAFE_NO_PAD.decode(token).ok().and_then(|bytes| Shown::decode(&*bytes).ok());
    let invalid_value = || invalid("pageToken", "invalid page token", "use the token of the previous page, or omit it");
    decoded.map(Some).ok_or_else(invalid_value)
}

fn line(line: KeptLine) -> LogLine {
    let KeptLine { place, node_id, stage, request_id, status, text, api_id, lost, killed, .. } = line;
    LogLine {
        time_ms: place.map(|place| place.time_ms).unwrap_or_default(),
        node_id,
        stage,
        request_id: Uuid::from_slice(&request_id).map(|id| id.to_string()).unwrap_or_default(),
        status,
        text,
        api_id,
        lost,
        killed,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use sluice_identity::{NodeRole, Peer};
    use sluice_proto::telemetry::{LineHead, Lines, Record, ReportRequest, record};
    use sluice_rpc::telemetry::telemetry_server::Telemetry as _;
    use sluice_telemetry::Metrics;

    use super::*;
    use crate::observer::now_ms;
    use crate::{Observer, ObserverSettings};

    const CLUSTER: &str = "c1";

    fn observer(directory: &std::path::Path, node_id: &str) -> Observer {
        let directory = directory.join(node_id);
        let cluster_id = CLUSTER.to_owned();
        let node_id = node_id.to_owned();
        let settings =
            ObserverSettings { folder: directory, bytes_max: 1 << 30, free_bytes_min: 0, cluster_id, node_id };
        Observer::new(settings, &Metrics::new())
    }

    /// Builds a report of log lines with the current time.
    fn report(sequence: u64, lines: &[&str]) -> Request<ReportRequest> {
        let head = |line: &&str| LineHead { time_ms: now_ms() - 1, bytes: line.len() as u32, ..LineHead::default() };
        let heads = lines.iter().map(head).collect();
        let text = lines.concat().into_bytes().into();
        let lines = Lines { api_id: "pets".into(), stage: "prod".into(), heads, text, ..Lines::default() };
        let records = vec![Record { sequence, kind: Some(record::Kind::Lines(lines)) }];
        let mut request =
            Request::new(ReportRequest { cluster_id: CLUSTER.into(), spool_id: vec![7; 16].into(), records });
        request.extensions_mut().insert(Peer::node(CLUSTER, NodeRole::Data, "d1"));
        request
    }

    #[tokio::test]
    async fn the_last_page_token_returns_newer_lines_and_unreachable_nodes_are_listed() {
        let directory = tempfile::tempdir().unwrap();
        let open = observer(directory.path(), "n1");
        let closed = observer(directory.path(), "n2");
        open.inner.maintain();
        open.report(report(1, &["one", "two"])).await.unwrap();
        let client = |observer: &Observer| StoreClient {
            node_id: observer.inner.settings.node_id.clone(),
            service: Arc::new(observer.clone()),
        };
        let query = async |page_size: u32, token: &str| {
            let page_size = Some(page_size);
            let page_token = Some(token.to_owned());
            let request = QueryLogsRequest { api_id: "pets".into(), page_size, page_token, ..Default::default() };
            let log_query = LogQuery::new(parse(request, CLUSTER)?, now_ms());
            let reply = run_query(vec![client(&open), client(&closed)], &log_query).await?;
            assert_eq!(reply.unreachable, ["n2"]);
            let texts: Vec<_> = reply.items.iter().map(|line| line.text.clone()).collect();
            Ok::<_, Status>((texts, reply.more, reply.next_page_token))
        };
        let (texts, more, token) = query(1, "").await.unwrap();
        assert_eq!((texts.as_slice(), more), (["one".to_owned()].as_slice(), true));
        let (texts, more, token) = query(9, &token).await.unwrap();
        assert_eq!((texts.as_slice(), more), (["two".to_owned()].as_slice(), false));
        open.report(report(2, &["three"])).await.unwrap();
        tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        assert_eq!(query(9, &token).await.unwrap().0, ["three"]);
        assert!(query(9, "nonsense").await.unwrap_err().message().contains("pageToken"));
        let log_query = LogQuery::new(GetLinesRequest { cluster_id: CLUSTER.into(), ..Default::default() }, now_ms());
        assert!(run_query(vec![client(&closed)], &log_query).await.is_err(), "nobody has an answer");
    }
}
