//! A control node's Raft settings.

use std::{path::PathBuf, time::Duration};

use openraft::{Config, SnapshotPolicy};

use crate::{FailPoints, RaftNodeError};

/// The minimum election timeout, in heartbeat intervals. With fewer, one late heartbeat triggers an election.
const HEARTBEATS_MIN: u32 = 3;
/// The round trips that the minimum election timeout must cover: the pre-vote and the vote.
pub(crate) const ELECTION_MIN_ROUND_TRIPS: u32 = 2;
/// The round trips that the maximum election timeout must cover. It is also the leader's lease. One heartbeat is in flight at a time, so
/// an acknowledgement is two round trips old when the next arrives. The rest is for the heartbeat interval and for jitter.
pub(crate) const ELECTION_MAX_ROUND_TRIPS: u32 = 4;
/// The timeout for sending and installing a snapshot, after which the transfer restarts.
pub(crate) const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(600);

/// Settings of Raft on one control node.
#[derive(Debug, Clone)]
pub struct RaftSettings {
    /// The node's data directory. Raft uses its `raft/` subdirectory.
    pub data_dir: PathBuf,
    /// This node's Raft ID, starting at 1. It must never be reused for another node or disk.
    pub raft_id: u64,
    /// The cluster's ID. A data directory from another cluster is rejected.
    pub cluster_id: String,
    /// The `HOST:PORT` at which other control nodes reach this one. The default port is 7101.
    pub advertise: String,
    /// Time between two heartbeats of a leader. Default: 100 ms.
    pub heartbeat: Duration,
    /// Shortest time without a leader before an election. Default: 600 ms.
    pub election_min: Duration,
    /// Longest time without a leader before an election. Default: 1,200 ms.
    pub election_max: Duration,
    /// The log growth, in bytes, that triggers a snapshot and a log purge. Default: 64 MiB.
    pub snapshot_log_bytes: u64,
    /// The interval between periodic snapshots. A snapshot is skipped if no new entries were applied. Default: 10 minutes.
    pub snapshot_interval: Duration,
    /// The number of log entries to retain before a snapshot, for slightly lagging followers. Default: 256.
    pub kept_log_entries: u64,
    /// The fail point at which a test crashes this node. Default: none.
    pub fail_points: FailPoints,
    /// The approximate log size to retain for point-in-time restore; 0 disables it. Default: 256 MiB.
    pub history_log_bytes: u64,
    /// The minimum free disk space, in bytes, for accepting changes. 0 disables the check. Default: 256 MiB.
    pub disk_reserve_bytes: u64,
    /// An offset that tests add to the system clock, in milliseconds. Default: 0.
    pub clock_skew_ms: i64,
}

impl RaftSettings {
    /// Returns the default settings for the given node.
    pub fn new(data_dir: PathBuf, raft_id: u64, cluster_id: String, advertise: String) -> Self {
        Self {
            data_dir,
            raft_id,
            cluster_id,
            advertise,
            heartbeat: Duration::from_millis(100),
            election_min: Duration::from_millis(600),
            election_max: Duration::from_millis(1_200),
            snapshot_log_bytes: 64 << 20,
            snapshot_interval: Duration::from_secs(600),
            kept_log_entries: 256,
            fail_points: FailPoints::default(),
            history_log_bytes: 256 << 20,
            disk_reserve_bytes: 256 << 20,
            clock_skew_ms: 0,
        }
    }

    /// Checks that the heartbeat interval and election timeouts are consistent, without accessing the disk.
    ///
    /// # Errors
    /// `Settings`, naming the conflicting values.
    pub fn check(&self) -> Result<(), RaftNodeError> {
        if self.election_min < self.heartbeat * HEARTBEATS_MIN {
            let problem = format!(
                "the leader election timeout must be at least {HEARTBEATS_MIN} heartbeat intervals, found \
                 --raft-heartbeat {:?} and --raft-election-min {:?}; raise --raft-election-min and \
                 --raft-election-max, or lower --raft-heartbeat",
                self.heartbeat, self.election_min
            );
            return Err(RaftNodeError::Settings { problem });
        }
        if self.election_max <= self.election_min {
            let min = self.election_min.as_millis();
            let max = self.election_max.as_millis();
            let problem = format!("--raft-election-max must exceed --raft-election-min ({min}ms), found {max}ms");
            return Err(RaftNodeError::Settings { problem });
        }
        self.config().map(drop)
    }

    /// Returns the longest round trip between control nodes that the election timeouts allow.
    pub(crate) fn round_trip_max(&self) -> Duration {
        (self.election_min / ELECTION_MIN_ROUND_TRIPS).min(self.election_max / ELECTION_MAX_ROUND_TRIPS)
    }

    /// Builds and validates openraft's configuration.
    pub(crate) fn config(&self) -> Result<Config, RaftNodeError> {
        let ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        let config = Config {
            cluster_name: self.cluster_id.clone(),
            heartbeat_interval: ms(self.heartbeat),
            election_timeout_min: ms(self.election_min),
            election_timeout_max: ms(self.election_max),
            install_snapshot_timeout: ms(SNAPSHOT_TIMEOUT),
            max_payload_entries: 1024,
            // openraft's policy counts entries. The `maintenance` module triggers snapshots by size and time instead.
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: self.kept_log_entries,
            enable_pre_vote: Some(true),
            // A restarted leader would campaign without a pre-vote, which could depose its successor.
            enable_leader_restore: Some(false),
            backoff: Some("50ms 100ms 200ms ...500ms".to_owned()),
            ..Config::default()
        };
        config.validate().map_err(|error| RaftNodeError::Settings { problem: error.to_string() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_election_waits_for_three_heartbeats() {
        let default = RaftSettings::new(PathBuf::from("unused"), 1, String::new(), String::new());
        default.check().unwrap();
        let settings = RaftSettings { heartbeat: Duration::from_millis(200), ..default.clone() };
        settings.check().unwrap();
        let settings = RaftSettings { heartbeat: Duration::from_millis(201), ..default };
        let refused = settings.check().unwrap_err().to_string();
        assert!(refused.contains("--raft-heartbeat 201ms and --raft-election-min 600ms"), "{refused}");
    }

    #[test]
    fn an_empty_election_range_names_its_flags() {
        let default = RaftSettings::new(PathBuf::from("unused"), 1, String::new(), String::new());
        let error = RaftSettings { election_min: Duration::from_millis(1_500), ..default }.check().unwrap_err();
        let expected = "--raft-election-max must exceed --raft-election-min (1500ms), found 1200ms";
        assert!(error.to_string().contains(expected), "{error}");
    }
}
