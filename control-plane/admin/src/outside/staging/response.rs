//! Responses and errors in S3's format.

use std::{fmt::Display, io};

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use http::{HeaderName, HeaderValue, Response, StatusCode};
use sluice_http_client::ByteStream;
use sluice_plan::error::{AdminError, Reason};

pub(super) type S3Result<T = Response<ByteStream>> = Result<T, S3Error>;

#[derive(Debug)]
pub(super) struct S3Error {
    status: StatusCode,
    code: &'static str,
    message: String,
}

impl S3Error {
    pub(super) fn new(status: StatusCode, code: &'static str, message: impl Display) -> Self {
        Self { status, code, message: message.to_string() }
    }

    pub(super) fn invalid(code: &'static str, message: impl Display) -> Self {
        Self::new(StatusCode::BAD_REQUEST, code, message)
    }

    pub(super) fn unsupported(feature: &str) -> Self {
        let message = format!("This bucket only stages deployment artifacts, and does not support {feature}");
        Self::new(StatusCode::NOT_IMPLEMENTED, "NotImplemented", message)
    }

    pub(super) fn into_response(self) -> Response<ByteStream> {
        let mut response = xml("Error", &elements(&[("Code", self.code), ("Message", &self.message)]));
        *response.status_mut() = self.status;
        response
    }
}

impl From<AdminError> for S3Error {
    fn from(error: AdminError) -> Self {
        match error.reason {
            Reason::Capacity | Reason::DiskFull => Self::invalid("QuotaExceeded", error.message),
            Reason::Invalid => Self::invalid("InvalidRequest", error.message),
            _ => Self::new(StatusCode::SERVICE_UNAVAILABLE, "ServiceUnavailable", error.message),
        }
    }
}

pub(super) fn empty(status: StatusCode) -> Response<ByteStream> {
    let mut response = Response::new(stream::empty().boxed());
    *response.status_mut() = status;
    response
}

pub(super) fn buffered(status: StatusCode, content_type: &str, body: String) -> Response<ByteStream> {
    let response = with_header(with_header(empty(status), "content-type", content_type), "content-length", body.len());
    response.map(|_| stream::iter([Ok::<_, io::Error>(Bytes::from(body))]).boxed())
}

/// Returns a document whose `root` contains the XML `content`.
pub(super) fn xml(root: &str, content: &str) -> Response<ByteStream> {
    buffered(
        StatusCode::OK,
        "application/xml",
        format!(r#"<?xml version="1.0" encoding="UTF-8"?><{root}>{content}</{root}>"#),
    )
}

/// Returns one element for each name and text.
pub(super) fn elements(members: &[(&str, &str)]) -> String {
    members.iter().map(|(name, text)| format!("<{name}>{}</{name}>", quick_xml::escape::escape(*text))).collect()
}

pub(super) fn with_header(mut response: Response<ByteStream>, name: &str, value: impl Display) -> Response<ByteStream> {
    if let (Ok(name), Ok(value)) = (HeaderName::try_from(name), HeaderValue::from_bytes(value.to_string().as_bytes())) {
        response.headers_mut().insert(name, value);
    }
    response
}
