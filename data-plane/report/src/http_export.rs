//! Exports access logs to a URL with HTTP POST.
//!
//! Lines are sent in spool order. Each is retried with exponential backoff until the receiver accepts it or rejects it individually.

use std::{
    fs, io,
    path::{Path, PathBuf},
    rc::Rc,
    time::{Duration, Instant},
};

use http::{HeaderMap, HeaderName, HeaderValue, StatusCode, Uri, header};
use sluice_follow::Outage;
use sluice_identity::Backoff;
use sluice_integrate::Poster;
use sluice_proto::telemetry::{Log, record::Kind};
use tokio::time::timeout;
use tracing::{info, warn};

use crate::meters::Meters;
use crate::spool::{RecordBatch, Spool};

/// The timeout for posting one batch of lines.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The initial backoff after a failure.
const BACKOFF_INITIAL: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(30);

/// The statuses with which a receiver rejects the lines themselves, so that a retry would also fail.
const REFUSING_LINES: [StatusCode; 3] =
    [StatusCode::BAD_REQUEST, StatusCode::PAYLOAD_TOO_LARGE, StatusCode::UNPROCESSABLE_ENTITY];

/// An HTTP endpoint that receives access logs.
#[derive(Debug, Clone)]
pub struct Destination {
    /// The absolute URL to post to.
    pub uri: Uri,
    /// A file of HTTP headers to send with each batch of log lines.
    pub headers_file: Option<PathBuf>,
    /// The HTTP client.
    pub poster: Poster,
}

/// An error in loading the file of HTTP headers.
#[derive(Debug, thiserror::Error)]
pub enum HeadersFileError {
    /// The file cannot be read.
    #[error("cannot read {}: {source}", .path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// A line is not a valid HTTP header.
    #[error("{}: invalid header in line {line}; expected NAME: VALUE, such as `Authorization: Basic eDp5`", .path.display())]
    NoHeader {
        /// The file.
        path: PathBuf,
        /// The line number, starting at 1. The line's text is omitted because it may contain a secret.
        line: usize,
    },
}

impl Destination {
    /// Reads the headers file. It is read again for each batch, so that credentials can be rotated.
    ///
    /// # Errors
    /// Fails if the file is unreadable or contains an invalid header.
    pub fn headers(&self) -> Result<HeaderMap, HeadersFileError> {
        let Some(path) = &self.headers_file else { return Ok(HeaderMap::new()) };
        let text = fs::File::open(path).and_then(sluice_model::text::read);
        let text = text.map_err(|source| HeadersFileError::Unreadable { path: path.clone(), source })?;
        let lines = text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty());
        lines.map(|(at, line)| read_header(line).ok_or_else(|| no_header(path, at + 1))).collect()
    }
}

fn read_header(line: &str) -> Option<(HeaderName, HeaderValue)> {
    let (name, value) = line.split_once(':')?;
    let mut value = HeaderValue::from_bytes(value.trim().as_bytes()).ok()?;
    value.set_sensitive(true);
    Some((name.trim().parse().ok()?, value))
}

fn no_header(path: &Path, line: usize) -> HeadersFileError {
    HeadersFileError::NoHeader { path: path.to_owned(), line }
}

/// A spool reader that posts access log lines to a URL.
pub(crate) struct HttpExporter {
    pub(crate) reader: usize,
    pub(crate) spool: Rc<Spool>,
    pub(crate) to: Destination,
    pub(crate) meters: Meters,
}

impl HttpExporter {
    /// Posts lines until the future is dropped.
    pub(crate) async fn run(self) {
        let mut backoff = Backoff::new(BACKOFF_INITIAL, BACKOFF_MAX);
        let mut outage = Outage::default();
        loop {
            let batch = self.spool.next(self.reader).await;
            match self.post(&batch).await {
                Ok(()) => {
                    if outage.over() > 0 {
                        info!("sending access logs to their URL works again");
                    }
                    backoff.reset();
                    self.spool.acknowledge(self.reader, &batch);
                }
                Err(error) => {
                    self.spool.is_stuck(self.reader);
                    if let Some(tries) = outage.lost(Instant::now()) {
                        warn!(%error, tries, "cannot send access logs to their URL; buffering them on disk");
                    }
                    backoff.wait().await;
                }
            }
        }
    }

    /// Posts the access log lines in a batch. If the receiver rejects the content, splits the batch in half recursively, so that only the
    /// offending lines are dropped.
    async fn post(&self, batch: &RecordBatch) -> io::Result<()> {
        let lines = lines(batch);
        let mut parts = if lines.is_empty() { Vec::new() } else { vec![&lines[..]] };
        while let Some(part) = parts.pop() {
            let status = self.post_lines(part).await?;
            if status.is_success() {
                self.meters.posted.increment(part.len() as u64);
            } else if !REFUSING_LINES.contains(&status) {
                return Err(io::Error::other(format!("expected a 2xx response, found {status}")));
            } else if let [_] = part {
                self.meters.refused_lines.increment(1);
            } else {
                let (first, second) = part.split_at(part.len() / 2);
                parts.extend([second, first]);
            }
        }
        Ok(())
    }

    async fn post_lines(&self, lines: &[&[u8]]) -> io::Result<StatusCode> {
        let mut text = lines.join(&b'\n');
        text.push(b'\n');
        let mut headers = self.to.headers().map_err(io::Error::other)?;
        headers.entry(header::CONTENT_TYPE).or_insert_with(|| media_type(&text));
        timeout(REQUEST_TIMEOUT, self.to.poster.post(&self.to.uri, &headers, &text)).await?
    }
}

/// Returns the access log lines in a batch of records.
fn lines(batch: &RecordBatch) -> Vec<&[u8]> {
    let mut found = Vec::new();
    for record in &batch.records {
        let Some(Kind::Lines(lines)) = &record.kind else { continue };
        if lines.log() != Log::Access {
            continue;
        }
        let mut rest = &lines.text[..];
        for head in &lines.heads {
            let Some((line, after)) = rest.split_at_checked(head.bytes as usize) else { break };
            found.push(line);
            rest = after;
        }
    }
    found
}

/// Returns the content type: NDJSON if every line looks like a JSON object, otherwise plain text.
fn media_type(text: &[u8]) -> HeaderValue {
    let is_json = text.split(|byte| *byte == b'\n').all(|line| line.is_empty() || line.starts_with(b"{"));
    HeaderValue::from_static(if is_json { "application/x-ndjson" } else { "text/plain; charset=utf-8" })
}
