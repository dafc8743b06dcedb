"""OpenTofu deploys deploy/examples/chat, and clients on two data nodes and in Chromium use it."""

import json
import shutil
import subprocess

import pytest
from deployed import backend
from harness import archive, eventually, request, start_cluster
from paths import BROWSER_SCRIPTS
from terraform_stack import EXAMPLES, PROVIDER_VERSIONS, Stack, find_tofu
from websockets.exceptions import InvalidStatus
from websockets.sync.client import connect

pytestmark = pytest.mark.slow

DOMAIN_TYPES = {"aws_apigatewayv2_api_mapping", "aws_apigatewayv2_domain_name", "aws_apigatewayv2_routing_rule"}
NODE_PACKAGES = ("@aws-sdk/client-apigatewaymanagementapi", "playwright-core")
AUTHORIZED = {"Authorization": "Bearer example"}
TIMEOUT = 120


def find_chromium():
    """Returns the path of Chromium, or skips the test if it or a Node.js package is missing."""
    chromium = shutil.which("chromium")
    script = ";".join(f"require.resolve('{name}')" for name in NODE_PACKAGES)
    if not chromium or not shutil.which("node") or subprocess.run(["node", "-e", script], capture_output=True, check=False).returncode:
        pytest.skip(f"Chromium, Node.js or one of {NODE_PACKAGES} is not installed; tests/run.sh --all installs them")
    return chromium


def join(cluster, outputs, node, query):
    url = f"{cluster.ready['gateway'][node].replace('http', 'ws', 1)}/_aws/execute-api/{outputs['socket_api_id']}/prod?{query}"
    return connect(url, open_timeout=TIMEOUT, proxy=None)


def send(client, **message):
    client.send(json.dumps(message))


def receive(client):
    return json.loads(client.recv(TIMEOUT))


def expect(clients, **message):
    assert [receive(client) for client in clients] == [message] * len(clients)


def members(outputs):
    response = request(outputs["page_url"] + "members", headers=AUTHORIZED)
    assert response.status == 200, response
    return response.json()["members"]


def check_site(outputs, archive_backend):
    url = outputs["page_url"]
    assert outputs["socket_url"] in request(url).body.decode()
    assert request(url + "members").status == 401
    assert request(url + "members", headers={"Authorization": "Bearer wrong"}).status == 403
    preflight = request(url + "members", "OPTIONS", headers={"Origin": "https://app.example", "Access-Control-Request-Method": "GET"})
    assert (preflight.status, preflight.headers["Access-Control-Allow-Origin"]) == (204, "https://app.example")
    day = request(url + "archive/monday", headers=AUTHORIZED)
    assert (day.status, day.headers["Cache-Control"], day.json()) == (200, "private", {"messages": []})
    assert archive_backend.paths[-1] == "/days/monday"


def check_rejections(cluster, outputs):
    for query, status in (("name=eve", 401), ("name=eve&token=wrong", 403)):
        with pytest.raises(InvalidStatus) as raised:
            join(cluster, outputs, 0, query).close()
        assert raised.value.response.status_code == status


def check_messages(ann, bob):
    send(bob, action="ping")
    pong = receive(bob)
    assert pong["type"] == "pong"
    send(bob, action="send", text="")
    error = receive(bob)
    assert (error["message"], error["connectionId"]) == ("Invalid request body", pong["connectionId"])
    for sender, name in ((ann, "ann"), (bob, "bob")):
        send(sender, action="send", text="Grüße 👋")
        expect([ann, bob], type="message", name=name, text="Grüße 👋")


def check_browser(chromium, outputs, ann, bob):
    command = ["node", BROWSER_SCRIPTS / "chat_browser.cjs", chromium, outputs["page_url"], "<b>Hello</b>", "Welcome"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as browser:
        expect([ann, bob], type="joined", name="carol")
        expect([ann, bob], type="message", name="carol", text="<b>Hello</b>")
        assert members(outputs) == ["ann", "bob", "carol"]
        send(bob, action="send", text="Welcome")
        expect([ann, bob], type="message", name="bob", text="Welcome")
        assert sorted(json.loads(browser.communicate(timeout=TIMEOUT)[0])) == ["bob: Welcome", "carol: <b>Hello</b>"]
    expect([ann, bob], type="left", name="carol")


def check_logged(cluster):
    events = [json.loads(event["message"]) for event in cluster.client("logs").filter_log_events(logGroupName="/chat/socket")["events"]]
    expected = {("$connect", "101"), ("$connect", "403"), ("send", "200"), ("send", "400"), ("$disconnect", "200")}
    assert expected <= {(event["route"], event["status"]) for event in events}


@pytest.mark.parametrize("provider_version", PROVIDER_VERSIONS)
def test_the_chat_is_applied_used_and_destroyed(provider_version, tmp_path):
    tofu, chromium = find_tofu(provider_version), find_chromium()
    with start_cluster(tmp_path / "dev.log", "--data-nodes", "2") as cluster, backend({"messages": []}) as archive_backend:
        stack = Stack(tofu, EXAMPLES / "chat", tmp_path / "stack", cluster.endpoint, TF_VAR_members_directory=str(tmp_path / "members"))
        # The functions find the AWS SDK through the data nodes' NODE_PATH.
        files = {path.name: path.read_bytes() for path in (EXAMPLES / "chat/function").iterdir() if path.is_file()}
        (stack.directory / "function.zip").write_bytes(archive(files))
        outputs = stack.apply()
        missing = stack.provider_resource_types() - stack.resource_types()
        assert {name for name in missing if name.startswith("aws_apigatewayv2_")} <= DOMAIN_TYPES
        cluster.cli("vpc-link", "set", "chat-archive", "--target", archive_backend.address)
        stack.assert_empty_plan()

        eventually(lambda: check_site(outputs, archive_backend))
        check_rejections(cluster, outputs)
        with join(cluster, outputs, 0, "name=ann&token=example") as ann:
            with join(cluster, outputs, 1, "name=bob&token=example") as bob:
                expect([ann], type="joined", name="bob")
                check_messages(ann, bob)
                check_browser(chromium, outputs, ann, bob)

                # A change of the file replaces the deployment, and the connections stay open.
                definition = stack.directory / "socket.tf"
                definition.write_text(definition.read_text().replace("maxLength = 500", "maxLength = 10"))
                assert stack.apply() == outputs
                check_messages(ann, bob)
                send(ann, action="send", text="x" * 11)
                assert receive(ann)["message"] == "Invalid request body"
            expect([ann], type="left", name="bob")
            assert members(outputs) == ["ann"]
        eventually(lambda: check_logged(cluster))

        stack.destroy()
        gateway = cluster.client("apigatewayv2")
        assert gateway.get_apis()["Items"] == gateway.get_vpc_links()["Items"] == []
        assert cluster.client("lambda").list_functions()["Functions"] == []
