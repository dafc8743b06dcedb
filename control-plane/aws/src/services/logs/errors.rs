//! The errors of CloudWatch Logs.

use http::StatusCode;
use tonic::Code;

use crate::error::{AdminError, AwsError};

pub(super) fn client_error(code: &'static str, message: impl Into<String>) -> AwsError {
    AwsError::new(StatusCode::BAD_REQUEST, code, message)
}

pub(super) fn invalid_parameter(message: impl Into<String>) -> AwsError {
    client_error("InvalidParameterException", message)
}

pub(super) fn invalid_token() -> AwsError {
    invalid_parameter("The specified nextToken is invalid.")
}

/// The error for a value that violates a constraint of AWS's model.
pub(super) fn constraint(member: &str, value: impl std::fmt::Display, rule: &str) -> AwsError {
    invalid_parameter(format!(
        "1 validation error detected: Value '{value}' at '{member}' failed to satisfy constraint: Member must {rule}"
    ))
}

pub(super) fn group_not_found() -> AwsError {
    client_error("ResourceNotFoundException", "The specified log group does not exist.")
}

/// Checks the member `limit`, whose default is `max`.
pub(super) fn checked_limit(limit: Option<i64>, max: usize) -> Result<usize, AwsError> {
    let Some(limit) = limit else { return Ok(max) };
    match usize::try_from(limit) {
        Ok(0) | Err(_) => Err(constraint("limit", limit, "have value greater than or equal to 1")),
        Ok(limit) if limit > max => Err(constraint("limit", limit, &format!("have value less than or equal to {max}"))),
        Ok(limit) => Ok(limit),
    }
}

pub(super) fn from_admin(error: AdminError) -> AwsError {
    match error.code {
        Code::NotFound => group_not_found(),
        Code::AlreadyExists if error.message.contains("already exists in team") => {
            client_error("ResourceAlreadyExistsException", error.message)
        }
        Code::AlreadyExists => client_error("ResourceAlreadyExistsException", "The specified log group already exists"),
        Code::Aborted => client_error("OperationAbortedException", error.message),
        Code::ResourceExhausted => client_error("LimitExceededException", error.message),
        Code::InvalidArgument => invalid_parameter(error.message),
        _ => error.into_common(),
    }
}
