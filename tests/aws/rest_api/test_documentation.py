"""Documentation parts and versions."""

import json

import pytest
from harness import assert_sets_every_member, error_of
from openapi_files import deploy, export, members, patch, pets

EXTENSION = "x-amazon-apigateway-documentation"
METHOD = {"type": "METHOD", "path": "/pets", "method": "GET"}


def parts(apigateway, api_id, **filters):
    items = apigateway.get_documentation_parts(restApiId=api_id, **filters)["items"]
    return [(item["location"], json.loads(item["properties"])) for item in items]


def create_part(apigateway, api_id, location, **properties):
    return apigateway.create_documentation_part(restApiId=api_id, location=location, properties=json.dumps(properties))


def documented(*entries):
    entries = [{"location": location, "properties": properties} for location, properties in entries]
    return json.dumps({**pets(), EXTENSION: {"documentationParts": entries}})


def test_part_lifecycle(apigateway, api):
    location = {"type": "RESPONSE_HEADER", "path": "/pets", "method": "GET", "statusCode": "200", "name": "ETag"}
    part = {"location": location, "properties": '{ "description":  "A version" }'}
    assert_sets_every_member(apigateway, "CreateDocumentationPart", part, omitted=["restApiId"])
    created = members(apigateway.create_documentation_part(restApiId=api["id"], **part))
    key = {"restApiId": api["id"], "documentationPartId": created["id"]}
    assert created == members(apigateway.get_documentation_part(**key)) == {**part, "id": created["id"]}
    assert error_of(apigateway.create_documentation_part, restApiId=api["id"], **part)[:2] == (409, "ConflictException")
    updated = apigateway.update_documentation_part(**key, patchOperations=patch(("replace", "/properties", "{}")))
    assert members(updated) == {**created, "properties": "{}"}
    blank = error_of(apigateway.update_documentation_part, **key, patchOperations=patch(("replace", "/properties")))
    assert blank[2] == "Documentation part properties must be non-empty"
    apigateway.delete_documentation_part(**key)
    for verb in ["get", "update", "delete"]:
        missing = error_of(getattr(apigateway, f"{verb}_documentation_part"), **key)
        assert missing == (404, "NotFoundException", "Invalid Documentation part identifier specified")


@pytest.mark.parametrize(
    ("location", "code"),
    [
        ({"type": "INVALID"}, "ValidationException"),
        ({"type": "API", "method": "GET"}, "BadRequestException"),
        ({"type": "MODEL"}, "BadRequestException"),
        ({"type": "RESPONSE", "statusCode": "2xx"}, "BadRequestException"),
    ],
)
def test_an_invalid_location_is_rejected(apigateway, api, location, code):
    error = error_of(apigateway.create_documentation_part, restApiId=api["id"], location=location, properties="{}")
    assert error[:2] == (400, code)


def test_parts_are_filtered_and_paginated(apigateway, api):
    # Terraform sends empty strings for the fields that are not set.
    create_part(apigateway, api["id"], {"type": "API", "path": "", "method": "", "name": "", "statusCode": ""})
    create_part(apigateway, api["id"], METHOD, summary="List")
    create_part(apigateway, api["id"], {"type": "QUERY_PARAMETER", "name": "page"}, description="Page")
    api_part, method, parameter = parts(apigateway, api["id"])
    assert api_part == ({"type": "API"}, {})
    assert parameter[0] == {"type": "QUERY_PARAMETER", "path": "/", "method": "*", "name": "page"}
    assert parts(apigateway, api["id"], type="METHOD") == parts(apigateway, api["id"], path="/pets") == [method]
    assert parts(apigateway, api["id"], nameQuery="pag") == [parameter]
    assert parts(apigateway, api["id"], locationStatus="UNDOCUMENTED") == [api_part]
    position = apigateway.get_documentation_parts(restApiId=api["id"], limit=2)["position"]
    assert parts(apigateway, api["id"], position=position) == [parameter]


def test_an_import_makes_parts_of_the_extension_or_else_of_descriptions(apigateway):
    api_id = apigateway.import_rest_api(body=json.dumps(pets()))["id"]
    described = [
        ({"type": "API"}, {"info": {"description": "A pet store"}}),
        ({**METHOD, "type": "RESPONSE", "statusCode": "200"}, {"description": "The pets"}),
        (METHOD, {"summary": "List pets"}),
    ]
    assert parts(apigateway, api_id) == described
    apigateway.put_rest_api(restApiId=api_id, body=documented((METHOD, {"summary": "Merged"})))
    assert parts(apigateway, api_id) == [*described[:2], (METHOD, {"summary": "Merged"})]
    apigateway.put_rest_api(restApiId=api_id, mode="overwrite", body=documented((METHOD, {"summary": "Only"})))
    assert parts(apigateway, api_id) == [(METHOD, {"summary": "Only"})]


def test_import_documentation_parts(apigateway, api):
    operation, api_id = apigateway.import_documentation_parts, api["id"]
    create_part(apigateway, api_id, {"type": "API"})
    existing = create_part(apigateway, api_id, METHOD, summary="Old")["id"]
    body = documented((METHOD, {"summary": "New"}), ({"type": "MODEL"}, {}))
    assert error_of(operation, restApiId=api_id, body=body, failOnWarnings=True)[2].startswith("Warnings found")
    assert error_of(operation, restApiId=api_id, body="{")[2] == "Unable to build importer with provided input."
    merged = operation(restApiId=api_id, body=body)
    assert merged["ids"] == [existing] and len(merged["warnings"]) == 1
    assert parts(apigateway, api_id) == [({"type": "API"}, {}), (METHOD, {"summary": "New"})]
    assert operation(restApiId=api_id, body=body, mode="overwrite")["ids"] != [existing]
    assert parts(apigateway, api_id) == [(METHOD, {"summary": "New"})]


def test_a_stage_exports_the_snapshot_of_its_version(apigateway):
    parameter = ({"type": "QUERY_PARAMETER", "path": "/", "method": "*", "name": "page"}, {"description": "Inherited"})
    body = documented((METHOD, {"summary": "Published"}), parameter)
    api_id = deploy(apigateway, apigateway.import_rest_api(body=body)["id"])
    assert EXTENSION not in export(apigateway, api_id, extensions="documentation")
    key = {"restApiId": api_id, "documentationVersion": "2024/1 beta"}
    arguments = {**key, "stageName": "prod", "description": "First"}
    assert_sets_every_member(apigateway, "CreateDocumentationVersion", arguments)
    assert error_of(apigateway.create_documentation_version, **{**arguments, "stageName": "absent"})[0] == 404
    created = members(apigateway.create_documentation_version(**arguments))
    assert members(created, "createdDate") == {"version": "2024/1 beta", "description": "First"}
    assert apigateway.get_documentation_versions(restApiId=api_id)["items"] == [created]
    assert error_of(apigateway.create_documentation_version, **key)[0] == 409

    apigateway.import_documentation_parts(restApiId=api_id, mode="overwrite", body=documented())
    apigateway.update_documentation_version(**key, patchOperations=patch(("replace", "/description", "Second")))
    assert members(apigateway.get_documentation_version(**key)) == {**created, "description": "Second"}
    exported = export(apigateway, api_id, extensions="documentation")
    assert exported[EXTENSION]["version"] == "2024/1 beta"
    assert exported[EXTENSION]["documentationParts"] == json.loads(body)[EXTENSION]["documentationParts"]
    operation = exported["paths"]["/pets"]["get"]
    assert (operation["summary"], operation["parameters"][0]["description"]) == ("Published", "Inherited")

    assert error_of(apigateway.delete_documentation_version, **key)[0] == 400
    apigateway.delete_stage(restApiId=api_id, stageName="prod")
    apigateway.delete_documentation_version(**key)
    assert error_of(apigateway.get_documentation_version, **key)[2] == "Invalid Documentation version identifier specified"


def test_versions_are_deleted_with_their_api(apigateway, api):
    key = {"restApiId": api["id"], "documentationVersion": "1"}
    apigateway.create_documentation_version(**key)
    apigateway.delete_rest_api(restApiId=api["id"])
    assert error_of(apigateway.get_documentation_version, **key)[0] == 404
