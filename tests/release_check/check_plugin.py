"""The pytest plugin of the release check: lists the tests by file, and reports those that pass."""

import json
from collections import defaultdict
from pathlib import Path

import pytest
from check_records import Recorder, Run


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--list-to", type=Path, help="write the selected tests' IDs to this JSON file")
    parser.addoption("--record-step", help="record the files that pass as units of this step")
    parser.addoption("--results", type=Path, help="the directory with the state of the release check")


def pytest_configure(config: pytest.Config) -> None:
    if path := config.getoption("--list-to"):
        config.pluginmanager.register(Lister(path))
    # xdist's controller gets the reports of all workers.
    step = config.getoption("--record-step")
    if step and not hasattr(config, "workerinput"):
        run = Run(config.getoption("--results"))
        config.pluginmanager.register(Reporter(Recorder(run, step)))


class Lister:
    def __init__(self, path: Path) -> None:
        self.path = path
        self.ids: list[str] = []

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        # A file that is skipped or broken as a whole has no tests. This ID never passes, so the file is not overlooked.
        if not report.passed:
            self.ids.append(f"{report.nodeid}::(not collected)")

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        tests = defaultdict(list)
        for test in self.ids + [item.nodeid for item in session.items]:
            tests["tests/aws/" + test.partition("::")[0]].append(test)
        self.path.write_text(json.dumps(tests))


class Reporter:
    def __init__(self, recorder: Recorder) -> None:
        self.recorder = recorder
        self.called: set[str] = set()
        self.unsuccessful: set[str] = set()

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        test = report.nodeid
        if not report.passed:
            self.unsuccessful.add(test)
        elif report.when == "call":
            self.called.add(test)
        elif report.when == "teardown" and test in self.called and test not in self.unsuccessful:
            self.recorder.passed(test)
