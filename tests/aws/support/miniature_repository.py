"""A tiny repository with the real tests/run.sh, cargo-nextest and pytest. Each of its tests and scripts logs that it ran."""

import os
import shutil
import subprocess

from paths import ROOT

COPIED = ["tests/run.sh", "tests/report.py", "tests/release_check", "tests/aws/pytest.ini"]

# Logs the name $1, and then acts as the file of that name in FAULTS specifies.
ACT = """echo "$1" >>"$RAN"
[ "$1" != random ] || echo "$SLUICE_SIM_FROM" >>"$RAN.seeds"
case "$(cat "$FAULTS/$1" 2>/dev/null)" in
    fail) exit 1 ;;
    skip) [ -z "${SLUICE_SKIPS:-}" ] || echo "SKIPPED $1: no tool" >>"$SLUICE_SKIPS"; exit 77 ;;
    edit) echo >>"$REPOSITORY/deploy/pets.yaml" ;;
    interrupt) kill -INT 0; sleep 5 ;;
esac
"""
PACKAGE = """#!/usr/bin/env bash
set -e
bash tests/act.sh packages
mkdir -p "$2/sluice-1/bin"
install /dev/null "$2/sluice-1/bin/sluice"
tar -czf "$2/sluice-1.tar.gz" -C "$2" sluice-1
"""
CLIENT_SUPPORT = """import os, subprocess, pytest
def act(name):
    status = subprocess.call(["bash", "../act.sh", name])
    if status == 77:
        pytest.skip("no tool")
    assert status == 0
"""
CONFTEST = """import os
def pytest_addoption(parser):
    parser.addoption("--skip-slow", action="store_true")
def pytest_sessionfinish(session):
    if os.path.exists(os.environ["FAULTS"] + "/session"):
        session.exitstatus = 1
"""
STAGES = """import os, pytest
from acting import act
@pytest.fixture
def server():
    yield
    act("teardown")
def test_first():
    assert os.environ.get("PROGRAMS", "/release-check/") in os.environ["SLUICE_BINARY"]
    act("stages")
def test_second(server):
    act("stages_2")
"""
KEYS = """import os, pytest
from acting import act
if os.path.exists(os.environ["FAULTS"] + "/import"):
    pytest.skip("no module", allow_module_level=True)
def test_keys():
    act("keys")
@pytest.mark.timed
def test_timed():
    act("timed")
"""


def rust_test(name, label):
    run = f'std::process::Command::new("bash").args(["../../tests/act.sh", "{label}"]).status().unwrap()'
    return f"#[test]\nfn {name}() {{ assert!(matches!({run}.code(), Some(0 | 77))); }}\n"


def manifest(name, targets=""):
    return f'[package]\nname = "{name}"\nversion = "0.1.0"\nedition = "2024"\n{targets}'


FILES = {
    ".gitignore": "__pycache__\n",
    "Cargo.toml": '[workspace]\nresolver = "3"\nmembers = ["common/core", "tests/e2e"]\n',
    "common/core/Cargo.toml": manifest("core-rules"),
    "common/core/src/lib.rs": rust_test("rule", "unit") + rust_test("thousands_of_seeds_hold", "random"),
    "deploy/docs/keys.md": "# Keys\n",
    "deploy/pets.yaml": "",
    "deploy/package.sh": PACKAGE,
    "deploy/toolchain.sh": 'export CARGO_TARGET_DIR="$SLUICE_CACHE/target"\nsluice_install_packages() { :; }\nsluice_rocksdb() { :; }\n'
    'sluice_require_node() { :; }\nsluice_build() { cargo build --quiet --locked "$@"; }\n',
    # The build of the next release names targets that only Sluice has.
    "tests/tools.sh": "sluice_slow_tools() { :; }\nsluice_released_programs() { :; }\n"
    "sluice_selection_tools() { :; }\nsluice_quick_tools() { :; }\n"
    'cargo() { [[ "$*" == *next-level* ]] || command cargo "$@"; }\n',
    "tests/act.sh": ACT,
    "tests/selection/rust.txt": "# A comment.\ntest(rule)\n| test(quota) # Another.\n",
    "tests/selection/clients.txt": "# A comment.\nrest_api/test_keys.py # Another.\n",
    "tests/nextest.toml": '[profile.default]\nfail-fast = false\nstatus-level = "pass"\n[profile.all]\n',
    "tests/semver.sh": "#!/usr/bin/env bash\nexec bash tests/act.sh interfaces\n",
    "tests/package/arm.sh": "#!/usr/bin/env bash\nexec bash tests/act.sh arm\n",
    "tests/soak/soak.py": 'import subprocess\nsubprocess.check_call(["bash", "tests/act.sh", "soak"])\n',
    "tests/e2e/Cargo.toml": manifest("sluice-e2e", 'autotests = false\n[[test]]\nname = "e2e"\npath = "tests/main.rs"\n'),
    "tests/e2e/tests/main.rs": "mod demo;\nmod kills;\nmod quotas;\n",
    "tests/e2e/tests/demo.rs": rust_test("the_demo_succeeds_and_shows_a_throttled_request", "demo"),
    "tests/e2e/tests/kills.rs": "#[ignore]\n" + rust_test("leader", "kills"),
    "tests/e2e/tests/quotas.rs": rust_test("quota", "quotas"),
    "tests/aws/support/acting.py": CLIENT_SUPPORT,
    "tests/aws/rest_api/test_stages.py": STAGES,
    "tests/aws/rest_api/test_keys.py": KEYS,
    "tests/aws/console/test_manual.py": 'from acting import act\ndef test_manual():\n    act("manual")\n',
    "tests/aws/console/test_console_monitoring.py": "",
    "tests/aws/conftest.py": CONFTEST,
}


class MiniatureRepository:
    def __init__(self, directory):
        self.root, self.faults, self.log = directory / "repository", directory / "faults", directory / "ran"
        self.faults.mkdir()
        for name, text in FILES.items():
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text(text)
            (self.root / name).chmod(0o755)
        for name in COPIED:
            copy = shutil.copytree if (ROOT / name).is_dir() else shutil.copy
            copy(ROOT / name, self.root / name)
        inherited = {name: value for name, value in os.environ.items() if not name.startswith(("PYTEST_", "RUSTC_", "TEST_"))}
        variables = {"SLUICE_CACHE": directory / "cache", "RAN": self.log, "FAULTS": self.faults, "REPOSITORY": self.root}
        self.environment = inherited | {name: str(path) for name, path in variables.items()}
        subprocess.run("git init -q && cargo generate-lockfile -q --offline", shell=True, cwd=self.root, check=True)

    def edit(self, name):
        with (self.root / name).open("a") as file:
            file.write("\n")

    def check(self, *arguments, status=0, **faults):
        """Runs `tests/run.sh --all`, and returns the names of what ran. Each keyword names a test or script, and its fault."""
        self.run("--all", *arguments, status=status, **faults)
        return set(self.ran())

    def ran(self):
        """Returns the name of each test and script of the last run, once for each time that it ran."""
        return sorted(self.log.read_text().split())

    def run(self, *arguments, status=0, **faults):
        """Runs `tests/run.sh`, and returns its output."""
        self.log.write_text("")
        for name, fault in faults.items():
            (self.faults / name).write_text(fault)
        # A background job ignores SIGINT, and its children would inherit that.
        command = ["env", "--default-signal=INT", "bash", "tests/run.sh", *arguments]
        # In a session of its own, so that the fault `interrupt` reaches no other process.
        options = {"capture_output": True, "text": True, "start_new_session": True, "timeout": 500}
        done = subprocess.run(command, cwd=self.root, env=self.environment, check=False, **options)
        for name in faults:
            (self.faults / name).unlink()
        assert done.returncode == status, done.stdout + done.stderr
        return done.stdout
