"""TestInvokeMethod and TestInvokeAuthorizer. Neither needs a deployment."""

import base64
import hashlib
import json
import re
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from harness import archive, assert_sets_every_member, error_of
from routing import MOCK, add_authorizer, add_method, function_uri, missing

HANDLER = """
import json
def handler(event, context):
    if "methodArn" not in event:
        return {"statusCode": 201, "multiValueHeaders": {"X-Tag": ["a", "b"]}, "body": event["path"]}
    token = event.get("authorizationToken") or event["queryStringParameters"]["token"]
    if token == "unknown":
        raise Exception("Unauthorized")
    statement = {"Action": "execute-api:Invoke", "Effect": token, "Resource": event["methodArn"]}
    seen = {"tenant": event.get("requestContext", {}).get("tenant"), **(event.get("stageVariables") or {})}
    return {"principalId": "alice", "policyDocument": {"Statement": [statement]}, "context": seen}
"""
# A signing key for tests only: both factors are Mersenne primes.
P, Q, EXPONENT = 2**1279 - 1, 2**2203 - 1, 65537
KEY_BYTES = ((P * Q).bit_length() + 7) // 8
SHA256_DIGEST_INFO = bytes.fromhex("3031300d060960864801650304020105000420")


def base64url(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def signed_token(claims):
    content = ".".join(base64url(json.dumps(part).encode()) for part in ({"alg": "RS256", "kid": "k"}, claims))
    digest = b"\0" + SHA256_DIGEST_INFO + hashlib.sha256(content.encode()).digest()
    padded = int.from_bytes(b"\0\1" + digest.rjust(KEY_BYTES - 2, b"\xff"), "big")
    signature = pow(padded, pow(EXPONENT, -1, (P - 1) * (Q - 1)), P * Q)
    return f"{content}.{base64url(signature.to_bytes(KEY_BYTES, 'big'))}"


class Backend(BaseHTTPRequestHandler):
    """An OpenID Connect issuer for GET, and an echo for POST."""

    def do_GET(self):
        url = f"http://{self.headers['Host']}"
        key = {"kty": "RSA", "kid": "k", "e": "AQAB", "n": base64url((P * Q).to_bytes(KEY_BYTES, "big"))}
        self.respond({"keys": [key]} if self.path == "/keys" else {"issuer": url, "jwks_uri": f"{url}/keys"})

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        self.respond({"path": self.path, "body": body, "tags": self.headers.get_all("X-Tag")})

    def respond(self, document):
        body = json.dumps(document).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *arguments):
        pass


@pytest.fixture(scope="module")
def backend():
    with ThreadingHTTPServer(("127.0.0.1", 0), Backend) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.fixture(scope="module")
def function(cluster, tmp_path_factory):
    file = tmp_path_factory.mktemp("test-invoke") / "code.zip"
    file.write_bytes(archive({"app.py": HANDLER}))
    options = ("--zip-file", str(file), "--runtime", "python3.99", "--handler", "app.handler")
    cluster.cli("function", "create", "test-invoke", *options)
    return function_uri("test-invoke")


def log_lines(result):
    """Checks the log's format, and returns its messages with the request ID replaced."""
    first, *lines = result["log"].splitlines()
    request_id = re.fullmatch(r"Execution log for request ([0-9a-f-]{36})", first)[1]
    date = r"\w{3} \w{3} \d\d \d\d:\d\d:\d\d UTC \d{4}"
    return [re.fullmatch(f"{date} : (.*)", line)[1].replace(request_id, "ID") for line in lines]


def test_a_mock_skips_authorization_and_logs_as_aws_does(apigateway, api):
    key = add_method(apigateway, api, "/pets/{id}", authorizationType="AWS_IAM", apiKeyRequired=True)
    apigateway.put_integration(**key, **MOCK)
    apigateway.put_integration_response(**key, statusCode="200", responseTemplates={"application/json": "$input.params('id')"})
    result = apigateway.test_invoke_method(**key, pathWithQueryString="/pets/7?a=b", headers={"Authorization": "secret"})
    assert (result["status"], result["body"], result["headers"]) == (200, "7", {"Content-Type": "application/json"})
    assert result["multiValueHeaders"] == {"Content-Type": ["application/json"]}
    assert log_lines(result) == [
        "Starting execution for request: ID",
        "HTTP Method: GET, Resource Path: /pets/7",
        "Method request path: {id=7}",
        "Method request query string: {a=b}",
        "Method request headers: {Authorization=***}",
        "Method request body before transformations: ",
        "Method response body after transformations: 7",
        "Method response headers: {Content-Type=application/json}",
        "Successfully completed execution",
        "Method completed with status: 200",
    ]
    for path, logged in [("", "/pets/{id}"), ("/other/7?a=b", "/other/7")]:
        result = apigateway.test_invoke_method(**key, pathWithQueryString=path)
        assert log_lines(result)[1:3] == [f"HTTP Method: GET, Resource Path: {logged}", "Method request path: {}"]
        assert (result["status"], result["body"]) == (200, "")


def test_the_named_method_is_called_even_if_another_matches_better(apigateway, api, backend):
    key = add_method(apigateway, api, "/{proxy+}", "ANY")
    add_method(apigateway, api, "/pets", "POST")
    apigateway.put_integration(
        **key,
        type="HTTP_PROXY",
        integrationHttpMethod="ANY",
        uri="http://${stageVariables.host}/v1/{proxy}",
        requestParameters={
            "integration.request.path.proxy": "method.request.path.proxy",
            "integration.request.header.Authorization": "'backend-secret'",
        },
    )
    arguments = {
        **key,
        "httpMethod": "POST",
        "pathWithQueryString": "/pets?a=b",
        "body": "hello",
        "headers": {"X-Tag": "b"},
        "multiValueHeaders": {"X-Tag": ["a"]},
        "stageVariables": {"host": backend},
    }
    assert_sets_every_member(apigateway, "TestInvokeMethod", arguments, ["clientCertificateId"])
    result = apigateway.test_invoke_method(**arguments)
    assert json.loads(result["body"]) == {"path": "/v1/pets?a=b", "body": "hello", "tags": ["a", "b"]}
    lines = log_lines(result)
    assert f"Endpoint request URI: http://{backend}/v1/pets?a=b" in lines
    assert any(line.startswith("Received response. Status: 200, Integration latency: ") for line in lines)
    assert "backend-secret" not in result["log"]


def test_a_function_is_invoked(apigateway, api, function):
    key = add_method(apigateway, api, "/pets")
    apigateway.put_integration(**key, type="AWS_PROXY", integrationHttpMethod="POST", uri=function)
    result = apigateway.test_invoke_method(**key)
    assert (result["status"], result["body"], result["multiValueHeaders"]["X-Tag"]) == (201, "/pets", ["a", "b"])


def test_failures(apigateway, api):
    key = add_method(apigateway, api)
    assert error_of(apigateway.test_invoke_method, **{**key, "restApiId": "nothing"}) == missing("Resource")
    assert error_of(apigateway.test_invoke_method, **{**key, "resourceId": "nothing"}) == missing("Resource")
    assert error_of(apigateway.test_invoke_method, **{**key, "httpMethod": "PUT"}) == missing("Method")
    assert error_of(apigateway.test_invoke_method, **key, clientCertificateId="abc")[0] == 404
    for integration in (None, MOCK):
        if integration:
            apigateway.put_integration(**key, **integration)
        result = apigateway.test_invoke_method(**key)
        assert (result["status"], result["headers"]) == (500, {"x-amzn-ErrorType": "InternalServerErrorException"})
        assert log_lines(result)[-2].startswith("Execution failed due to configuration error: ")
    assert error_of(apigateway.test_invoke_method, **key, headers={"a b": "c"})[0] == 400


def test_token_authorizer(apigateway, api, function):
    key = add_authorizer(apigateway, api, authorizerUri=function)
    for effect in ("Allow", "Deny"):
        result = apigateway.test_invoke_authorizer(**key, headers={"Authorization": effect})
        assert (result["clientStatus"], result["principalId"]) == (0, "alice")
        (statement,) = json.loads(result["policy"])["Statement"]
        assert statement["Effect"] == effect and statement["Resource"].endswith(f"{api['id']}/ESTestInvoke-stage/GET/")
        assert log_lines(result)[-1] == "Successfully completed authorizer execution"
    for headers, status in [({}, 401), ({"Authorization": "unknown"}, 401), ({"Authorization": "Maybe"}, 500)]:
        result = apigateway.test_invoke_authorizer(**key, headers=headers)
        assert (result["clientStatus"], "policy" in result) == (status, False)
    absent = add_authorizer(apigateway, api, name="absent", authorizerUri=function_uri("absent"))
    assert apigateway.test_invoke_authorizer(**absent, headers={"Authorization": "Allow"})["clientStatus"] == 500


def test_request_authorizer(apigateway, api, function):
    source = "method.request.querystring.token"
    key = add_authorizer(apigateway, api, type="REQUEST", authorizerUri=function, identitySource=source)
    arguments = {
        **key,
        "pathWithQueryString": "/pets/7?token=Allow",
        "headers": {"A": "1"},
        "multiValueHeaders": {"B": ["2"]},
        "body": "ignored",
        "stageVariables": {"color": "blue"},
        "additionalContext": {"tenant": "shop"},
    }
    assert_sets_every_member(apigateway, "TestInvokeAuthorizer", arguments)
    result = apigateway.test_invoke_authorizer(**arguments)
    assert (result["clientStatus"], result["authorization"]) == (0, {"color": ["blue"], "tenant": ["shop"]})
    assert "/GET/pets/7" in result["policy"]


def test_user_pool_authorizer(cluster, apigateway, api, backend):
    cluster.cli("account", "set", "--user-pool", f"us-east-1_TestInvoke=http://{backend}")
    pool = "arn:aws:cognito-idp:us-east-1:000000000000:userpool/us-east-1_TestInvoke"
    key = add_authorizer(apigateway, api, type="COGNITO_USER_POOLS", providerARNs=[pool])
    token = signed_token({"iss": f"http://{backend}", "sub": "alice", "aud": "shop", "exp": int(time.time()) + 600})
    result = apigateway.test_invoke_authorizer(**key, headers={"Authorization": token})
    assert (result["clientStatus"], result["claims"]["sub"]) == (0, "alice")
    assert apigateway.test_invoke_authorizer(**key, headers={"Authorization": "not-a-token"})["clientStatus"] == 401
    cluster.cli("account", "set", "--user-pool", "us-east-1_TestInvoke=none")
