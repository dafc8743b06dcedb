//! Resource policies.
//!
//! AWS: "Control access to a REST API with API Gateway resource policies". A policy applies to the API that contains it, although an
//! import changes the API's ID, region and account.

use serde_json::Value;
use sluice_model::Diagnostics;
use sluice_policy::{Attached, Policy};

/// Compiles the policy of the API with this ARN. Diagnostic paths start at the API.
pub(crate) fn compile(text: &str, arn: &str, problems: &mut Diagnostics) -> Option<Box<Policy>> {
    let document = serde_json::from_str::<Value>(text).unwrap_or_default();
    match Policy::read(&document, Attached::ToResource) {
        Ok(policy) => Some(Box::new(policy.bound_to_api(arn))),
        Err(found) => {
            problems.absorb("policy", found);
            None
        }
    }
}
