"""CloudWatch: alarms and metrics, in each of its three protocols."""

import json
import threading
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer
from types import SimpleNamespace
from unittest import mock

import pytest
from harness import ACCOUNT, REGION, assert_sets_every_member, error_of
from monitoring_support import deploy_mock_api, unique, wait_for

TOPIC = f"arn:aws:sns:{REGION}:{ACCOUNT}:alerts"
NAMESPACE = "AWS/ApiGateway"
UNSUPPORTED = {
    "Metrics": [{"Id": "m", "Expression": "1"}],
    "ThresholdMetricId": "m",
    "EvaluationCriteria": {"PromQLCriteria": {"Query": "up"}},
    "EvaluationInterval": 60,
    "EvaluationWindow": {"WallClockWindow": {"Timezone": "UTC"}},
    "WarmUpConfiguration": {"WarmUpPeriodDurationInMinutes": 5},
    "ActionConfiguration": {"AlarmTagsPropagation": {"Enabled": True}},
}


@pytest.fixture(scope="module", params=["query", "json", "smithy-rpc-v2-cbor"])
def cloudwatch(cluster, request):
    with mock.patch("botocore.model.PRIORITY_ORDERED_SUPPORTED_PROTOCOLS", [request.param]):
        client = cluster.client("cloudwatch")
        assert client.meta.service_model.resolved_protocol == request.param
    return client


def dimensions(**values):
    return [{"Name": name, "Value": value} for name, value in values.items()]


def alarm(**members):
    defaults = {
        "AlarmName": unique("alarm"),
        "Namespace": NAMESPACE,
        "MetricName": "Count",
        "Statistic": "Sum",
        "Period": 10,
        "EvaluationPeriods": 30,
        "DatapointsToAlarm": 1,
        "Threshold": 0,
        "ComparisonOperator": "GreaterThanThreshold",
    }
    return {name: value for name, value in {**defaults, **members}.items() if value is not None}


def describe(cloudwatch, name):
    [found] = cloudwatch.describe_alarms(AlarmNames=[name])["MetricAlarms"]
    return found


def names(cloudwatch, **filters):
    pages = cloudwatch.get_paginator("describe_alarms").paginate(**filters, MaxRecords=2)
    return [found["AlarmName"] for page in pages for found in page["MetricAlarms"]]


def statistics(cloudwatch, metric, period=3600, minutes=60, **members):
    end = datetime.now(UTC) + timedelta(minutes=1)
    end = end.replace(second=0, microsecond=0)
    request = {"Namespace": NAMESPACE, "MetricName": metric, "Period": period, **members}
    return cloudwatch.get_metric_statistics(StartTime=end - timedelta(minutes=minutes), EndTime=end, **request)["Datapoints"]


@pytest.fixture(scope="module")
def traffic(cluster, apigateway):
    """Two alarms, and then two APIs of one name, each with three successful requests and a rejected one."""
    received = []

    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self):
            received.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response(204)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Receiver) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        client, name, url = cluster.client("cloudwatch"), unique("pets"), f"http://127.0.0.1:{server.server_port}/"
        client.put_metric_alarm(**alarm(AlarmName=name, Dimensions=dimensions(ApiName=name), AlarmActions=[TOPIC, url]))
        client.put_metric_alarm(**alarm(AlarmName=f"{name}-absent", Dimensions=dimensions(ApiName="absent")))
        for api_id in [deploy_mock_api(apigateway, name, "prod") for _ in range(2)]:
            assert [cluster.invoke(api_id, f"/prod/{path}").status for path in ["pets"] * 3 + ["x"]] == [200] * 3 + [403]
        query = {"Dimensions": dimensions(ApiName=name), "Statistics": ["Sum"]}
        wait_for(lambda: [point["Sum"] for point in statistics(client, "Count", **query)], [8])
        yield SimpleNamespace(name=name, url=url, received=received)
        server.shutdown()


def test_an_alarm_round_trips_every_member(cloudwatch):
    request = alarm(
        AlarmName=unique("prod/é <&> latency"),
        AlarmDescription="line one\nline two",
        ActionsEnabled=False,
        OKActions=[f"{TOPIC}-ok"],
        AlarmActions=[f"{TOPIC}-b", f"{TOPIC}-a"],
        InsufficientDataActions=[f"{TOPIC}-none"],
        MetricName="Latency",
        Statistic=None,
        ExtendedStatistic="p99.9",
        Dimensions=dimensions(Stage="prod", ApiName="later"),
        Unit="Milliseconds",
        Threshold=0.25,
        TreatMissingData="ignore",
        EvaluateLowSampleCountPercentile="ignore",
        Tags=[{"Key": "a", "Value": "1"}, {"Key": "b", "Value": ""}],
    )
    assert_sets_every_member(cloudwatch, "PutMetricAlarm", request, omitted=["Statistic", *UNSUPPORTED])
    cloudwatch.put_metric_alarm(**request)
    name, tags = request["AlarmName"], request.pop("Tags")
    arn = f"arn:aws:cloudwatch:{REGION}:{ACCOUNT}:alarm:{name}"
    found = describe(cloudwatch, name)
    for member in ["AlarmConfigurationUpdatedTimestamp", "StateUpdatedTimestamp", "StateTransitionedTimestamp"]:
        assert abs(datetime.now(UTC) - found.pop(member)) < timedelta(minutes=5)
    state = {"StateValue": "INSUFFICIENT_DATA", "StateReason": "Unchecked: Initial alarm creation"}
    assert found == {**request, **state, "AlarmArn": arn}

    cloudwatch.put_metric_alarm(**alarm(AlarmName=name, Tags=[{"Key": "ignored", "Value": "x"}]))
    found = describe(cloudwatch, name)
    assert (found["ActionsEnabled"], found["AlarmActions"], found["Dimensions"]) == (True, [], [])
    assert not {"Unit", "AlarmDescription", "ExtendedStatistic", "TreatMissingData"} & set(found)
    assert cloudwatch.list_tags_for_resource(ResourceARN=arn)["Tags"] == tags
    cloudwatch.tag_resource(ResourceARN=arn, Tags=[{"Key": "c", "Value": "3"}])
    cloudwatch.untag_resource(ResourceARN=arn, TagKeys=["a", "b"])
    assert cloudwatch.list_tags_for_resource(ResourceARN=arn)["Tags"] == [{"Key": "c", "Value": "3"}]
    for operation, enabled in [(cloudwatch.disable_alarm_actions, False), (cloudwatch.enable_alarm_actions, True)]:
        operation(AlarmNames=[name, "unknown"])
        assert describe(cloudwatch, name)["ActionsEnabled"] is enabled
    cloudwatch.delete_alarms(AlarmNames=[name, name, "unknown"])
    assert names(cloudwatch, AlarmNames=[name]) == []
    assert error_of(cloudwatch.list_tags_for_resource, ResourceARN=arn)[:2] == (404, "ResourceNotFoundException")


def test_alarms_are_filtered_and_paginated(cloudwatch):
    prefix = unique("list")
    expected = [f"{prefix}{suffix}" for suffix in ["-a", "/a", "0", "a", "b"]]
    for name in expected:
        cloudwatch.put_metric_alarm(**alarm(AlarmName=name, Namespace=prefix, OKActions=[f"{TOPIC}{name}"]))
    assert names(cloudwatch, AlarmNamePrefix=prefix, StateValue="INSUFFICIENT_DATA") == expected
    assert names(cloudwatch, AlarmNames=[expected[3], expected[1], "unknown"]) == [expected[1], expected[3]]
    assert names(cloudwatch, ActionPrefix=f"{TOPIC}{prefix}/") == [expected[1]]
    assert names(cloudwatch, AlarmNamePrefix=prefix, StateValue="OK") == []
    assert names(cloudwatch, AlarmTypes=["CompositeAlarm"]) == []
    assert len(cloudwatch.describe_alarms_for_metric(Namespace=prefix, MetricName="Count")["MetricAlarms"]) == 5
    assert error_of(cloudwatch.describe_alarms, NextToken="x")[:2] == (400, "InvalidNextToken")


def test_invalid_and_unsupported_alarms_are_rejected(cloudwatch):
    prefix = unique("rejected")
    for members, problem in [
        *[({member: value}, "Sluice does not support") for member, value in UNSUPPORTED.items()],
        ({"Period": 45}, "period"),
        ({"ExtendedStatistic": "p99"}, "either"),
        ({"TreatMissingData": "x"}, "notBreaching"),
        ({"AlarmActions": ["mail me"]}, "alarmActions"),
        ({"Dimensions": dimensions(A="1") * 2}, "exactly one value"),
        ({"AlarmName": f"{prefix}%2F"}, "%2F"),
    ]:
        status, code, message = error_of(cloudwatch.put_metric_alarm, **alarm(**{"AlarmName": prefix, **members}))
        assert (status, code) == (400, "ValidationError")
        assert problem in message
    assert names(cloudwatch, AlarmNamePrefix=prefix) == []


def test_an_alarm_on_a_missing_metric_explains_its_state(cloudwatch):
    for members, reason in [
        ({"Namespace": "AWS/SQS", "MetricName": "NumberOfMessagesSent"}, "not in AWS/SQS"),
        ({"Namespace": "AWS/Lambda", "MetricName": "Errors", "Dimensions": dimensions(Resource="f:live")}, "requires FunctionName"),
        ({"MetricName": "Errors"}, "no metric Errors"),
        ({"Dimensions": dimensions(Color="red")}, "no dimension Color"),
        ({"Dimensions": dimensions(Stage="prod")}, "ApiName"),
        ({"Unit": "Bytes"}, "not Bytes"),
        ({"MetricName": "Latency", "Statistic": None, "ExtendedStatistic": "tm99"}, "tm99"),
    ]:
        request = alarm(**members, TreatMissingData="breaching")
        cloudwatch.put_metric_alarm(**request)
        found = describe(cloudwatch, request["AlarmName"])
        assert found["StateValue"] == "INSUFFICIENT_DATA"
        assert reason in found["StateReason"]


def test_statistics_cover_all_apis_of_a_name(cloudwatch, traffic):
    stage = dimensions(ApiName=traffic.name, Stage="prod")
    every = ["SampleCount", "Sum", "Average", "Minimum", "Maximum"]
    [errors] = statistics(cloudwatch, "4XXError", Dimensions=stage, Statistics=every)
    assert [errors[name] for name in [*every, "Unit"]] == [8, 2, 0.25, 0, 1, "Count"]
    [latency] = statistics(cloudwatch, "Latency", Dimensions=stage, Statistics=every, ExtendedStatistics=["p50", "p99.9"])
    percentiles = latency["ExtendedStatistics"]
    assert 0 < latency["Minimum"] <= percentiles["p50"] <= percentiles["p99.9"] <= latency["Maximum"]
    method = stage + dimensions(Resource="/pets", Method="GET")
    for period, minutes in [(1, 10), (60, 1440), (300, 7200), (86400, 1440)]:
        points = statistics(cloudwatch, "Count", period, minutes, Dimensions=method, Statistics=["Sum"])
        assert sum(point["Sum"] for point in points) == 6
    for members in [{"Dimensions": dimensions(ApiName="absent")}, {"Namespace": "AWS/Lambda"}, {"Unit": "Bytes"}]:
        assert statistics(cloudwatch, "Count", **members, Statistics=["Sum"]) == []
    too_many = error_of(lambda: statistics(cloudwatch, "Count", 60, 1441, Statistics=["Sum"]))
    assert too_many[:2] == (400, "InvalidParameterCombination")


def test_sixty_periods_begin_at_the_start_time(cloudwatch, traffic):
    query = {"Namespace": NAMESPACE, "MetricName": "Count", "Dimensions": dimensions(ApiName=traffic.name), "Statistics": ["Sum"]}
    now = datetime.now(UTC)
    # `zappa status` sends the first query. At most one of the two starts is a multiple of the period.
    for start in (now - timedelta(minutes=1440), now - timedelta(minutes=1441)):
        points = cloudwatch.get_metric_statistics(**query, StartTime=start, EndTime=now, Period=1440)["Datapoints"]
        assert sum(point["Sum"] for point in points) == 8
        assert {(point["Timestamp"] - start.replace(second=0, microsecond=0)).total_seconds() % 1440 for point in points} == {0}


def test_listed_metrics_have_data(cloudwatch, traffic):
    metrics = cloudwatch.list_metrics(MetricName="Count", Dimensions=dimensions(ApiName=traffic.name))["Metrics"]
    queries = [
        {"Id": f"m{len(metric['Dimensions'])}", "MetricStat": {"Metric": metric, "Period": 60, "Stat": "Sum"}}
        for metric in metrics
    ]
    now = datetime.now(UTC)
    times = {"StartTime": now - timedelta(hours=1), "EndTime": now + timedelta(hours=1)}
    results = cloudwatch.get_metric_data(MetricDataQueries=queries, **times)["MetricDataResults"]
    assert {result["Id"]: sum(result["Values"]) for result in results} == {"m1": 8, "m2": 8, "m4": 6}
    assert all(now - timedelta(minutes=10) < result["Timestamps"][0] <= now for result in results)
    assert cloudwatch.list_metrics(Namespace="AWS/Lambda", MetricName="Count")["Metrics"] == []
    assert "metric math" in error_of(cloudwatch.get_metric_data, MetricDataQueries=UNSUPPORTED["Metrics"], **times)[2]


def test_an_alarm_watches_an_api_that_is_created_later(cloudwatch, traffic):
    def history(**filters):
        pages = cloudwatch.get_paginator("describe_alarm_history").paginate(AlarmName=traffic.name, MaxRecords=1, **filters)
        return [item["HistorySummary"] for page in pages for item in page["AlarmHistoryItems"]]

    expected = [f"Successfully executed action {traffic.url}", "Alarm updated from INSUFFICIENT_DATA to ALARM"]
    wait_for(history, expected)
    assert history(ScanBy="TimestampAscending") == expected[::-1]
    assert history(HistoryItemType="StateUpdate") == expected[1:]
    assert history(EndDate=datetime.now(UTC) - timedelta(hours=1)) == []
    assert names(cloudwatch, AlarmNamePrefix=traffic.name, StateValue="ALARM") == [traffic.name]
    assert {(message["AlarmName"], message["NewStateValue"]) for message in traffic.received} == {(traffic.name, "ALARM")}


def test_both_apis_manage_the_same_alarms(cluster, tmp_path):
    cloudwatch, name = cluster.client("cloudwatch"), unique("native")
    cluster.cli("alarm", "create", name, "--metric-name", "Throttled", "--statistic", "Sum", "--threshold", "5")
    assert describe(cloudwatch, name)["Namespace"] == NAMESPACE
    cloudwatch.put_metric_alarm(**alarm(AlarmName=name, Dimensions=dimensions(ApiName="later"), AlarmActions=[TOPIC]))
    cluster.cli("alarm", "set", name, "--threshold", "7")
    spec = cluster.cli("alarm", "get", name)
    # Some of these appear only after the alarm's first evaluation.
    state = ["stateValue", "stateReason", "stateUpdatedTimestamp", "judgedTimestamp", "waitsFor", "webhooksDropped"]
    for field in ["alarmName", "alarmConfigurationUpdatedTimestamp", "level", *state]:
        spec.pop(field, None)
    file = tmp_path / "alarm.yaml"
    file.write_text(json.dumps({"kind": "Alarm", "name": name, "spec": {**spec, "period": 20}}))
    cluster.cli("apply", "-f", file)
    found = describe(cloudwatch, name)
    assert (found["Threshold"], found["Period"], found["Dimensions"]) == (7, 20, dimensions(ApiName="later"))


def test_another_region_cannot_overwrite_or_delete_an_alarm(cluster):
    here, there = (cluster.client("cloudwatch", region_name=region) for region in (REGION, "eu-west-1"))
    members = alarm(Threshold=1)
    name = members["AlarmName"]
    here.put_metric_alarm(**members)
    cluster.cli("alarm", "set", name, "--threshold", "2")
    assert REGION in str(error_of(there.put_metric_alarm, **members))
    assert REGION in str(error_of(there.delete_alarms, AlarmNames=[name]))
    assert here.describe_alarms(AlarmNames=[name])["MetricAlarms"][0]["Threshold"] == 2
    here.delete_alarms(AlarmNames=[name])
    there.put_metric_alarm(**members)
