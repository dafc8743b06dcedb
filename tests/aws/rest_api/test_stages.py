"""Stages and their patch paths."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from deployed import add_route, backend, bad_request, members, not_found, patch
from harness import assert_sets_every_member, error_of

DEFAULT_SETTINGS = {
    "metricsEnabled": False,
    "dataTraceEnabled": False,
    "throttlingBurstLimit": 5000,
    "throttlingRateLimit": 10000.0,
    "cachingEnabled": False,
    "cacheTtlInSeconds": 300,
    "cacheDataEncrypted": False,
    "requireAuthorizationForCacheControl": True,
    "unauthorizedCacheControlHeaderStrategy": "SUCCEED_WITH_RESPONSE_HEADER",
}
SETTINGS = [
    ("metrics/enabled", "true", "metricsEnabled", True),
    ("logging/loglevel", "INFO", "loggingLevel", "INFO"),
    ("logging/dataTrace", "true", "dataTraceEnabled", True),
    ("throttling/burstLimit", "-1", "throttlingBurstLimit", -1),
    ("throttling/rateLimit", "-1.000000", "throttlingRateLimit", -1.0),
    ("caching/enabled", "true", "cachingEnabled", True),
    ("caching/ttlInSeconds", "7", "cacheTtlInSeconds", 7),
    ("caching/dataEncrypted", "true", "cacheDataEncrypted", True),
    ("caching/requireAuthorizationForCacheControl", "false", "requireAuthorizationForCacheControl", False),
    ("caching/unauthorizedCacheControlHeaderStrategy", "FAIL_WITH_403", "unauthorizedCacheControlHeaderStrategy", "FAIL_WITH_403"),
]


@pytest.fixture
def ids(apigateway, api):
    """The stage `prod`, which serves GET /pets."""
    add_route(apigateway, api, "pets")
    ids = {"restApiId": api["id"], "stageName": "prod"}
    apigateway.create_deployment(**ids)
    return ids


@pytest.fixture
def update(apigateway, ids):
    return lambda *operations: members(apigateway.update_stage(**ids, patchOperations=list(operations)))


def test_a_stage_returns_every_member(apigateway, api, ids):
    plain = members(apigateway.get_stage(**ids))
    assert plain == {
        "stageName": "prod",
        "deploymentId": plain["deploymentId"],
        "cacheClusterEnabled": False,
        "cacheClusterStatus": "NOT_AVAILABLE",
        "methodSettings": {},
        "tracingEnabled": False,
    }
    second = apigateway.create_deployment(restApiId=api["id"])["id"]
    canary = {"percentTraffic": 12.5, "stageVariableOverrides": {"v": "2"}, "useStageCache": True}
    settings = {
        "stageName": "full",
        "deploymentId": second,
        "description": "d",
        "cacheClusterEnabled": True,
        "cacheClusterSize": "6.1",
        "variables": {"v": "1"},
        "documentationVersion": "v1",
        "canarySettings": canary | {"deploymentId": plain["deploymentId"]},
        "tracingEnabled": True,
        "tags": {"team": "a"},
    }
    assert_sets_every_member(apigateway, "CreateStage", ids | settings)
    expected = settings | {"cacheClusterStatus": "AVAILABLE", "methodSettings": {}}
    assert members(apigateway.create_stage(**ids | settings)) == expected
    assert [members(stage) for stage in apigateway.get_stages(restApiId=api["id"])["item"]] == [expected, plain]
    of_second = apigateway.get_stages(restApiId=api["id"], deploymentId=second)["item"]
    assert [stage["stageName"] for stage in of_second] == ["full"]


def test_stage_errors(apigateway, ids):
    existing = ids | {"deploymentId": apigateway.get_stage(**ids)["deploymentId"]}
    assert error_of(apigateway.create_stage, **existing) == (409, "ConflictException", "Stage already exists")
    new = existing | {"stageName": "new"}
    unknown = error_of(apigateway.create_stage, **new | {"deploymentId": "absent"})
    assert unknown == bad_request("Invalid deployment identifier specified")
    unknown = error_of(apigateway.create_stage, **new, canarySettings={"deploymentId": "absent"})
    assert unknown == bad_request("Deployment id does not exist")
    assert error_of(apigateway.create_stage, **new | {"restApiId": "absent"})[0] == 404
    for name in ("get_stage", "update_stage", "delete_stage", "flush_stage_cache", "flush_stage_authorizers_cache"):
        missing = error_of(getattr(apigateway, name), **ids | {"stageName": "new"})
        assert missing == not_found("Invalid stage identifier specified"), name


def test_plain_settings_are_set_and_reset(update):
    initial = update()
    log = {"destinationArn": "arn:aws:logs:us-east-1:000000000000:log-group:access", "format": "$context.requestId"}
    values = {"description": "d", "documentationVersion": "v1", "cacheClusterEnabled": "true", "tracingEnabled": "true"}
    values |= {"variables/a": "1", "variables/b": "2"} | {f"accessLogSettings/{name}": log[name] for name in log}
    assert update(*(patch("replace", f"/{path}", value) for path, value in values.items())) == initial | {
        "description": "d",
        "documentationVersion": "v1",
        "cacheClusterEnabled": True,
        "cacheClusterSize": "0.5",
        "cacheClusterStatus": "AVAILABLE",
        "tracingEnabled": True,
        "variables": {"a": "1", "b": "2"},
        "accessLogSettings": log,
    }
    emptied = ("/description", "/documentationVersion", "/cacheClusterSize", "/clientCertificateId")
    resets = [patch("replace", path, "") for path in emptied]
    resets += [patch("replace", path, "false") for path in ("/cacheClusterEnabled", "/tracingEnabled")]
    resets += [patch("remove", path) for path in ("/variables/a", "/variables/b", "/accessLogSettings")]
    assert update(*resets) == initial


@pytest.mark.parametrize("key", ["*/*", "pets/GET", "~1pets~1{id}/PUT", "a/{b}/ANY", "/GET", "variables/GET"])
def test_method_settings_keep_the_key_that_was_written(cluster, ids, update, key):
    expected = {key: {member: value for _, _, member, value in SETTINGS}}
    by_path = [patch("replace", f"/{key}/{path}", text) for path, text, _, _ in SETTINGS]
    by_member = [patch("replace", f"/methodSettings/{key}/{member}", text) for _, text, member, _ in SETTINGS]
    for operations in (by_path, by_member):
        assert update(*operations)["methodSettings"] == expected
        assert cluster.invoke(ids["restApiId"], "/prod/pets").status == 200
        assert update(patch("remove", f"/{key}"))["methodSettings"] == {}


def test_new_method_settings_copy_those_for_all_methods(update):
    update(
        patch("replace", "/*/*/throttling/burstLimit", "123"),
        patch("replace", "/*/*/caching/enabled", "true"),
        patch("replace", "/pets/GET/metrics/enabled", "true"),
        patch("replace", "/pets/POST/metrics/enabled", "true"),
    )
    later = patch("replace", "/*/*/throttling/burstLimit", "100"), patch("replace", "/~1pets/GET/caching/ttlInSeconds", "9")
    copied = DEFAULT_SETTINGS | {"throttlingBurstLimit": 123, "metricsEnabled": True}
    assert update(*later)["methodSettings"] == {
        "*/*": DEFAULT_SETTINGS | {"throttlingBurstLimit": 100, "cachingEnabled": True},
        "pets/GET": copied | {"cachingEnabled": True, "cacheTtlInSeconds": 9},
        "pets/POST": copied,
    }


def test_a_throttle_applies_when_the_update_returns(cluster, ids, update):
    for path in ("/methodSettings/*/*/throttlingRateLimit", "/pets/GET/throttling/burstLimit"):
        for limit, status in (("0", 429), ("-1", 200)):
            update(patch("replace", path, limit))
            assert cluster.invoke(ids["restApiId"], "/prod/pets").status == status


def test_parallel_updates_are_all_applied(update):
    with ThreadPoolExecutor(10) as pool:
        list(pool.map(lambda n: update(patch("replace", f"/path{n}/GET/metrics/enabled", "true")), range(10)))
    assert len(update()["methodSettings"]) == 10


def test_updates_preserve_extension_fields(cluster, ids, update):
    cluster.cli("stage", "set", ids["restApiId"], "prod", "rateLimitHeaders=true")
    update(patch("replace", "/description", "d"))
    assert cluster.cli("stage", "get", ids["restApiId"], "prod")["rateLimitHeaders"] is True


def test_a_rejected_patch_changes_nothing(apigateway, ids, update):
    def copy(path, source):
        return {"op": "copy", "path": path, "from": source}

    initial = update()
    for operation, start in [
        (patch("replace", "/tags/a", "1"), "Invalid method setting path: /tags/a. Must be one of: [/deploymentId, "),
        (patch("replace", "/rateLimitHeaders", "true"), "Invalid method setting path"),
        (patch("replace", "/canarySettings", "x"), "Invalid method setting path"),
        (patch("replace", "/pets/*/metrics/enabled", "true"), "'pets/*' is not a valid method path"),
        (patch("replace", "/*/*/caching/ttlInSeconds", "3601"), 'methodSettings["*/*"].cacheTtlInSeconds'),
        (patch("replace", "/*/*/caching/requireAuthorizationForCacheControl", "yes"), "Invalid value 'yes'"),
        (patch("remove", "/*/*"), "Cannot remove method setting */* because there is no method setting for this method "),
        (patch("remove", "/canarySettings/stageVariableOverrides"), "Cannot remove method setting canarySettings/"),
        (patch("add", "/canarySettings/deploymentId", "x"), "Invalid add operation with path: /canarySettings/"),
        (patch("replace", "/deploymentId", "absent"), "Deployment id does not exist"),
        (patch("replace", "/canarySettings/deploymentId", "absent"), "Deployment id does not exist"),
        (patch("replace", "/accessLogSettings/format", "$context.status"), "accessLogSettings.format"),
        (patch("replace", "/clientCertificateId", "abc123"), "clientCertificateId: client certificate"),
        (copy("/deploymentId", "/canarySettings/deploymentId"), "Promotion not available. Canary does not exist."),
        (copy("/canarySettings/deploymentId", "/deploymentId"), "Invalid copy operation with path: /canarySettings/"),
    ]:
        operations = [patch("replace", "/description", "lost"), operation]
        status, code, message = error_of(apigateway.update_stage, **ids, patchOperations=operations)
        assert (status, code, message[: len(start)]) == bad_request(start)
    assert update() == initial


def test_a_canary_is_created_by_patches_and_promoted_by_copy(cluster, apigateway, api, ids, update):
    main = update(patch("replace", "/variables/v", "main"), patch("replace", "/variables/other", "1"))["deploymentId"]
    created = update(patch("replace", "/canarySettings/percentTraffic", "100.000000"))["canarySettings"]
    assert created == {"percentTraffic": 100.0, "deploymentId": main, "useStageCache": False}
    add_route(apigateway, api, "new")
    second = apigateway.create_deployment(restApiId=api["id"])["id"]
    update(
        patch("replace", "/canarySettings/deploymentId", second),
        patch("replace", "/canarySettings/useStageCache", "true"),
        patch("replace", "/canarySettings/stageVariableOverrides", '{"dropped": "1"}'),
        patch("replace", "/canarySettings/stageVariableOverrides/v", "canary"),
        patch("remove", "/canarySettings/stageVariableOverrides/dropped"),
    )
    assert cluster.invoke(api["id"], "/prod/new").body == b"v=canary"
    promoted = update(
        {"op": "copy", "from": "/canarySettings/deploymentId", "path": "/deploymentId"},
        {"op": "copy", "from": "/canarySettings/stageVariableOverrides", "path": "/variables"},
        patch("remove", "/canarySettings"),
    )
    assert (promoted["deploymentId"], promoted["variables"]) == (second, {"v": "canary", "other": "1"})
    assert "canarySettings" not in promoted
    assert cluster.invoke(api["id"], "/prod/new").body == b"v=canary"


def test_flushing_the_cache_reaches_the_backend_again(cluster, apigateway, api, ids, update):
    with backend({}) as server:
        integration = {"type": "HTTP_PROXY", "integrationHttpMethod": "GET", "uri": f"http://{server.address}/"}
        add_route(apigateway, api, "cached", integration)
        apigateway.create_deployment(**ids, cacheClusterEnabled=True)
        update(patch("replace", "/*/*/caching/enabled", "true"))
        for calls in (1, 2):
            assert [cluster.invoke(api["id"], "/prod/cached").status for _ in range(2)] == [200, 200]
            assert len(server.paths) == calls
            apigateway.flush_stage_cache(**ids)
