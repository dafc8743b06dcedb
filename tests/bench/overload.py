"""Measures overloaded nodes: overload.py PATH_OF_SLUICE requests|imports. Needs boto3.

`requests` offers one worker three times its capacity. `imports` starts four large imports on one control node at once.
"""

import asyncio
import collections
import json
import os
import re
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

os.environ["SLUICE_BINARY"] = str(Path(sys.argv[1]).resolve())
sys.path.insert(0, str(Path(__file__).parents[1] / "aws/support"))

from availability_support import start_deployment
from ownership_support import MOCK

SECONDS = 20
QUIET_RATE = 10
ROUTES = 50_000
TEMPLATE = '#foreach($a in [1..100])#foreach($b in [1..500])#set($c = $a * $b)#end#end{"statusCode": 200}'


async def call(node, api):
    """Sends a request on a new connection. Returns the status, and when the response ended."""
    reader, writer = await asyncio.open_connection(*node.addresses["http"].split(":"))
    writer.write(f"GET /prod/ HTTP/1.1\r\nHost: {api}.execute-api.localhost\r\nConnection: close\r\n\r\n".encode())
    response = await reader.read()
    writer.close()
    return response[9:12].decode() or "none", time.monotonic()


async def offer(node, api, rate):
    """Sends requests at a fixed rate. Returns the count of each status, and the successes per second while the load lasted."""
    start, calls = time.monotonic(), []
    for number in range(round(rate * SECONDS)):
        await asyncio.sleep(start + number / rate - time.monotonic())
        calls.append(asyncio.create_task(call(node, api)))
    results = await asyncio.gather(*calls)
    in_time = sum(status == "200" and end <= start + SECONDS for status, end in results)
    return dict(collections.Counter(status for status, _ in results)), in_time / SECONDS


async def overload(node, heavy, quiet):
    async def count_calls():
        end, count = time.monotonic() + 5, 0
        while time.monotonic() < end:
            count += (await call(node, heavy))[0] == "200"
        return count

    capacity = sum(await asyncio.gather(*(count_calls() for _ in range(4)))) / 5
    (statuses, completed), (quiet_statuses, _) = await asyncio.gather(offer(node, heavy, 3 * capacity), offer(node, quiet, QUIET_RATE))
    print(f"capacity {capacity:.0f}/s; at three times that, {completed:.0f}/s completed ({completed / capacity:.0%}): {statuses}")
    print(f"quiet API: {quiet_statuses}\ntargets: 80 %, and no error for the quiet API")


def measure_requests(cluster):
    node = cluster.data_node().start().wait_until_ready()
    heavy = cluster.deploy("heavy", MOCK | {"requestTemplates": {"application/json": TEMPLATE}})
    asyncio.run(overload(node, heavy, cluster.deploy("quiet")))


def measure_imports(cluster):
    def operation(number):
        parameters = [{"name": name, "in": "query", "description": "A filter of the list.", "schema": {"type": "string"}} for name in "abc"]
        integration = {"type": "http_proxy", "httpMethod": "GET", "uri": f"http://127.0.0.1:9/items/{number}"}
        responses = {str(status): {"description": "The result of the operation."} for status in (200, 400, 404)}
        return {"operationId": f"get{number}", "parameters": parameters, "responses": responses, "x-amazon-apigateway-integration": integration}

    def run_import(number):
        file = cluster.nodes.directory / f"api{number}.json"
        file.write_text(json.dumps({"openapi": "3.0.1", "info": {"title": f"api{number}", "version": "1"}, "paths": paths}))
        subprocess.run([sys.argv[1], "--control", cluster.nodes.admin_url, "--timeout", "20m", "api", "import", file], capture_output=True, check=True)
        return file.stat().st_size

    paths = {f"/group{number // 200}/item{number}": {"get": operation(number)} for number in range(ROUTES)}
    with ThreadPoolExecutor(4) as pool:
        size = max(pool.map(run_import, range(4)))
    peak = re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{cluster.nodes.processes[0].pid}/status").read_text())[1]
    print(f"four imports of {ROUTES} routes in {size / 1e6:.0f} MB: peak memory {int(peak) >> 10} MiB\ntarget: under 2,048 MiB")


with tempfile.TemporaryDirectory() as directory, start_deployment(Path(directory)) as deployment:
    {"requests": measure_requests, "imports": measure_imports}[sys.argv[2]](deployment)
