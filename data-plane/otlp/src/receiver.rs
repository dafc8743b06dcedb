//! The OTLP receiver: its address, its protocol, and the headers of every request.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use http::{HeaderMap, HeaderName, HeaderValue, Uri};
use sluice_integrate::{SystemRoots, UpstreamTls, UpstreamTlsError};

use crate::{
    grpc::GrpcTransport,
    http_protobuf::{HttpTransport, before_signal_path},
    retry::ExportError,
    sender::Signal,
};

pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const GRPC_PORT: u16 = 4317;
const HTTP_PORT: u16 = 4318;

/// The transport of OTLP.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// OTLP/gRPC.
    Grpc,
    /// OTLP/HTTP with binary protobuf payloads.
    HttpProtobuf,
}

impl Protocol {
    /// Infers the protocol from the endpoint's port or path. Defaults to gRPC.
    fn from_endpoint(endpoint: &Uri) -> Self {
        match endpoint.port_u16() {
            Some(GRPC_PORT) => Self::Grpc,
            Some(HTTP_PORT) => Self::HttpProtobuf,
            _ if before_signal_path(endpoint).is_some() => Self::HttpProtobuf,
            _ => Self::Grpc,
        }
    }
}

/// An error in the OTLP receiver's configuration.
#[derive(Debug, thiserror::Error)]
pub enum ReceiverFailure {
    /// The endpoint is not a valid URL.
    #[error("otlp.endpoint: expected a URL such as http://127.0.0.1:4317, found {found}")]
    Endpoint {
        /// The configured endpoint.
        found: String,
    },
    /// A file cannot be read.
    #[error("{setting}: cannot read {}: {error}", file.display())]
    File {
        /// The setting that specifies the file.
        setting: &'static str,
        /// The file's path.
        file: PathBuf,
        /// The I/O error.
        error: std::io::Error,
    },
    /// A line of the headers file is not a valid header.
    #[error("otlp.headers_file: expected NAME: VALUE in line {line} of {}", file.display())]
    Header {
        /// The path of the headers file.
        file: PathBuf,
        /// The line number, starting at 1.
        line: usize,
    },
    /// TLS could not be configured, for example because there is no trusted certificate.
    #[error("otlp.endpoint: cannot set up TLS: {0}; set otlp.ca_file to the receiver's CA certificate")]
    Tls(#[source] tonic::transport::Error),
    /// The CA file has no usable certificate.
    #[error("otlp.ca_file: {0}")]
    CaFile(#[source] UpstreamTlsError),
}

/// An OTLP receiver. The connection is opened on the first export, and again after a failure.
#[derive(Debug, Clone)]
pub struct Receiver {
    transport: Transport,
    headers: HeaderMap,
}

#[derive(Debug, Clone)]
enum Transport {
    Grpc(GrpcTransport),
    Http(Box<HttpTransport>),
}

impl Receiver {
    /// Creates a client for the OTLP receiver at `endpoint`, inferring the protocol from the URL. [`Receiver::with_protocol`] describes the
    /// files.
    ///
    /// # Errors
    /// The URL or one of the files is unusable.
    pub fn new(endpoint: &str, headers_file: Option<&Path>, ca_file: Option<&Path>) -> Result<Self, ReceiverFailure> {
        Self::with_protocol(endpoint, None, headers_file, ca_file)
    }

    /// The receiver at a URL. Every request has the headers of `headers_file`, one `NAME: VALUE` per line. Over `https`,
    /// the certificates (PEM) of `ca_file` are trusted instead of the system's roots.
    ///
    /// Must be called inside a tokio runtime.
    ///
    /// # Errors
    /// [`ReceiverFailure`], for the first argument that cannot be used.
    pub fn with_protocol(
        endpoint: &str,
        protocol: Option<Protocol>,
        headers_file: Option<&Path>,
        ca_file: Option<&Path>,
    ) -> Result<Self, ReceiverFailure> {
        let uri = endpoint.parse::<Uri>().ok().filter(|uri| matches!(uri.scheme_str(), Some("http" | "https")));
        let uri = uri.ok_or_else(|| ReceiverFailure::Endpoint { found: endpoint.to_owned() })?;
        let headers = headers_file.map(headers).transpose()?.unwrap_or_default();
        let tls = match (uri.scheme_str(), ca_file) {
            (Some("http"), _) => UpstreamTls::load(SystemRoots::Ignored, &[]),
            (_, None) => UpstreamTls::load(SystemRoots::Trusted, &[]),
            (_, Some(file)) => {
                // Reports a missing file like the other files of these settings.
                read("otlp.ca_file", file)?;
                UpstreamTls::load(SystemRoots::Ignored, &[file.to_owned()])
            }
        };
        let tls = tls.map_err(ReceiverFailure::CaFile)?;
        let transport = match protocol.unwrap_or_else(|| Protocol::from_endpoint(&uri)) {
            Protocol::Grpc => Transport::Grpc(GrpcTransport::new(uri, &tls)?),
            Protocol::HttpProtobuf => Transport::Http(Box::new(HttpTransport::new(uri, &tls))),
        };
        Ok(Self { transport, headers })
    }

    /// Makes one export request.
    pub(crate) async fn export<S: Signal>(&self, message: &S::Message) -> Result<S::Response, ExportError> {
        match &self.transport {
            Transport::Grpc(grpc) => grpc.export::<S>(&self.headers, message).await,
            Transport::Http(http) => http.export::<S>(&self.headers, message).await,
        }
    }
}

fn headers(file: &Path) -> Result<HeaderMap, ReceiverFailure> {
    let mut headers = HeaderMap::new();
    for (at, line) in read("otlp.headers_file", file)?.lines().enumerate().filter(|(_, line)| !line.trim().is_empty()) {
        let header = line.split_once(':').and_then(|(name, value)| {
            Some((HeaderName::try_from(name.trim()).ok()?, HeaderValue::from_bytes(value.trim().as_bytes()).ok()?))
        });
        let wrong = || ReceiverFailure::Header { file: file.to_owned(), line: at + 1 };
        let (name, mut value) = header.ok_or_else(wrong)?;
        // The value may be a token, so hide it from logs.
        value.set_sensitive(true);
        headers.append(name, value);
    }
    Ok(headers)
}

fn read(setting: &'static str, file: &Path) -> Result<String, ReceiverFailure> {
    let text = std::fs::File::open(file).and_then(sluice_model::text::read_pem);
    text.map_err(|error| ReceiverFailure::File { setting, file: file.to_owned(), error })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_invalid_endpoint_headers_file_or_ca_file_is_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("headers");
        let refused = |endpoint: &str, headers: &str| {
            std::fs::write(&file, headers).unwrap();
            Receiver::new(endpoint, Some(&file), None).unwrap_err().to_string()
        };
        for endpoint in ["", "collector", "127.0.0.1:4317", "ftp://collector", "/v1/traces"] {
            assert!(refused(endpoint, "").contains("expected a URL such as"), "{endpoint}");
        }
        let found = refused("http://127.0.0.1:4317", "x-token: a\n\nno header\n");
        assert!(found.contains("expected NAME: VALUE in line 3"), "{found}");
        let none = directory.path().join("none");
        let found = Receiver::new("https://127.0.0.1:4317", None, Some(&none)).unwrap_err().to_string();
        assert!(found.starts_with("otlp.ca_file: cannot read"), "{found}");
    }

    #[test]
    fn the_default_port_or_the_path_selects_the_protocol() {
        for (endpoint, expected) in [
            ("http://collector:4317", Protocol::Grpc),
            ("http://collector:4317/v1/traces", Protocol::Grpc),
            ("https://collector/other", Protocol::Grpc),
            ("http://collector:4318", Protocol::HttpProtobuf),
            ("https://collector/otlp/v1/logs", Protocol::HttpProtobuf),
        ] {
            assert_eq!(Protocol::from_endpoint(&endpoint.parse().unwrap()), expected, "{endpoint}");
        }
    }

    #[tokio::test]
    async fn headers_are_loaded_and_hidden_from_debug_output() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("headers");
        std::fs::write(&file, "Authorization: Bearer a:b \r\nx-scope: one\n").unwrap();
        let receiver = Receiver::new("http://127.0.0.1:4317", Some(&file), None).unwrap();
        assert_eq!(receiver.headers.get("authorization").unwrap(), "Bearer a:b");
        assert!(!format!("{receiver:?}").contains("Bearer"), "{receiver:?}");
    }
}
