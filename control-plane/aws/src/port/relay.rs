//! Relays a request for a service that Sluice does not implement. `OutsideClient` authorizes, audits, signs and sends it.

use axum::body::Body;
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode, header};
use serde::Deserialize;
use sluice_admin::{AdminChannel, ClientCredential, OutsideBody, OutsideError, ParametersBelowPath};
use sluice_model::check::account::stack_types::{TypeClass, classify};
use tonic::Status;

use super::{Exchange, ManagementApi, upload::UploadOutcome};
use crate::{error::AwsError, stacks::parameters_below};

/// The operation name of every relayed request in metrics.
pub(super) const OPERATION: &str = "Relay";
const DESCRIBE_REPOSITORIES: &str = "AmazonEC2ContainerRegistry_V20150921.DescribeRepositories";
const GET_PARAMETERS_BY_PATH: &str = "AmazonSSM.GetParametersByPath";
/// The starts of the response headers that concern one connection, or would affect the console, which has the same origin.
const DROPPED_HEADERS: [&str; 13] = [
    "access-control-",
    "alt-svc",
    "clear-site-data",
    "connection",
    "keep-alive",
    "proxy-",
    "refresh",
    "service-worker-",
    "set-cookie",
    "strict-transport-security",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

impl ManagementApi {
    pub(super) async fn relay(&self, exchange: &mut Exchange, service: &str) -> Result<Response<Body>, AwsError> {
        // A web page can request any URL without an `Origin`, and a development node accepts any signature.
        let site = exchange.head.headers.get("sec-fetch-site");
        if self.trusts(exchange) && site.is_some_and(|site| site == "cross-site") {
            return Err(
                exchange.admin_error(Status::permission_denied("Requests from other web sites are not relayed"))
            );
        }
        let upload = UploadOutcome::default();
        let (request, identity) = if service == "s3" {
            self.read_s3(exchange, &upload).await?
        } else if exchange.head.headers.contains_key(header::AUTHORIZATION) {
            self.check_origin(exchange, None)?;
            let (body, identity) = self.authenticate(exchange, Some(OPERATION)).await?;
            if service == "cloudcontrolapi" {
                check_cloud_control(&exchange.head.headers, &body)?;
            }
            let mut head = exchange.head.clone();
            if service == "ssm"
                && head.headers.get("x-amz-target").is_some_and(|target| target == GET_PARAMETERS_BY_PATH)
            {
                let below = self.parameters_below_path(&body).await;
                head.extensions.insert(below.map_err(|status| exchange.admin_error(status))?);
            }
            (Request::from_parts(head, OutsideBody::Buffered(body)), identity)
        } else {
            return Err(AwsError::unknown_operation("a presigned URL of an outside service other than S3"));
        };
        let credential =
            identity.map_or(ClientCredential::None, |identity| ClientCredential::Iam(identity.without_rights()));
        let channel = AdminChannel::new(self.entry_point.clone(), credential, exchange.connection.address);
        // A malformed region is passed as an empty one, which the client rejects.
        let region = exchange.target.region.as_deref().or(exchange.target.has_scope.then_some(""));
        let result = channel.outside().in_region(region).send(service, request).await;
        let target = exchange.head.headers.get("x-amz-target");
        match &result {
            // `serverless remove` looks for its image repository, and accepts only this error.
            Err(OutsideError::NotRelayed(reason)) if target.is_some_and(|target| target == DESCRIBE_REPOSITORIES) => {
                let message = format!("Sluice has no repositories, and {reason}");
                return Err(AwsError::new(StatusCode::BAD_REQUEST, "RepositoryNotFoundException", message));
            }
            // The caller chose the service's name, so it must not become a label.
            Err(OutsideError::NotRelayed(_)) => {}
            _ => exchange.operation = Some(OPERATION),
        }
        exchange.has_unread_upload = upload.is_incomplete();
        if let Some(error) = upload.error() {
            return Err(error);
        }
        let (mut head, body) = result.map_err(to_aws)?.into_parts();
        if head.status.is_redirection() {
            head.headers.remove(header::LOCATION);
        }
        let mut response = Response::new(Body::from_stream(body));
        *response.status_mut() = head.status;
        *response.headers_mut() = response_headers(&head.headers);
        Ok(response)
    }

    /// Finds the parameters of stacks that the body of `GetParametersByPath` covers.
    async fn parameters_below_path(&self, body: &[u8]) -> Result<ParametersBelowPath, Status> {
        let input: serde_json::Value = serde_json::from_slice(body).unwrap_or_default();
        let Some(path) = input["Path"].as_str().map(str::to_owned) else { return Ok(ParametersBelowPath::default()) };
        let is_recursive = input["Recursive"].as_bool().unwrap_or_default();
        let snapshot = self.entry_point.stack_store().fresh_snapshot().await?;
        let names = tokio::task::spawn_blocking(move || parameters_below(&snapshot, &path, is_recursive)).await;
        names.map_err(|error| Status::internal(error.to_string())).map(ParametersBelowPath::from)
    }
}

/// Rejects a request of the Cloud Control API for a type of Sluice's own services. The outside service would describe other objects.
fn check_cloud_control(headers: &HeaderMap, body: &[u8]) -> Result<(), AwsError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Input {
        type_name: String,
    }
    let Ok(Input { type_name }) = serde_json::from_slice(body) else { return Ok(()) };
    if classify(&type_name) != TypeClass::Own {
        return Ok(());
    }
    // `sam list endpoints` looks for the URL of each function, and accepts only this error.
    let is_read = headers.get("x-amz-target").is_some_and(|target| target == "CloudApiService.GetResource");
    let (code, message) = if is_read && type_name == "AWS::Lambda::Url" {
        ("ResourceNotFoundException", "Sluice has no function URLs")
    } else {
        (
            "UnsupportedActionException",
            "Sluice does not relay Cloud Control for the types of its own services; use the service's API",
        )
    };
    Err(AwsError::new(StatusCode::BAD_REQUEST, code, message))
}

fn response_headers(received: &HeaderMap) -> HeaderMap {
    let mut headers = HeaderMap::new();
    for (name, value) in received {
        if !DROPPED_HEADERS.iter().any(|start| name.as_str().starts_with(start)) {
            headers.append(name, value.clone());
        }
    }
    if received.contains_key(header::TRANSFER_ENCODING) {
        headers.remove(header::CONTENT_LENGTH);
    }
    // An HTML object behind a presigned URL must not run with a console session.
    headers.insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static("sandbox allow-downloads"));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers
}

fn to_aws(error: OutsideError) -> AwsError {
    let (status, code) = match &error {
        OutsideError::NotRelayed(message) => return AwsError::unknown_operation(message),
        OutsideError::Denied(_) => (StatusCode::FORBIDDEN, "AccessDeniedException"),
        OutsideError::Unavailable(_) => (StatusCode::SERVICE_UNAVAILABLE, "ServiceUnavailableException"),
        _ => (StatusCode::BAD_REQUEST, "ValidationException"),
    };
    AwsError::new(status, code, error.to_string())
}
