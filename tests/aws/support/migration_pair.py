"""A source and a target of repeated migrations, which a test changes between the runs."""

import contextlib
import functools
import json
import subprocess
import uuid

import pytest
from aws_proxy import aws_proxy
from call_gate import call_gate
from daemons import Node
from deployed import add_route, patch
from harness import SLUICE, Cluster, eventually, request, start_cluster
from migrate_support import run


class Report:
    """The JSON output of a run."""

    def __init__(self, done):
        self.status = done.returncode
        self.text = done.stdout + done.stderr
        report = json.loads(done.stdout or "{}")
        self.items = {item["id"]: item for item in report.get("items", [])}
        self.effects = {name: item["effect"] for name, item in self.items.items()}
        self.diagnostics = report.get("diagnostics", [])

    def message(self, object_id, code):
        """Returns the text of the diagnostics with this code, of which the object must have one."""
        found = [f"{one['at']} {one['message']}" for one in self.diagnostics if one["code"] == code and one["at"].split()[1] == object_id]
        assert found, f"{object_id} has no {code}: {self.text}"
        return "\n".join(found)


class Side:
    """Changes one REST API and its plans and keys, in the source or in the target."""

    def __init__(self, cluster, api_id=None):
        self.cluster = cluster
        self.client = cluster.client("apigateway")
        self.api_id = api_id

    def create_api(self, *stages):
        """Deploys `GET /keyed`, which requires a key, and `GET /admin`, which does not."""
        self.api_id = self.client.create_rest_api(name="shop")["id"]
        self.add_route("keyed", apiKeyRequired=True)
        self.add_route("admin")
        for stage in stages:
            self.deploy(stage)

    def add_route(self, part, **method):
        add_route(self.client, self.client.get_rest_api(restApiId=self.api_id), part, **method)

    def deploy(self, stage="prod"):
        self.client.create_deployment(restApiId=self.api_id, stageName=stage)

    def protect_admin(self):
        [resource] = [one["id"] for one in self.client.get_resources(restApiId=self.api_id)["items"] if one["path"] == "/admin"]
        self.client.update_method(restApiId=self.api_id, resourceId=resource, httpMethod="GET", patchOperations=replacements(apiKeyRequired="true"))
        self.deploy()

    def set_stage(self, stage="prod", **fields):
        self.client.update_stage(restApiId=self.api_id, stageName=stage, patchOperations=replacements(**fields))

    def create_plan(self, *stages, **settings):
        return self.client.create_usage_plan(name="plan", apiStages=[{"apiId": self.api_id, "stage": one} for one in stages], **settings)["id"]

    def set_plan(self, plan, **fields):
        self.client.update_usage_plan(usagePlanId=plan, patchOperations=replacements(**fields))

    def edit_stages(self, plan, operation, stage):
        self.client.update_usage_plan(usagePlanId=plan, patchOperations=[patch(operation, "/apiStages", f"{self.api_id}:{stage}")])

    def delete_plan(self, plan):
        for one in self.client.get_usage_plan(usagePlanId=plan).get("apiStages", []):
            self.edit_stages(plan, "remove", one["stage"])
        self.client.delete_usage_plan(usagePlanId=plan)

    def create_key(self, *plans, value=None, enabled=True):
        created = self.client.create_api_key(name="key", enabled=enabled, value=value or uuid.uuid4().hex)
        key = {"id": created["id"], "value": created["value"]}
        for plan in plans:
            self.join(key, plan)
        return key

    def set_key(self, key, **fields):
        self.client.update_api_key(apiKey=key["id"], patchOperations=replacements(**fields))

    def delete_key(self, key):
        self.client.delete_api_key(apiKey=key["id"])

    def recreate_key(self, key, *plans):
        self.delete_key(key)
        return self.create_key(*plans, value=key["value"], enabled=key.get("enabled", True))

    def join(self, key, plan):
        self.client.create_usage_plan_key(usagePlanId=plan, keyId=key["id"], keyType="API_KEY")

    def leave(self, key, plan):
        self.client.delete_usage_plan_key(usagePlanId=plan, keyId=key["id"])

    def members(self, plan):
        return {key["id"] for key in self.client.get_usage_plan_keys(usagePlanId=plan, limit=500)["items"]}

    def status(self, key=None, path="/prod/keyed"):
        return self.cluster.invoke(self.api_id, path, headers={"x-api-key": key["value"]} if key else None).status


def replacements(**fields):
    """Returns patch operations. An underscore in a name stands for a slash."""
    return [patch("replace", "/" + name.replace("_", "/"), value) for name, value in fields.items()]


class Pair:
    """The source `aws` behind its relay `proxy`, and the target `local`."""

    def __init__(self, source, target, proxy, stages):
        self.proxy = proxy
        self.aws = Side(source)
        self.aws.create_api(*stages)
        self.local = Side(target, self.aws.api_id)
        self.stage_id = f"{self.aws.api_id}/prod"
        self.is_plaintext = target.endpoint.startswith("http://")

    @functools.cached_property
    def admin(self):
        return pytest.importorskip("admin_grpc").PlaintextClient(self.local.cluster)

    def run(self, *flags):
        return Report(run(self.local.cluster, "--endpoint-url", self.proxy.url, "-o", "json", *flags))

    def dry_run(self, *flags):
        before = self.is_plaintext and self.admin.last_write()
        report = self.run("--dry-run", *flags)
        assert before == (self.is_plaintext and self.admin.last_write())
        return report

    def migrate(self, *flags, status=0, valid=()):
        """Makes a dry run and then a real one, which must agree. The `valid` keys must have access after each of its writes."""
        planned = self.dry_run(*flags)
        report = self.run_in_steps(*flags, after_write=lambda: self.expect(200, *valid)) if valid else self.run(*flags)
        assert report.status == status, report.text
        assert (planned.status, planned.effects) == (report.status, report.effects), planned.text + report.text
        return report

    def run_in_steps(self, *flags, after_write=lambda: None, writes_max=None):
        """Pauses the CLI after each write, until the data node serves it and `after_write` has run.

        Kills the CLI after `writes_max` writes, and then returns `None`.
        """
        writes = [self.admin.last_write()]

        def before_call():
            if (write := self.admin.last_write()) == writes[-1]:
                return True
            writes.append(write)
            is_last = len(writes) - 1 == writes_max
            if is_last:
                process.kill()
            self.admin.wait_until_served()
            after_write()
            return not is_last

        with call_gate(self.local.cluster.ready["admin"][0], before_call) as url:
            command = [SLUICE, "--control", url, "--timeout=60s", "-o", "json", "migrate", "aws", "--endpoint-url", self.proxy.url, *flags]
            with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
                try:
                    output = process.communicate(timeout=180)
                finally:
                    process.kill()
        is_killed = len(writes) - 1 == writes_max
        before_call()
        return None if is_killed else Report(subprocess.CompletedProcess(command, process.returncode, *output))

    def expect(self, status, *keys, path="/prod/keyed"):
        """Checks the target's response to each key, or to a request without one."""

        def check():
            assert [self.local.status(key, path) for key in keys or [None]] == [status] * max(len(keys), 1), keys

        if self.is_plaintext:
            self.admin.wait_until_served()
        eventually(check, timeout=0 if self.is_plaintext else 30)


def reset(cluster):
    assert request(f"{cluster.endpoint}/_sluice/reset", "POST").status == 200
    return cluster


def start_source(directory):
    return start_cluster(directory / "source.log", "--control-nodes", "1", "--data-nodes", "1")


@contextlib.contextmanager
def migration_pair(source, target, stages=("prod",)):
    """Empties the source, and creates an API in it."""
    with aws_proxy(reset(source).endpoint) as proxy:
        yield Pair(source, target, proxy, stages)
        assert None not in proxy.scopes


class DaemonCluster(Cluster):
    """One control node and one data node, which runs no functions by default."""

    def __init__(self, stack, directory):
        self.control = Node(stack, directory / "control", "control", "--development")
        self.data = Node(stack, directory / "data", "data", "--follow", self.control.urls["admin"], "--cores=1")
        super().__init__({"admin": [self.control.urls["admin"]], "management": [self.control.urls["http"]], "gateway": [self.data.urls["http"]]})

    def start(self, *control_flags):
        self.control.start("--bootstrap", "--plaintext", *control_flags).wait_until_ready()
        self.data.start().wait_until_ready()
        return self

    def use_programs(self, directory):
        for node in (self.control, self.data):
            node.command[0] = directory / node.command[0].name

    def restart(self, *data_flags):
        self.data.kill()
        self.control.kill()
        self.control.start().wait_until_ready()
        self.data.start(*data_flags).wait_until_ready()
