"""Deploys the examples with the real SAM CLI, CDK and osls."""

import contextlib
import random
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from daemons import Node
from function_support import loopback_only
from harness import error_of, eventually, start_cluster
from secure_cluster import start_control_nodes
from stack_clients import (
    CdkProject,
    SamProject,
    ServerlessProject,
    expect_message,
    get_message,
    printed_url,
)

EXTRA_APIS = 60


@loopback_only
def test_sam_deploys_the_example(tmp_path, addon_env):
    with start_cluster(tmp_path / "dev.log", env=addon_env) as cluster:
        project = SamProject(tmp_path, {"AWS_ENDPOINT_URL": cluster.endpoint})
        url = printed_url(project.deploy())
        expect_message(url, "Hello")


TWO_STACKS = """
const cdk = require("aws-cdk-lib");
const app = new cdk.App();
const handler = new cdk.aws_lambda.Function(new cdk.Stack(app, "backend"), "Hello", {
  code: cdk.aws_lambda.Code.fromAsset(`${__dirname}/function`),
  runtime: cdk.aws_lambda.Runtime.NODEJS_22_X,
  handler: "hello.handler",
  timeout: cdk.Duration.seconds(30),
});
new cdk.aws_apigateway.LambdaRestApi(new cdk.Stack(app, "gateway"), "Api", { handler });
"""


@pytest.mark.slow
@loopback_only
def test_the_cdk_deploys_an_app_whose_stacks_refer_to_each_other(tmp_path, addon_env):
    with start_cluster(tmp_path / "dev.log", env=addon_env) as cluster:
        project = CdkProject(tmp_path, {"AWS_ENDPOINT_URL": cluster.endpoint})
        (project.directory / "app.js").write_text(TWO_STACKS)
        project.bootstrap()
        expect_message(printed_url(project.run("deploy", "--all", *project.deploy_flags)), "Hello")
        assert "Fn::GetStackOutput" in str(cluster.client("cloudformation").get_template(StackName="gateway"))


class Deployment:
    """A project on three control nodes with TLS and verified signatures. Its client uses a follower."""

    def __init__(self, stack, directory, project_type):
        self.nodes = nodes = stack.enter_context(start_control_nodes(directory, count=3))
        self.follower = (nodes.leader() + 1) % 3
        token = directory / "data.token"
        token.write_text(nodes.cli("cluster", "token", "create", "--role", "data")["token"])
        flags = ("--join", nodes.admin_url, "--join-token-file", token, "--limits-functions=4")
        Node(stack, directory / "data", "data", *flags).start().wait_until_ready()
        self.key = nodes.create_user("deployer", "deployer")
        environment = {"AWS_ACCESS_KEY_ID": self.key["accessKeyId"], "AWS_SECRET_ACCESS_KEY": self.key["secretAccessKey"]}
        environment |= dict.fromkeys(("AWS_CA_BUNDLE", "NODE_EXTRA_CA_CERTS"), str(nodes.ca_file))
        self.project = project_type(directory, environment | {"AWS_ENDPOINT_URL": nodes.endpoints[self.follower]})
        self.project.bootstrap()
        self.url = printed_url(self.project.deploy())

    def client(self, service):
        return self.nodes.client(service, self.key, self.follower)

    def status(self):
        return self.client("cloudformation").describe_stacks(StackName=self.project.stack)["Stacks"][0]["StackStatus"]

    def check_logs(self):
        if self.project.logs:
            output = self.project.run(*self.project.logs)
        else:
            [function] = self.client("lambda").list_functions()["Functions"]
            output = str(self.client("logs").filter_log_events(logGroupName=f"/aws/lambda/{function['FunctionName']}"))
        assert "request for /hello" in output

    def check_update(self):
        self.project.set_message("Updated")
        # Large enough for a multipart upload.
        padding = self.project.directory / "function/padding"
        padding.write_bytes(random.Random(1).randbytes(9 << 20))
        assert printed_url(self.project.deploy()) == self.url
        expect_message(self.url, "Updated")
        padding.unlink()

    def check_rollback(self):
        self.client("logs").create_log_group(logGroupName="existing")
        self.project.set_message("Failed")
        self.project.set_extra_resources({"Conflict": {"Type": "AWS::Logs::LogGroup", "Properties": {"LogGroupName": "existing"}}})
        with ThreadPoolExecutor() as threads:
            deploying = threads.submit(self.project.deploy, status=1)
            while not deploying.done():
                assert get_message(self.url) in ("Updated", "Failed")
                time.sleep(0.1)
        assert "already exists" in deploying.result()

        def is_rolled_back():
            assert self.status() == "UPDATE_ROLLBACK_COMPLETE"

        eventually(is_rolled_back)
        expect_message(self.url, "Updated")

    def check_leader_failure(self):
        # API names need not be unique, so a repeated step would leave a duplicate.
        names = [f"Extra{index:02}" for index in range(EXTRA_APIS)]
        resources = {name: {"Type": "AWS::ApiGatewayV2::Api", "Properties": {"Name": name, "ProtocolType": "HTTP"}} for name in names}
        self.project.set_extra_resources(resources)
        self.project.set_message("Resumed")
        leader = self.nodes.leader()
        self.follower = (leader + 1) % 3
        self.project.environment["AWS_ENDPOINT_URL"] = self.nodes.endpoints[self.follower]
        apis = self.client("apigatewayv2")
        with ThreadPoolExecutor() as threads:
            deploying = threads.submit(self.project.deploy)
            while not (created := apis.get_apis(MaxResults="500")["Items"]) and not deploying.done():
                time.sleep(0.02)
            self.nodes.processes[leader].kill()
            deploying.result()
        assert 0 < len(created) < EXTRA_APIS
        assert self.status() == "UPDATE_COMPLETE"
        assert sorted(api["Name"] for api in apis.get_apis(MaxResults="500")["Items"]) == names
        expect_message(self.url, "Resumed")

    def check_deletion(self):
        self.project.run(*self.project.delete)
        assert "does not exist" in error_of(self.status)[2]
        expect_message(self.url, 403, 404)
        assert self.client("lambda").list_functions()["Functions"] == self.client("apigatewayv2").get_apis()["Items"] == []
        assert self.client("logs").describe_log_groups(logGroupNamePrefix="existing")["logGroups"]


@pytest.mark.slow
@pytest.mark.parametrize("project_type", [SamProject, CdkProject, ServerlessProject])
@loopback_only
def test_life_cycle_on_a_secure_cluster(tmp_path, monkeypatch, addon_env, project_type):
    monkeypatch.setenv("SLUICE_ADDON_DIR", addon_env["SLUICE_ADDON_DIR"])
    with contextlib.ExitStack() as stack:
        deployment = Deployment(stack, tmp_path, project_type)
        expect_message(deployment.url, "Hello")
        assert deployment.project.unchanged in deployment.project.deploy()
        eventually(deployment.check_logs, timeout=90)
        deployment.check_update()
        deployment.check_rollback()
        deployment.check_leader_failure()
        deployment.check_deletion()
