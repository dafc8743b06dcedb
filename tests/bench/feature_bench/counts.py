"""Counts the instructions and calls of all threads of a data node, per request. Starting the node and the warm-up are left out."""

import re
import shutil
import subprocess
from pathlib import Path

from proxies import installed

from .load import HttpLoad, start_load
from .servers import Gateway, Setup

CONNECTIONS = 16
WARM_UP_REQUESTS = 4 * CONNECTIONS


def send_measured(load: HttpLoad) -> int:
    return load.send_count(100 if len(load.request.body) > 50_000 else 1000)


def calls(profile: str, function: str) -> int:
    return sum(map(int, re.findall(rf"^cfn=(?:{function})\ncalls=(\d+)", profile, re.MULTILINE)))


def count_in_user_space(setup: Setup, name: str, program: Path, saved_profile: Path | None) -> dict[str, float]:
    """Timers run on while callgrind slows the requests, which adds a few percent on a quiet machine."""
    output = setup.directory / f"{name}.callgrind"
    pipes = f"--vgdb-prefix={setup.directory}/vgdb"
    flags = ["--tool=callgrind", "--instr-atstart=no", "--compress-strings=no", f"--callgrind-out-file={output}", pipes]
    gateway = Gateway(setup, name, program, [installed("valgrind"), *flags])

    def monitor(*command: str) -> None:
        subprocess.run([installed("vgdb"), pipes, f"--pid={gateway.pid}", *command], check=True, capture_output=True)

    load = start_load(setup, gateway, setup.feature.request, CONNECTIONS)
    monitor("instrumentation", "on")
    load.send_count(WARM_UP_REQUESTS)
    monitor("zero")
    requests = send_measured(load)
    monitor("dump")
    # A graceful stop would take seconds under callgrind.
    gateway.processes["data node"].kill()
    dump = Path(f"{output}.1")
    if saved_profile:
        shutil.copy(dump, saved_profile)
    profile = dump.read_text()
    return {
        "instructions": int(re.findall(r"^totals: (\d+)", profile, re.MULTILINE)[0]) / requests,
        "clock reads": calls(profile, r"clock_gettime\S*") / requests,
        "allocations": calls(profile, r"mi_(?:wmalloc_small|(?:m|z|re)alloc(?:_aligned)?)") / requests,
    }


def count_system_calls(setup: Setup, name: str, program: Path) -> float:
    output = setup.directory / f"{name}.strace"
    # With -D, the node remains the process that was started.
    gateway = Gateway(setup, f"{name}-traced", program, [installed("strace"), "-D", "-f", "-e", "raw=all", "-o", str(output)])

    def traced_calls() -> int:
        return len(re.findall(r"^\d+ +\w+\(", output.read_text(), re.MULTILINE))

    load = start_load(setup, gateway, setup.feature.request, CONNECTIONS)
    load.send_count(WARM_UP_REQUESTS)
    before = traced_calls()
    requests = send_measured(load)
    return (traced_calls() - before) / requests
