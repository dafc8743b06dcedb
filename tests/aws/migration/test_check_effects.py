"""`sluice check` blocks routes that can only fail or have lost their protection, and its report is safe to share."""

import json

import pytest
from check_support import MOCK, api_stack, openapi, resource
from deployed import function_uri


def variant(integration=None, operation=None, **root):
    """Returns a mock API with further fields. A keyword that starts with x_ is an extension of AWS."""
    file = openapi(MOCK | (integration or {}))
    file["paths"]["/pets"]["get"] |= operation or {}
    return file | {name.replace("x_", "x-amazon-apigateway-").replace("_", "-"): value for name, value in root.items()}


def validated(operation, **root):
    validators = {"all": {"validateRequestBody": True, "validateRequestParameters": True}}
    return variant(operation=operation, x_request_validators=validators, x_request_validator="all", **root)


def with_model(media_type, schema):
    return validated({"requestBody": {"content": {media_type: {"schema": schema}}}})


def with_call(call):
    return variant({"requestTemplates": {"application/json": f'#set($s = "a")#set($n = 1.5)#set($x = {call}){{"statusCode": 200}}'}})


def with_policy(*statements, **root):
    shared = {"Principal": "*", "Action": "execute-api:Invoke", "Resource": "execute-api:/*"}
    return variant(x_policy={"Version": "2012-10-17", "Statement": [shared | one for one in statements]}, **root)


def with_scheme(scheme):
    return variant(operation={"security": [{"main": []}]}, components={"securitySchemes": {"main": scheme}})


def blockers(source):
    findings = source["findings"] + [finding for api in source["apis"] for finding in api["findings"]]
    return {finding["code"] for finding in findings if finding["category"] == "blocker"}


ALLOW = {"Effect": "Allow"}
OUTSIDERS = {"Effect": "Deny", "Condition": {"StringNotEquals": {"aws:PrincipalOrgID": "o-1"}}}
COUNTRY = {"parameters": [{"name": "CloudFront-Viewer-Country", "in": "header", "required": True}]}
BEARER = with_scheme({"type": "http", "scheme": "bearer"})
# Each case has its blocker's code, and the status of a real request with the body "x".
COMMON_HARM = {
    "xml": (with_model("application/xml", {"type": "object"}), "model-media-type", None),
    "edge": (validated(COUNTRY, x_endpoint_configuration={"types": ["EDGE"]}), "cloudfront-header-required", 400),
    "format": (with_call('$s.format("%e", $n)'), "template-call-fails", 500),
    "organization": (with_policy(ALLOW, OUTSIDERS, x_auth={"type": "AWS_IAM"}), "policy-key-absent", 403),
    "bearer": (BEARER, "security-not-enforced", 200),
}
BY_COUNTRY = {"type": "request", "authorizerUri": function_uri("auth"), "identitySource": "method.request.header.CloudFront-Viewer-Country"}
ONLY_ERRORS = {"httpMethod": "POST", "responses": {"5\\d\\d": {"statusCode": "502"}}}
MANY_WARNINGS = {f"/p{n}": {f"unknown{n}": 1} for n in range(300)}
DENY = {"Effect": "Deny"}
OTHER_ENDPOINTS = DENY | {"Condition": {"StringNotEquals": {"aws:SourceVpce": "vpce-1"}}}
IN_VPC = {"Condition": {"StringEquals": {"aws:sourceVpc": "vpc-1"}}}
ROLE = "arn:aws:iam::000000000000:role/caller"
RARE_HARM = {
    "vpc-endpoint": (with_policy(ALLOW, OTHER_ENDPOINTS), "route-fails", 403),
    "vpc-allow": (with_policy(ALLOW | IN_VPC), "route-fails", 403),
    "deny-all": (with_policy(ALLOW, DENY), "route-fails", 403),
    "deny-signed": (with_policy(DENY, x_auth={"type": "AWS_IAM"}), "route-fails", None),
    "deny-unsigned": (with_policy(ALLOW, DENY | {"Condition": {"ArnNotEquals": {"aws:PrincipalArn": ROLE}}}), "route-fails", 403),
    "allow-role": (with_policy(ALLOW | {"Principal": {"AWS": ROLE}}), "route-fails", 403),
    "allow-other-path": (with_policy(ALLOW | {"Resource": "execute-api:/*/GET/cats"}), "route-fails", 403),
    "allow-other-action": (with_policy(ALLOW | {"Action": "execute-api:InvalidateCache"}), "route-fails", 403),
    "not-private": (with_policy(ALLOW, x_endpoint_configuration={"types": ["REGIONAL"], "vpcEndpointIds": ["vpce-1"]}), "endpoint-not-private", 200),
    "no-statement": (with_policy(), "route-fails", 403),
    "other-accounts": (with_policy(ALLOW, DENY | {"Condition": {"StringNotEquals": {"aws:PrincipalAccount": "0" * 12}}}), "route-fails", 403),
    "misspelled-type": (with_policy(ALLOW, x_endpoint_configuration={"type": "PRIVATE"}), "protection-ignored", 200),
    "misspelled-endpoint": (with_policy(ALLOW, x_endpoint_configurations={"types": ["PRIVATE"]}), "protection-ignored", 200),
    "java-method": (with_call("$s.getBytes().size()"), "template-call-fails", 200),
    "java-overload": (with_call('"$s.lastIndexOf($s, 1)"'), "template-call-fails", 200),
    "default-edge": (validated(COUNTRY), "cloudfront-header-required", 400),
    "identity": (with_scheme({"type": "apiKey", "name": "Unused", "in": "header", "x-amazon-apigateway-authorizer": BY_COUNTRY}), "cloudfront-header-required", None),
    "pattern": (with_call("$s.split('\\p{InGreek}')"), "template-call-fails", 500),
    "json-path": (with_call("$input.path('$[')"), "template-call-fails", 500),
    "only-deny": (with_policy({"Effect": "Deny", "Resource": "execute-api:/*/POST/*"}), "route-fails", 403),
    "void-allow": (with_policy(ALLOW | {"Resource": "execute-api:/*/ANY/pets"}), "policy-never-matches", 403),
    "void-deny": (with_policy(ALLOW, {"Effect": "Deny", "Resource": "execute-api:/prod/get/pets"}), "policy-never-matches", 200),
    "never": (variant({"type": "http", "httpMethod": "GET", "uri": "http://127.0.0.1:9", "requestTemplates": {}, "passthroughBehavior": "never"}), "route-fails", 415),
    "http-errors": (variant(ONLY_ERRORS | {"type": "http", "uri": "http://127.0.0.1:9"}), "route-fails", None),
    "lambda-errors": (variant(ONLY_ERRORS | {"type": "aws", "uri": function_uri("orders")}), "route-fails", None),
    "misspelled": (variant(operation={"securty": [{"main": []}]}), "protection-ignored", 200),
    "uri-format": (with_model("application/json", {"type": "string", "format": "uri"}), "format-not-enforced", 200),
    "full-list": (BEARER | {"paths": MANY_WARNINGS | BEARER["paths"]}, "security-not-enforced", 200),
}


def test_failing_requests_and_lost_protection_are_blockers(check):
    found = check({name: case[0] for name, case in COMMON_HARM.items()}, *COMMON_HARM, status=1)
    assert {name: blockers(source) for name, source in found.items()} == {name: {case[1]} for name, case in COMMON_HARM.items()}


@pytest.mark.slow
@pytest.mark.parametrize("name", COMMON_HARM | RARE_HARM)
def test_harm_is_real_and_blocks_a_file_and_a_stack(check, cluster, name):
    file, code, status = (COMMON_HARM | RARE_HARM)[name]
    if status:
        client = cluster.client("apigateway")
        api_id = client.import_rest_api(body=json.dumps(file))["id"]
        client.create_deployment(restApiId=api_id, stageName="prod")
        response = cluster.invoke(api_id, "/prod/pets", body=b'"x"', headers={"Content-Type": "application/json"})
        client.delete_rest_api(restApiId=api_id)
        assert response.status == status
    files = {"api.json": file, "stack.json": {"Resources": api_stack(Body=file)}}
    assert [blockers(source) for source in check(files, *files, status=1).values()] == [{code}, {code}]


@pytest.mark.slow
def test_similar_configurations_that_work_are_ready(check):
    methods = variant()["paths"]["/pets"]
    files = {
        "text": with_model("application/xml", {"type": "string"}),
        "uuid": with_model("application/json", {"type": "string", "format": "uuid"}),
        "regional": validated(COUNTRY, x_endpoint_configuration={"types": ["REGIONAL"]}),
        "unvalidated": variant(operation=COUNTRY),
        "format": with_call('$s.format("%.2f%%", $n)'),
        "allowed": with_policy(ALLOW),
        "one-stage": with_policy(ALLOW | {"Resource": "arn:aws:execute-api:eu-west-1:123456789012:abcdefghij/live/GET/pets"}),
        "closed-stage": with_policy(ALLOW, DENY | {"Resource": "execute-api:/test/*"}),
        "closed-path": with_policy(ALLOW, DENY | {"Resource": "execute-api:/*/*/admin"}, paths={"/pets": methods, "/admin": methods}),
        "one-value": with_policy(ALLOW | {"Resource": "execute-api:/*/GET/7"}, paths={"/{id}": methods}),
        "office": with_policy(ALLOW, DENY | {"Condition": {"NotIpAddress": {"aws:SourceIp": "192.0.2.0/24"}}}),
        "not-java": with_call("$util.toJson($s)"),
        "not-a-call": with_call("'$s.getBytes()'"),
        "full-list": variant(paths=MANY_WARNINGS | variant()["paths"]),
    }
    assert {name: source["verdict"] for name, source in check(files, *files).items()} == dict.fromkeys(files, "ready")


@pytest.mark.slow
def test_computed_format_and_the_warnings_of_a_stack_are_not_ready(check):
    visibility = {"VisibilityConfig": {"SampledRequestsEnabled": False, "CloudWatchMetricsEnabled": False, "MetricName": "geo"}}
    rule = {"Name": "geo", "Priority": 1, "Action": {"Block": {}}, "Statement": {"GeoMatchStatement": {"CountryCodes": ["AQ"]}}}
    acl = resource("WAFv2::WebACL", Scope="REGIONAL", DefaultAction={"Allow": {}}, Rules=[rule | visibility], **visibility)
    skipped = variant()
    skipped["paths"]["/{name}.json"] = skipped["paths"]["/pets"]
    files = {"computed": with_call("$s.format($s, $n)"), "geo": {"Resources": {"Acl": acl}}, "skipped": {"Resources": api_stack(Body=skipped)}}
    assert [source["verdict"] for source in check(files, *files, status=1).values()] == ["not-checked", "needs-steps", "blocked"]


@pytest.mark.slow
def test_vpc_conditions_need_an_endpoint_type_and_a_step(check):
    files = {"private": with_policy(ALLOW, OTHER_ENDPOINTS, x_endpoint_configuration={"types": ["PRIVATE"]}), "unset": with_policy(ALLOW, DENY | IN_VPC)}
    found = check(files, *files, status=1)
    assert [source["verdict"] for source in found.values()] == ["needs-steps", "not-checked"]
    assert "--private-vpc-endpoint ID" in json.dumps(found["private"])


@pytest.mark.slow
def test_report_quotes_no_password_that_looks_like_a_tag(check):
    files = {
        "api.yaml": "openapi: 3.0.1\ninfo:\n  title: !swordfish\n",
        "key.yaml": "kind: ApiKey\nname: a\nspec:\n  value: !swordfish\n",
        "stack.yaml": "Resources:\n  Key:\n    Type: AWS::ApiGateway::ApiKey\n    Properties:\n      Value: !swordfish\n",
    }
    assert [name for name, source in check(files, *files, status=1).items() if "swordfish" in json.dumps(source)] == []


def test_report_quotes_no_secret(check):
    secret = "73319001"
    uris = ["http://svc:{}@127.0.0.1:81/", "http://svc:{}/x@127.0.0.1/", "htp://svc:{}@127.0.0.1", "svc:{}@127.0.0.1", "127.0.0.1/?key={}"]
    proxy = {"type": "http_proxy", "httpMethod": "GET", "uri": check.url}
    mappings = [{"integration.request.header.x-api-key": int(secret)}, {"header.Authorization": secret}]
    integrations = [proxy | {"uri": uri.format(secret)} for uri in uris] + [proxy | {"requestParameters": one} for one in mappings]
    paths = {f"/p{n}": openapi(one)["paths"]["/pets"] for n, one in enumerate(integrations)}
    paths["/reference"] = {"$ref": f"https://svc:{secret}@127.0.0.1/a.json?token={secret}"}
    specs = {
        "ApiKey": {"value": int(secret)},
        "Alarm": {"alarmActions": [f"htps://127.0.0.1/{secret}"]},
        "Function": {"endpoint": uris[0].format(secret)},
        "VpcLink": {"targetArns": [f"svc:{secret}@127.0.0.1:1"]},
    }
    files = {"api.json": variant(paths=paths), "tag.yaml": f"openapi: 3.0.1\ninfo: {{title: !a{secret} }}\n"}
    files["objects.json"] = {"items": [{"kind": kind, "name": "a", "spec": spec} for kind, spec in specs.items()]}
    report = json.dumps(check(files, *files, status=1))
    assert secret not in report
    assert all(place in report for place in [*paths, "spec.value", "alarmActions", "spec.endpoint", "targetArns", "YAML tag"]), report


def test_markdown_has_no_markup_from_the_source(check):
    file = variant(info={"title": "`<b>x</b>```", "version": "1"}) | {"a``<i>y</i>\r# heading\x1b[2J": 1}
    report = check({"api.json": file}, "api.json", "--markdown")
    assert r"## api.json: &#96;\<b\>x\</b\>" in report
    assert "\n# heading" not in report and "\x1b" not in report
