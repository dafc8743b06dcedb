"""A function's queued events, credential and `@connections` URL stay with its owner."""

import json

import pytest
from function_support import create_function, invoke
from harness import REGION, error_of, eventually, request
from lambda_support import definition, unique
from team_gateway import ROLE, proxy, start_gateway
from websocket_support import WHOAMI, WebSocketApi, start_backend

HANDLER = """
import os, time
def handler(event, context):
    if "log" in event:
        with open(event["log"], "a") as log:
            print(event["mark"], file=log)
        while not os.path.exists(event["gate"]):
            time.sleep(0.05)
    return os.environ.get("AWS_ENDPOINT_URL_APIGATEWAYMANAGEMENTAPI")
"""
ASYNCHRONOUS = {
    "type": "aws",
    "requestParameters": {"integration.request.header.X-Amz-Invocation-Type": "'Event'"},
    "responses": {"default": {"statusCode": "202"}},
}


@pytest.fixture(scope="module")
def gateway(tmp_path_factory):
    with start_gateway(tmp_path_factory.mktemp("functions")) as running:
        yield running


@pytest.fixture
def backend():
    with start_backend() as server:
        yield server


def create_serial_function(member, name, **settings):
    """Creates a function that runs one event at a time."""
    create_function(member.client("lambda"), name, {"app.py": HANDLER}, Timeout=300, **settings)
    member.client("lambda").put_function_concurrency(FunctionName=name, ReservedConcurrentExecutions=1)
    return name


class Events:
    """Sends events that record their start and then wait for `release`."""

    def __init__(self, directory):
        self.log, self.gate = directory / "log", directory / "gate"
        self.log.touch()

    def send(self, member, function, mark):
        payload = json.dumps({"log": str(self.log), "gate": str(self.gate), "mark": mark})
        assert member.client("lambda").invoke(FunctionName=function, InvocationType="Event", Payload=payload)["StatusCode"] == 202

    def release(self):
        self.gate.touch()

    def wait_for(self, mark):
        """Returns the marks of all started events, once they include `mark`."""

        def read():
            marks = self.log.read_text().split()
            assert mark in marks
            return marks

        return eventually(read, timeout=60)


@pytest.fixture
def events(tmp_path):
    events = Events(tmp_path)
    yield events
    events.release()


def test_a_team_without_processes_cannot_queue_events(gateway):
    team = gateway.team("--max-function-processes", "0")
    function = team.create_function()
    assert "Rate Exceeded" in error_of(team.client("lambda").invoke, FunctionName=function, InvocationType="Event")[2]


@pytest.mark.parametrize("change", ["move", "delete", "restore", "create again"])
def test_a_queued_event_does_not_run_for_the_next_owner_of_the_name(gateway, events, tmp_path, change):
    bank, successor = gateway.team(), gateway.no_team
    if change == "create again":
        successor = bank
    gateway.cli("cluster", "backup", tmp_path / "backup")
    function = create_serial_function(bank, unique("refund"))
    gateway.wait()
    events.send(bank, function, "running")
    events.wait_for("running")
    events.send(bank, function, "queued")
    if change == "move":
        successor.assign(f"function/{function}")
    else:
        if change != "restore":
            bank.client("lambda").delete_function(FunctionName=function)
        else:
            gateway.cli("cluster", "restore", tmp_path / "backup", "--yes")
        create_serial_function(successor, function, variables={"OWNER": "successor"})
    gateway.wait()
    events.send(successor, function, "own")
    events.release()
    assert events.wait_for("own") == ["running", "own"]


def test_a_function_with_pending_events_moves_only_by_force(gateway, events):
    bank = gateway.team()
    busy, idle = (create_serial_function(bank, unique("refund")) for _ in range(2))
    gateway.wait()
    events.send(bank, busy, "running")
    events.wait_for("running")

    def is_refused():
        assert "pending events" in gateway.nodes.run("team", "assign", "none", f"function/{busy}", "--dry-run").stderr

    eventually(is_refused)
    gateway.cli("team", "assign", "none", f"function/{idle}")
    events.release()
    eventually(lambda: gateway.cli("team", "assign", "none", f"function/{busy}"))


def test_a_waiting_call_starts_no_process_once_another_owner_has_the_name(gateway, events):
    shop = gateway.team("--max-function-processes", "1")
    busy, function, last = (create_serial_function(shop, unique("f")) for _ in range(3))
    gateway.wait()
    events.send(shop, busy, "running")
    events.wait_for("running")
    events.send(shop, function, "waiting")
    shop.client("lambda").delete_function(FunctionName=function)
    create_serial_function(gateway.no_team, function, variables={"OWNER": "successor"})
    gateway.wait()
    events.send(shop, last, "last")
    events.release()
    assert events.wait_for("last") == ["running", "last"]


def test_a_team_cannot_fill_the_queue_for_other_owners(gateway, events):
    shop, bank = gateway.team(), gateway.team()
    function = create_serial_function(shop, unique("f"))
    document = definition(function, **ASYNCHRONOUS)
    document["paths"]["/pets/{id}"]["x-amazon-apigateway-any-method"]["responses"] = {"202": {"description": "accepted"}}
    headers = {"Host": f"{shop.deploy(document)}.execute-api.localhost"}
    others = {member: create_serial_function(member, unique("f")) for member in (bank, gateway.no_team)}
    gateway.wait()
    events.send(shop, function, "running")
    events.wait_for("running")
    for size in (8 << 20, 1 << 20, 1 << 17):
        body = json.dumps("x" * (size - 2))
        statuses = (request(gateway.data.urls["http"] + "/prod/pets/7", "POST", body, headers).status for _ in range(9))
        assert 500 in statuses
    for member, name in others.items():
        response = member.client("lambda").invoke(FunctionName=name, InvocationType="Event", Payload=json.dumps("x" * (1 << 18)))
        assert response["StatusCode"] == 202


def test_a_connections_url_does_not_work_for_the_next_owner_of_the_name(gateway):
    shop = gateway.team()
    api = WebSocketApi(gateway.nodes.admin_url, [gateway.data.urls["http"]], {"$default": WHOAMI})
    shop.assign(f"api/{api.id}")
    function = create_serial_function(shop, unique("f"), role=shop.create_role())
    gateway.wait()
    url = invoke(shop.client("lambda"), function, {}) + "/@connections/unknown"
    assert request(url).status == 410
    gateway.no_team.assign(f"function/{function}")
    gateway.wait()
    assert request(url).status == 403


def create_external_function(gateway, url, credential):
    name = unique("remote")
    gateway.cli("function", "create", name, "--endpoint", url, "--credential", credential)
    return name


def test_a_shared_credential_signs_nothing_that_could_reveal_its_secrets(gateway, backend):
    shop, credential = gateway.team(), gateway.create_credential(f"{backend.url}/aws")
    gateway.cli("team", "share", shop.name, f"credential/{credential}")
    uri = f"arn:aws:apigateway:{REGION}:sts:action/GetSessionToken"
    sts = proxy(uri, type="aws", credentials=ROLE + credential, responses={"default": {"statusCode": "200"}})
    functions = [create_external_function(gateway, f"{backend.url}/{path}", credential) for path in ("own", "aws")]
    calls = [definition(name, type="aws", responses={"default": {"statusCode": "200"}}) for name in functions]
    apis = [gateway.no_team.deploy(document) for document in [sts, *calls]]
    shop.assign(*(f"api/{api_id}" for api_id in apis), *(f"function/{name}" for name in functions))
    assert gateway.statuses(*apis) == [500, 500, 200]
    assert "shared by another owner" in error_of(shop.client("lambda").invoke, FunctionName=functions[0])[2]
    assert len(backend.requests) == 1
    rejected = gateway.nodes.run("api", "deploy", apis[0], "--stage", "new")
    assert rejected.returncode != 0 and "shared by another owner" in rejected.stdout + rejected.stderr

    shop.assign(f"credential/{credential}")
    assert gateway.statuses(*apis) == [200] * 3


def test_direct_and_test_invocations_of_an_external_function_are_signed(gateway, backend):
    shop, credential = gateway.team(), gateway.create_credential(backend.url)
    function = create_external_function(gateway, backend.url, credential)
    api_id = gateway.no_team.deploy(definition(function, type="aws", responses={"default": {"statusCode": "200"}}))
    apigateway = gateway.no_team.client("apigateway")
    resource = next(item["id"] for item in apigateway.get_resources(restApiId=api_id)["items"] if item["path"] == "/pets/{id}")
    assert apigateway.test_invoke_method(restApiId=api_id, resourceId=resource, httpMethod="ANY", pathWithQueryString="/pets/7")["status"] == 200
    assert invoke(gateway.no_team.client("lambda"), function, {"a": 1}) == {"a": 1}
    shop.assign(f"function/{function}", f"credential/{credential}")
    assert invoke(shop.client("lambda"), function, {"a": 2}) == {"a": 2}
    assert [f"Credential={credential}/" in seen["headers"]["Authorization"] for seen in backend.requests] == [True] * 3
