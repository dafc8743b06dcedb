"""Web ACLs, request validators and cache keys see the request that the backend receives."""

import contextlib
import gzip
import json
import urllib.parse
import zlib
from http.client import HTTPConnection

import pytest
from edge_support import NO_TRANSFORMATION, create_web_acl, rule, stage_arn
from harness import Response, archive, eventually
from lambda_support import create_function, unique, uri
from waf_support import start_echo

JSON, FORM = ("Content-Type", "application/json"), ("Content-Type", "application/x-www-form-urlencoded")
GZIP, IDENTITY, CHUNKED = ("Content-Encoding", "gzip"), ("Content-Encoding", "identity"), ("Transfer-Encoding", "chunked")
MINIMUM = {"x-amazon-apigateway-minimum-compression-size": 1024}
SCRIPT = b"&c=<script>alert(1)</script>"
COMMON = {"ManagedRuleGroupStatement": {"VendorName": "AWS", "Name": "AWSManagedRulesCommonRuleSet"}}
USER = {"schema": {"type": "object", "properties": {"role": {"enum": ["user"]}}}}
AUTHORIZER = """
exports.handler = async () => ({
  principalId: require('node:crypto').randomUUID(),
  policyDocument: { Version: '2012-10-17', Statement: [{ Effect: 'Allow', Action: 'execute-api:Invoke', Resource: '*' }] },
})
"""


class Api:
    """An imported REST API whose POST /a proxies to the echo backend."""

    def __init__(self, cluster, backend, method=None, integration=None, **settings):
        self.cluster, self.client = cluster, cluster.client("apigateway")
        integration = {"type": "http_proxy", "httpMethod": "POST", "uri": backend, **(integration or {})}
        method = {"x-amazon-apigateway-integration": integration, "x-amazon-apigateway-request-validator": "all", **(method or {})}
        settings["x-amazon-apigateway-request-validators"] = {"all": {"validateRequestBody": True, "validateRequestParameters": True}}
        self.definition = json.dumps({"openapi": "3.0.1", "info": {"title": unique("api"), "version": "1"}, "paths": {"/a": {"post": method}}, **settings})
        self.id = self.client.import_rest_api(body=self.definition)["id"]
        self.client.create_deployment(restApiId=self.id, stageName="prod")

    def set_stage(self, *settings):
        operations = [{"op": "replace", "path": f"/{path}", "value": value} for path, value in (one.split("=") for one in settings)]
        self.client.update_stage(restApiId=self.id, stageName="prod", patchOperations=operations)

    def protect(self, statement, **action):
        wafv2 = self.cluster.client("wafv2")
        wafv2.associate_web_acl(WebACLArn=create_web_acl(wafv2, rule("a", 0, statement, **action))["ARN"], ResourceArn=stage_arn(self.id))
        return self

    def post(self, body=b"", *headers, query="", authority=""):
        with contextlib.closing(HTTPConnection(urllib.parse.urlsplit(self.cluster.gateway).netloc, timeout=60)) as connection:
            connection.putrequest("POST", f"{authority}/_aws/execute-api/{self.id}/prod/a{query}", skip_host=True)
            length = [] if CHUNKED in headers else [("Content-Length", len(body))]
            for header in [("Host", "127.0.0.1"), ("User-Agent", "test"), *length, *headers]:
                connection.putheader(*header)
            connection.endheaders(body, encode_chunked=not length)
            response = connection.getresponse()
            return Response(response.status, response.headers, response.read())


@pytest.fixture(scope="module")
def deploy(cluster):
    with contextlib.ExitStack() as stack:
        backend = f"http://127.0.0.1:{start_echo(stack).server_port}"
        yield lambda *arguments, **settings: Api(cluster, backend, *arguments, **settings)


def contains(field, text):
    return {"ByteMatchStatement": {"FieldToMatch": field, "PositionalConstraint": "CONTAINS", "SearchString": text, "TextTransformations": NO_TRANSFORMATION}}


def compress(content, file_name=b"a"):
    return b"\x1f\x8b\x08\x08" + bytes(6) + file_name + b"\0" + gzip.compress(content)[10:]


def models(*types):
    return {"requestBody": {"content": {name: USER for _, name in types}}}


@pytest.mark.parametrize("is_managed", [False, True])
def test_a_web_acl_inspects_both_forms_of_a_body_that_stays_compressed(deploy, is_managed):
    api = deploy(**MINIMUM)
    api.protect(COMMON, OverrideAction={"None": {}}) if is_managed else api.protect(contains({"Body": {}}, "<script>"))
    harmless, script = compress(b"a=1"), compress(SCRIPT * 9)
    for framing in [[], [CHUNKED]]:
        bodies = [harmless + SCRIPT, script, harmless + script, compress(b"a=1", SCRIPT), SCRIPT, harmless, harmless * 2]
        assert [api.post(body, GZIP, *framing).status for body in bodies] == [403] * 5 + [200] * 2
    assert api.post(zlib.compress(b"a=1") + SCRIPT, ("Content-Encoding", "deflate")).status == 403


@pytest.mark.parametrize(
    ("body", "headers", "status"),
    [
        pytest.param(compress(SCRIPT * 9), [IDENTITY, GZIP], 403, id="after identity"),
        pytest.param(compress(SCRIPT * 9, b"a" * 100_000), [GZIP], 403, id="padded"),
        pytest.param(compress(SCRIPT * 9, b"a" * 900_000), [GZIP], 415, id="padded beyond the limit"),
        pytest.param(compress(compress(SCRIPT * 9)), [GZIP, GZIP], 415, id="twice"),
        pytest.param(compress(b"a") + b"\0" + compress(SCRIPT * 9), [GZIP], 415, id="after a gap"),
        pytest.param(zlib.compress(SCRIPT * 9)[2:-4], [("Content-Encoding", "deflate")], 415, id="raw deflate"),
        pytest.param(b"opaque", [("Content-Encoding", "br")], 415, id="unknown"),
    ],
)
def test_no_coding_hides_a_body_from_a_web_acl(deploy, body, headers, status):
    assert deploy(**MINIMUM).protect(contains({"Body": {}}, "<script>")).post(body, *headers).status == status


@pytest.mark.parametrize("fallback", [{}, {"InvalidFallbackBehavior": "MATCH"}, {"InvalidFallbackBehavior": "NO_MATCH"}])
def test_a_json_rule_reads_the_json_that_aws_and_python_accept(deploy, fallback):
    api = deploy(**MINIMUM).protect(contains({"JsonBody": {"MatchPattern": {"IncludedPaths": ["/b"]}, "MatchScope": "VALUE", **fallback}}, "bad"))
    for body in [b'{"a":"1""b":"%s"}', b'{"a":"1","b""%s"}', b'{"a"::"1","b""%s"}', b'{"a":NaN,"b":"%s"}']:
        assert [api.post(body % value).status for value in (b"bad", b"good")] == [403, 200], body
        assert [api.post(compress(body % value), GZIP).status for value in (b"bad", b"good")] == [403, 200], body


def test_checks_apply_after_an_import_and_to_a_canary_with_other_variables(deploy):
    api = deploy(models(JSON)).protect(contains({"Body": {}}, "<script>"))
    api.client.put_rest_api(restApiId=api.id, mode="overwrite", body=api.definition)
    api.client.create_deployment(restApiId=api.id, stageName="prod", canarySettings={"percentTraffic": 100, "stageVariableOverrides": {"a": "b"}})
    assert [api.post(body).status for body in (SCRIPT, b'{"role":"admin"}', b"{}")] == [403, 400, 200]


@pytest.mark.parametrize("coding", ["gzip", "deflate", "br"])
def test_an_empty_chunked_body_has_no_coding(deploy, coding):
    api = deploy()
    assert [api.post(body, ("Content-Encoding", coding), CHUNKED).status for body in (b"", b"plain")] == [200, 415]


@pytest.mark.parametrize("types", [[JSON, FORM], [FORM, JSON], [("Content-Type", f"{JSON[1]}, {FORM[1]}")]])
def test_a_validator_finds_form_fields_under_any_content_type(deploy, types):
    api = deploy(models(JSON))
    assert [api.post(body, *types).status for body in (b'{"x":"&role=admin&"}', b'{"role":"user"}')] == [400, 200]


def test_a_body_must_match_the_model_of_each_content_type(deploy):
    api = deploy({"requestBody": {"content": {"text/plain": {"schema": {"type": "string"}}, JSON[1]: USER}}})
    text, body = ("Content-Type", "text/plain"), b'{"role":"admin"}'
    cases = [[text], [text, JSON], [("Content-Type", "text/plain, application/json")], [text, ("Connection", "content-type")]]
    assert [api.post(body, *headers).status for headers in cases] == [200, 400, 400, 400]


def test_a_multipart_body_must_be_valid_with_each_boundary(deploy):
    api = deploy(models(("Content-Type", "multipart/form-data")))
    part = b'--%s\r\nContent-Disposition: form-data; name="role"\r\n\r\n%s\r\n--%s--\r\n'
    types = [("Content-Type", f'multipart/form-data; boundary="{boundary}"') for boundary in ("a,a", "b")]
    body = part % (b"a,a", b"user", b"a,a") + part % (b"b", b"admin", b"b")
    assert [api.post(body, *headers).status for headers in (types[:1], types[:1] * 2, types)] == [200, 200, 400]


@pytest.mark.parametrize(("settings", "codings"), [(MINIMUM, [GZIP]), ({}, [IDENTITY, GZIP])])
def test_a_validator_reads_the_decompressed_body(deploy, settings, codings):
    api = deploy(models(FORM), **settings)
    assert api.post(compress(b"role=admin"), FORM, *codings).status == 400
    assert api.post(compress(b"role=user"), FORM, *codings).json()["body"] == "role=user"


def test_a_content_type_without_a_model_does_not_select_the_json_template(deploy):
    mapped = {"type": "http", "passthroughBehavior": "never", "requestTemplates": {JSON[1]: "$input.body"}, "responses": {"default": {"statusCode": "200"}}}
    api = deploy(models(JSON) | {"responses": {"200": {"description": "OK"}}}, mapped)
    types = [b"text/plain; a=\xe9", b"\xe9", b"application/json\xc2\xa0", b"application/json; a=\xe9"]
    assert [api.post(b'{"role":"admin"}', ("Content-Type", name)).status for name in types] == [415, 415, 415, 400]


def test_a_charset_cannot_hide_a_property_from_a_validator(deploy):
    api = deploy({"requestBody": {"content": {"application/json": USER}}})
    body = b'{"+AHI-ole": "admin"}'
    assert json.loads(body.decode("utf-7")) == {"role": "admin"}
    cases = {"=UTF-8": 200, '="iso-8859-1"': 200, "=utf-7": 400, "=utf-8; Charset=U7": 400, "*=utf-8''utf-7": 400}
    assert {charset: api.post(body, ("Content-Type", f"application/json; charset{charset}")).status for charset in cases} == cases


def test_a_required_header_reaches_the_backend(deploy):
    api = deploy({"parameters": [{"name": "X-Tenant", "in": "header", "required": True}]})
    cases = [("Connection", "close"), ("Connection", "close, X-Tenant"), ("X-Tenant", "")]
    assert [api.post(b"", ("X-Tenant", "a"), header).status for header in cases] == [200, 400, 400]


def cached_api(deploy, source):
    """Returns a function that sends a request, and returns the ID of the request that fetched its response."""
    mappings = {"integration.request.header.key": f"method.request.{source}", "integration.request.header.id": "context.requestId"}
    declared = {"parameters": [{"name": name, "in": "header"} for name in ("X-Tenant", "Host")]}
    api = deploy(declared, {"requestParameters": mappings, "cacheKeyParameters": ["integration.request.header.key"]}, **MINIMUM)
    api.set_stage("cacheClusterEnabled=true", "~1a/POST/caching/enabled=true")
    return lambda *arguments, **options: api.post(*arguments, **options).json()["headers"]["id"]


def expect_hit(fetch):
    def check():
        assert fetch() == fetch()

    eventually(check)


def test_a_dropped_or_repeated_header_does_not_share_a_cache_entry(deploy):
    fetch, tenant = cached_api(deploy, "header.X-Tenant"), ("X-Tenant", "a")
    expect_hit(lambda: fetch(b"", ("X-Tenant", "b")))
    assert len({fetch(b"", tenant, ("Connection", "x-tenant")), fetch(b"", ("X-Tenant", "b"), tenant), fetch(b"", tenant)}) == 3


def test_a_response_that_varies_by_host_follows_the_authority_of_the_target(deploy):
    fetch, vary = cached_api(deploy, "header.X-Tenant"), ("X-Vary", "Host")
    expect_hit(lambda: fetch(b"", vary, authority="http://a.localhost"))
    assert fetch(b"", vary, authority="http://a.localhost") != fetch(b"", vary, authority="http://b.localhost")


def test_the_authority_of_the_target_is_the_host_of_a_cache_key(deploy):
    fetch = cached_api(deploy, "header.Host")
    expect_hit(fetch)
    assert fetch(authority="http://a.localhost") != fetch(authority="http://b.localhost")


@pytest.mark.parametrize(
    ("first", "second", "headers"),
    [
        pytest.param(compress(b'{"id":1}'), compress(b'{"id":2}'), [GZIP], id="compressed"),
        (b"id=1", b"id=2", [FORM]),
        (b'{"id":1,"a":"&id=2&"}', b'{"id":1}', [JSON, FORM]),
        (b'{"id":1,"+AGk-d":2}', b'{"id":1}', [("Content-Type", "application/json; charset=utf-7")]),
        (b'{"id":2,"id":1}', b'{"id":1}', []),
    ],
)
def test_a_body_that_a_backend_may_read_differently_is_not_cached(deploy, first, second, headers):
    fetch = cached_api(deploy, "body.id")
    expect_hit(lambda: fetch(b'{"id":0,"a":[null,true,-1,0.5,"\\n"]}'))
    assert fetch(first, *headers) != fetch(second, *headers)


def test_different_identities_do_not_share_an_authorizer_decision(cluster, deploy):
    function = create_function(cluster.client("lambda"), Code={"ZipFile": archive({"index.js": AUTHORIZER})})
    sources = "method.request.header.X-Tenant,method.request.querystring.q"
    authorizer = {"type": "request", "authorizerUri": uri(function["FunctionArn"]), "identitySource": sources, "authorizerResultTtlInSeconds": 300}
    scheme = {"type": "apiKey", "name": "Unused", "in": "header", "x-amazon-apigateway-authtype": "custom", "x-amazon-apigateway-authorizer": authorizer}
    mappings = {"requestParameters": {"integration.request.header.id": "context.authorizer.principalId"}}
    api, tenant = deploy({"security": [{"a": []}]}, mappings, components={"securitySchemes": {"a": scheme}}), ("X-Tenant", "a")

    def decision(query, *headers):
        return api.post(b"", tenant, *headers, query=query).json()["headers"]["id"]

    expect_hit(lambda: decision("?q=a"))
    decisions = [decision(query) for query in ("?q=a", "?q=a;b", "?q=b&q=a", "?q=%fe", "?q=%ff")] + [decision("?q=a", tenant)]
    api.set_stage("variables/a=b")
    assert len({*decisions, decision("?q=a")}) == 7
    assert api.post(b"", tenant, ("Connection", "x-tenant"), query="?q=a").status == 401
