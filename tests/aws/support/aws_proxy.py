"""A loopback proxy that makes a second Sluice behave like a busy AWS: small pages, throttling and signature checks."""

import contextlib
import datetime
import hashlib
import json
import threading
import urllib.parse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import aws_rules
from botocore.auth import S3SigV4Auth, SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from harness import request

# Page tokens contain characters that must be escaped, as AWS's do.
TOKEN_PREFIX = "a+b/c="


def code_path(sha256):
    return "/code?X-Amz-Signature=" + urllib.parse.quote(sha256, safe="")


def verified_scope(handler, expected_service, body=b""):
    """Returns the access key and region of a request whose signature botocore reproduces. Secrets equal their key IDs."""
    fields = dict(field.strip().split("=", 1) for field in handler.headers["Authorization"].split(" ", 1)[1].split(","))
    key, _, region, service, _ = fields["Credential"].split("/")
    headers = {name: handler.headers[name] for name in fields["SignedHeaders"].split(";")}
    signed = AWSRequest(handler.command, f"http://{handler.headers['Host']}{handler.path}", headers, body)
    signed.context["timestamp"] = handler.headers["X-Amz-Date"]
    auth = (S3SigV4Auth if service == "s3" else SigV4Auth)(Credentials(key, key), service, region)
    signature = auth.signature(auth.string_to_sign(signed, auth.canonical_request(signed)), signed)
    is_valid = signature == fields["Signature"] and headers.get("x-amz-content-sha256") in (None, hashlib.sha256(body).hexdigest())
    is_valid = is_valid and not aws_rules.check(handler.command, handler.path, handler.headers, body)
    return (key, region) if is_valid and service == expected_service else None


def usage_page(logs, query):
    """Responds to `GetUsage` with one key per page. `logs` maps a key ID to a function from a date to `[used, remaining]`."""
    try:
        start, end = (datetime.date.fromisoformat(query[name]) for name in ("startDate", "endDate"))
    except (KeyError, ValueError):
        return 400, {"message": "Invalid date"}
    if start > end or int(query.get("limit", 25)) > 500:
        return 400, {"message": "Invalid date range or limit"}
    index = int(query.get("position", "0").removeprefix(TOKEN_PREFIX))
    days = [start + datetime.timedelta(day) for day in range((end - start).days + 1)]
    values = {key: [logs[key](day) for day in days] for key in sorted(logs)[index : index + 1]}
    return 200, {"values": values} | ({"position": f"{TOKEN_PREFIX}{index + 1}"} if index + 1 < len(logs) else {})


@contextlib.contextmanager
def aws_proxy(upstream):
    """Serves only reads and invocations.

    `edits` maps a path or an operation's name to a function that changes its response, or to an error status. `objects` maps
    the path and query of an S3 object to its text, and the `code_path` of an archive to its bytes. `usage` maps the path of a plan's
    usage to the `logs` of `usage_page`. `invocable` maps an access key and a qualified ARN that it may invoke to a handler.
    """

    class Handler(BaseHTTPRequestHandler):
        def invoke(self):
            path, _, query = self.path.partition("?")
            event = self.rfile.read(int(self.headers["Content-Length"]))
            key, region = verified_scope(self, "lambda", event) or (None, None)
            arn = ":".join([urllib.parse.unquote(path.split("/")[3]), *urllib.parse.parse_qs(query).get("Qualifier", [])])
            if (key, arn) not in server.invocable or arn.split(":")[3] != region:
                return self.respond(403, {"Message": f"not authorized to perform: lambda:InvokeFunction on resource: {arn}"})
            if server.throttled.get(arn):
                server.throttled[arn] -= 1
                return self.respond(429, {"Reason": "ConcurrentInvocationLimitExceeded", "message": "Rate Exceeded."})
            return self.respond(200, server.invocable[key, arn](json.loads(event)))

        def do_POST(self):
            if self.path.startswith("/2015-03-31/functions/"):
                return self.invoke()
            prefix, _, operation = self.headers["X-Amz-Target"].partition(".")
            content, edit = self.rfile.read(int(self.headers["Content-Length"])), server.edits.get(operation)
            is_read = operation.startswith(("Get", "List", "Describe"))
            server.scopes.add(verified_scope(self, "acm" if prefix == "CertificateManager" else "wafv2", content) if is_read else None)
            if isinstance(edit, int):
                return self.respond(400, {"__type": "AccessDeniedException", "message": "not authorized"})
            if server.throttled.get(operation):
                server.throttled[operation] -= 1
                return self.respond(400, {"__type": "ThrottlingException", "message": "Rate exceeded"})
            response = request(upstream + "/", "POST", content, self.forwarded("X-Amz-Target", "Content-Type"))
            body = response.json()
            if edit:
                edit(body)
            return self.respond(response.status, body)

        def do_GET(self):
            if "Authorization" not in self.headers:
                server.downloads.append(self.path)
                return self.respond(200, server.objects[self.path])
            if "/s3/aws4_request" in self.headers["Authorization"]:
                server.scopes.add(verified_scope(self, "s3"))
                return self.respond(200 if self.path in server.objects else 403, server.objects.get(self.path, "<Error/>"))
            path, _, query = self.path.partition("?")
            query = dict(urllib.parse.parse_qsl(query))
            is_lambda = path.startswith("/20")
            scope, edit = verified_scope(self, "lambda" if is_lambda else "apigateway"), server.edits.get(path)
            server.scopes.add(scope)
            if scope is None or isinstance(edit, int):
                return self.respond(edit or 403, {"message": "not authorized"})
            if server.throttled.get(path):
                server.throttled[path] -= 1
                return self.respond(429, {"message": "Too Many Requests"})
            if path in server.usage:
                return self.respond(*usage_page(server.usage[path], query))
            if path in server.lists:
                return self.respond(200, server.lists[path])
            items, size, token = ("items", "maxResults", "nextToken") if path.startswith("/v2/") else ("item", "limit", "position")
            items = "routingRules" if path.endswith("/routingrules") else items
            start = int(query.pop(token, "0").removeprefix(TOKEN_PREFIX))
            if path.endswith("/aliases"):
                query["MaxItems"] = 1
            response = request(f"{upstream}{path}?{urllib.parse.urlencode(query)}", headers=self.forwarded())
            body = response.json()
            if is_lambda:
                self.complete_lambda_response(body)
            if edit:
                edit(body)
            if items in body and size in query:
                if start + 1 < len(body[items]):
                    body[token] = f"{TOKEN_PREFIX}{start + 1}"
                body[items] = body[items][start : start + 1]
            return self.respond(response.status, body)

        def complete_lambda_response(self, body):
            """Adds a download URL for an archive in `objects`."""
            target = code_path(body.get("Configuration", body.get("Content", {})).get("CodeSha256", ""))
            if target in server.objects:
                body.get("Code", body.get("Content"))["Location"] = server.url + target

        def forwarded(self, *others):
            return {name: self.headers[name] for name in ("Accept", "Authorization", "X-Amz-Date", *others)}

        def respond(self, status, body):
            content = body if isinstance(body, bytes) else (body if isinstance(body, str) else json.dumps(body)).encode()
            self.send_response(status)
            self.send_header("Content-Length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

        def log_request(self, *_):
            server.methods.add(self.command)
            server.requests.append(self.path)

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.url = f"http://127.0.0.1:{server.server_port}"
        server.edits, server.throttled, server.methods, server.scopes = {}, {}, set(), set()
        server.lists, server.objects, server.downloads = {}, {}, []
        server.usage, server.invocable = {}, {}
        server.requests = []
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
