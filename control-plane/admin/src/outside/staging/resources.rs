//! The rows of staging buckets and parameters. A bucket's row holds its region, and a parameter's row its sealed value.

use sluice_model::{CredentialKey, part::key_is_valid};
use sluice_plan::{
    StateView,
    document::code::row_ref,
    error::{AdminError, Reason},
    planner::{put_row, removal},
};
use sluice_proto::raft::{PutRow, RowChange, Table};

use super::{StagingTarget, owner, store};
use crate::{
    access::{
        call::Call,
        outside_actions::{Name, OutsideAction},
    },
    node::replica::Replica,
    outside::gate::NodeGate,
};

/// The CDK's parameters are never read from outside, where they would describe another bootstrap stack.
pub(super) const CDK_PARAMETERS: &str = "/cdk-bootstrap/";
/// The logical IDs of the buckets in the bootstrap stacks of SAM and the CDK.
const BOOTSTRAP_BUCKETS: [&str; 2] = ["SamCliSourceBucket", "StagingBucket"];
const VALUE_BYTES_MAX: usize = 8 << 10;

/// A stack's change of a staging bucket or a parameter.
#[derive(Clone)]
#[non_exhaustive]
pub enum StagingChange {
    /// Creates a bucket.
    CreateBucket {
        /// The bucket's name.
        name: String,
        /// The region that `GetBucketLocation` returns.
        region: String,
    },
    /// Deletes an empty bucket.
    DeleteBucket {
        /// The bucket's name.
        name: String,
    },
    /// Stores a parameter of the type `String`.
    PutParameter {
        /// The parameter's name.
        name: String,
        /// Its value.
        value: String,
        /// Whether it may exist already.
        overwrite: bool,
    },
    /// Deletes a parameter.
    DeleteParameter {
        /// The parameter's name.
        name: String,
    },
}

impl StagingChange {
    pub(crate) fn action(&self) -> OutsideAction {
        let (action, kind, name) = match self {
            Self::CreateBucket { name, .. } => ("s3:CreateBucket", "s3:::", name),
            Self::DeleteBucket { name } => ("s3:DeleteBucket", "s3:::", name),
            Self::PutParameter { name, .. } => ("ssm:PutParameter", "ssm:::parameter/", name),
            Self::DeleteParameter { name } => ("ssm:DeleteParameter", "ssm:::parameter/", name),
        };
        OutsideAction::new(
            Name::Exact(action.to_owned()),
            Name::Exact(format!("arn:aws:{kind}{}", name.trim_matches('/'))),
        )
    }

    /// Returns the name of the resource's row. A member cannot take a name that other teams rely on.
    fn row_name(&self, call: &Call) -> Result<String, AdminError> {
        let resource = call.stack_step.as_ref().map(|step| step.owner.clone()).unwrap_or_default();
        let is_bootstrap = match self {
            Self::CreateBucket { name, .. } => {
                if call.team().is_some() && !name.ends_with(&resource.instance.to_ascii_lowercase()) {
                    let message = "a team cannot choose the name of a staging bucket; omit BucketName";
                    return Err(AdminError::new(Reason::Denied, message));
                }
                BOOTSTRAP_BUCKETS.contains(&resource.logical_id.as_str())
            }
            Self::PutParameter { name, .. } => {
                let is_bootstrap = name.trim_start_matches('/').starts_with(&CDK_PARAMETERS[1..]);
                if is_bootstrap && call.team().is_some() {
                    let message = "all teams share the CDK's parameters; ask an admin to run `cdk bootstrap`";
                    return Err(AdminError::new(Reason::Denied, message));
                }
                is_bootstrap
            }
            Self::DeleteBucket { .. } | Self::DeleteParameter { .. } => false,
        };
        Ok(owner::row_name(call, is_bootstrap))
    }

    fn plan(&self, view: &StateView, call: &Call, key: &CredentialKey) -> Result<RowChange, AdminError> {
        let (table, id, description) = match self {
            Self::CreateBucket { name, .. } | Self::DeleteBucket { name } => {
                let is_name = (3..=63).contains(&name.len())
                    && !name.starts_with(['.', '-'])
                    // The paths of S3 Control start with its version.
                    && name != "v20180820"
                    && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'-'));
                if !is_name {
                    let message =
                        format!("expected 3 to 63 lowercase letters, digits, dots and hyphens, found {name:?}");
                    return Err(AdminError::invalid("BucketName", message, ""));
                }
                (Table::StagingBucket, name.clone(), format!("the bucket {name}"))
            }
            Self::PutParameter { name, .. } | Self::DeleteParameter { name } => {
                (Table::StagingParameter, parameter_id(name), format!("the parameter {name}"))
            }
        };
        let (name, stored) = (self.row_name(call)?, view.get(table, &[&id]));
        if stored.as_ref().is_some_and(|stored| !owner::may_manage(view, call, &stored.name)) {
            return Err(AdminError::conflict(format!("{description} already exists outside the team")));
        }
        let (row, version) = (row_ref(table, &id), stored.map(|stored| stored.version));
        let document = match (self, version) {
            (Self::CreateBucket { .. } | Self::PutParameter { overwrite: false, .. }, Some(_)) => {
                return Err(AdminError::conflict(format!("{description} already exists")));
            }
            (Self::CreateBucket { region, .. }, None) => region.clone().into_bytes(),
            (Self::PutParameter { value, .. }, _) if value.len() > VALUE_BYTES_MAX => {
                return Err(AdminError::invalid("Value", format!("expected at most {VALUE_BYTES_MAX} bytes"), ""));
            }
            (Self::PutParameter { value, .. }, _) => key.seal_stack_data(value.as_bytes()),
            (_, None) => return Err(AdminError::not_found(format!("{description} does not exist"))),
            _ if view.refs_to(table, &[&id], 1).is_empty() => return Ok(removal(row, version)),
            _ => {
                let message = format!("{description} is not empty; run `aws s3 rm --recursive s3://{id}`");
                return Err(AdminError::new(Reason::Referenced, message));
            }
        };
        let expected_version = Some(version.unwrap_or(0));
        Ok(put_row(PutRow { row: Some(row), name, document: document.into(), expected_version, ..PutRow::default() }))
    }
}

/// Commits an authorized change.
pub(crate) async fn apply<R: Replica>(
    node: &NodeGate<R>,
    call: &Call,
    change: StagingChange,
) -> Result<(), AdminError> {
    let key = node.tools.secrets.credentials(&node.replica.view())?;
    let caller = call.clone();
    store::commit_rows(&node.replica, call, move |view| Ok(vec![change.plan(view, &caller, &key)?])).await
}

pub(super) fn bucket(view: &StateView, call: &Call, name: &str) -> Option<StagingTarget> {
    let stored = key_is_valid(&[name]).then(|| view.get(Table::StagingBucket, &[name]))??;
    let (region, is_shared) = (String::from_utf8(stored.bytes.to_vec()).ok()?, stored.name == owner::SHARED);
    (is_shared || owner::may_manage(view, call, &stored.name)).then_some(StagingTarget::Bucket { region, is_shared })
}

/// Returns the sealed value of a parameter that the members of `team` may read.
pub(super) fn parameter(view: &StateView, team: Option<&str>, name: &str) -> Option<bytes::Bytes> {
    let stored = view.get(Table::StagingParameter, &[parameter_id(name)])?;
    owner::may_read_parameter(view, team, &stored.name).then_some(stored.bytes)
}

/// Returns the value of a parameter that the members of `team` may read.
pub(crate) fn parameter_value(view: &StateView, team: Option<&str>, key: &CredentialKey, name: &str) -> Option<String> {
    Some(String::from_utf8_lossy(&key.open_stack_data(&parameter(view, team, name)?)?).into_owned())
}

fn parameter_id(name: &str) -> String {
    blake3::hash(name.trim_start_matches('/').as_bytes()).to_hex().to_string()
}
