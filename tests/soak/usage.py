"""Samples the memory, open files and threads of the nodes, and decides whether they are flat."""

import contextlib
import statistics
from pathlib import Path
from typing import NamedTuple

MIB = 1 << 20
# A shorter run is still warming up in its middle third.
WARM_RUN_SECONDS = 900


class Sample(NamedTuple):
    """Sizes are in MiB."""

    seconds: float
    # Anonymous RSS.
    memory: float
    files: float
    threads: float
    # RocksDB's write-ahead logs, which contain the same entries as its write buffers.
    raft_log: float
    telemetry_peak: float


def write_ahead_log_size(directory):
    size = 0
    for log in directory.glob("[0-9]*.log"):
        with contextlib.suppress(FileNotFoundError):
            size += log.stat().st_size
    return size / MIB


def take_sample(seconds, pid, directory, earlier):
    status = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
    memory, files = int(status["RssAnon"].split()[0]) / 1024, len(list(Path(f"/proc/{pid}/fd").iterdir()))
    telemetry = max(write_ahead_log_size(directory / "telemetry/store"), earlier[-1].telemetry_peak if earlier else 0)
    return Sample(seconds, memory, files, int(status["Threads"]), write_ahead_log_size(directory / "raft/log"), telemetry)


def medians_of_thirds(samples, duration):
    thirds = [[sample for sample in samples if min(int(3 * sample.seconds / duration), 2) == third] for third in range(3)]
    return [Sample(*map(statistics.median, zip(*third))) for third in thirds]


def growth_problems(middle, last, duration):
    """Compares the last third of a run with the middle third. The first third is the warm-up.

    A control node may grow while its caches fill. Each byte of the Raft log enters three of them: the log's tail, its write
    buffer and the state's block cache. The telemetry store's write buffers take twice the size of their entries. With a small
    `--storage-memory`, the write buffers fill during the warm-up, and this allowance is close to zero.
    """
    growth = Sample(*(after - before for before, after in zip(middle, last)))
    caches = 3 * max(0, growth.raft_log) + 2 * growth.telemetry_peak
    limits = {"memory": (2 if duration >= WARM_RUN_SECONDS else 8) + caches, "files": 16, "threads": 4}
    exceeded = [name for name, limit in limits.items() if getattr(growth, name) > limit]
    return [f"{name} grew by {getattr(growth, name):.1f}; the limit is {limits[name]:.1f}" for name in exceeded]
