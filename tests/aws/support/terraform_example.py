"""Deploys deploy/examples/terraform, and checks what it serves."""

import json

from harness import archive
from terraform_stack import EXAMPLES, Stack

CODE = (EXAMPLES / "terraform/function/index.mjs").read_text()


def example(tofu, directory, endpoint, **environment):
    stack = Stack(tofu, EXAMPLES / "terraform", directory / "stack", endpoint, **environment)
    (stack.directory / "function.zip").write_bytes(archive({"index.mjs": CODE}))
    return stack


def list_pets(cluster, outputs):
    headers = {"Authorization": "Bearer example", "x-api-key": outputs["api_key"]}
    response = cluster.invoke(outputs["api_id"], "/prod/pets", headers=headers)
    assert response.status == 200, response
    return response.json()


def create_pet(cluster, outputs, **pet):
    return cluster.invoke(outputs["api_id"], "/prod/pets", "POST", json.dumps(pet), {"Content-Type": "application/json"})


def check_created(cluster, outputs):
    api = outputs["api_id"]
    assert list_pets(cluster, outputs) == {"message": "Hello, alice", "stageVariables": {"shop": "north"}}
    anonymous = cluster.invoke(api, "/prod/pets")
    assert (anonymous.status, anonymous.headers["X-Login"], anonymous.json()) == (401, "/login", {"error": "Unauthorized"})
    assert cluster.invoke(api, "/prod/pets", headers={"Authorization": "Bearer example"}).status == 403
    assert create_pet(cluster, outputs).status == 400
    created = create_pet(cluster, outputs, name="Rex")
    assert (created.status, created.headers["Location"], created.json()) == (201, "/pets/7", {"id": 7})
    assert cluster.invoke(api, "/prod/orders").json() == {"orders": []}
    assert cluster.invoke(outputs["status_api_id"], "/prod/health").json() == {"status": "open"}


def check_destroyed(client):
    gateway = client("apigateway")
    for operation in (gateway.get_rest_apis, gateway.get_api_keys, gateway.get_usage_plans, gateway.get_vpc_links):
        assert operation()["items"] == []
    assert client("lambda").list_functions()["Functions"] == []
    assert client("iam").list_roles()["Roles"] == []
    assert client("iam").list_policies(Scope="Local")["Policies"] == []
    assert client("logs").describe_log_groups()["logGroups"] == []
    assert client("cloudwatch").describe_alarms()["MetricAlarms"] == []
