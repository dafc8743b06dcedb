//! The custom types that the CDK and Serverless Framework generate for operations that Sluice has. They run as the stack's caller, so
//! their functions need no grant and are never invoked.

use serde_json::{Value, json};

use crate::stacks::{
    resource_type::{Physical, ResourceType},
    resources::{
        monitoring::delete_log_group,
        row::{Lifecycle, ROW, Row, Update},
        shape::{Shape, shape},
        step::{Result, Step},
    },
};

/// A row's name only selects the service of its operations.
pub(in crate::stacks::resources) const TYPES: &[(&str, Row)] = &[
    (
        "Custom::LogRetention",
        Row {
            name: "Logs::LogRetention",
            shape: shape!({
                ServiceToken, ServiceTimeout, LogGroupName, LogGroupRegion, RetentionInDays: Number, RemovalPolicy, SdkRetry: Json,
            }),
            required: "LogGroupName",
            replaced_by: "LogGroupName",
            create: "CreateLogGroup",
            reference: "{LogGroupName}",
            attributes: &[("LogGroupName", "{LogGroupName}")],
            lifecycle: &LogRetention,
            ..ROW
        },
    ),
    (
        "Custom::CloudwatchLogResourcePolicy",
        Row {
            name: "Logs::ResourcePolicyCall",
            shape: shape!({ ServiceToken, ServiceTimeout, Create, Update, Delete, InstallLatestAwsSdk }),
            required: "Update",
            create: "PutResourcePolicy",
            update: Update::Call("PutResourcePolicy"),
            delete: "DeleteResourcePolicy",
            prepare: |step| {
                let call: Value = serde_json::from_str(&step.text("Update")).unwrap_or_default();
                step.members = call["parameters"].as_object().cloned().unwrap_or_default().into();
            },
            ..ROW
        },
    ),
    (
        "Custom::ApiGatewayAccountRole",
        Row {
            name: "ApiGateway::AccountRole",
            shape: shape!({ ServiceToken, ServiceTimeout, RoleArn }),
            create: "UpdateAccount",
            update: Update::Call("UpdateAccount"),
            prepare: |step| {
                let default = "arn:{partition}:iam::{account}:role/serverlessApiGatewayCloudWatchRole";
                let arn = step.expand("{RoleArn}", &Value::Null).or_else(|| step.expand(default, &Value::Null));
                step.members =
                    json!({"patchOperations": [{"op": "replace", "path": "/cloudwatchRoleArn", "value": arn}]});
            },
            ..ROW
        },
    ),
];

pub(super) fn find(type_name: &str) -> Option<&'static dyn ResourceType> {
    Some(&TYPES.iter().find(|(name, _)| *name == type_name)?.1)
}

/// Sets the retention of a log group, which may exist already. The group remains unless `RemovalPolicy` is `destroy`.
struct LogRetention;

#[tonic::async_trait]
impl Lifecycle for LogRetention {
    async fn create(&self, step: &Step<'_>) -> Result<Physical> {
        Ok(step.announce(&Value::Null, Value::Null))
    }

    async fn complete(&self, step: &Step<'_>, _: &mut Physical) -> Result<()> {
        match step.call(step.request(step.row.create)).await {
            Err(error) if error.code != "ResourceAlreadyExistsException" => return Err(error),
            _ => {}
        }
        let has_limit = step.members.get("retentionInDays").is_some();
        step.call(step.request(if has_limit { "PutRetentionPolicy" } else { "DeleteRetentionPolicy" })).await.map(drop)
    }

    async fn update(&self, step: &Step<'_>, physical: &mut Physical) -> Result<()> {
        self.complete(step, physical).await
    }

    async fn delete(&self, step: &Step<'_>, _: &Physical) -> Result<()> {
        if step.text("RemovalPolicy") == "destroy" {
            delete_log_group(step).await?;
        }
        Ok(())
    }
}
