"""The migration record across teams, leaders, restores and releases. The development cluster stands in for AWS."""

import contextlib
import os
import subprocess
from pathlib import Path

import pytest
from harness import SLUICE, eventually
from migration_pair import DaemonCluster, Side, migration_pair
from tls_support import new_domain_name

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("caller", ["admin", "member"])
def test_local_changes_are_retained_after_a_change_of_leader(cluster, production, caller):
    with migration_pair(cluster, production.member() if caller == "member" else production) as pair:
        old = pair.aws.create_plan("prod")
        disabled, deleted_here, deleted_on_aws, moved, recreated = (pair.aws.create_key(old) for _ in range(5))
        pair.migrate()
        pair.local.set_key(disabled, enabled="false")
        pair.local.delete_key(deleted_here)
        added = pair.local.create_key(old)
        pair.local.protect_admin()
        new = pair.aws.create_plan("prod")
        pair.aws.delete_key(deleted_on_aws)
        pair.aws.leave(moved, old)
        pair.aws.join(moved, new)
        recreated = pair.aws.recreate_key(recreated, new)
        production.change_leader()
        pair.migrate()
        pair.expect(403, disabled, deleted_here, deleted_on_aws)
        pair.expect(200, added, moved, recreated)
        pair.expect(403, path="/prod/admin")
        assert pair.local.members(new) == {moved["id"], recreated["id"]}


def test_one_owners_run_deletes_no_key_of_another(cluster, production):
    member = production.member()
    with migration_pair(cluster, member) as pair:
        key = pair.aws.create_key(pair.aws.create_plan("prod"))
        pair.migrate()
        pair.aws.delete_key(key)
        pair.local.cluster = production.member()
        pair.migrate("--overwrite", status=1)
        pair.expect(200, key)
        pair.local.cluster = production
        pair.migrate("--team", member.team)
        pair.expect(403, key)


def test_the_platforms_run_fails_for_a_deleted_key_that_only_a_team_copied(cluster, production):
    member = production.member()
    with migration_pair(cluster, production) as pair:
        plan = pair.aws.create_plan()
        pair.migrate()
        production.cli("team", "assign", member.team, f"plan/{plan}")
        key = pair.aws.create_key(plan)
        pair.run("--team", member.team, "--overwrite")
        pair.aws.delete_key(key)
        own = Side(member).create_key(plan)
        report = pair.migrate(status=1)
        assert f"--team {member.team}" in report.message(key["id"], "key-of-team") and own["id"] not in report.effects
        pair.run("--team", member.team)
        assert pair.local.members(plan) == {own["id"]}
        pair.migrate()


def test_a_restore_brings_back_the_record_of_its_time(cluster, tmp_path):
    with contextlib.ExitStack() as stack, migration_pair(cluster, DaemonCluster(stack, tmp_path).start()) as pair:
        plan = pair.aws.create_plan("prod")
        deleted_here, deleted_on_aws, renamed = (pair.aws.create_key(plan) for _ in range(3))
        pair.migrate()
        pair.local.delete_key(deleted_here)
        pair.local.cluster.cli("cluster", "backup", tmp_path / "backup")
        pair.aws.delete_key(deleted_on_aws)
        pair.aws.set_key(renamed, name="renamed")
        added = pair.aws.create_key(plan)
        effects = pair.migrate().effects
        pair.local.cluster.cli("cluster", "restore", tmp_path / "backup", "--yes")
        pair.expect(200, deleted_on_aws)
        assert pair.migrate().effects == effects
        pair.expect(403, deleted_here, deleted_on_aws)
        pair.expect(200, renamed, added)


class Unrecorded:
    """A cluster whose first copy leaves no record. It is held at level 4, or runs release 0.4.0."""

    def __init__(self, stack, directory, source, origin):
        self.origin = origin
        self.target = DaemonCluster(stack, directory)
        self.programs = Path(SLUICE).parent if "level" in origin else Path(os.environ.get("SLUICE_CACHE", ""), "release-0.4.0")
        if not self.programs.is_dir():
            pytest.skip("release 0.4.0 is not built; run tests/run.sh --all")
        self.target.use_programs(self.programs)
        self.target.start(*(["--max-feature-level=4"] if "level" in origin else []))
        self.pair = stack.enter_context(migration_pair(source, self.target, ("prod", "test")))

    def copy(self):
        control = self.target.ready["admin"][0]
        subprocess.run([self.programs / "sluice", "--control", control, "migrate", "aws", "--endpoint-url", self.pair.proxy.url], timeout=120, check=True)
        if self.origin == "upgraded-0.4.0":
            self.target.use_programs(Path(SLUICE).parent)
            self.target.restart()
            record = {"put": {"document": {"migrationRecord": {"object": "probe"}}}}
            eventually(lambda: self.pair.admin.ok("Changes/Preview", {"operations": [record]}))


@pytest.fixture(params=["level-4", "upgraded-0.4.0", "running-0.4.0"])
def unrecorded(request, cluster, tmp_path):
    with contextlib.ExitStack() as stack:
        yield Unrecorded(stack, tmp_path, cluster, request.param)


def test_without_a_record_access_widens_only_with_overwrite(unrecorded):
    pair = unrecorded.pair
    plan, deleted_plan = (pair.aws.create_plan("prod") for _ in range(2))
    disabled, deleted, removed, valid = (pair.aws.create_key(plan) for _ in range(4))
    orphan = pair.aws.create_key(deleted_plan)
    domain = pair.aws.cluster.client("apigatewayv2").create_domain_name(DomainName=new_domain_name())["DomainName"]
    pair.aws.client.create_base_path_mapping(domainName=domain, restApiId=pair.aws.api_id, stage="prod")
    unrecorded.copy()
    pair.local.set_key(disabled, enabled="false")
    pair.local.delete_key(deleted)
    pair.local.leave(removed, plan)
    pair.local.delete_plan(deleted_plan)
    pair.local.protect_admin()
    pair.local.client.delete_stage(restApiId=pair.aws.api_id, stageName="test")
    pair.local.client.delete_domain_name(domainName=domain)
    for report in (pair.migrate(status=1, valid=[valid]), pair.run()):
        pair.expect(403, disabled, deleted, removed, orphan)
        pair.expect(403, path="/prod/admin")
        pair.expect(403, path="/test/admin")
        for object_id in [disabled["id"], deleted["id"], removed["id"], deleted_plan, pair.stage_id, f"{pair.aws.api_id}/test", domain]:
            assert report.message(object_id, "no-record") and report.effects[object_id] == "failed"
    pair.migrate("--overwrite", valid=[valid])
    pair.expect(200, disabled, deleted, removed, orphan)
    pair.expect(200, path="/test/admin")
    assert set(pair.run().effects.values()) == {"unchanged"}


def test_without_a_record_changes_that_widen_nothing_are_copied(unrecorded):
    pair = unrecorded.pair
    plan = pair.aws.create_plan("prod")
    disabled, deleted, removed, valid = (pair.aws.create_key(plan) for _ in range(4))
    unrecorded.copy()
    pair.aws.set_key(disabled, enabled="false")
    pair.aws.delete_key(deleted)
    pair.aws.leave(removed, plan)
    pair.aws.set_plan(plan, description="aws")
    pair.aws.client.tag_resource(resourceArn=f"arn:aws:apigateway:us-east-1::/apikeys/{valid['id']}", tags={"cost": "sales"})
    pair.migrate(valid=[valid])
    pair.expect(403, disabled, deleted, removed)
    assert pair.local.client.get_usage_plan(usagePlanId=plan)["description"] == "aws"
    assert pair.local.client.get_api_key(apiKey=valid["id"])["tags"] == {"cost": "sales"}

    # That run has written a record if the cluster can store one.
    is_recorded = unrecorded.origin == "upgraded-0.4.0"
    pair.aws.set_key(disabled, enabled="true")
    added = pair.aws.create_key(plan)
    pair.migrate(status=0 if is_recorded else 1)
    pair.expect(200 if is_recorded else 403, disabled, added)


def test_without_a_record_a_moved_or_recreated_key_retains_access(unrecorded):
    pair = unrecorded.pair
    old, new = (pair.aws.create_plan("prod") for _ in range(2))
    moved, recreated = (pair.aws.create_key(old) for _ in range(2))
    unrecorded.copy()
    pair.aws.leave(moved, old)
    pair.aws.join(moved, new)
    recreated = pair.aws.recreate_key(recreated, old)
    pair.run_in_steps(after_write=lambda: pair.expect(200, moved, recreated))
    pair.migrate("--overwrite", valid=[moved, recreated])
    assert (pair.local.members(old), pair.local.members(new)) == ({recreated["id"]}, {moved["id"]})


@pytest.mark.parametrize("unrecorded", ["upgraded-0.4.0"], indirect=True)
@pytest.mark.parametrize(("fault", "status"), [("/usageplans", 503), ("/usageplans", 403), ("/apikeys", 403), ("/domainnames", 403), ("killed", None)])
def test_an_incomplete_first_run_does_not_hide_that_there_was_no_record(unrecorded, fault, status):
    pair = unrecorded.pair
    plan, deleted_plan = (pair.aws.create_plan("prod") for _ in range(2))
    deleted, removed = (pair.aws.create_key(plan) for _ in range(2))
    orphan = pair.aws.create_key(deleted_plan)
    domain = pair.aws.cluster.client("apigatewayv2").create_domain_name(DomainName=new_domain_name())["DomainName"]
    pair.aws.client.create_base_path_mapping(domainName=domain, restApiId=pair.aws.api_id, stage="prod")
    unrecorded.copy()
    pair.local.delete_key(deleted)
    pair.local.leave(removed, plan)
    pair.local.delete_plan(deleted_plan)
    pair.local.client.delete_domain_name(domainName=domain)
    pair.proxy.edits[fault] = status
    pair.run_in_steps(writes_max=2 if fault == "killed" else None)
    pair.proxy.edits.clear()
    report = pair.run()
    pair.expect(403, deleted, removed, orphan)
    assert report.message(deleted_plan, "no-record") and report.message(domain, "no-record")


def test_without_a_record_a_missing_api_is_copied_only_on_request(unrecorded):
    pair = unrecorded.pair
    other = Side(pair.aws.cluster)
    other.create_api("prod", "test")
    unrecorded.copy()
    pair.local.client.delete_rest_api(restApiId=other.api_id)
    for _ in range(2):
        assert pair.migrate(status=1).message(f"{other.api_id}/prod", "no-record")
        assert other.api_id not in {api["id"] for api in pair.local.client.get_rest_apis()["items"]}
    assert pair.migrate("--api", other.api_id).effects[f"{other.api_id}/test"] == "created"
    pair.aws.client.delete_rest_api(restApiId=other.api_id)
