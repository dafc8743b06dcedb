//! Checks that the current programs can read all data that each release stored, and serve its deployments.

use std::path::PathBuf;

use serde_json::{Value, json};
use sluice_e2e::{
    cli::Cli,
    fixture::route,
    functions::has,
    http::{call, get, metric},
    node::DataNode,
    process::Process,
    release::{Release, ReleaseLab},
    wait::eventually,
};

const KEY: (&str, &str) = ("x-api-key", "example-key-0123456789-0123456789");
const JSON: (&str, &str) = ("content-type", "application/json");

/// Sends a request to the `prod` stage of the API `shop`, and returns the status and body.
async fn send(lab: &ReleaseLab, node: &DataNode, request: &str, headers: &[(&str, &str)], body: &str) -> (u16, String) {
    let (method, path) = request.split_once(' ').unwrap();
    send_until_admitted(node, method, &route(&lab.files.text("api-id"), "prod", path), headers, body).await
}

/// Sends a GET request to the `prod` stage of a team's API, and returns the status and body.
async fn get_team_api(lab: &ReleaseLab, node: &DataNode, api: &str, path: &str) -> (u16, String) {
    send_until_admitted(node, "GET", &route(&lab.files.text(&format!("{api}-id")), "prod", path), &[], "").await
}

/// Retries on throttling, which occurs until the node gets its share of the account's rate limit.
pub(crate) async fn send_until_admitted(
    node: &DataNode,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &str,
) -> (u16, String) {
    eventually("the request is not throttled", || async {
        let response = call(node.address, method, path, headers, body.to_owned().into()).await.unwrap();
        let text = String::from_utf8_lossy(response.body()).into_owned();
        if text.contains("Too Many Requests") { Err(text) } else { Ok((response.status().as_u16(), text)) }
    })
    .await
}

/// Checks that the node serves every route that the earlier release deployed. `version` is the expected body of `GET /version`.
async fn assert_serves(lab: &ReleaseLab, node: &DataNode, version: &str, test: &str) {
    assert_eq!(send(lab, node, "GET /version", &[], "").await, (200, version.to_owned()));
    assert_eq!(send(lab, node, "GET /orders", &[], "").await.0, 403);
    assert_eq!(send(lab, node, "GET /signed", &[], "").await.0, 403);
    assert_eq!(send(lab, node, "POST /items", &[JSON], r#"{"name": "a_b"}"#).await.0, 200);
    assert_eq!(send(lab, node, "POST /items", &[JSON], "{}").await.0, 400);
    // Release 0.1.0 returned 200 for both. Corrected access decisions need no new deployment.
    assert_eq!(send(lab, node, "GET /admin", &[], "").await.0, 403);
    assert_eq!(send(lab, node, "GET /guarded", &[], "").await.0, 401);
    if has("node", test) {
        assert_eq!(send(lab, node, "GET /hello", &[], "").await, (200, format!("hello-from-{}", lab.release.version)));
    }
    if lab.release.level >= 2 {
        assert_serves_level_2(lab, node, test).await;
    }
}

/// Checks that the node serves the resource types added in release 0.2.0: a web ACL, an HTTP API, a WebSocket API and a portal.
async fn assert_serves_level_2(lab: &ReleaseLab, node: &DataNode, test: &str) {
    assert_eq!(send(lab, node, "GET /version", &[("x-tool", "SQLMap 1")], "").await.0, 451);
    let store = [("host", "store.localhost")];
    assert_eq!(get(node.address, "/signed", &store).await.unwrap().status(), 403);
    if has("node", test) {
        assert_eq!(get(node.address, "/hello", &store).await.unwrap().body(), "uploaded");
    }
    let handshake = [
        ("host", "chat.localhost"),
        ("connection", "upgrade"),
        ("upgrade", "websocket"),
        ("sec-websocket-version", "13"),
        ("sec-websocket-key", "AAAAAAAAAAAAAAAAAAAAAA=="),
    ];
    assert_eq!(get(node.address, "/", &handshake).await.unwrap().status(), 101);
    assert_eq!(get(node.address, "/", &[("host", "developer.localhost")]).await.unwrap().status(), 200);
    assert_eq!(get(node.address, "/version", &[("host", "partners.example.com")]).await.unwrap().status(), 403);
}

/// Checks that the node serves what release 0.3.0 added: a promoted rollout, a circuit breaker, and a stack's function.
async fn assert_serves_level_3(lab: &ReleaseLab, node: &DataNode, test: &str) {
    assert_eq!(get_team_api(lab, node, "invoices", "/version").await, (200, "promoted".to_owned()));
    assert_eq!(get_team_api(lab, node, "invoices", "/unreachable").await.0, 504);
    assert_eq!(get_team_api(lab, node, "invoices", "/unreachable").await.0, 503);
    if has("node", test) {
        await_greeting(lab, node, "created").await;
    }
}

/// Waits until the stack's function returns `greeting` from its encrypted variable, a text from its layer, and the default credential's key.
async fn await_greeting(lab: &ReleaseLab, node: &DataNode, greeting: &str) {
    let expected = (200, format!("{greeting} layer AKIADEFAULT00EXAMPLE"));
    eventually("the stack's function responds", || async {
        let response = get_team_api(lab, node, "orders", "/greeting").await;
        if response == expected { Ok(()) } else { Err(response) }
    })
    .await;
}

/// Waits until the node has run the three asynchronous events that the release left in its queue, and has deleted their files.
async fn await_queued_events(lab: &ReleaseLab, node: &DataNode) {
    eventually("the queued events have run", || async {
        let succeeded = metric(node.operations, r#"sluice_function_async_events_total{outcome="succeeded"}"#).await;
        let left = files_in(lab, "data/functions/events");
        if succeeded == Ok(3) && left.is_empty() { Ok(()) } else { Err((succeeded, left)) }
    })
    .await;
}

fn files_in(lab: &ReleaseLab, directory: &str) -> Vec<PathBuf> {
    std::fs::read_dir(lab.files.path(directory)).unwrap().map(|file| file.unwrap().path()).collect()
}

/// Whether `current` has every field of `released` with the same value.
fn includes(current: &Value, released: &Value) -> bool {
    match (current, released) {
        (Value::Object(current), Value::Object(released)) => {
            released.iter().all(|(name, value)| current.get(name).is_some_and(|found| includes(found, value)))
        }
        (Value::Array(current), Value::Array(released)) => {
            current.len() == released.len() && current.iter().zip(released).all(|(left, right)| includes(left, right))
        }
        _ => current == released,
    }
}

fn assert_has_all_objects(lab: &ReleaseLab) {
    let files = files_in(lab, "objects");
    let kinds = match lab.release {
        Release::V0_1 => 12,
        Release::V0_2 => 23,
        _ => 25,
    };
    assert_eq!(files.len(), kinds);
    for file in files {
        let released: Value = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
        let current = lab.cli().json(&["get", file.file_stem().unwrap().to_str().unwrap()]);
        assert!(includes(&current, &released), "expected {released:#}, found {current:#}");
    }
    assert_eq!(lab.cli().json(&["key", "get", "mobile", "--show-value"])["value"], KEY.1);
}

/// Repeats the `count` commands whose output the release recorded in `directory`, and compares the results.
pub(crate) fn assert_same_output(lab: &ReleaseLab, directory: &str, count: usize) {
    let files = files_in(lab, directory);
    assert_eq!(files.len(), count);
    for file in files {
        let released: Value = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
        let arguments: Vec<_> = released["arguments"].as_str().unwrap().split(' ').collect();
        let mut current = lab.cli().json(&arguments);
        // Releases before 0.5.0 stored these, but did not list them as objects.
        if lab.release.level < 5 && arguments.starts_with(&["team", "objects"]) {
            let items = current["items"].as_array_mut().unwrap();
            items.retain(|item| item["kind"] != "parameter" && item["kind"] != "bucket");
            // They also left the name of a stack empty.
            for item in items.iter_mut().filter(|item| item["kind"] == "stack") {
                let stack = lab.cli().json(&["stack", "get", item["name"].as_str().unwrap()]);
                assert_eq!(stack["stackId"].as_str().unwrap().rsplit('/').next(), item["id"].as_str());
                item["name"] = "".into();
            }
        }
        assert!(includes(&current, &released["output"]), "expected {released:#}, found {current:#}");
    }
}

/// A deployer of the team `orders`, as a client of the AWS management API.
struct Member<'a> {
    lab: &'a ReleaseLab,
    key: Value,
}

impl Member<'_> {
    fn cloudformation(&self, form: &str) -> (u16, String) {
        self.lab.call_aws(&self.key, "cloudformation", "/", &["-d", &format!("Version=2010-05-15&{form}")])
    }

    fn call_json(&self, service: &str, target: &str, input: &Value) -> (u16, Value) {
        let target = format!("x-amz-target: {target}");
        let input = input.to_string();
        let options = ["-H", &target, "-H", "content-type: application/x-amz-json-1.1", "-d", &input];
        let (status, body) = self.lab.call_aws(&self.key, service, "/", &options);
        (status, serde_json::from_str(&body).unwrap())
    }

    /// Checks that the member reads its team's API, stack, export, parameter and staged template, and nothing of other owners.
    fn assert_sees_only_its_team(&self) {
        let api_id = self.lab.files.text("orders-id");
        for (file, expected) in [("orders-id", 200), ("invoices-id", 404), ("api-id", 404)] {
            let path = format!("/restapis/{}", self.lab.files.text(file));
            assert_eq!(self.lab.call_aws(&self.key, "apigateway", &path, &[]).0, expected, "{file}");
        }
        let (_, stacks) = self.cloudformation("Action=DescribeStacks");
        assert!(stacks.contains("<StackName>orders<") && stacks.matches("<StackName>").count() == 1, "{stacks}");
        let (_, exports) = self.cloudformation("Action=ListExports");
        assert!(exports.contains(&format!("<Value>{api_id}<")) && !exports.contains("platform-bucket"), "{exports}");
        let (_, parameter) = self.call_json("ssm", "AmazonSSM.GetParameter", &json!({"Name": "/orders/api"}));
        assert_eq!(parameter["Parameter"]["Value"], api_id, "{parameter}");

        let template = std::fs::read_to_string(self.lab.release.fixture_path("stack.yaml")).unwrap();
        let options = ["-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"];
        assert_eq!(self.lab.call_aws(&self.key, "s3", "/artifacts/stack.yaml", &options), (200, template));
    }

    /// Checks that the member reads all lines of its team's access log, which the release compressed with LZ4.
    fn assert_reads_its_log(&self) {
        let filter = |group| self.call_json("logs", "Logs_20140328.FilterLogEvents", &json!({"logGroupName": group}));
        let (_, log) = filter("/orders/access");
        let ending = format!(" /ping {0} {0} {0}", "x".repeat(6000));
        let lines = log["events"].as_array().unwrap().iter().map(|event| event["message"].as_str().unwrap());
        assert_eq!(lines.filter(|line| line.ends_with(&ending)).count(), 3, "{log}");
        assert_eq!(filter("/shop/access").1["__type"], "ResourceNotFoundException");
    }

    async fn await_stack(&self, status: &str) {
        eventually("the stack operation ends", || async {
            let (_, stack) = self.cloudformation("Action=DescribeStacks&StackName=orders");
            if stack.contains(&format!("<StackStatus>{status}<")) { Ok(()) } else { Err(stack) }
        })
        .await;
    }
}

/// Executes the change set that the release created, and then deletes the stacks.
async fn assert_stacks_continue(member: &Member<'_>, node: &DataNode, test: &str) {
    let (status, body) = member.cloudformation("Action=ExecuteChangeSet&StackName=orders&ChangeSetName=pending");
    assert_eq!(status, 200, "{body}");
    member.await_stack("UPDATE_COMPLETE").await;
    if has("node", test) {
        await_greeting(member.lab, node, "updated").await;
    }

    let cli = member.lab.cli();
    let error = cli.run(&["stack", "delete", "platform", "--yes"]);
    assert!(String::from_utf8_lossy(&error.stderr).contains("platform-bucket"), "the export is in use: {error:?}");
    // From 0.5.0, the platform cannot change a team's new stack by its name alone.
    let team: &[&str] = if member.lab.release.level >= 5 { &["--team", "orders"] } else { &[] };
    drop(cli.text(&[&["stack", "delete", "orders", "--yes"], team].concat()));
    for stack in ["settings", "platform"] {
        drop(cli.text(&["stack", "delete", stack, "--yes"]));
    }
    let objects = cli.json(&["team", "objects", "orders"]);
    assert_eq!(objects["items"].as_array().unwrap().len(), 1, "only the shared layer remains: {objects}");
}

/// Checks that a file which was exported before the rotation of the credential key still has the stored secrets.
fn assert_earlier_export_applies(lab: &ReleaseLab) {
    let cli = lab.cli();
    let before = cli.json(&["get", "Credential"]);
    drop(cli.text(&["apply", "-f", lab.files.path("credentials.yaml").to_str().unwrap()]));
    assert_eq!(cli.json(&["get", "Credential"]), before);
}

fn assert_has_usage_and_audit_trail(cli: &Cli) {
    let usage = cli.json(&["usage", "export", "--plan", "gold"]);
    assert_eq!((usage["used"].as_u64(), usage["left"].as_u64()), (Some(3), Some(7)), "{usage}");
    let audit = cli.json(&["audit", "list", "--method", "Config/Apply"]);
    assert_eq!(audit["items"].as_array().unwrap().len(), 2, "{audit}");
}

/// Asserts that quota usage survives the upgrade. The earlier release used three of ten requests, so exactly seven more must succeed.
async fn assert_quota_continues(lab: &ReleaseLab, node: &DataNode) {
    for _ in 0..7 {
        assert_eq!(send(lab, node, "GET /orders", &[KEY], "").await.0, 200);
    }
    let (status, body) = send(lab, node, "GET /orders", &[KEY], "").await;
    assert!(status == 429 && body.contains("Limit Exceeded"), "{status} {body}");
}

/// Waits until the telemetry store has counted and logged exactly `count` requests.
async fn await_reported(cli: &Cli, count: usize) {
    eventually("the requests are reported", || async {
        let counted = cli.json(&["metrics", "shop", "--by", "total", "--stat", "sum"])["items"][0]["Count"].clone();
        let logged = cli.text(&["logs", "query", "shop"]);
        if counted == count && logged.lines().count() == count { Ok(()) } else { Err((counted, logged)) }
    })
    .await;
}

/// Returns a lab for each release with at least this feature level. Calls to the AWS management API need curl.
pub(crate) fn labs_from_level(level: u32, test: &str) -> impl Iterator<Item = ReleaseLab> {
    let releases = Release::ALL.iter().filter(move |release| release.level >= level && has("curl", test));
    releases.filter_map(move |release| ReleaseLab::from_release(*release, test))
}

/// Starts a new cluster, and restores the release's backup into it.
pub(crate) async fn restore(lab: &ReleaseLab) -> Process {
    let control = lab.control_node("new-control", &["--bootstrap", "--plaintext"]).await;
    let backup = lab.files.path("backup");
    let key = lab.files.path("control/cluster.key");
    let backup = backup.to_str().unwrap();
    let key = key.to_str().unwrap();
    let cli = lab.cli();
    drop(cli.text(&["cluster", "backup", "--verify", backup]));
    drop(cli.text(&["cluster", "restore", backup, "--cluster-key-file", key, "--yes"]));
    control
}

fn labs(test: &str) -> impl Iterator<Item = ReleaseLab> {
    Release::ALL.iter().filter_map(move |release| ReleaseLab::from_release(*release, test))
}

#[tokio::test(flavor = "multi_thread")]
async fn data_directories_open_with_their_objects_usage_telemetry_and_spool() {
    const TEST: &str = "data_directories_open_with_their_objects_usage_telemetry_and_spool";
    for lab in labs(TEST) {
        let _control = lab.control_node("control", &[]).await;
        let cli = lab.cli();
        assert_has_all_objects(&lab);
        assert_has_usage_and_audit_trail(&cli);
        await_reported(&cli, 4).await;

        let node = lab.data_node("data").await;
        await_reported(&cli, 6).await;
        assert_serves(&lab, &node, "second", TEST).await;
        assert_quota_continues(&lab, &node).await;

        drop(cli.text(&["stage", "rollback", "shop", "prod", "--yes"]));
        assert_serves(&lab, &node, "first", TEST).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn data_directories_open_with_their_teams_stacks_and_queued_events() {
    const TEST: &str = "data_directories_open_with_their_teams_stacks_and_queued_events";
    for lab in labs_from_level(3, TEST) {
        let _control = lab.control_node("control", &[]).await;
        assert_same_output(&lab, "configuration", 8);
        assert_same_output(&lab, "cluster", 3);
        assert_earlier_export_applies(&lab);
        let member = Member { lab: &lab, key: serde_json::from_str(&lab.files.text("member-key.json")).unwrap() };
        member.assert_sees_only_its_team();
        member.assert_reads_its_log();

        let node = lab.data_node("data").await;
        if has("node", TEST) {
            await_queued_events(&lab, &node).await;
            eventually("the function logs each payload once", || async {
                let log = lab.cli().text(&["function", "logs", "worker"]);
                let counts =
                    ["failed", "running", "waiting"].map(|event| log.matches(&format!("delivered {event}")).count());
                if counts == [1; 3] { Ok(()) } else { Err(log) }
            })
            .await;
        }
        assert_serves_level_3(&lab, &node, TEST).await;
        assert_stacks_continue(&member, &node, TEST).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_good_copy_is_served_without_a_control_node() {
    const TEST: &str = "the_last_good_copy_is_served_without_a_control_node";
    for lab in labs(TEST) {
        let node = lab.data_node("data").await;
        assert_serves(&lab, &node, "second", TEST).await;
        if lab.release.level >= 3 {
            if has("node", TEST) {
                await_queued_events(&lab, &node).await;
            }
            assert_serves_level_3(&lab, &node, TEST).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_backup_restores_into_a_new_cluster() {
    const TEST: &str = "the_backup_restores_into_a_new_cluster";
    for lab in labs(TEST) {
        let _control = restore(&lab).await;
        assert_has_all_objects(&lab);
        assert_has_usage_and_audit_trail(&lab.cli());

        let node = lab.data_node("new-data").await;
        assert_serves(&lab, &node, "second", TEST).await;
        assert_quota_continues(&lab, &node).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_backup_restores_teams_and_stacks() {
    const TEST: &str = "the_backup_restores_teams_and_stacks";
    for lab in labs_from_level(3, TEST) {
        let _control = restore(&lab).await;
        assert_same_output(&lab, "configuration", 8);
        assert_earlier_export_applies(&lab);
        // A backup contains no grants.
        let grant = ["iam", "grant", "create", "--user", "orders-ci", "--role", "deployer", "--team", "orders"];
        let member = Member { lab: &lab, key: lab.cli().json(&[&grant[..], &["--management-only"]].concat()) };
        member.assert_sees_only_its_team();

        let node = lab.data_node("new-data").await;
        assert_serves_level_3(&lab, &node, TEST).await;
        assert_stacks_continue(&member, &node, TEST).await;
    }
}
