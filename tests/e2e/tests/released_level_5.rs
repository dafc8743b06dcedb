//! Checks that the current programs continue from the data of feature level 5: stacks in two regions with skipped and mapped resources,
//! migration records, function logs, the presence of data nodes, and events that wait for their destination.

use serde_json::{Value, json};
use sluice_e2e::{
    aws::{ACCOUNT, Aws},
    functions::has,
    grpc::channel,
    release::ReleaseLab,
    wait::eventually,
};
use sluice_proto::{
    admin::ListRequest,
    model::{Kind, document},
};
use sluice_rpc::admin::config_client::ConfigClient;

use crate::released_data::{assert_same_output, labs_from_level, restore};

/// Returns the output of the stack `regional` in `region`, once the stack has the `status`.
async fn regional_output(lab: &ReleaseLab, region: &str, status: &str) -> Value {
    let id = lab.files.text(&format!("regional-{region}-id"));
    eventually("the stack has the status", || async {
        let stack = lab.cli().json(&["stack", "get", &id]);
        if stack["status"] == status { Ok(stack["outputs"][0]["value"].clone()) } else { Err(stack) }
    })
    .await
}

/// Executes the change set that the release created in one region. The stack of the same name in the other region must not change.
async fn assert_regional_stacks_continue(lab: &ReleaseLab) {
    let key = lab.cli().json(&["iam", "grant", "create", "--user", "admin", "--role", "admin", "--management-only"]);
    let form = "Version=2010-05-15&Action=ExecuteChangeSet&StackName=regional&ChangeSetName=pending";
    let (status, body) = lab.call_aws(&key, "cloudformation", "/", &["-d", form]);
    assert_eq!(status, 200, "{body}");

    let updated = regional_output(lab, "us-east-1", "UPDATE_COMPLETE").await;
    assert_eq!(updated, "american-updated arn:aws:sluice-skipped:::Schedule");
    let unchanged = regional_output(lab, "eu-west-1", "CREATE_COMPLETE").await;
    assert_eq!(unchanged, "european-created arn:aws:sluice-skipped:::Schedule");
}

/// No data node runs here, so only the release can have recorded a shutdown.
fn assert_has_a_stopped_node(lab: &ReleaseLab) {
    let nodes = lab.cli().json(&["node", "list"]);
    let stopped = nodes["items"].as_array().unwrap().iter().filter(|node| node["presence"] == "stopped");
    assert_eq!(stopped.count(), 1, "{nodes}");
}

async fn await_function_log(lab: &ReleaseLab) {
    eventually("the authorizer's log has a line for each request", || async {
        let log = lab.cli().text(&["function", "logs", "identify", "--filter", "identified"]);
        let counts = ["active", "spent"].map(|caller| log.matches(&format!("identified {caller}")).count());
        if counts == [15, 20] { Ok(()) } else { Err(log) }
    })
    .await;
}

async fn assert_has_migration_record(lab: &ReleaseLab) {
    let request = ListRequest { kind: Kind::MigrationRecord.into(), ..ListRequest::default() };
    let items = ConfigClient::new(channel(&lab.url())).list(request).await.unwrap().into_inner().items;
    let object = format!("ApiKey {}", lab.files.text("migrated-key-id"));
    let record = items.iter().find_map(|stored| match &stored.document.as_ref()?.kind {
        Some(document::Kind::MigrationRecord(record)) if record.object == object => Some(record),
        _ => None,
    });
    let record = record.unwrap_or_else(|| panic!("{object} has no record: {items:?}"));
    assert!(serde_json::from_str::<Value>(&record.digests).unwrap().is_object(), "{record:?}");
}

async fn assert_configuration_continues(lab: &ReleaseLab) {
    assert_same_output(lab, "level-5", 3);
    assert_has_migration_record(lab).await;
    assert_regional_stacks_continue(lab).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn data_directories_open_with_regional_stacks_function_logs_and_presence() {
    for lab in labs_from_level(5, "data_directories_open_with_regional_stacks_function_logs_and_presence") {
        let _control = lab.control_node("control", &[]).await;
        await_function_log(&lab).await;
        assert_has_a_stopped_node(&lab);
        assert_configuration_continues(&lab).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_backup_restores_regional_stacks_and_migration_records() {
    for lab in labs_from_level(5, "the_backup_restores_regional_stacks_and_migration_records") {
        let _control = restore(&lab).await;
        assert_configuration_continues(&lab).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_event_reaches_its_destination_without_running_again() {
    const TEST: &str = "a_failed_event_reaches_its_destination_without_running_again";
    for lab in labs_from_level(5, TEST).filter(|_| has("node", TEST)) {
        let Some(aws) = Aws::start(TEST, &lab.files.path("")).await else { return };
        drop(aws.ask("sqs", "AmazonSQS.CreateQueue", &json!({"QueueName": "declined"})).await);
        let _control = lab.control_node("control", &[]).await;
        // Only the team's own credential leads to the queue.
        drop(lab.cli().text(&["credential", "set", "payments", "--endpoint", &format!("sqs={}", aws.url())]));
        let _node = lab.data_node("data-with-delivery").await;

        let receive = json!({"QueueUrl": format!("{}/{ACCOUNT}/declined", aws.url())});
        let record: Value = eventually("the queue has a message", || async {
            let response = aws.ask("sqs", "AmazonSQS.ReceiveMessage", &receive).await;
            let body = response["Messages"][0]["Body"].as_str().ok_or_else(|| response.clone())?;
            Ok::<_, Value>(serde_json::from_str(body).unwrap())
        })
        .await;
        assert_eq!(record["requestPayload"], "card", "{record}");
        assert_eq!(record["responsePayload"]["errorMessage"], "declined by the release", "{record}");
    }
}
