"""Functions that post to AWS's forms of the @connections URL."""

import contextlib
import json
import os
import ssl
import subprocess
import sys
import threading
from socket import create_connection
from urllib.parse import urlsplit

import pytest
from function_support import create_function, invoke, loopback_only, python_layer
from harness import eventually, start_cluster
from websocket_support import (
    TIMEOUT,
    WHOAMI,
    BackendServer,
    WebSocketApi,
    call,
    close_code,
    lambda_proxy,
)
from websockets.exceptions import InvalidStatus
from websockets.sync.client import connect

PYTHON = """
import boto3
def handler(event, context):
    request = event["requestContext"]
    client = boto3.client("apigatewaymanagementapi", endpoint_url=f"https://{request['domainName']}/{request['stage']}", verify="ca.pem")
    try:
        if "body" in event:
            client.post_to_connection(ConnectionId=request["connectionId"], Data=event["body"])
        else:
            client.delete_connection(ConnectionId=request["connectionId"])
    except client.exceptions.GoneException:
        return {"statusCode": 410}
    return {"statusCode": 200}
"""
NODEJS = """
import { ApiGatewayManagementApi } from '@aws-sdk/client-apigatewaymanagementapi';
import { readFileSync } from 'node:fs';
export async function handler({ requestContext: { domainName, stage, connectionId: ConnectionId }, body: Data }) {
  const requestHandler = { httpsAgent: { ca: readFileSync('ca.pem') } };
  const client = new ApiGatewayManagementApi({ endpoint: `https://${domainName}/${stage}`, requestHandler });
  const result = await (Data ? client.postToConnection({ ConnectionId, Data }) : client.deleteConnection({ ConnectionId })).catch((e) => e);
  if (result instanceof Error && result.name !== 'GoneException') throw result;
  return { statusCode: result instanceof Error ? 410 : 200 };
}
"""
CHALICE = """
from boto3.session import Session
from chalice import Chalice
import greeting

app = Chalice(app_name="echo")
app.websocket_api.session = Session()
app.experimental_feature_flags.update(["WEBSOCKETS"])

@app.on_ws_message()
def message(event):
    app.websocket_api.send(event.connection_id, f"{greeting.TEXT} {event.body}")
"""
# Gives functions a role key and AWS_ENDPOINT_URL. Nothing listens there.
OTHER_SERVICES = ("--aws-endpoint", "http://127.0.0.1:1")
AWS_CONNECTION_ID = "L0SM9cOFvHcCIhw="


@contextlib.contextmanager
def start_other_gateway(certificate, key):
    command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=other"]
    subprocess.run([*command, "-addext", "subjectAltName=IP:127.0.0.1", "-out", certificate, "-keyout", key], capture_output=True, check=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    with BackendServer() as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


def check_redirects(cluster, name, other):
    api = WebSocketApi(cluster.ready["admin"][0], [cluster.gateway], {"$default": lambda_proxy(name), "who": WHOAMI})

    def send(domain, connection_id, **event):
        event["requestContext"] = {"domainName": domain, "stage": "prod", "connectionId": connection_id}
        result = invoke(cluster.client("lambda"), name, event)
        return result.get("statusCode", result)

    aws_host = f"{api.id}.execute-api.us-east-1.amazonaws.com"
    with api.connect() as socket:
        assert call(socket, name) == name
        own_id = call(socket, {"action": "who"})
        for domain in (aws_host, "127.0.0.1"):
            assert (send(domain, own_id, body=domain), socket.recv(TIMEOUT)) == (200, domain)
        assert (send(aws_host, own_id), close_code(socket)) == (200, 1000)
    assert send(aws_host, own_id, body="late") == send(aws_host, AWS_CONNECTION_ID, body="unknown") == 410
    # The second ID has the form of another Sluice cluster's.
    for foreign_id in (AWS_CONNECTION_ID, "A" * 31 + "="):
        assert send(f"127.0.0.1:{other.server_port}", foreign_id, body="{}") == 200
        received = other.requests.pop()
        assert (received["path"], received["body"]) == (f"/prod/@connections/{foreign_id[:-1]}%3D", b"{}")


@loopback_only
def test_only_this_clusters_connection_urls_are_redirected(tmp_path, addon_env):
    aws_client = python_layer("awslambdaric", "runtime_client", "simplejson", "snapshot_restore_py")
    aws_client = {name.removeprefix("python/"): content for name, content in aws_client.items()}
    functions = [
        ("python", f"python3.{sys.version_info.minor}", {"app.py": PYTHON, "awslambdaric.py": "raise ImportError"}),
        ("aws-client", f"python3.{sys.version_info.minor}", aws_client | {"app.py": PYTHON + "import sys; assert 'awslambdaric.bootstrap' in sys.modules"}),
        ("nodejs", "nodejs20.x", {"app.mjs": NODEJS}),
    ]
    with (
        start_other_gateway(tmp_path / "ca.pem", tmp_path / "key.pem") as other,
        start_cluster(tmp_path / "dev.log", *OTHER_SERVICES, env=addon_env) as cluster,
    ):
        for name, runtime, files in functions:
            files["ca.pem"] = (tmp_path / "ca.pem").read_text()
            create_function(cluster.client("lambda"), name, files, Runtime=runtime, MemorySize=128)
            check_redirects(cluster, name, other)


@pytest.mark.parametrize("automatic_layer", [True, pytest.param(False, marks=pytest.mark.slow)])
@loopback_only
def test_chalice_websocket_app_runs_unchanged(tmp_path, addon_env, automatic_layer):
    pytest.importorskip("chalice")
    project = tmp_path / "echo"
    config = {"version": "2.0", "app_name": "echo", "automatic_layer": automatic_layer, "stages": {"dev": {"api_gateway_stage": "api"}}}
    files = {"app.py": CHALICE, "requirements.txt": "", "vendor/greeting.py": "TEXT = 'hello'", ".chalice/config.json": json.dumps(config)}
    for name, content in files.items():
        (project / name).parent.mkdir(exist_ok=True)
        (project / name).write_text(content)
    with start_cluster(tmp_path / "dev.log", *OTHER_SERVICES, env=addon_env) as cluster:

        def chalice(action):
            command = [sys.executable, "-c", "from chalice.cli import main; exit(main())", action]
            environment = os.environ | {"AWS_ENDPOINT_URL": cluster.endpoint}
            return subprocess.check_output(command, cwd=project, env=environment, text=True, timeout=300)

        url = cluster.cli("api", "url", chalice("deploy").split()[-1])["url"]
        [function] = cluster.client("lambda").list_functions()["Functions"]
        assert len(function.get("Layers", [])) == automatic_layer

        def echoes():
            try:
                with connect(url, sock=create_connection(("127.0.0.1", urlsplit(url).port))) as socket:
                    assert call(socket, "chalice") == "hello chalice"
            except InvalidStatus as error:
                raise AssertionError("the stage is not served yet") from error

        eventually(echoes)
        chalice("deploy")
        eventually(echoes)
        chalice("delete")
        assert cluster.client("lambda").list_functions()["Functions"] == []
