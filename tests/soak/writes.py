"""Changes the configuration through AWS's management API, and verifies every acknowledged change.

A writer deletes an object only after it has seen it in each control node's own copy of the state, so a deletion cannot hide
a lost write. It deletes as many objects as it creates, so the size of the configuration is constant.
"""

import contextlib
import itertools
import time

import boto3
from apis import FIRST_VERSION
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError
from cluster import TIMEOUT, running
from harness import eventually
from report import CheckError
from traffic import Gateway, ProcessKilledError, WebSocket, calling

AUDIT_INTERVAL = 20
RETRIES = 20
# boto3's pool has no idle timeout. Without retries, a call fails if it is sent just as the node closes the connection, after 130 s.
POOL_IDLE_SECONDS = 90


class UnknownOutcomeError(Exception):
    """A kill interrupted the call."""


class Management:
    """Sends each call to a random running control node, without the SDK's retries."""

    def __init__(self, soak, service, name):
        self.soak, self.random = soak, soak.random_for(name)
        session, key = boto3.Session(), soak.apis.access_key
        self._clients = {
            node: session.client(
                service,
                endpoint_url=f"https://{node.addresses['http']}",
                verify=str(soak.cluster.ca_file),
                aws_access_key_id=key["accessKeyId"],
                aws_secret_access_key=key["secretAccessKey"],
                config=Config(retries={"total_max_attempts": 1}, read_timeout=2 * TIMEOUT, proxies={}),
            )
            for node in soak.cluster.control
        }
        self._last_used = dict.fromkeys(self._clients, time.monotonic())

    def _call(self, operation, arguments):
        process = self.random.choice(running(self.soak.cluster.control))
        if time.monotonic() - self._last_used[process.node] > POOL_IDLE_SECONDS:
            self._clients[process.node].close()
        self._last_used[process.node] = time.monotonic()
        try:
            return getattr(self._clients[process.node], operation)(**arguments)
        except BotoCoreError as error:
            if not process.is_killed:
                self.soak.report.fail(f"{process.node.name}: {operation}: {error!r}")
            self.soak.report.count("management calls in flight on a killed node")
            raise UnknownOutcomeError from error
        except ClientError as error:
            status = error.response["ResponseMetadata"]["HTTPStatusCode"]
            if status < 500:
                raise
            self.soak.report.fail(f"{process.node.name}: {status}: {error}")
            raise UnknownOutcomeError from error

    def call(self, operation, recover=None, repeated=None, **arguments):
        """Repeats a call until its outcome is known.

        After an unknown outcome, `recover` returns the result if the call was applied. Alternatively, `repeated` is the error
        code with which a second application fails.
        """
        for attempt in range(RETRIES):
            try:
                return (attempt > 0 and recover and recover()) or self._call(operation, arguments)
            except UnknownOutcomeError:
                time.sleep(0.2)
            except ClientError as error:
                if attempt > 0 and error.response["Error"]["Code"] == repeated:
                    return None
                raise CheckError(str(error)) from error
        raise CheckError(f"{operation} failed {RETRIES} times")

    def write(self, operation, **arguments):
        result = self.call(operation, **arguments)
        self.soak.report.count("acknowledged writes")
        return result


class Writer:
    """Creates objects of one kind, and deletes the oldest."""

    id_field = "id"

    def __init__(self, soak, size, list_command):
        self.soak, self.size, self.list_command = soak, size, list_command
        # For each object's ID, oldest first: the control nodes on which an audit has found it.
        self.objects = {}
        self.preexisting = self._list(soak.cluster.control[0], ())
        self.last_audit = time.monotonic()

    def step(self):
        self.create()
        # Two deletions for each creation remove the surplus that accumulates while a control node is down.
        for oldest, nodes in list(self.objects.items())[:2]:
            if len(self.objects) > self.size and len(nodes) == len(self.soak.cluster.control):
                del self.objects[oldest]
                self.delete(oldest)
        if time.monotonic() > self.last_audit + AUDIT_INTERVAL and not self.soak.kill_is_near.is_set():
            self.audit()

    def is_audited(self, object_id: str) -> bool:
        return True

    def _list(self, node, flags):
        items = self.soak.cluster.cli(*self.list_command, "--all", *flags, node=node)["items"]
        return {item[self.id_field] for item in items if self.is_audited(item[self.id_field])}

    def audit(self):
        """Compares each running control node's own copy with the acknowledged writes."""
        self.last_audit = time.monotonic()

        def is_equal(process):
            with calling(process, "list"):
                found = self._list(process.node, ["--stale"])
            expected = self.preexisting | set(self.objects)
            difference = f"missing: {sorted(expected - found)}, unexpected: {sorted(found - expected)}"
            assert found == expected, f"{process.node.name}: `sluice {' '.join(self.list_command)}`: {difference}"
            for nodes in self.objects.values():
                nodes.add(process.node)
            self.soak.report.count("audits of control nodes")

        wait_on_each(self.soak.cluster.control, is_equal)


def wait_on_each(nodes, check):
    for process in running(nodes):
        with contextlib.suppress(ProcessKilledError):
            eventually(lambda process=process: check(process), TIMEOUT)


class KeyWriter(Writer):
    def __init__(self, soak):
        super().__init__(soak, 50, ("key", "list"))
        self.management = Management(soak, "apigateway", "keys")
        self.numbers = itertools.count()
        self.values, self.deleted_values = {}, []

    def create(self):
        name = f"key-{next(self.numbers):08}"
        value = f"{name}-0123456789"

        def recover():
            return next(iter(self.management.call("get_api_keys", nameQuery=name)["items"]), None)

        key_id = self.management.write("create_api_key", recover=recover, name=name, value=value, enabled=True)["id"]
        self.objects[key_id], self.values[key_id] = set(), value
        membership = {"usagePlanId": self.soak.apis.plan_id, "keyId": key_id, "keyType": "API_KEY"}
        self.management.write("create_usage_plan_key", repeated="ConflictException", **membership)
        self._expect_status([value], 200)

    def delete(self, key_id):
        self.management.write("delete_api_key", repeated="NotFoundException", apiKey=key_id)
        self.deleted_values.append(self.values.pop(key_id))
        self._expect_status(self.deleted_values[-1:], 403)

    def _expect_status(self, values, expected):
        def check(process):
            with contextlib.closing(Gateway(self.soak.apis, process)) as gateway:
                for value in values:
                    # A new key has no quota credits on the node, so it gets 429 while there is no leader.
                    status = gateway.request("rest", "POST", "/keyed", b"{}", {"x-api-key": value}, (200, 403, 429)).status
                    assert status == expected, f"{process.node.name}: expected {expected} for the key {value}, found {status}"

        wait_on_each(self.soak.cluster.data, check)

    def check_data_nodes(self):
        self._expect_status(self.values.values(), 200)
        self._expect_status(self.deleted_values, 403)


class DeploymentWriter(Writer):
    """Points the route `version` of one API at a new backend path, and deploys the API."""

    def __init__(self, soak, api):
        super().__init__(soak, 20, ("deployment", "list", api))
        self.api, self.version = api, FIRST_VERSION

    def create(self):
        number = self.version + 1
        deployment_id = self.deploy(f"{self.soak.apis.backend}/version/{number}", str(number))
        self.objects[deployment_id], self.version = set(), number
        self.check_data_nodes()

    def check_data_nodes(self):
        def check(process):
            found = self.served_version(process)
            assert found == self.version, f"{process.node.name}: expected version {self.version} of the {self.api} API, found {found}"

        wait_on_each(self.soak.cluster.data, check)

    def served_version(self, process):
        if self.api == "websocket":
            with contextlib.closing(WebSocket(self.soak.apis, process)) as socket:
                return socket.version()
        with contextlib.closing(Gateway(self.soak.apis, process)) as gateway:
            return gateway.version(self.api)


class RestDeploymentWriter(DeploymentWriter):
    def __init__(self, soak):
        super().__init__(soak, "rest")
        self.management = Management(soak, "apigateway", self.api)
        self.target = {"restApiId": soak.apis.ids[self.api]}
        resources = self.management.call("get_resources", **self.target)["items"]
        self.method = {"resourceId": next(item["id"] for item in resources if item["path"] == "/version"), "httpMethod": "GET"}

    def deploy(self, uri, description):
        patch = [{"op": "replace", "path": "/uri", "value": uri}]
        self.management.write("update_integration", **self.target, **self.method, patchOperations=patch)

        def recover():
            items = self.management.call("get_deployments", **self.target, limit=500)["items"]
            return next((item for item in items if item.get("description") == description), None)

        return self.management.write("create_deployment", recover=recover, **self.target, stageName="prod", description=description)["id"]

    def delete(self, deployment_id):
        self.management.write("delete_deployment", repeated="NotFoundException", **self.target, deploymentId=deployment_id)


class V2DeploymentWriter(DeploymentWriter):
    def __init__(self, soak, api):
        super().__init__(soak, api)
        self.management = Management(soak, "apigatewayv2", api)
        self.target = {"ApiId": soak.apis.ids[api]}
        integrations = self.management.call("get_integrations", **self.target)["Items"]
        self.integration_id = next(item["IntegrationId"] for item in integrations if "/version/" in item.get("IntegrationUri", ""))

    def deploy(self, uri, description):
        self.management.write("update_integration", **self.target, IntegrationId=self.integration_id, IntegrationUri=uri)

        def recover():
            items = self.management.call("get_deployments", **self.target)["Items"]
            return next((item for item in items if item.get("Description") == description), None)

        arguments = {**self.target, "StageName": "prod", "Description": description}
        return self.management.write("create_deployment", recover=recover, **arguments)["DeploymentId"]

    def delete(self, deployment_id):
        self.management.write("delete_deployment", repeated="NotFoundException", **self.target, DeploymentId=deployment_id)
