//! Finds out with an outside change set whether an update would replace a resource.
//!
//! The outside stack would delete the old resource at once. If the runner replaces it instead, a rollback can still return to it.

use serde_json::Value;

use crate::stacks::{
    context::Context,
    evaluation::{comparison::is_same, equivalence::is_equivalent},
    outside::{
        cloudformation::{Elements, POLL_FIRST, POLL_MAX, Request},
        retry,
        template::{STACK_SETTINGS, StackTemplate},
    },
    resource_type::{Properties, StepError},
};

/// The types of which AWS deletes the old resource first, because two cannot coexist. A test compares them with AWS's schemas.
const DELETE_FIRST: &str = include_str!("delete_first.txt");

fn has_changed(name: &str, old: &Properties, new: &Properties) -> bool {
    !is_same(old.get(name).unwrap_or(&Value::Null), new.get(name).unwrap_or(&Value::Null))
}

/// Returns whether a property changes, and a second resource could exist next to the one with the physical ID `id`.
pub(super) fn can_replace(type_name: &str, id: &str, old: &Properties, new: &Properties) -> bool {
    // AWS rejects the replacement of a resource with a custom name. In a second stack, an emulator would adopt the resource.
    let has_same_name = new.iter().any(|(name, value)| {
        let kind = name.strip_suffix("Name").or(name.strip_suffix("Identifier"));
        kind.is_some_and(|kind| type_name.ends_with(kind)) && value == id
    });
    let has_change = old.keys().chain(new.keys()).any(|name| name != STACK_SETTINGS && has_changed(name, old, new));
    has_change && !has_same_name && !is_deleted_first(type_name)
}

pub(super) fn is_deleted_first(type_name: &str) -> bool {
    DELETE_FIRST.lines().any(|listed| listed == type_name)
}

/// Returns whether a change set is certain of a replacement.
pub(super) fn shows_replacement(change_set: &Elements, old: &Properties, new: &Properties) -> bool {
    change_set.0.split(|(element, _)| element == "Target").any(|target| {
        let text =
            |name: &str| target.iter().rfind(|(element, _)| element == name).map_or("", |(_, text)| text.as_str());
        let property = text("Name");
        match text("RequiresRecreation") {
            // A value that only moves into a parameter is listed too.
            "Always" => has_changed(property, old, new),
            // DynamoDB cannot change a table's key.
            "Conditionally" => property == "KeySchema" && !is_equivalent(property, old, new),
            _ => false,
        }
    })
}

/// Returns the changes that `template` would make, or `None` if change sets are not allowed or not implemented.
pub(super) async fn preview(context: &Context, template: &StackTemplate) -> Result<Option<Elements>, StepError> {
    let name = format!("sluice-{}", uuid::Uuid::new_v4().simple());
    let request = |action: &'static str| Request::new(context, action).with("ChangeSetName", &name);
    let described = async {
        request("CreateChangeSet").with_template(template).tolerating("already exists").send().await?;
        let changes = wait_until_created(&request("DescribeChangeSet")).await;
        // If this fails, the stack's update or deletion removes the change set.
        drop(request("DeleteChangeSet").send_once().await);
        changes
    };
    let _wait = context.wait_outside();
    match Box::pin(described).await {
        Err(error) if !error.is_transient() && !retry::is_disturbance(&error) => {
            let warning = "Warning: if the outside service replaces this resource, a rollback cannot restore it, because its \
                           change set failed";
            context.report(&format!("{warning}: {}", error.message)).await?;
            Ok(None)
        }
        result => result,
    }
}

async fn wait_until_created(describe: &Request<'_>) -> Result<Option<Elements>, StepError> {
    let is_pending =
        |found: &Elements| found.all("Status").any(|status| matches!(status, "CREATE_PENDING" | "CREATE_IN_PROGRESS"));
    let mut interval = POLL_FIRST;
    loop {
        match describe.send().await? {
            Some(found) if is_pending(&found) => tokio::time::sleep(interval).await,
            found => return Ok(found),
        }
        interval = POLL_MAX.min(interval * 2);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn properties(size: u32) -> Properties {
        serde_json::from_value(json!({"Name": "custom", "Size": size, "KeySchema": [size]})).unwrap()
    }

    #[test]
    fn only_a_certain_replacement_by_a_changed_property_counts() {
        for (name, recreation, expected) in [
            ("Size", "Always", true),
            ("Size", "Conditionally", false),
            ("Size", "Never", false),
            ("Name", "Always", false),
            ("KeySchema", "Conditionally", true),
        ] {
            let elements =
                [("RequiresRecreation", "Never"), ("Target", ""), ("RequiresRecreation", recreation), ("Name", name)];
            let elements = Elements(elements.map(|(name, text)| (name.to_owned(), text.to_owned())).into());
            assert_eq!(shows_replacement(&elements, &properties(1), &properties(2)), expected, "{name} {recreation}");
        }
    }

    #[test]
    fn resources_that_cannot_coexist_are_left_to_the_outside_service() {
        for (type_name, id, size, expected) in [
            ("AWS::Kinesis::Stream", "former", 2, true),
            ("AWS::Kinesis::Stream", "former", 1, false),
            ("AWS::Kinesis::Stream", "custom", 2, false),
            ("AWS::EC2::SubnetRouteTableAssociation", "former", 2, false),
        ] {
            assert_eq!(can_replace(type_name, id, &properties(1), &properties(size)), expected, "{type_name} {id}");
        }
    }
}
