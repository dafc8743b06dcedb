"""Team membership of operators, grants and OIDC users, the `team` commands, and the backup role."""

import json
import time

import pytest
from botocore.exceptions import ClientError
from console_support import (
    OK,
    PERMISSION_DENIED,
    Session,
    oidc_flags,
    put_key,
    start_leader_and_follower,
)
from harness import error_of, eventually
from oidc_provider import start_provider
from secure_cluster import start_control_nodes

ROLES = "viewer:groups=staff,deployer@web:groups=web,deployer@absent:groups=absent,deployer:groups=platform"
GROUPS = {"wes": ["staff", "absent", "web"], "abe": ["absent"], "pat": ["web", "platform"]}


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    directory = tmp_path_factory.mktemp("members")
    with start_provider() as provider, start_leader_and_follower(directory, *oidc_flags(directory, provider, roles=ROLES)) as running:
        provider.claims.update({user: {"groups": groups} for user, groups in GROUPS.items()})
        running.cli("key", "create", "without-team")
        yield running


def create_team(nodes, team, *flags, role="deployer"):
    """Creates a team and an operator with the same name, and returns the operator's token file."""
    nodes.cli("team", "create", team, *flags)
    nodes.cli("operator", "create", team, "--role", role, "--team", team, "--token-file-out", nodes.directory / team)
    return nodes.directory / team


def aws_client(nodes, team):
    nodes.cli("iam", "user", "create", team)
    return nodes.client("apigateway", nodes.cli("iam", "grant", "create", "--user", team, "--role", "deployer", "--team", team, "--management-only"))


def names(nodes, *command, operator=None):
    return sorted(item["name"] for item in nodes.cli(*command, operator=operator)["items"])


def failure(nodes, *command, operator=None):
    done = nodes.run(*command, operator=operator)
    assert done.returncode in (1, 2), done
    return done.stderr


def test_operators_and_grants_of_a_team_share_its_objects_and_audit_entries(nodes):
    shop, viewer = create_team(nodes, "shop"), create_team(nodes, "support", role="viewer")
    nodes.cli("key", "create", "by-operator", operator=shop)
    aws_client(nodes, "shop").create_api_key(name="by-grant")
    assert names(nodes, "key", "list", operator=shop) == ["by-grant", "by-operator"]
    assert names(nodes, "key", "list", operator=viewer) == []
    assert names(nodes, "operator", "list", operator=shop) == names(nodes, "team", "list", operator=shop) == ["shop"]
    assert "needs the role deployer" in failure(nodes, "key", "create", "by-viewer", operator=viewer)
    assert "limited to team shop" in failure(nodes, "cluster", "token", "list", operator=shop)
    assert nodes.cli("cluster", "backup-schedule", operator=shop) == {"scheduled": None}
    assert "shop" in failure(nodes, "team", "delete", "shop", "--yes")

    def is_audited():
        entries = nodes.cli("audit", "list", operator=shop)["items"]
        expected = [("shop", "deployer", "denied"), ("shop", "deployer", "done"), ("shop", "iam", "done")]
        assert sorted((entry["team"], entry["role"], entry["outcome"]) for entry in entries) == expected
        assert nodes.cli("audit", "list", "--team", "shop")["items"] == entries

    eventually(is_audited)


def test_an_invalid_membership_creates_nothing(nodes):
    member = create_team(nodes, "valid")
    for role, team, message in [("admin", "valid", "whole cluster"), ("backup", "valid", "whole cluster"), ("viewer", "typo", "does not exist"), ("viewer", "", "empty")]:
        assert message in failure(nodes, "operator", "create", "invalid", "--role", role, "--team", team)
    assert "invalid" not in names(nodes, "operator", "list")
    nodes.cli("iam", "user", "create", "owned", operator=member)
    assert "belongs to team valid" in failure(nodes, "iam", "grant", "create", "--user", "owned", "--role", "deployer")
    assert "whole cluster" in failure(nodes, "iam", "grant", "create", "--user", "owned", "--role", "admin", "--team", "valid")
    assert nodes.cli("iam", "grant", "create", "--user", "owned", "--role", "viewer", "--team", "valid")["team"] == "valid"


def test_an_oidc_group_selects_the_team(nodes):
    member = create_team(nodes, "web")
    eventually(lambda: Session(nodes).sign_in(member).caller())
    for user, status in [("pat", OK), ("wes", OK), ("abe", PERMISSION_DENIED)]:
        session = Session(nodes)
        session.finish(session.authorize(user))
        assert session.status("Config/Change", put_key(f"by-{user}")) == status
    assert names(nodes, "team", "objects", "web") == ["by-wes"]


def test_commands_change_limits_and_ownership(nodes):
    member = create_team(nodes, "ops", "--max-objects", "9", "--rate", "600/m", "--burst", "20", "--denied-networks", "127.1.0.0/16,127.2.0.0/16")
    nodes.cli("team", "set", "ops", "--rate", "none", "--allow-relay")
    team = nodes.cli("team", "get", "ops", operator=member)
    assert (team["maxObjects"], team["allowRelay"], len(team["deniedNetworks"]), team.get("rateLimit"), team.get("burstLimit")) == (9, True, 2, None, None)
    assert "admin" in failure(nodes, "team", "set", "ops", "--max-objects", "none", operator=member)
    assert "KIND/NAME" in failure(nodes, "team", "assign", "ops", "moved")
    nodes.cli("key", "create", "moved")
    nodes.cli("vpc-link", "create", "common", "--target", "127.0.0.1:1")
    for command, expected in [
        ("assign ops key/moved --dry-run", []),
        ("assign ops key/moved", ["moved"]),
        ("share ops vpc-link/common", ["common", "moved"]),
        ("assign none key/moved", ["common"]),
        ("unshare ops vpc-link/common", []),
    ]:
        assert nodes.cli("team", *command.split())["count"] == 1
        assert names(nodes, "team", "objects", operator=member) == expected
    nodes.cli("operator", "delete", "ops", "--yes")
    nodes.cli("team", "delete", "ops", "--yes")


def test_the_management_rate_limits_one_team_on_every_transport(nodes):
    busy, calm = create_team(nodes, "busy", "--management-rate", "1"), create_team(nodes, "calm", "--management-rate", "1")
    session, apigateway, started = Session(nodes).sign_in(busy), aws_client(nodes, "busy"), time.monotonic()
    statuses = [session.status("Console/GetCaller") for _ in range(20)]
    assert set(statuses) == {OK, "8"} and 5 <= statuses.count(OK) <= 6 + time.monotonic() - started
    assert Session(nodes).sign_in(calm).status("Console/GetCaller") == OK
    with pytest.raises(ClientError, match="ThrottlingException"):
        for _ in range(20):
            apigateway.get_api_keys()
    # The CLI waits and retries.
    for number in range(7):
        nodes.cli("key", "create", f"key-{number}", operator=busy)
    nodes.cli("team", "set", "busy", "--management-rate", "none")
    assert all(len(apigateway.get_api_keys()["items"]) == 7 for _ in range(10))


def test_a_restore_that_removes_a_team_locks_its_members_out(tmp_path):
    with start_control_nodes(tmp_path) as nodes:
        nightly = nodes.create_operator("nightly", "backup")
        nodes.cli("cluster", "backup", tmp_path / "backup", operator=nightly)
        assert "role backup" in failure(nodes, "api", "list", operator=nightly)
        assert nodes.cli("audit", "list", "--actor", "nightly", "--outcome", "done")["items"][0]["role"] == "backup"
        member, apigateway = create_team(nodes, "late"), aws_client(nodes, "late")
        nodes.cli("cluster", "restore", tmp_path / "backup", "--yes")
        assert "team late does not exist" in failure(nodes, "api", "list", operator=member)
        assert error_of(apigateway.get_api_keys)[0] == 403


@pytest.mark.slow
@pytest.mark.timed
def test_other_teams_keys_do_not_slow_a_list(tmp_path):
    admin_grpc = pytest.importorskip("admin_grpc")
    with start_control_nodes(tmp_path) as nodes:
        small, large = create_team(nodes, "small"), create_team(nodes, "large")

        def import_keys(member, numbers):
            (tmp_path / "keys.csv").write_text("name,key\n" + "".join(f"key-{number},{number:030}\n" for number in numbers))
            nodes.cli("key", "import", tmp_path / "keys.csv", operator=member)

        def list_seconds(member):
            client, times = admin_grpc.AdminClient(nodes, member), []
            for _ in range(30):
                started = time.monotonic()
                assert len(client.ok("Config/List", {"kind": "KIND_API_KEY", "pageSize": 100})["items"]) == 100
                times.append(time.monotonic() - started)
            return min(times)

        import_keys(small, range(100))
        baseline = list_seconds(small)
        for start in range(100, 100_000, 10_000):
            import_keys(large, range(start, start + 10_000))
        seconds = {"baseline": baseline, "small": list_seconds(small), "large": list_seconds(large)}
        print(json.dumps(seconds))
        assert max(seconds.values()) < 4 * baseline, seconds
