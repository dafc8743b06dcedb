"""Creates stages, certificates and WAF rules with AWS's clients."""

from deployed import add_route
from harness import REGION
from lambda_support import unique

REGIONAL = {"Scope": "REGIONAL"}
NO_TRANSFORMATION = [{"Priority": 0, "Type": "NONE"}]


def deploy(apigateway, value="1"):
    """Returns the ID of a REST API whose stage `prod` responds to GET /open with `v=VALUE`."""
    api = apigateway.create_rest_api(name=unique("api"))
    add_route(apigateway, api, "open")
    apigateway.create_deployment(restApiId=api["id"], stageName="prod", variables={"v": value})
    return api["id"]


def stage_arn(api_id, stage="prod", collection="restapis"):
    return f"arn:aws:apigateway:{REGION}::/{collection}/{api_id}/stages/{stage}"


def import_certificate(acm, identity, **members):
    files = {"Certificate": identity.pem, "PrivateKey": identity.key_pem, "CertificateChain": identity.issuer.pem}
    return acm.import_certificate(**files, **members)["CertificateArn"]


def visibility(name):
    return {"SampledRequestsEnabled": False, "CloudWatchMetricsEnabled": True, "MetricName": name}


def rule(name, priority, statement, **action):
    return {"Name": name, "Priority": priority, "Statement": statement, "VisibilityConfig": visibility(name), **(action or {"Action": {"Block": {}}})}


def inspect_header(name="x-test"):
    return {"FieldToMatch": {"SingleHeader": {"Name": name}}, "TextTransformations": NO_TRANSFORMATION}


def header_is(value):
    return {"ByteMatchStatement": {"SearchString": value, "PositionalConstraint": "EXACTLY", **inspect_header()}}


def web_acl_settings(*rules):
    return {"DefaultAction": {"Allow": {}}, "Rules": list(rules), "VisibilityConfig": visibility("acl")}


def create_web_acl(wafv2, *rules, **members):
    return wafv2.create_web_acl(**REGIONAL, Name=unique("acl"), **web_acl_settings(*rules), **members)["Summary"]


def key_of(summary):
    return {"Name": summary["Name"], "Id": summary["Id"], **REGIONAL}


def create_nested_web_acl(wafv2):
    """Returns an IP set, a pattern set, a rule group and a web ACL that blocks the header `x-test` with `bad` or `evil...`."""
    tags = {"Tags": [{"Key": "team", "Value": "a"}]}
    addresses = {"IPAddressVersion": "IPV4", "Addresses": ["192.0.2.0/24"]}
    ips = wafv2.create_ip_set(**REGIONAL, Name=unique("ips"), **addresses, **tags)["Summary"]
    expressions = {"RegularExpressionList": [{"RegexString": "^evil"}]}
    patterns = wafv2.create_regex_pattern_set(**REGIONAL, Name=unique("patterns"), **expressions, **tags)["Summary"]
    rules = [rule("pattern", 0, {"RegexPatternSetReferenceStatement": {"ARN": patterns["ARN"], **inspect_header()}})]
    group = wafv2.create_rule_group(**REGIONAL, Name=unique("group"), Capacity=50, Rules=rules, VisibilityConfig=visibility("group"), **tags)
    acl = create_web_acl(
        wafv2,
        rule("address", 0, {"IPSetReferenceStatement": {"ARN": ips["ARN"]}}),
        rule("text", 1, header_is(b"bad")),
        rule("group", 2, {"RuleGroupReferenceStatement": {"ARN": group["Summary"]["ARN"]}}, OverrideAction={"None": {}}),
        **tags,
    )
    return ips, patterns, group["Summary"], acl


def routing_rule(api_id, priority=1):
    """Returns a rule for the base path `beta` with the header `x-version: 2...`."""
    return {
        "Priority": priority,
        "Conditions": [{"MatchBasePaths": {"AnyOf": ["beta"]}}, {"MatchHeaders": {"AnyOf": [{"Header": "x-version", "ValueGlob": "2*"}]}}],
        "Actions": [{"InvokeApi": {"ApiId": api_id, "Stage": "prod", "StripBasePath": True}}],
    }
