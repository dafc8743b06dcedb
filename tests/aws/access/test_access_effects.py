"""IAM actions that depend on the effect of a call: resource policies, mutual TLS, routing rules, tags and passed roles."""

import gzip
import json
from urllib.parse import quote

import pytest
from access_support import (
    ALLOW_ALL,
    ARN,
    FUNCTION,
    ROLE,
    TRUST,
    allow,
    assert_denied,
    clients,
    denial,
    deny,
    replace,
)
from edge_support import deploy, routing_rule
from harness import ACCOUNT
from lambda_support import definition, uri
from secure_cluster import start_control_nodes
from tls_support import Identity, new_domain_name

VARIABLE_ROLE = ROLE + "team-${stageVariables.r}"
METHODS = [f"apigateway:{method}" for method in ("GET", "POST", "PUT", "PATCH", "DELETE")]
PAYROLL = {"r": "x/payroll"}


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with start_control_nodes(tmp_path_factory.mktemp("effects"), count=2) as running:
        running.cli("credential", "create", "payroll", "--profile", "payroll", "--endpoint", f"sqs={running.endpoints[0]}")
        for name in ("partners", "staff"):
            running.cli("trust-store", "create", name, "--certificates", Identity(running.directory, name, is_ca=True).file)
        yield running


@pytest.fixture(scope="module")
def owner(nodes):
    return clients(nodes)


@pytest.mark.parametrize("statement", [allow(METHODS), deny("apigateway:UpdateRestApiPolicy", ARN + "/restapis/*")])
def test_every_change_of_a_resource_policy_needs_its_action(nodes, owner, statement):
    closed, opened = ({"Statement": [{**effect("execute-api:Invoke"), "Principal": "*"}]} for effect in (deny, allow))
    api = {"restApiId": owner[0].create_rest_api(name="closed", policy=json.dumps(closed))["id"]}
    v1, _ = clients(nodes, statement)

    def file(policy):
        return json.dumps({**definition(FUNCTION), "x-amazon-apigateway-policy": policy})

    assert_denied(
        "apigateway:UpdateRestApiPolicy",
        (v1.update_rest_api, api | replace("/policy", json.dumps(opened))),
        (v1.update_rest_api, api | replace("/policy", "")),
        (v1.create_rest_api, {"name": "open", "policy": json.dumps(opened)}),
        (v1.import_rest_api, {"body": file(opened)}),
        (v1.put_rest_api, {**api, "mode": "merge", "body": file(opened)}),
        (v1.put_rest_api, {**api, "mode": "overwrite", "body": json.dumps(definition(FUNCTION))}),
    )
    denial(v1.put_rest_api, **api, body=file(opened).replace("-policy", "-p\\u006flicy"))
    denial(v1.create_rest_api, name="copy", cloneFrom=api["restApiId"], policy=json.dumps(opened))
    v1.update_rest_api(**api, **replace("/description", "same policy"))
    v1.put_rest_api(**api, mode="overwrite", body=file(closed))
    v1.delete_rest_api(**api)
    for resource in ("/restapis", "/restapis/*"):
        allowed, _ = clients(nodes, allow(METHODS), allow("apigateway:UpdateRestApiPolicy", ARN + resource))
        allowed.import_rest_api(body=file(opened))


def test_every_change_of_mutual_tls_needs_its_action(nodes, owner):
    secured, plain, path = new_domain_name(), new_domain_name(), "/mutualTlsAuthentication/truststoreUri"
    owner[0].create_domain_name(domainName=secured, mutualTlsAuthentication={"truststoreUri": "partners"})
    owner[0].create_domain_name(domainName=plain)

    def updates(v1, v2, name, store):
        yield v1.update_domain_name, {"domainName": name.upper(), **replace(path, store)}
        yield v2.update_domain_name, {"DomainName": name, "MutualTlsAuthentication": {"TruststoreUri": store}}

    v1, v2 = clients(nodes, deny("apigateway:RemoveCertificateFromDomain", f"{ARN}/domainnames/{secured}"))
    deletions = [(v1.delete_domain_name, {"domainName": secured}), (v2.delete_domain_name, {"DomainName": secured})]
    assert_denied("RemoveCertificateFromDomain", *updates(v1, v2, secured, ""), *updates(v1, v2, secured, "staff"), *deletions)
    for operation, arguments in updates(v1, v2, secured, "partners"):
        operation(**arguments)

    v1, v2 = clients(nodes, allow([*METHODS, "apigateway:RemoveCertificateFromDomain"]))
    assert_denied(
        "AddCertificateToDomain",
        *updates(v1, v2, plain, "staff"),
        *updates(v1, v2, secured, "staff"),
        (v1.create_domain_name, {"domainName": new_domain_name(), "mutualTlsAuthentication": {"truststoreUri": "staff"}}),
        (v2.create_domain_name, {"DomainName": new_domain_name(), "MutualTlsAuthentication": {"TruststoreUri": "staff"}}),
    )
    v1.delete_domain_name(domainName=secured)


def test_routing_rules_have_their_own_actions(nodes, owner):
    domain, api_id = {"DomainName": new_domain_name()}, deploy(owner[0])
    owner[1].create_domain_name(**domain, RoutingMode="ROUTING_RULE_ONLY")
    rule = {**domain, "RoutingRuleId": owner[1].create_routing_rule(**domain, **routing_rule(api_id))["RoutingRuleId"]}
    resource = f"arn:aws:apigateway:us-west-2:{ACCOUNT}:/domainnames/{domain['DomainName']}/routingrules/*"
    by_method = [clients(nodes, statement)[1] for statement in (allow(METHODS), deny(METHODS))]
    for action, operation, arguments in [
        ("apigateway:CreateRoutingRule", "create_routing_rule", domain | routing_rule(api_id, 2)),
        ("apigateway:ListRoutingRules", "list_routing_rules", domain),
        ("apigateway:GetRoutingRule", "get_routing_rule", rule),
        ("apigateway:UpdateRoutingRule", "put_routing_rule", rule | routing_rule(api_id, 3)),
        ("apigateway:DeleteRoutingRule", "delete_routing_rule", rule),
    ]:
        for client in [clients(nodes, deny(action, resource))[1], *by_method]:
            assert action in denial(getattr(client, operation), **arguments)
        getattr(clients(nodes, allow(action, resource))[1], operation)(**arguments)


@pytest.mark.parametrize("spell", [lambda arn: quote(arn, safe=""), lambda arn: quote(arn, safe="").lower(), str])
def test_a_deny_covers_every_spelling_of_a_tagged_arn(nodes, owner, spell):
    rest, other = (f"/restapis/{owner[0].create_rest_api(name='tagged')['id']}" for _ in range(2))
    stage = f"/apis/{owner[1].create_api(Name='tagged', ProtocolType='HTTP', Target=FUNCTION)['ApiId']}/stages/$default"
    v1, v2 = clients(nodes, deny("apigateway:*", [f"{ARN}/tags/{spell(ARN + path)}" for path in (rest, stage)]))
    for prefix in (ARN, "arn:aws:apigateway:us-east-1::", "arn:aws-cn:apigateway::123456789012:", "arn::apigateway:*:a/b%3A:"):
        assert_denied(
            "explicit deny",
            (v1.tag_resource, {"resourceArn": prefix + rest, "tags": {"a": "b"}}),
            (v1.untag_resource, {"resourceArn": prefix + rest, "tagKeys": ["a"]}),
            (v1.get_tags, {"resourceArn": prefix + rest}),
            (v2.tag_resource, {"ResourceArn": prefix + stage, "Tags": {"a": "b"}}),
        )
    v1.tag_resource(resourceArn=ARN + other, tags={"a": "b"})


@pytest.fixture(
    scope="module",
    params=[
        [allow("iam:PassRole", ROLE + "team-*")],
        [ALLOW_ALL, deny("iam:PassRole", ROLE + "payroll")],
        [{"Effect": "Allow", "Action": "iam:PassRole", "NotResource": ROLE + "payroll"}],
    ],
    ids=["allow", "deny", "not-resource"],
)
def team(nodes, request):
    """Clients that may pass the roles `team-*`, but not `payroll`."""
    return clients(nodes, allow("apigateway:*"), *request.param)


def test_a_variable_in_a_role_stands_for_every_role(nodes, team):
    v1, v2 = team
    api = {"restApiId": v1.create_rest_api(name="variable")["id"]}
    method, http = {**api, "resourceId": "root", "httpMethod": "GET"}, {"ApiId": v2.create_api(Name="v", ProtocolType="HTTP")["ApiId"]}
    file = json.dumps(definition(FUNCTION, credentials=VARIABLE_ROLE, payloadFormatVersion="1.0"))
    assert_denied(
        f"iam:PassRole on resource: {ROLE}*",
        (v1.import_rest_api, {"body": file}),
        (v1.put_integration, {**method, "type": "AWS", "credentials": VARIABLE_ROLE}),
        (v1.update_integration, method | replace("/credentials", VARIABLE_ROLE)),
        (v1.create_authorizer, {**api, "name": "a", "type": "TOKEN", "authorizerCredentials": VARIABLE_ROLE}),
        (v2.create_api, {"Name": "quick", "ProtocolType": "HTTP", "Target": FUNCTION, "CredentialsArn": VARIABLE_ROLE}),
        (v2.create_integration, {**http, "IntegrationType": "AWS_PROXY", "CredentialsArn": VARIABLE_ROLE}),
        (v2.create_authorizer, {**http, "Name": "a", "AuthorizerCredentialsArn": VARIABLE_ROLE}),
        (v2.reimport_api, {**http, "Body": file}),
    )
    clients(nodes, allow("apigateway:*"), allow("iam:PassRole", ROLE + "*"))[0].import_rest_api(body=file)


def aggregate(role):
    call = {"name": "queue", "type": "aws", "httpMethod": "POST", "uri": "arn:aws:apigateway:us-east-1:sqs:path/1/q", "credentials": role}
    method = {"x-amazon-apigateway-integration": {"type": "aggregate", "aggregation": {"calls": [call]}}}
    return {**definition(FUNCTION), "paths": {"/pets/{id}": {"get": method}}}


def with_authorizer(role):
    document = definition(FUNCTION, FUNCTION)
    document["components"]["securitySchemes"]["check"]["x-amazon-apigateway-authorizer"]["authorizerCredentials"] = role
    return document


@pytest.mark.parametrize("build", [lambda role: definition(FUNCTION, credentials=role), with_authorizer, aggregate])
def test_the_role_that_a_rest_stage_selects_needs_pass_role(owner, team, build):
    v1, api = team[0], {"restApiId": owner[0].import_rest_api(body=json.dumps(definition(FUNCTION)))["id"]}
    early, stage = {**api, "stageName": "early"}, {**api, "stageName": "prod"}
    v1.create_deployment(**early, variables=PAYROLL)
    owner[0].put_rest_api(**api, mode="overwrite", body=json.dumps(build(VARIABLE_ROLE)))
    deployment = v1.create_deployment(**stage, variables={"r": "a"})["id"]
    v1.create_deployment(**stage, canarySettings={"percentTraffic": 1.0})
    [resource] = [item["id"] for item in v1.get_resources(**api)["items"] if item["path"] == "/pets/{id}"]
    tests = [(v1.test_invoke_authorizer, {"authorizerId": item["id"]}) for item in v1.get_authorizers(**api)["items"]]
    [(test, target)] = tests or [(v1.test_invoke_method, {"resourceId": resource, "httpMethod": "GET"})]
    assert_denied(
        f"iam:PassRole on resource: {ROLE}payroll",
        (v1.create_deployment, {**api, "stageName": "new", "variables": PAYROLL}),
        (v1.create_stage, {**api, "stageName": "new", "deploymentId": deployment, "variables": PAYROLL}),
        (v1.update_stage, stage | replace("/variables/r", PAYROLL["r"])),
        (v1.update_stage, stage | replace("/canarySettings/stageVariableOverrides/r", PAYROLL["r"])),
        (v1.create_deployment, {**stage, "canarySettings": {"stageVariableOverrides": PAYROLL}}),
        (v1.create_deployment, early),
        (v1.create_deployment, {**early, "canarySettings": {"percentTraffic": 1.0}}),
        (v1.update_stage, early | replace("/deploymentId", deployment)),
        (test, {**api, **target, "stageVariables": PAYROLL}),
    )
    # A role that another user has selected does not block other changes.
    owner[0].create_deployment(**early)
    v1.update_stage(**early, **replace("/variables/other", "1"))
    v1.create_deployment(**early)


@pytest.mark.parametrize(("protocol", "selection"), [("HTTP", {}), ("WEBSOCKET", {"RouteSelectionExpression": "$request.body.a"})])
def test_the_role_that_a_version_2_stage_selects_needs_pass_role(owner, team, protocol, selection):
    v2, api = team[1], {"ApiId": owner[1].create_api(Name="roles", ProtocolType=protocol, **selection)["ApiId"]}
    settings = {"IntegrationType": "AWS_PROXY", "IntegrationUri": uri(FUNCTION), "PayloadFormatVersion": "1.0"}
    integration = owner[1].create_integration(**api, **settings, CredentialsArn=VARIABLE_ROLE)["IntegrationId"]
    v2.create_route(**api, RouteKey="$default", Target=f"integrations/{integration}")
    v2.create_stage(**api, StageName="early", StageVariables=PAYROLL)
    v2.create_stage(**api, StageName="prod", StageVariables={"r": "a"}, AutoDeploy=True)
    assert_denied(
        f"iam:PassRole on resource: {ROLE}payroll",
        (v2.update_stage, {**api, "StageName": "prod", "StageVariables": PAYROLL}),
        (v2.create_stage, {**api, "StageName": "new", "StageVariables": PAYROLL, "AutoDeploy": True}),
        (v2.update_stage, {**api, "StageName": "early", "AutoDeploy": True}),
        (v2.create_deployment, {**api, "StageName": "early"}),
    )


def test_no_form_of_import_hides_a_role(owner, team):
    v1, v2 = team
    plain = json.dumps(definition(FUNCTION, credentials=ROLE + "payroll"))
    assert_denied(
        "iam:PassRole",
        (v1.import_rest_api, {"body": json.dumps(aggregate(ROLE + "payroll"))}),
        (v2.import_api, {"Body": json.dumps(aggregate(ROLE + "payroll"))}),
        (v1.import_rest_api, {"body": gzip.compress(plain.encode())}),
        (v1.import_rest_api, {"body": plain.replace("credentials", "cr\\u0065dentials")}),
        (v1.import_rest_api, {"body": json.dumps(definition(FUNCTION, credentials={"Fn::Join": ["", [ROLE, "pay", "roll"]]}))}),
        (v1.create_rest_api, {"name": "copy", "cloneFrom": owner[0].import_rest_api(body=plain)["id"]}),
    )
    v1.import_rest_api(body=json.dumps(aggregate(ROLE + "team-a")))


def test_a_role_path_does_not_make_a_credential_passable(nodes):
    iam = nodes.client("iam", nodes.create_user("paths", "deployer", [allow("iam:*", ROLE + "team/*")]))
    role = {"Path": "/team/", "AssumeRolePolicyDocument": TRUST}
    assert "iam:PassRole" in denial(iam.create_role, RoleName="payroll", **role)
    iam.create_role(RoleName="orders", **role)
