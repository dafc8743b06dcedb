"""Signatures, management grants and policies, on a cluster with TLS. Clients call a follower."""

import json
import os

import pytest
from access_support import ALLOW_ALL, TRUST, denial
from harness import ACCOUNT, archive, error_of, eventually
from secure_cluster import start_control_nodes

DENIED = (403, "AccessDeniedException")
# A read of each service, and its IAM action.
READS = [
    ("apigateway", "get_rest_apis", "apigateway:GET"),
    ("lambda", "list_functions", "lambda:ListFunctions"),
    ("iam", "list_roles", "iam:ListRoles"),
    ("logs", "describe_log_groups", "logs:DescribeLogGroups"),
    ("cloudwatch", "describe_alarms", "cloudwatch:DescribeAlarms"),
    ("acm", "list_certificates", "acm:ListCertificates"),
]


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with start_control_nodes(tmp_path_factory.mktemp("secure"), count=2) as running:
        yield running


@pytest.fixture(scope="module")
def admin(nodes):
    return nodes.create_user("root", "admin")


@pytest.fixture(scope="module")
def deployer(nodes):
    """The token file of an operator."""
    return nodes.create_operator("dora", "deployer")


def audited(nodes, key, outcome):
    items = nodes.cli("audit", "list", "--actor", key["accessKeyId"], "--outcome", outcome)["items"]
    return [row for item in items for row in item["rows"]]


def function(name, role="runner", **members):
    code = {"ZipFile": archive({"index.js": "exports.handler = async () => 1"})}
    role = f"arn:aws:iam::{ACCOUNT}:role/{role}"
    return {"FunctionName": name, "Runtime": "nodejs20.x", "Handler": "index.handler", "Role": role, "Code": code, **members}


@pytest.mark.parametrize(("service", "operation", "action"), READS)
def test_every_service_needs_a_signature_and_a_grant(nodes, admin, service, operation, action):
    def call(key):
        return getattr(nodes.client(service, key), operation)

    call(admin)()
    assert "signature we calculated" in error_of(call({**admin, "secretAccessKey": "wrong"}))[2]
    assert "security token" in error_of(call({**admin, "accessKeyId": "AKIAUNKNOWNUNKNOWN00"}))[2]
    message = denial(call(nodes.create_user(f"ungranted-{service}", statements=[ALLOW_ALL])))
    assert f"perform: {action} on" in message and "no management grant" in message


def test_authentication_precedes_validation(nodes, admin):
    wrong = nodes.client("apigateway", {**admin, "secretAccessKey": "wrong"})
    assert error_of(wrong.create_rest_api, name=7)[:2] == (403, "InvalidSignatureException")
    assert error_of(wrong.get_sdk_types)[:2] == (403, "InvalidSignatureException")
    ungranted = nodes.client("apigateway", nodes.create_user("invalid-input"))
    assert error_of(ungranted.create_rest_api, name=7)[:2] == DENIED
    assert "request of this size" in denial(ungranted.import_rest_api, body=b" " * 2**20)


def test_any_valid_key_gets_its_identity_and_a_temporary_key_nothing_else(nodes):
    key = nodes.create_user("nobody")
    assert nodes.client("sts", key).get_caller_identity()["Arn"] == f"arn:aws:iam::{ACCOUNT}:user/nobody"
    nodes.cli("iam", "policy", "create", "everything", "--file", nodes.policy_file([ALLOW_ALL]))
    nodes.cli("iam", "role", "create", "powerful", "--policy", "everything")
    session = nodes.cli("iam", "role", "assume", "powerful", "--session-name", "job")
    assert nodes.client("sts", session).get_caller_identity()["Arn"].endswith(":assumed-role/powerful/job")
    assert "temporary access keys" in denial(nodes.client("apigateway", session).get_rest_apis)


def test_the_role_caps_every_policy(nodes, admin):
    viewer = nodes.create_user("viewer", "viewer", [ALLOW_ALL])
    deployer = nodes.create_user("deployer", "deployer", [ALLOW_ALL])
    assert "needs the role deployer" in denial(nodes.client("apigateway", viewer).create_rest_api, name="pets")

    api_key = nodes.client("apigateway", deployer).create_api_key(name="secret")
    for key in (viewer, deployer):
        client = nodes.client("apigateway", key)
        assert "value" not in client.get_api_key(apiKey=api_key["id"])
        assert "needs the role admin" in denial(client.get_api_key, apiKey=api_key["id"], includeValue=True)
        assert "needs the role admin" in denial(client.get_api_keys, includeValues=True)
    assert nodes.client("apigateway", admin).get_api_key(apiKey=api_key["id"], includeValue=True)["value"]


def test_a_viewer_reads_no_function_variables(nodes, admin):
    client = nodes.client("lambda", admin)
    client.create_function(**function("vault", Environment={"Variables": {"PASSWORD": "hunter2"}}, Publish=True))
    assert "hunter2" in str(client.get_function(FunctionName="vault"))
    viewer = nodes.client("lambda", nodes.create_user("curious", "viewer"))
    responses = [
        viewer.get_function(FunctionName="vault"),
        viewer.get_function_configuration(FunctionName="vault:1"),
        viewer.list_functions(FunctionVersion="ALL"),
        viewer.list_versions_by_function(FunctionName="vault"),
    ]
    assert "hunter2" not in str(responses)
    denial(viewer.invoke, FunctionName="vault")


def test_changes_and_denials_are_audited_under_the_key(nodes):
    key = nodes.create_user("audited", "deployer", [{**ALLOW_ALL, "Action": "apigateway:POST"}])
    client = nodes.client("apigateway", key)
    api = client.create_rest_api(name="audited")["id"]
    assert any(api in row for row in audited(nodes, key, "done"))
    denial(client.delete_rest_api, restApiId=api)

    def is_recorded():
        assert f"apigateway:DELETE on arn:aws:apigateway:us-east-1::/restapis/{api}" in audited(nodes, key, "denied")

    eventually(is_recorded)


def test_a_revocation_applies_at_once_on_every_node(nodes):
    key = nodes.create_user("revoked", "viewer")
    clients = [nodes.client("apigateway", key, node) for node in (1, 0)]
    for _ in range(3):
        assert all("items" in client.get_rest_apis() for client in clients)
        nodes.cli("iam", "grant", "revoke", key["accessKeyId"])
        assert all("no management grant" in denial(client.get_rest_apis) for client in clients)
        nodes.cli("iam", "grant", "create", "--access-key", key["accessKeyId"], "--role", "viewer")


def test_policies_narrow_a_grant_only_if_they_concern_management(nodes, admin):
    api = nodes.client("apigateway", admin).create_rest_api(name="guarded")["id"]
    invoker = nodes.create_user("invoker", "deployer", [{**ALLOW_ALL, "Action": "execute-api:Invoke"}])
    nodes.client("apigateway", invoker).get_rest_api(restApiId=api)

    deny = {"Effect": "Deny", "Action": "apigateway:*", "Resource": f"arn:aws:apigateway:eu-west-1::/restapis/{api}*"}
    client = nodes.client("apigateway", nodes.create_user("denied", "deployer", [deny]))
    client.get_rest_apis()
    assert "explicit deny" in denial(client.get_models, restApiId=api)

    misspelled = nodes.create_user("misspelled", "deployer", [{**ALLOW_ALL, "Action": "apigatway:GET"}])
    assert "no identity-based policy allows" in denial(nodes.client("apigateway", misspelled).get_rest_apis)


def test_cloning_an_api_needs_permission_to_read_it(nodes, admin):
    public, private = (nodes.client("apigateway", admin).create_rest_api(name=name)["id"] for name in ("public", "private"))
    arn = "arn:aws:apigateway:*::/restapis"
    create = {**ALLOW_ALL, "Action": ["apigateway:POST", "iam:PassRole"]}
    read = {"Effect": "Allow", "Action": "apigateway:GET", "Resource": f"{arn}/{public}*"}
    deny = {"Effect": "Deny", "Action": "apigateway:GET", "Resource": f"{arn}/{private}/*"}
    for name, statements in [("clone-allowed", [create, read]), ("clone-denied", [deny])]:
        client = nodes.client("apigateway", nodes.create_user(name, "deployer", statements))
        client.create_rest_api(name="copy", cloneFrom=public)
        message = denial(client.create_rest_api, name="copy", cloneFrom=private)
        assert "apigateway:GET" in message and f"/restapis/{private}" in message
        error_of(client.create_rest_api, name="copy", cloneFrom="private")


def test_cloning_an_api_needs_permission_to_pass_any_role(nodes, admin):
    source = nodes.client("apigateway", admin).create_rest_api(name="source")["id"]
    deny = {"Effect": "Deny", "Action": "iam:PassRole", "Resource": "arn:aws:iam::*:role/admin"}
    for name, statement in [("clone-no-role", {**ALLOW_ALL, "Action": "apigateway:*"}), ("clone-denied-role", deny)]:
        client = nodes.client("apigateway", nodes.create_user(name, "deployer", [statement]))
        assert "iam:PassRole" in denial(client.create_rest_api, name="copy", cloneFrom=source)
        client.create_rest_api(name="empty")


def test_a_deny_covers_every_spelling_of_its_resource(nodes, admin):
    resources = [
        "arn:aws:lambda:eu-west-1:123456789012:function:private",
        "arn:aws:iam::123456789012:role/team/*",
        "arn:aws:logs:*:*:log-group:/private",
        "arn:aws:cloudwatch:*:*:alarm:private",
    ]
    role = nodes.client("iam", admin).create_role(RoleName="private", Path="/team/", AssumeRolePolicyDocument=TRUST)
    key = nodes.create_user("spelling", "deployer", [{"Effect": "Deny", "Action": "*", "Resource": resources}])
    arn = f"arn:aws:lambda:us-east-1:{ACCOUNT}:function:private"
    calls = [("lambda", "invoke", {"FunctionName": name}) for name in ("private:prod", arn, f"{ACCOUNT}:function:private")]
    calls += [
        ("lambda", "list_tags", {"Resource": arn}),
        ("lambda", "create_function", function("private")),
        ("iam", "delete_role", {"RoleName": "private"}),
        ("sts", "assume_role", {"RoleArn": role["Role"]["Arn"], "RoleSessionName": "job"}),
        ("logs", "create_log_group", {"logGroupName": "/private"}),
        ("logs", "filter_log_events", {"logGroupIdentifier": f"arn:aws:logs:us-east-1:{ACCOUNT}:log-group:/private"}),
        ("cloudwatch", "list_tags_for_resource", {"ResourceARN": "arn:alarm:cloudwatch:::alarm:private"}),
        ("cloudwatch", "delete_alarms", {"AlarmNames": ["public", "private"]}),
    ]
    for service, operation, arguments in calls:
        assert "explicit deny" in denial(getattr(nodes.client(service, key), operation), **arguments), operation
    nodes.client("logs", key).create_log_group(logGroupName="/public")


def test_giving_a_role_to_a_service_needs_pass_role(nodes):
    statements = [
        {**ALLOW_ALL, "Action": ["apigateway:*", "lambda:*"]},
        {**ALLOW_ALL, "Action": "iam:PassRole", "Resource": "arn:aws:iam::*:role/runner"},
    ]
    key = nodes.create_user("passer", "deployer", statements)
    functions, gateway = nodes.client("lambda", key), nodes.client("apigateway", key)
    functions.create_function(**function("passed"))
    other = f"arn:aws:iam::{ACCOUNT}:role/other"
    method = {"restApiId": gateway.create_rest_api(name="roles")["id"], "resourceId": "root", "httpMethod": "GET"}
    integration = {"x-amazon-apigateway-integration": {"type": "mock", "credentials": other}, "responses": {}}
    definition = {"openapi": "3.0.1", "info": {"title": "roles", "version": "1"}, "paths": {"/": {"get": integration}}}
    patch = [{"op": "replace", "path": "/credentials", "value": other}]
    for operation, arguments in [
        (functions.create_function, function("refused", "other")),
        (functions.update_function_configuration, {"FunctionName": "passed", "Role": other}),
        (gateway.put_integration, {**method, "type": "MOCK", "credentials": other}),
        (gateway.update_integration, {**method, "patchOperations": patch}),
        (gateway.import_rest_api, {"body": json.dumps(definition)}),
    ]:
        assert f"iam:PassRole on resource: {other}" in denial(operation, **arguments)


def test_a_deployer_cannot_change_a_granted_identity(nodes, deployer, tmp_path):
    key = nodes.create_user("frozen", "admin", [ALLOW_ALL])
    key_id, policy = key["accessKeyId"], nodes.policy_file([{**ALLOW_ALL, "Action": "iam:*"}])
    nodes.cli("iam", "user", "create", "free", operator=deployer)
    nodes.cli("iam", "policy", "create", "free", "--file", policy, operator=deployer)
    nodes.cli("iam", "user", "attach-policy", "free", "free", operator=deployer)
    commands = [
        ("iam", "access-key", "create", "frozen"),
        ("iam", "access-key", "disable", key_id),
        ("iam", "access-key", "delete", key_id, "--yes"),
        ("iam", "user", "attach-policy", "frozen", "free"),
        ("iam", "user", "detach-policy", "frozen", "frozen"),
        ("iam", "policy", "set", "frozen", "--file", policy),
    ]
    for user in ("frozen", "free"):
        spec = {"userName": user, "secretAccessKey": "chosen-by-the-deployer"}
        (tmp_path / f"{user}.yaml").write_text(json.dumps({"kind": "IamAccessKey", "name": key_id, "spec": spec}))
        commands.append(("apply", "-f", tmp_path / f"{user}.yaml"))
    for command in commands:
        done = nodes.run(*command, operator=deployer)
        assert "only an admin can change" in done.stdout + done.stderr, command
    for command in [("create", "--user", "free", "--role", "viewer"), ("revoke", key_id)]:
        done = nodes.run("iam", "grant", *command, operator=deployer)
        assert done.returncode != 0 and "role admin" in done.stdout + done.stderr

    iam = nodes.client("iam", nodes.create_user("editor", "deployer"))
    version = {"PolicyDocument": policy.read_text(), "SetAsDefault": True}
    iam.create_policy_version(PolicyArn=f"arn:aws:iam::{ACCOUNT}:policy/free", **version)
    frozen = f"arn:aws:iam::{ACCOUNT}:policy/frozen"
    for operation, arguments in [
        (iam.create_policy_version, {"PolicyArn": frozen, **version}),
        (iam.detach_user_policy, {"UserName": "frozen", "PolicyArn": frozen}),
        (iam.delete_access_key, {"UserName": "frozen", "AccessKeyId": key_id}),
        (iam.create_access_key, {"UserName": "frozen"}),
        (iam.create_access_key, {}),
        (iam.tag_user, {"UserName": "editor", "Tags": [{"Key": "team", "Value": "admins"}]}),
    ]:
        assert "only an admin" in denial(operation, **arguments), arguments
    nodes.client("apigateway", key).get_rest_apis()


def test_a_restore_brings_back_no_grant_and_no_earlier_secret(tmp_path):
    with start_control_nodes(tmp_path) as nodes:
        revoked, rotated = nodes.create_user("revoked", "admin"), nodes.create_user("rotated")
        retained = nodes.create_user("retained", "viewer")
        nodes.cli("cluster", "backup", tmp_path / "backup")
        nodes.cli("iam", "grant", "revoke", revoked["accessKeyId"])
        spec = {"userName": "rotated", "secretAccessKey": os.urandom(20).hex()}
        (tmp_path / "key.yaml").write_text(json.dumps({"kind": "IamAccessKey", "name": rotated["accessKeyId"], "spec": spec}))
        nodes.cli("apply", "-f", tmp_path / "key.yaml")
        nodes.cli("iam", "grant", "create", "--access-key", rotated["accessKeyId"], "--role", "admin")

        nodes.cli("cluster", "restore", tmp_path / "backup", "--yes")
        for key in (revoked, rotated):
            assert "no management grant" in denial(nodes.client("apigateway", key).get_rest_apis)
        nodes.client("apigateway", retained).get_rest_apis()
        grants = {grant["userName"]: grant["status"] for grant in nodes.cli("iam", "grant", "list")["items"]}
        assert grants == {"rotated": "void", "retained": "active"}
        assert len(nodes.problems("grant-void")) == 1
