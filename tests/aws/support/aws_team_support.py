"""Teams as clients of the AWS management API."""

import functools

from daemons import Node


class Member:
    """A deployer with an access key. It belongs to a new team `name`, which `flags` configure."""

    def __init__(self, nodes, name, *flags, has_team=True):
        if has_team:
            nodes.cli("team", "create", name, *flags)
        nodes.cli("iam", "user", "create", f"{name}-ci")
        team = ("--team", name, "--management-only") if has_team else ()
        self.name, self.key = name, nodes.cli("iam", "grant", "create", "--user", f"{name}-ci", "--role", "deployer", *team)
        self.client = functools.cache(lambda service: nodes.client(service, self.key))
        self.environment = {
            "AWS_ENDPOINT_URL": nodes.endpoints[-1],
            "AWS_ACCESS_KEY_ID": self.key["accessKeyId"],
            "AWS_SECRET_ACCESS_KEY": self.key["secretAccessKey"],
            **dict.fromkeys(("AWS_CA_BUNDLE", "NODE_EXTRA_CA_CERTS"), str(nodes.ca_file)),
        }


def start_data_node(stack, nodes):
    token = nodes.directory / "data.token"
    token.write_text(nodes.cli("cluster", "token", "create", "--role", "data")["token"])
    flags = ("--join", nodes.admin_url, "--join-token-file", token, "--limits-functions=8")
    return Node(stack, nodes.directory / "data", "data", *flags).start().wait_until_ready()
