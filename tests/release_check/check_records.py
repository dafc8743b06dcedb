"""Records the passes of the release check in the cache, each under a hash of its unit's inputs.

A unit is recorded only when every test that its runner listed has passed, and no input has changed since the run began.
"""

import hashlib
import json
from dataclasses import asdict, dataclass
from pathlib import Path

from check_inputs import Inputs, Unit, describe_tools, file_digest, list_files


def touch_if_backdated(path: Path) -> None:
    """`mv`, `cp -p` and `tar` can give new content an old modification time, and cargo would then not compile it."""
    status = path.stat()
    # An editor's write and rename are less than a second apart.
    if status.st_ctime - status.st_mtime > 1:
        path.touch()


@dataclass
class PlannedUnit:
    path: str
    key: str
    # The IDs of the tests that must pass.
    tests: list[str]
    is_reused: bool


class Run:
    """One run of the check. Its processes share their state through the directory `results`."""

    def __init__(self, results: Path) -> None:
        self.results = results
        state = json.loads((results / "start.json").read_text())
        self.root = Path(state["root"])
        self.passes = Path(state["passes"])
        self.files: dict[str, list[int]] = state["files"]
        self.digests: dict[str, str] = state["digests"]
        self.tools: dict[str, list[str]] = state["tools"]
        self.inputs = Inputs(self.root, self.files)

    @classmethod
    def start(cls, results: Path, root: Path, passes: Path) -> "Run":
        """Reads the state of the repository. Call it before any build, so that no program is older than its recorded sources."""
        for name in list_files(root):
            touch_if_backdated(root / name)
        files = list_files(root)
        digests = {name: file_digest(root / name) for name in files}
        state = {"root": str(root), "passes": str(passes), "files": files, "digests": digests, "tools": describe_tools()}
        (results / "start.json").write_text(json.dumps(state))
        return cls(results)

    def key(self, unit: Unit) -> str:
        tools = self.tools["build"] + ([] if unit.step == "packages" else self.tools["tests"])
        files = [(name, self.digests[name]) for name in sorted(self.inputs.of(unit))]
        return hashlib.sha256(json.dumps([unit.step, unit.path, tools, files]).encode()).hexdigest()

    def plan(self, step: str, tests: dict[str, list[str]]) -> list[str]:
        """Returns the units that must run, among those of `tests`, which has the test IDs by unit."""
        units = []
        for path, ids in sorted(tests.items()):
            key = self.key(Unit(step, path))
            units.append(PlannedUnit(path, key, ids, (self.passes / step / key).exists()))
        (self.results / f"plan-{step}.json").write_text(json.dumps([asdict(unit) for unit in units]))
        return [unit.path for unit in units if not unit.is_reused]

    def planned(self, step: str) -> list[PlannedUnit]:
        path = self.results / f"plan-{step}.json"
        return [PlannedUnit(**unit) for unit in json.loads(path.read_text())] if path.exists() else []

    def record(self, step: str, unit: PlannedUnit) -> None:
        changed = self.changed_files()
        if changed and changed & Inputs(self.root, changed | self.files.keys()).of(Unit(step, unit.path)):
            return
        (self.passes / step).mkdir(parents=True, exist_ok=True)
        (self.passes / step / unit.key).write_text(f"{unit.path}\n")

    def runner_failed(self, step: str) -> None:
        """Revokes the step's new records if no unit accounts for the failure, which then occurred outside the tests."""
        units = [unit for unit in self.planned(step) if not unit.is_reused]
        if all(self.has_passed(step, unit) for unit in units):
            for unit in units:
                (self.passes / step / unit.key).unlink()

    def has_passed(self, step: str, unit: PlannedUnit) -> bool:
        return (self.passes / step / unit.key).exists()

    def changed_files(self) -> set[str]:
        """Returns the files that were written, added or removed since the run began."""
        now = list_files(self.root)
        return {name for name in now.keys() | self.files.keys() if now.get(name) != self.files.get(name)}


class Recorder:
    """Records each unit of a step as soon as its last test has passed, so that an interruption loses little."""

    def __init__(self, run: Run, step: str) -> None:
        self.run = run
        self.step = step
        units = [unit for unit in run.planned(step) if not unit.is_reused]
        self.unit_of = {test: unit for unit in units for test in unit.tests}
        self.remaining = {unit.path: set(unit.tests) for unit in units}

    def passed(self, test: str) -> None:
        unit = self.unit_of.get(test)
        if unit is None:
            return
        self.remaining[unit.path].discard(test)
        if not self.remaining[unit.path]:
            self.run.record(self.step, unit)
