//! The operations of AWS CloudFormation.

mod change_sets;
mod changes;
mod describe;
mod request;
mod stacks;
mod templates;

use sluice_model::AwsAccount;
use sluice_proto::raft::IamAction;

use self::request::Members;
use super::store::stack_arn;
use crate::{
    error::{AdminError, AwsError},
    operation::{Input, Operation, Service},
};

pub(crate) const SERVICE: Service = Service {
    signing_name: "cloudformation",
    operations: &[change_sets::OPERATIONS, describe::OPERATIONS, stacks::OPERATIONS, templates::OPERATIONS],
    admin_error: AdminError::into_common,
};

/// Returns the IAM action of a request. Its handler checks the action again on the full ARN of the stack that it finds.
pub(crate) fn iam_actions(
    operation: &Operation,
    input: &Input,
    account: &AwsAccount,
) -> Result<Vec<IamAction>, AwsError> {
    let members: Members = input.members()?;
    let stack = match operation.name {
        "ListStacks" | "ListExports" | "ListImports" | "ValidateTemplate" => None,
        _ => members.stack(),
    };
    let resource =
        stack.map_or_else(|| "*".to_owned(), |stack| stack_arn(account, stack.split('/').nth(1).unwrap_or(stack), "*"));
    Ok(vec![IamAction { action: format!("cloudformation:{}", operation.name), resource }])
}
