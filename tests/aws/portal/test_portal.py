"""Developer portals: references, try-it, sign-in, subscriptions and keys."""

import json
import subprocess

import pytest
from browser_support import require_node, run_in_browser
from harness import eventually, request, start_cluster

pytest.importorskip("joserfc")
from oidc_provider import CLIENT_SECRET, new_key, start_provider
from portal_support import (
    CANCEL,
    CREATE_KEY,
    MARKER,
    MARKUP,
    PRIVATE,
    QUOTA,
    REVOKE_KEY,
    ROTATE_KEY,
    SUBSCRIBE,
    Developer,
    Portal,
    Site,
    run_cli,
    start_backend,
)
from tls_support import Edge


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with start_cluster(tmp_path_factory.mktemp("portal") / "dev.log", "--data-nodes", "2") as running:
        yield running


@pytest.fixture(scope="module")
def provider():
    with start_provider() as running:
        yield running


@pytest.fixture(scope="module")
def backend():
    with start_backend() as running:
        yield running


@pytest.fixture(scope="module")
def new_portal(cluster, provider, backend, tmp_path_factory):
    return lambda **options: Portal(cluster.cli, cluster.ready["gateway"], tmp_path_factory.mktemp("files"), provider, backend, **options)


@pytest.fixture(scope="module")
def portal(new_portal):
    """Shared by the tests that do not change it."""
    return new_portal()


def expect_status(send, status):
    def check():
        assert send().status == status

    eventually(check)


@pytest.mark.parametrize("every_view", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_browser_signs_in_across_nodes_and_uses_up_the_quota(new_portal, provider, every_view):
    portal = new_portal(title="Pet Store" if every_view else f"Pets {MARKUP}")
    texts = ["--title", "Acme Developers", "--description", "Reference documentation and API keys for Acme's public APIs."]
    portal.cli("portal", "set", portal.name, "--url", portal.origin(1), *texts)
    name = "Ann <b>Lee</b>"
    provider.claims["ann"] = {"name": name}
    settings = {"apiName": portal.api_name, "markup": MARKUP, "quota": QUOTA, "displayName": name, "everyView": every_view}
    result = run_in_browser("portal_browser.cjs", origin=portal.origin(0), themes=["light", "dark"][: 1 + every_view], **settings)
    assert result == {"statuses": [200] * QUOTA + [429], "origin": portal.origin(1)}
    assert [one["requestMessage"] for one in portal.subscriptions("--status", "pending")] == [MARKUP] * every_view


def test_the_catalog_has_the_url_of_an_mcp_server(new_portal):
    portal = new_portal()
    assert b"/@mcp" not in portal.request("/api/catalog").body
    portal.cli("stage", "set", portal.api_id, "prod", "mcp/enabled=true")

    def check():
        assert (portal.openapi()["servers"][0]["url"] + "/@mcp").encode() in portal.request("/api/catalog").body

    eventually(check)


def test_public_content_reveals_nothing_private(portal, backend, cluster):
    file = portal.openapi()
    assert file["servers"] == [{"url": portal.origin().replace(portal.domain, f"{portal.api_id}.execute-api.localhost") + "/prod"}]
    assert file["paths"]["/pets"]["get"]["summary"] == "List pets"
    assert sorted(file["components"]["schemas"]) == ["Owner", "Pet", "Pets"]
    for path in ["/api/catalog", *(f"/downloads/{portal.api_id}/prod/{name}.json" for name in ("openapi", "postman"))]:
        response = portal.request(path)
        assert response.status == 200 and "default-src 'none'" in response.headers["Content-Security-Policy"]
        for secret in (PRIVATE, backend.url.removeprefix("http://"), "x-amazon", "shard", "sealed:", CLIENT_SECRET):
            assert secret.encode() not in response.body, path
    assert request(cluster.endpoint + "/api/catalog", headers={"Host": portal.domain}).status != 200
    assert portal.request("/", headers={"Transfer-Encoding": "chunked"}, body=b"0\r\n\r\n").headers["Connection"] == "close"


def test_reference_follows_the_deployment_and_its_documentation_version(new_portal, cluster):
    portal, client = new_portal(), cluster.client("apigateway")
    api = {"restApiId": portal.api_id}
    root = next(one["id"] for one in client.get_resources(**api)["items"] if one["path"] == "/")
    client.put_method(**api, resourceId=root, httpMethod="GET", authorizationType="AWS_IAM")
    client.put_integration(**api, resourceId=root, httpMethod="GET", type="MOCK")
    client.create_deployment(**api, stageName="internal")
    assert "/" not in portal.openapi()["paths"]
    assert portal.request(f"/downloads/{portal.api_id}/internal/openapi.json").status == 404
    assert portal.request(f"/try/{portal.api_id}/internal/status", headers=MARKER).status == 404

    def expect_summary(summary):
        def check():
            assert portal.openapi()["paths"].get("/", {}).get("get", {"summary": "absent"}).get("summary") == summary

        eventually(check)

    client.create_deployment(**api, stageName="prod")
    expect_summary(None)
    client.create_documentation_part(**api, location={"type": "METHOD", "path": "/", "method": "GET"}, properties='{"summary": "Root"}')
    client.create_documentation_version(**api, documentationVersion="v1", stageName="prod")
    expect_summary("Root")
    portal.cli("stage", "rollback", portal.api_id, "prod", "--yes")
    expect_summary("absent")
    portal.cli("portal", "unpublish", portal.name, portal.api_id, "prod")
    expect_status(lambda: portal.request(f"/downloads/{portal.api_id}/prod/openapi.json"), 404)


def test_a_developer_rotates_with_an_overlap_and_cannot_escape_an_expiry(portal):
    developer = Developer(portal, "odile").sign_in()
    key_id, first = developer.new_key(portal.free)
    _, second = developer.act(ROTATE_KEY, portal.free, key_id, overlap=120)
    portal.expect(second, 200)
    assert portal.call(first) == 200
    portal.cli("key", "set", key_id, "--expires", "2020-01-01T00:00:00Z")
    portal.expect(second, 403)
    assert "has expired" in developer.refusal(ROTATE_KEY, portal.free, key_id)
    for action in (REVOKE_KEY, CANCEL):
        assert "has set an expiry" in developer.refusal(action, portal.free, key_id)


def test_new_and_rotated_keys_share_the_quota(portal):
    developer = Developer(portal, "quentin").sign_in()
    key_id, first = developer.new_key(portal.free)
    portal.expect(first, 200)
    assert "limit of keys is 1" in developer.refusal(CREATE_KEY, portal.free)
    _, second = developer.act(ROTATE_KEY, portal.free, key_id)
    portal.expect(second, 200)
    assert portal.call(first) == 403
    developer.act(REVOKE_KEY, portal.free, key_id)
    _, third = developer.act(CREATE_KEY, portal.free)
    portal.expect(third, 200)
    assert [portal.call(second), portal.call(third)] == [403, 429]
    developer.act(CANCEL, portal.free)
    portal.expect(third, 403)
    same_id, fourth = developer.new_key(portal.free)
    portal.expect(fourth, 429)
    assert same_id == key_id

    def usage_is_reported():
        assert developer.keys() == {key_id: ("ACTIVE", QUOTA)}

    eventually(usage_is_reported)
    entries = [entry for entry in portal.cli("audit", "list")["items"] if entry["actor"] == f"developer:{portal.name}:quentin@example.com"]
    assert any(key_id in json.dumps(entry) for entry in entries) and fourth not in json.dumps(entries)


def test_developers_cannot_see_or_change_each_other(portal, new_portal):
    owner, other = Developer(portal, "olga").sign_in(), Developer(portal, "bob").sign_in()
    key_id, value = owner.new_key(portal.free)
    assert other.keys() == {}
    own_id, _ = other.new_key(portal.free)
    assert list(other.keys()) == [own_id]
    for action in (ROTATE_KEY, REVOKE_KEY):
        assert other.refusal(action, portal.free, key_id) == other.refusal(action, portal.free, "0000000000")
    portal.expect(value, 200)

    assert owner.try_action(REVOKE_KEY, portal.free, key_id, headers={}).status == 403
    assert owner.try_action(REVOKE_KEY, portal.free, key_id, headers=MARKER | {"Sec-Fetch-Site": "same-site"}).status == 403
    session = owner.cookies["portal-session"]
    for target, cookie in [(portal, ""), (portal, session[:10] + session[10:20][::-1] + session[20:]), (new_portal(), session)]:
        visitor = Developer(target, "")
        visitor.cookies["portal-session"] = cookie
        assert visitor.try_action(SUBSCRIBE, target.free).status == 401
    assert owner.keys()[key_id][0] == "ACTIVE"


def test_operator_decisions_bind_the_developer(portal):
    developer = Developer(portal, "gina").sign_in()
    unoffered = portal.cli("plan", "create", "Internal")["id"]
    assert "does not offer" in developer.refusal(SUBSCRIBE, unoffered)
    developer.act(SUBSCRIBE, portal.gold)
    assert "approved" in developer.refusal(CREATE_KEY, portal.gold)
    (pending,) = portal.subscriptions("--status", "PENDING")
    assert pending["email"] == "gina@example.com"
    portal.cli("portal", "subscription", "approve", portal.name, pending["id"])
    (disabled_id, disabled), (_, enabled) = developer.act(CREATE_KEY, portal.gold), developer.act(CREATE_KEY, portal.gold)
    portal.expect(enabled, 200)

    portal.cli("key", "disable", disabled_id)
    portal.expect(disabled, 403)
    for action in (ROTATE_KEY, REVOKE_KEY, CANCEL):
        assert "disabled" in developer.refusal(action, portal.gold, disabled_id)
    assert "limit of keys is 2" in developer.refusal(CREATE_KEY, portal.gold)
    portal.cli("portal", "subscription", "reject", portal.name, pending["id"], "--message", "Unpaid", "--yes")
    portal.expect(enabled, 403)
    for action in (SUBSCRIBE, CANCEL, CREATE_KEY):
        assert "rejected" in developer.refusal(action, portal.gold)


def test_a_restore_can_keep_a_developer_rejected(cluster, new_portal, tmp_path):
    portal = new_portal()
    developer = Developer(portal, "hana").sign_in()
    developer.act(SUBSCRIBE, portal.gold)
    (pending,) = portal.subscriptions("--status", "PENDING")
    portal.cli("portal", "subscription", "approve", portal.name, pending["id"])
    cluster.cli("cluster", "backup", tmp_path / "backup")
    portal.cli("portal", "subscription", "reject", portal.name, pending["id"], "--yes")
    result = cluster.cli("cluster", "restore", tmp_path / "backup", "--retain-revocations", "--yes")
    assert "the subscription of hana@example.com" in str(result["retainedRevocations"])
    assert [subscription["status"] for subscription in portal.subscriptions()] == ["REJECTED"]
    assert "rejected" in developer.refusal(CREATE_KEY, portal.gold)


def test_sign_in_checks_state_token_and_claims(new_portal, provider):
    portal = new_portal()
    before = Developer(portal, "early").sign_in()
    portal.cli("portal", "set", portal.name, "--allow-email-domain", "example.com", "--require-claim", "groups=partners")
    assert before.try_action(SUBSCRIBE, portal.free).status == 401

    def outcome(return_path="/plans", **claims):
        provider.claims["carl"] = {"groups": ["partners"], **claims}
        developer = Developer(portal, "carl")
        result = developer.finish(developer.authorize(return_path))
        assert result.startswith("/") == ("portal-session" in developer.cookies)
        return result

    assert [outcome(), outcome("//other.example")] == ["/plans", "/"]
    for claims in ({"groups": ["staff"]}, {"email_verified": False}, {"email": "carl@example.com.other.example"}):
        assert "no access" in outcome(**claims)
    for claims in ({"nonce": "other"}, {"aud": "other"}, {"iss": "https://other.example"}, {"exp": 1}):
        assert "ID token is invalid" in outcome(**claims)
    verified = {"email": "carl@example.com", "email_verified": True}
    for user_info, expected in [(verified, "/plans"), ({"email": "carl@example.com"}, "no access"), (verified | {"sub": "x"}, "no access")]:
        provider.user_info["carl"] = user_info
        assert expected in outcome(email=None)
    provider.signing_key = new_key()
    try:
        assert "signature" in outcome()
    finally:
        provider.signing_key = provider.published_key
    first, second = Developer(portal, "carl"), Developer(portal, "carl")
    second.authorize()
    assert "sign in again" in second.finish(first.authorize())


def test_try_it_isolates_the_api_from_the_portal(portal, backend):
    developer, prefix = Developer(portal, "tess").sign_in(), f"/try/{portal.api_id}/prod"
    response = developer.request(f"{prefix}/status?a=1", headers=MARKER | {"X-Own": "kept"})
    assert (response.status, response.json()["path"], backend.headers["x-own"]) == (200, "/status?a=1", "kept")
    assert not {"cookie", "x-portal-request"} & set(backend.headers)
    assert (response.headers["Set-Cookie"], response.headers["x-api-set-cookie"]) == (None, "portal-session=x")
    assert response.headers["Content-Type"] == "application/octet-stream"
    assert developer.request(f"{prefix}/pets", headers=MARKER).status == 403
    assert developer.request(f"{prefix}/status").status == 403
    assert [developer.request(f"{prefix}/{dots}/internal/status", headers=MARKER).status for dots in ("..", "%2e%2E")] == [400, 400]


def test_try_it_obeys_the_restrictions_of_the_stage(new_portal, cluster, tmp_path):
    portal, edge = new_portal(), Edge(cluster, tmp_path)

    def expect(status, text="", path="/status"):
        def check():
            response = portal.request(f"/try/{portal.api_id}/prod{path}", headers=MARKER)
            assert (response.status, text in response.body.decode()) == (status, True)

        eventually(check)

    def deploy(*settings):
        portal.cli("api", "set", portal.api_id, *settings)
        portal.cli("api", "deploy", portal.api_id, "--stage", "prod")

    def policy(network):
        statement = {"Effect": "Allow", "Principal": "*", "Action": "execute-api:Invoke", "Resource": "execute-api:/*"}
        return "policy=" + json.dumps({"Version": "2012-10-17", "Statement": [statement | {"Condition": {"IpAddress": {"aws:SourceIp": network}}}]})

    deploy(policy("192.0.2.0/24"))
    expect(403, "not authorized")
    deploy(policy("127.0.0.0/8"), "endpointConfiguration/types=PRIVATE")
    expect(403, "private network")
    deploy("endpointConfiguration/types=REGIONAL", "disableExecuteApiEndpoint=true")
    expect(403, "direct connection")

    portal.cli("api", "deploy", portal.api_id, "--stage", "internal", "--variable", "shard=1")
    mappings = [{"apiId": portal.api_id, "stage": stage, "basePath": path} for stage, path in [("prod", "v1"), ("internal", "v1/admin")]]
    domain = edge.domain(mappings=mappings)
    expect(200)
    expect(400, "outside", "/admin/status")
    assert portal.openapi()["servers"] == [{"url": f"https://{domain}/v1"}]
    edge.domain(domain, trust={"certificates": edge.new_authority("clients").pem}, mappings=mappings)
    expect(403, "client certificate")
    edge.domain(domain, mappings=mappings)
    expect(200)
    portal.cli("portal", "publish", portal.name, portal.api_id, "prod", "--no-try-it")
    expect(403, "turned off")


def test_try_it_passes_the_web_acl(new_portal, cluster, tmp_path):
    portal = new_portal()
    match = {"SearchString": "blocked", "FieldToMatch": {"QueryString": {}}, "PositionalConstraint": "CONTAINS"}
    match["TextTransformations"] = [{"Priority": 0, "Type": "NONE"}]
    rule = {"Name": "query", "Priority": 1, "Statement": {"ByteMatchStatement": match}, "Action": {"Block": {}}}
    Edge(cluster, tmp_path).apply(("WebAcl", portal.name, {"defaultAction": {"Allow": {}}, "rules": [rule]}))
    portal.cli("waf", "associate", portal.name, portal.api_id, "prod")
    expect_status(lambda: portal.request(f"/try/{portal.api_id}/prod/status?blocked", headers=MARKER), 403)
    assert portal.request(f"/try/{portal.api_id}/prod/status?allowed", headers=MARKER).status == 200


def test_https_portal_publishes_an_http_api(cluster, provider, backend, tmp_path):
    edge = Edge(cluster, tmp_path)
    api_id = cluster.client("apigatewayv2").create_api(Name="quick", ProtocolType="HTTP", Target=backend.url)["ApiId"]
    cluster.cli("api", "deploy", api_id, "--stage", "internal")
    domain = edge.domain()
    spec = {"domainName": domain, "stages": [{"api": "quick", "stage": "$default"}], "signIn": {"issuer": provider.issuer, "clientId": "a"}}
    edge.apply(("Portal", "secure", spec))
    expect_status(lambda: edge.get(domain, f"/downloads/{api_id}/$default/openapi.json"), 200)
    assert list(edge.get(domain, f"/downloads/{api_id}/$default/openapi.json").json()["paths"]) == ["/{proxy}"]
    assert edge.curl(domain, "-H", "x-portal-request: 1", path=f"/try/{api_id}/$default/a/b").endswith(" 2 200")
    assert edge.get(domain, f"/try/{api_id}/$default/internal/a", MARKER).status == 400
    cookie = edge.get(domain, "/auth/login").headers["Set-Cookie"]
    assert cookie.startswith("__Host-") and cookie.endswith("HttpOnly; SameSite=Lax; Secure")
    edge.domain(domain, trust={"certificates": edge.new_authority("clients").pem})
    assert edge.plain(domain, "/api/catalog").status == 403


def test_files_round_trip_and_leave_developer_keys_alone(cluster, provider, backend):
    def apply(*documents):
        text = "\n---\n".join(json.dumps(dict(zip(("kind", "name", "spec"), document, strict=True))) for document in documents)
        return run_cli(cluster, "-o", "json", "apply", "-f", "-", stdin=text)

    route = {"integration": {"integrationType": "HTTP_PROXY", "integrationUri": backend.url}}
    sign_in = {"issuer": provider.issuer, "clientId": "sluice", "clientSecret": CLIENT_SECRET}
    spec = {"domainName": "files.localhost", "stages": [{"api": "files", "stage": "prod"}], "plans": [{"plan": "files"}], "signIn": sign_in}
    documents = [
        ("Portal", "files", spec),
        ("DomainName", "files.localhost", {}),
        ("HttpApi", "files", {"routes": {"GET /": route}, "stages": {"prod": {"deploy": True}}}),
        ("UsagePlan", "files", {"keys": []}),
    ]
    assert apply(*documents).returncode == 0
    portal = Site("files.localhost", cluster.ready["gateway"])
    expect_status(lambda: portal.request("/api/catalog", node=-1), 200)
    key_id, _ = Developer(portal, "fay").sign_in().new_key(cluster.cli("plan", "get", "files")["id"])
    assert "changed" not in apply(*documents).stdout.replace("unchanged", "")
    exported = run_cli(cluster, "get", "Portal", "files").stdout
    assert "sealed:" in exported and CLIENT_SECRET not in exported
    assert "unchanged" in run_cli(cluster, "apply", "-f", "-", stdin=exported).stdout
    assert key_id not in run_cli(cluster, "get", "ApiKey").stdout + run_cli(cluster, "get", "UsagePlan", "files").stdout

    assert "already serves the portal files" in apply(("Portal", "second", spec)).stderr
    for command in (["domain", "map", "files.localhost", "files", "prod"], ["portal", "delete", "files", "-y"], ["api", "delete", "files", "-y"]):
        done = run_cli(cluster, *command)
        assert done.returncode != 0 and "portal files" in done.stderr, done.stderr
    cluster.cli("portal", "delete", "files", "--delete-subscriptions", "--yes")
    assert run_cli(cluster, "key", "get", key_id).returncode != 0
    expect_status(lambda: portal.request("/api/catalog"), 403)


@pytest.mark.slow
def test_newman_runs_the_collection_and_the_description_is_valid(portal, tmp_path):
    require_node("newman", "@apidevtools/swagger-parser")
    developer = Developer(portal, "nora").sign_in()
    developer.act(SUBSCRIBE, portal.gold)
    portal.cli("portal", "subscription", "approve", portal.name, portal.subscriptions("--status", "PENDING")[0]["id"])
    _, key = developer.act(CREATE_KEY, portal.gold)
    portal.expect(key, 200)
    for name in ("postman", "openapi"):
        (tmp_path / f"{name}.json").write_bytes(portal.request(f"/downloads/{portal.api_id}/prod/{name}.json").body)
    script = """
    const [baseUrl, apiKey] = process.argv.slice(1);
    const envVar = Object.entries({ baseUrl, apiKey }).map(([key, value]) => ({ key, value }));
    require("@apidevtools/swagger-parser").validate("openapi.json").then(() => {
      require("newman").run({ collection: "postman.json", envVar }, (error, { run }) => {
        console.log(JSON.stringify(run.executions.map(({ response }) => ({ code: response.code, ...response.json() }))));
      });
    });
    """
    command = ["node", "-e", script, f"{portal.gateways[0]}/_aws/execute-api/{portal.api_id}/prod", key]
    results = json.loads(subprocess.run(command, cwd=tmp_path, capture_output=True, timeout=120, check=True).stdout)
    calls = [("GET", "/pets"), ("POST", "/pets"), ("GET", "/pets/id"), ("DELETE", "/pets/id"), ("GET", "/status")]
    assert [(one["code"], one["method"], one["path"]) for one in results] == [(200, *call) for call in calls]
    assert json.loads(results[1]["body"]) == {"name": "string", "kind": "cat", "owner": {"email": "user@example.com"}}
