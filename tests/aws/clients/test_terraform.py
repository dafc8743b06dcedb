"""OpenTofu and the AWS provider manage the stack in deploy/examples/terraform."""

import json

import pytest
from deployed import backend
from harness import archive, eventually, start_cluster
from secure_cluster import start_control_nodes
from terraform_example import (
    CODE,
    check_created,
    check_destroyed,
    create_pet,
    example,
    list_pets,
)
from terraform_stack import PROVIDER_VERSIONS, find_tofu

pytestmark = pytest.mark.slow

# test_edge_terraform.py covers these, except the access association, which Sluice does not support.
OTHER_TYPES = {
    "aws_api_gateway_base_path_mapping",
    "aws_api_gateway_client_certificate",
    "aws_api_gateway_domain_name",
    "aws_api_gateway_domain_name_access_association",
}


def check_logged(cluster):
    events = cluster.client("logs").filter_log_events(logGroupName="/pets/access")["events"]
    assert {"200", "201", "400", "401", "403"} <= {json.loads(event["message"])["status"] for event in events}


def check_updated(cluster, outputs):
    api = outputs["api_id"]
    assert list_pets(cluster, outputs) == {"text": "Welcome, alice", "stageVariables": {"city": "Bergen"}}
    assert cluster.invoke(api, "/prod/pets").headers["X-Login"] == "/sign-in"
    assert create_pet(cluster, outputs, name="Rex").status == 400
    assert create_pet(cluster, outputs, name="Rex", kind="dog").json() == {"id": 8}
    assert cluster.invoke(api, "/prod/purchases").json() == {"orders": []}
    assert cluster.invoke(outputs["status_api_id"], "/prod/health").status == 403


@pytest.mark.parametrize("provider_version", PROVIDER_VERSIONS)
def test_the_example_is_applied_updated_and_destroyed(provider_version, tmp_path):
    tofu = find_tofu(provider_version)
    with start_cluster(tmp_path / "dev.log", "--control-nodes", "3") as cluster, backend({"orders": []}) as orders:
        stack = example(tofu, tmp_path, cluster.ready["management"][-1])
        outputs = stack.apply()
        missing = stack.provider_resource_types() - stack.resource_types()
        assert {name for name in missing if name.startswith("aws_api_gateway_")} == OTHER_TYPES
        cluster.cli("vpc-link", "set", "orders", "--target", orders.address)
        eventually(lambda: check_created(cluster, outputs))
        eventually(lambda: check_logged(cluster))
        stack.assert_empty_plan()

        stack.override("rest_update_override.tf")
        (stack.directory / "function.zip").write_bytes(archive({"index.mjs": CODE.replace("{ message,", "{ text: message,")}))
        assert stack.apply() == outputs
        eventually(lambda: check_updated(cluster, outputs))
        assert orders.paths[-1] == "/v2/orders"
        stack.assert_empty_plan()

        stack.destroy()
        check_destroyed(cluster.client)


def test_the_example_is_applied_over_tls_with_signatures(tmp_path):
    tofu = find_tofu(PROVIDER_VERSIONS[-1])
    with start_control_nodes(tmp_path, count=2) as nodes:
        key = nodes.create_user("terraform", "admin")
        credentials = {"AWS_ACCESS_KEY_ID": key["accessKeyId"], "AWS_SECRET_ACCESS_KEY": key["secretAccessKey"]}
        stack = example(tofu, tmp_path, nodes.endpoints[-1], AWS_CA_BUNDLE=str(nodes.ca_file), **credentials)
        stack.apply()
        stack.assert_empty_plan()
        stack.destroy()
        check_destroyed(lambda service: nodes.client(service, key))
