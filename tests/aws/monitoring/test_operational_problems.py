"""Backups stay small and restorable, and `cluster problems` reports states that no request shows."""

import contextlib
import os
import select
import shutil
import socket
import socketserver
import threading

import pytest
from availability_support import start_backend, start_deployment
from daemons import Node, free_address
from function_support import create_function, invoke
from harness import archive, eventually, start_cluster
from team_gateway import Gateway


@pytest.fixture
def cluster(tmp_path):
    with start_deployment(tmp_path) as running:
        yield running


def test_backups_omit_replaced_code_and_need_one_key_across_a_rotation(cluster, tmp_path):
    functions, key_file = cluster.nodes.client("lambda", cluster.nodes.create_user("ci", "admin")), cluster.nodes.directory / "control-0/cluster.key"
    create_function(functions, "app", {"app.py": ""})
    for _ in range(4):
        digest = functions.update_function_code(FunctionName="app", ZipFile=archive({"data": os.urandom(500_000)}))["CodeSha256"]
    schedule = ("cluster", "backup-schedule", "--every", "1s", "--keep", "100", "--directory", tmp_path / "backups")
    assert 500_000 < cluster.cli(*schedule)["last"]["bytes"] < 1_000_000
    old = shutil.copy(key_file, tmp_path / "old.key")
    assert "backup-key-changed" not in cluster.problems()
    cluster.cli("cluster", "rotate-key")
    assert "backup-key-changed" in cluster.problems()
    new = shutil.copy(key_file, tmp_path / "new.key")
    cluster.cli(*schedule)
    assert "backup-key-changed" not in cluster.problems()
    cluster.cli("cluster", "backup-schedule", "--off")

    with start_cluster(tmp_path / "dev.log") as restored:
        def restores(file, key):
            return restored.run("cluster", "restore", file, "--cluster-key-file", key, "--yes").returncode == 0

        files = sorted((tmp_path / "backups").glob("*.backup"))
        usable = [old if restores(file, old) else new if restores(file, new) else None for file in files]
        assert usable == [old] * usable.count(old) + [new] * usable.count(new) and set(usable) == {old, new}
        assert restored.client("lambda").get_function_configuration(FunctionName="app")["CodeSha256"] == digest


def test_a_credential_whose_role_cannot_be_assumed_is_a_problem(cluster, tmp_path):
    gateway = Gateway(cluster.nodes, cluster.data_node("--limits-functions=1").start().wait_until_ready())
    (tmp_path / "secret").write_text("secret")
    with start_backend(lambda request: request.respond(status=500)) as sts:
        key = ("--access-key-id", "AKIAIOSFODNN7EXAMPLE", "--secret-access-key-file", tmp_path / "secret")
        cluster.cli("credential", "create", "app", *key, "--role-arn", "arn:aws:iam::123456789012:role/app", "--endpoint", sts, "--for-functions")
        functions = gateway.no_team.client("lambda")
        create_function(functions, "app", {"app.py": "def handler(event, context): return 1"})
        gateway.wait()
        assert invoke(functions, "app") == 1

        def is_reported():
            assert "credential-unavailable" in cluster.problems()

        eventually(is_reported)


@contextlib.contextmanager
def start_forwarder(target):
    """Yields the address of a TCP forwarder, and an event that makes it drop all connections."""
    cut, (host, port) = threading.Event(), target.split(":")

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            with contextlib.suppress(OSError), socket.create_connection((host, int(port))) as server:
                others = {self.request: server, server: self.request}
                while not cut.is_set():
                    for readable in select.select(others, [], [], 0.1)[0]:
                        if not (data := readable.recv(65536)):
                            return
                        others[readable].sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_address[1]}", cut
        finally:
            cut.set()
            server.shutdown()


def test_a_follower_that_cannot_call_the_leader_is_a_problem(cluster, tmp_path):
    token, peer = tmp_path / "join.token", free_address()
    token.write_text(cluster.cli("cluster", "token", "create", "--role", "control")["token"])
    with start_forwarder(peer) as (address, cut):
        flags = ("--join", cluster.nodes.admin_url, "--join-token-file", token, "--advertise", address)
        leader = Node(cluster.stack, tmp_path / "leader", "control", *flags, addresses={"peer": peer}).start()

        def hand_over():
            members = cluster.cli("cluster", "status")["members"]
            assert sorted(member["state"] for member in members) == ["leader", "voter"]
            cluster.cli("cluster", "transfer-leader", next(member["nodeId"] for member in members if member["state"] == "voter"))

        def is_reported():
            assert "leader-unreachable" in str(leader.cli("cluster", "problems", statuses=(0, 1)))

        eventually(hand_over, timeout=60)
        assert "leader-unreachable" not in cluster.problems()
        cut.set()
        eventually(is_reported, timeout=60)
