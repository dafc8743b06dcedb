"""A developer portal in a cluster with TLS: key rotation, an outage of the control plane, and a restore."""

import contextlib
import shutil

import pytest
from daemons import Node
from harness import eventually
from secure_cluster import start_control_nodes

pytest.importorskip("joserfc")
from oidc_provider import start_provider
from portal_support import (
    CREATE_KEY,
    MARKER,
    ROTATE_KEY,
    SUBSCRIBE,
    Developer,
    Portal,
    receive_webhooks,
    start_backend,
)


def join_data_node(stack, nodes, directory):
    token = directory.with_suffix(".token")
    token.write_text(nodes.cli("cluster", "token", "create", "--role", "data")["token"])
    return Node(stack, directory, "data", "--join", nodes.admin_url, "--join-token-file", token).start().wait_until_ready()


@pytest.mark.slow
def test_portal_survives_key_rotation_an_outage_and_a_restore(tmp_path):
    for name in ("old", "new"):
        (tmp_path / name).mkdir()
    with contextlib.ExitStack() as stack, start_provider() as provider, start_backend() as backend:
        with start_control_nodes(tmp_path / "old", count=3) as nodes:
            data = join_data_node(stack, nodes, tmp_path / "data")
            portal = Portal(nodes.cli, [data.urls["http"]], tmp_path, provider, backend)
            developer = Developer(portal, "ann").sign_in()
            key_id, _ = developer.new_key(portal.free)
            nodes.cli("cluster", "transfer-leader")
            developer.act(ROTATE_KEY, portal.free, key_id)

            nodes.cli("cluster", "rotate-key")

            def session_has_ended():
                assert developer.try_action(CREATE_KEY, portal.free).status == 401

            eventually(session_has_ended, timeout=120)
            _, key = developer.sign_in().act(ROTATE_KEY, portal.free, key_id)
            portal.expect(key, 200)
            nodes.cli("cluster", "backup", tmp_path / "backup")
            shutil.copy(tmp_path / "old/control-0/cluster.key", tmp_path)

        data.process.terminate()
        data.process.wait()
        data.start().wait_until_ready()
        assert "/pets" in portal.openapi()["paths"]
        assert [portal.request(path).status for path in ("/", "/api/catalog", "/api/account")] == [200, 200, 200]
        assert portal.request(f"/try/{portal.api_id}/prod/status", headers=MARKER).status == 200
        assert developer.request("/api/account").status == 503
        assert "temporarily unavailable" in developer.finish("/auth/login")

        with start_control_nodes(tmp_path / "new") as nodes:
            nodes.cli("cluster", "restore", tmp_path / "backup", "--cluster-key-file", tmp_path / "cluster.key", "--yes")
            portal.gateways = [join_data_node(stack, nodes, tmp_path / "new-data").urls["http"]]
            assert "/pets" in eventually(portal.openapi)["paths"]
            assert list(Developer(portal, "ann").sign_in().keys()) == [key_id]
            portal.expect(key, 200)


@pytest.mark.slow
def test_a_new_leader_delivers_webhooks_and_an_outage_hides_restricted_stages(tmp_path):
    with contextlib.ExitStack() as stack, start_provider() as provider, start_backend() as backend:
        with start_control_nodes(tmp_path, count=3) as nodes:
            data = join_data_node(stack, nodes, tmp_path / "data")
            portal = Portal(nodes.cli, [data.urls["http"]], tmp_path, provider, backend)
            nodes.cli("portal", "publish", portal.name, portal.api_id, "prod", "--visibility", "signed-in")
            receiver = stack.enter_context(receive_webhooks(portal, tmp_path))
            developer = Developer(portal, "ann").sign_in()
            developer.act(SUBSCRIBE, portal.gold)
            failed = receiver.events(503, 1)
            nodes.cli("cluster", "transfer-leader")
            receiver.status = 204
            assert receiver.events(204, 1) == failed
            download = f"/downloads/{portal.api_id}/prod/openapi.json"
            assert developer.request(download).status == 200
        assert [developer.request(path).status for path in ("/api/catalog", download)] == [200, 404]
