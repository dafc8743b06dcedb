"""`sluice migrate aws` has a data node start a function before it gets traffic, and reports what has changed."""

import json

import pytest
from aws_proxy import aws_proxy
from function_moves import KEEP, pair_with_lambda, serve_from_lambda, serve_locally
from harness import archive
from lambda_support import (
    FOREIGN_LIBRARY,
    HANDLER,
    OTHER_ARCHITECTURE,
    code,
    definition,
    deploy,
    expect,
    unique,
)
from migrate_support import Source, run

BROKEN = archive({"index.js": "require('absent-module')"})
slow = pytest.mark.slow


@pytest.fixture
def pair(cluster, tmp_path):
    with pair_with_lambda(cluster, tmp_path) as pair:
        yield pair


def source_of(pair):
    return Source(pair.aws.cluster, pair.proxy)


def name_of(arn):
    return arn.split(":")[-1]


def replace_code(pair, arn, content, **members):
    source = source_of(pair)
    return source.functions.update_function_code(FunctionName=arn, **source.offer(content), **members)


def test_a_stage_switches_only_to_a_function_that_starts(pair):
    target = pair.local.cluster
    target.restart("--limits-functions=4")
    api_id, arn = serve_from_lambda(pair)
    replace_code(pair, arn, BROKEN)
    assert pair.dry_run("--api", api_id).status == 0
    report = pair.run("--api", api_id)
    assert (report.status, report.effects[name_of(arn)], report.effects[f"{api_id}/prod"]) == (1, "failed", "failed"), report.text
    assert "absent-module" in report.message(name_of(arn), "function-cannot-run")
    expect(target, api_id, code="lambda")

    replace_code(pair, arn, archive({"index.js": "console.log('initialized');" + HANDLER.replace("MARK", "fixed")}))
    report = pair.run("--api", api_id)
    assert report.status == 0 and "worker" in report.message(name_of(arn), "function-role-missing"), report.text
    assert "--for-functions" in report.text
    log = json.dumps(target.cli("function", "logs", name_of(arn)))
    assert "initialized" in log and "log of fixed" not in log
    assert f"initialize function {name_of(arn)}" in json.dumps(target.cli("audit", "list"))
    assert name_of(arn) not in json.dumps(target.cli("logs", "errors"))
    expect(target, api_id, code="fixed")
    assert f"sluice stage set {api_id} 'prod' lambdaCredential=lambda" in report.text


@slow
@pytest.mark.parametrize("change", ["import", "dotnet", "native code"])
def test_a_serving_function_is_not_replaced_by_one_that_cannot_run(pair, change):
    api_id, arn, _ = serve_locally(pair)
    functions = source_of(pair).functions
    if change == "import":
        replace_code(pair, arn, BROKEN)
    elif change == "dotnet":
        functions.update_function_configuration(FunctionName=arn, Runtime="dotnet8")
    else:
        replace_code(pair, arn, archive({"index.js": HANDLER, "addon.node": FOREIGN_LIBRARY}), Architectures=[OTHER_ARCHITECTURE])
    report = pair.run("--api", api_id, *KEEP)
    assert report.status == 1 and "still served" in report.message(name_of(arn), "function-cannot-run"), report.text
    pair.admin.wait_until_served()
    expect(pair.local.cluster, api_id, code="copy")

    # Without native code, the architecture does not matter.
    functions.update_function_configuration(FunctionName=arn, Runtime="nodejs20.x", Environment={"Variables": {"COLOR": "red"}})
    replace_code(pair, arn, code("next"), Architectures=[OTHER_ARCHITECTURE])
    assert "function-architecture" not in pair.migrate("--api", api_id, *KEEP).text
    expect(pair.local.cluster, api_id, code="next", color="red")


@slow
def test_an_alias_does_not_move_to_a_version_that_cannot_start(pair):
    api_id, arn, _ = serve_locally(pair)
    functions = source_of(pair).functions
    functions.create_alias(FunctionName=arn, Name="live", FunctionVersion=functions.publish_version(FunctionName=arn)["Version"])
    pair.aws.client.put_rest_api(restApiId=api_id, mode="overwrite", body=json.dumps(definition(f"{arn}:live")))
    pair.aws.client.create_deployment(restApiId=api_id, stageName="prod")
    pair.migrate("--api", api_id, *KEEP)
    broken = replace_code(pair, arn, BROKEN, Publish=True)["Version"]
    replace_code(pair, arn, code("copy"))
    functions.update_alias(FunctionName=arn, Name="live", RoutingConfig={"AdditionalVersionWeights": {broken: 0.1}})
    assert "absent-module" in pair.run("--api", api_id, *KEEP).message(name_of(arn), "function-cannot-run")


@slow
def test_a_serving_stage_is_not_updated_to_a_function_that_cannot_start(pair):
    api_id, _, check = serve_locally(pair)
    source = source_of(pair)
    _, broken = source.create("", Code=source.offer(BROKEN))
    pair.aws.client.put_rest_api(restApiId=api_id, mode="overwrite", body=json.dumps(definition(broken, check)))
    pair.aws.client.create_deployment(restApiId=api_id, stageName="prod")
    for _ in range(2):
        report = pair.run("--api", api_id, *KEEP)
        assert report.status == 1 and "absent-module" in report.message(f"{api_id}/prod", "function-cannot-run"), report.text
    expect(pair.local.cluster, api_id, code="copy")


@slow
def test_a_member_replaces_a_function_whose_start_needs_the_clusters_endpoint(cluster, production):
    """The process of a replacement must be known to the data node, also if its role changes."""
    member = production.member()
    # A role with the default name would make the other teams of the shared cluster unable to create functions.
    role = unique("role")
    member.cli("iam", "role", "create", role)
    start = "const response = await fetch(`${process.env.AWS_ENDPOINT_URL_LAMBDA}/2015-03-31/functions/absent/invocations`, { method: 'POST' })\n"
    start += "if ((await response.text()).includes('This URL is not valid')) throw new Error('unknown caller')\n"
    with aws_proxy(cluster.endpoint) as proxy:
        source = Source(cluster, proxy)
        name, arn = source.create("copy", Role=f"arn:aws:iam::000000000000:role/{role}")
        api_id = deploy(source.apis, definition(arn))
        source.migrate(member, api_id)
        source.functions.update_function_configuration(FunctionName=arn, Role="arn:aws:iam::000000000000:role/other")
        for ending, status in [("throw new Error('broken')", 1), ("export const handler = async () => 1", 0)]:
            source.functions.update_function_code(FunctionName=arn, **source.offer(archive({"index.mjs": start + ending})))
            effects, _ = source.migrate(member, api_id, *KEEP, status=status)
            assert effects[name] == ("failed" if status else "changed")
            production.change_leader()


def test_a_run_prints_only_changes_and_new_warnings(pair):
    api_id, _ = serve_from_lambda(pair)

    def printed():
        done = run(pair.local.cluster, "--endpoint-url", pair.proxy.url, *KEEP)
        assert done.returncode == 0, done.stderr
        return done.stdout

    assert "functions-remote" in printed()
    assert len(printed().splitlines()) == 2
    assert "functions-remote" in pair.run(*KEEP).text
    pair.aws.client.delete_rest_api(restApiId=api_id)
    assert f"sluice api delete {api_id}" in printed()
    assert "not-in-aws" not in printed()


@slow
def test_a_detached_web_acl_is_reported(pair):
    waf, stage = pair.aws.cluster.client("wafv2"), f"arn:aws:apigateway:us-east-1::/restapis/{pair.aws.api_id}/stages/prod"
    visibility = {"SampledRequestsEnabled": False, "CloudWatchMetricsEnabled": False, "MetricName": "acl"}
    acl = waf.create_web_acl(Name="acl", Scope="REGIONAL", DefaultAction={"Block": {}}, VisibilityConfig=visibility)["Summary"]["ARN"]
    waf.associate_web_acl(WebACLArn=acl, ResourceArn=stage)
    pair.migrate()
    waf.disassociate_web_acl(ResourceArn=stage)
    assert "webAclArn" in pair.migrate().message(pair.stage_id, "not-in-aws")
    pair.expect(403, path="/prod/admin")
    pair.local.cluster.cli("stage", "set", pair.aws.api_id, "prod", "webAclArn-")
    assert "not-in-aws" not in pair.migrate().text


@slow
@pytest.mark.parametrize("protocol", ["REST", "HTTP"])
def test_the_same_deployment_on_both_sides_is_no_conflict(pair, protocol):
    http = {side: side.cluster.client("apigatewayv2") for side in (pair.aws, pair.local)}
    if protocol == "HTTP":
        api_id = http[pair.aws].create_api(Name="http", ProtocolType="HTTP")["ApiId"]
        http[pair.aws].create_stage(ApiId=api_id, StageName="prod")

    def deploy_route(side, name):
        if protocol == "REST":
            side.add_route(name)
            return side.deploy()
        backend = {"IntegrationType": "HTTP_PROXY", "IntegrationMethod": "GET", "IntegrationUri": "http://127.0.0.1:1/", "PayloadFormatVersion": "1.0"}
        target = http[side].create_integration(ApiId=api_id, **backend)["IntegrationId"]
        http[side].create_route(ApiId=api_id, RouteKey=f"GET /{name}", Target=f"integrations/{target}")
        return http[side].create_deployment(ApiId=api_id, StageName="prod")

    deploy_route(pair.aws, "first")
    pair.migrate()
    for side in http:
        deploy_route(side, "fix")
    pair.migrate()
    assert set(pair.migrate().effects.values()) == {"unchanged"}
    deploy_route(pair.aws, "one")
    deploy_route(pair.local, "other")
    assert "changed-on-both-sides" in pair.migrate(status=1).text


@slow
def test_a_stage_does_not_leave_a_function_that_was_restricted_here(pair):
    api_id, old, check = serve_locally(pair)
    target = pair.local.cluster

    def restrict(arn):
        target.client("lambda").update_function_configuration(FunctionName=name_of(arn), Environment={"Variables": {"ADMINS": "none"}})

    restrict(old)
    _, new = source_of(pair).create("replacement")
    pair.aws.client.put_rest_api(restApiId=api_id, mode="overwrite", body=json.dumps(definition(new, check)))
    pair.aws.client.create_deployment(restApiId=api_id, stageName="prod")
    report = pair.migrate("--api", api_id, status=1)
    assert f"function {name_of(old)}, which was changed here: environment" in report.message(f"{api_id}/prod", "changed-on-both-sides")
    expect(target, api_id, code="copy")
    restrict(new)
    assert pair.migrate("--api", api_id).effects[f"{api_id}/prod"] == "changed"
