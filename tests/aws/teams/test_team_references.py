"""A reference is a use: what a team's objects may name and contain."""

import json
import random

import pytest
from files_support import default_credential, document, rest_api, write
from harness import ACCOUNT, REGION, archive, error_of, eventually, request
from lambda_support import definition
from ownership_support import (
    BACKEND,
    MOCK,
    Caller,
    alarm,
    api_with_secret,
    calls_function,
    calls_service,
    credential,
    function,
    function_arn,
    proxy,
    role_arn,
    start_gateway,
)
from secure_cluster import start_control_nodes
from tls_support import Identity

ISSUER = {"directoryUrl": "https://127.0.0.1:9/", "termsOfServiceAgreed": True}
POLICY = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "execute-api:Invoke", "Resource": "*"}]}


def logs_to(group):
    return {"format": "$context.requestId", "destinationArn": f"arn:aws:logs:{REGION}:{ACCOUNT}:log-group:{group}"}


def web_acl(name, **spec):
    return document("WebAcl", name, defaultAction={"Allow": {}}, **spec)


@pytest.fixture(scope="module")
def admin(tmp_path_factory):
    with start_control_nodes(tmp_path_factory.mktemp("references")) as nodes:
        yield Caller(nodes)


@pytest.fixture(scope="module")
def shop(admin):
    return Caller(admin.nodes, "shop", "--allowed-domains", "*.example.test")


@pytest.fixture(scope="module")
def bank(admin):
    member = Caller(admin.nodes, "bank", "--allowed-domains", "*.example.test")
    (admin.nodes.directory / "layer.zip").write_bytes(archive({"bin/tool": ""}))
    member.apply(
        rest_api("ledger", MOCK, accessLogSettings=logs_to("ledger")),
        function("pay"),
        credential("vault"),
        web_acl("wall"),
        document("Layer", "tools", versions={"1": {"code": {"path": "layer.zip"}}}),
        document("VpcLink", "core", id="core01", targetArns=["127.0.0.1:9"]),
        document("IamRole", "teller"),
        document("IamUser", "clerk"),
        document("IamPolicy", "invoke", policyDocument=POLICY),
        document("ApiKey", "partner", value="partner-0123456789-0123456789"),
        document("ClientCertificate", "gateway"),
        document("IpSet", "branches", addresses=["192.0.2.0/24"]),
        document("DomainName", "docs.example.test"),
    )
    return member


def references(api):
    """Returns objects that use one of the bank's, each with a text that its rejection contains."""
    stage = [{"api": "ledger", "stage": "prod"}]
    authorized = rest_api("authorizer", MOCK)
    authorized["spec"]["authorizers"] = {"a": {"type": "TOKEN", "identitySource": "method.request.header.A", "authorizerUri": calls_function("pay")["uri"]}}
    authorized["spec"]["resources"]["/"]["methods"]["GET"] |= {"authorizationType": "CUSTOM", "authorizer": "a"}
    integration = {"integrationType": "AWS_PROXY", "integrationUri": function_arn("pay")}
    routes = {"routes": {"$default": {"integration": integration}}, "stages": {"prod": {"deploy": True}}}
    rule = {"Name": "r", "Priority": 0, "Action": {"Block": {}}, "Statement": {"IPSetReferenceStatement": {"ARN": "branches"}}}
    return [
        (rest_api("function", calls_function("pay")), "function-missing"),
        (rest_api("variable", calls_function("${stageVariables.f}"), variables={"f": "pay"}), "function-missing"),
        (authorized, "function-missing"),
        (document("HttpApi", "http", **routes), "function-missing"),
        (rest_api("credential", calls_service("vault")), "credential-missing"),
        (rest_api("role-variable", calls_service("${stageVariables.r}"), variables={"r": "vault"}), "credential-missing"),
        (rest_api("link", proxy(connectionType="VPC_LINK", connectionId="core01")), "core01"),
        (rest_api("acl", MOCK, webAclArn="wall"), "wall does not exist"),
        (rest_api("client", MOCK, clientCertificateId="gateway"), "gateway does not exist"),
        (rest_api("log", MOCK, accessLogSettings=logs_to("ledger")), "cannot use log group ledger"),
        (function("role", lambdaSettings={"role": role_arn("teller")}), "cannot use role teller"),
        (function("keys", lambdaSettings={"role": role_arn("vault")}), "cannot use credential vault"),
        (function("output", lambdaSettings={"logGroup": "/aws/lambda/pay"}), "cannot use log group /aws/lambda/pay"),
        (function("layer", layers=[{"arn": "tools:1"}]), "tools"),
        (document("Function", "signed", endpoint=BACKEND, credential="vault"), "does not exist"),
        (document("VpcLink", "map", targetArns=["cloudmap://a/b"], cloudMap={"credential": "vault"}), "cannot use credential vault"),
        (document("UsagePlan", "stage", apiStages=stage), "no RestApi named"),
        (document("UsagePlan", "key", keys=["partner"]), "partner"),
        (document("DomainName", "api.example.test", mappings=stage), "no RestApi named"),
        (document("Portal", "docs", domainName="docs.example.test"), "does not exist"),
        (document("IamRole", "attached", attachedPolicies=["invoke"]), "no policy"),
        (document("IamAccessKey", "AKIAIOSFODNN7EXAMPLE", userName="clerk", secretAccessKey="s" * 40), "no user"),
        (web_acl("set", rules=[rule]), "branches does not exist"),
        (web_acl("metric", visibilityConfig={"MetricName": "wall"}), "metric name"),
        (alarm("api", dimensions={"ApiId": api}), "cannot monitor"),
        (alarm("acl", "BlockedRequests", dimensions={"WebACL": "wall"}), "cannot monitor"),
    ]


def test_only_the_owner_can_refer_to_an_object(shop, bank):
    cases, before = references(bank.api_id("ledger")), shop.objects()
    for one, message in cases:
        assert message in shop.rejection(one), one
    assert shop.objects() == before
    assert set(bank.apply(*(one for one, _ in cases))) == {"created"}


def test_imports_and_references_by_id_are_checked(shop, bank):
    client, api = shop.client("apigateway"), bank.api_id("ledger")
    passes_role = definition(function_arn("any"), credentials=role_arn("teller"))
    assert "cannot use role teller" in error_of(client.import_rest_api, body=json.dumps(passes_role))[2]
    assert error_of(client.create_usage_plan, name="by-id", apiStages=[{"apiId": api, "stage": "prod"}])[0] in (400, 404)
    assert f"API {api} does not exist" in shop.rejection(document("DomainName", "id.example.test", mappings=[{"apiId": api}]))


def test_data_nodes_refuse_a_foreign_function_where_aws_allows_a_missing_one(admin, shop, bank):
    shop.apply(function("own"), rest_api("switch", calls_function("${stageVariables.f}"), variables={"f": "own"}))
    client, api = shop.client("apigateway"), shop.api_id("switch")
    for stage in ["variable", "canary"]:
        client.create_deployment(restApiId=api, stageName=stage, variables={"f": "own"})
    client.update_stage(restApiId=api, stageName="variable", patchOperations=[{"op": "replace", "path": "/variables/f", "value": "pay"}])
    client.create_deployment(restApiId=api, stageName="canary", canarySettings={"percentTraffic": 100, "stageVariableOverrides": {"f": "pay"}})
    with start_gateway(admin.nodes) as gateway:

        def only_the_own_function_responds():
            responses = [request(f"{gateway}/{stage}/", headers={"Host": f"{api}.execute-api.localhost"}) for stage in ["prod", "variable", "canary"]]
            assert [response.status for response in responses] == [200, 500, 500]

        eventually(only_the_own_function_responds)


def test_a_function_with_a_policy_can_be_deployed_and_still_deleted(admin, shop, bank):
    bank.apply(function("public"))
    bank.client("lambda").add_permission(FunctionName="public", StatementId="all", Action="lambda:InvokeFunction", Principal="apigateway.amazonaws.com")
    assert "function-missing" in shop.rejection(rest_api("guest", calls_function("public")))
    admin.cli("team", "share", "shop", "function/public")
    assert shop.apply(rest_api("guest", calls_function("public"))) == ["created"]
    assert error_of(shop.client("lambda").get_function, FunctionName="public")[0] == 404
    bank.client("lambda").delete_function(FunctionName="public")
    assert bank.apply(function("public")) == ["created"]


def test_members_cannot_use_the_nodes_or_change_the_cluster(admin, shop):
    balancer = f"arn:aws:elasticloadbalancing:{REGION}:{ACCOUNT}:loadbalancer/net/a/0123456789abcdef"
    for one, message in [
        (document("Credential", "environment", credentialSource="Environment"), "identity of a data node"),
        (document("Credential", "profile", profile="default"), "identity of a data node"),
        (function("directory", code={"directory": str(admin.nodes.directory)}), "directory of the data nodes"),
        (document("VpcLink", "mapped", targetArns=["127.0.0.1:9"], mappedArns=[balancer]), "whole cluster"),
        (document("Certificate", "issuer", acme={"domainNames": ["a.example.test"], "issuer": ISSUER}), "ACME issuer"),
        (document("Certificate", "name", acme={"domainNames": ["other.test"], "issuer": ISSUER}), "host name"),
        (document("DomainName", "notexample.test"), "host name"),
        (alarm("everything"), "cannot monitor"),
        (document("Account", "account", region="eu-west-1"), "whole cluster"),
        (document("Team", "shop", allowRelay=True), "role admin"),
    ]:
        assert message in shop.rejection(one), one
    assert "cannot monitor" in shop.failure("diff", "-f", write(admin.nodes.directory, alarm("everything")))
    deployer = admin.nodes.create_operator("platform", "deployer")
    assert "role admin" in admin.nodes.run("team", "set", "shop", "--allow-relay", operator=deployer).stderr


def test_taken_names_and_values_reveal_nothing_else(shop, bank):
    assert "function pay already exists outside team shop" in shop.rejection(function("pay"))
    error = shop.rejection(document("ApiKey", "copy", value="partner-0123456789-0123456789"))
    assert "outside team shop" in error and bank.cli("key", "get", "partner")["id"] not in error
    for group in ["/aws/lambda/pay", "ledger", f"API-Gateway-Execution-Logs_{bank.api_id('ledger')}/prod"]:
        assert "others log to" in error_of(shop.client("logs").create_log_group, logGroupName=group)[2]
    bank.apply(function("retired"))
    bank.client("lambda").delete_function(FunctionName="retired")
    assert "logs or metrics remain" in shop.rejection(function("retired"))
    assert bank.apply(function("retired")) == ["created"]


def test_a_sealed_value_stays_with_its_team(admin, shop, bank):
    bank.apply(api_with_secret("secret", "'bank-token'"))
    admin.apply(api_with_secret("older", "'older-token'"))
    of_bank, older = bank.sealed_value("RestApi", "secret"), admin.sealed_value("RestApi", "older")
    for value in [of_bank, older]:
        integration = {"integrationType": "HTTP_PROXY", "integrationUri": BACKEND, "requestParameters": {"append:header.x-copy": value}}
        for copy in [api_with_secret("copy", value), document("HttpApi", "copy", routes={"$default": {"integration": integration}})]:
            assert "not encrypted for team shop" in shop.rejection(copy)
    export = bank.client("apigateway").get_export(restApiId=bank.api_id("secret"), stageName="prod", exportType="oas30", parameters={"extensions": "apigateway"})
    assert "not encrypted for team shop" in error_of(shop.client("apigateway").import_rest_api, body=export["body"].read())[2]
    assert "not encrypted for team shop" in shop.rejection(credential("copy", bank.sealed_value("Credential", "vault")))
    assert bank.apply(api_with_secret("second", of_bank), api_with_secret("secret", "'bank-token'")) == ["created", "unchanged"]
    # A team cannot confirm a guess by comparing ciphertexts.
    shop.apply(api_with_secret("guess", "'bank-token'"))
    assert shop.sealed_value("RestApi", "guess") != of_bank
    assert "not encrypted for team shop" in shop.rejection(api_with_secret("guess", of_bank))

    admin.cli("team", "assign", "shop", "api/older")
    edited = api_with_secret("older", older)
    edited["spec"]["resources"]["/"]["methods"]["GET"]["operationName"] = "edited"
    assert shop.apply(edited) == ["changed"]
    assert "not encrypted for team shop" in shop.rejection(api_with_secret("copy", older))


def test_errors_do_not_quote_another_teams_secret(admin, shop, bank):
    bank.apply(api_with_secret("quoted", "'bank-password'"))
    value = bank.sealed_value("RestApi", "quoted")
    # The error for an invalid region quotes its value.
    parameters = {"QueueUrl": "queue", "MessageBody": "text", "Region": value}
    integration = {"integrationSubtype": "SQS-SendMessage", "requestParameters": parameters}
    stored = integration | {"integrationType": "AWS_PROXY", "credentialsArn": role_arn("any")}
    file = write(admin.nodes.directory, document("HttpApi", "quoting", routes={"$default": {"integration": stored}}))
    errors = [shop.failure(command, "-f", file) for command in ["diff", "apply"]]

    client = shop.client("apigatewayv2")
    api = client.create_api(Name="quoting", ProtocolType="HTTP")["ApiId"]
    extension = integration | {"type": "aws_proxy", "credentials": role_arn("any"), "payloadFormatVersion": "1.0"}
    paths = {"/": {"get": {"x-amazon-apigateway-integration": extension}}}
    body = json.dumps({"openapi": "3.0.1", "info": {"title": "quoting", "version": "1"}, "paths": paths})
    errors += [error_of(client.import_api, Body=body)[2], error_of(client.reimport_api, ApiId=api, Body=body)[2]]
    arguments = {name[0].upper() + name[1:]: field for name, field in stored.items()}
    errors.append(error_of(client.create_integration, ApiId=api, PayloadFormatVersion="1.0", **arguments)[2])

    # An earlier operation of the same change does not make the value one that the API already contains.
    grpc = pytest.importorskip("admin_grpc").AdminClient(admin.nodes, admin.nodes.directory / "shop.token")
    documents = [{"route": {"apiId": api, "routeKey": "GET /", "operationName": value}}, {"routeIntegration": stored | {"apiId": api}}]
    errors.append(grpc.call("Config/Change", {"operations": [{"put": {"document": one}} for one in documents]}).text)
    assert [error for error in errors if "bank-password" in error or "not encrypted for team shop" not in error] == []


def test_a_private_key_cannot_be_copied(admin, shop, bank):
    identity = Identity(admin.nodes.directory, "ca", is_ca=True).issue("bank.example.test")
    bank.apply(document("Certificate", "server", certificate=identity.pem, privateKey=identity.key_pem))
    for kind, name in [("Certificate", "server"), ("ClientCertificate", "gateway")]:
        exported = bank.export(kind, name)
        assert "sealed-elsewhere" in shop.rejection(exported | {"name": "copy"})
        assert bank.apply(exported) == admin.apply_in("bank", exported) == ["unchanged"]


def test_the_digest_of_code_is_not_enough_to_use_it(admin, shop, bank):
    (admin.nodes.directory / "large.zip").write_bytes(archive({"index.js": "", "data": random.Random(1).randbytes(800_000)}))
    bank.apply(function("large", code={"path": "large.zip"}))
    assert "archive-missing" in shop.rejection(bank.export("Function", "large") | {"name": "by-digest"})
    assert shop.apply(function("uploaded", code={"path": "large.zip"})) == ["created"]


def test_the_default_credential_needs_a_grant(admin):
    member, api = Caller(admin.nodes, "granted"), rest_api("fallback", calls_service("anything"))
    admin.apply(*default_credential(BACKEND))
    assert "credential-missing" in member.rejection(api)
    admin.cli("team", "set", "granted", "--allow-default-credential")
    assert member.apply(api) == ["created"]
    assert member.objects() == ["api/fallback"]


def test_a_later_operation_of_a_change_is_checked_too(admin, shop):
    client = pytest.importorskip("admin_grpc").AdminClient(admin.nodes, admin.nodes.directory / "shop.token")
    domain = {"domainName": "twice.example.test"}
    operations = [{"put": {"document": {"domainName": one}}} for one in [domain, domain | {"certificateId": "server"}]]
    assert "certificate server does not exist" in str(client.call("Config/Change", {"operations": operations}))
