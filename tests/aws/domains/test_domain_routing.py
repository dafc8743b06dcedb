"""Custom domains as clients see them: routing, certificates by server name, and security policies."""

import contextlib
import json
import ssl
import subprocess

import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from daemons import Node, free_address
from harness import REGION, Cluster, eventually
from http_api_support import echo_backend
from lambda_support import unique
from streaming_support import Api
from tls_support import (
    TIMEOUT,
    Edge,
    Identity,
    get,
    mapping,
    new_domain_name,
    outcome,
    template,
)
from websocket_support import WHOAMI, WebSocketApi, call, error_message, mock
from websocket_tls import connect_over

TLS_12, TLS_13 = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3
ROUTING = "$input.params('rest')|$context.path|$context.customDomain.basePathMatched|$context.customDomain.routingRuleIdMatched"
OPEN_POLICY = json.dumps({"Statement": [{"Effect": "Allow", "Principal": "*", "Action": "execute-api:Invoke", "Resource": "*"}]})


@pytest.fixture(scope="module")
def edge(cluster, tmp_path_factory):
    return Edge(cluster, tmp_path_factory.mktemp("edge"))


@pytest.fixture(scope="module")
def apis(cluster):
    return {name: Api.rest(cluster, **template(f"{name}|{ROUTING}")) for name in "ab"}


def test_the_longest_mapping_selects_the_stage_on_both_listeners(edge, apis):
    a, b = apis.values()
    name = edge.domain(mappings=[mapping(a), mapping(b, "v1/orders"), {"apiId": b.id, "basePath": "any"}])
    for path, expected in [
        ("/", "a||/|(none)|"),
        ("/v1/ordersX", "a|v1/ordersX|/v1/ordersX|(none)|"),
        ("/v1/orders", "b||/v1/orders|v1/orders|"),
        ("/v1/orders/7", "b|7|/v1/orders/7|v1/orders|"),
        ("/any/prod/7", "b|7|/any/prod/7|any|"),
        (f"/_aws/execute-api/{b.id}/prod", f"a|_aws/execute-api/{b.id}/prod|/_aws/execute-api/{b.id}/prod|(none)|"),
    ]:
        assert edge.curl(name, path=path) == f"{expected} 2 200"
        assert edge.plain(f"{name.upper()}.:80", path).body.decode() == expected
    unknown_stage = edge.get(name, "/any/test/7")
    assert (unknown_stage.status, unknown_stage.json()) == (403, {"message": "Forbidden"})


def test_an_exact_name_precedes_a_wildcard(edge, cluster, apis):
    parent = new_domain_name()
    tenants = Api.rest(cluster, **template("$context.domainName $context.domainPrefix"))
    edge.domain(f"*.{parent}", mappings=[mapping(tenants)])
    edge.domain(f"www.{parent}", mappings=[mapping(apis["a"], "only")])
    assert edge.get(f"one.{parent}").body.decode() == f"one.{parent} one"
    assert edge.get(f"www.{parent}", "/only").status == 200
    assert [edge.plain(host).status for host in (f"www.{parent}", f"a.one.{parent}", parent)] == [403, 403, 403]
    edge.expect_metric("sluice_domains", lambda count: count >= 2)
    assert edge.metric("sluice_domains_broken") == 0


def test_routing_rules_follow_their_priority_and_the_routing_mode(edge, apis):
    a, b = apis.values()
    target = {"apiId": b.id, "stage": "prod"}
    rules = [
        {"id": "bypath", "priority": 20, "basePath": "shop", "stripBasePath": True, **target},
        {"id": "beta", "priority": 10, "headers": [{"header": "X-Version", "valueGlob": "beta*"}], **target},
    ]
    spec = {"routingRules": rules, "mappings": [mapping(a)]}
    name = edge.domain(routingMode="ROUTING_RULE_THEN_API_MAPPING", **spec)
    assert edge.get(name, "/shop/7", {"x-version": "beta2"}).body == b"b|shop/7|/shop/7||beta"
    assert edge.get(name, "/shop/7", {"x-version": "Beta2"}).body == b"b|7|/shop/7||bypath"
    assert edge.get(name, "/shops").body == b"a|shops|/shops|(none)|"
    edge.domain(name, routingMode="ROUTING_RULE_ONLY", **spec)
    assert [edge.get(name, path).status for path in ("/shop", "/shops")] == [200, 403]


def test_lambda_events_show_the_base_path_as_on_aws(edge, cluster):
    function = edge.function()
    rest = Api.rest(cluster, {"/pets/{id}": {"type": "AWS_PROXY", "httpMethod": "POST", "uri": function}})
    formats = {"GET /one": "1.0", "GET /two": "2.0"}
    integration = {"integrationType": "AWS_PROXY", "integrationUri": function}
    http = Api.http(cluster, {key: {**integration, "payloadFormatVersion": version} for key, version in formats.items()})
    name = edge.domain(mappings=[mapping(rest, "rest"), mapping(http, "http/v1")])
    event = edge.get(name, "/rest/pets/7").json()
    context = event["requestContext"]
    assert (event["resource"], event["path"], event["pathParameters"]) == ("/pets/{id}", "/rest/pets/7", {"id": "7"})
    assert (context["path"], context["domainName"], context["stage"]) == ("/rest/pets/7", name, "prod")
    assert context["customDomain"] == {"basePathMatched": "rest"} and "clientCert" not in context["identity"]
    assert edge.get(name, "/http/v1/one").json()["path"] == "/http/v1/one"
    assert edge.get(name, "/http/v1/two").json()["rawPath"] == "/two"
    assert edge.get(name, "/http/v1/three").json() == {"message": "Not Found"}


def test_a_reverse_proxy_passes_on_the_domain_and_its_base_path(edge, cluster):
    with echo_backend() as backend:
        proxy = {"type": "HTTP_PROXY", "httpMethod": "ANY", "uri": backend + "/{rest}"}
        api = Api.rest(cluster, {"/{rest+}": proxy}, stage={"reverseProxy": True})
        name = edge.domain(mappings=[mapping(api, "apps/shop")])
        seen = edge.get(name, "/apps/shop/cart").json()
    forwarded = [seen["headers"][f"x-forwarded-{part}"] for part in ("proto", "host", "prefix")]
    assert (seen["path"], forwarded) == ("/cart", [["https"], [name], ["/apps/shop"]])


def test_a_signature_covers_the_domain_and_a_policy_names_the_stage(edge, cluster, tmp_path):
    arguments = template("signed")
    arguments["method"]["authorizationType"] = "AWS_IAM"
    api, user = Api.rest(cluster, **arguments), unique("caller")
    statement = {"Effect": "Allow", "Action": "execute-api:Invoke", "Resource": f"arn:aws:execute-api:*:*:{api.id}/prod/GET/pets"}
    (tmp_path / "policy").write_text(json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
    cluster.cli("iam", "policy", "create", user, "--file", tmp_path / "policy")
    cluster.cli("iam", "user", "create", user, "--policy", user)
    key = cluster.cli("iam", "access-key", "create", user)
    name = edge.domain(mappings=[mapping(api, "v1"), mapping(api, "v2")])

    def status(signed_path, path):
        signed = AWSRequest("GET", f"https://{name}{signed_path}")
        SigV4Auth(Credentials(key["accessKeyId"], key["secretAccessKey"]), "execute-api", REGION).add_auth(signed)
        return edge.get(name, path, dict(signed.headers)).status

    assert [status("/v1/pets", "/v1/pets"), status("/v1/pets", "/v2/pets"), status("/v1/toys", "/v1/toys")] == [200, 403, 403]


def test_a_domain_serves_a_disabled_endpoint_but_does_not_expose_a_private_api(edge, cluster):
    disabled = Api.rest(cluster, **template("ok"), disableExecuteApiEndpoint=True)
    private = Api.rest(cluster, **template("ok"), endpointConfiguration={"types": ["PRIVATE"]}, policy=OPEN_POLICY)
    assert [disabled.get("/").status, edge.get(edge.domain(mappings=[mapping(disabled)])).status] == [403, 200]
    name = edge.domain(endpointType="PRIVATE", mappings=[mapping(private)])
    assert [edge.plain(name, listener=listener).status for listener in ("private", "gateway")] == [200, 403]
    assert outcome(lambda: edge.get(name)) == "closed"


def test_a_web_socket_api_and_its_connections_are_reached_through_a_domain(edge, cluster):
    api = WebSocketApi(cluster.ready["admin"][0], cluster.ready["gateway"], {"$default": WHOAMI}, disableExecuteApiEndpoint=True)
    name = edge.domain(mappings=[{"apiId": api.id, "stage": "prod", "basePath": "chat"}])
    with connect_over(edge.connect(name), name, "/chat") as client:
        assert edge.curl(name, "--data", "pushed", path=f"/chat/@connections/{call(client, 'who')}") == " 2 200"
        assert client.recv(TIMEOUT) == "pushed"


def test_a_web_socket_connection_stays_with_the_stage_of_its_handshake(edge, cluster, apis):
    api = WebSocketApi(cluster.ready["admin"][0], cluster.ready["gateway"], {"$default": mock("$context.apiId")})
    rule = {"priority": 1, "headers": [{"header": "X-Version", "valueGlob": "2"}], "apiId": api.id, "stage": "prod"}
    name = edge.domain(routingMode="ROUTING_RULE_ONLY", routingRules=[rule])
    with connect_over(edge.connect(name), name, additional_headers={"X-Version": "2"}) as client:
        assert call(client, "hello") == api.id
        edge.domain(name, mappings=[mapping(apis["a"])])
        assert call(client, "hello") == api.id
        cluster.cli("domain", "delete", name, "--yes")
        apis["a"].settle()
        assert error_message(client, "hello") == "Forbidden"


def test_a_new_certificate_serves_new_connections_and_open_ones_continue(edge, apis):
    name = edge.domain(mappings=[mapping(apis["a"])])
    renewed = edge.authority.issue(name)
    with edge.connect(name) as before:
        assert get(before, name).status == 200
        edge.apply(edge.certificate(name, renewed))
        with edge.connect(name) as after:
            assert after.getpeercert(True) == ssl.PEM_cert_to_DER_cert(renewed.pem) != before.getpeercert(True)
        assert get(before, name).status == 200
    assert outcome(lambda: edge.get(new_domain_name())) == "closed"


def test_a_security_policy_applies_to_the_handshake_and_to_each_request(edge, cluster):
    mappings = [mapping(Api.rest(cluster, **template("$context.tlsVersion $context.cipherSuite")))]
    default, modern = edge.domain(mappings=mappings), edge.domain(mappings=mappings, securityPolicy="SecurityPolicy_TLS13_1_3_2025_09")
    strict = edge.domain(mappings=mappings, securityPolicy="SecurityPolicy_TLS13_1_2_2021_06", endpointAccessMode="STRICT")
    tls12 = ["--tls-max", "1.2", "--ciphers", "ECDHE-ECDSA-AES128-GCM-SHA256"]
    assert edge.curl(default, *tls12) == "TLSv1.2 TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256 2 200"
    assert edge.curl(default, "--tls-max", "1.2", "--ciphers", "ECDHE-ECDSA-CHACHA20-POLY1305") == "failed"
    assert edge.curl(modern, *tls12) == "failed"
    assert edge.curl(modern, "--tls13-ciphers", "TLS_AES_256_GCM_SHA384") == "TLSv1.3 TLS_AES_256_GCM_SHA384 2 200"
    for version, expected in [(TLS_12, [421, 421]), (TLS_13, [200, 421])]:
        with edge.connect(default, edge.context(version=version)) as connection:
            assert [get(connection, host).status for host in (modern, strict)] == expected
    assert [edge.get(strict).status, edge.plain(strict).status, edge.plain(modern).status] == [200, 403, 200]


@contextlib.contextmanager
def separate_nodes(directory):
    """Yields a control node, a data node with a certificate file for default endpoints, and their `Edge`."""
    with contextlib.ExitStack() as stack:
        control = Node(stack, directory / "control", "control", "--development").start("--bootstrap", "--plaintext").wait_until_ready()
        https, fallback = free_address(), Identity(directory, "*.execute-api.localhost")
        flags = [f"--listen-https={https}", f"--tls-certificates={fallback.file}", f"--tls-keys={fallback.key_file}", "--cores=1"]
        data = Node(stack, directory / "data", "data", "--follow", control.urls["admin"], *flags).start().wait_until_ready()
        urls = {"admin": control.urls["admin"], "management": control.urls["http"], "gateway": data.urls["http"]}
        edge = Edge(Cluster({name: [url] for name, url in {**urls, "gatewayTls": f"https://{https}"}.items()}), directory)
        edge.authority.file.write_text(edge.authority.pem + fallback.pem)
        yield control, data, edge


def test_the_default_endpoint_uses_the_certificate_file_and_the_tls_settings_of_its_api(tmp_path):
    with separate_nodes(tmp_path) as (_, _, edge):
        settings = {"securityPolicy": "SecurityPolicy_TLS13_1_3_2025_09", "endpointAccessMode": "STRICT"}
        basic, strict = Api.rest(edge.cluster, **template("ok")), Api.rest(edge.cluster, **template("ok"), **settings)
        tls12 = edge.context(version=TLS_12)
        assert [edge.get(basic.host, "/prod", context=tls12).status, edge.get(strict.host, "/prod").status] == [200, 200]
        assert outcome(lambda: edge.get(strict.host, "/prod", context=tls12)) == "closed"
        with edge.connect(basic.host) as connection:
            assert get(connection, strict.host, "/prod").status == 421
        assert strict.get("/").status == 403
        assert edge.cluster.cli("route", "test", strict.id, "GET", "/", "--stage", "prod", "--as-client")["status"] == 200
        edge.apply(("DomainName", "bare.example.test", {"mappings": [mapping(strict)]}))
        assert edge.curl("bare.example.test", "--insecure") == "ok 2 200"
        # A client that sends no server name also gets the file, but no domain that requires a certificate.
        partners = edge.new_authority("partners")
        protected, alice = edge.domain(mappings=[mapping(basic)], trust={"certificates": partners.pem}), partners.issue("alice")
        nameless = ("127.0.0.1", "--insecure", "--cert", alice.file, "--key", alice.key_file, "-H")
        assert edge.curl(*nameless, "Host: bare.example.test") == "ok 2 200"
        assert edge.curl(*nameless, f"Host: {protected}") == '{"message":"Forbidden"} 2 403'


def test_a_data_node_restarts_without_the_control_plane_and_stores_no_readable_key(tmp_path):
    with separate_nodes(tmp_path) as (control, data, edge):
        partners = edge.new_authority("partners")
        name = edge.domain(mappings=[mapping(Api.rest(edge.cluster, **template("ok")))], trust={"certificates": partners.pem})
        server = edge.authority.issue(name)
        edge.apply(edge.certificate(name, server))

        def stored():
            content = b"".join(path.read_bytes() for path in data.directory.rglob("last-good.*"))
            assert server.pem.encode() in content
            return content

        assert b"PRIVATE KEY" not in eventually(stored) and server.key_pem.splitlines()[2].encode() not in stored()
        control.kill()
        data.kill()
        data.start().wait_until_ready()
        assert edge.get(name, context=edge.context(partners.issue("alice"))).status == 200
        assert outcome(lambda: edge.get(name)) == "closed"
        command = ["openssl", "s_client", "-connect", f"127.0.0.1:{edge.port}", "-servername", name]
        printed = subprocess.run(command, input="", capture_output=True, text=True, timeout=TIMEOUT, check=False).stdout
        assert server.pem in printed and "CA names\nO=Example, CN=partners" in printed.replace(" = ", "=")
