//! Checks that a private API imported from an AWS export is served only to callers on private networks.

use serde_json::Value;
use sluice_e2e::{
    dev::Dev,
    fixture,
    http::{address, get},
};
use tempfile::TempDir;

/// A private API in the format of AWS's `GetExport`.
const LEDGER: &str = r#"{
  "openapi": "3.0.1",
  "info": {"title": "ledger", "version": "2026-12-01T10:00:00Z"},
  "servers": [{
    "url": "https://a1b2c3d4e5-vpce-0a1b2c3d.execute-api.eu-west-1.amazonaws.com/{basePath}",
    "variables": {"basePath": {"default": "prod"}},
    "x-amazon-apigateway-endpoint-configuration": {"types": ["PRIVATE"], "vpcEndpointIds": ["vpce-0a1b2c3d"]}
  }],
  "paths": {"/entries": {"get": {
    "responses": {"200": {"description": "ok"}},
    "x-amazon-apigateway-integration": {
      "type": "mock",
      "requestTemplates": {"application/json": "{\"statusCode\": 200}"},
      "responses": {"default": {"statusCode": "200"}}
    }
  }}}
}"#;

#[tokio::test(flavor = "multi_thread")]
async fn a_private_api_is_served_on_private_listeners_alone() {
    let directory = TempDir::new().unwrap();
    let dev = Dev::start(1, 1, directory.path());
    let cli = dev.cli();
    let file = directory.path().join("ledger.json");
    std::fs::write(&file, LEDGER).unwrap();
    let api = fixture::import(&cli, &file, &[]);
    let refused = cli.refused(1, &["api", "deploy", &api, "--stage", "prod"]);
    assert_eq!(refused["error"]["diagnostics"][0]["code"], "policy-missing", "as AWS refuses it: {refused}");

    let mut described: Value = serde_json::from_str(LEDGER).unwrap();
    let statement = serde_json::json!({
        "Effect": "Allow", "Principal": "*", "Action": "execute-api:Invoke", "Resource": "execute-api:/*"
    });
    described["x-amazon-apigateway-policy"] = serde_json::json!({"Version": "2012-10-17", "Statement": [statement]});
    std::fs::write(&file, described.to_string()).unwrap();
    drop(fixture::import(&cli, &file, &["--update", &api]));
    let deployed = cli.json(&["api", "deploy", &api, "--stage", "prod"]);

    let path = fixture::route(&api, "prod", "/entries");
    let outside = get(dev.gateway(0), &path, &[]).await.unwrap();
    assert_eq!((outside.status().as_u16(), &outside.body()[..]), (403, &br#"{"message":"Forbidden"}"#[..]));
    assert_eq!(get(dev.private(0), &path, &[]).await.unwrap().status(), 200);

    let addresses = deployed["addresses"].as_array().unwrap();
    let of_node = addresses.iter().filter_map(Value::as_str).find(|url| url.starts_with("http://127.0.0.1")).unwrap();
    let (node, _) = of_node.split_once("/_aws").unwrap();
    assert_eq!(address(node), dev.private(0), "what `api deploy` prints is where it answers");
    let by_endpoint = format!("{api}-vpce-0a1b2c3d.execute-api.eu-west-1.amazonaws.com");
    let request = http::Request::get("/prod/entries").header("host", by_endpoint).body(Default::default()).unwrap();
    assert_eq!(sluice_e2e::http::send(dev.private(0), request).await.unwrap().status(), 200);

    let request = http::Request::get("/prod/entries").header("host", "vpce-0a1b-c2d3.execute-api.localhost");
    let request = request.header("x-apigw-api-id", &api).body(Default::default()).unwrap();
    assert_eq!(sluice_e2e::http::send(dev.private(0), request).await.unwrap().status(), 200);

    let exported = cli.json(&["api", "export", &api, "--stage", "prod"]);
    let endpoint = &exported["servers"][0]["x-amazon-apigateway-endpoint-configuration"];
    assert_eq!(endpoint["types"], serde_json::json!(["PRIVATE"]), "{exported}");
}

#[test]
fn vpc_endpoints_make_an_api_private_unless_it_has_another_type() {
    let directory = TempDir::new().unwrap();
    let dev = Dev::start(1, 1, directory.path());
    let cli = dev.cli();
    let file = directory.path().join("ledger.json");
    std::fs::write(&file, LEDGER.replace(r#""types": ["PRIVATE"], "#, "")).unwrap();
    let api = fixture::import(&cli, &file, &[]);
    assert_eq!(cli.json(&["api", "get", &api])["endpointConfiguration"]["types"], serde_json::json!(["PRIVATE"]));

    std::fs::write(&file, LEDGER.replace("PRIVATE", "REGIONAL")).unwrap();
    let api = fixture::import(&cli, &file, &["--name", "regional"]);
    let deployed = cli.json(&["api", "deploy", &api, "--stage", "prod"]);
    assert!(deployed.to_string().contains("endpoint-not-private"), "{deployed}");
}
