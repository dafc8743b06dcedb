//! Every metric: its name, unit, meaning and labels.
//!
//! Names follow Prometheus: base units (seconds, bytes), `_total` for counters.

mod data_plane;

use metrics::Unit;

pub use data_plane::*;

/// A metric: registered by `Metrics` and described at `/metrics`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Metric {
    /// The name as scraped.
    pub name: &'static str,
    /// The unit of its values.
    pub unit: Unit,
    /// The metric's one-sentence help text.
    pub help: &'static str,
    /// The metric's label names, in order.
    pub labels: &'static [&'static str],
}

const fn metric(name: &'static str, unit: Unit, help: &'static str, labels: &'static [&'static str]) -> Metric {
    Metric { name, unit, help, labels }
}

/// The ID of a request's API.
pub const API_ID: &str = "api_id";
/// The stage of a request.
pub const STAGE: &str = "stage";
/// The response's status class: 2xx, 3xx, 4xx, 5xx.
pub const STATUS: &str = "status";
/// A gRPC method.
pub const METHOD: &str = "method";
/// A gRPC or HTTP status code.
pub const CODE: &str = "code";
/// An AWS service, by its signing name.
pub const SERVICE: &str = "service";
/// An operation of an AWS service.
pub const OPERATION: &str = "operation";
/// The label that subdivides a metric, for example by resource limit, throttle type or failure reason.
pub const KIND: &str = "kind";
/// An OpenTelemetry signal: traces, metrics, logs.
pub const SIGNAL: &str = "signal";
/// The zero-based index of a traffic thread.
pub const CORE: &str = "core";
/// The path of a configured file.
pub const FILE: &str = "file";
/// The id of a VPC link.
pub const VPC_LINK: &str = "vpc_link";
/// The address of a VPC link target.
pub const TARGET: &str = "target";
/// The name of a function.
pub const FUNCTION: &str = "function";
/// The metric name of a web ACL.
pub const WEB_ACL: &str = "web_acl";
/// The metric name of a web ACL's rule.
pub const RULE: &str = "rule";
/// The name of a rule within a rule group.
pub const GROUP_RULE: &str = "group_rule";
/// The action of a rule: allow, block, count.
pub const ACTION: &str = "action";

// ---- both planes ----

/// A gauge that exposes the Sluice release in its `version` label. Its value is always 1.
pub const BUILD: Metric =
    metric("sluice_build", Unit::Count, "always 1; the version label is the release", &["version"]);
/// Revision of the configuration on this node.
pub const REVISION_NUMBER: Metric =
    metric("sluice_revision_number", Unit::Count, "revision (version number) of the configuration on this node", &[]);
/// Times that a resource limit or timeout of this node was reached.
pub const BOUNDS_HIT: Metric = metric(
    "sluice_bounds_hit_total",
    Unit::Count,
    "times that a resource limit or timeout of this node was reached",
    &[KIND],
);
/// Expiry of this node's certificate as Unix time.
pub const CERTIFICATE_EXPIRES_SECONDS: Metric = metric(
    "sluice_certificate_expires_seconds",
    Unit::Seconds,
    "expiry of this node's certificate as Unix time; absent if the cluster uses no certificates",
    &[],
);
/// Attempts to renew this node's certificate.
pub const CERTIFICATE_RENEWALS: Metric = metric(
    "sluice_certificate_renewals_total",
    Unit::Count,
    "attempts to renew this node's certificate, by result: renewed, failed",
    &[KIND],
);

// ---- control plane ----

/// Current Raft term of this node.
pub const RAFT_TERM: Metric =
    metric("sluice_raft_term", Unit::Count, "current Raft term (leader election number) of this node", &[]);
/// 1 on a leader that a quorum has recently confirmed, otherwise 0.
pub const RAFT_LEADER: Metric = metric(
    "sluice_raft_leader",
    Unit::Count,
    "1 if this node is the leader and a majority of control nodes has recently confirmed it, otherwise 0",
    &[],
);
/// Last log index that this node has applied.
pub const RAFT_APPLIED_INDEX: Metric = metric(
    "sluice_raft_applied_index",
    Unit::Count,
    "index of the last Raft log entry that this node has applied",
    &[],
);
/// Index of the last entry in this node's Raft log.
pub const RAFT_LAST_INDEX: Metric =
    metric("sluice_raft_last_index", Unit::Count, "index of the last entry in this node's Raft log", &[]);
/// Last log index that this node knows to be committed.
pub const RAFT_COMMITTED_INDEX: Metric = metric(
    "sluice_raft_committed_index",
    Unit::Count,
    "index of the last Raft log entry that this node knows to be committed",
    &[],
);
/// Last log index in this node's newest snapshot.
pub const RAFT_SNAPSHOT_INDEX: Metric = metric(
    "sluice_raft_snapshot_index",
    Unit::Count,
    "index of the last Raft log entry in this node's newest snapshot",
    &[],
);
/// Last index that was purged from this node's Raft log.
pub const RAFT_PURGED_INDEX: Metric =
    metric("sluice_raft_purged_index", Unit::Count, "last index that was purged from this node's Raft log", &[]);
/// Raft terms that began since this node started.
pub const RAFT_ELECTIONS: Metric = metric(
    "sluice_raft_elections_total",
    Unit::Count,
    "Raft terms (leader elections) that began since this node started",
    &[],
);
/// Counts the Raft commands proposed on this node.
pub const RAFT_PROPOSALS: Metric = metric(
    "sluice_raft_proposals_total",
    Unit::Count,
    "changes submitted to Raft on this node, by result: applied, not_leader, timeout, too_large, disk_full, level, \
     stopped",
    &[KIND],
);
/// Commands proposed on this node that have not completed.
pub const RAFT_PROPOSALS_IN_FLIGHT: Metric = metric(
    "sluice_raft_proposals_in_flight",
    Unit::Count,
    "changes submitted to Raft on this node that have not completed",
    &[],
);
/// Time to write and fsync one batch of the Raft log.
pub const RAFT_SYNC_SECONDS: Metric =
    metric("sluice_raft_sync_seconds", Unit::Seconds, "time to write and fsync one batch of the Raft log", &[]);
/// Writes to the Raft log.
pub const RAFT_SYNCED_WRITES: Metric = metric(
    "sluice_raft_synced_writes_total",
    Unit::Count,
    "writes to the Raft log; one fsync covers all pending writes",
    &[],
);
/// Bytes written to the Raft log.
pub const RAFT_SYNCED_BYTES: Metric =
    metric("sluice_raft_synced_bytes_total", Unit::Bytes, "bytes written to the Raft log", &[]);
/// The problems that `sluice cluster problems` lists.
pub const CLUSTER_PROBLEMS: Metric = metric(
    "sluice_cluster_problems",
    Unit::Count,
    "problems that `sluice cluster problems` lists, by severity: error, warning; 0 except on the leader",
    &["severity"],
);
/// The age of the last good scheduled backup.
pub const BACKUP_AGE_SECONDS: Metric = metric(
    "sluice_backup_age_seconds",
    Unit::Seconds,
    "age of the last verified scheduled backup, or of the schedule if it has none; 0 without a schedule",
    &[],
);
/// The interval of scheduled backups.
pub const BACKUP_INTERVAL_SECONDS: Metric = metric(
    "sluice_backup_interval_seconds",
    Unit::Seconds,
    "time between scheduled backups; 0 without a schedule",
    &[],
);
/// Free disk space in the data directory.
pub const DISK_FREE_BYTES: Metric =
    metric("sluice_disk_free_bytes", Unit::Bytes, "free disk space in the data directory", &[]);
/// Disk space used by request metrics and logs.
pub const TELEMETRY_BYTES: Metric = metric(
    "sluice_telemetry_bytes",
    Unit::Bytes,
    "disk space used by request metrics and logs, by kind of data",
    &[KIND],
);
/// Metric and log records that data nodes have reported to this node.
pub const TELEMETRY_RECORDS: Metric = metric(
    "sluice_telemetry_records_total",
    Unit::Count,
    "metric and log records that data nodes have reported to this node",
    &[],
);
/// Bytes of metrics and logs deleted early because the store was full.
pub const TELEMETRY_DROPPED_BYTES: Metric = metric(
    "sluice_telemetry_dropped_bytes_total",
    Unit::Bytes,
    "bytes of metrics and logs deleted early because the store was full, by kind of data",
    &[KIND],
);
/// Counts the metrics and logs that this control node did not store.
pub const TELEMETRY_REFUSED: Metric = metric(
    "sluice_telemetry_refused_total",
    Unit::Count,
    "metrics and logs that were not stored, by reason: disk (nearly full), store (unavailable), time (wrong clock)",
    &[KIND],
);
/// Data nodes connected to this control node.
pub const SYNC_SESSIONS: Metric =
    metric("sluice_sync_sessions", Unit::Count, "data nodes connected to this control node", &[]);
/// Bytes of configuration deltas and snapshots sent to data nodes.
pub const SYNC_SENT_BYTES: Metric = metric(
    "sluice_sync_sent_bytes_total",
    Unit::Bytes,
    "bytes of configuration updates (incremental and full) sent to data nodes",
    &[KIND],
);
/// Configuration deltas and snapshots sent to data nodes.
pub const SYNC_SENT: Metric = metric(
    "sluice_sync_sent_total",
    Unit::Count,
    "configuration updates (incremental and full) sent to data nodes",
    &[KIND],
);
/// Expiry of the certificates and revocation lists in the configuration.
pub const STORED_CERTIFICATE_EXPIRY: Metric = metric(
    "sluice_stored_certificate_expiry_seconds",
    Unit::Seconds,
    "expiry of a stored certificate as Unix time, by kind: imported, acme, client, trust_store, revocation_list",
    &[KIND, "id"],
);
/// The time at which an ACME certificate is next scheduled for issuance or renewal.
pub const ACME_RENEWAL_SECONDS: Metric = metric(
    "sluice_acme_renewal_seconds",
    Unit::Seconds,
    "Unix time at which an ACME certificate is due to be ordered; it stays in the past until the order succeeds",
    &["id"],
);
/// Attempts to obtain an ACME certificate.
pub const ACME_ATTEMPTS: Metric = metric(
    "sluice_acme_attempts_total",
    Unit::Count,
    "this node's attempts to obtain an ACME certificate, by result: issued, failed",
    &[KIND],
);
/// Admin API calls.
pub const ADMIN_CALLS: Metric =
    metric("sluice_admin_calls_total", Unit::Count, "admin API calls, by method and gRPC status code", &[METHOD, CODE]);
/// Requests to the AWS management API.
pub const MANAGEMENT_REQUESTS: Metric = metric(
    "sluice_management_requests_total",
    Unit::Count,
    "AWS management API requests, by service, operation and HTTP status code",
    &[SERVICE, OPERATION, CODE],
);
/// Duration of unary admin API calls.
pub const ADMIN_CALL_SECONDS: Metric =
    metric("sluice_admin_call_seconds", Unit::Seconds, "duration of unary admin API calls", &[METHOD]);
/// Requests that an overloaded worker rejected.
pub const SHED_REQUESTS: Metric = metric(
    "sluice_shed_requests_total",
    Unit::Count,
    "requests rejected with 503 because a worker was overloaded",
    &[],
);
/// The time that work waits for a worker.
pub const WORKER_QUEUE_SECONDS: Metric = metric(
    "sluice_worker_queue_seconds",
    Unit::Seconds,
    "time that work waits for a worker, sampled ten times a second",
    &[],
);
/// Unix time up to which this node has evaluated all alarms.
pub const ALARMS_JUDGED_SECONDS: Metric = metric(
    "sluice_alarms_judged_seconds",
    Unit::Seconds,
    "Unix time up to which this node has evaluated all alarms; 0 if it has not been the leader",
    &[],
);
/// Counts alarm webhook notifications by delivery result.
pub const ALARM_WEBHOOKS: Metric = metric(
    "sluice_alarm_webhooks_total",
    Unit::Count,
    "alarm webhooks, by result: delivered, failed (will be retried), given_up, dropped (queue full)",
    &[KIND],
);

/// All counters of control and data nodes.
pub const COUNTERS: &[Metric] = &[
    BOUNDS_HIT,
    SHED_REQUESTS,
    FUNCTION_INVOCATIONS,
    FUNCTION_ERRORS,
    FUNCTION_THROTTLES,
    FUNCTION_ASYNC_EVENTS,
    FUNCTION_QUEUE_MESSAGES,
    FUNCTION_QUEUE_POLLS,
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
    MANAGEMENT_REQUESTS,
    ALARM_WEBHOOKS,
    ACME_ATTEMPTS,
    REQUESTS,
    THROTTLED,
    ADMITTED,
    INTEGRATION_FAULTS,
    CACHE_LOOKUPS,
    BACKEND_PROTECTION,
    CONNECTIONS_TAKEN,
    CONNECTIONS_REFUSED,
    CONNECTIONS_HANDED,
    TLS_HANDSHAKES,
    HANDSHAKES_FAILED,
    TLS_RELOADS,
    REQUEST_PANICS,
    UPSTREAM_CONNECTIONS,
    UPSTREAM_RETRIES,
    UPLOADS_STREAMED,
    VPC_LINK_UNRESOLVED,
    HEALTH_CHECKS,
    CACHE_ASKS,
    TARGET_REQUESTS,
    TARGET_FAILURES,
    WAF_REQUESTS,
    WAF_RATE_EXCHANGES,
    WAF_CRAWLER_LOOKUPS,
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
    WEBSOCKET_MESSAGES,
    WEBSOCKET_CLOSED,
    WEBSOCKET_FORWARDED,
];
/// All gauges of control and data nodes.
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
    CLUSTER_PROBLEMS,
    BACKUP_AGE_SECONDS,
    BACKUP_INTERVAL_SECONDS,
    DISK_FREE_BYTES,
    TELEMETRY_BYTES,
    SYNC_SESSIONS,
    ALARMS_JUDGED_SECONDS,
    STORED_CERTIFICATE_EXPIRY,
    ACME_RENEWAL_SECONDS,
    CONNECTIONS,
    CONNECTIONS_RESTING,
    CORE_CONNECTIONS,
    TLS_CERTIFICATE_EXPIRY,
    THROTTLE_BUCKETS,
    HELD_BODY_BYTES,
    CACHE_ENTRIES,
    CACHE_BYTES,
    BACKEND_IN_FLIGHT,
    BACKEND_QUEUED,
    BREAKERS_OPEN,
    UNHEALTHY_TARGETS,
    CACHE_MEMBERS,
    TARGET_HEALTHY,
    SPOOLED_BYTES,
    FUNCTION_PROCESSES,
    FUNCTION_CONCURRENT_EXECUTIONS,
    FUNCTION_ASYNC_EVENTS_PENDING,
    APIS_BROKEN,
    DOMAINS,
    DOMAINS_BROKEN,
    CONFIGURATION_NOT_COMPILED,
    LAST_GOOD_STALE,
    FOLLOW_CONNECTED,
    LIMITS_SHARED,
    LIMIT_OVERDRAFT,
    WEBSOCKET_CONNECTIONS,
];
/// All histograms of control and data nodes.
pub const HISTOGRAMS: &[Metric] = &[
    RAFT_SYNC_SECONDS,
    ADMIN_CALL_SECONDS,
    REQUEST_SECONDS,
    INTEGRATION_SECONDS,
    FUNCTION_DURATION_SECONDS,
    COMPILE_SECONDS,
    WORKER_QUEUE_SECONDS,
];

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
