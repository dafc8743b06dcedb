"""An HTTP API calls AWS services in the region in which it was created."""

import json

import pytest
from aws_proxy import aws_proxy
from harness import ACCOUNT, aws_session, eventually, start_cluster
from lambda_support import unique
from migrate_support import migrate
from stack_support import Stack, ref, resource

IRELAND = "eu-west-1"
ROLE = f"arn:aws:iam::{ACCOUNT}:role/sender"


@pytest.fixture
def queue(moto_url):
    """A queue that exists only in Ireland."""
    sqs = aws_session("test", "test").client("sqs", endpoint_url=moto_url, region_name=IRELAND)
    url = sqs.create_queue(QueueName=unique("orders"))["QueueUrl"]
    yield url
    sqs.delete_queue(QueueUrl=url)


def definition(queue):
    integration = {"type": "aws_proxy", "integrationSubtype": "SQS-SendMessage", "payloadFormatVersion": "1.0", "credentials": ROLE}
    integration["requestParameters"] = {"QueueUrl": queue, "MessageBody": "$request.body"}
    paths = {"/orders": {"post": {"x-amazon-apigateway-integration": integration}}}
    return {"openapi": "3.0.1", "info": {"title": unique("orders"), "version": "1"}, "paths": paths}


def send(cluster, api_id, status=200):
    def check():
        response = cluster.invoke(api_id, "/orders", "POST", "tea")
        assert response.status == status, response.body
        return response

    return eventually(check)


def import_api(client, queue):
    api_id = client.import_api(Body=json.dumps(definition(queue)))["ApiId"]
    client.create_stage(ApiId=api_id, StageName="$default", AutoDeploy=True)
    return api_id


def test_an_api_retains_its_region_whoever_edits_it(production, queue):
    api_id = import_api(production.client("apigatewayv2", region_name=IRELAND), queue)
    send(production, api_id)
    elsewhere = production.client("apigatewayv2")
    elsewhere.reimport_api(ApiId=api_id, Body=json.dumps(definition(queue)))
    elsewhere.update_api(ApiId=api_id, Description="edited")
    assert production.cli("api", "get", api_id)["region"] == IRELAND
    send(production, api_id)
    elsewhere.delete_api(ApiId=api_id)


@pytest.mark.slow
def test_the_stack_of_a_member_has_apis_in_its_region(production, queue):
    member = production.member("--allow-default-credential")
    integration = {"IntegrationType": "AWS_PROXY", "IntegrationSubtype": "SQS-SendMessage", "PayloadFormatVersion": "1.0"}
    integration |= {"CredentialsArn": ROLE, "RequestParameters": {"QueueUrl": queue, "MessageBody": "$request.body"}}
    stack = Stack(member.client("cloudformation", region_name=IRELAND)).create({
        "Api": resource("ApiGatewayV2::Api", Name=unique("orders"), ProtocolType="HTTP"),
        "Send": resource("ApiGatewayV2::Integration", ApiId=ref("Api"), **integration),
        "Route": resource("ApiGatewayV2::Route", ApiId=ref("Api"), RouteKey="POST /orders", Target={"Fn::Sub": "integrations/${Send}"}),
        "Stage": resource("ApiGatewayV2::Stage", ApiId=ref("Api"), StageName="$default", AutoDeploy=True),
    })
    send(production, stack.ids()["Api"])
    stack.delete()


@pytest.mark.slow
def test_the_log_names_the_region_and_the_reason_of_a_service_error(production, queue):
    client = production.client("apigatewayv2")
    api_id = import_api(client, queue)
    response = send(production, api_id, 500)
    assert response.body == b'{"message":"Internal Server Error"}'

    def is_logged():
        logged = production.run("logs", "request", response.headers["apigw-requestid"]).stdout
        assert "in us-east-1 responded with status 400" in logged and "NonExistentQueue: The specified queue does not exist" in logged

    eventually(is_logged)
    production.cli("api", "set", api_id, f"region={IRELAND}")
    send(production, api_id)
    client.delete_api(ApiId=api_id)


def test_migrate_and_apply_retain_the_region(moto_cluster, queue, tmp_path):
    with start_cluster(tmp_path / "source.log", "--control-nodes", "1", "--data-nodes", "1", "--aws-endpoint", queue.rsplit("/", 2)[0]) as source:
        api_id = import_api(source.client("apigatewayv2"), queue)
        with aws_proxy(source.endpoint) as proxy:
            assert migrate(moto_cluster, proxy.url, "--region", IRELAND)[0][api_id] == "created"
            assert migrate(moto_cluster, proxy.url, "--region", IRELAND)[0][api_id] == "unchanged"
    send(moto_cluster, api_id)

    name, file = unique("orders"), tmp_path / "api.json"
    for spec in [{"region": IRELAND}, {}]:
        file.write_text(json.dumps({"kind": "HttpApi", "name": name, "spec": spec}))
        moto_cluster.cli("apply", "-f", file)
        assert moto_cluster.cli("api", "get", name)["region"] == IRELAND
        assert moto_cluster.run("diff", "-f", file).returncode == 0
