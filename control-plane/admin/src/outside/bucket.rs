//! An S3 client for the cluster's own calls. They have no caller, so they are neither authorized nor audited.

use std::sync::Arc;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use http::{Method, Request, Response, header::CONTENT_LENGTH};
use md5::{Digest as _, Md5};
use ring::digest::{SHA256, digest};
use sluice_compile::CompiledCredential;
use sluice_http_client::ByteStream;

use super::{
    client::OutgoingRequest,
    destination::{self, RelaySettings},
    error::{OutsideError, rejected},
    gate::Outside,
    reads::{DOCUMENT_BYTES_MAX, buffer, xml_error},
    request::{classify, uri, xml},
    retry::retrying,
    transport::CallPermit,
};

/// One bucket, with the credential that signs its requests.
pub(crate) struct BucketClient {
    pub(crate) shared: Arc<Outside>,
    pub(crate) credential: Arc<CompiledCredential>,
    pub(crate) account_region: String,
    pub(crate) region: String,
    pub(crate) bucket: String,
}

impl BucketClient {
    /// Sends a request for the object `key`, or for the bucket if `key` is empty. Any status but 2xx is an error.
    pub(crate) async fn send(
        &self,
        method: Method,
        key: &str,
        query: &[(&str, &str)],
        body: Bytes,
    ) -> Result<Response<ByteStream>, OutsideError> {
        retrying(|| self.send_once(method.clone(), key, query, body.clone())).await
    }

    async fn send_once(
        &self,
        method: Method,
        key: &str,
        query: &[(&str, &str)],
        body: Bytes,
    ) -> Result<Response<ByteStream>, OutsideError> {
        let path = uri::encode_path(format!("/{}/{key}", self.bucket).trim_end_matches('/'));
        let query: Vec<_> = query.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let request = Request::builder().method(method).uri(uri::with_query(&path, &query)).body(());
        let (mut head, ()) = request.map_err(rejected)?.into_parts();
        let classification = classify("s3", &self.region, &mut head, Some(&body[..]))?;
        let settings = RelaySettings {
            credential: Arc::clone(&self.credential),
            region: self.account_region.clone(),
            network: None,
        };
        let (mut head, signing) = destination::resolve(&settings, &self.region, &classification, &head)?;
        if head.method != Method::GET {
            head.headers.insert(CONTENT_LENGTH, body.len().into());
        }
        // A bucket with Object Lock requires this header.
        if head.method == Method::PUT {
            let md5 = http::HeaderValue::try_from(STANDARD.encode(Md5::digest(&body))).map_err(rejected)?;
            head.headers.insert("content-md5", md5);
        }
        let content_sha256 = hex::encode(digest(&SHA256, &body));
        let body = stream::iter([Ok::<_, std::io::Error>(body)]).boxed();
        let request = OutgoingRequest {
            head,
            body,
            content_sha256,
            signing,
            account_region: settings.region,
            network: settings.network,
        };
        let response = self.shared.transport.send(request, CallPermit::Own).await?;
        if response.status().is_success() {
            return Ok(response);
        }
        Err(xml_error(&buffer("s3", response, DOCUMENT_BYTES_MAX).await?))
    }

    /// Sends a request, and returns the name and text of each element of the response.
    pub(crate) async fn call(
        &self,
        method: Method,
        key: &str,
        query: &[(&str, &str)],
        body: Bytes,
    ) -> Result<Vec<(String, String)>, OutsideError> {
        let response = buffer("s3", self.send(method, key, query, body).await?, DOCUMENT_BYTES_MAX).await?;
        match xml::elements(response.body()) {
            // CompleteMultipartUpload can fail after it has sent the status 200.
            Some(elements) if elements.last().is_some_and(|(root, _)| root == "Error") => Err(xml_error(&response)),
            Some(elements) => Ok(elements),
            None => Err(OutsideError::Invalid("the response of s3 is not valid XML".to_owned())),
        }
    }
}
