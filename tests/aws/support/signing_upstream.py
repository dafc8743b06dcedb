"""An outside service that verifies signatures with botocore, applies `aws_rules`, and records the requests that arrive completely."""

import contextlib
import hashlib
import re
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace

import aws_rules
from botocore.auth import S3SigV4Auth, SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

KEY = Credentials("AKIAUPSTREAM00000000", "upstream-secret")


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def read_body(self):
        if self.headers["Transfer-Encoding"] != "chunked":
            body = self.rfile.read(length := int(self.headers["Content-Length"] or 0))
            return body if len(body) == length else None
        body = b""
        while line := self.rfile.readline():
            body += (chunk := self.rfile.read(int(line, 16) + 2)[:-2])
            if not chunk:
                return body
        return None

    def is_signed(self, body):
        pattern = r"Credential=(\w+)/\d+/(.+)/(.+)/aws4_request, ?SignedHeaders=(.+), ?Signature=(\w+)"
        key, region, service, names, signature = re.search(pattern, self.headers["Authorization"]).groups()
        headers = {name: self.headers[name] for name in names.split(";")}
        request = AWSRequest(self.command, f"http://{self.headers['Host']}{self.path}", headers)
        request.context["timestamp"] = self.headers["X-Amz-Date"]
        auth = (S3SigV4Auth if service == "s3" else SigV4Auth)(KEY, service, region)
        expected = auth.signature(auth.string_to_sign(request, auth.canonical_request(request)), request)
        payload = headers["x-amz-content-sha256"]
        covers_body = payload == hashlib.sha256(body).hexdigest() or (service == "s3" and "UNSIGNED" in payload)
        covers_headers = all(name.lower() in headers for name in self.headers if name.lower().startswith("x-amz-"))
        return (key, signature) == (KEY.access_key, expected) and covers_body and covers_headers

    def serve(self):
        self.close_connection = True
        if (body := self.read_body()) is None:
            self.server.aborted.append(self.path)
            return
        self.server.requests.append(SimpleNamespace(method=self.command, path=self.path, headers=self.headers, body=body))
        if not self.is_signed(body):
            status, headers, body = 401, {}, b""
        elif rejection := aws_rules.check(self.command, self.path, self.headers, body):
            status, headers, body = rejection.status, {}, rejection.body(self.headers)
        else:
            status, headers, body = self.server.response
        self.send_response(status)
        for name, value in {"Content-Length": len(body), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = serve

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def start_upstream():
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.url = f"http://127.0.0.1:{server.server_port}"
        server.requests, server.aborted, server.response = [], [], (200, {}, b"")
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
