"""A production cluster, set up with the manual's own commands: TLS, verified signatures and moto as the outside service.

Three machines run a control node each, and the first two also run a data node.
"""

import contextlib
import os
import re
import signal
import socket
import ssl
import subprocess
import urllib.parse
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection

from botocore.config import Config
from harness import SLUICE, Cluster, Response, aws_session, eventually
from lambda_support import unique
from paths import ROOT
from setup_support import Machine, free_ports, port_flags
from streaming_support import certificate

API_DOMAIN = "execute-api.localhost"
# Heartbeats are much of an idle cluster's CPU time. tests/e2e tests the default timing.
RAFT_TIMING = "--set control.raft.heartbeat=500ms --set control.raft.election_min=1500ms --set control.raft.election_max=2500ms"


def manual_commands(page, marker, substitutions):
    """Returns the commands of the first `sh` block of `page` that contains `marker`, except `sluice dev`."""
    blocks = [block for block in re.findall(r"```sh\n(.*?)\n```", (ROOT / page).read_text(), re.DOTALL) if marker in block]
    assert blocks, f"{page} has no sh block with `{marker}`"
    lines = re.sub(r"(^|\s)#.*", "", blocks[0].replace("\\\n", " ")).splitlines()
    text = "\n".join(line for line in lines if line.strip() and not line.startswith("sluice dev"))
    for old, new in substitutions.items():
        assert old in text, f"the block with `{marker}` in {page} no longer contains `{old}`"
        text = text.replace(old, new)
    assert not re.search(r"://(?!127\.)", text), f"{page} names a host that needs a substitution:\n{text}"
    return text.splitlines()


class ProductionCluster(Cluster):
    """The cluster as one person uses it, with an operator token for the CLI and an access key for AWS's tools.

    `environment` has the variables for both. `gateway` is the plain port that a load balancer uses, and `invoke` uses TLS.
    """

    def __init__(self, machines, ready, token_file, key, team=None):
        super().__init__(ready)
        self.machines, self.key, self.team = machines, key, team
        self.ca_file = machines[0].etc / "ca.pem"
        self.environment = {
            "SLUICE_CONTROL": ",".join(ready["admin"]),
            "SLUICE_TOKEN_FILE": str(token_file),
            "AWS_ENDPOINT_URL": self.endpoint,
            "AWS_ACCESS_KEY_ID": key["accessKeyId"],
            "AWS_SECRET_ACCESS_KEY": key["secretAccessKey"],
            **dict.fromkeys(("SLUICE_CA_FILE", "AWS_CA_BUNDLE", "NODE_EXTRA_CA_CERTS"), str(self.ca_file)),
        }
        self._session = aws_session(key["accessKeyId"], key["secretAccessKey"])

    def client(self, service, node=0, **config):
        config = Config(retries={"total_max_attempts": 1}, inject_host_prefix=False, **config)
        return self._session.client(service, endpoint_url=self.ready["management"][node], verify=str(self.ca_file), config=config)

    def invoke(self, api_id, path, method="GET", body=None, headers=None, node=0):
        """Calls a deployed API over TLS. `path` starts with the stage."""
        host, address = f"{api_id}.{API_DOMAIN}", urllib.parse.urlsplit(self.ready["gatewayTls"][node])
        context = ssl.create_default_context(cafile=self.ready["gatewayCertificate"])
        with contextlib.closing(HTTPConnection(host)) as connection:
            connection.sock = context.wrap_socket(socket.create_connection((address.hostname, address.port), 60), server_hostname=host)
            connection.request(method, path, body, headers or {})
            response = connection.getresponse()
            return Response(response.status, response.headers, response.read())

    def run(self, *arguments):
        """Runs a `sluice` command, which may fail."""
        environment = os.environ | self.environment | {"XDG_CONFIG_HOME": str(self.machines[0].root / ".config")}
        return subprocess.run([SLUICE, "-o", "json", *arguments], env=environment, capture_output=True, text=True, timeout=120, check=False)

    def member(self, *flags):
        """Creates a team with these flags of `sluice team set`, and returns the cluster as its deployer uses it."""
        first, team = self.machines[0], unique("team")
        commands = manual_commands("deploy/docs/teams.md", "sluice team create", {"shop": team, " ann": f" {team}"})
        *_, key = [first.json(command) for command in commands]
        if flags:
            self.cli("team", "set", team, *flags)
        return ProductionCluster(self.machines, self.ready, first.root / f"{team}.token", key, team)

    def leader(self):
        """Waits until the running control nodes agree on a leader, and returns its index."""

        def find():
            status = self.machines[0].json("sluice cluster status")
            states = {f"https://{member['publicAddress']}": member["state"] for member in status["members"]}
            running = [url for url, machine in zip(self.ready["admin"], self.machines, strict=True) if machine.services["control"].pid()]
            assert sorted(states.get(url, "") for url in running) == ["leader"] + ["voter"] * (len(running) - 1), states
            return [states[url] for url in self.ready["admin"]].index("leader")

        return eventually(find, timeout=60)

    @contextlib.contextmanager
    def killed(self, role, node):
        """Kills a `control` or `data` node. Afterwards, restarts it and waits until it is ready."""
        service = self.machines[node].services[role]
        service.stop(signal.SIGKILL)
        try:
            yield
        finally:
            service.start()
            eventually(lambda: self._assert_ready(role, node), timeout=60)

    def address(self, role, node):
        """Returns the address by which the CLI names a `control` or `data` node."""
        if role == "data":
            return urllib.parse.urlsplit(self.ready["gateway"][node]).netloc
        members = self.cli("cluster", "status")["members"]
        return next(member["peerAddress"] for member in members if self.ready["admin"][node].endswith(member["publicAddress"]))

    def restart(self, role, node):
        """Drains a node, restarts it with the installed program, and waits until it is ready."""
        self.cli("node", "drain", self.address(role, node))
        self.machines[node].run(f"systemctl restart sluice-{role}")
        eventually(lambda: self._assert_ready(role, node), timeout=60)

    def change_leader(self):
        """Kills the leader, restarts it once another node has been elected, and returns the new leader's index."""
        with self.killed("control", self.leader()):
            self.leader()
        return self.leader()

    def _assert_ready(self, role, node):
        url = self.ready["management" if role == "control" else "operations"][node]
        tls = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=self.ca_file))
        try:
            urllib.request.build_opener(urllib.request.ProxyHandler({}), tls).open(f"{url}/readyz", timeout=10).close()
        except OSError as error:
            raise AssertionError(f"{url} is not ready; see {self.machines[node].services[role].log}") from error


def connect_outside_services(machine, url):
    (machine.root / "secret.txt").write_text("outside-secret")
    commands = manual_commands("deploy/docs/run-your-application.md", "sluice credential create", {"KEY_ID": "OUTSIDEKEY", "https://services.example.com": url})
    for command in commands:
        machine.run(command)


@contextlib.contextmanager
def start_production(directory, outside_url, environment, programs=None, raft_timing=RAFT_TIMING):
    """Yields the cluster as an admin uses it. `environment` has further variables for the daemons, and `programs` is another release's directory."""
    with contextlib.ExitStack() as stack:
        machines = [Machine(directory / f"machine-{number}", f"127.0.0.{number}", environment) for number in (1, 2, 3)]
        for machine in machines:
            machine.install(programs)
            stack.callback(machine.power_off)
        first, ports = machines[0], free_ports()
        (init,) = manual_commands("deploy/docs/operating.md", "sluice init", {"--machine 10.0.0.3": "--control-machine 10.0.0.3", "10.0.0.": "127.0.0."})
        certificate_file, key_file = certificate(directory, f"*.{API_DOMAIN}")
        tls = f"--set data.tls.certificates={certificate_file} --set data.tls.keys={key_file}"
        created = first.json(f"{init} {port_flags(ports)} {tls} {raft_timing} --set data.cores=1 --set data.limits.functions=16")
        joins = {join["address"]: join["command"] for join in created["joinCommands"]}
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda machine: machine.run(joins[machine.address]), machines[1:]))
        connect_outside_services(first, outside_url)
        first.run("sluice iam user create admin")
        key = first.json("sluice iam grant create --user admin --role admin --management-only")

        def urls(scheme, listener):
            hosts = machines if listener.startswith("control") else machines[:2]
            return [f"{scheme}://{machine.address}:{ports[listener]}" for machine in hosts]

        ready = {
            "admin": urls("https", "control.listen.admin"),
            "management": urls("https", "control.listen.http"),
            "gateway": urls("http", "data.listen.http"),
            "gatewayTls": urls("https", "data.listen.https"),
            "gatewayCertificate": certificate_file,
            "operations": urls("http", "data.listen.operations"),
        }
        cluster = ProductionCluster(machines, ready, created["operatorTokenFile"], key)
        cluster.leader()
        yield cluster


class SharedProduction:
    """A production cluster that starts on demand, and serves consecutive files until it is closed."""

    def __init__(self):
        self._stack = contextlib.ExitStack()
        self._cluster = None

    def get(self, tmp_path_factory, outside_url, environment):
        if self._cluster is None:
            directory = tmp_path_factory.mktemp("production")
            self._cluster = self._stack.enter_context(start_production(directory, outside_url, environment))
        return self._cluster

    def close(self):
        self._cluster = None
        self._stack.close()
