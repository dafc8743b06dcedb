"""The records of the release check, for steps.sh: main.py RESULTS COMMAND ARGUMENT...

start PASSES                 reads the repository's state; records are in the directory PASSES
plan STEP RUNNER             prints what must run, or nothing. RUNNER is `nextest` or `pytest` with RESULTS/listing.json, or `command`
follow STEP                  copies nextest's output, and records the units that pass
pass STEP                    records a step that is one command
fail STEP                    reports that the runner has failed
summary STEP...              prints the state of the steps, and fails unless all their units have passed
"""

import json
import os
import sys
from pathlib import Path

import check_nextest
from check_records import Recorder, Run

ROOT = Path(__file__).resolve().parents[2]


def plan(run: Run, step: str, runner: str) -> list[str]:
    """Returns the runner's arguments that select the units without a pass."""
    if runner == "command":
        return [step for _ in run.plan(step, {"": []})]
    listing = json.loads((run.results / "listing.json").read_text())
    if runner == "pytest":
        return run.plan(step, listing)
    tests = check_nextest.tests_by_unit(listing, run.root)
    pending = run.plan(step, tests)
    return [check_nextest.filterset(pending, tests)] if pending else []


def summarize(run: Run, steps: list[str]) -> bool:
    print(f"\n{'reused':>7} {'passed':>7} {'missing':>7}  units of the step")
    problems = []
    for step in steps:
        units = run.planned(step)
        missing = [unit.path for unit in units if not run.has_passed(step, unit)]
        reused = sum(unit.is_reused for unit in units)
        print(f"{reused:7} {len(units) - reused - len(missing):7} {len(missing):7}  {step}")
        problems += [f"no pass: {step} {path}".strip() for path in missing]
        if not units:
            problems.append(f"no pass: {step} did not start, or has no tests")
    problems += [f"changed during the run: {name}" for name in sorted(run.changed_files())]
    for problem in problems:
        print(problem)
    return not problems


def main(results: Path, arguments: list[str]) -> bool:
    match arguments:
        case ["start", passes]:
            Run.start(results, ROOT, Path(passes))
        case ["plan", step, runner]:
            for argument in plan(Run(results), step, runner):
                print(argument)
        case ["follow", step]:
            sys.stdin.reconfigure(errors="replace")
            for line in check_nextest.follow(sys.stdin, Recorder(Run(results), step), Path(os.environ["SLUICE_SKIPS"])):
                print(line, end="", flush=True)
        case ["pass", step]:
            run = Run(results)
            run.record(step, run.planned(step)[0])
        case ["fail", step]:
            Run(results).runner_failed(step)
        case ["summary", *steps]:
            return summarize(Run(results), steps)
        case _:
            sys.exit(__doc__)
    return True


if __name__ == "__main__":
    sys.exit(0 if main(Path(sys.argv[1]), sys.argv[2:]) else 1)
