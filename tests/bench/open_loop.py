"""Builds and runs the open-loop load generator in `tests/open-loop`."""

import functools
import json
import subprocess
from array import array
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Timings:
    """Seconds from the time at which each request was due, in the order of the schedule."""

    # Until the last byte of the response.
    latencies: Sequence[float]
    # Until the generator first tried to send the request. This part of the latency is not the server's.
    generator_delays: Sequence[float]


@dataclass(frozen=True)
class Target:
    port: int
    path: str
    headers: dict[str, str]
    body_bytes: int

    def request(self) -> str:
        headers = "".join(f"{name}: {value}\r\n" for name, value in ({"Host": f"127.0.0.1:{self.port}"} | self.headers).items())
        return f"GET {self.path} HTTP/1.1\r\n{headers}\r\n"


@functools.cache
def build() -> str:
    """Returns the path of the optimized generator."""
    command = ["cargo", "build", "--quiet", "--locked", "--release", "--package=sluice-open-loop", "--message-format=json"]
    messages = subprocess.check_output(command, cwd=Path(__file__).parent, text=True).splitlines()
    return next(path for message in messages if (path := json.loads(message).get("executable")))


def run(target: Target, rate: float, seconds: float, connections: int) -> Timings:
    """Sends `rate` requests per second. Fails on any response other than the expected one."""
    arguments = [target.port, target.request(), target.body_bytes, rate, max(1, round(rate * seconds)), connections]
    figures = array("d", subprocess.check_output([build(), *map(str, arguments)]))
    return Timings(figures[::2], figures[1::2])
