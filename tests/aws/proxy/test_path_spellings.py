"""Another spelling of a protected path does not reach its backend through an open route."""

import json
import uuid

import pytest
from aggregate_support import apply
from function_support import create_function
from http_api_support import HttpApi, echo_backend
from protection_support import Api, proxy, rest_api


@pytest.fixture(scope="module")
def echo():
    with echo_backend() as url:
        yield url


def test_an_open_greedy_route_rejects_spellings_of_a_protected_path(cluster, echo):
    methods = {
        "GET /{proxy+}": proxy(f"{echo}/{{proxy}}"),
        "GET /admin": {"apiKeyRequired": True, **proxy(f"{echo}/admin/")},
        "GET /admin/{proxy+}": {"apiKeyRequired": True, **proxy(f"{echo}/admin/{{proxy}}")},
    }
    api = rest_api(cluster, methods)
    for path in ("/admin//", "/admin%2Fusers", "/%2fadmin/users", "/\\host/admin/users"):
        assert api.call(path).status == 403, path
    for path in ("/files/a%2Fb", "/files//a"):
        assert api.call(path).json()["path"] == path


@pytest.mark.slow
def test_the_default_route_rejects_spellings_of_a_protected_path(cluster, echo):
    api = HttpApi(cluster)
    api.proxy("$default", echo)
    api.proxy("GET /admin/users", f"{echo}/admin/users", route={"AuthorizationType": "AWS_IAM"})
    api.deploy()
    for path in ("/admin//users", "/%2Fadmin/users"):
        assert api.call(path).status == 403, path
    assert api.call("/admin//other").status == 200


@pytest.mark.slow
def test_a_protected_greedy_route_does_not_close_an_open_one(cluster, echo):
    methods = {
        "GET /{proxy+}": {"apiKeyRequired": True, **proxy(f"{echo}/{{proxy}}")},
        "GET /links/{url}": proxy(f"{echo}/links/{{url}}"),
    }
    api = rest_api(cluster, methods)
    assert api.call("/links/https%3A%2F%2Fexample.com").status == 200
    assert api.call("/links/..%2Fsecret").status == 403


def catch_all(echo):
    return {"ANY /{proxy+}": proxy(f"{echo}/{{proxy}}", "ANY")}


def test_a_client_with_a_key_is_served_by_the_route_that_it_called(cluster, echo):
    api = rest_api(cluster, catch_all(echo) | {"GET /admin": {"apiKeyRequired": True, **proxy(f"{echo}/other")}, "GET /Admin": proxy(f"{echo}/literal")})
    key = {"x-api-key": uuid.uuid4().hex}
    assert apply(cluster, "ApiKey", api.name, {"value": key["x-api-key"], "enabled": True}).returncode == 0
    assert apply(cluster, "UsagePlan", api.name, {"apiStages": [{"api": api.name, "stage": "prod"}], "keys": [api.name]}).returncode == 0
    api.expect(200, "/admin", headers=key)
    assert api.call("/ADMIN").status == 403
    assert api.call("/ADMIN", headers=key).json()["path"] == "/ADMIN"
    assert api.call("/Admin").json()["path"] == "/literal"


def test_another_spelling_counts_against_the_throttle_and_passes_the_validator(cluster, echo):
    validated = {"requestValidator": "body", "requestModels": {"application/json": "Order"}, **proxy(echo, "POST")}
    resources = {"/{proxy+}": {"methods": {"ANY": proxy(f"{echo}/{{proxy}}", "ANY")}}, "/v1/orders": {"methods": {"POST": validated}}}
    resources["/auth/login"] = {"methods": {"POST": proxy(echo, "POST")}}
    model = {"contentType": "application/json", "schema": json.dumps({"type": "object", "required": ["item"]})}
    spec = {"resources": resources, "models": {"Order": model}, "requestValidators": {"body": {"validateRequestBody": True}}}
    api = Api(cluster, "RestApi", spec, "~1auth~1login/POST/throttling/rateLimit=0", "~1auth~1login/POST/throttling/burstLimit=0")
    assert api.call("/auth%2Flogin", method="POST").status == 429
    post = {"method": "POST", "headers": {"Content-Type": "application/json"}}
    assert api.call("/v1%2Forders", body=b"{}", **post).status == 400
    assert api.call("/v1%2Forders", body=b'{"item": 1}', **post).json()["body"] == '{"item": 1}'


def test_a_lambda_authorizer_of_both_routes_also_decides_about_the_other(cluster, echo):
    code = "def handler(event, context):\n    return {'isAuthorized': event['routeKey'] != 'GET /admin'}"
    functions = cluster.client("lambda")
    function = create_function(functions, f"by-route-{uuid.uuid4().hex}", {"app.py": code})["FunctionArn"]
    functions.add_permission(FunctionName=function, StatementId="api", Action="lambda:InvokeFunction", Principal="apigateway.amazonaws.com")
    api = HttpApi(cluster)
    authorizer = api.client.create_authorizer(
        ApiId=api.id, Name="by-route", AuthorizerType="REQUEST", AuthorizerPayloadFormatVersion="2.0", EnableSimpleResponses=True,
        IdentitySource=[], AuthorizerResultTtlInSeconds=0,
        AuthorizerUri=f"arn:aws:apigateway:us-east-1:lambda:path/2015-03-31/functions/{function}/invocations",
    )
    guarded = {"AuthorizationType": "CUSTOM", "AuthorizerId": authorizer["AuthorizerId"]}
    api.proxy("$default", echo, route=guarded)
    api.proxy("GET /admin", f"{echo}/admin", route=guarded)
    api.deploy()
    assert [api.call(path).status for path in ("/OTHER", "/admin", "/ADMIN", "/admin/")] == [200, 403, 403, 403]
    assert api.call("/admin", "HEAD").status == 403


def test_a_route_with_fewer_literals_guards_the_paths_that_it_would_win(cluster, echo):
    guarded = {"apiKeyRequired": True, **proxy(f"{echo}/admin/{{proxy}}")}
    api = rest_api(cluster, {"GET /{org}/files/list": proxy(f"{echo}/{{org}}/files/list"), "GET /admin/{proxy+}": guarded})
    assert [api.call(f"/{org}/files/list").status for org in ("ACME", "admin", "ADMIN", "admin;x")] == [200, 403, 403, 403]


def test_a_method_that_the_backend_would_take_for_another_passes_that_methods_guards(cluster, echo):
    guarded = {"POST /pets.Pets/Delete": {"apiKeyRequired": True, **proxy(f"{echo}/pets.Pets/Delete", "POST")}}
    api = rest_api(cluster, catch_all(echo) | guarded)
    assert api.call("/pets.Pets/Delete", method="PUT").status == 200
    assert api.call("/pets.Pets/Delete", method="PUT", headers={"Content-Type": "application/grpc+proto"}).status == 403
    api = rest_api(cluster, {"ANY /{proxy+}": proxy(f"{echo}/{{proxy}}", "POST")} | guarded)
    assert [api.call(path, method="PUT").status for path in ("/pets.Pets/List", "/pets.Pets/Delete")] == [200, 403]


def test_an_encoded_slash_does_not_reach_a_deeper_route(cluster, echo):
    guarded = {"apiKeyRequired": True, **proxy(f"{echo}/api/{{type}}/{{id}}/{{action}}")}
    api = rest_api(cluster, {"GET /api/users/{id}": proxy(f"{echo}/api/users/{{id}}"), "GET /api/{type}/{id}/{action}": guarded})
    assert [api.call(f"/api/users/{user}").status for user in ("7", "7;x", "7%2Fsecrets")] == [200, 200, 403]


def test_another_spelling_does_not_escape_a_fixed_query_parameter(cluster, echo):
    mapped = proxy(f"{echo}/mapped", requestParameters={"integration.request.querystring.tenant": "context.stage"})
    elsewhere = proxy("http://127.0.0.1:9/elsewhere?tenant=ann")
    api = rest_api(cluster, catch_all(echo) | {"GET /orders": proxy(f"{echo}/orders?tenant=ann"), "GET /mapped": mapped, "GET /elsewhere": elsewhere})
    assert [api.call(path).status for path in ("/orders", "/ORDERS?tenant=bob", "/ORDERS", "/MAPPED", "/ELSEWHERE")] == [200, 400, 400, 400, 200]


def test_the_catch_alls_cache_does_not_store_the_response_of_another_route(cluster, echo):
    methods = {"GET /{proxy+}": proxy(f"{echo}/{{proxy}}"), "GET /me": proxy(f"{echo}/me")}
    api = rest_api(cluster, methods, "cacheClusterEnabled=true", "*/*/caching/enabled=true", "~1me/GET/caching/enabled=false")

    def users(path):
        return [api.call(path, headers={"X-User": user}).json()["headers"]["x-user"] for user in ("ann", "bob")]

    assert users("/ME") == [["ann"], ["bob"]]
    assert users("/shared") == [["ann"], ["ann"]]
