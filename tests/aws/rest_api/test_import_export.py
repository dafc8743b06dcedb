"""ImportRestApi, PutRestApi and GetExport."""

import json

import pytest
from harness import ACCOUNT, error_of, eventually
from openapi_files import INTEGRATION, deploy, export, members, pets

AUTHORIZER_URI = (
    "arn:aws:apigateway:us-east-1:lambda:path/2015-03-31/functions/"
    f"arn:aws:lambda:us-east-1:{ACCOUNT}:function:authorize/invocations"
)


def resources(apigateway, api_id):
    return {item["path"]: item["id"] for item in apigateway.get_resources(restApiId=api_id)["items"]}


def test_an_imported_api_reads_back_as_on_aws(apigateway):
    file = pets()
    authorizer = {"type": "token", "authorizerUri": AUTHORIZER_URI}
    scheme = {"type": "apiKey", "name": "Token", "in": "header", "x-amazon-apigateway-authtype": "custom"}
    file["components"]["securitySchemes"] = {"token": {**scheme, "x-amazon-apigateway-authorizer": authorizer}}
    file["security"] = [{"token": []}]
    # AWS ignores this field of HTTP APIs, and the base path, without a warning.
    file["paths"]["/pets"]["get"][INTEGRATION]["payloadFormatVersion"] = "1.0"
    api = apigateway.import_rest_api(body=json.dumps(file), failOnWarnings=True)
    assert api["ResponseMetadata"]["HTTPStatusCode"] == 201
    assert (api["name"], api["description"], api["version"]) == ("pets", "A pet store", "1.0")
    assert not {"warnings", "tags"} & set(api)
    assert [model["name"] for model in apigateway.get_models(restApiId=api["id"])["items"]] == ["Pet", "Pets", "Unused"]
    [authorizer] = apigateway.get_authorizers(restApiId=api["id"])["items"]
    assert members(authorizer, "id") == {
        "name": "token",
        "type": "TOKEN",
        "authType": "custom",
        "authorizerUri": AUTHORIZER_URI,
        "identitySource": "method.request.header.Token",
    }
    resource_id = resources(apigateway, api["id"])["/pets"]
    assert members(apigateway.get_method(restApiId=api["id"], resourceId=resource_id, httpMethod="GET")) == {
        "httpMethod": "GET",
        "apiKeyRequired": False,
        "authorizationType": "CUSTOM",
        "authorizerId": authorizer["id"],
        "requestParameters": {"method.request.querystring.page": False},
        "methodResponses": {"200": {"statusCode": "200", "responseModels": {"application/json": "Pets"}}},
        "methodIntegration": {
            "type": "MOCK",
            "cacheKeyParameters": [],
            "cacheNamespace": resource_id,
            "passthroughBehavior": "WHEN_NO_MATCH",
            "timeoutInMillis": 29000,
            "requestTemplates": {"application/json": '{"statusCode": 200}'},
            "integrationResponses": {"200": {"statusCode": "200", "responseTemplates": {"text/plain": "[]"}}},
        },
    }


@pytest.mark.parametrize(("basepath", "path"), [("ignore", "/pets"), ("prepend", "/a/b/pets"), ("split", "/b/pets")])
def test_import_parameters(apigateway, basepath, path):
    parameters = {"basepath": basepath, "endpointConfigurationTypes": "REGIONAL", "ignore": "documentation"}
    api = apigateway.import_rest_api(body=json.dumps(pets()), parameters=parameters)
    assert path in resources(apigateway, api["id"])
    assert api["endpointConfiguration"] == {"types": ["REGIONAL"], "ipAddressType": "ipv4"}
    assert apigateway.get_documentation_parts(restApiId=api["id"])["items"] == []


@pytest.mark.parametrize("mode", ["merge", "overwrite"])
def test_put_takes_the_title_and_preserves_tags_and_endpoint(apigateway, mode):
    endpoint = {"types": ["REGIONAL"], "ipAddressType": "dualstack"}
    settings = {"tags": {"team": "pets"}, "endpointConfiguration": endpoint, "securityPolicy": "TLS_1_2"}
    api = apigateway.create_rest_api(name="old", binaryMediaTypes=["image/gif"], **settings)
    apigateway.create_resource(restApiId=api["id"], parentId=api["rootResourceId"], pathPart="old")
    file = {**pets(), "x-amazon-apigateway-binary-media-types": ["image/png"]}
    # The default mode is merge.
    arguments = {"mode": mode} if mode == "overwrite" else {}
    updated = apigateway.put_rest_api(restApiId=api["id"], body=json.dumps(file), **arguments)
    assert (updated["name"], updated["rootResourceId"]) == ("pets", api["rootResourceId"])
    assert {name: updated[name] for name in settings} == settings
    assert updated["binaryMediaTypes"] == (["image/gif", "image/png"] if mode == "merge" else ["image/png"])
    assert ("/old" in resources(apigateway, api["id"])) == (mode == "merge")


def test_put_of_a_file_without_a_title_preserves_the_name(apigateway, api):
    file = {**pets(), "info": {"version": "2"}}
    assert apigateway.put_rest_api(restApiId=api["id"], body=json.dumps(file))["name"] == api["name"]


def test_a_rejected_file_changes_nothing(apigateway, api):
    def put(file, **arguments):
        return error_of(apigateway.put_rest_api, restApiId=api["id"], body=file, **arguments)

    for unreadable in ["{", "not: openapi", ""]:
        assert put(unreadable) == (400, "BadRequestException", "Invalid OpenAPI input.")
    assert put("{}", mode="replace")[1] == "ValidationException"
    file = pets()
    integration = file["paths"]["/pets"]["get"][INTEGRATION]
    integration["requestParameters"] = {"integration.request.header.flag": True}
    warning = (
        "Invalid format for 'requestParameters'. Expected type string for property 'integration.request.header.flag' "
        "of resource '/pets' and method 'GET' but got 'true'"
    )
    assert put(json.dumps(file), failOnWarnings=True)[2] == f"Warnings found during import:\n\t{warning}"
    assert apigateway.import_rest_api(body=json.dumps(file))["warnings"] == [warning]
    integration["type"] = "ftp"
    assert put(json.dumps(file))[2].startswith('Errors found during import:\n\tpaths["/pets"].get')
    assert list(resources(apigateway, api["id"])) == ["/"]
    missing = error_of(apigateway.put_rest_api, restApiId="absent", body=json.dumps(pets()))
    assert missing == (404, "NotFoundException", f"Invalid API identifier specified {ACCOUNT}:absent")


def test_exports_have_the_form_of_aws(apigateway):
    api_id = deploy(apigateway, apigateway.import_rest_api(body=json.dumps(pets()))["id"])
    host = f"{api_id}.execute-api.us-east-1.amazonaws.com"
    expected = pets()
    operation = expected["paths"]["/pets"]["get"]
    integration = operation.pop(INTEGRATION)
    del operation["summary"], expected["components"]["schemas"]["Unused"]
    operation["responses"]["200"]["description"] = "200 response"
    expected["servers"] = [{"url": f"https://{host}/{{basePath}}", "variables": {"basePath": {"default": "prod"}}}]
    assert export(apigateway, api_id) == export(apigateway, api_id, extensions="postman") == expected
    operation[INTEGRATION] = {**integration, "passthroughBehavior": "when_no_match"}
    assert export(apigateway, api_id, extensions="apigateway") == expected
    assert export(apigateway, api_id, extensions="integrations,authorizers,validators") == expected

    swagger = export(apigateway, api_id, "swagger")
    assert (swagger["host"], swagger["basePath"], swagger["schemes"]) == (host, "/prod", ["https"])
    operation = swagger["paths"]["/pets"]["get"]
    assert (operation["consumes"], operation["produces"]) == (["application/json"], ["application/json", "text/plain"])
    assert set(swagger["definitions"]) == {"Pet", "Pets"} and INTEGRATION not in operation

    arguments = {"restApiId": api_id, "stageName": "prod", "exportType": "oas30"}
    assert error_of(apigateway.get_export, **{**arguments, "exportType": "raml"})[0] == 400
    assert error_of(apigateway.get_export, **arguments, parameters={"extensions": "other"})[0] == 400
    assert error_of(apigateway.get_export, **{**arguments, "stageName": "x"})[2] == "Invalid stage identifier specified"


@pytest.mark.parametrize(("export_type", "suffix"), [("oas30", "yaml"), ("swagger", "json")])
def test_an_export_can_be_imported_and_served(cluster, apigateway, export_type, suffix):
    file = {**pets(), "x-amazon-apigateway-security-policy": "TLS_1_2"}
    exported = apigateway.get_export(
        restApiId=deploy(apigateway, apigateway.import_rest_api(body=json.dumps(file))["id"]),
        stageName="prod",
        exportType=export_type,
        accepts=f"application/{suffix}",
        parameters={"extensions": "apigateway"},
    )
    assert exported["contentDisposition"] == f'attachment; filename="{export_type}_1.0.{suffix}"'
    text = exported["body"].read()
    assert text.startswith(b"{" if suffix == "json" else b"openapi:")
    copy = apigateway.import_rest_api(body=text, failOnWarnings=True)
    assert copy["securityPolicy"] == "TLS_1_2"
    deploy(apigateway, copy["id"])

    def is_served():
        assert cluster.invoke(copy["id"], "/prod/pets").body == b"[]"

    eventually(is_served)


def test_import_error_suggests_no_cli_flag(apigateway):
    message = error_of(apigateway.import_rest_api, body=json.dumps({"openapi": "3.0.1", "info": {}, "paths": {}}))[2]
    assert message.endswith("set info.title")
