"""CloudFormation's rules for templates: its YAML, `AWS::LanguageExtensions`, `Fn::GetStackOutput` and validation."""

import contextlib
import json

import pytest
from aws_team_support import Member
from daemons import Node
from harness import Cluster, error_of, eventually
from secure_cluster import start_control_nodes
from stack_support import Stack, api_keys, resource

KEY = api_keys(1, "key")
EXPAND = ["CAPABILITY_IAM", "CAPABILITY_AUTO_EXPAND"]
SAM = """
Transform: [AWS::LanguageExtensions, AWS::Serverless-2016-10-31]
Parameters:
  Env: {Type: String, Default: prod}
  Greeting: {Type: String, Default: one}
  Key: {Type: String, Default: k1, NoEcho: true}
Conditions: {IsProd: !Equals [!Ref Env, prod]}
Globals: {Function: {Environment: {Variables: {GREETING: !Ref Greeting}}}}
Resources:
  Hello:
    Type: AWS::Serverless::Function
    Properties:
      Runtime: python3.12
      Handler: index.handler
      InlineCode: "def handler(event, context): return {'statusCode': 200, 'body': 'hi'}"
      Timeout: 30
      AutoPublishAlias: !Sub "${Env}live"
      Environment: {Variables: {KEY: !Sub "key-${Key}"}}
      Events:
        Locked: {Type: Api, Properties: {Method: get, Path: /locked, Auth: !If [IsProd, {ApiKeyRequired: true}, !Ref "AWS::NoValue"]}}
        Open: {Type: Api, Properties: {Method: get, Path: /open, Auth: !If [IsProd, !Ref "AWS::NoValue", {ApiKeyRequired: true}]}}
Outputs:
  Api: {Value: !Ref ServerlessRestApi}
  Count: {Value: {"Fn::Length": !Split [r, !Ref Env]}}
"""
WORDS = r"""
Transform: AWS::LanguageExtensions
Parameters:
  Secure: {Type: String}
  Name: {Type: String, AllowedPattern: '\w+', Default: a}
Conditions: {IsSecure: !Equals [!Ref Secure, yes]}
Resources:
  Key: {Type: 'AWS::ApiGateway::ApiKey', Properties: {Description: !Ref Name}}
Outputs:
  Word: {Value: off}
  Branch: {Value: !If [IsSecure, locked, open]}
"""


def parameters(**values):
    return [{"ParameterKey": key, "ParameterValue": value} for key, value in values.items()]


def reuse_template(stack, **values):
    stack.client.update_stack(StackName=stack.name, UsePreviousTemplate=True, Capabilities=EXPAND, Parameters=parameters(**values))
    return stack.wait("UPDATE_COMPLETE")


def test_language_extensions_run_before_the_sam_translator(moto_cluster):
    stack = Stack(moto_cluster.client("cloudformation")).create({}, TemplateBody=SAM, Capabilities=EXPAND)

    def variables():
        return moto_cluster.client("lambda").get_function_configuration(FunctionName=stack.ids()["Hello"], Qualifier="prodlive")["Environment"]["Variables"]

    assert [moto_cluster.invoke(stack.outputs()["Api"], f"/Prod/{path}").status for path in ("locked", "open")] == [403, 200]
    reuse_template(stack, Greeting="two")
    assert variables() == {"GREETING": "two", "KEY": "key-k1"}
    reuse_template(stack, Greeting="two", Key="k2")
    assert variables() == {"GREETING": "two", "KEY": "key-k2"}
    processed = stack.client.get_template(StackName=stack.name, TemplateStage="Processed")["TemplateBody"]
    assert processed["Outputs"]["Count"]["Value"] == 2 and "Transform" not in processed
    assert processed["Resources"]["Hello"]["Properties"]["Environment"]["Variables"]["KEY"] == {"Fn::Sub": "key-${Key}"}
    assert "No updates" in error_of(reuse_template, stack=stack, Greeting="two", Key="k2")[2]
    stack.delete()


def test_templates_are_read_and_validated_as_on_aws(cluster):
    client = cluster.client("cloudformation")
    text = WORDS.replace(r"\w+", r"[\w-.]+") + "  Text:\n    Value: first\n    Value: 'a\n    b'#comment\n"
    assert len(client.validate_template(TemplateBody=text)["Parameters"]) == 2
    stack = Stack(client).create({}, TemplateBody=text, Parameters=parameters(Secure="true"))
    assert reuse_template(stack, Secure="true", Name="shop-1.eu").outputs() == {"Word": "false", "Branch": "locked", "Text": "a b"}
    assert client.get_template_summary(StackName=stack.name)["ResourceTypes"] == ["AWS::ApiGateway::ApiKey"]
    assert client.get_template(StackName=stack.name)["TemplateBody"]["Outputs"]["Word"] == {"Value": False}
    stack.delete()
    for one, message in [({"Type": "AWS::IAM::User", "UserName": "ann"}, "One.UserName"), (resource("IAM::User", UserName={"Ref": "Missing"}), "`Missing`")]:
        error = error_of(client.validate_template, TemplateBody=json.dumps({"Resources": {"One": one}}))
        assert error[1] == "ValidationError" and message in error[2]


def test_a_stored_template_keeps_its_meaning_when_the_feature_level_rises(tmp_path):
    old, new = {"Word": "off", "Branch": "open"}, {"Word": "false", "Branch": "locked"}
    with contextlib.ExitStack() as exits:
        node = Node(exits, tmp_path / "control", "control", "--development")
        node.start("--bootstrap", "--plaintext", "--max-feature-level=3").wait_until_ready()
        client = Cluster({"management": [node.urls["http"]], "gateway": [None]}).client("cloudformation")
        stack = Stack(client).create({}, TemplateBody=WORDS, Parameters=parameters(Secure="true"))
        assert "feature level 4" in error_of(Stack(client).create, resources=reading(stack, "Word"))[2]
        client.create_change_set(StackName=stack.name, ChangeSetName="early", TemplateBody=WORDS, Parameters=parameters(Secure="true", Name="b"))
        node.kill()
        node.start().wait_until_ready()

        def is_upgraded():
            assert node.cli("cluster", "status")["level"] >= 4

        eventually(is_upgraded)
        client.execute_change_set(StackName=stack.name, ChangeSetName="early")
        assert stack.wait("UPDATE_COMPLETE").outputs() == old
        # Java's `\w` is ASCII.
        for name in ("é", "è"):
            assert reuse_template(stack, Secure="true", Name=name).outputs() == old
        assert client.get_template(StackName=stack.name)["TemplateBody"] == WORDS
        assert stack.update({}, TemplateBody=WORDS, Parameters=parameters(Secure="true")).outputs() == new


def reading(stack, output, field="Description", **more):
    return {"Key": resource("ApiGateway::ApiKey", **{field: {"Fn::GetStackOutput": {"StackName": stack.name, "OutputName": output, **more}}})}


def producer(client):
    declared = {"Text": {"Type": "String", "Default": "one"}, "Hidden": {"Type": "String", "Default": "hunter22", "NoEcho": True}}
    return Stack(client, Parameters=declared, Outputs={name: {"Value": {"Ref": name}} for name in declared}).create(KEY)


def test_an_output_is_read_when_an_operation_starts(cluster):
    client = cluster.client("cloudformation")
    source, stack = producer(client), Stack(client)

    def description():
        return cluster.client("apigateway").get_api_key(apiKey=stack.ids()["Key"])["description"]

    for resources, message in [
        (reading(source, "Missing"), "no output named Missing"),
        (reading(source, "Text", Region="eu-north-1"), "found in eu-north-1"),
        (reading(source, "Text", RoleArn="arn:aws:iam::123456789012:role/other"), "RoleArn"),
        (reading(source, "Hidden", "Name"), "cannot use a NoEcho parameter or a secret"),
    ]:
        assert message in error_of(stack.create, resources=resources)[2]
    stack.create(reading(source, "Text"))
    reuse_template(source, Text="two")
    assert description() == "one"
    client.create_change_set(StackName=stack.name, ChangeSetName="next", UsePreviousTemplate=True)
    reuse_template(source, Text="three")
    client.execute_change_set(StackName=stack.name, ChangeSetName="next")
    stack.wait("UPDATE_COMPLETE")
    assert description() == "three"

    client.create_change_set(**stack.arguments(reading(source, "Text", "Name"), ChangeSetName="named"))
    source.sections["Parameters"]["Text"]["NoEcho"] = True
    source.update(KEY)
    assert "has become sensitive" in error_of(client.execute_change_set, StackName=stack.name, ChangeSetName="named")[2]
    source.delete()
    stack.delete()


@pytest.fixture
def nodes(tmp_path):
    with start_control_nodes(tmp_path) as running:
        yield running


def test_an_output_needs_a_share_and_the_right_to_describe_its_stack(nodes):
    shop, blog, platform = (one.client("cloudformation") for one in (Member(nodes, "shop"), Member(nodes, "blog"), Member(nodes, "ops", has_team=False)))
    source = producer(shop)
    resources = reading(source, "Text")
    Stack(shop).create(resources)
    for client, team in [(blog, "blog"), (platform, "none")]:
        assert "no other stack named" in error_of(Stack(client).create, resources=resources)[2]
        nodes.cli("team", "share", team, f"stack/{source.name}")
        Stack(client).create(resources)
    statements = [{"Effect": "Allow", "Action": "*", "Resource": "*"}, {"Effect": "Deny", "Action": "cloudformation:DescribeStacks", "Resource": source.id}]
    limited = nodes.client("cloudformation", nodes.create_user("limited", "deployer", statements))
    assert "cloudformation:DescribeStacks" in error_of(Stack(limited).create, resources=resources)[2]
