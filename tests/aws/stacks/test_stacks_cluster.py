"""Stacks in a cluster with TLS and verified signatures: rights, secrets, leader changes and backups."""

import base64
import json
import signal

import pytest
from botocore.exceptions import ClientError
from harness import error_of, eventually
from secure_cluster import start_control_nodes
from stack_support import Stack, api_keys, failing, function, log_group, ref, resource

ALLOW_ALL = {"Effect": "Allow", "Action": "*", "Resource": "*"}
# The properties that become part of a physical ID or an audit entry, each with a type that has it.
NAMES = {
    "LogGroupName": "Logs::LogGroup",
    "Name": "ApiGatewayV2::Api",
    "StageName": "ApiGateway::Deployment",
    "BasePath": "ApiGateway::BasePathMapping",
    "DocumentationVersion": "ApiGateway::DocumentationVersion",
    "DomainName": "ApiGateway::DomainName",
    "LayerName": "Lambda::LayerVersion",
    "PolicyName": "IAM::RolePolicy",
    "UsagePlanName": "ApiGateway::UsagePlan",
}


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with start_control_nodes(tmp_path_factory.mktemp("stacks")) as running:
        yield running


@pytest.fixture(scope="module")
def deployer(nodes):
    return nodes.create_user("deployer", "deployer")


def key_ids(apigateway, stack):
    return sorted(key["id"] for key in apigateway.get_api_keys(nameQuery=stack.name, limit=500)["items"])


def wait_for_resources(stack, count):
    def has_them():
        try:
            assert len(stack.ids()) >= count
        except ClientError as error:
            raise AssertionError("the cluster has no leader") from error

    eventually(has_them, timeout=120)


def test_each_step_needs_the_callers_permission(nodes, deployer):
    stack = Stack(nodes.client("cloudformation", deployer))
    other = Stack(stack.client).create(api_keys(1, "other"))
    change_set = other.client.create_change_set(**other.arguments(api_keys(2, "other"), ChangeSetName="more"))["Id"]
    denials = [{"Effect": "Deny", "Action": ["iam:*", "logs:PutRetentionPolicy"], "Resource": "*"}, {"Effect": "Deny", "Action": "*", "Resource": other.id}]
    stack.client = nodes.client("cloudformation", nodes.create_user("limited", "deployer", [ALLOW_ALL, *denials]))
    logs = {"Logs": log_group(stack.name)}
    stack.create(logs, RoleARN="arn:aws:iam::123456789012:role/administrator")
    for resources, action in [
        ({"User": resource("IAM::User")}, "iam:CreateUser"),
        ({"Function": function("hello")}, "iam:PassRole"),
        ({"Logs": resource("Logs::LogGroup", LogGroupName=stack.name, RetentionInDays=7)}, "logs:PutRetentionPolicy"),
    ]:
        assert f"not authorized to perform: {action}" in stack.update(logs | resources, "UPDATE_ROLLBACK_COMPLETE").reasons()
    assert error_of(stack.client.delete_stack, StackName=other.name)[0] == 403
    assert error_of(stack.client.execute_change_set, ChangeSetName=change_set)[0] == 403


def test_outside_resources_need_the_callers_permission(nodes, deployer, moto_url, tmp_path):
    (tmp_path / "secret").write_text("secret")
    nodes.cli("credential", "create", "outside", "--access-key-id", "AKIAIOSFODNN7EXAMPLE", "--secret-access-key-file", tmp_path / "secret", "--endpoint", moto_url)
    types = ["DynamoDB::Table", "SQS::Queue", "SNS::Topic", "S3::Bucket", "StepFunctions::StateMachine"]
    nodes.cli("account", "set", "--default-credential", "outside", "--stack-resource-types", ",".join(f"AWS::{name}" for name in types))
    denied = ["iam:PassRole", "sqs:CreateQueue", "dynamodb:PutResourcePolicy", "s3:PutBucketPublicAccessBlock"]
    client = nodes.client("cloudformation", nodes.create_user("outsider", "deployer", [ALLOW_ALL, {"Effect": "Deny", "Action": denied, "Resource": "*"}]))
    role, definition = "arn:aws:iam::123456789012:role/any", {"StartAt": "Ref", "States": {"Ref": {"Type": "Succeed"}}}
    for outside, action in [
        (resource("SQS::Queue"), "sqs:CreateQueue"),
        (resource("StepFunctions::StateMachine", Definition=definition, RoleArn=role), "iam:PassRole"),
        (resource("SNS::Topic", DeliveryStatusLogging=[{"Protocol": "sqs", "FailureFeedbackRoleArn": role}]), "iam:PassRole"),
        (resource("DynamoDB::Table", StreamSpecification={"ResourcePolicy": {"PolicyDocument": {}}}), "dynamodb:PutResourcePolicy"),
    ]:
        assert action in Stack(client).create({"Outside": outside}, "ROLLBACK_COMPLETE").reasons()

    # The outside service would evaluate a function that a mapping contains, after the permissions have been checked.
    hidden = {"Fn::FindInMap": ["Hidden", "a", "b"]}
    for value, properties in [({"Fn::Sub": role}, {"RoleArn": hidden}), (ref("AWS::AccountId"), {"Tags": [hidden]}), ({"Fn::If": []}, hidden)]:
        stack = Stack(client, Mappings={"Hidden": {"a": {"b": value}}})
        machine = {"Type": "AWS::StepFunctions::StateMachine", "Properties": properties}
        assert "a mapping cannot contain a function" in error_of(stack.create, resources={"Machine": machine})[2]

    stack = Stack(nodes.client("cloudformation", deployer))
    stack.create({"Bucket": resource("S3::Bucket", PublicAccessBlockConfiguration={"BlockPublicPolicy": True})}).client = client
    assert "s3:PutBucketPublicAccessBlock" in stack.update({"Bucket": resource("S3::Bucket")}, "UPDATE_ROLLBACK_COMPLETE").reasons()
    stack.delete()


def test_a_revoked_grant_stops_a_running_stack(nodes, deployer):
    key = nodes.create_user("leaver", "deployer")
    stack = Stack(nodes.client("cloudformation", key))
    stack.create(api_keys(1, stack.name))
    described = {"Key0": resource("ApiGateway::ApiKey", Name=stack.name, Description="changed")}
    stack.update(api_keys(500, stack.name) | described, None)
    wait_for_resources(stack, 3)
    nodes.cli("iam", "grant", "revoke", key["accessKeyId"])
    apigateway, stack.client = nodes.client("apigateway", deployer), nodes.client("cloudformation", deployer)
    at_revocation = key_ids(apigateway, stack)
    assert "no management grant" in stack.wait("UPDATE_ROLLBACK_FAILED").reasons()
    # One call may have been authorized just before.
    assert len(key_ids(apigateway, stack)) - len(at_revocation) in (0, 1)
    stack.client.continue_update_rollback(StackName=stack.name)
    (remaining,) = stack.wait("UPDATE_ROLLBACK_COMPLETE").ids().values()
    assert key_ids(apigateway, stack) == [remaining] and "description" not in apigateway.get_api_key(apiKey=remaining)


def test_an_operator_deletes_a_stack_with_its_own_rights(nodes, deployer):
    stack = Stack(nodes.client("cloudformation", deployer))
    stack.create({"User": resource("IAM::User", UserName=stack.name), "Key": resource("IAM::AccessKey", UserName=ref("User"))})
    nodes.cli("iam", "grant", "create", "--access-key", stack.ids()["Key"], "--role", "viewer")
    for role, status in [("viewer", "CREATE_COMPLETE"), ("deployer", "DELETE_FAILED"), ("admin", "DELETE_COMPLETE")]:
        done = nodes.run("stack", "delete", stack.name, "--yes", operator=nodes.create_operator(f"the-{role}", role))
        stack.wait(status)
        assert (done.returncode == 0) == (role == "admin")
    assert "only an admin can change" in stack.reasons()
    trail = json.dumps(nodes.cli("audit", "list", "--actor", "the-admin"))
    assert f"delete stack {stack.name}" in trail and f"delete user {stack.name}" in trail


def test_secrets_reach_no_event_log_audit_entry_or_viewer(nodes, deployer, tmp_path):
    secret, variable, literal = "no-echo-7391-value", "parameter-5823-value", "literal-1946-value"
    encoded = {"Fn::Base64": ref("Secret")}
    outputs = {"Encoded": {"Value": encoded, "Export": {"Name": "encoded"}}, "Plain": {"Value": ref("Plain")}}
    outputs["Stored"] = {"Value": {"Fn::GetAtt": ["Stored", "Value"]}}
    declared = {"Secret": {"Type": "String", "NoEcho": True}, "Plain": {"Type": "String"}}
    stack = Stack(nodes.client("cloudformation", deployer), Parameters=declared, Outputs=outputs)
    resources = {"Function": function("hello", Environment={"Variables": {"A": ref("Secret"), "B": ref("Plain"), "C": literal}})}
    resources["Stored"] = resource("SSM::Parameter", Type="String", Value=encoded)
    stack.create(resources, Parameters=[{"ParameterKey": "Secret", "ParameterValue": secret}, {"ParameterKey": "Plain", "ParameterValue": variable}])
    previous = [{"ParameterKey": name, "UsePreviousValue": True} for name in declared]
    for value in [ref("Secret"), encoded]:
        rejected = resource("Lambda::Alias", FunctionName=ref("Function"), Name="live", FunctionVersion=value)
        stack.update(resources | {"Bad": rejected}, "UPDATE_ROLLBACK_COMPLETE", Parameters=previous)
    assert stack.reasons().count("****") >= 2
    named = {name: resource(kind, **{name: ref("Secret")}) for name, kind in NAMES.items()}
    named["Mapped"] = resource("SQS::Queue", {"Metadata": {"Sluice": {"Existing": {"PhysicalId": ref("Secret")}}}})
    exporter = Stack(stack.client, Parameters=declared, Outputs={"Named": {"Value": "text", "Export": {"Name": ref("Secret")}}})
    exporter.name = stack.name
    problems = error_of(exporter.update, resources=named, Parameters=previous)[2].splitlines()
    rejected = {line.split("]")[0].split(".")[-1] for line in problems if "cannot use a NoEcho parameter" in line}
    assert rejected == {*NAMES, "PhysicalId", "Export"}
    assert {one["ParameterKey"]: one["ParameterValue"] for one in stack.describe()["Parameters"]} == {"Secret": "****", "Plain": variable}
    change_set = stack.client.create_change_set(**stack.arguments(resources | {"Bad": failing()}, ChangeSetName="next", Parameters=previous))["Id"]

    stack.client = viewer = nodes.client("cloudformation", nodes.create_user("viewer", "viewer"))
    for operation in [viewer.get_template, viewer.get_template_summary, viewer.delete_stack]:
        assert error_of(operation, StackName=stack.name)[0] == 403
    assert error_of(viewer.execute_change_set, ChangeSetName=change_set)[0] == 403
    visible = [stack.describe(), stack.events(), viewer.list_exports(), viewer.describe_change_set(ChangeSetName=change_set)]
    visible += [nodes.cli("stack", "get", stack.name, operator=nodes.create_operator("reader", "viewer")), nodes.cli("audit", "list")]
    visible.append((nodes.directory / "control-0.log").read_text())
    stored = b"".join(path.read_bytes() for path in (nodes.directory / "control-0").rglob("*.log"))
    assert stack.name.encode() in stored
    for value in [secret, base64.b64encode(secret.encode()).decode(), variable, literal]:
        assert value not in str(visible) and value.encode() not in stored


def test_a_backup_carries_stacks_to_another_cluster(nodes, deployer, tmp_path):
    client = nodes.client("cloudformation", deployer)
    exporter = Stack(client, Outputs={"Id": {"Value": ref("Key0"), "Export": {"Name": "key-id"}}})
    running = Stack(client, Outputs={"Id": {"Value": {"Fn::ImportValue": "key-id"}}})
    exporter.create(api_keys(1, exporter.name))
    nodes.cli("cluster", "rotate-key")
    wait_for_resources(running.create(api_keys(500, running.name), None), 3)
    nodes.cli("cluster", "backup", tmp_path / "backup")
    nodes.cli("cluster", "restore", tmp_path / "backup", "--yes")
    assert "restored from a backup" in running.wait("CREATE_FAILED").reasons()

    with start_control_nodes(tmp_path) as other:
        other.cli("cluster", "restore", tmp_path / "backup", "--cluster-key-file", nodes.directory / "control-0/cluster.key", "--yes")
        key = other.create_user("successor", "deployer")
        exporter.client = running.client = other.client("cloudformation", key)
        apigateway = other.client("apigateway", key)
        assert key_ids(apigateway, running) == key_ids(nodes.client("apigateway", deployer), running)
        assert "in use" in error_of(exporter.delete)[2]
        running.wait("CREATE_FAILED").update(api_keys(2, running.name))
        assert key_ids(apigateway, running) == sorted(running.ids().values()) and running.outputs() == exporter.outputs()
        running.delete()
        assert key_ids(apigateway, exporter.delete()) == []


@pytest.mark.slow
def test_new_leaders_continue_without_creating_anything_twice(tmp_path):
    with start_control_nodes(tmp_path, count=3) as nodes:
        key = nodes.create_user("deployer", "deployer")
        clients = [nodes.client("cloudformation", key, node) for node in range(3)]
        nodes.leader()
        stack = Stack(clients[-1])
        stack.create(api_keys(400, stack.name), None)
        wait_for_resources(stack, 3)
        # A paused leader wakes up in the middle of a step, after another one has taken over.
        for interruption in [signal.SIGSTOP, signal.SIGKILL]:
            leader = nodes.leader()
            stack.client = clients[leader - 1]
            count = len(stack.ids())
            nodes.processes[leader].send_signal(interruption)
            assert count < 380
            wait_for_resources(stack, count + 20)
            nodes.processes[leader].send_signal(signal.SIGCONT)
        ids = stack.wait("CREATE_COMPLETE").ids()
        assert key_ids(nodes.client("apigateway", key, leader - 1), stack) == sorted(ids.values())
        assert len(stack.events()) == 2 * len(ids) + 2 == 802
