"""`sluice deployment diff` marks the changes that break clients, and counts the requests that they concern."""

import json

import pytest
from breaking_cases import CASES, KEY, http, rest, socket
from deployed import backend
from harness import eventually, start_cluster
from lambda_support import unique
from production_cluster import start_production
from websockets.sync.client import connect

BREAKING = 7
PROD = {"prod": {"deploy": True}}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """Not the shared cluster: the cases and other tests' APIs together would exceed one page of a list."""
    with start_cluster(tmp_path_factory.mktemp("cluster") / "dev.log", "--control-nodes", "1", "--data-nodes", "1") as running:
        yield running


@pytest.fixture
def own_cluster(tmp_path_factory, moto_url, addon_env):
    """Not the shared production cluster: a count of 0 needs complete metrics, and other tests kill its nodes."""
    with start_production(tmp_path_factory.mktemp("production"), moto_url, addon_env) as running:
        yield running


def apply(cluster, directory, definitions):
    path = directory / "apis.yaml"
    path.write_text("\n---\n".join(json.dumps({"kind": kind, "name": name, "spec": spec}) for name, (kind, spec) in definitions.items()))
    cluster.cli("apply", "-f", str(path))


def breaking(cluster, *arguments):
    [item] = cluster.cli("deployment", "diff", *arguments)["items"]
    return item["breaking"]


def requests(cluster, *arguments):
    return [(change["route"], change["requests"]) for change in breaking(cluster, *arguments)["items"]]


def await_requests(cluster, expected, *arguments):
    def check():
        assert requests(cluster, *arguments) == expected

    eventually(check)


def test_each_kind_of_change(cluster, tmp_path):
    """No stage serves these APIs, so their functions and token issuers are never called."""
    names = {case: unique("case") for case in CASES}
    apply(cluster, tmp_path, {names[case]: before for case, (before, *_) in CASES.items()})
    ids = {api["name"]: api["id"] for api in cluster.cli("api", "list")["items"]}
    v1, v2, deployments = cluster.client("apigateway"), cluster.client("apigatewayv2"), {}
    for case, ((kind, _), *_) in CASES.items():
        api_id = ids[names[case]]
        deployments[case] = v1.create_deployment(restApiId=api_id)["id"] if kind == "RestApi" else v2.create_deployment(ApiId=api_id)["DeploymentId"]
    apply(cluster, tmp_path, {names[case]: after for case, (_, after, *_) in CASES.items()})
    wrong = {}
    for case, (_, _, *expected) in CASES.items():
        found = breaking(cluster, ids[names[case]], deployments[case])
        lines = [f"{one['route']} {'!' if one['certain'] else '?'} {one['message']}" for one in found["items"]]
        if len(lines) != len(expected) or not all(map(str.startswith, lines, expected)):
            wrong[case] = lines
        assert all(one["requests"] is None for one in found["items"])
        assert found["incompleteReason"] == ("no stage serves the deployment" if lines else None)
    assert not wrong, json.dumps(wrong, indent=1)


MOCK = {"methodIntegration": {"type": "MOCK", "requestTemplates": {"application/json": '{"statusCode": 200}'}, "integrationResponses": {"200": {"statusCode": "200"}}}}
MOCK["methodResponses"] = {"200": {"statusCode": "200"}}


def test_a_member_sees_the_requests_of_each_change_and_a_pipeline_fails(own_cluster, tmp_path):
    member, name = own_cluster.member(), unique("shop")
    methods = dict.fromkeys(["GET /pets/{id}", "ANY /orders", "GET /unused"], MOCK)
    apply(member, tmp_path, {name: rest(methods, stages=PROD | {"test": {"deploy": True}})})
    api_id, gate = member.cli("api", "get", name)["id"], ("deployment", "diff", name, "--stage", "prod", "--fail-on-breaking")
    first = member.cli("stage", "get", name, "prod")["deploymentId"]
    member.cli("stage", "set", name, "test", f"deploymentId={first}")
    for method, path in [("GET", "/prod/pets/1")] * 3 + [("PUT", "/prod/orders"), ("GET", "/test/pets/2")]:
        assert member.invoke(api_id, path, method).status == 200
    stages = {"prod": {}, "test": {}}
    apply(member, tmp_path, {name: rest(methods | {"GET /new": MOCK}, stages=stages)})
    assert member.cli(*gate)["items"][0]["breaking"]["items"] == []

    apply(member, tmp_path, {name: rest({"GET /pets/{pet}": MOCK | KEY}, stages=stages, disableExecuteApiEndpoint=True)})
    await_requests(member, [("", 5), ("GET /pets/{id}", 4), ("ANY /orders", 1), ("GET /unused", 0)], name)
    await_requests(member, [("", 4), ("GET /pets/{id}", 3), ("ANY /orders", 1), ("GET /unused", 0)], name, "--stage", "prod")
    failed = member.run(*gate)
    assert (failed.returncode, json.loads(failed.stdout)["items"][0]["breaking"]["stages"]) == (BREAKING, ["prod"])
    assert "GET /pets/{id}: an API key is now required (requests: 3)" in member.run(*gate, "-o", "table").stdout
    assert member.run("deployment", "diff", name, "--stage", "prdo", "--fail-on-breaking").returncode == 1

    # The API is shared, which does not let the other team read it.
    other = own_cluster.member()
    own_cluster.cli("team", "share", other.team, f"api/{api_id}")
    denied = other.run("deployment", "diff", api_id, first)
    assert (denied.returncode, denied.stdout) == (1, "")
    own_cluster.cli("team", "unshare", other.team, f"api/{api_id}")

    with own_cluster.killed("control", (own_cluster.leader() + 1) % 3):
        assert "is unreachable" in breaking(member, name)["incompleteReason"]
        text = member.run(*gate, "-o", "table").stdout
        assert "GET /unused: removed (requests: unknown)" in text and "(requests: at least 3)" in text


@pytest.fixture
def server():
    with backend({}) as running:
        yield running


def test_routes_are_counted_by_their_keys(cluster, tmp_path, server):
    web, chat = unique("web"), unique("chat")
    proxy = {"integration": {"integrationType": "HTTP_PROXY", "integrationUri": f"http://{server.address}"}}
    apply(cluster, tmp_path, {web: http({"GET /a": proxy, "$default": proxy}, stages=PROD), chat: socket(["send"], stages=PROD)})
    web_id, chat_id = (cluster.cli("api", "get", name)["id"] for name in (web, chat))
    assert [cluster.invoke(web_id, f"/prod/{path}").status for path in "abb"] == [200] * 3
    with connect(f"{cluster.gateway.replace('http', 'ws')}/_aws/execute-api/{chat_id}/prod", proxy=None) as client:
        for _ in range(2):
            client.send('{"action": "send"}')
        apply(cluster, tmp_path, {web: http({"PUT /a": proxy}, stages={"prod": {}}), chat: socket({"$connect": KEY}, stages={"prod": {}})})
        await_requests(cluster, [("send", 2), ("$connect", 1)], chat)
    await_requests(cluster, [("$default", 2), ("GET /a", 1)], web)

    cluster.cli("stage", "set", web, "prod", "autoDeploy=true")
    rejected = cluster.run("deployment", "diff", web, "--fail-on-breaking")
    assert rejected.returncode == 2 and "deploys every change automatically" in rejected.stderr
