"""One API, backend or team does not take a data node from the others."""

import contextlib
import os
import select
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from availability_support import call, metric, start_backend, start_deployment
from function_support import create_function, invoke
from harness import eventually
from ownership_support import MOCK
from team_gateway import Gateway

SLOW_TEMPLATE = "#foreach($a in [1..20])#foreach($b in [1..500])#set($c = $a * $b)#end#end"


@pytest.fixture
def cluster(tmp_path):
    with start_deployment(tmp_path) as running:
        yield running


def proxy(url):
    return {"type": "HTTP_PROXY", "httpMethod": "GET", "uri": url}


def send(stack, node, api):
    """Sends a request on a new connection, and returns the stream of its response."""
    host, port = node.addresses["http"].split(":")
    connection = stack.enter_context(socket.create_connection((host, int(port)), 120))
    connection.sendall(f"GET /prod/ HTTP/1.1\r\nHost: {api}.execute-api.localhost\r\nConnection: close\r\n\r\n".encode())
    return stack.enter_context(connection.makefile("rb"))


def wait_until_served(node, api):
    def is_served():
        assert call(node, api).status == 200

    eventually(is_served)


@pytest.mark.parametrize("limit", ["100ms", "0s"])
def test_a_worker_sheds_only_the_api_that_overloads_it(cluster, limit):
    node = cluster.data_node(f"--limits-queue-delay={limit}").start().wait_until_ready()
    heavy = cluster.deploy("heavy", MOCK | {"requestTemplates": {"application/json": SLOW_TEMPLATE + '{"statusCode": 200}'}})
    quiet = cluster.deploy("quiet")
    wait_until_served(node, quiet)
    with contextlib.ExitStack() as stack:
        streams = [send(stack, node, quiet if number % 25 == 24 else heavy) for number in range(250)]
        responses = [stream.read().lower() for stream in streams]
    shed = [number for number, response in enumerate(responses) if not response.startswith(b"http/1.1 200")]
    assert [number for number in shed if number % 25 == 24] == []
    assert all(responses[number].startswith(b"http/1.1 503") and b"retry-after: 1" in responses[number] for number in shed)
    assert bool(shed) == (limit != "0s")

    def is_reported():
        assert metric(node, "sluice_shed_requests_total") == len(shed)
        assert ("overloaded" in cluster.problems()) == bool(shed)
        assert ("is overloaded" in str(cluster.cli("logs", "errors", "heavy"))) == bool(shed)

    eventually(is_reported)
    wait_until_served(node, heavy)


def test_a_hanging_backend_leaves_connections_and_descriptors_for_the_others(cluster):
    release, arrived = threading.Event(), []

    def hang(request):
        arrived.append(request)
        release.wait(60)
        request.respond()

    with start_backend(hang) as hanging, start_backend(lambda request: request.respond()) as healthy, contextlib.ExitStack() as stack:
        stack.callback(release.set)
        node = cluster.data_node("--limits-functions=0")
        node.command = ["prlimit", "--nofile=512", *node.command]
        node.start().wait_until_ready()
        stuck, other = cluster.deploy("stuck", proxy(hanging)), cluster.deploy("other", proxy(healthy))
        wait_until_served(node, other)
        streams = [send(stack, node, stuck) for _ in range(150)]

        def all_are_decided():
            assert len(arrived) + len(select.select(streams, [], [], 0)[0]) == len(streams)

        eventually(all_are_decided)
        # A quarter of 256 usable descriptors is for backends, and one backend gets three quarters of those.
        assert 32 < len(arrived) <= 48
        with ThreadPoolExecutor(8) as pool:
            assert list(pool.map(lambda _: call(node, other).status, range(8))) == [200] * 8
        node.wait_until_ready()
        release.set()
        assert sorted(stream.readline().split()[1] for stream in streams) == [b"200"] * len(arrived) + [b"504"] * (150 - len(arrived))


def test_a_team_does_not_evict_the_cache_entries_of_another(cluster):
    calls = []

    def respond(request):
        calls.append(request.path)
        request.respond(b"x" * 200_000)

    with start_backend(respond) as url:
        node, apis = cluster.data_node("--limits-cache=16MiB").start().wait_until_ready(), {}
        for team in ("bank", "shop"):
            cluster.cli("team", "create", team)
            stage = {"cacheClusterEnabled": True, "methodSettings": {"*/*": {"cachingEnabled": True}}}
            integration = proxy(f"{url}/{team}") | {"cacheKeyParameters": ["method.request.querystring.n"]}
            apis[team] = cluster.deploy(team, integration, team=team, parameters={"method.request.querystring.n": False}, **stage)
        cluster.cli("api", "deploy", "shop", "--stage", "prod")
        for team, count in [("bank", 5), ("shop", 150), ("shop", 150), ("bank", 5)]:
            assert {call(node, apis[team], path=f"/?n={number}").status for number in range(count)} == {200}
        assert sum(path.startswith("/bank") for path in calls) == 5
        assert sum(path.startswith("/shop") for path in calls) < 300


def test_a_teams_slow_functions_leave_a_process_for_another_team(cluster, tmp_path):
    gateway = Gateway(cluster.nodes, cluster.data_node("--limits-functions=4").start().wait_until_ready())
    shop, bank = (gateway.team().client("lambda") for _ in range(2))
    code = {"app.py": "import time\ndef handler(event, context):\n    time.sleep(event['seconds'])\n    return time.time()"}
    create_function(shop, "slow", code, Timeout=60)
    create_function(bank, "quick", code)
    gateway.wait()
    with ThreadPoolExecutor(4) as pool:
        slow = [pool.submit(invoke, shop, "slow", {"seconds": 4}) for _ in range(4)]

        def are_running():
            assert metric(gateway.data, "sluice_function_processes") >= 3

        eventually(are_running)
        time.sleep(0.5)
        assert metric(gateway.data, "sluice_function_processes") == 3
        invoke(bank, "quick", {"seconds": 0})
        for one in slow:
            one.result()


def test_a_cluster_without_a_data_node_has_problems(cluster):
    node = cluster.data_node().start().wait_until_ready()
    wait_until_served(node, cluster.deploy("api"))

    def has(expected):
        assert cluster.problems() & {"no-data-node", "node-gone"} == expected

    has(set())
    node.kill()
    eventually(lambda: has({"no-data-node", "node-gone"}), timeout=60)
    node.start()
    eventually(lambda: has(set()))


def test_function_processes_fit_in_the_memory_limit_of_the_nodes_cgroup(cluster):
    node = cluster.data_node("--limits-functions=8")
    # In its own mount namespace, the node sees a limit of 1 GiB, of which functions get three quarters.
    script = f'mount -t tmpfs cgroup /sys/fs/cgroup && echo {1 << 30} > /sys/fs/cgroup/memory.max && exec "$@"'
    node.command = ["unshare", "--mount", *(["--map-current-user", "--keep-caps"] if os.geteuid() else []), "sh", "-c", script, "sh", *node.command]
    gateway = Gateway(cluster.nodes, node.start().wait_until_ready())
    functions = gateway.no_team.client("lambda")
    code = {"app.py": "import time, uuid\nPROCESS = str(uuid.uuid4())\ndef handler(event, context):\n    time.sleep(1)\n    return PROCESS"}
    create_function(functions, "large", code, MemorySize=384)
    gateway.wait()
    with ThreadPoolExecutor(4) as pool:
        assert len(set(pool.map(lambda _: invoke(functions, "large"), range(4)))) == 2
