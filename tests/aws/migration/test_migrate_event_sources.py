"""`sluice migrate aws` for event source mappings. A second Sluice stands in for AWS; its mappings stay disabled, because it has no queues."""

import contextlib
import json
from types import SimpleNamespace

import pytest
from aws_proxy import aws_proxy
from daemons import Node
from harness import ACCOUNT, REGION, start_cluster
from lambda_support import definition, deploy, unique
from migrate_support import Source, migrate, run

MAPPINGS = "/2015-03-31/event-source-mappings"


@pytest.fixture
def aws(tmp_path):
    with start_cluster(tmp_path / "source.log") as source, aws_proxy(source.endpoint) as proxy:
        yield Source(source, proxy)


def connect(aws, function, queue, **members):
    arn = f"arn:aws:sqs:{REGION}:{ACCOUNT}:{queue}"
    return aws.functions.create_event_source_mapping(FunctionName=function, EventSourceArn=arn, Enabled=False, **members)["UUID"]


def test_workers_are_copied_with_disabled_mappings_that_stay_enabled_later(moto_cluster, aws):
    jobs, mail, direct, unrelated = (unique("queue") for _ in range(4))
    _, front = aws.create("front", Environment={"Variables": {"QUEUE": f"http://127.0.0.1:9/{ACCOUNT}/{jobs}"}})
    worker, _ = aws.create("worker", Publish=True, Environment={"Variables": {"NEXT": mail}})
    mailer, receiver, other = (aws.create(mark)[0] for mark in ("mailer", "receiver", "other"))
    uuid = connect(aws, f"{worker}:1", jobs, BatchSize=3, ScalingConfig={"MaximumConcurrency": 2}, Tags={"a": "1"})
    filtered, stream = connect(aws, mailer, mail), connect(aws, mailer, "stream")
    connect(aws, receiver, direct)
    connect(aws, other, unrelated)
    document = definition(front)
    send = {"type": "aws", "httpMethod": "POST", "uri": f"arn:aws:apigateway:{REGION}:sqs:path/{ACCOUNT}/{direct}"}
    send["credentials"] = f"arn:aws:iam::{ACCOUNT}:role/sender"
    document["paths"]["/send"] = {"post": {"x-amazon-apigateway-integration": send}}
    api_id = deploy(aws.apis, document)
    changes = {filtered: {"FilterCriteria": {"Filters": [{"Pattern": "{}"}]}}, stream: {"EventSourceArn": f"arn:aws:kinesis:{REGION}:{ACCOUNT}:stream/s"}}

    def as_on_aws(body):
        for mapping in body["EventSourceMappings"]:
            mapping.update(changes.get(mapping["UUID"], {}), State="Enabled")

    aws.proxy.edits[MAPPINGS] = as_on_aws
    effects, problems = aws.migrate(moto_cluster, api_id)
    assert effects[worker] == effects[mailer] == effects[receiver] == "created" and other not in effects
    assert {(worker, "mapping-disabled"), (mailer, "mapping-not-copied")} <= problems
    client = moto_cluster.client("lambda")
    copy = client.get_event_source_mapping(UUID=uuid)
    assert (copy["State"], copy["BatchSize"], copy["ScalingConfig"]) == ("Disabled", 3, {"MaximumConcurrency": 2})
    assert copy["FunctionArn"].endswith(f"{worker}:1") and client.list_tags(Resource=copy["EventSourceMappingArn"])["Tags"] == {"a": "1"}
    assert client.list_event_source_mappings(FunctionName=mailer)["EventSourceMappings"] == []
    command = f"function event-source enable {worker} {jobs}"
    assert f"sluice {command}" in run(moto_cluster, "--endpoint-url", aws.proxy.url, "--api", api_id, "--dry-run").stdout

    moto_cluster.cli(*command.split())
    effects, problems = migrate(moto_cluster, aws.proxy.url)
    assert (effects[worker], effects[other]) == ("unchanged", "created") and (worker, "mapping-disabled") not in problems
    aws.functions.update_event_source_mapping(UUID=uuid, BatchSize=4)
    assert aws.migrate(moto_cluster, api_id)[0][worker] == "changed"
    aws.proxy.edits[MAPPINGS] = 403
    assert ("*", "mapping-not-copied") in aws.migrate(moto_cluster, api_id)[1]
    copy = client.get_event_source_mapping(UUID=uuid)
    assert (copy["State"], copy["BatchSize"]) == ("Enabled", 4)
    client.delete_function(FunctionName=worker)


@pytest.mark.slow
def test_a_worker_follows_aws_after_its_mapping_is_deleted_there(moto_cluster, aws):
    jobs = unique("queue")
    _, front = aws.create("front", Environment={"Variables": {"QUEUE": jobs}})
    worker, _ = aws.create("worker")
    uuid = connect(aws, worker, jobs)
    api_id = deploy(aws.apis, definition(front))
    aws.migrate(moto_cluster, api_id)
    aws.functions.delete_event_source_mapping(UUID=uuid)
    aws.functions.update_function_configuration(FunctionName=worker, MemorySize=256)
    assert aws.migrate(moto_cluster, api_id, "--functions", "keep")[0][worker] == "changed"
    client = moto_cluster.client("lambda")
    assert client.get_function_configuration(FunctionName=worker)["MemorySize"] == 256
    assert client.get_event_source_mapping(UUID=uuid)["State"] == "Disabled"

    aws.functions.delete_function(FunctionName=worker)
    assert worker not in aws.migrate(moto_cluster, api_id)[0]


def test_a_cluster_below_level_4_gets_the_rest_and_a_warning_for_each_omission(aws, tmp_path):
    worker, _ = aws.create("worker", Publish=True)
    connect(aws, worker, "jobs")
    aws.functions.put_function_event_invoke_config(FunctionName=worker, MaximumRetryAttempts=1)
    aws.functions.put_provisioned_concurrency_config(FunctionName=worker, Qualifier="1", ProvisionedConcurrentExecutions=1)
    aws.functions.create_alias(FunctionName=worker, Name="live", FunctionVersion="1")
    api_id = aws.cluster.client("apigatewayv2").create_api(Name="http", ProtocolType="HTTP", Target="http://127.0.0.1:9")["ApiId"]
    with contextlib.ExitStack() as stack:
        control = Node(stack, tmp_path / "control", "control", "--development")
        control.start("--bootstrap", "--plaintext", "--max-feature-level=3").wait_until_ready()
        control.cli("account", "set", "--region", "eu-west-3")
        target = SimpleNamespace(ready={"admin": [control.urls["admin"]]})
        done = run(target, "--endpoint-url", aws.proxy.url, "-o", "json")
        assert done.returncode == 0, done.stdout + done.stderr
        report = json.loads(done.stdout)
        assert {worker, api_id} <= {item["id"] for item in report["items"] if item["effect"] == "created"}
        omitted = [found["message"] for found in report["diagnostics"] if found["code"] == "level-too-low"]
        for what in (f"region {REGION}", ":jobs", "asynchronous invocation", "provisioned concurrency"):
            assert sum(what in message for message in omitted) == 1, omitted
        assert not {"mapping-disabled", "provisioned-per-node"} & {found["code"] for found in report["diagnostics"]}


@pytest.mark.slow
def test_a_mapping_that_aws_moves_to_another_function_is_copied_again(moto_cluster, aws):
    queue = unique("queue")
    old, new = (aws.create(mark)[0] for mark in ("old", "new"))
    uuid = connect(aws, old, queue)
    migrate(moto_cluster, aws.proxy.url)
    moto_cluster.cli("function", "event-source", "enable", old, queue)
    aws.functions.update_event_source_mapping(UUID=uuid, FunctionName=new)
    effects, problems = migrate(moto_cluster, aws.proxy.url, status=1)
    assert effects[new] == "created" and (uuid, "mapping-enabled") in problems
    [copy] = moto_cluster.client("lambda").list_event_source_mappings(FunctionName=new)["EventSourceMappings"]
    assert copy["State"] == "Disabled"
    assert migrate(moto_cluster, aws.proxy.url, status=1)[0][new] == "unchanged"
    moto_cluster.cli("function", "event-source", "disable", old, queue)
    assert uuid not in migrate(moto_cluster, aws.proxy.url)[0]
