"""Compares the requests per second on one core, and the latency at half of that load, of Sluice, nginx, HAProxy and Envoy.

    . deploy/toolchain.sh && . tests/tools.sh && . tests/bench/tools.sh && sluice_bench_tools
    python3 tests/bench/throughput.py PATH_OF_SLUICE

Each proxy runs on one core, and the load generator and the backend share another. wrk finds the highest rate with 64 connections.
An open-loop generator then sends half of each proxy's median rate. The proxies take turns, and every figure is the median of the
rounds. The workload `function` has no peers. A default run takes under four minutes.
"""

import argparse
import contextlib
import math
import os
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import median

import open_loop
from core_use import SATURATED, CoreMeter, CoreUse
from function_api import FUNCTION_WORKLOAD, FunctionApi
from peers import CONNECTIONS, RUN_SECONDS, WORKLOADS, Subject, processor
from proxies import LOAD_CORE, PEERS, Backend, Sluice, Workload

ALL_WORKLOADS = WORKLOADS | {"function": FUNCTION_WORKLOAD}
PERCENTILES = (50, 99, 99.9)
CORE_HEADINGS = "proxy core  load core"


@dataclass(frozen=True)
class LatencyRound:
    # Milliseconds at each of PERCENTILES.
    latencies: list[float]
    generator_delays: list[float]
    core_use: CoreUse


def spread(figures: Sequence[float], digits: int) -> str:
    return f"{median(figures):,.{digits}f} ({min(figures):,.{digits}f} to {max(figures):,.{digits}f})"


def print_row(subject: Subject, figures: str, use: CoreUse, warnings: list[str]) -> None:
    print(f"  {subject.name:10}{figures}{use.proxy:10.0%}{use.load:11.0%}", flush=True)
    if warnings := warnings + use.warnings():
        print(f"    warning: {'; '.join(warnings)}", flush=True)


def measure_throughput(subject: Subject) -> CoreUse:
    """Runs wrk once, and appends the result to the subject's rates."""
    meter = CoreMeter(subject.proxy, subject.backend)
    subject.load(RUN_SECONDS)
    use = meter.read()
    subject.rates.append(subject.last_rate)
    subject.settle()
    return use


def compare_throughput(subjects: list[Subject], rounds: int) -> None:
    results = [[measure_throughput(subject) for subject in subjects] for _ in range(rounds)]
    print(f"  {'':10}{'requests/s':32}{'sluice / this':22}{CORE_HEADINGS}")
    for subject, uses in zip(subjects, zip(*results)):
        use = CoreUse.median(uses)
        ratios = "" if subject is subjects[0] else spread([own / other for own, other in zip(subjects[0].rates, subject.rates)], 2)
        warnings = ["the rate is a lower bound, because the proxy did not saturate its core"] if use.proxy < SATURATED else []
        print_row(subject, f"{spread(subject.rates, 0):32}{ratios:22}", use, warnings)


def percentiles_in_ms(seconds: Sequence[float]) -> list[float]:
    ordered = sorted(seconds)
    return [1000 * ordered[math.ceil(len(ordered) * percentile / 100) - 1] for percentile in PERCENTILES]


def measure_latency(subject: Subject, rate: float) -> LatencyRound:
    target = open_loop.Target(subject.proxy.port, subject.workload.path, subject.headers, subject.workload.body_bytes)
    meter = CoreMeter(subject.proxy, subject.backend)
    timings = open_loop.run(target, rate, RUN_SECONDS, CONNECTIONS)
    use = meter.read()
    subject.settle()
    return LatencyRound(percentiles_in_ms(timings.latencies), percentiles_in_ms(timings.generator_delays), use)


def compare_latency(rates: dict[Subject, float], rounds: int) -> None:
    results = [[measure_latency(subject, rate) for subject, rate in rates.items()] for _ in range(rounds)]
    headings = [*(f"p{percentile}, ms" for percentile in PERCENTILES), "generator's delay, ms"]
    print("\n  Latency. The generator's delay is at the same percentiles, and `no proxy` calls the backend directly.")
    print(f"  {'':10}{'offered/s':12}" + "".join(f"{heading:24}" for heading in headings) + CORE_HEADINGS)
    for (subject, rate), own in zip(rates.items(), zip(*results)):
        latencies = list(zip(*(each.latencies for each in own)))
        delays = [median(column) for column in zip(*(each.generator_delays for each in own))]
        distorted = [f"p{name}" for name, column, delay in zip(PERCENTILES, latencies, delays) if delay > median(column) / 2]
        warnings = [f"the generator's delay is over half of {', '.join(distorted)}"] if distorted else []
        cells = [*(spread(column, 2) for column in latencies), "; ".join(f"{delay:.2f}" for delay in delays)]
        figures = f"{rate:<12,.0f}" + "".join(f"{cell:23} " for cell in cells)
        print_row(subject, figures, CoreUse.median(each.core_use for each in own), warnings)


def compare(stack: contextlib.ExitStack, workload: Workload, options: argparse.Namespace) -> None:
    directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    backend = Backend(stack, directory / "backend", workload)
    gateway, peers = (FunctionApi, []) if workload is FUNCTION_WORKLOAD else (Sluice, options.peers)
    proxies = {"sluice": gateway(stack, directory / "sluice", workload, backend, options.sluice.resolve())}
    proxies |= {name: PEERS[name](stack, directory / name, workload, backend) for name in peers}
    subjects = [Subject(name, proxy, workload, backend) for name, proxy in proxies.items()]
    for subject in subjects:
        subject.warm_up()
    if workload is FUNCTION_WORKLOAD:
        # Node.js needs longer to compile its hot code.
        subjects[0].load(2 * RUN_SECONDS)
    subjects[0].settle()
    print(f"\n{workload.title}: median of {options.rounds} rounds (range)")
    compare_throughput(subjects, options.rounds)
    rates = {subject: options.rate or median(subject.rates) / 2 for subject in subjects}
    if workload is not FUNCTION_WORKLOAD and not workload.cached:
        rates[Subject("no proxy", backend, workload, backend)] = rates[subjects[0]]
    compare_latency(rates, options.rounds)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("sluice", type=Path, help="the `sluice` program, with sluice-data and sluice-control in the same directory")
    parser.add_argument("--workloads", nargs="+", choices=ALL_WORKLOADS, default=["proxy", "function"], help="default: proxy function")
    parser.add_argument("--peers", nargs="*", choices=PEERS, default=list(PEERS), help="default: all; none if the list is empty")
    parser.add_argument("--rounds", type=int, default=5, help="default: 5")
    parser.add_argument("--rate", type=int, help="measure every proxy's latency at this many requests per second")
    options = parser.parse_args()
    for name in ("rounds", "rate"):
        if (value := getattr(options, name)) is not None and value < 1:
            parser.error(f"--{name} must be at least 1, found {value}")
    open_loop.build()
    print(f"Processor: {processor()}")
    # wrk and the CLI inherit the core.
    os.sched_setaffinity(0, {LOAD_CORE})
    for name in options.workloads:
        with contextlib.ExitStack() as stack:
            compare(stack, ALL_WORKLOADS[name], options)


if __name__ == "__main__":
    main()
