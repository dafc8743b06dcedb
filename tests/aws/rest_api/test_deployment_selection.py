"""Pointing a stage at an existing deployment: the target of a rollback, and the IAM actions that the switch needs."""

import json

import pytest
from access_support import (
    ARN,
    FUNCTION,
    ROLE,
    allow,
    assert_denied,
    clients,
    deny,
    replace,
)
from edge_support import deploy
from files_support import failure
from lambda_support import definition
from secure_cluster import start_control_nodes

CLOSED = {"x-amazon-apigateway-policy": {"Statement": [{"Effect": "Deny", "Principal": "*", "Action": "execute-api:Invoke", "Resource": "*"}]}}


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with start_control_nodes(tmp_path_factory.mktemp("selection")) as running:
        yield running


@pytest.fixture(scope="module")
def owner(nodes):
    return clients(nodes)[0]


def test_repeated_rollbacks_never_select_another_stages_deployment(nodes, owner):
    api_id = deploy(owner)
    first = owner.get_stage(restApiId=api_id, stageName="prod")["deploymentId"]
    made = [owner.create_deployment(restApiId=api_id, stageName=stage)["id"] for stage in ("dev", "prod", "dev", "prod")]

    def roll_back(stage):
        return nodes.cli("stage", "rollback", api_id, stage, "--yes", "--wait=false")["deploymentId"]

    assert [roll_back("prod"), roll_back("prod"), roll_back("dev")] == [made[1], first, made[0]]
    for stage in ("prod", "dev"):
        assert "pass it with --to" in failure(nodes, "stage", "rollback", api_id, stage, "--yes", "--wait=false")


@pytest.mark.parametrize(
    ("denied", "old", "new"),
    [
        (deny("apigateway:UpdateRestApiPolicy", ARN + "/restapis/*"), definition(FUNCTION), definition(FUNCTION) | CLOSED),
        (deny("apigateway:UpdateRestApiPolicy", ARN + "/restapis/*"), definition(FUNCTION) | CLOSED, definition(FUNCTION)),
        (deny("iam:PassRole", ROLE + "payroll"), definition(FUNCTION, credentials=ROLE + "payroll"), definition(FUNCTION)),
    ],
    ids=["removes-policy", "adds-policy", "adds-role"],
)
def test_selecting_a_deployment_needs_the_actions_for_its_differences(nodes, owner, denied, old, new):
    api = {"restApiId": owner.import_rest_api(body=json.dumps(old))["id"]}
    stage, v1 = {**api, "stageName": "prod"}, clients(nodes, allow("*"), denied)[0]
    # Deploying what another user has defined needs no further action.
    older, previous = (v1.create_deployment(**stage)["id"] for _ in range(2))
    owner.put_rest_api(**api, mode="overwrite", body=json.dumps(new))
    v1.update_stage(**stage, **replace("/deploymentId", older))
    current = v1.create_deployment(**stage)["id"]
    assert_denied(
        denied["Action"],
        (v1.update_stage, stage | replace("/deploymentId", previous)),
        (v1.update_stage, stage | replace("/canarySettings/deploymentId", previous)),
        (v1.create_stage, {**api, "stageName": "new", "deploymentId": previous}),
        (v1.create_stage, {**api, "stageName": "new", "deploymentId": current, "canarySettings": {"deploymentId": previous}}),
    )
    owner.update_stage(**stage, **replace("/deploymentId", previous))
    v1.update_stage(**stage, **replace("/description", "same deployment"))
    v1.update_stage(**stage, **replace("/deploymentId", current))
