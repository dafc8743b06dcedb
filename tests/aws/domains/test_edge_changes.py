"""Changes to certificates, trust stores, domains and web ACLs: what they retain, and their warnings and errors."""

import json

import pytest
from aggregate_support import apply, run
from daemons import free_address
from harness import error_of
from lambda_support import unique
from tls_support import Identity

ACL = {"defaultAction": {"Allow": {}}}


@pytest.fixture
def root(tmp_path):
    return Identity(tmp_path, "root", is_ca=True)


@pytest.fixture
def name():
    return unique("change")


@pytest.fixture
def api_id(cluster, name):
    """An HTTP API with the stages `a` and `b`."""
    created = cluster.cli("api", "create", name, "--protocol", "http")["id"]
    for stage in ("a", "b"):
        cluster.cli("stage", "create", name, stage)
    return created


def succeeds(cluster, *arguments, stdin=None):
    """Returns the text output, with its warnings."""
    done = run(cluster, *arguments, stdin=stdin)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + done.stderr


def fails(cluster, *arguments, stdin=None):
    done = run(cluster, *arguments, stdin=stdin)
    assert done.returncode != 0, done.stdout
    return done.stderr


def codes(result):
    return [warning["code"] for warning in result.get("diagnostics", [])]


def applied(cluster, kind, name, spec):
    """Applies a document and returns its warnings, which `diff` must show as well."""
    preview = run(cluster, "diff", "-f", "-", stdin=json.dumps({"kind": kind, "name": name, "spec": spec}))
    done = apply(cluster, kind, name, spec)
    assert done.returncode == 0, done.stderr
    warnings = [line for line in done.stderr.splitlines() if line.startswith("warning:")]
    assert all(warning in preview.stdout + preview.stderr for warning in warnings)
    return "\n".join(warnings)


def write(directory, text):
    path = directory / unique("file")
    path.write_text(text)
    return path


def test_a_revocation_list_replaces_only_that_of_its_issuer(cluster, root, name, tmp_path):
    other = Identity(tmp_path, "other", is_ca=True)
    alice, bob = root.issue("alice"), root.issue("bob")
    first, second, foreign = root.revocation_list(alice), root.revocation_list(alice, bob), other.revocation_list(other.issue("eve"))
    cluster.cli("trust-store", "create", name, "--certificates", root.file, "--certificates", other.file, "--crl", write(tmp_path, first))

    def change(*flags):
        result = cluster.cli("trust-store", "set", name, *flags)
        return result.get("revocationLists"), codes(result)

    assert change("--crl", write(tmp_path, foreign)) == (first + foreign, [])
    assert change("--crl", write(tmp_path, second)) == (foreign + second, [])
    assert succeeds(cluster, "trust-store", "set", name, "--crl", write(tmp_path, foreign)).startswith("unchanged")
    shown = dict(line.split(maxsplit=1) for line in succeeds(cluster, "trust-store", "get", name).splitlines())
    assert (shown["revocationLists[1].issuer"], shown["revocationLists[1].revokedCertificates"]) == ("O=Example, CN=root", "2")
    assert shown["revocationLists[1].nextUpdate"].startswith("20")
    assert "expected a revocation list" in fails(cluster, "trust-store", "set", name, "--crl", root.file)
    assert "has no revocation list" in fails(cluster, "trust-store", "set", name, "--remove-crl", "CN=absent")

    older = succeeds(cluster, "trust-store", "set", name, "--crl", write(tmp_path, first))
    assert 'drops the revocation of 1 certificate issued by "O=Example, CN=root"' in older
    assert change("--remove-crl", "O=Example, CN=other") == (first, ["revocation-removed"])
    assert change("--crl", "none", "--crl", write(tmp_path, foreign)) == (foreign, ["revocation-removed"])

    domain, without_lists = f"{name}.example.test", {"certificates": root.pem + other.pem}
    assert applied(cluster, "TrustStore", f"{name}-2", without_lists) == ""
    cluster.cli("domain", "create", domain, "--trust-store", name)
    assert codes(cluster.cli("domain", "set", domain, "--trust-store", f"{name}-2")) == ["revocation-removed"]
    assert "[revocation-removed]" in applied(cluster, "TrustStore", name, without_lists)


def test_a_renewed_certificate_retains_a_chain_that_fits(cluster, root, name):
    middle = root.issue("middle", is_ca=True)

    def renew(issuer, *flags):
        leaf = issuer.issue("renewed.example.test")
        result = cluster.cli("certificate", "import", name, "--certificate", leaf.file, "--private-key", leaf.key_file, *flags)
        return result.get("certificateChain"), codes(result)

    assert renew(middle, "--chain", middle.file) == (middle.pem, [])
    assert renew(middle) == (middle.pem, [])
    leaf = middle.issue("renewed.example.test")
    assert applied(cluster, "Certificate", name, {"certificate": leaf.pem, "privateKey": leaf.key_pem}) == ""
    assert cluster.cli("certificate", "get", name)["certificateChain"] == middle.pem
    assert renew(middle, "--chain", "none") == (None, ["missing-chain"])
    renew(middle, "--chain", middle.file)
    assert renew(root.issue("middle", is_ca=True)) == (None, ["missing-chain"])
    own = Identity(root.directory, "own.example.test")
    assert codes(cluster.cli("certificate", "import", name, "--certificate", own.file, "--private-key", own.key_file)) == []

    for chain in (middle.pem, ""):
        leaf = middle.issue("gateway")
        succeeds(cluster, "client-certificate", "import", name, "--certificate", "-", stdin=leaf.pem + chain + leaf.key_pem)
        assert cluster.cli("client-certificate", "get", name)["pemEncodedCertificate"] == leaf.pem + middle.pem
    for command in ("certificate", "client-certificate"):
        importing = (command, "import", name, "--certificate", middle.issue("new.example.test").file)
        assert "--private-key: no new key was given, so the stored key was used" in fails(cluster, *importing)
        assert "stored key" not in fails(cluster, *importing, "--private-key", root.key_file)


def test_removing_a_protection_causes_a_warning(cluster, root, name):
    domain, mutual_tls = f"{name}.example.test", {"mutualTlsAuthentication": {"truststoreUri": name}}
    for kind, spec in [("TrustStore", {"certificates": root.pem}), ("WebAcl", ACL), ("ClientCertificate", {})]:
        applied(cluster, kind, name, spec)
    assert applied(cluster, "DomainName", domain, mutual_tls) == ""
    assert "turns off mutual TLS" in applied(cluster, "DomainName", domain, {})
    assert applied(cluster, "DomainName", domain, {}) == ""
    applied(cluster, "DomainName", domain, mutual_tls)
    assert codes(cluster.cli("domain", "set", domain, "--trust-store", "none")) == ["protection-removed"]

    protected = {"stages": {"prod": {"webAclArn": name, "clientCertificateId": name}}}
    assert applied(cluster, "HttpApi", name, protected) == ""
    warnings = applied(cluster, "HttpApi", name, {"stages": {"prod": {}}})
    assert "removes the web ACL from stage prod" in warnings and "removes the client certificate from stage prod" in warnings
    applied(cluster, "HttpApi", name, protected)
    assert codes(cluster.cli("stage", "set", name, "prod", "description=same")) == []
    assert codes(cluster.cli("waf", "disassociate", name, "prod")) == ["protection-removed"]
    assert codes(cluster.cli("stage", "set", name, "prod", "clientCertificateId-")) == ["protection-removed"]


def test_mutual_tls_warns_of_every_other_way_to_the_stage(cluster, root, name, api_id):
    cluster.cli("trust-store", "create", name, "--certificates", root.file)
    secure, same, every, unrelated = (f"{label}.{name}.example.test" for label in ("secure", "same", "every", "unrelated"))
    for domain, stage in [(secure, ["a"]), (same, ["a"]), (every, []), (unrelated, ["b"])]:
        cluster.cli("domain", "create", domain)
        assert codes(cluster.cli("domain", "map", domain, name, *stage)) == []
    output = succeeds(cluster, "domain", "set", secure, "--trust-store", name)
    assert f"requires a client certificate at {secure}, but not at {every}, {same} [" in output
    command = f"api set {api_id} disableExecuteApiEndpoint=true"
    assert f"`sluice {command}`" in output
    cluster.cli(*command.split())
    assert codes(cluster.cli("domain", "set", secure, "--access-mode", "STRICT")) == []
    assert f"but not at {unrelated} [" in succeeds(cluster, "domain", "rule", "add", unrelated, name, "a", "--priority", "1")
    assert codes(cluster.cli("domain", "set", same, "--trust-store", name)) == ["unprotected-domain"]


def test_a_failed_acme_order_can_be_repeated_and_outlives_its_domain_with_a_warning(cluster, root, name):
    domain, plain = f"{name}.example.test", f"plain.{name}.example.test"
    create, directory = ("domain", "create", domain, "--acme"), f"https://{free_address()}/dir"
    for flags in [("--acme-directory", directory, "--acme-accept-terms"), (), ("--acme-ca-file", root.file)]:
        assert "is not issued yet" in fails(cluster, *create, *flags)
    issuer = cluster.cli("certificate", "get", domain)["acme"]["issuer"]
    assert issuer == {"directoryUrl": directory, "termsOfServiceAgreed": True, "caCertificates": root.pem}
    cluster.cli("domain", "create", plain)
    assert f"`sluice certificate request {plain}`" in fails(cluster, "domain", "create", plain, "--acme")
    assert "also pass --acme-directory" in fails(cluster, "account", "set", "--acme-ca-file", root.file)
    assert f"`sluice certificate delete {domain}`" in succeeds(cluster, "domain", "delete", domain, "--yes")
    assert codes(cluster.cli("domain", "delete", plain, "--yes")) == []
    cluster.cli("certificate", "delete", domain, "--yes")


def test_errors_name_flags_and_repeated_commands_report_no_change(cluster, name, api_id):
    domain = f"*.{name}.example.test"
    acme = ("--acme", "--acme-directory", f"https://{free_address()}/dir", "--acme-accept-terms")
    assert fails(cluster, "domain", "create", domain, *acme).startswith("error: DOMAIN: cannot obtain")
    cluster.cli("domain", "create", domain, "--routing-mode", "API_MAPPING_ONLY")
    assert f"`sluice domain get '{domain}'`" in fails(cluster, "domain", "unmap", domain)
    assert f"`sluice domain rule list '{domain}'`" in fails(cluster, "domain", "rule", "delete", domain, "1")
    assert fails(cluster, "domain", "map", domain, name, "a", "--base-path", "a b").startswith("error: --base-path: ")
    assert "with --routing-mode ROUTING_RULE_THEN" in succeeds(cluster, "domain", "rule", "add", domain, name, "a", "--priority", "1")
    cluster.cli("waf", "create", name, "--managed", "AWSManagedRulesCommonRuleSet")
    for command in [("domain", "map", domain, api_id, "a"), ("waf", "set", name, "-f", "-"), ("waf", "associate", name, api_id, "a")]:
        assert [succeeds(cluster, *command, stdin=json.dumps(ACL)).split()[0] for _ in range(2)] == ["changed", "unchanged"]


def test_waf_errors_point_to_the_mistake(cluster, name, tmp_path):
    assert "use 10.0.0.0/8 for the range, or 10.0.0.5/32" in fails(cluster, "waf", "ip-set", "create", name, "10.0.0.5/8")
    wafv2 = cluster.client("wafv2")
    ip_set = {"Name": name, "Scope": "REGIONAL", "IPAddressVersion": "IPV6", "Addresses": ["2001:db8::1/32"]}
    assert error_of(wafv2.create_ip_set, **ip_set)[1] == "WAFInvalidParameterException"
    for misspelled in ("AWSManagedRulesComonRuleSet", "AWSManagedRuleCommonRuleSet"):
        assert "did you mean `AWSManagedRulesCommonRuleSet`" in fails(cluster, "waf", "create", name, "--managed", misspelled)
    assert "did you mean" not in fails(cluster, "waf", "create", name, "--managed", "AWSManagedRulesWindowsRuleSet")
    for statement, field in [({"Limit": 10, "AggregateKeyTyp": "IP"}, "AggregateKeyTyp"), ({"Limit": 10, "AggregateKeyType": "X"}, "AggregateKeyType")]:
        rules = {"Rules": [{"Name": "rate", "Priority": 1, "Statement": {"RateBasedStatement": statement}, "Action": {"Block": {}}}]}
        for command, document in [(("waf",), rules | ACL), (("waf", "rule-group"), rules)]:
            path = write(tmp_path, json.dumps(document))
            assert f"error: {path}: Rules[0].Statement.RateBasedStatement.{field}: " in fails(cluster, *command, "create", name, "-f", path)
    sample = {"WebAclArn": "arn:aws:wafv2:us-east-1:0:a", "RuleMetricName": "a", "TimeWindow": {"StartTime": 0, "EndTime": 1}, "MaxItems": 1}
    assert "sluice logs request" in error_of(wafv2.get_sampled_requests, Scope="REGIONAL", **sample)[2]
