"""IAM and STS: roles, policies, users, access keys, and their effect on signed requests."""

import json
import uuid

import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from harness import ACCOUNT, REGION, assert_sets_every_member, error_of, eventually
from secure_cluster import start_control_nodes

AWS_MANAGED = "arn:aws:iam::aws:policy/"
TAGS = [{"Key": "a", "Value": "<1 & 2>"}, {"Key": "empty", "Value": ""}]


def document(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": list(statements)}, indent=2)


def permission(effect="Allow", action="execute-api:Invoke", **elements):
    return document({"Effect": effect, "Action": action, "Resource": "*", **elements})


def trust(principal, **elements):
    return document({"Effect": "Allow", "Principal": principal, "Action": "sts:AssumeRole", **elements})


TRUST_ACCOUNT = trust({"AWS": f"arn:aws:iam::{ACCOUNT}:root"})


def unique():
    return f"n-{uuid.uuid4().hex[:12]}"


@pytest.fixture(scope="module")
def iam(cluster):
    return cluster.client("iam")


@pytest.fixture(scope="module")
def sts(cluster):
    return cluster.client("sts")


@pytest.fixture
def role(iam):
    return iam.create_role(RoleName=unique(), AssumeRolePolicyDocument=TRUST_ACCOUNT)["Role"]["RoleName"]


@pytest.fixture
def policy(iam):
    return iam.create_policy(PolicyName=unique(), PolicyDocument=permission())["Policy"]["Arn"]


@pytest.fixture(scope="module")
def expect_status(cluster, apigateway):
    """Waits until an AWS_IAM method responds with a status to a request that is signed with a key."""
    api = apigateway.create_rest_api(name="iam")
    method = {"restApiId": api["id"], "resourceId": api["rootResourceId"], "httpMethod": "GET"}
    apigateway.put_method(**method, authorizationType="AWS_IAM")
    apigateway.put_integration(**method, type="MOCK", requestTemplates={"application/json": '{"statusCode": 200}'})
    apigateway.put_method_response(**method, statusCode="200")
    apigateway.put_integration_response(**method, statusCode="200")
    apigateway.create_deployment(restApiId=api["id"], stageName="prod")

    def expect(key, status):
        def check():
            request = AWSRequest("GET", f"http://{api['id']}.execute-api.localhost/prod/")
            credentials = Credentials(key["AccessKeyId"], key["SecretAccessKey"], key.get("SessionToken"))
            SigV4Auth(credentials, "execute-api", REGION).add_auth(request)
            response = cluster.invoke(api["id"], "/prod/", headers=dict(request.headers))
            assert response.status == status, response.body

        eventually(check)

    return expect


def assume(sts, role, **arguments):
    return sts.assume_role(RoleArn=f"arn:aws:iam::{ACCOUNT}:role/{role}", RoleSessionName="job", **arguments)


def test_a_role_returns_every_member(iam):
    name, path = unique(), f"/{unique()}/"
    members = {"RoleName": name, "Path": path, "Description": "a\nb", "MaxSessionDuration": 7200, "Tags": TAGS}
    arguments = {**members, "AssumeRolePolicyDocument": TRUST_ACCOUNT}
    assert_sets_every_member(iam, "CreateRole", arguments, omitted=["PermissionsBoundary", "MaxSigninSessionDuration"])
    created = iam.create_role(**arguments)["Role"]
    assert set(created) == {"Arn", "AssumeRolePolicyDocument", "CreateDate", "Path", "RoleId", "RoleName", "Tags"}
    assert created["Arn"] == f"arn:aws:iam::{ACCOUNT}:role{path}{name}"
    assert created["AssumeRolePolicyDocument"] == json.loads(TRUST_ACCOUNT)
    found = iam.get_role(RoleName=name)["Role"]
    assert found == {**created, **members, "RoleLastUsed": {}}
    del found["Tags"], found["RoleLastUsed"]
    assert iam.list_roles(PathPrefix=path)["Roles"] == [found]
    assert iam.list_instance_profiles_for_role(RoleName=name)["InstanceProfiles"] == []
    assert error_of(iam.create_role, **arguments) == (
        409,
        "EntityAlreadyExists",
        f"Role with name {name} already exists.",
    )
    iam.delete_role(RoleName=name)
    missing = (404, "NoSuchEntity", f"The role with name {name} cannot be found.")
    for operation in [iam.get_role, iam.update_role, iam.delete_role, iam.list_role_tags, iam.list_role_policies]:
        assert error_of(operation, RoleName=name) == missing


def test_an_update_changes_only_its_members(iam, role):
    service = trust({"Service": "lambda.amazonaws.com"})
    assert iam.update_role_description(RoleName=role, Description="first")["Role"]["Description"] == "first"
    iam.update_role(RoleName=role, MaxSessionDuration=43200)
    iam.update_assume_role_policy(RoleName=role, PolicyDocument=service)
    found = iam.get_role(RoleName=role)["Role"]
    assert (found["Description"], found["MaxSessionDuration"]) == ("first", 43200)
    assert found["AssumeRolePolicyDocument"] == json.loads(service)


@pytest.mark.parametrize(
    ("arguments", "code", "message"),
    [
        ({"PermissionsBoundary": AWS_MANAGED + "AWSDenyAll"}, "InvalidInput", "permissions boundaries"),
        ({"RoleName": "a b"}, "ValidationError", "The specified value for roleName is invalid"),
        ({"RoleName": "a" * 65}, "ValidationError", "less than or equal to 64"),
        ({"Path": "team"}, "ValidationError", "The specified value for path is invalid"),
        ({"MaxSessionDuration": 43201}, "ValidationError", "less than or equal to 43200"),
        ({"Tags": [{"Key": "a", "Value": ""}, {"Key": "A", "Value": ""}]}, "InvalidInput", "Duplicate tag keys"),
        ({"AssumeRolePolicyDocument": "{"}, "MalformedPolicyDocument", "This policy contains invalid Json"),
        (
            {"AssumeRolePolicyDocument": trust("*", Resource="*")},
            "MalformedPolicyDocument",
            "prohibited field Resource",
        ),
        ({"AssumeRolePolicyDocument": trust("*", Action="s3:*")}, "MalformedPolicyDocument", "only specify STS"),
        ({"AssumeRolePolicyDocument": trust("*", Effect="Perhaps")}, "MalformedPolicyDocument", "Allow or Deny"),
    ],
)
def test_an_invalid_role_is_not_created(iam, arguments, code, message):
    name = unique()
    error = error_of(iam.create_role, **{"RoleName": name, "AssumeRolePolicyDocument": TRUST_ACCOUNT, **arguments})
    assert error[:2] == (400, code) and message in error[2]
    assert error_of(iam.get_role, RoleName=name)[0] == 404


def test_lists_are_paginated(iam):
    path = f"/{unique()}/"
    names = sorted(unique() for _ in range(3))
    for name in names:
        iam.create_role(RoleName=name, Path=path, AssumeRolePolicyDocument=TRUST_ACCOUNT)
    first = iam.list_roles(PathPrefix=path, MaxItems=2)
    iam.delete_role(RoleName=names[0])
    second = iam.list_roles(PathPrefix=path, Marker=first["Marker"])
    assert [role["RoleName"] for role in first["Roles"] + second["Roles"]] == names
    assert (first["IsTruncated"], second["IsTruncated"], "Marker" in second) == (True, False, False)
    assert error_of(iam.list_roles, Marker="?") == (400, "ValidationError", "Invalid Marker.")


@pytest.mark.parametrize("kind", ["role", "user", "policy"])
def test_tags(iam, role, policy, kind):
    user = iam.create_user(UserName=unique())["User"]["UserName"]
    target = {"role": {"RoleName": role}, "user": {"UserName": user}, "policy": {"PolicyArn": policy}}[kind]
    tag, untag, tags = (getattr(iam, name) for name in [f"tag_{kind}", f"untag_{kind}", f"list_{kind}_tags"])
    tag(**target, Tags=TAGS)
    assert tags(**target)["Tags"] == TAGS
    tag(**target, Tags=[{"Key": "A", "Value": "new"}])
    untag(**target, TagKeys=["empty", "absent"])
    assert [tag["Key"] for tag in tags(**target)["Tags"]] == (["A", "a"] if kind == "policy" else ["A"])


def test_inline_policies(iam, role):
    target = {"RoleName": role, "PolicyName": "own"}
    text = permission(action="s3:GetObject", Resource="arn:aws:s3:::a+b %2F/*")
    iam.put_role_policy(**target, PolicyDocument=text)
    assert iam.get_role_policy(**target)["PolicyDocument"] == json.loads(text)
    assert iam.list_role_policies(RoleName=role)["PolicyNames"] == ["own"]
    conflict = (409, "DeleteConflict", "Cannot delete entity, must delete policies first.")
    assert error_of(iam.delete_role, RoleName=role) == conflict
    iam.delete_role_policy(**target)
    for operation in [iam.get_role_policy, iam.delete_role_policy]:
        assert error_of(operation, **target) == (404, "NoSuchEntity", "The role policy with name own cannot be found.")


def test_unsupported_conditions_are_rejected_only_for_invocations(iam, role):
    condition = {"ForAllValues:StringEquals": {"dynamodb:LeadingKeys": ["${aws:username}"]}}
    for create in [
        lambda **arguments: iam.put_role_policy(RoleName=role, PolicyName="own", **arguments),
        lambda **arguments: iam.create_policy(PolicyName=unique(), **arguments),
    ]:
        create(PolicyDocument=permission(action=["dynamodb:*", "logs:*"], Condition=condition))
        status, code, message = error_of(create, PolicyDocument=permission("Deny", Condition=condition))
        assert (status, code) == (400, "MalformedPolicyDocument") and "dynamodb:LeadingKeys" in message
        assert error_of(create, PolicyDocument="{")[2] == "Syntax errors in policy."
        assert error_of(create, PolicyDocument=permission(Resource=[]))[2] == "Policy statement must contain resources."


def test_a_policy_returns_every_member(iam):
    name, path = unique(), f"/{unique()}/"
    members = {"PolicyName": name, "Path": path, "Description": "text", "Tags": TAGS}
    arguments = {**members, "PolicyDocument": permission()}
    assert_sets_every_member(iam, "CreatePolicy", arguments)
    created = iam.create_policy(**arguments)["Policy"]
    arn = created["Arn"]
    assert (arn, created["DefaultVersionId"]) == (f"arn:aws:iam::{ACCOUNT}:policy{path}{name}", "v1")
    assert iam.get_policy(PolicyArn=arn)["Policy"] == {**created, **members}
    del created["Tags"]
    assert iam.list_policies(Scope="Local", PathPrefix=path)["Policies"] == [created]
    assert iam.list_policies(OnlyAttached=True, PathPrefix=path)["Policies"] == []
    assert error_of(iam.create_policy, **arguments)[:2] == (409, "EntityAlreadyExists")
    assert error_of(iam.delete_policy, PolicyArn=arn.replace(path, "/"))[0] == 404
    iam.delete_policy(PolicyArn=arn)
    assert error_of(iam.get_policy, PolicyArn=arn) == (404, "NoSuchEntity", f"Policy {arn} was not found.")


def test_policy_versions(iam, policy):
    def create(**arguments):
        return iam.create_policy_version(PolicyArn=policy, PolicyDocument=permission("Deny"), **arguments)

    def versions():
        pages = iam.get_paginator("list_policy_versions").paginate(PolicyArn=policy, PaginationConfig={"PageSize": 2})
        return [one["VersionId"] + "*" * one["IsDefaultVersion"] for page in pages for one in page["Versions"]]

    assert create(SetAsDefault=True)["PolicyVersion"]["IsDefaultVersion"]
    for _ in range(3):
        create()
    assert versions() == ["v5", "v4", "v3", "v2*", "v1"]
    assert error_of(create)[:2] == (409, "LimitExceeded")
    assert error_of(iam.delete_policy, PolicyArn=policy)[:2] == (409, "DeleteConflict")
    assert error_of(iam.delete_policy_version, PolicyArn=policy, VersionId="v2")[:2] == (409, "DeleteConflict")
    iam.delete_policy_version(PolicyArn=policy, VersionId="v5")
    iam.set_default_policy_version(PolicyArn=policy, VersionId="v1")
    create()
    assert versions() == ["v6", "v4", "v3", "v2", "v1*"]
    for version, effect in [("v1", "Allow"), ("v2", "Deny")]:
        found = iam.get_policy_version(PolicyArn=policy, VersionId=version)["PolicyVersion"]
        assert found["Document"] == json.loads(permission(effect))
    missing = (404, "NoSuchEntity", f"Policy {policy} version v5 does not exist or is not attachable.")
    for operation in [iam.get_policy_version, iam.set_default_policy_version, iam.delete_policy_version]:
        assert error_of(operation, PolicyArn=policy, VersionId="v5") == missing
        assert error_of(operation, PolicyArn=policy, VersionId="5")[:2] == (400, "ValidationError")


def test_attachments(iam, role, policy):
    basic = AWS_MANAGED + "service-role/AWSLambdaBasicExecutionRole"
    for arn in [policy, basic, policy]:
        iam.attach_role_policy(RoleName=role, PolicyArn=arn)
    attached = iam.list_attached_role_policies(RoleName=role)["AttachedPolicies"]
    assert attached == [{"PolicyName": arn.split("/")[-1], "PolicyArn": arn} for arn in [basic, policy]]
    assert iam.get_policy(PolicyArn=policy)["Policy"]["AttachmentCount"] == 1
    assert iam.get_policy(PolicyArn=basic)["Policy"]["Path"] == "/service-role/"
    assert [one["RoleName"] for one in iam.list_entities_for_policy(PolicyArn=policy)["PolicyRoles"]] == [role]
    assert error_of(iam.delete_policy, PolicyArn=policy)[1:] == (
        "DeleteConflict",
        "Cannot delete a policy attached to entities.",
    )
    assert error_of(iam.delete_policy, PolicyArn=basic)[:2] == (403, "AccessDenied")
    assert error_of(iam.delete_role, RoleName=role)[2] == "Cannot delete entity, must detach all policies first."
    for arn in [policy, basic]:
        iam.detach_role_policy(RoleName=role, PolicyArn=arn)
        assert error_of(iam.detach_role_policy, RoleName=role, PolicyArn=arn)[2] == f"Policy {arn} was not found."
    missing = f"Policy {policy}2 does not exist or is not attachable."
    assert error_of(iam.attach_role_policy, RoleName=role, PolicyArn=policy + "2") == (404, "NoSuchEntity", missing)
    assert error_of(iam.attach_role_policy, RoleName=role, PolicyArn="x" * 20)[:2] == (400, "InvalidInput")


def test_inline_managed_and_aws_managed_policies_authorize_requests(iam, sts, role, policy, expect_status):
    key = assume(sts, role)["Credentials"]
    iam.put_role_policy(RoleName=role, PolicyName="own", PolicyDocument=permission())
    expect_status(key, 200)
    iam.attach_role_policy(RoleName=role, PolicyArn=AWS_MANAGED + "AWSDenyAll")
    expect_status(key, 403)
    iam.detach_role_policy(RoleName=role, PolicyArn=AWS_MANAGED + "AWSDenyAll")
    expect_status(key, 200)
    iam.attach_role_policy(RoleName=role, PolicyArn=AWS_MANAGED + "AmazonS3FullAccess")
    iam.delete_role_policy(RoleName=role, PolicyName="own")
    expect_status(key, 403)
    iam.attach_role_policy(RoleName=role, PolicyArn=AWS_MANAGED + "AmazonAPIGatewayInvokeFullAccess")
    expect_status(key, 200)
    iam.attach_role_policy(RoleName=role, PolicyArn=policy)
    iam.create_policy_version(PolicyArn=policy, PolicyDocument=permission("Deny"), SetAsDefault=True)
    expect_status(key, 403)
    iam.set_default_policy_version(PolicyArn=policy, VersionId="v1")
    expect_status(key, 200)


def test_users_and_their_access_keys(iam, policy, expect_status):
    name, other = unique(), iam.create_user(UserName=unique())["User"]["UserName"]
    arguments = {"UserName": name, "Path": "/", "Tags": TAGS}
    assert_sets_every_member(iam, "CreateUser", arguments, omitted=["PermissionsBoundary"])
    assert iam.create_user(**arguments)["User"] == iam.get_user(UserName=name)["User"]
    assert name in [user["UserName"] for user in iam.list_users()["Users"]]
    assert (
        iam.list_groups_for_user(UserName=name)["Groups"] == iam.list_user_policies(UserName=name)["PolicyNames"] == []
    )
    for unsupported in [{"Path": "/a/"}, {"PermissionsBoundary": policy}]:
        assert error_of(iam.create_user, UserName=unique(), **unsupported)[:2] == (400, "InvalidInput")
    assert "only to roles" in error_of(iam.attach_user_policy, UserName=name, PolicyArn=AWS_MANAGED + "AWSDenyAll")[2]

    key = iam.create_access_key(UserName=name)["AccessKey"]
    target = {"UserName": name, "AccessKeyId": key["AccessKeyId"]}
    iam.attach_user_policy(UserName=name, PolicyArn=policy)
    assert iam.list_attached_user_policies(UserName=name)["AttachedPolicies"][0]["PolicyArn"] == policy
    expect_status(key, 200)
    for status, expected in [("Inactive", 403), ("Active", 200)]:
        iam.update_access_key(**target, Status=status)
        listed = iam.list_access_keys(UserName=name)["AccessKeyMetadata"]
        assert listed == [{**target, "Status": status, "CreateDate": key["CreateDate"]}]
        expect_status(key, expected)
    assert error_of(iam.delete_access_key, **{**target, "UserName": other})[:2] == (404, "NoSuchEntity")

    iam.detach_user_policy(UserName=name, PolicyArn=policy)
    assert error_of(iam.delete_user, UserName=name)[2] == "Cannot delete entity, must delete access keys first."
    iam.delete_access_key(**target)
    iam.delete_user(UserName=name)
    assert error_of(iam.get_user, UserName=name)[2] == f"The user with name {name} cannot be found."


def test_the_caller_of_a_development_cluster_is_the_root_user(sts):
    identity = sts.get_caller_identity()
    assert (identity["Account"], identity["Arn"]) == (ACCOUNT, f"arn:aws:iam::{ACCOUNT}:root")


def test_assume_role_enforces_the_trust_policy(iam, sts, role):
    def trust_only(principal, **elements):
        iam.update_assume_role_policy(RoleName=role, PolicyDocument=trust(principal, **elements))

    assert assume(sts, role)["AssumedRoleUser"]["Arn"] == f"arn:aws:sts::{ACCOUNT}:assumed-role/{role}/job"
    assert error_of(assume, sts=sts, role=role, DurationSeconds=7200)[:2] == (400, "ValidationError")
    assert "Policy" in error_of(assume, sts=sts, role=role, Policy=permission("Deny"))[2]
    assert error_of(assume, sts=sts, role="absent")[:2] == (403, "AccessDenied")
    for principal, condition in [
        ({"Service": "lambda.amazonaws.com"}, {}),
        ({"AWS": f"arn:aws:iam::{ACCOUNT}:user/ann"}, {}),
        ({"AWS": ACCOUNT}, {"NotIpAddress": {"aws:SourceIp": "127.0.0.0/8"}}),
        ({"AWS": ACCOUNT}, {"StringEquals": {"sts:ExternalId": "secret"}}),
    ]:
        trust_only(principal, Condition=condition)
        assert error_of(assume, sts=sts, role=role)[:2] == (403, "AccessDenied")
    assume(sts, role, ExternalId="secret")


def test_a_signed_caller_needs_a_grant_and_trust_to_assume_a_role(tmp_path):
    with start_control_nodes(tmp_path, count=1) as nodes:
        grants = {"trusted": ["deployer"], "untrusted": ["admin"], "viewer": ["viewer"], "ungranted": []}
        keys = {name: nodes.create_user(name, *grant) for name, grant in grants.items()}
        iam = nodes.client("iam", keys["trusted"])
        assert iam.get_user()["User"]["UserName"] == "trusted"
        trusted = [f"arn:aws:iam::{ACCOUNT}:user/{name}" for name in keys if name != "untrusted"]
        iam.create_role(RoleName="shop", AssumeRolePolicyDocument=trust({"AWS": trusted}))
        assert assume(nodes.client("sts", keys.pop("trusted")), "shop")["Credentials"]["SessionToken"]
        for name, key in keys.items():
            assert error_of(assume, sts=nodes.client("sts", key), role="shop")[:2] == (403, "AccessDenied"), name


def test_apply_round_trips_a_role_and_retains_policy_versions(cluster, iam, role, policy, tmp_path):
    def apply(kind, name, spec):
        path = tmp_path / "object.json"
        path.write_text(json.dumps({"kind": kind, "name": name, "spec": spec}))
        cluster.cli("apply", "-f", str(path))

    def export(kind, name):
        return cluster.cli("get", kind, name)["items"][0]["spec"]

    spec = {
        "path": "/team/",
        "assumeRolePolicyDocument": json.loads(TRUST_ACCOUNT),
        "inlinePolicies": {"own": json.loads(permission())},
        "awsManagedPolicies": [AWS_MANAGED + "AWSDenyAll"],
    }
    apply("IamRole", role, spec)
    assert iam.get_role_policy(RoleName=role, PolicyName="own")["PolicyDocument"] == json.loads(permission())
    assert export("IamRole", role) == spec

    name = policy.split("/")[-1]
    iam.create_policy_version(PolicyArn=policy, PolicyDocument=permission("Deny"), SetAsDefault=True)
    assert export("IamPolicy", name) == {"policyDocument": json.loads(permission("Deny"))}
    apply("IamPolicy", name, {"policyDocument": json.loads(permission(action="s3:*"))})
    assert len(iam.list_policy_versions(PolicyArn=policy)["Versions"]) == 2
    found = iam.get_policy_version(PolicyArn=policy, VersionId="v2")["PolicyVersion"]
    assert found["IsDefaultVersion"] and found["Document"] == json.loads(permission(action="s3:*"))


def test_common_aws_managed_policies_are_listed_before_they_are_attached(iam):
    def find(**filters):
        return list(iam.get_paginator("list_policies").paginate(**filters).search("Policies[?PolicyName=='AWSLambdaMSKExecutionRole'].Arn"))

    assert find() == find(Scope="AWS", PathPrefix="/service-role/") == ["arn:aws:iam::aws:policy/service-role/AWSLambdaMSKExecutionRole"]
    assert find(Scope="Local") == find(OnlyAttached=True) == []
