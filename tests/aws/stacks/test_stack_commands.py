"""`sluice stack`, and the account's setting for stacks."""

from harness import start_cluster
from stack_support import Stack, function, mock_api, ref


def test_a_stack_is_shown_with_its_objects_and_deleted(cluster, api):
    client, cli = cluster.client("cloudformation"), cluster.cli
    stack = Stack(client, Outputs={"Id": {"Value": ref("Api")}})
    ids = stack.create(mock_api("a") | {"Code": function("a")}, EnableTerminationProtection=True).ids()
    assert {one["stackName"]: one["status"] for one in cli("stack", "list")["items"]}[stack.name] == "CREATE_COMPLETE"
    shown = cli("stack", "get", stack.name)
    assert {one["logicalId"]: one["physicalId"] for one in shown["resources"]} == ids
    assert [(one["key"], one["value"]) for one in shown["outputs"]] == [("Id", ids["Api"])]
    events = cli("stack", "events", stack.name, "--all", "--page-size", "5")["items"]
    assert [one["status"] for one in reversed(events)] == [one["ResourceStatus"] for one in stack.events()]
    for logical_id, kind, *key in [("Api", "api", ids["Api"]), ("Stage", "stage", ids["Api"], "prod"), ("Code", "function", ids["Code"])]:
        assert cli(kind, "get", *key)["stack"] == {"name": stack.name, "logicalId": logical_id}
    assert "stack" not in cli("api", "get", api["id"])

    assert cluster.run("stack", "delete", stack.name, "--yes").returncode == 1
    client.update_termination_protection(StackName=stack.name, EnableTerminationProtection=False)
    assert "--yes" in cluster.run("stack", "delete", stack.name).stderr
    assert cli("stack", "delete", stack.name, "--yes")["status"] == "DELETE_COMPLETE"
    assert cluster.run("api", "get", ids["Api"]).returncode == cluster.run("stack", "get", stack.name).returncode == 1


def test_a_failed_deletion_is_repeated_without_the_retained_resource(cluster):
    stack = Stack(cluster.client("cloudformation")).create({"User": {"Type": "AWS::IAM::User"}})
    user = stack.ids()["User"]
    cluster.client("iam").create_access_key(UserName=user)
    done = cluster.run("stack", "delete", stack.name, "--yes")
    assert done.returncode == 1 and "DELETE_FAILED" in done.stderr
    cluster.cli("stack", "delete", stack.name, "--retain", "User", "--yes")
    assert "stack" not in cluster.cli("iam", "user", "get", user)


def test_resource_types_are_set_by_dev_and_by_flag(tmp_path):
    with start_cluster(tmp_path / "dev.log", "--aws-endpoint", "http://127.0.0.1:1") as cluster:
        assert cluster.cli("account", "get")["stackResourceTypes"] == ["*"]
        five = ["AWS::DynamoDB::Table", "AWS::S3::Bucket", "AWS::SNS::Topic", "AWS::SQS::Queue", "AWS::StepFunctions::StateMachine"]
        for value, expected in [("AWS::SQS::Queue", ["AWS::SQS::Queue"]), ("none", None), ("all", five), ("AWS::Events::*", ["AWS::Events::*"])]:
            assert cluster.cli("account", "set", "--stack-resource-types", value).get("stackResourceTypes") == expected
