"""The Helm chart against a real kube-apiserver. tests/e2e/tests/chart.rs checks its rendering in the quick tier."""

import contextlib
import json
import os
import re
import socket
import ssl
import subprocess
from pathlib import Path

import boto3
import pytest
from harness import SLUICE, archive, eventually
from kubelet import Kubelet
from kubernetes_support import CHART, Release, start_kubernetes
from routing import function_uri
from tls_support import Identity, get
from websocket_support import WHOAMI, call
from websockets.exceptions import ConnectionClosed
from websockets.sync.client import connect

pytestmark = pytest.mark.slow

VERSION = re.search(r"^appVersion: (.+)$", (CHART / "Chart.yaml").read_text(), re.MULTILINE)[1]
OPERATORS = [{"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "ingress"}}}]
PLACEMENT = {"nodeSelector": {"disk": "fast"}, "tolerations": [{"key": "gateway", "operator": "Exists"}]}
EXTRAS = {
    "serviceAccountName": "default",
    "podAnnotations": {"example.com/team": "platform"},
    "env": [{"name": "AWS_REGION", "value": "eu-west-1"}],
    "envFrom": [{"secretRef": {"name": "aws-keys"}}],
    "extraVolumes": [{"name": "backend-ca", "configMap": {"name": "backend-ca"}}],
    "extraVolumeMounts": [{"name": "backend-ca", "mountPath": "/etc/sluice/backend-ca", "readOnly": True}],
}
RELEASED_VALUES = {
    "defaults": {},
    "customized": {
        "image": {"repository": "registry.example.com/sluice", "pullSecrets": [{"name": "registry"}]},
        "control": {"replicas": 5, "storage": {"size": "20Gi", "className": "fast"}, **PLACEMENT},
        "data": {
            "storage": {"enabled": False},
            "maxUnavailable": "50%",
            "tls": {"secret": "web"},
            "service": {"type": "LoadBalancer", "annotations": {"a": "b"}, "externalTrafficPolicy": "Local"},
            **PLACEMENT,
        },
        "networkPolicy": {"operators": OPERATORS, "monitoring": []},
    },
}
VALUES = {
    **RELEASED_VALUES,
    "all listeners": {
        "ipFamilies": ["IPv4", "IPv6"],
        "control": {
            "service": {"type": "LoadBalancer", "annotations": {"a": "b"}},
            "ingress": {"enabled": True, "className": "proxy", "host": "sluice.example.com", "tlsSecret": "console", "annotations": {"a": "b"}},
            **EXTRAS,
        },
        "data": {"tls": {"enabled": True}, "private": {"enabled": True, "service": {"type": "LoadBalancer", "annotations": {"a": "b"}}}, **EXTRAS},
        "networkPolicy": {"operators": OPERATORS, "privateClients": [{"ipBlock": {"cidr": "10.0.0.0/8"}}]},
    },
    "IPv6": {"ipFamilies": ["IPv6"], "control": {"replicas": 1}, "data": {"private": {"enabled": True}}, "networkPolicy": {"enabled": False}},
    "edge": {
        "control": {"external": ["https://control.example.com:7100"]},
        "data": {"edgeLocation": "sydney"},
        "networkPolicy": {"dataNodes": [{"ipBlock": {"cidr": "10.0.0.0/16"}}]},
    },
}
SHORT_DRAIN = {"cores": 1, "drainDelaySeconds": 1, "drainTimeoutSeconds": 4}
# Returns a file that it wrote to /tmp.
FUNCTION = """
import pathlib
def handler(event, context):
    pathlib.Path("/tmp/greeting").write_text("hello")
    return {"statusCode": 200, "body": pathlib.Path("/tmp/greeting").read_text()}
"""


@pytest.fixture(scope="module")
def kubernetes(tmp_path_factory):
    with start_kubernetes(tmp_path_factory.mktemp("kubernetes")) as running:
        yield running


@pytest.fixture
def release(kubernetes):
    return Release(kubernetes)


@pytest.fixture(scope="module")
def released_chart(tmp_path_factory):
    directory = tmp_path_factory.mktemp("released-chart")
    files = subprocess.run(["git", "archive", "a8a6cd2f:deploy/helm/sluice"], cwd=CHART.parents[2], capture_output=True, check=True).stdout
    subprocess.run(["tar", "-x", "-C", directory], input=files, check=True)
    return directory


@pytest.fixture
def kubelet(tmp_path, release):
    with contextlib.ExitStack() as stack:
        running = Kubelet(stack, tmp_path, {f"sluice:{VERSION}": Path(SLUICE).parent})
        running.add(release)
        yield running


def workloads(release):
    return [*release.list("statefulsets").values(), *release.list("deployments").values()]


def assert_pods_are_admitted(release):
    """Waits until the API server has admitted a pod of each workload from the current chart."""

    def admitted():
        assert all(one["status"].get("observedGeneration") == one["metadata"]["generation"] for one in workloads(release))
        pods = [pod for pod in release.list("pods").values() if pod["metadata"]["labels"]["app.kubernetes.io/version"] == VERSION]
        for workload in workloads(release):
            assert [pod for pod in pods if pod["metadata"]["name"].startswith(workload["metadata"]["name"])], release.list("events")

    eventually(admitted, timeout=60)


def selected(selector, workload):
    return selector.items() <= workload["spec"]["template"]["metadata"]["labels"].items()


def assert_ports_agree(release):
    """Listeners, container ports and network policies name the same ports, and Services and Ingresses lead to them."""
    services = release.list("services")
    for workload in workloads(release):
        [container] = workload["spec"]["template"]["spec"]["containers"]
        ports = {port["name"]: port["containerPort"] for port in container["ports"]}
        listeners = [variable["value"] for variable in container["env"] if variable["name"].startswith("SLUICE_LISTEN__")]
        assert sorted(int(address.rpartition(":")[2]) for address in listeners) == sorted(ports.values())
        for policy in release.list("networkpolicies").values():
            if selected(policy["spec"]["podSelector"]["matchLabels"], workload):
                # The operations port is closed if there are no monitoring sources.
                admitted = {port["port"] for rule in policy["spec"]["ingress"] for port in rule["ports"]}
                assert admitted | {ports["operations"]} == set(ports.values())
    for service in services.values():
        [workload] = [one for one in workloads(release) if selected(service["spec"]["selector"], one)]
        names = {port["name"] for port in workload["spec"]["template"]["spec"]["containers"][0]["ports"]}
        assert {port["targetPort"] for port in service["spec"]["ports"]} <= names
    for ingress in release.list("ingresses").values():
        backend = ingress["spec"]["rules"][0]["http"]["paths"][0]["backend"]["service"]
        assert [port["port"] for port in services[backend["name"]]["spec"]["ports"] if port["name"] == backend["port"]["name"]] == [7180]


@pytest.mark.parametrize("values", VALUES.values(), ids=VALUES)
def test_install_upgrade_and_uninstall(release, values):
    release.helm("install", CHART, values=values)
    assert_pods_are_admitted(release)
    assert_ports_agree(release)
    release.helm("upgrade", CHART, "--reuse-values", "--set", "data.replicas=3,data.tls.enabled=true")
    assert_ports_agree(release)
    claims = release.list("persistentvolumeclaims")
    release.helm("uninstall")

    def removed():
        for resource in ("pods", "statefulsets", "deployments", "services", "ingresses", "networkpolicies", "poddisruptionbudgets", "configmaps"):
            assert not release.list(resource)

    eventually(removed, timeout=60)
    assert claims.keys() <= release.list("persistentvolumeclaims").keys()


@pytest.mark.parametrize("values", RELEASED_VALUES.values(), ids=RELEASED_VALUES)
@pytest.mark.parametrize("reuse", [True, False], ids=["reused values", "values file"])
def test_upgrade_from_the_released_chart(release, released_chart, values, reuse):
    # Helm 3 uses client-side apply, and Helm 4 continues with the method of the installation.
    release.helm("install", released_chart, f"--server-side={str(reuse).lower()}", values=values)
    if reuse:
        release.helm("upgrade", CHART, "--reuse-values")
    else:
        release.helm("upgrade", CHART, values=values)
    assert_pods_are_admitted(release)
    assert_ports_agree(release)
    release.helm("upgrade", CHART, "--reuse-values", "--set", "data.private.enabled=true,control.ingress.enabled=true,control.ingress.host=a.test")
    assert_ports_agree(release)
    assert release.list("services")["sluice-private"]["spec"]["type"] == "ClusterIP"
    assert sources(release, "sluice-data", 8090) == [{"podSelector": {}}]


def sources(release, policy, port):
    """Returns the sources that a network policy admits to a port. None stands for everyone."""
    rules = [rule for rule in release.list("networkpolicies")[policy]["spec"]["ingress"] if port in [one["port"] for one in rule["ports"]]]
    return [source for rule in rules for source in rule.get("from", [None])]


def test_management_and_private_ports_are_exposed_only_as_configured(release):
    values = VALUES["all listeners"]
    release.helm("install", CHART, "--set-json", "networkPolicy.monitoring=[]", values=values)
    assert sources(release, "sluice-control", 7180) == OPERATORS
    assert sources(release, "sluice-data", 8090) == sources(release, "sluice-data", 8453) == values["networkPolicy"]["privateClients"]
    assert sources(release, "sluice-data", 8080) == sources(release, "sluice-data", 8443) == [None]
    assert [port["targetPort"] for port in release.list("services")["sluice-data"]["spec"]["ports"]] == ["http", "https"]

    def paths():
        return [path["path"] for path in release.list("ingresses")["sluice-admin"]["spec"]["rules"][0]["http"]["paths"]]

    assert paths() == ["/console"]
    release.helm("upgrade", CHART, "--reuse-values", "--set", "control.ingress.awsApi=true")
    assert paths() == ["/"]


@pytest.mark.parametrize(("values", "message"), [
    ({"control": {"ingress": {"enabled": True}}}, "needs control.ingress.host"),
    ({"control": {"external": ["https://a.test:7100"], "ingress": {"enabled": True, "host": "a.test"}}}, "has no control nodes"),
    ({"data": {"edgeLocation": "sydney", "private": {"enabled": True}}}, "edge nodes do not serve private APIs"),
    # Only the API server can reject this one, which shows that field validation is strict.
    ({"data": {"tolerations": [{"kye": "gateway"}]}}, "kye: field not declared in schema"),
])
def test_invalid_values_are_rejected(release, values, message):
    done = release.run_helm("install", CHART, values=values)
    assert done.returncode != 0 and message in done.stderr, done.stderr


def test_the_namespace_rejects_pods_that_are_not_restricted(release):
    done = release.run_helm("install", CHART, values={"data": {"extraVolumes": [{"name": "host", "hostPath": {"path": "/srv"}}]}})
    assert "would violate PodSecurity" in done.stderr

    def rejected():
        assert [event for event in release.list("events").values() if "violates PodSecurity" in event["message"]]

    eventually(rejected)
    assert "sluice-data-0" not in release.list("pods")


class Installation:
    """A release whose pods run, bootstrapped as in deploy/docs/containers.md."""

    def __init__(self, kubelet, release, chart, values):
        self.kubelet, self.release = kubelet, release
        release.helm("install", chart, "--set", "control.bootstrap=true", values=values)

        def first_pod():
            pod = kubelet.pods.get((release.namespace, "sluice-control-0"))
            assert pod and pod.is_ready
            return pod

        node = kubelet.wait_until(first_pod).volume("node") / "node"
        self.token_file, self.ca_file = node / "operator.token", node / "identity/ca.pem"
        self.create_operator_secret(release)
        release.helm("upgrade", chart, "--reuse-values", "--set", "control.bootstrap=false")
        self.wait_for_rollout(release)

    def create_operator_secret(self, release):
        release.create("secrets", "sluice-operator", stringData={file.name: file.read_text() for file in (self.token_file, self.ca_file)})

    def wait_for_rollout(self, release):
        def complete():
            for workload in workloads(release):
                status, replicas = workload["status"], workload["spec"]["replicas"]
                assert status.get("observedGeneration") == workload["metadata"]["generation"]
                assert status.get("updatedReplicas") == status.get("readyReplicas") == replicas, f"see the logs in {self.kubelet.directory}"

        self.kubelet.wait_until(complete)

    def endpoints(self, service, port, release=None):
        """Returns the addresses to which Kubernetes routes a port of a Service."""
        release = release or self.release
        [name] = [one["name"] for one in release.list("services")[service]["spec"]["ports"] if one["port"] == port]

        def ready():
            slices = [one for one in release.list("endpointslices").values() if one["metadata"]["labels"]["kubernetes.io/service-name"] == service]
            addresses = [
                (endpoint["addresses"][0], target["port"])
                for one in slices for target in one["ports"] or [] for endpoint in one["endpoints"] or []
                if target["name"] == name and endpoint["conditions"]["ready"]
            ]
            assert addresses, f"{service}:{port} has no endpoints"
            return addresses

        return self.kubelet.wait_until(ready)

    def connect(self, service, port, release=None):
        address = self.endpoints(service, port, release)[0]
        with self.kubelet.network.entered():
            return socket.create_connection(address, 30)

    def get(self, service, port, host, path, tls=None, release=None):
        with self.connect(service, port, release) as plain, tls.wrap_socket(plain, server_hostname=host) if tls else plain as connection:
            return get(connection, host, path)

    def cli(self, *arguments, text=""):
        host, port = self.endpoints("sluice-admin", 7100)[0]
        command = [SLUICE, "--control", f"https://{host}:{port}", "--token-file", self.token_file, "--ca-file", self.ca_file, "-o", "json"]
        with self.kubelet.network.entered():
            done = subprocess.run([*command, *arguments], input=text, capture_output=True, text=True, timeout=120, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def deploy(self, name, integration, **extensions):
        """Deploys a REST API with the method GET /prod/hello, and returns its host name."""
        method = {"responses": {"200": {"description": "OK"}}, "x-amazon-apigateway-integration": integration}
        document = {"openapi": "3.0.1", "info": {"title": name, "version": "1"}, "paths": {"/hello": {"get": method}}}
        document |= {f"x-amazon-apigateway-{key.replace('_', '-')}": value for key, value in extensions.items()}
        self.cli("api", "import", "-", text=json.dumps(document))
        self.cli("api", "deploy", name, "--stage", "prod")
        return json.loads(self.cli("api", "get", name))["id"] + ".execute-api.example.test"

    def assert_every_service_port_is_open(self):
        for name in self.release.list("pods"):
            pod = self.kubelet.pod(self.release, name)
            assert pod.listening_ports() == {port["containerPort"] for port in pod.container["ports"]}
        for name, service in self.release.list("services").items():
            for port in service["spec"]["ports"]:
                self.connect(name, port["port"]).close()


MOCK = {"type": "mock", "requestTemplates": {"application/json": '{"statusCode": 200}'}, "responses": {"default": {"statusCode": "200"}}}


def test_a_running_release_serves_every_port(kubelet, release, tmp_path):
    certificate = Identity(tmp_path, "*.execute-api.example.test")
    release.create("secrets", "web", type="kubernetes.io/tls", stringData={"tls.crt": certificate.pem, "tls.key": certificate.key_pem})
    data = {
        **SHORT_DRAIN,
        "replicas": 1,
        "tls": {"secret": "web"},
        "private": {"enabled": True, "vpc": "vpc-0a1b2c3d", "vpcEndpoint": "vpce-0a1b2c3d"},
        "settings": "[limits]\nfunctions = 1",
    }
    sluice = Installation(kubelet, release, CHART, {"control": {"replicas": 1}, "data": data})
    sluice.assert_every_service_port_is_open()

    # The console and the AWS management API.
    pod = kubelet.pod(release, "sluice-control-0")
    console = sluice.get("sluice-admin", 7180, pod.host, "/console/", ssl.create_default_context(cafile=sluice.ca_file))
    assert (console.status, console.headers.get_content_type()) == (200, "text/html")
    sluice.cli("iam", "user", "create", "ci")
    key = json.loads(sluice.cli("iam", "grant", "create", "--user", "ci", "--role", "deployer"))
    credentials = {"aws_access_key_id": key["accessKeyId"], "aws_secret_access_key": key["secretAccessKey"]}
    # As through `kubectl port-forward`, which connects to the pod's loopback address.
    with pod.network.entered():
        functions = boto3.client("lambda", endpoint_url="https://127.0.0.1:7180", verify=str(sluice.ca_file), **credentials)
        code, role = {"ZipFile": archive({"app.py": FUNCTION})}, "arn:aws:iam::000000000000:role/hello"
        functions.create_function(FunctionName="hello", Runtime="python3.12", Handler="app.handler", Role=role, Code=code, Timeout=25)

    # Public and private APIs, with and without TLS.
    public = sluice.deploy("public", {"type": "aws_proxy", "httpMethod": "POST", "uri": function_uri("hello")})
    condition = {"StringEquals": {"aws:SourceVpc": "vpc-0a1b2c3d", "aws:SourceVpce": "vpce-0a1b2c3d"}}
    statement = {"Effect": "Allow", "Principal": "*", "Action": "execute-api:Invoke", "Resource": "*", "Condition": condition}
    policy = {"Version": "2012-10-17", "Statement": [statement]}
    private = sluice.deploy("private", MOCK, endpoint_configuration={"types": ["PRIVATE"]}, policy=policy)
    for port, tls in ((80, None), (443, ssl.create_default_context(cafile=certificate.file))):
        assert sluice.get("sluice-data", port, public, "/prod/hello", tls).body == b"hello"
        assert [sluice.get(service, port, private, "/prod/hello", tls).status for service in ("sluice-private", "sluice-data")] == [200, 403]

    # An edge location.
    edge = Release(release.kubernetes)
    kubelet.add(edge)
    sluice.create_operator_secret(edge)
    data = {**SHORT_DRAIN, "replicas": 1, "edgeLocation": "sydney"}
    edge.helm("install", CHART, values={"control": {"external": [f"https://{pod.host}:7100"]}, "data": data})
    sluice.wait_for_rollout(edge)
    hosts = [sluice.deploy(kind, MOCK, endpoint_configuration={"types": [kind]}) for kind in ("EDGE", "REGIONAL")]
    assert [sluice.get("sluice-data", 80, host, "/prod/hello", release=edge).status for host in hosts] == [200, 403]

    # A restart closes WebSocket connections in order, within the grace period.
    spec = {"routeSelectionExpression": "$request.body.action", "routes": {"$default": WHOAMI}}
    sluice.cli("apply", "-f", "-", text=json.dumps({"kind": "WebSocketApi", "name": "chat", "spec": spec}))
    sluice.cli("api", "deploy", "chat", "--stage", "prod")
    host = json.loads(sluice.cli("api", "get", "chat"))["id"] + ".execute-api.example.test"
    with connect(f"ws://{host}/prod", sock=sluice.connect("sluice-data", 80)) as client:
        assert call(client, "hello")
        release.helm("upgrade", CHART, "--reuse-values", "--set", "data.podAnnotations.restart=once")
        sluice.wait_for_rollout(release)
        with pytest.raises(ConnectionClosed) as closed:
            client.recv(30)
    assert closed.value.rcvd.code == 1001


def test_a_running_cluster_is_upgraded_from_the_released_chart(kubelet, release, released_chart):
    programs = Path(os.environ.get("SLUICE_CACHE", ""), "release-0.1.0")
    if not (programs / "sluice-control").exists():
        pytest.skip("release 0.1.0 is not built; tests/run.sh --all builds it")
    kubelet.images["sluice:0.1.0"] = programs
    sluice = Installation(kubelet, release, released_chart, {"data": SHORT_DRAIN})
    host = sluice.deploy("pets", MOCK)

    def node_ids():
        return sorted(node["id"] for node in json.loads(sluice.cli("node", "list"))["items"])

    before = node_ids()
    assert len(before) == 5
    release.helm("upgrade", CHART, "--reuse-values")
    sluice.wait_for_rollout(release)
    pods = [kubelet.pod(release, name) for name in release.list("pods")]
    assert {(pod.container["image"], pod.failures) for pod in pods} == {(f"sluice:{VERSION}", 0)}
    assert node_ids() == before
    sluice.assert_every_service_port_is_open()
    for name in (host, sluice.deploy("shop", MOCK)):
        assert sluice.get("sluice-data", 80, name, "/prod/hello").status == 200
