"""Domains, certificates, trust stores and WAF resources in the control plane: checks, references, files, secrets and backups."""

import base64
import json
import subprocess

import pytest
from cryptography.hazmat.primitives import serialization
from harness import SLUICE, eventually, start_cluster
from lambda_support import unique
from secure_cluster import start_control_nodes
from tls_support import DAY, PEM, Identity

STACK = """
kind: DomainName
name: NAME.example.test
spec:
  certificateId: NAME
  mutualTlsAuthentication: {truststoreUri: "s3://pki/NAME"}
  routingMode: ROUTING_RULE_THEN_API_MAPPING
  mappings: [{basePath: /v1/pets, api: NAME, stage: prod}, {api: NAME}]
  routingRules: [{priority: 1, headers: [{header: X-Version, valueGlob: "b*"}], api: NAME, stage: prod}]
---
kind: HttpApi
name: NAME
spec:
  routes: {$default: {integration: {integrationType: HTTP_PROXY, integrationUri: "http://127.0.0.1:1"}}}
  stages: {prod: {autoDeploy: true, webAclArn: NAME, clientCertificateId: NAME}}
---
kind: WebAcl
name: NAME
spec:
  defaultAction: {Allow: {}}
  rules:
    - {Name: group, Priority: 1, Statement: {RuleGroupReferenceStatement: {ARN: NAME}}, OverrideAction: {None: {}}}
    - {Name: addresses, Priority: 2, Statement: {NotStatement: {Statement: {IPSetReferenceStatement: {ARN: NAME}}}}, Action: {Block: {}}}
---
kind: RuleGroup
name: NAME
spec:
  rules:
    - Name: paths
      Priority: 1
      Action: {Block: {}}
      Statement:
        RegexPatternSetReferenceStatement: {ARN: NAME, FieldToMatch: {UriPath: {}}, TextTransformations: [{Priority: 0, Type: NONE}]}
---
{kind: RegexPatternSet, name: NAME, spec: {regularExpressionList: [{RegexString: admin}]}}
---
{kind: IpSet, name: NAME, spec: {addresses: [192.0.2.0/24]}}
---
{kind: ClientCertificate, name: NAME}
---
{kind: TrustStore, name: NAME, spec: {uri: "s3://pki/NAME", certificates: {valueFrom: {file: ROOT}}}}
---
{kind: Certificate, name: NAME, spec: {certificate: {valueFrom: {file: LEAF}}, privateKey: {valueFrom: {file: SECRET}}}}
"""
KINDS = ["DomainName", "HttpApi", "WebAcl", "RuleGroup", "RegexPatternSet", "IpSet", "ClientCertificate", "TrustStore", "Certificate"]


def run(cluster, *arguments, text=""):
    command = [SLUICE, "--control", cluster.ready["admin"][0], *arguments]
    return subprocess.run(command, input=text, capture_output=True, text=True, timeout=120, check=False)


def error(cluster, *arguments, text=""):
    done = run(cluster, *arguments, text=text)
    assert done.returncode == 1, done.stdout + done.stderr
    return done.stderr


@pytest.fixture
def root(tmp_path):
    return Identity(tmp_path, "root", is_ca=True)


def write_stack(root, name):
    """Returns the path of a file with every kind, and the domain's certificate."""
    leaf, text = root.issue(f"{name}.example.test"), STACK
    for placeholder, value in {"NAME": name, "ROOT": root.file, "LEAF": leaf.file, "SECRET": leaf.key_file}.items():
        text = text.replace(placeholder, str(value))
    path = root.directory / f"{name}.yaml"
    path.write_text(text)
    return path, leaf


def files_of(identity):
    return "--certificate", identity.file, "--private-key", identity.key_file


def test_a_rejected_certificate_leaves_the_stored_one(cluster, root):
    name = unique("rejected")
    domain = f"{name}.example.test"
    middle = root.issue("middle", is_ca=True)
    leaf, expired_issuer = middle.issue(domain), root.issue("expired", is_ca=True, lifetime=-DAY)
    cluster.cli("certificate", "import", name, *files_of(leaf), "--chain", middle.file)
    cluster.cli("domain", "create", domain, "--certificate", name)
    stored = cluster.cli("certificate", "get", name)
    encrypted = root.directory / "encrypted.key"
    encrypted.write_bytes(leaf.key.private_bytes(PEM, serialization.PrivateFormat.PKCS8, serialization.BestAvailableEncryption(b"x")))
    for arguments, code in [
        (("--certificate", leaf.file, "--private-key", root.key_file), "key-mismatch"),
        (("--certificate", middle.issue(domain).file), "key-mismatch"),
        (("--certificate", leaf.file, "--private-key", encrypted), "encrypted-key"),
        ((*files_of(leaf), "--chain", root.issue("middle", is_ca=True).file), "invalid-chain"),
        (files_of(middle.issue(domain, lifetime=-DAY)), "certificate-expired"),
        ((*files_of(expired_issuer.issue(domain)), "--chain", expired_issuer.file), "certificate-expired"),
        (files_of(middle.issue("other.example.test")), "name-not-covered"),
    ]:
        assert f"[{code}]" in error(cluster, "certificate", "import", name, *arguments)
    assert cluster.cli("certificate", "get", name) == stored
    assert "[name-not-covered]" in error(cluster, "domain", "create", f"a.{domain}", "--certificate", name)


def test_der_files_and_bundles_are_stored_like_separate_pem_files(cluster, root):
    name, leaf = unique("formats"), root.issue("formats.example.test")
    cluster.cli("certificate", "import", name, *files_of(leaf), "--chain", root.file)
    stored = cluster.cli("certificate", "get", name)
    bundle, der = root.directory / "bundle.pem", root.directory / "leaf.der"
    bundle.write_bytes(("\ufeff" + root.pem + leaf.key_pem + leaf.pem).replace("\n", "\r\n").encode())
    der.write_bytes(leaf.certificate.public_bytes(serialization.Encoding.DER))
    for arguments in [(bundle,), (der, "--chain", root.file)]:
        cluster.cli("certificate", "import", name, "--certificate", *arguments)
        assert cluster.cli("certificate", "get", name) == stored


def test_a_trust_store_rejects_keys_and_foreign_revocation_lists(cluster, root):
    name, namesake = unique("trust"), Identity(root.directory, "root", is_ca=True)
    assert "private key" in error(cluster, "trust-store", "create", name, "--certificates", "-", text=root.pem + root.key_pem)
    cluster.cli("trust-store", "create", name, "--certificates", root.file)
    assert "[invalid-crl]" in error(cluster, "trust-store", "set", name, "--crl", "-", text=namesake.revocation_list())
    assert run(cluster, "trust-store", "set", name, "--crl", "-", text=root.revocation_list()).returncode == 0
    assert "X509 CRL" in cluster.cli("trust-store", "get", name)["revocationLists"]
    assert "revocationLists" not in cluster.cli("trust-store", "set", name, "--crl", "none")


def test_commands_edit_mappings_and_rules(cluster):
    name = unique("commands")
    domain = f"{name}.example.test"
    cluster.cli("api", "create", name, "--protocol", "http")
    for stage in ("a", "b"):
        cluster.cli("stage", "create", name, stage)
    cluster.cli("domain", "create", domain.upper())
    [first] = cluster.cli("domain", "map", domain, name, "a", "--base-path", "/v1/")["mappings"]
    assert cluster.cli("domain", "map", domain, name, "b", "--base-path", "v1", "--replace")["mappings"] == [first | {"stage": "b"}]
    cluster.cli("domain", "rule", "add", domain, name, "a", "--priority", "5", "--header", "X-Version=b*")
    for arguments, message in [
        (("map", domain, name, "a", "--base-path", "v1"), "already mapped"),
        (("map", domain, name, "absent"), "has no stage absent"),
        (("map", domain, name, "a", "--base-path", "a/../b"), "[invalid-path]"),
        (("unmap", domain), "has no mapping for /"),
        (("rule", "add", domain, name, "a", "--priority", "5"), "has the priority 5"),
        (("rule", "add", domain, name, "a", "--priority", "6", "--header", "Authorization=a"), "[restricted-header]"),
        (("set", domain, "--security-policy", "TLS_1_0"), "[unsupported-policy]"),
        (("set", domain, "--security-policy", "SecurityPolicy_TLS13_1_2_PQ_2025_09"), "post-quantum"),
        (("set", domain, "--trust-store", "absent"), "no trust store"),
        (("create", "*.execute-api.example.test"), "[reserved-name]"),
    ]:
        assert message in error(cluster, "domain", *arguments)
    assert [rule["priority"] for rule in cluster.cli("domain", "rule", "list", domain)["items"]] == [5]
    cluster.cli("domain", "rule", "delete", domain, "5")
    cluster.cli("domain", "unmap", domain, "--base-path", "v1")
    cluster.cli("api", "delete", name, "--yes")


def test_files_are_idempotent_references_block_deletion_and_pruning_removes_everything(cluster, root):
    name = unique("stack")
    path, _ = write_stack(root, name)
    api_id = cluster.cli("apply", "-f", path, "--owner", name)["items"][1]["id"]
    names = {kind: name for kind in KINDS} | {"DomainName": f"{name}.example.test"}
    exported = "---\n".join(run(cluster, "get", kind, names[kind]).stdout for kind in KINDS)
    assert "arn:" not in exported and api_id not in exported and "PRIVATE KEY" not in exported
    for text in (path.read_text(), exported):
        done = run(cluster, "diff", "-f", "-", text=text)
        assert done.returncode == 0, done.stdout + done.stderr
    changed = run(cluster, "diff", "-f", "-", text=exported.replace("v1/pets", "v2/pets"))
    assert 'mappings[0].basePath: "v1/pets" -> "v2/pets"' in changed.stdout

    for command, user in [
        (("certificate", "delete", name), f"domain {name}.example.test"),
        (("trust-store", "delete", name), f"domain {name}.example.test"),
        (("stage", "delete", name, "prod"), f"domain {name}.example.test"),
        (("api", "delete", name), f"domain {name}.example.test"),
        (("client-certificate", "delete", name), f"stage prod of {api_id}"),
        (("waf", "delete", name), f"stage prod of {api_id}"),
        (("waf", "rule-group", "delete", name), f"web ACL {name}"),
        (("waf", "ip-set", "delete", name), f"web ACL {name}"),
        (("waf", "regex-set", "delete", name), f"rule group {name}"),
    ]:
        assert f"is still used by {user};" in error(cluster, *command, "--yes")

    path.write_text(f"{{kind: ApiKey, name: {name}}}")
    pruned = cluster.cli("apply", "-f", path, "--owner", name, "--prune", "--yes")["items"][1:]
    assert sorted((item["kind"], item["effect"]) for item in pruned) == sorted((kind, "deleted") for kind in KINDS)


def test_waf_commands_read_the_output_of_the_aws_cli(cluster, tmp_path):
    name, path = unique("waf"), tmp_path / "acl.json"
    match = {
        "SearchString": base64.b64encode(b"/admin").decode(),
        "FieldToMatch": {"UriPath": {}},
        "TextTransformations": [{"Priority": 0, "Type": "NONE"}],
        "PositionalConstraint": "STARTS_WITH",
    }
    rules = [{"Name": "admin", "Priority": 1, "Statement": {"ByteMatchStatement": match}, "Action": {"Block": {}}}]
    acl = {"Name": "other", "Id": "1", "ARN": "arn:", "Capacity": 2, "DefaultAction": {"Allow": {}}, "Rules": rules}
    path.write_text(json.dumps({"WebACL": acl, "LockToken": "t"}))
    created = cluster.cli("waf", "create", name, "-f", path)
    assert created["rules"][0]["Statement"]["ByteMatchStatement"]["SearchString"] == "/admin"
    shown = run(cluster, "waf", "get", name, "-o", "yaml").stdout
    assert run(cluster, "waf", "set", name, "-f", "-", text=shown).returncode == 0
    assert cluster.cli("waf", "get", name)["rules"] == created["rules"]
    for old, new, message in [
        ("ByteMatchStatement", "ByteMatch", "rules[0].Statement.ByteMatch: unknown field"),
        ("STARTS_WITH", "BEGINS", "PositionalConstraint"),
        ("Block", "Captcha", "Captcha"),
    ]:
        assert message in error(cluster, "waf", "set", name, "-f", "-", text=shown.replace(old, new))
    assert "already exists" in error(cluster, "waf", "create", name, "--managed", "AWSManagedRulesCommonRuleSet")
    assert "Absent" in error(cluster, "waf", "create", unique("waf"), "--managed", "Absent")
    assert "RegexString" in error(cluster, "waf", "regex-set", "create", name, "(")

    cluster.cli("api", "create", name, "--protocol", "websocket")
    cluster.cli("stage", "create", name, "prod")
    assert cluster.cli("waf", "associate", name, name, "prod")["webAclArn"].endswith(f":regional/webacl/{name}/{name}")
    assert "webAclArn" not in cluster.cli("stage", "set", name, "prod", "--web-acl", "none")
    cluster.cli("waf", "delete", name, "--yes")

    cluster.cli("waf", "ip-set", "create", name, "192.0.2.7", "2001:DB8::/32")
    changed = cluster.cli("waf", "ip-set", "set", name, "--add", "198.51.100.0/24", "--remove", "192.0.2.7")
    assert changed["addresses"] == ["2001:db8::/32", "198.51.100.0/24"]
    assert "no addresses" in error(cluster, "waf", "ip-set", "set", name, "-f", "-")


def test_a_rule_group_cannot_outgrow_a_web_acl_that_uses_it(cluster):
    name = unique("capacity")
    sqli = {"SqliMatchStatement": {"FieldToMatch": {"UriPath": {}}, "TextTransformations": [{"Priority": 0, "Type": "NONE"}]}}

    def rules(count):
        """Each rule uses 20 of a web ACL's 5,000 capacity units."""
        return [{"Name": f"r{n}", "Priority": n + 1, "Statement": sqli, "Action": {"Block": {}}} for n in range(count)]

    group = {"Name": "group", "Priority": 0, "Statement": {"RuleGroupReferenceStatement": {"ARN": name}}, "OverrideAction": {"None": {}}}
    acl = {"DefaultAction": {"Allow": {}}, "Rules": [group, *rules(200)]}
    for command, document in [(("waf", "rule-group"), {"Rules": rules(1)}), (("waf",), acl)]:
        done = run(cluster, *command, "create", name, "-f", "-", text=json.dumps(document))
        assert done.returncode == 0, done.stderr
    grown = json.dumps({"Rules": rules(60)})
    assert f"would make web ACL {name} invalid" in error(cluster, "waf", "rule-group", "set", name, "-f", "-", text=grown)


def test_a_private_key_is_never_readable_and_survives_key_rotation_and_a_restore_elsewhere(root, tmp_path):
    path, leaf = write_stack(root, "secret")
    backup, secret = tmp_path / "backup", leaf.key_pem.splitlines()[2]
    with start_control_nodes(tmp_path) as nodes:
        viewer, deployer = (nodes.create_operator(role, role) for role in ("viewer", "deployer"))
        assert "needs the role deployer" in nodes.run("certificate", "import", "secret", *files_of(leaf), operator=viewer).stderr
        outputs = [nodes.run("diff", "-f", path, operator=viewer).stdout]
        nodes.cli("apply", "-f", path, operator=deployer)
        outputs.append(nodes.run("certificate", "import", "secret", "--certificate", root.file, "--private-key", leaf.key_file).stderr)
        nodes.cli("cluster", "rotate-key")
        # Without --private-key, the leader must decrypt the stored one.
        nodes.cli("certificate", "import", "secret", "--certificate", leaf.file)
        for command in [("certificate", "get", "secret"), ("certificate", "list"), ("get", "Certificate"), ("audit", "list", "--all")]:
            outputs.append(json.dumps(nodes.cli(*command)))
        assert all("secret" in output or "key-mismatch" in output for output in outputs)
        assert not [output for output in outputs if secret in output]
        nodes.cli("cluster", "backup", backup)
        sealed = nodes.cli("certificate", "get", "secret")["privateKey"]
    written = [tmp_path / "control-0.log", *(file for file in (tmp_path / "control-0").rglob("*") if file.is_file())]
    assert not [file for file in written if secret.encode() in file.read_bytes()]

    with start_cluster(tmp_path / "dev.log", "--control-nodes", "1", "--data-nodes", "1") as other:
        copy = json.dumps({"kind": "Certificate", "name": "copy", "spec": {"certificate": leaf.pem, "privateKey": sealed}})
        assert "[sealed-elsewhere]" in error(other, "apply", "-f", "-", text=copy)
        other.cli("cluster", "restore", backup, "--cluster-key-file", tmp_path / "control-0/cluster.key", "--yes")
        assert other.cli("apply", "-f", path)["revision"] is None
        assert "is still used by domain" in error(other, "certificate", "delete", "secret", "--yes")
        other.cli("domain", "set", "secret.example.test", "--trust-store", "none")
        address = other.ready["gatewayTls"][0].removeprefix("https://")
        curl = ["curl", "-q", "-s", "--noproxy", "*", "--cacert", root.file, "--connect-to", f"::{address}", "-w", "%{http_code}"]

        def has_status(status):
            done = subprocess.run([*curl, "https://secret.example.test/v1/pets"], capture_output=True, text=True, timeout=30, check=False)
            assert done.stdout.endswith(status)

        # The web ACL blocks addresses outside its IP set. Other requests reach the backend, which is down.
        eventually(lambda: has_status("403"))
        other.cli("waf", "ip-set", "set", "secret", "--add", "127.0.0.1")
        eventually(lambda: has_status("503"))
