"""What an operator can set and see while a custom resource's function does not respond."""

import contextlib

from daemons import Node
from harness import Cluster
from stack_support import Stack, function, ref


def test_the_default_timeout_can_be_set_and_events_name_the_function(tmp_path):
    with contextlib.ExitStack() as nodes:
        control = Node(nodes, tmp_path / "control", "control", "--development", "--custom-resource-timeout=1s")
        control.start("--bootstrap", "--plaintext").wait_until_ready()
        data = Node(nodes, tmp_path / "data", "data", "--follow", control.urls["admin"], "--cores=1", "--limits-functions=2")
        data.start().wait_until_ready()
        cluster = Cluster({"admin": [control.urls["admin"]], "management": [control.urls["http"]], "gateway": [data.urls["http"]]})
        client = cluster.client("cloudformation")
        Stack(client).create({"Fn": function("", FunctionName="silent")})
        arn = cluster.client("lambda").get_function_configuration(FunctionName="silent")["FunctionArn"]

        def reasons(token, **properties):
            stack = Stack(client, Parameters={"Token": {"Type": "String", "NoEcho": True, "Default": arn}})
            stack.create({"Seed": {"Type": "Custom::Seed", "Properties": {"ServiceToken": token, **properties}}}, "ROLLBACK_FAILED")
            return {event["ResourceStatus"]: event.get("ResourceStatusReason") for event in stack.events() if event["LogicalResourceId"] == "Seed"}

        found = reasons(arn)
        for step in ("CREATE", "DELETE"):
            assert "up to 1 s" in found[f"{step}_IN_PROGRESS"] and "`sluice function logs silent`" in found[f"{step}_IN_PROGRESS"]
            assert "did not receive a response" in found[f"{step}_FAILED"]
        found = reasons(ref("Token"), ServiceTimeout=2)
        assert "up to 2 s" in found["CREATE_IN_PROGRESS"] and "silent" not in str(found)


def test_dev_has_the_default_of_aws(cluster):
    code = "import cfnresponse\ndef handler(event, context):\n    cfnresponse.send(event, context, 'SUCCESS', {}, 'id')\n"
    seed = {"Type": "Custom::Seed", "Properties": {"ServiceToken": {"Fn::GetAtt": ["Fn", "Arn"]}}}
    stack = Stack(cluster.client("cloudformation")).create({"Fn": function("", Code={"ZipFile": code}), "Seed": seed})
    assert "Seed: Waiting up to 3600 s" in stack.reasons()
    stack.delete()
