"""The memory of a control node during concurrent imports."""

import json
import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from secure_cluster import start_control_nodes

# One owner gets three quarters of the 1 GiB for imports.
BUDGET_MIB = 768


def peak_mib(process):
    return int(re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{process.pid}/status").read_text())[1]) >> 10


def operation(number):
    schema = {"type": "object", "properties": {f"field{number}_{index}": {"type": "string"} for index in range(200)}}
    return {"requestBody": {"content": {"application/json": {"schema": schema}}}}


@pytest.mark.slow
def test_signed_imports_with_inline_schemas_stay_within_the_budget(tmp_path):
    paths = {f"/item{number}": {"post": operation(number)} for number in range(2500)}
    body = json.dumps({"openapi": "3.0.1", "info": {"title": "large", "version": "1"}, "paths": paths})
    with start_control_nodes(tmp_path) as nodes, ThreadPoolExecutor(4) as pool:
        client = nodes.client("apigateway", nodes.create_user("ci", "deployer"), read_timeout=1200)
        before = peak_mib(nodes.processes[0])
        assert len(set(pool.map(lambda _: client.import_rest_api(body=body)["id"], range(4)))) == 4
        growth = peak_mib(nodes.processes[0]) - before
    print(f"four imports of {len(body) >> 20} MiB took {growth} MiB")
    assert growth < BUDGET_MIB
