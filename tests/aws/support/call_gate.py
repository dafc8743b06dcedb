"""A loopback relay in front of a control node without TLS, which lets a test act between a client's gRPC calls."""

import contextlib
import socket
import socketserver
import threading
import urllib.parse

PREFACE_BYTES = 24
FRAME_HEADER_BYTES = 9
HEADERS_FRAME = 1


@contextlib.contextmanager
def call_gate(admin_url, before_call):
    """Yields the relay's URL. Each call waits for `before_call`, and its connection is closed if that returns false."""
    address = urllib.parse.urlsplit(admin_url)
    lock = threading.Lock()
    failures = []

    class Handler(socketserver.StreamRequestHandler):
        disable_nagle_algorithm = True

        def handle(self):
            with socket.create_connection((address.hostname, address.port)) as upstream:
                upstream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                responses = threading.Thread(target=self.relay_responses, args=(upstream,))
                responses.start()
                with contextlib.suppress(OSError):
                    self.relay_requests(upstream)
                with contextlib.suppress(OSError):
                    upstream.shutdown(socket.SHUT_RDWR)
                responses.join()

        def relay_requests(self, upstream):
            upstream.sendall(self.rfile.read(PREFACE_BYTES))
            while len(header := self.rfile.read(FRAME_HEADER_BYTES)) == FRAME_HEADER_BYTES:
                if header[3] == HEADERS_FRAME and not self.is_admitted():
                    return
                upstream.sendall(header + self.rfile.read(int.from_bytes(header[:3])))

        def relay_responses(self, upstream):
            with contextlib.suppress(OSError):
                while data := upstream.recv(65536):
                    self.wfile.write(data)

        def is_admitted(self):
            with lock:
                try:
                    return before_call()
                except (AssertionError, OSError) as error:
                    failures.append(error)
                    return True

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()
    if failures:
        raise failures[0]
