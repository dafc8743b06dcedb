"""Compares the CPU time per request of Sluice with that of nginx, HAProxy and Envoy on the same work.

    . deploy/toolchain.sh && . tests/tools.sh && . tests/bench/tools.sh && sluice_bench_tools
    python3 tests/bench/peers.py PATH_OF_SLUICE

Each proxy runs on one core. wrk, with 64 connections, and a backend that serves a static file run on another. The proxies
take turns, and every figure is the median of the rounds. Sluice's time is that of the data node plus the control node, counted
until 1.5 s after each 3 s run so that it includes shipping and storing logs and metrics.
"""

import argparse
import contextlib
import ctypes
import json
import os
import re
import statistics
import subprocess
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

from proxies import KEY, LOAD_CORE, PEERS, Backend, Sluice, Workload, get, installed

WARM_UP_SECONDS, RUN_SECONDS, SETTLE_SECONDS = 1, 3, 1.5
CONNECTIONS = 64
WORKLOADS = {
    "proxy": Workload("proxy, 1 KB", 1024, target=0.95),
    "keyed": Workload("proxy, 1 KB, with key, rate limit, quota and JSON access log", 1024, target=1.05, keyed=True),
    "cache": Workload("cache hit, 1 KB", 1024, target=0.75, cached=True),
    "large": Workload("proxy, 100 KB", 102_400, target=0.95),
}


@dataclass
class Cpu:
    """Microseconds per request."""

    user: float
    system: float

    @property
    def total(self):
        return self.user + self.system


def processor() -> str:
    """A virtual machine may hide the exact model name, so the result includes the family and model numbers."""
    output = subprocess.check_output(["lscpu"], text=True, env=os.environ | {"LC_ALL": "C"})
    fields = dict(re.findall(r"^ *([^:\n]+): +(.+)", output, re.MULTILINE))
    details = [f"{name} {fields[name]}" for name in ("CPU family", "Model", "CPU(s)") if name in fields]
    return f"{fields.get('Model name', 'unknown')} ({', '.join(details)})"


def cpu_counters(pid):
    """Returns {pid: (nanoseconds, user ticks, system ticks)} for a process and its children, including threads that have ended."""
    clock = ctypes.c_int()
    assert ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)) == 0, f"process {pid} has ended"
    user, system = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]
    counters = {pid: (time.clock_gettime_ns(clock.value), int(user), int(system))}
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            for child in (thread / "children").read_text().split():
                counters |= cpu_counters(int(child))
    return counters


def cpu_between(before, after, requests):
    """The total is exact. The kernel only samples how it divides into user and system time."""
    differences = [[end - start for start, end in zip(before.get(pid, (0, 0, 0)), counters)] for pid, counters in after.items()]
    nanoseconds, user, system = map(sum, zip(*differences))
    total, user_share = nanoseconds / 1000 / requests, user / (user + system) if user + system else 1
    return Cpu(total * user_share, total * (1 - user_share))


class Subject:
    """A proxy under measurement. Every step checks that the proxy does the work."""

    def __init__(self, name, proxy, workload, backend):
        self.name, self.proxy, self.workload, self.backend = name, proxy, workload, backend
        self.headers = proxy.headers | ({"x-api-key": KEY} if workload.keyed else {})
        self.requests, self.last_rate = 0, None
        # For each round: {process name: Cpu}, and requests per second.
        self.rounds, self.rates = [], []

    def warm_up(self):
        body = self.proxy.wait_for(self.proxy.port, self.workload.path, self.headers)
        assert body == b"x" * self.workload.body_bytes, f"{self.name} returned a different body of {len(body)} bytes"
        if self.workload.keyed:
            status, _ = get(self.proxy.port, self.workload.path, self.headers | {"x-api-key": KEY[::-1]})
            assert status in (401, 403), f"{self.name} returned {status} for a wrong key"
        self.load(WARM_UP_SECONDS)

    def load(self, seconds):
        """Runs wrk, and returns the number of responses."""
        headers = [f"--header={name}: {value}" for name, value in self.headers.items()]
        url = f"http://127.0.0.1:{self.proxy.port}{self.workload.path}"
        command = [installed("wrk"), "-t1", f"-c{CONNECTIONS}", f"-d{seconds}s", *headers, url]
        output = subprocess.run(command, capture_output=True, text=True, check=True).stdout
        assert "Non-2xx" not in output and "Socket errors" not in output, f"{self.name}: {output}"
        requests, amount, prefix = re.search(r"(\d+) requests in \S+ ([\d.]+)([KMG]?)B read", output).groups()
        bytes_read = float(amount) * 1024 ** ("", "K", "M", "G").index(prefix)
        # wrk rounds the amount.
        assert bytes_read >= 0.99 * int(requests) * self.workload.body_bytes, f"{self.name} returned short bodies: {output}"
        self.requests += int(requests)
        self.last_rate = float(re.search(r"Requests/sec: +([\d.]+)", output)[1])
        return int(requests)

    def counters(self):
        return {name: cpu_counters(process.pid) for name, process in self.proxy.processes.items()}

    def settle(self):
        """Waits for work that follows the requests. Peers have none unless they write a log."""
        if self.workload.keyed or isinstance(self.proxy, Sluice):
            time.sleep(SETTLE_SECONDS)

    def measure(self):
        forwarded, before = self.backend.requests(), self.counters()
        requests = self.load(RUN_SECONDS)
        self.settle()
        self.rounds.append({name: cpu_between(before[name], after, requests) for name, after in self.counters().items()})
        self.rates.append(self.last_rate)
        forwarded = self.backend.requests() - forwarded
        assert forwarded == 0 if self.workload.cached else forwarded >= requests, f"{self.name} forwarded {forwarded} of {requests} requests"

    def check_log(self):
        lines = self.proxy.log_lines()
        first = json.loads(next(lines))
        assert len(first["requestId"]) >= 32 and first["httpMethod"] == "GET", f"{self.name} logged {first}"
        count = 1 + sum(1 for _ in lines)
        assert count >= self.requests, f"{self.name} logged {count} of {self.requests} requests"

    def totals(self):
        return [sum(cpu.total for cpu in each.values()) for each in self.rounds]


def spread(figures):
    return f"{statistics.median(figures):6.2f} ({min(figures):.2f} to {max(figures):.2f})"


def report(workload, subjects):
    print(f"\n{workload.title}: CPU µs per request, median of {len(subjects[0].rounds)} rounds (range)")
    for subject in subjects:
        print(f"  {subject.name:<18} {spread(subject.totals()):<28} {statistics.median(subject.rates):,.0f} requests/s")
        for process in subject.proxy.processes:
            times = [each[process] for each in subject.rounds]
            user, system = (statistics.median(getattr(cpu, mode) for cpu in times) for mode in ("user", "system"))
            print(f"    {process:<16} {spread([cpu.total for cpu in times]):<28} user {user:.2f}, system {system:.2f}")
    for other in subjects[1:]:
        ratios = [own / theirs for own, theirs in zip(subjects[0].totals(), other.totals())]
        notes = [f"target {workload.target:.2f}"] if other.name == "nginx" else []
        if workload.keyed and other.name in PEERS:
            notes.append(f"{other.name} {other.proxy.difference}")
        print(f"  {'sluice / ' + other.name:<18} {spread(ratios):<28} {'; '.join(notes)}".rstrip(), flush=True)


def compare(stack, workload, builds, peers, rounds):
    directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    backend = Backend(stack, directory / "backend", workload)
    proxies = {name: Sluice(stack, directory / name, workload, backend, program) for name, program in builds.items()}
    proxies |= {name: PEERS[name](stack, directory / name, workload, backend) for name in peers}
    subjects = [Subject(name, proxy, workload, backend) for name, proxy in proxies.items()]
    for subject in subjects:
        subject.warm_up()
    subjects[0].settle()
    for _ in range(rounds):
        for subject in subjects:
            subject.measure()
    if workload.keyed:
        for subject in subjects:
            subject.check_log()
    report(workload, subjects)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("sluice", type=Path, help="the `sluice` program, with sluice-data and sluice-control in the same directory")
    parser.add_argument("--baseline", type=Path, metavar="SLUICE", help="the `sluice` program of another build to compare with")
    parser.add_argument("--workloads", nargs="+", choices=WORKLOADS, default=list(WORKLOADS), help="default: all")
    parser.add_argument("--peers", nargs="*", choices=PEERS, default=list(PEERS), help="default: all; none if the list is empty")
    parser.add_argument("--rounds", type=int, default=15, help="default: 15")
    arguments = parser.parse_args()
    if arguments.rounds < 1:
        parser.error(f"--rounds must be at least 1, found {arguments.rounds}")
    builds = {name: program.resolve() for name in ("sluice", "baseline") if (program := getattr(arguments, name))}
    print(f"Processor: {processor()}")
    # wrk and the CLI inherit the core.
    os.sched_setaffinity(0, {LOAD_CORE})
    for name in arguments.workloads:
        with contextlib.ExitStack() as stack:
            compare(stack, WORKLOADS[name], builds, arguments.peers, arguments.rounds)


if __name__ == "__main__":
    main()
