//! Why a request cannot go on, for its caller.
//!
//! Promise: one table holds what AWS answers for each kind (type of gateway response, status, message, error type), and
//! it is the only place that knows them. Absent: bytes. `respond` makes them, with what the API customises.

pub(crate) mod integration;

use std::borrow::Cow;

use http::StatusCode;

use crate::limits::headers::Limited;

/// A request that cannot go on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Fault {
    /// What went wrong, as AWS names it.
    pub(crate) kind: FaultKind,
    /// Whose fault it is.
    pub(crate) origin: Origin,
    /// Whether the same request may succeed.
    pub(crate) retry: Retry,
    /// The phase in which it arose; [`OUTSIDE`] of what is none's.
    pub(crate) phase: &'static str,
    /// For logs; never sent to the caller.
    pub(crate) detail: Cow<'static, str>,
    /// The limit that refused the request, where its caller is to know it.
    pub(crate) limited: Option<Limited>,
    /// What its caller is told beside the kind's own words.
    pub(crate) said: Option<Box<Said>>,
}

/// The place of what is looked at before the first phase, and of defects.
const OUTSIDE: &str = "gateway";

/// What the caller of one request is told.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Said {
    /// The message in the place of the kind's own.
    pub(crate) message: Option<String>,
    /// `$context.error.validationErrorString`.
    pub(crate) validation_errors: Option<String>,
    /// The same of a body, for logs.
    pub(crate) mismatch: Option<Mismatch>,
}

/// How a body is not what its model says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Mismatch {
    /// By which its model was found.
    pub(crate) media_type: String,
    /// What is wrong, without the values that are not to be shown.
    pub(crate) errors: String,
}

impl Fault {
    /// A fault of `kind`, with the origin and the retry that the kind implies.
    pub(crate) fn new(kind: FaultKind, detail: impl Into<Cow<'static, str>>) -> Self {
        let (origin, retry) = match kind {
            FaultKind::Throttled | FaultKind::QuotaExceeded | FaultKind::NoRoom => (Origin::Client, Retry::Later),
            FaultKind::IntegrationFailure | FaultKind::IntegrationTimeout => (Origin::Integration, Retry::Later),
            FaultKind::FunctionFailed
            | FaultKind::FunctionRejected
            | FaultKind::AuthorizerFailure
            | FaultKind::AuthorizerConfigurationError => (Origin::Integration, Retry::Never),
            FaultKind::NoConfiguration => (Origin::Gateway, Retry::Later),
            FaultKind::ApiConfigurationError | FaultKind::ApiBroken | FaultKind::Internal => {
                (Origin::Gateway, Retry::Never)
            }
            _ => (Origin::Client, Retry::Never),
        };
        Self { kind, origin, retry, phase: OUTSIDE, detail: detail.into(), limited: None, said: None }
    }

    /// The same, of which the caller is told when to come again.
    pub(crate) fn telling(self, limited: Option<Limited>) -> Self {
        Self { limited, ..self }
    }

    /// The same, of which the caller is told more than the kind says.
    pub(crate) fn saying(self, said: Said) -> Self {
        Self { said: Some(Box::new(said)), ..self }
    }

    /// What the caller is told; `None` where AWS says null.
    pub(crate) fn message(&self) -> Option<&str> {
        let own = self.said.as_ref().and_then(|said| said.message.as_deref());
        own.or(self.kind.answered().message)
    }
}

/// Whose fault a fault is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The caller asked for what cannot be had.
    Client,
    /// This program, or its configuration.
    Gateway,
    /// The backend.
    Integration,
}

/// Whether the same request may succeed when it is sent again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retry {
    /// It will not.
    Never,
    /// It may, after a while.
    Later,
}

/// The kinds of faults that this release can raise.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FaultKind {
    /// No API or stage has this address.
    UnknownApi,
    /// The node has no configuration yet.
    NoConfiguration,
    /// The stage has never compiled on this node.
    ApiBroken,
    /// No method has this path and verb.
    MissingAuthenticationToken,
    /// What the caller shows for a signature is none, or lacks something.
    IncompleteSignature,
    /// The signature is not that of the request, or not of now.
    InvalidSignature,
    /// Nobody has the access key that the request is signed with.
    UnrecognizedClient,
    /// The temporary access key that the request is signed with is not valid any more.
    ExpiredToken,
    /// The API key is missing, wrong, disabled or in no plan of this stage.
    InvalidApiKey,
    /// The authorizer does not know the caller.
    Unauthorized,
    /// The caller may not call this method.
    AccessDenied,
    /// The authorizer has as many calls as it may.
    AuthorizerFailure,
    /// The authorizer cannot be asked, has failed, or its answer is no decision.
    AuthorizerConfigurationError,
    /// A rate limit was reached.
    Throttled,
    /// The quota of a usage plan is used up.
    QuotaExceeded,
    /// The body is larger than a gateway takes.
    RequestTooLarge,
    /// The node holds as many bodies as it may.
    NoRoom,
    /// The head is larger than a gateway takes.
    HeadersTooLarge,
    /// Path and query are longer than a gateway takes.
    TargetTooLong,
    /// Not a valid HTTP request: host, target or framing.
    MalformedRequest,
    /// The client has hung up while it sent its body: nobody reads the answer.
    ClientGone,
    /// Required parameters are missing.
    BadRequestParameters,
    /// The body is not what its model says.
    BadRequestBody,
    /// No template for the request's media type, and passing through is off.
    UnsupportedMediaType,
    /// The backend cannot be reached or does not speak HTTP.
    IntegrationFailure,
    /// The backend did not answer in time.
    IntegrationTimeout,
    /// A function is unreachable, has failed, or returned a malformed response.
    FunctionFailed,
    /// The Invoke API rejected the call, so the function did not run.
    FunctionRejected,
    /// The API is configured so that no answer can be made.
    ApiConfigurationError,
    /// A defect of this program.
    Internal,
}

/// How AWS answers a kind of fault.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Answered {
    /// The type of gateway response that an API may customise; `None` for what AWS does not let customise.
    pub(crate) response_type: Option<&'static str>,
    /// The status unless customised.
    pub(crate) status: StatusCode,
    /// `$context.error.messageString` without its quotes; `None`: null.
    pub(crate) message: Option<&'static str>,
    /// `x-amzn-ErrorType`.
    pub(crate) error_type: &'static str,
    /// The whole default body.
    pub(crate) body: &'static str,
}

/// One row of the table: the body is AWS's default template over the message.
macro_rules! answered {
    ($response_type:expr, $status:ident, $message:literal, $error_type:literal) => {
        answered!($response_type, $status, $message, $error_type, concat!("{\"message\":\"", $message, "\"}"))
    };
    ($response_type:expr, $status:ident, $message:literal, $error_type:literal, $body:expr) => {
        Answered {
            response_type: $response_type,
            status: StatusCode::$status,
            message: Some($message),
            error_type: $error_type,
            body: $body,
        }
    };
}

/// AWS writes this one with a space where the error comes from an integration.
const INTEGRATION_ERROR: &str = r#"{"message": "Internal server error"}"#;

/// What AWS says of an authorizer that has no decision.
const fn undecided(response_type: &'static str, error_type: &'static str) -> Answered {
    Answered {
        response_type: Some(response_type),
        status: StatusCode::INTERNAL_SERVER_ERROR,
        message: None,
        error_type,
        body: r#"{"message":null}"#,
    }
}

impl FaultKind {
    /// What AWS answers (developer guide, "Gateway response types").
    pub(crate) const fn answered(self) -> Answered {
        match self {
            Self::UnknownApi => answered!(None, FORBIDDEN, "Forbidden", "ForbiddenException"),
            // RFC 9110, section 15.6.4: an overload that passes. Not 413, after which a client would never try again what is no
            // larger than AWS allows.
            Self::NoConfiguration | Self::NoRoom => {
                answered!(None, SERVICE_UNAVAILABLE, "Service Unavailable", "ServiceUnavailableException")
            }
            Self::ApiBroken => answered!(
                None,
                INTERNAL_SERVER_ERROR,
                "Internal server error",
                "InternalServerErrorException",
                r#"{"message": "Internal server error", "code": "api-broken"}"#
            ),
            Self::MissingAuthenticationToken => answered!(
                Some("MISSING_AUTHENTICATION_TOKEN"),
                FORBIDDEN,
                "Missing Authentication Token",
                "MissingAuthenticationTokenException"
            ),
            Self::IncompleteSignature => answered!(
                Some("INVALID_SIGNATURE"),
                FORBIDDEN,
                "The request signature does not conform to AWS standards",
                "IncompleteSignatureException"
            ),
            Self::InvalidSignature => answered!(
                Some("INVALID_SIGNATURE"),
                FORBIDDEN,
                "The request signature we calculated does not match the signature you provided",
                "InvalidSignatureException"
            ),
            Self::UnrecognizedClient => answered!(
                Some("INVALID_SIGNATURE"),
                FORBIDDEN,
                "The security token included in the request is invalid.",
                "UnrecognizedClientException"
            ),
            Self::ExpiredToken => answered!(
                Some("EXPIRED_TOKEN"),
                FORBIDDEN,
                "The security token included in the request is expired",
                "ExpiredTokenException"
            ),
            Self::InvalidApiKey => answered!(Some("INVALID_API_KEY"), FORBIDDEN, "Forbidden", "ForbiddenException"),
            Self::Unauthorized => {
                answered!(Some("UNAUTHORIZED"), UNAUTHORIZED, "Unauthorized", "UnauthorizedException")
            }
            Self::AccessDenied => answered!(
                Some("ACCESS_DENIED"),
                FORBIDDEN,
                "User is not authorized to access this resource",
                "AccessDeniedException",
                r#"{"Message":"User is not authorized to access this resource"}"#
            ),
            Self::AuthorizerFailure => undecided("AUTHORIZER_FAILURE", "AuthorizerFailureException"),
            Self::AuthorizerConfigurationError => {
                undecided("AUTHORIZER_CONFIGURATION_ERROR", "AuthorizerConfigurationException")
            }
            Self::Throttled => {
                answered!(Some("THROTTLED"), TOO_MANY_REQUESTS, "Too Many Requests", "TooManyRequestsException")
            }
            Self::QuotaExceeded => {
                answered!(Some("QUOTA_EXCEEDED"), TOO_MANY_REQUESTS, "Limit Exceeded", "LimitExceededException")
            }
            Self::RequestTooLarge => {
                answered!(None, PAYLOAD_TOO_LARGE, "Request Too Long", "RequestTooLargeException")
            }
            Self::HeadersTooLarge => answered!(
                None,
                REQUEST_HEADER_FIELDS_TOO_LARGE,
                "Request Header Fields Too Large",
                "RequestHeaderFieldsTooLargeException"
            ),
            Self::TargetTooLong => answered!(None, URI_TOO_LONG, "Request URI too long", "RequestUriTooLongException"),
            Self::MalformedRequest | Self::ClientGone => {
                answered!(None, BAD_REQUEST, "Bad Request", "BadRequestException")
            }
            Self::BadRequestParameters => answered!(
                Some("BAD_REQUEST_PARAMETERS"),
                BAD_REQUEST,
                "Missing required request parameters",
                "BadRequestException",
                r#"{"message": "Missing required request parameters"}"#
            ),
            Self::BadRequestBody => answered!(
                Some("BAD_REQUEST_BODY"),
                BAD_REQUEST,
                "Invalid request body",
                "BadRequestException",
                r#"{"message": "Invalid request body"}"#
            ),
            Self::UnsupportedMediaType => answered!(
                Some("UNSUPPORTED_MEDIA_TYPE"),
                UNSUPPORTED_MEDIA_TYPE,
                "Unsupported Media Type",
                "BadRequestException"
            ),
            Self::IntegrationFailure => answered!(
                Some("INTEGRATION_FAILURE"),
                GATEWAY_TIMEOUT,
                "Network error communicating with endpoint",
                "InternalServerErrorException",
                r#"{"message": "Network error communicating with endpoint"}"#
            ),
            Self::IntegrationTimeout => answered!(
                Some("INTEGRATION_TIMEOUT"),
                GATEWAY_TIMEOUT,
                "Endpoint request timed out",
                "InternalServerErrorException",
                r#"{"message": "Endpoint request timed out"}"#
            ),
            Self::FunctionFailed => answered!(
                Some("INTEGRATION_FAILURE"),
                BAD_GATEWAY,
                "Internal server error",
                "InternalServerErrorException",
                INTEGRATION_ERROR
            ),
            Self::ApiConfigurationError | Self::FunctionRejected => answered!(
                Some("API_CONFIGURATION_ERROR"),
                INTERNAL_SERVER_ERROR,
                "Internal server error",
                "InternalServerErrorException",
                INTEGRATION_ERROR
            ),
            Self::Internal => answered!(
                None,
                INTERNAL_SERVER_ERROR,
                "Internal server error",
                "InternalServerErrorException",
                INTEGRATION_ERROR
            ),
        }
    }
}

impl Answered {
    /// The type that stands in for all of this class.
    pub(crate) fn default_type(&self) -> &'static str {
        if self.status.is_client_error() { "DEFAULT_4XX" } else { "DEFAULT_5XX" }
    }
}
