"""Measures how busy the two cores of a benchmark are, to show which side limits a run."""

import os
import time
from collections.abc import Iterable
from pathlib import Path
from statistics import median
from typing import NamedTuple

from peers import cpu_counters
from proxies import LOAD_CORE, PROXY_CORE, Server

SATURATED = 0.95
MAX_OTHER_WORK = 0.1


class CoreUse(NamedTuple):
    """Shares of one core."""

    proxy: float
    # The generator and the backend.
    load: float
    # Unrelated processes on both cores, and time that a hypervisor withholds.
    other: float

    @classmethod
    def median(cls, rounds: Iterable["CoreUse"]) -> "CoreUse":
        return cls(*map(median, zip(*rounds)))

    def warnings(self) -> list[str]:
        conditions = {
            "the generator and the backend saturated their core": self.load >= SATURATED,
            f"other work took {self.other:.2f} cores": self.other > MAX_OTHER_WORK,
        }
        return [text for text, applies in conditions.items() if applies]


def cpu_seconds(server: Server) -> float:
    return sum(counters[0] for process in server.processes.values() for counters in cpu_counters(process.pid).values()) / 1e9


def idle_seconds(core: int) -> float:
    fields = next(line for line in Path("/proc/stat").read_text().splitlines() if line.startswith(f"cpu{core} ")).split()
    return (int(fields[4]) + int(fields[5])) / os.sysconf("SC_CLK_TCK")


class CoreMeter:
    """Measures from its creation. The generator is this process, or a child that has exited by the time of `read`."""

    def __init__(self, proxy: Server, backend: Server) -> None:
        self.proxy, self.backend = proxy, backend
        self.start = self._seconds()

    def _seconds(self) -> tuple[float, ...]:
        proxy = 0 if self.proxy is self.backend else cpu_seconds(self.proxy)
        load = sum(os.times()[:4]) + cpu_seconds(self.backend)
        return time.monotonic(), proxy, load, idle_seconds(PROXY_CORE) + idle_seconds(LOAD_CORE)

    def read(self) -> CoreUse:
        elapsed, proxy, load, idle = (end - start for start, end in zip(self.start, self._seconds()))
        return CoreUse(proxy / elapsed, load / elapsed, 2 - (proxy + load + idle) / elapsed)
