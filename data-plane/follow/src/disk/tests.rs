//! Tests of the writer of the last-good copy.

use sluice_model::{Revision, RowHasher};
use sluice_proto::{raft::Table, sync::Row};
use sluice_telemetry::{Metrics, bound, metric};

use super::*;
use crate::{
    last_good::ClusterMetadata,
    row_store::{RowStore, StoredRow},
};

/// The configuration rows and revision number of a simulated node.
struct Node {
    rows: RowStore,
    number: u64,
}

impl Node {
    fn base(&self) -> BaseCopy {
        let facts = ClusterMetadata {
            cluster_id: "cluster".into(),
            lookup_key: [1; 32],
            credential_keys: vec![],
            control_addresses: vec![],
        };
        BaseCopy::of(facts, Revision::new("g", self.number), &self.rows)
    }

    /// Changes one row and queues the change. Returns whether the writer requested a full copy.
    fn change(&mut self, disk: &Disk, value_bytes: usize) -> bool {
        let from = self.number;
        let to = self.number + 1;
        let value = vec![u8::try_from(to % 251).unwrap(); value_bytes];
        self.rows.put(Table::Plan, StoredRow::new(b"row", &value).unwrap());
        self.number = to;
        let revision = |number| Some(Revision::new("g", number).into());
        let delta = Delta {
            from: revision(from),
            to: revision(to),
            rows: vec![Row { table: Table::Plan as i32, key: "row".into(), number: to, value: value.into() }],
            tombstones: vec![],
            digest: self.rows.digest().to_bytes().to_vec().into(),
            last: true,
        };
        let mut whole = false;
        disk.persist(Some(Arc::new(delta)), || {
            whole = true;
            self.base()
        });
        whole
    }
}

fn node() -> Node {
    Node { rows: RowStore::new(RowHasher::new("cluster", "g")), number: 1 }
}

#[test]
fn saved_changes_survive_a_restart_and_later_ones_are_appended() {
    let directory = tempfile::tempdir().unwrap();
    let mut node = node();
    let disk = Disk::start(LastGood::open(directory.path()).unwrap(), Start::Nothing, Counter::noop(), ThreadMode::Own)
        .unwrap();
    assert!(node.change(&disk, 10), "a first copy is whole");
    assert!(!node.change(&disk, 10));
    disk.stop();
    let loaded = LastGood::open(directory.path()).unwrap().load("cluster").unwrap();
    assert_eq!(loaded.replica.digest(), node.rows.digest());
    let disk = Disk::start(
        LastGood::open(directory.path()).unwrap(),
        Start::Base(loaded.base_bytes),
        Counter::noop(),
        ThreadMode::Own,
    )
    .unwrap();
    assert!(!node.change(&disk, 10), "later changes are appended");
    disk.stop();
    let loaded = LastGood::open(directory.path()).unwrap().load("cluster").unwrap();
    assert_eq!(loaded.replica.revision().unwrap().number, 4);
}

#[test]
fn deltas_that_outgrow_the_base_are_folded_into_a_new_one() {
    let directory = tempfile::tempdir().unwrap();
    let mut node = node();
    let disk = Disk::start(LastGood::open(directory.path()).unwrap(), Start::Nothing, Counter::noop(), ThreadMode::Own)
        .unwrap();
    node.change(&disk, 10);
    let value_bytes = 8 * 1024;
    let folded = (0..200).filter(|_| {
        while disk.waiting.load(Ordering::Acquire) > 0 {
            std::thread::yield_now();
        }
        node.change(&disk, value_bytes)
    });
    let folded = folded.count() as u64;
    disk.stop();
    // The base is rewritten after 33 deltas, which is just over 256 KiB.
    assert_eq!(folded, 200 / (FOLD_BYTES_MIN / value_bytes as u64 + 1));
    let deltas = std::fs::metadata(directory.path().join("last-good.delta")).unwrap().len();
    assert!(deltas <= FOLD_BYTES_MIN + 9 * 1024, "{deltas}");
    let loaded = LastGood::open(directory.path()).unwrap().load("cluster").unwrap();
    assert_eq!(loaded.replica.digest(), node.rows.digest());
}

#[test]
fn a_queue_overflow_causes_a_new_base_once_the_disk_catches_up() {
    let directory = tempfile::tempdir().unwrap();
    let mut node = node();
    let metrics = Metrics::new();
    let full = metrics.counter(&metric::BOUNDS_HIT, &[bound::DISK_QUEUE]);
    let disk = Disk::start(LastGood::open(directory.path()).unwrap(), Start::Nothing, full, ThreadMode::Own).unwrap();
    node.change(&disk, 10);
    disk.waiting.fetch_add(QUEUE_MAX, Ordering::AcqRel);
    assert!(!node.change(&disk, 10), "nothing is handed to a disk that is busy");
    assert!(metrics.render().contains("sluice_bounds_hit_total{kind=\"disk_queue\"} 1"), "{}", metrics.render());
    disk.waiting.fetch_sub(QUEUE_MAX, Ordering::AcqRel);
    assert!(node.change(&disk, 10));
    assert!(!node.change(&disk, 10));
    disk.stop();
    let loaded = LastGood::open(directory.path()).unwrap().load("cluster").unwrap();
    assert_eq!(loaded.replica.digest(), node.rows.digest());
}

#[test]
fn a_failed_base_write_is_retried_with_the_next_change() {
    let directory = tempfile::tempdir().unwrap();
    let copy = LastGood::open(directory.path()).unwrap();
    std::fs::create_dir(directory.path().join("last-good.base.new")).unwrap();
    let mut node = node();
    let disk = Disk::start(copy, Start::Nothing, Counter::noop(), ThreadMode::Own).unwrap();
    node.change(&disk, 10);
    while !disk.wants_base.load(Ordering::Acquire) {
        std::thread::yield_now();
    }
    assert!(node.change(&disk, 10), "nothing is appended to what is not there");
    disk.stop();
    assert!(LastGood::open(directory.path()).unwrap().load("cluster").is_none());
}

#[test]
fn a_failed_write_leaves_no_older_revision_to_restart_from() {
    let directory = tempfile::tempdir().unwrap();
    let open = || LastGood::open(directory.path()).unwrap();
    let disk = Disk::start(open(), Start::Nothing, Counter::noop(), ThreadMode::Shared).unwrap();
    let mut node = node();
    node.change(&disk, 10);
    assert!(open().load("cluster").is_some());

    let deltas = directory.path().join("last-good.delta");
    std::fs::remove_file(&deltas).unwrap();
    std::os::unix::fs::symlink("/dev/full", &deltas).unwrap();
    node.change(&disk, 10);
    assert!(disk.last_error().is_some());
    assert!(!open().exists());

    disk.catch_up(|| node.base());
    assert_eq!(open().load("cluster").unwrap().replica.digest(), node.rows.digest());
}

#[test]
fn failed_and_skipped_changes_are_saved_without_another_change() {
    let directory = tempfile::tempdir().unwrap();
    let open = || LastGood::open(directory.path()).unwrap();
    let obstacle = directory.path().join("last-good.base.new");
    std::fs::create_dir(&obstacle).unwrap();
    let disk = Disk::start(open(), Start::Nothing, Counter::noop(), ThreadMode::Shared).unwrap();
    let mut node = node();
    node.change(&disk, 10);
    std::fs::remove_dir(obstacle).unwrap();
    node.change(&disk, 10);
    assert!(disk.last_error().is_some());
    disk.catch_up(|| node.base());
    assert_eq!((open().load("cluster").unwrap().replica.digest(), disk.last_error()), (node.rows.digest(), None));

    disk.waiting.store(QUEUE_MAX, Ordering::Release);
    node.change(&disk, 10);
    disk.waiting.store(0, Ordering::Release);
    disk.catch_up(|| node.base());
    assert_eq!(open().load("cluster").unwrap().replica.digest(), node.rows.digest());
    disk.catch_up(|| panic!("a current copy is not rewritten"));
}

/// Returns a `Disk` whose writes are never performed, and the receiver on which they queue up.
fn stalled_disk() -> (Disk, Receiver<DiskWork>) {
    let (work, queue) = channel();
    let mode = WriterMode::Thread(work, std::thread::spawn(|| ()));
    (
        Disk {
            mode,
            wants_base: Arc::default(),
            waiting: Arc::default(),
            full: Counter::noop(),
            last_error: Arc::default(),
        },
        queue,
    )
}

#[test]
fn thousands_of_changes_wait_for_a_slow_base_without_causing_another() {
    let (disk, queue) = stalled_disk();
    let mut node = node();
    assert!((0..5_000).all(|_| !node.change(&disk, 100)));
    assert_eq!(queue.try_iter().count(), 5_000);
    assert!(!disk.wants_base.load(Ordering::Acquire));
}

#[test]
fn deltas_that_are_queued_before_a_fold_do_not_request_another() {
    let directory = tempfile::tempdir().unwrap();
    let copy = LastGood::open(directory.path()).unwrap();
    let disk = Disk::start(copy, Start::Base(0), Counter::noop(), ThreadMode::Shared).unwrap();
    let WriterMode::Here(writer) = &disk.mode else { panic!("the disk has a thread") };
    let (stalled, queue) = stalled_disk();
    let mut node = node();
    for _ in 0..100 {
        node.change(&stalled, 8 * 1024);
    }
    let mut requests = 0;
    for work in queue.try_iter() {
        writer.lock().unwrap().write(work).unwrap();
        requests += usize::from(disk.wants_base.swap(false, Ordering::AcqRel));
    }
    assert_eq!(requests, 1);
}
