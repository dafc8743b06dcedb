"""Compares the CPU time of a warm function call with that of nginx in front of a server with the same handler.

    . deploy/toolchain.sh && . tests/tools.sh && . tests/bench/tools.sh && sluice_bench_tools
    python3 tests/bench/function_calls.py PATH_OF_SLUICE

An HTTP API calls a function that has 10 processes and returns 1 KB. The nodes and the processes share one core, as do nginx and
its server, which is a single process. wrk, with 64 connections, runs on another. The method is that of peers.py.
"""

import argparse
import contextlib
import os
import statistics
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

from peers import RUN_SECONDS, Subject, cpu_between, processor, spread
from proxies import LOAD_CORE, Nginx, Server, Sluice, Workload, installed

PROCESSES = 10
WORKLOAD = Workload("1 KB", 1024, target=2)
# Each process needs some thousands of calls before its code is optimized.
WARM_UP_SECONDS = 5


@dataclass(frozen=True)
class Language:
    runtime: str
    suffix: str
    # The handler, with a placeholder for `log_line`.
    handler: str
    log_line: str
    # A server that passes each request to the handler. Its argument is the port.
    server: str
    interpreter: tuple[str, ...]


LANGUAGES = {
    "nodejs": Language(
        "nodejs26.x",
        "js",
        """const body = 'x'.repeat(1024)
exports.handler = async (event) => {
  %s
  return { statusCode: 200, body }
}""",
        "console.log('request for', event.rawPath)",
        """const { handler } = require('./index.js')
require('node:http').createServer({ keepAliveTimeout: 600000 }, async (request, response) => {
  const { statusCode, body } = await handler({ rawPath: request.url, headers: request.headers })
  response.statusCode = statusCode
  response.end(body)
}).listen(process.argv[2], '127.0.0.1')""",
        ("node",),
    ),
    "python": Language(
        f"python3.{sys.version_info.minor}",
        "py",
        """BODY = "x" * 1024
def handler(event, context):
    %s
    return {"statusCode": 200, "body": BODY}""",
        """print(f"request for {event['rawPath']}")""",
        """import sys, uvicorn
from index import handler
async def application(scope, receive, send):
    result = handler({"rawPath": scope["path"], "headers": {name.decode(): value.decode() for name, value in scope["headers"]}}, None)
    body = result["body"].encode()
    await send({"type": "http.response.start", "status": result["statusCode"], "headers": [(b"content-length", b"%d" % len(body))]})
    await send({"type": "http.response.body", "body": body})
uvicorn.run(application, port=int(sys.argv[1]), loop="uvloop", http="httptools", lifespan="off", access_log=False, timeout_keep_alive=600)""",
        ("python3", "-u"),
    ),
}


class Gateway(Sluice):
    """Sluice with an HTTP API that calls the function."""

    def __init__(self, stack, directory, language, code, program):
        self.function = {
            "runtime": language.runtime,
            "handler": "index.handler",
            "code": {"path": str(code)},
            "memorySize": 512,
            "reservedConcurrentExecutions": PROCESSES,
            "provisionedConcurrentExecutions": PROCESSES,
        }
        # The function is its own backend.
        super().__init__(stack, directory, WORKLOAD, self, program, f"--limits-functions={PROCESSES}")

    def deploy(self, workload, backend_port):
        arn = "arn:aws:lambda:us-east-1:000000000000:function:benchmark"
        integration = {"integrationType": "AWS_PROXY", "integrationUri": arn, "payloadFormatVersion": "2.0"}
        api = {"routes": {f"GET {workload.path.removeprefix('/prod')}": {"integration": integration}}, "stages": {"prod": {"deploy": True}}}
        return self.apply([("Function", self.function), ("HttpApi", api)])["HttpApi"]


class ProxiedServer(Nginx):
    """nginx in front of a server, whose output goes to a file."""

    def __init__(self, stack, directory, language, code):
        server = Server(stack, directory.with_name("server"))
        program, *flags = language.interpreter
        server.start("server", installed(program), *flags, code / f"server.{language.suffix}", server.port)
        server.wait_for(server.port, WORKLOAD.path)
        super().__init__(stack, directory, WORKLOAD, server)
        self.processes |= server.processes


class FunctionSubject(Subject):
    def counters(self):
        """Counts the data node's descendants separately."""
        counters = super().counters()
        if node := self.proxy.processes.get("data node"):
            counters["function"] = counters.pop("data node")
            counters["data node"] = {node.pid: counters["function"].pop(node.pid)}
        return counters

    def measure(self):
        before = self.counters()
        requests = self.load(RUN_SECONDS)
        self.settle()
        self.rounds.append({name: cpu_between(before[name], after, requests) for name, after in self.counters().items()})
        self.rates.append(self.last_rate)


def report(title, subjects):
    print(f"\n{title}: CPU µs per request, median of {len(subjects[0].rounds)} rounds (range)")
    for subject in subjects:
        print(f"  {subject.name:<18} {spread(subject.totals()):<28} {statistics.median(subject.rates):,.0f} requests/s")
        for process in subject.rounds[0]:
            print(f"    {process:<16} {spread([each[process].total for each in subject.rounds])}")
    for subject in subjects[:-1]:
        ratios = [own / theirs for own, theirs in zip(subject.totals(), subjects[-1].totals())]
        print(f"  {subject.name + ' / nginx':<18} {spread(ratios):<28} target {WORKLOAD.target:.2f}", flush=True)


def compare(stack, language, log_line, builds, rounds):
    directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    code = directory / "code"
    code.mkdir()
    (code / f"index.{language.suffix}").write_text(language.handler % log_line)
    (code / f"server.{language.suffix}").write_text(language.server)
    # Hides an installed copy of AWS's client, which would replace the bundled runtime.
    (code / "awslambdaric.py").write_text("raise ImportError")
    proxies = {name: Gateway(stack, directory / name, language, code, program) for name, program in builds.items()}
    proxies["nginx"] = ProxiedServer(stack, directory / "nginx", language, code)
    subjects = [FunctionSubject(name, proxy, WORKLOAD, None) for name, proxy in proxies.items()]
    for subject in subjects:
        subject.warm_up()
        subject.load(WARM_UP_SECONDS)
        subject.settle()
    for _ in range(rounds):
        for subject in subjects:
            subject.measure()
    return subjects


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("sluice", type=Path, help="the `sluice` program, with sluice-data and sluice-control in the same directory")
    parser.add_argument("--baseline", type=Path, metavar="SLUICE", help="the `sluice` program of another build to compare with")
    parser.add_argument("--languages", nargs="+", choices=LANGUAGES, default=list(LANGUAGES), help="default: all")
    parser.add_argument("--log-lines", nargs="+", type=int, choices=(0, 1), default=[0, 1], help="lines per request; default: both")
    parser.add_argument("--rounds", type=int, default=7, help="default: 7")
    arguments = parser.parse_args()
    if arguments.rounds < 1:
        parser.error(f"--rounds must be at least 1, found {arguments.rounds}")
    builds = {name: program.resolve() for name in ("sluice", "baseline") if (program := getattr(arguments, name))}
    print(f"Processor: {processor()}")
    # wrk and the CLI inherit the core.
    os.sched_setaffinity(0, {LOAD_CORE})
    for name in arguments.languages:
        for lines in arguments.log_lines:
            with contextlib.ExitStack() as stack:
                subjects = compare(stack, LANGUAGES[name], LANGUAGES[name].log_line * lines, builds, arguments.rounds)
                report(f"{name}, {'one log line' if lines else 'no log line'}", subjects)


if __name__ == "__main__":
    main()
