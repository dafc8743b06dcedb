"""Samples the memory, open files and threads of the nodes, and decides whether they are flat."""

import contextlib
import statistics
from pathlib import Path
from typing import NamedTuple

MIB = 1 << 20


class Sample(NamedTuple):
    seconds: float
    memory: float
    files: float
    threads: float
    write_buffers: float


def take_sample(seconds, pid, directory):
    """Memory is anonymous RSS. RocksDB's write-ahead logs contain the same entries as its write buffers."""
    status = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
    write_buffers = 0
    for log in directory.glob("**/[0-9]*.log"):
        with contextlib.suppress(FileNotFoundError):
            write_buffers += log.stat().st_size
    files = len(list(Path(f"/proc/{pid}/fd").iterdir()))
    return Sample(seconds, int(status["RssAnon"].split()[0]) / 1024, files, int(status["Threads"]), write_buffers / MIB)


def medians_of_thirds(samples, duration):
    thirds = [[sample for sample in samples if min(int(3 * sample.seconds / duration), 2) == third] for third in range(3)]
    return [Sample(*map(statistics.median, zip(*third))) for third in thirds]


def growth_problems(middle, last):
    """Compares the last third of a run with the middle third. The first third is the warm-up."""
    allowances = {"memory": 2 + 2 * max(0, last.write_buffers - middle.write_buffers), "files": 8, "threads": 4}
    growth = {name: getattr(last, name) - getattr(middle, name) for name in allowances}
    return [f"{name} grew by {growth[name]:.1f}; the limit is {limit:.1f}" for name, limit in allowances.items() if growth[name] > limit]
