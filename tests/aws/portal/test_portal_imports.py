"""The descriptions, types, examples and security schemes of an imported file, in portals and SDKs."""

import json

import pytest
import yaml
from lambda_support import unique
from paths import ROOT

pytest.importorskip("joserfc")
from portal_support import LIBRARY, PRIVATE, import_api, publish, run_cli, start_backend
from sdk_support import build, run

DATA = ROOT / "tests/data"


def with_integrations():
    file = yaml.safe_load(LIBRARY.read_text())
    integration = {"type": "http_proxy", "httpMethod": "GET", "uri": "http://127.0.0.1:9", "payloadFormatVersion": "1.0"}
    for item in file["paths"].values():
        for method in item.keys() - {"parameters"}:
            item[method]["x-amazon-apigateway-integration"] = integration
    return json.dumps(file)


def write(directory, content):
    file = directory / f"{unique('file')}.json"
    file.write_text(json.dumps(content))
    return file


def applied(cluster, directory, kind):
    name = unique("api")
    (directory / "library.json").write_text(with_integrations())
    file = write(directory, {"kind": kind, "name": name, "spec": {"openapi": "library.json"}})
    cluster.cli("apply", "-f", file)
    assert "unchanged" in json.dumps(cluster.cli("apply", "-f", file)).lower()
    return cluster.cli("api", "get", name)["id"]


def exported_and_imported(cluster, directory, kind):
    original = import_api(cluster, LIBRARY, "--kind", kind)
    copy = import_api(cluster, write(directory, cluster.cli("api", "export", original)))
    assert cluster.cli("api", "get", copy)["documentation"] == cluster.cli("api", "get", original)["documentation"]
    assert "List books" not in run_cli(cluster, "api", "get", copy).stdout
    return copy


def documented_later(cluster, _):
    api_id = cluster.client("apigateway").import_rest_api(body=with_integrations(), parameters={"ignore": "documentation"})["id"]
    assert "documentation" not in cluster.cli("api", "get", api_id)
    cluster.cli("api", "document", api_id, LIBRARY)
    return api_id


IMPORTS = {
    "cli-rest": lambda cluster, directory: exported_and_imported(cluster, directory, "rest"),
    "cli-http": lambda cluster, directory: exported_and_imported(cluster, directory, "http"),
    "apply-rest": lambda cluster, directory: applied(cluster, directory, "RestApi"),
    "apply-http": lambda cluster, directory: applied(cluster, directory, "HttpApi"),
    "aws-rest": lambda cluster, _: cluster.client("apigateway").import_rest_api(body=with_integrations())["id"],
    "aws-http": lambda cluster, _: cluster.client("apigatewayv2").import_api(Body=with_integrations())["ApiId"],
    "document": documented_later,
}


@pytest.mark.parametrize("way", IMPORTS)
def test_every_import_reaches_the_portal(cluster, tmp_path, way):
    *_, file = publish(cluster, IMPORTS[way](cluster, tmp_path))
    assert PRIVATE not in json.dumps(file)
    assert file["tags"] == [{"name": "Books", "description": "Everything on the *shelves*."}]
    listing, cover, schemas = file["paths"]["/books"]["get"], file["paths"]["/books/{id}/cover"], file["components"]["schemas"]
    assert (listing["summary"], listing["description"]) == ("List books", "Returns the **newest** books first.")
    limit, genre, _, fields = listing["parameters"]
    assert (limit["description"], limit["example"], limit["schema"]) == ("The size of a page", 20, {"type": "integer", "maximum": 100})
    assert schemas[genre["schema"]["$ref"].split("/")[-1]]["enum"] == ["novel", "poetry"] and fields["explode"] is False
    descriptions = {status: response["description"] for status, response in listing["responses"].items()}
    assert descriptions == {"200": "A page of books", "404": "Something went wrong", "5XX": "Something went wrong"}
    assert listing["responses"]["200"]["content"]["application/json"]["examples"]["classics"]["value"] == [{"title": "Emma"}]
    assert schemas["Book"]["required"] == ["title"] and "Problem" in schemas
    assert cover["put"]["parameters"][0]["description"] == "The book's number" and list(cover["put"]["requestBody"]["content"]) == ["image/png"]
    assert [one.get("security") for one in (listing, cover["put"], cover["post"])] == [[{"bearerAuth": []}], [{"basicAuth": []}], None]
    assert file["components"]["securitySchemes"]["bearerAuth"] == {"type": "http", "scheme": "bearer"}


def test_later_changes_take_precedence_over_the_file(cluster, apigateway, tmp_path):
    api_id = import_api(cluster, LIBRARY, "--basepath", "prepend")
    preflight = {"responses": {"200": {"description": "", "headers": {"Access-Control-Allow-Origin": {"schema": {"type": "string"}}}}}}
    more = {"openapi": "3.0.1", "info": {"title": "more"}, "paths": {"/authors": {"get": {"summary": "List authors"}, "options": preflight}}}
    cluster.cli("api", "import", write(tmp_path, more), "--update", api_id, "--mode", "merge", "--backend", "http://127.0.0.1:9")
    books = next(one["id"] for one in apigateway.get_resources(restApiId=api_id)["items"] if one["path"] == "/v1/books")
    changes = [{"op": "remove", "path": "/requestParameters/method.request.querystring.genre"}, {"op": "replace", "path": "/apiKeyRequired", "value": "true"}]
    apigateway.update_method(restApiId=api_id, resourceId=books, httpMethod="GET", patchOperations=changes)
    apigateway.delete_method(restApiId=api_id, resourceId=books, httpMethod="POST")
    [part] = apigateway.get_documentation_parts(restApiId=api_id, nameQuery="limit")["items"]
    apigateway.delete_documentation_part(restApiId=api_id, documentationPartId=part["id"])
    paths = publish(cluster, api_id)[2]["paths"]
    assert [[one["summary"] for one in paths[path].values()] for path in ("/v1/books", "/authors")] == [["List books"], ["List authors"]]
    listing = paths["/v1/books"]["get"]
    assert [(one["name"], one.get("description")) for one in listing["parameters"]] == [("limit", None), ("ids", None), ("fields", None)]
    assert listing["security"] == [{"api_key": [], "bearerAuth": []}]


def test_swagger_2_is_converted(cluster, tmp_path):
    parameters = [{"name": "tags", "in": "query", "type": "array", "items": {"type": "integer"}}, {"name": "photo", "in": "formData", "type": "file"}]
    responses = {"default": {"description": "Failed", "schema": {"$ref": "#/definitions/api_error"}, "examples": {"application/json": {"code": 1}}}}
    source = {
        "swagger": "2.0",
        "info": {"title": "old"},
        "paths": {"/photos": {"post": {"parameters": parameters, "responses": responses, "security": [{"oauth": ["write"]}]}}},
        "definitions": {"api_error": {"type": "object"}},
        "securityDefinitions": {"oauth": {"type": "oauth2", "flow": "application", "tokenUrl": "https://id.example/token"}},
    }
    *_, file = publish(cluster, import_api(cluster, write(tmp_path, source)))
    operation = file["paths"]["/photos"]["post"]
    assert [(one["explode"], one["schema"]["items"]) for one in operation["parameters"]] == [(False, {"type": "integer"})]
    assert operation["requestBody"]["content"]["multipart/form-data"]["schema"]["properties"] == {"photo": {"type": "string", "format": "binary"}}
    assert operation["responses"]["default"]["content"]["application/json"] == {"schema": {"$ref": "#/components/schemas/api_error"}, "example": {"code": 1}}
    assert file["components"]["securitySchemes"]["oauth"]["flows"] == {"clientCredentials": {"tokenUrl": "https://id.example/token", "scopes": {}}}


@pytest.mark.parametrize("details", ["not gzip", {"paths": {"/a": {"get": {"parameters": [1, {}], "responses": {"200": 1}, "security": [1]}}}, "info": []}])
def test_malformed_details_are_ignored(cluster, tmp_path, details):
    source = {"openapi": "3.0.1", "info": {"title": "a"}, "paths": {"/a": {"get": {}}}, "x-amazon-apigateway-documentation": {"x-sluice-details": details}}
    *_, file = publish(cluster, import_api(cluster, write(tmp_path, source)))
    assert list(file["paths"]["/a"]["get"]["responses"]) == ["default"]


def test_references_that_expand_too_far_cost_only_the_documentation(cluster, tmp_path):
    paths = {f"/p{index}": {"get": {"parameters": [{"$ref": "#/components/parameters/Long"}]}} for index in range(100)}
    components = {"parameters": {"Long": {"name": "q", "in": "query", "description": "x" * 300_000}}}
    api_id = import_api(cluster, write(tmp_path, {"openapi": "3.0.1", "info": {"title": "a"}, "paths": paths, "components": components}))
    api = cluster.cli("api", "get", api_id)
    assert "documentation" not in api and "the documentation is too large" in api["warnings"][0]


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["rest", "http"])
def test_githubs_description_fits(cluster, kind):
    *_, file = publish(cluster, import_api(cluster, DATA / "github.json.zst", "--kind", kind))
    operations = [operation for item in file["paths"].values() for operation in item.values()]
    assert len(operations) == 1222 and all(operation["summary"] for operation in operations)
    parameters = file["paths"]["/repos/{owner}/{repo}/issues"]["get"]["parameters"]
    assert next(one["schema"]["enum"] for one in parameters if one["name"] == "state") == ["open", "closed", "all"]


def generate(cluster, api_id, language, directory):
    cluster.cli("api", "deploy", api_id, "--stage", "prod")
    cluster.cli("api", "sdk", api_id, "--stage", "prod", "--language", language, "--directory", directory, "--package-name", "library")


CALLS = {
    "python": ["python3", "-c", "import library; print(library.Client(token='tok').list_books(ids=[1, 2]).data['path'])"],
    "javascript": ["node", "-e", "import('./index.js').then((sdk) => new sdk.Client({token: 'tok'}).listBooks({ids: [1, 2]})).then((r) => console.log(r.data.path))"],
}


@pytest.mark.parametrize("language", CALLS)
def test_sdk_sends_the_token_that_the_backend_checks(cluster, tmp_path, language):
    with start_backend() as backend:
        generate(cluster, import_api(cluster, LIBRARY, backend=backend.url), language, tmp_path)
        assert run(tmp_path, *CALLS[language]) == "/books?ids=1&ids=2\n"
        assert backend.headers["authorization"] == "Bearer tok"
    readme = (tmp_path / "README.md").read_text()
    assert "YOUR_TOKEN" in readme and "x-api-key" not in readme and "Signature" not in readme


TYPE_CHECKS = {
    "python": ("use.py", "from library import Client\nClient().list_books(limit={}, genre={})"),
    "javascript": ("use.mts", "import {{ Client }} from './index.js';\nnew Client().listBooks({{ limit: {}, genre: {} }});"),
}


@pytest.mark.slow
@pytest.mark.parametrize("language", TYPE_CHECKS)
def test_type_checkers_reject_wrong_parameters(cluster, tmp_path, language):
    generate(cluster, import_api(cluster, LIBRARY), language, tmp_path)
    name, source = TYPE_CHECKS[language]
    (tmp_path / name).write_text(source.format(5, "'novel'"))
    build(language, tmp_path)
    (tmp_path / name).write_text(source.format("'many'", "'opera'"))
    with pytest.raises(AssertionError, match=r"(?s)(: error.*){2}"):
        build(language, tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize(("language", "pattern", "expected"), [("java", "*.java", "setLimit(long value)"), ("ruby", "*.rb", "@param limit [Integer]")])
def test_java_and_ruby_have_parameter_types(cluster, tmp_path, language, pattern, expected):
    generate(cluster, import_api(cluster, LIBRARY), language, tmp_path)
    build(language, tmp_path)
    assert any(expected in file.read_text() for file in tmp_path.rglob(pattern))
