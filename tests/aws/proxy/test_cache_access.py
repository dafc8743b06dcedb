"""The stage cache returns no response that a backend has since rejected, or that came from another backend."""

import pytest
from harness import eventually, request, start_cluster
from protection_support import proxy, rest_api, start_backend

CACHED = ("cacheClusterEnabled=true", "*/*/caching/enabled=true")
STALE = (*CACHED, "*/*/caching/ttlInSeconds=1", "*/*/caching/staleIfErrorSeconds=600", "*/*/caching/requireAuthorizationForCacheControl=false")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    log_path = tmp_path_factory.mktemp("cache") / "dev.log"
    with start_cluster(log_path, "--control-nodes", "1", "--data-nodes", "2", "--processes") as running:

        def share_the_cache():
            assert all(b"\nsluice_cache_members 2\n" in request(f"{url}/metrics").body for url in running.ready["operations"])

        eventually(share_the_cache)
        yield running


@pytest.fixture
def backend():
    with start_backend() as server:
        yield server


def mapped(url, **statuses):
    """Returns a non-proxy method. `statuses` maps selection patterns to the client's statuses."""
    responses = {"200": {"statusCode": "200"}} | {status: {"statusCode": status, "selectionPattern": pattern} for pattern, status in statuses.items()}
    integration = {"type": "HTTP", "httpMethod": "GET", "uri": url, "integrationResponses": responses}
    return {"methodResponses": {status: {"statusCode": status} for status in responses}, "methodIntegration": integration}


def aggregate(url):
    return {"methodIntegration": {"type": "AGGREGATE", "aggregation": {"calls": [{"name": "one", "uri": url}]}}}


@pytest.mark.parametrize(
    ("method", "rejection", "seen", "headers", "settings"),
    [
        pytest.param(proxy, 401, 401, {}, (), id="401"),
        pytest.param(proxy, 403, 403, {"Cache-Control": "no-cache"}, (), id="invalidation"),
        pytest.param(proxy, 403, 403, {}, ("*/*/protection/failureStatuses=403,500",), id="failure-status"),
        pytest.param(lambda url: mapped(url, **{"401": "400"}), 401, 400, {}, (), id="mapped-from-401"),
        pytest.param(lambda url: mapped(url, **{"400": "403"}), 400, 403, {}, (), id="mapped-to-403"),
        pytest.param(aggregate, 401, 502, {}, (), id="aggregate"),
    ],
)
def test_a_rejection_removes_the_stale_entry_on_every_node(cluster, backend, method, rejection, seen, headers, settings):
    definition = method(backend.url) | {"requestParameters": {"method.request.header.Authorization": False}}
    definition["methodIntegration"]["cacheKeyParameters"] = ["method.request.header.Authorization"]
    api = rest_api(cluster, {"GET /a": definition}, *STALE, *settings)
    tokens = ["valid", "a", "b", "c", "d", "e", "f"]

    def is_stale(token, node):
        return "Cache-Status" in api.call(headers={"Authorization": token}, node=node).headers

    def all_are_stale():
        assert all(is_stale(token, node) for token in tokens for node in (0, 1))

    assert {api.call(headers={"Authorization": token}).status for token in tokens} == {200}
    backend.action = 500
    eventually(all_are_stale)
    # With several keys, the rejection arrives at the owner of some, and at the other node for the rest.
    for token in tokens[1:]:
        backend.script = [rejection]
        assert api.call(headers={"Authorization": token, **headers}).status == seen
        assert [is_stale(token, node) for node in (1, 0)] == [False, False]
    assert is_stale("valid", 1)


def test_a_variable_that_selects_another_backend_empties_the_cache(cluster, backend):
    api = rest_api(cluster, {"GET /a": proxy(backend.url)}, *CACHED, f"variables/host=127.0.0.1:{backend.server_port}")
    resource = next(item["id"] for item in cluster.client("apigateway").get_resources(restApiId=api.id)["items"] if item["path"] == "/a")
    operation = {"op": "replace", "path": "/uri", "value": "http://${stageVariables.host}"}
    cluster.client("apigateway").update_integration(restApiId=api.id, resourceId=resource, httpMethod="GET", patchOperations=[operation])
    cluster.cli("api", "deploy", api.id, "--stage", "prod")
    assert [api.call(node=node).status for node in (0, 1)] == [200, 200]
    with start_backend() as other:
        other.action = 202
        api.set(f"variables/host=127.0.0.1:{other.server_port}")
        assert [api.call(node=node).status for node in (1, 0)] == [202, 202]
        assert (len(backend.bodies), len(other.bodies)) == (1, 1)
