"""The AWS service integrations of HTTP APIs, against a recording endpoint and against moto."""

import base64
import json
import threading
import urllib.parse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import boto3
import pytest
from harness import ACCOUNT, error_of
from http_api_support import HttpApi
from lambda_support import unique

QUEUE = f"https://sqs.us-east-1.amazonaws.com/{ACCOUNT}/orders"
SERVICES = ["sqs", "events", "kinesis", "states", "appconfig"]


class Recorder(BaseHTTPRequestHandler):
    """Responds with the request as JSON, and with status 400 if its body contains `fail`."""

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        headers = {name.lower(): value for name, value in self.headers.items()}
        content = json.dumps({"line": f"{self.command} {self.path}", "headers": headers, "body": body}).encode()
        self.send_response(400 if "fail" in body else 200)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    do_GET = do_POST

    def log_message(self, *_):
        pass


class ServiceApi(HttpApi):
    """An HTTP API whose credential sends all service calls to one endpoint."""

    def __init__(self, cluster, endpoint, directory):
        super().__init__(cluster)
        name, secret = unique("role"), directory / "secret"
        secret.write_text("test")
        endpoints = [argument for service in SERVICES for argument in ("--endpoint", f"{service}={endpoint}")]
        cluster.cli("credential", "create", name, "--access-key-id", "AKIDEXAMPLE", "--secret-access-key-file", secret, *endpoints)
        self.role = f"arn:aws:iam::{ACCOUNT}:role/{name}"

    def action(self, path, subtype, responses=None, **parameters):
        members = {"IntegrationType": "AWS_PROXY", "PayloadFormatVersion": "1.0", "ResponseParameters": responses or {}}
        self.route(f"ANY {path}", IntegrationSubtype=subtype, CredentialsArn=self.role, RequestParameters=parameters, **members)


@pytest.fixture(scope="module")
def endpoint():
    with ThreadingHTTPServer(("127.0.0.1", 0), Recorder) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.fixture(scope="module")
def api(cluster, endpoint, tmp_path_factory):
    api = ServiceApi(cluster, endpoint, tmp_path_factory.mktemp("credential"))
    attributes = '{"user": {"DataType": "String", "StringValue": "${request.header.user}"}}'
    api.action("/send", "SQS-SendMessage", QueueUrl="$stageVariables.queue", MessageBody="$request.body.text", MessageAttributes=attributes)
    api.action("/purge/{region}", "SQS-PurgeQueue", QueueUrl=QUEUE, Region="$request.path.region")
    api.action("/event", "EventBridge-PutEvents", Source="shop", DetailType="Order", Detail="$request.body", Resources="a, b", Time="1700000000000")
    api.action("/record/{key}", "Kinesis-PutRecord", StreamName="s", Data="$request.body", PartitionKey="$request.path.key")
    api.action("/sync", "StepFunctions-StartSyncExecution", StateMachineArn="arn:m", Input="$request.body")
    responses = {"400": {"overwrite:statuscode": "422"}}
    api.action("/stop", "StepFunctions-StopExecution", responses, ExecutionArn="arn:e", Cause="$request.querystring.cause")
    api.action("/config", "AppConfig-GetConfiguration", Application="a", Environment="e", Configuration="$request.querystring.name", ClientId="c 1")
    return api.deploy(StageVariables={"queue": QUEUE})


def test_sqs_receives_a_signed_form_and_nothing_else_from_the_client(api):
    user = 'a", "DataType": "Number'
    seen = api.call("/send?Action=DeleteQueue", "PUT", '{"text": "a&b=é"}'.encode(), user=user, Authorization="Basic a").json()
    assert seen["line"] == "POST /" and "user" not in seen["headers"]
    assert "/us-east-1/sqs/aws4_request" in seen["headers"]["authorization"]
    assert dict(urllib.parse.parse_qsl(seen["body"])) == {
        "Action": "SendMessage",
        "Version": "2012-11-05",
        "QueueUrl": QUEUE,
        "MessageBody": "a&b=é",
        "MessageAttribute.1.Name": "user",
        "MessageAttribute.1.Value.DataType": "String",
        "MessageAttribute.1.Value.StringValue": user,
    }


def test_json_actions(api):
    entry = {"Source": "shop", "DetailType": "Order", "Detail": "{}", "Resources": ["a", "b"], "Time": 1700000000}
    record = {"StreamName": "s", "Data": base64.b64encode(b"\xff\x00").decode(), "PartitionKey": "a b"}
    for path, body, target, expected in [
        ("/event", "{}", "AWSEvents.PutEvents", {"Entries": [entry]}),
        ("/record/a%20b", b"\xff\x00", "Kinesis_20131202.PutRecord", record),
        ("/sync", "[1]", "AWSStepFunctions.StartSyncExecution", {"stateMachineArn": "arn:m", "input": "[1]"}),
        ("/stop?cause=done", None, "AWSStepFunctions.StopExecution", {"executionArn": "arn:e", "cause": "done"}),
    ]:
        seen = api.call(path, "POST", body).json()
        assert (seen["headers"]["x-amz-target"], json.loads(seen["body"])) == (target, expected)


def test_appconfig_parameters_stay_in_their_path_segments(api):
    seen = api.call("/config?name=a/b%3F").json()
    assert seen["line"] == "GET /applications/a/environments/e/configurations/a%2Fb%3F?client_id=c%201"


def test_a_request_can_select_the_region(api):
    assert "/eu-west-1/sqs/aws4_request" in api.call("/purge/eu-west-1").json()["headers"]["authorization"]


def test_missing_and_invalid_values_are_bad_requests(api):
    for path, body in [("/send", '{"text": "a"}'), ("/event", ""), ("/sync", b"\xff"), ("/purge/nowhere", ""), ("/config?name=..", "")]:
        response = api.call(path, "POST", body)
        assert (response.status, response.body) == (400, b'{"message":"Bad Request"}'), path


def test_a_service_error_reaches_the_client_only_with_a_response_mapping(api):
    response = api.call("/sync", "POST", "fail")
    assert (response.status, response.body) == (500, b'{"message":"Internal Server Error"}')
    assert api.call("/stop?cause=fail").status == 422


def test_an_unknown_parameter_is_rejected(cluster, endpoint, tmp_path):
    api = ServiceApi(cluster, endpoint, tmp_path)
    status, _, message = error_of(lambda: api.action("/purge", "SQS-PurgeQueue", QueueUrl=QUEUE, Force="true"))
    assert status == 400 and "SQS-PurgeQueue has no parameter Force" in message


@pytest.fixture
def moto():
    server = pytest.importorskip("moto.server").ThreadedMotoServer("127.0.0.1", 0, verbose=False)
    server.start()
    yield "http://{}:{}".format(*server.get_host_and_port())
    server.stop()


@pytest.mark.slow
def test_moto_executes_the_actions(cluster, moto, tmp_path):
    sqs, events, kinesis, states = (boto3.client(name, endpoint_url=moto) for name in ("sqs", "events", "kinesis", "stepfunctions"))
    queue = sqs.create_queue(QueueName="orders")["QueueUrl"]
    events.put_rule(Name="all", EventPattern='{"source": ["shop"]}')
    events.put_targets(Rule="all", Targets=[{"Id": "q", "Arn": "arn:aws:sqs:us-east-1:123456789012:orders"}])
    kinesis.create_stream(StreamName="s", ShardCount=1)
    definition = json.dumps({"StartAt": "a", "States": {"a": {"Type": "Succeed"}}})
    machine = states.create_state_machine(name="m", definition=definition, roleArn="arn:aws:iam::123456789012:role/r")["stateMachineArn"]
    api = ServiceApi(cluster, moto, tmp_path)
    attributes = '{"user": {"DataType": "String", "StringValue": "ann"}}'
    api.action("/send", "SQS-SendMessage", QueueUrl=queue, MessageBody="$request.body", MessageAttributes=attributes)
    api.action("/receive", "SQS-ReceiveMessage", QueueUrl=queue, MessageAttributeNames="All", VisibilityTimeout="0")
    api.action("/delete", "SQS-DeleteMessage", QueueUrl=queue, ReceiptHandle="$request.body")
    api.action("/purge", "SQS-PurgeQueue", QueueUrl=queue)
    api.action("/event", "EventBridge-PutEvents", Source="shop", DetailType="Order", Detail="$request.body")
    api.action("/record", "Kinesis-PutRecord", StreamName="s", Data="$request.body", PartitionKey="$context.requestId")
    api.action("/start", "StepFunctions-StartExecution", StateMachineArn=machine, Input="$request.body")
    api.action("/stop", "StepFunctions-StopExecution", ExecutionArn="$request.body")
    api.deploy()

    def post(path, body=None):
        response = api.call(path, "POST", body)
        assert response.status == 200, path
        return response

    def messages():
        return sqs.receive_message(QueueUrl=queue, VisibilityTimeout=0).get("Messages", [])

    post("/send", "a & b")
    received = post("/receive").body
    assert b"<Body>a &amp; b</Body>" in received and b"<StringValue>ann</StringValue>" in received
    post("/delete", messages()[0]["ReceiptHandle"])
    assert messages() == []
    post("/event", '{"id": 7}')
    assert json.loads(messages()[0]["Body"])["detail"] == {"id": 7}
    post("/purge")
    assert messages() == []
    shard = post("/record", b"\xff\x00").json()["ShardId"]
    iterator = kinesis.get_shard_iterator(StreamName="s", ShardId=shard, ShardIteratorType="TRIM_HORIZON")["ShardIterator"]
    assert kinesis.get_records(ShardIterator=iterator)["Records"][0]["Data"] == b"\xff\x00"
    execution = post("/start", '{"id": 7}').json()["executionArn"]
    post("/stop", execution)
    described = states.describe_execution(executionArn=execution)
    assert (described["status"], json.loads(described["input"])) == ("ABORTED", {"id": 7})
