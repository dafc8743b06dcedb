"""The console's monitoring and cluster pages in Chromium. The scenarios are in console_monitoring.cjs."""

import base64
import hmac
import json

import pytest
from browser_support import run_in_browser
from failing_api import apply, deploy_shop, mock, rest_api
from harness import start_cluster
from secure_cluster import start_control_nodes
from websocket_support import start_backend

LAYOUTS = {"themes": ["light", "dark"], "phone": True}


@pytest.fixture(scope="module")
def shop(tmp_path_factory):
    directory = tmp_path_factory.mktemp("monitoring")
    with start_cluster(directory / "dev.log") as cluster:
        cluster.api_id = deploy_shop(cluster, directory)
        for path in ["/orders/7"] * 12 + ["/ok"] * 8 + ["/gone"] * 5 + ["/accounts/1", "/nowhere"]:
            cluster.request_id = cluster.invoke(cluster.api_id, f"/prod{path}").headers["x-amzn-RequestId"]
        yield cluster


def run(scenario, cluster, **settings):
    return run_in_browser("console_monitoring.cjs", scenario=scenario, url=cluster.ready["console"][0], apiId=cluster.api_id, **settings)


def test_a_red_chart_leads_to_the_cause_in_one_click_and_to_a_request_in_two(shop):
    assert run("chartToCause", shop) == {"cause": 1, "request": 2}


@pytest.mark.slow
def test_tiles_and_rows_filter_errors_in_any_time_range(shop):
    run("metrics", shop, **LAYOUTS)


@pytest.mark.slow
def test_an_alarm_is_created_from_a_chart_and_sends_a_signed_test(shop):
    with start_backend() as receiver:
        secret = run("alarm", shop, receiver=receiver.url, **LAYOUTS)
    alarm = shop.cli("alarm", "get", "slow")
    assert alarm["dimensions"] == {"ApiId": shop.api_id, "Stage": "prod", "Method": "GET", "Resource": "/orders/{id}"}
    assert (alarm["metricName"], alarm["extendedStatistic"], alarm.get("statistic")) == ("Latency", "p95", None)
    tests = [seen for seen in receiver.requests if json.loads(seen["body"])["NewStateReason"].startswith("Test notification")]
    assert sorted(seen["path"] for seen in tests) == ["/hook", "/hook", "/status/500"]
    headers = tests[0]["headers"]
    signed = f"{headers['webhook-id']}.{headers['webhook-timestamp']}.".encode() + tests[0]["body"]
    digest = hmac.digest(base64.b64decode(secret.removeprefix("whsec_")), signed, "sha256")
    assert headers["webhook-signature"] == f"v1,{base64.b64encode(digest).decode()}"
    assert "test the webhooks of alarm slow" in json.dumps(shop.cli("audit", "list"))


@pytest.mark.slow
def test_search_finds_objects_and_requests_and_pages_link_to_the_manual(shop, tmp_path):
    apply(shop, tmp_path, *(("ApiKey", f"customer-{n}", {}) for n in range(150)))
    last = max(shop.cli("key", "list", "--all")["items"], key=lambda key: key["id"])
    run("search", shop, requestId=shop.request_id, keyName=last["name"], **LAYOUTS)


@pytest.mark.slow
def test_logs_and_the_audit_trail_are_readable_on_a_phone(shop):
    fields = {"requestId": "requestId", "ip": "identity.sourceIp", "method": "httpMethod", "path": "path", "latency": "responseLatency"}
    log_format = json.dumps({name: f"$context.{variable}" for name, variable in (fields | {"error": "error.message"}).items()})
    shop.cli("stage", "set", "shop", "prod", f"accessLogSettings/format={log_format}")
    for path in ["/prod/nowhere", "/prod/ok"] * 2:
        shop.invoke(shop.api_id, path)
    run("phone", shop, **LAYOUTS)


@pytest.mark.slow
def test_an_admin_sets_up_backups_and_a_team_whose_member_sees_only_its_objects(tmp_path):
    with start_control_nodes(tmp_path) as nodes:
        apply(nodes, tmp_path, *(rest_api(name, {"/": mock("200")}) for name in ["cart", "payroll"]), ("IpSet", "office", {"addresses": []}))
        logs = nodes.client("logs", nodes.create_user("ci", "deployer"))
        logs.create_log_group(logGroupName="payroll")
        logs.put_retention_policy(logGroupName="payroll", retentionInDays=365)
        token = nodes.create_operator("ada", "admin").read_text()
        (tmp_path / "backups").mkdir()
        settings = {"url": f"{nodes.endpoints[0]}/console/", "token": token, "directory": str(tmp_path), **LAYOUTS}
        run_in_browser("console_monitoring.cjs", scenario="cluster", **settings)
        assert nodes.cli("team", "get", "shop")["maxObjects"] == 50
        for backup in [tmp_path / "downloaded", next((tmp_path / "backups").iterdir())]:
            nodes.cli("cluster", "backup", "--verify", backup)
