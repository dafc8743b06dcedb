"""Measures a large configuration. Needs grpcio, and the daemons beside the `sluice` program.

    scale.py PATH_OF_SLUICE routes APIS ROUTES_PER_API    3 control nodes and 2 data nodes
    scale.py PATH_OF_SLUICE keys KEYS                     1 control node and 1 data node
    scale.py PATH_OF_SLUICE restore KEYS                  the same, and the backup is restored
"""

import contextlib
import itertools
import json
import math
import signal
import sys
import tempfile
import time
from pathlib import Path

from scale_cluster import Cluster, encode, status, wait_until

# Values of `Kind` in proto/sluice/model/v1/document.proto.
METHOD, API_KEY, FUNCTION = 3, 10, 15
# Changes of each kind are timed until either limit is reached.
CHANGES_MAX, CHANGE_SECONDS = 100, 4
ROUTES_PER_APPLY = 2_000
# Data nodes return freed memory after a second without changes.
TRIM_SECONDS = 2.5
RESPONSES = {"200": {"statusCode": "200"}}
MOCK = {
    "methodIntegration": {"type": "MOCK", "requestTemplates": {"application/json": '{"statusCode": 200}'}, "integrationResponses": RESPONSES},
    "methodResponses": RESPONSES,
}


def report(name, value, unit):
    print(f"{name:<72} {value:>9.{2 if value < 10 else 1}f} {unit}", flush=True)


@contextlib.contextmanager
def timed(name):
    start = time.perf_counter()
    yield
    report(name, time.perf_counter() - start, "s")


def time_changes(cluster, name, operations):
    """Commits `operations(n)` repeatedly. The first change also fills the leader's caches, so it is not counted."""
    cluster.change(*operations(0))
    samples, end, written = [], time.monotonic() + CHANGE_SECONDS, cluster.data[0].written()
    while len(samples) < CHANGES_MAX and (time.monotonic() < end or len(samples) < 5):
        samples.append(cluster.change(*operations(len(samples) + 1)))
        time.sleep(0.01)
    for span, values in [("commit", [served for _, served in samples]), ("call", list(map(sum, samples)))]:
        p50, p99 = (sorted(values)[math.ceil(len(values) * rank) - 1] for rank in (0.5, 0.99))
        print(f"{f'{name}: from the {span} until served, p50; p99':<72} {p50:>9.1f}; {p99:.1f} ms ({len(values)} changes)")
    report(f"{name}: disk writes of a data node", (cluster.data[0].written() - written) / len(samples) / 1e3, "KB")


def patch(kind, ids, path, value):
    target = encode((1, kind), *((2, part) for part in ids))
    return encode((2, encode((1, target), (2, encode((1, "replace"), (2, path), (3, str(value)))))))


def deploy(api_id):
    return encode((4, encode((1, api_id), (2, "prod"))))


def report_size(cluster, count, unit, baseline):
    time.sleep(TRIM_SECONDS)
    for role, node, before in zip(("control", "data"), (cluster.control[0], cluster.data[0]), baseline):
        report(f"{role} node: memory", node.memory() / 1e6, "MB")
        report(f"{role} node: memory per {unit}", (node.memory() - before) / count, "bytes")
        report(f"{role} node: peak memory", node.peak_memory() / 1e6, "MB")
    report("control node: Raft log, state and checkpoints on disk", cluster.control[0].disk("raft/**/*") / 1e6, "MB")
    report("data node: last-good files", cluster.data[0].disk("last-good.*") / 1e6, "MB")


def time_data_starts(cluster, path, headers):
    """Times a new data node, and a restart while the control nodes are down."""

    def serves(node):
        return status(node.addresses["http"], path, headers) == 200

    with timed("new data node: until it serves"):
        node = cluster.add_data()
        wait_until(lambda: serves(node))
    wait_until((node.directory / "last-good.base").exists)
    for other in [*cluster.data, *cluster.control]:
        other.kill()
    with timed("data node: restart from last-good, until it serves"):
        node.start()
        wait_until(lambda: serves(node))
    node.kill()


def api_resources(number, routes, backend):
    """The resources of an API. It has two methods on each path: GET is an HTTP proxy, and POST invokes the API's own function."""
    function = f"arn:aws:lambda:us-east-1:000000000000:function:f{number}"
    invoke = f"arn:aws:apigateway:us-east-1:lambda:path/2015-03-31/functions/{function}/invocations"

    def methods(index):
        proxy = {"type": "HTTP_PROXY", "httpMethod": "GET", "uri": f"{backend}/items/{index}"}
        return {"GET": {"methodIntegration": proxy}, "POST": {"methodIntegration": {"type": "AWS_PROXY", "httpMethod": "POST", "uri": invoke}}}

    return {f"/group{index // 25}/item{index % 25}": methods(index) for index in range(routes // 2)}


def load_api(cluster, number, routes, backend):
    """Imports and deploys an API that is too large for `sluice apply`."""
    paths = {
        path: {verb.lower(): {"x-amazon-apigateway-integration": method["methodIntegration"]} for verb, method in methods.items()}
        for path, methods in api_resources(number, routes, backend).items()
    }
    file = cluster.directory / "api.json"
    file.write_text(json.dumps({"openapi": "3.0.1", "info": {"title": f"api{number}", "version": "1"}, "paths": paths}))
    api_id = cluster.cli("api", "import", file)["id"]
    with timed("first deployment, until served"):
        cluster.cli("api", "deploy", api_id, "--stage", "prod")


def apply(cluster, documents):
    text = "\n---\n".join(json.dumps({"kind": kind, "name": name, "spec": spec}) for kind, name, spec in documents)
    cluster.cli("apply", "-f", "-", text=text)


def load_routes(cluster, apis, routes, backend):
    def document(number):
        resources = {path: {"methods": methods} for path, methods in api_resources(number, routes, backend).items()}
        return "RestApi", f"api{number}", {"resources": resources, "stages": {"prod": {"deploy": True}}}

    step = max(min(ROUTES_PER_APPLY // routes, 50), 1)
    for first in range(0, apis, step):
        numbers = range(first, min(first + step, apis))
        apply(cluster, [("Function", f"f{number}", {"endpoint": backend}) for number in numbers])
        if routes > ROUTES_PER_APPLY:
            load_api(cluster, first, routes, backend)
        else:
            apply(cluster, map(document, numbers))


def measure_routes(cluster, apis, routes):
    for add in (cluster.add_control, cluster.add_control, cluster.add_data, cluster.add_data):
        add()
    baseline = [cluster.control[0].memory(), cluster.data[0].memory()]
    # No request reaches this backend.
    backend = f"http://{cluster.data[1].addresses['operations']}"
    with timed(f"load and deploy {apis:,} x {routes:,} routes"):
        load_routes(cluster, apis, routes, backend)
    report_size(cluster, apis * routes, "route", baseline)
    api_id = cluster.cli("api", "get", "api0")["id"]
    with timed("list all routes of one API"):
        listed = cluster.cli("route", "list", api_id, "--all")["items"]
    assert len(listed) == routes
    with timed("sluice route set"):
        cluster.cli("route", "set", api_id, "GET /group0/item0", "operationName=first")
    method = [api_id, listed[0]["resourceId"], "GET"]
    time_changes(cluster, "one route", lambda n: [patch(METHOD, method, "/operationName", f"v{n}"), deploy(api_id)])
    time_changes(cluster, "one function", lambda n: [patch(FUNCTION, ["f0"], "/timeout", n + 5)])
    # A mock responds with 200 while all other nodes are down.
    cluster.cli("route", "set", api_id, "GET /group0/item0", *(f"{name}={json.dumps(value)}" for name, value in MOCK.items()))
    cluster.cli("api", "deploy", api_id, "--stage", "prod")
    time_data_starts(cluster, f"/_aws/execute-api/{api_id}/prod/group0/item0", {})


def key_value(number):
    return f"bench-key-{number:030}"


def import_keys(cluster, keys, plan_id):
    """Imports ten files, because one file can have at most 64 MiB."""
    file, rates = cluster.directory / "keys.csv", []
    for first, end in itertools.pairwise(range(0, keys + 1, keys // 10)):
        rows = (f"customer-{number},{key_value(number)},true,{plan_id}\n" for number in range(first, end))
        file.write_text("name,key,enabled,usageplanIds\n" + "".join(rows))
        start = time.perf_counter()
        assert cluster.cli("key", "import", file)["created"] == end - first
        rates.append((end - first) / (time.perf_counter() - start))
    report("import: first tenth", rates[0], "keys/s")
    report("import: last tenth", rates[-1], "keys/s")


def measure_keys(cluster, keys, restores):
    control, data = cluster.control[0], cluster.add_data()
    spec = {"resources": {"/keyed": {"methods": {"GET": {**MOCK, "apiKeyRequired": True}}}}, "stages": {"prod": {"deploy": True}}}
    apply(cluster, [("RestApi", "keyed", spec)])
    api_id, plan_id = cluster.cli("api", "get", "keyed")["id"], cluster.cli("plan", "create", "keys")["id"]
    cluster.cli("plan", "attach", plan_id, api_id, "prod")
    path, headers = f"/_aws/execute-api/{api_id}/prod/keyed", {"x-api-key": key_value(keys - 1)}
    baseline = [control.memory(), data.memory()]
    with timed(f"import {keys:,} keys of one plan, until served"):
        import_keys(cluster, keys, plan_id)
        wait_until(lambda: status(data.addresses["http"], path, headers) == 200)
    report("import: CPU per key, control node", control.cpu_seconds() / keys * 1e6, "µs")
    report("import: CPU per key, data node", data.cpu_seconds() / keys * 1e6, "µs")
    report_size(cluster, keys, "key", baseline)
    time_changes(cluster, "one more key", lambda n: [encode((1, encode((1, encode((API_KEY, encode((3, f"new-{n}"))))))))])
    with timed("sluice key list: first page"):
        cluster.cli("key", "list")
    with timed("sluice key get NAME"):
        cluster.cli("key", "get", f"customer-{keys // 2}")
    with timed("sluice plan get"):
        cluster.cli("plan", "get", plan_id)
    backup = cluster.directory / "backup"
    with timed("backup"):
        cluster.cli("cluster", "backup", backup)
    report("backup: size", backup.stat().st_size / 1e6, "MB")
    if restores:
        with timed("restore"):
            cluster.cli("cluster", "restore", backup, "--yes")
        report("restore: peak memory of the control node", control.peak_memory() / 1e6, "MB")
        return
    control.kill()
    with timed("control node: restart after a crash, until it is ready"):
        control.start()
        wait_until(control.is_ready)
    with timed("new control node: until it has the state and votes"):
        cluster.add_control()
    time_data_starts(cluster, path, headers)


def main(sluice, subject, *sizes):
    # Stops the nodes when this script is terminated.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        cluster = Cluster(stack, Path(sluice).resolve(), Path(directory))
        if subject == "routes":
            measure_routes(cluster, *map(int, sizes))
        else:
            measure_keys(cluster, int(sizes[0]), subject == "restore")


if len(sys.argv) < 4 or sys.argv[2] not in ("routes", "keys", "restore"):
    sys.exit(__doc__)
main(*sys.argv[1:])
