"""Measures the AWS management API and the start of `sluice dev`: aws_api.py PATH_OF_SLUICE [RUNS]. Needs boto3."""

import contextlib
import itertools
import json
import os
import ssl
import statistics
import sys
import tempfile
import time
import urllib.parse
from http.client import HTTPConnection, HTTPSConnection
from pathlib import Path

os.environ["SLUICE_BINARY"] = str(Path(sys.argv[1]).resolve())
sys.path.insert(0, str(Path(__file__).parents[1] / "aws/support"))

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from harness import REGION, start_cluster
from secure_cluster import start_control_nodes

RUNS = int(sys.argv[2]) if len(sys.argv) > 2 else 5
SECONDS_PER_RUN = 2
# Requests are signed in advance and repeated, so that the figures measure the server rather than an SDK.
DISTINCT_WRITES = 10


def report(name, unit, figures, target):
    print(f"{name:<58} {statistics.median(figures):>10.1f} {unit:<4} ({min(figures):.1f} to {max(figures):.1f}, {len(figures)} runs)  target {target}")


def rate(connection, requests):
    """Returns how many of the repeated `requests` complete per second, one at a time."""
    start = time.perf_counter()
    for count, request in enumerate(itertools.cycle(requests), 1):
        connection.request(*request)
        response = connection.getresponse()
        body = response.read()
        assert response.status == 200, body
        if (elapsed := time.perf_counter() - start) >= SECONDS_PER_RUN:
            return count / elapsed


def measure(name, client, connection, credentials):
    def signed(method, path, body=b""):
        request = AWSRequest(method, client.meta.endpoint_url + path, {"Content-Type": "application/json"}, body)
        SigV4Auth(credentials, "apigateway", REGION).add_auth(request)
        return method, path, body, dict(request.headers)

    api = client.create_rest_api(name="bench")
    client.put_method(restApiId=api["id"], resourceId=api["rootResourceId"], httpMethod="GET", authorizationType="NONE")
    path = f"/restapis/{api['id']}/resources/{api['rootResourceId']}/methods/GET"
    patches = [{"patchOperations": [{"op": "replace", "path": "/operationName", "value": f"v{n}"}]} for n in range(DISTINCT_WRITES)]
    reads, writes = [signed("GET", path)], [signed("PATCH", path, json.dumps(patch).encode()) for patch in patches]
    with contextlib.closing(connection):
        report(f"GetMethod, {name}", "/s", [rate(connection, reads) for _ in range(RUNS)], ">= 500")
        report(f"UpdateMethod, {name}", "/s", [rate(connection, writes) for _ in range(RUNS)], ">= 200")


def start_milliseconds(directory):
    start = time.perf_counter()
    with start_cluster(directory / "start.log"):
        return (time.perf_counter() - start) * 1000


def main(directory):
    report("sluice dev --ephemeral: time until ready", "ms", [start_milliseconds(directory) for _ in range(RUNS)], "<= 1000")
    with start_cluster(directory / "dev.log", "--control-nodes", "3", "--processes") as cluster:
        for node in (0, 2):
            connection = HTTPConnection(urllib.parse.urlsplit(cluster.ready["management"][node]).netloc)
            measure(f"sluice dev, node {node + 1} of 3", cluster.client("apigateway", node), connection, Credentials("test", "test"))
    with start_control_nodes(directory, count=3) as nodes:
        key = nodes.create_user("bench", "deployer")
        credentials, context = Credentials(key["accessKeyId"], key["secretAccessKey"]), ssl.create_default_context(cafile=nodes.ca_file)
        for node, role in [(0, "leader"), (2, "follower")]:
            connection = HTTPSConnection(urllib.parse.urlsplit(nodes.endpoints[node]).netloc, context=context)
            measure(f"TLS and signatures, {role} of 3", nodes.client("apigateway", key, node), connection, credentials)


with tempfile.TemporaryDirectory() as temporary:
    main(Path(temporary))
