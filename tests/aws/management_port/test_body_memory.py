"""A management body that consists of tiny values takes only a small multiple of its size on the control node."""

import json
import re
from pathlib import Path

import pytest
from harness import request, start_cluster
from routing import function_uri

MIB = 1 << 20
SIZE = 4 * MIB
# Forms and CBOR bodies are limited to 1 MiB.
SMALL = 900_000
FORM = {"Content-Type": "application/x-www-form-urlencoded"}
AUTHORIZER = {"name": "a", "type": "TOKEN", "authorizerUri": function_uri("a"), "identitySource": "method.request.header.A"}
HEAD = '{"openapi":"3.0.1","info":{"title":"a"},'


def filler(size=SIZE):
    return "[" + '{"a":0},' * (size // 8) + "0]"


def filled(size=SIZE):
    return f'{{"x":{filler(size)}}}'


def target(operation):
    return "POST", "/", filled(), {"X-Amz-Target": operation}


def import_api(text):
    return "POST", "/restapis?mode=import", text, {}


def import_mock(integration):
    paths = {"/": {"get": {"x-amazon-apigateway-integration": {"type": "mock", **integration}}}}
    return import_api(f'{HEAD}"paths":{json.dumps(paths)}}}')


def shared_path_item():
    integration = {"type": "mock", "requestTemplates": {"application/json": "x" * 200_000}}
    paths = {f"/p{index}": {"$ref": "#/x-item"} for index in range(1000)}
    return HEAD + json.dumps({"x-item": {"get": {"x-amazon-apigateway-integration": integration}}, "paths": paths})[1:]


def field(number, content):
    """Encodes a length-delimited protobuf field."""
    content = content.encode() if isinstance(content, str) else content
    length = [len(content) >> shift & 0x7F | (0x80 if shift < 28 else 0) for shift in range(0, 35, 7)]
    return bytes([number << 3 | 2, *length]) + content


def rpc(method, message):
    headers = {"Content-Type": "application/grpc-web+proto", "x-sluice-csrf": "none"}
    return "POST", f"/console/rpc/sluice.admin.v1.{method}", len(message).to_bytes(5, "big") + message, headers


def dry_run(kind, spec):
    return rpc("Config/DryRun", field(2, field(1, kind) + field(2, "a") + field(3, spec)))


# Each case builds a request, and names a part of its error.
CASES = {
    "lambda": (lambda: ("POST", "/2015-03-31/functions", filled(), {}), "keys and values"),
    "apigatewayv2": (lambda: ("POST", "/v2/apis", filled(), {}), "keys and values"),
    "wafv2": (lambda: target("AWSWAF_20190729.CreateWebACL"), "keys and values"),
    "logs": (lambda: target("Logs_20140328.CreateLogGroup"), "keys and values"),
    "acm": (lambda: target("CertificateManager.ImportCertificate"), "keys and values"),
    "cloudwatch": (lambda: target("GraniteServiceVersion20100801.PutMetricAlarm"), "keys and values"),
    "cbor": (
        lambda: (
            "POST",
            "/service/GraniteServiceVersion20100801/operation/DescribeAlarms",
            b"\xa1\x61x\x9f" + b"\x81\x81\0" * (SMALL // 3) + b"\xff",
            {"smithy-protocol": "rpc-v2-cbor"},
        ),
        "keys and values",
    ),
    "form": (
        lambda: ("POST", "/", "Action=ListRoles&Version=2010-05-08" + "".join(f"&{n}{'.a' * 30}=" for n in range(SMALL // 68)), FORM),
        "too many parameters",
    ),
    "policy in a form": (
        lambda: ("POST", "/", f"Action=CreatePolicy&Version=2010-05-08&PolicyName=a&PolicyDocument={filled(SMALL)}", FORM),
        "MalformedPolicyDocument",
    ),
    "policy in JSON": (lambda: ("POST", "/restapis", json.dumps({"name": "a", "policy": filled()}), {}), "Invalid policy"),
    "schema": (
        lambda: ("POST", "/restapis/API/models", json.dumps({"name": "a", "contentType": "application/json", "schema": filled()}), {}),
        "at most",
    ),
    "OpenAPI": (lambda: import_api(f'{HEAD}"paths":{{"/":{{"x-a":{filler()}}}}}}}'), "keys and values"),
    "OpenAPI in YAML": (lambda: import_api(f"openapi: 3.0.1\ninfo: {{title: a, x-a: {filler(MIB)}}}"), "keys and values"),
    "OpenAPI in JSON": (lambda: ("PUT", "/v2/apis", json.dumps({"body": f'{HEAD}"x-a":{filler()}}}'}), {}), "keys and values"),
    "policy in OpenAPI": (lambda: import_api(f'{HEAD}"x-amazon-apigateway-policy":{json.dumps(filled())}}}'), "at most"),
    "documentation in OpenAPI": (
        lambda: ("PUT", "/restapis/API/documentation/parts", f'{HEAD}"x-amazon-apigateway-documentation":{json.dumps(filled())}}}', {}),
        "Unable to build importer",
    ),
    "regular expression": (
        lambda: ("POST", "/restapis/API/authorizers", json.dumps(AUTHORIZER | {"identityValidationExpression": "(a)" * 200_000}), {}),
        "at most",
    ),
    "selection pattern": (lambda: import_mock({"responses": {"(a)" * 5000: {"statusCode": "200"}}}), "at most 8192 bytes"),
    "long key": (lambda: import_mock({"responses": {"(a)" * 200_000: {"statusCode": "200"}}}), "Invalid OpenAPI input"),
    "references": (lambda: import_api(shared_path_item()), "expand to more than"),
    "protobuf": (lambda: rpc("Config/Change", b"\x12\0" * 200_000), "entries"),
    "spec": (lambda: dry_run("RestApi", filled()), "values"),
    "policy in a spec": (lambda: dry_run("IamPolicy", json.dumps({"policyDocument": filled()})), "most"),
}


class ControlNode:
    """The control node of `sluice dev`, which runs it in its own process."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.api_id = cluster.client("apigateway").create_rest_api(name="a")["id"]
        self.process = Path(f"/proc/{cluster.pid}")

    def peak(self):
        return int(re.search(r"VmHWM:\s*(\d+)", (self.process / "status").read_text())[1]) << 10

    def send(self, method, path, body, headers):
        """Returns the response, and the bytes by which the request raised the resident memory."""
        # Resets the peak.
        (self.process / "clear_refs").write_text("5")
        before = self.peak()
        response = request(self.cluster.endpoint + path.replace("API", self.api_id), method, body, headers)
        return response, self.peak() - before


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with start_cluster(tmp_path_factory.mktemp("memory") / "dev.log", "--control-nodes", "1", "--data-nodes", "1") as cluster:
        yield ControlNode(cluster)


@pytest.mark.parametrize("name", CASES)
def test_a_dense_body_is_rejected_without_being_loaded(node, name):
    build, error = CASES[name]
    method, path, body, headers = build()
    response, growth = node.send(method, path, body, headers)
    assert growth < 48 * MIB + 8 * len(body)
    assert error in response.headers.get("grpc-message", "") + response.body.decode(errors="replace")
