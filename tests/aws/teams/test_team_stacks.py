"""The stacks, exports, staged artifacts and relay of teams, with TLS and real signatures through a follower."""

import json

import boto3
import pytest
from aws_team_support import Member
from botocore.exceptions import ClientError
from harness import ACCOUNT, archive, error_of
from secure_cluster import start_control_nodes
from stack_support import Stack, api_keys, failing, function, mock_api, ref, resource

KEY = api_keys(1, "key")


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with start_control_nodes(tmp_path_factory.mktemp("team-stacks"), count=2) as running:
        yield running


@pytest.fixture(scope="module")
def shop(nodes):
    return Member(nodes, "shop")


@pytest.fixture(scope="module")
def blog(nodes):
    return Member(nodes, "blog")


@pytest.fixture(scope="module")
def platform(nodes):
    return Member(nodes, "platform", has_team=False)


def new_stack(member, **sections):
    return Stack(member.client("cloudformation"), **sections)


def parameter(name, value="text"):
    return {"Parameter": resource("SSM::Parameter", Name=name, Type="String", Value=value)}


def test_names_and_exports_are_taken_but_not_revealed(nodes, shop, blog, platform):
    outputs = {"Url": {"Value": "private", "Export": {"Name": "url"}}}
    importing = {"Key": resource("ApiGateway::ApiKey", Description={"Fn::ImportValue": "url"})}
    exporter = new_stack(shop, Outputs=outputs).create(KEY)
    new_stack(shop).create(importing).delete()
    assert "No export named url" in error_of(new_stack(blog).create, resources=importing)[2]
    assert error_of(new_stack(blog).create, resources=KEY, StackName=exporter.name)[1] == "AlreadyExistsException"
    assert error_of(new_stack(blog, Outputs=outputs).create, resources=KEY)[2].endswith("by stack (outside the team)")
    assert "No export named url" in error_of(new_stack(platform).create, resources=importing)[2]
    nodes.cli("team", "share", "none", f"stack/{exporter.name}")
    new_stack(platform).create(importing)
    assert error_of(exporter.delete)[2].endswith("in use by (outside the team)")


def test_a_stack_cannot_use_another_teams_objects(shop, blog):
    role = resource("IAM::Role", AssumeRolePolicyDocument={"Statement": [{"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": "*"}}]})
    ids = new_stack(shop).create(mock_api("shop") | {"Role": role, "Function": function("shop")}).ids()
    for attempt in [
        resource("ApiGateway::UsagePlan", ApiStages=[{"ApiId": ids["Api"], "Stage": "prod"}]),
        resource("ApiGateway::Model", RestApiId=ids["Api"]),
        resource("Lambda::Permission", FunctionName=ids["Function"], Action="lambda:InvokeFunction", Principal="apigateway.amazonaws.com"),
        function("blog", Role=f"arn:aws:iam::{ACCOUNT}:role/{ids['Role']}"),
    ]:
        new_stack(blog).create({"Attempt": attempt}, "ROLLBACK_COMPLETE")
        new_stack(shop).create({"Attempt": attempt})


def test_a_teams_stack_stays_in_its_team_when_the_platform_runs_it(shop, blog, platform):
    name = new_stack(blog).create({"Function": function("blog")}).ids()["Function"]
    permission = resource("Lambda::Permission", FunctionName=name, Action="lambda:InvokeFunction", Principal="apigateway.amazonaws.com")
    for owner in (shop, platform):
        stack = new_stack(owner).create(KEY)
        stack.run_by_id(platform.client("cloudformation"))
        stack.update(KEY | {"Permission": permission}, "UPDATE_ROLLBACK_COMPLETE")
    assert error_of(blog.client("lambda").get_policy, FunctionName=name)[0] == 404


def test_a_cleanup_leaves_another_teams_role_of_the_same_name_alone(shop, blog, platform):
    trust = json.dumps({"Statement": [{"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": "lambda.amazonaws.com"}}]})
    policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Deny", "Action": "*", "Resource": "*"}]}
    shop.client("iam").create_role(RoleName="worker", AssumeRolePolicyDocument=trust)
    stack = new_stack(shop).create({"Policy": resource("IAM::Policy", PolicyName="limits", PolicyDocument=policy, Roles=["worker"])})
    shop.client("iam").delete_role_policy(RoleName="worker", PolicyName="limits")
    shop.client("iam").delete_role(RoleName="worker")
    blog.client("iam").create_role(RoleName="worker", AssumeRolePolicyDocument=trust)
    blog.client("iam").put_role_policy(RoleName="worker", PolicyName="limits", PolicyDocument=json.dumps(policy))
    stack.run_by_id(platform.client("cloudformation"))
    stack.delete()
    assert blog.client("iam").list_role_policies(RoleName="worker")["PolicyNames"] == ["limits"]


def test_bootstrap_stacks_are_shared_but_their_objects_are_not(shop, blog, platform):
    resources = {"StagingBucket": resource("S3::Bucket", BucketName="assets")} | parameter("/cdk-bootstrap/x/version", "30")
    assert "ask an admin" in error_of(new_stack(shop).create, resources=resources, StackName="CDKToolkit")[2]
    for name, expected in [("StagingBucket", "omit BucketName"), ("Parameter", "cdk bootstrap")]:
        assert expected in new_stack(shop).create({name: resources[name]}, "ROLLBACK_COMPLETE").reasons()
    toolkit = new_stack(platform, Outputs={"Bucket": {"Value": ref("StagingBucket")}})
    toolkit.name = "CDKToolkit"
    toolkit.create(resources)
    stacks = shop.client("cloudformation")
    stacks.delete_stack(StackName=toolkit.name)
    assert "does not exist" in error_of(stacks.update_stack, **toolkit.arguments(KEY))[2]
    assert stacks.describe_stacks(StackName=toolkit.name)["Stacks"][0]["StackStatus"] == "CREATE_COMPLETE"
    assert shop.client("ssm").get_parameter(Name="/cdk-bootstrap/x/version")["Parameter"]["Value"] == "30"

    code, at, own = archive({"index.py": "shop"}), {"Bucket": "assets", "Key": "code.zip"}, shop.client("s3")
    own.put_object(**at, Body=code)
    upload = own.create_multipart_upload(**at)["UploadId"]
    staged = {"Function": function("", Code={"S3Bucket": "assets", "S3Key": "code.zip"})}
    assert "NoSuchKey" in new_stack(blog).create(staged, "ROLLBACK_COMPLETE").reasons()
    for other in (blog.client("s3"), platform.client("s3")):
        assert other.list_objects_v2(Bucket="assets")["KeyCount"] == 0
        assert error_of(other.abort_multipart_upload, **at, UploadId=upload)[1] == "NoSuchUpload"
        other.put_object(**at, Body=b"other")
        other.delete_object(**at)
    assert own.get_object(**at)["Body"].read() == code
    # An admin's rollback finds the team's artifact.
    stack = new_stack(shop).create(staged)
    stack.run_by_id(toolkit.client)
    stack.update({"Function": function("new"), "Failing": failing("Function")}, "UPDATE_ROLLBACK_COMPLETE")
    toolkit.delete()


def test_a_stack_keeps_its_team_until_it_is_moved(nodes, shop, platform):
    resources = {"ServerlessDeploymentBucket": resource("S3::Bucket")} | parameter("/moved")
    stack, heir = new_stack(shop).create(resources), Member(nodes, "heir")
    at = {"Bucket": stack.ids()["ServerlessDeploymentBucket"], "Key": "state"}
    shop.client("s3").put_object(**at, Body=b"state")
    stack.run_by_id(platform.client("cloudformation"))
    key_id = stack.update(resources | KEY).ids()["Key0"]
    assert "not relayed" in error_of(platform.client("ssm").get_parameter, Name="/moved")[2]

    def check(owner, other):
        for service, operation, arguments in [
            ("s3", "get_object", at),
            ("ssm", "get_parameter", {"Name": "/moved"}),
            ("apigateway", "get_api_key", {"apiKey": key_id, "includeValue": True}),
            ("cloudformation", "get_template", {"StackName": stack.id}),
        ]:
            getattr(owner.client(service), operation)(**arguments)
            assert error_of(getattr(other.client(service), operation), **arguments)[0] in (400, 404)

    check(shop, heir)
    nodes.cli("team", "assign", "heir", f"stack/{stack.name}", "--with-related")
    check(heir, shop)
    heir.client("s3").delete_object(**at)
    stack.client = heir.client("cloudformation")
    stack.delete()


def test_the_relay_is_granted_per_team(nodes, moto_url, tmp_path):
    (tmp_path / "secret").write_text("secret")
    nodes.cli("credential", "create", "outside", "--access-key-id", "AKIAIOSFODNN7EXAMPLE", "--secret-access-key-file", tmp_path / "secret", "--endpoint", moto_url)
    nodes.cli("account", "set", "--default-credential", "outside", "--relay-services", "secretsmanager", "--stack-resource-types", "AWS::SQS::Queue")
    boto3.client("secretsmanager", endpoint_url=moto_url).create_secret(Name="team-secret", SecretString="hidden")
    member = Member(nodes, "relayed", "--allow-default-credential")
    referring = {"Function": function("", Environment={"Variables": {"SECRET": "{{resolve:secretsmanager:team-secret}}"}})}
    assert "--allow-relay" in error_of(member.client("secretsmanager").get_secret_value, SecretId="team-secret")[2]
    assert "--allow-relay" in new_stack(member).create(referring, "ROLLBACK_COMPLETE").reasons()
    assert "may not use the relay" in error_of(new_stack(member).create, resources={"Queue": resource("SQS::Queue")})[2]
    nodes.cli("team", "set", "relayed", "--allow-relay")
    assert member.client("secretsmanager").get_secret_value(SecretId="team-secret")["SecretString"] == "hidden"
    new_stack(member).create(referring)


def test_caps_apply_to_stacks_and_calls(nodes):
    member = Member(nodes, "small", "--max-objects", "2")
    assert "its limit is 2" in new_stack(member).create(api_keys(3, "key"), "ROLLBACK_COMPLETE").reasons()
    new_stack(member).create(parameter("/small"))
    assert error_of(new_stack(member).create, resources=KEY)[1] == "LimitExceededException"
    nodes.cli("team", "set", "small", "--management-rate", "1")
    for service, operation in [("apigateway", "get_rest_apis"), ("cloudformation", "list_stacks"), ("logs", "describe_log_groups")]:
        with pytest.raises(ClientError, match=r"\(Throttling(Exception)?\)"):
            for _ in range(200):
                getattr(member.client(service), operation)()
