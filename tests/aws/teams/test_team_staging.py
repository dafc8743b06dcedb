"""The owners of parameters, staging buckets, artifacts and members, and their upgrade to feature level 5."""

import contextlib
import json
import os
import subprocess
from pathlib import Path

import pytest
import secure_cluster
from function_caller import Caller as CallingFunction
from harness import SLUICE, archive, error_of, eventually
from lambda_support import unique
from ownership_support import Caller
from secure_cluster import start_control_nodes
from stack_support import Stack, function, resource

RETAIN = {"DeletionPolicy": "Retain"}
ARTIFACT = {"Bucket": "assets", "Key": "app/code.zip"}
HOLDS = {"level-3": "--max-feature-level=3", "level-4": "--max-feature-level=4"}


def parameter(name, value="text", attributes=None):
    return {"Parameter": resource("SSM::Parameter", attributes, Name=name, Type="String", Value=value)}


def new_stack(caller):
    return Stack(caller.client("cloudformation"))


def retain(caller, name):
    new_stack(caller).create(parameter(name, attributes=RETAIN)).delete()


def read(caller, name):
    """Returns a parameter's value, or None if the name refers to the outside service."""
    ssm = caller.client("ssm")
    try:
        return ssm.get_parameter(Name=name)["Parameter"]["Value"]
    except ssm.exceptions.ClientError as error:
        if "not relayed" not in str(error):
            raise
        return None


def owners(cluster):
    return {item["name"]: item["team"] for item in cluster.cli("team", "objects", "--all", "--kind", "parameter")["items"]}


def artifacts(caller):
    return [one["Key"] for one in caller.client("s3").list_objects_v2(Bucket="assets").get("Contents", [])]


def remove_members(member):
    member.nodes.cli("operator", "delete", member.team, "--yes")
    member.nodes.cli("iam", "grant", "revoke", member.key["accessKeyId"])
    member.nodes.cli("iam", "user", "delete", f"{member.team}-aws", "--yes")
    (member.nodes.directory / f"{member.team}.token").unlink()


def delete_team(member):
    remove_members(member)
    member.nodes.cli("team", "delete", member.team, "--yes")


def bootstrap(nodes):
    """Creates the shared bucket, and returns the platform."""
    platform = Caller(nodes)
    platform.key = nodes.create_user("platform", "deployer")
    new_stack(platform).create({"StagingBucket": resource("S3::Bucket", BucketName="assets")} | parameter("/cdk-bootstrap/x/version"))
    return platform


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with start_control_nodes(tmp_path_factory.mktemp("team-staging"), count=2) as running:
        yield running


@pytest.fixture(scope="module")
def platform(nodes):
    return bootstrap(nodes)


def test_a_retained_parameter_stays_its_teams_until_it_is_deleted(nodes, platform):
    temp = Caller(nodes, "temp")
    retain(temp, "/config/url")
    assert temp.objects() == ["parameter//config/url"]
    assert "not relayed" in error_of(platform.client("ssm").delete_parameter, Name="/config/url")[2]
    temp.client("ssm").delete_parameter(Name="/config/url")
    assert temp.objects() == []
    retain(temp, "/config/url")
    remove_members(temp)
    assert "still owns" in platform.failure("team", "delete", "temp", "--yes")
    assert read(platform, "/config/url") is None
    nodes.cli("team", "assign", "none", "parameter//config/url")
    platform.client("ssm").delete_parameter(Name="/config/url")
    nodes.cli("team", "delete", "temp", "--yes")


@pytest.mark.slow
def test_a_retained_parameter_needs_no_team(cluster):
    name = unique("/retained")
    retain(cluster, name)
    assert owners(cluster)[name] is None
    assert "DeleteParameter" in error_of(cluster.client("ssm").put_parameter, Name=name, Value="new", Overwrite=True)[2]
    assert cluster.client("ssm").delete_parameters(Names=[name])["DeletedParameters"] == [name]
    stack = new_stack(cluster).create(parameter(name, "again"))
    assert read(cluster, name) == "again"
    assert "A stack owns" in error_of(cluster.client("ssm").delete_parameter, Name=name)[2]
    stack.delete()


@pytest.mark.slow
def test_a_function_reads_a_retained_parameter_by_path(production):
    path = unique("/retained")
    retain(production, f"{path}/url")
    caller = CallingFunction(production, ("Allow", "ssm:*", "*"))
    assert [one["Name"] for one in caller.expect(None, "ssm", "get_parameters_by_path", Path=path)["Parameters"]] == [f"{path}/url"]


@pytest.mark.slow
def test_parameters_count_towards_a_teams_limits(nodes):
    large = {f"P{number}": resource("SSM::Parameter", Type="String", Value=os.urandom(4000).hex()) for number in range(6)}
    for team, flags, message in [("bytes", ["--max-stored-bytes", "16384"], "--max-stored-bytes"), ("count", ["--max-objects", "2"], "its limit is 2")]:
        member = Caller(nodes, team, *flags)
        assert message in new_stack(member).create(large, "ROLLBACK_COMPLETE").reasons()
        new_stack(member).create({"P0": large["P0"]})


@pytest.mark.slow
def test_a_share_only_lets_another_owner_read(nodes, platform):
    lender = Caller(nodes, "lender")
    borrower = Caller(nodes, "borrower")
    stack = new_stack(lender).create({"ServerlessDeploymentBucket": resource("S3::Bucket", RETAIN)} | parameter("/lent", attributes=RETAIN))
    bucket = stack.ids()["ServerlessDeploymentBucket"]
    own = lender.client("s3")
    assert error_of(own.delete_bucket, Bucket=bucket)[1] == "NotImplemented"
    own.put_object(Bucket=bucket, Key="code", Body=archive({"index.py": ""}))
    stack.delete()
    staged = {"Function": function("", Code={"S3Bucket": bucket, "S3Key": "code"})}
    assert "not relayed" in new_stack(platform).create(staged, "ROLLBACK_COMPLETE").reasons()
    assert "already exists in a team" in new_stack(platform).create(parameter("/lent"), "ROLLBACK_COMPLETE").reasons()
    nodes.cli("team", "share", "borrower", "parameter//lent", f"bucket/{bucket}")
    assert read(borrower, "/lent") == "text"
    new_stack(borrower).create(staged)
    assert error_of(borrower.client("ssm").delete_parameter, Name="/lent")[1] == "ValidationException"
    assert error_of(borrower.client("s3").delete_object, Bucket=bucket, Key="code")[0] == 403
    assert error_of(own.delete_bucket, Bucket=bucket)[1] == "BucketNotEmpty"
    own.delete_object(Bucket=bucket, Key="code")
    own.delete_bucket(Bucket=bucket)
    assert lender.objects() == ["parameter//lent"]
    for name in ["bucket/assets", "parameter//cdk-bootstrap/x/version"]:
        assert "all teams" in platform.failure("team", "assign", "lender", name)


@pytest.mark.slow
def test_a_teams_stack_never_reads_the_platforms_artifacts(nodes, platform):
    shop = Caller(nodes, "shop")
    platform.client("s3").put_object(**ARTIFACT, Body=archive({"index.py": "the platform's code"}))
    platform.client("s3").put_object(Bucket="assets", Key="child", Body=json.dumps({"Resources": parameter("/child", "platform")}))
    base = parameter("/shop")
    staged = {"Function": function("", Code={"S3Bucket": "assets", "S3Key": ARTIFACT["Key"]})}
    stack = new_stack(shop).create(base)
    stack.run_by_id(platform.client("cloudformation"))
    assert "--team shop --management-only" in stack.update(base | staged, "UPDATE_ROLLBACK_COMPLETE").reasons()
    code = archive({"index.py": "shop"})
    shop.client("s3").put_object(**ARTIFACT, Body=code)
    shop.client("s3").put_object(Bucket="assets", Key="child", Body=json.dumps({"Resources": parameter("/child", "shop")}))
    child = {"Child": resource("CloudFormation::Stack", TemplateURL="https://assets.s3.amazonaws.com/child")}
    stack.update(base | staged | child)
    assert shop.client("lambda").get_function_configuration(FunctionName=stack.ids()["Function"])["CodeSize"] == len(code)
    assert read(shop, "/child") == "shop"


@pytest.mark.slow
def test_an_assigned_stack_gets_only_the_artifacts_that_the_platforms_request_names(nodes, platform):
    def staged(key):
        return function("", Code={"S3Bucket": {"Fn::Sub": "assets"}, "S3Key": key})

    heir = Caller(nodes, "heir")
    s3 = platform.client("s3")
    for key in ["literal", "given", "nested code", "private", "taken"]:
        s3.put_object(Bucket="assets", Key=key, Body=archive({"index.py": key}))
    own = archive({"index.py": "heir"})
    heir.client("s3").put_object(Bucket="assets", Key="taken", Body=own)
    for key in ["sam.template", "cdk.json"]:
        s3.put_object(Bucket="assets", Key=key, Body=json.dumps({"Resources": {"Function": staged("nested code")}}))
    stack = Stack(platform.client("cloudformation"), Parameters={"Key": {"Type": "String", "Default": ""}}).create(parameter("/heir"))
    nodes.cli("team", "assign", "heir", f"stack/{stack.name}")
    resources = {
        "Literal": staged("literal"),
        "Taken": staged("taken"),
        "Given": staged({"Ref": "Key"}),
        "Sam": resource("CloudFormation::Stack", TemplateURL="https://s3.amazonaws.com/assets/sam.template"),
        "Cdk": resource("CloudFormation::Stack", TemplateURL={"Fn::Join": ["", ["https://s3.", {"Ref": "AWS::URLSuffix"}, "/", {"Fn::Sub": "assets"}, "/cdk.json"]]}),
    }
    stack.update(resources, Parameters=[{"ParameterKey": "Key", "ParameterValue": "given"}])
    heir.client("cloudformation").create_change_set(**stack.arguments({"Function": staged("private")}, ChangeSetName="members"))
    stack.client.execute_change_set(StackName=stack.id, ChangeSetName="members")
    assert "NoSuchKey" in stack.wait("UPDATE_ROLLBACK_COMPLETE").reasons()
    assert artifacts(heir) == ["cdk.json", "given", "literal", "nested code", "sam.template", "taken"]
    assert heir.client("s3").get_object(Bucket="assets", Key="taken")["Body"].read() == own


def check_a_later_team_inherits_no_artifact(earlier):
    assert artifacts(earlier) == [ARTIFACT["Key"]]
    delete_team(earlier)
    later = Caller(earlier.nodes, earlier.team)
    assert artifacts(later) == []
    assert error_of(later.client("s3").get_object, **ARTIFACT)[1] == "NoSuchKey"
    later.client("s3").put_object(**ARTIFACT, Body=b"later")
    assert later.client("s3").get_object(**ARTIFACT)["Body"].read() == b"later"
    delete_team(later)


@pytest.mark.slow
def test_a_later_team_inherits_no_artifact(nodes, platform):
    earlier = Caller(nodes, "again")
    earlier.client("s3").put_object(**ARTIFACT, Body=b"earlier")
    check_a_later_team_inherits_no_artifact(earlier)


def join_after_a_backup(nodes, backup):
    """Returns a member of a team that the backup lacks. The backup has its access key, so only the team is missing after a restore."""
    nodes.cli("iam", "user", "create", "contractor")
    key = nodes.cli("iam", "grant", "create", "--user", "contractor", "--role", "viewer", "--management-only")
    nodes.cli("cluster", "backup", backup)
    member = Caller(nodes, "contractors")
    nodes.cli("iam", "grant", "create", "--access-key", key["accessKeyId"], "--role", "deployer", "--team", "contractors")
    member.key = key
    return member


def check_a_later_team_inherits_no_member(member, backup):
    nodes = member.nodes
    member.cli("function", "list")
    member.client("lambda").list_functions()
    nodes.cli("cluster", "restore", backup, "--yes")
    nodes.cli("team", "create", "contractors")
    assert "later team" in member.failure("function", "list")
    assert "later team" in error_of(member.client("lambda").list_functions)[2]
    assert {"operator contractors", f"grant {member.key['accessKeyId']}"} <= set(nodes.problems("team-deleted"))
    token = nodes.directory / "successor.token"
    nodes.cli("operator", "create", "successor", "--role", "deployer", "--team", "contractors", "--token-file-out", token)
    assert [one["name"] for one in nodes.cli("operator", "list", operator=token)["items"]] == ["successor"]
    assert nodes.cli("iam", "grant", "list", operator=token)["items"] == []


@pytest.mark.slow
def test_a_later_team_inherits_no_member_after_a_restore(nodes, tmp_path):
    check_a_later_team_inherits_no_member(join_after_a_backup(nodes, tmp_path / "backup"), tmp_path / "backup")


@contextlib.contextmanager
def upgraded(process):
    """Restarts a control node with this build, and without a hold."""
    process.terminate()
    process.wait()
    flags = [flag for flag in process.args[1:] if flag not in (*HOLDS.values(), "--bootstrap")]
    with subprocess.Popen([Path(SLUICE).with_name("sluice-control"), *flags], stderr=subprocess.DEVNULL) as restarted:
        try:
            yield
        finally:
            restarted.kill()


@pytest.mark.slow
@pytest.mark.parametrize("origin", [*HOLDS, "release-0.4.0"])
def test_older_data_gets_its_owners(origin, tmp_path, monkeypatch):
    if origin not in HOLDS:
        released = Path(os.environ.get("SLUICE_CACHE", ""), origin, "sluice-control")
        if not released.exists():
            pytest.skip(f"the programs of {origin} are not built")
        (tmp_path / "sluice").symlink_to(SLUICE)
        (tmp_path / "sluice-control").symlink_to(released)
        monkeypatch.setattr(secure_cluster, "SLUICE", tmp_path / "sluice")
    with start_control_nodes(tmp_path, *([HOLDS[origin]] if origin in HOLDS else [])) as nodes:
        platform = bootstrap(nodes)
        shop = Caller(nodes, "shop")
        gone = Caller(nodes, "gone")
        uploader = Caller(nodes, "uploader")
        resources = {"ServerlessDeploymentBucket": resource("S3::Bucket")}
        moved = new_stack(platform).create(resources | parameter("/moved", "first"))
        nodes.cli("team", "assign", "shop", f"stack/{moved.name}")
        moved.client = shop.client("cloudformation")
        moved.update(resources | parameter("/moved"))
        state = {"Bucket": moved.ids()["ServerlessDeploymentBucket"], "Key": "state"}
        shop.client("s3").put_object(**state, Body=b"state")
        for caller, name in [(shop, "/shop"), (gone, "/gone"), (platform, "/platform")]:
            retain(caller, name)
        for caller in (gone, uploader):
            caller.client("s3").put_object(**ARTIFACT, Body=b"earlier")
        assert [read(caller, "/moved") for caller in (shop, gone, platform)] == ["text", None, None]
        if origin in HOLDS:
            assert "feature level 5" in platform.failure("team", "assign", "gone", "parameter//shop")
        delete_team(gone)
        # The upgrade takes the team above this limit.
        nodes.cli("team", "set", "shop", "--max-objects", "1")
        contractor = join_after_a_backup(nodes, tmp_path / "backup")
        monkeypatch.undo()

        def is_upgraded():
            assert owners(nodes) == {"/cdk-bootstrap/x/version": None, "/platform": None, "/moved": "shop", "/shop": "shop", "/gone": "gone.deleted"}

        def check_owners():
            eventually(is_upgraded, timeout=60)
            assert "would own 4 objects" in shop.failure("key", "create", "fourth")
            assert shop.client("s3").get_object(**state)["Body"].read() == b"state"
            later = Caller(nodes, "gone")
            assert artifacts(later) == []
            for caller, expected in [(shop, {"/moved", "/shop"}), (platform, {"/platform"}), (later, set())]:
                assert {name for name in owners(nodes) if read(caller, name)} == expected | {"/cdk-bootstrap/x/version"}
            delete_team(later)
            assert any(at.startswith("parameter ") for at in nodes.problems("team-deleted"))
            nodes.cli("team", "assign", "none", "parameter//gone")
            platform.client("ssm").delete_parameters(Names=["/gone", "/platform"])
            moved.update(resources | parameter("/moved", "new"))
            assert read(shop, "/moved") == "new"

        with upgraded(nodes.processes[0]):
            check_owners()
            check_a_later_team_inherits_no_member(contractor, tmp_path / "backup")
            check_owners()
            check_a_later_team_inherits_no_artifact(uploader)
