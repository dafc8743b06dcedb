//! MOCK integrations, which respond without calling a backend.

use std::borrow::Cow;

use http::header::{CONTENT_TYPE, HeaderMap, HeaderValue};
use sluice_compile::{Mock, MockChoice, Passthrough};

use crate::body::response::Body;
use crate::call::{BackendResponse, Values};
use crate::fault::{Fault, FaultKind};
use crate::fields::answered_as;

/// The media type assumed for a request without `Content-Type`.
const DEFAULT_MEDIA_TYPE: &str = "application/json";

/// Builds a MOCK integration's response, without reading the request body.
///
/// # Errors
/// `UnsupportedMediaType`, `NoMockAnswer` or `NoMockStatus` if the integration has no response for the request's media type.
pub fn answer(mock: &Mock, headers: &HeaderMap, values: &dyn Values) -> Result<BackendResponse, Fault> {
    let index = match mock.choose(&media_type(headers)) {
        Ok(MockChoice::Answer(index)) => index,
        Ok(MockChoice::NoAnswer) => {
            return Err(Fault::new(
                FaultKind::NoMockAnswer,
                "no integration response matches the statusCode of the request template",
            ));
        }
        Ok(MockChoice::NoStatus) => {
            return Err(Fault::new(FaultKind::NoMockStatus, "the request template sets no statusCode"));
        }
        Err(Passthrough::Body) => {
            return Err(Fault::new(FaultKind::NoMockStatus, "no request template matches the request's Content-Type"));
        }
        Err(Passthrough::Refuse) => {
            return Err(Fault::new(
                FaultKind::UnsupportedMediaType,
                "no request template matches the request's Content-Type",
            ));
        }
    };
    let chosen = &mock.answers[index];
    let mut headers = HeaderMap::with_capacity(chosen.headers.len() + 1);
    headers.insert(CONTENT_TYPE, chosen.content_type.clone());
    for mapping in &chosen.headers {
        let Some(name) = answered_as(&mapping.name) else { continue };
        let mut set = false;
        values.each(&mapping.value, &mut |value| {
            let Ok(value) = HeaderValue::from_bytes(value.as_bytes()) else { return };
            if set {
                headers.append(name.clone(), value);
            } else {
                headers.insert(name.clone(), value);
                set = true;
            }
        });
    }
    let body = if chosen.body.is_empty() { Body::Empty } else { Body::Full(chosen.body.clone()) };
    Ok(BackendResponse { status: chosen.status, headers, body })
}

/// Returns the lowercase media type from `Content-Type`, without parameters. Defaults to `application/json`.
pub fn media_type(headers: &HeaderMap) -> Cow<'_, str> {
    // Read as the request validator reads it, so that a non-ASCII value cannot select a template but no model.
    match String::from_utf8_lossy(headers.get(CONTENT_TYPE).map(HeaderValue::as_bytes).unwrap_or_default()) {
        Cow::Borrowed(text) => media_type_of(text),
        Cow::Owned(text) => Cow::Owned(media_type_of(&text).into_owned()),
    }
}

/// Returns the lowercase media type of a `Content-Type` value, without parameters.
pub fn media_type_of(text: &str) -> Cow<'_, str> {
    // Fast path for the most common value.
    if text == DEFAULT_MEDIA_TYPE {
        return Cow::Borrowed(text);
    }
    let text = text.split(';').next().unwrap_or(text).trim_ascii();
    match text {
        "" => Cow::Borrowed(DEFAULT_MEDIA_TYPE),
        text if text.bytes().any(|byte| byte.is_ascii_uppercase()) => Cow::Owned(text.to_ascii_lowercase()),
        text => Cow::Borrowed(text),
    }
}
