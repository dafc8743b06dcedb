"""Domain names, mappings, routing rules and client certificates in both versions of the API Gateway API."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from deployed import members, not_found, patch
from edge_support import deploy, import_certificate, routing_rule
from harness import error_of
from tls_support import Edge, new_domain_name, outcome


@pytest.fixture(scope="module")
def edge(cluster, tmp_path_factory):
    return Edge(cluster, tmp_path_factory.mktemp("domains"))


@pytest.fixture(scope="module")
def v2(cluster):
    return cluster.client("apigatewayv2")


@pytest.fixture(scope="module")
def apis(apigateway):
    return [deploy(apigateway, value) for value in "12"]


def certified_name(edge, name=None):
    name = name or new_domain_name()
    return name, import_certificate(edge.cluster.client("acm"), edge.authority.issue(name))


def test_version_1_manages_a_domain_and_its_base_paths(edge, apigateway, v2, apis):
    name, arn = certified_name(edge)
    key = {"domainName": name}
    created = apigateway.create_domain_name(**key, regionalCertificateArn=arn, tags={"team": "a"})
    assert members(created) == members(apigateway.get_domain_name(**key))
    assert (created["regionalCertificateArn"], created["routingMode"]) == (arn, "BASE_PATH_MAPPING_ONLY")
    assert "mutualTlsAuthentication" not in created and created["regionalDomainName"] == "127.0.0.1"
    assert error_of(apigateway.create_domain_name, **key)[:2] == (400, "BadRequestException")

    assert apigateway.create_base_path_mapping(**key, restApiId=apis[0], stage="prod")["basePath"] == "(none)"
    apigateway.create_base_path_mapping(**key, basePath="two", restApiId=apis[1])
    assert [edge.get(name, path).body for path in ("/open", "/two/prod/open")] == [b"v=1", b"v=2"]
    assert error_of(apigateway.create_base_path_mapping, **key, basePath="two", restApiId=apis[0])[0] == 409
    assert "V2" in error_of(apigateway.create_base_path_mapping, **key, basePath="a/b", restApiId=apis[0])[2]
    assert error_of(apigateway.create_base_path_mapping, **key, basePath="x", restApiId=apis[0], stage="absent")[0] in (400, 404)
    assert error_of(apigateway.delete_stage, restApiId=apis[0], stageName="prod")[0] == 400

    patches = [patch("replace", "/basePath", "second"), patch("replace", "/stage", "prod")]
    apigateway.update_base_path_mapping(**key, basePath="two", patchOperations=patches)
    assert edge.get(name, "/second/open").body == b"v=2"
    assert error_of(apigateway.get_base_path_mapping, **key, basePath="two") == not_found("Invalid base path mapping identifier specified")
    pages = apigateway.get_paginator("get_base_path_mappings").paginate(**key, PaginationConfig={"PageSize": 1})
    assert [[item["basePath"] for item in page["items"]] for page in pages] == [["(none)"], ["second"]]
    assert {item["ApiMappingKey"] for item in v2.get_api_mappings(DomainName=name)["Items"]} == {"", "second"}

    apigateway.untag_resource(resourceArn=created["domainNameArn"], tagKeys=["team"])
    v2.tag_resource(ResourceArn=created["domainNameArn"], Tags={"tier": "1"})
    assert apigateway.get_domain_name(**key)["tags"] == {"tier": "1"}
    apigateway.delete_base_path_mapping(**key, basePath="(none)")
    assert edge.get(name, "/open").status in (403, 404)
    apigateway.delete_domain_name(**key)
    assert error_of(apigateway.get_domain_name, **key) == not_found("Invalid domain name identifier specified")


def test_patches_change_the_endpoint_type_and_certificate(edge, apigateway):
    name, arn = certified_name(edge)
    other = certified_name(edge, name)[1]

    def update(*patches):
        return apigateway.update_domain_name(domainName=name, patchOperations=list(patches))

    created = apigateway.create_domain_name(domainName=name, certificateArn=arn)
    assert (created["endpointConfiguration"]["types"], created["certificateArn"]) == (["EDGE"], arn)
    updated = update(
        patch("replace", "/certificateArn", ""),
        patch("replace", "/regionalCertificateArn", other),
        patch("replace", "/endpointConfiguration/types/0", "REGIONAL"),
        patch("replace", "/routingMode", "ROUTING_RULE_THEN_BASE_PATH_MAPPING"),
    )
    assert (updated["regionalCertificateArn"], updated["routingMode"]) == (other, "ROUTING_RULE_THEN_BASE_PATH_MAPPING")
    assert "certificateArn" not in updated
    for rejected, text in [
        (patch("replace", "/certificateArn", arn), "regionalCertificateArn"),
        (patch("replace", "/regionalCertificateArn", certified_name(edge)[1]), name),
        (patch("replace", "/securityPolicy", "SecurityPolicy_TLS13_1_3_FIPS_2025_09"), "cannot be enforced"),
        (patch("replace", "/policy", "{}"), "cannot enforce"),
        (patch("replace", "/mutualTlsAuthentication/truststoreUri", "s3://absent/store.pem"), "s3://absent/store.pem"),
        (patch("replace", "/mutualTlsAuthentication/truststoreVersion", "1"), "truststoreUri"),
        (patch("remove", "/endpointConfiguration/types", "REGIONAL"), "endpoint type"),
        (patch("replace", "/domainName", "a.test"), "Invalid patch path"),
    ]:
        status, _, message = error_of(apigateway.update_domain_name, domainName=name, patchOperations=[rejected])
        assert status == 400 and text in message, message
    assert members(apigateway.get_domain_name(domainName=name)) == members(updated)
    assert "cannot enforce" in error_of(apigateway.create_domain_name, domainName=new_domain_name(), policy="{}")[2]


def test_an_uploaded_certificate_is_deleted_with_its_domain(cluster, edge, apigateway, apis):
    name, acm = new_domain_name(), cluster.client("acm")
    identity = edge.authority.issue(name)
    upload = {"certificateName": "old", "certificateBody": identity.pem, "certificatePrivateKey": identity.key_pem}
    created = apigateway.create_domain_name(domainName=name, **upload)
    assert created["certificateName"] == "old" and "certificateArn" not in created
    apigateway.create_base_path_mapping(domainName=name, restApiId=apis[0], stage="prod")
    assert edge.get(name, "/open").body == b"v=1"
    apigateway.delete_domain_name(domainName=name)
    assert name not in str(acm.list_certificates())


def test_version_2_manages_a_wildcard_domain_with_mappings_and_rules(edge, v2, apis):
    host = f"shop.{new_domain_name()}"
    name, arn = certified_name(edge, host.replace("shop", "*", 1))
    key = {"DomainName": name}
    created = v2.create_domain_name(**key, DomainNameConfigurations=[{"CertificateArn": arn}], RoutingMode="ROUTING_RULE_THEN_API_MAPPING")
    [configuration] = created["DomainNameConfigurations"]
    assert (configuration["DomainNameStatus"], configuration["CertificateArn"]) == ("AVAILABLE", arn)
    pages = v2.get_paginator("get_domain_names").paginate(PaginationConfig={"PageSize": 1})
    assert members(created) in [item for page in pages for item in page["Items"]]

    mapping = v2.create_api_mapping(**key, ApiId=apis[0], Stage="prod", ApiMappingKey="orders/v1")
    mapping_key = {**key, "ApiMappingId": mapping["ApiMappingId"]}
    assert members(v2.get_api_mapping(**mapping_key)) == members(mapping)
    assert edge.get(host, "/orders/v1/open").body == b"v=1"
    v2.update_api_mapping(**mapping_key, ApiId=apis[0], ApiMappingKey="beta")

    rule = v2.create_routing_rule(**key, **routing_rule(apis[1], 20))
    rule_key = {**key, "RoutingRuleId": rule["RoutingRuleId"]}
    assert routing_rule(apis[1], 20).items() <= v2.get_routing_rule(**rule_key).items()
    assert [edge.get(host, "/beta/open", {"x-version": version}).body for version in ("2.1", "1")] == [b"v=2", b"v=1"]
    assert error_of(v2.create_routing_rule, **key, **routing_rule(apis[0], 20))[0] == 409
    alternatives = routing_rule(apis[0]) | {"Conditions": [{"MatchBasePaths": {"AnyOf": ["a", "b"]}}]}
    assert "expected one entry" in error_of(v2.create_routing_rule, **key, **alternatives)[2]
    v2.create_routing_rule(**key, **routing_rule(apis[0], 100))
    v2.put_routing_rule(**rule_key, **routing_rule(apis[1], 300))
    pages = v2.get_paginator("list_routing_rules").paginate(**key, PaginationConfig={"PageSize": 1})
    assert [[one["Priority"] for one in page["RoutingRules"]] for page in pages] == [[100], [300]]
    assert edge.get(host, "/beta/open", {"x-version": "2"}).body == b"v=1"

    v2.delete_routing_rule(**rule_key)
    v2.delete_api_mapping(**mapping_key)
    assert error_of(v2.get_routing_rule, **rule_key)[0] == error_of(v2.delete_api_mapping, **mapping_key)[0] == 404
    v2.delete_domain_name(**key)
    assert error_of(v2.get_api_mappings, **key)[0] == 404


def test_mutual_tls_is_turned_on_and_off(edge, cluster, v2, apis):
    (name, arn), clients = certified_name(edge), edge.new_authority("clients")
    uri = f"s3://stores/{name}.pem"
    edge.apply(("TrustStore", name, {"certificates": clients.pem, "uri": uri, "tags": {"truststoreVersion": "1"}}))
    trust = {"TruststoreUri": uri, "TruststoreVersion": "1"}
    v2.create_domain_name(DomainName=name, DomainNameConfigurations=[{"CertificateArn": arn}], MutualTlsAuthentication=trust)
    v2.create_api_mapping(DomainName=name, ApiId=apis[0], Stage="prod")
    change = {"DomainName": name, "MutualTlsAuthentication": {"TruststoreVersion": "2"}}
    by_patch = {"domainName": name, "patchOperations": [{"op": "replace", "path": "/mutualTlsAuthentication/truststoreVersion", "value": "2"}]}
    for refusal in (error_of(v2.update_domain_name, **change), error_of(cluster.client("apigateway").update_domain_name, **by_patch)):
        assert refusal[0] == 400 and f"sluice trust-store set {name} --certificates FILE --truststore-version 2" in refusal[2]
    v2.update_domain_name(DomainName=name, MutualTlsAuthentication=trust)
    cluster.cli("trust-store", "set", name, "--certificates", clients.file, "--truststore-version", "2")
    updated = v2.update_domain_name(**change)
    assert updated["MutualTlsAuthentication"] == trust | {"TruststoreVersion": "2"}
    assert edge.get(name, "/open", context=edge.context(clients.issue("ann"))).status == 200
    assert outcome(lambda: edge.get(name, "/open")) in ("closed", 403)
    assert "MutualTlsAuthentication" not in v2.update_domain_name(DomainName=name, MutualTlsAuthentication={"TruststoreUri": ""})
    assert edge.get(name, "/open").status == 200


def test_parallel_mappings_of_one_domain_are_all_stored(v2, apis):
    name, paths = new_domain_name(), {f"p{number}" for number in range(8)}
    v2.create_domain_name(DomainName=name)
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda path: v2.create_api_mapping(DomainName=name, ApiId=apis[0], Stage="prod", ApiMappingKey=path), paths))
    assert {item["ApiMappingKey"] for item in v2.get_api_mappings(DomainName=name)["Items"]} == paths


def test_a_client_certificate_cannot_be_deleted_while_a_stage_uses_it(apigateway):
    generated = apigateway.generate_client_certificate(description="old", tags={"team": "a"})
    key = {"clientCertificateId": generated["clientCertificateId"]}
    assert generated["pemEncodedCertificate"].startswith("-----BEGIN CERTIFICATE-----") and "PRIVATE" not in str(generated)
    assert generated["expirationDate"] > generated["createdDate"]
    apigateway.tag_resource(resourceArn=f"arn:aws:apigateway:us-east-1::/clientcertificates/{key['clientCertificateId']}", tags={"b": "c"})
    updated = apigateway.update_client_certificate(**key, patchOperations=[patch("replace", "/description", "new")])
    assert members(updated) == members(generated) | {"description": "new", "tags": {"team": "a", "b": "c"}}
    assert members(updated) in [members(item) for item in apigateway.get_client_certificates(limit=500)["items"]]

    stage = {"restApiId": deploy(apigateway), "stageName": "prod"}
    apigateway.update_stage(**stage, patchOperations=[patch("replace", "/clientCertificateId", key["clientCertificateId"])])
    assert error_of(apigateway.delete_client_certificate, **key)[0] == 400
    apigateway.delete_stage(**stage)
    apigateway.delete_client_certificate(**key)
    assert error_of(apigateway.get_client_certificate, **key) == not_found("Invalid Client Certificate identifier specified")
