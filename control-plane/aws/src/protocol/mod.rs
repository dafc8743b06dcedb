//! AWS's wire formats.
//!
//! A handler does not depend on the protocol. It reads its input with [`Input::members`], using [`Timestamp`] for times, and
//! returns JSON in which times are [`Timestamp`]s and doubles are `f64`s. Each encoder writes these in its own form.

mod cbor;
mod error_codes;
mod json;
mod query;
mod rest_json;
mod timestamp;

use bytes::Bytes;
use http::{
    HeaderValue, Response, StatusCode,
    header::{AUTHORIZATION, CONTENT_TYPE},
    request::Parts,
};
use serde_json::{Map, Value};

pub(crate) use self::timestamp::Timestamp;
use self::{error_codes::ErrorCodes, json::JsonVersion, query::ErrorEnvelope};
use crate::{
    error::AwsError,
    operation::{Input, Operation, Output, Service},
};

/// The size limit of a form or CBOR body, which takes many times its size when decoded. CloudWatch has the same limit.
const DECODED_BYTES_MAX: usize = 1 << 20;

/// The wire format of a request and its response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// The method and path select the operation, and the body is JSON or a payload.
    RestJson,
    /// `X-Amz-Target` selects the operation, and the body is JSON.
    Json(JsonVersion, ErrorCodes),
    /// The path selects the operation, and the body is CBOR.
    Cbor(ErrorCodes),
    /// The request is a form whose `Action` selects the operation, and the response is XML.
    Query(ErrorEnvelope),
}

impl Protocol {
    /// The format of S3's errors.
    pub(crate) const S3: Self = Self::Query(ErrorEnvelope::S3);

    /// Returns the protocol that a request uses. For an unknown service, this is the format in which its clients parse errors.
    pub(crate) fn detect(service: Option<&Service>, head: &Parts) -> Self {
        if service.is_some_and(|service| service.operations().any(|operation| operation.route.is_some())) {
            return Self::RestJson;
        }
        let signs_as = |name: &str| header(head, AUTHORIZATION.as_str()).contains(&format!("/{name}/aws4_request"));
        let content_type = header(head, CONTENT_TYPE.as_str());
        let is_query_compatible = header(head, "x-amzn-query-mode") == "true" || signs_as("monitoring");
        let codes = if is_query_compatible { ErrorCodes::QueryCompatible } else { ErrorCodes::Plain };
        if head.headers.contains_key("smithy-protocol") {
            Self::Cbor(codes)
        } else if head.headers.contains_key(json::TARGET) {
            Self::Json(JsonVersion::from_content_type(content_type), codes)
        } else if signs_as("ec2") {
            Self::Query(ErrorEnvelope::Ec2)
        } else if service.is_some()
            || content_type.starts_with("application/x-www-form-urlencoded")
            || ["route53", "cloudfront"].into_iter().any(signs_as)
        {
            Self::Query(ErrorEnvelope::Standard)
        } else {
            Self::RestJson
        }
    }

    /// Finds the operation of `service` that a request calls, and decodes its input.
    pub(crate) fn decode(
        self,
        service: &Service,
        head: &Parts,
        body: Bytes,
    ) -> Result<(&'static Operation, Input), AwsError> {
        let headers = || head.headers.clone();
        let (name, members) = match self {
            Self::RestJson => return rest_json::decode(service, head, body),
            Self::Json(..) => {
                let operation = find_operation(service, json::operation_name(head))?;
                return Ok((operation, Input { headers: headers(), body, ..Input::default() }));
            }
            _ if body.len() > DECODED_BYTES_MAX => {
                let message = format!("Request must be smaller than {DECODED_BYTES_MAX} bytes");
                return Err(AwsError::too_large(message));
            }
            Self::Cbor(_) => cbor::decode(head, &body)?,
            Self::Query(_) => query::decode(head, &body)?,
        };
        Ok((find_operation(service, &name)?, Input { headers: headers(), decoded: Some(members), ..Input::default() }))
    }

    pub(crate) fn encode(self, operation: &Operation, output: Output) -> Response<Bytes> {
        match self {
            Self::RestJson => rest_json::encode(operation, output),
            Self::Json(version, _) => encode_members(output, |members| json::encode(version, StatusCode::OK, members)),
            Self::Cbor(_) => encode_members(output, |members| cbor::encode(StatusCode::OK, members)),
            Self::Query(_) => encode_members(output, |members| query::encode(operation.name, &members)),
        }
    }

    pub(crate) fn encode_error(self, error: &AwsError) -> Response<Bytes> {
        match self {
            Self::RestJson => rest_json::encode_error(error),
            Self::Json(version, codes) => codes.encode(error, |body| json::encode(version, error.status, body)),
            Self::Cbor(codes) => codes.encode(error, |body| cbor::encode(error.status, body)),
            Self::Query(envelope) => query::encode_error(envelope, error),
        }
    }
}

fn encode_members(output: Output, encode: impl FnOnce(Value) -> Response<Bytes>) -> Response<Bytes> {
    match output {
        Output::Raw(response) => response,
        Output::Empty => encode(Map::new().into()),
        Output::Members(mut members) => {
            rest_json::remove_nulls(&mut members);
            encode(members)
        }
    }
}

fn find_operation(service: &Service, name: &str) -> Result<&'static Operation, AwsError> {
    service.operations().find(|operation| operation.name == name).ok_or_else(|| {
        let name: String = name.chars().take(100).collect();
        let alternative = match (service.signing_name, name.as_str()) {
            ("wafv2", "GetSampledRequests") => {
                "; `sluice logs request REQUEST_ID` names the rule that blocked a request"
            }
            ("logs", "CreateLogStream" | "DeleteLogStream" | "PutLogEvents") => {
                "; only stages and functions write logs, to streams that Sluice creates. Remove this call, or the resource \
                 aws_cloudwatch_log_stream or AWS::Logs::LogStream"
            }
            ("logs", "PutSubscriptionFilter") => {
                "; export logs with the data nodes' OTLP or access log settings. Remove this call, or the resource \
                 aws_cloudwatch_log_subscription_filter or AWS::Logs::SubscriptionFilter"
            }
            ("logs", "PutMetricFilter") => {
                "; alarms can use the metrics of stages and functions. Remove this call, or the resource \
                 aws_cloudwatch_log_metric_filter or AWS::Logs::MetricFilter"
            }
            _ => "",
        };
        AwsError::unknown_operation(&format!("{}:{name}{alternative}", service.signing_name))
    })
}

/// Returns the value of a header, or an empty string.
fn header<'a>(head: &'a Parts, name: &str) -> &'a str {
    head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

fn response(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Response<Bytes> {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}
