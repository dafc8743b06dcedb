"""Each check that is stricter than AWS's can be turned off alone."""

import json

import pytest
from http_api_support import echo_backend
from protection_support import Api, proxy, start_backend

JSON = "application/json"


@pytest.fixture(scope="module")
def api(cluster):
    with echo_backend() as echo:
        item = {"requestParameters": {"integration.request.path.id": "method.request.querystring.id"}}
        role = {"requestParameters": {"integration.request.header.X-Role": "'guest'"}}
        methods = {
            "/{proxy+}": {"ANY": proxy(f"{echo}/{{proxy}}", "ANY")},
            "/admin": {"GET": {"apiKeyRequired": True, **proxy(echo)}},
            "/item": {"GET": {"requestParameters": {"method.request.querystring.id": False}, **proxy(f"{echo}/items/{{id}}", **item)}},
            "/role": {"GET": proxy(echo, **role)},
            "/fixed": {"GET": proxy(f"{echo}/in?a=7")},
            "/orders": {"POST": {"requestValidator": "body", "requestModels": {JSON: "Order"}, **proxy(echo, "POST")}},
        }
        spec = {
            "resources": {path: {"methods": verbs} for path, verbs in methods.items()},
            "models": {"Order": {"contentType": JSON, "schema": json.dumps({"type": "object"})}},
            "requestValidators": {"body": {"validateRequestBody": True}},
        }
        yield Api(cluster, "RestApi", spec)


# The results with and without each check.
EXPECTED = {
    "path-spelling": (403, 200),
    "head-as-get": (403, 200),
    "dot-segments": (400, 200),
    "empty-segments": (400, 200),
    "header-spelling": (None, ["admin"]),
    "method-override": (400, 200),
    "uri-query": ("/in?a=7", "/in?a=7&a=1"),
    "content-types": (400, 200),
}


def results(api):
    return {
        "path-spelling": api.call("/Admin").status,
        "head-as-get": api.call("/admin", method="HEAD").status,
        "dot-segments": api.call("/files/../a").status,
        "empty-segments": api.call("/item").status,
        "header-spelling": api.call("/role", headers={"X_Role": "admin"}).json()["headers"].get("x_role"),
        "method-override": api.call("/a", headers={"X-HTTP-Method-Override": "DELETE, GET"}).status,
        "uri-query": api.call("/fixed?a=1").json()["path"],
        "content-types": api.call("/orders", method="POST", body=b"{}", headers={"Content-Type": f"{JSON}; charset=utf-7"}).status,
    }


@pytest.mark.parametrize("relaxed", EXPECTED)
def test_turning_off_a_check_warns_and_changes_only_its_result(api, relaxed):
    api.cluster.cli("api", "set", api.name, f"relaxedChecks={relaxed}")
    (warning,) = api.cluster.cli("api", "deploy", api.name, "--stage", "prod")["accessWarnings"]
    assert f"turns off the check {relaxed} in stage prod" in warning["message"]
    assert results(api) == {check: outcomes[check == relaxed] for check, outcomes in EXPECTED.items()}


@pytest.mark.parametrize(
    ("relaxed", "key", "header", "calls"),
    [
        ([], [], "Authorization", 3),
        ([], [], "Cookie", 3),
        ([], ["method.request.header.Authorization"], "Authorization", 2),
        ([], ["context.domainName"], "Authorization", 3),
        ([], ["method.request.header.Authorization"], "Cookie", 3),
        ([], [], "X-Other", 1),
        (["private-responses"], [], "Authorization", 1),
    ],
)
def test_a_rest_api_does_not_share_a_private_response_between_callers(cluster, relaxed, key, header, calls):
    with start_backend() as backend:
        backend.headers = {"Cache-Control": "private"}
        method = {"requestParameters": {name: False for name in key if name.startswith("method.")}, **proxy(backend.url, cacheKeyParameters=key)}
        stage = {"deploy": True, "cacheClusterEnabled": True, "methodSettings": {"*/*": {"cachingEnabled": True}}}
        api = Api(cluster, "RestApi", {"relaxedChecks": relaxed, "resources": {"/me": {"methods": {"GET": method}}}, "stages": {"prod": stage}})
        assert [api.call("/me", headers={header: caller}).status for caller in "aab"] == [200] * 3
        assert len(backend.bodies) == calls


def test_an_unknown_check_is_rejected(api):
    done = api.cluster.run("api", "set", api.name, "relaxedChecks=spelling")
    assert done.returncode == 1 and "path-spelling" in done.stderr
