"""API keys that expire and rotate, as a team's member uses them on the production cluster."""

import datetime
import time
import uuid

import pytest
from deployed import add_route
from files_support import effects, write
from harness import eventually
from stack_support import Stack, resource


class Shop:
    """A team with a stage that needs a key, and a plan for it."""

    def __init__(self, member):
        self.member, self.cli, client = member, member.cli, member.client("apigateway")
        api = client.create_rest_api(name="keys")
        add_route(client, api, "pets", apiKeyRequired=True)
        client.create_deployment(restApiId=api["id"], stageName="prod")
        self.api_id = api["id"]
        stages = [{"apiId": self.api_id, "stage": "prod"}]
        self.plan = client.create_usage_plan(name="slow", apiStages=stages, throttle={"rateLimit": 0.001, "burstLimit": 3})["id"]

    def call(self, value):
        return self.member.invoke(self.api_id, "/prod/pets", headers={"x-api-key": value}).status

    def expect(self, value, status):
        def check():
            assert self.call(value) == status

        eventually(check)


@pytest.fixture(scope="module")
def shop(production):
    return Shop(production.member())


def request_id():
    """Returns a UUIDv7."""
    return str(uuid.UUID(f"{time.time_ns() // 1_000_000:012x}7{uuid.uuid4().hex[13:]}"))


def test_both_values_share_one_limit_and_no_other_writer_undoes_the_rotation(shop, tmp_path):
    first, stack = uuid.uuid4().hex, Stack(shop.member.client("cloudformation"))

    def template(description):
        return {"Key": resource("ApiGateway::ApiKey", Name=stack.name, Value=first, Enabled=True, Description=description)}

    key_id = stack.create(template("one")).ids()["Key"]
    shop.cli("plan", "add-key", shop.plan, key_id)
    shop.expect(first, 200)
    rotate = ("--request-id", request_id(), "key", "rotate", key_id, "--overlap", "1h", "--expires", "90d")
    rotated = shop.cli(*rotate)
    second = rotated["value"]
    assert shop.cli(*rotate)["value"] == second != first
    shop.expect(second, 200)
    assert [shop.call(value) for value in (first, second, first)] == [200, 429, 429]

    stack.update(template("two"))
    shop.member.client("apigateway").update_api_key(apiKey=key_id, patchOperations=[{"op": "replace", "path": "/customerId", "value": "c"}])
    (tmp_path / "keys.csv").write_text(f"name,key\nagain,{first}\n")
    assert shop.member.run("key", "import", str(tmp_path / "keys.csv")).returncode == 1
    exported = shop.cli("get", "ApiKey", stack.name)["items"]
    assert effects(shop.cli("apply", "-f", write(tmp_path, *exported))) == ["unchanged"]
    stored = shop.cli("key", "get", key_id, "--show-value")
    assert stored["description"] == "two"
    assert all(stored[field] == rotated[field] for field in ("value", "expiresDate", "previousValues"))

    shop.cli("key", "revoke-previous", key_id)
    shop.expect(first, 403)
    assert shop.call(second) == 429
    stack.delete()


def test_a_repeated_request_does_not_reveal_the_value_of_a_later_rotation(shop):
    create = ("--request-id", request_id(), "key", "create", "replayed")
    key_id = shop.cli(*create)["id"]
    rotate = ("--request-id", request_id(), "key", "rotate", key_id, "--overlap", "1h")
    shop.cli(*rotate)
    later = shop.cli("key", "rotate", key_id, "--overlap", "1h")["value"]
    for command in (create, rotate):
        repeated = shop.member.run(*command)
        assert repeated.returncode == 0 and later not in repeated.stdout
        assert "its value is omitted" in repeated.stdout + repeated.stderr


@pytest.mark.slow
def test_a_key_in_use_is_a_problem_before_it_expires_and_is_rejected_afterwards(shop):
    used, unused = (shop.cli("key", "create", name, "--expires", "2d") for name in ("used", "unused"))
    for key in (used, unused):
        shop.cli("plan", "add-key", shop.plan, key["id"])
    days = {str(datetime.datetime.now(datetime.UTC).date())}
    shop.expect(used["value"], 200)
    days.add(str(datetime.datetime.now(datetime.UTC).date()))

    def check_last_use():
        listed = {key["name"]: key.get("lastUsedDay") for key in shop.cli("key", "list")["items"]}
        assert listed["used"] in days and listed["unused"] is None

    try:
        eventually(check_last_use)
        problems = shop.member.run("cluster", "problems").stdout
        assert "key-expiring" in problems and used["id"] in problems and unused["id"] not in problems
        shop.cli("key", "set", used["id"], "--expires", "2s")
        shop.expect(used["value"], 403)
    finally:
        shop.cli("key", "delete", used["id"], "--yes")
