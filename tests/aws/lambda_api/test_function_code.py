"""Large function code and the Python runtime."""

import base64
import hashlib
import importlib.util
import json
import random
import re
import subprocess

import pytest
from harness import ACCOUNT, SLUICE, archive, error_of, eventually, start_cluster

PYTHON = ("--runtime", "python3.99", "--handler", "app.handler")
HASH_HANDLER = """
import hashlib
def handler(event, context):
    with open("data", "rb") as data:
        return hashlib.sha256(data.read()).hexdigest()
"""
# Hides an installed awslambdaric, so that the built-in runtime runs.
BUILT_IN = {"awslambdaric.py": "raise ImportError"}


def run(cluster, *arguments, cwd=None):
    command = [SLUICE, "--control", ",".join(cluster.ready["admin"]), *map(str, arguments)]
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False, cwd=cwd)


def write_zip(path, files):
    path.write_bytes(archive(files))
    return str(path)


def large_zip(path, seed, size=2_000_000):
    """Writes an incompressible function, and returns the result that it will give."""
    data = random.Random(seed).randbytes(size)
    write_zip(path, {"app.py": HASH_HANDLER, "data": data})
    return hashlib.sha256(data).hexdigest()


def invoke(cluster, name, tmp_path, event=None):
    """Returns the function's result or error."""
    (tmp_path / "event.json").write_text(json.dumps(event or {}))
    done = run(cluster, "-o", "json", "function", "invoke", name, "--body", tmp_path / "event.json")
    if done.returncode == 0:
        return json.loads(done.stdout)["payload"]
    failure = re.fullmatch(r"the function failed \(.*?\): (.*)", json.loads(done.stderr)["error"]["message"], re.DOTALL)
    assert failure, done.stderr
    return json.loads(failure[1])


def test_large_code_is_uploaded_runs_and_is_replaced(cluster, tmp_path):
    file = tmp_path / "code.zip"
    expected = large_zip(file, 1)
    cluster.cli("function", "create", "large", "--zip-file", str(file), *PYTHON)
    code = cluster.cli("function", "get", "large")["code"]
    assert code["sha256"] == base64.b64encode(hashlib.sha256(file.read_bytes()).digest()).decode()
    assert code["size"] == code["codeSize"] == file.stat().st_size
    assert invoke(cluster, "large", tmp_path) == expected
    expected = large_zip(file, 2)
    cluster.cli("function", "set", "large", "--zip-file", str(file))
    assert invoke(cluster, "large", tmp_path) == expected


def test_archive_that_unpacks_too_large_is_rejected_at_upload(cluster, tmp_path):
    file = write_zip(tmp_path / "code.zip", {"zeros": bytes(250 * 1024 * 1024 + 1)})
    done = run(cluster, "function", "create", "too-large", "--zip-file", file, *PYTHON)
    assert (done.returncode, "exceed the limit of 262144000 bytes" in done.stderr) == (1, True), done.stderr
    assert run(cluster, "function", "get", "too-large").returncode == 1


def test_files_upload_code_and_exports_apply_to_another_cluster(cluster, tmp_path):
    expected = large_zip(tmp_path / "large.zip", 3)
    (tmp_path / "small").mkdir()
    (tmp_path / "small/app.py").write_text("def handler(event, context): return 'small'")
    for name, path in [("file-large", "large.zip"), ("file-small", "small")]:
        spec = {"code": {"path": path}, "runtime": "python3.99", "handler": "app.handler"}
        (tmp_path / f"{name}.json").write_text(json.dumps({"kind": "Function", "name": name, "spec": spec}))
    diff = run(cluster, "diff", "-f", tmp_path)
    assert (diff.returncode, "sha256" in diff.stdout) == (1, True), diff.stderr
    cluster.cli("apply", "-f", str(tmp_path))
    assert run(cluster, "diff", "-f", tmp_path).returncode == 0

    exports = tmp_path / "exports"
    exports.mkdir()
    for file, arguments in [
        ("small.yaml", ["file-small"]),
        ("digest.yaml", ["file-large"]),
        ("path.yaml", ["file-large", "--code-dir", "code"]),
    ]:
        (exports / file).write_text(run(cluster, "get", "Function", *arguments, cwd=exports).stdout)
        assert cluster.cli("apply", "-f", str(exports / file))["revision"] is None, file
    with start_cluster(tmp_path / "other.log") as other:
        assert "--code-dir" in run(other, "apply", "-f", exports / "digest.yaml").stderr
        other.cli("apply", "-f", str(exports / "small.yaml"), "-f", str(exports / "path.yaml"))
        assert (invoke(other, "file-small", tmp_path), invoke(other, "file-large", tmp_path)) == ("small", expected)


PYTHON_HANDLER = """
import decimal, logging, sys
def handler(event, context):
    logging.getLogger().warning("about %s", event)
    if event.get("fail"):
        raise ValueError("no good")
    if event.get("unserializable"):
        return {1}
    return {
        "name": context.function_name, "version": context.function_version, "memory": context.memory_limit_in_mb,
        "arn": context.invoked_function_arn, "group": context.log_group_name, "client": context.client_context,
        "identity": context.identity.cognito_identity_id, "in time": 0 < context.get_remaining_time_in_millis() <= 3000,
        "values": [decimal.Decimal("1.5"), b"bytes", "\u00e9"], "aws client": "awslambdaric.bootstrap" in sys.modules,
    }
"""


@pytest.mark.parametrize("client", ["built-in", "awslambdaric"])
def test_python_handler_behaves_as_with_the_client_of_aws(cluster, tmp_path, client):
    if client == "awslambdaric" and not importlib.util.find_spec("awslambdaric"):
        pytest.skip("awslambdaric is not installed")
    name, extra = f"python-{client}", BUILT_IN if client == "built-in" else {}
    file = write_zip(tmp_path / "code.zip", {"app.py": PYTHON_HANDLER, "broken.py": "def (", **extra})
    cluster.cli("function", "create", name, "--zip-file", file, *PYTHON)
    assert invoke(cluster, name, tmp_path) == {
        "name": name,
        "version": "$LATEST",
        "memory": "128",
        "arn": f"arn:aws:lambda:us-east-1:000000000000:function:{name}",
        "group": f"/aws/lambda/{name}",
        "client": None,
        "identity": None,
        "in time": True,
        "values": [1.5, "bytes", "\u00e9"],
        "aws client": client == "awslambdaric",
    }
    error = invoke(cluster, name, tmp_path, {"fail": True})
    assert (error["errorType"], error["errorMessage"], len(error["stackTrace"])) == ("ValueError", "no good", 1)
    assert 'app.py", line 6, in handler' in error["stackTrace"][0]
    assert invoke(cluster, name, tmp_path, {"unserializable": True})["errorType"] == "Runtime.MarshalError"

    def is_logged():
        logs = json.dumps(cluster.cli("function", "logs", name))
        assert re.search(rf"\[WARNING\]\\t[-\d]+T[:.\d]+Z\\t{error['requestId']}\\tabout", logs), logs
        assert "[ERROR] ValueError: no good" in logs

    eventually(is_logged)
    for handler, kind, message in [
        ("missing.handler", "ImportModuleError", "Unable to import module 'missing': No module named 'missing'"),
        ("app.missing", "HandlerNotFound", "Handler 'missing' missing on module 'app'"),
        ("broken.handler", "UserCodeSyntaxError", "Syntax error in module 'broken': invalid syntax (broken.py, line 1)"),
    ]:
        cluster.cli("function", "set", name, "--handler", handler)
        error = invoke(cluster, name, tmp_path)
        text, _, version = error["errorMessage"].partition("; the function requests Python 3.99 but runs with Python ")
        assert (error["errorType"], text, version[:2]) == (f"Runtime.{kind}", message, "3.")


def test_lambda_api_uploads_large_code_and_a_version_retains_its_archive(cluster, tmp_path):
    client, file = cluster.client("lambda"), tmp_path / "code.zip"
    first = large_zip(file, 4)
    settings = {"Runtime": "python3.12", "Handler": "app.handler", "Role": f"arn:aws:iam::{ACCOUNT}:role/any"}
    created = client.create_function(FunctionName="sdk", Code={"ZipFile": file.read_bytes()}, Publish=True, **settings)
    assert created["CodeSize"] == file.stat().st_size
    second = large_zip(file, 5)
    client.update_function_code(FunctionName="sdk", ZipFile=file.read_bytes())
    for qualifier, expected in [("1", first), ("$LATEST", second)]:
        assert json.load(client.invoke(FunctionName="sdk", Qualifier=qualifier)["Payload"]) == expected
    for content, message in [
        (b"text", "Could not unzip uploaded file. Please check your file, then try to upload again."),
        (archive({}), "Uploaded file must be a non-empty zip"),
    ]:
        error = error_of(client.update_function_code, FunctionName="sdk", ZipFile=content)
        assert error == (400, "InvalidParameterValueException", message)
    (tmp_path / "sdk.yaml").write_text(run(cluster, "get", "Function", "sdk", "--code-dir", "code", cwd=tmp_path).stdout)
    assert len(list((tmp_path / "code").iterdir())) == 2
    assert cluster.cli("apply", "-f", str(tmp_path / "sdk.yaml"))["revision"] is None
