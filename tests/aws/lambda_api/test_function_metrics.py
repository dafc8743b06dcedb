"""Lambda's metrics reach CloudWatch's API, the CLI, alarms and Prometheus on a production cluster."""

import json
import re
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

import pytest
from harness import ACCOUNT, archive, error_of, eventually, request
from lambda_support import create_function, definition, deploy, invoke, unique
from queue_support import start_worker
from stack_support import Stack, function, ref, resource

HANDLER = """
import time
def handler(event, context):
    time.sleep(int(event.get("pathParameters", {}).get("id", 0)))
    if "fail" in event:
        raise ValueError("failed")
    statement = {"Effect": "Allow", "Action": "execute-api:Invoke", "Resource": "*"}
    policy = {"principalId": "p", "policyDocument": {"Version": "2012-10-17", "Statement": [statement]}}
    return policy if "methodArn" in event else {"statusCode": 200}
"""
CALLER = """
import boto3
def handler(event, context):
    return boto3.client("lambda").invoke(FunctionName=event["callee"], Payload='{"fail": 1}')["FunctionError"]
"""
ERRORS = {"Namespace": "AWS/Lambda", "MetricName": "Errors", "Statistic": "Sum", "Period": 10, "EvaluationPeriods": 30, "DatapointsToAlarm": 1}
ERRORS |= {"Threshold": 0, "ComparisonOperator": "GreaterThanThreshold", "TreatMissingData": "notBreaching"}


def create(cluster, source=HANDLER, **members):
    return create_function(cluster.client("lambda"), Runtime="python3.11", Code={"ZipFile": archive({"index.py": source})}, **members)


def dimensions(**values):
    return [{"Name": name, "Value": value} for name, value in values.items()]


def recent_times():
    now = datetime.now(UTC)
    return {"StartTime": now - timedelta(minutes=30), "EndTime": now + timedelta(minutes=1)}


def statistic(cluster, metric, name="Sum", **values):
    """Returns a statistic of the last half hour, or None without data."""
    query = {"Namespace": "AWS/Lambda", "MetricName": metric, "Dimensions": dimensions(**values), "Period": 3600, "Statistics": [name]}
    points = cluster.client("cloudwatch").get_metric_statistics(**query, **recent_times())["Datapoints"]
    return points[0][name] if points else None


def wait_for_sums(cluster, name, **expected):
    def check():
        assert {metric: statistic(cluster, metric, FunctionName=name) for metric in expected} == expected

    eventually(check)


def scrape(cluster, name):
    """Returns the sums over all data nodes of a function's Prometheus series, except buckets."""
    sums = {}
    for url in cluster.ready["operations"]:
        for metric, value in re.findall(rf'^sluice_function_(\w+){{function="{name}"}} (.+)$', request(f"{url}/metrics").body.decode(), re.MULTILINE):
            sums[metric] = sums.get(metric, 0) + float(value)
    return sums


def wait_for_api(cluster, api_id):
    """Waits until both data nodes serve an API, without calling its function."""

    def check():
        for node in (0, 1):
            assert b"Missing Authentication Token" in cluster.invoke(api_id, "/prod/none", node=node).body

    eventually(check)


def test_every_kind_of_call_is_counted(production):
    client, cloudwatch, created = production.client("lambda"), production.client("cloudwatch"), create(production, Publish=True)
    name, arn = created["FunctionName"], created["FunctionArn"]
    client.create_alias(FunctionName=name, Name="live", FunctionVersion="1")
    api_id = deploy(production.client("apigateway"), definition(f"{arn}:live", arn))
    wait_for_api(production, api_id)
    assert production.invoke(api_id, "/prod/pets/1", headers={"Authorization": "token"}).status == 200
    invoke(client, name, {"fail": True})
    invoke(client, name, InvocationType="Event")
    invoke(client, name, InvocationType="DryRun")
    wait_for_sums(production, name, Invocations=4, Errors=1, Throttles=0)
    client.put_function_concurrency(FunctionName=name, ReservedConcurrentExecutions=0)
    assert error_of(client.invoke, FunctionName=name)[:2] == (429, "TooManyRequestsException")
    wait_for_sums(production, name, Invocations=4, Errors=1, Throttles=1)
    assert statistic(production, "Errors", "Average", FunctionName=name) == 0.25
    alias = {"FunctionName": name, "Resource": f"{name}:live"}
    assert 990 < statistic(production, "Duration", "Minimum", **alias, ExecutedVersion="1") < 10_000
    assert statistic(production, "Invocations", **alias, ExecutedVersion="2") is None

    listed = cloudwatch.list_metrics(Namespace="AWS/Lambda", MetricName="Invocations", Dimensions=dimensions(FunctionName=name))["Metrics"]
    queries = [{"Id": f"m{n}", "Label": one["Dimensions"][-1]["Value"], "MetricStat": {"Metric": one, "Period": 60, "Stat": "Sum"}} for n, one in enumerate(listed)]
    results = cloudwatch.get_metric_data(MetricDataQueries=queries, **recent_times())["MetricDataResults"]
    assert sorted((one["Label"], sum(one["Values"])) for one in results) == [("1", 1), (name, 3), (name, 4), (f"{name}:live", 1)]

    (row,) = production.cli("metrics", "--function", name)["items"]
    assert [row[field] for field in ("functionName", "Invocations", "Errors", "Throttles")] == [name, 4, 1, 1]
    rows = production.cli("metrics", "--function", f"{name}:live", "--by", "function-version")["items"]
    assert [(row["resource"], row["executedVersion"], row["Duration"]["SampleCount"]) for row in rows] == [(f"{name}:live", "1", 1)]
    assert production.run("metrics", "--function", "misspelled").returncode == 1

    counts = {"invocations_total": 4, "errors_total": 1, "throttles_total": 1, "duration_seconds_count": 4, "concurrent_executions": 0}
    assert scrape(production, name).items() >= counts.items()
    client.delete_function(FunctionName=name)

    def has_no_series():
        assert scrape(production, name) == {}

    eventually(has_no_series)
    assert statistic(production, "Invocations", FunctionName=name) == 4


@pytest.mark.slow
def test_a_queues_batch_is_one_invocation(production, moto_url, tmp_path):
    with start_worker(production, moto_url, tmp_path) as worker:
        worker.create_queue()
        worker.send("abc")
        worker.connect()
        worker.wait_until_empty()
        wait_for_sums(production, worker.name, Invocations=len(worker.events), Errors=0, Throttles=0)


@pytest.mark.slow
def test_a_call_from_another_function_counts_for_the_callee(production):
    role, iam, callee = unique("caller"), production.client("iam"), create(production)["FunctionName"]
    trust = {"Effect": "Allow", "Principal": {"Service": "lambda.amazonaws.com"}, "Action": "sts:AssumeRole"}
    iam.create_role(RoleName=role, AssumeRolePolicyDocument=json.dumps({"Statement": [trust]}))
    allow = {"Effect": "Allow", "Action": "lambda:InvokeFunction", "Resource": "*"}
    iam.put_role_policy(RoleName=role, PolicyName="calls", PolicyDocument=json.dumps({"Statement": [allow]}))
    caller = create(production, CALLER, Role=f"arn:aws:iam::{ACCOUNT}:role/{role}", MemorySize=256)["FunctionName"]
    assert invoke(production.client("lambda"), caller, {"callee": callee})[1] == "Unhandled"
    wait_for_sums(production, callee, Invocations=1, Errors=1)
    wait_for_sums(production, caller, Invocations=1, Errors=0)


@pytest.mark.slow
def test_a_failed_initialization_and_a_timeout_are_errors(production):
    for source in ["raise ImportError", HANDLER]:
        name = create(production, source, Timeout=1)["FunctionName"]
        assert invoke(production.client("lambda"), name, {"pathParameters": {"id": 5}})[0]["FunctionError"]
        wait_for_sums(production, name, Invocations=1, Errors=1)


@pytest.mark.slow
def test_concurrency_covers_all_nodes_and_a_call_that_gets_no_process_is_a_throttle(production):
    created = create(production)
    name = created["FunctionName"]
    production.client("lambda").put_function_concurrency(FunctionName=name, ReservedConcurrentExecutions=1)
    patient, hasty = (deploy(production.client("apigateway"), definition(created["FunctionArn"], timeoutInMillis=ms)) for ms in (29_000, 200))
    wait_for_api(production, hasty)

    def runs_on_both_nodes():
        assert scrape(production, name).get("concurrent_executions") == 2

    with ThreadPoolExecutor() as pool:
        calls = [pool.submit(production.invoke, patient, "/prod/pets/4", node=node) for node in (0, 1)]
        eventually(runs_on_both_nodes)
        assert production.invoke(hasty, "/prod/pets/0").status == 504
        assert [call.result().status for call in calls] == [200, 200]
    wait_for_sums(production, name, Invocations=2, Errors=0, Throttles=1)
    assert statistic(production, "ConcurrentExecutions", "Maximum", FunctionName=name) == 2


def wait_for_states(cluster, **expected):
    def check():
        assert {name: cluster.cli("alarm", "get", name)["stateValue"] for name in expected} == expected

    eventually(check, timeout=150)


@pytest.mark.slow
def test_alarms_fire_and_a_team_gets_only_the_metrics_of_its_own_time(production):
    shop, name = production.member(), unique("moved")
    own, later, native = (unique(prefix) for prefix in ("own", "later", "native"))
    create(production, FunctionName=name)
    invoke(production.client("lambda"), name, {"fail": True})
    wait_for_sums(production, name, Errors=1)
    assert shop.client("cloudwatch").list_metrics(Namespace="AWS/Lambda")["Metrics"] == []
    assert error_of(shop.client("cloudwatch").put_metric_alarm, **ERRORS, AlarmName=later, Dimensions=dimensions(FunctionName=name))[0] in (400, 403, 404)
    production.cli("team", "assign", shop.team, f"function/{name}")
    shop.client("cloudwatch").put_metric_alarm(**ERRORS, AlarmName=later, Dimensions=dimensions(FunctionName=name))

    alarm = resource("CloudWatch::Alarm", **ERRORS, AlarmName=own, Dimensions=dimensions(FunctionName=ref("Function")))
    failing = function("", FunctionName=own, Runtime="python3.11", Code={"ZipFile": HANDLER})
    stack = Stack(shop.client("cloudformation")).create({"Function": failing, "Alarm": alarm})
    slow = ["--metric-name", "Duration", "--statistic", "p99", "--threshold", "900", "--period", "10s"]
    shop.cli("alarm", "create", native, "--function", own, *slow, "--evaluation-periods", "30", "--datapoints-to-alarm", "1")
    invoke(shop.client("lambda"), own, {"fail": True, "pathParameters": {"id": 1}})
    wait_for_states(shop, **{own: "ALARM", native: "ALARM", later: "OK"})
    assert shop.client("cloudwatch").describe_alarms(AlarmNames=[native])["MetricAlarms"][0]["Namespace"] == "AWS/Lambda"
    assert statistic(shop, "Errors", FunctionName=name) is None
    assert statistic(shop, "Errors") == 1
    assert [row["functionName"] for row in shop.cli("metrics", "--by", "function")["items"]] == [own]
    shop.client("cloudwatch").delete_alarms(AlarmNames=[later, native])
    stack.delete()


@pytest.mark.slow
def test_an_alarm_fires_after_a_change_of_leader(production):
    name = create(production)["FunctionName"]
    production.client("cloudwatch").put_metric_alarm(**ERRORS, AlarmName=name, Dimensions=dimensions(FunctionName=name))
    production.change_leader()
    eventually(lambda: production.cli("function", "invoke", name))
    invoke(production.client("lambda"), name, {"fail": True})
    wait_for_states(production, **{name: "ALARM"})
    production.client("cloudwatch").delete_alarms(AlarmNames=[name])


@pytest.mark.slow
def test_an_alarm_on_a_remote_function_warns(production):
    name = unique("remote")
    production.cli("function", "create", name, "--endpoint", "http://127.0.0.1:9")
    done = production.run("alarm", "create", name, "--function", name, "--metric-name", "Errors", "--statistic", "Sum", "--threshold", "0")
    assert done.returncode == 0 and "is remote" in done.stderr + done.stdout, done
    production.cli("alarm", "delete", name, "--yes")
