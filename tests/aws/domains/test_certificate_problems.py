"""Certificates and trust stores in `sluice cluster problems`."""

import json

from aggregate_support import run
from daemons import free_address
from harness import eventually
from lambda_support import unique
from tls_support import DAY, Edge, Identity


def problems(cluster, name):
    """Returns the kind of object, the code and the severity of each problem of the objects with this name."""
    items = json.loads(run(cluster, "-o", "json", "cluster", "problems").stdout)["items"]
    return {(item["at"].rsplit(" ", 1)[0], item["code"], item["severity"]) for item in items if name in item["at"]}


def test_expiry_is_listed_until_the_certificates_are_replaced(cluster, tmp_path):
    edge, name = Edge(cluster, tmp_path), unique("expiry")

    def store(lifetime):
        branch = edge.authority.issue("branch", is_ca=True, lifetime=lifetime)
        server, client = branch.issue("a.example.test"), edge.authority.issue("gateway", lifetime=lifetime)
        edge.apply(
            ("Certificate", name, {"certificate": server.pem, "certificateChain": branch.pem, "privateKey": server.key_pem}),
            ("ClientCertificate", name, {"pemEncodedCertificate": client.pem, "privateKey": client.key_pem}),
            ("TrustStore", name, {"certificates": branch.pem}),
        )

    store(13 * DAY)
    assert problems(cluster, name) == {(kind, "certificate-expiring", "warning") for kind in ("certificate", "client certificate", "trust store")}
    store(15 * DAY)
    assert not problems(cluster, name)


def test_a_trust_store_that_rejects_clients_is_an_error_once_a_domain_uses_it(cluster, tmp_path):
    edge, name = Edge(cluster, tmp_path), unique("store")
    expired, branch = Identity(tmp_path, "old", is_ca=True, lifetime=-DAY), edge.authority.issue("branch", is_ca=True)
    spec = {"certificates": expired.pem + branch.pem, "revocationLists": branch.revocation_list(lifetime=-DAY / 2), "chainSource": "STORE"}
    edge.apply(("TrustStore", name, spec | {"tags": {"truststoreVersion": "1"}}))
    assert {severity for *_, severity in problems(cluster, name)} == {"warning"}
    edge.domain(f"{name}.example.test", mutualTlsAuthentication={"truststoreUri": name, "truststoreVersion": "1"})
    edge.apply(("TrustStore", name, spec | {"tags": {"truststoreVersion": "2"}}))
    assert problems(cluster, name) == {
        ("trust store", "certificate-expired", "error"),
        ("trust store", "incomplete-chain", "error"),
        ("trust store", "outdated-crl", "warning"),
        ("domain", "version-not-loaded", "warning"),
    }


def test_a_failed_order_is_an_error_for_a_domain_without_a_certificate(cluster):
    name = f"{unique('acme')}.example.test"
    cluster.cli("domain", "create", name, "--acme", "--acme-directory", f"https://{free_address()}/dir", "--acme-accept-terms", "--wait=false")

    def is_listed():
        assert problems(cluster, name) == {("certificate", "acme-failed", "error")}

    eventually(is_listed)
    for kind in ("domain", "certificate"):
        cluster.cli(kind, "delete", name, "--yes")
    assert not problems(cluster, name)
