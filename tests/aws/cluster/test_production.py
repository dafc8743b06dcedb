"""The `production` fixture has TLS, verifies signatures, and runs a team's application as the manual describes."""

import json
import os
import subprocess
from http.client import BadStatusLine

import boto3
import pytest
from botocore import UNSIGNED
from harness import error_of, eventually, request
from lambda_support import unique
from stack_support import Stack, function, ref, resource

HANDLER = """
import boto3, os
def handler(event, context):
    boto3.client("dynamodb").put_item(TableName=os.environ["TABLE"], Item={"id": {"S": event["rawPath"]}})
    return os.environ["VERSION"]
"""


def application(version):
    """An HTTP API whose function stores each request's path in a table."""
    trust = {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": "lambda.amazonaws.com"}}
    key = {"KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}], "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}]}
    variables = {"TABLE": ref("Table"), "VERSION": version}
    return {
        "Table": resource("DynamoDB::Table", BillingMode="PAY_PER_REQUEST", **key),
        "Role": resource("IAM::Role", AssumeRolePolicyDocument={"Statement": [trust]}),
        "Function": function("", Code={"ZipFile": HANDLER}, Role={"Fn::GetAtt": ["Role", "Arn"]}, Environment={"Variables": variables}, MemorySize=256),
        "Api": resource("ApiGatewayV2::Api", Name=ref("AWS::StackName"), ProtocolType="HTTP", Target={"Fn::GetAtt": ["Function", "Arn"]}),
        "Permission": resource("Lambda::Permission", FunctionName=ref("Function"), Action="lambda:InvokeFunction", Principal="apigateway.amazonaws.com"),
    }


@pytest.mark.parametrize("node", range(3))
def test_management_calls_need_a_valid_signature(production, node):
    forger = boto3.Session(production.key["accessKeyId"], "wrong")
    forged = forger.client("apigateway", endpoint_url=production.ready["management"][node], verify=str(production.ca_file))
    unsigned = production.client("apigateway", node, signature_version=UNSIGNED)
    assert error_of(unsigned.get_rest_apis)[:2] == (403, "MissingAuthenticationTokenException")
    assert error_of(forged.get_rest_apis)[:2] == (403, "InvalidSignatureException")
    production.client("apigateway", node).get_rest_apis()


def test_the_cli_needs_a_token(production):
    error = production.machines[1].run(f"sluice --control {production.ready['admin'][1]} --ca-file {production.ca_file} api list", status=1)
    assert "token" in error


@pytest.mark.parametrize("listener", ["admin", "management", "gatewayTls"])
def test_plain_http_is_refused(production, listener):
    for url in production.ready[listener]:
        with pytest.raises((ConnectionResetError, BadStatusLine)):
            request(url.replace("https:", "http:") + "/restapis")


def test_a_member_sees_only_its_team_with_every_client(production):
    member = production.member()
    production.cli("api", "create", unique("platform"))
    api_id = member.client("apigateway").create_rest_api(name="own")["id"]
    assert [api["id"] for api in member.cli("api", "list")["items"]] == [api_id]
    cli = os.environ.get("AWSCLI_1") or pytest.skip("AWS CLI 1 is not installed; tests/run.sh --full installs it")
    environment = os.environ | member.environment | {"PYTHONPATH": ""}
    output = subprocess.check_output([cli, "apigateway", "get-rest-apis", "--query", "items[].id"], env=environment, timeout=120)
    assert json.loads(output) == [api_id]


def test_a_members_stack_uses_the_outside_service_across_a_change_of_leader(production, moto_url):
    member = production.member("--allow-default-credential", "--allow-relay")
    stack = Stack(member.client("cloudformation")).create(application("one"))
    ids = stack.ids()

    def assert_serves(version, node):
        response = member.invoke(ids["Api"], f"/{version}/{node}", node=node)
        assert (response.status, response.body.decode()) == (200, version)

    for node in range(2):
        eventually(lambda node=node: assert_serves("one", node), timeout=60)
    former_leader = production.leader()
    assert production.change_leader() != former_leader
    stack.update(application("two"))
    for node in range(2):
        eventually(lambda node=node: assert_serves("two", node), timeout=60)

    for dynamodb in (boto3.client("dynamodb", endpoint_url=moto_url), member.client("dynamodb")):
        assert {item["id"]["S"] for item in dynamodb.scan(TableName=ids["Table"])["Items"]} == {"/one/0", "/one/1", "/two/0", "/two/1"}
    stack.delete()
