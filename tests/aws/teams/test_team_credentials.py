"""Teams with default credentials of their own, against a service that gives each key access only to the secrets that it created."""

import contextlib
import json
import re
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from aws_team_support import Member, start_data_node
from harness import ACCOUNT, error_of, eventually
from secure_cluster import start_control_nodes
from stack_support import Stack, function, mock_api, resource


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        key = re.search(r"Credential=(\w+)/", self.headers["Authorization"])[1]
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if "X-Amz-Target" in self.headers:
            status, result = self.secret_operation(key, self.headers["X-Amz-Target"].split(".")[1], json.loads(body))
            text = json.dumps(result)
        else:
            self.server.publishers.append(key)
            status, text = 200, "<PublishResponse><MessageId>1</MessageId></PublishResponse>"
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    def secret_operation(self, key, operation, members):
        name = members.get("Name") or members["SecretId"].split(":")[-1]
        if operation == "CreateSecret":
            self.server.secrets.setdefault(name, members | {"Key": key, "ARN": f"arn:aws:secretsmanager:us-east-1:{ACCOUNT}:secret:{name}"})
        secret = self.server.secrets.get(name)
        if secret is None:
            return 400, {"__type": "ResourceNotFoundException", "message": "no such secret"}
        return (200, secret) if secret["Key"] == key else (400, {"__type": "AccessDeniedException", "message": f"{key} is denied"})


@pytest.fixture(scope="module")
def service():
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.secrets = {}
        server.publishers = []
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        yield server
        server.shutdown()


def key_of(name):
    return f"AKIA{name.upper():X<16}"


def create_credential(nodes, service, name, *flags):
    secret = nodes.directory / f"{name}.secret"
    secret.write_text(f"secret-of-{name}")
    nodes.cli("credential", "create", name, "--access-key-id", key_of(name), "--secret-access-key-file", secret, "--endpoint", f"http://127.0.0.1:{service.server_port}", *flags)


@pytest.fixture(scope="module")
def nodes(tmp_path_factory, service):
    with start_control_nodes(tmp_path_factory.mktemp("team-credentials")) as running:
        create_credential(running, service, "main", "--for-functions")
        running.cli("account", "set", "--default-credential", "main", "--relay-services", "secretsmanager,sns", "--stack-resource-types", "AWS::SecretsManager::Secret")
        yield running


def own_member(nodes, service, name, *credential_flags):
    create_credential(nodes, service, name, *credential_flags)
    return Member(nodes, name, "--allow-relay", "--default-credential", name)


def secret(name):
    return {name: resource("SecretsManager::Secret", Name=name, SecretString="hidden")}


def test_a_teams_credential_keeps_its_outside_resources_apart(nodes, service):
    bank = Member(nodes, "bank", "--allow-relay")
    shop = Member(nodes, "shop", "--allow-relay")
    assert "team shop reaches secretsmanager, sns through the relay" in nodes.run("cluster", "problems").stdout
    create_credential(nodes, service, "bank")
    nodes.cli("team", "set", "bank", "--default-credential", "bank")
    assert "default-credential-shared" not in nodes.run("cluster", "problems").stdout

    stack = Stack(bank.client("cloudformation")).create(secret("first"))
    stack.run_by_id(Member(nodes, "platform", has_team=False).client("cloudformation"))
    referring = {"Key": resource("ApiGateway::ApiKey", Description="{{resolve:secretsmanager:first}}")}
    stack.update(secret("first") | secret("second") | referring)
    for name in ("first", "second"):
        assert bank.client("secretsmanager").get_secret_value(SecretId=name)["SecretString"] == "hidden"
        assert error_of(shop.client("secretsmanager").get_secret_value, SecretId=name)[1] == "AccessDeniedException"
    assert "is denied" in Stack(shop.client("cloudformation")).create(referring, "ROLLBACK_COMPLETE").reasons()


@pytest.mark.slow
def test_the_teams_limits_hold_and_nothing_falls_back(nodes, service):
    secrets = own_member(nodes, service, "limited").client("secretsmanager")
    secrets.create_secret(Name="limited", SecretString="hidden")
    nodes.cli("credential", "create", "broken", "--profile", "no-such-profile", "--endpoint", f"http://127.0.0.1:{service.server_port}")
    for flags, expected in [
        (["--denied-networks", "127.0.0.0/8"], "team limited may not connect"),
        (["--denied-networks", "none", "--default-credential", "broken"], "broken"),
        (["--allow-relay=false"], "--allow-relay"),
    ]:
        nodes.cli("team", "set", "limited", *flags)
        assert expected in error_of(secrets.get_secret_value, SecretId="limited")[2]


@pytest.mark.slow
def test_only_an_admin_controls_the_credential(nodes, service):
    own_member(nodes, service, "guarded")
    deployer = nodes.create_operator("deployer", "deployer")
    assert "role admin" in nodes.run("credential", "set", "guarded", "--description", "new", operator=deployer).stderr
    assert "team guarded" in nodes.run("credential", "delete", "guarded", "--yes").stderr
    create_credential(nodes, service, "members")
    nodes.cli("team", "assign", "guarded", "credential/members")
    for name in ("members", "missing"):
        assert "the platform has no credential" in nodes.run("team", "set", "guarded", "--default-credential", name).stderr
    nodes.cli("team", "set", "guarded", "--default-credential", "none", "--allow-relay=false")
    nodes.cli("credential", "delete", "guarded", "--yes")


@pytest.mark.slow
def test_files_create_and_prune_a_team_with_its_credential(nodes, tmp_path):
    def apply(*objects):
        (tmp_path / "team.yaml").write_text("\n---\n".join(json.dumps({"kind": kind, "name": name, "spec": spec}) for kind, name, spec in objects))
        nodes.cli("apply", "-f", tmp_path / "team.yaml", "--owner", "files", "--prune", "--yes")

    apply(("Team", "filed", {"defaultCredential": "filed"}), ("Credential", "filed", {"profile": "filed"}))
    assert nodes.cli("team", "get", "filed")["defaultCredential"] == "filed"
    apply(("Team", "other", {}))
    assert nodes.run("credential", "get", "filed").returncode


@pytest.mark.slow
def test_an_alarm_publishes_with_its_teams_credential(nodes, service):
    alarms = own_member(nodes, service, "alarmed").client("cloudwatch")
    metric = {"Namespace": "AWS/Lambda", "MetricName": "Errors", "Dimensions": [{"Name": "FunctionName", "Value": "idle"}], "Statistic": "Sum", "Period": 10}
    condition = {"EvaluationPeriods": 1, "Threshold": 1, "ComparisonOperator": "GreaterThanThreshold", "TreatMissingData": "breaching"}
    service.publishers.clear()
    alarms.put_metric_alarm(AlarmName="own", **metric, **condition, AlarmActions=[f"arn:aws:sns:us-east-1:{ACCOUNT}:topic"])

    def is_published():
        assert service.publishers == [key_of("alarmed")]

    eventually(is_published, timeout=90)


@pytest.mark.slow
def test_functions_and_integrations_use_their_teams_credential(nodes, service):
    member = own_member(nodes, service, "roles", "--for-functions")
    nodes.cli("team", "set", "roles", "--allow-default-credential")
    member.client("secretsmanager").create_secret(Name="roles", SecretString="hidden")
    code = "import boto3\ndef handler(event, context):\n    return boto3.client('secretsmanager').get_secret_value(SecretId='roles')['SecretString']\n"
    resources = mock_api("api") | {"Function": function("", Code={"ZipFile": code})}
    integration = resources["Get"]["Properties"]["Integration"]
    integration |= {"Type": "AWS", "IntegrationHttpMethod": "POST", "Uri": "arn:aws:apigateway:us-east-1:sns:action/Publish", "Credentials": f"arn:aws:iam::{ACCOUNT}:role/any"}
    with contextlib.ExitStack() as running:
        start_data_node(running, nodes)
        ids = Stack(member.client("cloudformation")).create(resources).ids()

        def invoke():
            return member.client("lambda").invoke(FunctionName=ids["Function"])["Payload"].read().decode()

        assert invoke() == '"hidden"'
        apigateway = member.client("apigateway")
        root = apigateway.get_rest_api(restApiId=ids["Api"])["rootResourceId"]
        method = {"restApiId": ids["Api"], "resourceId": root, "httpMethod": "GET"}
        service.publishers.clear()
        apigateway.test_invoke_method(**method)
        apigateway.update_integration(**method, patchOperations=[{"op": "replace", "path": "/uri", "value": "arn:aws:apigateway:us-east-1:sts:action/GetSessionToken"}])
        assert "does not sign" in apigateway.test_invoke_method(**method)["log"]
        assert service.publishers == [key_of("roles")]

        create_credential(nodes, service, "next", "--for-functions")
        nodes.cli("team", "set", "roles", "--default-credential", "next")

        def has_new_key():
            assert f"{key_of('next')} is denied" in invoke()

        eventually(has_new_key)
