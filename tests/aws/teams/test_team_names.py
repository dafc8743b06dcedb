"""One owner takes a name of every kind, and the others then define that name and refer to it.

The kinds come from the CLI, so a new kind fails here until it has a case.
"""

import base64
import itertools
import json
import re

import pytest
from botocore.exceptions import ClientError
from files_support import document, rest_api, write
from harness import ACCOUNT, REGION, archive
from ownership_support import (
    MOCK,
    Caller,
    alarm,
    calls_function,
    calls_service,
    credential,
    function,
    proxy,
)
from secure_cluster import start_control_nodes
from tls_support import Identity

AdminClient = pytest.importorskip("admin_grpc").AdminClient

POLICY = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "execute-api:Invoke", "Resource": "*"}]}
FAILURES = {"INVALID_ARGUMENT", "ALREADY_EXISTS", "PERMISSION_DENIED", "NOT_FOUND", "ABORTED", "FAILED_PRECONDITION"}
TEAM_FLAGS = ("--allowed-domains", "*.names.test")
LAYER = base64.b64encode(archive({"bin/tool": ""})).decode()
NUMBERS = itertools.count()


class Owner:
    """A deployer who applies files with gRPC, and uses AWS's API for the kinds without a file form."""

    def __init__(self, nodes, team):
        self.team = team
        if team:
            self.key = Caller(nodes, team, *TEAM_FLAGS).key
        else:
            nodes.create_operator("platform", "deployer")
            self.key = nodes.create_user("platform-aws", "deployer")
        self.nodes, self.name = nodes, team or "platform"
        self.grpc = AdminClient(nodes, nodes.directory / f"{self.name}.token")
        self.logs, self.stacks = (nodes.client(service, self.key) for service in ["logs", "cloudformation"])
        self.code = self.grpc.ok("Functions/UploadCode", {"chunk": LAYER})["code"]["sha256"]
        assert self.apply(rest_api(f"of-{self.name}", MOCK), document("IamUser", f"of-{self.name}"))

    def apply(self, *documents, **options):
        objects = [{"kind": one["kind"], "name": one["name"], "specJson": json.dumps(one["spec"])} for one in documents]
        result = self.grpc.call("Config/Apply", {"objects": objects, **options})
        assert result.code in FAILURES | {"OK"}, result
        self.last_error = result.text
        return result.code == "OK"

    def call(self, operation, **arguments):
        try:
            operation(**arguments)
        except ClientError as error:
            self.last_error = str(error)
            return False
        return True

    def create_stack(self, name, value="text"):
        resources = {"Key": {"Type": "AWS::ApiGateway::ApiKey", "Properties": {"Description": value}}}
        template = {"Resources": resources, "Outputs": {"Value": {"Value": "text", "Export": {"Name": name}}}}
        if not self.call(self.stacks.create_stack, StackName=name, TemplateBody=json.dumps(template)):
            return False
        self.stacks.get_waiter("stack_create_complete").wait(StackName=name, WaiterConfig={"Delay": 0.1, "MaxAttempts": 600})
        return True


def other():
    return f"other{next(NUMBERS)}"


def host(name):
    return f"{name}.names.test"


def key_id(name):
    return f"AKIA{name.upper():X<16}"


def rule(statement):
    action = {"OverrideAction": {"None": {}}} if "RuleGroup" in str(statement) else {"Action": {"Block": {}}}
    return document("WebAcl", other(), defaultAction={"Allow": {}}, rules=[{"Name": "r", "Priority": 0, "Statement": statement, **action}])


def definitions(owner, name, identity, ca):
    """Returns, by kind, the documents that define `name`. The first is the object itself."""
    api = {"ApiName": f"of-{owner.name}"}
    return {
        "api": [rest_api(name, MOCK)],
        "function": [function(name, policy=json.dumps({"Statement": []}))],
        "key": [document("ApiKey", name)],
        "plan": [document("UsagePlan", name)],
        "alarm": [alarm(name, dimensions=api)],
        "portal": [document("Portal", name, domainName=host(f"{name}-{owner.name}")), document("DomainName", host(f"{name}-{owner.name}"))],
        "role": [document("IamRole", name)],
        "user": [document("IamUser", name)],
        "access-key": [document("IamAccessKey", key_id(name), userName=f"of-{owner.name}", secretAccessKey="s" * 40)],
        "policy": [document("IamPolicy", name, policyDocument=POLICY)],
        "layer": [document("Layer", name, versions={"1": {"code": {"sha256": owner.code}}})],
        "credential": [credential(name)],
        "vpc-link": [document("VpcLink", name, id=name, targetArns=["127.0.0.1:9"])],
        "domain": [document("DomainName", host(name))],
        "certificate": [document("Certificate", name, certificate=identity.pem, privateKey=identity.key_pem)],
        "trust-store": [document("TrustStore", name, certificates=ca.pem, uri=f"s3://pki/{name}.pem")],
        "client-certificate": [document("ClientCertificate", name)],
        "web-acl": [document("WebAcl", name, defaultAction={"Allow": {}})],
        "rule-group": [document("RuleGroup", name, capacity=10)],
        "ip-set": [document("IpSet", name, addresses=["192.0.2.0/24"])],
        "regex-pattern-set": [document("RegexPatternSet", name, regularExpressionList=[{"RegexString": "a"}])],
    }


def referrers(name, owner):
    """Returns, by kind, the documents that refer to `name`. Roles and log groups are looked up when they are used."""
    stage = [{"api": name, "stage": "prod"}]
    text = {"FieldToMatch": {"UriPath": {}}, "TextTransformations": [{"Priority": 0, "Type": "NONE"}]}
    own_certificate = {"certificateId": f"of-{owner.name}"}
    return {
        "api": [document("UsagePlan", other(), apiStages=stage), document("DomainName", host(other()), mappings=stage), alarm(other(), dimensions={"ApiName": name})],
        "function": [rest_api(other(), calls_function(name))],
        "key": [document("UsagePlan", other(), keys=[name])],
        "user": [document("IamAccessKey", key_id(other()), userName=name, secretAccessKey="s" * 40)],
        "policy": [document("IamRole", other(), attachedPolicies=[name])],
        "layer": [function(other(), layers=[{"arn": f"arn:aws:lambda:{REGION}:{ACCOUNT}:layer:{name}:1"}])],
        "credential": [rest_api(other(), calls_service(name)), document("Function", other(), endpoint="http://127.0.0.1:9", credential=name)],
        "vpc-link": [rest_api(other(), proxy(connectionType="VPC_LINK", connectionId=name))],
        "domain": [document("Portal", other(), domainName=host(name))],
        "certificate": [document("DomainName", host(other()), certificateId=name)],
        "trust-store": [document("DomainName", host(other()), mutualTlsAuthentication={"truststoreUri": f"s3://pki/{name}.pem"}, **own_certificate)],
        "client-certificate": [rest_api(other(), MOCK, clientCertificateId=name)],
        "web-acl": [rest_api(other(), MOCK, webAclArn=name)],
        "rule-group": [rule({"RuleGroupReferenceStatement": {"ARN": name}})],
        "ip-set": [rule({"IPSetReferenceStatement": {"ARN": name}})],
        "regex-pattern-set": [rule({"RegexPatternSetReferenceStatement": {"ARN": name, **text}})],
    }


class Lab:
    def __init__(self, nodes):
        self.nodes, self.admin = nodes, AdminClient(nodes, nodes.create_operator("root", "admin"))
        self.ca = Identity(nodes.directory, "ca", is_ca=True)
        self.identity = self.ca.issue("*.names.test")
        self.shop, self.bank, self.platform = self.owners = [Owner(nodes, team) for team in ["shop", "bank", None]]
        for owner in self.owners:
            assert self.define(owner, "certificate", f"of-{owner.name}"), owner.last_error
        usage = nodes.run("team", "assign", "shop", "unknown")
        self.kinds = re.search(r"the kinds are ([a-z, -]+)", usage.stdout + usage.stderr)[1].split(", ")

    def define(self, owner, kind, name):
        if kind == "stack":
            return owner.create_stack(name)
        if kind == "log-group":
            return owner.call(owner.logs.create_log_group, logGroupName=name)
        if kind == "log-resource-policy":
            # AWS's operation also replaces, and an operator without a team may change any object that it names directly.
            is_taken = not owner.team and name in str(owner.logs.describe_resource_policies())
            policy = json.dumps({"Version": "2012-10-17", "Statement": []})
            return not is_taken and owner.call(owner.logs.put_resource_policy, policyName=name, policyDocument=policy)
        return owner.apply(*definitions(owner, name, self.identity, self.ca)[kind], owner=name)

    def refer(self, owner, kind, name):
        """Returns whether each reference to `name` was accepted."""
        if kind == "stack":
            return [owner.create_stack(other(), {"Fn::ImportValue": name})]
        if kind == "plan":
            domain = document("DomainName", host(other()))
            return [owner.apply(domain, document("Portal", other(), domainName=domain["name"], plans=[{"plan": name}]))]
        return [owner.apply(one) for one in referrers(name, owner).get(kind, [])]

    def assert_isolated(self, holder, name, kinds):
        """Checks that no other owner can use or change the objects that `holder` has under `name`."""
        for owner, kind in itertools.product([one for one in self.owners if one is not holder], kinds):
            assert not any(self.refer(owner, kind, name)), (owner.name, kind)
            # These names need not be unique, so the owner gets an object of its own.
            is_repeatable = kind in ("api", "key", "plan")
            before = self.admin.ok("Teams/ListObjects", {"pageSize": 500, "kind": kind})["objects"]
            assert self.define(owner, kind, name) == is_repeatable, (owner.name, kind, owner.last_error)
            added = [one for one in self.admin.ok("Teams/ListObjects", {"pageSize": 500, "kind": kind})["objects"] if one not in before]
            assert [one.get("team") for one in added] == [owner.team] * is_repeatable, (owner.name, kind)

    def take(self, holder, name):
        for kind in self.kinds:
            assert self.define(holder, kind, name), (kind, holder.last_error)

    def take_what_is_free(self, holder, name):
        """Takes `name` after another owner had it. Returns the kinds for which the name is not reserved."""
        taken = [kind for kind in self.kinds if self.define(holder, kind, name)]
        assert set(self.kinds) - set(taken) <= {"function", "log-group", "vpc-link", "web-acl"}
        return taken

    def delete(self, owner, name):
        owner.stacks.delete_stack(StackName=name)
        owner.stacks.get_waiter("stack_delete_complete").wait(StackName=name, WaiterConfig={"Delay": 0.1, "MaxAttempts": 600})
        owner.logs.delete_log_group(logGroupName=name)
        owner.logs.delete_resource_policy(policyName=name)
        assert owner.apply(document("IamUser", f"of-{owner.name}"), owner=name, prune=True), owner.last_error


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with start_control_nodes(tmp_path_factory.mktemp("names")) as nodes:
        yield Lab(nodes)


@pytest.mark.parametrize("first", ["shop", "platform"])
def test_a_name_selects_only_the_objects_of_its_owner(lab, first):
    holder = getattr(lab, first)
    lab.take(holder, first)
    lab.assert_isolated(holder, first, lab.kinds)
    for kind in lab.kinds:
        assert all(lab.refer(holder, kind, first)), (kind, holder.last_error)


def test_a_deleted_name_does_not_lead_its_former_owner_to_the_next_one(lab):
    lab.take(lab.platform, "deleted")
    lab.delete(lab.platform, "deleted")
    lab.assert_isolated(lab.shop, "deleted", lab.take_what_is_free(lab.shop, "deleted"))


def test_a_name_that_a_restore_frees_does_not_either(lab):
    backup = lab.nodes.directory / "backup"
    lab.nodes.cli("cluster", "backup", backup)
    lab.take(lab.bank, "restored")
    lab.nodes.cli("cluster", "restore", backup, "--yes")
    lab.assert_isolated(lab.shop, "restored", lab.take_what_is_free(lab.shop, "restored"))


def test_the_platform_applies_a_teams_files_with_the_team_flag(lab):
    admin, directory = Caller(lab.nodes), lab.nodes.directory
    (directory / "code.zip").write_bytes(archive({"index.js": "// for the team"}))
    files = [function("flagged", code={"path": "code.zip"}), rest_api("flagged", calls_function("flagged"))]
    assert admin.run("diff", "-f", write(directory, *files), "--team", "shop").returncode == 1
    assert admin.apply_in("shop", *files) == ["created"] * 2
    assert admin.run("diff", "-f", write(directory, *files), "--team", "shop").returncode == 0
    assert admin.cli("get", "Function", "flagged", "--team", "shop")["items"]
    assert "there is no Function" in admin.failure("get", "Function", "flagged", "--team", "bank")
    assert "pass --team shop" in admin.rejection(files[0])
    assert "team typo does not exist" in admin.failure("get", "Function", "--team", "typo").replace("`", "")
    assert lab.bank.grpc.call("Config/Export", {"kind": "Function", "team": "shop"}).code == "PERMISSION_DENIED"


def test_an_assigned_object_applies_with_a_warning_until_the_team_renames_it(lab):
    admin = Caller(lab.nodes)
    admin.apply(document("ApiKey", "assigned"))
    key = admin.cli("team", "assign", "shop", "key/assigned")["items"][0]["id"]
    result = admin.cli("apply", "-f", write(lab.nodes.directory, document("ApiKey", "assigned", description="new")))
    assert [item["id"] for item in result["items"]] == [key] and "belongs to team shop" in str(result["diagnostics"])
    patch = {"target": {"kind": "KIND_API_KEY", "ids": [key]}, "operations": [{"op": "replace", "path": "/name", "value": "wanted"}]}
    lab.shop.grpc.ok("Config/Change", {"operations": [{"patch": patch}]})
    assert admin.apply(document("ApiKey", "wanted")) == ["created"]
