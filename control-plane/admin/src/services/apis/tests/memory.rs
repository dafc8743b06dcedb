//! Tests that each way of importing a file reserves its memory.

use serde_json::{Map, Value, json};
use sluice_proto::admin::{ApplyRequest, Object};
use sluice_rpc::admin::config_server::Config;

use super::*;
use crate::node::import_memory::{ImportMemory, estimate};

const NODE_BYTES: u64 = 8 << 20;
const LIMIT: &str = "limit for one import is 6 MiB";

fn small_node() -> Admin {
    let mut admin = founded();
    admin.imports.memory = ImportMemory::new(NODE_BYTES);
    admin
}

fn file(paths: usize, item: &Value) -> String {
    let paths: Map<_, _> = (0..paths).map(|number| (format!("/{number}"), item.clone())).collect();
    let shared = json!({"get": {}, "put": {}, "post": {}, "patch": {}, "delete": {}});
    json!({"openapi": "3.0.1", "info": {"title": "large"}, "paths": paths, "x-item": shared}).to_string()
}

#[tokio::test]
async fn import_apply_and_dry_run_reject_a_file_that_cannot_fit() {
    let admin = small_node();
    let file = file(2_000, &json!({"get": {}}));
    let error = run(&admin, start(), file.as_bytes()).await.unwrap_err();
    assert!(error.message.contains(LIMIT), "{error:?}");
    let object = Object { kind: "RestApi".into(), name: "large".into(), openapi: Some(file), ..Object::default() };
    for dry_run in [false, true] {
        let request = ApplyRequest { objects: vec![object.clone()], dry_run, ..ApplyRequest::default() };
        let status = Config::apply(&admin, Request::new(request)).await.unwrap_err();
        assert!(status.message().contains(LIMIT), "{status:?}");
    }
}

#[tokio::test]
async fn the_expansion_of_references_counts() {
    let file = file(400, &json!({"$ref": "#/x-item"}));
    assert!(estimate::for_file(file.as_bytes(), "") < NODE_BYTES / 2);
    let error = run(&small_node(), start(), file.as_bytes()).await.unwrap_err();
    assert!(error.message.contains(LIMIT), "{error:?}");
}

#[tokio::test]
async fn the_stored_api_counts_for_an_update() {
    let mut admin = founded();
    let stored = run(&admin, start(), file(2_000, &json!({"get": {}})).as_bytes()).await.unwrap().0;
    admin.imports.memory = ImportMemory::new(NODE_BYTES);
    let merge = ImportStart { api_id: Some(stored.api_id), mode: Some("merge".into()), ..start() };
    let error = run(&admin, merge, PETS.as_bytes()).await.unwrap_err();
    assert!(error.message.contains(LIMIT), "{error:?}");
}
