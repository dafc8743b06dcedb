"""Concurrent tests must not get the port of a node that another test has stopped."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from real_backends import free_port


def test_no_port_is_given_twice_or_assigned_by_the_kernel():
    with ThreadPoolExecutor(4) as pool:
        ports = list(pool.map(lambda _: free_port(), range(100)))
    first_ephemeral = int(Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split()[0])
    assert len(set(ports)) == len(ports)
    assert max(ports) < first_ephemeral
