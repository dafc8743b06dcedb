"""Builds small APIs and a loopback backend for the tests of deployments, stages, keys and usage plans."""

import contextlib
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from harness import ACCOUNT, REGION


def patch(op, path, value=None):
    return {"op": op, "path": path} | ({} if value is None else {"value": value})


def members(response):
    """Returns a response without its metadata and dates."""
    volatile = ("ResponseMetadata", "createdDate", "lastUpdatedDate")
    return {name: value for name, value in response.items() if name not in volatile}


def bad_request(message):
    return 400, "BadRequestException", message


def not_found(message):
    return 404, "NotFoundException", message


def function_uri(name):
    function = f"arn:aws:lambda:{REGION}:{ACCOUNT}:function:{name}"
    return f"arn:aws:apigateway:{REGION}:lambda:path/2015-03-31/functions/{function}/invocations"


def add_route(client, api, part, integration=None, **method):
    """Adds GET /PART. Without `integration` it is a mock that returns the stage variable `v`."""
    resource = client.create_resource(restApiId=api["id"], parentId=api["rootResourceId"], pathPart=part)
    ids = {"restApiId": api["id"], "resourceId": resource["id"], "httpMethod": "GET"}
    client.put_method(**ids, **{"authorizationType": "NONE", **method})
    if integration:
        client.put_integration(**ids, **integration)
        return
    client.put_integration(**ids, type="MOCK", requestTemplates={"application/json": '{"statusCode": 200}'})
    client.put_method_response(**ids, statusCode="200")
    client.put_integration_response(**ids, statusCode="200", responseTemplates={"application/json": "v=$stageVariables.v"})


@contextlib.contextmanager
def backend(body):
    """Serves `body` as JSON on loopback. The server has an `address` and a list of requested `paths`."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            server.paths.append(self.path)
            content = json.dumps(body).encode()
            self.send_response(200)
            self.send_header("Content-Length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

        do_POST = do_GET

        def log_message(self, *_):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.paths, server.address = [], f"127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
