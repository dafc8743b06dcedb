"""Sends traffic to a team's usage plans on a production cluster, and stops or pauses the cluster's nodes."""

import contextlib
import itertools
import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from harness import Cluster, eventually, request
from lambda_support import unique
from stack_support import Stack, mock_api

BOTH_NODES = (0, 1)
# The manual's times, in seconds.
LEASE_TIME = 5.5
OVERDRAFT_WAIT = 3
TOKEN_TIMEOUT_MIN = 0.2


@dataclass
class Outcome:
    """One request. The data node decided between `sent` and `received`, and `error` is the message of a 429."""

    sent: float
    received: float
    error: str | None


def timed(invoke):
    def unless_shed():
        # On a busy machine, a node can shed a request before it checks any limit.
        response = invoke()
        assert response.status != 503
        return response

    sent = time.monotonic()
    response = eventually(unless_shed, timeout=10)
    assert response.status in (200, 429), response
    return Outcome(sent, time.monotonic(), response.json()["message"] if response.status == 429 else None)


def admitted(outcomes):
    return sum(outcome.error is None for outcome in outcomes)


def throttled_at(outcomes):
    """Returns the seconds from the first request to each throttled one."""
    return [round(outcome.sent - outcomes[0].sent, 2) for outcome in outcomes if outcome.error]


def largest_burst(outcomes, rate):
    """Returns the most requests beyond `rate * t` that were certainly admitted within any `t` seconds."""
    served = sorted((outcome for outcome in outcomes if outcome.error is None), key=lambda outcome: outcome.received)
    largest = 0
    for first in served:
        later = (outcome for outcome in served if outcome.sent >= first.sent)
        largest = max(largest, *(count - rate * (last.received - first.sent) for count, last in enumerate(later, 1)))
    return largest


def overload(send, rate, seconds):
    """Calls `send` with each node in turn, `rate` times a second in total, without waiting for the responses."""
    started = time.monotonic()
    pending = []
    with ThreadPoolExecutor(64) as pool:
        for number in range(rate * seconds):
            time.sleep(max(0, started + number / rate - time.monotonic()))
            pending.append(pool.submit(send, number % 2))
    return [future.result() for future in pending]


class LimitedApi:
    """A new team's API, which requires a key."""

    def __init__(self, cluster):
        self.member = cluster.member()
        resources = mock_api("served")
        resources["Get"]["Properties"]["ApiKeyRequired"] = True
        self.id = Stack(self.member.client("cloudformation")).create(resources).ids()["Api"]
        wait_until_shared(cluster)

    def client(self, *plan_flags):
        """Returns a client with an unused key in a new plan."""
        cli = self.member.cli
        plan = cli("plan", "create", unique("plan"), *plan_flags)["id"]
        key = cli("key", "create", unique("key"))
        cli("plan", "attach", plan, self.id, "prod")
        cli("plan", "add-key", plan, key["id"])
        # A deployment waits for the data nodes.
        cli("api", "deploy", self.id, "--stage", "marker")
        return Client(self, plan, key)


@dataclass
class Client:
    api: LimitedApi
    plan: str
    key: dict

    def send(self, node):
        # Uses the load balancer's port, because a TLS handshake for each request would overload an unoptimized node.
        return timed(lambda: Cluster.invoke(self.api.member, self.api.id, "/prod", headers={"x-api-key": self.key["value"]}, node=node))

    def stream(self, nodes, rate):
        """Calls the nodes in turn. It does not catch up after a delay, so a busy machine cannot make it exceed `rate`."""
        for node in itertools.cycle(nodes):
            outcome = self.send(node)
            time.sleep(max(0, outcome.sent + 1 / rate - time.monotonic()))
            yield outcome

    def steady(self, nodes, rate, seconds):
        return list(itertools.islice(self.stream(nodes, rate), rate * seconds))

    @contextlib.contextmanager
    def in_background(self, nodes, rate):
        """Sends requests during the block, and yields the list that then has their outcomes."""
        outcomes = []
        is_running = True
        with ThreadPoolExecutor(1) as pool:
            sender = pool.submit(outcomes.extend, itertools.takewhile(lambda _: is_running, self.stream(nodes, rate)))
            try:
                yield outcomes
            finally:
                is_running = False
            sender.result()

    def exhaust_quota(self, nodes=BOTH_NODES):
        """Calls the nodes until all report that the quota is spent, and returns the number of admitted requests."""
        outcomes = []

        def is_spent():
            while True:
                latest = [self.send(node) for node in nodes]
                outcomes.extend(latest)
                if not admitted(latest) or len(outcomes) > 1_000:
                    break
            assert {outcome.error for outcome in latest} == {"Limit Exceeded"}

        eventually(is_spent, timeout=60)
        return admitted(outcomes)

    def usage(self, field):
        return sum(day[field] for day in self.api.member.cli("usage", "get", self.plan, "--key", self.key["id"])["items"])

    def wait_until_counted(self, used):
        def is_counted():
            assert self.usage("used") == used

        eventually(is_counted, timeout=60)


def data_file(cluster, node, name):
    service = cluster.machines[node].services["data"]
    return service.root / "var/lib" / service.values("StateDirectory")[0] / name


def wait_until_shared(cluster, nodes=BOTH_NODES):
    """Waits until these data nodes are connected to the leader, and divide limits only among themselves."""

    def is_shared():
        for node in nodes:
            assert b"\nsluice_limits_shared 1\n" in request(cluster.ready["operations"][node] + "/metrics").body
            count = data_file(cluster, node, "limits.nodes")
            assert count.exists() and count.read_text().strip() == str(len(nodes))

    eventually(is_shared, timeout=60)


@contextlib.contextmanager
def paused(cluster, role, *nodes):
    pids = [cluster.machines[node].services[role].pid() for node in nodes]
    try:
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        yield
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)


@contextlib.contextmanager
def control_plane_paused(cluster):
    with paused(cluster, "control", 0, 1, 2):
        yield
    cluster.leader()


@contextlib.contextmanager
def control_plane_killed(cluster):
    services = [machine.services["control"] for machine in cluster.machines]
    try:
        for service in services:
            service.stop(signal.SIGKILL)
        yield
    finally:
        for service in services:
            service.start()
        cluster.leader()


def assert_one_bucket(api, *plan_flags):
    """Sends three times a plan's rate to both nodes, and compares the result with a single bucket."""
    rate = 10
    burst = 20
    seconds = 10
    outcomes = overload(api.client(f"--rate={rate}", f"--burst={burst}", *plan_flags).send, 3 * rate, seconds)
    largest = largest_burst(outcomes, rate)
    slowest = max(outcome.received - outcome.sent for outcome in outcomes)
    print(f"{admitted(outcomes)} admitted, largest burst {largest:.1f}, slowest response {slowest:.2f} s")
    # On a busy machine, a token request can time out. Each node then borrows its share of the burst.
    may_have_borrowed = slowest >= TOKEN_TIMEOUT_MIN and "--on-isolation=closed" not in plan_flags
    assert largest <= burst + rate * 0.005 + (burst if may_have_borrowed else 0)
    assert admitted(outcomes) >= 0.9 * rate * seconds
