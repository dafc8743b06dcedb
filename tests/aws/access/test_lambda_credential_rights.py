"""Who can make a stage's `lambdaCredential` invoke which function."""

import json

from harness import ACCOUNT, REGION, error_of
from lambda_support import definition, deploy, unique, uri
from production_cluster import ProductionCluster


def arn(name):
    return f"arn:aws:lambda:{REGION}:{ACCOUNT}:function:{name}"


def test_another_function_needs_pass_role_on_the_credential(production):
    iam, user, credential = production.client("iam"), unique("user"), unique("invoker")
    iam.create_user(UserName=user)
    key = production.cli("iam", "grant", "create", "--user", user, "--role", "deployer")
    deny = {"Effect": "Deny", "Action": "iam:PassRole", "Resource": f"arn:aws:iam::*:role/{credential}"}
    policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"}, deny]}
    iam.put_user_policy(UserName=user, PolicyName="limits", PolicyDocument=json.dumps(policy))
    limited = ProductionCluster(production.machines, production.ready, "", key)
    apis, v2 = limited.client("apigateway"), limited.client("apigatewayv2")

    def assert_denied(operation, **arguments):
        status, _, message = error_of(operation, **arguments)
        assert status == 403 and "iam:PassRole" in message and credential in message

    # No request is sent to these stages, so the credential need not exist.
    own = arn("${stageVariables.fn}")
    rest = deploy(apis, definition(own), fn="orders")
    production.cli("stage", "set", rest, "prod", f"lambdaCredential={credential}")
    apis.create_deployment(restApiId=rest, stageName="prod", variables={"other": "value"})
    patch = [{"op": "replace", "path": "/variables/fn", "value": "payroll"}]
    assert_denied(apis.update_stage, restApiId=rest, stageName="prod", patchOperations=patch)
    canary = {"percentTraffic": 1, "stageVariableOverrides": {"fn": "payroll"}}
    assert_denied(apis.create_deployment, restApiId=rest, stageName="prod", canarySettings=canary)
    for changed in (definition(arn("payroll")), definition(own, arn("payroll"))):
        apis.put_rest_api(restApiId=rest, mode="overwrite", body=json.dumps(changed))
        assert_denied(apis.create_deployment, restApiId=rest, stageName="prod")
    apis.create_deployment(restApiId=rest, stageName="test", variables={"fn": "payroll"})
    production.client("apigateway").create_deployment(restApiId=rest, stageName="prod")

    api = {"ApiId": v2.create_api(Name=unique("api"), ProtocolType="HTTP")["ApiId"]}
    integration = v2.create_integration(**api, IntegrationType="AWS_PROXY", IntegrationUri=uri(arn("orders")), PayloadFormatVersion="2.0")
    v2.create_route(**api, RouteKey="$default", Target=f"integrations/{integration['IntegrationId']}")
    v2.create_stage(**api, StageName="prod", AutoDeploy=True)
    production.cli("stage", "set", api["ApiId"], "prod", f"lambdaCredential={credential}")
    assert_denied(v2.update_integration, **api, IntegrationId=integration["IntegrationId"], IntegrationUri=arn("payroll"))
    apis.delete_rest_api(restApiId=rest)
    v2.delete_api(**api)
