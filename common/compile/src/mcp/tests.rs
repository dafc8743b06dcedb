mod conversion;

use percent_encoding::percent_decode_str;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::{McpTool, McpToolRequest, Selection, tool::from_openapi};

fn tools(selection: &str) -> Vec<McpTool> {
    let parameter = |location: &str, name: &str| json!({"in": location, "name": name, "required": location == "path"});
    let file = json!({
        "paths": {
            "/pets": {
                "get": {"operationId": "pets/list", "parameters": [
                    parameter("query", "tag"),
                    {"in": "query", "name": "ids", "explode": false},
                    {"in": "query", "name": "filter", "style": "deepObject"},
                    parameter("header", "X-Locale"),
                    parameter("query", "token"),
                    parameter("query", "_method"),
                    parameter("header", "X_Tenant_Key"),
                    parameter("header", "Authorization"),
                    parameter("header", "X_Forwarded_For"),
                    parameter("header", "X-HTTP-Method-Override"),
                    parameter("header", "Host"),
                ]},
                "post": {"operationId": "addPet", "requestBody": {"required": true, "content": {
                    "application/xml": {},
                    "application/json": {"schema": {"$ref": "#/components/schemas/Pet"}},
                }}},
                "put": {"requestBody": {"required": true, "content": {"multipart/form-data": {}}}},
            },
            "/pets/{id}": {
                "get": {"parameters": [parameter("path", "id"), parameter("query", "id")]},
                "delete": {"operationId": "addPet", "parameters": [parameter("path", "id")]},
            },
            "/files/{key}": {"get": {"operationId": "files_get", "responses": {"200": {"content": {"image/png": {}}}}, "parameters": [
                {"in": "path", "name": "key", "required": true, "x-sluice-greedy": true},
            ]}},
        },
        "components": {
            "schemas": {
                "Pet": {"type": "object", "properties": {
                    "example": {"type": "string", "nullable": true, "example": "a"},
                    "age": {"minimum": 0, "exclusiveMinimum": true},
                    "parent": {"$ref": "#/components/schemas/Pet"},
                }},
                "Unused": {},
            },
            "securitySchemes": {
                "query": {"type": "apiKey", "in": "query", "name": "token"},
                "header": {"type": "apiKey", "in": "header", "name": "x-tenant-key"},
            },
        },
    });
    from_openapi(&file, &Selection::new(selection))
}

fn tool(name: &str) -> McpTool {
    tools("*").into_iter().find(|tool| tool.name == name).unwrap()
}

fn request(name: &str, arguments: &Value) -> Result<McpToolRequest, String> {
    tool(name).request(arguments.as_object().unwrap())
}

fn input_schema(name: &str) -> Value {
    serde_json::from_str::<Value>(&tool(name).definition).unwrap()["inputSchema"].take()
}

#[test]
fn the_setting_selects_tools() {
    for (selection, expected) in [
        ("", "files_get get_pets_id pets_list"),
        ("!GET /files/*", "get_pets_id pets_list"),
        ("*", "addPet addPet_2 files_get get_pets_id pets_list"),
        ("* /pets*, !DELETE *", "addPet get_pets_id pets_list"),
        ("pets/list, get_pets_id", "get_pets_id pets_list"),
        ("GET *, !files", "get_pets_id pets_list"),
        ("GET /files/{key+}, GET /*s/{i*}", "files_get get_pets_id"),
        ("GET /pets*pets", ""),
        ("!GET /pets/{name}", "files_get pets_list"),
        ("!GET /{kind}/{rest+}", "pets_list"),
        ("!GET /files/{name}, !GET /{kind}, !POST /pets/{name}", "files_get get_pets_id pets_list"),
    ] {
        let names: Vec<_> = tools(selection).into_iter().map(|tool| tool.name).collect();
        assert_eq!(names.join(" "), expected, "{selection}");
    }
}

#[test]
fn credentials_and_forwarding_headers_are_not_arguments() {
    let schema = input_schema("pets_list");
    let names: Vec<_> = schema["properties"].as_object().unwrap().keys().collect();
    assert_eq!(names, ["tag", "ids", "filter", "X-Locale"]);
    assert!(request("pets_list", &json!({"token": "a"})).unwrap_err().starts_with("unknown argument `token`"));
}

#[test]
fn schemas_become_json_schema_2020() {
    let pet = json!({"type": "object", "properties": {
        "example": {"type": ["string", "null"], "examples": ["a"]},
        "age": {"exclusiveMinimum": 0},
        "parent": {"$ref": "#/$defs/Pet"},
    }});
    let schema = input_schema("addPet");
    assert_eq!((&schema["properties"]["body"], &schema["$defs"]), (&pet, &json!({"Pet": pet})));
    assert_eq!(schema["required"], json!(["body"]));
}

#[test]
fn arguments_are_serialized_in_their_style() {
    let arguments = json!({"tag": ["a&token=b", 2], "ids": [1, 2], "filter": {"a": true}, "X-Locale": "de"});
    let built = request("pets_list", &arguments).unwrap();
    let query: Vec<_> = built.query.iter().map(|(name, value)| format!("{name}={value}")).collect();
    assert_eq!(query.join("&"), "tag=a%26token%3Db&tag=2&ids=1%2C2&filter%5Ba%5D=true");
    assert_eq!(built.headers["x-locale"], "de");
    assert_eq!(request("files_get", &json!({"key": "a b/c?"})).unwrap().path, "/files/a%20b/c%3F");
    assert_eq!(request("get_pets_id", &json!({"id": 1, "id_2": 2})).unwrap().query, [("id".into(), "2".into())]);
    assert_eq!(request("addPet", &json!({"body": {"age": 1}})).unwrap().body, r#"{"age":1}"#);
}

#[test]
fn a_tool_accepts_its_documented_media_type_first() {
    assert_eq!(request("files_get", &json!({"key": "a"})).unwrap().headers["accept"], "image/png, */*;q=0.8");
    assert_eq!(request("pets_list", &json!({})).unwrap().headers["accept"], "application/json, */*;q=0.8");
}

#[test]
fn an_excluded_path_cannot_be_reached_through_a_variable() {
    let tool = tools("GET /files/*, !GET /files/private/*, !POST /files/a*").remove(0);
    for (key, is_allowed) in [("private/a", false), ("PRIVATE/a", false), ("a/private/a", true)] {
        assert_eq!(tool.request(json!({"key": key}).as_object().unwrap()).is_ok(), is_allowed, "{key}");
    }
}

#[test]
fn a_variable_in_an_exclusion_matches_segments() {
    for (excluded, key, is_allowed) in [
        ("/files/{id}/tokens", "7/tokens", false),
        ("/files/{id}/tokens", "a\nb é/TOKENS", false),
        ("/files/{id}/tokens", "7/8/tokens", true),
        ("/files/{id}/tokens", "7/tokens/1", true),
        ("/files/{id}/tokens", "tokens", true),
        ("/files/{id}/tokens*", "7/tokens/1", false),
        ("/files/{id}", "a+}", false),
        ("/files/{id}.key", "a.key", false),
        ("/files/{id}.key", "a-key", true),
        ("/files/a/{rest+}", "a/b/c", false),
        ("/files/a/{rest+}", "a", true),
        ("/files/{a/b}", "{a/b}", false),
        ("/files/{a/b}", "a", true),
    ] {
        let tool = tools(&format!("GET /files/*, !GET {excluded}")).remove(0);
        assert_eq!(tool.request(json!({"key": key}).as_object().unwrap()).is_ok(), is_allowed, "{excluded} {key}");
    }
}

#[test]
fn unfit_arguments_are_rejected() {
    for id in
        [json!(null), json!(1e23), json!(""), json!(".."), json!("%2e%2e"), json!("..;a"), json!("a/b"), json!("a\\b")]
    {
        assert!(request("get_pets_id", &json!({"id": id})).is_err(), "{id}");
    }
    for key in ["/a", "a//b", "a/../b", "a/"] {
        assert!(request("files_get", &json!({"key": key})).is_err(), "{key}");
    }
    assert!(request("pets_list", &json!({"X-Locale": "a\r\nHost: b"})).is_err());
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn a_path_argument_stays_one_segment(id in "[a2eF./\\\\%?#;{} \u{0}é]{0,8}") {
        if let Ok(built) = request("get_pets_id", &json!({"id": id})) {
            let uri: http::Uri = built.path.parse().unwrap();
            let segment = uri.path().strip_prefix("/pets/").unwrap();
            prop_assert!(!segment.contains('/') && !crate::has_dot_segment(segment.as_bytes()));
            prop_assert_eq!(percent_decode_str(segment).decode_utf8().unwrap(), id);
        }
    }
}
