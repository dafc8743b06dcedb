"""`sluice addon`."""

import json
import os
import shutil
import subprocess
from pathlib import Path

import boto3
import pytest
from harness import SLUICE, archive
from lambda_support import create_function, invoke, unique

PYTHON = """
import boto3
def handler(event, context):
    boto3.resource("dynamodb").Table(event["table"]).put_item(Item={"id": "a", "by": boto3.__file__})
"""
NODEJS = """
import { DynamoDB } from "@aws-sdk/client-dynamodb";
import { DynamoDBDocument } from "@aws-sdk/lib-dynamodb";
export const handler = async ({ table }) => (await DynamoDBDocument.from(new DynamoDB()).get({ TableName: table, Key: { id: "a" } })).Item;
"""


def addon(root, *arguments, **env):
    env = os.environ | {"SLUICE_ADDON_DIR": str(root)} | env
    command = [SLUICE, "-o", "json", "addon", *arguments]
    return subprocess.run(command, env=env, umask=0o077, capture_output=True, text=True, timeout=600, check=False)


def states(done):
    assert done.returncode == 0, done.stderr
    return {item["name"]: item["state"] for item in json.loads(done.stdout)["items"]}


def test_functions_use_both_sdks(moto_cluster, moto_url, addon_env):
    client, table = moto_cluster.client("lambda"), unique("table")
    boto3.client("dynamodb", endpoint_url=moto_url).create_table(
        TableName=table,
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
        BillingMode="PAY_PER_REQUEST",
    )
    for runtime, files in [("python3.12", {"index.py": PYTHON}), ("nodejs20.x", {"index.mjs": NODEJS})]:
        name = create_function(client, Runtime=runtime, Code={"ZipFile": archive(files)})["FunctionName"]
        response, result = invoke(client, name, {"table": table})
        assert "FunctionError" not in response, result
    assert result["by"].startswith(addon_env["SLUICE_ADDON_DIR"])
    assert set(states(addon(addon_env["SLUICE_ADDON_DIR"], "install")).values()) == {"unchanged"}


def test_every_nodejs_package_loads(addon_env):
    script = "Object.keys(require('./package.json').dependencies).forEach((name) => require(name))"
    subprocess.run(["node", "-e", script], cwd=Path(addon_env["SLUICE_ADDON_DIR"], "nodejs"), env=os.environ | addon_env, check=True)


def test_the_cdk_handlers_for_vpcs_and_dns_records_find_their_clients(addon_env):
    script = "new (require('@aws-sdk/client-ec2').EC2)(); new (require('@aws-sdk/client-route-53').Route53)()"
    subprocess.run(["node", "-e", script], cwd=Path(addon_env["SLUICE_ADDON_DIR"], "nodejs"), env=os.environ | addon_env, check=True)


def test_a_package_with_another_hash_leaves_the_old_installation(tmp_path, addon_env):
    root, wheels = tmp_path / "addons", tmp_path / "wheels"
    wheels.mkdir()
    (root / "python").mkdir(parents=True)
    (root / "python/.sluice-addon").write_text("older")
    for info in Path(addon_env["SLUICE_ADDON_DIR"], "python").glob("*.dist-info"):
        files = {f"{info.name}/{name}": (info / name).read_bytes() for name in ("METADATA", "WHEEL", "RECORD")}
        (wheels / f"{info.stem}-py3-none-any.whl").write_bytes(archive(files))
    done = addon(root, "install", "python", PIP_NO_INDEX="1", PIP_FIND_LINKS=str(wheels))
    assert done.returncode == 1 and "DO NOT MATCH THE HASHES" in done.stderr, done.stderr
    assert sorted(path.name for path in root.rglob("*")) == [".lock", ".sluice-addon", "python"]
    assert {"python": "outdated", "nodejs": "missing"}.items() <= states(addon(root, "list")).items()


def test_a_directory_that_is_not_an_addon_is_not_replaced(tmp_path):
    (tmp_path / "python/mine").mkdir(parents=True)
    assert "is not an add-on" in addon(tmp_path, "install", "python").stderr
    assert (tmp_path / "python/mine").exists()


def test_a_missing_language_is_skipped_unless_it_is_named(tmp_path, addon_env):
    root, path = addon_env["SLUICE_ADDON_DIR"], str(tmp_path)
    assert "can use no add-on" in addon(root, "install", PATH=path).stderr
    (tmp_path / "node").symlink_to(shutil.which("node"))
    (tmp_path / "python3").write_text("#!/bin/sh\necho Python 3.9.2")
    (tmp_path / "python3").chmod(0o755)
    assert states(addon(root, "install", PATH=path)) == {"nodejs": "unchanged"}
    done = addon(root, "install", "python", PATH=path)
    assert done.returncode == 1 and "python3 3.10 or later" in done.stderr


def test_another_python_version_gets_its_own_bytecode(tmp_path):
    for name, version in [("python3", "3.9.2"), ("python3.90", "3.90.0"), ("python3.91", "3.91.0")]:
        (tmp_path / name).write_text(f'#!/bin/sh\n[ "$1" = --version ] && echo Python {version} || echo "$@" >{name}.ran')
        (tmp_path / name).chmod(0o755)
    root, path = tmp_path / "addons", str(tmp_path)
    assert json.loads(addon(root, "install", "python", PATH=path).stdout)["items"][0]["versions"] == ["3.90", "3.91"]
    assert "pip install" in (root / "python/python3.90.ran").read_text() and "compileall" in (root / "python/python3.91.ran").read_text()
    assert states(addon(root, "list", PATH=path)) == {"python": "installed", "nodejs": "unusable", "sam": "unusable"}
    (tmp_path / "python3.91").unlink()
    assert states(addon(root, "list", PATH=path))["python"] == "outdated"


@pytest.mark.slow
def test_an_update_replaces_the_addon_and_is_readable_by_other_users(tmp_path):
    for name in ("python", ".python.partial"):
        (tmp_path / name / "obsolete").mkdir(parents=True)
        (tmp_path / name / ".sluice-addon").write_text("older")
    assert states(addon(tmp_path, "install", "python")) == {"python": "installed"}
    assert not list(tmp_path.glob("*/obsolete"))
    assert {path.stat().st_mode & 0o777 for path in (tmp_path / "python").rglob("*")} == {0o644, 0o755}
