"""Policies apply to the method and function that a request reaches, whatever selects them."""

import json

from access_support import replace, statement
from edge_support import routing_rule
from harness import request
from lambda_support import allow, create_function, definition, deploy, expect
from tls_support import new_domain_name


def test_a_resource_policy_applies_after_mappings_decoding_and_overrides(cluster, apigateway):
    policy = {"Statement": [statement("Allow", "*", Resource="*"), statement("Deny", "pets/7")]}
    document = definition(create_function(cluster.client("lambda"))["FunctionArn"])
    api_id = deploy(apigateway, {**document, "x-amazon-apigateway-policy": policy})
    v2, domain = cluster.client("apigatewayv2"), new_domain_name()
    v2.create_domain_name(DomainName=domain, RoutingMode="ROUTING_RULE_THEN_API_MAPPING")
    apigateway.create_base_path_mapping(domainName=domain, basePath="any", restApiId=api_id)
    v2.create_api_mapping(DomainName=domain, ApiMappingKey="a/b", ApiId=api_id, Stage="prod")
    v2.create_routing_rule(DomainName=domain, **routing_rule(api_id))
    for prefix in ("/any/prod", "/a/b", "/beta"):
        for method, override in [("GET", {}), ("POST", {"X-HTTP-Method-Override": "GET"})]:
            headers = {"Host": domain, "x-version": "2", **override}
            for path, status in [("/pets/8", 200), ("/pets/7", 403), ("/%70ets/%37", 403), ("/pets/7/", 403)]:
                assert request(cluster.gateway + prefix + path, method, headers=headers).status == status, (method, prefix, path)


def test_no_variable_or_api_type_reaches_a_closed_function(cluster, apigateway):
    client, v2 = cluster.client("lambda"), cluster.client("apigatewayv2")
    opened, closed = (create_function(client)["FunctionName"] for _ in range(2))
    client.remove_permission(**allow(client, closed))
    arn = "arn:aws:lambda:us-east-1:000000000000:function:${stageVariables.f}"
    rest, canary = (deploy(apigateway, definition(arn), f=opened) for _ in range(2))
    apigateway.create_deployment(restApiId=canary, stageName="prod", canarySettings={"percentTraffic": 100.0})
    http = v2.import_api(Body=json.dumps(definition(arn, payloadFormatVersion="1.0")))["ApiId"]
    v2.create_stage(ApiId=http, StageName="prod", StageVariables={"f": opened}, AutoDeploy=True)
    for name, status in [(closed, 500), (opened, 200), (f"{closed}:any", 500)]:
        apigateway.update_stage(restApiId=rest, stageName="prod", **replace("/variables/f", name))
        apigateway.update_stage(restApiId=canary, stageName="prod", **replace("/canarySettings/stageVariableOverrides/f", name))
        v2.update_stage(ApiId=http, StageName="prod", StageVariables={"f": name})
        for api_id in (rest, canary, http):
            expect(cluster, api_id, status)
