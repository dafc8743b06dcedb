"""Nested stacks: their lifecycle, change sets, limits, rights and leader changes."""

import json
import sys
import uuid
import zipfile
from concurrent.futures import ThreadPoolExecutor

import pytest
from botocore.exceptions import ClientError
from function_support import loopback_only
from harness import error_of, eventually, start_cluster
from production_cluster import ProductionCluster
from stack_clients import CdkProject, SamProject, expect_message, printed_url
from stack_support import (
    CAPABILITIES,
    Stack,
    api_keys,
    failing,
    function,
    log_group,
    mock_api,
    ref,
    resource,
)

NOTE = {"Note": resource("CDK::Metadata")}
TEXT = {"Type": "String"}


class Templates:
    """A staging bucket for the templates of children."""

    def __init__(self, cluster):
        self.cluster, self.s3 = cluster, cluster.client("s3")
        self.bucket = self.stack().create({"ServerlessDeploymentBucket": resource("S3::Bucket")}).ids()["ServerlessDeploymentBucket"]

    def stack(self, **sections):
        return Stack(self.cluster.client("cloudformation"), **sections)

    def url(self, key):
        return f"https://{self.bucket}.s3.amazonaws.com/{key}"

    def child(self, resources, given=None, key=None, attributes=None, **sections):
        """Uploads a template, and returns its resource. `given` has the values of its parameters."""
        key = key or uuid.uuid4().hex
        template = {"Resources": resources, "Parameters": dict.fromkeys(given or {}, TEXT)} | sections
        self.s3.put_object(Bucket=self.bucket, Key=key, Body=json.dumps(template))
        return resource("CloudFormation::Stack", attributes, TemplateURL=self.url(key), Parameters=given or {})


@pytest.fixture(scope="module")
def templates(cluster):
    return Templates(cluster)


def child_of(parent, logical_id="Child"):
    child = Stack(parent.client)
    child.id = parent.ids()[logical_id]
    child.name = child.id.split("/")[1]
    return child


def output(child, key):
    return {"Fn::GetAtt": [child, f"Outputs.{key}"]}


def groups(cluster, stack):
    found = cluster.client("logs").describe_log_groups(logGroupNamePrefix=stack.name)["logGroups"]
    return {one["logGroupName"].removeprefix(stack.name): one.get("retentionInDays") for one in found}


def keys(cluster, name):
    return sorted(key["id"] for key in cluster.client("apigateway").get_api_keys(nameQuery=name, limit=500)["items"])


def test_a_tree_deletes_old_resources_only_after_its_root_has_succeeded(cluster, templates):
    root = templates.stack(Outputs={"Name": {"Value": output("Child", "Name")}})

    def tree(suffix, days):
        leaf = {"Replaced": log_group(ref("Name")), "Changed": resource("Logs::LogGroup", LogGroupName=f"{root.name}-same", RetentionInDays=days)}
        leaf = templates.child(leaf, {"Name": ref("Name")}, Outputs={"Name": {"Value": ref("Replaced"), "Export": {"Name": root.name}}})
        return {"Child": templates.child({"Child": leaf}, {"Name": root.name + suffix}, Outputs={"Name": {"Value": output("Child", "Name")}})}

    def exported():
        pages = root.client.get_paginator("list_exports").paginate()
        return {one["Name"]: one["Value"] for page in pages for one in page["Exports"]}[root.name]

    root.create(tree("-a", 1), Tags=[{"Key": "owner", "Value": "shop"}])
    middle = child_of(root)
    leaf = child_of(middle)
    described = leaf.describe()
    assert (described["ParentId"], described["RootId"], described["Tags"]) == (middle.id, root.id, [{"Key": "owner", "Value": "shop"}])
    assert "ParentId" not in root.describe() and root.outputs() == {"Name": f"{root.name}-a"}
    assert {one["stackName"]: one["parentName"] for one in cluster.cli("stack", "list")["items"]}[leaf.name] == middle.name

    root.update(tree("-b", 7) | {"Bad": failing("Child")}, "UPDATE_ROLLBACK_COMPLETE")
    assert groups(cluster, root) == {"-a": None, "-same": 1} and exported() == f"{root.name}-a"
    assert [one.describe()["StackStatus"] for one in (middle, leaf)] == ["UPDATE_ROLLBACK_COMPLETE"] * 2
    assert [event["PhysicalResourceId"] for event in leaf.events() if event["ResourceStatus"] == "DELETE_COMPLETE"] == [f"{root.name}-b"]

    final = tree("-b", 7)
    root.update(final)
    assert groups(cluster, root) == {"-b": None, "-same": 7} and exported() == root.outputs()["Name"] == f"{root.name}-b"
    assert "No updates" in error_of(root.update, resources=final)[2]
    root.delete()
    assert groups(cluster, root) == {} and leaf.describe()["StackStatus"] == "DELETE_COMPLETE"


def test_a_failed_child_fails_its_root_with_its_reason(cluster, templates):
    root = templates.stack()
    logs = {"Retained": log_group(f"{root.name}-retained", DeletionPolicy="Retain"), "New": log_group(f"{root.name}-new", DeletionPolicy="RetainExceptOnCreate")}
    root.create({"Child": templates.child({"Child": templates.child(logs | {"Bad": failing(*logs)})})}, "ROLLBACK_COMPLETE")
    assert "was not successfully created: The following resource(s) failed to create: [Bad]. Bad: " in root.describe()["StackStatusReason"]
    assert groups(cluster, root) == {"-retained": None}


def test_without_a_rollback_the_next_update_continues_a_failed_child(cluster, templates):
    root = templates.stack()
    key = api_keys(1, root.name)
    root.create({"Child": templates.child(key | {"Bad": failing("Key0")})}, "CREATE_FAILED", DisableRollback=True)
    created = keys(cluster, root.name)
    root.update({"Child": templates.child(key | {"Logs": log_group(f"{root.name}-a")})})
    for suffix in ("-b", "-c"):
        root.update({"Child": templates.child(key | {"Logs": log_group(root.name + suffix)}), "Bad": failing("Child")}, "UPDATE_FAILED", DisableRollback=True)
    root.client.rollback_stack(StackName=root.name)
    root.wait("UPDATE_ROLLBACK_COMPLETE")
    assert groups(cluster, root) == {"-a": None} and keys(cluster, root.name) == created != []


def test_a_cancelled_update_stops_and_restores_the_child(cluster, templates):
    root = templates.stack()
    child = child_of(root.create({"Child": templates.child(api_keys(1, root.name))}))
    root.update({"Child": templates.child(api_keys(400, root.name))}, None)

    def is_running():
        assert len(child.ids()) > 2

    eventually(is_running)
    assert "is nested in" in error_of(child.client.cancel_update_stack, StackName=child.name)[2]
    root.client.cancel_update_stack(StackName=root.name)
    root.wait("UPDATE_ROLLBACK_COMPLETE")
    assert keys(cluster, root.name) == list(child.ids().values()) and len(child.events()) < 400


def test_a_change_set_names_the_blockers_of_all_templates(templates):
    root = templates.stack()
    leaf = templates.child({"Group": resource("IAM::Group"), "Logs": resource("Logs::LogGroup", Typo=ref("Id"))}, {"Id": ref("Id")})
    resources = api_keys(1, root.name) | {
        "Own": resource("IAM::Group"),
        "Child": templates.child({"Leaf": leaf}, {"Id": ref("Key0")}),
        "Missing": resource("CloudFormation::Stack", TemplateURL=templates.url("missing")),
        "Plain": templates.child(NOTE),
        "Reader": log_group(output("Plain", "Typo")),
    }
    message = error_of(root.client.create_change_set, **root.arguments(resources, ChangeSetName="first", ChangeSetType="CREATE"))[2]
    leaf = "[Resources.Child/Resources.Leaf/Resources"
    for expected in ["[Resources.Own]", f"{leaf}.Group]", f"{leaf}.Logs.Properties.Typo]", "[Resources.Missing] S3 error", "no output named Typo"]:
        assert expected in message
    user = {"Child": templates.child({"User": resource("IAM::User")})}
    assert error_of(root.create, resources=user, Capabilities=[])[1] == "InsufficientCapabilitiesException"
    assert "do not allow AWS::IAM::User" in error_of(root.create, resources=user, ResourceTypes=["AWS::CloudFormation::*"])[2]
    assert "does not exist" in error_of(root.describe)[2]


def test_a_parameter_that_is_not_known_yet_is_no_blocker(templates):
    name = {"Fn::Select": [6, {"Fn::Split": [":", ref("Arn")]}]}
    logs = {"Logs": resource("Logs::LogGroup", {"Condition": "HasArn"}, LogGroupName={"Fn::Sub": ["${Name}-copy", {"Name": name}]}, RetentionInDays=ref("Days"))}
    child = templates.child(
        logs,
        {"Arn": {"Fn::GetAtt": ["Logs", "Arn"]}, "Days": output("Days", "Value")},
        Parameters={"Arn": TEXT | {"AllowedPattern": "arn:.*"}, "Days": {"Type": "Number"}},
        Conditions={"HasArn": {"Fn::Not": [{"Fn::Equals": [ref("Arn"), ""]}]}, "IsWeek": {"Fn::Equals": [ref("Days"), "7"]}},
        Outputs={"Period": {"Value": "week", "Condition": "IsWeek"}},
    )
    root = templates.stack(Outputs={"Period": {"Value": output("Child", "Period")}})
    root.create({"Logs": log_group(root.name), "Days": templates.child(NOTE, Outputs={"Value": {"Value": "7"}}), "Child": child})
    assert groups(templates.cluster, root) == {"": None, "-copy": 7} and root.outputs() == {"Period": "week"}


def test_a_change_set_lists_a_child_whose_template_changed_at_the_same_url(cluster, templates):
    root = templates.stack()
    resources = {"Child": templates.child({"Leaf": templates.child(NOTE, key=root.name)})}
    root.create(resources)
    templates.child(NOTE | {"Logs": log_group(root.name)}, key=root.name)
    ids = [root.client.create_change_set(**root.arguments(resources, ChangeSetName="next", IncludeNestedStacks=True))["Id"]]
    for expected in [("Modify", "Child"), ("Modify", "Leaf"), ("Add", "Logs")]:
        described = root.client.describe_change_set(ChangeSetName=ids[-1])
        (change,) = [one["ResourceChange"] for one in described["Changes"]]
        assert (change["Action"], change["LogicalResourceId"]) == expected
        ids.append(change.get("ChangeSetId"))
    assert [described[name] for name in ("RootChangeSetId", "ParentChangeSetId", "ChangeSetId")] == ids[:3]
    root.client.execute_change_set(ChangeSetName=ids[0])
    assert groups(cluster, root.wait("UPDATE_COMPLETE")) == {"": None}


def test_a_change_set_lists_the_readers_of_a_child_that_changed_at_the_same_url(cluster, templates):
    root = templates.stack()

    def child(suffix):
        return templates.child({"Logs": log_group(root.name + suffix)}, key=root.name, Outputs={"Name": {"Value": ref("Logs")}})

    resources = {
        "Child": child("-a"),
        "Reader": log_group({"Fn::Sub": "${Child.Outputs.Name}-copy"}),
        "Indirect": resource("ApiGateway::ApiKey", Description=ref("Reader")),
        "Unrelated": resource("ApiGateway::ApiKey", Description=ref("Child")),
    }
    root.create(resources)
    child("-b")
    change_set = root.client.create_change_set(**root.arguments(resources, ChangeSetName="next", IncludeNestedStacks=True))["Id"]
    changes = {one["ResourceChange"]["LogicalResourceId"]: one["ResourceChange"] for one in root.client.describe_change_set(ChangeSetName=change_set)["Changes"]}
    assert list(changes) == ["Child", "Reader", "Indirect"] and "ChangeSetId" in changes["Child"]
    assert (changes["Reader"]["Replacement"], changes["Reader"]["Details"][0]["CausingEntity"]) == ("Conditional", "Child.Outputs.Name")
    root.client.execute_change_set(ChangeSetName=change_set)
    assert set(groups(cluster, root.wait("UPDATE_COMPLETE"))) == {"-b", "-b-copy"}


@pytest.mark.parametrize("sections", [{}, {"Transform": "AWS::LanguageExtensions"}], ids=["plain", "extensions"])
def test_lookups_with_an_unknown_parameter_are_no_blockers_and_hide_none(templates, sections):
    root, options = templates.stack(), {"Capabilities": ["CAPABILITY_AUTO_EXPAND"]}
    days, second = {"Fn::FindInMap": ["Days", ref("Id"), "Value"]}, {"Fn::Select": [1, {"Fn::Split": ["-", ref("Id")]}]}
    logs = {"Logs": resource("Logs::LogGroup", {"Condition": "IsWeek"}, LogGroupName={"Fn::Join": ["", [root.name, second]]}, RetentionInDays=days)}

    def tree(resources):
        child = templates.child(
            resources,
            {"Id": ref("Logs")},
            Mappings={"Days": {f"{root.name}-a": {"Value": 7}}},
            Conditions={"IsWeek": {"Fn::And": [{"Fn::Equals": [second, "a"]}, {"Fn::Equals": [days, 7]}]}},
            Outputs={"Days": {"Value": days, "Export": {"Name": {"Fn::Select": [0, {"Fn::Split": ["-", ref("Id")]}]}}}, "Second": {"Value": second}},
            **sections,
        )
        return {"Logs": log_group(f"{root.name}-a"), "Child": child}

    assert "[Resources.Child/Resources.Group]" in error_of(root.create, resources=tree(logs | {"Group": resource("IAM::Group")}), **options)[2]
    assert groups(templates.cluster, root.create(tree(logs), **options)) == {"-a": None, "a": 7}


def test_a_loop_over_an_unknown_parameter_is_checked_by_the_deployment(templates):
    root = templates.stack(Outputs={"Name": {"Value": output("Child", "Namea")}})
    items = {"Fn::Split": [",", ref("Items")]}
    child = templates.child(
        NOTE,
        {"Items": output("Items", "Value")},
        Transform="AWS::LanguageExtensions",
        Mappings={"Names": {"a": {"Value": "first"}}},
        Outputs={"Fn::ForEach::Names": ["Item", items, {"Name${Item}": {"Value": {"Fn::FindInMap": ["Names", ref("Item"), "Value"]}}}]},
    )
    root.create({"Items": templates.child(NOTE, Outputs={"Value": {"Value": "a"}}), "Child": child}, Capabilities=["CAPABILITY_AUTO_EXPAND"])
    assert root.outputs() == {"Name": "first"}


def test_an_imported_export_whose_name_is_not_known_yet_is_no_blocker(templates):
    root = templates.stack()
    child = templates.child(NOTE, {"Name": output("Source", "Name")}, Outputs={"Text": {"Value": "text", "Export": {"Name": ref("Name")}}})

    def tree(description):
        return {"Source": templates.child(NOTE, Description=description, Outputs={"Name": {"Value": root.name}}), "Child": child}

    root.create(tree("first"))
    templates.stack().create({"Key": resource("ApiGateway::ApiKey", Description={"Fn::ImportValue": root.name})})
    root.update(tree("second"))


def test_depth_and_descendants_are_limited(templates):
    root = templates.stack()
    itself = resource("CloudFormation::Stack", TemplateURL=templates.url(root.name))
    templates.child({"A": itself, "B": itself}, key=root.name)
    assert "check that no template includes itself" in error_of(root.create, resources={"Child": itself})[2]
    wide = templates.child(dict.fromkeys((f"C{number}" for number in range(100)), templates.child(NOTE)))
    assert "can contain 200 nested stacks" in error_of(root.create, resources={"A": wide, "B": wide})[2]
    resources = {"Function": function("deep")}
    for _ in range(5):
        resources = {"Child": templates.child(resources)}
    assert "5 levels deep" in error_of(root.create, resources={"Child": templates.child(resources)})[2]
    root.create(resources).delete()


def test_the_errors_of_many_children_stay_small(templates):
    child = templates.child({"Logs": resource("Logs::LogGroup", **{"X" * 100_000: 1})})
    message = error_of(templates.stack().create, resources={f"C{number}": child for number in range(10)})[2]
    assert "[Resources.C9/" in message and len(message) < 100_000


def test_secrets_stay_secret_in_both_directions(templates):
    secret = "correct-horse-battery"
    root = templates.stack(Parameters={"Secret": TEXT | {"NoEcho": True}})
    options = {"Parameters": [{"ParameterKey": "Secret", "ParameterValue": secret}]}
    echo = {"Child": templates.child(NOTE, {"Text": {"Fn::Sub": "x${Secret}"}}, Outputs={"Text": {"Value": ref("Text")}})}
    for extra in [log_group(output("Child", "Text")), templates.child({"Logs": log_group(ref("Name"))}, {"Name": output("Child", "Text")})]:
        assert "cannot use a NoEcho parameter" in error_of(root.create, resources=echo | {"Extra": extra}, **options)[2]
    root.create(echo | {"Reader": templates.child(NOTE, {"Text": output("Child", "Text")})}, **options)
    assert [child_of(root, name).describe()["Parameters"][0]["ParameterValue"] for name in ("Child", "Reader")] == ["****"] * 2


def test_direct_requests_and_retention(cluster, templates):
    root = templates.stack()
    resources = {"Child": templates.child(NOTE), "Retained": templates.child({"Logs": log_group(root.name)}, attributes={"DeletionPolicy": "Retain"})}
    root.create(resources, EnableTerminationProtection=True)
    child, retained = child_of(root), child_of(root, "Retained")
    assert "enabled on its root stack" in error_of(child.delete)[2]
    assert "on its root" in error_of(child.client.update_termination_protection, StackName=child.name, EnableTerminationProtection=True)[2]
    child.update(NOTE | api_keys(1, root.name))
    assert keys(cluster, root.update(resources).name) == []

    root.client.update_termination_protection(StackName=root.name, EnableTerminationProtection=False)
    child.delete()
    assert "[Resources.Child] the nested stack was deleted directly" in error_of(root.update, resources=resources)[2]
    root.delete()
    assert "ParentId" not in retained.describe() and groups(cluster, root) == {"": None}
    retained.delete()
    assert groups(cluster, root) == {}


def test_the_root_resolves_a_childs_failed_rollback_and_deletion(cluster, templates):
    root = templates.stack()

    def tree(days):
        logs = {"Logs": resource("Logs::LogGroup", LogGroupName=root.name, RetentionInDays=days)}
        return {"Child": templates.child(logs, Outputs={"Name": {"Value": root.name, "Export": {"Name": root.name}}})}

    child = child_of(root.create(tree(1)))
    root.update(tree(7) | {"Bad": failing("Child")}, "UPDATE_FAILED", DisableRollback=True)
    cluster.client("logs").delete_log_group(logGroupName=root.name)
    root.client.rollback_stack(StackName=root.name)
    assert "not successfully rolled back" in root.wait("UPDATE_ROLLBACK_FAILED").describe()["StackStatusReason"]
    root.client.continue_update_rollback(StackName=root.name, ResourcesToSkip=[f"{child.name}.Logs"])
    root.wait("UPDATE_ROLLBACK_COMPLETE")
    assert child.describe()["StackStatus"] == "UPDATE_ROLLBACK_COMPLETE"

    importer = templates.stack().create({"Key": resource("ApiGateway::ApiKey", Description={"Fn::ImportValue": root.name})})
    assert f"in use by {importer.name}" in root.delete("DELETE_FAILED").reasons()
    importer.delete()
    root.delete()
    assert child.describe()["StackStatus"] == "DELETE_COMPLETE"


def test_a_rollout_in_the_parent_defers_the_cleanup_of_a_child(cluster, templates):
    root = templates.stack()

    def release(text):
        return mock_api(text) | {"Child": templates.child({"Logs": log_group(root.name + text)})}

    stage = (root.create(release("a")).ids()["Api"], "prod")
    cluster.cli("stage", "set", *stage, "rolloutPolicy/automatic=true", "rolloutPolicy/steps=10", "rolloutPolicy/stepSeconds=600")
    assert set(groups(cluster, root.update(release("b")))) == {"a", "b"}
    cluster.cli("rollout", "promote", *stage)

    def is_clean():
        assert set(groups(cluster, root)) == {"b"}

    eventually(is_clean)


def test_more_parents_than_slots_finish(cluster, templates):
    client = cluster.client("cloudformation", max_pool_connections=20)
    resources = {"Child": templates.child({"Leaf": templates.child({f"Note{number}": resource("CDK::Metadata") for number in range(10)})})}
    roots = [Stack(client) for _ in range(20)]
    change_sets = [client.create_change_set(**root.arguments(resources, ChangeSetName="first", ChangeSetType="CREATE"))["Id"] for root in roots]
    with ThreadPoolExecutor(len(roots)) as pool:
        list(pool.map(lambda change_set: client.execute_change_set(ChangeSetName=change_set), change_sets))
    assert all(len(child_of(child_of(root.wait("CREATE_COMPLETE")), "Leaf").ids()) == 10 for root in roots)


def test_children_have_the_team_of_their_root(production):
    shop, blog = production.member(), production.member()
    templates = Templates(shop)
    root = templates.stack()
    resources = {"Child": templates.child(api_keys(1, root.name))}
    assert "[Resources.Child] S3 error" in error_of(Stack(blog.client("cloudformation")).create, resources=resources)[2]
    child = child_of(root.create(resources))
    assert "does not exist" in error_of(blog.client("cloudformation").describe_stacks, StackName=child.name)[2]

    # The platform adds a child, which belongs to the team too.
    root.run_by_id(production.client("cloudformation"))
    root.update(resources | {"Second": templates.child(api_keys(1, root.name))}, StackName=root.id)
    assert (len(keys(shop, root.name)), keys(blog, root.name)) == (2, [])
    assert "assign its root stack" in production.run("team", "assign", blog.team, f"stack/{child.name}").stderr
    production.cli("team", "assign", blog.team, f"stack/{root.name}")
    assert (keys(shop, root.name), len(keys(blog, root.name))) == ([], 2)
    root.client = blog.client("cloudformation")
    assert keys(production, root.delete().name) == []


@pytest.mark.slow
def test_children_count_toward_the_stacks_of_their_team(production):
    member = production.member()
    templates = Templates(member)
    production.cli("team", "set", member.team, "--max-objects", "3")
    root = templates.stack().create(dict.fromkeys(["A", "B"], templates.child(NOTE)), "ROLLBACK_COMPLETE")
    assert "has 3 stacks, and its limit is 3" in root.describe()["StackStatusReason"]


@pytest.mark.slow
def test_a_child_needs_the_callers_rights(production):
    templates, name = Templates(production), f"u{uuid.uuid4().hex[:10]}"
    denied = [("iam:CreateUser", "*"), ("cloudformation:CreateStack", "arn:aws:cloudformation:*:*:stack/*-Denied-*")]
    statements = [{"Effect": "Allow", "Action": "*", "Resource": "*"}] + [{"Effect": "Deny", "Action": action, "Resource": arn} for action, arn in denied]
    production.client("iam").create_policy(PolicyName=name, PolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": statements}))
    production.cli("iam", "user", "create", name, "--policy", name)
    key = production.cli("iam", "grant", "create", "--user", name, "--role", "deployer")
    client = ProductionCluster(production.machines, production.ready, "", key).client("cloudformation")
    for resources, (action, _) in zip([{"Child": templates.child({"User": resource("IAM::User")})}, {"Denied": templates.child(NOTE)}], denied, strict=True):
        assert action in Stack(client).create(resources, "ROLLBACK_COMPLETE").describe()["StackStatusReason"]


@pytest.mark.slow
def test_a_new_leader_continues_a_child_without_creating_anything_twice(production):
    templates, leader = Templates(production), production.leader()
    root = Stack(production.client("cloudformation", node=(leader + 1) % 3))
    root.create({"Child": templates.child({"Leaf": templates.child(api_keys(100, root.name))})}, None)

    def is_running():
        assert keys(production, root.name)

    def has_ended():
        try:
            assert root.describe()["StackStatus"] != "CREATE_IN_PROGRESS"
        except ClientError as error:
            raise AssertionError("the cluster has no leader") from error

    eventually(is_running, timeout=60)
    with production.killed("control", leader):
        survivor = production.client("apigateway", node=(leader + 1) % 3)
        production.leader()
        assert len(survivor.get_api_keys(nameQuery=root.name, limit=500)["items"]) < 100, "the leader was killed too late"
        eventually(has_ended, timeout=240)
    leaf = child_of(child_of(root.wait("CREATE_COMPLETE")), "Leaf")
    assert keys(production, root.name) == sorted(leaf.ids().values()) and len(leaf.ids()) == 100
    assert sum(one["stackName"].startswith(root.name) for one in production.cli("stack", "list")["items"]) == 3


@pytest.mark.slow
def test_a_restore_stops_the_whole_tree(tmp_path):
    with start_cluster(tmp_path / "dev.log") as cluster:
        templates = Templates(cluster)
        root = templates.stack()
        root.create({"Child": templates.child(api_keys(500, root.name))}, None)

        def is_running():
            assert keys(cluster, root.name)

        eventually(is_running)
        cluster.cli("cluster", "backup", tmp_path / "backup")
        cluster.cli("cluster", "restore", tmp_path / "backup", "--yes")
        child = child_of(root.wait("CREATE_FAILED")).wait("CREATE_FAILED")
        root.update({"Child": templates.child(api_keys(2, root.name))})
        assert keys(cluster, root.name) == sorted(child.ids().values()) and len(child.ids()) == 2


@pytest.mark.slow
@loopback_only
def test_sam_syncs_a_function_with_a_dependency_layer_and_deploys_an_application(tmp_path, addon_env):
    with start_cluster(tmp_path / "dev.log", env=addon_env) as cluster:
        project = SamProject(tmp_path, {"AWS_ENDPOINT_URL": cluster.endpoint, "PIP_NO_INDEX": "1", "PIP_FIND_LINKS": str(tmp_path)})
        source, template = project.directory / "function", project.directory / "template.yaml"
        version = f"3.{sys.version_info.minor}"
        template.write_text(template.read_text().replace("python3.11", f"python{version}"))
        (source / "hello.py").write_text("import json, greeting\ndef handler(*_):\n    return {'statusCode': 200, 'body': json.dumps({'message': greeting.TEXT})}\n")
        for number, text in enumerate(["First", "Second"], 1):
            with zipfile.ZipFile(tmp_path / f"greeting-{number}-py3-none-any.whl", "w") as wheel:
                wheel.writestr("greeting.py", f"TEXT = {text!r}")
                wheel.writestr(f"greeting-{number}.dist-info/METADATA", f"Metadata-Version: 2.1\nName: greeting\nVersion: {number}\n")
                wheel.writestr(f"greeting-{number}.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
                wheel.writestr(f"greeting-{number}.dist-info/RECORD", "")
            (source / "requirements.txt").write_text(f"greeting=={number}\n")
            printed = project.run("sync", "--stack-name", "synced", "--no-watch", typed="y\n")
            expect_message(printed_url(printed), text)
        assert "AwsSamAutoDependencyLayerNestedStack" in printed

        application = {"App": {"Type": "AWS::Serverless::Application", "Properties": {"Location": "template.yaml"}}}
        outer = {"Transform": "AWS::Serverless-2016-10-31", "Resources": application, "Outputs": {"Url": {"Value": output("App", "Url")}}}
        (project.directory / "outer.json").write_text(json.dumps(outer))
        (source / "greeting.py").write_text("TEXT = 'Nested'")
        deploy = ("deploy", "--template-file", "outer.json", "--stack-name", "outer", "--capabilities", *CAPABILITIES)
        assert "CAPABILITY_AUTO_EXPAND" in project.run(*deploy, status=1)
        expect_message(printed_url(project.run(*deploy, "CAPABILITY_AUTO_EXPAND")), "Nested")
        for name in ("outer", "synced"):
            project.run("delete", "--no-prompts", "--stack-name", name)
        assert cluster.client("lambda").list_functions()["Functions"] == []


NESTED_APP = """
const cdk = require("aws-cdk-lib");
const root = new cdk.Stack(new cdk.App(), "shop");
const handler = new cdk.aws_lambda.Function(new cdk.NestedStack(root, "Backend"), "Hello", {
  code: cdk.aws_lambda.Code.fromAsset(`${__dirname}/function`),
  runtime: cdk.aws_lambda.Runtime.NODEJS_22_X,
  handler: "hello.handler",
  timeout: cdk.Duration.seconds(30),
});
const api = new cdk.aws_apigateway.LambdaRestApi(new cdk.NestedStack(root, "Gateway"), "Api", { handler });
new cdk.CfnOutput(root, "Url", { value: api.url });
"""


@pytest.mark.slow
@loopback_only
def test_the_cdk_deploys_and_compares_nested_stacks(tmp_path, addon_env):
    with start_cluster(tmp_path / "dev.log", env=addon_env) as cluster:
        project = CdkProject(tmp_path, {"AWS_ENDPOINT_URL": cluster.endpoint})
        (project.directory / "app.js").write_text(NESTED_APP)
        project.bootstrap()
        url = printed_url(project.deploy())
        expect_message(url, "Hello")
        project.set_message("Updated")
        difference = project.run("diff")
        assert "[~] AWS::Lambda::Function" in difference and "Could not create a change set" not in difference
        project.deploy()
        expect_message(url, "Updated")
        project.run(*project.delete)
        assert cluster.client("lambda").list_functions()["Functions"] == []


@pytest.mark.slow
def test_a_rollback_leaves_the_earlier_events_of_a_childs_log_group(cluster, templates):
    parent = templates.stack()
    resources = {"Function": function("one", FunctionName=parent.name)}
    group = f"/aws/lambda/{parent.name}"
    parent.create(resources)
    cluster.client("lambda").invoke(FunctionName=parent.name)

    def has_events():
        assert cluster.client("logs").filter_log_events(logGroupName=group)["events"]

    eventually(has_events)
    child = templates.child({"Inner": templates.child({"Group": log_group(group)})})
    parent.update(resources | {"Child": child, "Bad": failing("Child")}, "UPDATE_ROLLBACK_COMPLETE")
    has_events()
