"""Applies random changes on both sides between runs of `sluice migrate aws`, and interrupts some runs.

Real requests check that a valid key never loses access, and that a key which was deleted on AWS always does.
`MIGRATION_SEEDS=7..9` selects the seeds 7 and 8. A seed fixes the changes and interruptions, but not the generated IDs.
"""

import contextlib
import itertools
import os
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from migration_pair import migration_pair, reset, start_source
from migration_scenario import STAGES, Expectation, Scenario

MIGRATION_SEEDS = os.environ.get("MIGRATION_SEEDS")
SEEDS = range(*map(int, (MIGRATION_SEEDS or "1..7").split("..")))
QUICK_SEED = 1
RUNS = ["complete", "complete", "overwrite", "killed", "killed", "unreadable"]


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    with start_source(tmp_path_factory.mktemp("source")) as running:
        yield running


@contextlib.contextmanager
def traffic(scenario, grants):
    """Sends requests that must succeed, also while the data node applies a change."""
    is_done = threading.Event()

    def send():
        for grant in itertools.cycle(grants):
            assert scenario.served([grant]), f"a valid key lost access: {grant}"
            if is_done.wait(0.05):
                return

    with ThreadPoolExecutor() as pool:
        sender = pool.submit(send)
        try:
            yield
        finally:
            is_done.set()
    sender.result()


def check_run(scenario, kind, has_dry_run=False):
    pair = scenario.pair
    expected = Expectation(scenario)
    flags = ["--overwrite"] if kind == "overwrite" else []
    writes_max = scenario.random.randint(1, 4) if kind == "killed" else None
    if kind == "unreadable":
        paths = ["/apikeys", "/usageplans", f"/restapis/{pair.aws.api_id}/stages", *(f"/usageplans/{plan}/keys" for plan in expected.aws.stages)]
        pair.proxy.edits[scenario.random.choice(paths)] = 403
    print("run", kind, writes_max, pair.proxy.edits)
    planned = pair.dry_run(*flags) if has_dry_run and kind != "killed" else None
    with traffic(scenario, expected.valid):
        report = pair.run_in_steps(*flags, after_write=expected.check_step, writes_max=writes_max)
    pair.proxy.edits.clear()
    if report is None:
        return
    print("  status", report.status, [(one["at"], one["code"]) for one in report.diagnostics])
    assert report.status in ([1] if kind == "unreadable" else [0, 1]), report.text
    assert not planned or (planned.status, planned.effects) == (report.status, report.effects), planned.text + report.text
    if kind != "unreadable":
        expected.check_end(report)


@pytest.mark.parametrize("seed", [pytest.param(seed, marks=[] if seed == QUICK_SEED or MIGRATION_SEEDS else [pytest.mark.slow]) for seed in SEEDS])
def test_valid_keys_retain_access_and_deleted_keys_lose_it(source, cluster, seed):
    with migration_pair(source, reset(cluster), STAGES) as pair:
        scenario = Scenario(pair, seed)
        check_run(scenario, "killed" if seed % 4 == 0 else "complete")
        kinds = ["killed"] if seed == QUICK_SEED else scenario.random.sample(RUNS, len(RUNS))
        for kind in [*kinds, "complete"]:
            # With every third seed only AWS changes, so each complete run must succeed and copy all access.
            for side in [pair.aws] * scenario.random.randint(2, 4) + [pair.local] * (seed % 3):
                scenario.change(side)
            check_run(scenario, kind, has_dry_run=seed != QUICK_SEED and scenario.random.random() < 0.4)
