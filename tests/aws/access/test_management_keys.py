"""Access keys that work only on the management API."""

import json

from access_support import ALLOW_ALL, denial
from botocore.auth import AUTH_TYPE_MAPS, SigV4Auth
from harness import error_of
from secure_cluster import start_control_nodes, start_data_node
from signing_support import deploy_iam_api, signed_status


def create_key(nodes, user):
    return nodes.cli("iam", "grant", "create", "--user", user, "--role", "deployer", "--management-only")


def test_data_nodes_do_not_know_a_management_only_key(tmp_path):
    with start_control_nodes(tmp_path, "--plaintext") as nodes, start_data_node(nodes) as node:
        ordinary, key = nodes.create_user("ci", "deployer", [ALLOW_ALL]), create_key(nodes, "ci")
        api_id = deploy_iam_api(nodes.client("apigateway", key))
        assert [signed_status(node, api_id, one) for one in (ordinary, key)] == [200, 403]
        assert nodes.problems("grant-secret-on-data-nodes") == [f"access key {ordinary['accessKeyId']}"]
        nodes.cli("iam", "grant", "revoke", ordinary["accessKeyId"])
        assert not nodes.problems("grant-secret-on-data-nodes")

        unchecked = {"Effect": "Deny", "Action": ["apigateway:DeleteRestApi", "apigateway:del*", "s3:Get*"], "Resource": "*"}
        saved = nodes.run("iam", "policy", "set", "ci", "--file", nodes.policy_file([unchecked]))
        assert "never checks the action apigateway:DeleteRestApi" in saved.stdout + saved.stderr
        assert nodes.problems("policy-action-unchecked") == ["policy ci"]


def test_the_life_cycle_of_a_management_only_key(tmp_path, monkeypatch):
    # The slow tier installs awscrt, whose signer botocore prefers. It cannot sign with an empty secret.
    monkeypatch.setitem(AUTH_TYPE_MAPS, "v4", SigV4Auth)
    with start_control_nodes(tmp_path, count=2) as nodes:
        ordinary, key = nodes.create_user("ci"), create_key(nodes, "ci")
        key_id, client = key["accessKeyId"], nodes.client("apigateway", key)
        client.create_rest_api(name="pets")
        for secret in ("wrong", ""):
            assert error_of(nodes.client("apigateway", {**key, "secretAccessKey": secret}).get_rest_apis)[0] == 403
        nodes.cli("iam", "access-key", "disable", key_id)
        assert error_of(client.get_rest_apis)[0] == 403
        nodes.cli("iam", "access-key", "enable", key_id)
        assert nodes.cli("iam", "grant", "create", "--access-key", key_id, "--role", "viewer")["managementOnly"]
        assert "needs the role deployer" in denial(client.create_rest_api, name="more")

        assert [item["name"] for item in nodes.cli("get", "IamAccessKey")["items"]] == [ordinary["accessKeyId"]]
        for name, spec in [
            (key_id, {"secretAccessKey": "chosen"}),
            (key_id, {"secretAccessKey": "chosen", "managementOnly": False}),
            (ordinary["accessKeyId"], {"managementOnly": True}),
        ]:
            (tmp_path / "key.yaml").write_text(json.dumps({"kind": "IamAccessKey", "name": name, "spec": {"userName": "ci", **spec}}))
            done = nodes.run("apply", "-f", tmp_path / "key.yaml")
            assert done.returncode == 1 and "management-only" in done.stdout + done.stderr

        nodes.cli("cluster", "rotate-key")
        nodes.cli("cluster", "backup", tmp_path / "backup")
        nodes.cli("cluster", "restore", tmp_path / "backup", "--yes")
        client.get_rest_apis()
        nodes.cli("iam", "grant", "revoke", key_id)
        assert not nodes.cli("iam", "grant", "list")["items"] and key_id not in str(nodes.cli("iam", "access-key", "list"))
        nodes.cli("cluster", "restore", tmp_path / "backup", "--yes")
        done = nodes.run("iam", "grant", "create", "--access-key", key_id, "--role", "viewer")
        assert "does not have its secret" in done.stdout + done.stderr
        assert error_of(client.get_rest_apis)[0] == 403
