"""Generated SDKs: each is built and calls a live API. The programs that use them are in sdk_clients."""

import io
import json
import os
import shutil
import subprocess
import zipfile
from types import SimpleNamespace

import portal_support
import pytest
from browser_support import run_in_browser
from harness import ACCOUNT, REGION, SLUICE, archive, error_of, eventually
from http_api_support import HttpApi
from lambda_support import create_function, unique, uri
from oidc_provider import start_provider
from paths import ROOT
from sdk_support import (
    AUTHORIZER,
    CLIENTS,
    LANGUAGES,
    PRIVATE,
    build,
    pet_store,
    run,
    run_client,
    start_backend,
)

PARAMETERS = {"javascript": {}, "python": {}, "java": {"javaPackageName": "com.example.pets"}, "ruby": {}}


def policy(**statement):
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", **statement}]})


def temporary_key(cluster):
    iam, name = cluster.client("iam"), unique("sdk")
    trust = policy(Action="sts:AssumeRole", Principal={"AWS": f"arn:aws:iam::{ACCOUNT}:root"})
    role = iam.create_role(RoleName=name, AssumeRolePolicyDocument=trust)["Role"]
    iam.put_role_policy(RoleName=name, PolicyName="invoke", PolicyDocument=policy(Action="execute-api:Invoke", Resource="*"))
    key = cluster.client("sts").assume_role(RoleArn=role["Arn"], RoleSessionName="sdk")["Credentials"]
    return {"id": key["AccessKeyId"], "secret": key["SecretAccessKey"], "session": key["SessionToken"], "region": REGION}


@pytest.fixture(scope="module")
def store(cluster, apigateway):
    function = create_function(cluster.client("lambda"), Code={"ZipFile": archive({"index.js": AUTHORIZER})})
    settings = temporary_key(cluster)
    with start_backend() as backend:
        api_id = apigateway.import_rest_api(body=json.dumps(pet_store(backend, uri(function["FunctionArn"]))))["id"]
        apigateway.create_deployment(restApiId=api_id, stageName="prod", variables={"shard": PRIVATE})
        key = apigateway.create_api_key(name=unique("sdk"), enabled=True)
        plan = apigateway.create_usage_plan(name=unique("sdk"), apiStages=[{"apiId": api_id, "stage": "prod"}])
        apigateway.create_usage_plan_key(usagePlanId=plan["id"], keyId=key["id"], keyType="API_KEY")

        def check():
            assert cluster.invoke(api_id, "/prod/pets/1", headers={"x-api-key": key["value"]}).status == 200

        eventually(check)
        yield SimpleNamespace(id=api_id, backend=backend, settings=settings | {"key": key["value"]})


def get_sdk(apigateway, api_id, sdk_type, parameters=None, stage="prod"):
    response = apigateway.get_sdk(restApiId=api_id, stageName=stage, sdkType=sdk_type, parameters=parameters or {})
    assert response["contentDisposition"] == f'attachment; filename="{sdk_type}_{api_id}.zip"'
    return zipfile.ZipFile(io.BytesIO(response["body"].read()))


def generate(cluster, api_id, language, directory, *flags, stage="prod"):
    return cluster.cli("api", "sdk", api_id, "--stage", stage, "--language", language, "--directory", directory, *flags)


def failure(cluster, *arguments, **environment):
    command = [SLUICE, "--control", cluster.ready["admin"][0], "api", "sdk", *arguments]
    done = subprocess.run(command, env=os.environ | environment, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode != 0
    return done.stderr


@pytest.mark.parametrize("language", LANGUAGES)
def test_sdk_calls_a_live_api(apigateway, store, tmp_path, language):
    get_sdk(apigateway, store.id, language, PARAMETERS[language]).extractall(tmp_path)
    run_client(language, tmp_path, store.settings)


@pytest.mark.parametrize("language", LANGUAGES)
def test_cli_writes_the_same_files_without_private_settings(cluster, apigateway, store, tmp_path, language):
    result = generate(cluster, store.id, language, tmp_path)
    assert result["baseUrl"] == f"{cluster.gateway}/_aws/execute-api/{store.id}/prod"
    files = {str(path.relative_to(tmp_path)): path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()}
    downloaded = get_sdk(apigateway, store.id, language)
    assert files == {name: downloaded.read(name) for name in downloaded.namelist()}
    for secret in (PRIVATE, store.backend, "arn:aws", "shard", store.settings["key"]):
        assert not [name for name, content in files.items() if secret.encode() in content], secret
    assert b"alert(1)" in files["README.md"] and b"<script>" not in files["README.md"]


def test_cli_flags_and_errors(cluster, store, tmp_path):
    generate(cluster, store.id, "postman", tmp_path, "--base-url", "https://api.example.com/v1/")
    collection = json.loads((tmp_path / "postman_collection.json").read_text())
    assert collection["variable"][0] == {"key": "baseUrl", "value": "https://api.example.com/v1"}
    common = [store.id, "--stage", "prod", "--directory", tmp_path, "--language"]
    assert "add --overwrite" in failure(cluster, *common, "ruby")
    assert "expected a gem name" in failure(cluster, *common, "ruby", "--overwrite", "--package-name", "../pets")
    assert "is for openapi-generator" in failure(cluster, *common, "ruby", "--generator-option", "a=b")
    assert "pip install openapi-generator-cli" in failure(cluster, *common, "swift", "--overwrite", PATH=str(tmp_path))
    assert "does not exist" in failure(cluster, store.id, "--stage", "absent", "--language", "ruby", "--directory", tmp_path / "new")
    assert [path.name for path in tmp_path.iterdir()] == ["postman_collection.json"]
    generate(cluster, store.id, "javascript", tmp_path, "--overwrite", "--package-name", "@example/pets", "--package-version", "2.0.0")
    manifest = json.loads((tmp_path / "package.json").read_text())
    assert (manifest["name"], manifest["version"]) == ("@example/pets", "2.0.0")


def test_http_api_with_a_jwt_authorizer_and_the_default_stage(cluster, store, tmp_path):
    api = HttpApi(cluster)
    jwt = {"AuthorizerType": "JWT", "JwtConfiguration": {"Issuer": "https://127.0.0.1:9", "Audience": ["pets"]}}
    authorizer = api.client.create_authorizer(ApiId=api.id, Name="jwt", IdentitySource=["$request.header.Authorization"], **jwt)
    api.proxy("GET /pets/{id}", store.backend, route={"AuthorizationType": "JWT", "AuthorizerId": authorizer["AuthorizerId"]})
    api.proxy("$default", store.backend)
    generate(cluster, api.deploy().id, "python", tmp_path, "--package-name", "pets", stage="$default")
    assert 'credentials=["token", ' in (tmp_path / "pets/_client.py").read_text().split("def get_pets_by_id(")[1].split("def ")[0]
    script = "import pets; print(pets.Client().put_by_proxy(proxy='a/b', body={'c': 1}).data['body'])"
    assert run(tmp_path, "python3", "-c", script) == '{"c": 1}\n'


def test_sdk_types_and_their_parameters(apigateway, store):
    pages = list(apigateway.get_paginator("get_sdk_types").paginate(PaginationConfig={"PageSize": 3}))
    assert [[one["id"] for one in page["items"]] for page in pages] == [["android", "java", "javascript"], ["python", "ruby"]]
    android = {"groupId": "com.example", "invokerPackage": "com.example.app", "artifactId": "Pets-client", "artifactVersion": "1.0.7"}
    assert [one["name"] for one in apigateway.get_sdk_type(id="android")["configurationProperties"]] == list(android)
    files = get_sdk(apigateway, store.id, "android", android)
    assert "src/main/java/com/example/app/model/Pet.java" in files.namelist()
    assert b"com.example</groupId>\n  <artifactId>Pets-client</artifactId>\n  <version>1.0.7<" in files.read("pom.xml")
    files = get_sdk(apigateway, store.id, "java", {"service.name": "Pet Store", "java.package-name": "pets", "java.license-text": "MIT"})
    assert b"public final class PetStore {" in files.read("src/main/java/pets/PetStore.java") and files.read("LICENSE") == b"MIT"
    files = get_sdk(apigateway, store.id, "ruby", {"service.name": "Shop", "ruby.gem-name": "pet-shop", "ruby.gem-version": "0.01"})
    assert b"module Shop\n" in files.read("lib/pet-shop.rb") and b'"0.01"' in files.read("pet-shop.gemspec")

    def error(**arguments):
        return error_of(apigateway.get_sdk, **{"restApiId": store.id, "stageName": "prod", "sdkType": "java"} | arguments)

    assert error_of(apigateway.get_sdk_type, id="cobol")[:2] == error(stageName="absent")[:2] == (404, "NotFoundException")
    assert "sluice api sdk" in error(sdkType="swift")[2]
    for parameters in ({"classPrefix": "P"}, {"java.package-name": "a;b"}, {"java.build-system": "ant"}, {"java.group-id": "<a>"}):
        assert error(parameters=parameters)[:2] == (400, "BadRequestException")


def test_sdk_has_the_documentation_version_of_its_stage(apigateway, store):
    api = {"restApiId": store.id}
    location = {"type": "QUERY_PARAMETER", "path": "/awkward0", "method": "GET", "name": "self"}
    part = next(one for one in apigateway.get_documentation_parts(**api, limit=500)["items"] if one["location"] == location)
    patch = {"op": "replace", "path": "/properties", "value": '{"description": "Second edition"}'}
    apigateway.update_documentation_part(**api, documentationPartId=part["id"], patchOperations=[patch])
    apigateway.create_stage(**api, stageName="beta", deploymentId=apigateway.get_stage(**api, stageName="prod")["deploymentId"])
    apigateway.create_documentation_version(**api, documentationVersion="2", stageName="beta")
    for stage in ("prod", "beta"):
        assert (b"Second edition" in get_sdk(apigateway, store.id, "javascript", stage=stage).read("index.d.ts")) == (stage == "beta")


def test_portal_offers_the_sdks(cluster, tmp_path):
    with start_provider() as provider, portal_support.start_backend() as backend:
        portal = portal_support.Portal(cluster.cli, cluster.ready["gateway"], tmp_path, provider, backend)
        for language in LANGUAGES:
            path = f"/downloads/{portal.api_id}/prod/sdk-{language}.zip"
            assert path.encode() in portal.request("/api/catalog").body
            files = zipfile.ZipFile(io.BytesIO(portal.request(path).body))
            text = b"".join(files.read(name) for name in files.namelist()).decode()
            assert "List pets" in text and portal.openapi()["servers"][0]["url"] in text
            assert PRIVATE not in text and backend.url not in text


@pytest.mark.slow
def test_javascript_sdk_signs_requests_in_a_browser(cluster, apigateway, store, tmp_path):
    get_sdk(apigateway, store.id, "javascript").extractall(tmp_path)
    seen = run_in_browser("sdk_browser.cjs", directory=str(tmp_path), origin=cluster.gateway, **store.settings)
    assert (seen["method"], seen["path"], seen["body"]) == ("PATCH", "/files/a%20b/c?q=%C3%A9", '{"a":1}')


@pytest.mark.slow
@pytest.mark.parametrize("language", ["python", "ruby", "javascript"])
def test_manifest_builds_a_package(apigateway, store, tmp_path, language):
    get_sdk(apigateway, store.id, language).extractall(tmp_path)
    command, package = {
        "python": (["python3", "-m", "pip", "wheel", "."], "pets_sdk-1.2.0-py3-none-any.whl"),
        "ruby": (["gem", "build"], "pets_sdk-1.2.0.gem"),
        "javascript": (["npm", "pack", "--offline"], "pets-sdk-1.2.0.tgz"),
    }[language]
    run(tmp_path, *command)
    assert (tmp_path / package).is_file()


@pytest.mark.slow
def test_java_sdk_verifies_the_server_of_a_patch_request(apigateway, store, tmp_path):
    """PATCH does not use HttpURLConnection, so the SDK itself verifies the host name and decodes chunks."""
    get_sdk(apigateway, store.id, "java", PARAMETERS["java"]).extractall(tmp_path)
    shutil.copy(CLIENTS / "PatchOverTls.java", tmp_path)
    build("java", tmp_path)
    key = ["-keyalg", "EC", "-dname", "CN=test", "-ext", "san=ip:127.0.0.1"]
    run(tmp_path, "keytool", "-genkeypair", *key, "-keystore", "keys.p12", "-storepass", "password")
    stores = [f"-Djavax.net.ssl.{kind}Store{setting}" for kind in ("key", "trust") for setting in ("=keys.p12", "Password=password")]
    assert run(tmp_path, "java", *stores, "-cp", "classes", "PatchOverTls").split() == ["PATCH", "SSLHandshakeException"]


@pytest.fixture(scope="module")
def github(cluster, tmp_path_factory):
    directory, name = tmp_path_factory.mktemp("github"), unique("github")
    run(directory, "zstd", "-dq", ROOT / "tests/data/github.json.zst", "-o", "github.json")
    cluster.cli("api", "import", directory / "github.json", "--name", name, "--backend", "http://127.0.0.1:9")
    cluster.cli("api", "deploy", name, "--stage", "prod")
    return name


@pytest.mark.slow
@pytest.mark.parametrize("language", LANGUAGES)
def test_sdk_of_github_builds(cluster, github, tmp_path, language):
    generate(cluster, github, language, tmp_path)
    assert (tmp_path / "README.md").read_text().count("\n| `") > 1200
    build(language, tmp_path)


@pytest.mark.slow
def test_other_languages_use_openapi_generator(cluster, apigateway, store, tmp_path):
    if not shutil.which("openapi-generator-cli"):
        pytest.skip("openapi-generator-cli is not installed; tests/run.sh --full installs it")
    api_id = apigateway.import_rest_api(body=json.dumps(portal_support.pet_store("zoo", store.backend)))["id"]
    apigateway.create_deployment(restApiId=api_id, stageName="prod")
    for language, option, pattern in [("swift", "projectName=Zoo", "Zoo/Models/Pet.swift"), ("objectivec", "classPrefix=ZOO", "ZOOPet.m")]:
        generate(cluster, api_id, language, tmp_path / language, "--generator-option", option)
        assert list((tmp_path / language).rglob(pattern))
    assert not [path for path in tmp_path.rglob("*") if path.is_file() and PRIVATE.encode() in path.read_bytes()]
    assert "list` shows its languages" in failure(cluster, store.id, "--stage", "prod", "--language", "cobol", "--directory", tmp_path / "new")
