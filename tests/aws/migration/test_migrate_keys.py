"""Later runs of `sluice migrate aws` never take access from a valid key, and never return it to a revoked one."""

import itertools

import pytest
from migration_pair import migration_pair, reset, start_source

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    with start_source(tmp_path_factory.mktemp("source")) as running:
        yield running


@pytest.fixture
def pair(source, cluster):
    with migration_pair(source, reset(cluster)) as sides:
        yield sides


def copied_plan(pair, key_count):
    """Returns a plan and its keys, after their first migration."""
    plan = pair.aws.create_plan("prod")
    keys = [pair.aws.create_key(plan) for _ in range(key_count)]
    assert pair.run().status == 0
    pair.expect(200, *keys)
    return plan, *keys


@pytest.mark.parametrize("flags", [(), ("--overwrite",)])
def test_keys_that_were_disabled_deleted_or_added_here_stay_so(pair, flags):
    plan, disabled, deleted, untouched = copied_plan(pair, 3)
    pair.local.set_key(disabled, enabled="false")
    pair.local.delete_key(deleted)
    added = pair.local.create_key(plan)
    for _ in range(2):
        report = pair.migrate(*flags, valid=[added, untouched])
        pair.expect(403, disabled, deleted)
        pair.expect(200, added, untouched)
        assert (report.effects[disabled["id"]], report.effects[deleted["id"]]) == ("unchanged", "skipped")
        assert "enabled" in report.message(disabled["id"], "local-change-retained")
        report.message(deleted["id"], "local-change-retained")


def test_a_revocation_wins_over_changes_on_the_other_side(pair):
    _, *keys = copied_plan(pair, 4)
    for key in keys:
        pair.aws.set_key(key, description="aws")
        pair.local.set_key(key, description="local")
    pair.aws.set_key(keys[0], enabled="false")
    pair.local.set_key(keys[1], enabled="false")
    pair.aws.delete_key(keys[2])
    pair.local.delete_key(keys[3])
    report = pair.migrate(status=1)
    pair.expect(403, *keys)
    assert "description" in report.message(keys[0]["id"], "changed-on-both-sides")
    assert report.effects[keys[2]["id"]] == "changed" and report.message(keys[2]["id"], "key-removed")
    pair.migrate("--overwrite")
    pair.expect(403, *keys)


def test_a_key_that_left_its_plan_here_returns_only_with_overwrite(pair):
    plan, key = copied_plan(pair, 1)
    pair.local.leave(key, plan)
    pair.migrate()
    pair.expect(403, key)
    pair.migrate("--overwrite")
    pair.expect(200, key)


def test_a_key_that_left_its_plan_here_does_not_follow_its_stage_to_a_new_plan(pair):
    old, removed, valid = copied_plan(pair, 2)
    pair.local.leave(removed, old)
    pair.aws.edit_stages(old, "remove", "prod")
    new = pair.aws.create_plan("prod")
    pair.aws.join(removed, new)
    pair.aws.join(valid, new)
    for report in (pair.migrate(status=1, valid=[valid]), pair.run()):
        assert "would gain access" in report.message(removed["id"], "access-conflict")
    pair.expect(403, removed)


@pytest.mark.parametrize("is_selected", [False, True])
def test_a_key_that_was_deleted_on_aws_loses_the_access_of_a_local_plan_too(pair, is_selected):
    plan, key = copied_plan(pair, 1)
    pair.local.leave(key, plan)
    pair.local.join(key, pair.local.create_plan("prod"))
    pair.aws.delete_key(key)
    pair.migrate(*(["--api", pair.aws.api_id] if is_selected else []))
    pair.expect(403, key)


def test_a_key_that_is_created_again_with_its_value_retains_its_access_and_local_changes(pair):
    plan, *old = copied_plan(pair, 3)
    pair.local.set_key(old[0], description="local")
    pair.local.set_key(old[1], enabled="false")
    pair.local.delete_key(old[2])
    valid, disabled, deleted = (pair.aws.recreate_key(key, plan) for key in old)
    for _ in range(2):
        pair.migrate(valid=[valid])
        pair.expect(403, disabled, deleted)
        assert pair.local.members(plan) == {valid["id"], disabled["id"]}
        assert pair.local.client.get_api_key(apiKey=valid["id"])["description"] == "local"


@pytest.mark.parametrize(("path", "status"), [("/apikeys", 503), ("/usageplans", 403), ("/usageplans/{old}/keys", 403), ("/usageplans/{new}/keys", 403)])
def test_a_key_that_moves_to_another_plan_retains_access_when_aws_fails(pair, path, status):
    new = pair.aws.create_plan("prod")
    old, key = copied_plan(pair, 1)
    pair.aws.leave(key, old)
    pair.aws.join(key, new)
    pair.proxy.edits[path.format(old=old, new=new)] = status
    assert pair.run_in_steps(after_write=lambda: pair.expect(200, key)).status == 1
    pair.proxy.edits.clear()
    pair.migrate(valid=[key])
    assert (pair.local.members(old), pair.local.members(new)) == (set(), {key["id"]})


def test_a_replaced_plan_retains_its_valid_key_and_loses_its_deleted_one(pair):
    old, valid, deleted = copied_plan(pair, 2)
    pair.aws.delete_plan(old)
    pair.aws.delete_key(deleted)
    new = pair.aws.create_plan("prod")
    pair.aws.join(valid, new)
    assert pair.migrate(valid=[valid]).effects[new] == "created"
    pair.expect(403, deleted)
    assert (pair.local.members(old), pair.local.members(new)) == (set(), {valid["id"]})


def test_a_stage_moves_between_two_plans_of_a_key(pair):
    old, key = copied_plan(pair, 1)
    new = pair.aws.create_plan()
    pair.aws.join(key, new)
    pair.migrate()
    for loses, gains in [(old, new), (new, old)]:
        pair.aws.edit_stages(loses, "remove", "prod")
        pair.aws.edit_stages(gains, "add", "prod")
        report = pair.migrate(valid=[key])
        assert report.effects[old] == report.effects[new] == "changed"


def test_changes_that_lock_a_key_out_only_together_are_a_conflict(pair):
    new = pair.aws.create_plan("prod")
    old, key, deleted = copied_plan(pair, 2)
    pair.local.edit_stages(new, "remove", "prod")
    pair.aws.leave(key, old)
    pair.aws.join(key, new)
    pair.aws.delete_key(deleted)
    assert "access-conflict" in pair.migrate(status=1, valid=[key]).text
    pair.expect(403, deleted)
    pair.migrate("--overwrite", valid=[key])
    assert pair.local.members(new) == {key["id"]}


def test_a_value_that_a_local_key_has_fails_only_its_key_and_in_a_dry_run_too(pair):
    plan, deleted = copied_plan(pair, 1)
    local = pair.local.create_key(plan)
    taken = pair.aws.create_key(plan, value=local["value"])
    other = pair.aws.create_key(plan)
    pair.aws.delete_key(deleted)
    assert pair.migrate(status=1, valid=[local]).effects[taken["id"]] == "failed"
    pair.expect(200, other)
    pair.expect(403, deleted)


def test_a_second_account_leaves_the_keys_of_the_first_alone(pair, cluster, tmp_path):
    _, first = copied_plan(pair, 1)
    with start_source(tmp_path) as source, migration_pair(source, cluster) as other:
        source.cli("account", "set", "--account-id", "123456789012")
        _, second = copied_plan(other, 1)
        for one in (other, pair, other):
            report = one.run("--overwrite")
            assert set(report.effects.values()) == {"unchanged"}, report.text
        pair.expect(200, first)
        other.expect(200, second)


def test_aws_is_read_once_and_before_any_write(pair):
    pair.aws.create_key(pair.aws.create_plan("prod", quota={"limit": 100, "period": "DAY"}))
    assert pair.dry_run().status == 0
    planned = sorted(pair.proxy.requests)
    pair.proxy.requests.clear()
    counts = set()
    assert pair.run_in_steps(after_write=lambda: counts.add(len(pair.proxy.requests))).status == 0
    assert planned == sorted(set(pair.proxy.requests)) and counts == {len(planned)}


@pytest.mark.parametrize("is_first_run", [True, False])
def test_a_run_that_is_killed_after_any_write_is_completed_without_a_flag(source, cluster, is_first_run):
    for writes in itertools.count(1):
        with migration_pair(source, reset(cluster), ("prod", "test")) as pair:
            plan = pair.aws.create_plan("prod")
            key = pair.aws.create_key(plan)
            assert is_first_run or pair.run().status == 0
            for stage in ("prod", "test"):
                pair.aws.add_route(stage)
                pair.aws.deploy(stage)
            pair.aws.recreate_key(key, pair.aws.create_plan("prod", "test"))
            is_complete = pair.run_in_steps(writes_max=writes)
            assert is_first_run or pair.local.status(key) == 200
            report = pair.run()
            assert report.status == 0 and "local-change" not in report.text, report.text
            for path, status in [("/prod/keyed", 200), ("/test/keyed", 200), ("/prod/prod", 200), ("/test/test", 200), ("/prod/test", 403)]:
                pair.expect(status, key, path=path)
        if is_complete:
            break
    assert writes > 3


def test_a_revocation_or_fix_that_is_made_during_a_run_is_not_undone(source, cluster):
    def check(position):
        """Changes the target after this number of writes. Returns whether the run had that many."""
        writes = []

        def change_target():
            writes.append(None)
            if len(writes) == position:
                pair.local.set_key(disabled, enabled="false")
                pair.local.delete_key(deleted)
                pair.local.protect_admin()

        with migration_pair(source, reset(cluster)) as pair:
            _, first, disabled, deleted = copied_plan(pair, 3)
            pair.aws.delete_key(first)
            pair.aws.set_key(disabled, description="aws")
            pair.aws.set_key(deleted, description="aws")
            pair.aws.add_route("new")
            pair.aws.deploy()
            pair.run_in_steps(after_write=change_target)
            if len(writes) < position:
                return False
            pair.run()
            pair.expect(403, disabled, deleted)
            pair.expect(403, path="/prod/admin")
            return True

    assert len(list(itertools.takewhile(check, itertools.count(1)))) > 2


def test_more_keys_than_fit_in_one_change_move_to_a_new_plan(pair):
    def publish(plan):
        """Lists the keys in one page, because the relay's pages of one item would be slow."""
        pair.proxy.lists = {"/apikeys": {"item": keys}, f"/usageplans/{plan}/keys": {"item": [{"id": key["id"]} for key in keys]}}
        return plan

    keys = [{"id": f"key{number:07}", "name": "key", "value": f"{number:032}", "enabled": True} for number in range(1_200)]
    old = publish(pair.aws.create_plan("prod"))
    assert pair.run().status == 0
    pair.aws.delete_plan(old)
    deleted = keys.pop()
    publish(pair.aws.create_plan("prod"))
    pair.migrate(valid=keys[::20])
    pair.expect(403, deleted)
    assert not pair.local.members(old)


@pytest.mark.slow
def test_a_repeated_run_never_discards_an_edit_that_followed_its_interruption(source, cluster):
    for writes in itertools.count(1):
        with migration_pair(source, reset(cluster)) as pair:
            assert pair.run().status == 0
            pair.aws.add_route("new")
            pair.aws.deploy()
            is_complete = pair.run_in_steps(writes_max=writes)
            pair.local.add_route("edit")
            pair.run()
            assert "/edit" in {found["path"] for found in pair.local.client.get_resources(restApiId=pair.aws.api_id)["items"]}, writes
            if is_complete:
                break
