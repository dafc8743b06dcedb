"""A secret of a stack stays marked through functions, attributes, exports and the SAM transform."""

import base64
import json

import pytest
from harness import error_of
from secure_cluster import start_control_nodes
from stack_support import Stack, api_keys, function, log_group, ref, resource

SECRET = "noecho7391value"
PARAMETERS = {"Secret": {"Type": "String", "NoEcho": True, "Default": SECRET}}
STORED = {"Stored": resource("SSM::Parameter", Type="String", Value=ref("Secret"))}
STORED_VALUE = {"Fn::GetAtt": ["Stored", "Value"]}
ACCESS_KEY = {"User": resource("IAM::User"), "Key": resource("IAM::AccessKey", UserName=ref("User"))}
KEY_SECRET = {"Fn::GetAtt": ["Key", "SecretAccessKey"]}
REJECTION = "cannot use a NoEcho parameter or a secret"


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with start_control_nodes(tmp_path_factory.mktemp("secrets")) as running:
        yield running


@pytest.fixture(scope="module")
def deployer(nodes):
    return nodes.client("cloudformation", nodes.create_user("deployer", "deployer"))


@pytest.fixture(scope="module")
def viewer(nodes):
    return nodes.client("cloudformation", nodes.create_user("viewer", "viewer"))


def exported(value, name):
    return {"Value": value, "Export": {"Name": name}}


def definition(title, header="text"):
    integration = {"type": "mock", "requestParameters": {"integration.request.header.X-Token": {"Fn::Sub": ["'${V}'", {"V": header}]}}}
    return {"openapi": "3.0.1", "info": {"title": title, "version": "1"}, "paths": {"/": {"get": {"x-amazon-apigateway-integration": integration}}}}


def test_a_viewer_reads_no_output_that_depends_on_a_secret(deployer, viewer):
    exporter = Stack(deployer, Parameters=PARAMETERS, Outputs={"Secret": exported(ref("Secret"), "hidden")}).create(api_keys(1, "exporter"))
    masked = {
        "Basic": {"Fn::Base64": {"Fn::Sub": "${Key}:${Key.SecretAccessKey}"}},
        "Piece": {"Fn::Select": [0, {"Fn::Split": ["7391", STORED_VALUE]}]},
        "Imported": {"Fn::Base64": {"Fn::ImportValue": "hidden"}},
    }
    outputs = {name: {"Value": value} for name, value in masked.items()}
    outputs["Public"] = {"Value": {"Fn::Base64": ref("Key")}, "Description": {"Fn::Sub": "Use ${Secret}"}}
    stack = Stack(deployer, Parameters=PARAMETERS, Outputs=outputs).create(STORED | ACCESS_KEY)
    values = stack.outputs()
    assert base64.b64decode(values["Imported"]).decode() == SECRET and "****" not in values.values()
    stack.client = viewer
    assert stack.outputs() == dict.fromkeys(masked, "****") | {"Public": values["Public"]}
    assert SECRET not in str([stack.describe(), viewer.list_exports(), exporter.events()])


def test_an_event_does_not_quote_a_secret_attribute(deployer):
    alias = resource("Lambda::Alias", FunctionName=ref("Function"), Name="live", FunctionVersion={"Fn::Base64": KEY_SECRET})
    stack = Stack(deployer).create(ACCESS_KEY | {"Function": function("hello"), "Alias": alias}, "ROLLBACK_COMPLETE")
    assert "****" in stack.reasons()


@pytest.mark.parametrize(
    ("named", "problem"),
    [
        (log_group(STORED_VALUE), f"LogGroupName] a name appears in events and in the audit trail, so it {REJECTION}"),
        (log_group({"Fn::Base64": KEY_SECRET}), REJECTION),
        (log_group({"Fn::Sub": "{{resolve:secretsmanager:${User}}}"}), REJECTION),
        (resource("ApiGateway::RestApi", Body=definition(ref("Secret"))), "Body.info.title]"),
        (resource("ApiGatewayV2::Api", Body=definition(STORED_VALUE)), "Body.info.title]"),
        (resource("ApiGateway::RestApi", Body={"Fn::ToJsonString": definition(ref("Secret"))}), "set Name"),
    ],
)
def test_a_name_cannot_depend_on_a_secret(deployer, named, problem):
    assert problem in error_of(Stack(deployer, Parameters=PARAMETERS).create, resources=STORED | ACCESS_KEY | {"Named": named})[2]


def test_a_definition_can_have_a_secret_outside_its_title(nodes, deployer):
    body = definition("public-title", ref("Secret"))
    apis = {"Mapping": resource("ApiGateway::RestApi", Body=body), "Text": resource("ApiGateway::RestApi", Name="public-name", Body={"Fn::ToJsonString": body})}
    Stack(deployer, Parameters=PARAMETERS).create(apis)
    listed = json.dumps(nodes.cli("api", "list"))
    assert "public-title" in listed and "public-name" in listed


def test_an_import_can_be_a_name_unless_it_is_a_secret(deployer, viewer):
    outputs = {"Secret": exported(ref("Secret"), "secret"), "Variable": exported("shared-name", "variable")}
    Stack(deployer, Parameters=PARAMETERS, Outputs=outputs).create({"Function": function("hello", Environment={"Variables": {"NAME": "shared-name"}})})
    assert REJECTION in error_of(Stack(deployer).create, resources={"Logs": log_group({"Fn::ImportValue": "secret"})})[2]
    variable = {"Fn::ImportValue": "variable"}
    stack = Stack(deployer, Outputs={"Encoded": {"Value": {"Fn::Base64": variable}}}).create({"Logs": log_group(variable)})
    stack.client = viewer
    assert stack.outputs() == {"Encoded": "****"}


def test_a_secret_that_the_sam_transform_copies_cannot_be_a_name(moto_cluster):
    stack = Stack(moto_cluster.client("cloudformation"), Transform="AWS::Serverless-2016-10-31", Parameters=PARAMETERS)
    aliased = resource("Serverless::Function", Runtime="python3.12", Handler="index.handler", InlineCode="pass", AutoPublishAlias=ref("Secret"))
    message = error_of(stack.create, resources={"Hello": aliased}, Capabilities=["CAPABILITY_IAM", "CAPABILITY_AUTO_EXPAND"])[2]
    assert REJECTION in message and SECRET not in message
