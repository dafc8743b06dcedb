"""A developer's changes belong to the team of the portal and its plans."""

from pathlib import Path
from types import SimpleNamespace

import pytest
from lambda_support import unique

pytest.importorskip("joserfc")
from oidc_provider import start_provider
from portal_support import (
    CANCEL,
    CREATE_KEY,
    REVOKE_KEY,
    ROTATE_KEY,
    SUBSCRIBE,
    Developer,
    Portal,
    start_backend,
)


@pytest.fixture
def site(production, tmp_path):
    bank = production.member()

    def cli(*arguments):
        if arguments[:2] == ("domain", "create"):
            production.cli("team", "set", bank.team, "--allowed-domains", arguments[2])
        return bank.cli(*arguments)

    with start_provider() as provider, start_backend() as backend:
        yield bank, Portal(cli, production.ready["gateway"], tmp_path, provider, backend)


@pytest.mark.parametrize("limit", ["--max-stored-bytes", pytest.param("--max-objects", marks=pytest.mark.slow)])
def test_a_teams_limit_stops_new_keys_but_not_their_revocation(production, site, limit):
    bank, portal = site
    ada = Developer(portal, "ada").sign_in()
    key_id, _ = ada.new_key(portal.free)
    production.cli("team", "set", bank.team, limit, "1")
    ada.act(ROTATE_KEY, portal.free, key_id)
    ada.act(REVOKE_KEY, portal.free, key_id)
    assert "reached its limit" in ada.refusal(CREATE_KEY, portal.free)
    if limit == "--max-stored-bytes":
        assert "reached its limit" in ada.refusal(SUBSCRIBE, portal.gold)
    ada.act(CANCEL, portal.free)


@pytest.mark.slow
def test_another_teams_key_with_a_revoked_id_is_not_the_developers(production, site):
    _, portal = site
    ada = Developer(portal, "ada").sign_in()
    key_id, _ = ada.new_key(portal.free)
    ada.act(REVOKE_KEY, portal.free, key_id)
    shop = production.member()
    # Only gRPC can choose the ID of a key.
    nodes = SimpleNamespace(ca_file=shop.ca_file, _admin_urls=shop.ready["admin"])
    grpc = pytest.importorskip("admin_grpc").AdminClient(nodes, Path(shop.environment["SLUICE_TOKEN_FILE"]))
    grpc.ok("Config/Change", {"operations": [{"put": {"document": {"apiKey": {"id": key_id, "name": unique("key")}}}}]})
    before = shop.cli("key", "get", key_id, "--show-value")

    assert ada.keys()[key_id][0] == "REVOKED"
    assert "no such key" in ada.refusal(ROTATE_KEY, portal.free, key_id)
    ada.act(CANCEL, portal.free)
    new_id, value = ada.new_key(portal.free)
    assert new_id != key_id
    portal.expect(value, 200)
    assert shop.cli("key", "get", key_id, "--show-value") == before
