"""One hello-world project for each of the SAM CLI, the CDK and osls, with a common interface."""

import functools
import json
import os
import re
import shutil
import subprocess
import tempfile
import urllib.parse
from pathlib import Path

import pytest
from function_support import EXAMPLES
from harness import eventually, request


class Project:
    def __init__(self, directory, environment):
        self.program = os.environ.get(self.variable) or pytest.skip(f"{self.variable} is not set")
        self.directory = directory / "project"
        quiet = {"SAM_CLI_TELEMETRY": "0", "CDK_DISABLE_CLI_TELEMETRY": "true", "SLS_TELEMETRY_DISABLED": "1", "NO_COLOR": "1"}
        self.environment = os.environ | quiet | {"HOME": str(directory), "COLUMNS": "400"} | environment
        shutil.copytree(EXAMPLES / self.example, self.directory, ignore=shutil.ignore_patterns("node_modules", "cdk.out", ".aws-sam"))
        self.set_extra_resources({})

    def run(self, *arguments, status=0, typed=""):
        options = {"input": typed, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True, "timeout": 600}
        done = subprocess.run([self.program, *arguments], cwd=self.directory, env=self.environment, check=False, **options)
        assert done.returncode == status, done.stdout
        return done.stdout

    def bootstrap(self):
        """Only the CDK has a separate step."""

    def deploy(self, status=0):
        return self.run("deploy", *self.deploy_flags, status=status)

    def set_message(self, message):
        [source] = (EXAMPLES / self.example / "function").glob("hello.*")
        (self.directory / "function" / source.name).write_text(source.read_text().replace("Hello", message))


class SamProject(Project):
    variable, example, stack = "SAM_CLI", "sam", "hello-sam"
    deploy_flags, unchanged = ("--no-fail-on-empty-changeset",), "No changes to deploy"
    logs, delete = ("logs", "--name", "Hello"), ("delete", "--no-prompts")

    def set_extra_resources(self, resources):
        """Adds resources that are created after the function has been updated."""
        lines = "".join(f"  {name}: {json.dumps(resource | {'DependsOn': 'Hello'})}\n" for name, resource in resources.items())
        template = (EXAMPLES / "sam/template.yaml").read_text()
        (self.directory / "template.yaml").write_text(template.replace("Resources:\n", f"Resources:\n{lines}"))


@functools.cache
def cdk_flags(program):
    """Returns the feature flags of a new CDK app."""
    with tempfile.TemporaryDirectory() as home:
        app = Path(home, "app")
        app.mkdir()
        command = [program, "init", "app", "--language", "javascript", "--generate-only", "--no-notices"]
        subprocess.run(command, cwd=app, env=os.environ | {"HOME": home, "CDK_DISABLE_CLI_TELEMETRY": "true"}, capture_output=True, timeout=120, check=True)
        return json.loads((app / "cdk.json").read_text())["context"]


class CdkProject(Project):
    variable, example, stack = "CDK_CLI", "cdk", "hello-cdk"
    deploy_flags, unchanged = ("--require-approval=never",), "(no changes)"
    logs, delete = None, ("destroy", "--force")
    assumes_roles = True
    has_deployed = False

    def __init__(self, directory, environment):
        super().__init__(directory, environment)
        settings = self.directory / "cdk.json"
        settings.write_text(json.dumps(json.loads(settings.read_text()) | {"context": cdk_flags(self.program)}))

    def run(self, *arguments, status=0):
        # The CDK's template linter calls no service, and takes nine tenths of an app's CPU time. It checks each app's first deployment.
        lints = arguments[0] == "deploy" and not self.has_deployed
        self.has_deployed |= lints
        self.environment["CDK_VALIDATION"] = str(lints).lower()
        output = super().run(*arguments, "--no-notices", status=status)
        # If it cannot assume a role, the CDK only warns and uses its own key.
        assert "could not be used to assume" not in output or not self.assumes_roles
        return output

    def bootstrap(self):
        self.run("bootstrap")

    def set_extra_resources(self, resources):
        extra = f"""for (const [id, {{ Type: type, Properties: properties }}] of Object.entries({json.dumps(resources)}))
            new cdk.CfnResource(stack, id, {{ type, properties }}).node.addDependency(hello);"""
        (self.directory / "app.js").write_text((EXAMPLES / "cdk/app.js").read_text() + extra)


class ServerlessProject(Project):
    variable, example, stack = "OSLS_CLI", "sam", "hello-dev"
    deploy_flags, unchanged = (), "No changes to deploy"
    logs, delete = ("logs", "--function", "hello"), ("remove",)

    def set_extra_resources(self, resources):
        service = {
            "service": "hello",
            "provider": {"name": "aws", "runtime": "python3.12"},
            "functions": {"hello": {"handler": "function/hello.handler", "events": [{"http": "GET /hello"}]}},
            "resources": {"Resources": {name: resource | {"DependsOn": "HelloLambdaFunction"} for name, resource in resources.items()}},
        }
        (self.directory / "serverless.json").write_text(json.dumps(service))


def printed_url(output):
    """osls prints only the stage's URL unless the scheme is HTTPS."""
    stage = re.search(r"http://\S+/(Prod|prod|dev)\b", output)
    assert stage, output
    return f"{stage[0]}/hello"


def get_message(url):
    """Not every resolver knows the subdomains of localhost."""
    parts = urllib.parse.urlsplit(url)
    response = request(f"http://127.0.0.1:{parts.port}{parts.path}", headers={"Host": parts.netloc})
    return response.json()["message"] if response.status == 200 else response.status


def expect_message(url, *expected):
    def check():
        assert get_message(url) in expected

    eventually(check)
