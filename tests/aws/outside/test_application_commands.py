"""The commands for other AWS services, layers and printed URLs."""

import json
import os
import subprocess

import pytest
from deployed import add_route
from harness import ACCOUNT, SLUICE, archive, eventually, request, start_cluster
from lambda_support import unique
from websocket_support import TIMEOUT, WHOAMI, WebSocketApi, call
from websockets.sync.client import connect

PUBLIC_LAYER = "arn:aws:lambda:us-east-1:111122223333:layer:public"
RUNTIME = ["--runtime", "nodejs20.x", "--handler", "index.handler", "--function-timeout", "30s"]


@pytest.fixture(scope="module")
def own_cluster(tmp_path_factory):
    with start_cluster(tmp_path_factory.mktemp("commands") / "dev.log") as running:
        yield running


def write_code(directory, expression):
    (directory / "code.zip").write_bytes(archive({"index.js": f"exports.handler = async () => {expression}"}))
    return directory / "code.zip"


def write_layer(directory, value):
    (directory / "layer/nodejs/node_modules").mkdir(parents=True, exist_ok=True)
    (directory / "layer/nodejs/node_modules/tool.js").write_text(f"module.exports = {value}")
    return directory / "layer"


def result(cluster, name):
    return cluster.cli("function", "invoke", name)["payload"]


def test_dev_updates_the_endpoint_and_key_on_restart(tmp_path, moto_url):
    directory, log = ["--data-dir", tmp_path / "data"], tmp_path / "dev.log"
    with start_cluster(log, *directory, "--aws-endpoint", "http://127.0.0.1:1", env={"AWS_ACCESS_KEY_ID": "mine"}) as cluster:
        cluster.cli("function", "create", "key", "--zip-file", write_code(tmp_path, "process.env.AWS_ACCESS_KEY_ID"), *RUNTIME)
        cluster.cli("account", "set", "--redact", "iban")
        assert result(cluster, "key") == "mine"
    no_key = {"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""}
    with start_cluster(log, *directory, "--processes", "--aws-endpoint", moto_url, env=no_key) as cluster:
        assert result(cluster, "key") == "test"
        assert "TableNames" in cluster.client("dynamodb").list_tables()
        assert cluster.cli("account", "get")["redactedNames"] == ["iban"]
        cluster.cli("credential", "set", "dev", "--description", "Mine")
    for url, env, error in [
        (moto_url, {}, "would replace your credential"),
        (moto_url, {"AWS_ACCESS_KEY_ID": ""}, "or neither"),
        ("127.0.0.1:1", {}, "is invalid"),
        (cluster.endpoint, {}, "is this cluster"),
    ]:
        command = [SLUICE, "dev", *directory, "--ports", "auto", "--aws-endpoint", url]
        assert error in subprocess.run(command, env=os.environ | env, capture_output=True, text=True, timeout=120, check=False).stderr


def test_service_settings_are_set_and_removed(own_cluster):
    cli, url = own_cluster.cli, "http://127.0.0.1:1"
    created = cli("credential", "create", "all", "--source", "Environment", "--endpoint", url, "--for-functions")
    assert (created["endpoints"], created["forFunctions"]) == ({"*": url}, True)
    expected = {"defaultCredential": "all", "relayServices": ["s3", "sqs"], "layerMappings": {PUBLIC_LAYER: "tools:1"}}
    # The first round creates the account, and the second patches it.
    for _ in range(2):
        account = cli("account", "set", "--default-credential", "all", "--relay-services", "s3,sqs", "--layer-mapping", f"{PUBLIC_LAYER}=tools:1")
        assert expected.items() <= account.items()
        account = cli("account", "set", "--default-credential", "none", "--relay-services", "none", "--layer-mapping", f"{PUBLIC_LAYER}=none")
        assert not expected.keys() & account.keys()
    assert own_cluster.run("account", "set", "--relay-services", "").returncode == 2
    assert not {"endpoints", "forFunctions"} & cli("credential", "set", "all", "--endpoint", "none", "--for-functions=false").keys()


def test_function_uses_published_layers_a_role_and_a_region(cluster, tmp_path):
    cli, name = cluster.cli, unique("tools")
    published = [cli("layer", "publish", name, "--zip-file", write_layer(tmp_path, value)) for value in (1, 2)]
    code = write_code(tmp_path, "[require('tool'), process.env.AWS_REGION]")
    created = cli("function", "create", name, "--zip-file", code, *RUNTIME, "--layer", f"{name}:1", "--role", "app", "--region", "eu-west-1")
    assert created["lambdaSettings"]["role"] == f"arn:aws:iam::{ACCOUNT}:role/app"
    assert result(cluster, name) == [1, "eu-west-1"]
    cli("function", "set", name, "--layer", published[1]["layerVersionArn"], "--region", "none")
    cli("layer", "delete", f"{name}:2", "--yes")
    assert result(cluster, name) == [2, "us-east-1"]
    assert "does not exist" in cluster.run("layer", "delete", f"{name}:2", "--yes").stderr
    assert cli("layer", "publish", name, "--zip-file", code)["version"] == 3
    [listed] = [layer for layer in cli("layer", "list", "--all")["items"] if layer["layerName"] == name]
    assert (listed["latestVersion"], listed["versionCount"]) == (3, 2)
    changed = cli("function", "set", name, "--layer", "none", "--role", "none")
    assert "layers" not in changed and not changed.get("lambdaSettings")
    cli("layer", "delete", name, "--yes")
    assert cluster.run("layer", "get", name).returncode == 1


def test_layers_are_applied_from_paths_and_exported_to_another_cluster(cluster, own_cluster, tmp_path):
    name, file = unique("files"), tmp_path / "app.yaml"
    function = {"runtime": "nodejs20.x", "handler": "index.handler", "timeout": 30, "layers": [{"arn": f"{name}:1"}]}
    specs = {
        "Function": function | {"code": {"path": write_code(tmp_path, "require('tool')").name}},
        "Layer": {"versions": {"1": {"code": {"path": write_layer(tmp_path, 7).name}}}},
    }
    file.write_text("\n---\n".join(json.dumps({"kind": kind, "name": name, "spec": spec}) for kind, spec in specs.items()))
    assert cluster.run("diff", "-f", file).returncode == 1
    cluster.cli("apply", "-f", file)
    cluster.cli("diff", "-f", file)
    for kind in specs:
        file.write_text(json.dumps(cluster.cli("get", kind, name, "--code-dir", tmp_path / "export")))
        own_cluster.cli("apply", "-f", file)
    assert result(own_cluster, name) == 7


def translate(cluster, api_id, rest, scheme="https"):
    url = cluster.cli("api", "url", f"{scheme}://{api_id}.execute-api.eu-west-1.amazonaws.com{rest}")["url"]
    assert cluster.cli("api", "url", url)["url"] == url
    return url


def expect_ok(url):
    def check():
        assert request(url).status == 200

    eventually(check)


def test_translated_urls_reach_every_type_of_api(cluster, apigateway, api):
    add_route(apigateway, api, "open")
    apigateway.create_deployment(restApiId=api["id"], stageName="prod")
    url = translate(cluster, api["id"], "/prod/open")
    expect_ok(url)
    http = cluster.client("apigatewayv2").create_api(Name="url", ProtocolType="HTTP", Target=url)
    expect_ok(translate(cluster, http["ApiId"], ""))
    expect_ok(cluster.cli("api", "url", http["ApiEndpoint"])["url"])
    chat = WebSocketApi(cluster.ready["admin"][0], cluster.ready["gateway"], {"$default": WHOAMI})
    with connect(translate(cluster, chat.id, "/prod", "wss"), proxy=None) as client:
        assert request(translate(cluster, chat.id, f"/prod/@connections/{call(client, 'id')}"), "POST", b"hello").status == 200
        assert client.recv(TIMEOUT) == "hello"


def test_translation_uses_the_public_url_or_the_private_listener(own_cluster):
    create = own_cluster.client("apigateway").create_rest_api
    public, private = create(name="public")["id"], create(name="private", endpointConfiguration={"types": ["PRIVATE"]})["id"]
    own_cluster.cli("account", "set", "--execute-api-url", "https://execute-api.example.com")
    for scheme, rest in [("https", "/prod/{id}/a%2Fb?next=http://a/b&c=%20"), ("wss", "?a=b")]:
        assert translate(own_cluster, public, rest, scheme) == f"{scheme}://{public}.execute-api.example.com{rest}"
    assert translate(own_cluster, f"{private}-vpce-0abc", "/a") == f"{own_cluster.ready['private'][0]}/_aws/execute-api/{private}/a"
    for url, status in [("https://example.com/a.execute-api.b", 2), ("", 2), ("https://absent1234.execute-api.localhost", 1)]:
        assert own_cluster.run("api", "url", url).returncode == status
