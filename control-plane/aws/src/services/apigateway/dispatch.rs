//! Hides the resources of `apigateway` (v1) and `apigatewayv2` from each other. Both APIs use the same signing name and storage.

use sluice_model::protocol::Protocol;
use sluice_proto::model::{Kind, RestApi, VpcLink};
use tonic::Code;

use super::{errors::not_found, v2};
use crate::{
    client::{AdminClient, Document},
    error::{OperationError, Result},
    operation::{Call, Operation, Output},
};

/// A version of the API Gateway API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Version {
    V1,
    V2,
}

/// A resource that is visible through either version 1 or version 2 of the API Gateway API, but not both.
pub(super) trait VersionBound: Document {
    fn api_version(&self) -> Version;
}

impl VersionBound for RestApi {
    fn api_version(&self) -> Version {
        if Protocol::from_api(self) == Protocol::Rest { Version::V1 } else { Version::V2 }
    }
}

impl VersionBound for VpcLink {
    fn api_version(&self) -> Version {
        if self.network.is_none() { Version::V1 } else { Version::V2 }
    }
}

/// Runs an operation, unless its path names an API or VPC link of the other version.
pub(in crate::services) async fn run(operation: &Operation, call: Call) -> Result<Output> {
    let is_v2 = operation.route.as_ref().is_some_and(|route| route.pattern.starts_with("/v2/"));
    let version = if is_v2 { Version::V2 } else { Version::V1 };
    if let Some(id) = call.input.labels.get("api") {
        require::<RestApi>(&call.admin, id, version).await?;
    }
    if let Some(id) = call.input.labels.get("link") {
        require::<VpcLink>(&call.admin, id, version).await?;
    }
    // The ID selects a private domain, which can have the name of a public one. Sluice's domains have no IDs.
    if call.input.labels.contains_key("domain") && call.input.query("domainNameId").is_some_and(|id| !id.is_empty()) {
        return Err(not_found("Invalid domain name identifier specified").into());
    }
    let result = (operation.handler)(call).await;
    if is_v2 { result.map_err(v2::errors::translate) } else { result }
}

/// Returns a not-found error if the resource `id` belongs to an API Gateway API version other than `version`.
pub(super) async fn require<D: VersionBound>(admin: &AdminClient, id: &str, version: Version) -> Result<()> {
    let is_left_to_handler = |error: &OperationError| {
        [Code::NotFound, Code::InvalidArgument, Code::PermissionDenied].into_iter().any(|code| error.is(code))
    };
    match admin.get::<D>(&[id]).await {
        Ok(document) if document.api_version() == version => return Ok(()),
        Err(error) if version == Version::V2 => return Err(v2::errors::translate(error)),
        // In version 1, some operations check their input before they look for the API.
        Err(error) => return if is_left_to_handler(&error) { Ok(()) } else { Err(error) },
        Ok(_) => {}
    }
    Err(match (version, D::KIND) {
        (Version::V2, kind) => v2::errors::missing(kind, id),
        (Version::V1, Kind::RestApi) => {
            not_found(format!("Invalid API identifier specified {}:{id}", admin.account().await?.id()))
        }
        (Version::V1, _) => not_found("Invalid Vpc Link identifier specified"),
    }
    .into())
}
