use serde_json::json;

use super::*;

/// An export in which everything that must stay private contains `SECRET`.
fn export() -> Value {
    let reference = |name: &str| json!({"$ref": format!("#/components/schemas/{name}")});
    json!({
        "info": {"title": "pets", "version": "1", "x-owner": "SECRET", "description": {"not": "SECRET"}},
        "servers": [{"url": "SECRET"}],
        "tags": [{"name": "SECRET"}],
        "x-amazon-apigateway-policy": "SECRET",
        "paths": {
            "/files/{path+}": {
                ANY_METHOD: {
                    "operationId": "file",
                    "requestBody": {"content": {"application/json": {"schema": reference("Pet")}}},
                    "responses": {"default": {"description": "any"}},
                    "security": [{"check": [], "api_key": []}],
                    "x-amazon-apigateway-integration": {"uri": "SECRET"},
                },
                "put": {"responses": {}},
            },
            "/empty": {},
        },
        "components": {
            "schemas": {
                "Pet": {"id": "SECRET", "x-table": "SECRET", "properties": {
                    "x-tag": reference("Tag"), "self": {"$ref": "#"}, "owner": {"$ref": "https://SECRET/owner.json"},
                }},
                "Tag": {"type": "string"},
                "Unused": {"description": "SECRET"},
            },
            "securitySchemes": {
                "api_key": {"type": "apiKey", "name": "x-api-key", "in": "header"},
                "check": {"type": "apiKey", "name": "Unused", "in": "header", "x-amazon-apigateway-authorizer": {
                    "authorizerUri": "SECRET",
                    "identitySource": "method.request.header.Token, stageVariables.SECRET,method.request.querystring.org",
                }},
            },
        },
    })
}

#[test]
fn only_allowed_fields_are_copied() {
    let file = describe(export(), &Documentation::default(), Protocol::Rest);
    assert!(!file.to_string().contains("SECRET"), "{file:#}");
    let properties = json!({
        "x-tag": {"$ref": "#/components/schemas/Tag"}, "self": {"$ref": "#/components/schemas/Pet"}, "owner": {},
    });
    assert_eq!(file["components"]["schemas"], json!({"Pet": {"properties": properties}, "Tag": {"type": "string"}}));
    assert_eq!(
        file["components"]["securitySchemes"]["check.2"],
        json!({"type": "apiKey", "name": "org", "in": "query"})
    );
}

#[test]
fn any_methods_and_greedy_paths_become_standard_openapi() {
    let file = describe(export(), &Documentation::default(), Protocol::Rest);
    assert_eq!(members(&file["paths"]).map(|(path, _)| path).collect::<Vec<_>>(), ["/files/{path}"]);
    let item = &file["paths"]["/files/{path}"];
    assert_eq!(members(item).map(|(method, _)| method).collect::<Vec<_>>(), ["get", "post", "put", "patch", "delete"]);
    assert_eq!(item["post"]["operationId"], "file_post");
    assert_eq!(item["get"]["parameters"][0][GREEDY], true);
    assert!(item["get"].get("requestBody").is_none() && item["put"].get("security").is_none());
}
