"""`sluice migrate aws`. A second Sluice behind a proxy stands in for AWS, and so does moto in the slow tier."""

import json
import os
import subprocess
import uuid

import boto3
import pytest
from aws_proxy import aws_proxy
from deployed import add_route, backend, function_uri, members, patch
from harness import REGION, SLUICE, error_of, eventually, start_cluster
from migrate_support import migrate, run
from moto_support import start_moto
from secure_cluster import start_control_nodes


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    with start_cluster(tmp_path_factory.mktemp("source") / "dev.log", "--control-nodes", "1", "--data-nodes", "1") as running:
        yield running


@pytest.fixture
def aws(source):
    client = source.client("apigateway")
    yield client
    for plan in client.get_usage_plans()["items"]:
        stages = [patch("remove", "/apiStages", f"{one['apiId']}:{one['stage']}") for one in plan["apiStages"]]
        client.update_usage_plan(usagePlanId=plan["id"], patchOperations=stages)
        client.delete_usage_plan(usagePlanId=plan["id"])
    for key in client.get_api_keys()["items"]:
        client.delete_api_key(apiKey=key["id"])
    for api in client.get_rest_apis()["items"]:
        client.delete_rest_api(restApiId=api["id"])
    v2 = source.client("apigatewayv2")
    for api in v2.get_apis()["Items"]:
        v2.delete_api(ApiId=api["ApiId"])


@pytest.fixture
def proxy(source):
    with aws_proxy(source.endpoint) as server:
        yield server
        assert server.methods <= {"GET", "POST"} and None not in server.scopes


def revision(cluster):
    """Returns the revision after a marker change, which adds one."""
    return cluster.cli("key", "create", str(uuid.uuid4()))["revision"]["number"]


def expect(cluster, api_id, path, status, body=None, key=None):
    def check():
        response = cluster.invoke(api_id, path, headers={"x-api-key": key["value"]} if key else None)
        assert response.status == status and body in (None, response.body.decode()), (response.status, response.body)

    eventually(check)


def build_shop(aws):
    """Returns an API whose stages serve different deployments, a plan, and an enabled and a disabled key."""
    api = aws.create_rest_api(name="shop", description="A shop", tags={"team": "a"}, binaryMediaTypes=["image/png"])
    ids = {"restApiId": api["id"]}
    authorizer = aws.create_authorizer(
        **ids, name="tokens", type="TOKEN", authorizerUri=function_uri("absent-check"), identitySource="method.request.header.Auth"
    )
    add_route(aws, api, "open")
    add_route(aws, api, "keyed", apiKeyRequired=True)
    add_route(aws, api, "signed", authorizationType="AWS_IAM")
    add_route(aws, api, "custom", authorizationType="CUSTOM", authorizerId=authorizer["id"])
    add_route(aws, api, "lambda", {"type": "AWS_PROXY", "integrationHttpMethod": "POST", "uri": function_uri("absent-orders")})
    aws.create_deployment(**ids, stageName="prod", variables={"v": "1"})
    aws.update_stage(**ids, stageName="prod", patchOperations=[patch("replace", "/*/*/throttling/rateLimit", "500")])
    plan = aws.create_usage_plan(
        name="gold",
        apiStages=[{"apiId": api["id"], "stage": "prod"}],
        throttle={"rateLimit": 100, "burstLimit": 200},
        quota={"limit": 5000, "period": "DAY"},
    )
    keys = [aws.create_api_key(name=name, enabled=name == "on", value=uuid.uuid4().hex) for name in ("on", "off")]
    for key in keys:
        aws.create_usage_plan_key(usagePlanId=plan["id"], keyId=key["id"], keyType="API_KEY")
    return api, plan, keys


def assert_shop_is_served(cluster, api_id, enabled, disabled):
    expect(cluster, api_id, "/prod/keyed", 200, "v=1", enabled)
    expect(cluster, api_id, "/prod/open", 200, "v=1")
    expect(cluster, api_id, "/prod/keyed", 403)
    expect(cluster, api_id, "/prod/keyed", 403, key=disabled)
    expect(cluster, api_id, "/prod/signed", 403)
    # These two need functions that do not exist here. Without its authorizer, the first would return 200.
    expect(cluster, api_id, "/prod/custom", 500)
    expect(cluster, api_id, "/prod/lambda", 500)


def test_copies_what_each_stage_serves_and_follows_changes(cluster, apigateway, aws, proxy):
    api, plan, (enabled, disabled) = build_shop(aws)
    api_id, ids = api["id"], {"restApiId": api["id"]}
    add_route(aws, api, "beta")
    aws.create_deployment(**ids, stageName="test", variables={"v": "2"})
    add_route(aws, api, "draft")
    copied = [api_id, f"{api_id}/prod", f"{api_id}/test", plan["id"], enabled["id"], disabled["id"]]

    before = revision(cluster)
    planned = migrate(cluster, proxy.url, "--dry-run")
    assert planned[0] == dict.fromkeys(copied, "created")
    assert revision(cluster) == before + 1

    proxy.throttled = {"/restapis": 2, "/apikeys": 1}
    effects, problems = migrate(cluster, proxy.url)
    assert effects == planned[0] and not any(proxy.throttled.values())
    assert {(f"{api_id}/prod", "function-missing"), (f"{api_id}/prod", "identities-not-copied")} <= problems & planned[1]
    assert_shop_is_served(cluster, api_id, enabled, disabled)
    expect(cluster, api_id, "/test/beta", 200, "v=2")
    expect(cluster, api_id, "/prod/beta", 403)
    expect(cluster, api_id, "/test/draft", 403)
    for operation, arguments, own in [
        ("get_rest_api", ids, "rootResourceId"),
        ("get_stage", {**ids, "stageName": "prod"}, "deploymentId"),
        ("get_usage_plan", {"usagePlanId": plan["id"]}, "id"),
        ("get_api_key", {"apiKey": disabled["id"], "includeValue": True}, "id"),
    ]:
        here, there = (members(getattr(client, operation)(**arguments)) | {own: None} for client in (apigateway, aws))
        assert here == there

    cluster.cli("stage", "set", api_id, "prod", "rateLimitHeaders=true")
    before = revision(cluster)
    assert migrate(cluster, proxy.url)[0] == dict.fromkeys(copied, "unchanged")
    assert revision(cluster) == before + 1

    aws.update_stage(**ids, stageName="prod", patchOperations=[patch("replace", "/description", "only the stage")])
    assert migrate(cluster, proxy.url)[0] == dict.fromkeys(copied, "unchanged") | {f"{api_id}/prod": "changed"}

    aws.create_deployment(**ids, stageName="prod", variables={"v": "3"})
    aws.update_api_key(apiKey=disabled["id"], patchOperations=[patch("replace", "/enabled", "true")])
    aws.delete_api_key(apiKey=enabled["id"])
    aws.delete_stage(**ids, stageName="test")
    effects, problems = migrate(cluster, proxy.url)
    assert effects == dict.fromkeys([api_id, f"{api_id}/prod", plan["id"], enabled["id"], disabled["id"]], "changed")
    assert (api_id, "not-in-aws") in problems
    expect(cluster, api_id, "/prod/draft", 200, "v=3")
    expect(cluster, api_id, "/prod/keyed", 200, key=disabled)
    expect(cluster, api_id, "/prod/keyed", 403, key=enabled)
    assert cluster.cli("stage", "get", api_id, "prod")["rateLimitHeaders"]


def test_api_flag_copies_only_that_api_and_its_keys_without_printing_values(cluster, aws, proxy):
    (api, plan, keys), (other, _, other_keys) = build_shop(aws), build_shop(aws)
    done = run(cluster, "--api", api["id"], env={"AWS_ENDPOINT_URL": proxy.url})
    assert done.returncode == 0, done.stdout + done.stderr
    assert "5 created, 0 changed" in done.stdout and "function absent-orders is not copied" in done.stdout
    assert plan["id"] in done.stdout and other["id"] not in done.stdout and other_keys[0]["id"] not in done.stdout
    printed = done.stdout + done.stderr + run(cluster, "--endpoint-url", proxy.url, "-o", "json").stdout
    assert not any(key["value"] in printed for key in keys + other_keys)


def strip_security(export):
    del export["paths"]["/signed"]["get"]["security"]


def unenforceable_scheme(export):
    export["components"]["securitySchemes"]["api_key"]["in"] = "query"


def add_web_acl(stages):
    stages["item"][0]["webAclArn"] = "arn:aws:wafv2:us-east-1:000000000000:regional/webacl/shop/1"


@pytest.mark.parametrize(
    ("path", "edit", "code"),
    [
        ("stages", add_web_acl, "web-acl-not-copied"),
        ("stages/prod/exports/oas30", strip_security, "security-not-exported"),
        ("stages/prod/exports/oas30", lambda export: export["paths"].pop("/keyed"), "security-not-exported"),
        ("stages/prod/exports/oas30", unenforceable_scheme, "security-not-enforced"),
        ("stages/prod/exports/oas30", 403, "aws-denied"),
    ],
)
def test_stage_that_would_lose_protection_is_not_copied(cluster, apigateway, aws, proxy, path, edit, code):
    api, plan, _ = build_shop(aws)
    proxy.edits[f"/restapis/{api['id']}/{path}"] = edit
    effects, problems = migrate(cluster, proxy.url, status=1)
    assert (effects[api["id"]], effects[plan["id"]]) == ("failed", "created")
    assert {(f"{api['id']}/prod", code), (plan["id"], "stage-not-copied")} <= problems
    assert error_of(apigateway.get_rest_api, restApiId=api["id"])[0] == 404


@pytest.mark.parametrize("is_exported", [True, False])
def test_resource_policy_is_enforced(cluster, aws, proxy, is_exported):
    statement = {"Principal": "*", "Action": "execute-api:Invoke"}
    deny = statement | {"Effect": "Deny", "Resource": "arn:aws:execute-api:eu-west-1:123456789012:*/*/GET/closed"}
    policy = {"Version": "2012-10-17", "Statement": [statement | {"Effect": "Allow", "Resource": "execute-api:/*"}, deny]}
    api = aws.create_rest_api(name="guarded", policy=json.dumps(policy))
    add_route(aws, api, "open")
    add_route(aws, api, "closed")
    aws.create_deployment(restApiId=api["id"], stageName="prod")
    if not is_exported:
        proxy.edits[f"/restapis/{api['id']}/stages/prod/exports/oas30"] = lambda file: file.pop("x-amazon-apigateway-policy")
    assert (f"{api['id']}/prod", "policy-review") in migrate(cluster, proxy.url)[1]
    expect(cluster, api["id"], "/prod/open", 200)
    expect(cluster, api["id"], "/prod/closed", 403)


def test_reports_what_it_does_not_copy(cluster, aws, proxy):
    api, plan, keys = build_shop(aws)
    draft = aws.create_rest_api(name="draft")
    aws.create_deployment(restApiId=api["id"], stageName="prod", canarySettings={"percentTraffic": 5})
    proxy.edits[f"/restapis/{api['id']}/stages"] = lambda page: page["item"][0].update(clientCertificateId="c1", novel=1)
    proxy.edits["/apikeys"] = 403
    proxy.edits["/domainnames"] = 403
    effects, problems = migrate(cluster, proxy.url, status=1)
    stage = f"{api['id']}/prod"
    assert problems >= {
        (stage, "canary-not-copied"),
        (stage, "client-certificate-not-copied"),
        (stage, "setting-not-copied"),
        (draft["id"], "not-deployed"),
        ("c1", "aws-not-found"),
        ("*", "aws-denied"),
    }
    assert [effects[one] for one in (stage, plan["id"], draft["id"])] == ["created", "created", "skipped"]
    expect(cluster, api["id"], "/prod/open", 200)
    expect(cluster, api["id"], "/prod/keyed", 403, key=keys[0])


def test_profile_selects_credentials_and_region(cluster, proxy, tmp_path):
    process = tmp_path / "credentials.json"
    process.write_text(json.dumps({"Version": 1, "AccessKeyId": "tool", "SecretAccessKey": "tool"}))
    config = tmp_path / "config"
    config.write_text(
        "[profile shop]\nregion = eu-west-1\naws_access_key_id = shop\naws_secret_access_key = shop\n"
        f"[profile tool]\nregion = eu-west-2\ncredential_process = cat {process}\n"
    )
    base = {name: value for name, value in os.environ.items() if not name.endswith("_REGION")} | {"AWS_CONFIG_FILE": str(config)}
    keyless = {name: value for name, value in base.items() if "ACCESS_KEY" not in name}
    endpoint = ["--endpoint-url", proxy.url]
    for arguments, env, scopes in [
        (["--profile", "shop", *endpoint], base, {("shop", "eu-west-1")}),
        (["--region", "us-west-2", *endpoint], keyless | {"AWS_PROFILE": "shop"}, {("shop", "us-west-2")}),
        (["--profile", "tool", *endpoint], base, {("tool", "eu-west-2")}),
        (["--region", REGION, *endpoint], keyless, set()),
        (endpoint, base, set()),
    ]:
        proxy.scopes.clear()
        command = [SLUICE, "--control", cluster.ready["admin"][0], "migrate", "aws", "--dry-run", *arguments]
        done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False, env=env)
        assert (proxy.scopes, done.returncode == 0) == (scopes, bool(scopes)), done.stderr


def test_cluster_cannot_be_its_own_source(cluster, apigateway, api):
    add_route(apigateway, api, "open")
    apigateway.create_deployment(restApiId=api["id"], stageName="prod")
    add_route(apigateway, api, "draft")
    for arguments in [[], ["--api", api["id"], "--overwrite"], ["--dry-run"]]:
        done = run(cluster, *arguments, env={"AWS_ENDPOINT_URL": cluster.endpoint})
        assert done.returncode == 2 and "unset AWS_ENDPOINT_URL" in done.stderr, done.stdout + done.stderr
    assert "/draft" in paths(apigateway, api["id"])


def paths(client, api_id):
    return {resource["path"] for resource in client.get_resources(restApiId=api_id)["items"]}


def test_undeployed_local_changes_are_replaced_only_on_request(cluster, apigateway, aws, proxy):
    api = aws.create_rest_api(name="edited")
    stage = f"{api['id']}/prod"
    add_route(aws, api, "open")
    aws.create_deployment(restApiId=api["id"], stageName="prod")
    migrate(cluster, proxy.url)
    add_route(apigateway, apigateway.get_rest_api(restApiId=api["id"]), "draft")
    assert migrate(cluster, proxy.url)[0][stage] == "unchanged"
    add_route(aws, api, "new")
    aws.create_deployment(restApiId=api["id"], stageName="prod")
    for arguments in [["--dry-run"], []]:
        assert migrate(cluster, proxy.url, *arguments, status=1)[1] >= {(stage, "local-changes"), (stage, "copy-outdated")}
    assert paths(apigateway, api["id"]) == {"/", "/open", "/draft"}
    assert migrate(cluster, proxy.url, "--overwrite")[0][stage] == "changed"
    assert paths(apigateway, api["id"]) == {"/", "/open", "/new"}


def test_encrypted_credential_fails_in_a_dry_run_too(cluster, aws, proxy):
    api = aws.create_rest_api(name="secret")
    integration = {"type": "HTTP_PROXY", "integrationHttpMethod": "GET", "uri": "http://127.0.0.1:1"}
    add_route(aws, api, "open", integration | {"requestParameters": {"integration.request.header.Authorization": "'a'"}})
    aws.create_deployment(restApiId=api["id"], stageName="prod")
    for arguments in [["--dry-run"], []]:
        assert (f"{api['id']}/prod", "credential-encrypted") in migrate(cluster, proxy.url, *arguments, status=1)[1]


def test_unset_variable_is_not_reported_as_a_function(cluster, aws, proxy):
    api = aws.create_rest_api(name="variable")
    uri = function_uri("${stageVariables.fn}")
    add_route(aws, api, "lambda", {"type": "AWS_PROXY", "integrationHttpMethod": "POST", "uri": uri})
    aws.create_deployment(restApiId=api["id"], stageName="prod")
    printed = run(cluster, "--endpoint-url", proxy.url).stdout
    assert "stage variable fn is not set" in printed and "function create" not in printed


def test_ca_bundle_is_trusted(cluster, tmp_path):
    with start_control_nodes(tmp_path) as nodes:
        key = nodes.create_user("reader", "admin")
        env = {"AWS_ACCESS_KEY_ID": key["accessKeyId"], "AWS_SECRET_ACCESS_KEY": key["secretAccessKey"]}
        for bundle, status in [("", 1), (nodes.ca_file, 0), (tmp_path / "absent.pem", 2)]:
            done = run(cluster, "--endpoint-url", nodes.endpoints[0], env=env | {"AWS_CA_BUNDLE": str(bundle)})
            assert done.returncode == status, done.stdout + done.stderr


def add_v2_route(v2, api_id, key, url, **route):
    proxy = {"IntegrationType": "HTTP_PROXY", "IntegrationMethod": "ANY", "PayloadFormatVersion": "1.0"}
    mappings = {"ResponseParameters": {"200": {"overwrite:header.x-copied": "yes"}}}
    integration = v2.create_integration(ApiId=api_id, IntegrationUri=url, **proxy, **mappings)
    return v2.create_route(ApiId=api_id, RouteKey=key, Target=f"integrations/{integration['IntegrationId']}", **route)["RouteId"]


def build_http_api(v2, url):
    cors = {"AllowOrigins": ["https://shop.test"]}
    api_id = v2.create_api(Name="http", ProtocolType="HTTP", CorsConfiguration=cors, Tags={"team": "a"})["ApiId"]
    authorizer = v2.create_authorizer(
        ApiId=api_id,
        Name="users",
        AuthorizerType="JWT",
        IdentitySource=["$request.header.Authorization"],
        JwtConfiguration={"Issuer": "https://127.0.0.1:1/realm", "Audience": ["shop"]},
    )
    add_v2_route(v2, api_id, "GET /open", url)
    add_v2_route(v2, api_id, "GET /signed", url, AuthorizationType="AWS_IAM")
    jwt = {"AuthorizationType": "JWT", "AuthorizerId": authorizer["AuthorizerId"], "AuthorizationScopes": ["read"]}
    add_v2_route(v2, api_id, "GET /jwt", url, **jwt)
    limits = {"ThrottlingRateLimit": 500.0, "ThrottlingBurstLimit": 500, "DetailedMetricsEnabled": True}
    settings = {"DefaultRouteSettings": limits, "RouteSettings": {"GET /open": limits}, "StageVariables": {"v": "1"}}
    v2.create_stage(ApiId=api_id, StageName="$default", AutoDeploy=True, **settings)
    return api_id


def build_websocket_api(v2):
    api = {"ApiId": v2.create_api(Name="chat", ProtocolType="WEBSOCKET", RouteSelectionExpression="$request.body.a")["ApiId"]}
    templates = {"TemplateSelectionExpression": "\\$default", "RequestTemplates": {"$default": '{"statusCode": 200}'}}
    mock = {"IntegrationId": v2.create_integration(**api, IntegrationType="MOCK", **templates)["IntegrationId"]}
    v2.create_integration_response(**api, **mock, IntegrationResponseKey="$default", ResponseTemplates={"$default": "pong"})
    target = {"Target": f"integrations/{mock['IntegrationId']}"}
    v2.create_route(**api, **target, RouteKey="$connect", ApiKeyRequired=True)
    return api, target


def v2_contents(client, api_id):
    """Returns all that AWS's API shows of an API, except for what each cluster generates."""
    own = ("ResponseMetadata", "CreatedDate", "LastUpdatedDate", "ApiEndpoint", "DeploymentId", "LastDeploymentStatusMessage")
    found = [client.get_api(ApiId=api_id)]
    for noun in ("routes", "integrations", "authorizers", "models", "stages"):
        found += getattr(client, f"get_{noun}")(ApiId=api_id)["Items"]
    for item in list(found):
        for member, operation in [("RouteId", client.get_route_responses), ("IntegrationId", client.get_integration_responses)]:
            if member in item and found[0]["ProtocolType"] == "WEBSOCKET":
                found += operation(ApiId=api_id, **{member: item[member]})["Items"]
    return [{name: value for name, value in item.items() if name not in own} for item in found]


def assert_http_api_is_served(cluster, api_id, prefix=""):
    for path, status in [("/open", 200), ("/signed", 403), ("/jwt", 401)]:
        expect(cluster, api_id, prefix + path, status)
    headers = cluster.invoke(api_id, f"{prefix}/open", headers={"Origin": "https://shop.test"}).headers
    assert (headers["x-copied"], headers["access-control-allow-origin"]) == ("yes", "https://shop.test")


def test_copies_what_each_stage_of_an_http_api_serves(cluster, source, aws, proxy):
    v2, local = source.client("apigatewayv2"), cluster.client("apigatewayv2")
    with backend({}) as server:
        url = f"http://{server.address}"
        api_id = build_http_api(v2, url)
        v2.create_stage(ApiId=api_id, StageName="empty")
        v2.create_stage(ApiId=api_id, StageName="prod", DeploymentId=v2.create_deployment(ApiId=api_id)["DeploymentId"])
        route_id = add_v2_route(v2, api_id, "GET /beta", url)
        copied, skipped = [api_id, f"{api_id}/$default", f"{api_id}/prod"], {f"{api_id}/empty": "skipped"}
        for arguments, effect in [(["--dry-run"], "created"), (["--api", api_id], "created"), ([], "unchanged")]:
            before = revision(cluster)
            assert migrate(cluster, proxy.url, *arguments)[0] == dict.fromkeys(copied, effect) | skipped
            assert (revision(cluster) > before + 1) == ("--api" in arguments)
        v2.delete_stage(ApiId=api_id, StageName="empty")
        assert v2_contents(local, api_id) == v2_contents(v2, api_id)
        assert_http_api_is_served(cluster, api_id)
        assert_http_api_is_served(cluster, api_id, "/prod")
        expect(cluster, api_id, "/beta", 200)
        expect(cluster, api_id, "/prod/beta", 404)

        # The stage with autoDeploy must not get the definition of `prod`, in which /beta is open.
        v2.create_deployment(ApiId=api_id, StageName="prod")
        v2.update_route(ApiId=api_id, RouteId=route_id, RouteKey="GET /gamma", AuthorizationType="AWS_IAM")
        assert migrate(cluster, proxy.url)[0] == dict.fromkeys(copied, "changed")
        for path, status in [("/gamma", 403), ("/beta", 404), ("/prod/beta", 200)]:
            expect(cluster, api_id, path, status)
        v2.create_deployment(ApiId=api_id, StageName="prod")
        assert migrate(cluster, proxy.url)[0] == dict.fromkeys(copied, "changed") | {f"{api_id}/$default": "unchanged"}
        expect(cluster, api_id, "/prod/gamma", 403)
        assert v2_contents(local, api_id) == v2_contents(v2, api_id)
        assert migrate(cluster, proxy.url)[0] == dict.fromkeys(copied, "unchanged")


def test_http_stage_whose_export_lacks_authorization_is_not_copied(cluster, source, aws, proxy):
    v2 = source.client("apigatewayv2")
    api_id = build_http_api(v2, "http://127.0.0.1:1")
    v2.create_stage(ApiId=api_id, StageName="prod", DeploymentId=v2.create_deployment(ApiId=api_id)["DeploymentId"])
    proxy.edits[f"/v2/apis/{api_id}/exports/OAS30"] = strip_security
    assert (f"{api_id}/prod", "security-not-exported") in migrate(cluster, proxy.url, status=1)[1]
    assert error_of(cluster.client("apigatewayv2").get_stage, ApiId=api_id, StageName="prod")[0] == 404


def test_copies_a_websocket_api_with_its_models_and_plan(cluster, apigateway, source, aws, proxy):
    v2 = source.client("apigatewayv2")
    api, target = build_websocket_api(v2)
    api_id = api["ApiId"]
    v2.create_model(**api, Name="Ping", Schema='{"type": "object"}')
    validation = {"ModelSelectionExpression": "$request.body.a", "RequestModels": {"ping": "Ping"}}
    ping = v2.create_route(**api, **target, **validation, RouteKey="ping", RouteResponseSelectionExpression="$default")
    v2.create_route_response(**api, RouteId=ping["RouteId"], RouteResponseKey="$default")
    v2.create_stage(**api, StageName="prod", DeploymentId=v2.create_deployment(**api)["DeploymentId"])
    plan = aws.create_usage_plan(name="chat", apiStages=[{"apiId": api_id, "stage": "prod"}])
    copied = [api_id, f"{api_id}/prod", plan["id"]]
    assert migrate(cluster, proxy.url) == (dict.fromkeys(copied, "created"), {(copied[1], "undeployed-changes-included")})
    assert v2_contents(cluster.client("apigatewayv2"), api_id) == v2_contents(v2, api_id)
    assert apigateway.get_usage_plan(usagePlanId=plan["id"])["apiStages"] == plan["apiStages"]
    assert migrate(cluster, proxy.url)[0] == dict.fromkeys(copied, "unchanged")

    check = {"AuthorizerUri": function_uri("absent"), "IdentitySource": ["route.request.header.Auth"]}
    authorizer = v2.create_authorizer(**api, Name="check", AuthorizerType="REQUEST", **check)
    assert (copied[1], "security-not-exported") in migrate(cluster, proxy.url, status=1)[1]
    [connect] = [route["RouteId"] for route in v2.get_routes(**api)["Items"] if route["RouteKey"] == "$connect"]
    required = {"RequestParameters": {"route.request.header.Auth": {"Required": True}}}
    v2.update_route(**api, RouteId=connect, AuthorizationType="CUSTOM", AuthorizerId=authorizer["AuthorizerId"], **required)
    assert (copied[1], "function-missing") in migrate(cluster, proxy.url)[1]
    assert v2_contents(cluster.client("apigatewayv2"), api_id) == v2_contents(v2, api_id)


@pytest.fixture
def moto():
    with start_moto() as url:
        yield url


@pytest.mark.slow
def test_copies_from_moto(cluster, moto):
    api, plan, keys = build_shop(boto3.client("apigateway", endpoint_url=moto))
    copied = [api["id"], f"{api['id']}/prod", plan["id"], *(key["id"] for key in keys)]
    effects, problems = migrate(cluster, moto)
    assert effects == dict.fromkeys(copied, "created") | {f"{plan['id']}/*": "skipped"}
    assert {(f"{api['id']}/prod", "export-incomplete"), (f"{plan['id']}/*", "usage-not-copied")} <= problems
    assert_shop_is_served(cluster, api["id"], *keys)
    assert migrate(cluster, moto)[0] == effects | dict.fromkeys(copied, "unchanged")


@pytest.mark.slow
def test_copies_http_and_websocket_apis_from_moto(cluster, moto):
    v2 = boto3.client("apigatewayv2", endpoint_url=moto)
    with backend({}) as server:
        api_id, (chat, _) = build_http_api(v2, f"http://{server.address}"), build_websocket_api(v2)
        v2.create_stage(**chat, StageName="prod", AutoDeploy=True)
        copied = [api_id, f"{api_id}/$default", chat["ApiId"], f"{chat['ApiId']}/prod"]
        assert migrate(cluster, moto)[0] == dict.fromkeys(copied, "created")
        assert_http_api_is_served(cluster, api_id)
        assert migrate(cluster, moto)[0] == dict.fromkeys(copied, "unchanged")
