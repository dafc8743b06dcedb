"""Reads cargo-nextest's list of tests and its progress, for the release check."""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

from check_records import Recorder

CLUSTER_TESTS = "sluice-e2e::e2e"
# A test that passes but leaves a pipe open has the status LEAK.
PASSED = re.compile(r" {8}(?:PASS|LEAK) \[[^]]*\] \([^)]*\) (.+)\n?")


def tests_by_unit(listing: dict[str, Any], root: Path) -> dict[str, list[str]]:
    """Groups the selected tests by crate. The cluster tests take long, so they are grouped by file."""
    tests = defaultdict(list)
    for program, suite in listing["rust-suites"].items():
        crate = Path(suite["cwd"]).resolve().relative_to(root.resolve())
        for name, case in suite["testcases"].items():
            if case["filter-match"]["status"] != "matches":
                continue
            file = crate / "tests" / f"{name.partition('::')[0]}.rs"
            unit = file if program == CLUSTER_TESTS and (root / file).exists() else crate
            tests[str(unit)].append(f"{program} {name}")
    return tests


def filterset(units: Iterable[str], tests: dict[str, list[str]]) -> str:
    """Returns the expression that selects the tests of `units`."""
    terms = set()
    for unit in units:
        if unit.endswith(".rs"):
            terms.add(f"(binary_id(={CLUSTER_TESTS}) & test(/^{Path(unit).stem}::/))")
        else:
            terms |= {f"binary_id(={test.partition(' ')[0]})" for test in tests[unit]}
    return " | ".join(sorted(terms))


def follow(lines: Iterable[str], recorder: Recorder, skips: Path) -> Iterator[str]:
    """Yields the lines of nextest's output, and reports the tests that pass.

    A test that skips itself appends to `skips`, and then counts as passed. That line does not identify the test, so nothing later is
    reported.
    """
    for line in lines:
        passed = PASSED.fullmatch(line)
        if passed and skips.stat().st_size == 0:
            recorder.passed(passed[1])
        yield line
