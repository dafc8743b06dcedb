"""WebSocket clients over TLS.

The threaded client of `websockets` reads on one thread and writes on another, which OpenSSL does not allow on one
connection: a TLS 1.3 session ticket that arrives during the first write can discard the handshake request. Here, a single
relay thread owns the TLS connection, and the client talks to that thread.
"""

import contextlib
import select
import socket
import ssl
import threading

from websockets.sync import client

TIMEOUT = 30


def forward(connection, plain):
    with connection, plain, contextlib.suppress(OSError):
        while True:
            for source in select.select([connection, plain], [], [])[0]:
                # A readable TLS socket may hold only a session ticket or part of a record.
                connection.settimeout(0)
                try:
                    data = source.recv(65536)
                except ssl.SSLWantReadError:
                    continue
                if not data:
                    return
                connection.settimeout(TIMEOUT)
                (plain if source is connection else connection).sendall(data)


def connect_over(connection, host, path="/", **options):
    """Opens a WebSocket connection over an established TLS connection."""
    near, far = socket.socketpair()
    threading.Thread(target=forward, args=(connection, far), daemon=True).start()
    return client.connect(f"ws://{host}{path}", sock=near, open_timeout=TIMEOUT, **options)
