//! Authenticates an S3 request, and converts it to a path-style request with a checked body.

use axum::body::Body;
use http::{Method, Request, StatusCode, Uri, header, request::Parts};
use sluice_admin::{IamIdentity, OutsideBody, S3Request};
use sluice_identity::OperatorRole;
use sluice_sigv4::{PayloadDecoder, UNSIGNED_PAYLOAD};

use super::{
    Exchange, ManagementApi,
    body::{self, BodyError, RequestBody, SMALL_BYTES_MAX},
    guard,
    upload::{self, UploadOutcome, payload_error},
};
use crate::error::AwsError;

/// The query parameters that authenticate a presigned URL, in signature versions 4 and 2.
const SIGNATURE_PARAMETERS: [&str; 11] = [
    "X-Amz-Algorithm",
    "X-Amz-Content-Sha256",
    "X-Amz-Credential",
    "X-Amz-Date",
    "X-Amz-Expires",
    "X-Amz-Security-Token",
    "X-Amz-Signature",
    "X-Amz-SignedHeaders",
    "AWSAccessKeyId",
    "Expires",
    "Signature",
];

impl ManagementApi {
    /// Returns the request and its signer, which is `None` for a trusted loopback client. A streamed body reports to `outcome`.
    pub(super) async fn read_s3(
        &self,
        exchange: &mut Exchange,
        outcome: &UploadOutcome,
    ) -> Result<(Request<OutsideBody>, Option<IamIdentity>), AwsError> {
        let mut head = exchange.head.clone();
        let (bucket, host) = self.guard.split_bucket(guard::host_of(&exchange.head)).unzip();
        self.check_origin(exchange, host)?;
        head.uri = path_style(&head, bucket)?;
        let content_sha256 = match head.headers.get("x-amz-content-sha256") {
            Some(value) => value.to_str().unwrap_or_default().to_owned(),
            None if !head.headers.contains_key(header::AUTHORIZATION) => UNSIGNED_PAYLOAD.to_owned(),
            None => return Err(invalid("Missing required header for this request: x-amz-content-sha256")),
        };
        let (identity, may_upload) = if self.trusts(exchange) {
            (None, true)
        } else if exchange.target.has_scope {
            let pending = self.entry_point.identify(exchange.signed_request()).await;
            let pending = pending.map_err(|status| exchange.admin_error(status))?;
            let may_upload = pending.granted_role() >= Some(OperatorRole::Deployer);
            (Some(pending.verify_s3(&content_sha256).map_err(|status| exchange.admin_error(status))?), may_upload)
        } else {
            return Err(invalid(
                "Signature Version 2 is not supported. Use AWS4-HMAC-SHA256; in boto3, set signature_version='s3v4'",
            ));
        };

        let mut decoder = PayloadDecoder::new(&content_sha256, &head.headers).map_err(payload_error)?;
        // A malformed target counts as an upload, so that it is rejected without reading the body.
        let is_upload = head.method == Method::PUT
            && S3Request::parse(&head.uri.to_string()).ok().is_none_or(|request| request.is_upload());
        // An empty body is checked first, because the head alone would complete the request.
        if is_upload && !exchange.body.is_read() {
            let body = std::mem::replace(&mut exchange.body, RequestBody::new(Body::empty()));
            if head.headers.contains_key(header::TRANSFER_ENCODING) {
                head.headers.remove(header::CONTENT_LENGTH);
            }
            let stream = upload::checked(body, &head, decoder, outcome.clone());
            return Ok((Request::from_parts(head, OutsideBody::Streamed { content_sha256, stream }), identity));
        }
        if decoder.is_chunked() {
            return Err(invalid("Only PutObject and UploadPart accept an aws-chunked body"));
        }
        let limit = if may_upload { body::limit_for(None) } else { SMALL_BYTES_MAX };
        let bytes = exchange.body.read(limit, &self.budget, |_| {}).await.map_err(|error| match error {
            BodyError::TooLarge if !may_upload => {
                AwsError::new(StatusCode::FORBIDDEN, "AccessDenied", "A relayed call needs the role deployer")
            }
            error => error.into_aws(None),
        })?;
        decoder.update(&bytes, |_| {}).and_then(|()| decoder.finish()).map_err(payload_error)?;
        Ok((Request::from_parts(head, OutsideBody::Buffered(bytes)), identity))
    }
}

/// Returns the target with `bucket` in its path, and without the signature of a presigned URL.
fn path_style(head: &Parts, bucket: Option<&str>) -> Result<Uri, AwsError> {
    // The host of an S3 Control request starts with an account ID.
    let bucket = bucket.filter(|_| !head.headers.contains_key("x-amz-account-id"));
    let mut target = bucket.map(|bucket| format!("/{bucket}")).unwrap_or_default() + head.uri.path();
    let pairs = head.uri.query().unwrap_or_default().split('&').filter(|pair| {
        let name = pair.split('=').next().unwrap_or_default();
        !pair.is_empty() && !SIGNATURE_PARAMETERS.iter().any(|known| known.eq_ignore_ascii_case(name))
    });
    for (index, pair) in pairs.enumerate() {
        target.extend([if index == 0 { "?" } else { "&" }, pair]);
    }
    Uri::try_from(target).map_err(|_| invalid("The URL is not valid"))
}

fn invalid(message: &str) -> AwsError {
    AwsError::new(StatusCode::BAD_REQUEST, "InvalidRequest", message)
}
