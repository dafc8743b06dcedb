//! Checks that the current programs continue from the data of feature level 6: APIs with defaults, a URL authorizer, a domain that
//! redirects, the changes of audit entries, reusable join tokens and named data nodes.

use sluice_e2e::{fixture::route, http::get, node::DataNode, release::ReleaseLab};

use crate::released_data::{assert_same_output, labs_from_level, restore, send_until_admitted};

/// Returns the status of a GET request to the `prod` stage of `api`.
async fn status(lab: &ReleaseLab, node: &DataNode, api: &str, path: &str) -> u16 {
    let path = route(&lab.files.text(&format!("{api}-id")), "prod", path);
    send_until_admitted(node, "GET", &path, &[], "").await.0
}

async fn assert_enforces_defaults(lab: &ReleaseLab, node: &DataNode) {
    assert_eq!(status(lab, node, "metered", "/open").await, 200);
    assert_eq!(status(lab, node, "metered", "/closed").await, 403);
    let open = route(&lab.files.text("metered-id"), "prod", "/open");
    assert_eq!(get(node.address, &open, &[]).await.unwrap().headers()["x-frame-options"], "DENY");

    // Neither the authorizer nor the backend runs, so the status tells which of them the request was sent to.
    assert_eq!(status(lab, node, "protected", "/orders/").await, 500);
    assert_eq!(status(lab, node, "protected", "/health").await, 503);

    let redirect = get(node.address, "/open", &[("host", "secure.example.com")]).await.unwrap();
    assert_eq!(redirect.headers()["location"], "https://secure.example.com/open");
}

fn assert_has_its_members(lab: &ReleaseLab) {
    let nodes = lab.cli().json(&["node", "list"]);
    let named = nodes["items"].as_array().unwrap().iter().filter(|node| node["name"] == "gateway-1");
    assert_eq!(named.count(), 1, "{nodes}");
    let tokens = lab.cli().json(&["cluster", "token", "list"]);
    let reusable = tokens["items"].as_array().unwrap().iter().filter(|token| token["reusable"] == true);
    assert_eq!(reusable.count(), 1, "{tokens}");
}

#[tokio::test(flavor = "multi_thread")]
async fn data_directories_open_with_defaults_audited_changes_and_members() {
    for lab in labs_from_level(6, "data_directories_open_with_defaults_audited_changes_and_members") {
        let _control = lab.control_node("control", &[]).await;
        assert_same_output(&lab, "level-6", 3);
        assert_has_its_members(&lab);
        let node = lab.data_node("data").await;
        assert_enforces_defaults(&lab, &node).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_good_copy_has_the_defaults() {
    for lab in labs_from_level(6, "the_last_good_copy_has_the_defaults") {
        let node = lab.data_node("data").await;
        assert_enforces_defaults(&lab, &node).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_backup_restores_defaults_and_audited_changes() {
    for lab in labs_from_level(6, "the_backup_restores_defaults_and_audited_changes") {
        let _control = restore(&lab).await;
        assert_same_output(&lab, "level-6", 3);
        let node = lab.data_node("new-data").await;
        assert_enforces_defaults(&lab, &node).await;
    }
}
