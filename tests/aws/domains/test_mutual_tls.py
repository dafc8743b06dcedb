"""Mutual TLS with clients and with backends."""

import contextlib
import json
import socket
import ssl
import subprocess
import threading
import types
import urllib.parse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from aggregate_support import run
from harness import SLUICE, eventually, start_cluster
from http_api_support import echo_backend
from lambda_support import unique
from streaming_support import Api, vpc_link
from tls_support import (
    DAY,
    TIMEOUT,
    Edge,
    Identity,
    certificate_id,
    get,
    mapping,
    outcome,
    template,
)
from websocket_support import WebSocketApi, call, http_proxy, mock, start_backend
from websocket_tls import connect_over
from websockets.exceptions import ConnectionClosed
from websockets.sync.client import connect
from websockets.sync.server import serve

VERSIONS = [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3]
SUBJECT = "$context.identity.clientCert.subjectDN"
REJECTED = 'sluice_handshakes_failed_total{kind="client_certificate"}'
HTTP2_BACKEND = """
const [cert, key] = process.argv.slice(1).map((path) => require('node:fs').readFileSync(path))
const server = require('node:http2').createSecureServer({ cert, key, requestCert: true, rejectUnauthorized: false }, (request, response) =>
  response.end(JSON.stringify(request.socket.getPeerCertificate().subject?.CN ?? 'nobody')))
server.listen(0, '127.0.0.1', () => console.log(server.address().port))
"""


@pytest.fixture(scope="module")
def edge(cluster, tmp_path_factory):
    return Edge(cluster, tmp_path_factory.mktemp("edge"))


@pytest.fixture(scope="module")
def partners(edge):
    return edge.new_authority("partners")


@pytest.fixture(scope="module")
def alice(partners):
    return partners.issue("alice")


@pytest.fixture(scope="module")
def mappings(cluster):
    return [mapping(Api.rest(cluster, **template(f"[{SUBJECT}]")))]


@pytest.fixture(scope="module")
def protected(edge, partners, mappings):
    return edge.domain(mappings=mappings, trust={"certificates": partners.pem})


def credentials(client):
    return "--cert", client.file, "--key", client.key_file


def set_trust(edge, domain, **spec):
    edge.apply(("TrustStore", certificate_id(domain), spec))


@pytest.mark.parametrize("version", VERSIONS)
def test_only_a_valid_certificate_of_a_trusted_issuer_is_accepted(edge, protected, partners, alice, version):
    assert edge.get(protected, context=edge.context(alice, version)).body == b"[O=Example,CN=alice]"
    before = edge.metric(REJECTED)
    impostor, expired = edge.new_authority("partners").issue("alice"), partners.issue("old", lifetime=-DAY)
    for client in [None, impostor, expired, alice.issue("minted"), Identity(edge.directory, "alice")]:
        assert outcome(lambda client=client: edge.get(protected, context=edge.context(client, version))) == "closed"
    edge.expect_metric(REJECTED, lambda count: count == before + 5)


def test_no_other_connection_reaches_a_protected_domain(edge, protected, mappings, alice):
    others = edge.new_authority("others")
    public, other = edge.domain(mappings=mappings), edge.domain(mappings=mappings, trust={"certificates": others.pem})
    spellings = [protected, protected.upper(), f"{protected}.", f"{protected}:443", f"{protected.upper()}.:1"]
    for server_name, client in [(public, None), (public, alice), (other, others.issue("bob"))]:
        with edge.connect(server_name, edge.context(client)) as connection:
            assert {get(connection, host).status for host in spellings} == {421}
            assert {get(connection, server_name, f"https://{host}/").status for host in spellings} == {421}
            assert get(connection, server_name).status == 200
    # HTTP/2 requests for another authority on one connection, as after connection coalescing.
    assert edge.curl(public, "-H", f"Host: {protected}").endswith(" 2 421")
    forged = {"X-Forwarded-Proto": "https", "X-Forwarded-Host": public}
    assert {edge.plain(host, headers=forged).status for host in spellings} == {403}
    assert edge.plain(protected, listener="private").status == 403
    assert edge.curl("127.0.0.1", "--insecure", "-H", f"Host: {protected}", *credentials(alice)) == "failed"
    assert edge.curl(f"{protected.upper()}.") == "failed"
    assert edge.curl(f"{protected.upper()}.", *credentials(alice)) == "[O=Example,CN=alice] 2 200"
    with edge.connect(protected, edge.context(alice)) as connection:
        assert get(connection, public).body == b"[]", "only the domain that verified a certificate shows it"


def test_a_wildcard_does_not_open_a_protected_name_below_it(edge, partners, mappings):
    parent = f"{unique('zone')}.example.test"
    edge.domain(f"*.{parent}", mappings=mappings)
    name = edge.domain(f"secure.{parent}", mappings=mappings, trust={"certificates": partners.pem})
    with edge.connect(f"open.{parent}") as connection:
        assert [get(connection, host).status for host in (f"other.{parent}", name, f"{name}.")] == [200, 421, 421]


@pytest.mark.parametrize("version", VERSIONS)
def test_a_session_resumes_only_with_its_domain_and_trust_store(edge, partners, mappings, alice, version):
    name, public = edge.domain(mappings=mappings), edge.domain(mappings=mappings)
    anonymous, trusted = edge.context(version=version), edge.context(alice, version)

    def attempt(server_name, context, session=None):
        """Returns the body, whether the session was resumed, and the new session."""
        try:
            with edge.connect(server_name, context, session) as connection:
                return get(connection, server_name).body, connection.session_reused, connection.session
        except (ssl.SSLError, ConnectionError):
            return "closed", False, None

    of_public, unprotected = attempt(public, anonymous)[2], attempt(name, anonymous)[2]
    assert attempt(name, anonymous, unprotected)[:2] == (b"[]", True)
    edge.domain(name, mappings=mappings, trust={"certificates": partners.pem})
    assert [attempt(name, anonymous, session)[0] for session in (of_public, unprotected)] == ["closed", "closed"]
    session = attempt(name, trusted)[2]
    assert attempt(name, trusted, session)[:2] == (b"[O=Example,CN=alice]", True)
    set_trust(edge, name, certificates=partners.pem, revocationLists=partners.revocation_list(alice))
    assert attempt(name, trusted, session)[0] == "closed"


def test_a_revocation_applies_to_open_connections(edge, partners, mappings, alice):
    branch = partners.issue("branch", is_ca=True)
    clients = [alice, partners.issue("bob"), branch.issue("carol")]
    certificates = partners.pem + branch.pem
    name = edge.domain(mappings=mappings, trust={"certificates": certificates})
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(edge.connect(name, edge.context(client))) for client in clients]

        def accepted():
            return [outcome(lambda connection=connection: get(connection, name)) == 200 for connection in connections]

        assert accepted() == [True, True, True]
        # The second list of one issuer counts too.
        lists = partners.revocation_list() + partners.revocation_list(alice)
        set_trust(edge, name, certificates=certificates, revocationLists=lists)
        assert accepted() == [False, True, True]
        set_trust(edge, name, certificates=certificates, revocationLists=lists + partners.revocation_list(branch))
        assert accepted() == [False, True, False]
    clients[2].file.write_text(clients[2].pem + branch.pem)
    assert [outcome(lambda client=client: edge.get(name, context=edge.context(client))) for client in clients] == ["closed", 200, "closed"]


def test_a_revocation_closes_a_web_socket_connection_and_runs_its_disconnect_route(edge, cluster, partners, alice):
    with start_backend() as backend:
        routes = {"$default": mock(SUBJECT), "$disconnect": http_proxy(backend.url)}
        api = WebSocketApi(cluster.ready["admin"][0], cluster.ready["gateway"], routes)
        name = edge.domain(mappings=[{"apiId": api.id, "stage": "prod"}], trust={"certificates": partners.pem})
        with connect_over(edge.connect(name, edge.context(alice)), name) as client:
            assert call(client, "who") == "O=Example,CN=alice"
            set_trust(edge, name, certificates=partners.pem, revocationLists=partners.revocation_list(alice))
            with pytest.raises(ConnectionClosed):
                client.recv(TIMEOUT)
        backend.expect_disconnects([1006])


def test_requiring_certificates_closes_web_socket_connections_of_other_transports(edge, cluster, partners):
    def echo(client):
        with contextlib.suppress(ConnectionClosed):
            for message in client:
                client.send(message)

    with contextlib.ExitStack() as stack:
        backend = stack.enter_context(serve(echo, "127.0.0.1", 0))
        threading.Thread(target=backend.serve_forever, daemon=True).start()
        uri = f"http://127.0.0.1:{backend.socket.getsockname()[1]}/"
        passthrough = Api.rest(cluster, {"/": {"type": "HTTP_PROXY", "httpMethod": "GET", "uri": uri, "webSocketPassthrough": True}})
        api = WebSocketApi(cluster.ready["admin"][0], cluster.ready["gateway"], {"$default": mock("ping")})
        both = [{"apiId": api.id, "stage": "prod", "basePath": "api"}, mapping(passthrough, "passthrough")]
        name, public = edge.domain(mappings=both), edge.domain(mappings=both)
        plain = ("127.0.0.1", urllib.parse.urlsplit(cluster.gateway).port)

        def open_all(host):
            transports = [
                lambda path: connect(f"ws://{host}{path}", sock=socket.create_connection(plain, TIMEOUT), open_timeout=TIMEOUT),
                lambda path: connect_over(edge.connect(public), host, path),
            ]
            return [stack.enter_context(transport(path)) for transport in transports for path in ("/api", "/passthrough")]

        closing, remaining = open_all(name), open_all(public)
        edge.domain(name, mappings=both, trust={"certificates": partners.pem})
        for client in closing:
            with pytest.raises(ConnectionClosed):
                client.recv(TIMEOUT)
        assert [call(client, "ping") for client in remaining] == ["ping"] * 4


def test_self_signed_certificates_and_those_of_aws_instructions_are_accepted(edge, partners, mappings, tmp_path):
    def sign_with_openssl(issuer):
        """Before OpenSSL 3.2, these commands write a certificate of X.509 version 1."""
        client = types.SimpleNamespace(file=tmp_path / unique("certificate"), key_file=tmp_path / unique("key"))
        command = ["openssl", "req", "-new", "-newkey", "rsa:2048", "-nodes", "-subj", "/C=US/CN=legacy", "-keyout", client.key_file]
        csr = subprocess.run(command, capture_output=True, check=True).stdout
        command = ["openssl", "x509", "-req", "-CA", issuer.file, "-CAkey", issuer.key_file, "-set_serial", "01", "-out", client.file]
        subprocess.run(command, input=csr, capture_output=True, check=True)
        return client

    pinned = Identity(edge.directory, "device")
    name = edge.domain(mappings=mappings, trust={"certificates": partners.pem + pinned.pem})
    cases = [(pinned, "[O=Example,CN=device] 2 200"), (sign_with_openssl(partners), "[C=US,CN=legacy] 2 200")]
    forgeries = [pinned.issue("minted"), sign_with_openssl(pinned), sign_with_openssl(edge.new_authority("partners"))]
    for client, expected in cases + [(client, "failed") for client in forgeries]:
        assert [edge.curl(name, "--tls-max", version, *credentials(client)) for version in ("1.2", "1.3")] == [expected] * 2


def test_events_mappings_and_logs_have_the_client_certificate(edge, cluster, partners, alice):
    def date(time):
        return f"{time:%b} {time.day:2} {time:%H:%M:%S %Y} GMT"

    function, certificate = edge.function(), alice.certificate
    expected = {
        "clientCertPem": alice.pem,
        "subjectDN": "O=Example,CN=alice",
        "issuerDN": "O=Example,CN=partners",
        "serialNumber": str(certificate.serial_number),
        "validity": {"notBefore": date(certificate.not_valid_before_utc), "notAfter": date(certificate.not_valid_after_utc)},
    }
    authorizer = {"type": "REQUEST", "authorizerUri": function, "identitySource": SUBJECT[1:]}
    with echo_backend() as backend:
        header = {"integration.request.header.x-client": SUBJECT[1:]}
        integrations = {
            "/event": {"type": "AWS_PROXY", "httpMethod": "POST", "uri": function},
            "/proxy": {"type": "HTTP_PROXY", "httpMethod": "GET", "uri": backend, "requestParameters": header},
        }
        line = {"id": "$context.requestId", "client": f"{SUBJECT} $context.tlsVersion $context.customDomain.basePathMatched"}
        stage = {"accessLogSettings": {"format": json.dumps(line)}}
        method = {"authorizationType": "CUSTOM", "authorizer": "subject"}
        rest = Api.rest(cluster, integrations, stage, method, authorizers={"subject": authorizer})
        http = Api.http(cluster, {"$default": {"integrationType": "AWS_PROXY", "integrationUri": function, "payloadFormatVersion": "2.0"}})
        name = edge.domain(mappings=[mapping(rest, "rest"), mapping(http, "http")], trust={"certificates": partners.pem})
        with edge.connect(name, edge.context(alice)) as connection:
            context = get(connection, name, "/rest/event").json()["requestContext"]
            assert (context["identity"]["clientCert"], context["authorizer"]["principalId"]) == (expected, expected["subjectDN"])
            assert get(connection, name, "/http").json()["requestContext"]["authentication"] == {"clientCert": expected}
            assert get(connection, name, "/rest/proxy", {"x-client": "forged"}).json()["headers"]["x-client"] == [expected["subjectDN"]]

    def is_logged():
        command = [SLUICE, "--control", cluster.ready["admin"][0], "logs", "query", rest.id]
        printed = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT, check=True).stdout
        assert json.dumps({"id": context["requestId"], "client": "O=Example,CN=alice TLSv1.3 rest"}) in printed

    eventually(is_logged)


def test_other_endpoints_do_not_share_the_cache_of_a_protected_domain(edge, cluster, partners, alice):
    with echo_backend() as backend:
        stage = {"cacheClusterEnabled": True, "methodSettings": {"*/*": {"cachingEnabled": True}}}
        api = Api.rest(cluster, {"/": {"type": "HTTP_PROXY", "httpMethod": "GET", "uri": backend}}, stage)
        name = edge.domain(mappings=[mapping(api)], trust={"certificates": partners.pem})
        public = edge.domain(mappings=[mapping(api)])
        responses = [edge.get(name, context=edge.context(alice)) for _ in range(2)] + [edge.get(public), api.get("/")]
        assert [response.json()["count"] for response in responses] == [1, 1, 2, 2]


def common_name(connection):
    subject = (connection.getpeercert() or {}).get("subject", [[("commonName", "nobody")]])
    return subject[-1][0][1]


class WhoAmI(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        self.server.peers.add(self.client_address)
        body = json.dumps(common_name(self.connection)).encode()
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


@contextlib.contextmanager
def identifying_backends(server, clients):
    """Yields an HTTP/1.1 server, and the ports of an HTTP/2 and a WebSocket server. Each names its client."""
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=clients.file)
    context.verify_mode, context.verify_flags = ssl.CERT_OPTIONAL, ssl.VERIFY_DEFAULT
    context.load_cert_chain(server.file, server.key_file)
    with contextlib.ExitStack() as stack:
        http1 = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), WhoAmI))
        http1.socket, http1.peers = context.wrap_socket(http1.socket, server_side=True), set()
        threading.Thread(target=http1.serve_forever, args=(0.01,), daemon=True).start()
        stack.callback(http1.shutdown)
        sockets = stack.enter_context(serve(lambda client: client.send(common_name(client.socket)), "127.0.0.1", 0, ssl=context))
        threading.Thread(target=sockets.serve_forever, daemon=True).start()
        http2 = stack.enter_context(subprocess.Popen(["node", "-e", HTTP2_BACKEND, server.file, server.key_file], stdout=subprocess.PIPE))
        stack.callback(http2.kill)
        yield http1, int(http2.stdout.readline()), sockets.socket.getsockname()[1]


def test_each_stage_presents_its_own_certificate_to_a_shared_backend(edge, cluster, partners):
    def client_certificate(identifier, name):
        identity = partners.issue(name)
        edge.apply(("ClientCertificate", identifier, {"pemEncodedCertificate": identity.pem, "privateKey": identity.key_pem}))
        return {"clientCertificateId": identifier}

    def proxy(port, **members):
        tls = {"insecureSkipVerification": True}
        return {"type": "HTTP_PROXY", "httpMethod": "GET", "uri": f"https://localhost:{port}/", "tlsConfig": tls, **members}

    def seen(api):
        names = {api.get(path).json() for path in ("/http1", "/http2", "/link") for _ in range(3)}
        names.add(api.get("/aggregate").json()["backend"])
        with connect(f"ws://{api.host}/prod/socket", sock=WebSocketApi.socket(types.SimpleNamespace(gateways=[cluster.gateway]))) as client:
            return names | {client.recv(TIMEOUT)}

    with identifying_backends(Identity(edge.directory, "localhost"), partners) as (http1, http2, sockets):
        integrations = {
            "/http1": proxy(http1.server_port),
            "/http2": proxy(http2, backendProtocol="HTTP2"),
            "/link": proxy(http1.server_port, **vpc_link(cluster, http1.server_port)),
            "/aggregate": {"type": "AGGREGATE", "aggregation": {"calls": [{"name": "backend", **proxy(http1.server_port), "type": "HTTP"}]}},
            "/socket": proxy(sockets, webSocketPassthrough=True),
        }
        first, second = unique("first"), unique("second")
        stages = [client_certificate(first, "one"), {}, client_certificate(second, "two")]
        apis = [Api.rest(cluster, integrations, stage) for stage in stages]
        assert [seen(api) for api in apis * 2] == [{"one"}, {"nobody"}, {"two"}] * 2
        assert len(http1.peers) < 36, "connections are reused"
        client_certificate(first, "renewed")
        assert seen(apis[0]) == {"renewed"}
        test = ("route", "test", apis[0].id, "GET", "/http1")
        for options, expected in [((), "nobody"), (("--stage", "prod"), "renewed"), (("--client-certificate", second), "two")]:
            assert json.loads(cluster.cli(*test, *options)["body"]) == expected


@contextlib.contextmanager
def tls_backend(server, clients=None, version=ssl.TLSVersion.TLSv1_3):
    """Yields the integration of a backend. With `clients`, it requires a certificate from that authority."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.maximum_version = version
    context.load_cert_chain(server.file, server.key_file)
    if clients:
        context.load_verify_locations(clients.file)
        context.verify_mode = ssl.CERT_REQUIRED
    with ThreadingHTTPServer(("127.0.0.1", 0), WhoAmI) as backend:
        backend.socket, backend.peers = context.wrap_socket(backend.socket, server_side=True), set()
        threading.Thread(target=backend.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield {"type": "HTTP_PROXY", "httpMethod": "GET", "uri": f"https://localhost:{backend.server_port}/"}
        finally:
            backend.shutdown()


@pytest.mark.parametrize("version", VERSIONS)
def test_a_tls_failure_says_which_side_rejected_what(edge, cluster, partners, version):
    untrusted = cluster.cli("client-certificate", "create")["id"]
    with tls_backend(Identity(edge.directory, "localhost"), partners, version) as verified:
        unverified = verified | {"tlsConfig": {"insecureSkipVerification": True}}
        for integration, stage, expected in [
            (verified, {}, "the gateway rejected the backend's certificate"),
            (unverified, {}, "set the stage's clientCertificateId"),
            (unverified, {"clientCertificateId": untrusted}, "the backend does not trust the gateway's client certificate"),
        ]:
            request_id = Api.rest(cluster, {"/": integration}, stage).get("/").headers["x-amzn-RequestId"]

            def is_explained(request_id=request_id, expected=expected):
                assert expected in run(cluster, "logs", "request", request_id).stdout

            eventually(is_explained)


@pytest.mark.parametrize("from_environment", [False, True])
def test_a_development_cluster_trusts_a_private_backend_authority(tmp_path, monkeypatch, from_environment):
    server = Identity(tmp_path, "localhost")
    if from_environment:
        monkeypatch.setenv("SLUICE_BACKEND__CA_FILE", str(server.file))
    flags = ["--processes"] if from_environment else ["--backend-ca-file", server.file]
    with start_cluster(tmp_path / "dev.log", *flags) as cluster, tls_backend(server) as integration:
        assert Api.rest(cluster, {"/": integration}).get("/").json() == "nobody"
