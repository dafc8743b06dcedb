"""A member cannot gain another owner's rights through a grant, a moved user or an API ID."""

import contextlib
import json

import pytest
from aws_team_support import Member, start_data_node
from function_support import create_function
from harness import ACCOUNT, REGION, request
from lambda_support import definition
from secure_cluster import start_control_nodes
from team_gateway import HANDLER


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with start_control_nodes(tmp_path_factory.mktemp("identities")) as running:
        for team in ("shop", "other"):
            running.cli("team", "create", team)
        yield running


def failure(nodes, *command):
    done = nodes.run(*command)
    assert done.returncode in (1, 2), done
    return done.stderr


def test_a_teams_grant_needs_its_user_or_a_management_only_key(nodes):
    existing = nodes.create_user("ci")["accessKeyId"]
    grant = ("iam", "grant", "create", "--role", "deployer", "--team", "shop")
    for key in (["--user", "ci"], ["--access-key", existing]):
        assert "outside team shop" in failure(nodes, *grant, *key)
    assert nodes.cli(*grant, "--user", "ci", "--management-only")["team"] == "shop"
    nodes.cli("team", "assign", "shop", "user/ci")
    for key in (["--user", "ci"], ["--access-key", existing]):
        assert nodes.cli(*grant, *key)["team"] == "shop"
    assert nodes.problems("grant-team-mismatch") == []


def test_a_user_does_not_move_away_from_its_grant(nodes):
    key = nodes.create_user("root", role="admin")["accessKeyId"]
    for moved in ("user/root", f"access-key/{key}"):
        assert "manages the cluster as admin" in failure(nodes, "team", "assign", "shop", moved, "--force")
    nodes.cli("iam", "grant", "revoke", key)
    nodes.cli("team", "assign", "shop", "user/root")
    nodes.cli("iam", "grant", "create", "--user", "root", "--role", "viewer", "--team", "shop")
    for team in ("other", "none"):
        assert "manages team shop as viewer" in failure(nodes, "team", "assign", team, "user/root")


def test_a_function_does_not_trust_an_api_id_that_was_missing(nodes):
    admin_client = pytest.importorskip("admin_grpc").AdminClient
    bank, store, api_id = Member(nodes, "bank"), Member(nodes, "store"), "a1b2c3d4e5"
    token = nodes.directory / "store.token"
    nodes.cli("operator", "create", "store", "--role", "deployer", "--team", "store", "--token-file-out", token)

    def permit(statement):
        source = f"arn:aws:execute-api:{REGION}:{ACCOUNT}:{api_id}/*"
        bank.client("lambda").add_permission(
            FunctionName="prices", StatementId=statement, Action="lambda:InvokeFunction", Principal="apigateway.amazonaws.com", SourceArn=source
        )

    with contextlib.ExitStack() as stack:
        data = start_data_node(stack, nodes)

        def status():
            store.client("apigateway").create_deployment(restApiId=api_id, stageName="prod")
            return request(data.urls["http"] + "/prod/pets/7", "POST", "{}", {"Host": f"{api_id}.execute-api.localhost"}).status

        create_function(bank.client("lambda"), "prices", {"app.py": HANDLER})
        nodes.cli("team", "share", "store", "function/prices")
        permit("early")
        admin_client(nodes, token).ok("Config/Change", {"operations": [{"put": {"document": {"restApi": {"id": api_id, "name": "store"}}}}]})
        store.client("apigateway").put_rest_api(restApiId=api_id, mode="overwrite", body=json.dumps(definition("prices")))
        assert status() == 500
        permit("late")
        assert status() == 200


def test_a_members_api_id_does_not_hide_the_platforms_name(nodes):
    admin_client = pytest.importorskip("admin_grpc").AdminClient
    token = nodes.directory / "other.token"
    nodes.cli("operator", "create", "other", "--role", "deployer", "--team", "other", "--token-file-out", token)
    admin_client(nodes, token).ok("Config/Change", {"operations": [{"put": {"document": {"restApi": {"id": "production", "name": "mine"}}}}]})
    assert nodes.cli("api", "get", "production")["name"] == "mine"
    own = nodes.cli("api", "create", "production")["id"]
    assert own in failure(nodes, "api", "get", "production")
    assert "select one of them by ID" in failure(nodes, "team", "assign", "shop", "api/production")
