//! The settings of a data node. Flags override `SLUICE_*` variables, which override the settings file.
//!
//! Each setting is declared once, here, and its doc comment is its `--help` text. Secrets are never settings; a setting
//! names the file that contains one.

mod value;

use std::{net::SocketAddr, num::NonZeroU32, ops::RangeInclusive, path::PathBuf, time::Duration};

use clap::Parser;
use http::Uri;
use sluice_settings::{SettingsFailure, bytes_within, time_within};

use self::value::{LogFormat, share, short_bytes_within, url};
pub use self::value::{OtlpProtocol, OtlpSignal, PathAddresses};

/// Waits for a client: a shorter one cuts off honest clients, a longer one keeps connections of dead ones.
const WAIT: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(3_600);
const DRAIN: RangeInclusive<Duration> = Duration::ZERO..=Duration::from_secs(3_600);
const STREAM_IDLE: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(86_400);
const BACKEND_IDLE: RangeInclusive<Duration> = Duration::ZERO..=Duration::from_secs(3_600);
/// Bodies are passed on as they come, so that what bounds them is the time of an integration.
const BODY: RangeInclusive<u64> = 1 << 10..=16 << 30;
/// At least one of the largest, and what is made of it.
const HELD_BODIES: RangeInclusive<u64> = 32 << 20..=1 << 40;
const CACHE: RangeInclusive<u64> = 0..=1 << 40;
const STORIES: RangeInclusive<u64> = 0..=1 << 30;
/// At least a batch of lines.
const ACCESS_LOG: RangeInclusive<u64> = 64 << 10..=1 << 40;
/// At least a few files of it; nothing turns it off.
const SPOOL: RangeInclusive<u64> = 0..=1 << 40;
/// As much as a head of HTTP/1.1 may have.
const HEADER_LIST: RangeInclusive<u32> = 4 << 10..=64 << 10;
/// HTTP/2 begins with 64 KiB (RFC 9113, section 6.9.2).
const WINDOW: RangeInclusive<u32> = 64 << 10..=1 << 30;

/// A data node of Sluice: serves the APIs of a cluster to their clients.
///
/// Each setting may stand in the file under the name of its variable: SLUICE_LISTEN__HTTP is `http` in the table `[listen]`.
#[derive(Debug, Clone, Parser)]
#[command(name = "sluice-data", version)]
pub struct Settings {
    /// File of settings (TOML). Default: none.
    #[arg(long, env = "SLUICE_CONFIG", value_name = "FILE")]
    pub config: Option<PathBuf>,

    /// Folder for the node's identity and its last-good configuration; made if absent.
    #[arg(long, env = "SLUICE_DATA_DIR", value_name = "DIR", default_value = "sluice-data")]
    pub data_dir: PathBuf,

    /// Control nodes to begin with, any of them; several separated by commas. On a machine with a cluster without
    /// certificates also joins it. Default: those that the join told. Example: http://127.0.0.1:7100.
    // `SLUICE_CONTROL` is the operator's: a data node that is started from an operator's shell must not change its cluster.
    #[arg(long, visible_alias = "control", env = "SLUICE_FOLLOW", value_name = "URL", value_delimiter = ',')]
    pub follow: Vec<String>,

    /// Control nodes of the cluster to join, once; several separated by commas. Default: none. Example: https://10.0.0.1:7100.
    #[arg(long, env = "SLUICE_JOIN", value_name = "URL", value_delimiter = ',')]
    pub join: Vec<String>,

    /// File with the join token that `sluice cluster token create --role data` printed; not needed in a cluster without
    /// certificates on this machine. Default: none. Example: /run/sluice/join-token.
    #[arg(long, env = "SLUICE_JOIN_TOKEN_FILE", value_name = "FILE")]
    pub join_token_file: Option<PathBuf>,

    /// Follow control nodes in plaintext off loopback too; logged every minute.
    #[arg(long, env = "SLUICE_INSECURE")]
    pub insecure: bool,

    /// Address for clients' HTTP/1.1 and HTTP/2 with prior knowledge; port 0 takes a free one.
    #[arg(long, env = "SLUICE_LISTEN__HTTP", value_name = "HOST:PORT", default_value = "127.0.0.1:8080")]
    pub listen_http: SocketAddr,

    /// Address for clients' HTTPS, HTTP/2 or HTTP/1.1 as they choose (ALPN), where --tls-certificates names some; port 0 takes
    /// a free one.
    #[arg(long, env = "SLUICE_LISTEN__HTTPS", value_name = "HOST:PORT", default_value = "127.0.0.1:8443")]
    pub listen_https: SocketAddr,

    /// Address for callers of private APIs, which are served on private listeners alone: HTTP as at --listen-http. It is for your own
    /// networks; port 0 takes a free one. Default: none. Example: 10.0.0.1:8090.
    #[arg(long, env = "SLUICE_LISTEN__PRIVATE_HTTP", value_name = "HOST:PORT")]
    pub listen_private_http: Option<SocketAddr>,

    /// The same over TLS, with the certificates of --tls-certificates. Default: none. Example: 10.0.0.1:8453.
    #[arg(long, env = "SLUICE_LISTEN__PRIVATE_HTTPS", value_name = "HOST:PORT")]
    pub listen_private_https: Option<SocketAddr>,

    /// What policies know as aws:SourceVpc of callers who come by the private listeners. Default: none. Example: vpc-0a1b2c3d.
    #[arg(long, env = "SLUICE_PRIVATE__VPC", value_name = "ID")]
    pub private_vpc: Option<String>,

    /// What they know as aws:SourceVpce. Default: none. Example: vpce-0a1b2c3d.
    #[arg(long, env = "SLUICE_PRIVATE__VPC_ENDPOINT", value_name = "ID")]
    pub private_vpc_endpoint: Option<String>,

    /// Address for /healthz, /readyz and /metrics; port 0 takes a free one.
    #[arg(long, env = "SLUICE_LISTEN__OPERATIONS", value_name = "HOST:PORT", default_value = "127.0.0.1:7280")]
    pub listen_operations: SocketAddr,

    /// Address for other data nodes, which keep cached answers for each other; port 0 takes a free one. On loopback it is of use
    /// where all data nodes are on the machine of a control node.
    #[arg(long, env = "SLUICE_LISTEN__PEER", value_name = "HOST:PORT", default_value = "127.0.0.1:7290")]
    pub listen_peer: SocketAddr,

    /// HOST:PORT under which other data nodes reach this one. Default: the address of --listen-peer, unless that is of all interfaces.
    #[arg(long, env = "SLUICE_ADVERTISE_PEER", value_name = "HOST:PORT")]
    pub advertise_peer: Option<String>,

    /// HOST:PORT under which clients reach this node, shown by `sluice node list`. Default: the address of --listen-http.
    #[arg(long, env = "SLUICE_ADVERTISE", value_name = "HOST:PORT")]
    pub advertise: Option<String>,

    /// Traffic cores, one thread each; 1 to 1024. Default: the processors this process may use.
    #[arg(long, env = "SLUICE_CORES", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub cores: Option<u16>,

    /// Files (PEM) of certificates for clients, each with its chain; several separated by commas. A client is shown the one
    /// that has the name it asks for, or the first. Read again when they change. Default: none, and no HTTPS. Example:
    /// /etc/sluice/tls.crt.
    #[arg(long, env = "SLUICE_TLS__CERTIFICATES", value_name = "FILE", value_delimiter = ',')]
    pub tls_certificates: Vec<PathBuf>,

    /// Files (PEM) of their keys, in the same order. Default: none. Example: /etc/sluice/tls.key.
    #[arg(long, env = "SLUICE_TLS__KEYS", value_name = "FILE", value_delimiter = ',')]
    pub tls_keys: Vec<PathBuf>,

    /// Connections of trusted proxies begin with a PROXY header, version 1 or 2: those that do not are closed, and who it
    /// names is the client. Those of others are as ever.
    #[arg(long, env = "SLUICE_PROXY_PROTOCOL")]
    pub proxy_protocol: bool,

    /// Networks (CIDR) of proxies whose X-Forwarded-* and PROXY headers are trusted; several separated by commas. Default: none.
    #[arg(long, env = "SLUICE_TRUSTED_PROXIES", value_name = "CIDR", value_delimiter = ',')]
    pub trusted_proxies: Vec<String>,

    /// Who may address an API by path: /_aws/execute-api/{api}/{stage}/... and /restapis/{api}/{stage}/_user_request_/...
    #[arg(long, env = "SLUICE_PATH_ADDRESSES", value_enum, default_value_t = PathAddresses::Loopback)]
    pub path_addresses: PathAddresses,

    /// CA certificates or self-signed certificates (PEM) to trust for https backends, in addition to the system's roots.
    /// Default: none.
    #[arg(long, env = "SLUICE_BACKEND__CA_FILE", value_name = "FILE")]
    pub backend_ca_file: Option<PathBuf>,

    /// Connections of clients, over all cores; 1 to 4000000. More are closed at once.
    #[arg(long, env = "SLUICE_LIMITS__CONNECTIONS", value_name = "N", default_value = "65536",
          value_parser = clap::value_parser!(u32).range(1..=4_000_000))]
    pub limits_connections: u32,

    /// New connections per second and address (IPv6: per /64); proxies that are trusted are exempt. At least 1.
    #[arg(long, env = "SLUICE_LIMITS__CONNECTION_RATE", value_name = "N", default_value = "2000")]
    pub limits_connection_rate: NonZeroU32,

    /// New connections of one address at once. At least 1.
    #[arg(long, env = "SLUICE_LIMITS__CONNECTION_BURST", value_name = "N", default_value = "4000")]
    pub limits_connection_burst: NonZeroU32,

    /// Connections of one address at once (IPv6: of a /64), over all cores; 1 to 4000000. More are closed at once. Proxies that
    /// are trusted are exempt; whom their PROXY headers name is not.
    #[arg(long, env = "SLUICE_LIMITS__ADDRESS_CONNECTIONS", value_name = "N", default_value = "8192",
          value_parser = clap::value_parser!(u32).range(1..=4_000_000))]
    pub limits_address_connections: u32,

    /// TLS handshakes and PROXY headers that are under way at once, on each core; 1 to 1000000. One more ends the oldest.
    #[arg(long, env = "SLUICE_LIMITS__HANDSHAKES", value_name = "N", default_value = "4096",
          value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub limits_handshakes: u32,

    /// Requests of one connection, which then ends in order, so that clients come back to where there is room; 1 to 4000000000.
    #[arg(long, env = "SLUICE_LIMITS__REQUESTS", value_name = "N", default_value = "100000",
          value_parser = clap::value_parser!(u32).range(1..=4_000_000_000))]
    pub limits_requests: u32,

    /// Requests in flight on one HTTP/2 connection; 1 to 10000.
    #[arg(long, env = "SLUICE_LIMITS__STREAMS", value_name = "N", default_value = "128",
          value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub limits_streams: u32,

    /// Requests that a client may give up on one HTTP/2 connection; beyond them no more than half of those it began. 1 to
    /// 1000000. A client that gives up more is cut off.
    #[arg(long, env = "SLUICE_LIMITS__RESETS", value_name = "N", default_value = "200",
          value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub limits_resets: u32,

    /// Reads in a second, of up to 8 KiB each, of a connection on which no request is under way or begins; 10 to 1000000. A
    /// client that sends more is cut off.
    #[arg(long, env = "SLUICE_LIMITS__IDLE_READS", value_name = "N", default_value = "300",
          value_parser = clap::value_parser!(u32).range(10..=1_000_000))]
    pub limits_idle_reads: u32,

    /// Bytes of a request's head over HTTP/2, which counts 32 more for each field; from 4KiB to 64KiB.
    #[arg(long, env = "SLUICE_LIMITS__HEADER_LIST", value_name = "BYTES", default_value = "32KiB",
          value_parser = short_bytes_within(HEADER_LIST))]
    pub limits_header_list: u32,

    /// Bytes of a request's body; from 1KiB to 16GiB. A longer one is answered 413.
    #[arg(long, env = "SLUICE_LIMITS__BODY", value_name = "BYTES", default_value = "10MiB", value_parser = bytes_within(BODY))]
    pub limits_body: u64,

    /// Bytes of all bodies that are held whole at once, because a template, a validator or a conversion reads them, and of what
    /// is made of them; from 32MiB to 1024GiB. A request that needs more is answered 503.
    #[arg(long, env = "SLUICE_LIMITS__HELD_BODIES", value_name = "BYTES", default_value = "512MiB",
          value_parser = bytes_within(HELD_BODIES))]
    pub limits_held_bodies: u64,

    /// Bytes of the answers that the caches of stages have on this node; from 0B to 1024GiB. Those go first that nobody asks for; with
    /// 0B none is kept.
    #[arg(long, env = "SLUICE_LIMITS__CACHE", value_name = "BYTES", default_value = "256MiB", value_parser = bytes_within(CACHE))]
    pub limits_cache: u64,

    /// Bytes of what the node remembers of requests that were refused or have failed, for `sluice logs request`; from 0B to 1GiB.
    /// With 0B it remembers none.
    #[arg(long, env = "SLUICE_LIMITS__STORIES", value_name = "BYTES", default_value = "4MiB", value_parser = bytes_within(STORIES))]
    pub limits_stories: u64,

    /// Bytes that a client may send ahead of the backend on one HTTP/2 request; from 64KiB to 1GiB.
    #[arg(long, env = "SLUICE_LIMITS__STREAM_WINDOW", value_name = "BYTES", default_value = "256KiB",
          value_parser = short_bytes_within(WINDOW))]
    pub limits_stream_window: u32,

    /// The same over all requests of a connection; from 64KiB to 1GiB. With less than the default, clients are cut off sooner
    /// that send many frames of a few bytes.
    #[arg(long, env = "SLUICE_LIMITS__CONNECTION_WINDOW", value_name = "BYTES", default_value = "1MiB",
          value_parser = short_bytes_within(WINDOW))]
    pub limits_connection_window: u32,

    /// Processes of functions that this node runs at once, over all functions; 0 to 10000. With 0 it runs none. They are programs in
    /// no sandbox, and operators with the role `deployer` choose them.
    #[arg(long, env = "SLUICE_LIMITS__FUNCTIONS", value_name = "N", default_value = "0",
          value_parser = clap::value_parser!(u32).range(0..=10_000))]
    pub limits_functions: u32,

    /// User of this machine who functions run as, where this node runs as root. Default: the node's own user. Example:
    /// sluice-functions.
    #[arg(long, env = "SLUICE_FUNCTIONS__USER", value_name = "NAME")]
    pub functions_user: Option<String>,

    /// For a TLS handshake and a PROXY header together; a time from 1s to 1h.
    #[arg(long, env = "SLUICE_TIMEOUTS__HANDSHAKE", value_name = "TIME", default_value = "10s",
          value_parser = time_within(WAIT))]
    pub timeouts_handshake: Duration,

    /// From the first byte of a request's head to its last; a time from 1s to 1h.
    #[arg(long, env = "SLUICE_TIMEOUTS__HEAD", value_name = "TIME", default_value = "10s", value_parser = time_within(WAIT))]
    pub timeouts_head: Duration,

    /// Between two requests of a connection; a time from 1s to 1h.
    #[arg(long, env = "SLUICE_TIMEOUTS__IDLE", value_name = "TIME", default_value = "120s", value_parser = time_within(WAIT))]
    pub timeouts_idle: Duration,

    /// For a client to take more of its response; a time from 1s to 1h.
    #[arg(long, env = "SLUICE_TIMEOUTS__SEND", value_name = "TIME", default_value = "60s", value_parser = time_within(WAIT))]
    pub timeouts_send: Duration,

    /// Longest pause of a backend within a response body, such as a stream of server-sent events; a time from 1s to 24h.
    #[arg(long, env = "SLUICE_TIMEOUTS__STREAM_IDLE", value_name = "TIME", default_value = "60s",
          value_parser = time_within(STREAM_IDLE))]
    pub timeouts_stream_idle: Duration,

    /// How long an idle backend connection is reused, unless the backend announces a shorter Keep-Alive timeout; a time from 0s
    /// to 1h. 0s disables reuse.
    #[arg(long, env = "SLUICE_TIMEOUTS__BACKEND_IDLE", value_name = "TIME", default_value = "60s",
          value_parser = time_within(BACKEND_IDLE))]
    pub timeouts_backend_idle: Duration,

    /// For which a process of a function is kept that has nothing to do; a time from 1s to 1h.
    #[arg(long, env = "SLUICE_TIMEOUTS__FUNCTION", value_name = "TIME", default_value = "5m", value_parser = time_within(WAIT))]
    pub timeouts_function: Duration,

    /// From failing /readyz to no longer accepting, when the node stops; a time from 0s to 1h.
    #[arg(long, env = "SLUICE_DRAIN_DELAY", value_name = "TIME", default_value = "10s", value_parser = time_within(DRAIN))]
    pub drain_delay: Duration,

    /// For requests in flight to finish after that, when the node stops; a time from 0s to 1h.
    #[arg(long, env = "SLUICE_DRAIN_TIMEOUT", value_name = "TIME", default_value = "35s", value_parser = time_within(DRAIN))]
    pub drain_timeout: Duration,

    /// File for the access logs of all stages that have a format, a line for each request; `-` is standard output. Default: none, and
    /// no access log. Example: /var/log/sluice/access.log.
    #[arg(long, env = "SLUICE_ACCESS_LOG__FILE", value_name = "FILE")]
    pub access_log_file: Option<PathBuf>,

    /// Bytes of that file, which is renamed to FILE.1 when it is full; from 64KiB to 1024GiB.
    #[arg(long, env = "SLUICE_ACCESS_LOG__FILE_SIZE", value_name = "BYTES", default_value = "100MiB",
          value_parser = bytes_within(ACCESS_LOG))]
    pub access_log_file_size: u64,

    /// Full files that are kept, FILE.1 being the newest; 1 to 10000. Older ones are deleted.
    #[arg(long, env = "SLUICE_ACCESS_LOG__FILES", value_name = "N", default_value = "5",
          value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub access_log_files: u32,

    /// Of the requests of stages with `tracingEnabled`, those that are recorded where their clients do not decide; 0 to 1.
    #[arg(long, env = "SLUICE_TRACE_SAMPLING", value_name = "SHARE", default_value = "0.05", value_parser = share)]
    pub trace_sampling: f64,

    /// URL of the OpenTelemetry (OTLP) receiver to export telemetry to. Default: none. Example: http://127.0.0.1:4317.
    #[arg(long, env = "SLUICE_OTLP__ENDPOINT", value_name = "URL")]
    pub otlp_endpoint: Option<String>,

    /// Transport of OTLP. Default: http/protobuf if the endpoint has port 4318 or ends in /v1/traces, /v1/metrics or /v1/logs;
    /// otherwise, and always on port 4317, grpc.
    #[arg(long, env = "SLUICE_OTLP__PROTOCOL", value_name = "PROTOCOL", value_enum)]
    pub otlp_protocol: Option<OtlpProtocol>,

    /// Signals to export: spans of sampled requests, the metrics of /metrics, log lines; several separated by commas.
    #[arg(
        long,
        env = "SLUICE_OTLP__SIGNALS",
        value_name = "SIGNAL",
        value_enum,
        value_delimiter = ',',
        default_value = "traces,metrics,logs"
    )]
    pub otlp_signals: Vec<OtlpSignal>,

    /// File of headers for every OTLP request, such as a token; one NAME: VALUE per line. Default: none. Example: /run/sluice/otlp-headers.
    #[arg(long, env = "SLUICE_OTLP__HEADERS_FILE", value_name = "FILE")]
    pub otlp_headers_file: Option<PathBuf>,

    /// Certificates (PEM) to trust for an https receiver, instead of the system's roots. Default: none. Example:
    /// /etc/sluice/collector-ca.pem.
    #[arg(long, env = "SLUICE_OTLP__CA_FILE", value_name = "FILE")]
    pub otlp_ca_file: Option<PathBuf>,

    /// URL to which the lines of access logs are posted, whole batches of them, until it has taken them; http or https. Default: none.
    /// Example: https://logs.example/ingest.
    #[arg(long, env = "SLUICE_ACCESS_LOG__URL", value_name = "URL", value_parser = url)]
    pub access_log_url: Option<Uri>,

    /// File of headers that are sent with them, one a line, such as `Authorization: Basic eDp5`. Read for each batch. Default: none.
    /// Example: /etc/sluice/log-headers.
    #[arg(long, env = "SLUICE_ACCESS_LOG__HEADERS_FILE", value_name = "FILE")]
    pub access_log_headers_file: Option<PathBuf>,

    /// Bytes of counts and logs that wait in the data folder while control nodes, or the URL of access logs, do not take them; from 0B to
    /// 1024GiB. The oldest are dropped beyond. With 0B nothing is reported.
    #[arg(long, env = "SLUICE_TELEMETRY__SPOOL", value_name = "BYTES", default_value = "512MiB", value_parser = bytes_within(SPOOL))]
    pub telemetry_spool: u64,

    /// Methods and API keys that are counted apart within a second; 1 to 1000000. More are counted with their stage.
    #[arg(long, env = "SLUICE_TELEMETRY__SERIES", value_name = "N", default_value = "20000",
          value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub telemetry_series: u32,

    /// What is logged, as directives of tracing: `info`, `info,sluice_pipeline=debug`.
    #[arg(long, env = "SLUICE_LOG", value_name = "FILTER", default_value = "info")]
    pub log: String,

    /// How it is logged.
    #[arg(long, env = "SLUICE_LOG_FORMAT", value_enum, default_value_t = LogFormat::Text)]
    pub log_format: LogFormat,

    /// A fail point, for tests: compiling panics over rows that hold this text. A flag only, so that no file or shell that
    /// a node shares with another sets it by accident.
    #[arg(long, value_name = "TEXT", hide = true)]
    pub fail_compile: Option<String>,
}

impl Default for Settings {
    /// The defaults, whatever the environment says.
    fn default() -> Self {
        sluice_settings::defaults()
    }
}

impl Settings {
    /// The same for logs: of URLs only where they lead, since what stands behind that may be a password or a token.
    #[must_use]
    pub fn shown(&self) -> Self {
        let origin = |uri: &Uri| format!("{}://{}", uri.scheme_str().unwrap_or("http"), uri.host().unwrap_or_default());
        let of_text = |text: &String| text.parse().map_or_else(|_| "***".to_owned(), |uri| origin(&uri));
        Self {
            access_log_url: self.access_log_url.as_ref().and_then(|uri| origin(uri).parse().ok()),
            otlp_endpoint: self.otlp_endpoint.as_ref().map(of_text),
            ..self.clone()
        }
    }

    /// Reads the settings of this process from its file, its variables and its flags.
    ///
    /// # Errors
    /// [`SettingsFailure`]; also what `--help` and `--version` print.
    pub fn load() -> Result<Self, SettingsFailure> {
        sluice_settings::load()
    }

    /// How many traffic cores to run.
    pub fn core_count(&self) -> usize {
        let available = || std::thread::available_parallelism().map_or(1, usize::from);
        self.cores.map_or_else(available, usize::from)
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    fn load(file: &str, flags: &[&str]) -> Result<Settings, String> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("sluice.toml");
        std::fs::write(&path, file).unwrap();
        let args = ["sluice-data".into(), "--config".into(), path.into()];
        let args = args.into_iter().chain(flags.iter().map(Into::into)).collect();
        sluice_settings::load_from(args, std::iter::empty()).map_err(|failure| failure.to_string())
    }

    #[test]
    fn the_command_line_is_consistent() {
        Settings::command().debug_assert();
    }

    #[test]
    fn the_defaults_are_those_of_the_contract() {
        let settings = Settings::default();
        assert_eq!(settings.listen_http.port(), 8080);
        assert_eq!(settings.listen_https.port(), 8443);
        assert_eq!(settings.listen_operations.port(), 7280);
        assert_eq!(settings.listen_peer.port(), 7290);
        assert_eq!(settings.drain_delay, Duration::from_secs(10));
        assert_eq!(settings.path_addresses, PathAddresses::Loopback);
        assert_eq!(settings.limits_body, sluice_pipeline::BODY_BYTES_MAX);
    }

    #[test]
    fn a_table_of_the_file_holds_settings_and_a_flag_wins_over_it() {
        let file = "cores = 3\ntrusted_proxies = [\"10.0.0.0/8\", \"::1\"]\n[listen]\nhttp = \"127.0.0.1:9001\"\n";
        let settings = load(file, &["--cores", "2"]).unwrap();
        assert_eq!(settings.cores, Some(2));
        assert_eq!(settings.listen_http.port(), 9001);
        assert_eq!(settings.trusted_proxies, ["10.0.0.0/8", "::1"]);
    }

    #[test]
    fn a_wrong_key_or_value_is_refused_with_what_was_expected() {
        let cases = [
            ("[listen]\nhtpp = \"127.0.0.1:9001\"\n", "unknown setting listen.htpp"),
            ("[listen]\nhtpp = \"127.0.0.1:9001\"\n", "did you mean listen.http?"),
            ("cores = 0\n", "1..=1024"),
            ("trace_sampling = 5\n", "expected a number from 0 to 1"),
            ("drain_delay = \"2h\"\n", "from 0ns to 3600s"),
            ("[timeouts]\nhead = \"10ms\"\n", "from 1s to 3600s"),
            ("[limits]\nstream_window = \"4GiB\"\n", "from 65536 to 1073741824 bytes"),
            ("[access_log]\nurl = \"logs.example\"\n", "begins with http:// or https://"),
        ];
        for (file, expected) in cases {
            let refused = load(file, &[]).unwrap_err();
            assert!(refused.contains(expected), "{refused}");
        }
    }
}
