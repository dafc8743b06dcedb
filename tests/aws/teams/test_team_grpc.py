"""Calls every gRPC method as a member of another team, against objects of every kind that belong to the team `bank`.

The methods and kinds come from server reflection. A method without requests in member_requests.py must be denied.
"""

import base64
import contextlib
import json
import time
from types import SimpleNamespace

import pytest
from console_support import API_KEY, write_objects
from daemons import Node
from harness import archive, eventually, request
from member_requests import (
    CLUSTER_INFORMATION,
    Inventory,
    independent_writes,
    reads,
    rejected_writes,
)
from oidc_provider import start_provider
from portal_support import SUBSCRIBE, Developer, Site, start_backend
from secure_cluster import start_control_nodes

AdminClient = pytest.importorskip("admin_grpc").AdminClient

CLUSTER_KINDS = {"KIND_UNSPECIFIED", "KIND_ACCOUNT", "KIND_TEAM"}
PARENT_KINDS = ["KIND_REST_API", "KIND_USAGE_PLAN", "KIND_PORTAL"]
REJECTIONS = {"NOT_FOUND", "PERMISSION_DENIED", "ALREADY_EXISTS", "INVALID_ARGUMENT", "FAILED_PRECONDITION", "ABORTED"}


def list_documents(client):
    """Returns the documents of every kind that a team can own, and the requests that listed any."""
    kinds = client.methods["Config/List"].input_type.fields_by_name["kind"].enum_type.values_by_name
    parents = [stored["ref"]["ids"] for kind in PARENT_KINDS for stored in client.ok("Config/List", {"kind": kind})["items"]]
    documents, lists = [], []
    for kind in sorted(set(kinds) - CLUSTER_KINDS):
        for query in ({"kind": kind, "parent": parent} for parent in [[], *parents]):
            if items := client.call("Config/List", query).message.get("items"):
                documents += items
                lists.append(query)
        assert any(query["kind"] == kind for query in lists), f"the test has no object of {kind}"
    return documents, lists


def create_objects(nodes, admin, backend, provider):
    """Creates the objects of `bank`. Returns the ID of its REST API, and that of the API key of its stack."""
    path = write_objects(nodes.directory, backend.url.removeprefix("http://"), provider.issuer)
    # A VPC link has metrics only if it is used.
    path.write_text(path.read_text().replace("{ type: HTTP_PROXY,", "{ type: HTTP_PROXY, connectionType: VPC_LINK, connectionId: link01,"))
    nodes.cli("apply", "-f", path, "--owner", "files")
    api_id = nodes.cli("api", "get", "pets")["id"]
    secret = nodes.directory / "alarm.secret"
    secret.write_text("whsec_" + "a" * 32)
    nodes.cli("alarm", "set", "errors", "--api", api_id, "--alarm-action", backend.url, "--signing-secret-file", secret)
    nodes.cli("account", "set", "--default-credential", "none", "--relay-services", "none")
    code = admin.ok("Functions/UploadCode", {"chunk": base64.b64encode(archive({"index.js": "// private"})).decode()})
    function = {"functionName": "uploaded", "runtime": "nodejs20.x", "handler": "index.handler"} | code
    function["eventSourceMappings"] = [{"eventSourceArn": "arn:aws:sqs:us-east-1:123456789012:jobs", "enabled": False}]
    admin.ok("Config/Change", {"operations": [{"put": {"document": {"function": function}}}]})
    objects = [{"kind": one["kind"], "id": one["id"]} for one in admin.ok("Teams/ListObjects", {})["objects"]]
    admin.ok("Teams/Assign", {"team": "bank", "objects": objects, "force": True})

    nodes.cli("iam", "user", "create", "bank-aws")
    key = nodes.cli("iam", "grant", "create", "--user", "bank-aws", "--role", "deployer", "--team", "bank", "--management-only")
    logs, apigateway, stacks = (nodes.client(service, key) for service in ["logs", "apigateway", "cloudformation"])
    logs.create_log_group(logGroupName="audit")
    # Longer than the cluster's retention, which is a problem.
    logs.put_retention_policy(logGroupName="audit", retentionInDays=3653)
    logs.put_resource_policy(policyName="delivery", policyDocument=json.dumps({"Version": "2012-10-17", "Statement": []}))
    apigateway.create_documentation_version(restApiId=api_id, documentationVersion="v1")
    apigateway.create_model(restApiId=api_id, name="Undeployed", contentType="application/json", schema="{}")
    stacks.create_stack(StackName="ledger", TemplateBody=json.dumps({"Resources": {"Key": {"Type": "AWS::ApiGateway::ApiKey"}}}))
    stacks.get_waiter("stack_create_complete").wait(StackName="ledger", WaiterConfig={"Delay": 0.2, "MaxAttempts": 300})
    return api_id, stacks.describe_stack_resources(StackName="ledger")["StackResources"][0]["PhysicalResourceId"]


@pytest.fixture(scope="module")
def teams(tmp_path_factory):
    directory = tmp_path_factory.mktemp("team-grpc")
    with start_backend() as backend, start_provider() as provider, start_control_nodes(directory, count=2) as nodes, contextlib.ExitStack() as stack:
        token = directory / "data.token"
        token.write_text(nodes.cli("cluster", "token", "create", "--role", "data")["token"])
        data = Node(stack, directory / "data", "data", "--control", nodes.admin_url, "--join-token-file", token, "--limits-functions=4")
        gateway = data.start().wait_until_ready().urls["http"]
        admin, members = AdminClient(nodes, directory / "control-0/operator.token"), {}
        # `shop` only reads, so it never owns an object. `lab` writes.
        for team in ["bank", "shop", "lab"]:
            nodes.cli("team", "create", team)
            nodes.cli("operator", "create", f"{team}-ci", "--role", "deployer", "--team", team, "--token-file-out", directory / team)
            members[team] = AdminClient(nodes, directory / team, admin.methods)
        api_id, stack_key = create_objects(nodes, admin, backend, provider)
        members["bank"].ok("Config/Change", {"operations": [{"put": {"document": {"migrationRecord": {"object": f"RestApi {api_id}"}}}}]})

        def send(path, status):
            response = request(f"{gateway}/prod/{path}", headers={"Host": f"{api_id}.execute-api.localhost", "x-api-key": API_KEY})
            assert response.status == status, response.body
            return response.headers["x-amzn-RequestId"]

        eventually(lambda: send("pets", 200))
        request_ids = [send("nowhere", 403), send("hello", 200)]
        Developer(Site("developer.localhost", [gateway]), "dana").sign_in().act(SUBSCRIBE, nodes.cli("plan", "get", "gold")["id"])
        kinds = {line.removeprefix("kind: ") for line in (directory / "objects.yaml").read_text().splitlines() if line.startswith("kind: ")}
        files = [file for kind in sorted(kinds - {"Account", "Team"}) for file in members["bank"].ok("Config/Export", {"kind": kind})["objects"]]
        inventory = Inventory(*list_documents(members["bank"]), files, request_ids, stack_key)
        yield SimpleNamespace(nodes=nodes, admin=admin, inventory=inventory, send=send, **members)


def disclosed(inventory, sent, result):
    """Returns the identifiers and contents of `bank` that a response has, but its request did not."""
    ids = {stored["ref"]["ids"][-1] for stored in inventory.documents if stored["ref"]["kind"] in ["KIND_REST_API", "KIND_API_KEY", "KIND_USAGE_PLAN"]}
    return [text for text in [*ids, "bank-ci", "bank-aws", "onerror", "Mobile app"] if text in result.text and text not in json.dumps(sent)]


def test_cluster_information_names_no_object_of_another_team(teams):
    revision = teams.shop.ok("Fleet/ListNodes", {})["revision"]
    for method, sent in [*CLUSTER_INFORMATION.items(), ("Fleet/Wait", {"revision": revision, "timeoutMs": 10_000})]:
        result = teams.shop.call(method, sent)
        assert result.code == "OK" and not disclosed(teams.inventory, sent, result), f"{method}: {result}"


def test_only_the_owning_team_can_read(teams):
    failures, deadline = [], time.monotonic() + 60
    for method, sent, field in reads(teams.inventory):

        def owner_can_read(method=method, sent=sent, field=field):
            if method == "Usage/ListHoldings":
                # An idle key holds nothing.
                teams.send("pets", 200)
            assert field in teams.bank.ok(method, sent), f"{method} {sent}"

        try:
            eventually(owner_can_read, timeout=max(deadline - time.monotonic(), 5))
        except AssertionError as error:
            failures.append(f"the owner cannot read: {error}")
        result = teams.shop.call(method, sent)
        if field in result.message or result.code not in ["OK", "NOT_FOUND", "PERMISSION_DENIED"] or disclosed(teams.inventory, sent, result):
            failures.append(f"{method}: {result} for {sent}")
    assert not failures, "\n".join(failures)


def test_no_call_changes_another_teams_objects(teams):
    def state():
        cluster = [teams.admin.ok("Config/List", {"kind": kind})["items"] for kind in ["KIND_ACCOUNT", "KIND_TEAM"]]
        return list_documents(teams.bank), teams.bank.ok("Teams/ListObjects", {}), teams.bank.ok("Stacks/List", {}), cluster

    before, failures, created = state(), [], set()
    for calls, codes in [(rejected_writes(teams.inventory), REJECTIONS), (independent_writes(teams.inventory, API_KEY), REJECTIONS | {"OK"})]:
        for method, sent in calls:
            result = teams.lab.call(method, sent)
            # Pruning names the copy that the previous apply created.
            pruned = [one["name"] for one in result.message.get("objects", []) if one.get("id") in created]
            created |= {one["id"] for one in result.message.get("objects", []) if one["effect"] == "created" and "id" in one}
            uploaded = [base64.b64decode(one.get("chunk", "")).decode() for one in sent] if isinstance(sent, list) else []
            if result.code not in codes or disclosed(teams.inventory, [sent, pruned, uploaded], result):
                failures.append(f"{method}: {result} for {sent}")
    assert not failures, "\n".join(failures)
    assert state() == before
    teams.send("pets", 200)


def test_every_other_method_is_denied_to_members(teams):
    calls = [*reads(teams.inventory), *rejected_writes(teams.inventory), *independent_writes(teams.inventory, API_KEY)]
    others = teams.admin.methods.keys() - {call[0] for call in calls} - {*CLUSTER_INFORMATION, "Fleet/Wait"}
    assert {"Backups/Create", "Cluster/ListTokens", "Teams/Assign", "sluice.sync.v1.Sync/Follow"} <= others
    assert {method: teams.shop.call(method, {}).code for method in others} == dict.fromkeys(others, "PERMISSION_DENIED")


def test_the_backup_role_can_only_back_up_and_read_the_ca(teams):
    client = AdminClient(teams.nodes, teams.nodes.create_operator("nightly", "backup"), teams.admin.methods)
    expected = dict.fromkeys(client.methods, "PERMISSION_DENIED") | {"Backups/Create": "OK", "Rotations/GetCa": "OK"}
    assert {method: client.call(method, {}).code for method in client.methods} == expected
