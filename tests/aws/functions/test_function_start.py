"""A function starts with Lambda's module path and variables."""

import importlib.util
from pathlib import Path

import pytest
from function_support import create_function, invoke, publish_layer
from harness import start_cluster
from lambda_support import unique

STANDARD_MODULES = ["ast", "decimal", "enum", "json", "logging", "numbers", "select", "stringprep", "token", "tokenize", "types"]
HANDLER = """
import os, units, bundled, order
def handler(event, context):
    return {"modules": [units.NAME, bundled.NAME, order.NAME], "ran": os.environ.get("RAN"), "part": 1 // event}
"""


@pytest.mark.parametrize("runtime_client", ["built-in", "awslambdaric"])
def test_python_runs_pth_files_and_starts_beside_files_named_like_standard_modules(cluster, runtime_client):
    if runtime_client == "awslambdaric" and not importlib.util.find_spec("awslambdaric"):
        pytest.skip("awslambdaric is not installed")
    client, name = cluster.client("lambda"), unique("paths")
    layer = {"python/extra.pth": "vendor", "python/vendor/units.py": "NAME = 'layer'", "python/order.py": "NAME = 'layer'"}
    layer |= {"python/lib/python3.11/site-packages/run.pth": "import os; os.environ['RAN'] = 'yes'", "python/socket.py": "raise SystemExit"}
    files = {"app.py": HANDLER, "own.pth": "packages", "packages/bundled.py": "NAME = 'code'", "first/order.py": "NAME = 'variable'"}
    files |= {f"{module}.py": "raise SystemExit" for module in STANDARD_MODULES if runtime_client == "built-in" or module != "ast"}
    files |= {"awslambdaric.py": "raise ImportError"} if runtime_client == "built-in" else {}
    create_function(client, name, files, {"PYTHONPATH": "first"}, Layers=[publish_layer(client, name, layer)])
    assert invoke(client, name, 1) == {"modules": ["layer", "code", "variable"], "ran": "yes", "part": 1}
    assert invoke(client, name, 0)["errorType"] == "ZeroDivisionError"


def test_separate_processes_use_the_add_on_directory_and_get_lambdas_variables(tmp_path):
    (tmp_path / "addons/python").mkdir(parents=True)
    (tmp_path / "addons/python/from_addon.py").write_text("import os\ndef handler(*_): return dict(os.environ)")
    # A node would reject the last two variables.
    env = {"SLUICE_ADDON_DIR": str(tmp_path / "addons"), "SLUICE_CORES": "many", "SLUICE_UNKNOWN": "1"}
    with start_cluster(tmp_path / "dev.log", "--processes", env=env) as cluster:
        client = cluster.client("lambda")
        create_function(client, "variables", {"app.py": "from from_addon import handler"})
        variables = invoke(client, "variables")
        assert (Path(variables["LAMBDA_RUNTIME_DIR"]) / "python_runtime.py").exists()
    assert (variables["AWS_XRAY_CONTEXT_MISSING"], variables["PWD"]) == ("LOG_ERROR", variables["LAMBDA_TASK_ROOT"])
