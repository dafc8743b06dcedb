"""On a production cluster, a team's API with a quota is served whatever happens to the control nodes."""

import contextlib
import time

import pytest
from harness import eventually
from lambda_support import unique
from stack_support import Stack, mock_api, resource


@pytest.mark.parametrize("seconds", [0, pytest.param(600, marks=pytest.mark.slow)])
def test_a_teams_idle_keys_are_served_without_a_leader(production, seconds):
    shop, values = production.member(), [unique("a-key-of-twenty-characters") for _ in range(2)]
    plan = resource("ApiGateway::UsagePlan", Quota={"Limit": 20_000, "Period": "MONTH"}, ApiStages=[{"ApiId": {"Ref": "Api"}, "Stage": "prod"}])
    resources = mock_api("served") | {"Plan": plan | {"DependsOn": "Stage"}}
    resources["Get"]["Properties"]["ApiKeyRequired"] = True
    for number, value in enumerate(values):
        resources[f"Key{number}"] = resource("ApiGateway::ApiKey", Value=value, Enabled=True)
        resources[f"Use{number}"] = resource("ApiGateway::UsagePlanKey", KeyId={"Ref": f"Key{number}"}, KeyType="API_KEY", UsagePlanId={"Ref": "Plan"})
    ids, (busy, idle), count = Stack(shop.client("cloudformation")).create(resources).ids(), values, 0

    def is_served(key):
        assert [production.invoke(ids["Api"], "/prod", headers={"x-api-key": key}, node=node).status for node in (0, 1)] == [200, 200]

    eventually(lambda: is_served(busy))
    # Two of three control nodes are down, so there is no leader.
    with contextlib.ExitStack() as stack:
        leader = production.leader()
        for node in (leader, (leader + 1) % 3):
            stack.enter_context(production.killed("control", node))
        end = time.monotonic() + seconds
        while count < 30 or time.monotonic() < end:
            is_served(busy)
            is_served(idle)
            count += 1
            if count == 1:
                with production.killed("data", 0):
                    pass
            time.sleep(max(0.05, seconds / 300))

    def is_counted():
        # The killed node may not have saved its one request.
        used = sum(day["used"] for day in shop.cli("usage", "get", ids["Plan"], "--key", ids["Key1"])["items"])
        assert 2 * count - 1 <= used <= 2 * count

    production.leader()
    eventually(is_counted, timeout=60)
