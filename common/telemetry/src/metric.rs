//! Every metric: its name, unit, meaning and labels.
//!
//! Names follow Prometheus: base units (seconds, bytes), `_total` for counters.

mod data_plane;

use metrics::Unit;

pub use data_plane::*;

/// A metric: what `Metrics` registers and `/metrics` explains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Metric {
    /// As scraped.
    pub name: &'static str,
    /// What one is.
    pub unit: Unit,
    /// One sentence for operators.
    pub help: &'static str,
    /// The labels it is registered with.
    pub labels: &'static [&'static str],
}

const fn metric(name: &'static str, unit: Unit, help: &'static str, labels: &'static [&'static str]) -> Metric {
    Metric { name, unit, help, labels }
}

/// The cluster's API of a request.
pub const API_ID: &str = "api_id";
/// The stage of a request.
pub const STAGE: &str = "stage";
/// The class of an answer's status: 2xx, 3xx, 4xx, 5xx.
pub const STATUS: &str = "status";
/// A gRPC method.
pub const METHOD: &str = "method";
/// A gRPC status code.
pub const CODE: &str = "code";
/// Which bound, throttle or reason.
pub const KIND: &str = "kind";
/// What OpenTelemetry calls a signal: traces, metrics, logs.
pub const SIGNAL: &str = "signal";
/// A traffic core, from 0.
pub const CORE: &str = "core";
/// A file that the settings name.
pub const FILE: &str = "file";
/// The id of a VPC link.
pub const VPC_LINK: &str = "vpc_link";
/// Where a target of a VPC link is.
pub const TARGET: &str = "target";

// ---- both planes ----

/// Constant 1, with the release as its label.
pub const BUILD: Metric = metric("sluice_build", Unit::Count, "constant 1 labelled with the release", &["version"]);
/// The number of the configuration: held by a control node, served by a data node.
pub const REVISION_NUMBER: Metric =
    metric("sluice_revision_number", Unit::Count, "number of the configuration this node holds", &[]);
/// Bounds of the node that were hit.
pub const BOUNDS_HIT: Metric =
    metric("sluice_bounds_hit_total", Unit::Count, "times that something met a bound of this node", &[KIND]);
/// When the node's certificate expires.
pub const CERTIFICATE_EXPIRES_SECONDS: Metric = metric(
    "sluice_certificate_expires_seconds",
    Unit::Seconds,
    "when the certificate of this node expires, in seconds since the epoch; absent without certificates",
    &[],
);
/// Tries to renew the node's certificate.
pub const CERTIFICATE_RENEWALS: Metric = metric(
    "sluice_certificate_renewals_total",
    Unit::Count,
    "tries to renew the certificate of this node, by what became of them: renewed, failed",
    &[KIND],
);

// ---- control plane ----

/// Raft's term.
pub const RAFT_TERM: Metric = metric("sluice_raft_term", Unit::Count, "term this node is in", &[]);
/// 1 on a leader that a majority has confirmed lately.
pub const RAFT_LEADER: Metric =
    metric("sluice_raft_leader", Unit::Count, "1 on a leader that a majority has confirmed lately, else 0", &[]);
/// Last applied log index.
pub const RAFT_APPLIED_INDEX: Metric =
    metric("sluice_raft_applied_index", Unit::Count, "last log index this node has applied", &[]);
/// Last log index.
pub const RAFT_LAST_INDEX: Metric = metric("sluice_raft_last_index", Unit::Count, "last index of this node's log", &[]);
/// Last committed log index.
pub const RAFT_COMMITTED_INDEX: Metric =
    metric("sluice_raft_committed_index", Unit::Count, "last log index this node knows to be committed", &[]);
/// Last log index in the newest snapshot.
pub const RAFT_SNAPSHOT_INDEX: Metric =
    metric("sluice_raft_snapshot_index", Unit::Count, "last log index in this node's newest snapshot", &[]);
/// Last log index that was purged.
pub const RAFT_PURGED_INDEX: Metric =
    metric("sluice_raft_purged_index", Unit::Count, "last index that is no longer in this node's log", &[]);
/// Terms that began.
pub const RAFT_ELECTIONS: Metric =
    metric("sluice_raft_elections_total", Unit::Count, "terms that began while this node ran", &[]);
/// Commands proposed on this node.
pub const RAFT_PROPOSALS: Metric = metric(
    "sluice_raft_proposals_total",
    Unit::Count,
    "commands proposed on this node, by what became of them: applied, not_leader, timeout, too_large, disk_full, level, stopped",
    &[KIND],
);
/// Commands under way.
pub const RAFT_PROPOSALS_IN_FLIGHT: Metric =
    metric("sluice_raft_proposals_in_flight", Unit::Count, "commands proposed on this node that are under way", &[]);
/// Time of a sync of the log.
pub const RAFT_SYNC_SECONDS: Metric =
    metric("sluice_raft_sync_seconds", Unit::Seconds, "time to write a group of the log's writes and sync it", &[]);
/// Writes of the log.
pub const RAFT_SYNCED_WRITES: Metric =
    metric("sluice_raft_synced_writes_total", Unit::Count, "writes of the log; a sync takes all that wait", &[]);
/// Bytes of the log.
pub const RAFT_SYNCED_BYTES: Metric =
    metric("sluice_raft_synced_bytes_total", Unit::Bytes, "bytes written to the log", &[]);
/// Free space where the data lies.
pub const DISK_FREE_BYTES: Metric =
    metric("sluice_disk_free_bytes", Unit::Bytes, "free space of the data directory", &[]);
/// What is kept of metrics and logs.
pub const TELEMETRY_BYTES: Metric = metric(
    "sluice_telemetry_bytes",
    Unit::Bytes,
    "disk that metrics and logs of data nodes have here, by what it is",
    &[KIND],
);
/// Records of data nodes that were kept.
pub const TELEMETRY_RECORDS: Metric = metric(
    "sluice_telemetry_records_total",
    Unit::Count,
    "records of metrics and logs that data nodes have reported to this node",
    &[],
);
/// What was kept of data nodes' reports, and went for want of room.
pub const TELEMETRY_DROPPED_BYTES: Metric = metric(
    "sluice_telemetry_dropped_bytes_total",
    Unit::Bytes,
    "metrics and logs of data nodes that this node dropped before their time, since it had no room, by what they were",
    &[KIND],
);
/// What data nodes reported, and was not kept.
pub const TELEMETRY_REFUSED: Metric = metric(
    "sluice_telemetry_refused_total",
    Unit::Count,
    "what was not kept of metrics and logs, by why: disk (reports), store (calls), time (records of a wrong clock)",
    &[KIND],
);
/// Data nodes that stream from this node.
pub const SYNC_SESSIONS: Metric = metric("sluice_sync_sessions", Unit::Count, "data nodes that follow this node", &[]);
/// Bytes of configuration sent.
pub const SYNC_SENT_BYTES: Metric = metric(
    "sluice_sync_sent_bytes_total",
    Unit::Bytes,
    "configuration sent to data nodes, as delta or snapshot",
    &[KIND],
);
/// Configuration sent whole or in part.
pub const SYNC_SENT: Metric =
    metric("sluice_sync_sent_total", Unit::Count, "deltas and snapshots sent to data nodes", &[KIND]);
/// Calls of the admin API.
pub const ADMIN_CALLS: Metric =
    metric("sluice_admin_calls_total", Unit::Count, "calls of the admin API, by method and code", &[METHOD, CODE]);
/// Time of calls of the admin API.
pub const ADMIN_CALL_SECONDS: Metric =
    metric("sluice_admin_call_seconds", Unit::Seconds, "time of unary calls of the admin API", &[METHOD]);
/// Up to when alarms are judged.
pub const ALARMS_JUDGED_SECONDS: Metric = metric(
    "sluice_alarms_judged_seconds",
    Unit::Seconds,
    "up to when this node has judged all alarms, in seconds since the epoch; 0 on one that has not led yet",
    &[],
);
/// Webhooks of alarms.
pub const ALARM_WEBHOOKS: Metric = metric(
    "sluice_alarm_webhooks_total",
    Unit::Count,
    "webhooks of alarms, by what became of them: delivered, failed (and sent again), given_up, dropped for want of room",
    &[KIND],
);

/// Counters of all nodes.
pub const COUNTERS: &[Metric] = &[
    BOUNDS_HIT,
    CERTIFICATE_RENEWALS,
    RAFT_ELECTIONS,
    RAFT_PROPOSALS,
    RAFT_SYNCED_WRITES,
    RAFT_SYNCED_BYTES,
    TELEMETRY_RECORDS,
    TELEMETRY_DROPPED_BYTES,
    TELEMETRY_REFUSED,
    SYNC_SENT_BYTES,
    SYNC_SENT,
    ADMIN_CALLS,
    ALARM_WEBHOOKS,
    REQUESTS,
    THROTTLED,
    ADMITTED,
    INTEGRATION_FAULTS,
    CACHE_LOOKUPS,
    CONNECTIONS_TAKEN,
    CONNECTIONS_REFUSED,
    CONNECTIONS_HANDED,
    TLS_HANDSHAKES,
    HANDSHAKES_FAILED,
    TLS_RELOADS,
    REQUEST_PANICS,
    UPSTREAM_CONNECTIONS,
    UPSTREAM_RETRIES,
    VPC_LINK_UNRESOLVED,
    HEALTH_CHECKS,
    CACHE_ASKS,
    TARGET_REQUESTS,
    TARGET_FAILURES,
    ACCESS_LOG_LINES,
    ACCESS_LOG_LOST,
    OTLP_SENT,
    OTLP_LOST,
    ACCESS_LOG_POSTED,
    REPORTED_RECORDS,
    REPORT_LOST,
    FOLLOW_LOST,
    LIMIT_ASKS,
    LIMIT_WAITS,
    USAGE_SETTLED,
    QUOTA_WAITS,
];
/// Gauges of all nodes.
pub const GAUGES: &[Metric] = &[
    BUILD,
    REVISION_NUMBER,
    CERTIFICATE_EXPIRES_SECONDS,
    RAFT_TERM,
    RAFT_LEADER,
    RAFT_LAST_INDEX,
    RAFT_COMMITTED_INDEX,
    RAFT_APPLIED_INDEX,
    RAFT_SNAPSHOT_INDEX,
    RAFT_PURGED_INDEX,
    RAFT_PROPOSALS_IN_FLIGHT,
    DISK_FREE_BYTES,
    TELEMETRY_BYTES,
    SYNC_SESSIONS,
    ALARMS_JUDGED_SECONDS,
    CONNECTIONS,
    CONNECTIONS_RESTING,
    CORE_CONNECTIONS,
    TLS_CERTIFICATE_EXPIRY,
    THROTTLE_BUCKETS,
    HELD_BODY_BYTES,
    CACHE_ENTRIES,
    CACHE_BYTES,
    UNHEALTHY_TARGETS,
    CACHE_MEMBERS,
    TARGET_HEALTHY,
    SPOOLED_BYTES,
    FUNCTION_PROCESSES,
    FUNCTION_ASYNC_EVENTS,
    FUNCTION_ASYNC_EVENTS_PENDING,
    APIS_BROKEN,
    CONFIGURATION_NOT_COMPILED,
    FOLLOW_CONNECTED,
    LIMITS_SHARED,
    LIMIT_OVERDRAFT,
];
/// Histograms of all nodes.
pub const HISTOGRAMS: &[Metric] =
    &[RAFT_SYNC_SECONDS, ADMIN_CALL_SECONDS, REQUEST_SECONDS, INTEGRATION_SECONDS, COMPILE_SECONDS];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn names_are_unique_and_follow_prometheus() {
        let all: Vec<_> = COUNTERS.iter().chain(GAUGES).chain(HISTOGRAMS).collect();
        assert_eq!(all.iter().map(|metric| metric.name).collect::<BTreeSet<_>>().len(), all.len());
        for metric in COUNTERS {
            assert!(metric.name.ends_with("_total"), "{}", metric.name);
        }
        for metric in all {
            assert!(metric.name.starts_with("sluice_"), "{}", metric.name);
            let unit = match metric.unit {
                Unit::Seconds => "_seconds",
                Unit::Bytes => "_bytes",
                _ => "",
            };
            assert!(metric.name.trim_end_matches("_total").ends_with(unit), "{}", metric.name);
        }
    }
}
