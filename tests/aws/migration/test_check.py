"""`sluice check`, and the trial run of `migrate aws --dry-run`. Verdicts are compared with real deployments."""

import json
import os
import signal
import subprocess

import pytest
from aws_proxy import aws_proxy
from botocore.exceptions import WaiterError
from check_support import BROKEN, MOCK, api_stack, function, openapi, resource
from deployed import add_route, function_uri
from harness import SLUICE, eventually, start_cluster
from migrate_support import migrate
from migrate_support import run as run_migration


def text(source, category):
    findings = source["findings"] + [finding for api in source.get("apis", []) for finding in api["findings"]]
    return "\n".join(f"{one['at']}: {one['message']}; {one['remedy']}" for one in findings if one["category"] == category)


def verdicts(source):
    return {api["name"]: api["verdict"] for api in source["apis"]}


def test_each_file_gets_its_own_verdict(check):
    uri = {"Fn::Sub": "arn:aws:apigateway:${AWS::Region}:lambda:path/2015-03-31/functions/${Orders.Arn}/invocations"}
    files = {
        "ready.json": openapi(MOCK),
        "plain.json": openapi(None),
        "lambda.json": openapi({"type": "aws_proxy", "httpMethod": "POST", "uri": uri}),
        "broken.json": openapi(BROKEN),
        "syntax.yaml": "Resources:\n  A: [\n    Type: AWS::SQS::Queue\n",
    }
    found = check(files, "absent.yaml", *files, status=1)
    expected = ["blocked", "ready", "needs-steps", "needs-steps", "blocked", "blocked"]
    assert [source["verdict"] for source in found.values()] == expected
    assert not text(found["ready.json"], "difference")
    assert "--backend URL" in text(found["plain.json"], "step")
    assert "sluice function create" in text(found["lambda.json"], "step")
    assert "--parameter Orders.Arn=" in text(found["lambda.json"], "assumption")
    assert "requestTemplates" in text(found["broken.json"], "blocker") and verdicts(found["broken.json"]) == {"pets": "blocked"}
    assert "line " in text(found["syntax.yaml"], "blocker")
    assert "| ready.json | pets | RestApi | ready |" in check({}, "ready.json", "--markdown")
    check({}, "ready.json", "--api", "a1", status=2)


def test_route_that_can_only_fail_is_blocked(check):
    http = {"type": "http", "httpMethod": "GET", "uri": check.url}
    failing = {
        "http": (http, "integrationResponses"),
        "silent": (MOCK | {"responses": {}}, "integrationResponses"),
        "unmatched": (MOCK | {"responses": {"4\\d\\d": {"statusCode": "400"}}}, "integrationResponses"),
        "bare": (MOCK | {"requestTemplates": {}}, "requestTemplates"),
        "empty": (MOCK | {"requestTemplates": {"application/json": "{}"}}, "requestTemplates"),
        "binary": (MOCK, "contentHandling"),
    }
    working = {
        "mapped": http | {"responses": MOCK["responses"]},
        "proxy": http | {"type": "http_proxy"},
        "matched": MOCK | {"responses": {"2\\d\\d": {"statusCode": "200"}}},
        "echo": MOCK | {"requestTemplates": {"application/json": "$input.body"}},
    }
    files = {name: openapi(one) for name, (one, _) in failing.items()} | {name: openapi(one) for name, one in working.items()}
    files["binary"]["x-amazon-apigateway-binary-media-types"] = ["*/*"]
    files["skipped"] = openapi(MOCK)
    files["skipped"]["paths"]["/{name}.json"] = files["skipped"]["paths"]["/pets"]
    found = check(files, *files, status=1)
    assert {name: one["verdict"] for name, one in found.items()} == {name: "ready" if name in working else "blocked" for name in files}
    for name, (_, field) in failing.items():
        assert f'["/pets"].methods["GET"].methodIntegration.{field}: ' in text(found[name], "blocker")


def test_missing_values_are_not_checked_and_missing_permission_is_a_difference(check):
    uri = {"Fn::Sub": "arn:aws:apigateway:${AWS::Region}:lambda:path/2015-03-31/functions/${Orders.Arn}/invocations"}
    resources = api_stack(Body=openapi({"type": "aws_proxy", "httpMethod": "POST", "uri": uri})) | {"Orders": function()}
    statement = {"Action": "lambda:InvokeFunction", "Principal": "apigateway.amazonaws.com"}
    grant = resource("Lambda::Permission", FunctionName={"Ref": "Orders"}, **statement)
    files = {
        "key.json": {"kind": "ApiKey", "name": "alice", "spec": {"valueFrom": {"env": "NOT_SET_KEY"}}},
        "open.json": {"Resources": resources},
        "granted.json": {"Resources": resources | {"Grant": grant}},
    }
    found = check(files, *files, status=1)
    assert found["key.json"]["verdict"] == "not-checked"
    assert "Function Orders policy: every API can call" in text(found["open.json"], "difference")
    assert "resource policy" not in text(found["granted.json"], "difference")
    secret = {"kind": "ApiKey", "name": "alice", "spec": {"value": "{{resolve:secretsmanager:alice}}"}}
    assert check({"secret.json": secret}, "secret.json", status=1)["secret.json"]["verdict"] == "not-checked"


def test_configuration_files_may_refer_to_each_other_and_call_nothing(check):
    route = {"integration": {"integrationType": "HTTP_PROXY", "integrationUri": f"{check.url}/pets"}}
    spec = {"corsConfiguration": {"allowOrigins": ["*"]}, "routes": {"GET /pets": route}, "stages": {"prod": {"deploy": True}}}
    issuer = {"directoryUrl": check.url.replace("http:", "https:"), "termsOfServiceAgreed": True}
    others = [
        {"kind": "UsagePlan", "name": "gold", "spec": {"apiStages": [{"api": "store", "stage": "prod"}]}},
        {"kind": "Account", "name": "account", "spec": {"acmeIssuer": issuer}},
        {"kind": "Certificate", "name": "shop", "spec": {"acme": {"domainNames": ["shop.example.com"]}}},
    ]
    files = {"api.json": {"kind": "HttpApi", "name": "store", "spec": spec}, "others.json": {"items": others}}
    source = check(files, *files)["api.json, others.json"]
    assert "preflight" in text(source, "difference") and check.url in text(source, "outside")
    assert "ACME" in text(source, "step")


@pytest.mark.parametrize("integration", [MOCK, None], ids=["valid", "broken"])
def test_template_is_compiled_as_in_a_real_deployment(check, cluster, integration):
    template, is_valid = {"Resources": api_stack(Body=openapi(integration))}, integration == MOCK
    source = check({"t.json": template}, "t.json", status=0 if is_valid else 1)["t.json"]
    assert verdicts(source) == {"Api": "ready" if is_valid else "blocked"}
    stacks, name = cluster.client("cloudformation"), f"checked-{is_valid}"
    stacks.create_stack(StackName=name, TemplateBody=json.dumps(template))
    try:
        stacks.get_waiter("stack_create_complete").wait(StackName=name, WaiterConfig={"Delay": 0.2, "MaxAttempts": 300})
        assert is_valid
    except WaiterError as error:
        blocker = source["findings"][0]
        assert blocker["at"].startswith("Resources.") and blocker["message"] in error.last_response["Stacks"][0]["StackStatusReason"]
    finally:
        stacks.delete_stack(StackName=name)


def test_steps_do_not_hide_the_api_of_a_nested_stack(check):
    variables = {"A": {"Fn::GetAtt": ["Seed", "Value"]}, "B": "{{resolve:secretsmanager:db:SecretString:password}}"}
    variables |= {"C": {"Fn::ImportValue": "shared-name"}, "D": {"Ref": "Stage"}, "E": {"Fn::GetAtt": ["Table", "Arn"]}}
    resources = {
        "Table": resource("DynamoDB::Table"),
        "Pool": resource("Cognito::UserPool"),
        "Provider": function(Code={"ZipFile": f"import urllib.request; urllib.request.urlopen('{check.url}')"}),
        "Seed": resource("Custom::Seed", ServiceToken={"Fn::GetAtt": ["Provider", "Arn"]}),
        "Worker": function(
            Environment={"Variables": variables},
            Layers=["arn:aws:lambda:us-east-1:017000801446:layer:Tools:7"],
            VpcConfig={"SubnetIds": {"Ref": "Subnets"}, "SecurityGroupIds": ["sg-1"]},
        ),
        "Child": resource("CloudFormation::Stack", TemplateURL="child.json") | {"DependsOn": "Worker"},
    }
    parameters = {"Stage": {"Type": "String", "AllowedPattern": "[a-z]{3}"}, "Subnets": {"Type": "List<AWS::EC2::Subnet::Id>"}}
    files = {
        "t.json": {"Parameters": parameters, "Resources": resources},
        "child.json": {"Resources": api_stack(BodyS3Location="api.json")},
        "api.json": openapi(MOCK),
    }
    source = check(files, "t.json")["t.json"]
    assert verdicts(source) == {"Api": "needs-steps"}
    commands = ["--stack-resource-types AWS::Cognito::UserPool,AWS::DynamoDB::Table", "--relay-services", "--layer-mapping"]
    for expected in [*commands, "--data-nodes-in-vpc", "--limits-functions", "shared-name", "a secret"]:
        assert expected in text(source, "step")
    assert "Table" in text(source, "outside") and "security groups" in text(source, "difference")
    broken = check({"api.json": openapi(None)}, "t.json", status=1)["t.json"]
    assert text(broken, "blocker").startswith("Resources.Child.Resources.Deployment") and "\n" not in text(broken, "blocker")
    # This stack would be created, but its route would respond with 500.
    assert "requestTemplates" in text(check({"api.json": openapi(BROKEN)}, "t.json", status=1)["t.json"], "blocker")
    assert "must match" in text(check({}, "t.json", "--parameter", "Stage=1", status=1)["t.json"], "blocker")


def test_domain_needs_its_certificate_and_trust_store(check):
    certificate = "arn:aws:acm:us-east-1:000000000000:certificate/shop"
    domain = {"RegionalCertificateArn": certificate, "EndpointConfiguration": {"Types": ["REGIONAL"]}}
    mapping = resource("ApiGateway::BasePathMapping", DomainName="a.example.com", RestApiId={"Ref": "Api"}, Stage="prod")
    resources = api_stack(Body=openapi(MOCK), Description={"Ref": "Domain"}) | {
        "Domain": resource("ApiGateway::DomainName", DomainName="a.example.com", **domain),
        "Mutual": resource("ApiGateway::DomainName", DomainName="b.example.com", MutualTlsAuthentication={"TruststoreUri": "s3://cas/a.pem"}, **domain),
        "Mapping": mapping | {"DependsOn": "Deployment"},
    }
    source = check({"t.json": {"Resources": resources}}, "t.json")["t.json"]
    assert verdicts(source) == {"Api": "needs-steps"}
    assert "sluice certificate import" in text(source, "step") and "sluice trust-store create" in text(source, "step")


def test_sam_template_with_local_files(check, addon_env):
    event = {"Type": "Api", "Properties": {"Path": "/", "Method": "get"}}
    resources = {
        "Hello": resource("Serverless::Function", Runtime="python3.12", Handler="a.b", CodeUri="unbuilt/", Events={"Get": event}),
        "Pets": resource("Serverless::Api", StageName="prod", DefinitionUri="api.json"),
    }
    files = {"t.json": {"Transform": "AWS::Serverless-2016-10-31", "Resources": resources}, "api.json": openapi(MOCK)}
    source = check(files, "t.json", env=addon_env)["t.json"]
    assert verdicts(source) == {"Pets": "needs-steps", "ServerlessRestApi": "needs-steps"}
    assert "sluice addon install sam" in text(source, "step")
    assert check({}, "t.json", status=1, env={"SLUICE_ADDON_DIR": "absent"})["t.json"]["verdict"] == "not-checked"


def test_interruption_leaves_nothing_behind(tmp_path):
    (tmp_path / "tmp").mkdir()
    (tmp_path / "a.json").write_text(json.dumps(openapi(MOCK)))
    env = os.environ | {"TMPDIR": str(tmp_path / "tmp")}
    with subprocess.Popen([SLUICE, "check", *["a.json"] * 100], cwd=tmp_path, env=env, stdout=subprocess.PIPE) as process:

        def has_started():
            assert list((tmp_path / "tmp").iterdir())

        eventually(has_started)
        process.send_signal(signal.SIGINT)
        assert (process.wait(60), process.stdout.read()) == (1, b"")
    assert not list((tmp_path / "tmp").iterdir())


def test_an_empty_source_is_named_and_gets_a_warning(cluster, tmp_path):
    with start_cluster(tmp_path / "source.log") as source:
        variables = {"AWS_ENDPOINT_URL": source.endpoint, "AWS_REGION": "eu-west-1"}
        command = [SLUICE, "check", "--aws"]
        checked = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False, env=os.environ | variables)
        for done, status in ((checked, 1), (run_migration(cluster, env=variables), 0)):
            assert done.returncode == status and f"reading region eu-west-1 from {source.endpoint}" in done.stderr, done.stderr
            assert "no API was found" in done.stdout + done.stderr


def test_account_and_dry_run_find_what_the_migration_finds(check, cluster, tmp_path):
    with start_cluster(tmp_path / "source.log") as source, aws_proxy(source.endpoint) as proxy:
        assert check({}, "--aws", "--endpoint-url", proxy.url, status=1)["AWS"]["verdict"] == "not-checked"
        aws = source.client("apigateway")
        apis = {name: aws.create_rest_api(name=name) for name in ("ready", "steps", "broken")}
        for name, api in apis.items():
            integration = {"type": "AWS_PROXY", "integrationHttpMethod": "POST", "uri": function_uri("absent")}
            add_route(aws, api, "open", integration if name == "steps" else None, apiKeyRequired=True)
            aws.create_deployment(restApiId=api["id"], stageName="prod")
        broken = apis["broken"]["id"]
        aws.create_usage_plan(name="gold", apiStages=[{"apiId": broken, "stage": "prod"}])

        def use_back_reference(file):
            authorizer = {"type": "token", "authorizerUri": function_uri("absent"), "identityValidationExpression": r"(a)\1"}
            scheme = {"type": "apiKey", "name": "Auth", "in": "header", "x-amazon-apigateway-authorizer": authorizer}
            file["components"]["securitySchemes"]["tokens"] = scheme | {"x-amazon-apigateway-authtype": "custom"}
            file["paths"]["/open"]["get"]["security"][0]["tokens"] = []

        proxy.edits[f"/restapis/{broken}/stages/prod/exports/oas30"] = use_back_reference
        account = check({}, "--aws", "--endpoint-url", proxy.url, status=1)["AWS"]
        assert verdicts(account) == {"ready": "ready", "steps": "needs-steps", "broken": "blocked"}
        assert "identityValidationExpression" in text(account, "blocker")
        remote = check({}, "--aws", "--endpoint-url", proxy.url, "--api", apis["steps"]["id"], "--functions", "remote")["AWS"]
        assert verdicts(remote) == {"steps": "needs-steps"} and "sluice credential create" in text(remote, "step")
        assert proxy.methods == {"GET"}

        planned = migrate(cluster, proxy.url, "--dry-run", status=1)
        assert planned[0][f"{broken}/prod"] == "failed"
        assert planned == migrate(cluster, proxy.url, status=1)

        api = apis["template"] = aws.create_rest_api(name="template")
        add_route(aws, api, "open")
        aws.create_deployment(restApiId=api["id"], stageName="prod")

        def break_template(file):
            file["paths"]["/open"]["get"]["x-amazon-apigateway-integration"]["requestTemplates"] = BROKEN["requestTemplates"]

        proxy.edits[f"/restapis/{api['id']}/stages/prod/exports/oas30"] = break_template
        selection = ["--endpoint-url", proxy.url, "--api", api["id"]]
        account = check({}, "--aws", *selection, status=1)["AWS"]
        assert verdicts(account) == {"template": "blocked"} and not text(account, "unchecked")
        for flags in (["--dry-run"], []):
            done = run_migration(cluster, *selection, *flags)
            assert done.returncode == 0 and "requests to this route fail with status 500" in done.stdout, done.stdout + done.stderr
    local = cluster.client("apigateway")
    for name in ("ready", "steps", "template"):
        local.delete_rest_api(restApiId=apis[name]["id"])
    for plan in local.get_usage_plans()["items"]:
        if plan["id"] in planned[0]:
            local.delete_usage_plan(usagePlanId=plan["id"])


@pytest.mark.slow
def test_queues_and_topics_as_targets_need_only_a_credential(check):
    topic = {"Ref": "Topic"}
    rule = {"MetricName": "Errors", "Statistic": "Sum", "Period": 60, "EvaluationPeriods": 1, "Threshold": 1, "ComparisonOperator": "GreaterThanThreshold"}
    working = {
        "Topic": resource("SNS::Topic"),
        "Dead": resource("SQS::Queue"),
        "Fn": function(DeadLetterConfig={"TargetArn": {"Fn::GetAtt": ["Dead", "Arn"]}}),
        "Async": resource("Lambda::EventInvokeConfig", FunctionName={"Ref": "Fn"}, Qualifier="$LATEST", DestinationConfig={"OnFailure": {"Destination": topic}}),
        "Alarm": resource("CloudWatch::Alarm", Namespace="AWS/Lambda", AlarmActions=[topic], **rule),
    }
    silent = {"Alarm": resource("CloudWatch::Alarm", Namespace="AWS/SQS", AlarmActions=["arn:aws:automate:us-east-1:ec2:reboot"], **rule)}
    files = {"working.json": {"Resources": working}, "silent.json": {"Resources": silent}}
    sources = check(files, *files)
    assert all(words in text(sources["working.json"], "step") for words in ("dead-letter queues and destinations", "publish to SNS"))
    assert "no effect" not in text(sources["working.json"], "difference")
    assert all(words in text(sources["silent.json"], "difference") for words in ("no effect", "never have data"))
