"""Starts control nodes that verify signatures, unlike those of `sluice dev`."""

import contextlib
import json
import subprocess
from pathlib import Path

from botocore.config import Config
from daemons import Node, free_address
from harness import SLUICE, aws_session, eventually


def free_addresses(count):
    return [free_address() for _ in range(count)]


class ControlNodes:
    """Control nodes on loopback. The first one is the leader."""

    def __init__(self, directory, stack, tls):
        self.directory = directory
        self.endpoints = []
        self.processes = []
        self._peers = []
        self.ca_file = directory / "control-0/identity/ca.pem" if tls else None
        self._admin_urls = []
        self._stack = stack
        self._session = aws_session()

    @property
    def admin_url(self):
        return self._admin_urls[0]

    def start_node(self, *flags, http=None):
        scheme = "https" if self.ca_file else "http"
        admin, peer, free = free_addresses(3)
        http = http or free
        data = self.directory / f"control-{len(self.endpoints)}"
        command = [Path(SLUICE).with_name("sluice-control"), "--data-dir", data, *flags]
        command += ["--listen-admin", admin, "--listen-peer", peer, "--listen-http", http, "--drain-timeout", "0ms"]
        log = self._stack.enter_context(data.with_suffix(".log").open("w"))
        process = self._stack.enter_context(subprocess.Popen(command, stdout=log, stderr=log))
        self._stack.callback(process.kill)
        self.processes.append(process)
        self._peers.append(peer)
        self._admin_urls.append(f"{scheme}://{admin}")
        self.endpoints.append(f"{scheme}://{http}")

        def is_listening():
            output = data.with_suffix(".log").read_text()
            if process.poll() is not None:
                raise RuntimeError(output)
            assert "control node listening" in output

        eventually(is_listening)

    def join_node(self):
        token = self.directory / f"join-{len(self.endpoints)}.token"
        token.write_text(self.cli("cluster", "token", "create", "--role", "control")["token"])
        self.start_node("--join", self._admin_urls[0], "--join-token-file", token)

    def leader(self):
        """Waits until all nodes vote, and returns the index of the leader."""

        def find():
            states = {member["peerAddress"]: member["state"] for member in self.cli("cluster", "status")["members"]}
            assert sorted(states.values()) == ["leader"] + ["voter"] * (len(self._peers) - 1)
            return [states[peer] for peer in self._peers].index("leader")

        return eventually(find, timeout=60)

    def run(self, *arguments, operator=None):
        """Runs a `sluice` command as an operator from `create_operator`, or as the first admin."""
        command = [SLUICE, "--control", self._admin_urls[0], "-o", "json"]
        if self.ca_file:
            command += ["--ca-file", self.ca_file, "--token-file", operator or self.directory / "control-0/operator.token"]
        return subprocess.run([*command, *arguments], capture_output=True, text=True, timeout=120, check=False)

    def cli(self, *arguments, operator=None):
        done = self.run(*arguments, operator=operator)
        assert done.returncode == 0, done.stdout + done.stderr
        return json.loads(done.stdout or "null")

    def problems(self, code):
        """Returns the objects for which `sluice cluster problems` reports `code`."""
        return [item["at"] for item in json.loads(self.run("cluster", "problems").stdout)["items"] if item["code"] == code]

    def create_operator(self, name, role):
        token = self.directory / f"{name}.token"
        self.cli("operator", "create", name, "--role", role, "--token-file-out", token)
        return token

    def create_user(self, name, role=None, statements=None):
        """Creates a user whose policy, if any, has the same name. Returns an access key that is granted `role`."""
        attach = []
        if statements:
            self.cli("iam", "policy", "create", name, "--file", self.policy_file(statements))
            attach = ["--policy", name]
        self.cli("iam", "user", "create", name, *attach)
        if role:
            return self.cli("iam", "grant", "create", "--user", name, "--role", role)
        return self.cli("iam", "access-key", "create", name)

    def policy_file(self, statements):
        path = self.directory / "policy.json"
        path.write_text(json.dumps({"Version": "2012-10-17", "Statement": statements}))
        return path

    def client(self, service, key, node=-1, read_timeout=60):
        """Returns a client of the last node, which forwards changes to the leader if there are several."""
        return self._session.client(
            service,
            endpoint_url=self.endpoints[node],
            verify=str(self.ca_file) if self.ca_file else None,
            aws_access_key_id=key["accessKeyId"],
            aws_secret_access_key=key["secretAccessKey"],
            aws_session_token=key.get("sessionToken"),
            config=Config(retries={"total_max_attempts": 1}, inject_host_prefix=False, parameter_validation=False, read_timeout=read_timeout),
        )


@contextlib.contextmanager
def start_control_nodes(directory, *flags, count=1):
    with contextlib.ExitStack() as stack:
        nodes = ControlNodes(directory, stack, tls="--plaintext" not in flags)
        nodes.start_node("--bootstrap", *flags)
        for _ in range(count - 1):
            nodes.join_node()
        yield nodes


@contextlib.contextmanager
def start_data_node(nodes, *flags):
    with contextlib.ExitStack() as stack:
        yield Node(stack, nodes.directory / "data", "data", "--follow", nodes.admin_url, *flags).start().wait_until_ready()
