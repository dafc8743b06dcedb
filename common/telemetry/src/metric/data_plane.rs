//! What data nodes tell of themselves.

use metrics::Unit;

use super::{API_ID, CORE, FILE, KIND, Metric, SIGNAL, STAGE, STATUS, TARGET, VPC_LINK, metric};

/// Requests of clients.
pub const REQUESTS: Metric = metric(
    "sluice_requests_total",
    Unit::Count,
    "requests of clients, by api, stage and status class",
    &[API_ID, STAGE, STATUS],
);
/// Time of requests of clients.
pub const REQUEST_SECONDS: Metric = metric(
    "sluice_request_seconds",
    Unit::Seconds,
    "time from a request's head to the end of its answer",
    &[API_ID, STAGE],
);
/// Time spent in integrations.
pub const INTEGRATION_SECONDS: Metric = metric(
    "sluice_integration_seconds",
    Unit::Seconds,
    "time from the call of an integration to the head of its answer",
    &[API_ID, STAGE],
);
/// Requests refused by a limit.
pub const THROTTLED: Metric = metric(
    "sluice_throttled_total",
    Unit::Count,
    "requests and connections refused by a limit: plan, method, connection, quota, account",
    &[KIND],
);
/// Requests that a limit let in.
pub const ADMITTED: Metric = metric(
    "sluice_admitted_total",
    Unit::Count,
    "requests that met a limit which let them in: plan, method, quota, account",
    &[KIND],
);
/// Calls of integrations without a whole answer.
pub const INTEGRATION_FAULTS: Metric = metric(
    "sluice_integration_faults_total",
    Unit::Count,
    "calls of integrations that gave no whole answer, by what went wrong",
    &[KIND],
);
/// Connections of clients that are open.
pub const CONNECTIONS: Metric = metric("sluice_connections", Unit::Count, "open connections of clients", &[]);
/// Connections of clients that are open and hold no buffers.
pub const CONNECTIONS_RESTING: Metric = metric(
    "sluice_connections_resting",
    Unit::Count,
    "open connections of clients that are idle and hold no buffers",
    &[],
);
/// Connections of clients ever taken.
pub const CONNECTIONS_TAKEN: Metric =
    metric("sluice_connections_taken_total", Unit::Count, "connections of clients that were taken", &[]);
/// Connections of clients closed at once by a bound of the node.
pub const CONNECTIONS_REFUSED: Metric =
    metric("sluice_connections_refused_total", Unit::Count, "connections of clients closed at once by a bound", &[]);
/// Connections of clients that another core serves than the one that accepted them.
pub const CONNECTIONS_HANDED: Metric = metric(
    "sluice_connections_handed_total",
    Unit::Count,
    "connections of clients that a core with many handed to the one with the fewest",
    &[],
);
/// Connections of clients that are open on a core.
pub const CORE_CONNECTIONS: Metric =
    metric("sluice_core_connections", Unit::Count, "open connections of clients by traffic core", &[CORE]);
/// TLS handshakes with clients that were done.
pub const TLS_HANDSHAKES: Metric =
    metric("sluice_tls_handshakes_total", Unit::Count, "TLS handshakes with clients that were done", &[]);
/// Connections of clients that ended before their first request.
pub const HANDSHAKES_FAILED: Metric = metric(
    "sluice_handshakes_failed_total",
    Unit::Count,
    "connections of clients that failed before their first request, by what failed: tls, proxy_protocol",
    &[KIND],
);
/// When a certificate for clients expires.
pub const TLS_CERTIFICATE_EXPIRY: Metric = metric(
    "sluice_tls_certificate_expiry_timestamp_seconds",
    Unit::Seconds,
    "when the certificate that is served from this file expires, in seconds since 1970",
    &[FILE],
);
/// Certificate files that changed.
pub const TLS_RELOADS: Metric = metric(
    "sluice_tls_reloads_total",
    Unit::Count,
    "times that changed certificate files were read, by what became of it: served, refused",
    &[KIND],
);
/// Requests that met a defect of this program.
pub const REQUEST_PANICS: Metric =
    metric("sluice_request_panics_total", Unit::Count, "requests answered 500 because of a defect of sluice", &[]);
/// Buckets of rate limits.
pub const THROTTLE_BUCKETS: Metric =
    metric("sluice_throttle_buckets", Unit::Count, "buckets of rate limits in memory", &[]);
/// Bodies that are held whole.
pub const HELD_BODY_BYTES: Metric = metric(
    "sluice_held_body_bytes",
    Unit::Bytes,
    "bytes of bodies that are held whole, those of up to 16 KiB left out",
    &[],
);
/// Requests whose answers were looked for in a cache.
pub const CACHE_LOOKUPS: Metric = metric(
    "sluice_cache_lookups_total",
    Unit::Count,
    "requests of methods whose answers are cached, by what answered them: hit (the cache), miss (the integration)",
    &[API_ID, STAGE, KIND],
);
/// Answers that are cached.
pub const CACHE_ENTRIES: Metric = metric("sluice_cache_entries", Unit::Count, "answers that this node keeps", &[]);
/// Their memory.
pub const CACHE_BYTES: Metric =
    metric("sluice_cache_bytes", Unit::Bytes, "bytes of the answers that this node keeps", &[]);
/// Whether limits are shared with the cluster.
pub const LIMITS_SHARED: Metric = metric(
    "sluice_limits_shared",
    Unit::Count,
    "1 while limits are shared with the control node that leads, else 0",
    &[],
);
/// Tokens asked for.
pub const LIMIT_ASKS: Metric =
    metric("sluice_limit_asks_total", Unit::Count, "times that the leader was asked for tokens of a limit", &[]);
/// Requests that waited for tokens.
pub const LIMIT_WAITS: Metric =
    metric("sluice_limit_waits_total", Unit::Count, "times that a request waited for tokens from the leader", &[]);
/// Tokens spent without having been given.
pub const LIMIT_OVERDRAFT: Metric = metric(
    "sluice_limit_overdraft_tokens",
    Unit::Count,
    "requests that this node has admitted without a token of the limit, and has not paid back",
    &[],
);
/// Batches of usage that were settled.
pub const USAGE_SETTLED: Metric =
    metric("sluice_usage_settled_total", Unit::Count, "batches of usage that the leader has taken in", &[]);
/// Requests that waited for credits.
pub const QUOTA_WAITS: Metric =
    metric("sluice_quota_waits_total", Unit::Count, "times that a request waited for credits of a quota", &[]);
/// Connections to backends ever made.
pub const UPSTREAM_CONNECTIONS: Metric =
    metric("sluice_upstream_connections_total", Unit::Count, "connections made to backends", &[]);
/// Calls sent again on another connection.
pub const UPSTREAM_RETRIES: Metric = metric(
    "sluice_upstream_retries_total",
    Unit::Count,
    "calls sent again because a kept connection had died, or to another backend of a VPC link",
    &[],
);
/// Targets of VPC links without an address.
pub const VPC_LINK_UNRESOLVED: Metric = metric(
    "sluice_vpc_link_unresolved_total",
    Unit::Count,
    "times that a target of a VPC link was looked for and its name did not resolve",
    &[],
);
/// Probes of targets of VPC links.
pub const HEALTH_CHECKS: Metric = metric(
    "sluice_health_checks_total",
    Unit::Count,
    "probes of targets of VPC links by this node, by whether they were passed",
    &[KIND],
);
/// Addresses of VPC links that are not called.
pub const UNHEALTHY_TARGETS: Metric = metric(
    "sluice_unhealthy_targets",
    Unit::Count,
    "addresses of a VPC link that have failed their health check, as this node knows",
    &[VPC_LINK],
);
/// What comes of asking other data nodes for cached answers.
pub const CACHE_ASKS: Metric = metric(
    "sluice_cache_asks_total",
    Unit::Count,
    "asks of other data nodes for cached answers, by what came of them: hit, fetch, pass, failed, or avoided after a failure",
    &[KIND],
);
/// Data nodes that keep answers for each other.
pub const CACHE_MEMBERS: Metric = metric(
    "sluice_cache_members",
    Unit::Count,
    "data nodes that keep cached answers for each other, as this node knows",
    &[],
);
/// Requests that a target of a VPC link was sent.
pub const TARGET_REQUESTS: Metric = metric(
    "sluice_target_requests_total",
    Unit::Count,
    "requests that a target of a VPC link was sent, those that were tried on several with each",
    &[VPC_LINK, TARGET],
);
/// Those that failed.
pub const TARGET_FAILURES: Metric = metric(
    "sluice_target_failures_total",
    Unit::Count,
    "those of them that the target did not answer, or with a status of 500 or more",
    &[VPC_LINK, TARGET],
);
/// Whether a target of a VPC link is called.
pub const TARGET_HEALTHY: Metric = metric(
    "sluice_target_healthy",
    Unit::Count,
    "1 while this node calls the target of a VPC link, 0 while it fails its health check or the last requests",
    &[VPC_LINK, TARGET],
);
/// Lines of access logs.
pub const ACCESS_LOG_LINES: Metric =
    metric("sluice_access_log_lines_total", Unit::Count, "lines of access logs that were written", &[]);
/// Lines of access logs that nobody will read.
pub const ACCESS_LOG_LOST: Metric = metric(
    "sluice_access_log_lost_total",
    Unit::Count,
    "lines of access logs that were lost, by why: queue (too many waited), write (the file or its reader failed), refused (by the URL)",
    &[KIND],
);
/// What an OTLP receiver has taken.
pub const OTLP_SENT: Metric = metric(
    "sluice_otlp_sent_total",
    Unit::Count,
    "spans, data points and lines that the otlp receiver has taken, by signal: traces, metrics, logs",
    &[SIGNAL],
);
/// What it was not told.
pub const OTLP_LOST: Metric = metric(
    "sluice_otlp_lost_total",
    Unit::Count,
    "the same that it has not taken, by why: queue (too many waited), send (it was away, or refused all), refused (it refused some)",
    &[SIGNAL, KIND],
);
/// Lines of access logs that were posted.
pub const ACCESS_LOG_POSTED: Metric =
    metric("sluice_access_log_posted_total", Unit::Count, "lines of access logs that the URL for them has taken", &[]);
/// Records that came to control nodes.
pub const REPORTED_RECORDS: Metric = metric(
    "sluice_reported_records_total",
    Unit::Count,
    "records of counts and logs that a control node has taken; two take each",
    &[],
);
/// What control nodes will not hear of.
pub const REPORT_LOST: Metric = metric(
    "sluice_report_lost_total",
    Unit::Count,
    "what is not reported to control nodes, by what it is: requests and lines (too many waited), records (no room on disk)",
    &[KIND],
);
/// What waits to be reported.
pub const SPOOLED_BYTES: Metric = metric(
    "sluice_spooled_bytes",
    Unit::Bytes,
    "bytes of counts and logs that wait on disk for a control node, or for the URL of access logs",
    &[],
);
/// Processes of functions.
pub const FUNCTION_PROCESSES: Metric =
    metric("sluice_function_processes", Unit::Count, "processes of functions that this node runs", &[]);
/// Asynchronous function events by outcome.
pub const FUNCTION_ASYNC_EVENTS: Metric = metric(
    "sluice_function_async_events_total",
    Unit::Count,
    "asynchronous function events that were accepted, rejected, retried, succeeded or dropped",
    &["outcome"],
);
/// Asynchronous function events that have not finished.
pub const FUNCTION_ASYNC_EVENTS_PENDING: Metric = metric(
    "sluice_function_async_events_pending",
    Unit::Count,
    "accepted asynchronous function events that are queued, running or waiting for a retry",
    &[],
);
/// Time to compile a change.
pub const COMPILE_SECONDS: Metric =
    metric("sluice_compile_seconds", Unit::Seconds, "time to compile a change of configuration", &[]);
/// APIs on an older form.
pub const APIS_BROKEN: Metric =
    metric("sluice_apis_broken", Unit::Count, "apis that do not compile and are kept on what they were", &[]);
/// Whether the node serves an older revision than it holds.
pub const CONFIGURATION_NOT_COMPILED: Metric = metric(
    "sluice_configuration_not_compiled",
    Unit::Count,
    "1 while an older revision is served because of a defect of sluice, else 0",
    &[],
);
/// Whether the node follows a control node.
pub const FOLLOW_CONNECTED: Metric =
    metric("sluice_follow_connected", Unit::Count, "1 while connected to a control node, else 0", &[]);
/// Control nodes lost or not reached.
pub const FOLLOW_LOST: Metric =
    metric("sluice_follow_lost_total", Unit::Count, "times that a control node was lost or not reached", &[]);
