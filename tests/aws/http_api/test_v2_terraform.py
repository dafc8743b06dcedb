"""OpenTofu and the AWS provider manage the apigatewayv2 resources of APIs."""

import pytest
from deployed import backend
from harness import request, start_cluster
from terraform_stack import OVERRIDES, PROVIDER_VERSIONS, Stack, find_tofu

pytestmark = pytest.mark.slow

# test_edge_terraform.py covers domains.
OMITTED = ("api_mapping", "domain_name", "routing_rule", "portal", "product")


@pytest.mark.parametrize("provider_version", PROVIDER_VERSIONS)
def test_each_apply_leaves_an_empty_plan(provider_version, tmp_path):
    tofu = find_tofu(provider_version)
    with start_cluster(tmp_path / "dev.log", "--control-nodes", "3") as cluster, backend({"pets": []}) as pets:
        endpoint = cluster.ready["management"][-1]
        stack = Stack(tofu, OVERRIDES / "v2", tmp_path / "stack", endpoint, TF_VAR_backend=f"http://{pets.address}")
        outputs = stack.apply()
        missing = {name for name in stack.provider_resource_types() - stack.resource_types() if "apigatewayv2" in name}
        assert all(any(word in name for word in OMITTED) for name in missing), missing
        assert request(outputs["quick"] + "/a").json() == {"pets": []}
        assert request(outputs["http"] + "/pets").status == 202
        # The provider sends 0 for the limits that the settings of this route omit.
        assert request(outputs["http"] + "/pets", "POST").status == 429
        assert outputs["imported_paths"] == ["/a"]
        stack.assert_empty_plan()

        (stack.directory / "terraform.tfvars").write_text("full = false\n")
        outputs = stack.apply()
        assert [request(outputs["http"] + path).status for path in ("/pets", "/animals")] == [404, 200]
        assert outputs["imported_paths"] == ["/b"]
        stack.assert_empty_plan()

        stack.destroy()
        client = cluster.client("apigatewayv2")
        assert client.get_apis()["Items"] == client.get_vpc_links()["Items"] == []
