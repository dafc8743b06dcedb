"""A later run of `sluice migrate aws` recognizes keys by their values, and versions by their contents. The development cluster stands in for AWS."""

import pytest
from lambda_support import code, definition, deploy, expect
from migrate_support import Source
from migration_pair import migration_pair, reset, start_source

pytestmark = pytest.mark.slow
KEEP = ("--functions", "keep")


@pytest.fixture(scope="module")
def target(tmp_path_factory):
    with start_source(tmp_path_factory.mktemp("target")) as running:
        yield running


@pytest.fixture
def pair(cluster, target):
    with migration_pair(cluster, reset(target)) as sides:
        yield sides


def rotate(pair, key):
    return {"value": pair.local.cluster.cli("key", "rotate", key["id"], "--overlap", "0s")["value"]}


def test_a_revoked_value_stays_revoked_after_its_key_was_deleted_on_aws(pair):
    plan = pair.aws.create_plan("prod")
    keys = disabled, rotated, removed, untouched = [pair.aws.create_key(plan) for _ in range(4)]
    pair.run()
    pair.local.set_key(disabled, enabled="false")
    rotate(pair, rotated)
    pair.local.leave(removed, plan)
    for key in keys:
        pair.aws.delete_key(key)
    pair.migrate()
    for key in keys:
        pair.aws.create_key(plan, value=key["value"])
    pair.migrate()
    pair.expect(403, disabled, rotated, removed)
    pair.expect(200, untouched)


def test_a_rotation_can_be_repeated_on_aws(pair):
    plan = pair.aws.create_plan("prod")
    old = pair.aws.create_key(plan)
    pair.run()
    new = rotate(pair, old)
    pair.aws.delete_key(old)
    pair.aws.create_key(plan, value=new["value"])
    pair.migrate(valid=[new])
    pair.expect(403, old)


def test_an_alias_does_not_move_to_a_local_version_with_the_same_number(pair):
    source = Source(pair.aws.cluster, pair.proxy)
    name, arn = source.create("first", Publish=True)
    source.functions.create_alias(FunctionName=name, Name="live", FunctionVersion="1")
    api_id = deploy(pair.aws.client, definition(f"{arn}:live"))
    assert pair.run().status == 0
    local = pair.local.cluster.client("lambda")
    local.update_function_code(FunctionName=name, ZipFile=code("experiment"), Publish=True)
    source.functions.update_function_code(FunctionName=name, Publish=True, **source.offer(code("second")))
    source.functions.update_alias(FunctionName=name, Name="live", FunctionVersion="2")
    pair.migrate(*KEEP, "--overwrite", status=1).message(name, "version-conflict")
    expect(pair.local.cluster, api_id, code="first")
    local.delete_function(FunctionName=f"{name}:2")
    pair.migrate(*KEEP, "--overwrite")
    expect(pair.local.cluster, api_id, code="second")


def test_a_dry_run_needs_no_credential_for_functions_that_run_here(pair):
    _, arn = Source(pair.aws.cluster, pair.proxy).create("first")
    api_id = deploy(pair.aws.client, definition(arn))
    pair.run()
    pair.aws.client.create_deployment(restApiId=api_id, stageName="next")
    report = pair.dry_run(*KEEP)
    assert report.effects[f"{api_id}/next"] == "created"
    assert "credential-missing" not in report.text
