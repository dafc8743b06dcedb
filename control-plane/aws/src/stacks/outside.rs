//! Tables, queues, topics, buckets and state machines, which live in other services.
//!
//! Each is a stack of one resource at the default credential's CloudFormation endpoint. That stack's name is unique to the
//! physical resource, so a repeated call creates nothing twice. Alternatively, a resource's metadata maps it to an existing one.

mod lookup;
mod template;

use std::time::Duration;

use serde_json::Value;
use sluice_admin::OutsideError;
use sluice_cloudformation::Resource;
use sluice_proto::{model::Account, raft::Table};
use tonic::Status;

use super::{
    context::Context,
    resource_type::{Physical, Properties, ResourceType, StepError},
};

pub(super) const MAPPING_PATH: &str = "Metadata.Sluice.Existing";
/// The state of a resource whose outside stack was not created, so that there is nothing to delete.
const REJECTED: &str = "rejected";
const POLL_FIRST: Duration = Duration::from_millis(200);
const POLL_MAX: Duration = Duration::from_secs(5);
/// The shortest name limit of these types is that of a bucket.
const NAME_CHARS_MAX: usize = 63;

pub(super) struct OutsideType {
    name: &'static str,
    /// The IAM prefix, and the start of the last field of an ARN.
    arn: (&'static str, &'static str),
    /// The IAM actions that create, update and delete a resource.
    actions: [&'static str; 3],
    name_property: &'static str,
    replaced_by: &'static [&'static str],
    attributes: &'static [&'static str],
    /// The attribute that equals `Ref`.
    ref_attribute: Option<&'static str>,
}

static TYPES: [OutsideType; 5] = [
    OutsideType {
        name: "AWS::DynamoDB::Table",
        arn: ("dynamodb", "table/"),
        actions: ["CreateTable", "UpdateTable", "DeleteTable"],
        name_property: "TableName",
        replaced_by: &["KeySchema", "LocalSecondaryIndexes"],
        attributes: &["Arn", "StreamArn"],
        ref_attribute: None,
    },
    OutsideType {
        name: "AWS::SQS::Queue",
        arn: ("sqs", ""),
        actions: ["CreateQueue", "SetQueueAttributes", "DeleteQueue"],
        name_property: "QueueName",
        replaced_by: &["FifoQueue"],
        attributes: &["Arn", "QueueName"],
        ref_attribute: Some("QueueUrl"),
    },
    OutsideType {
        name: "AWS::SNS::Topic",
        arn: ("sns", ""),
        actions: ["CreateTopic", "SetTopicAttributes", "DeleteTopic"],
        name_property: "TopicName",
        replaced_by: &["FifoTopic"],
        attributes: &["TopicName"],
        ref_attribute: Some("TopicArn"),
    },
    OutsideType {
        name: "AWS::S3::Bucket",
        arn: ("s3", ""),
        // S3 has no single action for updates.
        actions: ["CreateBucket", "CreateBucket", "DeleteBucket"],
        name_property: "BucketName",
        replaced_by: &[],
        attributes: &["Arn", "DomainName", "DualStackDomainName", "RegionalDomainName", "WebsiteURL"],
        ref_attribute: None,
    },
    OutsideType {
        name: "AWS::StepFunctions::StateMachine",
        arn: ("states", "stateMachine:"),
        actions: ["CreateStateMachine", "UpdateStateMachine", "DeleteStateMachine"],
        name_property: "StateMachineName",
        replaced_by: &["StateMachineType"],
        attributes: &["Name"],
        ref_attribute: Some("Arn"),
    },
];

/// The paths of the properties that control access to a resource or its data, and the further IAM action that sets or removes each.
const GUARDED_PROPERTIES: [(&str, &str); 12] = [
    ("ResourcePolicy", "PutResourcePolicy"),
    ("StreamSpecification.ResourcePolicy", "PutResourcePolicy"),
    ("KinesisStreamSpecification", "EnableKinesisStreamingDestination"),
    ("Subscription", "Subscribe"),
    ("AccessControl", "PutBucketAcl"),
    ("PublicAccessBlockConfiguration", "PutBucketPublicAccessBlock"),
    ("NotificationConfiguration", "PutBucketNotification"),
    ("ReplicationConfiguration", "PutReplicationConfiguration"),
    ("WebsiteConfiguration", "PutBucketWebsite"),
    ("CorsConfiguration", "PutBucketCORS"),
    ("InventoryConfigurations", "PutInventoryConfiguration"),
    ("AnalyticsConfigurations", "PutAnalyticsConfiguration"),
];

/// The paths of the properties that pass a role.
const ROLE_PROPERTIES: [&str; 4] = [
    "RoleArn",
    "ReplicationConfiguration.Role",
    "DeliveryStatusLogging.SuccessFeedbackRoleArn",
    "DeliveryStatusLogging.FailureFeedbackRoleArn",
];

/// Returns the values at a path of one or two names. The first name may be that of a list.
fn values_at<'a>(properties: &'a Properties, path: &str) -> Vec<&'a Value> {
    let Some((outer, inner)) = path.split_once('.') else { return Vec::from_iter(properties.get(path)) };
    match properties.get(outer) {
        Some(Value::Array(items)) => items.iter().filter_map(|item| item.get(inner)).collect(),
        parent => Vec::from_iter(parent.and_then(|parent| parent.get(inner))),
    }
}

/// Returns whether an evaluated value still contains an intrinsic function, which `Fn::FindInMap` can return.
fn contains_function(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(contains_function),
        Value::Object(members) if members.len() == 1 && sluice_cloudformation::is_unknown(value) => false,
        Value::Object(members) => members.iter().any(|(key, member)| is_function(key) || contains_function(member)),
        _ => false,
    }
}

fn is_function(key: &str) -> bool {
    key == "Ref" || key.starts_with("Fn::")
}

pub(super) fn find(name: &str) -> Option<&'static OutsideType> {
    TYPES.iter().find(|one| one.name == name)
}

/// Returns the `Ref` and the attributes of the existing resource that `resource` stands for.
pub(super) fn mapping(resource: &Resource) -> Option<&Value> {
    resource.metadata.get("Sluice").map(|settings| &settings["Existing"])
}

pub(super) fn check_allowed(account: &Account, type_name: &str) -> Result<(), String> {
    let mut allowed: Vec<_> = account.stack_resource_types.iter().map(String::as_str).collect();
    if allowed.contains(&type_name) {
        return Ok(());
    }
    allowed.push(type_name);
    Err(format!(
        "{type_name} belongs to an outside service; ask an admin to run `sluice account set --stack-resource-types {}`, or \
         start `sluice dev --aws-endpoint URL`",
        allowed.join(",")
    ))
}

/// The elements of an XML response, in document order.
struct Elements(Vec<(String, String)>);

impl Elements {
    fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter(move |(found, _)| found == name).map(|(_, text)| text.as_str())
    }

    fn status(&self) -> &str {
        self.all("StackStatus").next().unwrap_or_default()
    }
}

impl OutsideType {
    /// Checks that the caller could make the change directly. `old` has the properties that an update replaces. Returns the
    /// properties with the resource's name.
    fn authorize(
        &self,
        context: &Context,
        action: &str,
        old: Option<&Properties>,
        properties: &Properties,
    ) -> Result<Properties, StepError> {
        let (mut properties, (service, prefix), account) = (properties.clone(), self.arn, context.account());
        let is_fifo =
            properties.iter().any(|(name, value)| name.starts_with("Fifo") && (value == true || value == "true"));
        let generated = match context.generated_name(NAME_CHARS_MAX) {
            name if service == "s3" => name.to_ascii_lowercase(),
            name if is_fifo => format!("{name}.fifo"),
            name => name,
        };
        let name = properties.entry(self.name_property).or_insert(generated.into());
        let name = name.as_str().ok_or_else(|| StepError::new(format!("{} must be a string", self.name_property)))?;
        let arn = format!("arn:aws:{service}:::{prefix}{name}");
        let mut actions = vec![(format!("{service}:{action}"), arn.clone())];
        if action != self.actions[2] {
            let is_set = |path: &str| old.into_iter().chain([&properties]).any(|one| !values_at(one, path).is_empty());
            let guarded = GUARDED_PROPERTIES.iter().filter(|(path, _)| is_set(path));
            actions.extend(guarded.map(|(_, action)| (format!("{service}:{action}"), arn.clone())));
            for role in ROLE_PROPERTIES.iter().flat_map(|path| values_at(&properties, path)).filter_map(Value::as_str) {
                actions.push((
                    "iam:PassRole".to_owned(),
                    format!("arn:aws:iam:::{}", role.splitn(6, ':').last().unwrap_or(role)),
                ));
            }
        }
        context.outside()?.check_actions(account.region(), actions).map_err(Status::from)?;
        Ok(properties)
    }

    /// Calls the outside CloudFormation. Returns `None` if it fails with a message that contains `tolerated`.
    async fn call(
        &self,
        context: &Context,
        action: &str,
        template: Option<&str>,
        tolerated: &str,
    ) -> Result<Option<Elements>, StepError> {
        check_allowed(&context.confirm_lease().await?.settings(), self.name).map_err(StepError::new)?;
        let name = context.generated_name(128);
        let form = form_urlencoded::Serializer::new(String::new())
            .extend_pairs([("Action", action), ("Version", "2010-05-15"), ("StackName", &name)])
            .extend_pairs(template.map(|template| ("TemplateBody", template)))
            .finish();
        let _wait = context.wait_outside();
        match context.outside()?.call_query("cloudformation", form).await {
            Ok(elements) => Ok(Some(Elements(elements))),
            Err(OutsideError::Service { message, .. }) if message.contains(tolerated) => Ok(None),
            Err(error) => Err(Status::from(error).into()),
        }
    }

    /// Waits until the outside stack has no operation. Returns `None` if it does not exist.
    async fn settle(&self, context: &Context) -> Result<Option<Elements>, StepError> {
        let (mut interval, _wait) = (POLL_FIRST, context.wait_outside());
        loop {
            match self.call(context, "DescribeStacks", None, "does not exist").await? {
                Some(stack) if stack.status().ends_with("_IN_PROGRESS") => tokio::time::sleep(interval).await,
                stack => return Ok(stack.filter(|stack| stack.status() != "DELETE_COMPLETE")),
            }
            interval = POLL_MAX.min(interval * 2);
        }
    }

    /// Returns the status in which the update should end, or `None` if it changes nothing.
    async fn start_update(&self, context: &Context, template: &Value) -> Result<Option<&'static str>, StepError> {
        self.settle(context).await?;
        let template = template.to_string();
        let started = self.call(context, "UpdateStack", Some(&template), "No updates are to be performed").await?;
        Ok(started.map(|_| "UPDATE_COMPLETE"))
    }

    /// Waits until the outside stack has the status `expected`.
    async fn settle_as(&self, context: &Context, expected: Option<&str>) -> Result<Elements, StepError> {
        let stack = self.settle(context).await?.ok_or_else(|| StepError::new("The outside stack was deleted"))?;
        if expected.is_some_and(|expected| stack.status() != expected) {
            return Err(self.failure(context, &stack).await);
        }
        Ok(stack)
    }

    /// Waits until the outside stack has the status `expected`, and reads its outputs.
    async fn read(&self, context: &Context, expected: Option<&str>) -> Result<Physical, StepError> {
        let stack = self.settle_as(context, expected).await?;
        let outputs = stack.all("OutputKey").zip(stack.all("OutputValue"));
        let mut attributes: Properties = outputs.map(|(key, value)| (key.to_owned(), value.into())).collect();
        let id = attributes.shift_remove("PhysicalId").and_then(|id| id.as_str().map(str::to_owned));
        let id = id.ok_or_else(|| StepError::new("The outside stack has no output for the resource"))?;
        attributes.extend(self.ref_attribute.map(|name| (name.to_owned(), id.clone().into())));
        Ok(Physical { id, attributes, state: Value::Null })
    }

    async fn failure(&self, context: &Context, stack: &Elements) -> StepError {
        let events = self.call(context, "DescribeStackEvents", None, "does not exist").await.ok().flatten();
        let reasons =
            events.iter().flat_map(|events| events.all("ResourceStatusReason")).filter(|reason| !reason.is_empty());
        let reasons: Vec<_> = reasons.take_while(|reason| *reason != "User Initiated").collect();
        StepError::new(format!(
            "The outside stack {} is in {}: {}",
            context.generated_name(128),
            stack.status(),
            reasons.join(" ")
        ))
    }
}

#[tonic::async_trait]
impl ResourceType for OutsideType {
    /// The outside service checks the other properties.
    fn check(&self, properties: &Properties) -> Vec<(String, String)> {
        let notifies_function =
            properties.get("NotificationConfiguration").is_some_and(|one| one.get("LambdaConfigurations").is_some());
        let subscriptions = properties.get("Subscription").and_then(Value::as_array);
        let subscribes_function = subscriptions.is_some_and(|all| all.iter().any(|one| one["Protocol"] == "lambda"));
        let cannot_invoke = "an outside service cannot invoke a function of Sluice";
        let problems = [
            (notifies_function, "NotificationConfiguration.LambdaConfigurations", cannot_invoke),
            (subscribes_function, "Subscription", cannot_invoke),
            (
                properties.contains_key("ImportSourceSpecification"),
                "ImportSourceSpecification",
                "import the table separately, and map it",
            ),
        ];
        // The outside service would evaluate a function with the credential's rights, and its result would not be authorized.
        // `Definition` is sent as text.
        let functions = properties.iter().filter(|(name, _)| *name != "Definition").map(|(name, value)| {
            (is_function(name) || contains_function(value), name.as_str(), "a mapping cannot contain a function")
        });
        problems
            .into_iter()
            .chain(functions)
            .filter(|(applies, ..)| *applies)
            .map(|(_, path, problem)| (path.to_owned(), problem.to_owned()))
            .collect()
    }

    fn has_attribute(&self, name: &str) -> bool {
        self.attributes.contains(&name) || self.ref_attribute == Some(name)
    }

    fn is_replaced_by(&self, property: &str) -> bool {
        property == self.name_property || self.replaced_by.contains(&property)
    }

    fn name_property(&self) -> Option<&'static str> {
        Some(self.name_property)
    }

    fn table(&self) -> Option<Table> {
        None
    }

    /// Changes nothing, so that the runner records the resource before it can exist. Fails early if the endpoint is unusable.
    async fn create(&self, context: &Context, properties: &Properties) -> Result<Physical, StepError> {
        self.authorize(context, self.actions[0], None, properties)?;
        if let Some(name) = properties.get(self.name_property).and_then(Value::as_str)
            && lookup::exists(&context.outside()?, self.arn.0, name).await == Some(true)
        {
            return Err(StepError::new(format!(
                "{name} already exists; rename the resource, or map it in {MAPPING_PATH}"
            )));
        }
        self.settle(context).await.map(|_| Physical::default())
    }

    async fn complete(
        &self,
        context: &Context,
        physical: &mut Physical,
        properties: &Properties,
    ) -> Result<(), StepError> {
        let template = self.template(context, self.authorize(context, self.actions[0], None, properties)?).await?;
        let exists = format!("[{}] already exists", context.generated_name(128));
        if self.settle(context).await?.is_none()
            && let Err(error) = self.call(context, "CreateStack", Some(&template.to_string()), &exists).await
        {
            if !error.is_transient() && !matches!(self.settle(context).await, Ok(Some(_))) {
                physical.state = REJECTED.into();
            }
            return Err(error);
        }
        *physical = self.read(context, Some("CREATE_COMPLETE")).await?;
        Ok(())
    }

    async fn update(
        &self,
        context: &Context,
        physical: &mut Physical,
        old: &Properties,
        new: &Properties,
    ) -> Result<(), StepError> {
        let template = self.template(context, self.authorize(context, self.actions[1], Some(old), new)?).await?;
        let expected = self.start_update(context, &template).await?;
        *physical = self.read(context, expected).await?;
        Ok(())
    }

    /// Sets `DeletionPolicy: Retain` in the outside stack. That stack is not deleted, because some emulators ignore the policy.
    async fn release(&self, context: &Context, properties: &Properties) -> Result<Option<String>, StepError> {
        let retained = async {
            let template = self.template(context, self.authorize(context, self.actions[1], None, properties)?).await?;
            let expected = self.start_update(context, &template::retaining(template)).await?;
            self.settle_as(context, expected).await
        };
        let name = context.generated_name(128);
        match retained.await {
            Ok(_) => Ok(Some(format!("The outside stack {name} can be deleted; it retains the resource"))),
            Err(mut error) => {
                error.message = format!(
                    "Deleting the outside stack {name} would delete the resource, because its DeletionPolicy could not be set: {}",
                    error.message
                );
                Err(error)
            }
        }
    }

    async fn delete(&self, context: &Context, physical: &Physical, properties: &Properties) -> Result<(), StepError> {
        // A service that cannot describe a half-created stack may still delete it.
        if physical.state == REJECTED || matches!(self.settle(context).await, Ok(None)) {
            return Ok(());
        }
        self.authorize(context, self.actions[2], None, properties)?;
        self.call(context, "DeleteStack", None, "does not exist").await?;
        match self.settle(context).await? {
            Some(stack) => Err(self.failure(context, &stack).await),
            None => Ok(()),
        }
    }
}

/// An existing outside resource, which the stack never changes. Its properties are its [`mapping`].
pub(super) struct Mapped;

#[tonic::async_trait]
impl ResourceType for Mapped {
    fn check(&self, mapping: &Properties) -> Vec<(String, String)> {
        let is_text = |value: &Value| value.is_string() && !sluice_cloudformation::contains_unknown(value);
        let is_valid = mapping.contains_key("PhysicalId") && mapping.values().all(is_text);
        let problem =
            "expected PhysicalId and the attributes that the template reads, as strings that depend on no resource";
        Vec::from_iter((!is_valid).then(|| (String::new(), problem.to_owned())))
    }

    fn has_attribute(&self, _: &str) -> bool {
        true
    }

    fn is_replaced_by(&self, _: &str) -> bool {
        true
    }

    fn table(&self) -> Option<Table> {
        None
    }

    async fn create(&self, _: &Context, mapping: &Properties) -> Result<Physical, StepError> {
        let id = mapping.get("PhysicalId").and_then(Value::as_str).unwrap_or_default().to_owned();
        Ok(Physical { id, attributes: mapping.clone(), state: Value::Null })
    }

    async fn update(&self, _: &Context, _: &mut Physical, _: &Properties, _: &Properties) -> Result<(), StepError> {
        Ok(())
    }

    async fn delete(&self, _: &Context, _: &Physical, _: &Properties) -> Result<(), StepError> {
        Ok(())
    }
}
