"""Unusual function output in each type of API."""

import json
import re

import pytest
from harness import archive
from http_api_support import HttpApi
from lambda_support import create_function, definition, deploy, invoke, uri
from streaming_support import Api
from websocket_support import TWO_WAY, WebSocketApi, call, error_message, lambda_proxy

# Returns the bytes of the request body or the token as its output.
HANDLER = """
import base64
def handler(event, context):
    if "fail" in event:
        raise ValueError(event["fail"])
    if "result" in event:
        return event["result"]
    text = event.get("authorizationToken") or event.get("body", "")
    return base64.b64decode(text) if event.get("isBase64Encoded") else text.encode()
"""
STREAMING_HANDLER = r"""
exports.handler = awslambda.streamifyResponse(async (event, stream) => {
  stream._onBeforeFirstWrite = (write) => {
    stream.setContentType('application/vnd.awslambda.http-integration-response')
    write(JSON.stringify({ statusCode: 201, headers: { preview: '\ud83d' } }))
    write(new Uint8Array(8))
  }
  stream.write('ma')
  stream.end('de')
})
"""
HALF_EMOJI = rb'{"statusCode": 201, "body": "Hi \ud83d"}'
REPLACED = "Hi \ufffd".encode()
DEEP = b"[" * 200 + b"]" * 200


@pytest.fixture(scope="module")
def function(cluster):
    # Hides an installed copy of AWS's runtime client, so that Sluice's own runs.
    files = {"index.py": HANDLER, "awslambdaric.py": "raise ImportError"}
    return create_function(cluster.client("lambda"), Runtime="python3.12", Code={"ZipFile": archive(files)})


@pytest.fixture(scope="module")
def api(cluster, function):
    api = HttpApi(cluster)
    api.function("POST /v1", function["FunctionArn"], "1.0")
    api.function("POST /v2", function["FunctionArn"])
    return api.deploy()


@pytest.mark.parametrize(
    "output",
    [rb'{"preview":"Hi \ud83d"}', b"hello", b"", b"\xff", b'{"a": NaN}', b'{"age":', b"[404, 1e999]", b'{"body": %b}' % DEEP],
    ids=lambda output: output[:16],
)
def test_format_2_serves_any_output_without_a_status(api, output):
    response = api.call("/v2", "POST", output)
    assert (response.status, response.headers["content-type"], response.body) == (200, "application/json", output)
    assert api.call("/v1", "POST", output).status == 500


@pytest.mark.parametrize("path", ["/v1", "/v2"])
def test_unusual_values_do_not_hide_the_status(api, path):
    for output, expected in [
        (HALF_EMOJI, (201, REPLACED)),
        (b'{"statusCode": 403, "body": "Hi \xe9"}', (403, REPLACED)),
        (b'{"trace": %b, "size": 1e999, "statusCode": 403}' % DEEP, (403, b"")),
        (b'{"statusCode": 403, "body": %b}' % DEEP, (500, b'{"message":"Internal Server Error"}')),
    ]:
        response = api.call(path, "POST", output)
        assert (response.status, response.body) == expected


def test_format_1_sends_single_value_headers_first(api):
    output = {"statusCode": 200, "headers": {"X-Both": "one"}, "multiValueHeaders": {"X-Both": ["two", "three"]}}
    assert api.call("/v1", "POST", json.dumps(output)).headers.get_all("X-Both") == ["one", "two", "three"]


def test_a_rest_api_and_its_authorizer_accept_half_an_emoji(cluster, apigateway, function):
    api_id = deploy(apigateway, definition(function["FunctionArn"], function["FunctionArn"]))
    policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "execute-api:Invoke", "Resource": "*"}]}
    token = json.dumps({"principalId": "ada", "policyDocument": policy, "context": {"name": "\ud83d"}})
    response = cluster.invoke(api_id, "/prod/pets/7", "POST", HALF_EMOJI, {"Authorization": token})
    assert (response.status, response.body) == (201, REPLACED)


def test_an_error_with_half_an_emoji_selects_its_response(cluster, apigateway, function):
    responses = {"default": {"statusCode": "200"}, "denied.*": {"statusCode": "403"}}
    document = definition(function["FunctionArn"], type="aws", responses=responses)
    document["paths"]["/pets/{id}"]["x-amazon-apigateway-any-method"]["responses"] = {code: {"description": ""} for code in ("200", "403")}
    api_id = deploy(apigateway, document)
    events = [{"fail": "denied \ud83d"}, {"result": ["denied"]}]
    assert [cluster.invoke(api_id, "/prod/pets/7", "POST", json.dumps(event)).status for event in events] == [403, 200]


def test_the_trace_header_of_a_response_has_a_parent(cluster, apigateway, function):
    api_id, root = deploy(apigateway, definition(function["FunctionArn"])), "Root=1-67891233-abcdef012345678912345678"
    complete = f"{root};Parent=53995c3f42cd8ad8;Sampled=1"
    for sent, pattern in [(root, root + ";Parent=[0-9a-f]{16};Sampled=0"), (complete, complete)]:
        response = cluster.invoke(api_id, "/prod/pets/7", "POST", "{}", {"X-Amzn-Trace-Id": sent})
        assert re.fullmatch(pattern, response.headers["X-Amzn-Trace-Id"])


def test_python_returns_half_an_emoji(cluster, function):
    assert invoke(cluster.client("lambda"), function["FunctionName"], {"result": "é\\\ud83d"})[1] == "é\\\ud83d"


def test_a_websocket_client_gets_a_response_or_an_error(cluster, function):
    routes = {"$default": lambda_proxy(function["FunctionName"], **TWO_WAY)}
    with WebSocketApi(cluster.ready["admin"][0], cluster.ready["gateway"], routes).connect() as client:
        assert call(client, HALF_EMOJI.decode()) == REPLACED.decode()
        assert error_message(client, '{"body": NaN}') == "Internal server error"


def test_a_stream_calls_the_hook_before_its_first_write(cluster):
    arn = create_function(cluster.client("lambda"), Code={"ZipFile": archive({"index.js": STREAMING_HANDLER})})["FunctionArn"]
    streaming_uri = uri(arn).replace("2015-03-31", "2021-11-15").replace("/invocations", "/response-streaming-invocations")
    integration = {"type": "AWS_PROXY", "httpMethod": "POST", "uri": streaming_uri, "responseTransferMode": "STREAM"}
    response = Api.rest(cluster, {"/hook": integration}).get("/hook")
    assert (response.status, response.body) == (201, b"made")
