//! Tests of passes over real stores. `tests/sim` covers failures and concurrent reports.

use std::{sync::Arc, time::Duration};

use sluice_identity::{NodeRole, Peer};
use sluice_proto::{
    admin::{GetMetricsRequest, QueryLogsRequest},
    telemetry::{Frame, LineHead, Lines, Log, Record, ReportRequest, Series, record::Kind},
};
use sluice_rpc::telemetry::telemetry_server::Telemetry as _;
use tempfile::TempDir;
use tokio::time::{Instant, timeout};
use tonic::{Request, Status};

use super::{CopyRepair, Handover, Members, pass::COPIED_BYTES_PER_SECOND};
use crate::{Observer, ObserverSettings, observer::now_ms, querier::StoreClient, simulation};

const CLUSTER: &str = "c1";

#[derive(Clone)]
struct Stores {
    observers: Vec<Observer>,
    _directory: Arc<TempDir>,
}

impl Members for Stores {
    fn cluster_id(&self) -> &str {
        CLUSTER
    }

    fn now_ms(&self) -> u64 {
        now_ms()
    }

    async fn stores_if_leader(&self) -> Option<Vec<StoreClient>> {
        Some((0..self.observers.len()).map(|index| self.client(index)).collect())
    }
}

impl Stores {
    /// Opens a store for each limit of free space.
    fn open(free_bytes_min: &[u64]) -> Self {
        let directory = Arc::new(tempfile::tempdir().unwrap());
        let open = |(index, free_bytes_min): (usize, &u64)| {
            let observer = simulation::open(ObserverSettings {
                folder: directory.path().join(index.to_string()),
                bytes_max: 1 << 30,
                free_bytes_min: *free_bytes_min,
                cluster_id: CLUSTER.into(),
                node_id: format!("n{index}"),
            })
            .unwrap();
            observer.inner.check_free_space();
            observer
        };
        Self { observers: free_bytes_min.iter().enumerate().map(open).collect(), _directory: directory }
    }

    fn client(&self, index: usize) -> StoreClient {
        simulation::client(format!("n{index}"), self.observers[index].clone())
    }

    async fn report(&self, to: usize, records: impl IntoIterator<Item = Kind>) -> Result<(), Status> {
        let records = (1..).zip(records).map(|(sequence, kind)| Record { sequence, kind: Some(kind) }).collect();
        let spool_id = b"0123456789abcdef\0"[..].into();
        let mut request = Request::new(ReportRequest { cluster_id: CLUSTER.into(), spool_id, records });
        request.extensions_mut().insert(Peer::node(CLUSTER, NodeRole::Data, "d1"));
        self.observers[to].report(request).await.map(drop)
    }

    /// Hands over the records of the first store.
    async fn hand_over(&self) -> Handover {
        let repair = CopyRepair::default();
        tokio::select! {
            biased;
            result = repair.hand_over("n0") => result,
            () = repair.clone().run(self.clone()) => unreachable!("the repair never ends"),
        }
    }

    async fn requests_in(&self, index: usize, span_ms: u64) -> u64 {
        let request = GetMetricsRequest { span_ms, ..GetMetricsRequest::default() };
        let reply = simulation::metrics(vec![self.client(index)], request, CLUSTER).await.unwrap();
        reply.items.iter().flat_map(|metric| &metric.points).map(|point| point.count).sum()
    }

    async fn lines_in(&self, index: usize, log: Log) -> usize {
        let mut request = QueryLogsRequest { api_id: "api".into(), log: log.into(), ..QueryLogsRequest::default() };
        let mut count = 0;
        loop {
            let page = simulation::logs(vec![self.client(index)], request.clone(), CLUSTER).await.unwrap();
            count += page.items.len();
            if !page.more {
                return count;
            }
            request.page_token = Some(page.next_page_token);
        }
    }
}

fn frame(ago: u64, number: u64, keys: usize) -> Kind {
    let series = |key_id| Series { api_id: "api".into(), key_id, count: 1, ..Series::default() };
    let series = std::iter::once(String::new()).chain((0..keys).map(|key| format!("{key:0200}"))).map(series).collect();
    Kind::Frame(Frame { second: now_ms() / 1_000 - ago, number, series, ..Frame::default() })
}

fn lines(bytes: usize) -> Lines {
    let head = LineHead { time_ms: now_ms() - 5_000, request_low: 1, bytes: bytes as u32, ..LineHead::default() };
    Lines {
        api_id: "api".into(),
        stage: "prod".into(),
        heads: vec![head],
        text: vec![b'x'; bytes].into(),
        ..Lines::default()
    }
}

#[tokio::test(start_paused = true)]
async fn a_handover_leaves_two_copies_of_old_and_large_steps_and_of_many_lines() {
    let stores = Stores::open(&[0, 0, 0]);
    let day = 86_400;
    stores.report(0, [frame(14 * day, 1, 0), frame(day, 2, 0)]).await.unwrap();
    // Together, these exceed one response.
    stores.report(0, (3..=8).map(|number| frame(100 - number, number, 4_000))).await.unwrap();
    stores.report(0, vec![Kind::Lines(lines(1)); 4_500]).await.unwrap();
    assert_eq!(stores.hand_over().await, Handover::Done);
    for index in [1, 2] {
        assert_eq!(stores.requests_in(index, 100 * day * 1_000).await, 8);
        assert_eq!(stores.requests_in(index, 110_000).await, 6);
        assert_eq!(stores.lines_in(index, Log::Access).await, 4_500);
    }
}

#[tokio::test(start_paused = true)]
async fn a_stage_retains_the_output_of_its_functions() {
    let stores = Stores::open(&[0, 0, 0, 0, 0]);
    let mut output = Lines { function_name: "f".into(), log: Log::Execution.into(), ..lines(1) };
    output.heads[0].function = Some(Default::default());
    stores.report(0, vec![Kind::FunctionLines(output); 50]).await.unwrap();
    assert_eq!(stores.lines_in(0, Log::Execution).await, 50);
    assert_eq!(stores.hand_over().await, Handover::Done);
    let mut copies = 0;
    for index in 1..5 {
        copies += stores.lines_in(index, Log::Execution).await;
    }
    assert_eq!(copies, 2 * 50);
}

#[tokio::test(start_paused = true)]
async fn copying_is_limited_to_its_rate() {
    let stores = Stores::open(&[0, 0]);
    stores.report(0, vec![Kind::Lines(lines(1 << 20)); 24]).await.unwrap();
    let start = Instant::now();
    assert_eq!(stores.hand_over().await, Handover::Done);
    let least = Duration::from_secs((24 << 20) / COPIED_BYTES_PER_SECOND);
    assert!((least..2 * least).contains(&start.elapsed()), "{:?}", start.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_leaving_node_rejects_reports_until_its_removal_is_abandoned() {
    let stores = Stores::open(&[0, 0]);
    assert_eq!(stores.hand_over().await, Handover::Done);
    assert!(stores.report(0, [frame(1, 1, 0)]).await.is_err());
    tokio::time::advance(Duration::from_secs(16)).await;
    stores.report(0, [frame(1, 1, 0)]).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_handover_fails_if_the_remaining_disk_is_full() {
    let stores = Stores::open(&[0, u64::MAX]);
    stores.report(0, [frame(1, 1, 0)]).await.unwrap();
    assert_eq!(stores.hand_over().await, Handover::Failed("the disk of control node n1 is nearly full".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_copies_what_only_one_store_received_before_its_election() {
    let stores = Stores::open(&[0, 0]);
    let lead = || timeout(Duration::from_secs(5), CopyRepair::default().run(stores.clone()));
    lead().await.expect_err("the repair never ends");
    stores.report(0, [frame(1, 1, 0), Kind::Lines(lines(1))]).await.unwrap();
    lead().await.expect_err("the repair never ends");
    assert_eq!(stores.requests_in(1, 110_000).await, 1);
    assert_eq!(stores.lines_in(1, Log::Access).await, 1);
}
