"""Calls about a stack's parameter or staging bucket never reach the outside service."""

import pytest
from function_caller import Caller, create_parameters
from harness import ACCOUNT, aws_session, error_of
from lambda_support import unique
from stack_support import Stack, resource

AWS_MANAGED = "arn:aws:iam::aws:policy/"


def arn(name):
    return f"arn:aws:ssm:us-east-1:{ACCOUNT}:parameter{name}"


def unsupported_calls(name):
    return [
        ("put_parameter", {"Name": name, "Type": "String", "Value": "changed", "Overwrite": True}),
        ("delete_parameter", {"Name": name}),
        ("delete_parameters", {"Names": ["/other", name]}),
        ("get_parameter_history", {"Name": arn(name)}),
        ("label_parameter_version", {"Name": name, "Labels": ["live"]}),
        ("add_tags_to_resource", {"ResourceType": "Parameter", "ResourceId": name, "Tags": [{"Key": "a", "Value": "b"}]}),
        ("describe_parameters", {"ParameterFilters": [{"Key": "Name", "Values": [name]}]}),
    ]


@pytest.fixture
def outside(moto_url):
    return aws_session("test", "test").client("ssm", endpoint_url=moto_url)


@pytest.fixture
def path(production, outside):
    """A path whose parameter `greeting` exists both in a stack and outside."""
    path = unique("/shop")
    create_parameters(production, {f"{path}/greeting": "stack"})
    outside.put_parameter(Name=f"{path}/greeting", Type="String", Value="outside")
    return path


@pytest.fixture
def relaying(production):
    services = production.cli("account", "get")["relayServices"]
    production.cli("account", "set", "--relay-services", "s3,ssm,cloudcontrolapi")
    yield production
    production.cli("account", "set", "--relay-services", ",".join(services) or "none")


def test_a_function_cannot_change_a_stacks_parameter(production, outside, path):
    caller, name = Caller(production, ("Allow", "ssm:*", "*")), f"{path}/greeting"
    caller.expect(None, "ssm", "get_parameter", Name=name)
    for operation, arguments in unsupported_calls(name):
        assert f"A stack owns the parameter {name}" in caller.call("ssm", operation, **arguments).get("Message", ""), operation
    assert outside.get_parameter(Name=name)["Parameter"]["Value"] == "outside"


@pytest.mark.slow
def test_the_management_port_serves_or_rejects_calls_about_a_stacks_parameter(relaying, outside, path):
    ssm, name, other = relaying.client("ssm"), f"{path}/greeting", f"{path}/deep/other"
    reads = [("get_parameters", {"Names": [name, other]}), ("get_parameters_by_path", {"Path": path})]
    for operation, arguments in unsupported_calls(name) + reads:
        assert "A stack owns" in error_of(getattr(ssm, operation), **arguments)[2], operation
    assert "A stack owns" in error_of(relaying.client("cloudcontrol").delete_resource, TypeName="AWS::SSM::Parameter", Identifier=name)[2]
    assert "no versions" in error_of(ssm.get_parameter, Name=f"{name}:1")[2]
    assert ssm.get_parameter(Name=arn(name))["Parameter"]["Value"] == "stack"
    assert [one["Value"] for one in ssm.get_parameters(Names=[name])["Parameters"]] == ["stack"]
    assert outside.get_parameter(Name=name)["Parameter"]["Value"] == "outside"
    ssm.put_parameter(Name=other, Type="String", Value="relayed")
    assert [one["Value"] for one in ssm.get_parameters_by_path(Path=f"{path}/deep")["Parameters"]] == ["relayed"]


@pytest.mark.slow
def test_a_copy_from_a_staging_bucket_is_not_relayed(relaying):
    stack = Stack(relaying.client("cloudformation")).create({"ServerlessDeploymentBucket": resource("S3::Bucket")})
    source = {"Bucket": stack.ids()["ServerlessDeploymentBucket"], "Key": "code.zip"}
    assert error_of(relaying.client("s3").copy_object, Bucket="outside", Key="copy", CopySource=source)[1] == "NotImplemented"


@pytest.mark.slow
def test_aws_managed_policies_allow_a_functions_calls(production, path):
    caller, name = Caller(production), f"{path}/greeting"
    caller.expect("AccessDeniedException", "ssm", "get_parameter", Name=name)
    for policy in ["AmazonSSMReadOnlyAccess", "CloudWatchLogsReadOnlyAccess"]:
        caller.iam.attach_role_policy(RoleName=caller.name, PolicyArn=AWS_MANAGED + policy)
    assert caller.expect(None, "ssm", "get_parameter", Name=name)["Parameter"]["Value"] == "stack"
    assert "no management grant" in caller.call("logs", "describe_log_groups")["Message"]
    production.cli("iam", "grant", "create", "--function-role", caller.name, "--role", "deployer")
    caller.expect(None, "logs", "describe_log_groups", logGroupNamePrefix=caller.name)
    assert "no identity-based policy allows" in caller.call("logs", "create_log_group", logGroupName=caller.name)["Message"]
