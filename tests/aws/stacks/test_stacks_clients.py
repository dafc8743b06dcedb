"""Stacks that the AWS CLI and Terraform deploy."""

import json
import os
import subprocess

import pytest
import terraform_stack
from stack_support import Stack, failing, ref, resource

# Both clients poll at long intervals.
pytestmark = pytest.mark.slow

KEY = {"Key": resource("ApiGateway::ApiKey", Description=ref("Text"))}
SECTIONS = {"Parameters": {"Text": {"Type": "String"}}, "Outputs": {"Text": {"Value": ref("Text")}}}


def test_the_aws_cli_deploys_a_stack(cluster, tmp_path):
    if "AWSCLI_1" not in os.environ:
        pytest.skip("the AWS CLI is not installed")
    stack = Stack(cluster.client("cloudformation"), **SECTIONS).create(KEY, Parameters=[{"ParameterKey": "Text", "ParameterValue": "one"}])

    def deploy(resources, *flags):
        (tmp_path / "template.json").write_text(stack.arguments(resources)["TemplateBody"])
        command = [os.environ["AWSCLI_1"], "--endpoint-url", cluster.endpoint, "cloudformation", "deploy", "--stack-name", stack.name]
        done = subprocess.run([*command, "--template-file", "template.json", *flags], cwd=tmp_path, capture_output=True, text=True, timeout=300, check=False)
        return done.stdout + done.stderr

    assert "No changes to deploy" in deploy(KEY)
    assert "Failed to create/update the stack" in deploy(KEY | {"Bad": failing()})
    stack.delete().id = stack.name
    assert "Successfully created/updated" in deploy(KEY, "--parameter-overrides", "Text=two")
    assert stack.outputs() == {"Text": "two"}


@pytest.mark.parametrize("provider_version", [5, 6])
def test_terraform_deploys_a_stack(cluster, tmp_path, provider_version):
    def write(directory, text):
        stack = {"name": "terraform", "template_body": json.dumps({"Resources": KEY, **SECTIONS}), "parameters": {"Text": text}, "tags": {"text": text}}
        configuration = {
            "terraform": {"required_providers": {"aws": {"source": "registry.terraform.io/hashicorp/aws"}}},
            "provider": {"aws": {"skip_metadata_api_check": True}},
            "resource": {"aws_cloudformation_stack": {"this": stack | {"timeout_in_minutes": 5, "on_failure": "DO_NOTHING"}}},
            "output": {"text": {"value": "${aws_cloudformation_stack.this.outputs.Text}"}},
        }
        directory.mkdir(exist_ok=True)
        (directory / "main.tf.json").write_text(json.dumps(configuration))
        return directory

    tofu = terraform_stack.Stack(terraform_stack.find_tofu(provider_version), write(tmp_path / "source", "one"), tmp_path / "work", cluster.endpoint)
    for text in ["one", "two"]:
        write(tofu.directory, text)
        assert tofu.apply() == {"text": text}
        tofu.assert_empty_plan()
    tofu.destroy()
