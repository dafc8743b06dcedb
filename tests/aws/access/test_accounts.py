"""Account IDs in policies that are not the cluster's own."""

import json
import subprocess

from access_support import ALLOW_ALL, denial, statement
from harness import eventually, request, start_cluster
from lambda_support import allow, create_function, definition, deploy, expect
from paths import ROOT
from secure_cluster import start_control_nodes, start_data_node
from signing_support import deploy_iam_api, signed_status

OWN, FOREIGN = "123456789012", "111111111111"
MERGED = "policy-accounts-merged"


def trust(principal):
    return json.dumps({"Statement": {"Effect": "Allow", "Principal": principal, "Action": "sts:AssumeRole"}})


def test_a_foreign_account_grants_nothing_once_the_id_is_set(tmp_path):
    with start_control_nodes(tmp_path, "--plaintext") as nodes, start_data_node(nodes) as node:
        ci, ann = nodes.create_user("ci", "deployer"), nodes.create_user("ann")
        bob = nodes.create_user("bob", "viewer", [{**ALLOW_ALL, "Resource": [f"arn:aws:{name}:*:{FOREIGN}:*" for name in ("execute-api", "iam")]}])
        gateway = nodes.client("apigateway", ci)
        api_id = deploy_iam_api(
            gateway,
            statement("Allow", "own", f"arn:aws:iam::{OWN}:user/ann"),
            statement("Allow", "partner", f"arn:aws:iam::{FOREIGN}:user/ann"),
            statement("Allow", "deny*"),
            statement("Deny", "deny-others", Condition={"StringNotEquals": {"aws:PrincipalAccount": FOREIGN}}),
            statement("Deny", "deny-partner", FOREIGN),
        )
        # Only the deployment has the policy now.
        gateway.update_rest_api(restApiId=api_id, patchOperations=[{"op": "replace", "path": "/policy", "value": ""}])
        role = nodes.client("iam", ci).create_role(RoleName="partner", AssumeRolePolicyDocument=trust({"AWS": FOREIGN}))["Role"]
        calls = [
            (nodes.client("sts", ci).assume_role, {"RoleArn": role["Arn"], "RoleSessionName": "job"}),
            (nodes.client("iam", bob).get_role, {"RoleName": "partner"}),
        ]

        def expect_foreign(status):
            def check():
                requests = [(ann, "own"), (ann, "deny-partner"), (ann, "partner"), (ann, "deny-others"), (bob, "any")]
                assert [signed_status(node, api_id, *one) for one in requests] == [200, 403, status, status, status]

            eventually(check)
            for operation, arguments in calls:
                assert operation(**arguments) if status == 200 else denial(operation, **arguments)

        expect_foreign(200)
        nodes.cli("account", "set", "--account-id", OWN)
        expect_foreign(403)
        assert not nodes.problems(MERGED)
        nodes.cli("account", "set", "--additional-account-ids", f"222222222222,{FOREIGN}")
        expect_foreign(200)
        nodes.cli("account", "set", "--additional-account-ids", "none")
        expect_foreign(403)
        nodes.cli("account", "set", "--foreign-accounts", "merged")
        expect_foreign(200)
        assert nodes.problems(MERGED) == [f"api {api_id}", "policy bob", "role partner"]


def test_function_policies_separate_accounts_after_a_reset(tmp_path):
    with start_cluster(tmp_path / "dev.log", "--control-nodes", "1", "--data-nodes", "1") as cluster:
        assert request(cluster.endpoint + "/_sluice/reset", "POST").status == 200
        cluster.cli("account", "set", "--account-id", OWN)
        client, gateway = cluster.client("lambda"), cluster.client("apigateway")
        arn = create_function(client)["FunctionArn"]
        role = cluster.client("iam").create_role(RoleName="caller", AssumeRolePolicyDocument=trust({"Service": "apigateway.amazonaws.com"}))
        allow(client, arn, f"arn:aws:iam::{FOREIGN}:role/caller")
        allow(client, arn, SourceAccount=FOREIGN, SourceArn=f"arn:aws:execute-api:eu-west-1:{FOREIGN}:*")
        apis = [deploy(gateway, definition(arn, **members)) for members in ({"credentials": role["Role"]["Arn"]}, {})]
        for status, additional in [(500, "none"), (200, FOREIGN)]:
            cluster.cli("account", "set", "--additional-account-ids", additional)
            for api_id in apis:
                expect(cluster, api_id, status)
                [resource] = [item["id"] for item in gateway.get_resources(restApiId=api_id)["items"] if item["path"] == "/pets/{id}"]
                assert gateway.test_invoke_method(restApiId=api_id, resourceId=resource, httpMethod="GET")["status"] == status


def test_only_an_admin_changes_the_rule(tmp_path):
    with start_control_nodes(tmp_path) as nodes:
        deployer = nodes.create_operator("dora", "deployer")
        nodes.cli("cluster", "backup", tmp_path / "backup")
        nodes.cli("cluster", "restore", tmp_path / "backup", "--yes")

        def apply(**spec):
            (tmp_path / "account.yaml").write_text(json.dumps({"kind": "Account", "name": "account", "spec": spec}))
            done = nodes.run("apply", "-f", tmp_path / "account.yaml", operator=deployer)
            return done.stdout + done.stderr

        for _ in range(2):
            assert "role admin" in apply(accountId=OWN, foreignAccounts="merged")
            assert "role admin" in apply(accountId=OWN, additionalAccountIds=[FOREIGN])
            apply(accountId=OWN)
        assert "unchanged" in apply(accountId=OWN)
        assert "12 digits" in apply(additionalAccountIds=["*"])
        apply(region="eu-west-1")
        assert nodes.cli("account", "get")["foreignAccounts"] == "separate"
        policy = nodes.policy_file([{**ALLOW_ALL, "Resource": f"arn:aws:execute-api:*:{FOREIGN}:*"}])
        saved = nodes.run("iam", "policy", "create", "foreign", "--file", policy)
        assert "they grant no access" in saved.stdout + saved.stderr


def test_an_older_backup_stays_merged_until_an_admin_switches(tmp_path):
    subprocess.run(["tar", "-xf", ROOT / "tests/data/release-0.1.0/files.tar.gz", "-C", tmp_path], check=True)
    with start_control_nodes(tmp_path, "--plaintext") as nodes:
        nodes.cli("cluster", "restore", tmp_path / "backup", "--cluster-key-file", tmp_path / "control/cluster.key", "--yes")
        assert "foreignAccounts" not in nodes.cli("account", "set", "--account-id", OWN)
        condition = {"StringEquals": {"aws:PrincipalAccount": FOREIGN}}
        client = nodes.client("apigateway", nodes.create_user("partner", "viewer", [{**ALLOW_ALL, "Condition": condition}]))
        client.get_rest_apis()
        assert "policy partner" in nodes.problems(MERGED)
        nodes.cli("account", "set", "--foreign-accounts", "separate")
        denial(client.get_rest_apis)
        assert not nodes.problems(MERGED)
