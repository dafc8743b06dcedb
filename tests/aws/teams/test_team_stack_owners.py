"""A stack resolves names as its owner, and the platform's names do not select a member's stack."""

import pytest
from aws_team_support import Member
from custom_resource_support import Provider, attribute, custom
from harness import ACCOUNT, error_of
from lambda_support import unique
from secure_cluster import start_control_nodes
from stack_support import Stack, api_keys, failing, ref, rejection, resource

KEY = api_keys(1, "key")
MISSING = "has no local function"


@pytest.fixture(scope="module")
def shop(production):
    return production.member()


@pytest.fixture
def provider():
    with Provider() as running:
        yield running


def new_stack(owner, **sections):
    return Stack(owner.client("cloudformation"), **sections)


def create_function(owner, provider, name=None):
    """Creates a provider that belongs to no stack, and returns its name."""
    function = provider.resources()["Fn"] | {"DeletionPolicy": "Retain"}
    name = function["Properties"]["FunctionName"] = name or unique("provider")
    new_stack(owner).create({"Fn": function}).delete()
    return name


def arn(name):
    return f"arn:aws:lambda:us-east-1:{ACCOUNT}:function:{name}"


def seed(name, **properties):
    return {"Seed": custom(ServiceToken=arn(name), **properties)}


def requests(provider):
    return [kind for kind, *_ in provider.history()]


def test_the_platform_needs_a_share_of_a_members_provider(production, shop, provider):
    name = create_function(shop, provider)
    assert MISSING in rejection(new_stack(production), seed(name))
    production.cli("team", "share", "none", f"function/{name}")
    new_stack(production).create(seed(name)).delete()
    assert requests(provider) == ["Create", "Delete"]


@pytest.mark.slow
def test_a_member_that_takes_a_providers_name_gets_no_request(production, shop, provider):
    name = create_function(production, provider)
    deleted, updated, rolled_back = (new_stack(production).create(seed(name)) for _ in range(3))
    production.client("cloudformation").create_change_set(**updated.arguments(seed(name, Value="new"), ChangeSetName="next"))
    rolled_back.update(seed(name, Value="new") | {"Failing": failing("Seed")}, "UPDATE_FAILED", DisableRollback=True)
    provider.history()
    # A move frees the name for the team at once.
    production.cli("team", "assign", shop.team, f"function/{name}", "--force")
    shop.client("lambda").delete_function(FunctionName=name)
    create_function(shop, provider, name)
    production.change_leader()
    updated.client.execute_change_set(StackName=updated.name, ChangeSetName="next")
    rolled_back.client.rollback_stack(StackName=rolled_back.name)
    for stack in (deleted.delete("DELETE_FAILED"), updated.wait("UPDATE_ROLLBACK_COMPLETE"), rolled_back.wait("UPDATE_ROLLBACK_FAILED")):
        assert MISSING in stack.reasons()
    assert not requests(provider)


@pytest.mark.slow
def test_an_assigned_provider_serves_only_the_stacks_that_already_use_it(production, shop, provider):
    name = create_function(production, provider)
    stack = new_stack(production).create(seed(name))
    production.cli("team", "assign", shop.team, f"function/{name}", "--force")
    assert MISSING in rejection(new_stack(production), seed(name))
    stack.update(seed(name, Value="new")).delete()
    assert requests(provider) == ["Create", "Update", "Delete"]


@pytest.mark.slow
def test_the_platforms_stack_still_manages_an_assigned_resource(production, shop, provider):
    resources = KEY | {"Fn": provider.resources()["Fn"]}
    stack = new_stack(production).create(resources)
    ids = stack.ids()
    production.cli("team", "assign", shop.team, f"function/{ids['Fn']}", f"key/{ids['Key0']}", "--force")
    resources["Fn"]["Properties"]["Description"] = "new"
    stack.update(resources).delete()
    assert error_of(shop.client("lambda").get_function, FunctionName=ids["Fn"])[0] == 404
    assert error_of(shop.client("apigateway").get_api_key, apiKey=ids["Key0"])[0] == 404


@pytest.mark.slow
@pytest.mark.parametrize("has_team", [False, True])
def test_a_shared_provider_serves_a_teams_stack(production, shop, provider, has_team):
    name = create_function(production.member() if has_team else production, provider)
    assert MISSING in rejection(new_stack(shop), seed(name))
    production.cli("team", "share", shop.team, f"function/{name}")
    stack = new_stack(shop).create(seed(name))
    assert error_of(shop.client("lambda").invoke, FunctionName=name)[0] == 404
    stack.run_by_id(production.client("cloudformation"))
    stack.update(seed(name, Value="new"))
    production.cli("team", "unshare", shop.team, f"function/{name}", "--force")
    assert MISSING in stack.delete("DELETE_FAILED").reasons()
    assert requests(provider) == ["Create", "Update"]


@pytest.mark.slow
def test_a_members_function_does_not_block_the_platforms_outside_resource(production, shop, provider):
    def problems(owner):
        subscription = {"Protocol": "lambda", "Endpoint": arn(create_function(owner, provider))}
        resources = {"Topic": resource("SNS::Topic", Subscription=[subscription])}
        return rejection(new_stack(production), resources | seed("missing"))

    assert "cannot invoke a function" in problems(production)
    assert "cannot invoke a function" not in problems(shop)


@pytest.mark.slow
def test_no_change_selects_a_members_stack_by_name(production, shop):
    stack = new_stack(shop).create(KEY)
    stacks = production.client("cloudformation")
    update = stack.arguments(api_keys(2, "key"))
    change_set = stack.client.create_change_set(**update, ChangeSetName="next")["Id"]
    for operation, arguments in [
        (stacks.update_stack, update | {"ClientRequestToken": "token"}),
        (stacks.delete_stack, {}),
        (stacks.cancel_update_stack, {}),
        (stacks.continue_update_rollback, {}),
        (stacks.rollback_stack, {}),
        (stacks.update_termination_protection, {"EnableTerminationProtection": True}),
        (stacks.execute_change_set, {"ChangeSetName": "next"}),
        (stacks.delete_change_set, {"ChangeSetName": "next"}),
    ]:
        assert f"belongs to team {shop.team}" in error_of(operation, **arguments | {"StackName": stack.name})[2]
    denied = production.run("stack", "delete", stack.name, "--yes")
    assert denied.returncode and f"belongs to team {shop.team}" in denied.stderr
    assert stacks.describe_stacks(StackName=stack.name)["Stacks"][0]["StackStatus"] == "CREATE_COMPLETE"
    stacks.execute_change_set(ChangeSetName=change_set)
    assert "Warning" not in stack.wait("UPDATE_COMPLETE").reasons()
    production.cli("stack", "delete", stack.name, "--yes", "--wait", "--team", shop.team)
    production.cli("stack", "delete", new_stack(shop).create(KEY).id, "--yes", "--wait")


@pytest.mark.slow
def test_a_name_selects_an_assigned_stack_with_a_warning(production, shop):
    stack = new_stack(production).create(KEY)
    production.cli("team", "assign", shop.team, f"stack/{stack.name}")
    warning = f"Stack [{stack.name}] belongs to team {shop.team}"
    stack.client.update_termination_protection(StackName=stack.name, EnableTerminationProtection=False)
    stack.client.create_change_set(**stack.arguments(api_keys(3, "key"), ChangeSetName="next"))
    assert stack.update(api_keys(2, "key")).reasons().count(warning) == 3
    shop.client("apigateway").get_api_key(apiKey=stack.ids()["Key1"])
    assert production.cli("stack", "delete", stack.name, "--yes", "--wait")["ownerWarnings"] == [warning]


@pytest.mark.slow
def test_a_teams_stack_sets_the_teams_logging_role_whoever_runs_it(production, shop):
    stack = new_stack(shop).create(KEY)
    stack.run_by_id(production.client("cloudformation"))
    role = f"arn:aws:iam::{ACCOUNT}:role/{stack.name}"
    stack.update({"Account": resource("ApiGateway::Account", CloudWatchRoleArn=role)})
    assert shop.client("apigateway").get_account()["cloudwatchRoleArn"] == role
    assert production.client("apigateway").get_account().get("cloudwatchRoleArn") != role


@pytest.mark.slow
def test_a_cluster_at_level_4_keeps_its_rules(tmp_path):
    with start_control_nodes(tmp_path, "--max-feature-level=4") as nodes:
        stack = new_stack(Member(nodes, "shop")).create(KEY)
        stack.client = Member(nodes, "platform", has_team=False).client("cloudformation")
        assert "belongs to team shop" in error_of(stack.client.create_change_set, **stack.arguments(KEY, ChangeSetName="next"))[2]
        assert "belongs to team shop" in stack.update(api_keys(2, "key")).reasons()
        assert "level" in nodes.run("team", "set", "shop", "--default-credential", "own").stderr


@pytest.mark.slow
def test_the_attributes_of_a_resource_that_received_a_secret_are_masked(production, provider):
    outputs = {name: {"Value": attribute(name, "Echo")} for name in ("Seed", "Chained", "Public")}
    stack = new_stack(production, Parameters={"Password": {"Type": "String", "NoEcho": True, "Default": "hunter22"}}, Outputs=outputs)
    resources = provider.resources(Data={"Echo": ref("Password"), "Name": stack.name}) | {
        "Chained": custom(Data={"Echo": attribute("Seed", "Echo")}),
        "Public": custom(Data={"Echo": "text"}),
        "Named": resource("ApiGateway::ApiKey", Name=attribute("Seed", "Name")),
    }
    assert stack.create(resources).outputs() == {"Seed": "hunter22", "Chained": "hunter22", "Public": "text"}
    production.cli("iam", "user", "create", stack.name)
    key = production.cli("iam", "grant", "create", "--user", stack.name, "--role", "viewer")
    stack.client = type(production)(production.machines, production.ready, "", key).client("cloudformation")
    assert stack.outputs() == {"Seed": "****", "Chained": "****", "Public": "text"}


@pytest.mark.slow
def test_a_layer_without_versions_ends_with_its_stack(production):
    member = production.member("--max-objects", "1")
    for _ in range(2):
        new_stack(member).create({"Layer": resource("Lambda::Layer", LayerName=unique("layer"))}).delete()
