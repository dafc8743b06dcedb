"""The chain rules and versions of trust stores."""

import contextlib
import json

import pytest
from aggregate_support import run
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from daemons import Node, free_address
from harness import error_of
from lambda_support import unique
from streaming_support import Api
from tls_support import (
    DAY,
    PEM,
    Edge,
    Identity,
    certificate_id,
    get,
    mapping,
    new_domain_name,
    outcome,
    template,
)


@pytest.fixture(scope="module")
def edge(cluster, tmp_path_factory):
    return Edge(cluster, tmp_path_factory.mktemp("edge"))


@pytest.fixture(scope="module")
def protect(edge, cluster):
    """Creates a domain whose trust store has these authorities."""
    mappings = [mapping(Api.rest(cluster, **template("ok")))]
    return lambda *authorities, **spec: edge.domain(mappings=mappings, trust={"certificates": "".join(one.pem for one in authorities), **spec})


def s3_uri():
    return f"s3://stores/{unique('store')}.pem"


def client_of(edge, authority):
    """Returns the context of a client that sends its whole chain."""
    client = authority.issue("client")
    while authority:
        client.file.write_text(client.file.read_text() + authority.pem)
        authority = authority.issuer
    return edge.context(client)


def accepted(edge, domain, *authorities):
    return [outcome(lambda one=one: edge.get(domain, context=client_of(edge, one))) == 200 for one in authorities]


def test_a_store_with_an_s3_uri_builds_chains_from_its_own_certificates(edge, protect):
    chain = [edge.new_authority("root")]
    for depth in range(4):
        chain.append(chain[-1].issue(f"level {depth}", is_ca=True))
    staff, namesake = chain[0].issue("staff", is_ca=True), chain[0].issue("level 0", is_ca=True)
    assert accepted(edge, protect(*chain, uri=s3_uri()), *chain, staff, namesake) == [True] * 4 + [False] * 3
    assert accepted(edge, protect(*chain), *chain, staff, namesake) == [True] * 7
    assert accepted(edge, protect(chain[1], uri=s3_uri()), chain[1]) == [False], "the root is required"
    assert accepted(edge, protect(chain[1]), chain[1]) == [True]


def test_a_change_of_the_rule_applies_to_open_connections_and_sessions(edge, cluster, protect):
    root = edge.new_authority("root")
    domain = protect(root, uri=s3_uri(), chainSource="STORE_AND_CLIENT")
    context = client_of(edge, root.issue("staff", is_ca=True))
    with edge.connect(domain, context) as connection:
        assert get(connection, domain).status == 200
        session = connection.session
        cluster.cli("trust-store", "set", certificate_id(domain), "--chain-source", "STORE")
        Api.settle(edge)
        assert outcome(lambda: get(connection, domain)) in (403, "closed")
    with edge.connect(domain, context, session) as connection:
        assert outcome(lambda: get(connection, domain)) == "closed"


def test_the_rule_is_shown_and_changes_only_on_request(edge, cluster):
    root, name = edge.new_authority("root"), unique("store")

    def store(verb, *flags):
        result = cluster.cli("trust-store", verb, name, *flags)
        return result["chainSource"], [warning["code"] for warning in result.get("diagnostics", [])]

    assert store("create", "--certificates", root.file) == ("STORE_AND_CLIENT", [])
    assert store("set", "--uri", s3_uri()) == ("STORE_AND_CLIENT", ["client-intermediates"])
    exported = run(cluster, "get", "TrustStore", name).stdout
    assert store("set", "--chain-source", "store") == ("STORE", [])
    edge.apply(("TrustStore", name, {"certificates": root.pem}))
    assert store("set", "--certificates", root.issue("branch", is_ca=True).file) == ("STORE", ["incomplete-chain"])
    assert store("set", "--chain-source", "STORE_AND_CLIENT") == ("STORE_AND_CLIENT", ["protection-removed"])
    assert "STORE_AND_CLIENT" in run(cluster, "trust-store", "list").stdout
    cluster.cli("trust-store", "delete", name, "--yes")
    assert "chainSource" in run(cluster, "apply", "-f", "-", stdin=exported.replace("STORE_AND_CLIENT", "ANY")).stderr
    assert run(cluster, "apply", "-f", "-", stdin=exported).returncode == 0
    assert store("get") == ("STORE_AND_CLIENT", [])


@pytest.mark.parametrize("has_uri", [False, True])
def test_a_root_admits_clients_only_within_its_validity_period(edge, protect, has_uri):
    current, expired = edge.new_authority("current"), Identity(edge.directory, "expired", is_ca=True, lifetime=-DAY)
    branch = expired.issue("branch", is_ca=True)
    domain = protect(current, expired, branch, **({"uri": s3_uri()} if has_uri else {}))
    assert accepted(edge, domain, current, expired, branch) == [True, False, False]
    # The root is renewed with the same key.
    expiry = expired.certificate.not_valid_after_utc
    for start, is_valid in [(expiry + 2 * DAY, False), (expiry, True)]:
        builder = x509.CertificateBuilder(expired.subject, expired.subject, expired.key.public_key(), 2, start, start + 30 * DAY)
        renewed = builder.add_extension(x509.BasicConstraints(True, None), critical=True).sign(expired.key, hashes.SHA256())
        edge.apply(("TrustStore", certificate_id(domain), {"certificates": expired.pem + branch.pem + renewed.public_bytes(PEM).decode()}))
        assert accepted(edge, domain, expired, branch) == [is_valid] * 2


def test_a_domain_can_select_only_the_loaded_version(edge, cluster):
    root, name, uri, other_uri = edge.new_authority("root"), new_domain_name(), s3_uri(), s3_uri()
    v1, v2 = cluster.client("apigateway"), cluster.client("apigatewayv2")

    def store(version):
        return "TrustStore", name, {"certificates": root.pem, "uri": uri, "tags": {"truststoreVersion": version}}

    def domain(version, **spec):
        return "DomainName", name, {"mutualTlsAuthentication": {"truststoreUri": uri, "truststoreVersion": version}, **spec}

    def apply_error(kind, name, spec):
        return run(cluster, "apply", "-f", "-", stdin=json.dumps({"kind": kind, "name": name, "spec": spec})).stderr

    edge.apply(store("1"), ("TrustStore", unique("other"), {"certificates": root.pem, "uri": other_uri}))
    errors = [
        error_of(v1.create_domain_name, domainName=name, **domain("2")[2])[2],
        error_of(v2.create_domain_name, DomainName=name, MutualTlsAuthentication={"TruststoreUri": uri, "TruststoreVersion": "2"})[2],
        apply_error(*domain("2")),
    ]
    edge.apply(domain("1"))
    errors.append(apply_error(*domain("2")))
    edge.apply(domain("2"), store("2"))
    errors.append(error_of(v2.update_domain_name, DomainName=name, MutualTlsAuthentication={"TruststoreUri": other_uri})[2])
    assert all("--truststore-version 2" in error for error in errors), errors
    # An earlier selection does not block other changes.
    edge.apply(store("3"), domain("2", tags={"team": "a"}))


def test_a_cluster_at_feature_level_2_warns_of_its_rule_and_rejects_newer_settings(edge, tmp_path):
    with contextlib.ExitStack() as stack:
        node = Node(stack, tmp_path / "control", "control", "--development", "--max-feature-level=2")
        node.start("--bootstrap", "--plaintext").wait_until_ready()
        created = node.cli("trust-store", "create", "old", "--certificates", edge.authority.file, "--uri", s3_uri())
        assert (created["chainSource"], created["diagnostics"][0]["code"]) == ("STORE_AND_CLIENT", "client-intermediates")
        node.cli("trust-store", "set", "old", "--chain-source", "STORE_AND_CLIENT")
        profile = ("--acme-directory", f"https://{free_address()}/dir", "--acme-accept-terms", "--acme-profile", "shortlived")
        for command in [
            ("trust-store", "set", "old", "--chain-source", "STORE"),
            ("account", "set", *profile),
            ("certificate", "request", "a.example.test", *profile),
        ]:
            with pytest.raises(AssertionError, match="level 3"):
                node.cli(*command)
