"""A stack does not undo a rollback, and deletes nothing that the baseline of a rollout needs."""

import pytest
from harness import error_of, eventually
from stack_support import Stack, failing, function, log_group, mock_api, ref, resource


def release(name, has_stage_resource):
    """The method calls the function `name`. Its permission is replaced, and the API key is removed with it."""
    uri = {"Fn::Sub": f"arn:aws:apigateway:${{AWS::Region}}:lambda:path/2015-03-31/functions/${{{name}.Arn}}/invocations"}
    integration, api = {"Type": "AWS_PROXY", "IntegrationHttpMethod": "POST", "Uri": uri}, {"RestApiId": ref("Api")}
    resources = {
        name: function(name),
        f"{name}Key": resource("ApiGateway::ApiKey"),
        "Permission": resource("Lambda::Permission", FunctionName=ref(name), Action="lambda:InvokeFunction", Principal="apigateway.amazonaws.com"),
        "Api": resource("ApiGateway::RestApi", Name=ref("AWS::StackName")),
        "Get": resource("ApiGateway::Method", **api, ResourceId={"Fn::GetAtt": ["Api", "RootResourceId"]}, HttpMethod="GET", Integration=integration),
        f"{name}Release": resource("ApiGateway::Deployment", **api, **({} if has_stage_resource else {"StageName": "live"})),
    }
    if has_stage_resource:
        resources["Stage"] = resource("ApiGateway::Stage", **api, StageName="live", DeploymentId=ref(f"{name}Release"))
    return resources


@pytest.mark.parametrize("has_stage_resource", [True, False])
def test_old_resources_are_deleted_only_after_a_promotion(cluster, has_stage_resource):
    stack, functions = Stack(cluster.client("cloudformation")), cluster.client("lambda")
    old = stack.create(release("Old", has_stage_resource)).ids()
    stage = (old["Api"], "live")
    cluster.cli("stage", "set", *stage, "rolloutPolicy/automatic=true", "rolloutPolicy/steps=10", "rolloutPolicy/stepSeconds=600")

    def serves(text):
        assert {cluster.invoke(old["Api"], "/live/").body for _ in range(20)} == {text}

    new = stack.update(release("New", has_stage_resource)).ids()
    assert {cluster.invoke(old["Api"], "/live/").status for _ in range(20)} == {200}
    assert "deleted after a rollout is promoted: [Old, Permission]" in stack.describe()["StackStatusReason"]
    assert error_of(cluster.client("apigateway").get_api_key, apiKey=old["OldKey"])[0] == 404

    cluster.cli("rollout", "abort", *stage)
    eventually(lambda: serves(b"Old"))
    stack.update(release("Fixed", has_stage_resource))
    assert "apigateway.amazonaws.com" in functions.get_policy(FunctionName=old["Old"])["Policy"]
    cluster.cli("rollout", "promote", *stage)

    def is_clean():
        assert set(stack.ids()) == set(release("Fixed", has_stage_resource)) and "StackStatusReason" not in stack.describe()

    eventually(is_clean)
    serves(b"Fixed")
    assert [error_of(functions.get_function, FunctionName=name)[0] for name in (old["Old"], new["New"])] == [404, 404]
    stack.delete()


def test_a_reverted_template_uses_the_named_resource_that_still_exists(cluster):
    stack = Stack(cluster.client("cloudformation"))

    def resources(text):
        return mock_api(text) | {"Logs": log_group(stack.name + text)}

    def groups():
        return [one["logGroupName"] for one in cluster.client("logs").describe_log_groups(logGroupNamePrefix=stack.name)["logGroups"]]

    stage = (stack.create(resources("a")).ids()["Api"], "prod")
    cluster.cli("stage", "set", *stage, "rolloutPolicy/automatic=true")
    stack.update(resources("b"))
    cluster.cli("rollout", "abort", *stage)
    stack.update(resources("a") | {"Bad": failing("Logs")}, "UPDATE_ROLLBACK_COMPLETE")
    assert (stack.ids()["Logs"], groups()) == (f"{stack.name}b", [f"{stack.name}a", f"{stack.name}b"])
    assert stack.update(resources("a")).ids()["Logs"] == f"{stack.name}a"
    stack.delete()
    assert groups() == []


def with_stage(resources, **properties):
    resources["Stage"]["Properties"] |= properties
    return resources


@pytest.mark.parametrize("has_stage_resource", [True, False])
def test_an_unrelated_update_does_not_repeat_a_rejected_rollout(cluster, has_stage_resource):
    stack, gateway = Stack(cluster.client("cloudformation")), cluster.client("apigateway")

    def resources(name, description="", **variables):
        declared, settings = release(name, has_stage_resource), {"Description": description, "Variables": {"release": name, **variables}}
        if has_stage_resource:
            return with_stage(declared, **settings)
        declared[f"{name}Release"]["Properties"]["StageDescription"] = settings
        return declared

    old = stack.create(resources("Old")).ids()
    stage = (old["Api"], "live")

    def check(deployment, description, **variables):
        found = gateway.get_stage(restApiId=old["Api"], stageName="live")
        assert (found["deploymentId"], found.get("description", ""), found["variables"]) == (deployment, description, variables)

    cluster.cli("stage", "set", *stage, "rolloutPolicy/automatic=true", "rolloutPolicy/stepSeconds=600")
    new = stack.update(resources("New")).ids()
    stack.update(resources("New", "running"))
    check(new["NewRelease"], "running", release="New")
    cluster.cli("rollout", "abort", *stage)

    stack.update(resources("New", "aborted"))
    check(old["OldRelease"], "aborted", release="Old")
    if has_stage_resource:
        stack.update(resources("Fixed") | {"Bad": failing("Stage")}, "UPDATE_ROLLBACK_COMPLETE")
        check(old["OldRelease"], "aborted", release="Old")
    cluster.cli("stage", "set", *stage, "rolloutPolicy/automatic=false")
    stack.update(resources("New", "manual", added="1"))
    check(old["OldRelease"], "manual", release="Old", added="1")
    assert "[Old, Permission]" in stack.describe()["StackStatusReason"]
    eventually(lambda: assert_serves(cluster, old["Api"], b"Old"))

    check(stack.update(resources("Fixed", "fixed")).ids()["FixedRelease"], "fixed", release="Fixed")
    assert set(stack.ids()) == set(resources("Fixed"))
    stack.delete()


def assert_serves(cluster, api_id, text):
    assert {cluster.invoke(api_id, "/live/").body for _ in range(20)} == {text}


def test_old_resources_remain_when_an_operator_leaves_the_baseline(cluster):
    stack, gateway = Stack(cluster.client("cloudformation")), cluster.client("apigateway")
    api_id = stack.create(release("Old", True)).ids()["Api"]
    copy = gateway.create_deployment(restApiId=api_id)["id"]
    cluster.cli("stage", "set", api_id, "live", "rolloutPolicy/automatic=true")
    stack.update(release("New", True))
    cluster.cli("rollout", "abort", api_id, "live")
    cluster.cli("stage", "set", api_id, "live", "rolloutPolicy/automatic=false", f"deploymentId={copy}")
    stack.update(with_stage(release("New", True), Description="unrelated"))
    assert "[Old, Permission]" in stack.describe()["StackStatusReason"]
    eventually(lambda: assert_serves(cluster, api_id, b"Old"))
    stack.delete()


def test_an_unrelated_update_does_not_restore_a_removed_canary(cluster):
    stack, gateway = Stack(cluster.client("cloudformation")), cluster.client("apigateway")

    def resources(percent, **properties):
        return with_stage(mock_api("a"), CanarySetting={"DeploymentId": ref("Deploymenta"), "PercentTraffic": percent}, **properties)

    stage = {"restApiId": stack.create(resources(10)).ids()["Api"], "stageName": "prod"}
    gateway.update_stage(**stage, patchOperations=[{"op": "remove", "path": "/canarySettings"}])
    stack.update(resources(10, Tags=[{"Key": "a", "Value": "b"}]))
    assert "canarySettings" not in gateway.get_stage(**stage)
    stack.update(resources(20) | {"Bad": failing("Stage")}, "UPDATE_ROLLBACK_COMPLETE")
    assert "canarySettings" not in gateway.get_stage(**stage)
    stack.update(resources(20))
    assert gateway.get_stage(**stage)["canarySettings"]["percentTraffic"] == 20
    stack.delete()


@pytest.mark.parametrize("auto_deploy", [False, True])
def test_an_unrelated_update_does_not_undo_the_rollback_of_an_http_stage(cluster, auto_deploy):
    stack, gateway = Stack(cluster.client("cloudformation")), cluster.client("apigatewayv2")

    def resources(name, description):
        api = {"ApiId": ref("Api")}
        proxy = {"IntegrationType": "HTTP_PROXY", "IntegrationMethod": "GET", "PayloadFormatVersion": "1.0"}
        deployment = {"AutoDeploy": True} if auto_deploy else {"DeploymentId": ref(name)}
        return {
            "Api": resource("ApiGatewayV2::Api", Name=ref("AWS::StackName"), ProtocolType="HTTP"),
            "Backend": resource("ApiGatewayV2::Integration", **api, **proxy, IntegrationUri=f"http://127.0.0.1:9/{name}"),
            "Route": resource("ApiGatewayV2::Route", **api, RouteKey="GET /", Target={"Fn::Sub": "integrations/${Backend}"}),
            name: resource("ApiGatewayV2::Deployment", {"DependsOn": "Route", "DeletionPolicy": "Retain"}, **api),
            "Stage": resource("ApiGatewayV2::Stage", **api, StageName="live", Description=description, **deployment),
        }

    old = stack.create(resources("Old", "first")).ids()
    stage = {"ApiId": old["Api"], "StageName": "live"}
    stack.update(resources("New", "first"))
    gateway.update_stage(**stage, AutoDeploy=False)
    cluster.cli("stage", "rollback", old["Api"], "live", "--yes")
    earlier = gateway.get_stage(**stage)["DeploymentId"]
    stack.update(resources("New", "second"))
    found = gateway.get_stage(**stage)
    assert (found["DeploymentId"], found.get("AutoDeploy", False), found["Description"]) == (earlier, False, "second")
    stack.delete()
