"""Web ACLs as AWS exports them, address lists, and IP sets and revocation lists of the documented sizes."""

import contextlib
import datetime
import json

import boto3
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from edge_support import REGIONAL, create_web_acl, deploy, key_of
from harness import eventually, start_cluster
from lambda_support import unique
from tls_support import DAY, Edge, certificate_id, outcome
from waf_support import WafCluster

BLOCK = {"Action": {"Block": {}}}
LOAD_BALANCER = {"OnSourceDDoSProtectionConfig": {"ALBLowReputationMode": "ACTIVE_UNDER_DDOS"}}
ARN = {"ARN": "arn:aws:wafv2:us-east-1:111111111111:regional/webacl/a/1"}


@pytest.fixture(scope="module")
def waf(tmp_path_factory):
    with contextlib.ExitStack() as stack:
        yield WafCluster(stack, tmp_path_factory.mktemp("waf"))


def exported(search, **members):
    statement = {"ByteMatchStatement": {"SearchString": search, "FieldToMatch": {"UriPath": {}}, "PositionalConstraint": "CONTAINS"}}
    return {"DefaultAction": {"Allow": {}}, "Rules": [{"Name": "a", "Priority": 0, "Statement": statement, **BLOCK}], **members}


@pytest.mark.parametrize(
    ("document", "flags", "searched", "warns"),
    [
        (exported("L2FkbWlu", **ARN), [], "/admin", True),
        (exported("L2FkbWlu"), [], "L2FkbWlu", True),
        (exported("anon", **ARN), [], "anon", True),
        (exported("L2FkbWlu", **ARN), ["--search-strings", "text"], "L2FkbWlu", False),
        (exported("/api", **ARN), [], "/api", False),
        ({"WebACL": exported("L2FkbWlu", **ARN)}, [], "/admin", False),
    ],
)
def test_ambiguous_search_strings_cause_a_warning(waf, document, flags, searched, warns):
    name = unique("acl")
    done = waf.run("-o", "json", "waf", "create", name, "-f", "-", *flags, text=json.dumps(document))
    assert (done.returncode, "--search-strings" in done.stderr) == (0, warns), done.stderr
    assert waf.control.cli("waf", "get", name)["rules"][0]["Statement"]["ByteMatchStatement"]["SearchString"] == searched


def test_apply_warns_of_encoded_search_strings(waf):
    group = {"kind": "RuleGroup", "name": unique("group"), "spec": {"rules": exported("L2FkbWlu")["Rules"]}}
    assert "SearchStringBase64" in waf.run("apply", "-f", "-", text=json.dumps(group)).stderr


def test_only_members_that_cannot_affect_an_api_are_ignored(waf):
    immunity = {"ImmunityTimeProperty": {"ImmunityTime": 300}}
    inert = {"ApplicationConfig": {"Attributes": []}, "ChallengeConfig": immunity, "TokenDomains": ["a.test"], "PreProcessFirewallManagerRuleGroups": []}
    document = exported("/admin", **LOAD_BALANCER, **inert)
    document["Rules"][0]["CaptchaConfig"] = immunity
    for members in [{}, {"PreProcessFirewallManagerRuleGroups": [{"Name": "a"}]}, {"DataProtectionConfig": {"DataProtections": [{}]}}]:
        done = waf.run("waf", "create", unique("acl"), "-f", "-", text=json.dumps(document | members))
        assert (done.returncode != 0) == bool(members) and all(name in done.stderr for name in members), done.stderr
    create_web_acl(boto3.client("wafv2", endpoint_url=waf.control.urls["http"]), **LOAD_BALANCER)


def test_an_address_after_a_semicolon_is_an_error(waf):
    for line in ["192.0.2.1;198.51.100.0/24;203.0.113.5", "192.0.2.1 ; office ; 2001:db8::1"]:
        done = waf.run("waf", "ip-set", "create", "listed", "-f", "-", text=line)
        assert done.returncode != 0 and "line 1" in done.stderr
    waf.run("waf", "ip-set", "create", "listed", "-f", "-", text="; 192.0.2.9\n192.0.2.0/24 ; SBL1\n203.0.113.5 # a; 203.0.113.6\n")
    assert waf.control.cli("waf", "ip-set", "get", "listed")["addresses"] == ["192.0.2.0/24", "203.0.113.5/32"]


@pytest.mark.parametrize("count", [25_000, pytest.param(100_000, marks=pytest.mark.slow)])
def test_a_large_ip_set_is_written_in_every_way_and_restored(waf, tmp_path, count):
    def addresses(network):
        return [f"3fff:{network}:ffff:ffff:ffff:ffff:{0x1000 + index // 1000:x}:{0x1000 + index % 1000:x}/128" for index in range(count)]

    def expect_blocked(network):
        def check():
            assert [api.call("/prod/a", headers={"X-Client": client}).status for client in clients] == [403, 200]

        clients = [addresses(network)[-1].removesuffix("/128"), "3fff::1"]
        eventually(check)

    name, wafv2 = unique("set"), boto3.client("wafv2", endpoint_url=waf.control.urls["http"])
    summary = wafv2.create_ip_set(**REGIONAL, Name=name, IPAddressVersion="IPV6", Addresses=addresses("aaa"))["Summary"]
    forwarded = {"HeaderName": "X-Client", "FallbackBehavior": "NO_MATCH", "Position": "FIRST"}
    api = waf.http_api(waf.web_acl(("set", {"IPSetReferenceStatement": {"ARN": name, "IPSetForwardedIPConfig": forwarded}}, BLOCK)))
    expect_blocked("aaa")
    waf.control.cli("cluster", "backup", tmp_path / "backup")
    wafv2.update_ip_set(**key_of(summary), LockToken=summary["LockToken"], Addresses=addresses("bbb"))
    expect_blocked("bbb")
    (tmp_path / "list").write_text("\n".join(addresses("ccc")))
    waf.control.cli("waf", "ip-set", "set", name, "-f", tmp_path / "list")
    expect_blocked("ccc")
    waf.apply("IpSet", name, {"addresses": addresses("ddd")})
    expect_blocked("ddd")
    waf.control.cli("cluster", "restore", tmp_path / "backup", "--yes")
    expect_blocked("aaa")
    assert wafv2.get_ip_set(**key_of(summary))["IPSet"]["Addresses"] == addresses("aaa")


@pytest.mark.slow
@pytest.mark.timed
def test_a_list_of_100_000_revocations_is_replicated_and_enforced(tmp_path):
    with start_cluster(tmp_path / "dev.log", "--control-nodes", "3", "--data-nodes", "1") as cluster:
        edge, now = Edge(cluster, tmp_path), datetime.datetime.now(datetime.UTC)
        authority = edge.new_authority("partners")
        clients = [authority.issue("alice"), authority.issue("bob")]
        mappings = [{"apiId": deploy(cluster.client("apigateway")), "stage": "prod"}]
        name = edge.domain(mappings=mappings, trust={"certificates": authority.pem})
        serials = [*range(1 << 158, (1 << 158) + 99_999), x509.load_pem_x509_certificate(clients[0].pem.encode()).serial_number]
        revoked = [x509.RevokedCertificateBuilder(serial, now - DAY).build() for serial in serials]
        signed = x509.CertificateRevocationListBuilder(authority.subject, now - DAY, now + DAY, [], revoked).sign(authority.key, hashes.SHA256())
        (tmp_path / "ca.crl").write_bytes(signed.public_bytes(serialization.Encoding.DER))
        cluster.cli("trust-store", "set", certificate_id(name), "--crl", tmp_path / "ca.crl")

        def check():
            assert [outcome(lambda client=client: edge.get(name, "/open", context=edge.context(client))) == 200 for client in clients] == [False, True]

        eventually(check)
