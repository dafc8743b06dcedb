"""A Kubernetes control plane on loopback, and Helm releases in it. tests/tools.sh installs it and sets KUBERNETES_BIN."""

import contextlib
import json
import os
import secrets
import shutil
import ssl
import subprocess
from http.client import HTTPSConnection
from pathlib import Path

import pytest
from harness import eventually
from paths import ROOT
from secure_cluster import free_addresses
from tls_support import Identity

CHART = ROOT / "deploy/helm/sluice"
CONTROLLERS = "statefulset,deployment,replicaset,serviceaccount,endpointslice,garbagecollector"
API_GROUPS = {
    "statefulsets": "apps",
    "deployments": "apps",
    "poddisruptionbudgets": "policy",
    "endpointslices": "discovery.k8s.io",
    "networkpolicies": "networking.k8s.io",
    "ingresses": "networking.k8s.io",
}


class Kubernetes:
    """etcd, kube-apiserver and the controllers that create pods and endpoints."""

    def __init__(self, stack, directory):
        self.stack, self.directory, self.token = stack, directory, secrets.token_hex()
        etcd, etcd_peer, self.address = free_addresses(3)
        identity = Identity(directory, "kubernetes.test")
        self.tls = ssl.create_default_context(cafile=identity.file)
        self.tls.check_hostname = False
        (directory / "tokens.csv").write_text(f"{self.token},admin,admin,system:masters\n")
        server = {"server": f"https://{self.address}", "certificate-authority": str(identity.file), "tls-server-name": "kubernetes.test"}
        self.config = directory / "kubeconfig"
        self.config.touch(0o600)
        self.config.write_text(json.dumps({
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "test", "cluster": server}],
            "users": [{"name": "admin", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
            "current-context": "test",
        }))
        self._start("etcd", {
            "data-dir": directory / "etcd",
            "listen-client-urls": f"http://{etcd}",
            "advertise-client-urls": f"http://{etcd}",
            "listen-peer-urls": f"http://{etcd_peer}",
        })
        self._api_server = self._start("kube-apiserver", {
            "etcd-servers": f"http://{etcd}",
            "bind-address": "127.0.0.1",
            "advertise-address": "127.0.0.1",
            "secure-port": self.address.split(":")[1],
            "endpoint-reconciler-type": "none",
            "service-cluster-ip-range": "10.96.0.0/16,fd00:96::/112",
            "tls-cert-file": identity.file,
            "tls-private-key-file": identity.key_file,
            "token-auth-file": directory / "tokens.csv",
            "authorization-mode": "RBAC",
            "service-account-issuer": "https://kubernetes.test",
            "service-account-key-file": identity.file,
            "service-account-signing-key-file": identity.key_file,
        })
        eventually(self._assert_ready, timeout=120)
        self._start("kube-controller-manager", {"kubeconfig": self.config, "controllers": CONTROLLERS, "leader-elect": "false", "secure-port": 0})

    def _start(self, program, flags):
        command = [Path(os.environ["KUBERNETES_BIN"], program), *(f"--{name}={value}" for name, value in flags.items())]
        with open(self.directory / f"{program}.log", "w") as log:
            process = self.stack.enter_context(subprocess.Popen(command, stdout=log, stderr=log, env={}))
        self.stack.callback(process.kill)
        return process

    def _assert_ready(self):
        if self._api_server.poll() is not None:
            pytest.fail((self.directory / "kube-apiserver.log").read_text())
        try:
            self.call("GET", "/readyz")
        except OSError as error:
            raise AssertionError(f"kube-apiserver does not respond; see {self.directory}") from error

    def call(self, method, path, body=None):
        """Sends a request that must succeed, and returns the response body."""
        media_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": media_type}
        with contextlib.closing(HTTPSConnection(self.address, context=self.tls, timeout=60)) as connection:
            connection.request(method, path, body and json.dumps(body), headers)
            response = connection.getresponse()
            content = response.read()
        assert response.status < 300, content
        return content


@contextlib.contextmanager
def start_kubernetes(directory):
    if "KUBERNETES_BIN" not in os.environ or not shutil.which("helm"):
        pytest.skip("Kubernetes and Helm are not installed; tests/run.sh --all installs them")
    with contextlib.ExitStack() as stack:
        yield Kubernetes(stack, directory)


class Release:
    """The release `sluice` in a namespace of its own, which enforces the `restricted` Pod Security level."""

    def __init__(self, kubernetes):
        self.kubernetes, self.namespace = kubernetes, f"gateway-{secrets.token_hex(3)}"
        labels = {f"pod-security.kubernetes.io/{mode}": "restricted" for mode in ("enforce", "warn")}
        kubernetes.call("POST", "/api/v1/namespaces", {"metadata": {"name": self.namespace, "labels": labels}})

    def path(self, resource):
        group = API_GROUPS.get(resource.split("/")[0])
        return (f"/apis/{group}" if group else "/api") + f"/v1/namespaces/{self.namespace}/{resource}"

    def list(self, resource):
        """Returns the objects of a resource type by name."""
        items = json.loads(self.kubernetes.call("GET", self.path(resource)))["items"]
        return {item["metadata"]["name"]: item for item in items}

    def create(self, resource, name, **members):
        self.kubernetes.call("POST", self.path(resource), {"metadata": {"name": name}, **members})

    def run_helm(self, action, *arguments, values=None):
        """Runs Helm 4. It uses server-side apply by default, which rejects unknown and duplicate fields."""
        command = [shutil.which("helm"), action, "sluice", "--namespace", self.namespace, *arguments]
        command += ["--values", "-"] if values else []
        environment = {"KUBECONFIG": self.kubernetes.config, "HOME": self.kubernetes.directory}
        return subprocess.run(command, input=json.dumps(values), env=environment, capture_output=True, text=True, timeout=120, check=False)

    def helm(self, action, *arguments, values=None):
        """Runs Helm, which must succeed without a warning."""
        done = self.run_helm(action, *arguments, values=values)
        assert (done.returncode, done.stderr) == (0, "")
