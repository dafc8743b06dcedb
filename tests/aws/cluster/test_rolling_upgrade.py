"""A production cluster of release 0.3.0 with teams and stacks is upgraded, rolled back and upgraded again, as the manual describes."""

import contextlib
import os
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness import error_of, eventually, request
from production_cluster import start_production
from stack_support import Stack, failing, function, mock_api, ref, resource

pytestmark = pytest.mark.slow

HOLD = "max_feature_level = 3\n"


def application(version):
    """An HTTP API whose function responds with `version`, and a table in the outside service."""
    key = {"KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}], "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}]}
    return {
        "Table": resource("DynamoDB::Table", BillingMode="PAY_PER_REQUEST", **key),
        "Function": function(version),
        "Api": resource("ApiGatewayV2::Api", Name=ref("AWS::StackName"), ProtocolType="HTTP", Target={"Fn::GetAtt": ["Function", "Arn"]}),
        "Permission": resource("Lambda::Permission", FunctionName=ref("Function"), Action="lambda:InvokeFunction", Principal="apigateway.amazonaws.com"),
    }


class Company:
    """Two teams with a stack each, and a stack of the platform that imports an output of the first team."""

    def __init__(self, cluster):
        self.cluster, self.version = cluster, 0
        self.shop, self.bank = cluster.member("--allow-default-credential", "--allow-relay"), cluster.member()
        outputs = {"Api": {"Value": ref("Api"), "Export": {"Name": "shop-api"}}}
        self.store = Stack(self.shop.client("cloudformation"), Outputs=outputs).create(application(0))
        self.ledger = Stack(self.bank.client("cloudformation")).create(mock_api("0"))
        self.platform = Stack(cluster.client("cloudformation")).create(self.platform_resources())
        self.store_ids, self.ledger_api = self.store.ids(), self.ledger.ids()["Api"]
        self.assert_serves_its_version()

    def platform_resources(self):
        return {"Key": resource("ApiGateway::ApiKey", Name=f"key-{self.version}", Description={"Fn::ImportValue": "shop-api"})}

    def versions_on(self, node):
        responses = [self.cluster.invoke(self.store_ids["Api"], "/", node=node), self.cluster.invoke(self.ledger_api, "/prod/", node=node)]
        assert [response.status for response in responses] == [200, 200], [response.body for response in responses]
        return [int(response.body) for response in responses]

    def assert_serves_its_version(self):
        def is_current():
            assert [self.versions_on(node) for node in range(2)] == [[self.version, 0]] * 2

        eventually(is_current, timeout=60)

    def assert_teams_are_separate(self):
        for member, stack in [(self.shop, self.store), (self.bank, self.ledger)]:
            assert [one["StackName"] for one in member.client("cloudformation").describe_stacks()["Stacks"]] == [stack.name]
        assert error_of(self.bank.client("apigatewayv2").get_api, ApiId=self.store_ids["Api"])[0] == 404
        assert error_of(self.shop.client("apigateway").get_rest_api, restApiId=self.ledger_api)[0] == 404

    @contextlib.contextmanager
    def deploying(self):
        """Starts two updates, and one that must roll back. Afterwards, checks their results."""
        self.version += 1
        self.store.update(application(self.version), expected=None)
        self.ledger.update(mock_api("0") | {"Key": resource("ApiGateway::ApiKey"), "Check": failing("Key")}, expected=None)
        self.platform.update(self.platform_resources(), expected=None)
        yield
        self.store.wait("UPDATE_COMPLETE")
        self.ledger.wait("UPDATE_ROLLBACK_COMPLETE")
        self.platform.wait("UPDATE_COMPLETE")
        assert self.store.ids() == self.store_ids
        assert [key["name"] for key in self.cluster.client("apigateway").get_api_keys()["items"]] == [f"key-{self.version}"]
        self.assert_serves_its_version()
        self.assert_teams_are_separate()

    @contextlib.contextmanager
    def traffic(self):
        """Calls both teams' APIs on each data node that is ready, as a load balancer would. Any failed request fails the test."""
        stop = threading.Event()

        def is_ready(node):
            with contextlib.suppress(OSError):
                return request(f"{self.cluster.ready['operations'][node]}/readyz").status == 200

        def send(node):
            served = []
            while not stop.wait(0.2):
                if is_ready(node):
                    served.append(self.versions_on(node)[0])
            return served

        with ThreadPoolExecutor() as pool:
            senders = [pool.submit(send, node) for node in range(2)]
            try:
                yield
            finally:
                stop.set()
            for served in (sender.result() for sender in senders):
                assert served == sorted(served) and len(set(served)) > self.version / 2

    def roll(self, programs, version, hold):
        """Installs a release, and restarts one node at a time while the stacks are updated."""
        for machine in self.cluster.machines:
            machine.install(programs)
            settings = machine.etc / "control.toml"
            settings.write_text((HOLD if hold else "") + settings.read_text().replace(HOLD, ""))
        for node in range(3):
            # The leader is restarted, so that a successor with either release takes over its stack operations.
            self.cluster.cli("cluster", "transfer-leader", self.cluster.address("control", node))
            assert self.cluster.leader() == node
            with self.deploying():
                self.cluster.restart("control", node)
        for node in range(2):
            assert level(self.cluster) == 3
            with self.deploying():
                self.cluster.restart("data", node)

        def has_version():
            assert [node["version"] for node in self.cluster.cli("node", "list")["items"]] == [version] * 5

        eventually(has_version)


def level(cluster):
    return cluster.cli("cluster", "status")["level"]


def test_teams_deploy_and_serve_throughout_an_upgrade_and_a_rollback(tmp_path, moto_url, addon_env):
    released = Path(os.environ.get("SLUICE_CACHE", ""), "release-0.3.0")
    if not (released / "sluice-control").exists():
        pytest.skip("release 0.3.0 is not built; tests/run.sh --all builds it")
    with start_production(tmp_path, moto_url, addon_env, released) as cluster:
        company = Company(cluster)
        current = cluster.run("--version").stdout.split()[1]
        with company.traffic():
            company.roll(None, current, hold=True)
            assert level(cluster) == 3
            company.roll(released, "0.3.0", hold=False)
            company.roll(None, current, hold=False)

            def import_has_become_a_share():
                assert level(cluster) > 3
                shares = {item["id"]: item["sharedWith"] for item in cluster.cli("team", "objects", "--all")["items"] if item["sharedWith"]}
                assert shares == {company.store.id.rsplit("/", 1)[1]: ["none"]}

            eventually(import_has_become_a_share, timeout=60)
            with company.deploying():
                cluster.change_leader()
        for stack in (company.platform, company.store, company.ledger):
            stack.delete()
        assert cluster.cli("api", "list")["items"] == cluster.cli("function", "list")["items"] == []
        assert company.store_ids["Table"] not in cluster.client("dynamodb").list_tables()["TableNames"]
