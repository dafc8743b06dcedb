"""`sluice cluster problems` lists what the AWS API accepts although it cannot work."""

import json

from harness import ACCOUNT, archive
from http_api_support import HttpApi
from lambda_support import create_function, unique
from routing import MOCK, add_authorizer, add_method, function_uri, patches
from stage_problems import codes, problems


def test_a_function_is_listed_while_it_is_missing(cluster, apigateway, api):
    name, functions, uri = unique("late"), cluster.client("lambda"), function_uri("${stageVariables.f}")
    apigateway.put_integration(**add_method(apigateway, api), type="AWS_PROXY", integrationHttpMethod="POST", uri=uri)
    apigateway.create_deployment(restApiId=api["id"], stageName="prod", variables={"f": name})
    ids, v2 = [api["id"]], cluster.client("apigatewayv2")
    for members in [{"ProtocolType": "HTTP"}, {"ProtocolType": "WEBSOCKET", "RouteSelectionExpression": "$request.body.a"}]:
        key = {"ApiId": v2.create_api(Name=unique("api"), **members)["ApiId"]}
        v2.create_stage(**key, StageName="prod", AutoDeploy=True, StageVariables={"f": name})
        assert codes(cluster, key["ApiId"]) == []
        created = v2.create_integration(**key, IntegrationType="AWS_PROXY", IntegrationUri=uri, PayloadFormatVersion="1.0")
        v2.create_route(**key, RouteKey="$default", Target=f"integrations/{created['IntegrationId']}")
        ids.append(key["ApiId"])
    assert [codes(cluster, api_id) for api_id in ids] == [["function-missing"]] * 3
    create_function(functions, FunctionName=name, Code={"ZipFile": archive({"index.js": ""})})
    assert [codes(cluster, api_id) for api_id in ids] == [[]] * 3
    canary = {"percentTraffic": 10, "stageVariableOverrides": {"f": unique("absent")}}
    apigateway.create_deployment(restApiId=api["id"], stageName="prod", canarySettings=canary)
    (problem,) = problems(cluster, api["id"])
    assert "canary" in problem["at"] and problem["severity"] == "error"
    functions.delete_function(FunctionName=name)
    assert [len(codes(cluster, api_id)) for api_id in ids] == [2, 1, 1]


def test_a_function_is_listed_while_its_policy_denies_the_api(cluster, apigateway, api):
    name, functions = unique("closed"), cluster.client("lambda")
    create_function(functions, FunctionName=name, Code={"ZipFile": archive({"index.js": ""})})
    guard = add_authorizer(apigateway, api, authorizerUri=function_uri(name))["authorizerId"]
    method = add_method(apigateway, api, "/a", "ANY", authorizationType="CUSTOM", authorizerId=guard)
    apigateway.put_integration(**method, type="AWS_PROXY", integrationHttpMethod="POST", uri=function_uri(name))
    apigateway.create_deployment(restApiId=api["id"], stageName="prod")
    assert codes(cluster, api["id"]) == []
    permission = {"FunctionName": name, "Action": "lambda:InvokeFunction", "Principal": "apigateway.amazonaws.com"}
    for denied, path in [(2, "test/*"), (1, "prod/GET/a"), (0, f"authorizers/{guard}")]:
        source = f"arn:aws:execute-api:us-east-1:{ACCOUNT}:{api['id']}/{path}"
        functions.add_permission(**permission, StatementId=str(denied), SourceArn=source)
        assert codes(cluster, api["id"]) == ["function-denied"] * denied


def test_a_credential_is_listed_while_it_is_missing(cluster, tmp_path):
    api, name = HttpApi(cluster), unique("role")
    queue = {"IntegrationSubtype": "SQS-PurgeQueue", "RequestParameters": {"QueueUrl": "http://127.0.0.1:9/q"}}
    api.route("POST /", IntegrationType="AWS_PROXY", CredentialsArn=f"arn:aws:iam::{ACCOUNT}:role/{name}", **queue)
    api.deploy()
    assert codes(cluster, api.id) == ["credential-missing"]
    secret = tmp_path / "secret"
    secret.write_text("example")
    cluster.cli("credential", "create", name, "--access-key-id", "AKIDEXAMPLE", "--secret-access-key-file", str(secret))
    assert codes(cluster, api.id) == []
    cluster.cli("credential", "delete", name, "--yes")
    assert codes(cluster, api.id) == ["credential-missing"]


def test_methods_that_cannot_work(cluster, apigateway, api):
    proxy = {"type": "HTTP_PROXY", "integrationHttpMethod": "GET"}
    apigateway.put_integration(**add_method(apigateway, api, "/a"), **proxy, uri="http://127.0.0.1:9/{unmapped}")
    apigateway.put_integration(**add_method(apigateway, api, "/b"), **proxy, uri="http://${stageVariables.host}")
    guard = add_authorizer(apigateway, api, authorizerUri=function_uri(unique("absent")))["authorizerId"]
    apigateway.put_integration(**add_method(apigateway, api, "/c", authorizationType="CUSTOM", authorizerId=guard), **MOCK)
    assert codes(cluster, api["id"]) == []
    apigateway.create_deployment(restApiId=api["id"], stageName="prod")
    assert codes(cluster, api["id"]) == ["function-missing", "integration-invalid", "stage-variable-missing"]
    apigateway.delete_stage(restApiId=api["id"], stageName="prod")
    assert codes(cluster, api["id"]) == []


def test_settings_that_are_not_enforced(cluster, apigateway, api):
    key = {"restApiId": api["id"]}
    schema = {"definitions": {"a": {"type": "string"}}, "properties": {"a": {"$ref": "#/definitions/a", "maxLength": 3}}}
    apigateway.create_model(**key, name="Pet", contentType="application/json", schema=json.dumps(schema))
    validator = apigateway.create_request_validator(**key, name="body", validateRequestBody=True)["id"]
    method = add_method(apigateway, api, "/", "POST", requestValidatorId=validator, requestModels={"application/json": "Pet"})
    apigateway.put_integration(**method, **MOCK)
    apigateway.create_deployment(**key, stageName="prod")
    apigateway.update_stage(**key, stageName="prod", **patches(("replace", "/*/*/caching/enabled", "true")))
    apigateway.create_usage_plan(name=unique("plan"), apiStages=[{"apiId": api["id"], "stage": "prod"}])
    assert codes(cluster, api["id"]) == ["cache-disabled", "no-key-needed", "schema-not-enforced"]
    assert {problem["severity"] for problem in problems(cluster, api["id"])} == {"warning"}


def test_a_mapping_of_a_path_parameter_that_the_resource_lacks(cluster, apigateway, api):
    proxy = {"type": "HTTP_PROXY", "integrationHttpMethod": "GET", "uri": "http://127.0.0.1:9"}
    mappings = {"integration.request.header.id": "method.request.path.id"}
    apigateway.put_integration(**add_method(apigateway, api), **proxy, requestParameters=mappings)
    apigateway.create_deployment(restApiId=api["id"], stageName="prod")
    assert codes(cluster, api["id"]) == ["invalid-mapping"]
