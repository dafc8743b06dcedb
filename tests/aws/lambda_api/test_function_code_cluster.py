"""Function code of the maximum size, in a cluster of separate processes that are stopped and restarted."""

import concurrent.futures
import contextlib
import hashlib
import json
import random

import pytest
from daemons import Node
from harness import archive, eventually, request

HANDLER = """
import hashlib
def handler(event, context):
    with open("noise", "rb") as noise:
        return {"statusCode": 200, "body": hashlib.sha256(noise.read()).hexdigest()}
"""
FUNCTION_ARN = "arn:aws:lambda:us-east-1:000000000000:function:large"
INTEGRATION = {
    "type": "aws_proxy",
    "httpMethod": "POST",
    "uri": f"arn:aws:apigateway:us-east-1:lambda:path/2015-03-31/functions/{FUNCTION_ARN}/invocations",
}
API = {
    "openapi": "3.0.1",
    "info": {"title": "large", "version": "1"},
    "paths": {"/": {"get": {"x-amazon-apigateway-integration": INTEGRATION}}},
}


@pytest.fixture
def node(tmp_path):
    with contextlib.ExitStack() as stack:
        yield lambda name, role, *flags: Node(stack, tmp_path / name, role, *flags)


@pytest.mark.slow
def test_largest_code_survives_snapshots_outages_and_a_restore(node, tmp_path):
    noise = random.Random(1).randbytes(49 * 1024 * 1024)
    code = archive({"app.py": HANDLER, "noise": noise, "zeros": bytes(200 * 1024 * 1024)})
    (tmp_path / "code.zip").write_bytes(code)
    (tmp_path / "api.json").write_text(json.dumps(API))
    first = node("control-1", "control", "--raft-snapshot-log-bytes=1048576")
    first.start("--bootstrap", "--plaintext").wait_until_ready()
    follow = ("--follow", first.urls["admin"])
    runner = node("runner", "data", *follow, "--limits-functions=2").start().wait_until_ready()
    plain = node("plain", "data", *follow).start().wait_until_ready()
    settings = ("--runtime", "python3.12", "--handler", "app.handler", "--function-timeout", "20s")
    first.cli("function", "create", "large", "--zip-file", tmp_path / "code.zip", *settings)
    first.cli("api", "import", tmp_path / "api.json")
    first.cli("api", "deploy", "large", "--stage", "prod")
    host = {"Host": f"{first.cli('api', 'get', 'large')['id']}.execute-api.localhost"}

    def assert_responds(data_node):
        response = request(data_node.urls["http"] + "/prod/", headers=host)
        assert (response.status, response.body.decode()) == (200, hashlib.sha256(noise).hexdigest())

    assert_responds(runner)
    assert [file.name for file in runner.archives()] == [hashlib.sha256(code).hexdigest()]
    assert sum(file.stat().st_size for file in plain.directory.rglob("*")) < 10_000_000
    first.cli("cluster", "backup", tmp_path / "backup")

    # The node restarts without a control node. Without its archive, a request waits until one is back.
    first.kill()
    runner.kill()
    assert_responds(runner.start().wait_until_ready())
    runner.kill()
    runner.archives()[0].write_bytes(b"damaged")
    runner.start().wait_until_ready()
    with concurrent.futures.ThreadPoolExecutor() as threads:
        waiting = threads.submit(assert_responds, runner)

        def has_failed():
            assert "cannot download function code" in (tmp_path / "runner.log").read_text()

        eventually(has_failed)
        first.start().wait_until_ready()
        waiting.result()

    # Further changes push the chunks out of the log, so a new control node gets them in a snapshot.
    for number in range(300):
        first.cli("function", "set", "large", "--description", number)
    (tmp_path / "other.zip").write_bytes(archive({"noise": noise[::-1][:3_000_000]}))
    first.cli("function", "create", "other", "--zip-file", tmp_path / "other.zip", *settings)
    second = node("control-2", "control").start("--join", first.urls["admin"]).wait_until_ready()
    second.cli("get", "Function", "large", "--code-dir", tmp_path / "exported")
    assert next((tmp_path / "exported").iterdir()).read_bytes() == code

    new = node("new-control", "control").start("--bootstrap", "--plaintext").wait_until_ready()
    new.cli("cluster", "restore", tmp_path / "backup", "--cluster-key-file", first.directory / "cluster.key", "--yes")
    new_runner = node("new-runner", "data", "--follow", new.urls["admin"], "--limits-functions=2")
    assert_responds(new_runner.start().wait_until_ready())
