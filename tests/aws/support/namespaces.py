"""Network namespaces, and a link with latency between two of them. Needs root, `ip` and TUN devices.

The test process forwards the link's packets itself, because not every kernel has netem.
"""

import contextlib
import ctypes
import fcntl
import os
import queue
import select
import shutil
import struct
import subprocess
import threading
import time

import pytest

CLONE_NEWNET, TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x40000000, 0x400454CA, 0x0001, 0x1000


def _enter(file):
    if ctypes.CDLL(None, use_errno=True).setns(file.fileno(), CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "setns")


class Namespace:
    def __init__(self, stack, address):
        self.name, self.address = f"sl{os.getpid()}-{address}", address
        subprocess.run(["ip", "netns", "add", self.name], check=True)
        stack.callback(subprocess.run, ["ip", "netns", "del", self.name], check=False)
        self.ip("link set lo up")

    def ip(self, *commands):
        for command in commands:
            subprocess.run(["ip", "-n", self.name, *command.split()], check=True)

    def assign_address(self, link):
        self.ip(f"addr add {self.address}/24 dev {link}", f"link set {link} up")

    def open_tunnel(self, stack):
        """Creates a TUN device with the namespace's address, and returns its file descriptor."""
        with self.entered():
            device = os.open("/dev/net/tun", os.O_RDWR)
            stack.callback(os.close, device)
            fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"wan", IFF_TUN | IFF_NO_PI))
        self.assign_address("wan")
        return device

    @contextlib.contextmanager
    def entered(self):
        """Moves the calling thread, and the sockets and processes that it creates, into the namespace."""
        with open("/proc/thread-self/ns/net") as previous, open(f"/var/run/netns/{self.name}") as own:
            _enter(own)
            try:
                yield
            finally:
                _enter(previous)


def distant_namespaces(stack, round_trip):
    """Returns two namespaces that are `round_trip` seconds apart. `stack` removes them."""
    if os.geteuid() != 0 or not shutil.which("ip") or not os.path.exists("/dev/net/tun"):
        pytest.skip("network namespaces need root, ip and /dev/net/tun")
    near, far = Namespace(stack, "10.77.0.1"), Namespace(stack, "10.77.0.2")
    near_device, far_device = near.open_tunnel(stack), far.open_tunnel(stack)
    other_end, packets, stop = {near_device: far_device, far_device: near_device}, queue.Queue(), threading.Event()

    def receive():
        while not stop.is_set():
            for device in select.select(list(other_end), [], [], 0.1)[0]:
                packets.put((time.monotonic() + round_trip / 2, other_end[device], os.read(device, 65536)))
        packets.put(None)

    def deliver():
        for due, device, packet in iter(packets.get, None):
            time.sleep(max(0, due - time.monotonic()))
            os.write(device, packet)

    for work in (receive, deliver):
        thread = threading.Thread(target=work, daemon=True)
        thread.start()
        stack.callback(thread.join)
    stack.callback(stop.set)
    return near, far
