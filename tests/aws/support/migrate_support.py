"""Runs `sluice migrate aws`."""

import base64
import hashlib
import json
import os
import subprocess

from aws_proxy import code_path
from harness import ACCOUNT, REGION, SLUICE
from lambda_support import (
    code,
    create_function,
)


def run(cluster, *arguments, env=None):
    # A production cluster's access key is not that of the source account.
    env = {name: value for name, value in getattr(cluster, "environment", {}).items() if name.startswith("SLUICE")} | (env or {})
    command = [SLUICE, "--control", ",".join(cluster.ready["admin"]), "migrate", "aws", *arguments]
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False, env=os.environ | env)


def migrate(cluster, url, *arguments, status=0):
    """Returns the effects by ID, and the diagnostics as (ID, code)."""
    done = run(cluster, "--endpoint-url", url, "-o", "json", *arguments)
    assert done.returncode == status, done.stdout + done.stderr
    report = json.loads(done.stdout)
    effects = {item["id"]: item["effect"] for item in report["items"]}
    return effects, {(found["at"].split()[1], found["code"]) for found in report["diagnostics"]}


class Source:
    def __init__(self, cluster, proxy):
        self.cluster, self.proxy = cluster, proxy
        self.functions, self.apis = cluster.client("lambda"), cluster.client("apigateway")

    def offer(self, content):
        self.proxy.objects[code_path(base64.b64encode(hashlib.sha256(content).digest()).decode())] = content
        return {"ZipFile": content}

    def create(self, mark, **members):
        """Returns the name and ARN of a new function."""
        created = create_function(self.functions, **{"Code": self.offer(code(mark))} | members)
        return created["FunctionName"], created["FunctionArn"]

    def allow(self, name, caller):
        arn = f"arn:aws:execute-api:{REGION}:{ACCOUNT}:{caller}"
        self.functions.add_permission(
            FunctionName=name, StatementId="api", Action="lambda:InvokeFunction", Principal="apigateway.amazonaws.com", SourceArn=arn
        )

    def migrate(self, target, api_id, *arguments, status=0):
        return migrate(target, self.proxy.url, "--api", api_id, *arguments, status=status)
