"""The keys, endpoints and region that functions get on a production data node."""

import contextlib
import json
import threading
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer

import boto3
import pytest
from daemons import Node
from function_support import create_function, invoke
from harness import eventually

CODE = {"app.py": "import os\ndef handler(event, context): return {**os.environ, 'pid': os.getpid(), 'arn': context.invoked_function_arn}"}


class KeySource(BaseHTTPRequestHandler):
    """A container credentials endpoint. Its first key is short-lived."""

    def do_GET(self):
        self.server.issued += 1
        expires = datetime.now(UTC) + timedelta(seconds=16 if self.server.issued == 1 else 3600)
        key = {"AccessKeyId": f"ASIA{self.server.issued}", "SecretAccessKey": "secret", "Token": "token"}
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(key | {"Expiration": expires.strftime("%Y-%m-%dT%H:%M:%SZ")}).encode())


@pytest.fixture
def key_source():
    with HTTPServer(("127.0.0.1", 0), KeySource) as server:
        server.issued = 0
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture
def control(tmp_path, key_source):
    with contextlib.ExitStack() as stack:
        control = Node(stack, tmp_path / "control", "control", "--development").start("--bootstrap", "--plaintext").wait_until_ready()
        data = Node(stack, tmp_path / "data", "data", "--follow", control.urls["admin"], "--limits-functions=8")
        data.environment = {"AWS_CONTAINER_CREDENTIALS_FULL_URI": f"http://127.0.0.1:{key_source.server_port}/", "PYTHONPATH": ""}
        data.environment["SLUICE_ADDON_DIR"] = str(tmp_path / "addons")
        data.start().wait_until_ready()
        yield control


@pytest.fixture
def client(control):
    return boto3.client("lambda", endpoint_url=control.urls["http"], region_name="eu-west-1")


def create_credential(control, name, *flags):
    secret = control.directory.with_name("secret")
    secret.write_text("secret")
    control.cli("credential", "create", name, "--access-key-id", f"AKIA{name.upper():X<16}", "--secret-access-key-file", secret, *flags)


def aws_variables(environment):
    prefixes = ("AWS_ACCESS", "AWS_SECRET", "AWS_SESSION", "AWS_ENDPOINT", "AWS_CONTAINER")
    return {name.removeprefix("AWS_"): value for name, value in environment.items() if name.startswith(prefixes)}


def test_a_function_gets_only_a_marked_credential(control, client):
    def assert_no_key(reason):
        assert aws_variables(invoke(client, "app")) == {}
        assert reason in json.dumps(control.cli("function", "logs", "app"))

    create_function(client, "app", CODE)
    assert_no_key("there is no default credential")
    endpoints = {"*": 1, "states": 2, "sqs": 3, "sqs.eu-west-1": 4, "sns.us-east-1": 5}
    create_credential(control, "shared", "--for-functions", *(f"--endpoint={key}=http://127.0.0.1:{port}" for key, port in endpoints.items()))
    control.cli("account", "set", "--default-credential", "shared")
    first = invoke(client, "app")
    cluster_endpoints = {name: url for name, url in aws_variables(first).items() if "/app/latest/" in url}
    assert {"ENDPOINT_URL_LAMBDA", "ENDPOINT_URL_SSM", "ENDPOINT_URL_API_GATEWAY"} <= set(cluster_endpoints)
    assert aws_variables(first) == cluster_endpoints | {
        "ACCESS_KEY_ID": "AKIASHAREDXXXXXXXXXX",
        "SECRET_ACCESS_KEY": "secret",
        "ENDPOINT_URL": "http://127.0.0.1:1",
        "ENDPOINT_URL_SFN": "http://127.0.0.1:2",
        "ENDPOINT_URL_SQS": "http://127.0.0.1:4",
    }
    assert first["AWS_REGION"] == first["arn"].split(":")[3] == "eu-west-1"
    create_credential(control, "unrelated")
    assert invoke(client, "app")["pid"] == first["pid"]
    create_credential(control, "app")
    assert_no_key("sluice credential set app --for-functions")
    control.cli("credential", "set", "app", "--for-functions")
    assert invoke(client, "app")["AWS_ACCESS_KEY_ID"].startswith("AKIAAPP")
    control.cli("credential", "set", "app", "--for-functions=false")
    assert_no_key("is not marked for functions")


def test_a_temporary_key_is_refreshed_while_idle_and_own_variables_win(control, client, key_source):
    control.cli("credential", "create", "app", "--source", "EcsContainer", "--for-functions", "--endpoint", "sqs=http://127.0.0.1:1")
    create_function(client, "app", CODE)
    assert invoke(client, "app")["AWS_SESSION_TOKEN"] == "token"

    def is_refreshed():
        assert key_source.issued == 2
        assert invoke(client, "app")["AWS_ACCESS_KEY_ID"] == "ASIA2"

    eventually(is_refreshed)
    own = {"ACCESS_KEY_ID": "own", "SECRET_ACCESS_KEY": "own", "ENDPOINT_URL": "http://127.0.0.1:2"}
    control.cli("function", "set", "app", *(f"--variable=AWS_{name}={value}" for name, value in own.items()))
    assert aws_variables(invoke(client, "app")) == own


def test_a_missing_sdk_names_the_add_on_which_needs_no_restart(client, tmp_path):
    # -S hides the packages of the machine's Python.
    python = {
        "app.py": "import importlib.util\nimportlib.util.find_spec('botocore')\nfrom boto3 import handler",
        "no-site": '#!/bin/bash\nexec "${@:1:$#-1}" -S "${@: -1}"',
    }
    create_function(client, "python", python, {"AWS_LAMBDA_EXEC_WRAPPER": "/var/task/no-site"})
    create_function(client, "nodejs", {"app.mjs": "export {handler} from '@aws-sdk/client-s3'"}, Runtime="nodejs20.x")
    for name, file, source in [
        ("python", "boto3.py", "def handler(*_): return 1"),
        ("nodejs", "node_modules/@aws-sdk/client-s3/index.js", "exports.handler = async () => 1"),
    ]:
        assert f"`sluice addon install {name}`" in invoke(client, name)["errorMessage"]
        path = tmp_path / "addons" / name / file
        path.parent.mkdir(parents=True)
        path.write_text(source)
        assert invoke(client, name) == 1
