//! Calls the outside CloudFormation about the stack of one resource.

use std::{collections::BTreeMap, time::Duration};

use serde_json::Value;
use sluice_admin::OutsideError;
use tonic::Status;

use super::permission::confirm_allowed;
use crate::stacks::{context::Context, resource_type::StepError};

const POLL_FIRST: Duration = Duration::from_millis(200);
const POLL_MAX: Duration = Duration::from_secs(5);

/// The elements of an XML response, in document order.
pub(super) struct Elements(Vec<(String, String)>);

impl Elements {
    fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter(move |(found, _)| found == name).map(|(_, text)| text.as_str())
    }

    fn status(&self) -> &str {
        self.all("StackStatus").next().unwrap_or_default()
    }

    /// Returns a stack's outputs, or none at all if one lacks its value.
    pub(super) fn outputs(&self) -> BTreeMap<&str, &str> {
        let is_complete = self.all("OutputKey").count() == self.all("OutputValue").count();
        self.all("OutputKey").zip(self.all("OutputValue")).filter(|_| is_complete).collect()
    }
}

/// Calls the outside CloudFormation. Returns `None` if it fails with a message that contains `tolerated`.
pub(super) async fn call(
    context: &Context,
    action: &str,
    template: Option<&str>,
    tolerated: &str,
) -> Result<Option<Elements>, StepError> {
    confirm_allowed(context).await?;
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
pub(super) async fn settle(context: &Context) -> Result<Option<Elements>, StepError> {
    let (mut interval, _wait) = (POLL_FIRST, context.wait_outside());
    loop {
        match call(context, "DescribeStacks", None, "does not exist").await? {
            Some(stack) if stack.status().ends_with("_IN_PROGRESS") => tokio::time::sleep(interval).await,
            stack => return Ok(stack.filter(|stack| stack.status() != "DELETE_COMPLETE")),
        }
        interval = POLL_MAX.min(interval * 2);
    }
}

/// Returns the status in which the update should end, or `None` if it changes nothing.
pub(super) async fn start_update(context: &Context, template: &Value) -> Result<Option<&'static str>, StepError> {
    settle(context).await?;
    let template = template.to_string();
    let started = call(context, "UpdateStack", Some(&template), "No updates are to be performed").await?;
    Ok(started.map(|_| "UPDATE_COMPLETE"))
}

/// Waits until the outside stack has the status `expected`.
pub(super) async fn settle_as(context: &Context, expected: Option<&str>) -> Result<Elements, StepError> {
    let stack = settle(context).await?.ok_or_else(|| StepError::new("The outside stack was deleted"))?;
    if expected.is_some_and(|expected| stack.status() != expected) {
        return Err(failure(context, &stack).await);
    }
    Ok(stack)
}

pub(super) async fn failure(context: &Context, stack: &Elements) -> StepError {
    let events = call(context, "DescribeStackEvents", None, "does not exist").await.ok().flatten();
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
