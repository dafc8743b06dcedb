"""Outside resources keep their data and their secrets, also when their service is disturbed or the credential changes."""

import base64
import contextlib
import json
import os
import time
from pathlib import Path

import boto3
import pytest
from availability_support import start_backend
from aws_rules import Rejection
from cloudformation_mock import CloudFormation
from daemons import Node
from harness import SLUICE, Cluster, error_of, eventually, start_cluster
from lambda_support import unique
from moto_support import Outside
from stack_support import Stack, failing, ref, resource

KEY = "AKIAIOSFODNN7EXAMPLE"
NEW_KEY = "AKIAI44QH8DHBEXAMPLE"
NO_ECHO = {"Password": {"Type": "String", "NoEcho": True}}
WAITING = "Waiting for the outside service"


def use_credential(cluster, directory, url, services_url, key=KEY):
    name = unique("outside")
    (directory / "secret").write_text("secret")
    endpoints = [f"--endpoint={service}={services_url}" for service in ("secretsmanager", "ssm", "cognito-idp")]
    cluster.cli("credential", "create", name, "--access-key-id", key, "--secret-access-key-file", directory / "secret", "--endpoint", url, *endpoints)
    cluster.cli("account", "set", "--default-credential", name, "--relay-services", "secretsmanager,ssm,cognito-idp", "--stack-resource-types", "*")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with start_cluster(tmp_path_factory.mktemp("safe") / "dev.log") as running:
        yield running


@pytest.fixture
def outside(cluster, tmp_path, moto_url):
    service = CloudFormation()
    with start_backend(service.handle) as service.url:
        use_credential(cluster, tmp_path, service.url, moto_url)
        yield service


@pytest.fixture
def stack(cluster):
    return Stack(cluster.client("cloudformation"))


def password(value):
    return {"Parameters": [{"ParameterKey": "Password", "ParameterValue": value}]}


def secret_reference(moto_url, value):
    name = boto3.client("secretsmanager", endpoint_url=moto_url).create_secret(Name=unique("db"), SecretString=value)["Name"]
    return f"{{{{resolve:secretsmanager:{name}}}}}"


def database(attributes=None, **properties):
    return {"Db": resource("RDS::DBInstance", attributes, **properties)}


def queue(**properties):
    return {"Queue": resource("SQS::Queue", **properties)}


def disconnect(_):
    raise ConnectionResetError


def wait_for_report(stack, count=1):
    def is_reported():
        assert stack.reasons().count(WAITING) >= count

    eventually(is_reported, timeout=60)


def test_another_spelling_or_a_local_index_replaces_nothing(cluster, outside, stack):
    def resources(flag, indexes="ab", **defaults):
        return {
            "Table": resource("DynamoDB::Table", LocalSecondaryIndexes=[{"IndexName": name} for name in indexes]),
            "Ordered": resource("SQS::Queue", FifoQueue=flag),
            "Key": resource("ApiGateway::ApiKey", GenerateDistinctId=flag),
        } | queue(**defaults)

    stack.sections["Parameters"] = {"Flag": {"Type": "String", "Default": "true"}}
    ids = stack.create(resources(True)).ids()
    assert stack.update(resources(ref("Flag"), FifoQueue=False)).ids() == ids
    for indexes in ("abc", "ba"):
        assert "indexes cannot be updated" in stack.update(resources("true", indexes), "UPDATE_ROLLBACK_COMPLETE").describe()["StackStatusReason"]
    assert stack.ids() == ids and outside.resources == {ids["Table"], ids["Ordered"], ids["Queue"]}


@pytest.mark.slow
def test_own_and_direct_types_survive_a_default_that_is_written_out(cluster, outside, stack):
    def resources(is_explicit):
        def optional(**properties):
            return properties if is_explicit else {}

        policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "s3:*", "Resource": "*"}]}
        return {
            "Key": resource("ApiGateway::ApiKey", **optional(GenerateDistinctId=False)),
            "Policy": resource("IAM::ManagedPolicy", PolicyDocument=policy, **optional(Path="/")),
            "Link": resource("ApiGatewayV2::VpcLink", Name=stack.name, SubnetIds=sorted(["subnet-a", "subnet-b"], reverse=is_explicit)),
            "Pool": resource("Cognito::UserPool"),
            "Client": resource("Cognito::UserPoolClient", UserPoolId=ref("Pool"), **optional(GenerateSecret=False)),
        }

    def key():
        return cluster.client("apigateway").get_api_key(apiKey=ids["Key"], includeValue=True)["value"]

    ids = stack.create(resources(False)).ids()
    value = key()
    assert stack.update(resources(True)).ids() == ids and key() == value
    stack.delete()


@pytest.mark.slow
def test_a_rollback_returns_to_a_resource_that_the_outside_service_would_replace(outside, stack):
    first = stack.create(database(DBName="a")).ids()["Db"]
    stack.update(database(DBName="b") | {"Bad": failing("Db")}, "UPDATE_ROLLBACK_COMPLETE")
    assert outside.resources == {first} and not outside.stack_of(first).change_sets
    assert stack.update(database(DBName="a", MultiAZ=True)).ids()["Db"] == first
    second = stack.update(database(DBName="b")).ids()["Db"]
    assert outside.resources == {second} != {first}
    third = stack.update(database({"UpdateReplacePolicy": "Retain"}, DBName="c")).ids()["Db"]
    outside.delete(outside.stack_of(second))
    assert outside.resources == {second, third}


@pytest.mark.slow
@pytest.mark.parametrize("error", [Rejection(403, "AccessDenied"), Rejection(500, "")])
def test_without_change_sets_the_outside_service_retains_what_it_replaces(outside, stack, error):
    outside.before = lambda action: error if "ChangeSet" in action else None
    first = stack.create(database(DBName="a")).ids()["Db"]
    assert f"has replaced {first}" in stack.update(database(DBName="b")).reasons()
    assert outside.resources == {first, stack.ids()["Db"]}


def test_secrets_are_sent_only_as_no_echo_parameters(outside, stack, moto_url):
    boto3.client("ssm", endpoint_url=moto_url).put_parameter(Name=stack.name, Type="SecureString", Value="hush-secure")
    sources = [
        secret_reference(moto_url, "hush-stored"),
        f"a {{{{resolve:ssm-secure:{stack.name}}}}}\n",
        {"Fn::Base64": ref("Password")},
        {"Fn::GetAtt": ["Key", "SecretAccessKey"]},
    ]
    resources = database({"DeletionPolicy": "Retain"}, MasterUserPassword=ref("Password"), VPCSecurityGroups=sources) | {
        "User": resource("IAM::User"),
        "Key": resource("IAM::AccessKey", UserName=ref("User")),
        "Machine": resource("StepFunctions::StateMachine", Definition={"Comment": "x" * 9000, "Token": {"Fn::Sub": "Bearer ${Password}"}}),
    }
    stack.sections = {"Parameters": NO_ECHO, "Outputs": {"Copy": {"Value": {"Fn::GetAtt": ["Db", "MasterUserPassword"]}}}}
    ids = stack.create(resources, **password('hush"1')).ids()
    stack.update(resources | {"Bad": failing("Db", "Machine")}, "UPDATE_ROLLBACK_COMPLETE", **password("hush2"))
    assert "No updates" in error_of(stack.update, resources=resources, **password('hush"1'))[2]
    assert stack.outputs() == {"Copy": 'hush"1'}
    assert json.loads(outside.stack_of(ids["Machine"]).template.properties["DefinitionString"])["Token"] == 'Bearer hush"1'
    values = outside.stack_of(ids["Db"]).template.properties["VPCSecurityGroups"]
    assert values[:3] == ["hush-stored", "a hush-secure\n", base64.b64encode(b'hush"1').decode()]
    readable = [one.readable() for one in outside.stacks]
    assert "it retains the resource" in stack.delete().reasons()
    assert not [secret for secret in ["hush", *values] if secret in str(readable + outside.templates)]


@pytest.mark.slow
def test_a_secret_stays_secret_through_a_parameter_of_the_stack(outside, stack):
    stack.sections = {"Parameters": NO_ECHO}
    copy = {"Copy": resource("SSM::Parameter", Type="String", Value=ref("Password"))}
    ids = stack.create(copy | database(MasterUserPassword={"Fn::Sub": "{{resolve:ssm:${Copy}}}"}), **password("hush-copied")).ids()
    assert outside.stack_of(ids["Db"]).template.properties["MasterUserPassword"] == "hush-copied"
    assert "hush" not in str(outside.templates)


@pytest.mark.slow
@pytest.mark.parametrize("form", ["reference", "parameter"])
def test_a_secret_stays_secret_through_a_parameter_of_another_stack(outside, stack, form):
    name = "/" + unique("copy")
    copy = {"Copy": resource("SSM::Parameter", Name=name, Type="String", Value=ref("Password"))}
    Stack(stack.client, Parameters=NO_ECHO).create(copy, **password("hush-copied"))
    value = "{{resolve:ssm:" + name + "}}"
    if form == "parameter":
        stack.sections = {"Parameters": {"Read": {"Type": "AWS::SSM::Parameter::Value<String>", "Default": name}}}
        value = ref("Read")
    ids = stack.create(database(MasterUserPassword=value)).ids()
    assert outside.stack_of(ids["Db"]).template.properties["MasterUserPassword"] == "hush-copied"
    assert "hush" not in str([outside.templates, stack.describe()])


@pytest.mark.slow
def test_moto_applies_a_new_secret(cluster, stack, tmp_path, moto_url):
    use_credential(cluster, tmp_path, moto_url, moto_url)
    stack.sections["Parameters"] = NO_ECHO
    resources = queue(VisibilityTimeout=ref("Password"))
    url = stack.create(resources, **password("41")).update(resources, **password("42")).ids()["Queue"]
    assert boto3.client("sqs", endpoint_url=moto_url).get_queue_attributes(QueueUrl=url, AttributeNames=["All"])["Attributes"]["VisibilityTimeout"] == "42"
    stack.delete()


@pytest.mark.slow
def test_the_next_update_repairs_the_outside_stacks_of_the_last_release(outside, tmp_path, moto_url):
    released = Path(os.environ.get("SLUICE_CACHE", ""), "release-0.4.0")
    if not released.is_dir():
        pytest.skip("release 0.4.0 is not built; run tests/run.sh --all")
    with contextlib.ExitStack() as exits:
        node = Node(exits, tmp_path / "control", "control", "--development")

        def start(programs, *flags):
            node.command[0] = programs / "sluice-control"
            node.start(*flags).wait_until_ready()

        start(released, "--bootstrap", "--plaintext")
        cluster = Cluster({"admin": [node.urls["admin"]], "management": [node.urls["http"]], "gateway": [None]})
        use_credential(cluster, tmp_path, outside.url, moto_url)
        # A change of MasterUsername would replace the database.
        resources = database(MasterUserPassword=secret_reference(moto_url, "hush-stored")) | queue()
        resources["Resized"] = resource("RDS::DBInstance", MasterUsername=ref("Password"))
        unchanged, resized = (Stack(cluster.client("cloudformation"), Parameters=NO_ECHO).create(resources, **password("hush")) for _ in range(2))
        created = set(outside.resources)
        assert sum("hush" in one.readable() for one in outside.stacks) == 4
        node.kill()
        start(Path(SLUICE).parent, "--max-feature-level=4")
        unchanged.update(resources, **password("hush"))
        assert "No updates" in error_of(unchanged.update, resources=resources, **password("hush"))[2]
        resources["Resized"]["Properties"]["AllocatedStorage"] = 50
        resized.update(resources, **password("hush"))
        assert outside.resources == created and not any("hush" in one.readable() for one in outside.stacks)

        # The queue has no recorded location.
        outside.delete(outside.stack_of(unchanged.ids()["Queue"]))
        use_credential(cluster, tmp_path, moto_url, moto_url)
        assert "[Db, Queue, Resized]" in unchanged.delete("DELETE_FAILED").describe()["StackStatusReason"]
        use_credential(cluster, tmp_path, outside.url, moto_url, NEW_KEY)
        unchanged.delete()
        node.kill()
        start(released)
        resized.delete()
        assert not outside.resources


@pytest.mark.parametrize(
    ("fail", "seconds"),
    [
        pytest.param(lambda _: Rejection(403, "ExpiredToken"), 0, id="expired"),
        pytest.param(lambda _: Rejection(400, "Throttling"), 30, id="throttled", marks=pytest.mark.slow),
        pytest.param(lambda _: Rejection(500, ""), 30, id="crashed", marks=pytest.mark.slow),
        pytest.param(lambda _: Rejection(200, ""), 0, id="empty", marks=pytest.mark.slow),
        pytest.param(disconnect, 0, id="disconnected", marks=pytest.mark.slow),
    ],
)
def test_an_update_waits_while_its_polls_fail(outside, stack, fail, seconds):
    def disturb(action):
        if action == "UpdateStack":
            outside.before = fail

    outside.after = disturb
    wait_for_report(stack.create(queue()).update(queue(DelaySeconds=1), None))
    time.sleep(seconds)
    outside.before = lambda _: None
    assert stack.wait("UPDATE_COMPLETE").reasons().count(WAITING) == 1


@pytest.mark.slow
def test_a_change_whose_responses_are_lost_takes_effect_once(outside, stack):
    actions = []

    def lose(action):
        actions.append(action)
        if not action.startswith("Describe") and actions.count(action) <= 4:
            raise ConnectionResetError

    outside.after = lose
    stack.create(queue()).update(queue(DelaySeconds=1))
    assert [one.template.properties["DelaySeconds"] for one in outside.stacks] == ["1"]
    stack.delete()
    assert not outside.resources


@pytest.mark.slow
def test_a_members_deletion_waits_through_a_change_of_leader(production):
    outside = CloudFormation()
    stack = Stack(production.member("--allow-relay").client("cloudformation"))

    def disturb(action):
        if action == "DeleteStack":
            outside.before = lambda _: Rejection(403, "ExpiredToken")

    outside.after = disturb
    with start_backend(outside.handle) as url, contextlib.ExitStack() as exits:
        exits.callback(production.cli, "credential", "set", "services", "--endpoint", "cloudformation=none")
        production.cli("credential", "set", "services", "--endpoint", f"cloudformation={url}")
        wait_for_report(stack.create(queue()).delete(None))
        production.change_leader()
        errors = [Rejection(403, "ExpiredToken")] * 3
        outside.before = lambda _: errors.pop() if errors else None
        eventually(lambda: stack.wait("DELETE_COMPLETE"))


@pytest.mark.slow
@pytest.mark.parametrize("fail", [lambda _: Rejection(403, "InvalidClientTokenId"), disconnect])
def test_an_endpoint_that_is_unusable_from_the_start_fails_without_a_wait(outside, stack, fail):
    created = stack
    updated = Stack(stack.client).create(queue())
    deleted = Stack(stack.client).create(queue())
    outside.before = fail
    created.create(queue(), None)
    updated.update(queue(DelaySeconds=1), None)
    deleted.delete("DELETE_FAILED")
    assert WAITING not in created.wait("ROLLBACK_COMPLETE").reasons() + updated.wait("UPDATE_ROLLBACK_COMPLETE").reasons()


@pytest.mark.slow
def test_a_direct_type_waits_for_its_service(cluster, stack, tmp_path, moto_url):
    service = Outside(moto_url)
    steps = [
        ("CREATE", lambda: stack.create({"Secret": resource("SecretsManager::Secret", SecretString="a")}, None)),
        ("UPDATE", lambda: stack.update({"Secret": resource("SecretsManager::Secret", SecretString="b")}, None)),
        ("DELETE", lambda: stack.delete(None)),
    ]
    with start_backend(service.handle) as url:
        use_credential(cluster, tmp_path, url, url)
        for count, (verb, start) in enumerate(steps, 1):
            service.intercept = lambda call: None if "Describe" in call else (400, "ExpiredTokenException")
            wait_for_report(start(), count)
            service.intercept = lambda _: None
            stack.wait(f"{verb}_COMPLETE")


@pytest.mark.parametrize("change", ["account", pytest.param("endpoint", marks=pytest.mark.slow)])
def test_a_deletion_fails_while_the_credential_leads_elsewhere(cluster, outside, stack, tmp_path, moto_url, change):
    ids = stack.create(queue() | database()).ids()
    outside.accounts[NEW_KEY] = "222222222222"
    url, key = (outside.url, NEW_KEY) if change == "account" else (moto_url, KEY)
    use_credential(cluster, tmp_path, url, moto_url, key)
    assert "another account or endpoint" in stack.delete("DELETE_FAILED").reasons()

    # The key is rotated, and one outside stack was deleted so long ago that the service has forgotten it.
    outside.accounts.clear()
    use_credential(cluster, tmp_path, outside.url, moto_url, NEW_KEY)
    outside.delete(outside.stack_of(ids["Db"]))
    outside.stacks.remove(outside.stack_of(ids["Db"]))
    stack.delete()
    assert not outside.resources


@pytest.mark.slow
def test_a_direct_type_is_not_reported_as_deleted_by_another_endpoint(cluster, stack, tmp_path, moto_url):
    use_credential(cluster, tmp_path, moto_url, moto_url)
    pool = {"Pool": resource("Cognito::UserPool"), "Client": resource("Cognito::UserPoolClient", UserPoolId=ref("Pool"))}
    ids = stack.create(pool | {"Secret": resource("SecretsManager::Secret", SecretString="a")}).ids()
    empty = Outside(moto_url)
    empty.intercept = lambda _: (400, "ResourceNotFoundException")
    with start_backend(empty.handle) as url:
        use_credential(cluster, tmp_path, url, url)
        assert "[Client, Secret]" in stack.delete("DELETE_FAILED").reasons()
    boto3.client("cognito-idp", endpoint_url=moto_url).delete_user_pool(UserPoolId=ids["Pool"])
    use_credential(cluster, tmp_path, moto_url, moto_url, NEW_KEY)
    stack.delete()


@pytest.mark.slow
def test_a_stack_that_crashes_moto_fails_before_the_deadline(cluster, stack, tmp_path, moto_url):
    use_credential(cluster, tmp_path, moto_url, moto_url)
    key = {"KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}], "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}]}
    name = stack.create({"Table": resource("DynamoDB::Table", **key)}).ids()["Table"]
    index = {"IndexName": "local", "KeySchema": key["KeySchema"], "Projection": {"ProjectionType": "ALL"}}
    stack.update({"Table": resource("DynamoDB::Table", LocalSecondaryIndexes=[index], **key)}, "UPDATE_ROLLBACK_COMPLETE")
    assert "cannot update Table" in stack.reasons()
    assert boto3.client("dynamodb", endpoint_url=moto_url).describe_table(TableName=name)
