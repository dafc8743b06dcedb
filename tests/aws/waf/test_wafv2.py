"""The management operations of AWS WAF."""

import pytest
from deployed import backend, patch
from edge_support import (
    REGIONAL,
    create_nested_web_acl,
    create_web_acl,
    deploy,
    header_is,
    inspect_header,
    key_of,
    rule,
    stage_arn,
    web_acl_settings,
)
from harness import error_of, request, start_cluster
from lambda_support import unique
from secure_cluster import start_control_nodes

LOG_GROUP = "arn:aws:logs:us-east-1:000000000000:log-group:aws-waf-logs-test"
COMMON_GROUP = {"VendorName": "AWS", "Name": "AWSManagedRulesCommonRuleSet"}


@pytest.fixture(scope="module")
def wafv2(cluster):
    return cluster.client("wafv2")


def test_rules_are_returned_exactly_as_they_were_sent(wafv2):
    size = {"SizeConstraintStatement": {"ComparisonOperator": "EQ", "Size": 0, **inspect_header()}}
    nested = {"AndStatement": {"Statements": [{"NotStatement": {"Statement": header_is("é".encode())}}, size]}}
    rate = {"RateBasedStatement": {"Limit": 100, "AggregateKeyType": "IP", "ScopeDownStatement": header_is(b"YQ==")}}
    response = {"CustomResponse": {"ResponseCode": 429, "CustomResponseBodyKey": "slow"}}
    settings = web_acl_settings(
        rule("rate", 7, rate, Action={"Block": response}),
        rule("binary", 0, header_is(b"\xff\x00"), Action={"Count": {}}, RuleLabels=[{"Name": "binary"}]),
        rule("nested", 3, nested),
        rule("managed", 9, {"ManagedRuleGroupStatement": COMMON_GROUP}, OverrideAction={"Count": {}}),
    )
    settings |= {"Description": "text", "CustomResponseBodies": {"slow": {"ContentType": "TEXT_PLAIN", "Content": "wait"}}}
    summary = wafv2.create_web_acl(**REGIONAL, Name=unique("acl"), **settings)["Summary"]
    found = wafv2.get_web_acl(**key_of(summary))
    assert {name: found["WebACL"][name] for name in settings} == settings
    assert (found["LockToken"], found["WebACL"]) == (summary["LockToken"], wafv2.get_web_acl(ARN=summary["ARN"])["WebACL"])
    common = wafv2.describe_managed_rule_group(**REGIONAL, **COMMON_GROUP)
    assert wafv2.check_capacity(**REGIONAL, Rules=settings["Rules"])["Capacity"] == found["WebACL"]["Capacity"] > common["Capacity"]
    assert {"Name": "SizeRestrictions_BODY", "Action": {"Block": {}}} in common["Rules"]
    assert COMMON_GROUP["Name"] in [group["Name"] for group in wafv2.list_available_managed_rule_groups(**REGIONAL)["ManagedRuleGroups"]]


def test_an_update_needs_the_current_lock_token_and_retains_tags_and_logging(wafv2):
    summary = create_web_acl(wafv2, Tags=[{"Key": "old", "Value": "1"}], Description="text")
    key, arn, token = key_of(summary), summary["ARN"], {"LockToken": summary["LockToken"]}
    assert error_of(wafv2.get_logging_configuration, ResourceArn=arn)[1] == "WAFNonexistentItemException"
    logging = {"ResourceArn": arn, "LogDestinationConfigs": [LOG_GROUP], "RedactedFields": [{"SingleHeader": {"Name": "x-secret"}}]}
    wafv2.put_logging_configuration(LoggingConfiguration=logging)
    wafv2.tag_resource(ResourceARN=arn, Tags=[{"Key": "new", "Value": "2"}])
    wafv2.untag_resource(ResourceARN=arn, TagKeys=["old"])

    next_token = wafv2.update_web_acl(**key, **token, **web_acl_settings(rule("a", 0, header_is(b"a"))))["NextLockToken"]
    assert error_of(wafv2.update_web_acl, **key, **token, **web_acl_settings())[1] == "WAFOptimisticLockException"
    assert error_of(wafv2.delete_web_acl, **key, **token)[1] == "WAFOptimisticLockException"
    assert wafv2.get_web_acl(**key)["WebACL"]["Description"] == ""
    assert wafv2.list_tags_for_resource(ResourceARN=arn)["TagInfoForResource"]["TagList"] == [{"Key": "new", "Value": "2"}]
    stored = wafv2.get_logging_configuration(ResourceArn=arn)["LoggingConfiguration"]
    assert logging.items() <= stored.items() and stored in wafv2.list_logging_configurations(**REGIONAL)["LoggingConfigurations"]
    wafv2.delete_logging_configuration(ResourceArn=arn)

    assert error_of(wafv2.create_web_acl, **REGIONAL, Name=key["Name"], **web_acl_settings())[1] == "WAFDuplicateItemException"
    assert error_of(wafv2.get_web_acl, **key | {"Name": "other"})[1] == "WAFNonexistentItemException"
    wafv2.delete_web_acl(**key, LockToken=next_token)
    assert error_of(wafv2.get_web_acl, **key)[1] == "WAFNonexistentItemException"


def test_an_associated_web_acl_filters_requests_and_follows_its_sets(cluster, apigateway, wafv2):
    ips, patterns, group, acl = create_nested_web_acl(wafv2)
    api_id, v2 = deploy(apigateway), cluster.client("apigatewayv2")
    with backend({}) as server:
        http_id = v2.create_api(Name=unique("http"), ProtocolType="HTTP", Target=f"http://{server.address}")["ApiId"]
        stages = [stage_arn(api_id), stage_arn(http_id, "$default", "apis")]

        def statuses(value):
            return {cluster.invoke(one, "/prod/open", headers={"x-test": value}).status for one in (api_id, http_id)}

        assert "WebACL" not in wafv2.get_web_acl_for_resource(ResourceArn=stages[0])
        for arn in stages:
            wafv2.associate_web_acl(WebACLArn=acl["ARN"], ResourceArn=arn)
        apigateway.create_deployment(restApiId=api_id, stageName="prod")
        assert apigateway.update_stage(restApiId=api_id, stageName="prod", patchOperations=[patch("replace", "/description", "a")])["webAclArn"] == acl["ARN"]
        v2.update_stage(ApiId=http_id, StageName="$default", Description="a")
        assert [statuses(value) for value in ("good", "bad", "evildoer")] == [{200}, {403}, {403}]
        assert wafv2.get_web_acl_for_resource(ResourceArn=stages[1])["WebACL"]["ARN"] == acl["ARN"]
        assert sorted(wafv2.list_resources_for_web_acl(WebACLArn=acl["ARN"], ResourceType="API_GATEWAY")["ResourceArns"]) == sorted(stages)
        assert "/apis/" in error_of(wafv2.disassociate_web_acl, ResourceArn=stage_arn(http_id, "$default"))[2]

        deletions = [(wafv2.delete_web_acl, acl), (wafv2.delete_rule_group, group), (wafv2.delete_regex_pattern_set, patterns), (wafv2.delete_ip_set, ips)]
        for delete, summary in deletions:
            assert error_of(delete, **key_of(summary), LockToken=summary["LockToken"])[1] == "WAFAssociatedItemException"
        ips["LockToken"] = wafv2.update_ip_set(**key_of(ips), LockToken=ips["LockToken"], Addresses=["127.0.0.0/8"])["NextLockToken"]
        assert statuses("good") == {403} and wafv2.get_ip_set(**key_of(ips))["IPSet"]["IPAddressVersion"] == "IPV4"
        for arn in stages:
            wafv2.disassociate_web_acl(ResourceArn=arn)
        assert statuses("bad") == {200}
        for delete, summary in deletions:
            delete(**key_of(summary), LockToken=summary["LockToken"])


def test_lists_have_pages(wafv2):
    created = [wafv2.create_ip_set(**REGIONAL, Name=unique("ips"), IPAddressVersion="IPV6", Addresses=[])["Summary"] for _ in range(3)]
    page, found = {"NextMarker": None}, []
    while "NextMarker" in page:
        page = wafv2.list_ip_sets(**REGIONAL, Limit=2, **({"NextMarker": page["NextMarker"]} if found else {}))
        assert len(page["IPSets"]) <= 2
        found += page["IPSets"]
    assert all(found.count(summary) == 1 for summary in created)
    assert wafv2.get_ip_set(**key_of(created[0]))["IPSet"]["Addresses"] == wafv2.list_ip_sets(Scope="CLOUDFRONT")["IPSets"] == []


def negated(depth):
    return {"NotStatement": {"Statement": negated(depth - 1)}} if depth else header_is(b"a")


@pytest.mark.parametrize(
    ("members", "text"),
    [
        ({"Scope": "CLOUDFRONT"}, "REGIONAL"),
        ({"TokenDomains": ["example.test"]}, "TokenDomains"),
        ({"DataProtectionConfig": {"DataProtections": [{"Field": {"FieldType": "BODY"}, "Action": "HASH"}]}}, "DataProtectionConfig"),
        ({"Rules": [rule("puzzle", 0, header_is(b"a"), Action={"Captcha": {}})]}, "Captcha"),
        ({"Rules": [rule("paid", 0, header_is(b"a"), Action={"Monetize": {}})]}, "rule paid: Sluice does not support Monetize"),
        ({"Rules": [rule("deep", 0, negated(55))]}, "nested too deeply"),
        ({"Rules": [rule("m", 0, {"ManagedRuleGroupStatement": COMMON_GROUP | {"Name": "Absent"}}, OverrideAction={"None": {}})]}, "Absent"),
    ],
)
def test_a_setting_that_cannot_be_enforced_is_rejected(wafv2, members, text):
    _, code, message = error_of(wafv2.create_web_acl, **{**REGIONAL, "Name": unique("acl"), **web_acl_settings(), **members})
    assert code == "WAFInvalidParameterException" and text in message, message


def test_policies_select_web_acls_stages_certificates_and_domains(tmp_path):
    with start_control_nodes(tmp_path) as nodes:
        admin = nodes.create_user("root", "admin")
        rest, acl = nodes.client("apigateway", admin), create_web_acl(nodes.client("wafv2", admin))
        stage = stage_arn(deploy(rest))
        rest.create_domain_name(domainName="api.example.test")
        certificate = nodes.client("acm", admin).request_certificate(DomainName="api.example.test")["CertificateArn"]
        denied = [f"arn:aws:wafv2:*:*:regional/webacl/{acl['Name']}/*", stage, certificate, "arn:aws:apigateway:*::/domainnames/api.example.test"]
        key = nodes.create_user("limited", "deployer", [{"Effect": "Deny", "Action": "*", "Resource": denied}])
        wafv2, acm, limited = (nodes.client(service, key) for service in ("wafv2", "acm", "apigateway"))
        own = create_web_acl(wafv2)
        for operation, members, action in [
            (wafv2.get_web_acl, key_of(acl), "wafv2:GetWebACL"),
            (wafv2.get_web_acl, key_of(own) | {"ARN": acl["ARN"].replace("us-east-1", "eu-west-1")}, "wafv2:GetWebACL"),
            (wafv2.untag_resource, {"ResourceARN": acl["ARN"], "TagKeys": ["a"]}, "wafv2:UntagResource"),
            (wafv2.put_logging_configuration, {"LoggingConfiguration": {"ResourceArn": acl["ARN"]}}, "wafv2:PutLoggingConfiguration"),
            (wafv2.associate_web_acl, {"WebACLArn": own["ARN"], "ResourceArn": stage}, "apigateway:SetWebACL"),
            (wafv2.disassociate_web_acl, {"ResourceArn": stage}, "apigateway:SetWebACL"),
            (acm.delete_certificate, {"CertificateArn": certificate}, "acm:DeleteCertificate"),
            (limited.delete_domain_name, {"domainName": "API.example.test"}, "apigateway:DELETE"),
        ]:
            _, code, message = error_of(operation, **members)
            assert code == "AccessDeniedException" and action in message, message
        assert error_of(wafv2.get_web_acl, **key_of(acl) | {"Name": own["Name"]})[1] == "WAFNonexistentItemException"
        viewer = nodes.client("wafv2", nodes.create_user("viewer", "viewer"))
        assert error_of(viewer.delete_web_acl, **key_of(own), LockToken=own["LockToken"])[1] == "AccessDeniedException"


def test_reset_deletes_web_acls_domains_and_certificates(tmp_path):
    with start_cluster(tmp_path / "dev.log", "--control-nodes", "1", "--data-nodes", "1") as cluster:
        wafv2, acm, rest = (cluster.client(service) for service in ("wafv2", "acm", "apigateway"))
        api_id, domain = deploy(rest), {"domainName": "api.example.test"}
        wafv2.associate_web_acl(WebACLArn=create_nested_web_acl(wafv2)[-1]["ARN"], ResourceArn=stage_arn(api_id))
        rest.create_domain_name(**domain, regionalCertificateArn=acm.request_certificate(DomainName="api.example.test")["CertificateArn"])
        rest.create_base_path_mapping(**domain, restApiId=api_id, stage="prod")
        rest.generate_client_certificate()
        assert request(cluster.gateway + "/open", headers={"Host": domain["domainName"]}).status == 200
        assert request(f"{cluster.endpoint}/_sluice/reset", "POST").status == 200
        assert request(cluster.gateway + "/open", headers={"Host": domain["domainName"]}).status in (403, 404)
        assert rest.get_domain_names()["items"] == rest.get_client_certificates()["items"] == acm.list_certificates()["CertificateSummaryList"] == []
        assert wafv2.list_web_acls(**REGIONAL)["WebACLs"] == wafv2.list_rule_groups(**REGIONAL)["RuleGroups"] == []
        assert wafv2.list_ip_sets(**REGIONAL)["IPSets"] == wafv2.list_regex_pattern_sets(**REGIONAL)["RegexPatternSets"] == []
