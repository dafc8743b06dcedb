"""The HTTP port: request guards, limits, and what only `sluice dev` allows."""

import contextlib
import json
import subprocess
import urllib.parse
from http.client import HTTPConnection
from pathlib import Path

import pytest
from harness import SLUICE, error_of, request, start_cluster
from secure_cluster import start_control_nodes

FORM = {"Content-Type": "application/x-www-form-urlencoded"}


@pytest.fixture(scope="module")
def plaintext(tmp_path_factory):
    flags = ("--plaintext", "--management-hosts", "sluice.test")
    with start_control_nodes(tmp_path_factory.mktemp("plaintext"), *flags) as nodes:
        yield nodes


def connect(endpoint):
    return contextlib.closing(HTTPConnection(urllib.parse.urlsplit(endpoint).netloc, timeout=60))


def test_dev_routes_unsigned_requests(cluster):
    assert request(f"{cluster.endpoint}/restapis", "POST", '{"name": "unsigned"}').status == 201
    assert "Functions" in request(f"{cluster.endpoint}/2015-03-31/functions/").json()
    assert b"<Account>" in request(f"{cluster.endpoint}/", "POST", "Action=GetCallerIdentity&Version=2011-06-15", FORM).body
    target = {"X-Amz-Target": "Logs_20140328.DescribeLogGroups", "Content-Type": "application/x-amz-json-1.1"}
    assert "logGroups" in request(f"{cluster.endpoint}/", "POST", "{}", target).json()
    counter = 'sluice_management_requests_total{service="apigateway",operation="CreateRestApi",code="201"}'
    assert counter in request(f"{cluster.endpoint}/metrics").body.decode()


def test_other_paths_are_not_management_routes(cluster, plaintext):
    foreign = {"Host": "other.test", "Origin": "http://other.test"}
    for endpoint in (cluster.endpoint, plaintext.endpoints[0]):
        for method, path, status in [
            *[("GET", path, 200) for path in ("/healthz", "/readyz", "/metrics")],
            *[("GET", path, 404) for path in ("/", "/other")],
            *[("POST", path, 405) for path in ("/", "/other", "/metrics")],
        ]:
            assert request(endpoint + path, method, headers=foreign).status == status, (method, path)


@pytest.mark.parametrize("headers", [{"Origin": "http://other.test"}, {"Origin": "null"}, {"Host": "other.test"}])
def test_a_web_page_changes_nothing(cluster, apigateway, api, headers):
    for method, path in [("DELETE", f"/restapis/{api['id']}"), ("POST", "/_sluice/reset")]:
        response = request(cluster.endpoint + path, method, headers=headers)
        assert response.status == 403 and b"not allowed" in response.body
    assert request(f"{cluster.endpoint}/restapis/{api['id']}", headers={"Origin": cluster.endpoint}).status == 200


def test_a_plaintext_cluster_verifies_signatures_and_has_no_reset(plaintext):
    endpoint = plaintext.endpoints[0]
    for host, error in [("sluice.test:7180", "MissingAuthenticationToken"), ("other.test", "AccessDenied")]:
        response = request(f"{endpoint}/restapis", headers={"Host": host})
        assert (response.status, response.headers["x-amzn-errortype"]) == (403, f"{error}Exception")
    unknown = plaintext.client("apigateway", {"accessKeyId": "test", "secretAccessKey": "test"})
    assert error_of(unknown.get_rest_apis)[:2] == (403, "UnrecognizedClientException")
    client = plaintext.client("apigateway", plaintext.create_user("ci", "deployer"))
    api = client.create_rest_api(name="signed")
    reset = request(f"{endpoint}/_sluice/reset", "POST")
    assert reset.status == 405 and b"only `sluice dev`" in reset.body
    client.get_rest_api(restApiId=api["id"])


def test_development_mode_is_refused_with_tls(tmp_path):
    command = [Path(SLUICE).with_name("sluice-control"), "--data-dir", tmp_path, "--development", "--bootstrap"]
    command += [f"--listen-{name}=127.0.0.1:0" for name in ("admin", "peer", "http")]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode != 0 and "--development disables authentication" in done.stderr


def test_reset_wipes_the_configuration(tmp_path):
    with start_cluster(tmp_path / "dev.log") as cluster:
        client = cluster.client("apigateway")
        mock = {
            "type": "mock",
            "requestTemplates": {"application/json": '{"statusCode": 200}'},
            "responses": {"default": {"statusCode": "200"}},
        }
        get = {"responses": {"200": {"description": "ok"}}, "x-amazon-apigateway-integration": mock}
        definition = {"openapi": "3.0.1", "info": {"title": "pets", "version": "1"}, "paths": {"/pets": {"get": get}}}
        for _ in range(2):
            api = client.import_rest_api(body=json.dumps(definition))["id"]
            cluster.cli("api", "deploy", api, "--stage", "prod")
            cluster.cli("iam", "user", "create", "ann")
            assert cluster.invoke(api, "/prod/pets").status == 200
            assert request(f"{cluster.endpoint}/_sluice/reset").status == 405
            assert request(f"{cluster.endpoint}/_sluice/reset", "POST").status == 200
            assert client.get_rest_apis()["items"] == []
            assert cluster.invoke(api, "/prod/pets").status in (403, 404)


def announce(endpoint, path, size, headers):
    """Sends the head of a request with a body of `size` bytes, and returns the response."""
    with connect(endpoint) as connection:
        connection.request("POST", path, headers={"Content-Length": str(size), **headers})
        response = connection.getresponse()
        return response.status, json.load(response)["message"]


@pytest.mark.parametrize(
    ("path", "limit"), [("/restapis", 10 << 20), ("/restapis?mode=import", 64 << 20), ("/2015-03-31/functions", 70167211)]
)
def test_a_body_over_the_limit_is_rejected_unread(cluster, path, limit):
    status, message = announce(cluster.endpoint, path, limit + 1, {})
    assert status == 413 and f"smaller than {limit} bytes" in message


def test_an_unknown_key_is_rejected_before_the_body_is_read(plaintext):
    client = plaintext.client("apigateway", {"accessKeyId": "AKIAUNKNOWNUNKNOWN00", "secretAccessKey": "test"})
    signed = {}
    client.meta.events.register("before-send", lambda request, **_: signed.update(request.headers))
    assert error_of(client.import_rest_api, body=b" " * (8 << 20))[:2] == (403, "UnrecognizedClientException")
    status, message = announce(plaintext.endpoints[0], "/restapis?mode=import", 8 << 20, signed)
    assert status == 403 and "security token" in message


def test_probes_respond_while_management_clients_hold_connections(tmp_path):
    with start_cluster(tmp_path / "dev.log") as cluster, contextlib.ExitStack() as connections:
        statuses = []
        for _ in range(300):
            connection = connections.enter_context(connect(cluster.endpoint))
            connection.request("GET", "/restapis/a/unknown")
            response = connection.getresponse()
            response.read()
            statuses.append(response.status)
        assert set(statuses) == {400, 503}
        assert request(f"{cluster.endpoint}/readyz").status == 200
