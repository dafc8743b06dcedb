//! The errors of AWS WAF.

use http::StatusCode;
use tonic::Code;

use crate::{
    error::{AdminError, AwsError},
    services::apigateway::rejection_message,
};

fn client_error(code: &'static str, message: impl Into<String>) -> AwsError {
    AwsError::new(StatusCode::BAD_REQUEST, code, message)
}

pub(super) fn invalid_parameter(message: impl Into<String>) -> AwsError {
    client_error("WAFInvalidParameterException", message)
}

pub(super) fn nonexistent(message: impl Into<String>) -> AwsError {
    client_error("WAFNonexistentItemException", message)
}

pub(super) fn stale_lock_token() -> AwsError {
    let message = "The resource has changed since you read it; get it again, and use its current LockToken";
    client_error("WAFOptimisticLockException", message)
}

pub(super) fn from_admin(error: AdminError) -> AwsError {
    let is_duplicate =
        error.details.diagnostics.iter().any(|found| found.code == "conflict" && found.at.ends_with("name"));
    match error.code {
        _ if error.details.code == "referenced" => client_error("WAFAssociatedItemException", error.message),
        _ if is_duplicate || error.code == Code::AlreadyExists => {
            client_error("WAFDuplicateItemException", error.message)
        }
        Code::NotFound => nonexistent(error.message),
        Code::Aborted => stale_lock_token(),
        Code::ResourceExhausted => client_error("WAFLimitsExceededException", error.message),
        Code::InvalidArgument | Code::FailedPrecondition => invalid_parameter(rejection_message(error)),
        _ => error.into_common(),
    }
}
