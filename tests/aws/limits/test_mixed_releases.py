"""Limits hold at feature level 4, with one data node of release 0.4.0, one of this release, and a leader of either."""

import os
import time
from pathlib import Path

import pytest
from limit_support import (
    BOTH_NODES,
    LimitedApi,
    assert_one_bucket,
    control_plane_killed,
    throttled_at,
    wait_until_shared,
)
from production_cluster import start_production

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("leader", ["released", "current"])
def test_limits_hold_beside_nodes_of_release_0_4_0(tmp_path, moto_url, addon_env, leader):
    released = Path(os.environ.get("SLUICE_CACHE", ""), "release-0.4.0")
    if not (released / "sluice-control").exists():
        pytest.skip("release 0.4.0 is not built; tests/run.sh --all builds it")
    with start_production(tmp_path, moto_url, addon_env, released) as cluster:
        api = LimitedApi(cluster)
        cluster.machines[0].install()
        cluster.restart("data", 0)
        with control_plane_killed(cluster):
            for machine in cluster.machines:
                machine.install(released if leader == "released" else None)
        wait_until_shared(cluster)

        assert api.client("--quota=60/month", "--quota-on-unavailable=deny").exhaust_quota() == 60
        for isolation in ("share", "closed"):
            assert_one_bucket(api, f"--on-isolation={isolation}")
        # Either node gets more than its equal share while the other is idle.
        valid = api.client("--rate=20", "--burst=20")
        for node in BOTH_NODES:
            assert throttled_at(valid.steady([node], rate=16, seconds=5)) == [], node

        metered = api.client("--quota=100/month")
        within_shares = api.client("--rate=20", "--burst=20")
        with within_shares.in_background(BOTH_NODES, rate=12) as outcomes:
            cluster.change_leader()
            wait_until_shared(cluster)
            with control_plane_killed(cluster):
                for node in BOTH_NODES:
                    assert [metered.send(node).error for _ in range(6)] == [None] * 5 + ["Too Many Requests"], node
            metered.wait_until_counted(10)
            time.sleep(3)
        assert throttled_at(outcomes) == []
        assert cluster.cli("cluster", "status")["level"] == 4

        if leader == "current":
            assert throttled_at(valid.steady([0], rate=16, seconds=2)) == []
            with cluster.killed("data", 0):
                assert throttled_at(valid.steady([1], rate=16, seconds=5)) == []
