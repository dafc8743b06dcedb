"""Layers on data nodes, with and without a mount namespace."""

import contextlib
import json

import boto3
import pytest
from daemons import Node
from function_support import create_function, invoke, publish_layer, python_layer
from harness import eventually, request, start_cluster
from websocket_support import function_uri

WRAPPER = '#!/bin/sh\nexport WRAPPED=yes\nexec "$@"\n'
PYTHON = """
import os, subprocess, shared, own, versioned
def handler(event, context):
    tool = subprocess.check_output("tool", text=True).strip()
    return " ".join([shared.value, own.value, versioned.value, tool, os.environ["WRAPPED"], open(os.environ["DATA"]).read()])
"""
FIRST = {
    "python/shared.py": "value = 'first'",
    "python/own.py": "value = 'layer'",
    "python/lib/python3.11/site-packages/versioned.py": "value = 'versioned'",
    "bin/tool": "#!/bin/sh\necho tool",
    "wrapper": WRAPPER,
    "data.txt": "data",
}
POWERTOOLS_ARN = "arn:aws:lambda:us-east-1:017000801446:layer:AWSLambdaPowertoolsPythonV3-python311-x86_64"
POWERTOOLS = """
from aws_lambda_powertools import Logger
from aws_lambda_powertools.event_handler import APIGatewayHttpResolver
app, logger = APIGatewayHttpResolver(), Logger()
@app.get("/hello/<name>")
def hello(name):
    logger.info("greeting")
    return {"hello": name}
@logger.inject_lambda_context
def handler(event, context):
    return app.resolve(event, context)
"""


def create_api(client, function):
    return client.create_api(Name=function, ProtocolType="HTTP", Target=function_uri(function))["ApiId"]


@pytest.mark.parametrize("confinement", ["on", "no-namespaces", "off"])
def test_layers_merge_in_order_and_outlive_their_versions_and_the_control_node(tmp_path, confinement):
    with contextlib.ExitStack() as stack:
        control = Node(stack, tmp_path / "control", "control", "--development").start("--bootstrap", "--plaintext").wait_until_ready()
        flags = ("--follow", control.urls["admin"], "--limits-functions=4", "--drain-delay=0s", f"--functions-confinement={confinement}")
        data = Node(stack, tmp_path / "data", "data", *flags).start().wait_until_ready()
        client, apis = (boto3.client(service, endpoint_url=control.urls["http"]) for service in ("lambda", "apigatewayv2"))
        layers = [publish_layer(client, "first", FIRST), publish_layer(client, "second", {"python/shared.py": "value = 'second'"})]
        variables = {"AWS_LAMBDA_EXEC_WRAPPER": "/opt/wrapper", "DATA": "/opt/data.txt"}
        create_function(client, "app", {"app.py": PYTHON, "own.py": "value = 'code'"}, variables, Layers=layers, Publish=True)

        def is_downloaded():
            assert len(data.archives()) == 3

        eventually(is_downloaded)
        assert invoke(client, "app") == "second code versioned tool yes data"
        unpacked = list(data.directory.glob("functions/code/layers*"))
        client.update_function_configuration(FunctionName="app", Layers=layers[::-1])
        client.delete_layer_version(LayerName="second", VersionNumber=1)
        assert invoke(client, "app").startswith("first ")
        host = {"Host": f"{create_api(apis, 'app:1')}.execute-api.localhost"}

        def serves_version():
            assert b"second code versioned tool yes data" in request(data.urls["http"] + "/", headers=host).body
            assert [directory.exists() for directory in unpacked] == [False]

        eventually(serves_version)
        data.process.terminate()
        data.process.wait(60)
        control.kill()
        data.start().wait_until_ready()
        serves_version()


def test_nodejs_finds_packages_in_layers_and_a_missing_wrapper_is_named(cluster):
    client = cluster.client("lambda")
    files = {"nodejs/node_modules/a/index.js": "exports.a = 1", "nodejs/node20/node_modules/b/index.js": "exports.b = 2"}
    layer = publish_layer(client, "node-packages", files | {"wrapper": WRAPPER})
    code = {"app.mjs": "import {a} from 'a'; import {b} from 'b'; export const handler = async () => [a, b, process.env.WRAPPED]"}
    for name in ("wrapper", "absent"):
        create_function(client, f"layered-{name}", code, {"AWS_LAMBDA_EXEC_WRAPPER": f"/opt/{name}"}, Runtime="nodejs20.x", Layers=[layer])
    assert invoke(client, "layered-wrapper") == [1, 2, "yes"]
    assert "AWS_LAMBDA_EXEC_WRAPPER: /opt/absent does not exist" in invoke(client, "layered-absent")["errorMessage"]


def test_powertools_runs_from_a_mapped_public_layer(tmp_path):
    files = python_layer("aws_lambda_powertools", "jmespath", "typing_extensions")
    with start_cluster(tmp_path / "dev.log", env={"PYTHONPATH": ""}) as cluster:
        client = cluster.client("lambda")
        publish_layer(client, "powertools", files)
        cluster.cli("account", "set", "--layer-mapping", f"{POWERTOOLS_ARN}=powertools")
        create_function(client, "app", {"app.py": POWERTOOLS}, Layers=[f"{POWERTOOLS_ARN}:7"])
        api_id = create_api(cluster.client("apigatewayv2"), "app")

        def responds():
            assert cluster.invoke(api_id, "/hello/layer").json() == {"hello": "layer"}

        eventually(responds)
        assert "function_request_id" in json.dumps(cluster.cli("function", "logs", "app"))
