"""Lambda authorizers of HTTP and WebSocket APIs, and IAM authorization of HTTP API routes."""

import json

import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from harness import ACCOUNT, REGION, archive, eventually
from http_api_support import HttpApi, echo_backend
from lambda_support import create_function, unique, uri

# The header `output` is the authorizer's response. By default it allows the route and returns its event in the context.
AUTHORIZER = """
let calls = 0
exports.handler = async (event) => {
  const { output, fail } = event.headers
  if (fail) throw new Error(fail)
  if (output) return JSON.parse(output)
  const Statement = [{ Effect: 'Allow', Action: 'execute-api:Invoke', Resource: event.routeArn ?? event.methodArn }]
  const context = event.version ? { event, call: `${process.pid}-${++calls}` } : { event: JSON.stringify(event) }
  return { isAuthorized: true, principalId: 'ann', policyDocument: { Version: '2012-10-17', Statement }, context }
}
"""
BACKEND = """
exports.handler = async ({ requestContext: { authorizer } }) => {
  const body = JSON.stringify(authorizer)
  return { statusCode: 200, body, headers: { 'Sec-WebSocket-Protocol': authorizer.principalId ?? '' } }
}
"""
UNAUTHORIZED = (401, b'{"message":"Unauthorized"}')
FORBIDDEN = (403, b'{"message":"Forbidden"}')
SERVER_ERROR = (500, b'{"message":"Internal Server Error"}')


def function(cluster, source):
    return create_function(cluster.client("lambda"), Code={"ZipFile": archive({"index.js": source})})["FunctionArn"]


@pytest.fixture(scope="module")
def backend(cluster):
    return function(cluster, BACKEND)


@pytest.fixture(scope="module")
def authorizer(cluster):
    return function(cluster, AUTHORIZER)


def protection(api, arn, *sources, version="2.0", **members):
    """Creates a REQUEST authorizer, and returns the members of a route that uses it."""
    members.update(AuthorizerType="REQUEST", AuthorizerUri=uri(arn), AuthorizerPayloadFormatVersion=version)
    created = api.client.create_authorizer(ApiId=api.id, Name=unique("a"), IdentitySource=list(sources), **members)
    return {"AuthorizationType": "CUSTOM", "AuthorizerId": created["AuthorizerId"]}


def policy(effect, resource):
    return {"Version": "2012-10-17", "Statement": [{"Effect": effect, "Action": "execute-api:Invoke", "Resource": resource}]}


def arn(api_id, rest):
    return f"arn:aws:execute-api:{REGION}:{ACCOUNT}:{api_id}/{rest}"


def outcome(response):
    return response.status, response.body


@pytest.fixture(scope="module")
def api(cluster, backend, authorizer):
    api, user = HttpApi(cluster), "$request.header.User"
    sources = [user, "$request.querystring.q", "$context.routeKey", "$stageVariables.color"]
    simple = protection(api, authorizer, EnableSimpleResponses=True)
    api.function("ANY /v2/{id}", backend, route=protection(api, authorizer, *sources))
    api.function("GET /v1/{id}", backend, "1.0", route=protection(api, authorizer, *sources[:2], version="1.0"))
    api.function("GET /simple", backend, route=simple)
    api.function("GET /policy", backend, route=protection(api, authorizer))
    api.function("GET /cached/{id}", backend, route=protection(api, authorizer, user, AuthorizerResultTtlInSeconds=300))
    cached = protection(api, authorizer, user, AuthorizerResultTtlInSeconds=300, EnableSimpleResponses=True)
    api.function("GET /cached-simple", backend, route=cached)
    api.function("$default", backend, route={"AuthorizationType": "AWS_IAM"})
    with echo_backend() as echo:
        headers = {"overwrite:header.seen": "$context.authorizer.user.name $context.authorizer.level $context.authorizer.roles"}
        api.proxy("GET /proxy", echo, route=simple, RequestParameters=headers)
        yield api.deploy(StageVariables={"color": "red"})


def test_the_event_of_format_2(api):
    event = api.call("/v2/7?q=1", "POST", "body", User="ann", Cookie="a=1").json()["lambda"]["event"]
    context, headers = event.pop("requestContext"), event.pop("headers")
    assert event == {
        "version": "2.0",
        "type": "REQUEST",
        "routeArn": arn(api.id, "$default/POST/v2/7"),
        "identitySource": ["ann", "1", "ANY /v2/{id}", "red"],
        "routeKey": "ANY /v2/{id}",
        "rawPath": "/v2/7",
        "rawQueryString": "q=1",
        "cookies": ["a=1"],
        "queryStringParameters": {"q": "1"},
        "pathParameters": {"id": "7"},
        "stageVariables": {"color": "red"},
    }
    assert (headers["user"], headers["content-length"], context["http"]["method"]) == ("ann", "4", "POST")


def test_the_event_of_format_1(api):
    seen = api.call("/v1/7?q=1", User="ann").json()
    event = seen["event"]
    assert (seen["principalId"], event["version"], event["type"], event["resource"]) == ("ann", "1.0", "REQUEST", "/v1/{id}")
    assert (event["identitySource"], event["authorizationToken"]) == ("ann,1", "ann,1")
    assert event["methodArn"] == arn(api.id, "$default/GET/v1/7") and "body" not in event


def test_every_identity_source_is_required_even_without_caching(api):
    for response in (api.call("/v2/7?q=1"), api.call("/v2/7", User="ann"), api.call("/v1/7?q=", User="ann")):
        assert outcome(response) == UNAUTHORIZED


def test_responses_and_their_statuses(api):
    allow, deny = ({"principalId": "ann", "policyDocument": policy(effect, "*")} for effect in ("Allow", "Deny"))
    for path, output, expected in [
        ("/simple", {"isAuthorized": True}, (200, b'{"lambda":null}')),
        ("/simple", {"isAuthorized": True, "context": {"a": [1, {"b": True}]}}, (200, b'{"lambda":{"a":[1,{"b":true}]}}')),
        ("/simple", {"isAuthorized": False}, FORBIDDEN),
        ("/simple", {"isAuthorized": "true"}, SERVER_ERROR),
        ("/simple", allow, SERVER_ERROR),
        ("/simple", {"errorMessage": "Unauthorized"}, UNAUTHORIZED),
        ("/policy", {**allow, "context": {"n": 1}}, (200, b'{"lambda":{"n":1}}')),
        ("/policy", deny, FORBIDDEN),
        ("/policy", {"isAuthorized": True}, SERVER_ERROR),
    ]:
        assert outcome(api.call(path, output=json.dumps(output))) == expected, (path, output)
    assert outcome(api.call("/simple", fail="broken")) == SERVER_ERROR


def test_mappings_read_nested_context_values(api):
    output = {"isAuthorized": True, "context": {"user": {"name": "ann"}, "level": 3, "roles": ["a"]}}
    assert api.call("/proxy", output=json.dumps(output)).json()["headers"]["seen"] == ['ann 3 ["a"]']


def test_only_an_authorizer_with_a_ttl_caches(api):
    def calls(path, user):
        return {api.call(path, User=user).json()["lambda"]["call"] for _ in range(40)}

    # Each thread of a data node has its own cache.
    assert len(calls("/v2/7?q=1", "ann")) == 40 > len(calls("/cached/1", "ann"))
    eventually(lambda: assert_forbidden(api.call("/cached/2", User="ann")))
    assert_forbidden(api.call("/cached-simple", User="bob", output='{"isAuthorized": false}'))
    eventually(lambda: assert_forbidden(api.call("/cached-simple", User="bob")))


def assert_forbidden(response):
    assert outcome(response) == FORBIDDEN


def test_the_function_policy_must_allow_the_authorizer(cluster, backend):
    api, guarded = HttpApi(cluster), function(cluster, AUTHORIZER)
    allowed, other = protection(api, guarded), protection(api, guarded)
    source = arn(api.id, f"authorizers/{allowed['AuthorizerId']}")
    permission = {"Action": "lambda:InvokeFunction", "Principal": "apigateway.amazonaws.com", "SourceArn": source}
    cluster.client("lambda").add_permission(FunctionName=guarded, StatementId="api", **permission)
    api.function("GET /allowed", backend, route=allowed)
    api.function("GET /other", backend, route=other)
    api.deploy()
    assert (api.call("/allowed").status, outcome(api.call("/other"))) == (200, SERVER_ERROR)


def test_route_test_explains_a_denial_without_the_identity(cluster, api):
    headers = ["--header", "User: top-secret", "--header", 'output: {"isAuthorized": false}']
    report = json.dumps(cluster.cli("route", "test", api.id, "GET", "/cached-simple", "--stage", "$default", "--as-client", *headers))
    assert "isAuthorized: false" in report and "top-secret" not in report


def test_iam_authorizes_the_requested_method_and_path(cluster, api):
    iam = cluster.client("iam")

    def user(*statements):
        name = unique("user")
        created = iam.create_user(UserName=name)["User"]
        for statement in statements:
            managed = iam.create_policy(PolicyName=unique("p"), PolicyDocument=json.dumps(policy(*statement)))
            iam.attach_user_policy(UserName=name, PolicyArn=managed["Policy"]["Arn"])
        return created, iam.create_access_key(UserName=name)["AccessKey"]

    def call(key, path, method="GET"):
        request = AWSRequest(method, f"http://{api.id}.execute-api.localhost{path}")
        SigV4Auth(Credentials(key["AccessKeyId"], key["SecretAccessKey"]), "execute-api", REGION).add_auth(request)
        return cluster.invoke(api.id, path, method, headers=dict(request.headers))

    ann, key = user(("Allow", arn(api.id, "$default/GET/pets")))
    _, denied = user(("Allow", "*"), ("Deny", arn(api.id, "*/$default")))
    api.settle()
    identity = call(key, "/pets").json()["iam"]
    assert (identity["userArn"], identity["accessKey"], identity["accountId"]) == (ann["Arn"], key["AccessKeyId"], ACCOUNT)
    wrong = {**key, "SecretAccessKey": "wrong"}
    for response in (api.call("/pets"), call(wrong, "/pets"), call(key, "/pets", "DELETE"), call(key, "/pets/"), call(denied, "/pets")):
        assert_forbidden(response)


def test_a_request_authorizer_guards_the_websocket_handshake(cluster, backend, authorizer):
    client = cluster.client("apigatewayv2")
    api = {"ApiId": client.create_api(Name="chat", ProtocolType="WEBSOCKET", RouteSelectionExpression="$request.body.action")["ApiId"]}
    sources = ["route.request.header.User", "route.request.querystring.room", "stageVariables.color"]
    created = client.create_authorizer(**api, Name="a", AuthorizerType="REQUEST", AuthorizerUri=uri(authorizer), IdentitySource=sources)
    target = client.create_integration(**api, IntegrationType="AWS_PROXY", IntegrationUri=uri(backend))["IntegrationId"]
    route = {"AuthorizationType": "CUSTOM", "AuthorizerId": created["AuthorizerId"], "Target": f"integrations/{target}"}
    client.create_route(**api, RouteKey="$connect", **route)
    deployment = client.create_deployment(**api)["DeploymentId"]
    client.create_stage(**api, StageName="prod", DeploymentId=deployment, StageVariables={"color": "red"})
    HttpApi(cluster).settle()

    def connect(path, **headers):
        upgrade = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13"}
        upgrade.update({"Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ==", "Sec-WebSocket-Protocol": "ann"})
        return cluster.invoke(api["ApiId"], path, headers={**upgrade, **headers})

    def output(route_key):
        return json.dumps({"principalId": "ann", "policyDocument": policy("Allow", arn(api["ApiId"], f"prod/{route_key}"))})

    accepted = connect("/prod?room=1", User="ann", output=output("$connect"))
    assert (accepted.status, accepted.headers["Sec-WebSocket-Protocol"]) == (101, "ann")
    assert connect("/prod?room=1", User="ann", output=output("other")).status == 403
    assert connect("/prod?room=1", User="ann", fail="Unauthorized").status == 401
    assert (connect("/prod?room=1").status, connect("/prod", User="ann").status) == (401, 401)
