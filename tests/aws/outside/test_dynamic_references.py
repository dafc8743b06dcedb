"""Files and imports take values from Secrets Manager and SSM."""

import json
import uuid

import boto3
import pytest
from files_support import (
    apply,
    default_credential,
    document,
    effects,
    rejection,
    rest_api,
    write,
)
from harness import error_of
from http_api_support import echo_backend
from secure_cluster import start_control_nodes

HEADER = "integration.request.header.Authorization"


def reference(*fields):
    return "{{resolve:" + ":".join(fields) + "}}"


def proxy(parameters, uri="http://127.0.0.1:9"):
    return {"type": "HTTP_PROXY", "httpMethod": "GET", "uri": uri, "requestParameters": parameters}


def openapi(integration):
    operation = {"description": "Accepts {{resolve:...}}", "x-amazon-apigateway-integration": integration}
    return json.dumps({"openapi": "3.0.1", "info": {"title": "imported", "version": "1"}, "paths": {"/a": {"get": operation}}})


def function(name, **variables):
    return document("Function", name, runtime="provided.al2023", code={"directory": "/srv"}, environment={"variables": variables})


@pytest.fixture(scope="module")
def nodes(tmp_path_factory, moto_url):
    with start_control_nodes(tmp_path_factory.mktemp("references"), count=2) as started:
        assert "--default-credential" in rejection(started, function("early", A=reference("ssm", "a")))
        apply(started, *default_credential(moto_url, relayServices=["secretsmanager", "ssm"]))
        yield started


@pytest.fixture
def name(moto_url):
    """The name of a JSON secret and of a secure parameter."""
    name = uuid.uuid4().hex
    boto3.client("secretsmanager", endpoint_url=moto_url).create_secret(Name=name, SecretString='{"key": "hunter$1"}')
    boto3.client("ssm", endpoint_url=moto_url).put_parameter(Name=name, Value="hunter\n3", Type="SecureString")
    return name


def test_apply_follows_a_rotation_and_reveals_nothing(nodes, name, moto_url):
    secret, viewer = reference("secretsmanager", name, "SecretString", "key"), nodes.create_operator("vera", "viewer")
    (nodes.directory / "api.json").write_text(openapi(proxy({HEADER: f"'{secret}'"})))
    path = write(
        nodes.directory,
        function(name, A=f"pw={secret}", B=reference("ssm-secure", name, "1")),
        document("Credential", name, accessKeyId="A", secretAccessKey=secret),
        rest_api(name, proxy({HEADER: f"'Bearer {secret}'"})),
        document("RestApi", "from-file", openapi="api.json"),
    )
    results = [nodes.cli("apply", "-f", path) for _ in range(2)]
    boto3.client("secretsmanager", endpoint_url=moto_url).put_secret_value(SecretId=name, SecretString='{"key": "hunter2"}')
    diffs = [nodes.run("diff", "-f", path, operator=operator) for operator in (None, viewer)]
    assert [diff.returncode for diff in diffs] == [1, 0]
    assert "secret-not-compared" in str(diffs[1])
    results.append(nodes.cli("apply", "-f", path))
    assert [set(effects(result)) for result in results] == [{"created"}, {"unchanged"}, {"changed"}]
    assert "pw=hunter2" in str(nodes.cli("get", "Function", name))
    exports = [nodes.cli("get", kind, operator=viewer) for kind in ("Function", "Credential", "RestApi")]
    audit = str(nodes.cli("audit", "list"))
    assert "GetSecretValue" in audit
    assert "hunter" not in str([results, diffs, exports, audit])
    assert "variable-unresolved" not in str(results)
    assert not [file for file in nodes.directory.rglob("*.log") if b"hunter" in file.read_bytes()]
    apply(nodes, function(name, A=reference("secretsmanager", name, "", "key", "AWSPREVIOUS")))
    assert "hunter$1" in str(nodes.cli("get", "Function", name))
    replaced = str(nodes.cli("apply", "-f", write(nodes.directory, function(name, A="literal"))))
    assert "literal" in replaced and "hunter" not in replaced


def test_errors_name_the_problem_but_not_the_value(nodes, name):
    secure = reference("ssm-secure", name)
    for invalid, expected in [
        (document("ApiKey", name, description=secure), "secret-not-sealed"),
        (rest_api(name, proxy({}), variables={"password": secure}), "secret-not-sealed"),
        (rest_api(name, proxy({"integration.request.header.Plain": f"'{secure}'"})), "secret-not-sealed"),
        (rest_api(name, proxy({HEADER: secure})), "secret-not-sealed"),
        (rest_api(name, proxy({HEADER: f"'{secure}'"})), "Authorization"),
        (document("ApiKey", name, value=secure), "spec.value"),
        (function(name, A=reference("ssm", name)), "use ssm-secure"),
        (function(name, A=reference("secretsmanager", "missing")), "ResourceNotFoundException"),
        (function(name, A=reference("secretsmanager", name, "", "other")), "not a JSON object with the key"),
        (function(name, A=reference("vault", name)), "invalid dynamic reference"),
    ]:
        output = rejection(nodes, invalid)
        assert expected in output
        assert "hunter" not in output


def test_an_import_reads_with_the_rights_of_its_caller(nodes, name):
    statement = {"Effect": "Allow", "Action": ["apigateway:*", "secretsmanager:GetSecretValue"], "Resource": "*"}
    client = nodes.client("apigateway", nodes.create_user("ci", "deployer", [statement]))
    allowed, denied = (openapi(proxy({HEADER: f"'{reference(service, name)}'"})) for service in ("secretsmanager", "ssm-secure"))
    assert "sealed:" in str(nodes.cli("get", "RestApi", client.import_rest_api(body=allowed)["name"]))
    assert "ssm:GetParameter" in str(error_of(client.import_rest_api, body=denied))


def test_imported_apis_send_the_values_to_their_backend(moto_cluster, moto_url, name):
    secret, uri = reference("secretsmanager", name, "", "key"), reference("ssm", f"/{name}/url") + "/a"
    with echo_backend() as url:
        boto3.client("ssm", endpoint_url=moto_url).put_parameter(Name=f"/{name}/url", Value=url, Type="String")
        rest, http = moto_cluster.client("apigateway"), moto_cluster.client("apigatewayv2")
        rest_id = rest.import_rest_api(body=openapi(proxy({HEADER: f"'{secret}'"}, uri)))["id"]
        rest.create_deployment(restApiId=rest_id, stageName="prod")
        integration = proxy({"overwrite:header.x-token": secret}, uri) | {"payloadFormatVersion": "1.0"}
        http_id = http.import_api(Body=openapi(integration))["ApiId"]
        http.create_stage(ApiId=http_id, StageName="prod", AutoDeploy=True)
        for api_id, header in ((rest_id, "authorization"), (http_id, "x-token")):
            assert moto_cluster.invoke(api_id, "/prod/a").json()["headers"][header] == ["hunter$1"]
