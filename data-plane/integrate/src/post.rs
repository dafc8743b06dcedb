//! Posts access logs to a collector, off the traffic cores. `sluice-report` decides when to post and handles failures.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, StatusCode, Uri, header};
use sluice_http_client::HttpClient;

use crate::tls::UpstreamTls;

/// Sends POST requests, each on its own connection.
#[derive(Debug, Clone)]
pub struct Poster {
    client: HttpClient,
}

impl Poster {
    /// Creates a poster that trusts the same CAs as backend connections.
    pub fn new(tls: &UpstreamTls) -> Self {
        Self { client: HttpClient::new(Arc::clone(&tls.verified)) }
    }

    /// Posts `body` to the absolute `uri` and returns the response's status. Dropping the future closes the connection.
    ///
    /// # Errors
    /// When no response arrives.
    pub async fn post(&self, uri: &Uri, headers: &HeaderMap, body: &[u8]) -> io::Result<StatusCode> {
        self.client.status(request(uri, headers, body)).await.map_err(io::Error::other)
    }
}

/// Builds the request. `headers` cannot override its host or framing.
fn request(uri: &Uri, headers: &HeaderMap, body: &[u8]) -> Request<Bytes> {
    let mut headers = headers.clone();
    headers.remove(header::HOST);
    headers.remove(header::TRANSFER_ENCODING);
    headers.insert(header::CONTENT_LENGTH, body.len().into());
    headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
    let mut request = Request::new(Bytes::copy_from_slice(body));
    *request.method_mut() = Method::POST;
    *request.uri_mut() = uri.clone();
    *request.headers_mut() = headers;
    request
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_has_its_headers_and_no_second_length() {
        let headers = [(header::AUTHORIZATION, "Basic eA=="), (header::CONTENT_LENGTH, "9"), (header::HOST, "other")];
        let headers = headers.into_iter().map(|(name, value)| (name, value.parse().unwrap())).collect();
        let request = request(&"http://logs.example:9000/in?x=1".parse().unwrap(), &headers, b"a\nb");
        let mut sent: Vec<_> =
            request.headers().iter().map(|(name, value)| (name.as_str(), value.to_str().unwrap())).collect();
        sent.sort_unstable();
        assert_eq!(sent, [("authorization", "Basic eA=="), ("connection", "close"), ("content-length", "3")]);
        assert_eq!(request.method(), Method::POST);
    }
}
