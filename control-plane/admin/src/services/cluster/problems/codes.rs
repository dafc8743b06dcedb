//! The codes of the cluster's problems, from which the manual's table is generated.
//!
//! The list of problems also repeats warnings about a configuration, which [`sluice_model::codes`] declares.

use sluice_model::Diagnostic;

/// A kind of problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProblemCode {
    /// The stable, kebab-case identifier.
    pub(super) name: &'static str,
    /// The problem's hint, unless its detector has a more specific one.
    pub(super) remedy: &'static str,
}

impl ProblemCode {
    pub(crate) fn error(self, at: impl Into<String>, message: impl Into<String>) -> Diagnostic {
        Diagnostic::error(self.name, at, message).hint(self.remedy)
    }

    pub(crate) fn warning(self, at: impl Into<String>, message: impl Into<String>) -> Diagnostic {
        Diagnostic::warning(self.name, at, message).hint(self.remedy)
    }
}

macro_rules! problem_codes {
    ($($area:literal { $($constant:ident = $name:literal: $meaning:literal, $remedy:literal;)+ })+) => {
        $($(
            #[doc = $meaning]
            pub(crate) const $constant: ProblemCode = ProblemCode { name: $name, remedy: $remedy };
        )+)+

        pub(super) fn find(name: &str) -> Option<ProblemCode> {
            [$($($constant,)+)+].into_iter().find(|code| code.name == name)
        }
    };
}

problem_codes! {
    "Nodes" {
        NO_DATA_NODE = "no-data-node":
            "Stages are deployed, but no data node serves them.",
            "start a data node, or end its drain; `sluice node list` shows their states";
        NODE_DOWN = "node-down":
            "The leader cannot reach a control node, or the node has lost its data.",
            "start the node, or remove it with `sluice cluster remove` and replace it";
        LEADER_UNREACHABLE = "leader-unreachable":
            "A follower cannot call the leader, although the leader reaches it.",
            "let the node connect to the peer port of every control node";
        PEER_UNREACHABLE = "peer-unreachable":
            "A follower or a data node cannot call another one.",
            "open the peer port between the nodes: by default 7101 for control nodes, and 7290 for data nodes";
        NODE_GONE = "node-gone":
            "A data node is missing, and may serve an old configuration.",
            "start or reconnect the node, or shut it down and run `sluice node remove`";
        NODE_OUTDATED = "node-outdated":
            "A data node lacks a revocation, and is missing or has taken itself out of service.",
            "let the node reach a control node, or shut it down";
        CONTROL_ROLLED_BACK = "control-rolled-back":
            "A data node has a later revision than the cluster, because the control nodes were returned to disk \
             snapshots. It ignores all changes.",
            "repeat the lost revocations, then run `sluice cluster restore --to` with the cluster's current revision";
        REMOVED_NODE_MAY_SERVE = "removed-node-may-serve":
            "In the last day, a data node was removed automatically without evidence that it had exited.",
            "make sure that its machine is shut down or out of the load balancer";
        REMOVED_NODE_LOST_DATA = "removed-node-lost-data":
            "In the last day, a data node was removed automatically with asynchronous events, or possibly before it \
             had delivered its usage, metrics and logs.",
            "send the events again, and allow nodes more time to stop";
        JOIN_TOKEN_OUTDATED = "join-token-outdated":
            "A reusable join token lacks the cluster's new CA, so no node can join with it after the rotation.",
            "create a new token, give it to the machines, and revoke this one";
        EVENTS_WAITING = "events-waiting":
            "A stopped or missing data node had asynchronous events at its last report. They run only when it starts \
             again.",
            "start the node with its data directory; removing it loses the events";
        SLOW_LINK = "slow-link":
            "The round trip from the leader to a control node is too long for the election timeouts.",
            "set the timeouts that the problem suggests";
        REPLICATION_LAG = "replication-lag":
            "A voter responds to the leader, but has lacked a committed change for 15 s.",
            "check the node's disk and its bandwidth from the leader; stop no other control node until it catches up";
        DISK_STALLED = "disk-stalled":
            "A write to a control node's disk has taken 4 s or longer.",
            "repair the disk, or replace the node; stop no other control node meanwhile";
        DISK_LOW = "disk-low":
            "A control node has less than 1 GiB free, or a data node less than 256 MiB.",
            "free or add disk space";
        DISK_FULL = "disk-full":
            "Control nodes are below `disk_reserve`, so changes are rejected.",
            "free or add disk space on these nodes";
        CLOCK = "clock":
            "A clock differs from the median of the control nodes: by more than 2 s on a control node, or 30 s on a \
             data node.",
            "synchronize the clock, for example with chrony or systemd-timesyncd";
        CLUSTER_TIME_AHEAD = "cluster-time-ahead":
            "The cluster's time is more than a minute ahead of the control nodes' clocks.",
            "check the control nodes' clocks; if they are correct, run `sluice cluster reset-time`";
        NODE_CERTIFICATE = "node-certificate":
            "A node's certificate has less than a fifth of its lifetime left, so its renewal is failing. A \
             disconnected data node is reported once its certificate has expired.",
            "check the node's log, clock and disk; a data node with an expired certificate must join again or be \
             removed";
        CA_ROTATION = "ca-rotation":
            "The CA is being replaced and the old one is still trusted, or the rotation waits for a node.",
            "give all clients the output of `sluice cluster ca`, then run `sluice cluster rotate-ca --finish`";
        UPGRADE_UNFINISHED = "upgrade-unfinished":
            "An older node or `max_feature_level` prevents the cluster from using all features of the leader's \
             release.",
            "once you need no rollback, upgrade every node and remove --max-feature-level; `sluice -o json node list` \
             shows each node's level";
        NODE_LEVEL = "node-level":
            "A node's release or `max_feature_level` is too old for the features that the cluster uses.",
            "upgrade the node, or remove its --max-feature-level; a cluster's level cannot be lowered";
        OVERLOADED = "overloaded":
            "A data node has shed requests in the last minute.",
            "add data nodes or cores, or throttle the APIs that `sluice logs errors` lists";
        LIMITS_NOT_SHARED = "limits-not-shared":
            "The leader has not responded to a data node for 10 s, so the node enforces limits alone.",
            "check the leader's CPU, and the network between the nodes";
        LIMITS_UNSTABLE = "limits-unstable":
            "A data node lost the leader at least 10 times in a minute while limits were in use, so they are less \
             exact.",
            "check the leader's CPU, and the network between the nodes for stalls and lost packets";
        LIMITS_RELAYED = "limits-relayed":
            "A data node cannot reach the leader, and shares limits through a follower. It does not take part in \
             shared health checks or rate-based rules.",
            "let the node reach the gRPC port of every control node";
        LAST_GOOD_STALE = "last-good-stale":
            "A data node cannot save its configuration. It serves the current one, but has deleted its outdated \
             copy, so it needs a control node to restart. It retries every 5 s.",
            "free space in the node's data directory, or repair it; the node retries by itself";
        CONFIGURATION_NOT_COMPILED = "configuration-not-compiled":
            "A data node cannot load the current revision, and serves an older one.",
            "undo the last change and report this bug";
    }
    "Functions and outside services" {
        FUNCTION_CODE_UNAVAILABLE = "function-code-unavailable":
            "A data node cannot download a function's code, so calls of it time out there. One function is listed for \
             each node.",
            "check the node's disk space and its connection to the control nodes; the node retries by itself";
        FUNCTION_NOT_PROVISIONED = "function-not-provisioned":
            "A data node cannot start a version's provisioned processes.",
            "lower the provisioned concurrency, which applies to each data node, or remove the cause";
        EVENT_SOURCE_FAILING = "event-source-failing":
            "A data node cannot deliver the messages of a function's queue, or no node runs functions. Up to eight \
             mappings are listed for each node, shared evenly among their owners.",
            "correct the queue, the function or its credential, or disable the mapping; the node retries by itself";
        EVENT_SOURCE_VISIBILITY = "event-source-visibility":
            "A queue's visibility timeout is below its function's timeout.",
            "raise the queue's visibility timeout; AWS recommends six times the function's timeout";
        FUNCTION_DELIVERY_FAILING = "function-delivery-failing":
            "A data node cannot send to a dead-letter queue or destination, has abandoned a message, or has events of a \
             function that has moved to another team. Up to eight functions are listed for each node.",
            "correct the queue, the topic or the function's credential, or change the target; the node retries for a \
             day unless it has abandoned the event";
        CONFINEMENT_INCOMPLETE = "confinement-incomplete":
            "A data node's kernel, unit or container prevents part of function isolation.",
            "provide the feature of Linux that the problem names";
        CONFINEMENT_OFF = "confinement-off":
            "A data node's functions are not confined.",
            "remove the node's setting functions.confinement";
        FUNCTIONS_RUN_AS_ROOT = "functions-run-as-root":
            "A data node's functions can escape confinement, because they run as root.",
            "run the node as another user, or set functions.user";
        CREDENTIAL_UNAVAILABLE = "credential-unavailable":
            "A data node's last attempt to obtain a credential's access key, within five minutes, failed. One \
             credential is listed for each node.",
            "check the credential's source, role and STS endpoint; the node retries by itself";
        OUTSIDE_SERVICE_FAILING = "outside-service-failing":
            "The leader's last call to an outside service, within five minutes, got no response or no slot.",
            "check the service; relayed calls and stacks that need it wait or fail";
    }
    "Stages, usage plans and API keys" {
        API_BROKEN = "api-broken":
            "A data node cannot load an API.",
            "correct the API and deploy it, or correct the node's settings";
        INTEGRATION_INVALID = "integration-invalid":
            "A deployed integration does not compile, so its requests get 500. Errors whose code starts with \
             `invalid-` mean the same.",
            "correct the integration, and deploy the API";
        STAGE_VARIABLE_MISSING = "stage-variable-missing":
            "A deployed integration or authorizer needs a variable that its stage lacks.",
            "set the stage variable";
        STAGES_UNCHECKED = "stages-unchecked":
            "The leader cannot decrypt the configuration, so the problems of stages are not listed.",
            "check the leader's cluster key";
        BREAKER_OPEN = "breaker-open":
            "A method's circuit breaker is open. Each data node reports at most 32.",
            "repair the backend; `sluice logs errors` shows its failures, and a successful probe closes the breaker";
        TARGET_UNHEALTHY = "target-unhealthy":
            "A target of a VPC link fails its health check.",
            "repair the target, or correct the link with `sluice vpc-link set`";
        CALLERS_FULL = "callers-full":
            "A usage plan has reached its maximum of callers in this period. With a quota, this is an error.",
            "raise the maximum with `sluice plan set PLAN --max-callers N`";
        KEY_EXPIRING = "key-expiring":
            "An enabled API key that was used within the last 7 days expires within 14 days. Afterwards, the code is \
             `key-expired`.",
            "rotate, extend or disable the key";
    }
    "Access" {
        GRANT_SECRET_ON_DATA_NODES = "grant-secret-on-data-nodes":
            "An access key has a management grant but is not management-only, so data nodes have its secret.",
            "create a grant with `--management-only`, and revoke this one";
        GRANT_TEAM_MISMATCH = "grant-team-mismatch":
            "A grant's team does not match its user, so the key has rights outside the team or is exposed to one.",
            "assign the user to the grant's team, or revoke the grant";
        GRANT_VOID = "grant-void":
            "The key or IAM role of a management grant was removed or replaced, for example by a restore, or the role \
             has another owner.",
            "revoke the grant, and create a new one if it is needed";
        DEFAULT_CREDENTIAL_SHARED = "default-credential-shared":
            "Several teams use one default credential, and so reach each other's outside resources.",
            "give each team its own with `sluice team set TEAM --default-credential NAME`";
        TEAM_DELETED = "team-deleted":
            "A restore has removed the team of an operator or grant, or a retained parameter or bucket has outlived \
             its team. A later team of that name does not get it.",
            "delete the operator, revoke the grant, or assign the object to a team";
        TEAM_UNLIMITED = "team-unlimited":
            "A team is older than the default limits, and has no limit on what it stores.",
            "set `--max-capacity-percent` and `--max-stored-bytes` with `sluice team set`";
        SHARE_UNREVIEWED = "share-unreviewed":
            "An upgrade shared an object with an owner that already used it.",
            "confirm with `sluice team share`, or run `sluice team unshare`";
        SHARE_MISSING = "share-missing":
            "An object uses another owner's object without a share, and that use still has effect. An earlier \
             release's `--force`, or an interrupted move, has left it.",
            "allow it with `sluice team share`, or end it as the hint describes";
        WAF_PATTERN_NONSTANDARD = "waf-pattern-nonstandard":
            "A stored WAF pattern is not supported PCRE, and is enforced in the syntax of Rust's `regex` crate.",
            "rewrite the pattern in PCRE's syntax";
    }
    "Domains and certificates" {
        DOMAIN_BROKEN = "domain-broken":
            "A data node cannot load a custom domain. One domain is listed for each node.",
            "correct the domain, its certificate or its trust store";
        CERTIFICATE_EXPIRING = "certificate-expiring":
            "A certificate, one of its intermediates or a trust store's CA expires within 14 days. An ACME \
             certificate is listed only with `acme-failed`.",
            "renew, replace or delete the certificate";
        CERTIFICATE_EXPIRED = "certificate-expired":
            "A certificate, one of its intermediates or a trust store's CA has expired. Like all problems of \
             certificates, it is only a warning if no domain or stage uses the object.",
            "renew, replace or delete the certificate";
        ACME_FAILED = "acme-failed":
            "The last attempt to order a certificate failed, or the order is an hour overdue.",
            "correct the cause, then run `sluice certificate renew`";
        OUTDATED_CRL = "outdated-crl":
            "A revocation list is past its next update.",
            "load the current list with `sluice trust-store set NAME --crl FILE`";
        INCOMPLETE_CHAIN = "incomplete-chain":
            "A trust store's chain source rejects the clients of one of its CAs.",
            "add the CA's issuers to the trust store";
        VERSION_NOT_LOADED = "version-not-loaded":
            "A domain names another `truststoreVersion` than the one that is loaded.",
            "change the domain's truststoreVersion, or load the version that it selects";
    }
    "Backups" {
        BACKUP_FAILED = "backup-failed":
            "The last scheduled backup failed, or old ones could not be deleted.",
            "repair the destination, or set another one";
        BACKUP_OVERDUE = "backup-overdue":
            "The last good backup is older than two intervals and a minute.",
            "check the destination and the leader's log; meanwhile, run `sluice cluster backup FILE`";
        BACKUP_KEY_CHANGED = "backup-key-changed":
            "The cluster key was rotated after the schedule was set, so you may have no copy of the key that new \
             backups need.",
            "store a copy of a control node's cluster.key, then confirm it by setting the schedule again";
        BACKUP_DESTINATION = "backup-destination":
            "A control node cannot use the destination of backups, so they would fail if it became the leader.",
            "give the node access to the destination";
    }
    "Alarms and logs" {
        ALARM_DELIVERY_FAILING = "alarm-delivery-failing":
            "A webhook or topic has not accepted an alarm's notification. An abandoned one is listed until a later \
             one arrives or the alarm is saved.",
            "remove the cause; the leader retries for a day";
        LOG_RETENTION_TOO_LONG = "log-retention-too-long":
            "A log group's retention exceeds the 15 days for which the cluster stores logs.",
            "export the logs to another system if you need them for longer, then shorten or delete the retention \
             policy";
        LOG_RETENTION_NOT_ENFORCED = "log-retention-not-enforced":
            "A log group's retention was set before the cluster could enforce it, and has no effect.",
            "set it again with `aws logs put-retention-policy`";
    }
}
