"""A custom resource's function, and a server that receives its events."""

import json
import queue
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from stack_support import function

# Reports each event to the test. `Fail` and `Ignore` name a type of request.
HANDLER = """
import json, os, urllib.request
import cfnresponse

def handler(event, context):
    urllib.request.urlopen(os.environ["RECORDER"], json.dumps(event).encode()).close()
    properties, kind = event["ResourceProperties"], event["RequestType"]
    if properties.get("Ignore") != kind:
        status = cfnresponse.FAILED if properties.get("Fail") == kind else cfnresponse.SUCCESS
        cfnresponse.send(event, context, status, properties.get("Data"), properties.get("Id", "id"), "Secret" in properties, "as planned")
"""


def attribute(logical_id, name):
    return {"Fn::GetAtt": [logical_id, name]}


def custom(provider="Fn", kind="Custom::Seed", **properties):
    return {"Type": kind, "Properties": {"ServiceToken": attribute(provider, "Arn"), "ServiceTimeout": 120} | properties}


class Provider(ThreadingHTTPServer):
    """Receives the events of `HANDLER`, which does not respond to CloudFormation until `gate` is set."""

    def __init__(self):
        events, gate = self.events, self.gate = queue.Queue(), threading.Event()
        gate.set()

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self):
                events.put(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
                gate.wait(120)
                self.send_response_only(204)
                self.end_headers()

        super().__init__(("127.0.0.1", 0), Handler)

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()
        return self

    def __exit__(self, *_):
        self.gate.set()
        self.shutdown()
        self.server_close()

    def resources(self, **properties):
        variables = {"Variables": {"RECORDER": f"http://127.0.0.1:{self.server_port}"}}
        return {"Fn": function("", Code={"ZipFile": HANDLER}, Environment=variables, Timeout=120), "Seed": custom(**properties)}

    def next(self):
        return self.events.get(timeout=90)

    def history(self):
        """Removes the events so far. Returns the type, the physical ID and the property `Id` of each."""
        events = [self.next() for _ in range(self.events.qsize())]
        return [(one["RequestType"], one.get("PhysicalResourceId"), one["ResourceProperties"].get("Id")) for one in events]
