"""The units of the release check that depend on each kind of file in this repository."""

import re

import pytest
from check_inputs import RUST_TEST, Inputs, Unit, list_files
from paths import ROOT

UNITS = {
    "packages": Unit("packages"),
    "plan": Unit("computation", "control-plane/plan"),
    "cli": Unit("computation", "control-plane/cli"),
    "report": Unit("computation", "data-plane/report"),
    "parity": Unit("computation", "tests/parity"),
    "quotas": Unit("clusters", "tests/e2e/tests/caller_quotas.rs"),
    "web_apps": Unit("clusters", "tests/e2e/tests/web_apps.rs"),
    "stages": Unit("clients", "tests/aws/rest_api/test_stages.py"),
    "tutorial": Unit("clients", "tests/aws/clients/test_tutorial.py"),
    "manual": Unit("manual", "tests/aws/console/test_manual.py"),
    "soak": Unit("soak"),
    "interfaces": Unit("interfaces"),
}
TESTS = " ".join(UNITS.keys() - {"packages"})


@pytest.fixture(scope="module")
def inputs():
    return Inputs(ROOT, list_files(ROOT))


@pytest.mark.parametrize(
    ("path", "affected"),
    [
        ("data-plane/server/src/main.rs", f"packages {TESTS}"),
        ("Cargo.lock", f"packages {TESTS}"),
        ("deploy/package/runtimes.sh", f"packages {TESTS}"),
        ("tests/tools.sh", TESTS),
        ("tests/data/releases.txt", TESTS),
        ("tests/aws/rest_api/test_stages.py", "stages"),
        ("tests/aws/support/harness.py", "stages tutorial manual soak"),
        ("tests/aws/browser/browser.cjs", "stages tutorial manual soak"),
        ("tests/e2e/tests/caller_quotas.rs", "quotas interfaces"),
        ("tests/e2e/tests/metered_api.rs", "quotas interfaces"),
        ("tests/e2e/tests/main.rs", "quotas web_apps interfaces"),
        ("tests/e2e/tests/web_apps/reverse_proxy.rs", "web_apps interfaces"),
        ("data-plane/pipeline/tests/rig/mod.rs", "report interfaces"),
        ("tests/parity/Cargo.toml", "parity interfaces"),
        ("deploy/docs/benchmarks.md", "cli manual"),
        ("deploy/docs/aws-tutorial.md", "tutorial cli manual"),
        ("deploy/docs/web-apps.md", "web_apps cli manual"),
        # The production fixture runs this page's commands.
        ("deploy/docs/teams.md", "stages tutorial cli manual soak"),
    ],
    ids=lambda value: value if "." in value else "",
)
def test_a_file_is_an_input_of_the_units_that_can_depend_on_it(inputs, path, affected):
    assert {name for name, unit in UNITS.items() if path in inputs.of(unit)} == set(affected.split())
    assert path in inputs.of(Unit("computation", "tests/tidy"))


def test_the_test_of_the_packages_depends_on_the_pages_that_its_script_expects(inputs):
    assert "deploy/docs/README.md" in inputs.of(Unit("clients", "tests/aws/packages/test_packages.py"))


def test_a_new_kind_of_file_is_an_input_of_every_unit(inputs):
    extended = Inputs(ROOT, inputs.paths | {"rust-toolchain.toml"})
    assert all("rust-toolchain.toml" in extended.of(unit) for unit in UNITS.values())


def test_no_crate_depends_on_a_crate_that_counts_as_a_test():
    dependencies = re.findall(r'path = "([^"]+)"', (ROOT / "Cargo.toml").read_text())
    assert "tests/e2e" in dependencies
    assert [crate for crate in dependencies if RUST_TEST.fullmatch(f"{crate}/src/lib.rs")] == []


def test_no_program_includes_a_page_outside_the_consoles_manual(inputs):
    sources = [path for path in inputs.of(UNITS["packages"]) if path.endswith(".rs")]
    assert [path for path in sources if re.search(r'include_\w+!\(\s*"[^"]*\.md"', (ROOT / path).read_text())] == []


def test_a_file_depends_on_the_test_files_that_it_imports_indirectly(tmp_path):
    files = {"test_a.py": "from test_b import x", "test_b.py": "import test_c", "test_c.py": "", "test_d.py": ""}
    (tmp_path / "tests/aws/x").mkdir(parents=True)
    for name, text in files.items():
        (tmp_path / "tests/aws/x" / name).write_text(text)
    paths = {f"tests/aws/x/{name}" for name in files}
    assert Inputs(tmp_path, paths).of(Unit("clients", "tests/aws/x/test_a.py")) == paths - {"tests/aws/x/test_d.py"}
