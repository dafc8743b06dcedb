//! Binary bodies and their text form: which of the two an integration is sent, and which a client.
//!
//! AWS: "Content type conversions in API Gateway". A body is binary where its content type is one of the API's
//! `binaryMediaTypes`; its text form is Base64. It is made before a template reads it, and undone behind the template.
//! Promise: a body is held, within [`HELD_BODY_BYTES_MAX`], only where it is converted.
//! Absent: AWS replaces what is no UTF-8 in bodies that count as text; here they pass as they are.

use std::time::Duration;

use base64::Engine as _;
use base64::alphabet::STANDARD as ALPHABET;
use base64::engine::general_purpose::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use bytes::Bytes;
use http::{HeaderMap, header};
use sluice_compile::{ContentHandling, Payloads};
use sluice_integrate::{Body, RequestBody, Upstreams, media_type, media_type_of};

use crate::context::per_core::Core;
use crate::fault::integration::{answer_fault, call_fault};
use crate::fault::{Fault, FaultKind, Origin};
use crate::phases::route::Routed;
use crate::phases::shared::mapping::HELD_BODY_BYTES_MAX;

/// Reads Base64 with and without its padding.
const LENIENT: GeneralPurpose = GeneralPurpose::new(
    &ALPHABET,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// What becomes of a body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Conversion {
    /// Bytes become their Base64 form.
    ToText,
    /// A text becomes the bytes whose Base64 form it is.
    ToBinary,
}

/// What becomes of a request's body: AWS's first table.
pub(crate) fn of_request(routed: &Routed<'_>) -> Option<Conversion> {
    match (routed.route.method.content_handling?, is_binary(routed)) {
        (ContentHandling::ToText, true) => Some(Conversion::ToText),
        (ContentHandling::ToBinary, false) => Some(Conversion::ToBinary),
        _ => None,
    }
}

/// Refuses a binary request that a template would read: AWS is "unable to transform" it, also where there is no body.
pub(crate) fn check_transformable(routed: &Routed<'_>) -> Result<(), Fault> {
    if routed.route.method.content_handling != Some(ContentHandling::ToText) && is_binary(routed) {
        let detail = "a mapping template cannot read a binary request; set contentHandling to CONVERT_TO_TEXT";
        return Err(Fault::new(FaultKind::ApiConfigurationError, detail));
    }
    Ok(())
}

/// Says whether a request is binary.
pub(crate) fn is_binary(routed: &Routed<'_>) -> bool {
    let payloads = routed.variant.api.payloads.as_deref();
    payloads.is_some_and(|payloads| payloads.is_binary(&media_type(&routed.received.parts.headers)))
}

/// Converts a request's body.
pub(crate) async fn convert(core: &Core, mut body: RequestBody, conversion: Conversion) -> Result<RequestBody, Fault> {
    let held = core.upstreams.hold(&mut body, HELD_BODY_BYTES_MAX).await.map_err(call_fault)?;
    Ok(body.replaced(core.upstreams.keep(converted(&held, conversion)?).map_err(call_fault)?))
}

/// What decides on the form in which a client sees an answer: AWS's second table.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AnswerForm<'a> {
    pub(crate) payloads: Option<&'a Payloads>,
    pub(crate) handling: Option<ContentHandling>,
    /// The client's headers.
    pub(crate) asked: &'a HeaderMap,
}

impl AnswerForm<'_> {
    /// What becomes of a body of `media_type` (lower case, without parameters).
    pub(crate) fn conversion(&self, media_type: &str) -> Option<Conversion> {
        let is_binary = self.payloads.is_some_and(|payloads| payloads.is_binary(media_type));
        let wants_binary = match self.handling {
            Some(handling) => handling == ContentHandling::ToBinary,
            None => self.payloads.filter(|payloads| payloads.knows_binary())?.is_binary(&accepted(self.asked)),
        };
        match (is_binary, wants_binary) {
            (true, false) => Some(Conversion::ToText),
            (false, true) => Some(Conversion::ToBinary),
            _ => None,
        }
    }

    /// Says whether the client asks for something binary.
    pub(crate) fn asks_for_binary(&self) -> bool {
        self.payloads.is_some_and(|payloads| payloads.is_binary(&accepted(self.asked)))
    }

    /// Says whether what a template has made, a text whatever its `media_type`, becomes binary.
    pub(crate) fn converts_text(&self, media_type: &str) -> bool {
        match self.handling {
            Some(handling) => handling == ContentHandling::ToBinary,
            None => self.conversion(media_type) == Some(Conversion::ToBinary),
        }
    }
}

/// The first media type that the client accepts, the only one that counts.
pub(crate) fn accepted(asked: &HeaderMap) -> std::borrow::Cow<'_, str> {
    let accept = asked.get(header::ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    media_type_of(accept.split(',').next().unwrap_or_default())
}

/// Converts an answer's body, whose end comes `within` this time.
pub(crate) async fn convert_answer(
    upstreams: &Upstreams,
    body: Body,
    conversion: Conversion,
    within: Duration,
) -> Result<Body, Fault> {
    let held = upstreams.whole(body, HELD_BODY_BYTES_MAX, within).await.map_err(answer_fault)?;
    let held = held.ok_or_else(crate::phases::shared::mapping::too_large)?;
    Ok(Body::of(upstreams.keep(converted(&held, conversion)?).map_err(answer_fault)?))
}

/// Converts bytes that are there.
///
/// # Errors
/// What is to become binary and is not Base64. AWS: a 500, an error of the API's configuration.
pub(crate) fn converted(bytes: &[u8], conversion: Conversion) -> Result<Bytes, Fault> {
    if conversion == Conversion::ToText {
        return Ok(STANDARD.encode(bytes).into());
    }
    // Encoders of mail break lines.
    let text: Vec<u8> = bytes.iter().copied().filter(|byte| !matches!(byte, b'\r' | b'\n')).collect();
    LENIENT.decode(text).map(Bytes::from).map_err(|_| {
        let detail = "cannot convert the body to binary: it is not valid Base64";
        // It depends on what was sent: a client must not fill the log of warnings.
        Fault { origin: Origin::Client, ..Fault::new(FaultKind::ApiConfigurationError, detail) }
    })
}
