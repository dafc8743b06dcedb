"""CloudWatch Logs: groups, and the access logs, execution logs and function output behind them."""

import json
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest
from harness import (
    ACCOUNT,
    REGION,
    archive,
    assert_sets_every_member,
    error_of,
    start_cluster,
)
from monitoring_support import deploy_mock_api, unique, wait_for

INVALID = (400, "InvalidParameterException")
NOT_FOUND = (400, "ResourceNotFoundException", "The specified log group does not exist.")
FORMAT = (
    '{"id":"$context.requestId","stage":"$context.stage","status":"$context.status",'
    '"http":{"path":"$context.path","agents":["$context.identity.userAgent"]},"flag":true,"none":null}'
)


def arn_of(name):
    return f"arn:aws:logs:{REGION}:{ACCOUNT}:log-group:{name}"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """A separate cluster, because each request reads the stages of every API."""
    log_path = tmp_path_factory.mktemp("logs") / "dev.log"
    with start_cluster(log_path, "--control-nodes", "1", "--data-nodes", "1") as running:
        yield running


@pytest.fixture(scope="module")
def logs(cluster):
    return cluster.client("logs")


def groups(logs, prefix):
    return logs.describe_log_groups(logGroupNamePrefix=prefix)["logGroups"]


def events(logs, group, page_size=10_000, **members):
    pages = logs.get_paginator("filter_log_events").paginate(
        logGroupName=group, **members, PaginationConfig={"PageSize": page_size}
    )
    return [event for page in pages for event in page["events"]]


@pytest.fixture(scope="module")
def logged(cluster, logs):
    """Two stages that share an access log group, with 240 successful requests to `prod` and 3 rejected ones to `test`."""
    apigateway = cluster.client("apigateway")
    group, api_id = unique("/api/access"), deploy_mock_api(apigateway, unique("logged"), "prod", "test")
    logs.create_log_group(logGroupName=group)
    for stage, suffix, level in [("prod", "", "INFO"), ("test", ":*", "OFF")]:
        values = {
            "/accessLogSettings/destinationArn": arn_of(group) + suffix,
            "/accessLogSettings/format": FORMAT,
            "/*/*/logging/loglevel": level,
        }
        patches = [{"op": "replace", "path": path, "value": value} for path, value in values.items()]
        apigateway.update_stage(restApiId=api_id, stageName=stage, patchOperations=patches)
    with ThreadPoolExecutor(8) as pool:
        paths = ["/prod/pets"] * 120 + ["/test/missing"] * 3 + ["/prod/pets"] * 120
        list(pool.map(lambda path: cluster.invoke(api_id, path, headers={"User-Agent": "test agent"}), paths))
    wait_for(lambda: len(events(logs, group)), 243)
    return SimpleNamespace(group=group, api_id=api_id, events=events(logs, group))


def test_a_group_round_trips_every_member(logs):
    name = unique("/a/b.c#d_e")
    request = {
        "logGroupName": name,
        "tags": {"a": "1", "b": ""},
        "logGroupClass": "INFREQUENT_ACCESS",
        "deletionProtectionEnabled": True,
    }
    assert_sets_every_member(logs, "CreateLogGroup", request, omitted=["kmsKeyId"])
    logs.create_log_group(**request)
    logs.put_retention_policy(logGroupName=name, retentionInDays=14)
    [group] = groups(logs, name)
    assert group.pop("creationTime") > 1e12
    assert group == {
        "logGroupName": name,
        "arn": f"{arn_of(name)}:*",
        "logGroupArn": arn_of(name),
        "retentionInDays": 14,
        "logGroupClass": "INFREQUENT_ACCESS",
        "deletionProtectionEnabled": True,
        "metricFilterCount": 0,
        "storedBytes": 0,
    }
    logs.tag_resource(resourceArn=arn_of(name), tags={"c": "3"})
    logs.tag_log_group(logGroupName=name, tags={"d": "4"})
    logs.untag_resource(resourceArn=arn_of(name), tagKeys=["a"])
    logs.untag_log_group(logGroupName=name, tags=["c"])
    assert logs.list_tags_for_resource(resourceArn=arn_of(name))["tags"] == {"b": "", "d": "4"}
    assert logs.list_tags_log_group(logGroupName=name)["tags"] == {"b": "", "d": "4"}
    logs.delete_retention_policy(logGroupName=name)
    assert "retentionInDays" not in groups(logs, name)[0]
    assert "deletion protection" in error_of(logs.delete_log_group, logGroupName=name)[2]
    logs.put_log_group_deletion_protection(logGroupIdentifier=arn_of(name), deletionProtectionEnabled=False)
    logs.delete_log_group(logGroupName=name)
    assert groups(logs, name) == []


def test_invalid_requests_change_nothing(logs):
    name = unique("/errors/group")
    assert error_of(logs.create_log_group, logGroupName=name, kmsKeyId="arn:aws:kms:x")[:2] == INVALID
    for invalid in ["a b", "a%2Fb", "x" * 257]:
        assert error_of(logs.create_log_group, logGroupName=invalid)[:2] == INVALID
    for operation in [logs.delete_log_group, logs.delete_retention_policy, logs.filter_log_events]:
        assert error_of(operation, logGroupName=name) == NOT_FOUND
    assert error_of(logs.list_tags_for_resource, resourceArn=arn_of(name)) == NOT_FOUND
    logs.create_log_group(logGroupName=name)
    assert error_of(logs.create_log_group, logGroupName=name)[1] == "ResourceAlreadyExistsException"
    assert error_of(logs.delete_log_group, logGroupName=name.replace("/", "%2F")) == NOT_FOUND
    assert error_of(logs.put_retention_policy, logGroupName=name, retentionInDays=2)[:2] == INVALID
    assert error_of(logs.filter_log_events, logGroupName=name, nextToken="x")[:2] == INVALID
    assert error_of(logs.describe_log_groups, limit=51)[:2] == INVALID
    assert error_of(logs.get_log_events, logGroupName=name, logStreamName="x")[1] == "ResourceNotFoundException"
    assert "retentionInDays" not in groups(logs, name)[0]
    assert events(logs, name) == []


def test_groups_are_filtered_and_paginated_by_name(logs):
    prefix = unique("pages")
    names = [f"{prefix}{suffix}" for suffix in ["", "-a", "/a", "0", "z"]]
    for name in reversed(names):
        logs.create_log_group(logGroupName=name)
    pages = logs.get_paginator("describe_log_groups").paginate(logGroupNamePrefix=prefix, limit=2)
    assert [[group["logGroupName"] for group in page["logGroups"]] for page in pages] == [names[:2], names[2:4], names[4:]]
    for members in [{"logGroupNamePattern": f"{prefix[2:]}/"}, {"logGroupIdentifiers": [arn_of(names[2])]}]:
        assert [group["logGroupName"] for group in logs.describe_log_groups(**members)["logGroups"]] == [names[2]]


def test_events_and_their_ids_do_not_depend_on_pages_ranges_or_filters(logs, logged):
    times = [event["timestamp"] for event in logged.events]
    assert times == sorted(times)
    assert len({event["eventId"] for event in logged.events}) == 243
    assert events(logs, logged.group, page_size=50) == logged.events
    assert events(logs, logged.group, page_size=50, startFromHead=False) == logged.events[::-1]
    in_range = [event for event in logged.events if times[50] <= event["timestamp"] <= times[60]]
    assert events(logs, logged.group, startTime=times[50], endTime=times[60]) == in_range
    rejected = [event for event in logged.events if json.loads(event["message"])["status"] == "403"]
    assert events(logs, logged.group, page_size=1, filterPattern="missing") == rejected
    assert events(logs, logged.group, logStreamNames=[f"access/{logged.api_id}/test"]) == rejected


@pytest.mark.parametrize(
    ("pattern", "count"),
    [
        (" ", 243),
        ("MISSING", 0),
        ('"test agent" pets', 240),
        ("?missing ?absent", 3),
        ("agent -missing", 240),
        (r"%/test/\w+%", 3),
        ("{ $.status = 403 }", 3),
        ('{ $.status = "2*" }', 240),
        ("{$.status>=400&&$.status<500}", 3),
        ("{ $.stage != prod }", 3),
        ("{ ($.stage = prod || $.status = 403) && $.http.path = %ss% }", 3),
        ("{ $.http.agents[0] = \"test agent\" && $.['flag'] IS TRUE && $.none IS NULL && $.x NOT EXISTS }", 243),
        ("{ $.x != 1 }", 0),
    ],
)
def test_filter_patterns(logs, logged, pattern, count):
    assert len(events(logs, logged.group, filterPattern=pattern)) == count


@pytest.mark.parametrize(
    ("pattern", "problem"),
    [
        ("[ip, status=4*]", "space-delimited"),
        ("{ $.a[*] = 1 }", "wildcards"),
        ("{ $.a = 1", "expected }"),
        ('"open', "closing"),
        ("{ $.a > b }", "requires a number"),
        ("{" + "(" * 500, "nested"),
    ],
)
def test_an_invalid_or_unsupported_pattern_is_explained(logs, logged, pattern, problem):
    status, code, message = error_of(logs.filter_log_events, logGroupName=logged.group, filterPattern=pattern)
    assert (status, code) == INVALID
    assert problem in message


def test_a_stream_is_read_in_both_directions(logs, logged):
    streams = logs.describe_log_streams(logGroupName=logged.group, descending=True)["logStreams"]
    assert [stream["logStreamName"] for stream in streams] == [f"access/{logged.api_id}/{s}" for s in ["test", "prod"]]
    name = streams[1]["logStreamName"]
    expected = [event for event in logged.events if event["logStreamName"] == name]
    assert streams[1]["firstEventTimestamp"] == expected[0]["timestamp"]
    assert streams[1]["lastEventTimestamp"] == expected[-1]["timestamp"]
    for member, from_head in [("nextForwardToken", True), ("nextBackwardToken", False)]:
        request, messages = {"logGroupName": logged.group, "logStreamName": name, "limit": 70}, []
        while (page := logs.get_log_events(**request, startFromHead=from_head))[member] != request.get("nextToken"):
            found = [event["message"] for event in page["events"]]
            messages = messages + found if from_head else found + messages
            request["nextToken"] = page[member]
        assert messages == [event["message"] for event in expected]


def test_an_execution_log_group_exists_while_logging_is_on(logs, logged):
    prefix = f"API-Gateway-Execution-Logs_{logged.api_id}"
    assert [group["logGroupName"] for group in groups(logs, prefix)] == [f"{prefix}/prod"]
    wait_for(lambda: len(events(logs, f"{prefix}/prod", filterPattern='"Method completed with status: 200"')), 240)
    assert events(logs, f"{prefix}/prod", page_size=500) == events(logs, f"{prefix}/prod")


@pytest.mark.parametrize("custom", [False, True])
def test_a_function_group_is_independent_of_the_stored_group(cluster, logs, custom):
    functions, name = cluster.client("lambda"), unique("f")
    group = f"/custom/{name}" if custom else f"/aws/lambda/{name}"
    source = "exports.handler = async () => { for (let i = 0; i < 5; i++) console.log('same line') }"
    functions.create_function(
        FunctionName=name,
        Role=f"arn:aws:iam::{ACCOUNT}:role/worker",
        Runtime="nodejs20.x",
        Handler="index.handler",
        Code={"ZipFile": archive({"index.js": source})},
        Timeout=30,
        LoggingConfig={"LogGroup": group} if custom else {},
    )
    functions.invoke(FunctionName=name)

    def distinct_lines():
        return len({event["eventId"] for event in events(logs, group, page_size=2, filterPattern='"same line"')})

    wait_for(distinct_lines, 5)
    logs.create_log_group(logGroupName=group)
    assert (len(groups(logs, group)), distinct_lines()) == (1, 5)
    logs.delete_log_group(logGroupName=group)
    assert (len(groups(logs, group)), distinct_lines()) == (1, 0)
    functions.invoke(FunctionName=name)
    wait_for(distinct_lines, 5)
    logs.put_retention_policy(logGroupName=group, retentionInDays=7)
    functions.delete_function(FunctionName=name)
    assert groups(logs, group)[0]["retentionInDays"] == 7
    logs.delete_log_group(logGroupName=group)
    assert groups(logs, group) == []


def test_resource_policies_are_stored(cluster):
    logs = cluster.client("logs")
    statement = {"Effect": "Allow", "Principal": {"Service": "delivery.logs.amazonaws.com"}, "Action": "logs:PutLogEvents", "Resource": "*"}
    document = json.dumps({"Version": "2012-10-17", "Statement": statement})
    logs.create_log_group(logGroupName="/with/policy")
    (group,) = logs.describe_log_groups(logGroupNamePrefix="/with/policy")["logGroups"]
    for key, scope in [({"policyName": "delivery/all"}, "ACCOUNT"), ({"resourceArn": group["logGroupArn"]}, "RESOURCE")]:
        stored = logs.put_resource_policy(**key, policyDocument=document)["resourcePolicy"]
        assert {**key, "policyDocument": document}.items() <= stored.items()
        assert error_of(logs.put_resource_policy, **key, policyDocument="text")[1] == "InvalidParameterException"
        assert error_of(logs.delete_resource_policy, **key, expectedRevisionId="0")[1] == "OperationAbortedException"
        assert logs.describe_resource_policies(policyScope=scope)["resourcePolicies"] == [stored]
        logs.delete_resource_policy(**key)
        assert error_of(logs.delete_resource_policy, **key)[1] == "ResourceNotFoundException"
