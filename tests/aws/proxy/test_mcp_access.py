"""Exclusions, authorizers, resource policies and web ACLs, for MCP tool calls and the direct requests beside them."""

import gzip
import json

import pytest
from aggregate_support import apply
from harness import archive, eventually, request, start_cluster
from http_api_support import echo_backend
from lambda_support import create_function, unique, uri

support = pytest.importorskip("mcp_support")

AUTHORIZER = """
exports.handler = async ({ authorizationToken, methodArn }) => {
  const Statement = [{ Effect: 'Allow', Action: 'execute-api:Invoke', Resource: methodArn }]
  if (authorizationToken === 'denied') Statement.push({ ...Statement[0], Effect: 'Deny', Resource: methodArn.replace(/:\\d{12}:/, ':210987654321:') })
  return { principalId: 'ann', policyDocument: { Version: '2012-10-17', Statement } }
}
"""
BLOCK, COUNT = {"Action": {"Block": {}}}, {"Action": {"Count": {}}}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with start_cluster(tmp_path_factory.mktemp("mcp") / "dev.log", "--control-nodes", "1", "--data-nodes", "1") as running:
        yield running


@pytest.fixture(scope="module")
def echo():
    with echo_backend() as url:
        yield url


@pytest.fixture
def deploy(cluster, echo, tmp_path):
    """Returns a function that deploys GET methods by operation ID and path, and enables the stage's MCP server."""

    def run(operations, *settings, operation=None, **members):
        def get(name, path):
            parameters = [support.parameter("path", part.strip("{+}")) for part in path.split("/") if part.startswith("{")]
            return {"get": {"operationId": name, "parameters": parameters, **(operation or {})}}

        name, paths = unique("api"), {path: get(name, path) for name, path in operations.items()}
        file = tmp_path / "api.json"
        file.write_text(json.dumps({"openapi": "3.0.1", "info": {"title": name, "version": "1"}, "paths": paths, **members}))
        cluster.cli("api", "import", str(file), "--backend", echo)
        server = support.Server(cluster, cluster.cli("api", "get", name)["id"], "prod")
        cluster.cli("api", "deploy", server.id, "--stage", "prod")
        server.set("mcp/enabled=true", *settings)
        server.direct = lambda path, *arguments, **options: cluster.invoke(server.id, f"/prod{path}", *arguments, **options)
        return server

    return run


@pytest.fixture(scope="module")
def authorized(cluster):
    """The arguments of `deploy` for methods with a caching authorizer."""
    function = create_function(cluster.client("lambda"), Code={"ZipFile": archive({"index.js": AUTHORIZER})})
    authorizer = {"type": "token", "authorizerUri": uri(function["FunctionArn"]), "authorizerResultTtlInSeconds": 300}
    scheme = {"type": "apiKey", "in": "header", "name": "Authorization", "x-amazon-apigateway-authtype": "custom"}
    return {"operation": {"security": [{"token": []}]}, "components": {"securitySchemes": {"token": scheme | {"x-amazon-apigateway-authorizer": authorizer}}}}


def contains(field, text):
    return {"ByteMatchStatement": {"FieldToMatch": field, "PositionalConstraint": "CONTAINS", "SearchString": text}}


def protect(server, **rules):
    """Associates a new web ACL. Each rule is a statement and an action."""
    name = unique("acl")
    rules = [{"Name": rule, "Priority": index, "Statement": statement, **action} for index, (rule, (statement, action)) in enumerate(rules.items())]
    done = apply(server.cluster, "WebAcl", name, {"defaultAction": {"Allow": {}}, "rules": rules})
    assert done.returncode == 0, done.stderr
    server.cluster.cli("waf", "associate", name, server.id, "prod")
    return name


def test_a_variable_in_an_exclusion_matches_one_segment(deploy):
    server = deploy({"any": "/{proxy+}"}, "mcp/methods=GET *, !GET /users/{id}/tokens")
    assert server.call("any", {"proxy": "users/7/tokens"}) == (True, ["the arguments would select a path that this server does not offer"])
    assert [server.call("any", {"proxy": path})[0] for path in ("users/7", "users/7/8/tokens")] == [False, False]


def test_the_policy_for_a_sample_does_not_decide_real_requests(deploy, authorized):
    server = deploy({"getPet": "/pets/{id}"}, **authorized)
    # Each worker thread has its own cache, so a single caller could miss it.
    for token in map(str, range(12)):
        headers = {"Authorization": token}
        assert server.tools(headers) == ["getPet"]
        assert server.direct("/pets/7", headers=headers).status == 200
        assert server.tools(headers) == ["getPet"]


def test_an_authorizers_deny_applies_whatever_account_it_names(deploy, authorized):
    server = deploy({"listPets": "/pets"}, **authorized)
    assert [server.direct("/pets", headers={"Authorization": token}).status for token in ("allowed", "denied")] == [200, 403]


def test_a_tool_that_the_resource_policy_hides_responds_like_an_unknown_one(deploy):
    def statement(effect, *resources, **members):
        return {"Effect": effect, "Principal": "*", "Action": "execute-api:Invoke", "Resource": [f"execute-api:/*/GET/{path}" for path in resources], **members}

    outsider = {"User-Agent": "outsider"}
    policy = [statement("Allow", "pets", "salaries/7"), statement("Deny", "*", Condition={"StringEquals": {"aws:UserAgent": "outsider"}})]
    server = deploy({"listPets": "/pets", "getSalary": "/salaries/{id}"}, **{"x-amazon-apigateway-policy": {"Version": "2012-10-17", "Statement": policy}})

    def respond(name, arguments, headers):
        response = server.post("tools/call", {"name": name, "arguments": arguments}, headers)
        return response.status, response.body.decode().replace(name, "NAME")

    for headers, status in [(outsider, 403), ({}, 200)]:
        unknown = respond("missing", {}, headers)
        assert unknown[0] == status
        assert "salaries" not in unknown[1] and "pets" not in unknown[1]
        assert [respond("getSalary", arguments, headers) for arguments in ({"id": 8}, {"other": 1})] == [unknown, unknown]
    assert respond("listPets", {}, outsider) == respond("missing", {}, outsider)
    assert not server.call("getSalary", {"id": 7})[0]


def test_only_the_gateway_sets_the_tool_header(deploy):
    server = deploy({"listPets": "/pets"})
    forged = {"X-Sluice-Mcp-Tool": "forged", "x_sluice-mcp_tool": "forged"}

    def seen(echoed):
        return [values for name, values in echoed["headers"].items() if "tool" in name]

    assert seen(server.direct("/pets", headers=forged).json()) == []
    assert seen(json.loads(server.call("listPets", headers=forged)[1][0])) == [["listPets"]]


def test_a_web_acl_inspects_the_message_of_a_tool_call(deploy):
    server = deploy({"listPets": "/pets", "getPet": "/pets/{id}"})
    protect(server, mcp=(contains({"UriPath": {}}, "/@mcp"), BLOCK))
    for method, params in [("tools/list", {}), ("tools/call", {"name": "listPets"}), ("tools/call", {"name": "missing"})]:
        response = server.post(method, params)
        assert (response.status, response.json()) == (403, {"message": "Forbidden"})
    assert server.direct("/pets").status == 200
    protect(server, tool=(contains({"Body": {}}, "getPet"), BLOCK))
    assert server.post("tools/call", {"name": "getPet", "arguments": {"id": 1}}).status == 403
    assert not server.call("listPets")[0]


def test_a_tool_call_counts_once_in_a_web_acl(cluster, deploy):
    server = deploy({"listPets": "/pets"})
    rate = {"RateBasedStatement": {"Limit": 10, "AggregateKeyType": "IP"}}
    acl = protect(server, message=(contains({"UriPath": {}}, "/@mcp"), COUNT), both=(contains({"UriPath": {}}, "/"), COUNT), rate=(rate, BLOCK))
    assert [server.post("tools/call", {"name": "listPets"}).status for _ in range(12)] == [200] * 10 + [403] * 2

    def check():
        lines = request(cluster.ready["operations"][0] + "/metrics").body.decode().splitlines()
        for rule, action, count in [("message", "count", 12), ("both", "count", 12), ("ALL", "allow", 10), ("ALL", "block", 2)]:
            assert f'sluice_waf_requests_total{{web_acl="{acl}",rule="{rule}",group_rule="",action="{action}"}} {count}' in lines

    eventually(check)


def test_a_body_rule_cannot_be_evaded_with_a_charset_or_an_escape(deploy):
    server = deploy({"listPets": "/pets"})
    protect(server, word=(contains({"Body": {}}, "forbidden"), BLOCK))
    text = '{"a": "forbidden"}'

    def status(body, charset=None, **headers):
        content_type = "application/json" + (f"; charset={charset}" if charset else "")
        return server.direct("/pets", body=body, headers={"Content-Type": content_type, **headers}).status

    assert [status(body, "utf-8") for body in ('{"a": "fine"}', text, text.replace("f", "\\u0066"))] == [200, 403, 403]
    assert status("+AGY-orbidden", "utf-7") == status("forbidden".encode("utf-16-le"), "utf-16le") == 415
    assert [status(text.encode(encoding)) for encoding in ("utf-16", "utf-16-be", "utf-32-le")] == [415] * 3
    assert status(gzip.compress(text.encode("utf-16")), **{"Content-Encoding": "gzip"}) == 415
    assert status(None, "utf-16") == 200
