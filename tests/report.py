"""Summarizes a run of tests/run.sh: report.py RESULTS TIER.

RESULTS holds the steps' times, the runners' JUnit files and logs, the Rust tests that skipped themselves, and what the selection left out.
Exits with status 1 if a test failed, or if one was skipped although TIER is `all`.
"""

import re
import sys
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree

SLOWEST = 20
SLOW_TIER = "slow tier"


@dataclass
class Case:
    name: str
    seconds: float
    has_failed: bool
    skip_reason: str | None


def read_cases(results: Path, runner: str) -> list[Case]:
    cases: dict[str, Case] = {}
    for path in sorted(results.glob(f"{runner}-*.xml")):
        for element in ElementTree.parse(path).iter("testcase"):
            name = f"{element.get('classname')} {element.get('name')}".strip()
            skipped = element.find("skipped")
            has_failed = element.find("failure") is not None or element.find("error") is not None
            # pytest lists a test twice if its teardown fails too.
            case = cases.setdefault(name, Case(name, 0, False, None if skipped is None else skipped.get("message", "")))
            case.seconds += float(element.get("time", 0))
            case.has_failed |= has_failed
    return list(cases.values())


def count_ignored(results: Path) -> int:
    """Returns the number of Rust tests that nextest left out, which its JUnit file lacks."""
    logs = "".join(path.read_text(errors="replace") for path in results.glob("rust-*.log"))
    return sum(map(int, re.findall(r"^ +Summary \[.* (\d+) skipped$", logs, re.MULTILINE)))


def print_slowest(title: str, cases: list[Case]) -> None:
    if len(cases) > SLOWEST:
        print(f"\nSlowest {title}, with their fixtures:")
        for case in sorted(cases, key=lambda case: -case.seconds)[:SLOWEST]:
            print(f"{case.seconds:7.1f} s  {case.name}")


def print_slowest_files(cases: list[Case]) -> None:
    seconds: dict[str, float] = defaultdict(float)
    for case in cases:
        module = case.name.partition(" ")[0]
        seconds[module.replace(".", "/") + ".py"] += case.seconds
    print_slowest("files of client tests", [Case(name, total, False, None) for name, total in seconds.items()])


def print_times(results: Path) -> None:
    print(f"\n{'wall':>9} {'CPU':>9}")
    for line in (results / "times").read_text().splitlines():
        wall, cpu, name = line.split(" ", 2)
        print(f"{wall:>7} s {cpu:>7} s  {name}")


def print_left_out(results: Path) -> None:
    path = results / "left-out"
    if path.exists():
        rust_tests, client_files = path.read_text().split()
        print(f"This selection left out {rust_tests} Rust tests of the quick tier, and {client_files} files of client tests.")
        print("`tests/run.sh --rest` runs those, `--full` the whole quick tier, and `--all` the slow tier too.")


def main(results: Path, tier: str) -> bool:
    rust, clients = read_cases(results, "rust"), read_cases(results, "clients")
    print_slowest("Rust tests", rust)
    print_slowest("client tests", clients)
    print_slowest_files(clients)
    print_times(results)
    cases = rust + clients
    if not cases:
        return True

    print()
    # Nextest counts these as passed.
    skips = [line for path in results.glob("rust-*.skips") for line in path.read_text().splitlines()]
    returned_early = {line.split(":")[0]: line for line in skips}
    missing = [f"SKIPPED {case.name}: {case.skip_reason}" for case in cases if case.skip_reason not in (None, SLOW_TIER)]
    missing += returned_early.values()
    failed = [f"FAILED {case.name}" for case in cases if case.has_failed]
    for line in sorted(missing) + failed:
        print(line)
    left_out = sum(case.skip_reason == SLOW_TIER for case in cases) + (count_ignored(results) if tier == "quick" else 0)
    passed = sum(not case.has_failed and case.skip_reason is None for case in cases) - len(returned_early)
    is_incomplete = tier == "all" and bool(missing)
    if is_incomplete:
        print("tests/run.sh --all fails if a test is skipped")
    print_left_out(results)
    print(f"Skipped: {len(missing)} for lack of a tool or privilege, {left_out} in the slow tier or not selected.")
    print(f"{passed} passed, {len(failed)} failed, {len(missing) + left_out} skipped")
    return not failed and not is_incomplete


if __name__ == "__main__":
    sys.exit(0 if main(Path(sys.argv[1]), sys.argv[2]) else 1)
