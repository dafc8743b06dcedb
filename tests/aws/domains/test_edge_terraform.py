"""OpenTofu manages all three API types with custom domains, certificates and a web ACL. Pebble issues one certificate."""

import contextlib
import ssl
import urllib.parse

import pytest
from cryptography import x509
from deployed import backend
from harness import start_cluster
from pebble import Pebble
from terraform_stack import OVERRIDES, PROVIDER_VERSIONS, Stack, find_tofu
from tls_support import Edge, outcome
from websocket_tls import connect_over
from websockets.exceptions import InvalidStatus

pytestmark = pytest.mark.slow

REST, PARTNERS, SOCKET, RULES = (f"{label}.example.test" for label in ("api", "partners", "socket", "rules"))


def write_wildcard(stack, edge):
    """Replaces the files of the imported certificate, and returns the certificate."""
    identity = edge.authority.issue("*.example.test")
    for name, text in [("wildcard.pem", identity.pem), ("wildcard.key", identity.key_pem), ("authority.pem", edge.authority.pem)]:
        (stack.directory / name).write_text(text)
    return identity.certificate


def ping(edge, value):
    """Returns the reply of the WebSocket API, or the status of its handshake."""
    try:
        with connect_over(edge.connect(SOCKET), SOCKET, additional_headers={"x-test": value}) as client:
            client.send("ping")
            return client.recv(30)
    except InvalidStatus as error:
        return error.response.status_code


def check_traffic(edge, contexts, wildcard, paths, words):
    """`words` are the values of `x-test` that the web ACL allows, blocks with its own response, and blocks in its rule group."""
    with edge.connect(SOCKET) as connection:
        assert x509.load_der_x509_certificate(connection.getpeercert(binary_form=True)) == wildcard
    for host, path in paths.items():
        responses = [edge.get(host, path, {"x-test": word, "x-version": "beta"}, contexts.get(host)) for word in words]
        assert [response.status for response in responses] == [200, 418, 403], host
        assert (responses[0].json(), responses[1].body) == ({"items": []}, b"no coffee")
        assert edge.get(host, f"{path}?q=%3Cscript%3Ealert(1)%3C/script%3E", {"x-version": "beta"}, contexts.get(host)).status == 403
    assert [ping(edge, word) for word in words] == ["pong", 418, 403]
    assert outcome(lambda: edge.get(PARTNERS, paths[PARTNERS])) == "closed"


@pytest.mark.parametrize("provider_version", PROVIDER_VERSIONS)
def test_the_stack_serves_https_and_each_apply_leaves_an_empty_plan(provider_version, tmp_path):
    tofu = find_tofu(provider_version)
    with contextlib.ExitStack() as resources:
        cluster = resources.enter_context(start_cluster(tmp_path / "dev.log", "--control-nodes", "3"))
        server, edge = resources.enter_context(backend({"items": []})), Edge(cluster, tmp_path)
        pebble = Pebble(resources, tmp_path, urllib.parse.urlsplit(cluster.gateway).port, edge.port, 86400)
        for name in (REST, "www.example.test"):
            pebble.resolve(name, "127.0.0.1")
        cluster.cli("account", "set", *pebble.flags())
        clients = edge.new_authority("clients")
        cluster.cli("trust-store", "create", "partners", "--certificates", clients.file, "--uri", "s3://stores/partners.pem")
        contexts = {REST: ssl.create_default_context(cafile=pebble.root), PARTNERS: edge.context(clients.issue("ann"))}

        endpoint = cluster.ready["management"][-1]
        stack = Stack(tofu, OVERRIDES / "edge", tmp_path / "stack", endpoint, TF_VAR_backend=f"http://{server.address}")
        has_rules = provider_version >= 6
        if has_rules:
            stack.override("edge_rules_v6.tf")

        def paths(rest, version):
            return {REST: rest, PARTNERS: f"/shop/{version}/orders"} | ({RULES: f"/{version}/pets"} if has_rules else {})

        wildcard = write_wildcard(stack, edge)
        stack.apply()
        stack.assert_empty_plan()
        check_traffic(edge, contexts, wildcard, paths("/pets", "v1"), ["espresso", "coffee", "SCAN"])

        (stack.directory / "terraform.tfvars").write_text("updated = true\n")
        cluster.cli("trust-store", "set", "partners", "--certificates", clients.file, "--truststore-version", "2")
        wildcard = write_wildcard(stack, edge)
        stack.apply()
        stack.assert_empty_plan()
        check_traffic(edge, contexts, wildcard, paths("/v2/pets", "v2"), ["coffee", "espresso", "probe"])

        stack.destroy()
        assert cluster.client("acm").list_certificates()["CertificateSummaryList"] == []
        assert cluster.client("apigateway").get_domain_names()["items"] == []
        assert cluster.client("wafv2").list_web_acls(Scope="REGIONAL")["WebACLs"] == []
