"""The network limits of teams. Every address is a loopback server that the tests start; link-local ranges have a unit test."""

import json
import time

import pytest
from function_support import invoke
from harness import ACCOUNT, REGION, eventually
from joserfc import jwt
from lambda_support import definition, unique
from oidc_provider import start_provider
from portal_support import SUBSCRIBE, Developer, Portal
from team_gateway import ROLE, proxy, start_gateway
from websocket_support import (
    TWO_WAY,
    WebSocketApi,
    call,
    error_message,
    http_proxy,
    start_backend,
)

DENY_LOOPBACK = ("--denied-networks", "127.0.0.0/8,::1")
DENY_NOTHING = ("--denied-networks", "none")
REASON = "it is in the team's denied networks"


@pytest.fixture(scope="module")
def gateway(tmp_path_factory):
    with start_gateway(tmp_path_factory.mktemp("networks")) as running:
        yield running


@pytest.fixture
def backend():
    with start_backend() as server:
        yield server


def invocation_log(member, api_id):
    client = member.client("apigateway")
    resource = next(item for item in client.get_resources(restApiId=api_id)["items"] if "resourceMethods" in item)
    return client.test_invoke_method(restApiId=api_id, resourceId=resource["id"], httpMethod="POST", pathWithQueryString="/pets/7")["log"]


def test_limits_apply_after_dns_and_to_pooled_connections(gateway, backend):
    team, port = gateway.team(), backend.server_port
    apis = [team.deploy(proxy(f"http://{host}:{port}")) for host in ("127.0.0.1", "localhost")]
    apis.append(team.deploy(proxy("http://${stageVariables.host}"), host=f"localhost:{port}"))
    apis.append(team.deploy(proxy(backend.url, responseTransferMode="STREAM")))
    apis.append(team.client("apigatewayv2").create_api(Name="http", ProtocolType="HTTP", Target=backend.url)["ApiId"])
    other = gateway.no_team.deploy(proxy(backend.url))
    assert gateway.statuses(other, *apis) == [200] * 6

    backend.requests.clear()
    team.set(*DENY_LOOPBACK)
    assert gateway.statuses(other, *apis) == [200] + [500] * 5
    for tester in (team, gateway.no_team):
        assert f"team {team.name} may not connect to 127.0.0.1:{port}: {REASON}" in invocation_log(tester, apis[0])
    assert REASON in invocation_log(team, team.deploy(proxy(f"http://[::ffff:127.0.0.1]:{port}")))
    assert len(backend.requests) == 1

    for allowed, status in [("127.0.1.0/24", 500), ("127.0.0.0/24", 200), (f"127.0.0.1:{port}", 200)]:
        team.set(*DENY_NOTHING, "--allowed-networks", allowed)
        assert gateway.statuses(*apis) == [status] * 5


def test_the_clusters_own_ports_are_excluded_by_default(gateway):
    team, data = gateway.team(), gateway.data
    control_peer = gateway.cli("cluster", "status")["members"][0]["peerAddress"]
    runtime = invoke(gateway.no_team.client("lambda"), gateway.no_team.create_function(), {})["runtime"]
    urls = [gateway.nodes.admin_url, gateway.nodes.endpoints[0], f"http://{control_peer}", f"http://{runtime}"]
    for url in urls + [data.urls[name] for name in ("operations", "peer", "private-http")]:
        assert "one of the cluster's own ports" in invocation_log(team, team.deploy(proxy(url))), url

    health = team.deploy(proxy(data.urls["operations"] + "/healthz", httpMethod="GET"))
    for allowed, status in [("127.0.0.0/8", 500), (data.addresses["operations"], 200)]:
        team.set("--allowed-networks", allowed)
        assert gateway.statuses(health) == [status]


def test_websocket_messages_follow_a_changed_limit(gateway, backend):
    team = gateway.team()
    api = WebSocketApi(gateway.nodes.admin_url, [gateway.data.urls["http"]], {"$default": http_proxy(backend.url, **TWO_WAY)})
    team.assign(f"api/{api.id}")
    with api.connect() as client:
        assert call(client, "one") == "one"
        team.set(*DENY_LOOPBACK)
        gateway.wait()
        assert error_message(client, "two") == "Internal server error"
    assert len(backend.requests) == 1


def test_external_functions_are_limited(gateway, backend):
    team, name = gateway.team(*DENY_LOOPBACK), unique("f")
    gateway.cli("function", "create", name, "--endpoint", backend.url)
    team.assign(f"function/{name}")
    apis = team.deploy(definition(name)), team.deploy(definition(name, name))
    assert gateway.statuses(*apis) == [500, 500]
    done = gateway.nodes.run("function", "invoke", name)
    assert REASON in done.stdout + done.stderr
    assert not backend.requests
    team.set(*DENY_NOTHING)
    gateway.statuses(*apis)
    assert invoke(team.client("lambda"), name, {"a": 1}) == {"a": 1}
    assert len(backend.requests) == 3


def test_a_denied_issuer_does_not_affect_other_teams(gateway, backend):
    with start_provider() as provider:
        gateway.cli("account", "set", "--user-pool", f"{REGION}_Pool={provider.issuer}")
        authorizer = {"type": "cognito_user_pools", "providerARNs": [f"arn:aws:cognito-idp:{REGION}:{ACCOUNT}:userpool/{REGION}_Pool"]}
        document = proxy(backend.url, authorizer_arn="replaced")
        scheme = document["components"]["securitySchemes"]["check"]
        scheme |= {"x-amazon-apigateway-authtype": "cognito_user_pools", "x-amazon-apigateway-authorizer": authorizer}
        denied = gateway.team("--denied-networks", provider.issuer.removeprefix("http://")).deploy(document)
        allowed = gateway.team().deploy(document)
        claims = {"iss": provider.issuer, "aud": "a", "sub": "user", "exp": int(time.time()) + 300}
        token = jwt.encode({"alg": "RS256", "kid": "1"}, claims, provider.signing_key)
        assert gateway.statuses(denied, allowed, denied, token=token) == [500, 200, 500]


def test_a_credentials_sts_endpoint_is_limited(gateway, backend):
    connections = []
    backend.verify_request = lambda _, address: connections.append(address)
    team, name = gateway.team(*DENY_LOOPBACK), gateway.create_credential(backend.url, "--role-arn", ROLE + "assumed")
    team.assign(f"credential/{name}")
    api_id = team.deploy(proxy("arn:aws:apigateway:us-east-1:sqs:path/1/queue", type="aws", credentials=ROLE + name))
    assert "failed to send AWS STS AssumeRole request" in invocation_log(team, api_id)
    assert not connections
    team.set(*DENY_NOTHING)
    invocation_log(team, api_id)
    assert connections


@pytest.mark.slow
def test_vpc_links_their_health_checks_and_cloud_map_are_limited(gateway, backend):
    team, target = gateway.team(*DENY_LOOPBACK), backend.url.removeprefix("http://")
    credential = gateway.create_credential(backend.url)
    link = gateway.cli("vpc-link", "create", unique("link"), "--target", target)["id"]
    team.assign(f"vpc-link/{link}", f"credential/{credential}")
    api_id = team.deploy(proxy(backend.url, connectionType="VPC_LINK", connectionId=link))
    assert gateway.statuses(api_id) == [500]

    def reports(text):
        assert text in json.dumps(gateway.cli("vpc-link", "get", link, "--live"))

    gateway.cli("vpc-link", "set", link, "--health-check-protocol", "TCP")
    eventually(lambda: reports(REASON))
    gateway.cli("vpc-link", "set", link, "--target", "cloudmap://shop/orders", "--cloud-map-credential", credential)
    eventually(lambda: reports(f"DiscoverInstances failed: cannot connect: team {team.name} may not"), timeout=60)
    assert not backend.requests


@pytest.mark.slow
def test_alarm_webhooks_are_limited(gateway, backend):
    team, name = gateway.team(*DENY_LOOPBACK), unique("alarm")
    api_id = team.deploy(proxy(backend.url))
    # The alarm belongs to the platform until it is assigned.
    gateway.cli("team", "share", "none", f"api/{api_id}")
    metric = ["--api", api_id, "--metric-name", "Count", "--statistic", "Sum", "--threshold", "1", "--period", "10s"]
    gateway.cli("alarm", "create", name, *metric)
    team.assign(f"alarm/{name}")
    gateway.cli("alarm", "set", name, "--treat-missing-data", "breaching", "--alarm-action", backend.url, "--signing-secret-file", gateway.secret_file)

    def is_denied():
        assert REASON in json.dumps(gateway.cli("alarm", "history", name))

    def is_delivered():
        assert backend.requests

    eventually(is_denied, timeout=120)
    assert not backend.requests
    team.set(*DENY_NOTHING)
    eventually(is_delivered)


@pytest.mark.slow
def test_a_portals_webhook_and_sign_in_are_limited(gateway, backend, tmp_path):
    def is_logged(message):
        lines = (gateway.nodes.directory / "control-0.log").read_text().splitlines()
        assert any(message in line and REASON in line for line in lines)

    with start_provider() as provider:
        portal = Portal(gateway.cli, [gateway.data.urls["http"]], tmp_path, provider, backend)
        gateway.cli("portal", "set", portal.name, "--webhook", backend.url, "--signing-secret-file", gateway.secret_file)
        team = gateway.team("--denied-networks", backend.url.removeprefix("http://"))
        team.assign(f"portal/{portal.name}", "--with-related")
        gateway.wait()
        developer = Developer(portal, "user")
        developer.sign_in()
        developer.act(SUBSCRIBE, portal.free)
        eventually(lambda: is_logged("portal webhook delivery failed"))
        assert not backend.requests

        team.set(*DENY_LOOPBACK)
        developer.finish(developer.authorize())
        is_logged("developer sign-in failed")
