"""The console shows an object's owner, grants, output and failures. The scenarios are in console_details.cjs."""

import json

import pytest
from browser_support import run_in_browser
from failing_api import deploy_shop
from harness import eventually, start_cluster
from rollout_support import deploy_api, start_server
from stack_support import Stack, failing, function, log_group, mock_api, resource

DOCUMENTATION = "A long description. " * 5000


def create_owned_objects(cluster, directory):
    """Creates two APIs named `cart`, of which the team `shop` owns one, and a user. Returns the ID of the team's API."""
    cluster.cli("team", "create", "shop")
    operation = {"description": DOCUMENTATION, "responses": {"200": {"description": "ok"}}}
    file = directory / "cart.json"
    file.write_text(json.dumps({"openapi": "3.0.1", "info": {"title": "cart", "version": "1"}, "paths": {"/": {"get": operation}}}))
    owned = cluster.cli("api", "import", file, "--backend", "http://127.0.0.1:9")["id"]
    assert DOCUMENTATION.strip() in cluster.cli("api", "get", owned)["documentation"]
    cluster.cli("team", "assign", "shop", f"api/{owned}")
    cluster.client("apigateway").create_rest_api(name="cart")
    cluster.cli("function", "create", "of-shop", "--endpoint", "http://127.0.0.1:9", "--team", "shop")
    cluster.cli("function", "create", "of-platform", "--endpoint", "http://127.0.0.1:9")
    iam = cluster.client("iam")
    iam.create_user(UserName="ci")
    policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "execute-api:Invoke", "Resource": "*"}]}
    iam.create_policy(PolicyName="invoke", PolicyDocument=json.dumps(policy))
    return owned


def create_stacks(cluster):
    client = cluster.client("cloudformation")
    others = {"Other": resource("ApiGateway::RestApi", Name="other"), "Code": function("a"), "Log": log_group("/aws/shop")}
    complete = Stack(client).create(mock_api("Hello") | others)
    failed = Stack(client).create({"Check": failing()}, "ROLLBACK_COMPLETE")
    cluster.cli("team", "assign", "shop", f"stack/{failed.name}")
    return {"stack": complete.name, "stackIds": complete.ids(), "failedStack": failed.name}


def create_rollouts(cluster, directory, server):
    """Leaves one rollout running and one aborted. Returns the ID of a request to which the backend responded with 500."""
    running, aborted = (deploy_api(cluster.cli, directory, name, server) for name in ["running", "aborted"])
    cluster.cli("stage", "set", aborted, "prod", "variables/v=bad")
    for api_id in [running, aborted]:
        cluster.cli("api", "deploy", api_id, "--stage", "prod", "--rollout", "25,75")
    cluster.cli("rollout", "abort", aborted, "prod")

    def fail():
        response = cluster.invoke(aborted, "/prod/pets")
        assert response.status == 500
        return response.headers["x-amzn-RequestId"]

    return eventually(fail)


@pytest.mark.slow
@pytest.mark.parametrize("every_view", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_pages_show_owners_grants_rollouts_and_the_causes_of_failures(tmp_path, every_view):
    with start_server() as server, start_cluster(tmp_path / "dev.log") as cluster:
        shop = deploy_shop(cluster, tmp_path)
        cluster.cli("stage", "set", shop, "prod", "*/*/logging/loglevel=INFO")
        # More requests than an error group has samples.
        raised = [cluster.invoke(shop, "/prod/accounts/1").headers["x-amzn-RequestId"] for _ in range(5)]
        settings = {"owned": create_owned_objects(cluster, tmp_path), "backendFailure": create_rollouts(cluster, tmp_path, server)}
        settings |= create_stacks(cluster) | {"everyView": every_view, "themes": ["light", "dark"], "phone": True}
        key = run_in_browser("console_details.cjs", url=cluster.ready["console"][0], raised=raised, documentationBytes=len(DOCUMENTATION), **settings)
        assert [cluster.cli("function", "get", name)["description"] for name in ("of-shop", "of-platform")] == ["Edited"] * 2
        [grant] = cluster.cli("iam", "grant", "list")["items"]
        assert (grant["accessKeyId"], grant["role"], grant["managementOnly"]) == (key, "admin", True)
        assert cluster.cli("iam", "user", "get", "ci")["attachedPolicies"] == ["invoke"]
