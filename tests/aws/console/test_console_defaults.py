"""The console's defaults protect new routes and separate cached responses. The scenarios are in console_defaults.cjs."""

import pytest
from browser_support import run_in_browser
from deployed import add_route, backend, function_uri
from harness import eventually
from routing import add_resource, patches


@pytest.fixture
def server():
    with backend({}) as running:
        yield running


def run(scenario, cluster, api_id, server):
    url = cluster.ready["console"][0]
    run_in_browser("console_defaults.cjs", scenario=scenario, url=url, api=api_id, backend=f"http://{server.address}")


def test_a_new_route_is_protected_by_the_change_that_creates_it(cluster, server):
    v2 = cluster.client("apigatewayv2")
    api_id = v2.create_api(Name="guarded", ProtocolType="HTTP")["ApiId"]
    jwt = {"Issuer": f"https://{server.address}", "Audience": ["shop"]}
    v2.create_authorizer(ApiId=api_id, Name="jwt", AuthorizerType="JWT", IdentitySource=["$request.header.Authorization"], JwtConfiguration=jwt)
    v2.create_stage(ApiId=api_id, StageName="$default", AutoDeploy=True)
    run("createRoutes", cluster, api_id, server)

    def check():
        assert (cluster.invoke(api_id, "/public").status, cluster.invoke(api_id, "/admin", "DELETE").status) == (200, 403)

    eventually(check)


@pytest.mark.slow
def test_only_the_handshake_of_a_websocket_api_gets_the_authorizer(cluster, server):
    v2 = cluster.client("apigatewayv2")
    api_id = v2.create_api(Name="guarded-chat", ProtocolType="WEBSOCKET", RouteSelectionExpression="$request.body.action")["ApiId"]
    source = ["route.request.header.Authorization"]
    v2.create_authorizer(ApiId=api_id, Name="guard", AuthorizerType="REQUEST", IdentitySource=source, AuthorizerUri=function_uri("guard"))
    run("createWebSocketRoutes", cluster, api_id, server)
    routes = v2.get_routes(ApiId=api_id)["Items"]
    assert {route["RouteKey"]: route["AuthorizationType"] for route in routes} == {"$connect": "CUSTOM", "send": "NONE"}


@pytest.mark.slow
def test_each_path_gets_its_own_cached_response(cluster, apigateway, api, server):
    proxy = {"type": "HTTP_PROXY", "integrationHttpMethod": "GET", "uri": f"http://{server.address}"}
    add_route(apigateway, api, "signed", proxy, authorizationType="AWS_IAM")
    add_resource(apigateway, api, "/users/{uid}")
    apigateway.create_deployment(restApiId=api["id"], stageName="prod", cacheClusterEnabled=True)
    apigateway.update_stage(restApiId=api["id"], stageName="prod", **patches(("replace", "/*/*/caching/enabled", "true")))
    run("cacheKeys", cluster, api["id"], server)
    for user in ["alice", "bob", "alice"]:
        assert cluster.invoke(api["id"], f"/prod/users/{user}").status == 200
    assert server.paths == ["/users/alice", "/users/bob"]
