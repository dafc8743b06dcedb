"""Edge cases of the REST management API."""

import json

import pytest
from deployed import add_route, backend
from harness import ACCOUNT, REGION, archive, error_of
from routing import add_method, bad_request, function_uri, missing, patches

PROXY = "method.request.path.proxy"
LOG = {"destinationArn": f"arn:aws:logs:{REGION}:{ACCOUNT}:log-group:access", "format": "$context.requestId"}
EMPTY_LOG_VALUE = bad_request("Access Log value must not be empty")


def test_a_path_parameter_that_the_path_lacks_is_absent(cluster, apigateway, api):
    validator = apigateway.create_request_validator(restApiId=api["id"], name="v", validateRequestParameters=True)["id"]
    mappings = {f"integration.request.{location}.proxy": PROXY for location in ["path", "querystring", "header"]}
    with backend({}) as server:
        for path, suffix, method in [("/", "", {}), ("/checked", "", {"requestValidatorId": validator}), ("/used", "{proxy}", {})]:
            key = add_method(apigateway, api, path, requestParameters={PROXY: True}, **method)
            target = {"type": "HTTP_PROXY", "integrationHttpMethod": "GET", "uri": f"http://{server.address}/{suffix}"}
            apigateway.put_integration(**key, **target, requestParameters=mappings, cacheKeyParameters=[PROXY])
        apigateway.create_deployment(restApiId=api["id"], stageName="s", cacheClusterEnabled=True)
        apigateway.update_stage(restApiId=api["id"], stageName="s", **patches(("replace", "/*/*/caching/enabled", "true")))
        rejected = cluster.invoke(api["id"], "/s/checked")
        assert (rejected.status, rejected.json()) == (400, {"message": "Missing required request parameters: [proxy]"})
        assert [cluster.invoke(api["id"], path).status for path in ["/s/", "/s/used"]] == [200, 500]
        assert server.paths == ["/"]


def test_an_imported_mapping_of_a_missing_path_parameter_sets_nothing(cluster, apigateway):
    with backend({}) as server:
        integration = {"type": "http_proxy", "httpMethod": "GET", "uri": f"http://{server.address}/"}
        operation = {
            "parameters": [{"name": "proxy", "in": "path", "required": True}],
            "x-amazon-apigateway-integration": integration | {"requestParameters": {"integration.request.path.proxy": PROXY}},
        }
        file = {"openapi": "3.0.1", "info": {"title": "root"}, "paths": {"/": {"get": operation}}}
        api_id = apigateway.import_rest_api(body=json.dumps(file))["id"]
        cluster.cli("api", "deploy", api_id, "--stage", "s")
        assert cluster.invoke(api_id, "/s/").status == 200


def test_an_empty_value_does_not_turn_off_the_access_log(cluster, apigateway, api):
    add_route(apigateway, api, "a")
    stage = {"restApiId": api["id"], "stageName": "s"}
    apigateway.create_deployment(**stage)
    apigateway.update_stage(**stage, **patches(*[("replace", f"/accessLogSettings/{name}", value) for name, value in LOG.items()]))

    def error(*operation):
        return error_of(apigateway.update_stage, **stage, **patches(operation))

    for path in [f"accessLogSettings/{name}" for name in LOG]:
        assert error("replace", f"/{path}", "") == error("add", f"/{path}", " ") == error("replace", f"/{path}") == EMPTY_LOG_VALUE
        assert error("remove", f"/{path}") == bad_request(f"Cannot remove method setting {path} because there is no method setting for this method ")
        with pytest.raises(AssertionError, match="must not be empty"):
            cluster.cli("stage", "set", api["id"], "s", f"{path}=")
    invalid = bad_request("Invalid accessLogSettings path. Must be one of : [/accessLogSettings/destinationArn, /accessLogSettings/format]")
    assert error("add", "/accessLogSettings", "x") == error("replace", "/accessLogSettings/other", "x") == invalid
    assert apigateway.get_stage(**stage)["accessLogSettings"] == LOG
    assert "accessLogSettings" not in apigateway.update_stage(**stage, **patches(("remove", "/accessLogSettings")))


def test_an_empty_value_does_not_turn_off_the_access_log_of_an_http_api(cluster):
    v2 = cluster.client("apigatewayv2", parameter_validation=False)
    stage = {"ApiId": v2.create_api(Name="logged", ProtocolType="HTTP")["ApiId"], "StageName": "s"}
    v2.create_stage(**stage, AccessLogSettings={"DestinationArn": LOG["destinationArn"], "Format": LOG["format"]})
    for name in ["DestinationArn", "Format"]:
        assert error_of(v2.update_stage, **stage, AccessLogSettings={name: ""}) == EMPTY_LOG_VALUE


def test_the_first_of_two_errors_is_the_one_that_aws_reports(apigateway, api):
    method = {"restApiId": api["id"], "resourceId": "nope00", "httpMethod": "FETCH", "authorizationType": "NONE"}
    assert error_of(apigateway.put_method, **method) == missing("Resource")
    assert error_of(apigateway.put_rest_api, restApiId="nope000000", body=b"not: [openapi") == bad_request("Invalid OpenAPI input.")
    assert error_of(apigateway.put_rest_api, restApiId="nope000000", body=b"openapi: 3.0.1")[0] == 404
    api = {"name": "a", "description": ""}
    assert error_of(apigateway.create_rest_api, **api, endpointConfiguration={"types": ["NEAR"]})[:2] == (400, "ValidationException")
    error = error_of(apigateway.create_rest_api, **api, endpointConfiguration={"types": ["EDGE", "REGIONAL"]})
    assert error == bad_request("Description cannot be an empty string")


@pytest.mark.parametrize(("mode", "path"), [("ignore", "/a"), ("prepend", "/api/v1/a"), ("split", "/v1/a")])
def test_an_import_warning_names_the_resource_with_its_base_path(apigateway, mode, path):
    integration = {"type": "mock", "requestParameters": {"integration.request.header.a": True}}
    paths = {"/a": {"get": {"x-amazon-apigateway-integration": integration}}}
    file = {"openapi": "3.0.1", "info": {"title": "based"}, "servers": [{"url": "/api/v1"}], "paths": paths}
    [warning] = apigateway.import_rest_api(body=json.dumps(file), parameters={"basepath": mode})["warnings"]
    assert f"of resource '{path}' and" in warning


def test_a_function_test_without_a_body_logs_an_empty_body(cluster, apigateway, api, tmp_path):
    code = tmp_path / "code.zip"
    code.write_bytes(archive({"app.py": "def handler(event, _):\n    return event\n"}))
    cluster.cli("function", "create", "no-body", "--zip-file", str(code), "--runtime", "python3.99", "--handler", "app.handler")
    key = add_method(apigateway, api)
    apigateway.put_integration(**key, type="AWS", integrationHttpMethod="POST", uri=function_uri("no-body"))
    apigateway.put_integration_response(**key, statusCode="200")
    result = apigateway.test_invoke_method(**key)
    assert result["body"] == "{}" and "Endpoint request body after transformations: \n" in result["log"]


def test_a_vpc_link_without_tags_has_an_empty_map(apigateway):
    link = apigateway.create_vpc_link(name="untagged", targetArns=["127.0.0.1:1"])["id"]
    assert apigateway.get_vpc_link(vpcLinkId=link)["tags"] == {}


def test_a_connection_request_to_the_management_port_names_the_right_endpoint(cluster):
    assert "the stage's URL" in error_of(cluster.client("apigatewaymanagementapi").get_connection, ConnectionId="a")[2]
