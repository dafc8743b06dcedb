"""A data node whose link to the leader stalls repeatedly is charged for what it admits, and the cluster lists the problem."""

import contextlib
import select
import socket
import socketserver
import threading
import time

import pytest
from availability_support import call, metric, start_deployment
from daemons import free_address
from harness import eventually
from limit_support import LEASE_TIME, admitted, largest_burst, overload, timed

STALL = 1.2
PERIOD = 1.3


@contextlib.contextmanager
def start_relay(port, is_stalling):
    """Yields the URL of a relay to a loopback port. While `is_stalling` is set, it forwards only at the end of each period."""

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            with socket.create_connection(("127.0.0.1", port)) as upstream:
                peers = {self.request: upstream, upstream: self.request}
                for connection in peers:
                    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                while True:
                    for source in select.select(list(peers), [], [])[0]:
                        if is_stalling.is_set():
                            time.sleep(max(0, STALL - time.monotonic() % PERIOD))
                        data = source.recv(1 << 20)
                        if not data:
                            return
                        peers[source].sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()


@pytest.mark.slow
def test_a_stalling_link_does_not_raise_the_rate_and_is_a_problem(tmp_path):
    rate = burst = 10
    # Long enough that a rate 10 % too high would exceed the limit's constant part.
    seconds = 80
    is_stalling = threading.Event()
    # Nothing listens on the advertised address, so a data node cannot bypass the relay.
    with (
        start_deployment(tmp_path, "--advertise-admin", free_address()) as cluster,
        start_relay(int(cluster.nodes.admin_url.rpartition(":")[2]), is_stalling) as relay,
    ):
        api = cluster.deploy("limited", needs_key=True)
        (key,) = cluster.keys(api, "plan", ["key"], f"--rate={rate}", f"--burst={burst}")
        nodes = [cluster.data_node(follow=url).start().wait_until_ready() for url in (None, relay)]

        def are_shared():
            assert [metric(node, "sluice_limits_shared") for node in nodes] == [1, 1]

        def is_listed():
            assert "limits-unstable" in cluster.problems()

        def has_ended():
            assert "limits-unstable" not in cluster.problems()

        eventually(are_shared)
        is_stalling.set()
        outcomes = overload(lambda node: timed(lambda: call(nodes[node], api, key)), 3 * rate, seconds)
        largest = largest_burst(outcomes, rate)
        print(f"{admitted(outcomes)} admitted in {seconds} s, {admitted(outcomes[1::2])} by the stalling node; largest burst {largest:.1f}")
        assert largest <= 2 * burst + rate * LEASE_TIME
        assert admitted(outcomes) >= 0.9 * rate * seconds
        eventually(is_listed)
        is_stalling.clear()
        eventually(has_ended, timeout=90)
