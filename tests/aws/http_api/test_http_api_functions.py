"""Lambda integrations of HTTP APIs: payload formats 1.0 and 2.0, and real web frameworks behind their adapters."""

import base64
import importlib.util
import json
import os
import pathlib

import pytest
from harness import archive
from http_api_support import HttpApi
from lambda_support import create_function

HANDLER = """
exports.handler = async (event) => {
  if (event.headers.fail) throw new Error('failed')
  return event.headers.output ? JSON.parse(event.headers.output) : { statusCode: 200, body: JSON.stringify(event) }
}
"""
FASTAPI = """
import sys
sys.path[:0] = PATHS
from fastapi import FastAPI, Request, Response
from mangum import Mangum

app = FastAPI()

@app.post("/items/{name}")
async def item(name: str, request: Request):
    response = Response((await request.body())[::-1], 201, media_type="application/octet-stream")
    response.headers["seen"] = f"{name} {request.query_params.getlist('q')[-1]} {request.cookies['b']}"
    response.set_cookie("one", "1")
    response.set_cookie("two", "2")
    return response

handler = Mangum(app, lifespan="off")
"""
EXPRESS = """
module.paths.push(...PATHS)
const express = require('express')
const app = express()
app.post('/items/:name', express.raw({ type: '*/*' }), (request, response) => {
  response.set('seen', `${request.params.name} ${request.query.q.at(-1)} ${/b=(\\w+)/.exec(request.headers.cookie)[1]}`)
  response.cookie('one', '1').cookie('two', '2').status(201).send(request.body.reverse())
})
exports.handler = require('serverless-http')(app, { binary: ['application/octet-stream'] })
"""
SERVER_ERROR = (500, "application/json", b'{"message":"Internal Server Error"}')


@pytest.fixture(scope="module")
def api(cluster):
    arn = create_function(cluster.client("lambda"), Code={"ZipFile": archive({"index.js": HANDLER})})["FunctionArn"]
    api = HttpApi(cluster)
    api.function("ANY /v1/{id}", arn, "1.0")
    api.function("ANY /v2/{id}", arn)
    mappings = {"overwrite:path": "/new$request.path", "append:header.id": "7", "overwrite:querystring.q": "a b"}
    api.function("$default", arn, RequestParameters=mappings, ResponseParameters={"200": {"overwrite:statuscode": "202"}})
    return api.deploy("prod", StageVariables={"color": "red"}).deploy()


def test_format_2_joins_values_and_omits_empty_members(api):
    response = api.call("/prod/v2/a%20b?q=1&q=2+3", "POST", "{}", Cookie="a=1; b=2", Content_Type="application/json")
    event = response.json()
    context, headers = event.pop("requestContext"), event.pop("headers")
    assert event == {
        "version": "2.0",
        "routeKey": "ANY /v2/{id}",
        "rawPath": "/prod/v2/a b",
        "rawQueryString": "q=1&q=2+3",
        "cookies": ["a=1", "b=2"],
        "queryStringParameters": {"q": "1,2 3"},
        "pathParameters": {"id": "a b"},
        "stageVariables": {"color": "red"},
        "body": "{}",
        "isBase64Encoded": False,
    }
    assert (headers["content-length"], headers["x-forwarded-for"], "cookie" in headers) == ("2", "127.0.0.1", False)
    assert (context["requestId"], context["stage"]) == (response.headers["apigw-requestid"], "prod")
    assert (context["http"]["method"], context["http"]["path"]) == ("POST", "/prod/v2/a b")
    assert not {"cookies", "queryStringParameters", "stageVariables", "body"} & set(api.call("/v2/1").json())


def test_format_1_has_multi_value_maps(api):
    event = api.call("/prod/v1/a%20b?q=1&q=2", "POST", "a=b", Content_Type="application/x-www-form-urlencoded").json()
    assert (event["version"], event["resource"], event["path"]) == ("1.0", "/v1/{id}", "/prod/v1/a%20b")
    assert (event["queryStringParameters"], event["multiValueQueryStringParameters"]) == ({"q": "2"}, {"q": ["1", "2"]})
    assert (event["pathParameters"], event["requestContext"]["resourceId"]) == ({"id": "a b"}, "ANY /v1/{id}")
    assert (event["isBase64Encoded"], base64.b64decode(event["body"])) == (True, b"a=b")


def test_format_1_decodes_the_path_only_in_the_context_and_the_parameters(api):
    event = api.call("/v1/%E2%98%95%20green").json()
    assert event["path"] == "/v1/%E2%98%95%20green"
    assert (event["requestContext"]["path"], event["pathParameters"]) == ("/v1/☕ green", {"id": "☕ green"})


@pytest.mark.parametrize("path", ["/v1/1", "/v2/1"])
def test_a_body_without_a_type_is_base64(api, path):
    for headers in ({}, {"Content_Type": ""}):
        event = api.call(path, "POST", "a=1", **headers).json()
        assert (event["body"], event["isBase64Encoded"]) == ("YT0x", True)


def test_the_decoded_path_is_the_one_that_was_routed(api):
    event = api.call("/v2%2F%2561%3F%23").json()
    assert (event["routeKey"], event["rawPath"]) == ("ANY /v2/{id}", "/v2/%2561%3F%23")
    assert event["pathParameters"] == {"id": "%61?#"}


def test_powertools_accepts_both_formats(api):
    models = pytest.importorskip("aws_lambda_powertools.utilities.parser.models")
    models.APIGatewayProxyEventModel.model_validate(api.call("/v1/1").json())
    models.APIGatewayProxyEventV2Model.model_validate(api.call("/v2/1").json())


def test_mappings_change_the_event_and_the_response(api):
    response = api.call("/prod/old?q=1", id="1")
    event = response.json()
    assert (response.status, event["routeKey"], event["rawPath"]) == (202, "$default", "/new/old")
    assert (event["rawQueryString"], event["headers"]["id"]) == ("q=a%20b", "1,7")


@pytest.mark.parametrize(
    ("path", "output", "expected"),
    [
        ("/v2/1", {"body": 1}, (200, "application/json", b'{"body":1}')),
        ("/v2/1", "text", (200, "application/json", b"text")),
        ("/v2/1", None, (200, "application/json", b"null")),
        ("/v2/1", {"statusCode": 404, "body": "no", "other": 1}, (404, "text/plain; charset=utf-8", b"no")),
        ("/v2/1", {"statusCode": 200, "body": {}}, SERVER_ERROR),
        ("/v2/1", {"statusCode": 99}, SERVER_ERROR),
        ("/v1/1", {"body": "no status"}, SERVER_ERROR),
        (
            "/v1/1",
            {"statusCode": 200, "body": "/w==", "isBase64Encoded": True, "multiValueHeaders": {"Content-Type": ["a/b"]}},
            (200, "a/b", b"\xff"),
        ),
    ],
)
def test_output_becomes_the_response(api, path, output, expected):
    response = api.call(path, output=json.dumps(output))
    assert (response.status, response.headers["content-type"], response.body) == expected


def test_a_function_error_is_a_500(api):
    response = api.call("/v2/1", fail="1")
    assert (response.status, response.headers["content-type"], response.body) == SERVER_ERROR


def fastapi_function():
    if not all(importlib.util.find_spec(name) for name in ["fastapi", "mangum"]):
        pytest.skip("needs fastapi and mangum")
    source = FASTAPI.replace("PATHS", repr(os.environ.get("PYTHONPATH", "").split(":")))
    return {"Runtime": "python3.12", "Code": {"ZipFile": archive({"index.py": source})}}


def express_function():
    paths = os.environ.get("NODE_PATH", "").split(":")
    if not any((pathlib.Path(path) / "serverless-http").exists() for path in paths):
        pytest.skip("needs express and serverless-http")
    return {"Code": {"ZipFile": archive({"index.js": EXPRESS.replace("PATHS", json.dumps(paths))})}}


@pytest.mark.parametrize("function", [fastapi_function, express_function])
def test_a_web_framework_runs_on_format_2(cluster, function):
    api = HttpApi(cluster)
    api.function("$default", create_function(cluster.client("lambda"), MemorySize=1024, **function())["FunctionArn"])
    headers = {"Cookie": "a=1; b=2", "Content_Type": "application/octet-stream"}
    response = api.deploy().call("/items/a%20b?q=1&q=x%26y", "POST", b"\x00\xff", **headers)
    assert (response.status, response.body, response.headers["seen"]) == (201, b"\xff\x00", "a b x&y 2")
    assert sorted(cookie.split(";")[0] for cookie in response.headers.get_all("set-cookie")) == ["one=1", "two=2"]
    assert api.call("/missing").status == 404
