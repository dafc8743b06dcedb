//! The settings of a control node: a file, then `SLUICE_*` variables, then flags, later ones winning.
//!
//! Promise: every setting is named once, here; its doc with default, unit, range and an example is what `--help` prints.
//! Absent: secrets; a token is named by its file.

use std::{ops::RangeInclusive, path::PathBuf, time::Duration};

use clap::{Parser, ValueEnum};
use sluice_identity::Plaintext;
#[cfg(debug_assertions)]
use sluice_raft::FailPoints;
use sluice_settings::{SettingsFailure, bytes_within, time_within};

const HEARTBEAT: RangeInclusive<Duration> = ms(10)..=ms(10_000);
const ELECTION: RangeInclusive<Duration> = ms(50)..=ms(120_000);
const SNAPSHOT_INTERVAL: RangeInclusive<Duration> = ms(10_000)..=ms(24 * 3_600_000);
const SNAPSHOT_LOG_BYTES: RangeInclusive<u64> = 1 << 20..=16 << 30;
const HISTORY_LOG_BYTES: RangeInclusive<u64> = 0..=16 << 30;
const TELEMETRY_BYTES: RangeInclusive<u64> = 64 << 20..=1 << 40;
const DISK_RESERVE: RangeInclusive<u64> = 0..=1 << 40;
const PATIENCE: RangeInclusive<Duration> = ms(0)..=ms(24 * 3_600_000);
const CERTIFICATE: RangeInclusive<Duration> = ms(2_000)..=ms(10 * 365 * 24 * 3_600_000);
const DRAIN: RangeInclusive<Duration> = ms(0)..=ms(600_000);

const fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// Run a Sluice control node. Control nodes store and replicate the cluster's configuration.
///
/// Every setting can also be an environment variable or a key in the settings file: SLUICE_LISTEN__ADMIN is `admin` in the
/// table `[listen]`. Flags override variables, and variables override the file.
#[derive(Debug, Clone, Parser)]
#[command(name = "sluice-control", version)]
pub struct Settings {
    /// Settings file (TOML). Default: none. Example: /etc/sluice/control.toml.
    #[arg(long, env = "SLUICE_CONFIG", value_name = "FILE")]
    pub config: Option<PathBuf>,

    /// Directory for the node's identity, Raft log and state; created if missing. Example: /var/lib/sluice.
    #[arg(long, env = "SLUICE_DATA_DIR", value_name = "DIR", default_value = "sluice-control")]
    pub data_dir: PathBuf,

    /// Create a new cluster. Use it once, with an empty data directory.
    #[arg(long, env = "SLUICE_BOOTSTRAP", conflicts_with = "join")]
    pub bootstrap: bool,

    /// With --bootstrap, create a cluster without TLS. All listeners must be on loopback, and every client is an admin.
    #[arg(long, env = "SLUICE_PLAINTEXT")]
    pub plaintext: bool,

    /// Comma-separated URLs of control nodes of the cluster to join on the first start. Default: none.
    /// Example: https://10.0.0.1:7100.
    #[arg(long, env = "SLUICE_JOIN", value_name = "URL", value_delimiter = ',')]
    pub join: Vec<String>,

    /// File with a join token from `sluice cluster token create --role control`. Not needed to join a cluster without TLS
    /// on the same machine. Default: none. Example: /run/sluice/join-token.
    #[arg(long, env = "SLUICE_JOIN_TOKEN_FILE", value_name = "FILE")]
    pub join_token_file: Option<PathBuf>,

    /// How long to keep trying to join while no control node responds; from 0ms to 24h.
    #[arg(long, env = "SLUICE_JOIN_PATIENCE", value_name = "TIME", default_value = "60s", value_parser = time_within(PATIENCE))]
    pub join_patience: Duration,

    /// Address at which other control nodes reach this node. Default: the address of --listen-peer. Example: 10.0.0.1:7101.
    #[arg(long, env = "SLUICE_ADVERTISE", value_name = "HOST:PORT")]
    pub advertise: Option<String>,

    /// Address at which operators and data nodes reach this node. Default: the host of --advertise with the port of
    /// --listen-admin. Example: 10.0.0.1:7100.
    #[arg(long, env = "SLUICE_ADVERTISE_ADMIN", value_name = "HOST:PORT")]
    pub advertise_admin: Option<String>,

    /// Listen address for operators and data nodes (gRPC); port 0 selects a free port. Example: 0.0.0.0:7100.
    #[arg(long, env = "SLUICE_LISTEN__ADMIN", value_name = "HOST:PORT", default_value = "127.0.0.1:7100")]
    pub listen_admin: String,

    /// Listen address for other control nodes (gRPC); port 0 selects a free port. Example: 0.0.0.0:7101.
    #[arg(long, env = "SLUICE_LISTEN__PEER", value_name = "HOST:PORT", default_value = "127.0.0.1:7101")]
    pub listen_peer: String,

    /// Listen address for /healthz, /readyz and /metrics (HTTP); port 0 selects a free port. Example: 0.0.0.0:7180.
    #[arg(long, env = "SLUICE_LISTEN__HTTP", value_name = "HOST:PORT", default_value = "127.0.0.1:7180")]
    pub listen_http: String,

    /// In a cluster without TLS, allow plaintext connections on non-loopback addresses. Logs a warning every minute.
    #[arg(long, env = "SLUICE_INSECURE")]
    pub insecure: bool,

    /// Lifetime of the node certificates that this node issues as the leader; from 2s (for tests) to 3650d. Nodes renew
    /// their certificates after two thirds of it. Use the same value on all control nodes.
    #[arg(long, env = "SLUICE_CERTIFICATE_LIFETIME", value_name = "TIME", default_value = "90d", value_parser = time_within(CERTIFICATE))]
    pub certificate_lifetime: Duration,

    /// Interval between the leader's heartbeats; from 10ms to 10s. Use the same value on all control nodes.
    #[arg(long, env = "SLUICE_RAFT__HEARTBEAT", value_name = "TIME", default_value = "100ms", value_parser = time_within(HEARTBEAT))]
    pub raft_heartbeat: Duration,

    /// Minimum time without a heartbeat before an election starts; from 50ms to 120s, and at least three heartbeat intervals.
    #[arg(long, env = "SLUICE_RAFT__ELECTION_MIN", value_name = "TIME", default_value = "600ms", value_parser = time_within(ELECTION))]
    pub raft_election_min: Duration,

    /// Maximum time without a heartbeat before an election starts; from 50ms to 120s, and more than --raft-election-min.
    #[arg(long, env = "SLUICE_RAFT__ELECTION_MAX", value_name = "TIME", default_value = "1200ms", value_parser = time_within(ELECTION))]
    pub raft_election_max: Duration,

    /// Take a snapshot after the Raft log has grown by this size; from 1MiB to 16GiB.
    #[arg(long, env = "SLUICE_RAFT__SNAPSHOT_LOG_BYTES", value_name = "BYTES", default_value = "64MiB", value_parser = bytes_within(SNAPSHOT_LOG_BYTES))]
    pub raft_snapshot_log_bytes: u64,

    /// Take a snapshot after this time if anything has changed; from 10s to 24h.
    #[arg(long, env = "SLUICE_RAFT__SNAPSHOT_INTERVAL", value_name = "TIME", default_value = "10m", value_parser = time_within(SNAPSHOT_INTERVAL))]
    pub raft_snapshot_interval: Duration,

    /// Approximate size of the Raft log that is retained for restoring earlier revisions; from 0B (disabled) to 16GiB.
    #[arg(long, env = "SLUICE_RAFT__HISTORY_LOG_BYTES", value_name = "BYTES", default_value = "256MiB", value_parser = bytes_within(HISTORY_LOG_BYTES))]
    pub raft_history_log_bytes: u64,

    /// Reject changes other than deletions when this node, or a majority of the control nodes, has less free disk space than
    /// this; from 0 (disabled) to 1024GiB. Use the same value on all control nodes.
    #[arg(long, env = "SLUICE_DISK_RESERVE", value_name = "BYTES", default_value = "256MiB", value_parser = bytes_within(DISK_RESERVE))]
    pub disk_reserve: u64,

    /// Approximate disk space for request metrics and logs; from 64MiB to 1024GiB. The oldest data is deleted first. Nothing is
    /// written while less than twice --disk-reserve is free.
    #[arg(long, env = "SLUICE_TELEMETRY__BYTES", value_name = "BYTES", default_value = "2GiB", value_parser = bytes_within(TELEMETRY_BYTES))]
    pub telemetry_bytes: u64,

    /// Directory for request metrics and logs, for example on a separate disk; created if missing. Default: telemetry in
    /// --data-dir. Example: /srv/sluice-telemetry.
    #[arg(long, env = "SLUICE_TELEMETRY__DIR", value_name = "DIR")]
    pub telemetry_dir: Option<PathBuf>,

    /// How long requests in flight may take to finish when the node stops; from 0ms to 10m.
    #[arg(long, env = "SLUICE_DRAIN_TIMEOUT", value_name = "TIME", default_value = "5s", value_parser = time_within(DRAIN))]
    pub drain_timeout: Duration,

    // A flag and nothing else: no operator's variable or file names it, and a release build does not know it.
    /// Where a test ends this process: `POINT@N`.
    #[cfg(debug_assertions)]
    #[arg(long, value_name = "POINT", hide = true)]
    pub fail_point: Option<FailPoints>,

    /// Log filter, in the directive syntax of the `tracing` crate. Example: info,sluice_raft=debug.
    #[arg(long, env = "SLUICE_LOG", value_name = "FILTER", default_value = "info,openraft=error")]
    pub log: String,

    /// Log output format.
    #[arg(long, env = "SLUICE_LOG_FORMAT", value_enum, default_value_t = LogFormat::Text)]
    pub log_format: LogFormat,
}

/// The format of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// Human-readable text.
    Text,
    /// One JSON object per line.
    Json,
}

impl From<LogFormat> for sluice_telemetry::LogFormat {
    fn from(format: LogFormat) -> Self {
        match format {
            LogFormat::Text => Self::Text,
            LogFormat::Json => Self::Json,
        }
    }
}

impl Default for Settings {
    /// The defaults, whatever the environment says.
    fn default() -> Self {
        sluice_settings::defaults()
    }
}

impl Settings {
    /// Reads the settings of this process from its file, its variables and its flags.
    ///
    /// # Errors
    /// [`SettingsFailure`]; also what `--help` and `--version` print.
    pub fn load() -> Result<Self, SettingsFailure> {
        sluice_settings::load()
    }

    pub(crate) fn plaintext_reach(&self) -> Plaintext {
        if self.insecure { Plaintext::Anywhere } else { Plaintext::LoopbackOnly }
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Settings::command().debug_assert();
    }

    #[test]
    fn the_defaults_are_those_of_the_documentation() {
        let settings = Settings::default();
        assert_eq!(settings.listen_admin, "127.0.0.1:7100");
        assert_eq!(settings.listen_peer, "127.0.0.1:7101");
        assert_eq!(settings.listen_http, "127.0.0.1:7180");
        assert_eq!(settings.raft_heartbeat, ms(100));
        assert_eq!(settings.raft_snapshot_log_bytes, 64 << 20);
    }

    #[test]
    fn help_names_variable_default_and_range() {
        let help = Settings::command().render_long_help().to_string();
        for part in ["SLUICE_LISTEN__ADMIN", "[default: 100ms]", "from 10ms to 10s", "--join-token-file"] {
            assert!(help.contains(part), "{part}");
        }
    }
}
