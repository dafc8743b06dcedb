"""The SAM transform runs AWS's translator in a confined process."""

import json
import uuid

import pytest
from botocore.exceptions import ClientError
from secure_cluster import start_control_nodes

# Stands in for the translator. It runs the template's description, and fails in any case.
STAND_IN = """
def transform(template, parameters, loader):
    exec(template["Description"])
    raise StopIteration
"""


def change_set(client, resources, **sections):
    template = json.dumps({"Transform": "AWS::Serverless-2016-10-31", "Resources": resources, **sections})
    names = {"StackName": f"s{uuid.uuid4().hex}", "ChangeSetName": "first"}
    try:
        client.create_change_set(TemplateBody=template, ChangeSetType="CREATE", Capabilities=["CAPABILITY_IAM"], **names)
    except ClientError as error:
        return str(error)
    return str(client.describe_change_set(**names))


def function(**properties):
    return {"Hello": {"Type": "AWS::Serverless::Function", "Properties": {"Runtime": "python3.12", "Handler": "index.handler", **properties}}}


@pytest.fixture
def isolated(tmp_path, monkeypatch):
    """A client of a control node without add-ons."""
    monkeypatch.setenv("SLUICE_ADDON_DIR", str(tmp_path / "addons"))
    with start_control_nodes(tmp_path) as nodes:
        yield nodes.client("cloudformation", nodes.create_user("ci", "deployer"))


def test_the_translator_expands_a_template_or_explains_why_not(moto_cluster):
    client = moto_cluster.client("cloudformation")
    events = {"Get": {"Type": "Api", "Properties": {"Path": "/", "Method": "get"}}}
    valid = function(InlineCode="pass", Events=events, Policies=["AmazonS3ReadOnlyAccess"])
    assert "ServerlessRestApiProdStage" in change_set(client, valid)
    assert "Resource with id [Hello] is invalid" in change_set(client, function())
    published = {"Type": "AWS::Serverless::Application", "Properties": {"Location": {"ApplicationId": "any", "SemanticVersion": "1.0.0"}}}
    assert "Serverless Application Repository" in change_set(client, {"App": published})


def test_the_translator_is_optional_and_confined(isolated, tmp_path):
    assert "sluice addon install sam" in change_set(isolated, function())
    package = tmp_path / "addons/sam/samtranslator"
    for path, text in {"translator/transform.py": STAND_IN, "model/exceptions.py": "InvalidDocumentException = ()"}.items():
        (package / path).parent.mkdir(parents=True)
        (package / path).write_text(text)
    key = tmp_path / "control-0/cluster.key"
    assert key.exists()
    for code, outcomes in [
        ("open(__file__)", ["StopIteration"]),
        (f"open('{key}')", ["PermissionError", "FileNotFoundError"]),
        ("open(__file__, 'a')", ["PermissionError", "OSError"]),
        ("import socket; socket.socket()", ["PermissionError"]),
        ("import os; os.environ['SLUICE_ADDON_DIR']", ["KeyError"]),
        ("bytes(2 << 30)", ["memory limit"]),
        ("print('x' * (9 << 20))", ["output exceeds"]),
    ]:
        result = change_set(isolated, function(), Description=code)
        assert any(outcome in result for outcome in outcomes), (code, result)


@pytest.mark.slow
def test_a_translator_that_hangs_times_out(isolated, tmp_path):
    (tmp_path / "addons/sam").mkdir(parents=True)
    (tmp_path / "addons/sam/samtranslator.py").write_text("import time; time.sleep(100)")
    assert "did not finish" in change_set(isolated, function())
