//! Serves reads of the parameters of stacks, and rejects other requests that name one.

use http::{Response, StatusCode, request::Parts};
use serde_json::{Value, json};
use sluice_http_client::ByteStream;
use sluice_model::{
    CredentialKey,
    ssm::{has_no_versions, named_parameters, owned_by_stack, parameter_name},
};
use sluice_plan::StateView;

use super::{
    resources::{CDK_PARAMETERS, parameter, parameter_value},
    response::buffered,
};
use crate::access::call::Call;

/// AWS's limit on the names of `GetParameters`.
const NAMES_MAX: usize = 10;

/// An extension of a `GetParametersByPath` request. Rows have only hashes of names, so the sender must find these in the stacks.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct ParametersBelowPath {
    /// The names of all teams' parameters that the request covers.
    pub names: Vec<String>,
}

impl From<Vec<String>> for ParametersBelowPath {
    fn from(names: Vec<String>) -> Self {
        Self { names }
    }
}

/// A request about the parameters of stacks.
pub(crate) enum ParameterRequest {
    One(String),
    Several(Vec<String>),
    Rejected(String),
}

/// Returns `None` if a request to SSM or Cloud Control covers no parameter of the cluster that the caller can see.
pub(super) fn parse(view: &StateView, call: &Call, head: &Parts, body: &[u8]) -> Option<ParameterRequest> {
    let (api, operation) = head.headers.get("x-amz-target")?.to_str().ok()?.split_once('.')?;
    let input: Value = serde_json::from_slice(body).ok()?;
    let is_own = |name: &str| name.starts_with(CDK_PARAMETERS) || parameter(view, call.team(), name).is_some();
    if api == "CloudApiService" && input["TypeName"] == "AWS::SSM::Parameter" {
        let desired: Value =
            serde_json::from_str(input["DesiredState"].as_str().unwrap_or_default()).unwrap_or_default();
        let name = input["Identifier"].as_str().or(desired["Name"].as_str())?;
        return is_own(name).then(|| ParameterRequest::Rejected(owned_by_stack(operation, name)));
    }
    if api != "AmazonSSM" {
        return None;
    }
    if operation == "GetParametersByPath" {
        let path = format!("{}/", input["Path"].as_str()?.trim_end_matches('/'));
        let below = head.extensions.get::<ParametersBelowPath>();
        let is_covered =
            path.starts_with(CDK_PARAMETERS) || below.is_some_and(|below| below.names.iter().any(|name| is_own(name)));
        let message = format!(
            "A stack owns parameters below {path}, which only functions can read by path. Read them by name, with GetParameter or \
             GetParameters, and call the outside service directly for its own"
        );
        return is_covered.then_some(ParameterRequest::Rejected(message));
    }
    let requested = named_parameters(operation, &input).into_iter().map(parameter_name);
    let (own, others): (Vec<_>, Vec<_>) = requested.partition(|(name, _)| is_own(name));
    let &(first, _) = own.first()?;
    if operation == "GetParameters" && own.len() > NAMES_MAX {
        return Some(ParameterRequest::Rejected(format!("Names must have 1 to {NAMES_MAX} items")));
    }
    Some(match (operation, own.iter().find(|(_, has_selector)| *has_selector)) {
        ("GetParameter" | "GetParameters", Some((name, _))) => ParameterRequest::Rejected(has_no_versions(name)),
        ("GetParameter", None) => ParameterRequest::One(first.to_owned()),
        ("GetParameters", None) if others.is_empty() => {
            ParameterRequest::Several(own.iter().map(|&(name, _)| name.to_owned()).collect())
        }
        ("GetParameters", None) => ParameterRequest::Rejected(format!(
            "A stack owns the parameter {first}, but not every other one in the request. Read the parameters of stacks in a separate call"
        )),
        _ => ParameterRequest::Rejected(owned_by_stack(operation, first)),
    })
}

pub(super) fn serve(
    view: &StateView,
    call: &Call,
    key: &CredentialKey,
    request: ParameterRequest,
) -> Response<ByteStream> {
    let describe = |name: &str| {
        let value = parameter_value(view, call.team(), key, name)?;
        Some(json!({"Name": name, "Type": "String", "Value": value, "DataType": "text"}))
    };
    let error = |code: &str, message: String| (StatusCode::BAD_REQUEST, json!({"__type": code, "message": message}));
    let (status, output) = match request {
        ParameterRequest::One(name) => match describe(&name) {
            Some(found) => (StatusCode::OK, json!({"Parameter": found})),
            None => error("ParameterNotFound", format!("The parameter {name} does not exist; run `cdk bootstrap`")),
        },
        ParameterRequest::Several(names) => {
            let (mut found, mut missing) = (Vec::new(), Vec::new());
            for name in names {
                match describe(&name) {
                    Some(one) => found.push(one),
                    None => missing.push(name),
                }
            }
            (StatusCode::OK, json!({"Parameters": found, "InvalidParameters": missing}))
        }
        ParameterRequest::Rejected(message) => error("ValidationException", message),
    };
    buffered(status, "application/x-amz-json-1.1", output.to_string())
}
