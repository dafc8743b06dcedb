"""`sluice deployment diff` marks the changes that break clients, and counts the requests that they concern."""

import json

import pytest
from breaking_cases import CASES, KEY, http, rest, socket
from breaking_field_cases import FIELD_CASES, URL, proxy
from deployed import backend
from harness import eventually, start_cluster
from lambda_support import unique
from production_cluster import start_production
from websockets.sync.client import connect

BREAKING = 7
PROD = {"prod": {"deploy": True}}
# The cases that also weaken a guard.
OPENING = {
    *("source of keys", "opened", "authorization type", "another authorizer", "unchecked identity source", "pool without scopes", "looser policy"),
    *("HTTP: more scopes and audiences", "HTTP: issuer", "HTTP: audience", "HTTP: identity source"),
    *("further address", "wider network", "removed condition", "wider resource", "further exception", "policy without IAM", "function without a caller"),
    *("authorizer's URL", "authorizer's header removed", "URL authorizer removed", "authorizer caches"),
}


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


def deploy(cluster, directory, definitions):
    """Returns the API ID and the deployment ID of each name. No stage serves them, so no backend or token issuer is called."""
    apply(cluster, directory, definitions)
    v1 = cluster.client("apigateway")
    v2 = cluster.client("apigatewayv2")
    ids = {api["name"]: api["id"] for api in v1.get_rest_apis(limit=500)["items"]}
    ids |= {api["Name"]: api["ApiId"] for api in v2.get_apis(MaxResults="500")["Items"]}

    def create(kind, api_id):
        return v1.create_deployment(restApiId=api_id)["id"] if kind == "RestApi" else v2.create_deployment(ApiId=api_id)["DeploymentId"]

    return {name: (ids[name], create(kind, ids[name])) for name, (kind, _) in definitions.items()}


def compare(cluster, directory, cases, prefix=None):
    prefix = prefix or unique("case")
    names = {case: f"{prefix}-{index}" for index, case in enumerate(cases)}
    deployed = deploy(cluster, directory, {names[case]: before for case, (before, *_) in cases.items()})
    apply(cluster, directory, {names[case]: after for case, (_, after, *_) in cases.items()})
    return {case: breaking(cluster, *deployed[names[case]]) for case in cases}


@pytest.mark.parametrize("cases", [CASES, pytest.param(FIELD_CASES, marks=pytest.mark.slow)], ids=["requests", "other fields"])
def test_each_kind_of_change(cluster, tmp_path, cases):
    wrong = {}
    for case, found in compare(cluster, tmp_path, cases).items():
        expected = cases[case][2:]
        lines = [f"{one['route']} {'!' if one['certain'] else '?'} {one['message']}" for one in found["items"] if one["kind"] != "access"]
        opening = [one["message"] for one in found["items"] if one["kind"] == "access"]
        if len(lines) != len(expected) or not all(map(str.startswith, lines, expected)) or bool(opening) != (case in OPENING):
            wrong[case] = lines + opening
        assert all(one["requests"] is None for one in found["items"])
        assert found["incompleteReason"] == ("no stage serves the deployment" if found["items"] else None)
    assert not wrong, json.dumps(wrong, indent=1)


@pytest.mark.slow
def test_ids_are_distinct_and_equal_in_another_cluster(cluster, tmp_path):
    def ids(running):
        links = [running.cli("vpc-link", "create", name, "--target", "127.0.0.1:9")["id"] for name in ("blue", "green")]
        linked = [rest({"GET /a": proxy(connectionType="VPC_LINK", connectionId=link)}) for link in links]
        found = compare(running, tmp_path, CASES | FIELD_CASES | {"link": linked}, "same")
        return {case: [change["id"] for change in one["items"]] for case, one in found.items()}

    first = ids(cluster)
    assert first["link"] and all(len(set(found)) == len(found) for found in first.values())
    with start_cluster(tmp_path / "dev.log", "--control-nodes", "1", "--data-nodes", "1") as other:
        assert ids(other) == first


@pytest.mark.slow
def test_a_copy_with_new_object_ids_has_no_changes(cluster, tmp_path):
    definitions = {unique("copy"): before for before, *_ in (CASES | FIELD_CASES).values()}
    deployed = deploy(cluster, tmp_path, definitions)
    empty = dict([rest([], requestValidators={}), http([]), socket([])])
    apply(cluster, tmp_path, {name: (kind, empty[kind]) for name, (kind, _) in definitions.items()})
    apply(cluster, tmp_path, definitions)
    for name, ids in deployed.items():
        assert breaking(cluster, *ids)["items"] == [], definitions[name]


def test_an_id_accepts_only_the_reviewed_change(cluster, tmp_path):
    name = unique("shop")
    api_id, first = deploy(cluster, tmp_path, {name: rest({"GET /a": proxy(), "GET /b": {}})})[name]

    def gate(*ids, to=()):
        return cluster.run("deployment", "diff", api_id, first, *to, "--fail-on-breaking", "--accept", ",".join(ids), "-o", "table")

    _, second = deploy(cluster, tmp_path, {name: rest({"GET /a": proxy(uri=f"{URL}/v2")})})[name]
    removed, moved = (change["id"] for change in breaking(cluster, api_id, first)["items"])
    # Pipelines store IDs, so a later release must compute the same ones.
    assert (removed, moved) == ("7c74af3a1c1100d7", "29e949c1a870c05e")
    assert gate(moved).returncode == BREAKING
    passed = gate(removed, moved)
    assert passed.returncode == 0 and f"accepted   GET /b: removed (requests: unknown) [{removed}]" in passed.stdout

    apply(cluster, tmp_path, {name: rest({"GET /a": proxy(uri=f"{URL}/v3")})})
    failed = gate(removed, moved)
    assert failed.returncode == BREAKING and f"no breaking change has the ID {moved}" in failed.stderr and removed not in failed.stderr
    assert gate(removed, moved, to=[second]).returncode == 0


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
    accepted = member.cli(*gate, *(f"--accept={change['id']}" for change in breaking(member, name)["items"]))
    assert [change["accepted"] for change in accepted["items"][0]["breaking"]["items"]] == [True] * 4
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
    route = {"integration": {"integrationType": "HTTP_PROXY", "integrationUri": f"http://{server.address}"}}
    apply(cluster, tmp_path, {web: http({"GET /a": route, "$default": route}, stages=PROD), chat: socket(["send"], stages=PROD)})
    web_id, chat_id = (cluster.cli("api", "get", name)["id"] for name in (web, chat))
    assert [cluster.invoke(web_id, f"/prod/{path}").status for path in "abb"] == [200] * 3
    with connect(f"{cluster.gateway.replace('http', 'ws')}/_aws/execute-api/{chat_id}/prod", proxy=None) as client:
        for _ in range(2):
            client.send('{"action": "send"}')
        apply(cluster, tmp_path, {web: http({"PUT /a": route}, stages={"prod": {}}), chat: socket({"$connect": KEY}, stages={"prod": {}})})
        await_requests(cluster, [("send", 2), ("$connect", 1), ("$connect", 1)], chat)
    await_requests(cluster, [("$default", 2), ("GET /a", 1)], web)

    cluster.cli("stage", "set", web, "prod", "autoDeploy=true")
    rejected = cluster.run("deployment", "diff", web, "--fail-on-breaking")
    assert rejected.returncode == 2 and "deploys every change automatically" in rejected.stderr
