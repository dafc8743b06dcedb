"""Requests to HTTP APIs with HTTP proxy integrations: routing, stages, CORS, mappings, errors and limits."""

import json
import socket

import pytest
from harness import ACCOUNT, REGION, error_of, eventually, request
from http_api_support import HttpApi, echo_backend

LISTENER = f"arn:aws:elasticloadbalancing:{REGION}:{ACCOUNT}:listener/app/web/1/2"
APP = "https://app.example"


@pytest.fixture(scope="module")
def echo():
    with echo_backend() as url:
        yield url


def error(response):
    assert response.headers["apigw-requestid"] and "x-amzn-errortype" not in response.headers
    return response.status, response.body.decode()


def cors_headers(response):
    names = [name.lower() for name in response.headers if name.lower().startswith("access-control-")]
    return {name.removeprefix("access-control-"): ",".join(response.headers.get_all(name)) for name in names}


def test_the_most_specific_route_wins(cluster, echo):
    api = HttpApi(cluster)
    keys = ["GET /", "GET /pets", "ANY /pets", "GET /pets/{id}", "GET /pets/{proxy+}", "GET /{kind}/1/toys", "$default"]
    for key in keys:
        api.proxy(key, echo, RequestParameters={"overwrite:header.route": "$context.routeKey"})
    api.deploy()
    for method, path, key in [
        ("GET", "/", "GET /"),
        ("GET", "/pets", "GET /pets"),
        ("GET", "/%70ets", "GET /pets"),
        ("POST", "/pets", "ANY /pets"),
        ("GET", "/pets/1", "GET /pets/{id}"),
        ("GET", "/pets/1/", "GET /pets/{proxy+}"),
        ("GET", "/pets/", "GET /pets/{proxy+}"),
        ("GET", "/pets/1/toys", "GET /{kind}/1/toys"),
        ("POST", "/pets/", "$default"),
        ("DELETE", "/other/x", "$default"),
    ]:
        assert api.call(path, method).json()["headers"]["route"] == [key], (method, path)
    overridden = api.call("/pets", "POST", X_HTTP_Method_Override="GET").json()
    assert (overridden["method"], overridden["headers"]["route"]) == ("POST", ["ANY /pets"])


def test_the_default_stage_serves_what_no_named_stage_does(cluster, echo):
    api = HttpApi(cluster)
    api.proxy("$default", f"{echo}/base/", RequestParameters={"overwrite:header.at": "${context.stage} ${context.path}"})
    api.deploy("prod")
    assert error(api.call("/pets")) == (404, '{"message":"Not Found"}')
    api.deploy()
    by_path = f"{cluster.gateway}/_aws/execute-api/{api.id}"
    for response, path, at in [
        (api.call("/prod/a%20b/?q=1"), "/base/a%20b/?q=1", "prod /prod/a b/"),
        (api.call("/production/a"), "/base/production/a", "$default /production/a"),
        (api.call("/"), "/base/", "$default /"),
        (request(f"{by_path}/pets"), "/base/pets", "$default /pets"),
        (request(f"{by_path}/prod/pets"), "/base/pets", "prod /prod/pets"),
        (request(by_path), "/base/", "$default /"),
    ]:
        assert (response.json()["path"], response.json()["headers"]["at"]) == (path, [at])
    assert error(api.call("/a/%2e%2e/b")) == (400, '{"message":"Bad Request"}')


def test_a_proxy_adds_only_forwarding_headers(cluster, echo):
    api = HttpApi(cluster)
    api.proxy("ANY /files/{proxy+}", echo + "/v1/{proxy}")
    response = api.deploy().call("/files/a%2Fb/c/?x=1&x=2", "PUT", "text", Authorization="Bearer t")
    seen = response.json()
    assert (seen["method"], seen["path"], seen["body"]) == ("PUT", "/v1/a%2Fb/c/?x=1&x=2", "text")
    assert seen["headers"]["forwarded"] == [f"for=127.0.0.1;host={api.id}.execute-api.localhost;proto=http"]
    assert seen["headers"]["authorization"] == ["Bearer t"]
    assert not {"accept", "user-agent", "x-amzn-apigateway-api-id"} & set(seen["headers"])
    assert response.headers["server"].startswith("BaseHTTP") and "content-type" not in response.headers
    assert not [name for name in response.headers if name.lower().startswith("x-amz")]


def test_errors_have_the_bodies_of_http_apis(cluster, echo):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        api = HttpApi(cluster)
        api.proxy("GET /closed", f"http://127.0.0.1:{closed.getsockname()[1]}")
        api.proxy("ANY /slow", echo, TimeoutInMillis=50)
        api.deploy()
        assert error(api.call("/closed")) == (503, '{"message":"Service Unavailable"}')
    assert error(api.call("/slow", x_delay="2")) == (503, '{"message":"Service Unavailable"}')
    assert error(api.call("/slow/", Authorization="x")) == (404, '{"message":"Not Found"}')
    assert error(api.call("/slow", "POST", Content_Length="99999999")) == (413, '{"message":"Request Entity Too Large"}')
    disabled = HttpApi(cluster, DisableExecuteApiEndpoint=True)
    disabled.proxy("$default", echo)
    assert error(disabled.deploy().call("/")) == (404, '{"message":"Not Found"}')


def test_a_cors_max_age_can_exceed_one_day(cluster, echo):
    api = HttpApi(cluster, CorsConfiguration={"AllowOrigins": [APP], "AllowMethods": ["GET"], "MaxAge": 864_000})
    api.proxy("GET /open", echo)
    response = api.deploy().call("/open", "OPTIONS", Origin=APP, Access_Control_Request_Method="GET")
    assert cors_headers(response)["max-age"] == "864000"


def test_cors_is_answered_by_the_gateway(cluster, echo):
    settings = {"AllowMethods": ["GET", "PUT"], "AllowHeaders": ["X-Id"], "ExposeHeaders": ["X-Backend"], "MaxAge": 60}
    api = HttpApi(cluster, CorsConfiguration={"AllowOrigins": [APP, "http://*"], "AllowCredentials": True, **settings})
    api.proxy("GET /open", echo)
    api.proxy("ANY /signed", echo, route={"AuthorizationType": "AWS_IAM"})
    api.deploy()
    simple = {"allow-origin": APP, "allow-credentials": "true", "expose-headers": "x-backend"}

    def preflight(path, origin=APP, method="PUT", headers="x-id"):
        asked = {"Access_Control_Request_Method": method, "Access_Control_Request_Headers": headers}
        response = api.call(path, "OPTIONS", Origin=origin, **asked)
        assert response.status == 204
        return cors_headers(response)

    allowed = {**simple, "allow-methods": "GET,PUT", "allow-headers": "x-id", "max-age": "60"}
    assert preflight("/signed") == preflight("/unknown") == allowed
    assert preflight("/open", origin="http://localhost:3000")["allow-origin"] == "http://localhost:3000"
    for denied in [{"origin": "https://other.example"}, {"method": "DELETE"}, {"headers": "x-id, x-other"}]:
        assert preflight("/open", **denied) == {}
    for path, status in [("/open", 200), ("/signed", 403), ("/unknown", 404)]:
        response = api.call(path, Origin=APP)
        assert (response.status, cors_headers(response), response.headers["vary"]) == (status, simple, "origin")
    assert cors_headers(api.call("/open", Origin="https://other.example")) == cors_headers(api.call("/open")) == {}


def test_request_mappings_change_headers_query_and_path(cluster, echo):
    api = HttpApi(cluster)
    mappings = {
        "append:header.tags": "$request.querystring.tag",
        "overwrite:header.name": "${request.body.pet.name} (${request.path.id})",
        "overwrite:header.role": "$request.header.absent",
        "overwrite:header.x-token": "s3cret",
        "overwrite:header.renamed": "$request.header.old",
        "remove:header.old": "''",
        "append:querystring.tag": "$stageVariables.base",
        "overwrite:querystring.id": "$request.path.id",
        "remove:querystring.debug": "''",
        "overwrite:path": "/$stageVariables.base/${request.path.id}",
    }
    api.proxy("POST /pets/{id}", f"{echo}/unused", RequestParameters=mappings)
    api.deploy(StageVariables={"base": "v2/pets"})
    body = json.dumps({"pet": {"name": "Rex"}})
    seen = api.call("/pets/a%20b?tag=x&debug=1&tag=y&keep=1", "POST", body, tags="own", role="admin", old="1").json()
    assert (seen["path"], seen["body"]) == ("/v2/pets/a%20b?keep=1&id=a%20b&tag=x&tag=y&tag=v2%2Fpets", body)
    expected = {"tags": ["own", "x,y"], "name": ["Rex (a b)"], "renamed": ["1"], "x-token": ["s3cret"]}
    assert {name: seen["headers"].get(name) for name in [*expected, "role", "old"]} == {**expected, "role": None, "old": None}


def test_response_mappings_apply_to_their_status(cluster, echo):
    api = HttpApi(cluster)
    mappings = {
        "overwrite:statuscode": "403",
        "append:header.seen": "${response.body.method} by ${response.header.x-backend}",
        "overwrite:header.id": "$context.requestId",
        "remove:header.x-backend": "''",
    }
    api.proxy("GET /", echo, ResponseParameters={"500": mappings})
    mapped = api.deploy().call("/", x_status="500")
    assert (mapped.status, mapped.headers["seen"], mapped.headers["x-backend"]) == (403, "GET by echo", None)
    assert mapped.headers["id"] == mapped.headers["apigw-requestid"] and mapped.json()["path"] == "/"
    assert api.call("/").headers["x-backend"] == "echo"


def test_a_mapping_of_an_unknown_path_parameter_is_rejected(cluster, echo):
    api = HttpApi(cluster)
    api.proxy("GET /pets", echo, RequestParameters={"overwrite:path": "/$request.path.id"})
    status, _, message = error_of(api.client.create_deployment, ApiId=api.id)
    assert status == 400 and "no parameter id" in message


def test_a_private_integration_gets_the_stage_in_its_path(cluster, echo):
    api = HttpApi(cluster)
    link = api.client.create_vpc_link(Name="web", SubnetIds=["subnet-1"])["VpcLinkId"]
    cluster.cli("vpc-link", "set", link, "--target", echo.removeprefix("http://"))
    private = {"ConnectionType": "VPC_LINK", "ConnectionId": link}
    api.proxy("GET /with/{proxy+}", LISTENER, **private)
    api.proxy("GET /without", LISTENER, RequestParameters={"overwrite:path": "$request.path"}, **private)
    api.proxy("GET /tls", LISTENER, TlsConfig={"ServerNameToVerify": "web.example"}, TimeoutInMillis=1000, **private)
    api.deploy("prod").deploy()
    seen = api.call("/prod/with/a?b=c").json()
    assert (seen["path"], seen["headers"]["host"]) == ("/prod/with/a?b=c", [f"{api.id}.execute-api.localhost"])
    assert [api.call(path).json()["path"] for path in ["/with/a", "/prod/without"]] == ["/with/a", "/without"]
    # The backend does not speak TLS.
    assert api.call("/tls").status == 503


def test_routes_are_throttled_by_their_key(cluster, echo):
    api = HttpApi(cluster)
    for key in ["GET /open", "ANY /open", "$default"]:
        api.proxy(key, echo)
    closed, wide = [{"ThrottlingBurstLimit": limit, "ThrottlingRateLimit": limit} for limit in (0, 100)]
    api.deploy(DefaultRouteSettings=closed, RouteSettings={"GET /open": wide, "$default": wide})
    assert [api.call("/open").status, api.call("/other").status] == [200, 200]
    assert error(api.call("/open", "POST")) == (429, '{"message":"Too Many Requests"}')


def test_api_keys_and_usage_plans_apply_by_route(cluster, apigateway, echo):
    api = HttpApi(cluster)
    for key in ["GET /open", "GET /closed"]:
        api.proxy(key, echo, route={"ApiKeyRequired": True})
    api.deploy()
    stage = {"apiId": api.id, "stage": "$default", "throttle": {"GET /closed": {"burstLimit": 0, "rateLimit": 0}}}
    plan = apigateway.create_usage_plan(name=api.id, apiStages=[stage])["id"]
    key = apigateway.create_api_key(name=api.id, enabled=True)
    apigateway.create_usage_plan_key(usagePlanId=plan, keyId=key["id"], keyType="API_KEY")
    api.settle()
    assert error(api.call("/open")) == (403, '{"message":"Forbidden"}')
    assert [api.call(path, x_api_key=key["value"]).status for path in ["/open", "/closed"]] == [200, 429]


def test_the_cache_key_has_the_path_and_the_query(cluster, echo):
    api = HttpApi(cluster)
    api.proxy("GET /{proxy+}", echo + "/{proxy}")
    api.deploy("prod")
    cluster.cli("stage", "set", api.id, "prod", "cacheClusterEnabled=true", "*/*/caching/enabled=true")
    api.settle()
    counts = [api.call(f"/prod/{path}").json()["count"] for path in ["a", "b", "a?x=1", "a", "a?x=1"]]
    assert len(set(counts)) == 3 and counts[3:] == [counts[0], counts[2]]


def test_the_access_log_has_the_variables_of_http_apis(cluster, echo):
    api, logs = HttpApi(cluster), cluster.client("logs")
    api.proxy("POST /pets/{id}", echo)
    logs.create_log_group(logGroupName=api.id)
    names = ["requestId", "routeKey", "path", "status", "dataProcessed", "error.message"]
    line = json.dumps({name: f"$context.{name}" for name in names})
    destination = f"arn:aws:logs:{REGION}:{ACCOUNT}:log-group:{api.id}"
    api.deploy(AccessLogSettings={"DestinationArn": destination, "Format": line})
    found, missing = api.call("/pets/1", "POST", "12345"), api.call("/none")

    def check():
        lines = [[*json.loads(event["message"]).values()] for event in logs.filter_log_events(logGroupName=api.id)["events"]]
        assert {line[0]: line[1:] for line in lines} == {
            found.headers["apigw-requestid"]: ["POST /pets/{id}", "/pets/1", "200", str(5 + len(found.body)), "-"],
            missing.headers["apigw-requestid"]: ["-", "/none", "404", str(len(missing.body)), "Not Found"],
        }

    eventually(check)
