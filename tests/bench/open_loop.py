"""An open-loop HTTP/1.1 load generator for loopback.

Requests are due at equal intervals, whether or not earlier ones have finished. Latency counts from the time at which a request
was due, so a stall of the server or of the generator is charged to every request that it delays (no coordinated omission).
"""

import collections
import contextlib
import ctypes
import re
import select
import socket
import time
from array import array
from collections.abc import Sequence
from dataclasses import dataclass

DRAIN_TIMEOUT = 10
PR_SET_TIMERSLACK = 29
CONTENT_LENGTH = re.compile(rb"\r\ncontent-length: *(\d+)\r\n", re.IGNORECASE)


@dataclass(frozen=True)
class Timings:
    """Seconds from the time at which each request was due."""

    # Until the last byte of the response.
    latencies: Sequence[float]
    # Until the generator first tried to send the request. This part of the latency is not the server's.
    generator_delays: Sequence[float]


class Connection:
    """A keep-alive connection with at most one request in flight."""

    def __init__(self, stream: socket.socket, body_bytes: int) -> None:
        stream.settimeout(None)
        stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.stream, self.body_bytes = stream, body_bytes
        self.due = 0.0
        self._head, self._unread = b"", 0

    def read(self) -> bool:
        """Reads once, and returns whether the response is complete."""
        data = self.stream.recv(65_536)
        if not data:
            raise ConnectionError("the server closed a connection")
        if self._unread:
            self._unread -= len(data)
            return self._unread == 0
        data = self._head + data
        end = data.find(b"\r\n\r\n")
        if end < 0:
            self._head = data
            return False
        length = CONTENT_LENGTH.search(data, 0, end + 2)
        if not data.startswith(b"HTTP/1.1 200 ") or not length or int(length[1]) != self.body_bytes:
            raise ConnectionError(f"expected status 200 and a Content-Length of {self.body_bytes}, found {data[:500]!r}")
        self._head, self._unread = b"", end + 4 + self.body_bytes - len(data)
        return self._unread == 0


@dataclass(frozen=True)
class Target:
    port: int
    path: str
    headers: dict[str, str]
    body_bytes: int

    def request(self) -> bytes:
        headers = "".join(f"{name}: {value}\r\n" for name, value in ({"Host": f"127.0.0.1:{self.port}"} | self.headers).items())
        return f"GET {self.path} HTTP/1.1\r\n{headers}\r\n".encode()


def run(target: Target, rate: float, seconds: float, connections: int) -> Timings:
    """Sends `rate` requests per second. Fails on any response other than the expected one."""
    # By default, the kernel may end a sleep 50 µs late. Zero restores the default, which child processes inherit.
    prctl = ctypes.CDLL(None).prctl
    prctl(PR_SET_TIMERSLACK, ctypes.c_ulong(1))
    with contextlib.ExitStack() as stack:
        stack.callback(prctl, PR_SET_TIMERSLACK, ctypes.c_ulong(0))
        poller, pool = stack.enter_context(select.epoll()), {}
        for _ in range(connections):
            stream = stack.enter_context(socket.create_connection(("127.0.0.1", target.port), DRAIN_TIMEOUT))
            pool[stream.fileno()] = Connection(stream, target.body_bytes)
            poller.register(stream, select.EPOLLIN)
        # The first request of each connection is not measured.
        follow_schedule(poller, pool, target.request(), rate, connections)
        return follow_schedule(poller, pool, target.request(), rate, max(1, round(rate * seconds)))


def follow_schedule(poller: select.epoll, pool: dict[int, Connection], request: bytes, rate: float, count: int) -> Timings:
    idle = collections.deque(pool.values())
    # The due times of requests that wait for an idle connection.
    backlog: collections.deque[float] = collections.deque()
    latencies, delays = array("d"), array("d")
    clock = time.perf_counter
    start = due = clock()
    deadline = start + count / rate + DRAIN_TIMEOUT
    while len(latencies) < count:
        now = clock()
        if now >= deadline:
            raise TimeoutError(f"{count - len(latencies)} of {count} requests had no response {DRAIN_TIMEOUT} s after the run")
        while due <= now:
            backlog.append(due)
            delays.append(now - due)
            due = start + len(delays) / rate if len(delays) < count else deadline
        while backlog and idle:
            connection = idle.popleft()
            connection.due = backlog.popleft()
            connection.stream.sendall(request)
        events = poller.poll(0, len(pool))
        # epoll rounds a timeout up to a millisecond, which would send requests in bursts. select does not.
        if not events and (timeout := due - clock()) > 0:
            select.select((poller,), (), (), timeout)
        for descriptor, _ in events:
            connection = pool[descriptor]
            if connection.read():
                latencies.append(clock() - connection.due)
                idle.append(connection)
    return Timings(latencies, delays)
