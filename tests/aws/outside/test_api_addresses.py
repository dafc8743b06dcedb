"""The AWS addresses of the cluster's APIs in the properties of a stack's resources."""

import json

import boto3
import pytest
from function_support import invoke, loopback_only
from harness import error_of, eventually, start_cluster
from ownership_support import Caller, restarted_without
from secure_cluster import start_control_nodes
from stack_support import Stack, failing, function, mock_api, ref, resource
from websocket_support import TIMEOUT, WHOAMI, WebSocketApi, call

HOST = "${Api}.execute-api.${AWS::Region}.${AWS::URLSuffix}"
# The form of the CDK's `api.url`.
URL = {"Fn::Join": ["", ["https://", ref("Api"), ".execute-api.", ref("AWS::Region"), ".", ref("AWS::URLSuffix"), "/", ref("Stage"), "/"]]}
PYTHON = """
import boto3, os, urllib.request
def handler(event, context):
    for url in [os.environ["POST"], os.environ["SOCKET"].replace("wss://", "https://"), None]:
        client = boto3.client("apigatewaymanagementapi", endpoint_url=url)
        client.post_to_connection(ConnectionId=event, Data=urllib.request.urlopen(os.environ["URL"]).read())
"""
NODEJS = """
const { ApiGatewayManagementApi } = require('@aws-sdk/client-apigatewaymanagementapi');
exports.handler = async (ConnectionId) => {
  for (const endpoint of [process.env.POST, process.env.SOCKET.replace('wss://', 'https://'), undefined]) {
    await new ApiGatewayManagementApi({ endpoint }).postToConnection({ ConnectionId, Data: await (await fetch(process.env.URL)).text() });
  }
};
"""
CUSTOM = """
import cfnresponse
def handler(event, context):
    cfnresponse.send(event, context, "SUCCESS", {}, event["ResourceProperties"]["Url"])
"""


def callers(chat):
    """An API, and functions that post its response to a connection of the WebSocket API `chat`."""
    trust = {"Statement": [{"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": "lambda.amazonaws.com"}}]}
    policy = {"Statement": [{"Effect": "Allow", "Action": "execute-api:ManageConnections", "Resource": "*"}]}
    host = HOST.replace("${Api}", chat)
    variables = {"URL": URL, "POST": {"Fn::Sub": f"https://{host}/prod"}, "SOCKET": {"Fn::Sub": f"wss://{host}/prod"}}
    settings = {"Role": {"Fn::GetAtt": ["Role", "Arn"]}, "Environment": {"Variables": variables}, "MemorySize": 256}
    return mock_api("hello") | {
        "Role": resource("IAM::Role", AssumeRolePolicyDocument=trust, Policies=[{"PolicyName": "post", "PolicyDocument": policy}]),
        "Python": function("", Code={"ZipFile": PYTHON}, **settings),
        "Nodejs": function("", Code={"ZipFile": NODEJS}, Runtime="nodejs20.x", **settings),
    }


def variables_of(functions, name):
    return functions.get_function_configuration(FunctionName=name)["Environment"]["Variables"]


def check_calls(cluster, ids, socket):
    connection_id = call(socket, {"action": "who"})
    for name in ("Python", "Nodejs"):
        assert all("://127.0.0." in url for url in variables_of(cluster.client("lambda"), ids[name]).values())
        assert invoke(cluster.client("lambda"), ids[name], connection_id) is None
        assert [socket.recv(TIMEOUT) for _ in range(3)] == ["hello"] * 3


def assert_unchanged(stack, resources):
    assert "No updates" in error_of(stack.client.update_stack, **stack.arguments(resources))[2]


def changes(stack, resources):
    identifier = stack.client.create_change_set(**stack.arguments(resources, ChangeSetName="next"))["Id"]
    found = stack.client.describe_change_set(ChangeSetName=identifier)["Changes"]
    return {one["ResourceChange"]["LogicalResourceId"]: one["ResourceChange"]["Replacement"] for one in found}


def parameter(value, **properties):
    return resource("SSM::Parameter", Type="String", Value=value, **properties)


def version(description):
    """A resource that any change replaces."""
    return {"Plain": function("a"), "Version": resource("Lambda::Version", FunctionName=ref("Plain"), Description=description)}


@loopback_only
def test_a_function_reaches_an_api_and_a_connection_through_its_variables(tmp_path, addon_env):
    with start_cluster(tmp_path / "dev.log", "--aws-endpoint", "http://127.0.0.1:1", env=addon_env) as cluster:
        chat = WebSocketApi(cluster.ready["admin"][0], [cluster.gateway], {"who": WHOAMI})
        proxy = resource("ApiGatewayV2::Api", Name="proxy", ProtocolType="HTTP", Target=URL)
        ids = Stack(cluster.client("cloudformation")).create(callers(chat.id) | {"Proxy": proxy}).ids()
        with chat.connect() as socket:
            check_calls(cluster, ids, socket)
        assert cluster.invoke(ids["Proxy"], "/").body == b"hello"


@pytest.mark.slow
def test_a_members_addresses_work_and_survive_changes_of_nodes(production, monkeypatch):
    shop = production.member()
    for name, value in shop.environment.items():
        monkeypatch.setenv(name, value)
    chat = WebSocketApi(",".join(shop.ready["admin"]), shop.ready["gateway"], {"who": WHOAMI})
    stack = Stack(shop.client("cloudformation"), Outputs={"Url": {"Value": URL}})

    def second_node_is_used():
        assert production.address("data", 1) in shop.client("apigatewayv2").get_api(ApiId=chat.id)["ApiEndpoint"]

    with production.killed("data", 0):
        eventually(second_node_is_used, timeout=60)
        ids = stack.create(callers(chat.id)).ids()
    assert_unchanged(stack, callers(chat.id))
    with chat.connect() as socket:
        check_calls(shop, ids, socket)
    production.change_leader()
    assert_unchanged(stack, callers(chat.id))
    stack.delete()


@pytest.mark.slow
def test_a_new_gateway_url_updates_properties_and_replaces_nothing(tmp_path, moto_url):
    with start_cluster(tmp_path / "dev.log", "--aws-endpoint", moto_url) as cluster:
        client = cluster.client("cloudformation")
        bucket = Stack(client).create({"StagingBucket": resource("S3::Bucket")}).ids()["StagingBucket"]
        child = {
            "Parameters": {"Url": {"Type": "String", "AllowedPattern": "https://.*"}},
            "Resources": {"Value": parameter(ref("Url"), Name="child")},
            "Outputs": {"Url": {"Value": ref("Url")}},
        }
        cluster.client("s3").put_object(Bucket=bucket, Key="child", Body=json.dumps(child))
        foreign = "https://other12345.execute-api.us-east-1.amazonaws.com"
        resources = mock_api("a") | version({"Fn::GetAtt": ["Child", "Outputs.Url"]}) | {
            "Url": parameter(URL, Name="url"),
            "Host": parameter({"Fn::Select": [2, {"Fn::Split": ["/", URL]}]}, Name="host"),
            "Foreign": parameter(foreign, Name="foreign"),
            "Child": resource("CloudFormation::Stack", TemplateURL=f"s3://{bucket}/child", Parameters={"Url": URL}),
            "Provider": function("", Code={"ZipFile": CUSTOM}),
            "Hook": resource("CloudFormation::CustomResource", ServiceToken={"Fn::GetAtt": ["Provider", "Arn"]}, Url=URL),
            "Secret": resource("SecretsManager::Secret", SecretString=URL),
        }
        stack = Stack(client, Outputs={"Host": {"Value": {"Fn::Sub": HOST}, "Export": {"Name": "host"}}}).create(resources)
        ids = stack.ids()
        imports = version("{{resolve:ssm:url}}") | {"Copy": parameter({"Fn::ImportValue": "host"}, Name="copy")}
        reader = Stack(client).create(imports)
        reader_ids = reader.ids()

        def values():
            return [cluster.client("ssm").get_parameter(Name=name)["Parameter"]["Value"] for name in ("url", "child", "host", "copy", "foreign")]

        url = f"{cluster.gateway}/_aws/execute-api/{ids['Api']}/prod/"
        before = [url] * 2 + [f"{ids['Api']}.execute-api.us-east-1.amazonaws.com"] * 2 + [foreign]
        assert values() == before and ids["Hook"] == url
        assert boto3.client("secretsmanager", endpoint_url=moto_url).get_secret_value(SecretId=ids["Secret"])["SecretString"] == url
        assert_unchanged(stack, resources)

        cluster.cli("account", "set", "--execute-api-url", "https://execute-api.localhost")
        assert changes(stack, resources) == {"Url": "False", "Host": "False", "Child": "False", "Version": "Conditional"}
        stack.update(resources | {"Bad": failing("Url", "Host", "Version")}, "UPDATE_ROLLBACK_COMPLETE")
        assert values() == before
        assert stack.update(resources).ids() == ids
        assert changes(reader, imports) == {"Copy": "False"}
        assert reader.update(imports).ids() == reader_ids
        host = f"{ids['Api']}.execute-api.localhost"
        assert values() == [f"https://{host}/prod/"] * 2 + [host] * 2 + [foreign]
        assert_unchanged(stack, resources)
        assert_unchanged(reader, imports)


@pytest.mark.slow
def test_a_stack_of_level_4_changes_at_its_next_update(tmp_path):
    hold = ("--max-feature-level", "4")
    with start_control_nodes(tmp_path, *hold) as nodes:
        key = nodes.create_user("ci", "deployer")
        resources = mock_api("a") | version(URL) | {"Worker": function("a", Environment={"Variables": {"URL": URL}})}
        stack = Stack(nodes.client("cloudformation", key)).create(resources)
        ids = stack.ids()
        assert "environment.variables.URL" in stack.reasons()
        assert_unchanged(stack, resources)

        def is_upgraded():
            assert Caller(nodes).cli("cluster", "status")["level"] >= 5

        with restarted_without(nodes.processes[0], hold):
            eventually(is_upgraded)
            assert "amazonaws.com" in variables_of(nodes.client("lambda", key), ids["Worker"])["URL"]
            assert changes(stack, resources) == {"Worker": "False"}
            assert stack.update(resources).ids() == ids
            assert "/_aws/execute-api/" in variables_of(nodes.client("lambda", key), ids["Worker"])["URL"]


@pytest.mark.slow
def test_the_endpoint_attribute_follows_the_cluster_and_replaces_nothing(tmp_path):
    endpoint = {"Fn::GetAtt": ["Api", "ApiEndpoint"]}
    resources = {
        "Api": resource("ApiGatewayV2::Api", Name="api", ProtocolType="HTTP"),
        "Key": resource("ApiGateway::ApiKey", Name=endpoint, Description=endpoint),
    }
    with start_cluster(tmp_path / "dev.log") as dev:
        stack = Stack(dev.client("cloudformation"), Outputs={"Url": {"Value": endpoint}})
        ids = stack.create(resources).ids()
        dev.cli("account", "set", "--execute-api-url", "https://execute-api.localhost")
        expected = dev.client("apigatewayv2").get_api(ApiId=ids["Api"])["ApiEndpoint"]
        assert stack.update(resources).outputs() == {"Url": expected}
        assert stack.ids() == ids
        assert dev.client("apigateway").get_api_key(apiKey=ids["Key"])["description"] == expected
        assert_unchanged(stack, resources)


@pytest.mark.slow
def test_a_part_of_a_new_address_replaces_no_key(tmp_path):
    def template(description, **attributes):
        host = {"Fn::Select": [2, {"Fn::Split": ["/", {"Fn::GetAtt": ["Api", "ApiEndpoint"]}]}]}
        api = resource("ApiGatewayV2::Api", Name="api", ProtocolType="HTTP", Description=description)
        return {"Api": api, "Key": resource("ApiGateway::ApiKey", attributes, Name=host)}

    with start_cluster(tmp_path / "dev.log") as dev:
        stack = Stack(dev.client("cloudformation"))
        ids = stack.create(template("one")).ids()
        dev.cli("account", "set", "--execute-api-url", "https://execute-api.localhost")
        for _ in range(2):
            assert "the address of Api changes" in stack.update(template("two"), "UPDATE_ROLLBACK_COMPLETE").reasons()
            assert stack.ids() == ids
        assert stack.update(template("two", UpdateReplacePolicy="Retain")).ids()["Key"] != ids["Key"]
        assert dev.client("apigateway").get_api_key(apiKey=ids["Key"])
