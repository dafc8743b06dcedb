"""Versions, aliases and resource policies of functions, as integrations, authorizers and files use them."""

import json
import subprocess

import pytest
from harness import ACCOUNT, REGION, SLUICE, error_of, eventually
from lambda_support import (
    GATEWAY,
    allow,
    code,
    create_function,
    definition,
    deploy,
    expect,
    invoke,
    unique,
)


@pytest.fixture(scope="module")
def client(cluster):
    return cluster.client("lambda")


@pytest.fixture
def function(client):
    """The ARN of a function with the versions 1 (red) and 2 (blue), and the alias `live` for version 1."""
    arn = create_function(client, Environment={"Variables": {"COLOR": "red"}}, Publish=True)["FunctionArn"]
    client.update_function_configuration(FunctionName=arn, Environment={"Variables": {"COLOR": "blue"}})
    client.update_function_code(FunctionName=arn, ZipFile=code("two"), Publish=True)
    client.update_function_code(FunctionName=arn, ZipFile=code("three"))
    client.create_alias(FunctionName=arn, Name="live", FunctionVersion="1")
    return arn


def source(api_id, path):
    return f"arn:aws:execute-api:{REGION}:{ACCOUNT}:{api_id}/{path}"


def apply(cluster, tmp_path, *objects):
    """Applies objects and returns the finished process."""
    path = tmp_path / "objects.yaml"
    path.write_text("\n---\n".join(json.dumps(one) for one in objects))
    command = [SLUICE, "--control", cluster.ready["admin"][0], "apply", "-f", str(path)]
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)


def test_a_stage_variable_selects_a_version_or_alias(cluster, apigateway, client, function):
    api_id = deploy(apigateway, definition(function + ":${stageVariables.alias}", function + ":2"), alias="live")
    expect(cluster, api_id, code="one", color="red", version="1", arn=f"{function}:live", principal="two")
    client.update_alias(FunctionName=function, Name="live", FunctionVersion="2")
    expect(cluster, api_id, code="two", color="blue", version="2")
    client.update_alias(FunctionName=function, Name="live", RoutingConfig={"AdditionalVersionWeights": {"1": 0.5}})
    expect(cluster, api_id, version="1", arn=f"{function}:live")
    expect(cluster, api_id, version="2")
    client.update_alias(FunctionName=function, Name="live", FunctionVersion="$LATEST", RoutingConfig={})
    expect(cluster, api_id, code="three", version="$LATEST")
    client.delete_alias(FunctionName=function, Name="live")
    expect(cluster, api_id, 500)


def test_a_function_without_versions_accepts_any_qualifier(cluster, apigateway, client):
    arn = create_function(client)["FunctionArn"]
    api_id = deploy(apigateway, definition(f"{arn}:any"))
    expect(cluster, api_id, version="$LATEST", arn=arn)
    allow(client, arn, "s3.amazonaws.com")
    expect(cluster, api_id, 500)
    allow(client, arn)
    expect(cluster, api_id)


def test_a_policy_restricts_the_principal_and_the_source(cluster, apigateway, client, function):
    api_id = deploy(apigateway, definition(f"{function}:live"))
    live = f"{function}:live"
    expect(cluster, api_id)
    # None of these statements allows the stage to invoke the alias.
    allow(client, live, "s3.amazonaws.com")
    allow(client, live, ACCOUNT)
    allow(client, function)
    allow(client, f"{function}:1")
    allow(client, live, SourceAccount="123456789012")
    for path in [source("otherapi00", "*"), source(api_id, "test/*"), source(api_id, "*/GET/toys/*")]:
        allow(client, live, SourceArn=path)
    granted = allow(client, live, SourceArn=source(api_id, "*/POST/pets/*"), SourceAccount=ACCOUNT)
    denied = expect(cluster, api_id, 500, message="Internal server error")
    expect(cluster, api_id, method="POST")
    expect(cluster, api_id, 500)

    def is_logged():
        record = json.dumps(cluster.cli("logs", "request", denied.headers["x-amzn-requestid"]))
        assert "Invalid permissions on Lambda function" in record

    eventually(is_logged)
    client.remove_permission(**granted)
    expect(cluster, api_id, 500, method="POST")
    allow(client, live, SourceArn=f"arn:aws:execute-api:eu-west-1::{api_id}/prod/GET/pets/{{id}}")
    expect(cluster, api_id)


def test_removing_the_last_permission_closes_a_function(cluster, apigateway, client, tmp_path):
    name, arn = map(create_function(client).get, ("FunctionName", "FunctionArn"))
    allowed, other = (deploy(apigateway, definition(arn)) for _ in range(2))
    for _ in range(2):
        granted = allow(client, arn, SourceArn=source(allowed, "*"))
        expect(cluster, allowed)
        client.remove_permission(**granted)
        expect(cluster, allowed, 500)
        expect(cluster, other, 500)
    assert error_of(client.get_policy, FunctionName=arn)[0] == 404
    assert "No policy" in error_of(client.remove_permission, **granted)[2]

    [exported] = cluster.cli("get", "Function", name)["items"]
    assert "unchanged" in apply(cluster, tmp_path, exported).stdout
    without_policy = {**exported, "spec": {key: value for key, value in exported["spec"].items() if key != "policy"}}
    assert "every API can invoke it" in apply(cluster, tmp_path, without_policy).stderr
    expect(cluster, other)
    assert apply(cluster, tmp_path, exported).returncode == 0
    expect(cluster, other, 500)


@pytest.mark.parametrize("removed", ["statement", "alias", "version"])
def test_removing_the_only_policy_of_a_qualifier_opens_nothing(cluster, apigateway, client, function, removed):
    granted = allow(client, f"{function}:{2 if removed == 'version' else 'live'}")
    if removed == "statement":
        client.remove_permission(**granted)
    elif removed == "alias":
        client.delete_alias(FunctionName=function, Name="live")
    else:
        client.delete_function(FunctionName=function, Qualifier="2")
    api_id = deploy(apigateway, definition(function))
    expect(cluster, api_id, 500)
    allow(client, function)
    expect(cluster, api_id)


def test_an_authorizer_needs_a_permission_of_its_own(cluster, apigateway, client):
    arn = create_function(client)["FunctionArn"]
    api_id = deploy(apigateway, definition(arn, arn))
    expect(cluster, api_id, principal="one")
    allow(client, arn, SourceArn=source(api_id, "prod/*"))
    assert expect(cluster, api_id, 500).headers["x-amzn-errortype"] == "AuthorizerConfigurationException"
    allow(client, arn, SourceArn=source(api_id, "authorizers/*"))
    expect(cluster, api_id, principal="one")


def test_the_role_in_the_credentials_needs_the_permission(cluster, apigateway, client, tmp_path):
    arn, name = create_function(client)["FunctionArn"], unique("role")
    role = f"arn:aws:iam::{ACCOUNT}:role/{name}"

    def set_role(service, resource):
        trust = {"Statement": {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": service}}}
        policy = {"Statement": {"Effect": "Allow", "Action": "lambda:InvokeFunction", "Resource": resource}}
        spec = {"attachedPolicies": [name], "assumeRolePolicyDocument": json.dumps(trust)}
        objects = [("IamPolicy", {"policyDocument": json.dumps(policy)}), ("IamRole", spec)]
        done = apply(cluster, tmp_path, *({"kind": kind, "name": name, "spec": spec} for kind, spec in objects))
        assert done.returncode == 0, done.stderr

    api_id = deploy(apigateway, definition(arn, credentials=role))
    expect(cluster, api_id)
    for service, resource, status in [
        (GATEWAY, f"{arn}-other", 500),
        (GATEWAY, arn.replace(ACCOUNT, "123456789012"), 200),
        ("lambda.amazonaws.com", arn, 500),
        (GATEWAY, arn, 200),
    ]:
        set_role(service, resource)
        expect(cluster, api_id, status)
    allow(client, arn)
    set_role(GATEWAY, f"{arn}-other")
    expect(cluster, api_id, 500)
    allow(client, arn, role)
    expect(cluster, api_id)


def test_a_function_that_stages_use_can_be_deleted(cluster, apigateway, client):
    created = create_function(client)
    api_id = deploy(apigateway, definition(created["FunctionArn"]))
    for stage in ["first", "second"]:
        cluster.cli("api", "deploy", api_id, "--stage", stage)
    expect(cluster, api_id)
    client.delete_function(FunctionName=created["FunctionName"])
    expect(cluster, api_id, 500)
    create_function(client, "again", FunctionName=created["FunctionName"])
    expect(cluster, api_id, code="again")


def test_files_hold_versions_aliases_and_policies(cluster, client, function, tmp_path):
    name = function.split(":")[-1]
    allow(client, f"{function}:live")
    [exported] = cluster.cli("get", "Function", name)["items"]
    spec = exported["spec"]
    assert spec["versions"]["1"]["environment"] == {"variables": {"COLOR": "red"}}
    assert "unchanged" in apply(cluster, tmp_path, exported).stdout
    partial = {field: value for field, value in spec.items() if field not in ["versions", "aliases"]}
    assert "unchanged" in apply(cluster, tmp_path, {**exported, "spec": partial}).stdout

    copy = unique("f")
    spec["aliases"]["live"]["policy"] = json.loads(spec["aliases"]["live"]["policy"])
    assert apply(cluster, tmp_path, {**exported, "name": copy}).returncode == 0
    assert invoke(client, f"{copy}:live")[1]["color"] == "red"
    assert client.publish_version(FunctionName=copy)["Version"] == "3"

    spec["aliases"]["live"]["policy"]["Statement"][0]["Condition"] = {"Bool": {"unknown:key": "true"}}
    assert "unknown condition key" in apply(cluster, tmp_path, exported).stderr
    del spec["aliases"]
    spec["versions"]["1"]["timeout"] = 5
    assert "version 1 is published" in apply(cluster, tmp_path, exported).stderr
