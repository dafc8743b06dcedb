"""A leader that is away, slow or out of reach is not in the way of a valid request."""

import contextlib
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from availability_support import call, metric, start_backend, start_deployment
from caller_support import start_caller_api
from daemons import free_address
from harness import eventually, request


def wait_until_shared(*nodes):
    def are_shared():
        assert [metric(node, "sluice_limits_shared") for node in nodes] == [1] * len(nodes)

    eventually(are_shared, timeout=60)


def wait_until_served(node, api, key):
    def is_served():
        assert call(node, api, key).status == 200

    eventually(is_served)


@contextlib.contextmanager
def paused(process):
    process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        process.send_signal(signal.SIGCONT)


def test_an_idle_key_has_an_overdraft_across_a_restart_and_a_spent_one_has_none(tmp_path):
    with start_deployment(tmp_path) as cluster:
        first, second = (cluster.data_node().start().wait_until_ready() for _ in range(2))
        api = cluster.deploy("metered", needs_key=True)
        (strict,) = cluster.keys(api, "strict", ["strict"], "--quota", "100/month", "--quota-on-unavailable", "deny")
        idle, spent, probe = cluster.keys(api, "usual", ["idle", "spent", "probe"], "--quota", "100/month")
        for node in (first, second):
            wait_until_served(node, api, probe)
        cluster.cli("usage", "grant", "usual", "spent", "--remaining", "20")

        def is_saved():
            files = [node.directory / "quotas.nearly-spent" for node in (first, second)]
            assert all(file.exists() and key_id.encode() in file.read_bytes() for file in files)

        key_id = cluster.cli("key", "get", "spent")["id"]
        eventually(is_saved)
        with paused(cluster.nodes.processes[0]):
            assert [call(first, api, idle).status for _ in range(3)] == [200] * 3
            first.process.terminate()
            first.process.wait()
            first.start().wait_until_ready()
            assert [call(first, api, idle).status for _ in range(3)] == [200, 200, 429]
            assert [call(second, api, idle).status for _ in range(6)] == [200] * 5 + [429]
            assert [call(node, api, key).status for node in (first, second) for key in (spent, strict)] == [429] * 4

        def is_counted():
            assert [day["used"] for day in cluster.cli("usage", "get", "usual", "--key", "idle")["items"]] == [10]

        eventually(is_counted, timeout=60)
        wait_until_served(first, api, idle)


def test_callers_have_an_overdraft_and_keys_expire_without_the_control_plane(tmp_path):
    with start_deployment(tmp_path) as cluster, start_caller_api(cluster.cli, tmp_path) as (api, tokens):
        node = cluster.data_node().start().wait_until_ready()

        def status(token, path="/"):
            return request(f"{node.urls['http']}/prod{path}", headers={"Host": f"{api}.execute-api.localhost", "Authorization": token}).status

        def expect(token, path, expected):
            assert status(token, path) == expected

        def is_saved():
            (line,) = cluster.cli("usage", "get", "free", "--key", "spent")["items"]
            file = node.directory / "quotas.nearly-spent"
            assert file.exists() and line["keyId"].encode() in file.read_bytes()

        def is_counted():
            assert {(line["keyName"], line["used"]) for line in cluster.cli("usage", "get", "free")["items"]} >= {("spent", 20), ("idle", 2)}

        (key,) = cluster.keys(api, "keyed", ["expiring"])
        cluster.cli("plan", "create", "free", "--quota", "20/month", "--per", "principal")
        cluster.cli("plan", "attach", "free", api, "prod")
        # A deployment waits for the data nodes.
        cluster.cli("api", "deploy", api, "--stage", "prod")
        for _ in range(20):
            eventually(lambda: expect("spent", "/", 200))
        eventually(is_saved)
        eventually(lambda: expect(key, "/keyed", 200))
        cluster.cli("key", "set", "expiring", "--expires", "3s")
        cluster.cli("api", "deploy", api, "--stage", "marker")
        with paused(cluster.nodes.processes[0]):
            assert [status(token) for token in ("idle", "idle", "idle", "spent")] == [200, 200, 429, 429]
            eventually(lambda: expect(key, "/keyed", 403))
            assert tokens.count(key) == 1, "the decision that names the key is still cached"
            node.process.terminate()
            node.process.wait()
            node.start().wait_until_ready()
            assert [status("idle"), status("spent"), status(key, "/keyed")] == [429, 429, 403]
        eventually(is_counted, timeout=60)


def test_a_node_that_reaches_only_a_follower_shares_limits_through_it(tmp_path):
    with start_deployment(tmp_path) as cluster:
        nodes = cluster.nodes
        # Nothing listens on the address that this node advertises.
        token = tmp_path / "unreachable.token"
        token.write_text(nodes.cli("cluster", "token", "create", "--role", "control")["token"])
        nodes.start_node("--join", nodes.admin_url, "--join-token-file", token, "--advertise-admin", free_address())

        def hand_over():
            members = nodes.cli("cluster", "status")["members"]
            assert sorted(member["state"] for member in members) == ["leader", "voter"]
            nodes.cli("cluster", "transfer-leader", next(member["nodeId"] for member in members if member["state"] == "voter"))

        eventually(hand_over, timeout=60)
        node = cluster.data_node().start().wait_until_ready()
        api = cluster.deploy("metered", needs_key=True)
        (key,) = cluster.keys(api, "exact", ["key"], "--quota", "3/month", "--quota-on-unavailable", "deny", "--rate", "100", "--burst", "100")
        wait_until_shared(node)
        wait_until_served(node, api, key)
        assert [call(node, api, key).status for _ in range(3)] == [200, 200, 429]

        def is_reported():
            assert "limits-relayed" in cluster.problems()

        eventually(is_reported)


@pytest.mark.slow
@pytest.mark.timed
def test_a_leader_that_stalls_repeatedly_throttles_no_client_within_its_limit(tmp_path):
    with start_deployment(tmp_path) as cluster, ThreadPoolExecutor(8) as pool:
        nodes = [cluster.data_node().start().wait_until_ready() for _ in range(2)]
        api = cluster.deploy("metered", needs_key=True)
        (key,) = cluster.keys(api, "small", ["key"], "--rate", "5", "--burst", "10")
        wait_until_shared(*nodes)
        for node in nodes:
            wait_until_served(node, api, key)

        def stall():
            for _ in range(21):
                time.sleep(0.3)
                with paused(cluster.nodes.processes[0]):
                    time.sleep(0.4)

        stalls, responses = pool.submit(stall), []
        for node in nodes * 30:
            time.sleep(0.25)
            responses.append(pool.submit(call, node, api, key))
        stalls.result()
        assert [response.result().status for response in responses].count(200) == 60


@pytest.mark.slow
def test_an_expired_node_that_returns_together_with_the_leader_clears_its_cache(tmp_path):
    body = b"old"
    with start_deployment(tmp_path) as cluster, start_backend(lambda handler: handler.respond(body)) as backend:
        first, second = (cluster.data_node().start().wait_until_ready() for _ in range(2))
        parameter = "method.request.querystring.id"
        integration = {"type": "HTTP_PROXY", "httpMethod": "GET", "uri": backend, "cacheKeyParameters": [parameter]}
        api = cluster.deploy("cached", integration, parameters={parameter: False})
        caching = ("*/*/caching/enabled=true", "*/*/caching/requireAuthorizationForCacheControl=false")
        cluster.cli("stage", "set", api, "prod", "cacheClusterEnabled=true", *caching)
        cluster.cli("api", "deploy", api, "--stage", "marker")

        def assert_bodies(expected, **headers):
            headers["Host"] = f"{api}.execute-api.localhost"
            assert {request(f"{first.urls['http']}/prod/?id={number}", headers=headers).body for number in range(20)} == {expected}

        def assert_members(*nodes):
            assert {metric(node, "sluice_cache_members") for node in nodes} == {len(nodes)}

        eventually(lambda: assert_members(first, second))
        assert_bodies(b"old")
        body = b"new"
        with paused(second.process):
            eventually(lambda: assert_members(first))
            assert_bodies(b"new", **{"Cache-Control": "max-age=0"})
            # After 4 s without heartbeats, the leader collects registrations as a new one does.
            with paused(cluster.nodes.processes[0]):
                time.sleep(5)
        eventually(lambda: assert_members(first, second))
        eventually(lambda: assert_bodies(b"new"))


def cpu_seconds(process):
    return sum(int(task.read_text().split()[0]) for task in Path(f"/proc/{process.pid}/task").glob("*/schedstat")) / 1e9


@contextlib.contextmanager
def limited(process, cores):
    """Pauses a process whenever it has used more than its part of a core."""
    stop = threading.Event()

    def throttle():
        started, used = time.monotonic(), cpu_seconds(process)
        while not stop.wait(0.002):
            debt = (cpu_seconds(process) - used) / cores - (time.monotonic() - started)
            if debt > 0:
                with paused(process):
                    stop.wait(debt)

    thread = threading.Thread(target=throttle)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


@pytest.mark.slow
@pytest.mark.timed
def test_24_nodes_stay_connected_to_a_leader_with_40_percent_of_its_cpu_time(tmp_path):
    with start_deployment(tmp_path) as cluster:
        nodes = [cluster.data_node().start().wait_until_ready() for _ in range(24)]
        api, leader = cluster.deploy("metered", needs_key=True), cluster.nodes.processes[0]
        keys = cluster.keys(api, "usual", [f"key{number}" for number in range(5)], "--quota", "1000000/month")
        wait_until_shared(*nodes)
        wait_until_served(nodes[-1], api, keys.pop())
        before = cpu_seconds(leader)
        time.sleep(5)
        with limited(leader, 0.4 * (cpu_seconds(leader) - before) / 5), ThreadPoolExecutor(24) as pool:
            for key in keys:
                time.sleep(15)
                # Each node may wait 3 s for the leader before it uses its overdraft.
                responses = [pool.submit(call, node, api, key) for node in nodes]
                assert [response.result().status for response in responses] == [200] * 24
                print("sharing nodes:", sum(metric(node, "sluice_limits_shared") for node in nodes))
        wait_until_shared(*nodes)
        assert [Path(f"{node.directory}.log").read_text().count("connected to the leader") for node in nodes] == [1] * 24
