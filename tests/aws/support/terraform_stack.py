"""Runs OpenTofu on a copy of a stack. tests/tools.sh installs OpenTofu with each provider version and sets TOFU_WITH_AWS_<major>."""

import json
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest
from paths import ROOT

EXAMPLES = ROOT / "deploy/examples"
OVERRIDES = Path(__file__).parent / "terraform"
PROVIDER = "registry.terraform.io/hashicorp/aws"
PROVIDER_VERSIONS = (5, 6)


def find_tofu(provider_version):
    """Returns the directory with OpenTofu and this major version of the AWS provider, or skips the test."""
    prefix = os.environ.get(f"TOFU_WITH_AWS_{provider_version}")
    if not prefix:
        pytest.skip(f"OpenTofu with AWS provider {provider_version} is not installed; tests/run.sh --all installs it with micromamba")
    return Path(prefix)


class Stack:
    """A copy of `source` in `directory`, whose variable `endpoint` and all AWS calls go to `endpoint`.

    Never request a stage's `invoke_url`: the provider builds it, and it points to AWS.
    """

    def __init__(self, tofu, source, directory, endpoint, **environment):
        self.directory = directory
        self._program = tofu / "bin/tofu"
        self._environment = {
            **{name: value for name, value in os.environ.items() if not name.startswith("TF_")},
            "AWS_ENDPOINT_URL": endpoint,
            "TF_VAR_endpoint": endpoint,
            "TF_CLI_CONFIG_FILE": os.devnull,
            "TF_INPUT": "0",
            "CHECKPOINT_DISABLE": "1",
            **environment,
        }
        shutil.copytree(source, directory, ignore=shutil.ignore_patterns(".terraform*", "*.tfstate*", "node_modules"))
        self.run("init", f"-plugin-dir={tofu / 'plugins'}")
        # Each command would verify the checksum of a provider of up to 1.3 GB again, which doubles its CPU time. An override skips that.
        (provider,) = (tofu / "plugins" / PROVIDER).glob("*/*")
        settings = directory / ".terraform/settings.tfrc"
        settings.write_text(f'provider_installation {{\n  dev_overrides {{ "{PROVIDER}" = "{provider}" }}\n}}\n')
        self._environment["TF_CLI_CONFIG_FILE"] = str(settings)

    def run(self, command, *arguments):
        command = [self._program, *command.split(), "-no-color", *arguments]
        done = subprocess.run(command, cwd=self.directory, env=self._environment, capture_output=True, text=True, timeout=600, check=False)
        assert done.returncode == 0, done.stdout[-8000:] + done.stderr
        return done.stdout

    def apply(self):
        """Applies the stack and returns its outputs."""
        self.run("apply", "-auto-approve")
        # The provider takes several CPU seconds to validate an example's `endpoints` block, at each of its starts. Later commands
        # use AWS_ENDPOINT_URL alone.
        for file in self.directory.glob("*.tf"):
            file.write_text(re.sub(r"^  endpoints \{[^}]*\}\n", "", file.read_text(), flags=re.MULTILINE))
        return {name: output["value"] for name, output in self._state()["outputs"].items()}

    def assert_empty_plan(self):
        self.run("plan", "-detailed-exitcode")

    def override(self, name):
        """Adds an override file, which Terraform merges into the stack's resources."""
        shutil.copy(OVERRIDES / name, self.directory)

    def destroy(self):
        self.run("destroy", "-auto-approve")
        assert self._state()["resources"] == []

    def resource_types(self):
        return {resource["type"] for resource in self._state()["resources"]}

    def provider_resource_types(self):
        (provider,) = json.loads(self.run("providers schema", "-json"))["provider_schemas"].values()
        return set(provider["resource_schemas"])

    def _state(self):
        return json.loads((self.directory / "terraform.tfstate").read_text())
