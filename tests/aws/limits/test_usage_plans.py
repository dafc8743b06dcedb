"""API keys, usage plans and usage."""

import datetime
import uuid

import pytest
from deployed import add_route, bad_request, members, not_found, patch
from harness import assert_sets_every_member, error_of, eventually

NO_KEY = not_found("Invalid API Key identifier specified")
NO_PLAN = not_found("Invalid Usage Plan ID specified")


@pytest.fixture
def stage(apigateway, api):
    """The stage `prod`, whose GET /pets needs a key."""
    add_route(apigateway, api, "pets", apiKeyRequired=True)
    apigateway.create_deployment(restApiId=api["id"], stageName="prod")
    return {"apiId": api["id"], "stage": "prod"}


@pytest.fixture
def call(cluster, stage):
    return lambda value: cluster.invoke(stage["apiId"], "/prod/pets", headers={"x-api-key": value}).status


def unique():
    return uuid.uuid4().hex


def add_key(apigateway, plan_id, **arguments):
    key = apigateway.create_api_key(enabled=True, **arguments)
    apigateway.create_usage_plan_key(usagePlanId=plan_id, keyId=key["id"], keyType="API_KEY")
    return key


def pages(apigateway, operation, size, **arguments):
    found = apigateway.get_paginator(operation).paginate(**arguments, PaginationConfig={"PageSize": size})
    return [[item["id"] for item in page["items"]] for page in found if page["items"]]


def test_a_key_returns_every_member(apigateway, stage):
    stored = {"name": "n", "description": "d" * 2000, "enabled": True, "customerId": "c", "tags": {"team": "a"}}
    stage_keys = [{"restApiId": stage["apiId"], "stageName": "prod"}]
    arguments = stored | {"value": unique(), "generateDistinctId": True, "stageKeys": stage_keys}
    assert_sets_every_member(apigateway, "CreateApiKey", arguments)
    key = members(apigateway.create_api_key(**arguments))
    stored |= {"id": key["id"], "stageKeys": [f"{stage['apiId']}/prod"]}
    assert key == stored | {"value": arguments["value"]}
    assert members(apigateway.get_api_key(apiKey=key["id"])) == stored
    assert members(apigateway.get_api_key(apiKey=key["id"], includeValue=True)) == key

    changed = {"name": "m", "description": "e", "customerId": "f"}
    operations = [patch("replace", f"/{name}", value) for name, value in changed.items()]
    operations += [patch("replace", "/enabled", "false"), patch("remove", "/stages", stored["stageKeys"][0])]
    operations += [patch("add", "/stages", "abc/dev")]
    updated = apigateway.update_api_key(apiKey=key["id"], patchOperations=operations)
    assert members(updated) == stored | changed | {"enabled": False, "stageKeys": ["abc/dev"]}
    apigateway.delete_api_key(apiKey=key["id"])
    assert error_of(apigateway.get_api_key, apiKey=key["id"]) == error_of(apigateway.delete_api_key, apiKey=key["id"]) == NO_KEY


def test_key_defaults_and_errors(apigateway):
    key = members(apigateway.create_api_key(name="", value=""))
    assert key == {"id": key["id"], "value": key["value"], "enabled": False, "stageKeys": []}
    assert apigateway.get_api_key(apiKey=key["id"])["tags"] == {}
    assert error_of(apigateway.create_api_key, value=key["value"]) == (409, "ConflictException", "API Key already exists")
    for arguments, message in [
        ({"name": "a" * 1025}, "Invalid API Key name, can be at most 1024 characters."),
        ({"value": "a" * 19}, "API Key value should be at least 20 characters"),
        ({"value": "a" * 129}, "API Key value exceeds maximum size of 128 characters"),
        ({"description": "a" * 125001}, "Invalid API Key description specified."),
    ]:
        assert error_of(apigateway.create_api_key, **arguments) == bad_request(message)
    wrong = error_of(apigateway.update_api_key, apiKey=key["id"], patchOperations=[patch("replace", "/value", unique())])
    valid = "[/description, /enabled, /name, /customerId]"
    assert wrong == bad_request(f"Invalid patch path  '/value' specified for op 'replace'. Must be one of: {valid}")
    apigateway.delete_api_key(apiKey=key["id"])


def test_keys_are_filtered_and_listed_newest_first(apigateway):
    prefix, plan = unique(), apigateway.create_usage_plan(name="listed")["id"]
    keys = [add_key(apigateway, plan, name=f"{prefix}-{n % 2}", customerId=f"{prefix}{n}") for n in range(7)][::-1]
    ids = [key["id"] for key in keys]
    assert pages(apigateway, "get_api_keys", 3, nameQuery=prefix) == [ids[:3], ids[3:6], ids[6:]]
    assert pages(apigateway, "get_api_keys", 2, nameQuery=f"{prefix}-1") == [ids[1:4:2], [ids[5]]]
    assert pages(apigateway, "get_usage_plan_keys", 3, usagePlanId=plan, nameQuery=f"{prefix}-0") == [ids[0:5:2], [ids[6]]]
    assert pages(apigateway, "get_api_keys", 9, customerId=f"{prefix}6") == [ids[:1]]
    assert pages(apigateway, "get_api_keys", 9, nameQuery=prefix[1:]) == []
    assert all("value" not in key for key in apigateway.get_api_keys(limit=-1)["items"])
    values = [key["value"] for key in keys]
    assert [key["value"] for key in apigateway.get_api_keys(nameQuery=prefix, includeValues=True)["items"]] == values
    assert [key["value"] for key in apigateway.get_usage_plan_keys(usagePlanId=plan)["items"]] == values
    assert error_of(apigateway.get_api_keys, position="wrong")[0] == 400


def test_imported_keys_work_at_once_and_overwrite_earlier_ones(apigateway, stage, call):
    plan, value, other = apigateway.create_usage_plan(name="import", apiStages=[stage])["id"], unique(), unique()
    header = "Name,key,Enabled,usageplanIds\n"
    body = f"{header}first,{value},TRUE,{plan}\nsecond,{other},TRUE,absent\n"
    assert "absent" in error_of(apigateway.import_api_keys, body=body, format="csv", failOnWarnings=True)[2]
    assert apigateway.get_usage_plan_keys(usagePlanId=plan)["items"] == []
    result = apigateway.import_api_keys(body=body, format="csv")
    assert (len(result["ids"]), len(result["warnings"]), call(value), call(other)) == (1, 1, 200, 403)
    again = apigateway.import_api_keys(body=f"{header}renamed,{value},FALSE,{plan}\n", format="csv", failOnWarnings=True)
    assert members(again) == {"ids": result["ids"]}
    assert (apigateway.get_api_key(apiKey=again["ids"][0])["name"], call(value)) == ("renamed", 403)
    assert error_of(apigateway.import_api_keys, body="no header", format="csv")[:2] == (400, "BadRequestException")


def test_a_plan_returns_every_member_and_follows_patches(apigateway, stage):
    def update(*operations):
        return members(apigateway.update_usage_plan(usagePlanId=plan["id"], patchOperations=list(operations)))

    limits = {"burstLimit": 3, "rateLimit": 1.5}
    arguments = {
        "name": "gold",
        "description": "d",
        "apiStages": [stage | {"throttle": {"/pets/GET": limits}}],
        "throttle": {"burstLimit": 10, "rateLimit": 5.0},
        "quota": {"limit": 100, "offset": 2, "period": "WEEK"},
        "tags": {"team": "a"},
    }
    assert_sets_every_member(apigateway, "CreateUsagePlan", arguments)
    plan = members(apigateway.create_usage_plan(**arguments))
    assert plan == arguments | {"id": plan["id"]} == members(apigateway.get_usage_plan(usagePlanId=plan["id"]))

    name = f"{stage['apiId']}:prod"
    throttles = f"/apiStages/{name}/throttle"
    values = {"/name": "new", "/description": "e", "/productCode": "p", "/throttle/rateLimit": "7", "/quota/limit": "9"}
    values |= {"/throttle/burstLimit": "8", "/quota/offset": "0", "/quota/period": "DAY"}
    values |= {f"{throttles}//a/{{b}}/PUT/rateLimit": "1.5", f"{throttles}/~1a~1{{b}}/PUT/burstLimit": "3"}
    replaced = (patch("replace", path, value) for path, value in values.items())
    assert update(patch("remove", "/apiStages", name), patch("add", "/apiStages", name), *replaced) == plan | {
        "name": "new",
        "description": "e",
        "productCode": "p",
        "apiStages": [stage | {"throttle": {"/a/{b}/PUT": limits}}],
        "throttle": {"burstLimit": 8, "rateLimit": 7.0},
        "quota": {"limit": 9, "offset": 0, "period": "DAY"},
    }
    both = '{"/a/GET": {"rateLimit": 1}, "/b/GET": {"rateLimit": 2}}'
    remaining = update(patch("replace", throttles, both), patch("remove", f"{throttles}/a/GET"))["apiStages"]
    assert remaining == [stage | {"throttle": {"/b/GET": {"rateLimit": 2.0}}}]
    bare = update(*(patch("remove", path) for path in (throttles, "/quota", "/throttle", "/productCode")))
    assert bare == {"id": plan["id"], "name": "new", "description": "e", "apiStages": [stage], "tags": {"team": "a"}}


def test_plan_errors(apigateway, stage):
    def rejection(*operation):
        return error_of(apigateway.update_usage_plan, usagePlanId=plan, patchOperations=[patch(*operation)])

    api_id, plan = stage["apiId"], apigateway.create_usage_plan(name="errors", apiStages=[stage])["id"]
    invalid = bad_request("Invalid API Stage specified")
    assert rejection("remove", "/apiStages") == rejection("remove", "/apiStages", "prod") == invalid
    detached = not_found(f"Invalid API Stage {{api: {api_id}, stage: dev}} specified for usageplan {plan}")
    assert rejection("remove", "/apiStages", f"{api_id}:dev") == detached
    absent = not_found(f"API Stage not found: {api_id}:dev")
    assert rejection("add", "/apiStages", f"{api_id}:dev") == absent
    assert error_of(apigateway.create_usage_plan, name="x", apiStages=[stage | {"stage": "dev"}]) == absent
    assert rejection("add", "/apiStages", f"{api_id}:prod")[0] == 409
    assert rejection("replace", "/mode", "no-wait")[0] == rejection("replace", "/quota/limit", "many")[0] == 400
    assert "there are API Stages associated with it" in error_of(apigateway.delete_usage_plan, usagePlanId=plan)[2]
    for operation in (apigateway.get_usage_plan, apigateway.update_usage_plan, apigateway.delete_usage_plan):
        assert error_of(operation, usagePlanId="absent") == NO_PLAN
    assert apigateway.get_usage_plan_keys(usagePlanId="bad-id")["items"] == []


def test_membership_and_enabling_apply_when_the_call_returns(apigateway, stage, call):
    plan, rival = (apigateway.create_usage_plan(name="same", apiStages=[stage])["id"] for _ in range(2))
    key = apigateway.create_api_key(name="member", enabled=True)
    ids = {"usagePlanId": plan, "keyId": key["id"]}
    assert call(key["value"]) == 403
    member = {"id": key["id"], "type": "API_KEY", "name": "member", "value": key["value"]}
    assert members(apigateway.create_usage_plan_key(**ids, keyType="API_KEY")) == member
    assert (members(apigateway.get_usage_plan_key(**ids)), call(key["value"])) == (member, 200)
    assert pages(apigateway, "get_usage_plans", 1, keyId=key["id"]) == [[plan]]
    assert {plan, rival} <= {item for page in pages(apigateway, "get_usage_plans", 2) for item in page}
    for change, status in [({}, 409), ({"usagePlanId": rival}, 409), ({"keyId": "absent"}, 404), ({"keyType": "X"}, 400)]:
        assert error_of(apigateway.create_usage_plan_key, **ids | {"keyType": "API_KEY"} | change)[0] == status
    for enabled, status in (("false", 403), ("true", 200)):
        apigateway.update_api_key(apiKey=key["id"], patchOperations=[patch("replace", "/enabled", enabled)])
        assert call(key["value"]) == status
    apigateway.delete_usage_plan_key(**ids)
    assert (call(key["value"]), error_of(apigateway.get_usage_plan_key, **ids)[0]) == (403, 404)


def test_deleting_a_stage_or_api_removes_it_from_plans(apigateway, stage):
    apigateway.create_deployment(restApiId=stage["apiId"], stageName="dev")
    plan = apigateway.create_usage_plan(name="detached", apiStages=[stage, stage | {"stage": "dev"}])["id"]
    key = add_key(apigateway, plan)
    apigateway.delete_stage(restApiId=stage["apiId"], stageName="dev")
    assert apigateway.get_usage_plan(usagePlanId=plan)["apiStages"] == [stage]
    apigateway.delete_rest_api(restApiId=stage["apiId"])
    assert apigateway.get_usage_plan(usagePlanId=plan)["apiStages"] == []
    apigateway.delete_usage_plan(usagePlanId=plan)
    assert apigateway.get_usage_plans(keyId=key["id"])["items"] == []


def test_usage_is_reported_by_key_and_can_be_extended(apigateway, stage, call):
    plan = apigateway.create_usage_plan(name="quota", apiStages=[stage], quota={"limit": 2, "period": "DAY"})["id"]
    second, first = add_key(apigateway, plan, name="b"), add_key(apigateway, plan, name="a")
    assert [call(key["value"]) for key in (first, first, first, second)] == [200, 200, 429, 200]
    today = datetime.datetime.now(datetime.UTC).date()
    days = {"usagePlanId": plan, "startDate": str(today - datetime.timedelta(1)), "endDate": str(today)}

    def reported():
        found = apigateway.get_paginator("get_usage").paginate(**days, PaginationConfig={"PageSize": 1})
        assert [page["items"] for page in found] == [{first["id"]: [[0, 2], [2, 0]]}, {second["id"]: [[0, 2], [1, 1]]}]

    eventually(reported)
    assert members(apigateway.get_usage(**days, keyId=first["id"])) == days | {"items": {first["id"]: [[0, 2], [2, 0]]}}
    ids = {"usagePlanId": plan, "keyId": first["id"]}
    assert call(first["value"]) == 429
    granted = apigateway.update_usage(**ids, patchOperations=[patch("replace", "/remaining", "5")])
    assert granted["items"] == {first["id"]: [[2, 5]]}
    assert call(first["value"]) == 200
    assert error_of(apigateway.update_usage, **ids, patchOperations=[patch("replace", "/used", "0")])[0] == 400
    assert error_of(apigateway.get_usage, **days | {"endDate": "2020-01-01"})[0] == 400
    assert error_of(apigateway.get_usage, **days | {"usagePlanId": "absent"}) == NO_PLAN
