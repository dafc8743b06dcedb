"""The HTTP/1.1 backend of the training run. It sends prepared responses, so that the data node gets most of the CPU."""

import asyncio
import json
import re
import socket
import threading

ORDER = json.dumps(
    {
        "id": "o-1234567",
        "express": True,
        "currency": "EUR",
        "customer": {"name": "Example Shop", "address": {"street": "12 Example Street", "city": "London"}},
        "items": [{"sku": f"sku-{n:03}", "title": f"Article number {n}", "count": n, "price": 9.95} for n in range(11)],
    }
).encode()
HEAD = (
    b"HTTP/1.1 200 OK\r\nServer: training\r\nDate: Thu, 01 Jan 2026 00:00:00 GMT\r\nContent-Type: application/json\r\n"
    b'Connection: keep-alive\r\nETag: "6955b900-400"\r\nVary: Accept\r\n'
)
CONTENT_LENGTH = re.compile(rb"\r\ncontent-length: *(\d+)", re.IGNORECASE)


def sized(body: bytes) -> bytes:
    return HEAD + b"Content-Length: %d\r\n\r\n%b" % (len(body), body)


DEFAULT_RESPONSE = sized(ORDER)
RESPONSES = {
    b"/large": sized(ORDER * 100),
    b"/chunked": HEAD + b"Transfer-Encoding: chunked\r\n\r\n" + b"%x\r\n%b\r\n" % (len(ORDER), ORDER) * 4 + b"0\r\n\r\n",
}


class Connection(asyncio.Protocol):
    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport
        self.received = b""

    def data_received(self, data: bytes) -> None:
        self.received += data
        head, separator, body = self.received.partition(b"\r\n\r\n")
        length = CONTENT_LENGTH.search(head)
        if separator and len(body) >= (int(length[1]) if length else 0):
            self.received = b""
            self.transport.write(RESPONSES.get(head.split(b" ", 2)[1], DEFAULT_RESPONSE))


def start() -> str:
    """Serves on a free loopback port until the process exits, and returns the URL."""
    listener = socket.create_server(("127.0.0.1", 0))
    loop = asyncio.new_event_loop()
    loop.run_until_complete(loop.create_server(Connection, sock=listener, backlog=1024))
    threading.Thread(target=loop.run_forever, daemon=True).start()
    return f"http://127.0.0.1:{listener.getsockname()[1]}"
