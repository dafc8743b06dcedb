"""Zappa deploys, updates and removes a WSGI application on a production cluster."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
from function_support import loopback_only
from harness import REGION, eventually
from moto_support import start_moto
from production_cluster import start_production

APPLICATION = """
import os
from zappa.asynchronous import task

@task
def notify(path):
    print(f"notified of {path} by MARK")

def application(environ, start_response):
    notify(environ["PATH_INFO"])
    start_response("200 OK", [("Content-Type", "text/plain")])
    return [b"MARK"]
"""
SETTINGS = {
    "app_function": "shop.application",
    "project_name": "shop",
    "aws_region": REGION,
    "runtime": "python{}.{}".format(*sys.version_info),
    "s3_bucket": "zappa-shop",
    # The first setting would call amazonaws.com, and the second needs a schedule.
    "touch": False,
    "keep_warm": False,
    "use_precompiled_packages": False,
    # The add-on has the SDK, and only the command needs the others.
    "exclude": ["boto3", "botocore", "pip", "setuptools", "troposphere", "tzdata"],
}


class Zappa:
    def __init__(self, directory, environment):
        self.program = os.environ.get("ZAPPA_CLI") or pytest.skip("ZAPPA_CLI is not set")
        self.directory = directory / "project"
        self.directory.mkdir()
        (self.directory / "zappa_settings.json").write_text(json.dumps({"live": SETTINGS}))
        # Zappa archives the packages of the active virtual environment.
        library = directory / "venv/lib" / SETTINGS["runtime"]
        library.mkdir(parents=True)
        (library / "site-packages").symlink_to(Path(self.program).parent)
        self.environment = os.environ | environment | {"VIRTUAL_ENV": str(directory / "venv"), "HOME": str(directory)}

    def write(self, mark):
        (self.directory / "shop.py").write_text(APPLICATION.replace("MARK", mark))

    def run(self, command, *flags):
        options = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True, "timeout": 300}
        done = subprocess.run([self.program, command, "live", *flags], cwd=self.directory, env=self.environment, check=False, **options)
        assert done.returncode == 0, done.stdout
        return done.stdout


@pytest.mark.slow
@loopback_only
def test_zappa_deploys_updates_and_undeploys(tmp_path, addon_env):
    with start_moto() as moto, start_production(tmp_path, moto, addon_env) as cluster:
        cluster.cli("account", "set", "--relay-services", "s3,events,sns")
        zappa, apigateway = Zappa(tmp_path, cluster.environment), cluster.client("apigateway")

        def assert_serves(mark):
            (api,) = apigateway.get_rest_apis()["items"]

            def responds():
                assert cluster.invoke(api["id"], "/live/orders").body == mark.encode()

            def has_run_the_task():
                assert cluster.client("logs").filter_log_events(logGroupName="/aws/lambda/shop-live", filterPattern=f'"of /orders by {mark}"')["events"]

            eventually(responds)
            eventually(has_run_the_task)

        for command, mark in [("deploy", "first"), ("update", "second")]:
            zappa.write(mark)
            zappa.run(command)
            assert_serves(mark)

        def has_counted_invocations():
            assert json.loads(zappa.run("status", "--json").splitlines()[-1])["Invocations (24h)"] >= 4

        eventually(has_counted_invocations, timeout=90)
        zappa.run("undeploy", "--yes")
        assert (apigateway.get_rest_apis()["items"], cluster.client("lambda").list_functions()["Functions"]) == ([], [])
