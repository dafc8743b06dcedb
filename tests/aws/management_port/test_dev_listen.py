"""`sluice dev --listen`."""

import subprocess

import pytest
from harness import SLUICE, Cluster, request, start_cluster

# Runs in a network namespace of its own, whose only interface is loopback with one more address.
WILDCARD = """
ip link set lo up && ip address add 192.0.2.1/32 dev lo || exit
coproc dev { exec "$0" dev --ephemeral --listen 0.0.0.0 --allow-unauthenticated; }
trap 'kill $dev_PID; wait' EXIT
read -r <&"${dev[0]}"
curl --fail --silent --noproxy '*' http://192.0.2.1:7180/restapis
"""


def test_clients_manage_and_call_the_cluster_on_the_listen_address(tmp_path):
    with start_cluster(tmp_path / "dev.log", "--listen", "127.0.0.2", "--management-hosts", "gateway") as local:
        ports = ["admin", "management", "gateway"]
        cluster = Cluster({port: [local.ready[port][0].replace("127.0.0.1", "127.0.0.2")] for port in ports})
        api = cluster.client("apigateway").create_rest_api(name="forwarded")["id"]
        assert [item["id"] for item in cluster.cli("api", "list")["items"]] == [api]
        assert cluster.invoke(api, "/prod").status == 403
        for host, status in [("gateway:7180", 200), ("other:7180", 403)]:
            assert request(f"{cluster.endpoint}/restapis", headers={"Host": host}).status == status


def in_namespace(*command):
    if subprocess.run(["unshare", "--net", "true"], check=False).returncode:
        pytest.skip("creating a network namespace needs root")
    return subprocess.run(["unshare", "--net", *command], capture_output=True, text=True, timeout=120, check=False)


def test_wildcard_needs_the_explicit_flag():
    result = in_namespace(SLUICE, "dev", "--ephemeral", "--listen", "0.0.0.0")
    assert result.returncode == 2
    assert "--allow-unauthenticated" in result.stderr


def test_wildcard_serves_every_address_and_warns():
    result = in_namespace("bash", "-c", WILDCARD, SLUICE)
    assert result.returncode == 0, result.stderr
    assert "warning: anyone who reaches 0.0.0.0 is an admin" in result.stderr
