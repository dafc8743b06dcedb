"""An operation changes only what its template changes, and a rollback removes only what the operation added."""

import json

import pytest
from harness import eventually
from stack_support import Stack, failing, function, log_group, mock_api, ref, resource

pytestmark = pytest.mark.slow


@pytest.fixture
def stack(cluster):
    return Stack(cluster.client("cloudformation"))


def http_body(uri="http://127.0.0.1:9/old", integration=None, **members):
    integration = {"type": "http_proxy", "httpMethod": "GET", "uri": uri, "payloadFormatVersion": "1.0"} | (integration or {})
    paths = {"/open": {"get": {"x-amazon-apigateway-integration": integration}}}
    return {"openapi": "3.0.1", "info": {"title": "defined", "description": "defined", "version": "1"}, "paths": paths} | members


def http_api(body, **properties):
    stage = resource("ApiGatewayV2::Stage", ApiId=ref("Api"), StageName="prod", AutoDeploy=True)
    return {"Api": resource("ApiGatewayV2::Api", Body=body, **properties), "Stage": stage}


@pytest.mark.parametrize("fails", [False, True])
def test_an_update_and_its_rollback_leave_outside_changes_to_other_properties(cluster, apigateway, stack, fails):
    def template(text, **method_setting):
        resources = mock_api("a")
        settings = {"ResourcePath": "/*", "HttpMethod": "*", "ThrottlingRateLimit": 100} | method_setting
        resources["Stage"]["Properties"]["MethodSettings"] = [settings]
        resources["Get"]["Properties"]["OperationName"] = text
        return resources | {
            "Plan": resource("ApiGateway::UsagePlan", Description=text, Throttle={"RateLimit": 100, "BurstLimit": 100}),
            "Worker": function("a", Description=text, ReservedConcurrentExecutions=5),
            "Version": resource("Lambda::Version", FunctionName=ref("Worker")),
            "Live": resource("Lambda::Alias", FunctionName=ref("Worker"), Name="live", FunctionVersion="$LATEST", Description=text),
        }

    def replace(path, value):
        return [{"op": "replace", "path": path, "value": value}]

    ids = stack.create(template("one")).ids()
    functions = cluster.client("lambda")
    stage = {"restApiId": ids["Api"], "stageName": "prod"}
    method = {"restApiId": ids["Api"], "resourceId": apigateway.get_rest_api(restApiId=ids["Api"])["rootResourceId"], "httpMethod": "GET"}
    apigateway.update_usage_plan(usagePlanId=ids["Plan"], patchOperations=replace("/throttle/rateLimit", "1"))
    apigateway.update_stage(**stage, patchOperations=replace("/*/*/throttling/rateLimit", "2"))
    apigateway.update_method(**method, patchOperations=replace("/authorizationType", "AWS_IAM"))
    functions.put_function_concurrency(FunctionName=ids["Worker"], ReservedConcurrentExecutions=0)
    functions.update_alias(FunctionName=ids["Worker"], Name="live", FunctionVersion="1")

    changed = template("two", MetricsEnabled=True)
    if fails:
        stack.update(changed | {"Bad": failing(*changed)}, "UPDATE_ROLLBACK_COMPLETE")
    else:
        stack.update(changed)
    text = "one" if fails else "two"
    plan = apigateway.get_usage_plan(usagePlanId=ids["Plan"])
    assert (plan["description"], plan["throttle"]["rateLimit"]) == (text, 1)
    settings = apigateway.get_stage(**stage)["methodSettings"]["*/*"]
    assert (settings["metricsEnabled"], settings["throttlingRateLimit"]) == (not fails, 2)
    found = apigateway.get_method(**method)
    assert (found["operationName"], found["authorizationType"]) == (text, "AWS_IAM")
    worker = functions.get_function(FunctionName=ids["Worker"])
    assert (worker["Configuration"]["Description"], worker["Concurrency"]["ReservedConcurrentExecutions"]) == (text, 0)
    alias = functions.get_alias(FunctionName=ids["Worker"], Name="live")
    assert (alias["Description"], alias["FunctionVersion"]) == (text, "1")
    assert "Warning: the unchanged" not in stack.reasons()


def policy_for(address):
    condition = {"IpAddress": {"aws:SourceIp": address}}
    return {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": "*", "Action": "execute-api:Invoke", "Resource": "*", "Condition": condition}]}


@pytest.mark.parametrize("next_key", ["first", "second"])
def test_a_policy_leaves_with_its_definition_even_if_that_file_is_gone(cluster, apigateway, stack, next_key):
    s3 = cluster.client("s3")
    bucket = Stack(stack.client).create({"ServerlessDeploymentBucket": resource("S3::Bucket")}).ids()["ServerlessDeploymentBucket"]

    def upload(key, **members):
        tag = s3.put_object(Bucket=bucket, Key=key, Body=json.dumps(http_body(paths={}, **members)))["ETag"]
        return {"Api": resource("ApiGateway::RestApi", BodyS3Location={"Bucket": bucket, "Key": key, "ETag": tag})}

    api_id = stack.create(upload("first", **{"x-amazon-apigateway-policy": policy_for("192.0.2.1")})).ids()["Api"]
    assert "192.0.2.1" in apigateway.get_rest_api(restApiId=api_id)["policy"]
    s3.delete_object(Bucket=bucket, Key="first")
    stack.update(upload(next_key))
    assert not apigateway.get_rest_api(restApiId=api_id).get("policy")


def test_a_new_body_leaves_a_policy_and_an_endpoint_that_were_restricted_outside(apigateway, stack):
    def template(text):
        body = http_body(paths={}, info={"title": text, "version": "1"})
        return {"Api": resource("ApiGateway::RestApi", Body=body, Policy=policy_for("192.0.2.1"), DisableExecuteApiEndpoint=False)}

    api_id = stack.create(template("one")).ids()["Api"]
    values = {"/policy": json.dumps(policy_for("192.0.2.2")), "/disableExecuteApiEndpoint": "true"}
    apigateway.update_rest_api(restApiId=api_id, patchOperations=[{"op": "replace", "path": path, "value": value} for path, value in values.items()])
    stack.update(template("two"))
    api = apigateway.get_rest_api(restApiId=api_id)
    assert api["name"] == "two" and "192.0.2.2" in api["policy"] and api["disableExecuteApiEndpoint"]


def test_removing_a_property_of_an_http_api_leaves_separate_routes(cluster, stack):
    route = {"Route": resource("ApiGatewayV2::Route", ApiId=ref("Api"), RouteKey="GET /admin", AuthorizationType="AWS_IAM")}
    api_id = stack.create(http_api(http_body(), Name="own", Description="own", Tags={"a": "b"}) | route).ids()["Api"]
    stack.update(http_api(http_body()) | route)
    client = cluster.client("apigatewayv2")
    assert {found["RouteKey"] for found in client.get_routes(ApiId=api_id)["Items"]} == {"GET /open", "GET /admin"}
    api = client.get_api(ApiId=api_id)
    assert (api["Name"], api["Description"], "a" in api.get("Tags", {})) == ("defined", "defined", False)


def test_a_rollback_of_a_rest_apis_property_leaves_separate_resources(apigateway, stack):
    def template(**properties):
        path = resource("ApiGateway::Resource", RestApiId=ref("Api"), ParentId={"Fn::GetAtt": ["Api", "RootResourceId"]}, PathPart="admin")
        return {"Api": resource("ApiGateway::RestApi", Body=http_body(paths={}), **properties), "Path": path}

    api_id = stack.create(template()).ids()["Api"]
    stack.update(template(Description="own") | {"Bad": failing("Api")}, "UPDATE_ROLLBACK_COMPLETE")
    assert "/admin" in {found["path"] for found in apigateway.get_resources(restApiId=api_id)["items"]}
    assert apigateway.get_rest_api(restApiId=api_id)["description"] == "defined"


def test_an_http_apis_endpoint_follows_its_definition(cluster, stack):
    closed = http_body(servers=[{"url": "/", "x-amazon-apigateway-endpoint-configuration": {"disableExecuteApiEndpoint": True}}])
    api_id = stack.create(http_api(http_body())).ids()["Api"]
    client = cluster.client("apigatewayv2")

    def is_disabled():
        return client.get_api(ApiId=api_id).get("DisableExecuteApiEndpoint", False)

    stack.update(http_api(closed) | {"Bad": failing("Api")}, "UPDATE_ROLLBACK_COMPLETE")
    assert not is_disabled()
    stack.update(http_api(closed))
    assert is_disabled()
    stack.update(http_api(http_body()))
    assert not is_disabled()
    client.update_api(ApiId=api_id, DisableExecuteApiEndpoint=True)
    stack.update(http_api(http_body("http://127.0.0.1:9/new")))
    assert is_disabled()


def test_a_failed_automatic_deployment_fails_the_operation(cluster, stack):
    broken = http_api(http_body("http://127.0.0.1:9/{missing}"))
    stack.create(http_api(http_body()) | {"Consumer": function("one")})
    stack.update(broken, "UPDATE_ROLLBACK_COMPLETE")
    assert "Deployment attempt failed" in stack.reasons() and "Consumer" in stack.ids()
    assert "Deployment attempt failed" in Stack(stack.client).create(broken, "ROLLBACK_COMPLETE").reasons()


def test_an_update_fails_while_its_stage_cannot_deploy_it(cluster, stack):
    resources = http_api(http_body())
    api_id = stack.create(resources).ids()["Api"]
    client = cluster.client("apigatewayv2")
    integration = {"ApiId": api_id, "IntegrationId": client.get_integrations(ApiId=api_id)["Items"][0]["IntegrationId"]}
    client.update_integration(**integration, IntegrationUri="http://127.0.0.1:9/{missing}")
    route = {"Route": resource("ApiGatewayV2::Route", ApiId=ref("Api"), RouteKey="GET /admin", AuthorizationType="AWS_IAM")}
    assert "Deployment attempt failed" in stack.update(resources | route, "UPDATE_ROLLBACK_COMPLETE").reasons()
    stack.update(http_api(http_body("http://127.0.0.1:9/new")) | route)


def test_a_rollback_leaves_the_events_that_a_log_group_already_had(cluster, stack):
    resources = {"Function": function("one", FunctionName=stack.name)}
    group = f"/aws/lambda/{stack.name}"
    stack.create(resources)
    cluster.client("lambda").invoke(FunctionName=stack.name)
    logs = cluster.client("logs")

    def has_events():
        return bool(logs.filter_log_events(logGroupName=group)["events"])

    def check():
        assert has_events()

    eventually(check)
    stack.update(resources | {"Group": log_group(group), "Bad": failing("Group")}, "UPDATE_ROLLBACK_COMPLETE")
    assert has_events()
    stack.update(resources | {"Group": log_group(group)})
    stack.update(resources)
    assert not has_events()


def test_a_custom_log_group_retains_the_events_of_a_replaced_function(cluster, stack):
    group = f"/app/{stack.name}"
    logs = cluster.client("logs")

    def template(suffix):
        return {"Group": log_group(group), "Function": function("one", FunctionName=stack.name + suffix, LoggingConfig={"LogGroup": ref("Group")})}

    def expect_invocations(count):
        def check():
            assert len(logs.filter_log_events(logGroupName=group, filterPattern="START")["events"]) == count
            assert sum("[$LATEST]" in one["logStreamName"] for one in logs.describe_log_streams(logGroupName=group)["logStreams"]) == count

        eventually(check)

    stack.create(template("a"))
    cluster.client("lambda").invoke(FunctionName=stack.name + "a")
    stack.update(template("b"))
    expect_invocations(1)
    cluster.client("lambda").invoke(FunctionName=stack.name + "b")
    expect_invocations(2)
