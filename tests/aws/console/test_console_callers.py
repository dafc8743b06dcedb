"""Plans by caller and the rotation of keys, in the console and the portal. The scenarios are in console_callers.cjs."""

import csv
import io
import urllib.parse

import pytest
from browser_support import run_in_browser
from caller_support import start_caller_api
from harness import eventually
from lambda_support import unique

pytest.importorskip("joserfc")
from oidc_provider import start_provider
from portal_support import MARKUP, Developer, Portal, start_backend

FORMULA = "=cmd|' /C calc'!A0"
DISGUISED_FORMULA = " \N{FULLWIDTH EQUALS SIGN}1+1"


@pytest.mark.slow
def test_hostile_identities_stay_text_and_keys_rotate(cluster, tmp_path):
    with start_caller_api(cluster.cli, tmp_path) as (api, _), start_provider() as provider, start_backend() as backend:
        plan = cluster.cli("plan", "create", unique("plan"), "--quota", "5/month", "--per", "principal")["id"]
        cluster.cli("plan", "attach", plan, api, "prod")
        portal = Portal(cluster.cli, cluster.ready["gateway"], tmp_path, provider, backend)
        _, first = Developer(portal, "ann").sign_in().new_key(portal.free)
        identities, name = [MARKUP, FORMULA, DISGUISED_FORMULA, "x" * 300], unique("form")
        for identity in identities:
            assert cluster.invoke(api, "/prod/", headers={"Authorization": urllib.parse.quote(identity)}).status == 200

        def is_counted():
            assert [line["used"] for line in cluster.cli("usage", "get", plan)["items"]] == [1] * len(identities)

        eventually(is_counted)
        settings = {"url": cluster.ready["console"][0], "origin": portal.origin(), "plan": plan, "name": name}
        result = run_in_browser("console_callers.cjs", markup=MARKUP, formula=FORMULA, **settings)
        rows = list(csv.DictReader(io.StringIO(result["csv"])))
        assert {row["keyName"]: row["left"] for row in rows} == {MARKUP: "50", f"'{FORMULA}": "4", f"'{DISGUISED_FORMULA}": "4", "x" * 256: "4"}
        assert {row["callerSource"] for row in rows} == {f"{api}/check"}
        stored = cluster.cli("plan", "get", name)
        assert (stored["per"], stored["when"], stored["maxCallers"]) == ("claim:tenant", "claim:tier=pro", 500)
        key = cluster.cli("key", "get", name, "--show-value")
        assert key["value"] == result["consoleKey"]
        assert round((key["expiresDate"] - key["createdDate"]) / 86_400) == 90
        assert [previous.get("expiresDate") for previous in key["previousValues"]] == [None]
        portal.expect(first, 403)
        portal.expect(result["portalKey"], 200)
