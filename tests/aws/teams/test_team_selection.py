"""The platform changes a team's object only with `--team`, its ID or a share, unless the object is older than that rule or was assigned."""

import json

import pytest
from files_support import document, rest_api, write
from harness import error_of, eventually
from lambda_support import create_function, definition, unique
from ownership_support import (
    MOCK,
    Caller,
    calls_function,
    credential,
    function,
    restarted_without,
)
from secure_cluster import start_control_nodes
from stack_support import Stack, resource

HOLD = ("--max-feature-level", "4")


@pytest.fixture(scope="module")
def shop(production):
    return production.member()


def failure(caller, *arguments):
    done = caller.run(*arguments)
    assert done.returncode != 0, done.stdout
    return done.stderr + done.stdout


def warnings(caller, *arguments):
    return " ".join(caller.cli(*arguments).get("ownerWarnings", []))


def test_the_name_of_a_members_function_selects_it_only_for_reads(production, shop):
    name = create_function(shop.client("lambda"))["FunctionName"]
    edit = ["function", "set", name, "--variable", "TOKEN=secret"]
    for command in (edit, ["function", "invoke", name], ["function", "delete", name, "--yes"]):
        assert f"--team {shop.team}" in failure(production, *command)
    platform = production.client("lambda")
    environment = {"Variables": {"TOKEN": "secret"}}
    status, _, message = error_of(platform.update_function_configuration, FunctionName=name, Environment=environment)
    assert status == 403 and f"belongs to team {shop.team}" in message
    assert error_of(create_function, client=platform, FunctionName=name)[1] == "ResourceConflictException"
    assert "Environment" not in platform.get_function_configuration(FunctionName=name)

    # Two of the nodes forward the call to the leader.
    for url in production.ready["admin"]:
        assert "belongs to" not in warnings(production, *edit, "--team", shop.team, "--control", url)
    assert shop.client("lambda").get_function_configuration(FunctionName=name)["Environment"] == environment
    production.cli("team", "share", "none", f"function/{name}")
    assert f"belongs to team {shop.team}" in warnings(production, *edit)


def test_the_name_of_a_members_api_selects_it_only_for_reads(production, shop, tmp_path):
    name = unique("orders")
    api_id = shop.client("apigateway").create_rest_api(name=name)["id"]
    file = tmp_path / "api.json"
    file.write_text(json.dumps(definition("unused", type="http_proxy", uri="http://127.0.0.1:9")))
    for command in (["api", "import", file, "--update", name], ["api", "set", name, "description=x"], ["api", "delete", name, "--yes"]):
        assert f"pass --team {shop.team} or the ID {api_id}" in failure(production, *command)
    assert production.cli("api", "get", name)["id"] == api_id
    assert len(shop.client("apigateway").get_resources(restApiId=api_id)["items"]) == 1

    production.cli("api", "import", file, "--update", api_id)
    production.cli("api", "import", file, "--update", name, "--team", shop.team)
    own = production.client("apigateway").create_rest_api(name=name)["id"]
    assert production.cli("api", "set", name, "description=x")["id"] == own


def test_the_team_flag_is_enforced_or_refused(production, shop):
    platforms = production.cli("key", "create", unique("key"))["id"]
    teams = production.cli("key", "create", unique("key"), "--team", shop.team)["id"]
    assert shop.cli("key", "get", teams, "--team", shop.team)["id"] == teams
    assert [key["id"] for key in production.cli("key", "list", "--team", shop.team)["items"]] == [teams]
    assert "no key has" in failure(production, "key", "get", platforms, "--team", shop.team)
    assert "does not exist" in failure(production, "key", "list", "--team", "missing")
    assert "cannot act in team" in failure(shop, "key", "list", "--team", "other")
    assert "omit --team" in failure(production, "cluster", "token", "create", "--role", "data", "--team", shop.team)
    assert "omit --team" in failure(production, "context", "list", "--team", shop.team)
    assert "omit --team" in failure(production, "--team", "other", "team", "get", shop.team)
    assert "omit the flag" in failure(production, "key", "list", "--team", "none")


def test_the_name_of_a_members_stack_or_function_does_not_lead_to_its_bucket_or_log(production, shop):
    stack = Stack(shop.client("cloudformation")).create({"ServerlessDeploymentBucket": resource("S3::Bucket")})
    upload = {"Bucket": stack.ids()["ServerlessDeploymentBucket"], "Key": "template", "Body": b"secret"}
    assert error_of(production.client("s3").put_object, **upload)[1] == "AccessDenied"
    production.cli("team", "share", "none", f"bucket/{upload['Bucket']}")
    production.client("s3").put_object(**upload)

    group = {"logGroupName": "/aws/lambda/" + create_function(shop.client("lambda"))["FunctionName"]}
    logs = production.client("logs")
    assert shop.team in error_of(logs.delete_log_group, **group)[2]
    assert shop.team in error_of(logs.put_retention_policy, **group, retentionInDays=1)[2]
    shop.client("logs").put_retention_policy(**group, retentionInDays=1)


@pytest.mark.slow
def test_the_name_of_a_shared_api_selects_it_for_references_but_not_for_changes(production, shop, tmp_path):
    first = unique("pets")
    name = unique("payroll")
    shop.cli("apply", "-f", write(tmp_path, rest_api(first, MOCK)))
    production.cli("team", "share", "none", f"api/{first}")
    shop.cli("api", "set", first, f"name={name}")
    route = ["route", "create", name, "POST /", "--backend", "http://127.0.0.1:9"]
    (tmp_path / "requests").write_text("/\n")
    compare = ["compare", name, "--stage", "prod", "--against", production.gateway, "--requests", tmp_path / "requests"]
    for command in (compare, ["stage", "set", name, "prod", "variables/secret=x"], ["api", "deploy", name, "--stage", "prod"], route):
        assert f"--team {shop.team}" in failure(production, *command)
    production.cli("plan", "attach", production.cli("plan", "create", unique("plan"))["id"], name, "prod")


@pytest.mark.slow
def test_another_credential_for_existing_stacks_is_a_warning(production, tmp_path):
    bank = production.member()
    name = unique("aws")
    production.cli("apply", "-f", write(tmp_path, credential(name)))
    stack = Stack(bank.client("cloudformation")).create({"Key": resource("ApiGateway::ApiKey")})
    changed = production.cli("apply", "-f", write(tmp_path, document("Team", bank.team, defaultCredential=name)))
    assert "stack-credential-changed" in json.dumps(changed)
    assert "stack-credential-changed" in json.dumps(production.cli("team", "assign", "none", f"stack/{stack.name}"))


@pytest.mark.slow
def test_the_name_of_a_members_role_gets_no_grant_or_session(production, shop):
    name = unique("role")
    shop.cli("iam", "role", "create", name)
    for command in (["iam", "grant", "create", "--function-role", name, "--role", "viewer"], ["iam", "role", "assume", name]):
        assert f"--team {shop.team}" in failure(production, *command)
        production.cli(*command, "--team", shop.team)


@pytest.mark.slow
def test_a_members_log_group_does_not_hide_the_platforms_output(production, shop):
    name = unique("next")
    group = {"logGroupName": f"/aws/lambda/{name}"}
    shop.client("logs").create_log_group(**group)
    create_function(production.client("lambda"), FunctionName=name)

    def has_events():
        production.client("lambda").invoke(FunctionName=name)
        assert production.client("logs").filter_log_events(**group)["events"]

    eventually(has_events)
    assert shop.client("logs").filter_log_events(**group)["events"] == []


@pytest.mark.slow
def test_an_id_resolves_names_among_the_objects_of_its_owner(production, shop, tmp_path):
    name = unique("app")
    acl = document("WebAcl", name, defaultAction={"Allow": {}})
    shop.cli("apply", "-f", write(tmp_path, function(name), acl, rest_api(name, calls_function(name), webAclArn=name)))
    api_id = shop.cli("api", "get", name)["id"]
    production.change_leader()
    production.cli("api", "deploy", api_id, "--stage", "prod")
    assert production.invoke(api_id, "/prod/").status == 200
    own = write(tmp_path, rest_api(unique("platform"), MOCK, webAclArn=name))
    assert "sluice team share none web-acl/" in failure(production, "apply", "-f", own)


@pytest.mark.slow
def test_objects_from_level_4_and_assigned_ones_stay_editable_by_name(tmp_path):
    with start_control_nodes(tmp_path, *HOLD) as nodes:
        admin = Caller(nodes)
        shop = Caller(nodes, "shop")

        def edits(name):
            return [["function", "set", name, "--variable", "A=b"], ["api", "deploy", name, "--stage", "prod", "--wait", "false"]]

        def objects(name):
            return function(name), rest_api(name, calls_function(name))

        def assert_editable(name):
            for command in edits(name):
                assert "belongs to team shop" in warnings(admin, *command)

        shop.apply(*objects("old"))
        assert_editable("old")
        assert "--team shop" in admin.rejection(function("old"))
        assert "feature level 5" in admin.failure(*edits("old")[0], "--team", "shop")
        with restarted_without(nodes.processes[0], HOLD):
            eventually(lambda: admin.cli("api", "list", "--team", "shop"), timeout=60)
            shop.apply(*objects("new"))
            admin.apply(*objects("assigned"))
            admin.cli("team", "assign", "shop", "api/assigned", "--with-related")
            admin.cli("cluster", "backup", tmp_path / "backup")
            admin.cli("cluster", "restore", tmp_path / "backup", "--yes")
            assert_editable("old")
            assert_editable("assigned")
            assert "--team shop" in admin.rejection(function("old"))
            shop.cli("api", "set", "old", "name=renamed")
            for command in [*edits("new"), edits("renamed")[1]]:
                assert "--team shop" in admin.failure(*command)
