"""Overloads a data node, slows the leader and restarts a data node. The other clients of the run must not notice."""

import asyncio
import contextlib
import email
import json
import signal
import time
from collections.abc import Callable
from typing import Any

from cluster import TIMEOUT
from report import expect

SLOW_TEMPLATE = '#foreach($a in [1..100])#foreach($b in [1..500])#set($c = $a * $b)#end#end{"statusCode": 200}'
# Enough requests at once for a queue of over a second, in an optimized build too.
OVERLOAD_CLIENTS, OVERLOAD_SECONDS = 900, 4
SLOW_LEADER_SECONDS = 5
COUNTS = ("requests shed", "slow leaders", "orderly restarts")


async def read_status(reader: asyncio.StreamReader) -> int:
    """Reads a whole response and returns its status."""
    status_line, _, headers = (await reader.readuntil(b"\r\n\r\n")).partition(b"\r\n")
    await reader.readexactly(int(email.message_from_bytes(headers)["Content-Length"]))
    return int(status_line.split()[1])


class Disturbances:
    def __init__(self, soak: Any) -> None:
        self.cluster, self.report = soak.cluster, soak.report
        integration = {"type": "mock", "requestTemplates": {"application/json": SLOW_TEMPLATE}, "responses": {"default": {"statusCode": "200"}}}
        method = {"responses": {"200": {"description": ""}}, "x-amazon-apigateway-integration": integration}
        file = self.cluster.directory / "heavy.json"
        file.write_text(json.dumps({"openapi": "3.0.1", "info": {"title": "heavy", "version": "1"}, "paths": {"/": {"get": method}}}))
        self.cluster.cli("api", "import", file)
        self.cluster.cli("api", "deploy", "heavy", "--stage", "prod")
        self.host = self.cluster.cli("api", "get", "heavy")["id"] + ".execute-api.localhost"
        self.all: list[Callable[[], None]] = [self.overload, self.slow_leader, self.restart]

    def overload(self) -> None:
        """Uses one thread. Hundreds of threads that contend for the interpreter's lock can stall the run's backend too."""
        node, end = self.cluster.data[-1], time.monotonic() + OVERLOAD_SECONDS
        statuses: list[int] = []

        async def call() -> None:
            reader, writer = await asyncio.wait_for(asyncio.open_connection(*node.addresses["http"].split(":")), TIMEOUT)
            with contextlib.closing(writer):
                while time.monotonic() < end:
                    writer.write(f"GET /prod/ HTTP/1.1\r\nHost: {self.host}\r\n\r\n".encode())
                    statuses.append(await asyncio.wait_for(read_status(reader), TIMEOUT))
                    await asyncio.sleep(0.5 * (statuses[-1] == 503))

        async def call_all() -> None:
            await asyncio.gather(*(call() for _ in range(OVERLOAD_CLIENTS)))

        asyncio.run(call_all())
        expect(set(statuses) <= {200, 503}, f"{node.name}: the statuses in an overload were {set(statuses)}")
        self.report.count("requests shed", statuses.count(503))

    def slow_leader(self) -> None:
        """Lets the leader run for a fifth of the time."""
        process, end = self.cluster.leader().process, time.monotonic() + SLOW_LEADER_SECONDS
        while time.monotonic() < end:
            process.send_signal(signal.SIGSTOP)
            time.sleep(0.08)
            process.send_signal(signal.SIGCONT)
            time.sleep(0.02)
        self.report.count("slow leaders")

    def restart(self) -> None:
        node = self.cluster.data[-1]
        node.current.is_killed = True
        node.process.terminate()
        status = node.process.wait(60)
        node.current.has_exited.set()
        node.start().wait_until_ready()
        expect(status == 0, f"{node.name} exited with status {status} after SIGTERM")
        self.report.count("orderly restarts")
