"""An ID that a member chose counts as a name, whereas a generated one selects a team's object for the platform."""

import json

import pytest
from files_support import document, rest_api
from harness import error_of, eventually
from lambda_support import definition
from ownership_support import BACKEND, MOCK, Caller, restarted_without
from secure_cluster import start_control_nodes
from stack_support import Stack, resource

AdminClient = pytest.importorskip("admin_grpc").AdminClient

HOLD = ("--max-feature-level", "5")
DEFINITION = json.dumps(definition("unused", type="http_proxy", uri=BACKEND))


@pytest.fixture(scope="module")
def admin(tmp_path_factory):
    with start_control_nodes(tmp_path_factory.mktemp("chosen")) as nodes:
        yield Caller(nodes)


@pytest.fixture(scope="module")
def shop(admin):
    return Caller(admin.nodes, "shop")


@pytest.fixture(scope="module")
def platform(admin):
    """The platform's client of the AWS management API."""
    return admin.nodes.client("apigateway", admin.nodes.create_user("platform", "deployer"))


def put(nodes, token, kind, **fields):
    return AdminClient(nodes, nodes.directory / token).call("Config/Change", {"operations": [{"put": {"document": {kind: fields}}}]})


def import_into(nodes, api):
    file = nodes.directory / "api.json"
    file.write_text(DEFINITION)
    return ["api", "import", file, "--update", api]


def test_a_chosen_id_does_not_capture_the_platforms_name(admin, shop, platform):
    nodes = admin.nodes
    assert put(nodes, "shop.token", "restApi", id="storefront", name="mine").code == "OK"
    update = import_into(nodes, "storefront")
    for command in (update, ["api", "set", "storefront", "description=x"], ["api", "set", "mine", "description=x"]):
        assert "a member chose its ID" in admin.failure(*command)
    assert "--team shop" in put(nodes, "control-0/operator.token", "restApi", id="storefront", name="ours").text
    assert "--team shop" in error_of(platform.put_rest_api, restApiId="storefront", body=DEFINITION)[2]
    admin.cli("team", "share", "none", "api/storefront")
    assert "--team shop" in admin.failure(*update)
    assert len(shop.client("apigateway").get_resources(restApiId="storefront")["items"]) == 1
    admin.cli(*update, "--team", "shop")

    own = admin.cli("api", "create", "storefront")["id"]
    assert own in admin.failure(*update)
    assert admin.export("RestApi", "storefront")["name"] == "storefront"


def test_a_chosen_plan_id_does_not_receive_the_platforms_keys(admin, shop):
    assert put(admin.nodes, "shop.token", "usagePlan", id="golden", name="mine").code == "OK"
    keys = admin.nodes.directory / "keys.csv"
    keys.write_text(f"name,key,usageplanIds\npartner,{'k' * 30},golden\n")
    done = admin.run("key", "import", keys)
    assert "--team shop" in done.stdout + done.stderr
    assert "key/partner" not in shop.objects()


def test_a_generated_id_selects_a_members_object(admin, shop, platform):
    client = shop.client("apigateway")
    stack = Stack(shop.client("cloudformation")).create({"Api": resource("ApiGateway::RestApi", Name="stacked")})
    shop.apply(rest_api("applied", MOCK))
    api_ids = [client.create_rest_api(name="sdk")["id"], shop.cli("api", "create", "cli")["id"], shop.api_id("applied"), stack.ids()["Api"]]
    # A name cannot capture a generated ID either.
    client.create_rest_api(name=api_ids[0])
    for api_id in api_ids:
        assert "ownerWarnings" not in admin.cli(*import_into(admin.nodes, api_id))
        platform.put_rest_api(restApiId=api_id, body=DEFINITION)
    assert "ownerWarnings" not in admin.cli("key", "disable", client.create_api_key(name="sdk", enabled=True)["id"])


def test_an_export_warns_about_the_objects_of_teams(admin, shop):
    shop.apply(document("ApiKey", "theirs"))
    admin.apply(document("ApiKey", "ours"))
    for arguments in (["ApiKey"], ["ApiKey", "theirs"]):
        assert "objects of team shop" in admin.cli("get", *arguments)["ownerWarnings"][0]
    assert "--team none" in admin.run("get", "ApiKey", "-o", "yaml").stderr
    for caller, *arguments in [(admin, "ours"), (admin, "--team", "none"), (admin, "--team", "shop"), (shop,)]:
        assert "ownerWarnings" not in caller.cli("get", "ApiKey", *arguments)


@pytest.mark.slow
def test_an_id_from_level_5_selects_its_object_unless_it_resembles_a_name(tmp_path):
    with start_control_nodes(tmp_path, *HOLD) as nodes:
        admin = Caller(nodes)
        Caller(nodes, "shop")
        assert put(nodes, "shop.token", "restApi", id="storefront", name="mine").code == "OK"
        assert put(nodes, "shop.token", "restApi", id="x7k2m9q4zt", name="other").code == "OK"
        with restarted_without(nodes.processes[0], HOLD):

            def is_upgraded():
                assert admin.cli("cluster", "status")["level"] > 5

            eventually(is_upgraded, timeout=60)
            update = import_into(nodes, "storefront")
            assert "--team shop" in admin.failure(*update)
            admin.cli(*update, "--team", "shop")
            assert admin.cli(*import_into(nodes, "x7k2m9q4zt"))["ownerWarnings"] == ["api x7k2m9q4zt belongs to team shop"]
            own = admin.cli("api", "create", "storefront")["id"]
            assert own in admin.failure(*update)
