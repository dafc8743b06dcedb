"""What data nodes allow across teams, and the caps on a team's request rate and function processes."""

import itertools
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from function_support import create_function, invoke
from harness import ACCOUNT, REGION, error_of, eventually
from lambda_support import definition, unique
from signing_support import deploy_iam_api, signed_status
from team_gateway import HANDLER, ROLE, proxy, start_gateway
from websocket_support import TIMEOUT, WHOAMI, WebSocketApi, call, start_backend

SOURCE = f"arn:aws:execute-api:{REGION}:{ACCOUNT}:"
ALLOW_CALLS = {"Effect": "Allow", "Action": "execute-api:*", "Resource": "*"}


@pytest.fixture(scope="module")
def gateway(tmp_path_factory):
    with start_gateway(tmp_path_factory.mktemp("requests")) as running:
        yield running


@pytest.fixture(scope="module")
def shop(gateway):
    return gateway.team()


@pytest.fixture(scope="module")
def bank(gateway):
    return gateway.team()


@pytest.fixture
def backend():
    with start_backend() as server:
        yield server


def permit(member, function, principal="apigateway.amazonaws.com", **source):
    member.client("lambda").add_permission(FunctionName=function, StatementId=unique("s"), Action="lambda:InvokeFunction", Principal=principal, **source)


def create_caller(member, *statements):
    name = unique("caller")
    key = member.gateway.nodes.create_user(name, statements=statements)
    if member.name:
        member.assign(f"user/{name}", *([f"policy/{name}"] if statements else []))
    return key


def test_another_teams_function_needs_a_policy_that_names_the_api(gateway, shop, bank):
    function = bank.create_function()
    for owner in (gateway.no_team, shop):
        owner.receive_share(f"function/{function}")
    own = bank.deploy(definition(function)), gateway.no_team.deploy(definition(function))
    foreign = [shop.adopt(definition(function)), shop.adopt(definition("${stageVariables.f}"), f=function)]
    foreign.append(shop.adopt(definition(shop.create_function(), function)))
    assert gateway.statuses(*own, *foreign) == [200, 200, 500, 500, 500]
    permit(bank, function, SourceAccount=ACCOUNT)
    permit(bank, function, SourceArn=SOURCE + "*")
    assert gateway.statuses(*own, *foreign) == [200, 200, 500, 500, 500]
    for count, api_id in enumerate(foreign, 1):
        permit(bank, function, SourceArn=f"{SOURCE}{api_id}/*")
        assert gateway.statuses(*foreign) == [200] * count + [500] * (3 - count)


def test_a_stage_calls_another_owners_function_only_while_it_is_shared(gateway, shop, bank):
    name, callers = unique("f"), (bank, gateway.no_team)
    apis = [caller.deploy(definition(name)) for caller in callers]
    create_function(shop.client("lambda"), name, {"app.py": HANDLER})
    permit(shop, name)
    assert gateway.statuses(*apis) == [500, 500]
    for caller in callers:
        caller.receive_share(f"function/{name}")
    assert gateway.statuses(*apis) == [200, 200]
    assert error_of(bank.client("lambda").get_function, FunctionName=name)[0] == 404
    assert name not in str(bank.client("lambda").list_functions())
    gateway.cli("team", "unshare", bank.name, f"function/{name}", "--force")
    assert gateway.statuses(*apis) == [500, 200]


def test_moving_a_function_or_an_api_takes_effect_without_a_deployment(gateway, shop, bank):
    function = shop.create_function()
    api_id = shop.deploy(definition(function))
    for team, moved, status in [(gateway.no_team, f"function/{function}", 500), (bank, f"function/{function}", 500), (bank, f"api/{api_id}", 200)]:
        team.assign(moved)
        assert gateway.statuses(api_id) == [status]


def test_a_role_does_not_reach_beyond_its_team(gateway, shop, bank):
    function, roles = bank.create_function(), [ROLE + shop.create_role(), ROLE + bank.create_role(), ROLE + "missing"]
    shop.receive_share(f"function/{function}")
    apis = [shop.adopt(definition(function, credentials=role)) for role in [*roles, "arn:aws:iam::*:user/*"]]
    assert gateway.statuses(*apis) == [500] * 4
    for role in roles[:2]:
        permit(bank, function, role)
    assert gateway.statuses(*apis) == [200, 500, 500, 500]


def test_credentials_and_links_work_only_while_they_are_shared(gateway, shop, backend):
    credential = gateway.create_credential(backend.url, "--for-functions")
    link = gateway.cli("vpc-link", "create", unique("link"), "--target", backend.url.removeprefix("http://"))["id"]
    apis = shop.adopt(queue_api(credential)), shop.adopt(proxy(backend.url, connectionType="VPC_LINK", connectionId=link))
    function = gateway.no_team.create_function(role=credential)
    shop.assign(f"function/{function}")
    assert gateway.statuses(*apis) == [500, 500]
    for command, status in [(["share"], 200), (["unshare", "--force"], 500)]:
        gateway.cli("team", *command, shop.name, f"credential/{credential}", f"vpc-link/{link}")
        assert gateway.statuses(*apis) == [status] * 2
        assert (invoke(shop.client("lambda"), function, {})["key"] == credential) == (status == 200)
    assert len(backend.requests) == 2


def queue_api(role):
    uri = f"arn:aws:apigateway:{REGION}:sqs:path/1/queue"
    return proxy(uri, type="aws", credentials=ROLE + role, responses={"default": {"statusCode": "200"}})


def test_the_default_credential_is_granted_per_team(gateway, bank, backend):
    team, default, foreign = gateway.team(), gateway.create_credential(backend.url, "--for-functions"), gateway.create_credential(backend.url)
    gateway.cli("account", "set", "--default-credential", default)
    apis = gateway.no_team.deploy(queue_api(foreign)), team.adopt(queue_api("any"))
    function = team.create_function()
    bank.assign(f"credential/{foreign}")
    assert gateway.statuses(*apis) == [200, 500]
    assert invoke(team.client("lambda"), function, {})["key"] != default
    team.set("--allow-default-credential")
    assert gateway.statuses(*apis) == [200, 200]
    assert invoke(team.client("lambda"), function, {})["key"] == default
    assert [f"Credential={default}/" in seen["headers"]["Authorization"] for seen in backend.requests] == [True] * 3


def test_an_iam_caller_of_another_team_needs_both_policies(gateway, shop, bank):
    callers = [create_caller(team, ALLOW_CALLS) for team in (bank, gateway.no_team, shop)] + [create_caller(shop)]
    closed = deploy_iam_api(bank.client("apigateway"))
    opened = deploy_iam_api(bank.client("apigateway"), ALLOW_CALLS | {"Principal": "*"})
    without_team = deploy_iam_api(gateway.no_team.client("apigateway"))
    gateway.wait()
    for api_id, expected in [(closed, [200, 200, 403, 403]), (opened, [200, 200, 200, 403]), (without_team, [403, 200, 403, 403])]:
        assert [signed_status(gateway.data, api_id, key) for key in callers] == expected


def test_connections_belong_to_the_apis_team(gateway, shop, bank):
    api, other = (WebSocketApi(gateway.nodes.admin_url, [gateway.data.urls["http"]], {"$default": WHOAMI}) for _ in range(2))
    # A function gets the endpoint only if it may manage the connections of some API.
    shop.assign(f"api/{other.id}")
    bank.assign(f"api/{api.id}")
    functions = {team: team.create_function(role=team.create_role()) for team in (shop, bank)}
    callers = {team: api.management(key=create_caller(team, ALLOW_CALLS)) for team in (shop, bank)}
    gateway.wait()
    with api.connect() as client:
        connection = call(client, "id")
        assert error_of(callers[shop].post_to_connection, ConnectionId=connection, Data=b"foreign")[0] == 403
        callers[bank].post_to_connection(ConnectionId=connection, Data=b"own")
        assert [invoke(team.client("lambda"), name, {"connection": connection}) for team, name in functions.items()] == [403, 200]
        assert [client.recv(TIMEOUT), client.recv(TIMEOUT)] == ["own", "hello"]


def test_a_teams_apis_share_its_rate_limit(gateway, bank, backend):
    team = gateway.team("--rate", "0.01", "--burst", "4")
    first, second, closed, other = (member.deploy(proxy(backend.url)) for member in (team, team, team, bank))
    throttle = [{"op": "replace", "path": "/*/*/throttling/rateLimit", "value": "0"}]
    team.client("apigateway").update_stage(restApiId=closed, stageName="prod", patchOperations=throttle)
    assert gateway.statuses(*[closed] * 5) == [429] * 5
    assert gateway.statuses(*[first, second] * 3, other) == [200] * 4 + [429, 429, 200]
    team.set("--rate", "none", "--burst", "none")
    assert gateway.statuses(first, second) == [200, 200]


def overlaps(member, functions):
    """Calls the functions at once, and returns whether two calls ran at the same time."""
    client = member.client("lambda")
    with ThreadPoolExecutor(len(functions)) as pool:
        spans = sorted(pool.map(lambda name: invoke(client, name, {"sleep": 0.3})["span"], functions))
    return any(later[0] < earlier[1] for earlier, later in itertools.pairwise(spans))


def test_a_teams_functions_share_its_processes(gateway, bank):
    team = gateway.team("--max-function-processes", "1")
    functions, other = [team.create_function(), team.create_function()], bank.create_function()
    gateway.wait()
    process = invoke(bank.client("lambda"), other, {})["runtime"]
    assert not overlaps(team, functions * 2)
    assert invoke(bank.client("lambda"), other, {})["runtime"] == process


@pytest.mark.slow
def test_a_changed_process_cap_applies_and_starves_no_function(gateway):
    team = gateway.team()
    busy, rare = team.create_function(), team.create_function()
    client, stop = team.client("lambda"), threading.Event()

    def expect_overlap(expected):
        assert overlaps(team, [busy] * 3) == expected

    def load():
        while not stop.is_set():
            invoke(client, busy, {"sleep": 0.2})

    eventually(lambda: expect_overlap(True))
    team.set("--max-function-processes", "1")
    eventually(lambda: expect_overlap(False))
    with ThreadPoolExecutor(3) as pool:
        loads = [pool.submit(load) for _ in range(3)]
        try:
            invoke(client, busy, {})
            assert "span" in invoke(client, rare, {})
        finally:
            stop.set()
    assert [one.exception() for one in loads] == [None] * 3
    team.set("--max-function-processes", "0")
    assert "Rate Exceeded" in eventually(lambda: error_of(client.invoke, FunctionName=rare))[2]


@pytest.mark.slow
def test_a_data_node_enforces_teams_from_its_saved_configuration(tmp_path, backend):
    with start_gateway(tmp_path) as gateway:
        apis = [team.deploy(proxy(backend.url)) for team in (gateway.team("--denied-networks", "127.0.0.0/8"), gateway.team())]
        gateway.wait()
        gateway.data.process.terminate()
        gateway.data.process.wait()
        gateway.nodes.processes[0].kill()
        gateway.data.start().wait_until_ready()
        assert [gateway.call(api_id).status for api_id in apis] == [500, 200]
