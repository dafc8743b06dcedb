//! The errors of Certificate Manager.

use http::StatusCode;
use tonic::Code;

use crate::{
    error::{AdminError, AwsError},
    services::apigateway::rejection_message,
};

pub(super) fn client_error(code: &'static str, message: impl Into<String>) -> AwsError {
    AwsError::new(StatusCode::BAD_REQUEST, code, message)
}

pub(super) fn validation(message: impl Into<String>) -> AwsError {
    client_error("ValidationException", message)
}

pub(super) fn from_admin(error: AdminError) -> AwsError {
    match error.code {
        _ if error.details.code == "referenced" => client_error("ResourceInUseException", error.message),
        Code::NotFound => client_error("ResourceNotFoundException", error.message),
        Code::AlreadyExists | Code::Aborted => client_error("ConflictException", error.message),
        Code::ResourceExhausted => client_error("LimitExceededException", error.message),
        Code::InvalidArgument | Code::FailedPrecondition => validation(rejection_message(error)),
        _ => error.into_common(),
    }
}
