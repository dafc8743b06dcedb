"""The CLI shows the settings that end a limit or a key."""

import json

import pytest
from files_support import document, write
from lambda_support import unique


def test_a_file_that_ends_the_limits_of_callers_causes_a_warning(production, tmp_path):
    shop, plan = production.member(), unique("plan")
    shop.cli("plan", "create", plan, "--per", "claim:sub", "--when", "claim:tier=pro")
    listed = shop.run("plan", "list", "-o", "table").stdout
    assert "claim:sub" in listed and "claim:tier=pro" in listed
    assert "caller-limits-removed" in json.dumps(shop.cli("apply", "-f", write(tmp_path, document("UsagePlan", plan))))


@pytest.mark.slow
def test_a_new_value_is_printed_with_its_deadlines(production):
    shop = production.member()
    assert "the key expires at 2099-03-31" in shop.run("key", "create", "bob", "--expires", "2099-03-31T00:00:00Z", "-o", "table").stderr
    rotated = shop.run("key", "rotate", "bob", "--overlap", "1d", "-o", "table")
    assert "the previous value expires at" in rotated.stderr and rotated.stdout.splitlines()[-1].startswith("value ")
