"""The retention and deletion of log groups."""

import contextlib
import secrets

from clock_support import set_clock, start_clock_cluster
from harness import ACCOUNT, REGION
from monitoring_support import deploy_mock_api, wait_for


def logging_api(cluster, *stages):
    """Deploys stages that log to the groups `/access/STAGE`."""
    api = deploy_mock_api(cluster.client("apigateway"), "pets", *stages)
    for stage in stages:
        cluster.client("logs").create_log_group(logGroupName=f"/access/{stage}")
        destination = f"accessLogSettings/destinationArn=arn:aws:logs:{REGION}:{ACCOUNT}:log-group:/access/{stage}"
        line = "accessLogSettings/format=$context.requestId $context.identity.userAgent"
        cluster.cli("stage", "set", api, stage, destination, line)
    return api


def log_request(cluster, api, stage):
    """Returns a text that occurs only in the access log line of a new request."""
    marker = secrets.token_urlsafe(96)
    assert cluster.invoke(api, f"/{stage}/pets", headers={"User-Agent": marker}).status == 200
    wait_for(lambda: is_readable(cluster, api, marker), True)
    return marker


def is_readable(cluster, api, marker):
    return marker in str(cluster.log_lines(api))


def is_on_disk(cluster, marker):
    # Compression may replace a few bytes of the marker.
    pieces = [marker[start : start + 16].encode() for start in range(0, len(marker), 16)]
    for path in cluster.controls[0].directory.glob("telemetry/store/*"):
        with contextlib.suppress(FileNotFoundError):
            if any(piece in path.read_bytes() for piece in pieces):
                return True
    return False


def test_deleting_a_group_deletes_its_events_even_after_its_stage(tmp_path):
    with start_clock_cluster(tmp_path) as cluster:
        api, logs = logging_api(cluster, "prod", "gone", "other"), cluster.client("logs")
        markers = [log_request(cluster, api, stage) for stage in ("prod", "gone", "other")]
        cluster.client("apigateway").delete_stage(restApiId=api, stageName="gone")
        for stage in ("prod", "gone"):
            logs.delete_log_group(logGroupName=f"/access/{stage}")
        logs.create_log_group(logGroupName="/access/prod")
        assert [is_readable(cluster, api, marker) for marker in markers] == [False, False, True]
        assert logs.filter_log_events(logGroupName="/access/prod")["events"] == []
        markers.append(log_request(cluster, api, "prod"))
        wait_for(lambda: [is_on_disk(cluster, marker) for marker in markers], [False, False, True, True])

        cluster.cli("stage", "set", api, "prod", "*/*/logging/loglevel=INFO")
        marker = log_request(cluster, api, "prod")
        wait_for(lambda: bool(cluster.log_lines(api, "--execution")), True)
        logs.delete_log_group(logGroupName=f"API-Gateway-Execution-Logs_{api}/prod")
        assert cluster.log_lines(api, "--execution") == []
        assert is_readable(cluster, api, marker)


def test_a_retention_deletes_events_once_it_is_set_at_level_3(tmp_path):
    with start_clock_cluster(tmp_path, "--max-feature-level", "2") as cluster:
        api, logs, group = logging_api(cluster, "prod", "other"), cluster.client("logs"), "/access/prod"
        markers = [log_request(cluster, api, "prod")]
        cluster.data.kill()
        set_clock(cluster.data, "-2d")
        cluster.data.start().wait_until_ready()
        markers += [log_request(cluster, api, stage) for stage in ("prod", "other")]
        logs.put_retention_policy(logGroupName=group, retentionInDays=1)
        assert "upgrade-unfinished" in cluster.problems()
        cluster.controls[0].kill()
        cluster.controls[0].start("--max-feature-level", "5").wait_until_ready()
        wait_for(lambda: cluster.status()["level"] >= 3, True)

        logs = cluster.client("logs")
        logs.tag_log_group(logGroupName=group, tags={"team": "pets"})
        assert all(is_readable(cluster, api, marker) for marker in markers)
        assert "log-retention-not-enforced" in cluster.problems()

        logs.put_retention_policy(logGroupName=group, retentionInDays=1)
        logs.put_retention_policy(logGroupName="/access/other", retentionInDays=30)
        assert [is_readable(cluster, api, marker) for marker in markers] == [True, False, True]
        wait_for(lambda: [is_on_disk(cluster, marker) for marker in markers], [True, False, True])
        assert {code for code in cluster.problems() if code.startswith("log-")} == {"log-retention-too-long"}


def test_a_shorter_retention_can_be_undone_for_three_days(tmp_path):
    with start_clock_cluster(tmp_path) as cluster:
        api, logs, group = logging_api(cluster, "prod", "gone"), cluster.client("logs"), "/access/prod"
        cluster.data.kill()
        set_clock(cluster.data, "-2d")
        cluster.data.start().wait_until_ready()
        marker, control = (log_request(cluster, api, stage) for stage in ("prod", "gone"))
        logs.put_retention_policy(logGroupName=group, retentionInDays=1)
        assert not is_readable(cluster, api, marker)
        # The purge that erases the other group's line passes this one too.
        logs.delete_log_group(logGroupName="/access/gone")
        wait_for(lambda: is_on_disk(cluster, control), False)
        logs.delete_retention_policy(logGroupName=group)
        assert is_readable(cluster, api, marker)
