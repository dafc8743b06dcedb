"""Pebble, the ACME test server of Let's Encrypt, with its own DNS server. Everything listens on loopback."""

import contextlib
import json
import os
import shutil
import ssl
import subprocess
import threading
from http.client import HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from daemons import free_address
from harness import eventually, request

EXTERNAL_ACCOUNT = ("kid-1", "c2x1aWNlLXRlc3QtZXh0ZXJuYWwtYWNjb3VudC1rZXkt")
NEW_ACCOUNT, NEW_ORDER, CHALLENGE, FINALIZE, CERTIFICATE = "/sign-me-up", "/order-plz", "/chalZ/", "/finalize-order/", "/certZ/"


def create_certificate(directory, name, *options):
    """Returns the paths of a new certificate and its key."""
    certificate, key = directory / f"{name}.pem", directory / f"{name}.key"
    command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", f"/CN={name}"]
    subprocess.run([*command, *options, "-out", certificate, "-keyout", key], capture_output=True, check=True)
    return certificate, key


class Pebble:
    """A certificate authority that requires external account binding. Clients reach it through a proxy that can lose or change responses."""

    def __init__(self, stack, directory, http_port, https_port, validity_seconds):
        if not shutil.which("pebble"):
            pytest.skip("Pebble is not installed")
        self.ca_file, ca_key = create_certificate(directory, "pebble-ca")
        extensions = ("-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=critical,CA:FALSE")
        certificate, key = create_certificate(directory, "pebble", "-CA", self.ca_file, "-CAkey", ca_key, *extensions)
        self.address, management, dns, self.dns_management = (free_address() for _ in range(4))
        settings = {
            "listenAddress": self.address,
            "managementListenAddress": management,
            "certificate": str(certificate),
            "privateKey": str(key),
            "httpPort": http_port,
            "tlsPort": https_port,
            "certificateValidityPeriod": validity_seconds,
            "externalAccountBindingRequired": True,
            "externalAccountMACKeys": dict([EXTERNAL_ACCOUNT]),
        }
        (directory / "pebble.json").write_text(json.dumps({"pebble": settings}))
        log = stack.enter_context((directory / "pebble.log").open("w"))
        environment = {"PATH": os.environ["PATH"], "PEBBLE_VA_NOSLEEP": "1", "PEBBLE_AUTHZREUSE": "0", "PEBBLE_WFE_NONCEREJECT": "1"}
        unused = ["-http01=", "-https01=", "-tlsalpn01=", "-defaultIPv4=", "-defaultIPv6="]
        for command in (
            ["pebble-challtestsrv", *unused, "-dns01", dns, "-management", self.dns_management],
            ["pebble", "-config", directory / "pebble.json", "-dnsserver", dns],
        ):
            stack.callback(stack.enter_context(subprocess.Popen(command, stdout=log, stderr=log, env=environment)).kill)
        self.trust = ssl.create_default_context(cafile=self.ca_file)
        self.root = directory / "pebble-root.pem"
        self.root.write_bytes(when_listening(lambda: self.send(management, "GET", "/roots/0"))[1])
        when_listening(lambda: self.send(self.address, "GET", "/dir"))
        self.key_file = directory / "external-account.key"
        self.key_file.write_text(EXTERNAL_ACCOUNT[1] + "\n")
        # The path and status of every response.
        self.responses = []
        # By path prefix: a function that runs once, after Pebble has accepted a request, in place of the response.
        self.interruptions = {}
        # By path prefix: a function of the path and request body. It may return a status, headers and JSON in place of Pebble's.
        self.overrides = {}
        # By path: members to add to Pebble's JSON response.
        self.additions = {}
        self.directory_url = f"https://127.0.0.1:{self.start_proxy(stack, certificate, key)}/dir"

    def flags(self):
        """Returns the flags of `sluice` that select this certificate authority."""
        issuer = ["--acme-directory", self.directory_url, "--acme-accept-terms", "--acme-ca-file", self.ca_file]
        return [*issuer, "--acme-email", "ops@example.test", "--acme-eab-key-id", EXTERNAL_ACCOUNT[0], "--acme-eab-key-file", self.key_file]

    def resolve(self, name, address):
        for action, record in [("clear-a", {}), ("add-a", {"addresses": [address]})]:
            body = json.dumps({"host": name, **record})
            assert when_listening(request, f"http://{self.dns_management}/{action}", "POST", body).status == 200

    def created(self, path):
        """Returns the number of accounts or orders that were created."""
        return self.responses.count((path, 201))

    def send(self, address, method, path, body=None, headers=None):
        with contextlib.closing(HTTPSConnection(address, context=self.trust, timeout=30)) as connection:
            connection.request(method, path, body, headers or {})
            response = connection.getresponse()
            return response, response.read()

    def start_proxy(self, stack, certificate, key):
        pebble = self

        class Proxy(BaseHTTPRequestHandler):
            def forward(self):
                # Pebble builds its URLs from the Host header, so they all lead back to the proxy.
                sent = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                for prefix, override in list(pebble.overrides.items()):
                    if self.path.startswith(prefix) and (result := override(self.path, sent)):
                        self.respond(result[0], result[1].items(), json.dumps(result[2]).encode())
                        return
                response, body = pebble.send(pebble.address, self.command, self.path, sent or None, dict(self.headers))
                pebble.responses.append((self.path, response.status))
                prefix = next((prefix for prefix in list(pebble.interruptions) if self.path.startswith(prefix)), None)
                if prefix and response.status < 300:
                    pebble.interruptions.pop(prefix)()
                    return
                if self.path in pebble.additions:
                    body = json.dumps(json.loads(body) | pebble.additions[self.path]).encode()
                self.respond(response.status, response.getheaders(), body)

            def respond(self, status, headers, body):
                self.send_response_only(status)
                for name, value in headers:
                    if name.lower() not in ("content-length", "transfer-encoding"):
                        self.send_header(name, value)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            do_GET = do_HEAD = do_POST = forward

        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate, key)
        server = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Proxy))
        server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        stack.callback(server.shutdown)
        return server.server_port


def when_listening(call, *arguments):
    def attempt():
        try:
            return call(*arguments)
        except (ConnectionError, ssl.SSLEOFError) as error:
            raise AssertionError("the server does not listen") from error

    return eventually(attempt)
