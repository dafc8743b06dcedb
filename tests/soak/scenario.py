"""Starts the cluster and its clients, kills nodes, and runs the final checks."""

import collections
import contextlib
import csv
import random
import shutil
import tempfile
import threading
import time
import traceback
from pathlib import Path

from apis import Apis
from cluster import Cluster, running
from disturbances import COUNTS, Disturbances
from functions import FunctionWriter
from report import CheckError, Report
from rollouts import Rollouts
from stacks import Operation, Stacks
from traffic import (
    WEBSOCKET_PERIOD,
    HttpClient,
    ProcessKilledError,
    WebSocketClient,
    check_access_log,
    check_shared_cache,
)
from usage import Sample, growth_problems, medians_of_thirds, take_sample
from writes import KeyWriter, RestDeploymentWriter, V2DeploymentWriter

KILLED_ROLES = ("leader", "follower", "data node", "data node")
# Writers do not pause for this long before a kill, so that it interrupts writes.
BURST_SECONDS = 0.3
# Stack operations run for a random part of this many seconds before a kill, so that it interrupts different resources.
MAX_STACK_HEAD_START = 0.1
KEY_PERIOD, DEPLOYMENT_PERIOD, FUNCTION_PERIOD, ROLLOUT_PERIOD, SAMPLE_PERIOD = 2, 6, 20, 5, 3
# Longer than the time after which the connections of a retired CA are closed.
ROTATION_PERIOD = 22
# A run in which one of these counters is zero has not tested what it claims.
REQUIRED_COUNTS = (
    *(f"kills: {role}" for role in KILLED_ROLES[:3]),
    "requests: rest API",
    "requests: http API",
    "WebSocket messages",
    "posts through another node",
    "posts to connections of a killed node: 410",
    "acknowledged writes",
    "audits of control nodes",
    "access log lines verified",
    "functions released",
    "functions deleted",
    "rollouts: PROMOTED",
    "rollouts: ROLLED_BACK",
    *COUNTS,
    *(f"stacks: {operation.value} under a new leader" for operation in Operation),
)


class Soak:
    def __init__(self, options, cluster, report):
        self.options, self.cluster, self.report = options, cluster, report
        self.apis = Apis(cluster)
        self.kill_is_near, self.stopping = threading.Event(), threading.Event()
        self.logged_requests = []
        self.samples = collections.defaultdict(list)
        deployers = [RestDeploymentWriter(self), V2DeploymentWriter(self, "http"), V2DeploymentWriter(self, "websocket")]
        # Each writer with its period.
        self.writers = {KeyWriter(self): KEY_PERIOD, FunctionWriter(self): FUNCTION_PERIOD} | dict.fromkeys(deployers, DEPLOYMENT_PERIOD)
        self.rollouts, self.stacks, self.disturbances = Rollouts(self), Stacks(self), Disturbances(self).all
        self.start = None

    def random_for(self, name):
        return random.Random(f"{self.options.seed} {name}")

    def attempt(self, action):
        try:
            action()
        except ProcessKilledError:
            pass
        except (CheckError, AssertionError) as error:
            self.report.fail(str(error))
        except Exception:  # noqa: BLE001 - an error in one thread must fail the run
            self.report.fail(traceback.format_exc())

    def repeat(self, step, period, hurry=None):
        """Starts a thread that calls `step` once per period, or without a pause while the event `hurry` is set."""

        def loop():
            while not self.stopping.is_set():
                due = time.monotonic() + period
                self.attempt(step)
                (hurry or self.stopping).wait(due - time.monotonic())

        thread = threading.Thread(target=loop, daemon=True)
        thread.start()
        return thread

    def run(self):
        self.start = time.monotonic()
        threads = [self.repeat(self.sample, SAMPLE_PERIOD), self.repeat(self.rollouts.step, ROLLOUT_PERIOD)]
        for node in self.cluster.data:
            for variant in (False, True):
                threads.append(self.repeat(HttpClient(self, node, tls=variant).step, 2 / self.options.rate))
                threads.append(self.repeat(WebSocketClient(self, node, churns=variant).step, WEBSOCKET_PERIOD))
        for writer, period in self.writers.items():
            threads.append(self.repeat(writer.step, period, self.kill_is_near))
        if self.options.rotate:
            threads.append(self.repeat(self.rotate, ROTATION_PERIOD))
        try:
            self.kill_nodes()
            self.sleep_until(self.options.seconds)
        finally:
            self.stopping.set()
        for thread in threads:
            thread.join()
        for writer in self.writers:
            self.attempt(writer.audit)
            self.attempt(writer.check_data_nodes)
        self.attempt(lambda: check_shared_cache(self))
        self.attempt(lambda: check_access_log(self))
        self.attempt(self.check_usage)
        print(f"The clients and the backend used {time.process_time() / (time.monotonic() - self.start):.2f} cores.")
        for name in REQUIRED_COUNTS:
            if not self.report.counts[name]:
                self.report.fail(f"the counter `{name}` is zero")

    def rotate(self):
        self.cluster.cli("cluster", "rotate-key", "--credentials")
        self.cluster.cli("cluster", "rotate-ca", "--overlap", "0s")
        self.report.count("rotations of the credential key and the CA")

    def sleep_until(self, seconds):
        time.sleep(max(0, self.start + seconds - time.monotonic()))

    def kill_nodes(self):
        choices, roles, interval = self.random_for("kills"), [], self.options.kill_interval
        for number in range(round(self.options.seconds / interval)):
            roles = roles or choices.sample(KILLED_ROLES, len(KILLED_ROLES))
            role = roles.pop()
            self.sleep_until((number + 0.5) * interval)
            self.attempt(lambda: check_shared_cache(self))
            victim = self.choose_victim(role, choices)
            self.kill_is_near.set()
            time.sleep(choices.uniform(BURST_SECONDS, 2 * BURST_SECONDS))
            self.stacks.start()
            time.sleep(choices.uniform(0, MAX_STACK_HEAD_START))
            victim.kill()
            leader_killed_at = time.time() if role == "leader" else None
            self.kill_is_near.clear()
            self.report.kill(victim.name, role)
            time.sleep(choices.uniform(0.05, 0.4) * interval)
            victim.start().wait_until_ready()
            self.report.event(f"{victim.name} is ready", is_printed=False)
            self.stacks.finish(leader_killed_at)
            self.attempt(self.disturbances[number % len(self.disturbances)])

    def choose_victim(self, role, choices):
        if role == "data node":
            return choices.choice(self.cluster.data[1:])
        candidate = choices.choice(self.cluster.control[1:])
        if role == "leader" and self.cluster.leader() is self.cluster.control[0]:
            self.cluster.cli("cluster", "transfer-leader", candidate.addresses["peer"])
            self.report.event(f"transferred leadership to {candidate.name}", is_printed=False)
        leader = self.cluster.leader()
        if role == "leader":
            return leader
        return candidate if candidate is not leader else next(node for node in self.cluster.control[1:] if node is not leader)

    def sample(self):
        for process in running(self.cluster.control + self.cluster.data):
            try:
                samples = self.samples[process.node]
                samples.append(take_sample(time.monotonic() - self.start, process.pid, process.node.directory, samples))
            except (OSError, KeyError) as error:
                if not process.is_killed:
                    raise CheckError(f"cannot sample {process.node.name}; exit status: {process.node.process.poll()}") from error

    def check_usage(self):
        with (self.cluster.directory / "usage.csv").open("w") as file:
            rows = [(node.name, *sample) for node, samples in self.samples.items() for sample in samples]
            csv.writer(file).writerows([("node", *Sample._fields), *rows])
        print("\nMedians of the three thirds of the run; * was never killed")
        print(f"{'':11}{'anonymous RSS, MiB':>21}{'Raft log, MiB':>21}{'open files':>21}{'threads':>21}")
        problems = []
        for node, samples in self.samples.items():
            thirds = medians_of_thirds(samples, self.options.seconds)
            is_long_lived = node in (self.cluster.control[0], self.cluster.data[0])
            columns = (("memory", 1), ("raft_log", 1), ("files", 0), ("threads", 0))
            figures = "".join(f"{getattr(third, name):7.{digits}f}" for name, digits in columns for third in thirds)
            print(f"{node.name + ' *' * is_long_lived:11}{figures}")
            if is_long_lived:
                problems += [f"{node.name}: {problem}" for problem in growth_problems(*thirds[1:], self.options.seconds)]
        for problem in problems:
            self.report.fail(problem)


def run(options):
    """Returns whether all checks have passed."""
    directory = Path(tempfile.mkdtemp(prefix="sluice-soak-"))
    print(f"Seed {options.seed}, {options.seconds:g} s, files in {directory}", flush=True)
    with contextlib.ExitStack() as stack:
        report = Report(stack.enter_context((directory / "soak.log").open("w")))
        Soak(options, Cluster(stack, directory, options.data_nodes, options.storage_memory), report).run()
        for log in sorted(directory.glob("*-*.log")):
            for line in log.read_text().splitlines():
                if "panicked" in line:
                    report.fail(f"{log.name}: {line}")
    print()
    for name, count in sorted(report.counts.items()):
        print(f"{count:9,} {name}")
    if report.failures:
        print(f"\nFAILED: {report.failures} failures, listed in {directory / 'soak.log'}")
        return False
    if not options.keep:
        shutil.rmtree(directory)
    print("\nPASSED")
    return True
