"""A team's plan by caller on a production cluster. The tests of JWT authorizers, WebSocket routes and MCP cover the other identities."""

import json
from types import SimpleNamespace

import pytest
from caller_support import start_caller_api
from files_support import effects, write
from harness import eventually
from lambda_support import unique
from signing_support import deploy_iam_api, signed_status


def test_a_full_plan_is_a_problem_and_still_serves_its_callers(production, tmp_path):
    shop, plan, rival, users = production.member(), unique("plan"), unique("plan"), [unique("caller") for _ in range(2)]
    api = deploy_iam_api(shop.client("apigateway"), {"Effect": "Allow", "Principal": "*", "Action": "execute-api:*", "Resource": "*"})
    for user in users:
        production.cli("iam", "user", "create", user)
    first, second = [production.cli("iam", "access-key", "create", user) for user in users]
    node = SimpleNamespace(urls={"http": production.ready["gateway"][0]})

    def is_full():
        problems = json.loads(shop.run("cluster", "problems").stdout)["items"]
        return any(problem["code"] == "callers-full" and plan in problem["at"] for problem in problems)

    def expect(key, status):
        assert signed_status(node, api, key) == status

    def expect_live(line):
        expect(first, 429)
        rows = [row for row in shop.cli("plan", "get", plan, "--live")["items"] if row["keyId"] == line["keyId"]]
        assert {row["keyName"] for row in rows} == {line["keyName"]} and sum(row["tokens"] for row in rows) > 0

    shop.cli("plan", "create", plan, "--quota", "2/month", "--rate", "100", "--per", "iam", "--max-callers", "1")
    shop.cli("plan", "create", rival, "--per", "claim:sub")
    try:
        shop.cli("plan", "attach", plan, api, "prod")
        assert "could also match" in shop.run("plan", "attach", rival, api, "prod").stderr
        shop.cli("plan", "set", rival, "--when", "claim:tier=pro")
        attached = shop.run("plan", "attach", rival, api, "prod")
        assert attached.returncode == 0
        assert "have no identity claim:sub" in attached.stdout + attached.stderr
        # A deployment waits for the data nodes.
        shop.cli("api", "deploy", api, "--stage", "prod")
        assert [signed_status(node, api, key) for key in (first, second, first, first)] == [200, 429, 200, 429]
        assert is_full()
        (line,) = shop.cli("usage", "get", plan)["items"]
        assert (line["keyName"].rpartition("/")[2], line["callerSource"]) == (users[0], "iam")
        shop.cli("plan", "set", plan, "--max-callers", "3")
        eventually(lambda: expect(second, 200))
        expect(first, 429)
        assert not is_full()
        shop.cli("usage", "grant", plan, line["keyName"], "--remaining", "1")
        eventually(lambda: expect(first, 200))
        exported = [shop.cli("get", "UsagePlan", name)["items"][0] for name in (plan, rival)]
        assert effects(shop.cli("apply", "-f", write(tmp_path, *exported))) == ["unchanged"] * 2
        eventually(lambda: expect_live(line))
    finally:
        for name in (plan, rival):
            shop.cli("plan", "delete", name, "--yes")
    # The usage of the two callers outlives their plan.
    assert "would have 1000002 callers" in shop.run("plan", "create", plan, "--per", "iam", "--max-callers", "1000000").stderr


@pytest.mark.slow
def test_the_plans_by_caller_of_a_stage_have_one_owner(production):
    shop, default, generous = production.member(), unique("plan"), unique("plan")
    api = deploy_iam_api(shop.client("apigateway"))
    production.cli("team", "share", "none", f"api/{api}")
    default_id = production.cli("plan", "create", default, "--quota", "1/day", "--per", "iam")["id"]
    generous_id = shop.cli("plan", "create", generous, "--per", "iam", "--when", "iam")["id"]
    shop.cli("plan", "attach", generous, api, "prod")
    assert "another owner" in production.run("plan", "attach", default, api, "prod").stderr
    shop.cli("plan", "set", generous, "--per", "none", "--when", "none")
    production.cli("plan", "attach", default, api, "prod")
    errors = [shop.run("plan", "set", generous, "--per", "iam", "--when", "iam").stderr]
    shop.cli("plan", "detach", generous, api, "prod", "--yes")
    shop.cli("plan", "set", generous, "--per", "iam", "--when", "iam")
    errors += [writer.run("plan", "attach", generous_id, api, "prod").stderr for writer in (shop, production)]
    for error in errors:
        assert "another owner" in error and default not in error and default_id not in error
    for name in (default, generous_id):
        production.cli("plan", "delete", name, "--yes")


@pytest.mark.slow
def test_a_deployment_that_closes_a_route_or_lifts_its_limit_is_a_warning_and_a_problem(production, tmp_path):
    shop, plan = production.member(), unique("plan")
    gateway = shop.client("apigateway")
    with start_caller_api(shop.cli, tmp_path) as (api, _):
        (keyed,) = [one["id"] for one in gateway.get_resources(restApiId=api)["items"] if one["path"] == "/keyed"]

        def deploy(authorization):
            patch = [{"op": "replace", "path": "/authorizationType", "value": authorization}]
            gateway.update_method(restApiId=api, resourceId=keyed, httpMethod="GET", patchOperations=patch)
            result = shop.run("api", "deploy", api, "--stage", "prod")
            assert result.returncode == 0, result.stderr
            return result.stdout + result.stderr

        def problems():
            items = json.loads(shop.run("cluster", "problems").stdout)["items"]
            return [one["message"].partition(", so ")[2] for one in items if one["code"] == "no-caller-identity"]

        unlimited, closed = "their callers have no limit: GET /keyed", "their requests get 403: GET /keyed"
        production.cli("team", "share", "none", f"api/{api}")
        production.cli("plan", "create", plan, "--rate", "9", "--per", "principal", "--when", "principal")
        production.cli("plan", "attach", plan, api, "prod")
        assert problems() == []
        # A public route is reported only when it loses its limit.
        assert unlimited in deploy("NONE")
        assert problems() == [] and unlimited not in deploy("NONE")
        assert unlimited in deploy("AWS_IAM")
        assert problems() == [unlimited]
        production.cli("plan", "set", plan, "--when", "none")
        assert problems() == [closed]
        assert closed in deploy("NONE")
        production.cli("plan", "delete", plan, "--yes")
        assert problems() == []
