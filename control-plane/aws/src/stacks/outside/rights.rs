//! The rights that a caller needs for an outside resource whose operations Sluice does not know.

use tonic::Status;

use super::properties::{STATE_MACHINE, settings};
use crate::stacks::{
    context::Context,
    resource_type::{Properties, StepError},
};

/// The starts of the types whose service has another signing name than its part of the type's name.
const SERVICES: [(&str, &str); 14] = [
    ("AmazonMQ::", "mq"),
    ("Cognito::IdentityPool", "cognito-identity"),
    ("Cognito::", "cognito-idp"),
    ("DocDB::", "rds"),
    ("EFS::", "elasticfilesystem"),
    ("ElasticLoadBalancingV2::", "elasticloadbalancing"),
    ("Elasticsearch::", "es"),
    ("EventSchemas::", "schemas"),
    ("KinesisFirehose::", "firehose"),
    ("Location::", "geo"),
    ("MSK::", "kafka"),
    ("Neptune::", "rds"),
    ("OpenSearchService::", "es"),
    ("StepFunctions::", "states"),
];

/// Checks that the caller may do anything in the resource's service.
pub(super) fn check_service(context: &Context) -> Result<(), StepError> {
    let name = context.type_name().trim_start_matches("AWS::");
    let listed = SERVICES.iter().find(|(start, _)| name.starts_with(start)).map(|(_, service)| *service);
    let service = listed.or(name.split("::").next()).unwrap_or_default();
    Ok(context.outside()?.check_service(context.account().region(), service).map_err(Status::from)?)
}

/// Checks that the caller may pass each role that the properties name.
pub(super) fn check_roles(context: &Context, properties: &Properties) -> Result<(), StepError> {
    let client = context.outside()?;
    for (path, text) in settings(properties) {
        // The machine's own role assumes the roles in its definition.
        let is_definition = context.type_name() == STATE_MACHINE && path[0].starts_with("Definition");
        let names_role = (text.starts_with("arn:") && text.contains(":role/"))
            || path.last().is_some_and(|name| name.contains("Role"))
            || path.iter().any(|name| name.contains("InstanceProfile"));
        if names_role && !is_definition {
            client.check_role(context.account().region(), text).map_err(Status::from)?;
        }
    }
    Ok(())
}
