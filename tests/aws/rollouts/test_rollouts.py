"""Automatic rollouts on a real cluster: the leader's decisions, an operator's actions, and deployments through AWS's API and files."""

import json

import pytest
from browser_support import run_in_browser
from deployed import patch
from harness import error_of, eventually
from monitoring_support import unique
from rollout_support import (
    QUICK,
    SECRET,
    deploy_api,
    start_server,
    traffic,
    wait_for_event,
    wait_for_state,
)


@pytest.fixture(scope="module")
def server():
    with start_server() as running:
        yield running


@pytest.fixture
def api_id(cluster, tmp_path, server):
    return deploy_api(cluster.cli, tmp_path, unique("rollout"), server)


def with_traffic(cluster, api_id):
    return traffic(lambda: cluster.invoke(api_id, "/prod/pets"))


def assert_serves_only(cluster, api_id, body):
    def check():
        assert {cluster.invoke(api_id, "/prod/pets").body for _ in range(20)} == {body}

    eventually(check)


def test_a_failing_canary_is_rolled_back_with_its_figures(cluster, api_id, server):
    with with_traffic(cluster, api_id):
        done = cluster.run("api", "deploy", api_id, "--stage", "prod", "--rollout", "40,60", "--variable", "v=bad", "--follow", *QUICK)
    assert done.returncode == 6, done.stdout + done.stderr
    stage = cluster.cli("stage", "get", api_id, "prod")
    rollout = stage["rollout"]
    assert json.JSONDecoder().raw_decode(done.stdout)[0]["rollout"] == rollout
    assert (rollout["state"], rollout["reason"]) == ("ROLLED_BACK", "the canary's 5xx rate is higher than the baseline's")
    assert rollout["canary"]["errors"] == rollout["canary"]["requests"] >= 20
    assert rollout["baseline"]["errors"] == 0
    assert (stage["deploymentId"], stage.get("canarySettings")) == (rollout["baselineDeploymentId"], None)
    assert_serves_only(cluster, api_id, b"/old")

    event = wait_for_event(server, api_id)
    assert (event["type"], event["data"]["rollout"]) == ("rollout.rolled_back", rollout)
    entry = json.dumps(cluster.cli("audit", "list", "--method", "Rollouts/Decide")["items"][0])
    assert f"rollout of {rollout['deploymentId']} ROLLED_BACK" in entry
    assert f"canary: {rollout['canary']['requests']} requests" in entry


def test_a_canary_whose_responses_are_cut_short_is_rolled_back_and_explained(cluster, api_id):
    cluster.cli("stage", "set", api_id, "prod", "accessLogSettings/format=$context.requestId $context.status $context.path")
    with with_traffic(cluster, api_id):
        cluster.cli("api", "deploy", api_id, "--stage", "prod", "--rollout", "50", "--variable", "v=cut", *QUICK)
        rollout = wait_for_state(cluster.cli, api_id, "ROLLED_BACK")["rollout"]
    assert rollout["canary"]["errors"] == rollout["canary"]["requests"] >= 20

    [group] = cluster.cli("logs", "errors", api_id)["items"]
    assert (group["status"], group["count"] >= 20) == (502, True)
    assert "cut short after its status 200: connection closed before the end of the body" in group["reason"]

    def is_logged_as_a_server_error_with_the_status_that_was_sent():
        assert " 200 /prod/pets" in cluster.run("logs", "query", api_id, "--status", "5xx").stdout

    eventually(is_logged_as_a_server_error_with_the_status_that_was_sent)


def test_a_deployment_through_aws_is_promoted_after_its_steps(cluster, apigateway, api_id, server):
    policy = ["automatic=true", "steps=40,60", "stepSeconds=10", "minRequests=20", "latencyMarginMs=5000"]
    old = cluster.cli("stage", "set", api_id, "prod", *(f"rolloutPolicy/{field}" for field in policy))["deploymentId"]
    stage = {"restApiId": api_id, "stageName": "prod"}
    with with_traffic(cluster, api_id):
        # Terraform's calls: create a deployment, move the stage, read it, and delete the old deployment.
        new = apigateway.create_deployment(restApiId=api_id)["id"]
        move = [patch("replace", "/deploymentId", new), patch("replace", "/variables/v", "new")]
        apigateway.update_stage(**stage, patchOperations=move)
        started = cluster.cli("stage", "get", api_id, "prod")
        assert (started["deploymentId"], started["variables"], started["canarySettings"]["percentTraffic"]) == (old, {"v": "old"}, 40)
        declared = apigateway.get_stage(**stage)
        assert (declared["deploymentId"], declared["variables"], declared.get("canarySettings")) == (new, {"v": "new"}, None)
        apigateway.delete_deployment(restApiId=api_id, deploymentId=old)
        apigateway.update_stage(**stage, patchOperations=[*move, patch("replace", "/description", "again")])
        assert cluster.cli("stage", "get", api_id, "prod")["rollout"]["startedMs"] == started["rollout"]["startedMs"]

        rollout = cluster.cli("rollout", "follow", api_id, "prod")
    assert (rollout["state"], rollout["step"], rollout["deploymentId"]) == ("PROMOTED", 2, new)
    assert min(rollout["canary"]["requests"], rollout["baseline"]["requests"]) >= 20
    assert rollout["updatedMs"] - rollout["startedMs"] >= 20_000
    assert_serves_only(cluster, api_id, b"/new")
    assert wait_for_event(server, api_id)["type"] == "rollout.promoted"

    def is_cleaned_up():
        assert [one["id"] for one in apigateway.get_deployments(restApiId=api_id)["items"]] == [new]
        assert "pendingRolloutEvents" not in cluster.cli("stage", "get", api_id, "prod")

    eventually(is_cleaned_up)


def test_an_operator_pauses_resumes_aborts_and_promotes(cluster, apigateway, api_id):
    start = ("api", "deploy", api_id, "--stage", "prod", "--rollout", "--variable", "v=new")
    assert "above 0 and below 100" in str(cluster.run(*start[:6], "10,100"))
    assert "alarm nothing does not exist" in str(cluster.run(*start, "--alarm", "nothing"))
    cluster.cli(*start)
    assert "Canary is enabled" in error_of(apigateway.create_deployment, restApiId=api_id, stageName="prod")[2]
    states = [cluster.cli("rollout", action, api_id, "prod")["state"] for action in ("pause", "resume", "abort")]
    assert states == ["PAUSED", "RUNNING", "ABORTED"]
    assert "an operator aborted the rollout" in json.dumps(cluster.cli("audit", "list"))
    assert cluster.run("rollout", "follow", api_id, "prod").returncode == 6
    assert "has no active rollout" in str(cluster.run("rollout", "promote", api_id, "prod"))
    cluster.cli(*start)
    cluster.cli("stage", "rollback", api_id, "prod", "--yes")
    assert cluster.cli("stage", "get", api_id, "prod")["rollout"]["state"] == "ABORTED"
    cluster.cli(*start)
    cluster.cli("rollout", "promote", api_id, "prod")
    assert_serves_only(cluster, api_id, b"/new")
    assert SECRET not in json.dumps(cluster.cli("stage", "get", api_id, "prod"))


@pytest.mark.slow
def test_without_traffic_a_rollout_waits_and_then_fails(cluster, api_id):
    cluster.cli("api", "deploy", api_id, "--stage", "prod", "--rollout", "50", "--step-timeout", "15s", *QUICK)
    assert wait_for_state(cluster.cli, api_id, "WAITING")["rollout"]["reason"] == "too few requests"
    assert "canarySettings" not in wait_for_state(cluster.cli, api_id, "FAILED")


@pytest.mark.slow
def test_an_outage_of_both_sides_is_not_blamed_on_the_canary(cluster, api_id):
    cluster.cli("stage", "set", api_id, "prod", "variables/v=bad")
    with with_traffic(cluster, api_id):
        cluster.cli("api", "deploy", api_id, "--stage", "prod", "--rollout", "50", *QUICK)
        assert wait_for_state(cluster.cli, api_id, "WAITING")["rollout"]["reason"] == "too few successful requests"
        cluster.cli("stage", "set", api_id, "prod", "variables/v=old")
        wait_for_state(cluster.cli, api_id, "PROMOTED")


@pytest.mark.slow
def test_a_named_alarm_rolls_a_paused_rollout_back(cluster, api_id):
    alarm = unique("requests")
    metric = {"Namespace": "AWS/ApiGateway", "MetricName": "Count", "Dimensions": [{"Name": "ApiId", "Value": api_id}], "Statistic": "Sum"}
    rule = {"Period": 10, "EvaluationPeriods": 1, "Threshold": 1, "ComparisonOperator": "GreaterThanThreshold"}
    cluster.client("cloudwatch").put_metric_alarm(AlarmName=alarm, **metric, **rule)
    cluster.cli("api", "deploy", api_id, "--stage", "prod", "--rollout", "50", "--alarm", alarm, *QUICK)
    cluster.cli("rollout", "pause", api_id, "prod")
    with with_traffic(cluster, api_id):
        assert wait_for_state(cluster.cli, api_id, "ROLLED_BACK")["rollout"]["reason"] == f"alarm {alarm} fired"


@pytest.mark.slow
def test_the_console_starts_controls_and_shows_a_rollout(cluster, api_id):
    with with_traffic(cluster, api_id):
        run_in_browser("console_rollouts.cjs", url=cluster.ready["console"][0], api=api_id)
    stage = cluster.cli("stage", "get", api_id, "prod")
    assert (stage["rollout"]["state"], stage["rolloutPolicy"]) == ("ROLLED_BACK", {"steps": [40, 60], "latencyMarginMs": 5000})
