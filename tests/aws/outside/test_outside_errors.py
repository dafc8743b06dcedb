"""Temporary errors of outside services are retried, and one that hangs delays only its own users."""

import contextlib
import threading

import boto3
import pytest
from availability_support import start_backend
from harness import archive, error_of, eventually, start_cluster
from lambda_support import create_function, unique
from moto_support import Outside
from stack_support import Stack, api_keys, resource


@pytest.fixture(scope="module")
def setup(tmp_path_factory, moto_url):
    directory, outside = tmp_path_factory.mktemp("outside"), Outside(moto_url)
    (directory / "secret").write_text("secret")
    with start_backend(outside.handle) as url, start_cluster(directory / "dev.log") as cluster:
        cluster.cli("credential", "create", "outside", "--access-key-id", "AKIAIOSFODNN7EXAMPLE", "--secret-access-key-file", directory / "secret", "--endpoint", url)
        cluster.cli("account", "set", "--default-credential", "outside", "--relay-services", "s3,ssm", "--stack-resource-types", "AWS::SQS::Queue")
        yield cluster, outside


@pytest.mark.parametrize(("status", "code"), [(503, "ServiceUnavailable"), (400, "Throttling")])
def test_a_stack_survives_failed_polls(setup, status, code):
    cluster, outside = setup
    failed = outside.fail_every_other("DescribeStacks", status, code)
    Stack(cluster.client("cloudformation")).create({f"Queue{number}": resource("SQS::Queue") for number in range(2)}).delete()
    assert len(failed) >= 4


def test_a_parameter_and_a_functions_code_are_read_again(setup, moto_url):
    (cluster, outside), name = setup, unique("outside")
    boto3.client("ssm", endpoint_url=moto_url).put_parameter(Name=name, Type="String", Value="text")
    failed = outside.fail_every_other("GetParameter", 400, "ThrottlingException")
    Stack(cluster.client("cloudformation")).create({"Key": resource("ApiGateway::ApiKey", Description=f"{{{{resolve:ssm:{name}}}}}")})
    assert failed
    s3 = boto3.client("s3", endpoint_url=moto_url)
    s3.create_bucket(Bucket=name)
    s3.put_object(Bucket=name, Key="code.zip", Body=archive({"index.js": ""}))
    failed = outside.fail_every_other("code.zip", 503, "SlowDown")
    create_function(cluster.client("lambda"), Code={"S3Bucket": name, "S3Key": "code.zip"})
    assert failed


def test_a_backup_survives_a_failure_of_every_request(setup, moto_url):
    (cluster, outside), bucket = setup, unique("backups")
    boto3.client("s3", endpoint_url=moto_url).create_bucket(Bucket=bucket)
    failed = outside.fail_every_other(bucket, 503, "SlowDown")
    status = cluster.cli("cluster", "backup-schedule", "--every", "1h", "--keep", "2", "--s3", f"s3://{bucket}/", "--credential", "outside")
    assert status["last"]["location"].startswith(f"s3://{bucket}/") and any(call.startswith("GET") for call in failed)


def test_old_backups_are_deleted_from_every_page_of_a_list(setup, moto_url):
    (cluster, outside), bucket = setup, boto3.resource("s3", endpoint_url=moto_url).create_bucket(Bucket=unique("backups"))
    prefix = f"sluice-{cluster.cli('cluster', 'status')['clusterId']}"
    for day in range(1, 6):
        bucket.put_object(Key=f"{prefix}-2020010{day}T000000.000Z.backup")
    failed = outside.fail_every_other("continuation-token", 503, "SlowDown")
    status = cluster.cli("cluster", "backup-schedule", "--every", "1h", "--keep", "1", "--s3", f"s3://{bucket.name}/", "--credential", "outside")
    assert [f"s3://{bucket.name}/{one.key}" for one in bucket.objects.all() if one.key.endswith(".backup")] == [status["last"]["location"]]
    assert len(failed) >= 2


def test_stacks_that_wait_for_an_outside_service_do_not_delay_another(setup):
    (cluster, outside), release, waiting = setup, threading.Event(), []

    def hang(call):
        if "Stack" in call:
            waiting.append(call)
            release.wait(60)

    outside.intercept = hang
    with contextlib.ExitStack() as stack:
        stack.callback(release.set)
        stuck = [Stack(cluster.client("cloudformation")).create({"Queue": resource("SQS::Queue")}, None) for _ in range(17)]

        def all_wait():
            assert len(waiting) >= 17

        eventually(all_wait, timeout=15)
        Stack(cluster.client("cloudformation")).create(api_keys(1, "key"))
        assert {one.describe()["StackStatus"] for one in stuck} == {"CREATE_IN_PROGRESS"}
    for one in stuck:
        one.wait("CREATE_COMPLETE")


def test_a_service_that_does_not_respond_is_a_problem_until_it_does(setup):
    cluster, outside = setup

    def disconnect(_):
        raise ConnectionResetError

    outside.intercept = disconnect
    assert error_of(cluster.client("ssm").get_parameter, Name="missing")[0] == 503
    assert "outside-service-failing" in cluster.run("cluster", "problems").stdout
    outside.intercept = lambda _: None
    assert error_of(cluster.client("ssm").get_parameter, Name="missing")[0] == 400
    assert "outside-service-failing" not in cluster.run("cluster", "problems").stdout


def test_progress_resets_the_limit_on_repeated_steps(setup):
    cluster, outside = setup
    failed = outside.fail_every_other("Action=CreateStack", 503, "ServiceUnavailable")
    Stack(cluster.client("cloudformation")).create({f"Queue{number}": resource("SQS::Queue") for number in range(4)})
    assert len(failed) == 4
