"""What a move must consider besides single references: names, plans by caller, default credentials, whole stacks and unknown calls."""

import pytest
from files_support import default_credential, document, rest_api
from harness import ACCOUNT, REGION
from lambda_support import unique
from ownership_support import (
    BACKEND,
    MOCK,
    Caller,
    alarm,
    calls_function,
    credential,
    function,
    role_arn,
)
from secure_cluster import start_control_nodes
from stack_support import Stack, resource

pytestmark = pytest.mark.slow
QUEUE = f"arn:aws:sqs:{REGION}:{ACCOUNT}:queue"


@pytest.fixture(scope="module")
def admin(tmp_path_factory):
    with start_control_nodes(tmp_path_factory.mktemp("conflicts")) as nodes:
        yield Caller(nodes)


@pytest.fixture
def member(admin):
    return Caller(admin.nodes, unique("team"))


def warnings(result):
    return [one["code"] for one in result["diagnostics"]]


def test_team_get_shows_the_default_limits_without_storing_them(admin, member):
    admin.cli("team", "set", member.team, "--max-objects", "9")
    shown = member.cli("team", "get", member.team)
    assert (shown["maxCapacityPercent"], int(shown["maxStoredBytes"])) == (20, 4 << 30)
    assert "maxStoredBytes" not in admin.export("Team", member.team)["spec"]
    admin.cli("team", "set", member.team, "--max-capacity-percent", "50")
    assert admin.cli("team", "get", member.team)["maxCapacityPercent"] == 50


@pytest.mark.parametrize(
    ("kind", "twin"),
    [
        ("api", rest_api("twin", MOCK)),
        ("key", document("ApiKey", "twin")),
        ("plan", document("UsagePlan", "twin")),
        ("vpc-link", document("VpcLink", "twin", targetArns=["127.0.0.1:9"])),
    ],
)
def test_a_move_does_not_give_an_owner_two_objects_of_one_name(admin, member, kind, twin):
    third = Caller(admin.nodes, unique("team"))
    admin.apply(twin)
    member.apply(twin)
    twins = {one["team"]: f"{kind}/{one['id']}" for one in admin.cli("team", "objects", "--kind", kind)["items"] if one["name"] == "twin"}
    for arguments in [(member.team, twins[None]), ("none", twins[member.team]), (third.team, *twins.values())]:
        assert "which are named `twin`" in admin.failure("team", "assign", *arguments)
    admin.cli("team", "assign", third.team, twins[None])
    assert "duplicate-name" in warnings(admin.cli("team", "assign", third.team, twins[member.team], "--force"))
    # Objects that already share an owner can move on together.
    admin.cli("team", "assign", member.team, *twins.values())


def test_the_plans_by_caller_of_a_stage_move_together(admin, member):
    limits = {"apiStages": [{"api": "limited", "stage": "prod"}], "per": "claim:sub"}
    admin.apply(rest_api("limited", MOCK), document("UsagePlan", "free", **limits), document("UsagePlan", "gold", when="claim:tier=gold", **limits))
    for flags in [[], ["--force"]]:
        assert "must have one owner" in admin.failure("team", "assign", member.team, "api/limited", "plan/gold", *flags)
    assert admin.cli("team", "assign", member.team, "plan/gold", "--with-related")["count"] == 3


def test_a_move_does_not_take_the_default_credential_from_queues_and_topics(admin, member):
    senders = [
        function("dead", lambdaSettings={"deadLetterTargetArn": QUEUE}),
        function("success", eventInvokeConfigs={"$LATEST": {"onSuccess": QUEUE}}),
        function("failure", eventInvokeConfigs={"$LATEST": {"onFailure": QUEUE}}),
        function("poller", eventSourceMappings=[{"eventSourceArn": QUEUE}]),
        alarm("topic", alarmActions=[QUEUE.replace("sqs", "sns")]),
    ]
    admin.apply(*default_credential(BACKEND, relayServices=["sns"]), *senders)
    objects = [f"{one['kind'].lower()}/{one['name']}" for one in senders]
    for moved in objects:
        assert "would lose access to the default credential main" in admin.failure("team", "assign", member.team, moved)
    admin.cli("team", "set", member.team, "--allow-default-credential", "--allow-relay")
    admin.cli("team", "assign", member.team, *objects)


def test_a_teams_default_credential_does_not_move_to_a_team(admin, member):
    other = Caller(admin.nodes, unique("team"))
    admin.apply(credential("dedicated"))
    admin.cli("team", "set", member.team, "--default-credential", "dedicated")
    assert f"the default of team {member.team}" in admin.failure("team", "assign", other.team, "credential/dedicated")
    assert f"the default of team {member.team}" in admin.failure("team", "assign", member.team, "credential/dedicated")


def test_a_share_does_not_hide_a_cut_that_it_cannot_repair(admin, member):
    admin.apply(function("callee", lambdaSettings={"role": role_arn("runner")}), document("IamRole", "runner"), rest_api("caller", calls_function("callee")))
    admin.cli("team", "share", member.team, "function/callee", "role/runner")
    for moved in [["api/caller"], ["api/caller", "function/callee"]]:
        assert "a share is not enough" in admin.failure("team", "assign", member.team, *moved)


def test_a_teams_stack_follows_its_resource_with_all_the_others(admin, member):
    heir = Caller(admin.nodes, unique("team"))
    Stack(member.client("cloudformation")).create({name: resource("ApiGateway::ApiKey", Name=name) for name in ("First", "Second")})
    objects = member.objects()
    assert "would lose access to" in admin.failure("team", "assign", heir.team, "key/First")
    admin.cli("team", "assign", heir.team, "key/First", "--with-related")
    assert heir.objects() == objects


def test_moves_and_unsharing_warn_that_code_may_make_other_calls(admin, member):
    admin.apply(function("moved"), function("lent"), document("ApiKey", "quiet"))
    assert warnings(admin.cli("team", "assign", member.team, "key/quiet")) == []
    assert "unchecked-calls" in warnings(admin.cli("team", "assign", member.team, "function/moved"))
    assert warnings(admin.cli("team", "share", member.team, "function/lent")) == []
    assert warnings(admin.cli("team", "unshare", member.team, "function/lent")) == ["unchecked-calls"]


def test_the_platform_can_edit_an_assigned_object_by_name(admin, member):
    heir = Caller(admin.nodes, unique("team"))
    member.apply(function("chosen"))
    admin.failure("function", "set", "chosen", "--variable", "A=1")
    admin.cli("team", "assign", heir.team, "function/chosen")
    admin.cli("function", "set", "chosen", "--variable", "A=1")
