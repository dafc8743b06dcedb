//! Artifact staging: the buckets and parameters that SAM, the CDK and Serverless create for their deployments.
//!
//! Requests for them are classified, authorized and audited like outside calls, but served from the cluster's state. Only stacks
//! create and delete the buckets and parameters. All teams share those of a bootstrap stack, but each has its own objects.

mod checksum;
mod listing;
mod owner;
mod resources;
mod response;
mod s3;
mod ssm;
mod store;
mod upload;

use http::{Response, request::Parts};
use sluice_http_client::ByteStream;
use sluice_plan::{StateView, error::AdminError};

pub(super) use self::resources::apply;
use self::store::Bucket;
pub(crate) use self::{owner::parameter_stacks, resources::parameter_value};
pub use self::{resources::StagingChange, ssm::ParametersBelowPath};
use super::{client::OutsideBody, gate::NodeGate};
use crate::{access::call::Call, node::replica::Replica};

/// The staged resource that a request addresses.
pub(crate) enum StagingTarget {
    Bucket {
        region: String,
        is_shared: bool,
    },
    /// A copy from a staging bucket to an outside one.
    CopySource,
    Parameters(ssm::ParameterRequest),
}

/// Returns the target of a request, or `None` if it is for the outside service.
pub(super) fn target(
    view: &StateView,
    call: &Call,
    service: &str,
    head: &Parts,
    body: &OutsideBody,
) -> Option<StagingTarget> {
    match (service, body) {
        ("s3", _) => resources::bucket(view, call, head.uri.path().split('/').nth(1)?).or_else(|| {
            let source = head.headers.get("x-amz-copy-source")?.to_str().ok()?;
            let name = source.trim_start_matches('/').split(['/', '%']).next()?;
            resources::bucket(view, call, name).map(|_| StagingTarget::CopySource)
        }),
        ("cloudcontrolapi" | "ssm", OutsideBody::Buffered(bytes)) => {
            ssm::parse(view, call, head, bytes).map(StagingTarget::Parameters)
        }
        _ => None,
    }
}

/// Serves an authorized request.
pub(super) async fn serve<R: Replica>(
    node: &NodeGate<R>,
    call: &Call,
    target: StagingTarget,
    head: Parts,
    body: OutsideBody,
) -> Result<Response<ByteStream>, AdminError> {
    let key = node.tools.secrets.credentials(&node.replica.view())?;
    Ok(match target {
        StagingTarget::Parameters(request) => ssm::serve(&node.replica.view(), call, &key, request),
        StagingTarget::CopySource => response::S3Error::unsupported("copies").into_response(),
        StagingTarget::Bucket { region, is_shared } => {
            let name = head.uri.path().split('/').nth(1).unwrap_or_default();
            let mut bucket = Bucket::new(node.replica.clone(), key, name, call);
            bucket.is_shared = is_shared;
            s3::serve(&bucket, &region, &head, body).await.unwrap_or_else(response::S3Error::into_response)
        }
    })
}
