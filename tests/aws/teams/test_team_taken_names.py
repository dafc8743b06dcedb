"""On a production cluster, the platform neither writes to nor uses an object whose name a member chose."""

import json
import os
import subprocess

import pytest
from aws_proxy import aws_proxy
from harness import ACCOUNT, REGION, SLUICE, archive, error_of
from lambda_support import create_function, definition, deploy, unique
from stack_support import Stack, api_keys, resource
from tls_support import Identity

KEY = api_keys(1, "key")


@pytest.fixture(scope="module")
def shop(production):
    return production.member("--allowed-domains", "*.shop.test")


def assert_taken(done, member):
    assert done.returncode == 1 and f"already exists in team {member.team}" in done.stderr + done.stdout, done


def test_commands_that_create_or_replace_leave_a_teams_object_alone(production, shop, tmp_path):
    name, identity = unique("taken"), Identity(tmp_path, "a.shop.test")
    (tmp_path / "layer.zip").write_bytes(archive({"bin/tool": ""}))
    pem = ["--certificate", identity.file, "--private-key", identity.key_file]
    commands = [
        ["certificate", "import", name, *pem],
        ["client-certificate", "import", name, *pem],
        ["layer", "publish", name, "--zip-file", tmp_path / "layer.zip"],
    ]
    for command in commands:
        shop.cli(*command)
        assert_taken(production.run(*command), shop)
        shop.cli(*command)
        production.cli("team", "share", "none", f"{command[0]}/{name}")
        production.cli(*command)


def test_aws_operations_that_create_or_replace_leave_a_teams_object_alone(production, shop):
    name = unique("taken")
    shop.client("apigateway").create_rest_api(name=name)
    metric = {"Namespace": "AWS/ApiGateway", "MetricName": "Count", "Statistic": "Sum", "Period": 60, "EvaluationPeriods": 1}
    alarm = metric | {"AlarmName": name, "Threshold": 1, "ComparisonOperator": "GreaterThanThreshold", "Dimensions": [{"Name": "ApiName", "Value": name}]}
    for service, operation, arguments in [
        ("lambda", "publish_layer_version", {"LayerName": name, "Content": {"ZipFile": archive({"bin/tool": ""})}}),
        ("cloudwatch", "put_metric_alarm", alarm),
        ("logs", "put_resource_policy", {"policyName": name, "policyDocument": json.dumps({"Statement": []})}),
    ]:
        getattr(shop.client(service), operation)(**arguments)
        assert f"already exists in team {shop.team}" in error_of(getattr(production.client(service), operation), **arguments)[2]
        getattr(shop.client(service), operation)(**arguments)
    tags = {"ResourceARN": f"arn:aws:cloudwatch:{REGION}:{ACCOUNT}:alarm:{name}", "Tags": [{"Key": "a", "Value": "b"}]}
    assert f"belongs to team {shop.team}" in error_of(production.client("cloudwatch").tag_resource, **tags)[2]
    production.cli("team", "share", "none", f"alarm/{name}")
    production.client("cloudwatch").tag_resource(**tags)
    shop.client("cloudwatch").delete_alarms(AlarmNames=[name])


@pytest.mark.slow
def test_a_migration_does_not_copy_into_a_teams_function(production, shop, cluster):
    source = create_function(cluster.client("lambda"), Environment={"Variables": {"SECRET": "platform"}})
    name, api_id = source["FunctionName"], deploy(cluster.client("apigateway"), definition(source["FunctionArn"]))
    create_function(shop.client("lambda"), FunctionName=name, Tags={"sluice:migrated-from": source["FunctionArn"]})
    with aws_proxy(cluster.endpoint) as proxy:
        # The source account has the tests' usual key, not the production cluster's.
        environment = os.environ | {name: value for name, value in production.environment.items() if name.startswith("SLUICE")}
        command = [SLUICE, "migrate", "aws", "--endpoint-url", proxy.url, "--api", api_id]
        assert_taken(subprocess.run(command, env=environment, capture_output=True, text=True, timeout=120, check=False), shop)
    assert "Environment" not in shop.client("lambda").get_function_configuration(FunctionName=name)


@pytest.mark.slow
def test_a_change_set_of_the_platform_needs_the_id_of_a_teams_stack(production, shop):
    stack, stacks = Stack(shop.client("cloudformation")).create(KEY), production.client("cloudformation")
    production.change_leader()
    arguments = stack.arguments(api_keys(2, "key"), ChangeSetName="next")
    assert f"belongs to team {shop.team}" in error_of(stacks.create_change_set, **arguments)[2]
    stacks.create_change_set(**arguments | {"StackName": stack.id})
    assert len(stack.client.describe_change_set(StackName=stack.name, ChangeSetName="next")["Changes"]) == 1
    stack.delete()


@pytest.mark.slow
def test_an_admin_plans_a_teams_stack_with_the_teams_parameters(production, shop):
    platforms, teams = f"/{unique('platform')}", f"/{unique('team')}"
    for owner, name in [(production, platforms), (shop, teams)]:
        Stack(owner.client("cloudformation")).create({"Parameter": resource("SSM::Parameter", Name=name, Type="String", Value=name)})
    stack = Stack(shop.client("cloudformation")).create(KEY)
    stack.run_by_id(production.client("cloudformation"))

    def read(name):
        stack.sections = {"Parameters": {"P": {"Type": "AWS::SSM::Parameter::Value<String>", "Default": name}}, "Outputs": {"P": {"Value": {"Ref": "P"}}}}
        return stack.update(KEY).outputs()["P"]

    assert "Unable to fetch parameters" in error_of(read, name=platforms)[2]
    assert read(teams) == teams


@pytest.mark.slow
def test_a_share_of_a_stack_remains_while_its_export_is_imported(production, shop):
    name = unique("export")
    exporter = Stack(shop.client("cloudformation"), Outputs={"Url": {"Value": "text", "Export": {"Name": name}}}).create(KEY)
    production.cli("team", "share", "none", f"stack/{exporter.name}")
    importer = Stack(production.client("cloudformation")).create({"Key": resource("ApiGateway::ApiKey", Description={"Fn::ImportValue": name})})
    assert "would lose access" in production.run("team", "unshare", "none", f"stack/{exporter.name}").stderr
    importer.delete()
    production.cli("team", "unshare", "none", f"stack/{exporter.name}")


@pytest.mark.slow
def test_a_mapped_layer_of_a_team_needs_a_share(production, shop):
    name = unique("powertools")
    public = f"arn:aws:lambda:{REGION}:017000801446:layer:{name}"
    production.cli("account", "set", "--layer-mapping", f"{public}={name}")
    try:
        shop.client("lambda").publish_layer_version(LayerName=name, Content={"ZipFile": archive({"bin/tool": ""})})
        assert "does not exist" in error_of(create_function, client=production.client("lambda"), Layers=[f"{public}:1"])[2]
        production.cli("team", "share", "none", f"layer/{name}")
        create_function(production.client("lambda"), Layers=[f"{public}:1"])
        assert "would lose access" in production.run("team", "unshare", "none", f"layer/{name}").stderr
    finally:
        production.cli("account", "set", "--layer-mapping", f"{public}=none")


@pytest.mark.slow
def test_a_domain_of_the_platform_reads_its_trust_store_from_s3(production, shop, tmp_path):
    name, host = unique("pki"), f"{unique('api')}.platform.test"
    members, platforms = (Identity(tmp_path, owner, is_ca=True) for owner in ("member", "platform"))
    server, uri = Identity(tmp_path, host), f"s3://{name}/clients.pem"
    shop.cli("trust-store", "create", name, "--certificates", members.file, "--uri", uri)
    production.client("s3").create_bucket(Bucket=name)
    production.client("s3").put_object(Bucket=name, Key="clients.pem", Body=platforms.pem.encode())
    production.cli("certificate", "import", name, "--certificate", server.file, "--private-key", server.key_file)
    certificate = f"arn:aws:acm:{REGION}:{ACCOUNT}:certificate/{name}"
    production.client("apigateway").create_domain_name(
        domainName=host, regionalCertificateArn=certificate, endpointConfiguration={"types": ["REGIONAL"]}, mutualTlsAuthentication={"truststoreUri": uri}
    )
    used = production.cli("domain", "get", host)["mutualTlsAuthentication"]["truststoreUri"]
    (store,) = [one for one in production.cli("trust-store", "list")["items"] if one.get("uri") == used]
    assert production.cli("trust-store", "get", store["name"])["certificates"].split() == platforms.pem.split()
    production.client("apigateway").delete_domain_name(domainName=host)
