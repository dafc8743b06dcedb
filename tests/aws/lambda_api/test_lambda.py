"""The operations of the Lambda API."""

import base64
import datetime
import hashlib
import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import (
    ACCOUNT,
    REGION,
    archive,
    assert_sets_every_member,
    error_of,
    eventually,
)
from lambda_support import (
    ROLE,
    code,
    create_function,
    definition,
    deploy,
    expect,
    invoke,
    unique,
)

INVALID = (400, "InvalidParameterValueException")
NOT_FOUND = (404, "ResourceNotFoundException")
CONFLICT = (409, "ResourceConflictException")
STALE = (412, "PreconditionFailedException")
SETTINGS = {
    "Role": f"arn:aws:iam::{ACCOUNT}:role/service-role/other",
    "Runtime": "nodejs22.x",
    "Handler": "index.other",
    "Description": "text",
    "Timeout": 9,
    "MemorySize": 256,
    "Environment": {"Variables": {"COLOR": "red"}},
    "DeadLetterConfig": {"TargetArn": f"arn:aws:sqs:{REGION}:{ACCOUNT}:dead"},
    "TracingConfig": {"Mode": "Active"},
    "EphemeralStorage": {"Size": 1024},
    "VpcConfig": {"SubnetIds": ["subnet-1"], "SecurityGroupIds": ["sg-1"], "Ipv6AllowedForDualStack": False},
    "LoggingConfig": {"LogFormat": "JSON", "LogGroup": "g", "ApplicationLogLevel": "WARN", "SystemLogLevel": "DEBUG"},
}
UNSUPPORTED = {
    "KMSKeyArn": f"arn:aws:kms:{REGION}:{ACCOUNT}:key/k",
    "CodeSigningConfigArn": f"arn:aws:lambda:{REGION}:{ACCOUNT}:code-signing-config:csc-0123456789abcdefg",
    "FileSystemConfigs": [{"Arn": "arn:aws:elasticfilesystem:x", "LocalMountPath": "/mnt/a"}],
    "ImageConfig": {"Command": ["run"]},
    "TenancyConfig": {"TenantIsolationMode": "PER_TENANT"},
    "DurableConfig": {"ExecutionTimeout": 60},
    "PublishTo": "LATEST_PUBLISHED",
}


@pytest.fixture(scope="module")
def client(cluster):
    return cluster.client("lambda")


@pytest.fixture
def name(client):
    return create_function(client)["FunctionName"]


def arn(name):
    return f"arn:aws:lambda:{REGION}:{ACCOUNT}:function:{name}"


def members(response):
    return {key: value for key, value in response.items() if key != "ResponseMetadata"}


def publish(client, name, mark):
    return client.update_function_code(FunctionName=name, ZipFile=code(mark), Publish=True)["Version"]


def test_a_new_function_has_lambdas_defaults(client):
    name, archive = unique("f"), code("one")
    request = {"FunctionName": name, "Role": ROLE, "Runtime": "nodejs20.x", "Handler": "index.handler"}
    created = members(client.create_function(**request, Code={"ZipFile": archive}))
    for waiter in ["function_exists", "function_active", "function_active_v2", "function_updated_v2"]:
        client.get_waiter(waiter).wait(FunctionName=name, WaiterConfig={"MaxAttempts": 1})
    for spelling in [name, arn(name), f"{ACCOUNT}:function:{name}"]:
        assert members(client.get_function_configuration(FunctionName=spelling)) == created
    assert members(client.get_function(FunctionName=name)) == {
        "Configuration": created,
        "Code": {"RepositoryType": "S3"},
    }
    datetime.datetime.strptime(created.pop("LastModified"), "%Y-%m-%dT%H:%M:%S.%f%z")
    assert len(created.pop("RevisionId")) == 36
    assert created == {
        **request,
        "FunctionArn": arn(name),
        "Version": "$LATEST",
        "Description": "",
        "Timeout": 3,
        "MemorySize": 128,
        "CodeSize": len(archive),
        "CodeSha256": base64.b64encode(hashlib.sha256(archive).digest()).decode(),
        "State": "Active",
        "LastUpdateStatus": "Successful",
        "PackageType": "Zip",
        "Architectures": ["x86_64"],
        "EphemeralStorage": {"Size": 512},
        "TracingConfig": {"Mode": "PassThrough"},
        "SnapStart": {"ApplyOn": "None", "OptimizationStatus": "Off"},
        "LoggingConfig": {"LogFormat": "Text", "LogGroup": f"/aws/lambda/{name}"},
    }
    assert members(client.get_function_code_signing_config(FunctionName=name)) == {}
    assert error_of(create_function, client=client, FunctionName=name) == (*CONFLICT, f"Function already exist: {name}")
    client.delete_function(FunctionName=name)
    for operation in [client.get_function, client.delete_function, client.get_policy, client.invoke]:
        assert error_of(operation, FunctionName=name) == (*NOT_FOUND, f"Function not found: {arn(name)}")


def test_every_member_round_trips(client, name):
    snap_start = {"ApplyOn": "PublishedVersions"}
    request = {
        **SETTINGS,
        "FunctionName": unique("f"),
        "Code": {"ZipFile": code("one")},
        "PackageType": "Zip",
        "Architectures": ["arm64"],
        "SnapStart": snap_start,
        "Tags": {"team": "a"},
        "Publish": True,
    }
    known = client.meta.service_model.operation_model("CreateFunction").input_shape.members
    rejected = {*UNSUPPORTED, "CapacityProviderConfig", "RuntimeConfig", "AcceleratorConfig"} & set(known)
    assert_sets_every_member(client, "CreateFunction", request, {*rejected, "Layers"})  # test_lambda_layers.py covers layers.
    assert client.create_function(**request)["Version"] == "1"
    client.update_function_configuration(FunctionName=name, SnapStart=snap_start, **SETTINGS)
    client.update_function_code(FunctionName=name, ZipFile=code("two"), Architectures=["arm64"])
    for target in [name, request["FunctionName"], request["FunctionName"] + ":1"]:
        found = client.get_function_configuration(FunctionName=target)
        assert {member: found[member] for member in SETTINGS} == SETTINGS
        assert (found["Architectures"], found["SnapStart"]["ApplyOn"]) == (["arm64"], "PublishedVersions")
    assert client.get_function(FunctionName=request["FunctionName"])["Tags"] == {"team": "a"}


def test_empty_members_clear_settings_as_terraform_sends_them(client):
    name = create_function(client, **SETTINGS)["FunctionName"]
    cleared = client.update_function_configuration(
        FunctionName=name,
        Description="",
        Environment={"Variables": {}},
        DeadLetterConfig={"TargetArn": ""},
        VpcConfig={"SubnetIds": [], "SecurityGroupIds": [], "Ipv6AllowedForDualStack": False},
        KMSKeyArn="",
        Layers=[],
        FileSystemConfigs=[],
        LoggingConfig={"LogFormat": "Text"},
    )
    assert not {"Environment", "DeadLetterConfig", "VpcConfig", "KMSKeyArn", "Layers"} & set(cleared)
    assert (cleared["Description"], cleared["Timeout"], len(cleared["LoggingConfig"])) == ("", 9, 2)


def test_settings_that_cannot_work_are_rejected(client, name):
    sources = {"ImageUri": {"ImageUri": "image"}}
    requests = {member: {member: value} for member, value in UNSUPPORTED.items()}
    for member, request in {**requests, **{member: {"Code": one} for member, one in sources.items()}}.items():
        status, kind, message = error_of(create_function, client=client, **request)
        assert (status, kind) == INVALID and message.startswith(f"Sluice does not support {member}: ")
    before = members(client.get_function_configuration(FunctionName=name))
    for request in [requests["KMSKeyArn"], {"Runtime": "custom"}, {"Timeout": 901}, {"Role": "not the ARN of a role"}]:
        assert error_of(client.update_function_configuration, FunctionName=name, Description="x", **request)[0] == 400
    assert error_of(client.update_function_code, FunctionName=name, ZipFile=b"text")[:2] == INVALID
    assert error_of(client.get_function, FunctionName="a b")[1] == "ValidationException"
    client.update_function_code(FunctionName=name, ZipFile=code("two"), DryRun=True)
    assert members(client.get_function_configuration(FunctionName=name)) == before


def test_a_stale_revision_id_is_rejected(cluster, client, name):
    stale = client.get_function_configuration(FunctionName=name)["RevisionId"]
    current = client.update_function_configuration(FunctionName=name, RevisionId=stale)["RevisionId"]
    assert error_of(client.update_function_configuration, FunctionName=name, RevisionId=stale)[:2] == STALE
    assert error_of(client.update_function_code, FunctionName=name, ZipFile=code("a"), RevisionId=stale)[:2] == STALE
    cluster.cli("function", "set", name, "--variable", "COLOR=red")
    assert error_of(client.publish_version, FunctionName=name, RevisionId=current)[:2] == STALE


def test_versions_are_published_once_and_numbers_are_not_reused(client, name):
    first = members(client.publish_version(FunctionName=name, Description="first"))
    assert (first["Version"], first["FunctionArn"], first["Description"]) == ("1", arn(f"{name}:1"), "first")
    assert members(client.publish_version(FunctionName=name, CodeSha256=first["CodeSha256"])) == first
    assert error_of(client.publish_version, FunctionName=name, CodeSha256="other")[:2] == INVALID
    assert publish(client, name, "two") == "2"
    client.delete_function(FunctionName=name, Qualifier="2")
    assert error_of(client.get_function, FunctionName=f"{name}:2") == (*NOT_FOUND, f"Function not found: {arn(name)}:2")
    assert [publish(client, name, str(number)) for number in range(3, 11)][-1] == "10"
    assert members(client.get_function_configuration(FunctionName=name, Qualifier="1")) == first
    paginator = client.get_paginator("list_versions_by_function")
    pages = [page["Versions"] for page in paginator.paginate(FunctionName=name, PaginationConfig={"PageSize": 4})]
    assert [len(page) for page in pages] == [4, 4, 2]
    assert [item["Version"] for page in pages for item in page] == ["$LATEST", "1", *map(str, range(3, 11))]
    assert error_of(client.delete_function, FunctionName=name, Qualifier="$LATEST")[:2] == INVALID
    assert error_of(client.get_function, FunctionName=f"{name}:1", Qualifier="3")[:2] == INVALID

    def listed(**request):
        pages = client.get_paginator("list_functions").paginate(**request, PaginationConfig={"PageSize": 7})
        return [item["FunctionArn"] for page in pages for item in page["Functions"] if item["FunctionName"] == name]

    assert listed() == [arn(name)]
    assert listed(FunctionVersion="ALL") == [item["FunctionArn"] for page in pages for item in page]


def test_aliases(client, name):
    publish(client, name, "one")
    publish(client, name, "two")
    routing = {"AdditionalVersionWeights": {"2": 0.25}}
    request = {"FunctionName": name, "Name": "live", "FunctionVersion": "1", "RoutingConfig": routing}
    request["Description"] = "d"
    assert_sets_every_member(client, "CreateAlias", request)
    created = members(client.create_alias(**request))
    assert members(client.get_alias(FunctionName=name, Name="live")) == created
    assert created["AliasArn"] == arn(f"{name}:live")
    assert (created["RoutingConfig"], created["Description"]) == (routing, "d")
    found = client.get_function_configuration(FunctionName=name, Qualifier="live")
    assert (found["Version"], found["FunctionArn"]) == ("1", created["AliasArn"])
    assert error_of(client.create_alias, **request) == (*CONFLICT, f"Alias already exists: {created['AliasArn']}")
    assert error_of(client.create_alias, **{**request, "Name": "7"})[1] == "ValidationException"
    for version, expected in [("9", NOT_FOUND), ("2", INVALID), ("$LATEST", INVALID)]:
        assert error_of(client.update_alias, FunctionName=name, Name="live", FunctionVersion=version)[:2] == expected
    assert error_of(client.delete_function, FunctionName=name, Qualifier="2")[:2] == CONFLICT
    update = {"FunctionName": name, "Name": "live", "RevisionId": created["RevisionId"]}
    updated = members(client.update_alias(**update, FunctionVersion="2", RoutingConfig={}))
    assert (updated["FunctionVersion"], updated["Description"], "RoutingConfig" in updated) == ("2", "d", False)
    assert error_of(client.update_alias, **update)[:2] == STALE
    client.create_alias(FunctionName=name, Name="dev", FunctionVersion="$LATEST")
    assert client.list_aliases(FunctionName=name, FunctionVersion="2")["Aliases"] == [updated]
    assert client.list_aliases(FunctionName=name, MaxItems=1)["NextMarker"]
    client.delete_alias(FunctionName=name, Name="live")
    assert error_of(client.get_alias, FunctionName=name, Name="live")[:2] == NOT_FOUND


def test_permissions(client, name):
    client.create_alias(FunctionName=name, Name="live", FunctionVersion=publish(client, name, "one"))
    source = f"arn:aws:execute-api:{REGION}:{ACCOUNT}:api/*"
    for qualifier in ["", ":1", ":live"]:
        target = {"FunctionName": name + qualifier}
        request = {**target, "StatementId": "a", "Action": "lambda:InvokeFunction", "Principal": "s3.amazonaws.com"}
        added = client.add_permission(**request, SourceArn=source, SourceAccount=ACCOUNT)
        statement = {
            "Sid": "a",
            "Effect": "Allow",
            "Principal": {"Service": "s3.amazonaws.com"},
            "Action": "lambda:InvokeFunction",
            "Resource": arn(name + qualifier),
            "Condition": {"StringEquals": {"AWS:SourceAccount": ACCOUNT}, "ArnLike": {"AWS:SourceArn": source}},
        }
        assert json.loads(added["Statement"]) == statement
        policy = client.get_policy(**target)
        assert json.loads(policy["Policy"]) == {"Version": "2012-10-17", "Id": "default", "Statement": [statement]}
        assert error_of(client.add_permission, **request)[:2] == CONFLICT
        assert error_of(client.remove_permission, **target, StatementId="b")[:2] == NOT_FOUND
        assert error_of(client.remove_permission, **target, StatementId="a", RevisionId="other")[:2] == STALE
        client.remove_permission(**target, StatementId="a", RevisionId=policy["RevisionId"])
        assert error_of(client.get_policy, **target) == (*NOT_FOUND, "The resource you requested does not exist.")
    request = {"FunctionName": name, "Action": "lambda:InvokeFunctionUrl", "Principal": ACCOUNT}
    conditions = {"FunctionUrlAuthType": "NONE", "PrincipalOrgID": "o-0123456789", "EventSourceToken": "token"}
    with ThreadPoolExecutor(10) as pool:
        list(pool.map(lambda sid: client.add_permission(**request, **conditions, StatementId=sid), "0123456789"))
    statements = json.loads(client.get_policy(FunctionName=name)["Policy"])["Statement"]
    assert [statement["Principal"] for statement in statements] == [{"AWS": f"arn:aws:iam::{ACCOUNT}:root"}] * 10
    assert error_of(client.add_permission, **request, StatementId="a", Qualifier="$LATEST")[:2] == INVALID
    assert error_of(client.add_permission, **request, StatementId="a", Qualifier="beta")[:2] == NOT_FOUND


def test_tags(client, name):
    client.tag_resource(Resource=arn(name), Tags={"a": "1", "b": "2", "c": ""})
    client.untag_resource(Resource=arn(name), TagKeys=["a", "b"])
    assert client.list_tags(Resource=arn(name))["Tags"] == {"c": ""}
    assert error_of(client.list_tags, Resource=arn(f"{name}:1"))[:2] == INVALID


def test_a_reserved_concurrency_of_zero_throttles(client, name):
    client.put_function_concurrency(FunctionName=name, ReservedConcurrentExecutions=0)
    assert client.get_function(FunctionName=name)["Concurrency"] == {"ReservedConcurrentExecutions": 0}
    assert client.get_function_concurrency(FunctionName=name)["ReservedConcurrentExecutions"] == 0
    assert error_of(client.invoke, FunctionName=name) == (429, "TooManyRequestsException", "Rate Exceeded.")
    client.delete_function_concurrency(FunctionName=name)
    assert members(client.get_function_concurrency(FunctionName=name)) == {}


def test_invoke(cluster, client, name):
    context = base64.b64encode('{"custom": {"city": "Köln"}}'.encode()).decode()
    response, result = invoke(client, name, LogType="Tail", ClientContext=context)
    assert result == {"code": "one", "version": "$LATEST", "arn": arn(name), "client": {"custom": {"city": "Köln"}}}
    assert (response["StatusCode"], response["ExecutedVersion"], "FunctionError" in response) == (200, "$LATEST", False)
    start, output, *_ = base64.b64decode(response["LogResult"]).decode().splitlines()
    assert start == f"START RequestId: {response['ResponseMetadata']['RequestId']} Version: $LATEST"
    assert output.endswith("log of one")
    response, result = invoke(client, name, {"fail": "broken"})
    assert (response["FunctionError"], result["errorMessage"]) == ("Unhandled", "broken")
    returned = {"errorMessage": "a value", "password": "returned unchanged"}
    response, result = invoke(client, name, {"result": returned})
    assert (result, "FunctionError" in response) == (returned, False)
    assert len(invoke(client, name, {"size": 5_000_000})[1]) == 5_000_000
    assert invoke(client, name, {"size": 7_000_000})[1]["errorType"] == "Function.ResponseSizeTooLarge"
    assert invoke(client, name, InvocationType="DryRun")[0]["StatusCode"] == 204
    response, result = invoke(client, name, InvocationType="Event")
    assert (response["StatusCode"], result) == (202, None)

    def has_run():
        assert response["ResponseMetadata"]["RequestId"] in json.dumps(cluster.cli("function", "logs", name))

    eventually(has_run)
    assert error_of(client.invoke, FunctionName=name, Payload=b"{")[:2] == (400, "InvalidRequestContentException")
    assert error_of(client.invoke, FunctionName=name, ClientContext="'")[1] == "InvalidRequestContentException"
    assert error_of(client.invoke, FunctionName=name, Payload=b"1" * 1_000_001)[:2] == (413, "RequestTooLargeException")


def test_invoke_runs_the_version_that_the_qualifier_selects(client):
    name = create_function(client, Environment={"Variables": {"COLOR": "red"}}, Publish=True)["FunctionName"]
    client.update_function_configuration(FunctionName=name, Environment={"Variables": {"COLOR": "blue"}})
    routing = {"AdditionalVersionWeights": {publish(client, name, "two"): 1.0}}
    client.create_alias(FunctionName=name, Name="live", FunctionVersion="1", RoutingConfig=routing)
    client.add_permission(FunctionName=name, StatementId="a", Action="lambda:*", Principal="s3.amazonaws.com")
    for qualifier, mark, color, version in [("1", "one", "red", "1"), ("live", "two", "blue", "2")]:
        response, result = invoke(client, name, Qualifier=qualifier)
        assert result == {"code": mark, "color": color, "version": version, "arn": arn(f"{name}:{qualifier}")}
        assert response["ExecutedVersion"] == version
    assert error_of(client.invoke, FunctionName=f"{name}:3") == (*NOT_FOUND, f"Function not found: {arn(name)}:3")


def test_unknown_runtimes_and_reserved_variables_are_rejected(client, name):
    reserved = {"Environment": {"Variables": {"AWS_REGION": "eu-west-1", "COLOR": "red"}}}
    for request, expected in [({"Runtime": "python9"}, "Value python9 at 'runtime'"), (reserved, "this request: AWS_REGION")]:
        created = error_of(create_function, client=client, **request)
        assert created[:2] == INVALID and expected in created[2]
        assert error_of(client.update_function_configuration, FunctionName=name, **request) == created


@pytest.mark.parametrize("runtime", ["java21", "ruby3.3", "dotnet8", "go1.x"])
def test_every_runtime_family_is_accepted(client, runtime):
    created = create_function(client, Runtime=runtime)
    client.delete_function(FunctionName=created["FunctionName"])
    assert created["Runtime"] == runtime


def test_an_update_retains_reserved_variables_that_the_cli_has_set(cluster, client):
    source = "exports.handler = async () => [process.env.AWS_ACCESS_KEY_ID, process.env.COLOR]"
    name = create_function(client, Code={"ZipFile": archive({"index.js": source})})["FunctionName"]
    cluster.cli("function", "set", name, "--variable", "AWS_ACCESS_KEY_ID=own", "--variable", "COLOR=red")
    assert client.get_function_configuration(FunctionName=name)["Environment"] == {"Variables": {"COLOR": "red"}}
    client.update_function_configuration(FunctionName=name, Environment={"Variables": {"COLOR": "blue"}})
    assert invoke(client, name)[1] == ["own", "blue"]


def test_a_function_has_the_region_in_which_it_was_created(cluster, client, apigateway):
    created = create_function(cluster.client("lambda", region_name="eu-west-1"), Publish=True)
    arn = f"arn:aws:lambda:eu-west-1:{ACCOUNT}:function:{created['FunctionName']}"
    assert created["FunctionArn"] == client.update_function_configuration(FunctionName=arn)["FunctionArn"] == arn
    alias = client.create_alias(FunctionName=arn, Name="live", FunctionVersion="1")["AliasArn"]
    assert alias == f"{arn}:live"
    allowed, other = (deploy(apigateway, definition(alias)) for _ in range(2))
    grant = {"StatementId": "api", "Action": "lambda:InvokeFunction", "Principal": "apigateway.amazonaws.com"}
    added = client.add_permission(FunctionName=alias, SourceArn=f"arn:aws:execute-api:eu-west-1:{ACCOUNT}:{allowed}/*", **grant)
    assert alias in added["Statement"]
    expect(cluster, allowed, arn=alias)
    expect(cluster, other, status=500)
