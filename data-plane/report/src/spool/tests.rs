use std::{
    fs::{self, File},
    path::PathBuf,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use sluice_proto::telemetry::{Frame, LineHead, Lines};
use sluice_telemetry::Metrics;
use tempfile::TempDir;

use super::*;

/// A spool size that results in 64 KiB segments.
const SMALL: u64 = 1 << 20;

fn open(directory: &TempDir, bytes_max: u64) -> Spool {
    Spool::open(directory.path(), bytes_max, 2, Meters::register(&Metrics::new())).unwrap()
}

/// Shuts the spool down cleanly. Merely dropping a spool simulates a crash.
fn stop(spool: Spool) {
    spool.files.borrow_mut().end();
}

/// Writes records of some 10 KiB each.
fn fill(spool: &Spool, count: usize) {
    for _ in 0..count {
        spool.append(Kind::Lines(Lines { text: vec![b'x'; 10 * 1024].into(), ..Lines::default() }));
        spool.write();
    }
}

/// Reads and acknowledges the reader's remaining records, and returns their sequence numbers.
fn rest(spool: &Spool, reader: usize) -> Vec<u64> {
    let mut numbers = Vec::new();
    loop {
        let batch = spool.files.borrow().read(reader);
        let Some(batch) = batch else { return numbers };
        numbers.extend(batch.records.iter().map(|record| record.sequence));
        spool.files.borrow_mut().cursors[reader].advance(&batch);
    }
}

fn files(directory: &TempDir) -> usize {
    let names = fs::read_dir(directory.path()).unwrap().map(|entry| entry.unwrap().file_name());
    names.filter(|name| name.to_string_lossy().ends_with(".records")).count()
}

#[test]
fn records_are_reread_until_acknowledged_and_the_cursor_survives_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let spool = open(&directory, SMALL);
    fill(&spool, 90);
    let first = |spool: &Spool| spool.files.borrow().read(0).unwrap();
    let batch = first(&spool);
    let again = first(&spool);
    assert_eq!((batch.records[0].sequence, batch.last), (1, again.last));
    assert!(batch.last < 50, "it fits into a message: {}", batch.last);
    spool.acknowledge(0, &batch);
    let id = spool.id_of(&batch);
    stop(spool);
    let spool = open(&directory, SMALL);
    assert_eq!(spool.id_of(&first(&spool)), id);
    assert_eq!(rest(&spool, 0), (batch.last + 1..=90).collect::<Vec<_>>());
}

#[test]
fn cached_records_are_the_same_as_those_in_the_files() {
    let reports = |evict: fn(&mut Files)| {
        let directory = tempfile::tempdir().unwrap();
        let spool = open(&directory, 16 * SMALL);
        let mut reports = Vec::new();
        // The larger counts exceed a report, a file and the cache.
        for count in [1, 3, 70, 2, 300, 1] {
            fill(&spool, count);
            // Not written yet, so not readable.
            spool.append(Kind::Frame(Frame::default()));
            evict(&mut spool.files.borrow_mut());
            while let Some(batch) = { spool.files.borrow().read(0) } {
                spool.acknowledge(0, &batch);
                reports.push(batch.records);
            }
        }
        reports
    };
    let cached = reports(|_| {});
    assert_eq!(cached.iter().map(Vec::len).sum::<usize>(), 377 + 5);
    assert!(cached == reports(|files| files.recent.remove_through(u64::MAX)));
}

#[test]
fn frame_and_record_numbers_continue_after_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    for start in 0..3 {
        let spool = open(&directory, SMALL);
        // The last file holds no frame.
        spool.append(Kind::Frame(Frame::default()));
        fill(&spool, 7);
        let batch = spool.files.borrow().read(1).unwrap();
        let record = &batch.records[0];
        let Some(Kind::Frame(frame)) = &record.kind else { panic!("{record:?}") };
        assert_eq!((record.sequence, frame.number), (start * 8 + 1, start + 1));
        rest(&spool, 1);
        stop(spool);
    }
}

#[test]
fn a_crash_is_reported_as_a_gap_in_frames_and_logs() {
    let directory = tempfile::tempdir().unwrap();
    let read_records = |spool: &Spool| {
        let batch = spool.files.borrow().read(0).unwrap();
        spool.acknowledge(0, &batch);
        let describe = |record: Record| match record.kind {
            Some(Kind::Frame(frame)) => format!("frame {}", frame.number),
            Some(Kind::Lines(lines)) => {
                let ago = SystemTime::now().duration_since(UNIX_EPOCH + Duration::from_millis(lines.lost_ms)).unwrap();
                assert!(lines.killed && ago < Duration::from_secs(3_600), "{lines:?}");
                format!("{:?}", lines.log())
            }
            other => panic!("unexpected record {other:?}"),
        };
        batch.records.into_iter().map(describe).collect::<Vec<_>>()
    };
    let frame = |spool: &Spool| {
        spool.append(Kind::Frame(Frame::default()));
        spool.write();
    };
    let first = open(&directory, SMALL);
    frame(&first);
    assert_eq!(read_records(&first), ["frame 1"]);
    drop(first);
    let second = open(&directory, SMALL);
    frame(&second);
    assert_eq!(read_records(&second), ["Access", "Execution", "frame 3"]);
    stop(second);
    let third = open(&directory, SMALL);
    frame(&third);
    assert_eq!(read_records(&third), ["frame 4"]);
}

#[test]
fn acknowledged_sequence_numbers_are_not_reused_after_a_power_loss() {
    let directory = tempfile::tempdir().unwrap();
    let spool = open(&directory, SMALL);
    fill(&spool, 9);
    rest(&spool, 0);
    drop(spool);
    let records = fs::read_dir(directory.path()).unwrap().map(|entry| entry.unwrap().path());
    records.filter(|path| path.extension().is_some()).for_each(|path| fs::write(path, "").unwrap());
    let spool = open(&directory, SMALL);
    fill(&spool, 2);
    // Two of the records are crash markers.
    assert_eq!(rest(&spool, 0), [10, 11, 12, 13]);
}

#[test]
fn a_truncated_record_is_skipped_and_intact_ones_are_read() {
    let directory = tempfile::tempdir().unwrap();
    let spool = open(&directory, SMALL);
    fill(&spool, 3);
    drop(spool);
    let file = fs::read_dir(directory.path()).unwrap().map(|entry| entry.unwrap().path());
    let file = file.into_iter().find(|path| path.extension().is_some()).unwrap();
    let bytes = fs::read(&file).unwrap();
    for (cut, whole) in [(1, 2), (bytes.len() / 2, 1), (bytes.len() - 5, 0)] {
        fs::write(&file, &bytes[..bytes.len() - cut]).unwrap();
        let spool = open(&directory, SMALL);
        fill(&spool, 2);
        // Two of the records are crash markers.
        assert_eq!(rest(&spool, 0), (1..=whole + 4).collect::<Vec<_>>(), "{cut} bytes are gone");
        drop(spool);
        let others = fs::read_dir(directory.path()).unwrap().map(|entry| entry.unwrap().path());
        let is_retained = |path: &PathBuf| *path == file || path.ends_with("id") || path.ends_with("writing");
        others.filter(|path| !is_retained(path)).for_each(|path| fs::remove_file(path).unwrap());
    }
}

#[test]
fn a_full_spool_drops_the_oldest_records_and_counts_the_unread_ones() {
    let directory = tempfile::tempdir().unwrap();
    let spool = open(&directory, SMALL);
    fill(&spool, 50);
    assert_eq!(rest(&spool, 0).len(), 50);
    fill(&spool, 450);
    let dropped = spool.dropped();
    assert_eq!(rest(&spool, 1), (dropped + 1..=500).collect::<Vec<_>>());
    assert!((380..450).contains(&dropped), "{dropped}");
    let bytes: u64 =
        fs::read_dir(directory.path()).unwrap().map(|entry| entry.unwrap().metadata().unwrap().len()).sum();
    assert!((SMALL * 3 / 4..SMALL + 20 * 1024).contains(&bytes), "{bytes}");
}

#[test]
fn a_file_is_deleted_after_both_readers_acknowledge_it() {
    let directory = tempfile::tempdir().unwrap();
    let spool = open(&directory, SMALL);
    fill(&spool, 60);
    let many = files(&directory);
    assert!(many > 5 && spool.waiting_bytes() > 600 * 1024);
    rest(&spool, 0);
    fill(&spool, 1);
    assert_eq!(files(&directory), many, "the other has none of it");
    rest(&spool, 1);
    fill(&spool, 1);
    assert_eq!((files(&directory), spool.dropped()), (1, 0));
    let waiting = spool.waiting_bytes();
    assert!((20..21).contains(&(waiting / 1024)), "the first reader lacks two records: {waiting}");
}

/// Writes one log line and one metrics record with the timestamp `second`.
fn second(spool: &Spool, second: u64) {
    let heads = vec![LineHead { time_ms: second * 1_000 + 500, ..LineHead::default() }];
    spool.append(Kind::Lines(Lines { api_id: "pets".into(), heads, ..Lines::default() }));
    spool.append(Kind::Frame(Frame { second, ..Frame::default() }));
    spool.write();
}

/// Reads and acknowledges the reader's remaining records. Returns the numbers of the metrics records, and the reports of lost log lines.
fn read_frames_and_gaps(spool: &Spool, reader: usize) -> (Vec<u64>, Vec<(u64, u64)>) {
    let mut frames = Vec::new();
    let mut lost = Vec::new();
    while let Some(batch) = { spool.files.borrow().read(reader) } {
        for record in &batch.records {
            match &record.kind {
                Some(Kind::Frame(frame)) => frames.push(frame.number),
                Some(Kind::Lines(lines)) if lines.lost > 0 => lost.push((lines.lost_ms, lines.lost)),
                _ => {}
            }
        }
        spool.acknowledge(reader, &batch);
    }
    (frames, lost)
}

#[test]
fn on_a_full_disk_frames_are_read_from_memory_and_lost_lines_are_reported() {
    let directory = tempfile::tempdir().unwrap();
    let spool = open(&directory, SMALL);
    second(&spool, 1);
    // A disk that is always full.
    let full = File::options().write(true).open("/dev/full").unwrap();
    let file = std::mem::replace(&mut spool.files.borrow_mut().file, Ok(full));
    second(&spool, 2);
    second(&spool, 3);
    assert_eq!(read_frames_and_gaps(&spool, 0), (vec![1, 2, 3], vec![(2_500, 1)]));
    second(&spool, 4);
    assert_eq!(read_frames_and_gaps(&spool, 0), (vec![4], vec![(3_500, 1)]));
    spool.files.borrow_mut().file = file;
    second(&spool, 5);
    assert_eq!(read_frames_and_gaps(&spool, 0), (vec![5], vec![(4_500, 1)]));
    assert_eq!(
        read_frames_and_gaps(&spool, 1),
        (vec![1, 2, 3, 4, 5], vec![(2_500, 1), (3_500, 1), (4_500, 1)]),
        "none twice"
    );
    assert_eq!(spool.dropped(), 3);
}

#[test]
fn numbers_of_unwritten_frames_are_not_reused() {
    let directory = tempfile::tempdir().unwrap();
    let spool = open(&directory, SMALL);
    spool.files.borrow_mut().file = File::options().write(true).open("/dev/full");
    (1..=9).for_each(|at| second(&spool, at));
    assert_eq!(read_frames_and_gaps(&spool, 0).0.len(), 9);
    drop(spool);
    let spool = open(&directory, SMALL);
    second(&spool, 10);
    assert_eq!(read_frames_and_gaps(&spool, 0).0, [11], "10 is of the second in which it was killed");
}

#[test]
fn frames_in_memory_are_limited() {
    let directory = tempfile::tempdir().unwrap();
    let spool = open(&directory, SMALL);
    spool.files.borrow_mut().file = File::options().write(true).open("/dev/full");
    for _ in 0..50 {
        let series = vec![sluice_proto::telemetry::Series { stage: "x".repeat(100 * 1024), ..Default::default() }];
        spool.append(Kind::Frame(Frame { series, ..Frame::default() }));
        spool.write();
    }
    assert_eq!(read_frames_and_gaps(&spool, 0).0, (41..=50).collect::<Vec<_>>());
    assert_eq!(spool.dropped(), 40);
}

#[test]
fn dropped_lines_are_reported_with_their_original_time() {
    let directory = tempfile::tempdir().unwrap();
    let spool = open(&directory, SMALL);
    for second in 1..=600 {
        let heads = vec![LineHead { time_ms: second * 1_000, ..LineHead::default() }; 3];
        let text = vec![b'x'; 10 * 1024].into();
        spool.append(Kind::Lines(Lines { api_id: "pets".into(), heads, text, ..Lines::default() }));
        spool.write();
    }
    // Each write reports the lines that the previous write dropped.
    (0..3).for_each(|_| spool.write());
    let mut retained = Vec::new();
    let mut lost = Vec::new();
    while let Some(batch) = { spool.files.borrow().read(0) } {
        for record in &batch.records {
            let Some(Kind::Lines(lines)) = &record.kind else { panic!("{record:?}") };
            retained.extend(lines.heads.first().map(|head| head.time_ms));
            lost.extend((lines.lost > 0).then_some((lines.lost_ms, lines.lost)));
        }
        spool.acknowledge(0, &batch);
    }
    lost.sort_unstable();
    assert_eq!(lost.iter().map(|(_, lines)| lines).sum::<u64>(), (600 - retained.len() as u64) * 3);
    assert!(lost.last().unwrap().0 < retained[0], "{lost:?}");
}

#[tokio::test]
async fn a_record_that_is_dropped_in_flight_is_lost_only_if_its_delivery_fails() {
    for (acknowledged, lost_records, lost_lines) in
        [([true, true], 0, 0), ([false, true], 2, 0), ([false, false], 2, 1)]
    {
        let directory = tempfile::tempdir().unwrap();
        let spool = open(&directory, SMALL);
        second(&spool, 1);
        let batches = [spool.next(0).await, spool.next(1).await];
        fill(&spool, 110);
        let never_sent = spool.files.borrow().read(0).unwrap().records[0].sequence - 3;
        assert_eq!(spool.dropped(), never_sent);
        for (reader, batch) in batches.iter().enumerate() {
            if acknowledged[reader] { spool.acknowledge(reader, batch) } else { spool.is_stuck(reader) }
        }
        assert_eq!(spool.dropped(), never_sent + lost_records);
        spool.write();
        assert_eq!(read_frames_and_gaps(&spool, 0).1.len(), lost_lines);
    }
}

#[tokio::test]
async fn only_frames_without_requests_are_deferred() {
    let directory = tempfile::tempdir().unwrap();
    let spool = open(&directory, SMALL);
    let is_deferred = async || tokio::time::timeout(Duration::ZERO, spool.wait_while_idle(0)).await.is_err();
    let idle = Kind::Frame(Frame::default());
    let busy = Kind::Frame(Frame { series: vec![Default::default()], ..Frame::default() });
    let lines = Kind::Lines(Lines::default());
    for report in [&[&idle, &idle, &idle][..], &[&idle, &busy], &[&lines]] {
        for kind in report {
            assert!(is_deferred().await);
            spool.append((*kind).clone());
            spool.write();
        }
        assert!(!is_deferred().await);
        assert_eq!(rest(&spool, 0).len(), report.len());
    }
    spool.files.borrow_mut().end();
    assert!(!is_deferred().await);
}

#[tokio::test]
async fn a_failed_delivery_settles_the_spool_but_does_not_deliver_it() {
    let directory = tempfile::tempdir().unwrap();
    let spool = open(&directory, SMALL);
    second(&spool, 1);
    let batches = [spool.next(0).await, spool.next(1).await];
    (0..2).for_each(|reader| spool.is_stuck(reader));
    spool.settled().await;
    assert!(!spool.is_delivered());
    assert!(tokio::time::timeout(Duration::from_millis(10), spool.delivered()).await.is_err());
    spool.acknowledge(1, &batches[1]);
    assert!(spool.is_delivered());
    assert!(tokio::time::timeout(Duration::from_millis(10), spool.delivered()).await.is_err(), "it has only one copy");
    spool.acknowledge(0, &batches[0]);
    spool.delivered().await;
}
