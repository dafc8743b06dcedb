"""`sluice migrate aws` for domains, certificates and web ACLs. A second Sluice stands in for AWS, and so does moto in the slow tier."""

import json

import boto3
import pytest
from aws_proxy import aws_proxy
from deployed import members, patch
from edge_support import (
    create_nested_web_acl,
    create_web_acl,
    deploy,
    header_is,
    import_certificate,
    key_of,
    routing_rule,
    rule,
    stage_arn,
)
from harness import error_of, eventually, request, start_cluster
from migrate_support import migrate, run
from moto_support import start_moto
from tls_support import Edge, new_domain_name, outcome


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    with start_cluster(tmp_path_factory.mktemp("source") / "dev.log", "--control-nodes", "1", "--data-nodes", "1") as running:
        yield running


@pytest.fixture
def proxy(source):
    request(f"{source.endpoint}/_sluice/reset", "POST")
    # The ARNs of the source differ from those of the target.
    source.cli("account", "set", "--account-id", "123456789012")
    with aws_proxy(source.endpoint) as server:
        yield server
        assert None not in server.scopes


@pytest.fixture
def edge(cluster, tmp_path):
    return Edge(cluster, tmp_path)


def assert_filtered(cluster, api_id):
    def check():
        statuses = [cluster.invoke(api_id, "/prod/open", headers={"x-test": value}).status for value in ("good", "bad", "evildoer")]
        assert statuses == [200, 403, 403]

    eventually(check)


def provide_certificate(cluster, arn, identity):
    """Does what the report tells the operator to do."""
    cluster.cli("certificate", "import", arn.split("/")[-1], "--certificate", identity.file, "--chain", identity.issuer.file, "--private-key", identity.key_file)


def test_copies_a_web_acl_with_its_sets_and_associations(cluster, source, proxy):
    rest, wafv2, local = source.client("apigateway"), source.client("wafv2"), cluster.client("wafv2")
    api_id, (ips, patterns, group, acl) = deploy(rest), create_nested_web_acl(wafv2)
    create_web_acl(wafv2)
    wafv2.associate_web_acl(WebACLArn=acl["ARN"], ResourceArn=stage_arn(api_id))
    logging = {"LogDestinationConfigs": ["arn:aws:logs:us-east-1:123456789012:log-group:aws-waf-logs-a"]}
    wafv2.put_logging_configuration(LoggingConfiguration={"ResourceArn": acl["ARN"], **logging})
    certificate = rest.generate_client_certificate(description="backend")
    certificate_id = certificate["clientCertificateId"]
    rest.update_stage(restApiId=api_id, stageName="prod", patchOperations=[patch("replace", "/clientCertificateId", certificate_id)])
    copied = [api_id, f"{api_id}/prod", certificate_id, *(summary["Id"] for summary in (ips, patterns, group, acl))]

    proxy.throttled = {"GetWebACL": 1}
    for arguments, effect in [(["--dry-run"], "created"), ([], "created"), ([], "unchanged")]:
        effects, problems = migrate(cluster, proxy.url, *arguments)
        assert effects == dict.fromkeys(copied, effect) and (certificate_id, "client-certificate-replaced") in problems
    assert_filtered(cluster, api_id)
    assert logging.items() <= local.get_logging_configuration(ResourceArn=acl["ARN"])["LoggingConfiguration"].items()
    assert local.list_tags_for_resource(ResourceARN=group["ARN"])["TagInfoForResource"]["TagList"] == [{"Key": "team", "Value": "a"}]
    assert cluster.client("apigateway").get_stage(restApiId=api_id, stageName="prod")["clientCertificateId"] == certificate_id
    assert cluster.cli("client-certificate", "get", certificate_id)["pemEncodedCertificate"] != certificate["pemEncodedCertificate"]

    wafv2.update_ip_set(**key_of(ips), LockToken=ips["LockToken"], Addresses=["198.51.100.1/32"])
    assert migrate(cluster, proxy.url)[0] == dict.fromkeys(copied, "unchanged") | {ips["Id"]: "changed"}


@pytest.mark.parametrize(
    ("operation", "edit"),
    [
        pytest.param("GetIPSet", 403, marks=pytest.mark.slow),
        pytest.param("GetRuleGroup", lambda body: body["RuleGroup"]["Rules"][0].update(Action={"Captcha": {}}), marks=pytest.mark.slow),
        ("GetWebACL", lambda body: body["WebACL"].update(PreProcessFirewallManagerRuleGroups=[{"Name": "company"}])),
    ],
)
def test_a_stage_is_not_copied_without_every_rule_of_its_web_acl(cluster, apigateway, source, proxy, operation, edit):
    api_id, acl = deploy(source.client("apigateway")), create_nested_web_acl(source.client("wafv2"))[-1]
    source.client("wafv2").associate_web_acl(WebACLArn=acl["ARN"], ResourceArn=stage_arn(api_id))
    proxy.edits[operation] = edit
    for arguments in [["--dry-run"], [], ["--local-web-acl", acl["Id"]]]:
        effects, problems = migrate(cluster, proxy.url, *arguments, status=1)
        assert effects[acl["Id"]] == "failed" and (f"{api_id}/prod", "web-acl-not-copied") in problems
    assert error_of(apigateway.get_rest_api, restApiId=api_id)[0] == 404


def test_a_rule_is_omitted_only_by_name_and_with_a_warning(cluster, source, proxy):
    api_id, acl = deploy(source.client("apigateway")), create_nested_web_acl(source.client("wafv2"))[-1]
    source.client("wafv2").associate_web_acl(WebACLArn=acl["ARN"], ResourceArn=stage_arn(api_id))
    group = {"ManagedRuleGroupStatement": {"VendorName": "AWS", "Name": "AWSManagedRulesAmazonIpReputationList"}}
    reputation = {"Name": "reputation", "Priority": 99, "Statement": group, "OverrideAction": {"None": {}}}
    proxy.edits["GetWebACL"] = lambda body: body["WebACL"]["Rules"].append(reputation)
    assert migrate(cluster, proxy.url, "--omit-waf-rule", "other", status=1)[0][acl["Id"]] == "failed"
    for effect in ("created", "unchanged"):
        effects, problems = migrate(cluster, proxy.url, "--omit-waf-rule", "reputation")
        assert effects[acl["Id"]] == effect and (acl["Id"], "waf-rule-omitted") in problems
    assert_filtered(cluster, api_id)


@pytest.mark.slow
def test_a_local_web_acl_replaces_one_that_cannot_be_copied(cluster, source, proxy, edge):
    v2, wafv2 = source.client("apigatewayv2"), source.client("wafv2")
    api_id, acl = v2.create_api(Name="http", ProtocolType="HTTP", Target="http://127.0.0.1:1")["ApiId"], create_web_acl(wafv2, rule("a", 0, header_is(b"a")))
    wafv2.associate_web_acl(WebACLArn=acl["ARN"], ResourceArn=stage_arn(api_id, "$default", "apis"))
    proxy.edits["GetWebACL"] = 403
    edge.apply(("WebAcl", acl["Name"], {"id": acl["Id"], "defaultAction": {"Block": {}}}))
    assert (f"{api_id}/$default", "web-acl-not-copied") in migrate(cluster, proxy.url, status=1)[1]
    assert migrate(cluster, proxy.url, "--local-web-acl", acl["Id"])[0][api_id] == "created"
    edge.apply(("IpSet", acl["Name"], {}))
    assert cluster.invoke(api_id, "/open").status == 403


def test_copies_a_domain_and_serves_it_once_its_certificate_is_provided(cluster, source, proxy, edge):
    rest, v2, local = source.client("apigateway"), source.client("apigatewayv2"), cluster.client("apigatewayv2")
    host = f"shop.{new_domain_name()}"
    name, apis = host.replace("shop", "*", 1), [deploy(rest, value) for value in "12"]
    identity, key = edge.authority.issue(name), {"DomainName": name}
    arn = import_certificate(source.client("acm"), identity, Tags=[{"Key": "team", "Value": "a"}])
    v2.create_domain_name(**key, DomainNameConfigurations=[{"CertificateArn": arn}], RoutingMode="ROUTING_RULE_THEN_API_MAPPING", Tags={"a": "b"})
    v2.create_api_mapping(**key, ApiId=apis[0], Stage="prod", ApiMappingKey="orders/v1")
    rest.create_base_path_mapping(domainName=name, restApiId=apis[0])
    for priority in (1, 2):
        v2.create_routing_rule(**key, **routing_rule(apis[1], priority))
    v2.create_domain_name(DomainName=new_domain_name())

    effects, problems = migrate(cluster, proxy.url, "--api", apis[0])
    assert effects == dict.fromkeys([apis[0], f"{apis[0]}/prod", name], "created") | {arn.split("/")[-1]: "skipped"}
    assert {(name, "stage-not-copied"), (name, "certificate-missing")} <= problems
    assert f"sluice certificate import {arn.split('/')[-1]} --certificate FILE --chain FILE --private-key FILE" in run(cluster, "--endpoint-url", proxy.url).stdout
    provide_certificate(cluster, arn, identity)
    assert migrate(cluster, proxy.url)[0][name] == "changed"
    assert set(migrate(cluster, proxy.url)[0].values()) == {"unchanged"}

    def check():
        assert outcome(lambda: edge.get(host, "/prod/open")) == 200

    eventually(check)
    assert [edge.get(host, path, {"x-version": "2"}).body for path in ("/orders/v1/open", "/beta/open")] == [b"v=1", b"v=2"]
    for operation in ("get_api_mappings", "list_routing_rules"):
        here, there = (json.dumps(members(getattr(client, operation)(**key))) for client in (local, v2))
        assert here == there.replace("123456789012", "000000000000")
    assert local.get_domain_name(**key)["Tags"] == {"a": "b"}
    assert cluster.client("acm").list_tags_for_certificate(CertificateArn=arn)["Tags"] == [{"Key": "team", "Value": "a"}]


def test_each_domain_gets_its_version_of_a_trust_store_or_is_not_copied(cluster, source, proxy, edge):
    rest, names = source.client("apigateway"), [new_domain_name(), new_domain_name()]
    authorities, uri = [edge.new_authority("old"), edge.new_authority("new")], f"s3://stores/{names[0]} clients.pem"
    api_id = deploy(rest)
    for version, name in enumerate(names):
        identity = edge.authority.issue(name)
        arn = import_certificate(source.client("acm"), identity)
        provide_certificate(cluster, arn, identity)
        store = {"certificates": authorities[version].pem, "uri": uri, "tags": {"truststoreVersion": f"v{version}"}}
        Edge(source, edge.directory).apply(("TrustStore", "clients", store))
        trust = {"truststoreUri": uri, "truststoreVersion": f"v{version}"}
        rest.create_domain_name(domainName=name, regionalCertificateArn=arn, mutualTlsAuthentication=trust)
        rest.create_base_path_mapping(domainName=name, restApiId=api_id, stage="prod")
    assert {(name, "trust-store-not-copied") for name in names} <= migrate(cluster, proxy.url, status=1)[1]
    assert edge.plain(names[0], "/open").status in (403, 404)

    for version, authority in enumerate(authorities):
        proxy.objects[f"/stores/{names[0]}%20clients.pem?versionId=v{version}"] = f"# A comment\r\n{authority.pem}"
    migrate(cluster, proxy.url)
    assert set(migrate(cluster, proxy.url)[0].values()) == {"unchanged"}
    copies = [store for store in cluster.cli("trust-store", "list")["items"] if names[0] in store["name"]]
    assert [store["chainSource"] for store in copies] == ["STORE"] * 2
    contexts = [edge.context(authority.issue("ann")) for authority in authorities]

    def check():
        accepted = [[outcome(lambda n=name, c=context: edge.get(n, "/open", context=c)) == 200 for context in contexts] for name in names]
        assert accepted == [[True, False], [False, True]]

    eventually(check)


@pytest.mark.parametrize(
    ("settings", "effect"),
    [
        ({"securityPolicy": "TLS_1_0"}, "created"),
        ({"securityPolicy": "SecurityPolicy_TLS13_1_3_FIPS_2025_09"}, "failed"),
        ({"domainNameId": "abc123", "endpointConfiguration": {"types": ["PRIVATE"]}}, "failed"),
    ],
)
def test_a_domain_is_not_copied_with_less_protection(cluster, proxy, settings, effect):
    name = new_domain_name()
    proxy.lists = {"/domainnames": {"item": [{"domainName": name, **settings}]}, f"/domainnames/{name}/basepathmappings": {"item": []}}
    assert migrate(cluster, proxy.url, status=int(effect == "failed"))[0] == {name: effect}
    if effect == "created":
        proxy.lists["/domainnames"]["item"][0]["mutualTlsAuthentication"] = {"truststoreUri": "s3://stores/absent.pem"}
        assert migrate(cluster, proxy.url, status=1)[1] >= {(name, "trust-store-not-copied"), (name, "copy-outdated")}


@pytest.fixture
def moto():
    with start_moto() as url:
        yield url


@pytest.mark.slow
def test_copies_domains_and_web_acls_from_moto(cluster, moto, edge):
    rest, v2, wafv2, acm, s3 = (boto3.client(name, endpoint_url=moto) for name in ("apigateway", "apigatewayv2", "wafv2", "acm", "s3"))
    api_id, acl = deploy(rest), create_nested_web_acl(wafv2)[-1]
    wafv2.associate_web_acl(WebACLArn=acl["ARN"], ResourceArn=stage_arn(api_id))
    clients, (public, partners) = edge.new_authority("clients"), (new_domain_name(), new_domain_name())
    s3.create_bucket(Bucket="stores")
    s3.put_object(Bucket="stores", Key=f"{partners}/clients.pem", Body=clients.pem)
    arns = {name: acm.request_certificate(DomainName=name)["CertificateArn"] for name in (public, partners)}
    rest.create_domain_name(domainName=public, regionalCertificateArn=arns[public], endpointConfiguration={"types": ["REGIONAL"]})
    rest.create_base_path_mapping(domainName=public, restApiId=api_id, stage="prod")
    trust = {"TruststoreUri": f"s3://stores/{partners}/clients.pem"}
    v2.create_domain_name(DomainName=partners, DomainNameConfigurations=[{"CertificateArn": arns[partners]}], MutualTlsAuthentication=trust)

    assert f"sluice certificate request {public} --name" in run(cluster, "--endpoint-url", moto).stdout
    for name, arn in arns.items():
        provide_certificate(cluster, arn, edge.authority.issue(name))
    migrate(cluster, moto)
    assert set(migrate(cluster, moto)[0].values()) == {"unchanged"}
    assert_filtered(cluster, api_id)
    assert edge.get(public, "/open").body == b"v=1"
    assert edge.get(partners, context=edge.context(clients.issue("ann"))).status in (403, 404)
    assert outcome(lambda: edge.get(partners)) == "closed"
