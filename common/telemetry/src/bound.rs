//! The resource limits and timeouts whose hits are counted: values of the label `kind` of `sluice_bounds_hit_total`.
//!
//! A limit that causes a specific error is also counted with that error: `sluice_throttled_total`,
//! `sluice_integration_faults_total`, `sluice_raft_proposals_total`, the codes of `sluice_admin_calls_total`.

/// The limit on data nodes connected to one control node. Additional nodes are rejected.
pub const SESSIONS: &str = "sessions";
/// The limit on configuration snapshots read concurrently for data nodes. Additional nodes wait.
pub const SNAPSHOTS: &str = "snapshots";
/// The size limit on incremental configuration updates, singly or in total. Above it, data nodes receive a full snapshot.
pub const DELTA_BYTES: &str = "delta_bytes";
/// The timeout for a data node to read a control node's message. On expiry, its stream is closed.
pub const SESSION_SEND_TIME: &str = "session_send_time";
/// The limit on Raft log writes queued for the disk. Additional writes wait.
pub const LOG_QUEUE: &str = "log_queue";
/// The limit on rejected calls queued for the audit log. Additional calls are counted but not logged.
pub const REFUSED_CALLS: &str = "refused_calls";
/// The limit on connections to the health and metrics port. Additional connections wait.
pub const OPERATIONS_CONNECTIONS: &str = "operations_connections";
/// The limit on connections used for the AWS management API. Additional connections get a 503 and are closed.
pub const MANAGEMENT_CONNECTIONS: &str = "management_connections";
/// The memory limit for management API request bodies. Above it, a request waits and eventually gets a 503.
pub const MANAGEMENT_BODY_BYTES: &str = "management_body_bytes";
/// The limit on concurrent calls to outside services. Above it, a call waits and eventually gets a 503.
pub const RELAYED_CALLS: &str = "relayed_calls";
/// The limit on token buckets in memory. Above it, a request that needs a new bucket is throttled.
pub const BUCKETS: &str = "buckets";
/// The limit on client IP addresses whose connections are counted. Additional addresses can connect but are not tracked.
pub const ADDRESSES: &str = "addresses";
/// The limit on invocations queued for one function. Additional invocations are throttled.
pub const FUNCTION_EVENTS: &str = "function_events";
/// The limit on running function processes. A new process waits until another exits.
pub const FUNCTIONS: &str = "functions";
/// The limit on distinct metric series in one second. Additional series are merged into their stage's series.
pub const SERIES: &str = "series";
/// The limit on responses being sent to other data nodes for caching. Additional responses are not cached.
pub const CACHED_ANSWERS: &str = "cached_answers";
/// The limit on configuration changes queued for a data node's disk. On overflow, the saved configuration is rewritten later.
pub const DISK_QUEUE: &str = "disk_queue";
/// The limit on configuration updates queued for compilation on a data node. When it is reached, the control node waits.
pub const FOLLOW_QUEUE: &str = "follow_queue";
/// The limit on a data node's messages that its control node has not read. On overflow, the data node disconnects.
pub const FOLLOW_OUTGOING: &str = "follow_outgoing";

/// The limits of control nodes.
pub const CONTROL: &[&str] = &[
    SESSIONS,
    SNAPSHOTS,
    DELTA_BYTES,
    SESSION_SEND_TIME,
    LOG_QUEUE,
    REFUSED_CALLS,
    OPERATIONS_CONNECTIONS,
    MANAGEMENT_CONNECTIONS,
    MANAGEMENT_BODY_BYTES,
    RELAYED_CALLS,
];
/// The names of a data node's node-wide resource limits. [`CORES`] lists those counted per worker thread.
pub const DATA: &[&str] = &[
    BUCKETS,
    ADDRESSES,
    OPERATIONS_CONNECTIONS,
    FUNCTION_EVENTS,
    FUNCTIONS,
    FOLLOW_QUEUE,
    FOLLOW_OUTGOING,
    DISK_QUEUE,
    SERIES,
    CACHED_ANSWERS,
];
/// The names of the resource limits counted per worker thread, in the order of `sluice_pipeline::ResourceLimit`.
pub const CORES: [&str; 21] = [
    "connections",
    "connection_rate",
    "address_connections",
    "handshakes",
    "handshake_time",
    "descriptors",
    "head_bytes",
    "body_bytes",
    "head_time",
    "idle_time",
    "send_time",
    "linger_time",
    "resets",
    "idle_frames",
    "stages",
    "targets",
    "upstream_idle",
    "upstream_backends",
    "upstream_names",
    "remainders",
    "authorizer_calls",
];
