"""A stack leaves a part of a document alone once someone else has created it again."""

import json

import pytest
from harness import error_of
from stack_support import Stack, failing, function, log_group, mock_api, ref, resource

POLICY = {"Version": "2012-10-17", "Statement": [{"Effect": "Deny", "Action": "s3:*", "Resource": "*"}]}
TRUST = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": {"Service": "lambda.amazonaws.com"}, "Action": "sts:AssumeRole"}]}


@pytest.fixture
def stack(cluster):
    return Stack(cluster.client("cloudformation"))


@pytest.fixture
def base(cluster):
    """A stack for the documents that have the parts."""
    return Stack(cluster.client("cloudformation"))


def alias(function_name, description, name="live"):
    return resource("Lambda::Alias", FunctionName=function_name, Name=name, FunctionVersion="$LATEST", Description=description)


def test_a_recreated_alias_is_neither_updated_nor_deleted(cluster, base, stack):
    name, functions = base.create({"Function": function("one")}).ids()["Function"], cluster.client("lambda")
    edited = {"Edited": alias(name, "stack", "edited")}
    stack.create(edited | {"Alias": alias(name, "stack")})
    functions.update_alias(FunctionName=name, Name="edited", Description="other")
    functions.delete_alias(FunctionName=name, Name="live")
    functions.create_alias(FunctionName=name, Name="live", FunctionVersion="$LATEST", Description="stack")
    assert "deleted outside the stack" in stack.update(edited | {"Alias": alias(name, "updated")}, "UPDATE_ROLLBACK_COMPLETE").reasons()
    stack.delete()
    assert [(one["Name"], one["Description"]) for one in functions.list_aliases(FunctionName=name)["Aliases"]] == [("live", "stack")]


def test_a_new_logical_id_replaces_a_deleted_alias(cluster, base, stack):
    name, functions = base.create({"Function": function("one")}).ids()["Function"], cluster.client("lambda")
    stack.create({"Old": alias(name, "old")})
    functions.delete_alias(FunctionName=name, Name="live")
    stack.update({"New": alias(name, "new")})
    assert functions.get_alias(FunctionName=name, Name="live")["Description"] == "new"
    stack.delete()
    assert functions.list_aliases(FunctionName=name)["Aliases"] == []


def test_a_version_of_a_recreated_function_is_not_deleted(cluster, base, stack):
    functions, resources = cluster.client("lambda"), {"Function": function("one", FunctionName=base.name)}
    base.create(resources)
    stack.create({"Version": resource("Lambda::Version", FunctionName=base.name)})
    base.delete().create(resources)
    functions.publish_version(FunctionName=base.name)
    stack.delete()
    assert functions.get_function_configuration(FunctionName=base.name, Qualifier="1")["Version"] == "1"


@pytest.mark.parametrize("ending", ["deletion", "rollback"])
def test_only_the_stacks_own_copies_of_an_inline_policy_are_deleted(cluster, stack, ending):
    iam, roles = cluster.client("iam"), [f"{stack.name}-{name}" for name in ["untouched", "new-policy", "new-role"]]
    for role in roles:
        iam.create_role(RoleName=role, AssumeRolePolicyDocument=json.dumps(TRUST))
    policy = {"Policy": resource("IAM::Policy", PolicyName="limit", PolicyDocument=POLICY, Roles=roles)}
    if ending == "deletion":
        stack.create(policy)
    else:
        stack.create(policy | {"Bad": failing("Policy")}, "CREATE_FAILED", DisableRollback=True)
    for role in roles[1:]:
        iam.delete_role_policy(RoleName=role, PolicyName="limit")
    iam.delete_role(RoleName=roles[2])
    iam.create_role(RoleName=roles[2], AssumeRolePolicyDocument=json.dumps(TRUST))
    for role in roles[1:]:
        iam.put_role_policy(RoleName=role, PolicyName="limit", PolicyDocument=json.dumps(POLICY))
    if ending == "deletion":
        stack.delete()
    else:
        stack.client.rollback_stack(StackName=stack.name)
        stack.wait("ROLLBACK_COMPLETE")
    assert [iam.list_role_policies(RoleName=role)["PolicyNames"] for role in roles] == [[], ["limit"], ["limit"]]


def test_a_recreated_mapping_of_the_same_api_is_not_deleted(cluster, base, stack):
    apigateway, name = cluster.client("apigateway"), f"{base.name}.example.test"
    domain = {"Certificate": resource("CertificateManager::Certificate", DomainName=name)}
    domain["Domain"] = resource("ApiGateway::DomainName", DomainName=name, RegionalCertificateArn=ref("Certificate"))
    api = base.create(domain | mock_api("one")).ids()["Api"]
    stack.create({path: resource("ApiGateway::BasePathMapping", DomainName=name, BasePath=path, RestApiId=api, Stage="prod") for path in ["own", "again"]})
    apigateway.delete_base_path_mapping(domainName=name, basePath="again")
    apigateway.create_base_path_mapping(domainName=name, basePath="again", restApiId=api, stage="prod")
    stack.delete()
    assert [one["basePath"] for one in apigateway.get_base_path_mappings(domainName=name)["items"]] == ["again"]
    apigateway.delete_base_path_mapping(domainName=name, basePath="again")
    base.delete()


def test_a_layer_that_another_stack_recreated_is_not_deleted(cluster, base, stack):
    layer = {"Layer": resource("Lambda::Layer", LayerName=stack.name)}
    stack.create(layer)
    cluster.client("lambda").delete_layer(LayerName=stack.name)
    base.create(layer)
    stack.delete()
    assert "already exists" in Stack(stack.client).create(layer, "ROLLBACK_COMPLETE").reasons()
    base.delete()
    Stack(stack.client).create(layer).delete()


def test_a_recreated_association_and_logging_configuration_are_not_deleted(cluster, base, stack):
    waf, visibility = cluster.client("wafv2"), {"CloudWatchMetricsEnabled": False, "MetricName": base.name, "SampledRequestsEnabled": False}
    documents = {"Acl": resource("WAFv2::WebACL", Scope="REGIONAL", DefaultAction={"Allow": {}}, VisibilityConfig=visibility), "Logs": log_group(f"aws-waf-logs-{base.name}")}
    base.sections["Outputs"] = {
        "Acl": {"Value": {"Fn::GetAtt": ["Acl", "Arn"]}},
        "Logs": {"Value": {"Fn::GetAtt": ["Logs", "LogGroupArn"]}},
        "Stage": {"Value": {"Fn::Sub": "arn:aws:apigateway:${AWS::Region}::/restapis/${Api}/stages/${Stage}"}},
    }
    arns = base.create(documents | mock_api("one")).outputs()
    association, logging = {"ResourceArn": arns["Stage"], "WebACLArn": arns["Acl"]}, {"ResourceArn": arns["Acl"], "LogDestinationConfigs": [arns["Logs"]]}
    stack.create({"Association": resource("WAFv2::WebACLAssociation", **association), "Logging": resource("WAFv2::LoggingConfiguration", **logging)})
    waf.disassociate_web_acl(ResourceArn=arns["Stage"])
    waf.delete_logging_configuration(ResourceArn=arns["Acl"])
    assert error_of(waf.get_logging_configuration, ResourceArn=arns["Acl"])[0] == 400
    waf.associate_web_acl(**association)
    waf.put_logging_configuration(LoggingConfiguration=logging)
    stack.delete()
    assert waf.get_web_acl_for_resource(ResourceArn=arns["Stage"])["WebACL"]["ARN"] == arns["Acl"]
    assert waf.get_logging_configuration(ResourceArn=arns["Acl"])["LoggingConfiguration"]["LogDestinationConfigs"] == [arns["Logs"]]
