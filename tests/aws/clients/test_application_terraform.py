"""Terraform projects that use other services and another region."""

import boto3
import pytest
from harness import archive, request
from lambda_support import invoke
from terraform_stack import EXAMPLES, OVERRIDES, PROVIDER_VERSIONS, Stack, find_tofu
from tls_support import Identity

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("provider", PROVIDER_VERSIONS)]


def test_the_example_writes_to_dynamodb(moto_cluster, moto_url, provider, tmp_path):
    stack = Stack(find_tofu(provider), EXAMPLES / "terraform-dynamodb", tmp_path / "stack", moto_cluster.endpoint)
    (stack.directory / "function.zip").write_bytes(archive({"app.py": (stack.directory / "function/app.py").read_text()}))
    url = moto_cluster.cli("api", "url", stack.apply()["url"])["url"]
    assert url.startswith(moto_cluster.gateway)
    assert request(f"{url}/notes/1").status == 404
    assert request(f"{url}/notes/1", "PUT", "Buy milk", {"Content-Type": "text/plain"}).status == 204
    assert request(f"{url}/notes/1").body == b"Buy milk"
    dynamodb = boto3.client("dynamodb", endpoint_url=moto_url, region_name="eu-west-1")
    assert dynamodb.scan(TableName="notes")["Items"] == [{"id": {"S": "1"}, "text": {"S": "Buy milk"}}]
    stack.assert_empty_plan()
    stack.destroy()
    assert "notes" not in dynamodb.list_tables()["TableNames"]


def test_layers_domains_and_log_policies_have_an_empty_plan(moto_cluster, provider, tmp_path):
    # S3 Control's host is ACCOUNT.localhost, which not every system resolves. The proxy setting sends it to the cluster without DNS.
    endpoint = moto_cluster.endpoint
    s3_control = {"AWS_ENDPOINT_URL_S3_CONTROL": endpoint.replace("127.0.0.1", "localhost"), "HTTP_PROXY": endpoint, "NO_PROXY": "127.0.0.1"}
    stack = Stack(find_tofu(provider), OVERRIDES / "other_services", tmp_path / "stack", endpoint, **s3_control)
    (stack.directory / "code.zip").write_bytes(archive({"python/shared.py": "def handler(event, context): return 'from the layer'"}))
    (stack.directory / "ca.pem").write_text(Identity(tmp_path, "clients", is_ca=True).pem)
    stack.apply()
    assert invoke(moto_cluster.client("lambda"), "layered:live")[1] == "from the layer"
    stack.assert_empty_plan()
    stack.destroy()
