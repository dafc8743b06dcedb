"""Stacks, exports and bootstrap parameters that have the same name in several regions."""

import contextlib
import json
import os
from pathlib import Path

import pytest
import secure_cluster
from aws_team_support import Member, start_data_node
from function_support import loopback_only
from harness import REGION, SLUICE, aws_session, error_of, eventually
from lambda_support import unique
from ownership_support import restarted_without
from stack_clients import (
    CdkProject,
    SamProject,
    ServerlessProject,
    expect_message,
    printed_url,
)
from stack_support import Stack, failing, function, log_group, ref, resource

OTHER = "eu-west-1"
REGIONS = (REGION, OTHER)
HOLD = "--max-feature-level=4"
SAM_STACK = "aws-sam-cli-managed-default"
NOTHING = {"Nothing": resource("CDK::Metadata")}
MORE = NOTHING | {"More": resource("CDK::Metadata")}


def named(client, name, **sections):
    stack = Stack(client, **sections)
    stack.name = name
    return stack


def in_each_region(cluster, **sections):
    name = unique("shop")
    return [named(cluster.client("cloudformation", region_name=region), name, **sections) for region in REGIONS]


def exports(name):
    return {"Region": {"Value": ref("AWS::Region"), "Export": {"Name": name}}}


def imports(name):
    return {"Imported": {"Value": {"Fn::ImportValue": name}}}


def parameter(name, value=None):
    return {"Parameter": resource("SSM::Parameter", Name=name, Type="String", Value=value or ref("AWS::Region"))}


def value_of(ssm, name):
    return ssm.get_parameter(Name=name)["Parameter"]["Value"]


def client_of(nodes, key, region, service="cloudformation"):
    session = aws_session(key["accessKeyId"], key["secretAccessKey"])
    return session.client(service, region_name=region, endpoint_url=nodes.endpoints[0], verify=str(nodes.ca_file))


def calls(client, stack):
    """Returns each operation that changes a stack, or with which a client finds the bucket to empty, and its arguments."""
    template = {"TemplateBody": json.dumps({"Resources": MORE})}
    pending = {"ChangeSetName": "pending"}
    operations = {
        "update_stack": template,
        "create_change_set": template | {"ChangeSetName": "new"},
        "execute_change_set": pending,
        "delete_change_set": pending,
        "cancel_update_stack": {},
        "continue_update_rollback": {},
        "rollback_stack": {},
        "update_termination_protection": {"EnableTerminationProtection": True},
        "delete_stack": {},
        "describe_stacks": {},
        "describe_stack_resource": {"LogicalResourceId": "Nothing"},
        "describe_stack_resources": {},
        "list_stack_resources": {},
        "get_template": {},
    }
    return [(getattr(client, name), arguments | {"StackName": stack}) for name, arguments in operations.items()]


def assert_rejected(requests):
    for operation, arguments in requests:
        message = error_of(operation, **arguments)[2]
        assert f"is in the region {REGION}" in message and "does not exist" not in message, operation


def test_each_region_has_its_own_stacks_exports_and_bootstrap_parameters(production):
    export = unique("export")
    version = f"/cdk-bootstrap/{export}/version"
    first, second = in_each_region(production, Outputs=exports(export))
    first.create(NOTHING | parameter(version))
    pending = first.client.create_change_set(**first.arguments(MORE, ChangeSetName="pending"))["Id"]
    before = first.describe()
    for operation, arguments in calls(second.client, first.name):
        if operation.__name__.startswith("delete"):
            operation(**arguments)
        else:
            assert "does not exist" in error_of(operation, **arguments)[2]
    assert "No export named" in error_of(Stack(second.client, Outputs=imports(export)).create, resources=NOTHING)[2]

    second.create(parameter(version))
    assert_rejected(calls(second.client, first.id))
    assert_rejected((one, {"ChangeSetName": pending}) for one in (second.client.execute_change_set, second.client.delete_change_set))
    assert first.describe() == before
    assert first.client.describe_change_set(ChangeSetName=pending)["ExecutionStatus"] == "AVAILABLE"
    ssm = {region: production.client("ssm", region_name=region) for region in REGIONS}
    for region, stack in zip(REGIONS, (first, second), strict=True):
        for listed in (stack.client.list_stacks()["StackSummaries"], stack.client.describe_stacks()["Stacks"]):
            assert [one["StackId"] for one in listed if one["StackName"] == stack.name] == [stack.id]
        assert [one["Value"] for one in stack.client.list_exports()["Exports"] if one["Name"] == export] == [region]
        assert value_of(ssm[region], version) == region

    assert [one["region"] for one in production.cli("stack", "list")["items"] if one["stackName"] == first.name] == [OTHER, REGION]
    for command in (f"stack get {first.name}", f"stack events {first.name}", f"stack delete {first.name} --yes", f"team assign none stack/{first.name}"):
        done = production.run(*command.split())
        assert done.returncode and first.id in done.stderr and second.id in done.stderr, done

    importer = Stack(second.client, Outputs=imports(export)).create(NOTHING)
    assert importer.outputs() == {"Imported": OTHER}
    production.cli("stack", "delete", first.id, "--yes")
    assert error_of(ssm[REGION].get_parameter, Name=version)[1] == "ParameterNotFound"
    assert value_of(ssm[OTHER], version) == production.cli("stack", "get", first.name)["region"] == OTHER
    assert "in use" in error_of(second.client.delete_stack, StackName=second.name)[2]
    importer.delete()
    second.delete()


@pytest.mark.slow
def test_a_second_region_cannot_touch_an_object_whose_name_is_unique_in_the_cluster(production):
    name = unique("taken")
    trust = {"Statement": [{"Effect": "Allow", "Principal": {"Service": "lambda.amazonaws.com"}, "Action": "sts:AssumeRole"}]}
    resources = parameter(name) | {
        "Function": function("text", FunctionName=name, Description=ref("AWS::Region")),
        "Role": resource("IAM::Role", RoleName=name, AssumeRolePolicyDocument=trust, Description=ref("AWS::Region")),
        "Logs": log_group(name),
        "ServerlessDeploymentBucket": resource("S3::Bucket", BucketName=name),
    }
    first, second = in_each_region(production)
    first.create(resources)
    for logical_id, one in resources.items():
        second.create({logical_id: one}, "CREATE_FAILED", DisableRollback=True)
        assert "already exist" in second.reasons()
        # `serverless remove` empties the bucket that has this ID.
        assert not second.ids()[logical_id]
        second.delete()
    assert production.client("lambda").get_function_configuration(FunctionName=name)["Description"] == REGION
    assert production.client("iam").get_role(RoleName=name)["Role"]["Description"] == REGION
    assert value_of(production.client("ssm"), name) == REGION
    assert production.client("logs").describe_log_groups(logGroupNamePrefix=name)["logGroups"]
    production.client("s3").head_bucket(Bucket=name)
    first.delete()


@pytest.mark.slow
def test_references_stay_in_their_region_after_a_change_of_leader_a_restore_and_a_move(production, tmp_path):
    export = unique("export")
    store = Stack(production.client("cloudformation")).create({"StagingBucket": resource("S3::Bucket")})
    bucket = store.ids()["StagingBucket"]
    production.client("s3").put_object(Bucket=bucket, Key="child", Body=json.dumps({"Resources": NOTHING, "Outputs": exports(export)}))
    child = {"Child": resource("CloudFormation::Stack", TemplateURL=f"https://s3.amazonaws.com/{bucket}/child")}
    stacks = in_each_region(production, Outputs={"Region": {"Value": {"Fn::GetAtt": ["Child", "Outputs.Region"]}}})
    for stack in stacks:
        stack.create(child, None)
    production.change_leader()
    assert tuple(stack.wait("CREATE_COMPLETE").outputs()["Region"] for stack in stacks) == REGIONS
    first, second = stacks
    production.cli("cluster", "backup", tmp_path / "backup")
    second.delete()
    production.cli("cluster", "restore", tmp_path / "backup", "--yes")
    second.update(child | NOTHING)

    def output(**region):
        return {"Value": {"Fn::GetStackOutput": {"StackName": first.name, "OutputName": "Region", **region}}}

    reader = Stack(second.client, Outputs=imports(export) | {"Near": output(), "Far": output(Region=REGION)}).create(NOTHING)
    assert reader.outputs() == {"Imported": OTHER, "Near": OTHER, "Far": REGION}
    reader.sections = {"Outputs": {"Near": output()}}
    reader.update(MORE)
    member = production.member()
    production.cli("team", "assign", member.team, f"stack/{second.id}", "--with-related")
    assert {one["stackId"] for one in member.cli("stack", "list")["items"]} == {second.id, second.ids()["Child"], reader.id}
    assert second.name in [one["name"] for one in member.cli("team", "objects", "--kind", "stack")["items"]]
    assert member.cli("stack", "get", second.name)["region"] == OTHER


@pytest.mark.slow
def test_a_policy_confines_a_key_to_the_stacks_of_one_region(tmp_path):
    allowed = {
        "Effect": "Allow",
        "Action": ["cloudformation:*", "ssm:*"],
        "Resource": [f"arn:aws:cloudformation:{OTHER}:*:stack/shop/*", f"arn:aws:ssm:{OTHER}:*:parameter/url"],
        "Condition": {"StringEquals": {"aws:RequestedRegion": OTHER}},
    }
    with secure_cluster.start_control_nodes(tmp_path) as nodes:
        first = named(client_of(nodes, nodes.create_user("all", "deployer"), REGION), "shop").create(NOTHING)
        key = nodes.create_user("confined", "deployer", statements=[allowed])
        second = named(client_of(nodes, key, OTHER), "shop").create(parameter("url"))
        assert error_of(client_of(nodes, key, REGION).delete_stack, StackName="shop")[0] == 403
        assert_rejected(calls(second.client, first.id))
        second.delete()
        first.wait("CREATE_COMPLETE")


@pytest.mark.slow
@pytest.mark.parametrize("origin", ["level-4", "release-0.3.0", "release-0.4.0"])
def test_stacks_from_before_level_5_keep_working(tmp_path, monkeypatch, origin):
    current = Path(SLUICE).with_name("sluice-control")
    program = current if origin == "level-4" else Path(os.environ.get("SLUICE_CACHE", ""), origin, "sluice-control")
    if not program.exists():
        pytest.skip(f"{origin} is not built; tests/run.sh --all builds it")
    (tmp_path / "sluice").symlink_to(SLUICE)
    (tmp_path / "sluice-control").symlink_to(program)
    monkeypatch.setattr(secure_cluster, "SLUICE", tmp_path / "sluice")
    version = "/cdk-bootstrap/x/version"
    with secure_cluster.start_control_nodes(tmp_path, *([HOLD] if origin == "level-4" else [])) as nodes:
        key = nodes.create_user("ci", "deployer")
        home, away = [client_of(nodes, key, region) for region in REGIONS]
        ssm = [client_of(nodes, key, region, "ssm") for region in REGIONS]
        shop, second_shop = [named(client, "shop", Outputs=exports("url")) for client in (home, away)]
        toolkit, second_toolkit = [named(client, "CDKToolkit", Outputs=exports("key")) for client in (home, away)]
        shop.create(NOTHING)
        toolkit.create(parameter(version))
        sam = named(home, SAM_STACK).create(NOTHING)
        importer = Stack(away, Outputs=imports("url")).create(NOTHING)

        def assert_reserved():
            creation = second_shop.arguments(NOTHING)
            change_set = creation | {"ChangeSetName": "first", "ChangeSetType": "CREATE"}
            assert_rejected([*calls(away, "shop"), (away.create_stack, creation), (away.create_change_set, change_set)])
            assert away.describe_stacks(StackName=SAM_STACK)["Stacks"][0]["StackId"] == sam.id
            assert [value_of(client, version) for client in ssm] == [REGION, REGION]

        def is_upgraded():
            assert nodes.cli("cluster", "status")["level"] >= 5

        if origin == "level-4":
            shop.update(MORE)
            assert_reserved()
            assert_rejected(calls(away, "CDKToolkit"))
        nodes.cli("cluster", "backup", tmp_path / "backup")
        nodes.processes[0].args[0] = current
        with restarted_without(nodes.processes[0], [HOLD]):
            eventually(is_upgraded, timeout=60)
            assert_reserved()
            second_toolkit.create(parameter(version))
            toolkit.update(parameter(version, "new"))
            assert [value_of(client, version) for client in ssm] == ["new", OTHER]
            second_toolkit.delete().create(parameter(version))
            assert value_of(ssm[0], version) == "new"
            toolkit.delete()
            assert error_of(ssm[0].get_parameter, Name=version)[1] == "ParameterNotFound"
            assert value_of(ssm[1], version) == OTHER

            home.create_change_set(StackName="shop", ChangeSetName="empty", UsePreviousTemplate=True)
            assert error_of(home.create_stack, **shop.arguments(NOTHING))[1] == "AlreadyExistsException"
            second_shop.create(NOTHING)
            importer.update({"Bad": failing()}, "UPDATE_ROLLBACK_COMPLETE")
            assert importer.update(MORE).outputs() == {"Imported": REGION}
            assert home.list_imports(ExportName="url")["Imports"] == [importer.name]
            assert "in use" in error_of(home.delete_stack, StackName="shop")[2]
            for client, region in zip((home, away), REGIONS, strict=True):
                assert Stack(client, Outputs=imports("url")).create(NOTHING).outputs() == {"Imported": region}

            nodes.cli("cluster", "restore", tmp_path / "backup", "--yes")
            assert_reserved()
            importer.delete()
            shop.delete()
            assert [one["Name"] for one in home.list_exports()["Exports"]] == ["key"]


@contextlib.contextmanager
def serving_nodes(directory):
    with secure_cluster.start_control_nodes(directory) as nodes, contextlib.ExitStack() as stack:
        start_data_node(stack, nodes)
        yield nodes


def in_region(project_type, directory, caller, region):
    return project_type(directory / caller.name / region, caller.environment | {"AWS_REGION": region, "AWS_DEFAULT_REGION": region})


@pytest.mark.slow
@pytest.mark.parametrize(("project_type", "bootstrap_stack"), [(SamProject, SAM_STACK), (CdkProject, "CDKToolkit")])
@loopback_only
def test_the_cdk_and_sam_bootstrap_deploy_and_delete_in_each_region(tmp_path, monkeypatch, addon_env, project_type, bootstrap_stack):
    monkeypatch.setenv("SLUICE_ADDON_DIR", addon_env["SLUICE_ADDON_DIR"])
    with serving_nodes(tmp_path) as nodes:
        platform = Member(nodes, "platform", has_team=False)
        first = in_region(project_type, tmp_path, platform, REGION)
        first.bootstrap()
        first_url = printed_url(first.deploy())
        admin = in_region(project_type, tmp_path, platform, OTHER)
        admin.run(*(["bootstrap"] if project_type is CdkProject else ["package", "--resolve-s3"]))
        admin.run(*admin.delete)
        second = in_region(project_type, tmp_path, Member(nodes, "shop"), OTHER)
        second.assumes_roles = False
        second.set_message("Bonjour")
        second_url = printed_url(second.deploy())
        expect_message(first_url, "Hello")
        expect_message(second_url, "Bonjour")

        first.run(*first.delete)
        expect_message(first_url, 403, 404)
        client = platform.client("cloudformation")
        bootstrap = named(client, bootstrap_stack)
        bootstrap.id = client.describe_stacks(StackName=bootstrap_stack)["Stacks"][0]["StackId"]
        bucket = bootstrap.outputs()["BucketName" if project_type is CdkProject else "SourceBucket"]
        s3 = platform.client("s3")
        for item in s3.list_objects_v2(Bucket=bucket).get("Contents", []):
            s3.delete_object(Bucket=bucket, Key=item["Key"])
        bootstrap.delete()
        second.set_message("Salut")
        second.deploy()
        expect_message(second_url, "Salut")
        second.run(*second.delete)
        expect_message(second_url, 403, 404)


@pytest.mark.slow
@loopback_only
def test_serverless_deploys_and_removes_only_in_its_own_region(tmp_path):
    with serving_nodes(tmp_path) as nodes:
        member = Member(nodes, "shop")
        project = ServerlessProject(tmp_path, member.environment)
        settings = project.directory / "serverless.json"
        service = json.loads(settings.read_text())
        url = printed_url(project.deploy())
        found = member.client("cloudformation").describe_stack_resource(StackName=project.stack, LogicalResourceId="ServerlessDeploymentBucket")
        bucket = found["StackResourceDetail"]["PhysicalResourceId"]
        artifacts = member.client("s3").list_objects_v2(Bucket=bucket)["Contents"]

        assert "does not exist" in project.run("remove", "--region", OTHER, status=1)
        project.set_message("Bonjour")
        assert "already exist" in project.run("deploy", "--region", OTHER, status=1)
        service["functions"]["hello"]["name"] = "${self:service}-${aws:region}-hello"
        settings.write_text(json.dumps(service))
        expect_message(printed_url(project.run("deploy", "--region", OTHER)), "Bonjour")
        project.run("remove", "--region", OTHER)
        expect_message(url, "Hello")
        assert member.client("s3").list_objects_v2(Bucket=bucket)["Contents"] == artifacts
