"""The Terraform example in which a request goes through SQS to a worker that invokes a second function."""

import urllib.parse

import pytest
from function_support import read_tree
from harness import archive, aws_session
from production_cluster import start_production
from queue_support import expect
from terraform_stack import EXAMPLES, PROVIDER_VERSIONS, Stack, find_tofu

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("provider", PROVIDER_VERSIONS)
def test_an_order_reaches_the_billing_function(moto_url, addon_env, provider, tmp_path_factory):
    tofu, directory = find_tofu(provider), tmp_path_factory.mktemp("queue")
    with start_production(directory, moto_url, addon_env) as cluster:
        cluster.cli("account", "set", "--relay-services", "sqs")
        stack = Stack(tofu, EXAMPLES / "terraform-queue", directory / "stack", cluster.endpoint, **cluster.environment)
        (stack.directory / "function.zip").write_bytes(archive(read_tree(stack.directory / "function")))
        api_id = urllib.parse.urlsplit(stack.apply()["url"]).hostname.partition(".")[0]
        for node, order in enumerate(['{"item": "tea"}', "{}"]):
            response = cluster.invoke(api_id, "/prod/orders", "POST", order, {"Content-Type": "application/json"}, node)
            assert response.status == 200, response.body

        def billing_log():
            log = cluster.run("function", "logs", "billing").stdout
            return log.count("Billed tea"), "KeyError" in log

        expect(billing_log, (1, True), timeout=60)
        # Only the order that failed is left, and waits for its retry.
        sqs = aws_session().client("sqs", endpoint_url=moto_url, region_name="eu-west-1")
        queue = {"QueueUrl": sqs.get_queue_url(QueueName="orders")["QueueUrl"], "AttributeNames": ["ApproximateNumberOfMessagesNotVisible"]}
        expect(lambda: list(sqs.get_queue_attributes(**queue)["Attributes"].values()), ["1"])
        stack.assert_empty_plan()
        stack.destroy()
