"""`sluice cluster rotate-key --credentials`."""

import contextlib
import json
import re
import shutil

import pytest
from files_support import apply, document, effects, failure, rejection
from harness import eventually
from rotation_support import RestartableCluster, node_id, repeating
from signing_support import deploy_iam_api, signed_status
from stack_support import Stack, api_keys
from tls_support import Identity

ROTATE = ("cluster", "rotate-key", "--credentials")
SIGNING_SECRET = "whsec_" + "A" * 32


@pytest.fixture
def start(tmp_path):
    with contextlib.ExitStack() as stack:
        yield lambda *flags, name="cluster", **counts: RestartableCluster(stack, tmp_path / name, *flags, **counts)


def export(nodes, kinds=("RestApi", "HttpApi")):
    return "\n---\n".join(json.dumps(nodes.cli("get", kind)) for kind in kinds)


def sealed_values(text):
    return set(re.findall(r"sealed:[A-Za-z0-9+/=]+", text))


def wait_for_resealing(nodes, old_values):
    def is_resealed():
        values = sealed_values(export(nodes))
        assert values and values.isdisjoint(old_values)

    eventually(is_resealed, timeout=60)


def other_secrets(directory):
    site, code = Identity(directory, "api.example.test"), directory / "code"
    code.mkdir()
    (code / "app.py").write_text("import os\ndef handler(event, context):\n    return os.environ['PASSWORD']\n")
    function = {"code": {"path": str(code)}, "runtime": "python3.12", "handler": "app.handler", "timeout": 30}
    alarm = {"metricName": "Count", "statistic": "Sum", "period": 60, "evaluationPeriods": 1, "threshold": 1, "dimensions": {"ApiName": "rest"}}
    sign_in = {"issuer": "http://127.0.0.1:1", "clientId": "portal", "clientSecret": "portal-secret"}
    issuer = {"directoryUrl": "https://127.0.0.1:1/", "termsOfServiceAgreed": True, "externalAccountKeyId": "id", "externalAccountKey": "A" * 43}
    return [
        document("Credential", "main", accessKeyId="MAINKEY", secretAccessKey="main-secret", sessionToken="main-token"),
        document("Certificate", "site", certificate=site.pem, privateKey=site.key_pem),
        document("ClientCertificate", "client"),
        document("Function", "reader", environment={"variables": {"PASSWORD": "function-secret"}}, **function),
        document("Alarm", "busy", comparisonOperator="GreaterThanThreshold", signingSecret=SIGNING_SECRET, **alarm),
        document("DomainName", "api.example.test", certificateId="site"),
        document("Portal", "docs", domainName="api.example.test", signIn=sign_in),
        document("Account", "account", acmeIssuer=issuer),
    ]


def test_every_secret_is_resealed_and_old_files_and_deployments_still_work(start):
    nodes = start()
    nodes.deploy("first-secret")
    # Several deployments within one second, which only their write order tells apart.
    for _ in range(8):
        nodes.cli("api", "deploy", "rest", "--stage", "prod", "--wait=false")
    nodes.deploy("second-secret")
    order = [one["id"] for one in nodes.cli("deployment", "list", "rest")["items"]]
    documents = [*nodes.apis("second-secret"), *other_secrets(nodes.directory)]
    apply(nodes, *documents)
    kinds = [one["kind"] for one in documents if one["kind"] != "Function"]
    old_export = nodes.directory / "export.yaml"
    old_export.write_text(export(nodes, kinds))

    with repeating(lambda: nodes.assert_serves("second-secret")):
        report = nodes.cli(*ROTATE)

    assert {item["kind"]: (item["fields"], item["onDataNodes"]) for item in report["secrets"] if item["name"] != "http"} == {
        "api": (["integration.request.header.X-Token"], True),
        "credential": (["secretAccessKey", "sessionToken"], True),
        "certificate": (["privateKey"], True),
        "client certificate": (["privateKey"], True),
        "function": (["PASSWORD"], True),
        "portal": (["clientSecret"], True),
        "account": (["externalAccountKey"], True),
        "alarm": (["signingSecret"], False),
    }
    old, new = sealed_values(old_export.read_text()), sealed_values(export(nodes, kinds))
    assert len(old) == len(new) == 8 and old.isdisjoint(new)
    assert set(effects(nodes.cli("apply", "-f", old_export)) + apply(nodes, *documents)) == {"unchanged"}
    assert "X-Token" not in json.dumps(nodes.cli("deployment", "diff", "rest"))
    assert "function-secret" in nodes.run("function", "invoke", "reader").stdout
    assert nodes.cli("route", "test", "rest", "GET", "/")["status"] == 200
    assert [one["id"] for one in nodes.cli("deployment", "list", "rest")["items"]] == order
    nodes.cli("stage", "rollback", "rest", "prod", "--yes")
    nodes.assert_serves("first-secret", apis=["rest"])

    # The saved configuration includes the new key.
    nodes.control[0].kill()
    nodes.data[0].kill()
    nodes.data[0].start().wait_until_ready()
    nodes.assert_serves("second-secret", apis=["http"])


def test_access_keys_and_stacks_survive_and_role_sessions_end(start):
    nodes = start()
    granted = nodes.create_user("ci", "admin")
    management_only = nodes.cli("iam", "grant", "create", "--user", "ci", "--role", "admin", "--management-only")
    caller = nodes.create_user("caller", statements=[{"Effect": "Allow", "Action": "execute-api:Invoke", "Resource": "*"}])
    nodes.cli("iam", "role", "create", "shop", "--policy", "caller")
    session = nodes.cli("iam", "role", "assume", "shop")
    clients = [nodes.client("apigateway", key) for key in (granted, management_only)]
    api_id = deploy_iam_api(clients[0])

    def expect(key, status):
        assert signed_status(nodes.data[0], api_id, key) == status

    def use_keys():
        expect(caller, 200)
        assert all(client.get_rest_api(restApiId=api_id)["id"] == api_id for client in clients)

    eventually(lambda: expect(session, 200))
    stack = Stack(nodes.client("cloudformation", granted))
    stack.create(api_keys(30, "stack"), expected=None)
    with repeating(use_keys):
        report = nodes.cli(*ROTATE)
    stack.wait("CREATE_COMPLETE")
    assert {item["kind"] for item in report["secrets"]} == {"access key", "access key with a management grant", "management grant", "stack"}
    eventually(lambda: expect(session, 403))
    expect(nodes.cli("iam", "role", "assume", "shop"), 200)
    # Writing a key again must not revoke its grant.
    for status in ("Inactive", "Active"):
        apply(nodes, document("IamAccessKey", granted["accessKeyId"], userName="ci", status=status, secretAccessKey=granted["secretAccessKey"]))
    use_keys()
    stack.delete()
    assert "needs the role admin" in failure(nodes, *ROTATE, operator=nodes.create_operator("dev", "deployer"))


@pytest.mark.slow
def test_backups_from_before_and_after_restore_and_the_old_key_opens_nothing_new(start):
    nodes, other = start(), start(name="other")
    before, after, key_file = (nodes.directory / name for name in ("before", "after", "control-0/cluster.key"))
    nodes.deploy("old-secret")
    old_values = sealed_values(export(nodes))
    nodes.cli("cluster", "backup", before)
    old_key = shutil.copy(key_file, nodes.directory / "old.key")
    nodes.cli(*ROTATE)
    nodes.cli("cluster", "rotate-key")
    nodes.deploy("new-secret")
    nodes.cli("cluster", "backup", after)
    new_export = nodes.directory / "export.yaml"
    new_export.write_text(export(nodes))

    # The other cluster now has exactly the old keys.
    other.api_ids = nodes.api_ids
    other.cli("cluster", "restore", before, "--cluster-key-file", old_key, "--yes")
    assert "sealed-elsewhere" in failure(other, "apply", "-f", new_export)
    for _ in range(2):
        other.cli("cluster", "restore", after, "--cluster-key-file", key_file, "--yes")
        eventually(lambda: other.assert_serves("new-secret"))
        other.cli("apply", "-f", new_export)
        other.cli(*ROTATE)

    nodes.cli("cluster", "restore", before, "--cluster-key-file", old_key, "--yes")
    wait_for_resealing(nodes, old_values)
    eventually(lambda: nodes.assert_serves("old-secret"))


@pytest.mark.slow
def test_a_new_leader_finishes_the_rotation_and_a_stopped_data_node_catches_up(start):
    nodes = start(control=3, data=3)
    nodes.deploy("secret")
    old_values, leader = sealed_values(export(nodes)), nodes.control[nodes.leader()]
    serving, stopped, removed = nodes.data
    stopped.kill()
    nodes.cli("node", "remove", node_id(removed), "--force", "--yes")
    with repeating(lambda: nodes.assert_serves("secret", [serving])):
        assert nodes.run(*ROTATE, "--wait-timeout", "0s").returncode == 5
        leader.kill()
        wait_for_resealing(nodes, old_values)
    stopped.start().wait_until_ready()
    nodes.deploy("later", [serving, stopped])


@pytest.mark.slow
def test_sealed_values_stay_bound_to_their_team(start):
    nodes, tokens = start(), {}
    for team in ("shop", "bank"):
        tokens[team] = nodes.directory / f"{team}.token"
        nodes.cli("team", "create", team)
        nodes.cli("operator", "create", team, "--role", "deployer", "--team", team, "--token-file-out", tokens[team])

    def credential(name, secret):
        return document("Credential", name, accessKeyId="MAINKEY", secretAccessKey=secret)

    apply(nodes, credential("main", "shop-secret"), operator=tokens["shop"])
    [old] = sealed_values(export(nodes, ["Credential"]))
    nodes.cli(*ROTATE)
    [new] = sealed_values(export(nodes, ["Credential"])) - {old}
    for value in (old, new, "shop-secret"):
        assert apply(nodes, credential("main", value), operator=tokens["shop"]) == ["unchanged"]
    for value in (old, new):
        assert "not encrypted for team bank" in rejection(nodes, credential("copy", value), operator=tokens["bank"])
    assert "BEGIN CERTIFICATE" in nodes.cli("cluster", "ca", operator=tokens["bank"])["caCertificates"]
