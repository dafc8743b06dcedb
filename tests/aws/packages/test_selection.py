"""`tests/run.sh` runs a selection of the quick tier, and `--rest` exactly the other tests."""

import shutil

import pytest
from miniature_repository import MiniatureRepository
from paths import ROOT


def test_the_selection_and_the_rest_run_each_quick_test_once(tmp_path):
    if not shutil.which("cargo-nextest"):
        pytest.skip("cargo-nextest is not installed; tests/run.sh --full installs it")
    repository = MiniatureRepository(tmp_path)
    repository.environment |= {"PROGRAMS": "/target/debug/", "SLUICE_SIM_FROM": "1"}
    output = repository.run(status=1, keys="fail")
    selected = repository.ran()
    assert selected == ["keys", "quotas", "timed", "unit"]
    assert "left out 2 Rust tests of the quick tier, and 3 files of client tests" in output
    repository.run("--rest")
    rest = repository.ran()
    repository.run("--full")
    assert sorted(selected + rest) == repository.ran()


def test_the_selection_has_a_file_of_every_subject():
    lines = (ROOT / "tests/selection/clients.txt").read_text().splitlines()
    selected = {line.partition("/")[0] for line in lines if not line.startswith("#")}
    assert selected == {file.parent.name for file in (ROOT / "tests/aws").glob("*/test_*.py")}
