"""A data node keeps its port open through a restart. The test takes systemd's part; tests/package/systemd.sh uses the real one."""

import contextlib
import socket
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection

import pytest
from availability_support import call, start_backend, start_deployment
from harness import eventually

# Moves the given descriptors to 3 and up, as systemd does, and runs the rest of the arguments.
LAUNCHER = """
import fcntl, os, sys
count = int(sys.argv[1])
for target, descriptor in enumerate([fcntl.fcntl(int(one), fcntl.F_DUPFD_CLOEXEC, 1000) for one in sys.argv[2 : 2 + count]], 3):
    os.dup2(descriptor, target)
os.execve(sys.argv[2 + count], sys.argv[2 + count :], os.environ | {"LISTEN_FDS": str(count), "LISTEN_PID": str(os.getpid())})
"""


def stream(request):
    request.send_response(200)
    request.end_headers()
    while True:
        request.wfile.write(b"data: tick\n\n")
        time.sleep(0.2)


def stored_sockets(stack, notifications):
    """Returns the descriptors that the node has asked to store."""
    descriptors = []
    notifications.setblocking(False)
    with contextlib.suppress(BlockingIOError):
        while True:
            message, received, _, _ = socket.recv_fds(notifications, 1024, 16)
            assert b"FDSTORE=1" in message
            descriptors += [stack.enter_context(socket.socket(fileno=one)).fileno() for one in received]
    return descriptors


@pytest.mark.parametrize(("cores_before", "cores_after"), [(2, 1), (1, 2)])
def test_a_restart_with_an_open_stream_fails_no_short_request(tmp_path, cores_before, cores_after):
    with start_deployment(tmp_path) as cluster, start_backend(stream) as url, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notifications:
        notifications.bind(str(tmp_path / "notify"))
        node = cluster.data_node("--drain-timeout=3s")
        node.command.remove("--cores=1")
        node.environment = {"NOTIFY_SOCKET": str(tmp_path / "notify")}
        node.start(f"--cores={cores_before}").wait_until_ready()
        events = cluster.deploy("events", {"type": "HTTP_PROXY", "httpMethod": "GET", "uri": url, "responseTransferMode": "STREAM"})
        short, done = cluster.deploy("short"), threading.Event()

        def is_served():
            assert call(node, short).status == 200

        def poll():
            statuses = []
            while not done.wait(0.01):
                statuses.append((time.monotonic(), call(node, short).status))
            return statuses

        eventually(is_served)
        descriptors = stored_sockets(cluster.stack, notifications)
        with ThreadPoolExecutor() as pool, contextlib.closing(HTTPConnection(node.addresses["http"], timeout=60)) as connection:
            cluster.stack.callback(done.set)
            connection.request("GET", "/prod/", headers={"Host": f"{events}.execute-api.localhost"})
            response = connection.getresponse()
            assert response.readline() == b"data: tick\n"
            # A connection counts as long after two sweeps.
            time.sleep(2.5)
            polling, stopped = pool.submit(poll), time.monotonic()
            try:
                node.process.terminate()
                assert node.process.wait(60) == 0
                command = [sys.executable, "-c", LAUNCHER, str(len(descriptors)), *map(str, descriptors), *node.command, f"--cores={cores_after}"]
                successor = cluster.stack.enter_context(subprocess.Popen(command, pass_fds=descriptors, env=node.environment, stderr=subprocess.DEVNULL))
                cluster.stack.callback(successor.kill)
                assert [call(node, short).status for _ in range(20)] == [200] * 20
            finally:
                done.set()
            statuses = polling.result()
        assert {status for _, status in statuses} == {200}
        assert sum(stopped + 1 < sent < stopped + 3 for sent, _ in statuses) > 2, "the old process serves while the stream is open"
