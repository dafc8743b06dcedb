"""Root on a control node regains access after every admin token is lost."""

import json
import subprocess

from admin_grpc import AdminClient
from harness import SLUICE
from secure_cluster import start_control_nodes


def recover(url, data_dir, *flags):
    command = [SLUICE, "--control", url, "-o", "json", "operator", "recover", "rescue", "--data-dir", data_dir, *flags]
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)


def test_a_control_nodes_directory_issues_an_audited_admin_token(tmp_path):
    with start_control_nodes(tmp_path) as nodes:
        nodes.join_node()
        leader = nodes.leader()
        follower = nodes.cli("cluster", "status")["members"][1 - leader]
        url = f"https://{follower['publicAddress']}"
        (tmp_path / "control-0/operator.token").unlink()
        token = tmp_path / "rescue.token"

        refused = recover(url, tmp_path / "empty")
        assert (refused.returncode, "holds no control node" in refused.stdout + refused.stderr) == (1, True)
        done = recover(url, tmp_path / f"control-{1 - leader}", "--token-file-out", token)
        assert done.returncode == 0, done.stdout + done.stderr

        assert nodes.cli("operator", "get", "rescue", operator=token)["role"] == "admin"
        nodes.cli("operator", "rotate", "bootstrap", operator=token)
        entries = nodes.cli("audit", "list", operator=token)["items"]
        [entry] = [entry for entry in entries if "create operator rescue" in json.dumps(entry)]
        assert entry["actor"] == f"node:{follower['nodeId']}"
        # Not even an admin's token replaces the node's certificate.
        assert AdminClient(nodes, token).call("OperatorRecovery/CreateAdmin", {"name": "other"}).code == "PERMISSION_DENIED"


def test_a_stopping_node_records_its_last_denied_calls(tmp_path):
    with start_control_nodes(tmp_path) as nodes:
        nodes.join_node()
        nodes.join_node()
        viewer = nodes.create_operator("curious", "viewer")
        follower = (nodes.leader() + 1) % 3
        url = "https://" + nodes.cli("cluster", "status")["members"][follower]["publicAddress"]
        denied = subprocess.run(
            [SLUICE, "--control", url, "--ca-file", nodes.ca_file, "--token-file", viewer, "key", "create", "denied"],
            capture_output=True, text=True, timeout=120, check=False,
        )
        assert denied.returncode != 0 and "viewer" in denied.stderr, denied.stderr
        nodes.processes[follower].terminate()
        nodes.processes[follower].wait()
        assert any(entry["outcome"] == "denied" and "curious" in entry["actor"] for entry in nodes.cli("audit", "list")["items"])
