//! Checks that the current programs continue from the data of feature level 4: plans by caller, rotated keys, deployment history, nested
//! stacks, custom resources and function metrics.

use sluice_e2e::{fixture::route, functions::has, http::get, node::DataNode, release::ReleaseLab, wait::eventually};

use crate::released_data::{assert_same_output, labs_from_level, restore, send_until_admitted};

/// Returns a lab for each release with level 4. Its authorizer and its custom resource need Node.js.
fn labs(test: &str) -> impl Iterator<Item = ReleaseLab> {
    labs_from_level(4, test).filter(move |_| has("node", test))
}

async fn status(lab: &ReleaseLab, node: &DataNode, path: &str, header: (&str, &str)) -> u16 {
    send_until_admitted(node, "GET", &route(&lab.files.text("tenants-id"), "prod", path), &[header], "").await.0
}

/// Asserts that the quota of `caller` admits exactly `count` more requests.
async fn assert_admits(lab: &ReleaseLab, node: &DataNode, caller: &str, count: usize) {
    for number in 0..=count {
        let expected = if number < count { 200 } else { 429 };
        assert_eq!(status(lab, node, "/by-caller", ("authorization", caller)).await, expected, "{caller}: {number}");
    }
}

async fn assert_key_validity(lab: &ReleaseLab, node: &DataNode) {
    for (suffix, expected) in [("current", 200), ("previous", 200), ("revoked", 403), ("expired", 403)] {
        let value = format!("example-key-0123456789-{suffix}");
        assert_eq!(status(lab, node, "/by-key", ("x-api-key", &value)).await, expected, "{suffix}");
    }
}

fn assert_rolls_back_twice(lab: &ReleaseLab) {
    let cli = lab.cli();
    for _ in 0..2 {
        drop(cli.text(&["stage", "rollback", "tenants", "prod", "--yes"]));
    }
    let stage = cli.json(&["stage", "get", "tenants", "prod"]);
    assert_eq!(stage["deploymentId"], lab.files.text("tenants-first-deployment"));
}

/// Executes the change set that the release created for the nested stack, and then deletes the parent.
async fn assert_nested_stack_continues(lab: &ReleaseLab) {
    let cli = lab.cli();
    let key = cli.json(&["iam", "grant", "create", "--user", "admin", "--role", "admin", "--management-only"]);
    let form = "Version=2010-05-15&Action=ExecuteChangeSet&StackName=parent&ChangeSetName=pending";
    let (status, body) = lab.call_aws(&key, "cloudformation", "/", &["-d", form]);
    assert_eq!(status, 200, "{body}");
    let stack = eventually("the update ends", || async {
        let stack = cli.json(&["stack", "get", "parent"]);
        if stack["status"] == "UPDATE_COMPLETE" { Ok(stack) } else { Err(stack) }
    })
    .await;
    // The provider returns the physical ID, the old property and the new one.
    assert_eq!(stack["outputs"][0]["value"], "echo-1 artifacts-created artifacts-updated", "{stack}");

    drop(cli.text(&["stack", "delete", "parent", "--yes"]));
    let functions = cli.text(&["function", "list"]);
    assert!(functions.contains("identify") && !functions.contains("provider"), "{functions}");
}

/// Checks a running control node, with a data node on `directory`.
async fn assert_continues(lab: &ReleaseLab, directory: &str) {
    assert_same_output(lab, "level-4", 7);
    let node = lab.data_node(directory).await;
    assert_key_validity(lab, &node).await;
    // The plan already has its maximum of two callers.
    for (caller, left) in [("active", 5), ("spent", 0), ("third", 0)] {
        assert_admits(lab, &node, caller, left).await;
    }
    assert_rolls_back_twice(lab);
    assert_nested_stack_continues(lab).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn data_directories_open_with_callers_rotated_keys_and_nested_stacks() {
    for lab in labs("data_directories_open_with_callers_rotated_keys_and_nested_stacks") {
        let _control = lab.control_node("control", &[]).await;
        let metrics = lab.cli().json(&["metrics", "--function", "identify"]);
        assert_eq!(metrics["items"][0]["Invocations"], 35, "{metrics}");
        assert_continues(&lab, "data").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_backup_restores_callers_rotated_keys_and_nested_stacks() {
    for lab in labs("the_backup_restores_callers_rotated_keys_and_nested_stacks") {
        let _control = restore(&lab).await;
        assert_continues(&lab, "new-data").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_data_node_enforces_key_validity_and_spent_quotas_without_a_control_node() {
    for lab in labs("a_data_node_enforces_key_validity_and_spent_quotas_without_a_control_node") {
        let node = lab.data_node("data").await;
        assert_key_validity(&lab, &node).await;
        // The overdraft is a tenth of the quota of 20.
        let path = route(&lab.files.text("tenants-id"), "prod", "/by-caller");
        for (caller, expected) in [("active", 200), ("spent", 429), ("active", 200), ("active", 429)] {
            let response = get(node.address, &path, &[("authorization", caller)]).await.unwrap();
            assert_eq!(response.status(), expected, "{caller}");
        }
    }
}
