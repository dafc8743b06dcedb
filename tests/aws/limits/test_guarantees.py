"""The guarantees of limits.md hold for a team's plans on a production cluster. The manual cites these tests by name."""

import contextlib
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from daemons import Node
from harness import eventually
from limit_support import (
    BOTH_NODES,
    LEASE_TIME,
    OVERDRAFT_WAIT,
    LimitedApi,
    admitted,
    assert_one_bucket,
    control_plane_killed,
    control_plane_paused,
    data_file,
    paused,
    throttled_at,
    wait_until_shared,
)
from production_cluster import start_production

each_outage = pytest.mark.parametrize("outage", [control_plane_killed, control_plane_paused])


@pytest.fixture
def api(production):
    yield LimitedApi(production)
    production.leader()
    wait_until_shared(production)
    wait_for_presences(production, ["serving"] * 2)


@pytest.fixture
def own_cluster(tmp_path, moto_url, addon_env):
    """A production cluster for one test, with the default Raft timing. The shared one has slower elections."""
    with start_production(tmp_path, moto_url, addon_env, raft_timing="") as cluster:
        yield cluster


def wait_for_presences(cluster, expected):
    def are_recorded():
        assert sorted(str(node["presence"]) for node in cluster.cli("node", "list", "--role", "data")["items"]) == expected

    eventually(are_recorded, timeout=60)


@pytest.mark.slow
@pytest.mark.timed
@pytest.mark.parametrize("isolation", ["share", "closed"])
def test_a_rate_limit_is_one_bucket(api, isolation):
    assert_one_bucket(api, f"--on-isolation={isolation}")


def test_a_dead_data_node_costs_a_valid_client_nothing(production, api):
    client = api.client("--rate=20", "--burst=20")
    assert throttled_at(client.steady([1], rate=16, seconds=2)) == []
    with production.killed("data", 1):
        assert throttled_at(client.steady([0], rate=16, seconds=5)) == []


@pytest.mark.slow
def test_a_silent_data_node_costs_a_valid_client_nothing_after_one_lease_time(production, api):
    client = api.client("--rate=10", "--burst=10")
    assert throttled_at(client.steady([1], rate=8, seconds=3)) == []
    with paused(production, "data", 1):
        throttled = throttled_at(client.steady([0], rate=8, seconds=15))
    print(f"throttled at {throttled}")
    assert max(throttled, default=0) <= LEASE_TIME


@pytest.mark.slow
def test_departed_data_nodes_cost_nothing_after_a_restart_of_all_control_nodes(own_cluster, tmp_path):
    client = LimitedApi(own_cluster).client("--rate=10", "--burst=10")
    with contextlib.ExitStack() as stack:
        for number, ending in enumerate([signal.SIGTERM, signal.SIGTERM, signal.SIGKILL]):
            token = tmp_path / f"join-{number}.token"
            token.write_text(own_cluster.cli("cluster", "token", "create", "--role", "data")["token"])
            node = Node(stack, tmp_path / f"data-{number}", "data", "--cores=1", "--drain-delay=0s")
            node.start("--join", own_cluster.ready["admin"][0], "--join-token-file", token).wait_until_ready()
            wait_for_presences(own_cluster, ["serving"] * 3 + ["stopped"] * number)
            node.process.send_signal(ending)
            node.process.wait(60)
    own_cluster.machines[1].services["data"].stop(signal.SIGKILL)
    wait_for_presences(own_cluster, ["missing", "missing", "serving", "stopped", "stopped"])
    wait_until_shared(own_cluster, [0])

    with client.in_background([0], rate=8) as outcomes:
        for _ in range(2):
            with control_plane_killed(own_cluster):
                pass
            time.sleep(LEASE_TIME + 2)
            wait_until_shared(own_cluster, [0])
    print(f"{admitted(outcomes)} of {len(outcomes)} admitted")
    assert throttled_at(outcomes) == []

    # Now no process remembers the departures, so the leader has only the replicated records.
    with control_plane_killed(own_cluster), own_cluster.killed("data", 0):
        pass
    assert throttled_at(client.steady([0], rate=8, seconds=12)) == []


@pytest.mark.slow
@each_outage
def test_an_outage_does_not_throttle_a_client_within_its_shares(production, api, outage):
    busy = api.client("--rate=10", "--burst=10")
    idle = api.client("--rate=10", "--burst=10")
    with busy.in_background(BOTH_NODES, rate=8) as outcomes:
        time.sleep(2)
        with outage(production):
            assert throttled_at(idle.steady(BOTH_NODES, rate=8, seconds=10)) == []
        wait_until_shared(production)
        assert throttled_at(idle.steady(BOTH_NODES, rate=8, seconds=4)) == []
    assert throttled_at(outcomes) == []


def spend_quota_during(fault, api):
    """Sends each node more than a quota of 20 at once. Returns the number admitted in the end, and the seconds without a leader."""
    client = api.client("--quota=20/month")
    # Only a leader can admit this client, so its responses show when the fault has ended.
    probe = api.client("--quota=1000/month", "--quota-on-unavailable=deny")
    with ThreadPoolExecutor(52) as pool:
        started = time.monotonic()
        with fault:
            probes = [pool.submit(probe.send, node) for node in BOTH_NODES]
            time.sleep(0.1)
            pending = [pool.submit(client.send, node) for node in BOTH_NODES * 25]
    total = admitted(future.result() for future in pending) + client.exhaust_quota()
    client.wait_until_counted(total)
    return total, max(future.result().received for future in probes) - started


@pytest.mark.slow
@pytest.mark.timed
def test_a_quota_is_exact_through_an_election_or_a_pause(own_cluster):
    api = LimitedApi(own_cluster)

    @contextlib.contextmanager
    def pause(leader):
        with paused(own_cluster, "control", leader):
            end = time.monotonic() + 0.9
            yield
            time.sleep(max(0, end - time.monotonic()))

    @contextlib.contextmanager
    def election(leader):
        with own_cluster.killed("control", leader):
            yield
            own_cluster.leader()

    for fault in [pause, election] * 2:
        # A split vote or a busy machine can turn the fault into an outage, for which the overdraft's limit applies.
        for _ in range(5):
            total, seconds = spend_quota_during(fault(own_cluster.leader()), api)
            print(f"{fault.__name__} of {seconds:.1f} s: {total} admitted")
            if total == 20 or seconds < OVERDRAFT_WAIT:
                break
            assert 20 <= total <= 22
        assert total == 20


@pytest.mark.slow
@each_outage
def test_each_node_serves_its_overdraft_in_an_outage(production, api, outage):
    client = api.client("--quota=100/month")
    strict = api.client("--quota=100/month", "--quota-on-unavailable=deny")
    with outage(production):
        for node in BOTH_NODES:
            assert [client.send(node).error for _ in range(6)] == [None] * 5 + ["Too Many Requests"]
            assert strict.send(node).error == "Too Many Requests"
    client.wait_until_counted(10)
    assert client.exhaust_quota() == 90


@pytest.mark.slow
def test_a_crash_costs_a_key_a_few_seconds_of_its_traffic(production, api):
    client = api.client("--quota=10000/month")
    crashes = 5
    rate = 4
    served = 0
    for _ in range(crashes):
        served += admitted(client.steady([0], rate, seconds=3))
        with production.killed("data", 0):
            pass
        wait_until_shared(production)
    assert served == 60

    def settled_loss():
        holders = api.member.cli("plan", "get", client.plan, "--live")["items"]
        assert not [holder for holder in holders if holder["node"] != "(nobody)" and holder["credits"]]
        return client.usage("used") + client.usage("lost") - served

    loss = eventually(settled_loss)
    print(f"{crashes} crashes cost {loss} requests")
    # The reserve is 5 s of a rate that the node can only estimate.
    assert 0 <= loss <= crashes * rate * 7


@pytest.mark.slow
@each_outage
def test_a_spent_quota_gets_limit_exceeded_on_every_node_in_an_outage(production, api, outage):
    client = api.client("--quota=20/month")
    marker = api.client("--quota=1/month")
    assert client.exhaust_quota([0]) == 20
    client.wait_until_counted(20)
    # The client may already be listed as nearly spent. A list with this later key shows it as spent.
    assert marker.exhaust_quota([0]) == 1

    def is_saved():
        file = data_file(production, 1, "quotas.nearly-spent")
        assert file.exists() and marker.key["id"].encode() in file.read_bytes()

    eventually(is_saved)
    with outage(production):
        outcomes = [client.send(node) for node in BOTH_NODES]
        with production.killed("data", 1):
            pass
        outcomes.append(client.send(1))
    slowest = max(outcome.received - outcome.sent for outcome in outcomes)
    print(f"slowest response {slowest:.2f} s")
    assert [outcome.error for outcome in outcomes] == ["Limit Exceeded"] * 3
    assert slowest < OVERDRAFT_WAIT


@pytest.mark.slow
def test_a_damaged_node_count_throttles_no_valid_client_in_an_outage(production, api):
    client = api.client("--rate=100", "--burst=100")
    with control_plane_killed(production):
        for content in (b"", b"\0\xff", b"4294967295\n"):
            with production.killed("data", 0):
                data_file(production, 0, "limits.nodes").write_bytes(content)
            assert throttled_at(client.steady([0], rate=10, seconds=4)) == [], content
