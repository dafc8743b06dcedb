"""A join token that is given to a node which is already a member."""

import contextlib

import pytest
from clock_support import log_of
from daemons import Node
from monitoring_support import wait_for


@pytest.mark.parametrize("role", ["data", "control"])
def test_a_member_does_not_silently_ignore_a_new_token(tmp_path, role):
    with contextlib.ExitStack() as stack:
        own, other = (Node(stack, tmp_path / name, "control").start("--bootstrap", "--plaintext") for name in "ab")
        token = tmp_path / "token"

        def create_token(cluster):
            token.write_text(cluster.wait_until_ready().cli("cluster", "token", "create", "--role", role)["token"])

        create_token(own)
        node = Node(stack, tmp_path / "node", role, "--join", own.urls["admin"], "--join-token-file", token)
        node.start().wait_until_ready().kill()
        node.start().wait_until_ready()
        assert "join token" not in log_of(node)

        create_token(own)
        node.kill()
        node.start().wait_until_ready()
        wait_for(lambda: "the join token is ignored" in log_of(node), True)
        node.kill()

        create_token(other)
        assert node.start().process.wait(timeout=30) != 0
        assert "the join token is for cluster" in log_of(node)

        token.unlink()
        node.start().wait_until_ready()
