//! Value types and parsers of individual settings.

use std::ops::RangeInclusive;

use clap::ValueEnum;
use http::{Uri, uri::Scheme};
use sluice_settings::bytes_within;

/// A parser of sizes that HTTP/2 says in 32 bits.
pub(super) fn short_bytes_within(
    range: RangeInclusive<u32>,
) -> impl Fn(&str) -> Result<u32, String> + Clone + Send + Sync {
    let parse = bytes_within(u64::from(*range.start())..=u64::from(*range.end()));
    move |text| parse(text).map(|bytes| u32::try_from(bytes).expect("the range ends within 32 bits"))
}

/// A parser of shares of a whole.
pub(super) fn share(text: &str) -> Result<f64, String> {
    let share = text.parse().ok().filter(|share| (0.0..=1.0).contains(share));
    share.ok_or_else(|| "expected a number from 0 to 1".to_owned())
}

pub(super) fn url(text: &str) -> Result<Uri, String> {
    let uri: Uri = text.parse().map_err(|error| format!("expected a URL: {error}"))?;
    let is_http = [&Scheme::HTTP, &Scheme::HTTPS].into_iter().any(|scheme| uri.scheme() == Some(scheme));
    is_http.then_some(uri).ok_or_else(|| "expected a URL that begins with http:// or https://".to_owned())
}

/// What an OpenTelemetry receiver is told.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum OtlpSignal {
    /// Spans of recorded requests.
    Traces,
    /// What /metrics shows.
    Metrics,
    /// Lines of access logs.
    Logs,
}

/// The transport of OTLP, named as in `OTEL_EXPORTER_OTLP_PROTOCOL`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum OtlpProtocol {
    /// OTLP over gRPC.
    Grpc,
    /// OTLP over HTTP with binary protobuf payloads.
    #[value(name = "http/protobuf", alias = "http")]
    HttpProtobuf,
}

impl From<OtlpProtocol> for sluice_otlp::Protocol {
    fn from(setting: OtlpProtocol) -> Self {
        match setting {
            OtlpProtocol::Grpc => Self::Grpc,
            OtlpProtocol::HttpProtobuf => Self::HttpProtobuf,
        }
    }
}

/// Who may address an API by path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum PathAddresses {
    /// Every client.
    On,
    /// Clients on loopback.
    Loopback,
    /// Nobody.
    Off,
}

impl From<PathAddresses> for sluice_pipeline::PathAddresses {
    fn from(setting: PathAddresses) -> Self {
        match setting {
            PathAddresses::On => Self::On,
            PathAddresses::Loopback => Self::Loopback,
            PathAddresses::Off => Self::Off,
        }
    }
}

impl From<LogFormat> for sluice_telemetry::LogFormat {
    fn from(setting: LogFormat) -> Self {
        match setting {
            LogFormat::Text => Self::Text,
            LogFormat::Json => Self::Json,
        }
    }
}

/// How log lines look.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// For people.
    Text,
    /// For machines.
    Json,
}
