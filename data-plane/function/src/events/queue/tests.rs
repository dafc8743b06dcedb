use bytes::Bytes;
use sluice_model::{AwsAccount, Digest};
use sluice_pipeline::{LocalEvent, NotQueued};
use sluice_proto::model::{EventInvokeConfig, Function};
use sluice_telemetry::Metrics;
use tempfile::TempDir;
use tokio::sync::mpsc;

use super::*;
use crate::Logs;
use crate::events::record::unix_time;

const FAILED: Outcome = Outcome::Failed(Bytes::new());
const RETURNED: Outcome = Outcome::Returned(Bytes::new());

struct Fixture {
    queue: EventQueue,
    backlog: Backlog,
    logs: Logs,
    metrics: Metrics,
    began: Instant,
    directory: TempDir,
    store: EventStore,
    stored: mpsc::Receiver<AsyncEvent>,
    records: Vec<Record>,
    /// The present owner of all functions, or `None` if they are deleted.
    owner: Option<OwnerId>,
    /// The settings of the alias `live`.
    config: EventInvokeConfig,
    qualifier: Option<Arc<str>>,
}

fn team(name: &str) -> OwnerId {
    OwnerId::for_new_team(name, "1")
}

fn function(name: &str, processes: i32) -> Arc<LocalFunction> {
    let document =
        Function { function_name: name.into(), reserved_concurrent_executions: Some(processes), ..Function::default() };
    Arc::new(LocalFunction {
        digest: Digest::of(name.as_bytes()),
        document,
        account: AwsAccount::default(),
        version: LATEST.into(),
    })
}

impl Fixture {
    fn new() -> Self {
        Self::open(tempfile::tempdir().unwrap())
    }

    /// Starts again from the files, `seconds` later on the system clock. Only the function `mail` still exists.
    fn restart(self, seconds: u64) -> Self {
        tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(self.store.close());
        let mut next = Self { owner: self.owner, config: self.config, ..Self::open(self.directory) };
        next.restore(seconds);
        next
    }

    fn restore(&mut self, seconds: u64) {
        let find = |record: &Record| self.owner.clone().zip((record.function == "mail").then(|| function("mail", 2)));
        let now = (self.began, unix_time() + Duration::from_secs(seconds));
        self.queue.restore(&mut self.records, find, (&self.backlog, &self.store), now);
    }

    fn open(directory: TempDir) -> Self {
        let (sender, stored) = mpsc::channel(1);
        let (store, records) = EventStore::open(directory.path().join("events"), sender);
        let logs = Logs::default();
        let metrics = Metrics::new();
        let backlog = Backlog::new(logs.clone(), &metrics);
        Self {
            queue: EventQueue::default(),
            backlog,
            logs,
            metrics,
            began: Instant::now(),
            directory,
            store,
            stored,
            records,
            owner: Some(team("shop")),
            config: EventInvokeConfig::default(),
            qualifier: None,
        }
    }

    fn push(&mut self, name: &str, bytes: usize) -> Result<(), NotQueued> {
        let payload = vec![b'1'; bytes].into();
        let request_id = "id".to_owned();
        let event = LocalEvent { payload, request_id, qualifier: self.qualifier.clone(), ..LocalEvent::default() };
        let admitted = self.backlog.admit(self.owner.clone().unwrap(), &function(name, 2), event);
        let event = admitted.map_err(|reason| self.backlog.reject(reason))?;
        self.store.write(event).blocking_recv().unwrap()?;
        self.queue.push(self.stored.try_recv().unwrap(), self.began);
        Ok(())
    }

    /// Runs the events that can start at `second`, and returns their number.
    fn run(&mut self, second: u64, outcome: &Outcome) -> usize {
        let now = self.began + Duration::from_secs(second);
        self.queue.release_due(now);
        let current = |name: &str, _: &str| {
            let mut latest = Arc::into_inner(function(name, 2))?;
            latest.document.event_invoke_configs.insert("live".into(), self.config.clone());
            Some((self.owner.clone()?, Arc::new(latest)))
        };
        let started = self.queue.start(current, |_| 0, now);
        let count = started.len();
        started.into_iter().for_each(|(_, event)| self.queue.finish(event, outcome, now));
        count
    }

    /// Returns the counts of accepted, rejected, retried, succeeded and dropped events.
    fn counts(&self) -> [u64; 5] {
        let page = self.metrics.render();
        ["accepted", "rejected", "retried", "succeeded", "dropped"].map(|outcome| {
            let series = format!("sluice_function_async_events_total{{outcome=\"{outcome}\"}} ");
            page.lines().find_map(|line| line.strip_prefix(&series)).unwrap().parse().unwrap()
        })
    }

    fn last_log(&self) -> String {
        self.logs.of("mail").pop().unwrap().message
    }
}

#[test]
fn a_failed_event_is_retried_after_one_and_two_minutes_and_then_dropped() {
    let mut fixture = Fixture::new();
    fixture.push("mail", 2).unwrap();
    assert_eq!([0, 59, 60, 179, 180, 999].map(|second| fixture.run(second, &FAILED)), [1, 0, 1, 0, 1, 0]);
    assert_eq!(fixture.counts(), [1, 0, 2, 0, 1]);
    assert!(fixture.last_log().ends_with("the function failed 3 times"));
}

#[test]
fn throttling_is_no_attempt_but_an_event_expires() {
    let mut fixture = Fixture::new();
    fixture.push("mail", 2).unwrap();
    assert_eq!([0, 1, 2, 3, 6 * 3600].map(|second| fixture.run(second, &Outcome::Throttled)), [1, 1, 1, 1, 0]);
    assert_eq!(fixture.counts(), [1, 0, 0, 0, 1]);
    assert!(fixture.last_log().ends_with("6 hours"));
}

#[test]
fn events_start_within_the_concurrency_of_the_current_function() {
    let mut fixture = Fixture::new();
    (0..7).for_each(|_| fixture.push("mail", 2).unwrap());
    assert_eq!(fixture.run(0, &RETURNED), 2);
    let raised = |_: &str, _: &str| Some((team("shop"), function("mail", 4)));
    let running = fixture.queue.start(raised, |_| 0, fixture.began);
    assert_eq!((running.len(), fixture.queue.start(raised, |_| 0, fixture.began).len()), (4, 0));
    drop((running, std::mem::take(&mut fixture.queue)));
    assert_eq!(fixture.counts(), [7, 0, 0, 2, 0]);
    assert_eq!(fixture.restart(0).counts(), [5, 0, 0, 0, 0], "running and queued events survive a restart");
}

#[test]
fn a_restart_preserves_attempts_and_retry_delays() {
    let mut fixture = Fixture::new();
    fixture.push("mail", 2).unwrap();
    assert_eq!([0, 60].map(|second| fixture.run(second, &FAILED)), [1, 1]);
    let mut fixture = fixture.restart(20);
    assert_eq!([0, 100, 999].map(|second| fixture.run(second, &FAILED)), [0, 1, 0]);
    assert!(fixture.last_log().ends_with("the function failed 3 times"));
    assert_eq!(fixture.restart(0).counts(), [0; 5]);
}

#[test]
fn a_restart_preserves_the_age_even_of_events_whose_function_is_missing() {
    let mut fixture = Fixture::new();
    ["mail", "deleted"].into_iter().for_each(|name| fixture.push(name, 2).unwrap());
    let mut fixture = fixture.restart(5 * 3600);
    assert_eq!([0, 3600].map(|second| fixture.run(second, &Outcome::Throttled)), [1, 0]);
    assert_eq!(fixture.records.len(), 1);
    let fixture = fixture.restart(6 * 3600);
    assert_eq!((fixture.records.len(), fixture.counts()), (0, [0, 0, 0, 0, 1]));
}

#[test]
fn a_full_queue_rejects_events_until_some_finish() {
    let mut fixture = Fixture::new();
    (0..1_000).for_each(|_| fixture.push("mail", 0).unwrap());
    assert_eq!((fixture.push("mail", 0), fixture.push("other", 0)), (Err(NotQueued::Full), Ok(())));
    assert_eq!((fixture.push("large", 64 << 20), fixture.push("other", 1)), (Ok(()), Err(NotQueued::Full)));
    assert_eq!(fixture.run(0, &RETURNED), 4);
    assert_eq!(fixture.push("mail", 1), Ok(()));
    assert_eq!(fixture.counts(), [1_003, 2, 0, 4, 0]);
}

#[test]
fn an_event_is_dropped_once_its_owner_has_lost_the_function() {
    for owner in [None, Some(team("bank")), Some(OwnerId::for_new_team("shop", "2")), Some(OwnerId::platform())] {
        let mut fixture = Fixture::new();
        fixture.push("mail", 2).unwrap();
        let end = if owner.is_none() { 60 } else { AGE_MAX.as_secs() };
        fixture.owner = owner;
        assert_eq!([0, end].map(|second| fixture.run(second, &RETURNED)), [0, 0]);
        assert_eq!(fixture.counts(), [1, 0, 0, 0, 1]);
        assert!(fixture.logs.of("mail").is_empty());
    }
}

#[test]
fn the_event_of_a_moved_function_is_reported_and_runs_if_it_moves_back() {
    let mut fixture = Fixture::new();
    fixture.push("mail", 2).unwrap();
    let owner = fixture.owner.replace(team("bank"));
    assert_eq!(fixture.run(3_600, &RETURNED), 0);
    assert!(fixture.queue.errors().concat().starts_with("function mail: "));
    fixture.owner = owner;
    assert_eq!((fixture.run(3_601, &RETURNED), fixture.queue.errors().len()), (1, 0));
}

#[test]
fn a_new_event_waits_for_the_node_to_learn_of_its_function() {
    let mut fixture = Fixture::new();
    fixture.push("mail", 2).unwrap();
    let owner = fixture.owner.take();
    assert_eq!(fixture.run(59, &RETURNED), 0);
    fixture.owner = owner;
    assert_eq!(fixture.run(60, &RETURNED), 1);
}

#[test]
fn a_stored_event_is_resumed_only_for_its_owner() {
    let mut fixture = Fixture::new();
    fixture.push("mail", 2).unwrap();
    fixture.owner = Some(team("bank"));
    let mut fixture = fixture.restart(0);
    assert_eq!((fixture.run(0, &RETURNED), fixture.records.len()), (0, 1));
    fixture.owner = Some(team("shop"));
    fixture.restore(0);
    assert_eq!(fixture.run(0, &RETURNED), 1);
}

#[test]
fn an_event_without_an_owner_is_not_resumed_for_a_team_that_creates_its_function_later() {
    for (at_start, expected) in [(Some(team("bank")), 1), (None, 0)] {
        let mut fixture = Fixture::new();
        fixture.push("mail", 2).unwrap();
        fixture.owner = None;
        let mut fixture = fixture.restart(0);
        fixture.records[0].owner.clear();
        for owner in [at_start, Some(team("bank"))] {
            fixture.owner = owner;
            fixture.restore(0);
        }
        assert_eq!(fixture.run(0, &RETURNED), expected);
    }
}

#[test]
fn the_settings_of_the_invoked_qualifier_limit_retries_and_age_also_after_a_restart() {
    for (qualifier, retries, age, expected, reason) in [
        ("live", Some(0), None, [1, 0, 0], "has no retries"),
        ("live", Some(1), None, [1, 1, 0], "failed 2 times"),
        ("live", None, Some(100), [1, 1, 0], "maximum age"),
        ("live", None, Some(60), [1, 0, 0], "maximum age"),
        ("beta", Some(0), Some(60), [1, 1, 1], "failed 3 times"),
    ] {
        for restarts in [false, true] {
            let mut fixture = Fixture { qualifier: Some(qualifier.into()), ..Fixture::new() };
            fixture.config.maximum_retry_attempts = retries;
            fixture.config.maximum_event_age_in_seconds = age;
            fixture.push("mail", 2).unwrap();
            let mut fixture = if restarts { fixture.restart(0) } else { fixture };
            assert_eq!([0, 60, 180].map(|second| fixture.run(second, &FAILED)), expected, "{reason}");
            assert!(fixture.last_log().ends_with(reason), "{}", fixture.last_log());
        }
    }
}

#[test]
fn lowered_retries_apply_to_an_event_that_awaits_one() {
    let mut fixture = Fixture { qualifier: Some("live".into()), ..Fixture::new() };
    fixture.push("mail", 2).unwrap();
    assert_eq!(fixture.run(0, &FAILED), 1);
    fixture.config.maximum_retry_attempts = Some(0);
    assert_eq!((fixture.run(60, &FAILED), fixture.counts()), (0, [1, 0, 1, 0, 1]));
}

fn with_failure_destination() -> Fixture {
    let mut fixture = Fixture { qualifier: Some("live".into()), ..Fixture::new() };
    fixture.config.on_failure = Some("arn:aws:sqs:eu-west-1:123456789012:failed".into());
    fixture
}

#[test]
fn an_event_that_fails_or_expires_stays_pending_for_its_delivery() {
    for (outcome, age, expected) in [
        (RETURNED, None, None),
        (FAILED, None, Some((Condition::RetriesExhausted, 3))),
        (FAILED, Some(100), Some((Condition::EventAgeExceeded, 2))),
        (Outcome::Throttled, Some(100), Some((Condition::EventAgeExceeded, 0))),
    ] {
        let mut fixture = with_failure_destination();
        fixture.config.maximum_event_age_in_seconds = age;
        fixture.push("mail", 2).unwrap();
        for second in [0, 60, 180] {
            fixture.run(second, &outcome);
        }
        let completion = fixture.queue.deliveries.first().map(|delivery| &delivery.completion);
        assert_eq!(completion.map(|completion| (completion.condition, completion.attempts)), expected);
        assert_eq!(fixture.backlog.pending(), usize::from(expected.is_some()));
    }
}

#[test]
fn an_event_that_expires_while_the_node_is_down_is_delivered_also_after_another_restart() {
    let mut fixture = with_failure_destination();
    fixture.push("mail", 2).unwrap();
    let mut fixture = fixture.restart(7 * 3600);
    assert_eq!(fixture.run(0, &RETURNED), 0);
    let Delivery { event, completion } = fixture.queue.deliveries.pop().unwrap();
    assert_eq!(completion.condition, Condition::EventAgeExceeded);
    tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(event.save(&completion));
    let mut fixture = fixture.restart(0);
    assert_eq!(fixture.run(0, &RETURNED), 0);
    assert_eq!(fixture.queue.deliveries.pop().unwrap().completion, completion);
}

#[test]
fn failing_deliveries_leave_half_of_the_queue_to_new_events() {
    let mut fixture = with_failure_destination();
    (0..3).for_each(|_| fixture.push("mail", 11 << 20).unwrap());
    fixture.run(6 * 3600, &FAILED);
    let mut events: Vec<_> = fixture.queue.deliveries.drain(..).map(|delivery| delivery.event).collect();
    assert_eq!(events.iter_mut().map(AsyncEvent::try_mark_failing).collect::<Vec<_>>(), [true, true, false]);
    events.remove(0).finish();
    assert!(events.iter_mut().all(AsyncEvent::try_mark_failing));
}

#[test]
fn a_retry_follows_its_alias_and_never_runs_a_deleted_version() {
    let mut fixture = Fixture { qualifier: Some("live".into()), ..Fixture::new() };
    fixture.push("mail", 2).unwrap();
    fixture.run(0, &FAILED);
    let mut retry = |second, live: Option<&str>| {
        let now = fixture.began + Duration::from_secs(second);
        let current = |name: &str, qualifier: &str| {
            let version = if qualifier == LATEST { LATEST } else { live? }.into();
            Some((team("shop"), Arc::new(LocalFunction { version, ..Arc::into_inner(function(name, 2))? })))
        };
        fixture.queue.release_due(now);
        let (function, event) = fixture.queue.start(current, |_| 0, now).pop()?;
        fixture.queue.finish(event, &FAILED, now);
        Some(function.version.clone())
    };
    assert_eq!(retry(60, Some("2")).as_deref(), Some("2"));
    assert_eq!(retry(180, None), None);
    assert!(fixture.last_log().ends_with(VERSION_DELETED));
}
