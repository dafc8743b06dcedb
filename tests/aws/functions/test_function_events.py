"""Accepted asynchronous events are on the data node's disk."""

import contextlib
import json
import subprocess

import pytest
from daemons import Node
from harness import archive, eventually, request
from lambda_support import create_function, definition, deploy
from secure_cluster import start_control_nodes

HANDLER = """
import os, pathlib, time
def handler(event, context):
    output = pathlib.Path(os.environ["OUTPUT"])
    while not (output / "go").exists():
        time.sleep(0.05)
    (output / context.aws_request_id).write_text(f"{event} {context.function_version}")
"""
ASYNCHRONOUS = {
    "type": "aws",
    "requestParameters": {"integration.request.header.X-Amz-Invocation-Type": "'Event'"},
    "responses": {"default": {"statusCode": "202"}},
}


@pytest.fixture
def queue(tmp_path):
    """A data node that has not started, a callable that sends it an event for version 1 of a function, and the function's output."""
    output = tmp_path / "output"
    output.mkdir()
    with start_control_nodes(tmp_path, "--plaintext") as nodes, contextlib.ExitStack() as stack:
        key = nodes.create_user("ci", "deployer")
        members = {"Code": {"ZipFile": archive({"app.py": HANDLER})}, "Environment": {"Variables": {"OUTPUT": str(output)}}}
        function = create_function(nodes.client("lambda", key), Runtime="python3.12", Handler="app.handler", Publish=True, **members)
        document = definition(function["FunctionArn"].removesuffix(":1") + ":1", **ASYNCHRONOUS)
        document["paths"]["/pets/{id}"]["x-amazon-apigateway-any-method"]["responses"] = {"202": {"description": "accepted"}}
        headers = {"Host": f"{deploy(nodes.client('apigateway', key), document)}.execute-api.localhost"}
        node = Node(stack, tmp_path / "data", "data", "--follow", nodes.admin_url, "--limits-functions=2")
        yield node, lambda event: request(f"{node.urls['http']}/prod/pets/7", "POST", json.dumps(event), headers), output


def test_accepted_events_survive_a_kill(queue):
    node, send, output = queue
    node.start().wait_until_ready()
    responses = [send(number) for number in range(20)]
    node.kill()
    assert {response.status for response in responses} == {202}
    events = node.directory / "functions/events"
    (events / "torn.0.0").write_bytes(next(events.iterdir()).read_bytes()[:-1])
    node.start().wait_until_ready()
    (output / "go").touch()

    def is_empty():
        assert not list(events.iterdir())

    eventually(is_empty)
    assert [(output / response.headers["x-amzn-requestid"]).read_text() for response in responses] == [f"{n} 1" for n in range(20)]


def test_full_disk_rejects_events_until_there_is_space(queue):
    if subprocess.run(["unshare", "-rm", "true"], check=False).returncode != 0:
        pytest.skip("needs user namespaces")
    node, send, output = queue
    events = node.directory / "functions/events"
    events.mkdir(parents=True)
    node.command[:0] = ["unshare", "-rm", "sh", "-c", 'mount -t tmpfs -o size=1m tmpfs "$0" && exec "$@"', events]
    node.start().wait_until_ready()
    large = "x" * 600_000
    assert [send(event).status for event in (large, large, "small")] == [202, 500, 202]
    (output / "go").touch()

    def is_accepted():
        assert send(large).status == 202

    eventually(is_accepted)
