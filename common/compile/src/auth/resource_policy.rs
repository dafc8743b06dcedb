//! Resource policies.
//!
//! AWS: "Control access to a REST API with API Gateway resource policies". A policy applies to the API that contains it, although an
//! import changes the API's ID, region and account.

use sluice_model::{AwsAccount, Diagnostics};
use sluice_policy::{Attached, Policy, document_for_account};

/// Compiles the policy of the API with this ARN. Diagnostic paths start at the API.
pub(crate) fn compile(text: &str, arn: &str, account: &AwsAccount, problems: &mut Diagnostics) -> Option<Box<Policy>> {
    let document = document_for_account(text, account);
    match Policy::read(&document, Attached::ToResource) {
        Ok(policy) => Some(Box::new(policy.with_statement_ids(text).bound_to_api(arn))),
        Err(found) => {
            problems.absorb("policy", found);
            None
        }
    }
}
