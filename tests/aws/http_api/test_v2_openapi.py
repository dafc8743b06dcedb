"""Import and export of HTTP APIs, through apigatewayv2 and the native CLI."""

import json

import pytest
from harness import error_of

INTEGRATION = "x-amazon-apigateway-integration"
FUNCTION = {
    "type": "aws_proxy",
    "httpMethod": "POST",
    "uri": "arn:aws:lambda:us-east-1:000000000000:function:missing",
    "payloadFormatVersion": "2.0",
}
PROXY = {"type": "HTTP_PROXY", "httpMethod": "GET", "uri": "http://127.0.0.1:1", "payloadFormatVersion": "1.0"}
AUTHORIZER = {
    "type": "jwt",
    "identitySource": "$request.header.Authorization",
    "jwtConfiguration": {"issuer": "https://127.0.0.1:1", "audience": ["shop"]},
}


def definition(**more):
    shared = {"$ref": f"#/components/{INTEGRATION}s/function"}
    return {
        "openapi": "3.0.1",
        "info": {"title": "shop", "version": "2.0"},
        "x-amazon-apigateway-cors": {"allowOrigins": ["*"]},
        "paths": {
            "/$default": {"x-amazon-apigateway-any-method": {"isDefaultRoute": True, INTEGRATION: shared}},
            "/pets": {"get": {INTEGRATION: PROXY}, "post": {"security": [{"tokens": ["write"]}], INTEGRATION: shared}},
        },
        "components": {
            f"{INTEGRATION}s": {"function": FUNCTION},
            "securitySchemes": {"tokens": {"type": "oauth2", "flows": {}, "x-amazon-apigateway-authorizer": AUTHORIZER}},
        },
    } | more


@pytest.fixture(scope="module")
def v2(cluster):
    return cluster.client("apigatewayv2")


def contents(v2, api_id):
    return [get(ApiId=api_id)["Items"] for get in (v2.get_routes, v2.get_integrations, v2.get_authorizers)]


def export(v2, api_id, output="JSON", **members):
    return v2.export_api(ApiId=api_id, Specification="OAS30", OutputType=output, **members)["body"].read().decode()


def test_an_export_imports_again_without_changing_anything(v2):
    api = v2.import_api(Body=json.dumps(definition()), FailOnWarnings=True)
    assert (api["Name"], api["Version"], api["CorsConfiguration"]) == ("shop", "2.0", {"AllowOrigins": ["*"]})
    before = routes, integrations, [authorizer] = contents(v2, api["ApiId"])
    by_key = {route["RouteKey"]: route for route in routes}
    assert (set(by_key), len(integrations)) == ({"$default", "GET /pets", "POST /pets"}, 2)
    protected = {"AuthorizationType": "JWT", "AuthorizerId": authorizer["AuthorizerId"], "AuthorizationScopes": ["write"]}
    assert by_key["POST /pets"].items() >= (protected | {"Target": by_key["$default"]["Target"]}).items()
    for output in ("JSON", "YAML"):
        v2.reimport_api(ApiId=api["ApiId"], Body=export(v2, api["ApiId"], output), FailOnWarnings=True)
        assert contents(v2, api["ApiId"]) == before
    assert "x-sluice" not in export(v2, api["ApiId"])
    assert INTEGRATION not in export(v2, api["ApiId"], IncludeExtensions=False)


def test_a_reimport_retains_what_terraform_set_and_deploys_automatically(v2):
    settings = {"DisableExecuteApiEndpoint": True, "IpAddressType": "dualstack", "Tags": {"team": "a"}}
    api_id = v2.create_api(Name="before", ProtocolType="HTTP", **settings)["ApiId"]
    v2.create_stage(ApiId=api_id, StageName="prod", AutoDeploy=True)
    file = definition(servers=[{"url": "https://example.com/v1"}], **{"x-amazon-apigateway-binary-media-types": ["*/*"]})
    api = v2.reimport_api(ApiId=api_id, Body=json.dumps(file), Basepath="prepend", FailOnWarnings=True)
    assert api.items() >= (settings | {"Name": "shop"}).items()
    assert "binary-media-types" in api["ImportInfo"][0]
    deployed = json.loads(export(v2, api_id, StageName="prod"))
    assert set(deployed["paths"]) == {"/$default", "/v1/pets"}
    assert deployed["servers"][0]["variables"]["basePath"]["default"] == "prod"


def test_a_rejected_file_changes_nothing(v2):
    api_id = v2.create_api(Name="unchanged", ProtocolType="HTTP")["ApiId"]
    response = {"content": {"application/json": {"schema": {"$ref": "#/components/schemas/Missing"}}}}
    for body, expected in [
        ("not a definition", "Invalid OpenAPI input."),
        (definition(paths={"/a": {"get": {INTEGRATION: PROXY | {"uri": "b"}}}}), f'paths["/a"].get.{INTEGRATION}.uri'),
        (definition(**{"x-amazon-apigateway-policy": {}}), "x-amazon-apigateway-policy"),
        (definition(paths={"/a": {"get": {INTEGRATION: PROXY, "responses": {"200": response}}}}), "Warnings found"),
    ]:
        status, _, message = error_of(v2.reimport_api, ApiId=api_id, Body=json.dumps(body), FailOnWarnings=True)
        assert status == 400 and expected in message, message
    assert v2.get_api(ApiId=api_id)["Name"] == "unchanged"
    assert error_of(v2.export_api, ApiId=api_id, Specification="OAS31", OutputType="JSON")[0] == 400
    socket = v2.create_api(Name="socket", ProtocolType="WEBSOCKET", RouteSelectionExpression="$request.body.a")["ApiId"]
    assert "only for HTTP APIs" in error_of(v2.reimport_api, ApiId=socket, Body=json.dumps(definition()))[2]
    assert "only for HTTP APIs" in error_of(v2.export_api, ApiId=socket, Specification="OAS30", OutputType="JSON")[2]


def test_the_cli_detects_the_type_unless_it_is_given(cluster, apigateway, tmp_path):
    def imported(file, *flags):
        path = tmp_path / "api.json"
        path.write_text(json.dumps(file))
        return cluster.cli("api", "import", str(path), *flags)

    assert imported(definition())["routes"] == 3
    both = {"openapi": "3.0.1", "info": {"title": "both"}, "paths": {"/a": {"get": {INTEGRATION: PROXY}}}}
    as_rest = imported(both)
    assert as_rest["methods"] == 1 and "--kind http" in as_rest["diagnostics"][0]["hint"]
    as_http = imported(both, "--kind", "http")
    assert imported(cluster.cli("api", "export", as_http["id"]))["routes"] == 1
    assert imported(both, "--update", as_http["id"])["routes"] == 1

    lambda_only = both | {"paths": {"/a": {"get": {INTEGRATION: FUNCTION}}}}
    assert imported(lambda_only)["routes"] == 1
    assert imported(lambda_only, "--kind", "rest")["methods"] == imported(lambda_only, "--update", as_rest["id"])["methods"] == 1
    assert apigateway.import_rest_api(body=json.dumps(lambda_only))["rootResourceId"]
