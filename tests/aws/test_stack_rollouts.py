"""A stack deletes nothing that the baseline of a rollout needs."""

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
