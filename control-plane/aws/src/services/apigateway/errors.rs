//! API Gateway's error types and messages.

use http::StatusCode;
use sluice_proto::model::{Diagnostic, Kind};
use tonic::Code;

use crate::error::{AdminError, AwsError};

pub(super) fn bad_request(message: impl Into<String>) -> AwsError {
    AwsError::new(StatusCode::BAD_REQUEST, "BadRequestException", message)
}

pub(super) fn not_found(message: impl Into<String>) -> AwsError {
    AwsError::new(StatusCode::NOT_FOUND, "NotFoundException", message)
}

pub(super) fn conflict(message: impl Into<String>) -> AwsError {
    AwsError::new(StatusCode::CONFLICT, "ConflictException", message)
}

/// The error for a member that violates a constraint of the service model. `member` is a path, such as
/// `putMethodInput.httpMethod`.
pub(super) fn validation(value: &str, member: &str, constraint: &str) -> AwsError {
    let message = format!(
        "1 validation error detected: Value '{value}' at '{member}' failed to satisfy constraint: {constraint}"
    );
    AwsError::new(StatusCode::BAD_REQUEST, "ValidationException", message)
}

pub(super) fn from_admin(error: AdminError) -> AwsError {
    match error.code {
        Code::NotFound => not_found(missing(&error).unwrap_or(error.message)),
        Code::AlreadyExists | Code::Aborted => conflict(error.message),
        Code::InvalidArgument | Code::FailedPrecondition => bad_request(rejection_message(error)),
        _ => error.into_common(),
    }
}

/// Returns all problems of a rejected change. The error's own message has only the first, and no hint.
pub(in crate::services) fn rejection_message(error: AdminError) -> String {
    let problems = error.details.diagnostics.iter().filter(|problem| problem.severity != "warning");
    let problems: Vec<_> = problems.map(describe).collect();
    if problems.is_empty() { error.message } else { problems.join("\n") }
}

/// Returns a diagnostic as one line: the field, the problem and the fix.
pub(super) fn describe(diagnostic: &Diagnostic) -> String {
    // The position in a change of several operations means nothing to the client.
    let in_change = diagnostic.at.strip_prefix("operations[").and_then(|rest| rest.split_once(']'));
    let at = in_change.map_or(diagnostic.at.as_str(), |(_, at)| at.trim_start_matches('.'));
    let separator = |text: &str, separator| if text.is_empty() { "" } else { separator };
    let Diagnostic { message, hint, .. } = diagnostic;
    // AWS's clients cannot use an alternative that needs a flag of the `sluice` command.
    let hint =
        hint.rsplit_once(", or ").filter(|(_, other)| other.contains(" --")).map_or(hint.as_str(), |(first, _)| first);
    format!("{at}{}{message}{}{hint}", separator(at, ": "), separator(hint, "; "))
}

/// Returns AWS's message for a resource that does not exist.
fn missing(error: &AdminError) -> Option<String> {
    let resource = error.details.resource.as_ref()?;
    let id = resource.ids.last()?;
    let noun = match resource.kind() {
        Kind::RestApi => return Some(format!("Invalid API identifier specified {}:{id}", error.account.id())),
        Kind::Model => return Some(format!("Invalid model name specified: {id}")),
        Kind::UsagePlan => return Some("Invalid Usage Plan ID specified".to_owned()),
        Kind::Resource => "Resource",
        Kind::Method => "Method",
        Kind::Authorizer => "Authorizer",
        Kind::RequestValidator => "Request Validator",
        Kind::DocumentationVersion => "Documentation version",
        Kind::Deployment => "Deployment",
        Kind::Stage => "stage",
        Kind::ApiKey => "API Key",
        Kind::UsagePlanKey => "Usage Plan Key",
        Kind::VpcLink => "Vpc Link",
        Kind::DomainName => "domain name",
        Kind::ClientCertificate => "Client Certificate",
        _ => return None,
    };
    Some(format!("Invalid {noun} identifier specified"))
}
