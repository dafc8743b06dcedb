"""ACME certificates from Pebble, on three control nodes and two data nodes. No test contacts another directory."""

import base64
import contextlib
import json
import os
import queue
import shutil
import socket
import ssl
import subprocess
import time

import boto3
import pytest
from cryptography import x509
from daemons import Node, free_address
from harness import SLUICE, eventually, request
from pebble import (
    CERTIFICATE,
    CHALLENGE,
    EXTERNAL_ACCOUNT,
    FINALIZE,
    NEW_ACCOUNT,
    NEW_ORDER,
    Pebble,
    create_certificate,
)

# The data nodes use the same ports, as if each had its own machine.
HOSTS = ["127.0.0.2", "127.0.0.3"]
GREETING = "hello from Sluice"
MOCK = {
    "type": "MOCK",
    "requestTemplates": {"application/json": '{"statusCode": 200}'},
    "integrationResponses": {"200": {"statusCode": "200", "responseTemplates": {"application/json": GREETING}}},
}
API = {"resources": {"/": {"methods": {"GET": {"methodIntegration": MOCK}}}}, "stages": {"prod": {"deploy": True}}}


class AcmeCluster:
    def __init__(self, stack, directory, control_nodes, validity_seconds=3600):
        self.directory = directory
        self.http_port, self.https_port = (int(free_address().split(":")[1]) for _ in range(2))
        self.pebble = Pebble(stack, directory, self.http_port, self.https_port, validity_seconds)
        self.control = [Node(stack, directory / f"control-{index}", "control", "--development") for index in range(control_nodes)]
        self.control[0].start("--bootstrap", "--plaintext").wait_until_ready()
        for node in self.control[1:]:
            node.start("--join", self.control[0].urls["admin"]).wait_until_ready()
        self.urls = ",".join(node.urls["admin"] for node in self.control)
        self.data = []
        for host in HOSTS:
            addresses = {"http": f"{host}:{self.http_port}", "https": f"{host}:{self.https_port}"}
            self.data.append(Node(stack, directory / host, "data", "--follow", self.urls, "--cores=1", addresses=addresses).start())
        for node in self.data:
            node.wait_until_ready()
        eventually(self.leader)
        self.apply("RestApi", "site", API)

    def run(self, *arguments, text="", output="json"):
        command = [SLUICE, "--control", self.urls, "-o", output, *map(str, arguments)]
        return subprocess.run(command, input=text, capture_output=True, text=True, timeout=300, check=False)

    def cli(self, *arguments, text=""):
        done = self.run(*arguments, text=text)
        assert done.returncode == 0, done.stdout + done.stderr
        return json.loads(done.stdout or "null")

    def apply(self, kind, name, spec):
        return self.cli("apply", "-f", "-", text=json.dumps({"kind": kind, "name": name, "spec": spec}))

    def leader(self):
        """Returns the leader, once every control node votes."""
        states = {member["state"]: member for member in self.cli("node", "list", "--role", "control")["items"]}
        assert set(states) <= {"leader", "voter"} and "leader" in states
        return next(node for node in self.control if node.addresses["admin"] == states["leader"]["address"])

    def kill_leader_after(self, *steps):
        """Kills the leader when Pebble has accepted each of these requests, before the response arrives."""
        killed = queue.Queue()

        def kill():
            leader = eventually(self.leader)
            leader.kill()
            killed.put(leader)

        self.pebble.interruptions.update(dict.fromkeys(steps, kill))
        return lambda: [killed.get(timeout=120).start().wait_until_ready() for _ in steps]

    def create_domain(self, name, *flags):
        self.pebble.resolve(name, HOSTS[1])
        created = self.cli("domain", "create", name, "--acme", *flags)
        self.cli("domain", "map", name, "site", "prod")
        return created

    def issued(self, name, other_than=None, timeout=90):
        def check():
            certificate = self.cli("certificate", "get", name).get("certificate")
            assert certificate not in (None, other_than), self.cli("certificate", "get", name)["acmeStatus"]
            return certificate

        return eventually(check, timeout)

    def assert_served(self, name, certificate):
        """Checks that both data nodes present `certificate`, and that curl trusts it."""

        def check(host):
            command = ["curl", "-sS", "--noproxy", "*", "--cacert", self.pebble.root, "--resolve", f"{name}:{self.https_port}:{host}"]
            done = subprocess.run([*command, f"https://{name}:{self.https_port}/"], capture_output=True, text=True, check=False)
            assert done.stdout == GREETING, done.stderr
            context = ssl.create_default_context(cafile=self.pebble.root)
            with context.wrap_socket(socket.create_connection((host, self.https_port)), server_hostname=name) as connection:
                assert connection.getpeercert(binary_form=True) == ssl.PEM_cert_to_DER_cert(certificate)

        for host in HOSTS:
            eventually(lambda host=host: check(host))

    def metrics(self):
        lines = request(self.control[0].urls["http"] + "/metrics").body.decode().splitlines()
        return {line.split()[0]: float(line.split()[1]) for line in lines if line.startswith(("sluice_stored_", "sluice_acme_"))}


@pytest.fixture
def start(tmp_path):
    with contextlib.ExitStack() as stack:
        yield lambda *arguments, **options: AcmeCluster(stack, tmp_path, *arguments, **options)


def test_a_new_leader_continues_an_order_whose_response_was_lost(start):
    cluster, name = start(3), "api.example.test"
    cluster.cli("account", "set", *cluster.pebble.flags())
    restart = cluster.kill_leader_after(NEW_ORDER)
    cluster.create_domain(name, "--wait=false")
    restart()
    cluster.assert_served(name, cluster.issued(name))
    assert (cluster.pebble.created(NEW_ACCOUNT), cluster.pebble.created(NEW_ORDER)) == (1, 1)


@pytest.mark.slow
def test_a_failed_renewal_is_reported_while_the_certificate_stays_in_service(start):
    cluster, name = start(1), "api.example.test"
    cluster.cli("account", "set", *cluster.pebble.flags())
    cluster.create_domain(name)
    first = cluster.cli("certificate", "get", name)["certificate"]
    cluster.pebble.resolve(name, "127.0.0.4")
    failed = cluster.run("certificate", "renew", name)
    assert failed.returncode == 5 and f"could not validate {name}" in failed.stdout + failed.stderr
    status = cluster.cli("certificate", "get", name)["acmeStatus"]
    assert status["failedAttempts"] == 1 and status["retryDate"] > time.time() and "order" not in status
    assert "(connection)" in status["failureReason"]
    cluster.assert_served(name, first)

    cluster.pebble.resolve(name, HOSTS[0])
    renewed = cluster.cli("certificate", "renew", name)
    assert renewed["certificate"] != first and list(renewed["acmeStatus"]) == ["renewalDate"]
    cluster.assert_served(name, renewed["certificate"])
    assert cluster.pebble.created(NEW_ORDER) == 3


@pytest.mark.slow
def test_a_failed_first_order_succeeds_after_one_setting_is_corrected(start, tmp_path):
    cluster, name = start(1), "api.example.test"
    cluster.pebble.resolve(name, HOSTS[0])
    cluster.cli("account", "set", *cluster.pebble.flags())
    issuer = cluster.cli("account", "get")["acmeIssuer"]
    cluster.cli("account", "set", "--acme-ca-file", create_certificate(tmp_path, "wrong")[0])
    assert cluster.run("domain", "create", name, "--acme").returncode == 5
    cluster.cli("domain", "map", name, "site", "prod")
    assert cluster.cli("account", "set", "--acme-ca-file", cluster.pebble.ca_file)["acmeIssuer"] == issuer
    for _ in range(2):
        cluster.cli("domain", "create", name, "--acme")
        cluster.assert_served(name, cluster.cli("certificate", "get", name)["certificate"])
    assert cluster.pebble.created(NEW_ORDER) == 1


def test_an_attempt_that_fails_after_the_issuer_was_corrected_is_retried_without_backoff(start):
    cluster, name = start(1), "api.example.test"
    with socket.create_server(("127.0.0.1", 0)) as silent:
        silent.settimeout(30)
        cluster.cli("account", "set", "--acme-directory", f"https://127.0.0.1:{silent.getsockname()[1]}/dir", "--acme-accept-terms")
        cluster.create_domain(name, "--wait=false")
        with silent.accept()[0]:
            cluster.cli("account", "set", *cluster.pebble.flags())
            # Once another certificate is issued, the leader has seen the correction.
            cluster.create_domain("other.example.test")
    # The first backoff lasts 60 s.
    cluster.assert_served(name, cluster.issued(name, timeout=30))


def test_nothing_is_ordered_without_a_directory_and_consent(cluster):
    def error(*arguments):
        command = [SLUICE, "--control", cluster.ready["admin"][0], *arguments]
        done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
        assert done.returncode != 0
        return done.stderr

    directory = ("--acme-directory", f"https://{free_address()}/dir")
    assert "--acme-directory" in error("domain", "create", "unset.example.test", "--acme")
    assert "--acme-accept-terms" in error("account", "set", *directory)
    assert "--acme-accept-terms" in error("domain", "create", "unset.example.test", "--acme", *directory)
    assert "DNS-01" in error("domain", "create", "*.unset.example.test", "--acme", *directory, "--acme-accept-terms")
    assert "does not exist" in error("domain", "get", "unset.example.test")


def test_the_expiry_of_stored_certificates_is_exported(cluster, tmp_path):
    def expiry(kind, name):
        series = f'sluice_stored_certificate_expiry_seconds{{kind="{kind}",id="{name}"}}'
        lines = request(cluster.endpoint + "/metrics").body.decode().splitlines()
        return next((round((float(line.split()[1]) - time.time()) / 86400) for line in lines if line.startswith(series)), None)

    certificate, key = create_certificate(tmp_path, "expiry.example.test", "-days", "10")
    later, _ = create_certificate(tmp_path, "later", "-days", "20")
    (tmp_path / "index").touch()
    (tmp_path / "ca.cnf").write_text(f"[ca]\ndefault_ca=own\n[own]\ndatabase={tmp_path}/index\ndefault_md=sha256\n")
    command = ["openssl", "ca", "-gencrl", "-crldays", "3", "-config", tmp_path / "ca.cnf", "-cert", certificate, "-keyfile", key]
    revocation_list = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    objects = [
        ("Certificate", {"certificate": certificate.read_text(), "privateKey": key.read_text()}),
        ("TrustStore", {"certificates": later.read_text() + certificate.read_text(), "revocationLists": revocation_list}),
        ("ClientCertificate", {}),
    ]
    (tmp_path / "objects.yaml").write_text("\n---\n".join(json.dumps({"kind": kind, "name": "expiry", "spec": spec}) for kind, spec in objects))
    cluster.cli("apply", "-f", tmp_path / "objects.yaml")
    assert [expiry(kind, "expiry") for kind in ("imported", "trust_store", "revocation_list", "client")] == [10, 10, 3, 365]
    cluster.cli("certificate", "delete", "expiry", "--yes")
    assert expiry("imported", "expiry") is None


@pytest.mark.slow
def test_the_leader_is_killed_at_every_step_of_issuance_and_renewal(start):
    cluster, name = start(3, validity_seconds=120), "api.example.test"
    cluster.cli("account", "set", *cluster.pebble.flags())
    restart = cluster.kill_leader_after(NEW_ACCOUNT, NEW_ORDER, CHALLENGE, FINALIZE, CERTIFICATE)
    cluster.pebble.resolve(name, HOSTS[1])
    cluster.cli("domain", "create", name, "--acme", "--wait=false")
    restart()
    first = cluster.issued(name)
    assert (cluster.pebble.created(NEW_ACCOUNT), cluster.pebble.created(NEW_ORDER)) == (1, 1)
    cluster.cli("domain", "map", name, "site", "prod")
    cluster.assert_served(name, first)

    # Nothing requests this renewal: it is due after half of the lifetime.
    cluster.pebble.resolve(name, HOSTS[0])
    cluster.kill_leader_after(FINALIZE)()
    renewed = cluster.issued(name, other_than=first)
    cluster.assert_served(name, renewed)
    assert (cluster.pebble.created(NEW_ACCOUNT), cluster.pebble.created(NEW_ORDER)) == (1, 2)

    if not (shutil.which("chromium") and shutil.which("certutil")):
        pytest.skip("Chromium or certutil is not installed")
    assert GREETING not in chromium(cluster, name, HOSTS[0], root=None)
    for host in HOSTS:
        assert GREETING in chromium(cluster, name, host, root=cluster.pebble.root)


def chromium(cluster, name, host, root):
    """Returns the page as a new profile shows it. Chromium trusts `root` through the NSS database in its home directory."""
    home = cluster.directory / f"home-{host}-{bool(root)}"
    database = home / ".pki/nssdb"
    database.mkdir(parents=True)
    subprocess.run(["certutil", "-d", f"sql:{database}", "-N", "--empty-password"], check=True)
    if root:
        subprocess.run(["certutil", "-d", f"sql:{database}", "-A", "-t", "C,,", "-n", "pebble", "-i", root], check=True)
    command = ["chromium", "--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking"]
    command += ["--disable-component-update", "--disable-sync", "--no-proxy-server", f"--user-data-dir={home}/profile"]
    command += [f"--host-resolver-rules=MAP {name} {host}, MAP * ~NOTFOUND", *(["--no-sandbox"] if os.geteuid() == 0 else [])]
    command += ["--dump-dom", f"https://{name}:{cluster.https_port}/"]
    environment = {"PATH": os.environ["PATH"], "HOME": str(home)}
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, env=environment, check=False)
    assert root or "ERR_CERT_AUTHORITY_INVALID" in done.stdout + done.stderr
    return done.stdout


@pytest.mark.slow
def test_certificates_are_ordered_through_apply_and_certificate_manager(start):
    cluster, names = start(1), ["a.example.test", "b.example.test"]
    for name, host in zip(names, HOSTS, strict=True):
        cluster.pebble.resolve(name, host)
    spec = {"acme": {"domainNames": names, "challenge": "tls-alpn-01"}}
    cluster.apply("Certificate", "both", spec)
    acm = boto3.client("acm", endpoint_url=cluster.control[0].urls["http"])
    arn = acm.request_certificate(DomainName=names[0])["CertificateArn"]

    def fails_with(reason):
        assert reason in cluster.cli("certificate", "get", "both")["acmeStatus"].get("failureReason", "")

    # Each correction of the account ends the backoff.
    eventually(lambda: fails_with("no certificate authority is configured"))
    cluster.cli("account", "set", *cluster.pebble.flags()[:3])
    eventually(lambda: fails_with("--acme-ca-file"))
    cluster.cli("account", "set", *cluster.pebble.flags()[:5])
    eventually(lambda: fails_with("--acme-eab-key-id"))
    account = cluster.cli("account", "set", *cluster.pebble.flags())
    assert account["acmeIssuer"]["externalAccountKey"].startswith("sealed:")
    for key in (EXTERNAL_ACCOUNT[1], account["acmeIssuer"]["externalAccountKey"]):
        issuer = {**account["acmeIssuer"], "externalAccountKey": key}
        assert "unchanged" in json.dumps(cluster.apply("Account", "account", {"acmeIssuer": issuer}))
    certificate = cluster.issued("both", timeout=30)
    cluster.issued(arn.rsplit("/", 1)[1], timeout=30)
    assert acm.describe_certificate(CertificateArn=arn)["Certificate"]["Status"] == "ISSUED"
    cluster.cli("domain", "create", names[1], "--certificate", "both")
    cluster.cli("domain", "map", names[1], "site", "prod")
    cluster.assert_served(names[1], certificate)

    stored, metrics = cluster.cli("certificate", "get", "both"), cluster.metrics()
    assert metrics['sluice_stored_certificate_expiry_seconds{kind="acme",id="both"}'] == stored["notAfter"]
    assert metrics['sluice_acme_renewal_seconds{id="both"}'] == pytest.approx((stored["updatedDate"] + stored["notAfter"]) / 2, abs=2)
    assert metrics['sluice_acme_attempts_total{kind="issued"}'] == 2
    assert "unchanged" in json.dumps(cluster.apply("Certificate", "both", spec))

    # A new name needs a new certificate.
    cluster.pebble.resolve("c.example.test", HOSTS[0])
    cluster.apply("Certificate", "both", {"acme": {"domainNames": [*names, "c.example.test"]}})
    cluster.assert_served(names[1], cluster.issued("both", other_than=certificate))
    assert sorted(cluster.cli("certificate", "get", "both")["domainNames"]) == [*names, "c.example.test"]


@pytest.mark.slow
def test_a_restored_cluster_renews_with_the_same_account(start, tmp_path):
    cluster, name = start(1), "api.example.test"
    # The domain rejects plain HTTP, except for the challenge.
    cluster.apply("TrustStore", "clients", {"certificates": cluster.pebble.ca_file.read_text()})
    cluster.create_domain(name, "--trust-store", "clients", *cluster.pebble.flags())
    cluster.cli("domain", "set", name, "--trust-store", "none")
    backup = tmp_path / "backup"
    cluster.cli("cluster", "backup", backup)
    assert EXTERNAL_ACCOUNT[1].encode() not in backup.read_bytes() and b"PRIVATE KEY" not in backup.read_bytes()
    cluster.cli("cluster", "restore", backup, "--yes")
    cluster.cli("cluster", "rotate-key")
    cluster.assert_served(name, cluster.cli("certificate", "renew", name)["certificate"])
    assert (cluster.pebble.created(NEW_ACCOUNT), cluster.pebble.created(NEW_ORDER)) == (1, 2)


@pytest.mark.slow
def test_validation_waits_for_a_data_node(start):
    cluster, name = start(1), "api.example.test"
    for node in cluster.data:
        node.kill()
    cluster.pebble.resolve(name, HOSTS[0])
    cluster.cli("certificate", "request", name, *cluster.pebble.flags(), "--wait=false")

    def challenges():
        found = cluster.cli("certificate", "get", name)["acmeStatus"].get("order", {}).get("challenges")
        assert found
        return found

    [challenge] = eventually(challenges)
    assert not [path for path, _ in cluster.pebble.responses if path.startswith(CHALLENGE)]
    cluster.data[0].start()
    cluster.issued(name)
    assert cluster.pebble.created(NEW_ORDER) == 1

    def is_withdrawn():
        assert request(f"{cluster.data[0].urls['http']}/.well-known/acme-challenge/{challenge['token']}").status == 403

    eventually(is_withdrawn)


@pytest.mark.slow
def test_a_developer_portal_does_not_hide_the_challenges_of_its_domain(start):
    cluster, name = start(1), "developer.example.test"
    cluster.pebble.resolve(name, HOSTS[0])
    cluster.cli("domain", "create", name, "--acme", *cluster.pebble.flags())
    first = cluster.issued(name)
    cluster.cli("portal", "create", "docs", "--domain", name)
    assert cluster.cli("certificate", "renew", name)["certificate"] != first


def payload_of(request_body):
    return json.loads(base64.urlsafe_b64decode(json.loads(request_body)["payload"] + "=="))


def renewal_identifier(pem):
    """RFC 9773, section 4.1."""
    certificate = x509.load_pem_x509_certificate(pem.encode())
    key = certificate.extensions.get_extension_for_class(x509.AuthorityKeyIdentifier).value.key_identifier
    serial = certificate.serial_number.to_bytes(certificate.serial_number.bit_length() // 8 + 1, "big")
    return ".".join(base64.urlsafe_b64encode(part).decode().rstrip("=") for part in (key, serial))


def test_a_certificate_is_renewed_early_when_the_authority_suggests_it(start):
    cluster, name = start(1), "api.example.test"
    pebble, checked, orders = cluster.pebble, [], []

    def renewal_info(path, _):
        checked.append((path, cluster.issued(name)))
        pebble.additions[NEW_ORDER] = {"replaces": path.removeprefix("/ari/")}
        return 200, {}, {"suggestedWindow": {"start": "2020-01-01T00:00:00Z", "end": "2020-01-02T00:00:00Z"}}

    def is_checked():
        assert checked

    pebble.additions["/dir"] = {"renewalInfo": pebble.directory_url.replace("/dir", "/ari/")}
    pebble.overrides = {"/ari/": renewal_info, NEW_ORDER: lambda _, body: orders.append(payload_of(body))}
    cluster.create_domain(name, *pebble.flags())
    eventually(is_checked)
    path, first = checked[0]
    second = cluster.issued(name, other_than=first)
    cluster.assert_served(name, second)
    assert path.removeprefix("/ari/") == orders[-1]["replaces"] == renewal_identifier(first)

    conflict = 409, {}, {"type": "urn:ietf:params:acme:error:alreadyReplaced", "status": 409}
    pebble.overrides[NEW_ORDER] = lambda _, body: "replaces" in payload_of(body) and conflict
    assert cluster.cli("certificate", "renew", name)["certificate"] != second
    assert (len(checked), pebble.created(NEW_ORDER)) == (1, 3)


def test_an_order_survives_temporary_errors_and_is_replaced_when_it_is_gone(start):
    cluster, name = start(1, validity_seconds=160 * 3600), "api.example.test"
    cluster.create_domain(name, *cluster.pebble.flags())

    def status_after(path, status, headers=None):
        cluster.pebble.overrides = {path: lambda *_: (status, headers or {}, "not a problem document")}
        assert cluster.run("certificate", "renew", name).returncode == 5
        return cluster.cli("certificate", "get", name)["acmeStatus"]

    order = status_after(FINALIZE, 503)["order"]
    limited = status_after("/my-order/", 429, {"Retry-After": str(34 * 3600)})
    assert limited["order"] == order
    assert "order" not in status_after("/my-order/", 404)
    assert round((limited["retryDate"] - time.time()) / 3600) == 34
    assert "the certificate is not renewed" in cluster.run("cluster", "problems").stdout
    cluster.pebble.overrides = {}
    renewed = cluster.cli("certificate", "renew", name)
    assert round((renewed["acmeStatus"]["renewalDate"] - renewed["notBefore"]) / 3600) == 80
    assert name not in cluster.run("cluster", "problems").stdout


def test_a_profile_is_requested_if_the_authority_offers_it(start):
    cluster, name, orders = start(1), "api.example.test", []
    cluster.pebble.resolve(name, HOSTS[0])
    cluster.pebble.additions["/dir"] = {"meta": {"profiles": {"classic": "90 days", "shortlived": "160 hours"}}}
    cluster.pebble.overrides[NEW_ORDER] = lambda _, body: orders.append(payload_of(body))
    cluster.cli("account", "set", *cluster.pebble.flags(), "--acme-profile", "short")
    failed = cluster.run("certificate", "request", name)
    assert "classic or shortlived or none" in failed.stdout + failed.stderr and not orders
    for flag, expected in [("shortlived", "shortlived"), ("none", None)]:
        cluster.cli("certificate", "request", name, "--acme-profile", flag)
        assert orders[-1].get("profile") == expected
