"""Nodes whose wall clocks a test can set, with libfaketime."""

import contextlib
import glob
import pathlib
import subprocess

import pytest
from daemons import Node
from harness import SLUICE, Cluster
from monitoring_support import wait_for

DAY = 86_400


def with_clock(node):
    libraries = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    if not libraries:
        pytest.skip("libfaketime is not installed")
    set_clock(node, "+0")
    node.environment = {
        "LD_PRELOAD": libraries[0],
        "FAKETIME_TIMESTAMP_FILE": f"{node.directory}.clock",
        "FAKETIME_CACHE_DURATION": "1",
        "FAKETIME_DONT_FAKE_MONOTONIC": "1",
    }
    return node


def set_clock(node, offset):
    """Takes effect within two seconds."""
    temporary = pathlib.Path(f"{node.directory}.clock.new")
    temporary.write_text(offset)
    temporary.replace(f"{node.directory}.clock")


def log_of(node):
    return pathlib.Path(f"{node.directory}.log").read_text()


class ClockCluster(Cluster):
    """Control nodes, of which the first is the leader, and one data node."""

    def __init__(self, stack, directory, count, flags):
        self.controls = [with_clock(Node(stack, directory / f"control-{index}", "control", "--development")) for index in range(count)]
        first = self.controls[0].start("--bootstrap", "--plaintext", *flags).wait_until_ready()
        for node in self.controls[1:]:
            node.start("--join", first.urls["admin"], *flags).wait_until_ready()
        self.data = with_clock(Node(stack, directory / "data", "data", "--follow", first.urls["admin"]))
        self.data.start().wait_until_ready()
        admin, management = ([node.urls[name] for node in self.controls] for name in ("admin", "http"))
        super().__init__({"admin": admin, "management": management, "gateway": [self.data.urls["http"]]})
        wait_for(lambda: sum(member["state"] == "voter" for member in self.status()["members"]), count - 1)

    def status(self):
        return self.cli("cluster", "status")

    def problems(self):
        return {problem["code"] for problem in self.controls[0].cli("cluster", "problems", statuses=(0, 1))["items"]}

    def log_lines(self, api, *flags):
        command = [SLUICE, "--control", self.ready["admin"][0], "logs", "query", api, "--since", "10d", *flags]
        return subprocess.run(command, capture_output=True, text=True, timeout=120, check=True).stdout.splitlines()


@contextlib.contextmanager
def start_clock_cluster(directory, *flags, count=1):
    with contextlib.ExitStack() as stack:
        yield ClockCluster(stack, directory, count, flags)
