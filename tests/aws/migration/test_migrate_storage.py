"""The cluster's side of a migration: its records, the preview of a change, and changes that replace keys and plans atomically."""

import base64
import threading
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest
from harness import eventually
from lambda_support import unique
from migration_pair import Side
from secure_cluster import start_control_nodes

admin_grpc = pytest.importorskip("admin_grpc")

RECORD = "KIND_MIGRATION_RECORD"


def put(kind, **fields):
    return {"put": {"document": {kind: fields}}}


def delete(kind, *ids):
    return {"delete": {"target": {"kind": kind, "ids": ids}}}


def change(client, *operations, method="Config/Change"):
    return client.call(method, {"operations": operations})


def records(client, **query):
    """Returns the records by object, from pages of two."""
    found = {}
    while query.get("pageToken") != "":
        page = client.ok("Config/List", {"kind": RECORD, "pageSize": 2} | query)
        found |= {record["object"]: record for item in page.get("items", []) for record in item["document"].values()}
        query["pageToken"] = page.get("nextPageToken", "")
    return found


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with start_control_nodes(tmp_path_factory.mktemp("records")) as nodes:
        admin = admin_grpc.AdminClient(nodes, nodes.directory / "control-0/operator.token")

        def operator(role):
            return admin_grpc.AdminClient(nodes, nodes.create_operator(unique(role), role), admin.methods)

        def member(team, *flags):
            token = nodes.directory / unique(team)
            nodes.cli("team", "create", team, *flags)
            nodes.cli("operator", "create", team, "--role", "deployer", "--team", team, "--token-file-out", token)
            return admin_grpc.AdminClient(nodes, token, admin.methods)

        yield SimpleNamespace(nodes=nodes, admin=admin, operator=operator, member=member)


def test_each_owner_has_its_own_records(lab):
    owners = {"platform": lab.admin, "bank": lab.member("bank", "--max-objects=1"), "shop": lab.member("shop")}
    objects = [f"Stage api/{number}" for number in range(5)]
    for name, client in owners.items():
        for digests in ("earlier", name):
            assert change(client, *(put("migrationRecord", object=one, digests=digests) for one in objects)).code == "OK"
    for name, client in owners.items():
        assert {one: record["digests"] for one, record in records(client).items()} == dict.fromkeys(objects, name)
        assert [record["digests"] for record in records(client, name=objects[0]).values()] == [name]
    assert change(owners["bank"], put("apiKey", name="within the limit")).code == "OK"

    foreign = records(lab.admin)[objects[0]]
    assert change(owners["shop"], put("migrationRecord", **foreign)).code == "INVALID_ARGUMENT"
    assert change(owners["shop"], delete(RECORD, foreign["id"])).code == "NOT_FOUND"
    viewer = lab.operator("viewer")
    for method, request in [("Config/List", {"kind": RECORD}), ("Console/Search", {"kind": RECORD}), ("Config/Get", {"ref": {"kind": RECORD, "ids": [foreign["id"]]}})]:
        assert viewer.call(method, request).code == "PERMISSION_DENIED"
    assert lab.admin.call("Config/Export", {"kind": "MigrationRecord"}).code == "INVALID_ARGUMENT"

    own = records(owners["shop"])
    assert change(owners["shop"], delete(RECORD, own.pop(objects[0])["id"])).code == "OK" and records(owners["shop"]) == own
    lab.nodes.cli("operator", "delete", "shop", "--yes")
    assert change(lab.admin, delete("KIND_TEAM", "shop")).code == "OK"
    assert lab.admin.call("Config/Get", {"ref": {"kind": RECORD, "ids": [own[objects[1]]["id"]]}}).code == "NOT_FOUND"
    assert not records(lab.member("shop"))


@pytest.mark.slow
def test_records_cannot_exceed_the_storage_of_a_team(lab):
    member = lab.member("limited", "--max-stored-bytes=1MiB")
    results = [change(member, put("migrationRecord", object=f"ApiKey {number}", digests="x" * 250_000)).code for number in range(5)]
    assert results == ["OK"] * 4 + ["RESOURCE_EXHAUSTED"]


@pytest.mark.slow
def test_a_preview_has_the_outcome_of_its_change_and_commits_nothing(lab):
    value = "a-value-that-the-platform-has"
    assert change(lab.admin, put("apiKey", name="first", value=value)).code == "OK"
    member = lab.member("small", "--max-objects=1")
    deployer = lab.operator("deployer")
    for client, operations, is_accepted in [
        (lab.admin, [put("apiKey", name="second", value=value)], False),
        (member, [put("apiKey", name="second", value=value)], False),
        (member, [put("apiKey", name="one"), put("apiKey", name="two")], False),
        (member, [put("apiKey", id="expired", name="one", expiresDate=1), put("migrationRecord", object="ApiKey expired")], True),
        (deployer, [put("team", name="mine")], False),
        (deployer, [put("account", additionalAccountIds=["123456789012"])], False),
        (deployer, [put("migrationRecord", object=str(number), digests="0" * 200_000) for number in range(6)], False),
        (lab.operator("viewer"), [put("apiKey", name="viewed")], False),
    ]:
        before = lab.admin.ok("Config/List", {"kind": "KIND_API_KEY"})
        preview = change(client, *operations, method="Changes/Preview")
        assert lab.admin.ok("Config/List", {"kind": "KIND_API_KEY"}) == before
        real = change(client, *operations)
        assert (preview.code, preview.message.get("diagnostics")) == (real.code, real.message.get("diagnostics")), preview.text
        assert (real.code == "OK") == is_accepted, real.text


@pytest.mark.slow
def test_a_preview_needs_no_upload(lab):
    code, content = ({"sha256": base64.b64encode(bytes([byte]) * 32).decode()} for byte in (1, 2))
    layer = put("layer", layerName="tools", versions={"1": {"code": content}})
    layers = [{"arn": "arn:aws:lambda:us-east-1:000000000000:layer:tools:1"}]
    function = put("function", functionName="orders", runtime="nodejs20.x", handler="index.handler", code=code, layers=layers)

    def check(client):
        preview = change(client, layer, function, method="Changes/Preview")
        assert preview.code == "OK" and "functions-disabled" in preview.text, preview.text
        assert "archive-missing" in change(client, layer, function).text

    # A node that has just started does not know yet that it has no data nodes.
    eventually(lambda: check(lab.admin))
    check(lab.member("coders"))


@pytest.mark.slow
def test_one_change_replaces_a_key_or_its_plan_without_rejecting_a_request(cluster):
    side = Side(cluster)
    side.create_api("prod")
    admin = admin_grpc.PlaintextClient(cluster)
    first, second = (side.create_plan("prod") for _ in range(2))
    key = side.create_key(first)
    stages = [{"apiId": side.api_id, "stage": "prod"}]
    is_done = threading.Event()

    def commit(*operations):
        admin.ok("Changes/Preview", {"operations": operations})
        admin.ok("Config/Change", {"operations": operations})
        admin.wait_until_served()
        assert side.status(key) == 200

    def join(plan):
        return put("usagePlanKey", planId=plan, keyId=key["id"])

    def leave(plan):
        return delete("KIND_USAGE_PLAN_KEY", plan, key["id"])

    def cover(plan, stages):
        return put("usagePlan", id=plan, name="plan", apiStages=stages)

    admin.wait_until_served()
    with ThreadPoolExecutor() as pool:
        statuses = pool.submit(lambda: {side.status(key) for _ in iter(is_done.is_set, True)})
        try:
            for number in range(20):
                removals = [leave(first), delete("KIND_API_KEY", key["id"])]
                # The new row alternately precedes and follows the old one.
                key["id"] = f"{'az'[number % 2]}{number}"
                commit(*removals, put("apiKey", name="key", **key), join(first))
                commit(leave(first), join(second))
                commit(cover(first, []), join(first))
                commit(cover(second, []), cover(first, stages))
                commit(leave(second), cover(second, stages))
        finally:
            is_done.set()
    assert statuses.result() == {200}
