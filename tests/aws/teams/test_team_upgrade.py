"""Teams in a cluster that is held at feature level 3, and their references across owners when the level rises."""

import pytest
from files_support import document, rest_api
from harness import REGION, archive, eventually, request
from lambda_support import create_function, definition, deploy
from ownership_support import (
    MOCK,
    Caller,
    calls_function,
    function,
    function_arn,
    restarted_without,
    start_gateway,
)
from secure_cluster import start_control_nodes
from stack_support import Stack, api_keys, resource

HOLD = ("--max-feature-level", "3")


@pytest.fixture(scope="module")
def held(tmp_path_factory):
    with start_control_nodes(tmp_path_factory.mktemp("held"), *HOLD) as nodes:
        yield Caller(nodes), Caller(nodes, "shop"), Caller(nodes, "bank")


def test_a_cors_max_age_above_one_day_needs_level_4(held):
    client = held[0].nodes.client("apigatewayv2", held[0].nodes.create_user("cors", "deployer"))
    with pytest.raises(client.exceptions.ClientError, match="level 4"):
        client.create_api(Name="cors", ProtocolType="HTTP", CorsConfiguration={"MaxAge": 86_401})


def test_a_new_function_cannot_take_the_calls_of_another_owners_stage(held):
    admin, shop, bank = held
    no_team = admin.nodes.client("apigateway", admin.nodes.create_user("no-team", "deployer"))
    for owner, client in [("platform", no_team), ("bank", bank.client("apigateway"))]:
        api = deploy(client, definition("${stageVariables.f}", function_arn(f"{owner}-authorizer")), f=f"{owner}-backend")
        canary = {"percentTraffic": 10, "stageVariableOverrides": {"f": f"{owner}-canary"}}
        client.create_deployment(restApiId=api, stageName="prod", canarySettings=canary)
        for use in ["backend", "authorizer", "canary"]:
            assert "a stage outside team shop" in shop.rejection(function(f"{owner}-{use}"))
    assert bank.apply(function("bank-backend")) == admin.apply(function("platform-backend")) == ["created"]


def test_references_across_owners_become_shares_for_review(held, tmp_path):
    admin, shop, bank = held
    bank.apply(function("prices"), function("closed"), rest_api("ledger", MOCK))
    bank.client("lambda").add_permission(FunctionName="prices", StatementId="all", Action="lambda:InvokeFunction", Principal="apigateway.amazonaws.com")
    shop.apply(rest_api("store", calls_function("prices")))
    deploy(shop.client("apigateway"), definition("closed"))
    files = [rest_api("report", calls_function("prices")), document("UsagePlan", "gold", apiStages=[{"api": "ledger", "stage": "prod"}])]
    admin.apply(*files)
    assert "feature level 4" in admin.failure("team", "share", "none", "function/prices")
    assert "release 0.4.0" in admin.failure("get", "Function", "--team", "bank")
    apis, ledger = [shop.api_id("store"), admin.api_id("report")], bank.api_id("ledger")
    admin.cli("cluster", "backup", tmp_path / "backup")

    def both_apis_reach_the_function():
        assert [request(f"{gateway}/prod/", headers={"Host": f"{api}.execute-api.localhost"}).status for api in apis] == [200, 200]

    def is_upgraded():
        assert [team.get("id") for team in admin.cli("team", "list")["items"]] == ["bank", "shop"]
        shares = {item["id"]: item["sharedWith"] for item in admin.cli("team", "objects", "--all")["items"] if item["sharedWith"]}
        assert shares == {"prices": ["none", "shop"], ledger: ["none"]}
        assert len(admin.nodes.problems("share-unreviewed")) == 3

    with start_gateway(admin.nodes) as gateway:
        eventually(both_apis_reach_the_function)
        with restarted_without(admin.nodes.processes[0], HOLD):
            eventually(is_upgraded, timeout=60)
            assert admin.apply(*files) == ["unchanged"] * 2
            admin.cli("api", "deploy", "report", "--stage", "prod")
            both_apis_reach_the_function()
            admin.cli("team", "share", "shop", "function/prices")
            assert len(admin.nodes.problems("share-unreviewed")) == 2

            admin.cli("cluster", "restore", tmp_path / "backup", "--yes")
            eventually(is_upgraded, timeout=60)
            eventually(both_apis_reach_the_function)


def test_imports_mapped_layers_and_previous_deployments_become_shares(tmp_path):
    with start_control_nodes(tmp_path, *HOLD) as nodes:
        admin, shop, key = Caller(nodes), Caller(nodes, "shop"), nodes.create_user("no-team", "deployer")
        exporter = Stack(shop.client("cloudformation"), Outputs={"Url": {"Value": "text", "Export": {"Name": "url"}}}).create(api_keys(1, "key"))
        Stack(nodes.client("cloudformation", key)).create({"Key": resource("ApiGateway::ApiKey", Description={"Fn::ImportValue": "url"})})
        public = f"arn:aws:lambda:{REGION}:017000801446:layer:public"
        admin.cli("account", "set", "--layer-mapping", f"{public}=tools")
        shop.client("lambda").publish_layer_version(LayerName="tools", Content={"ZipFile": archive({"bin/tool": ""})})
        create_function(nodes.client("lambda", key), Layers=[f"{public}:1"])
        shop.apply(function("earlier"))
        for integration in (calls_function("earlier"), MOCK):
            admin.apply(rest_api("report", integration))

        def is_upgraded():
            shared = {item["id"] for item in admin.cli("team", "objects", "--all")["items"] if item["sharedWith"] == ["none"]}
            assert shared == {exporter.id.rsplit("/", 1)[1], "tools", "earlier"}

        with restarted_without(nodes.processes[0], HOLD):
            eventually(is_upgraded, timeout=60)
