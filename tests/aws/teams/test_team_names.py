"""One owner takes a name of every kind, and the others then define that name and refer to it.

The kinds come from the CLI, so a new kind fails here until it has a case.
"""

import itertools

import pytest
from files_support import document, rest_api, write
from harness import archive
from ownership_support import Caller, calls_function, function

pytest.importorskip("admin_grpc")

from reference_cases import DOCUMENT_CASES, LATE
from reference_lab import RESERVED, TARGETS, start_lab
from reference_stack_cases import STACK_CASES

# The references that a write resolves. test_team_reference_matrix.py follows each of them further.
CASES = [case for case in DOCUMENT_CASES if case.binding is not LATE] + [case for case in STACK_CASES if case.fields == "Template.ImportValue"]


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with start_lab(tmp_path_factory.mktemp("names")) as running:
        yield running


def take(lab, holder, name, reserved=frozenset()):
    """Returns the new objects by kind. Only the `reserved` kinds may be rejected."""
    taken = {}
    for kind in lab.kinds:
        if created := holder.define(kind, name):
            taken[kind] = created
        else:
            # Members cannot choose a bucket's name.
            assert kind in reserved or (kind == "bucket" and holder.team), (kind, holder.last_error)
    return taken


def assert_isolated(lab, holder, taken):
    """Checks that no other owner can use or change the objects that `holder` has taken."""
    for owner, (kind, target) in itertools.product(lab.others(holder), taken.items()):
        for case in (one for one in CASES if one.target == kind):
            assert not case.refer(owner, target, lab.new_name()), (owner.name, case.id)
        # These names need not be unique, so the owner gets an object of its own.
        is_repeatable = kind in ("api", "key", "plan")
        before = lab.admin.ok("Teams/ListObjects", {"pageSize": 500, "kind": kind})["objects"]
        assert bool(owner.define(kind, target.name)) == is_repeatable, (owner.name, kind, owner.last_error)
        added = [one for one in lab.admin.ok("Teams/ListObjects", {"pageSize": 500, "kind": kind})["objects"] if one not in before]
        assert [one.get("team") for one in added] == [owner.team] * is_repeatable, (owner.name, kind)


@pytest.mark.parametrize("first", ["shop", "platform"])
def test_a_name_selects_only_the_objects_of_its_owner(lab, first):
    assert set(lab.kinds) <= set(TARGETS)
    holder = getattr(lab, first)
    taken = take(lab, holder, lab.new_name())
    assert_isolated(lab, holder, taken)
    # Other owners now have APIs, keys and plans of the same name.
    for case in (one for one in CASES if one.target in taken):
        assert case.refer(holder, taken[case.target], lab.new_name()), (case.id, holder.last_error)


@pytest.mark.slow
def test_a_deleted_name_does_not_lead_its_former_owner_to_the_next_one(lab):
    for created in take(lab, lab.platform, "deleted").values():
        assert lab.platform.delete(created), lab.platform.last_error
    assert_isolated(lab, lab.shop, take(lab, lab.shop, "deleted", RESERVED))


def test_a_name_that_a_restore_frees_does_not_either(lab):
    backup = lab.nodes.directory / "backup"
    lab.nodes.cli("cluster", "backup", backup)
    take(lab, lab.bank, "restored")
    lab.nodes.cli("cluster", "restore", backup, "--yes")
    assert_isolated(lab, lab.shop, take(lab, lab.shop, "restored", RESERVED))


def test_the_platform_applies_a_teams_files_with_the_team_flag(lab):
    admin, directory = Caller(lab.nodes), lab.nodes.directory
    (directory / "code.zip").write_bytes(archive({"index.js": "// for the team"}))
    files = [function("flagged", code={"path": "code.zip"}), rest_api("flagged", calls_function("flagged"))]
    assert admin.run("diff", "-f", write(directory, *files), "--team", "shop").returncode == 1
    assert admin.apply_in("shop", *files) == ["created"] * 2
    assert admin.run("diff", "-f", write(directory, *files), "--team", "shop").returncode == 0
    assert admin.cli("get", "Function", "flagged", "--team", "shop")["items"]
    assert "there is no Function" in admin.failure("get", "Function", "flagged", "--team", "bank")
    assert "pass --team shop" in admin.rejection(files[0])
    assert "team typo does not exist" in admin.failure("get", "Function", "--team", "typo").replace("`", "")
    assert lab.bank.grpc.call("Config/Export", {"kind": "Function", "team": "shop"}).code == "PERMISSION_DENIED"


def test_an_assigned_object_applies_with_a_warning_until_the_team_renames_it(lab):
    admin = Caller(lab.nodes)
    admin.apply(document("ApiKey", "assigned"))
    key = admin.cli("team", "assign", "shop", "key/assigned")["items"][0]["id"]
    result = admin.cli("apply", "-f", write(lab.nodes.directory, document("ApiKey", "assigned", description="new")))
    assert [item["id"] for item in result["items"]] == [key] and "belongs to team shop" in str(result["diagnostics"])
    patch = {"target": {"kind": "KIND_API_KEY", "ids": [key]}, "operations": [{"op": "replace", "path": "/name", "value": "wanted"}]}
    lab.shop.grpc.ok("Config/Change", {"operations": [{"patch": patch}]})
    assert admin.apply(document("ApiKey", "wanted")) == ["created"]
