//! An SNS client for the notifications of alarms. The alarm's history records each call, so it is not audited.

use std::{fmt, sync::Arc};

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use http::{
    Request,
    header::{CONTENT_LENGTH, CONTENT_TYPE},
};
use ring::digest::{SHA256, digest};
use sluice_model::destination::Destination;

use super::{
    client::OutgoingRequest,
    destination,
    error::{OutsideError, rejected},
    gate::Gate,
    reads::{DOCUMENT_BYTES_MAX, buffer, xml_error},
    request::{classify, xml},
    transport::CallPermit,
};

/// Publishes to SNS topics with the default credential, within the current rights of an alarm's owner.
pub struct TopicClient(pub(crate) Arc<dyn Gate>);

impl fmt::Debug for TopicClient {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("TopicClient").finish_non_exhaustive()
    }
}

impl TopicClient {
    /// Publishes one message for `alarm` to the topic `arn`. The caller sets the timeout, and retries.
    ///
    /// # Errors
    /// The alarm's owner has no credential, or SNS does not confirm the message.
    pub async fn publish(&self, alarm: &str, arn: &str, subject: &str, message: &str) -> Result<(), OutsideError> {
        let region = Destination::topic(arn).ok_or_else(|| rejected("it names no standard topic"))?.region;
        let settings = self.0.alarm_settings(alarm)?;
        let form = form_urlencoded::Serializer::new(String::new())
            .extend_pairs([("Action", "Publish"), ("Version", "2010-03-31")])
            .extend_pairs([("TopicArn", arn), ("Subject", subject), ("Message", message)])
            .finish();
        let request = Request::post("/").header(CONTENT_TYPE, "application/x-www-form-urlencoded; charset=utf-8");
        let (mut head, body) = request.body(Bytes::from(form)).map_err(rejected)?.into_parts();
        let classification = classify("sns", region, &mut head, Some(&body[..]))?;
        let (mut head, signing) = destination::resolve(&settings, region, &classification, &head)?;
        head.headers.insert(CONTENT_LENGTH, body.len().into());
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
        let response = self.0.shared().transport.send(request, CallPermit::Own).await?;
        let response = buffer("sns", response, DOCUMENT_BYTES_MAX).await?;
        let elements = xml::elements(response.body()).unwrap_or_default();
        // An endpoint that is not SNS may respond with 200 to anything.
        if response.status().is_success() && elements.iter().any(|(name, _)| name == "MessageId") {
            return Ok(());
        }
        Err(match xml_error(&response) {
            // This error quotes the request with its session token, and viewers can read an alarm's history.
            OutsideError::Service { status, code, .. } if code.contains("Signature") => {
                OutsideError::Service { status, code, message: "check the default credential's key".to_owned() }
            }
            error => error,
        })
    }
}
