"""Models, request validators and gateway responses."""

import json

import pytest
from harness import ACCOUNT, assert_sets_every_member, error_of, eventually
from openapi_files import deploy, members, patch, pets

DEFAULT_TEMPLATES = {"application/json": '{"message":$context.error.messageString}'}


def create_model(apigateway, api, name, schema):
    return apigateway.create_model(
        restApiId=api["id"], name=name, contentType="application/json", schema=json.dumps(schema)
    )


def reference(api, name):
    return {"$ref": f"https://apigateway.amazonaws.com/restapis/{api['id']}/models/{name}"}


def test_model_lifecycle(apigateway, api):
    model = {"name": "Pet", "description": "A pet", "schema": '{ "type":  "object" }\n', "contentType": "text/xml"}
    arguments, key = {"restApiId": api["id"], **model}, {"restApiId": api["id"], "modelName": "Pet"}
    assert_sets_every_member(apigateway, "CreateModel", arguments)
    created = members(apigateway.create_model(**arguments))
    assert created == members(apigateway.get_model(**key)) == {**model, "id": created["id"]}
    duplicate = (409, "ConflictException", "Model name already exists for this REST API")
    assert error_of(apigateway.create_model, **arguments) == duplicate
    first = apigateway.get_models(restApiId=api["id"], limit=2)
    assert apigateway.get_models(restApiId=api["id"], position=first["position"])["items"] == [created]

    operations = patch(("replace", "/schema", "{}"), ("replace", "/description", ""))
    updated = apigateway.update_model(**key, patchOperations=operations)
    assert members(updated) == {**members(created, "description"), "schema": "{}"}
    for operation, message in [
        (("add", "/schema", "{}"), "Invalid patch path  '/schema' specified for op 'add'. Please choose"),
        (("replace", "/name", "x"), "Invalid patch path  '/name' specified for op 'replace'. Must be one of: [/desc"),
        (("replace", "/schema", ""), "Model schema must have at least 1 property or array items defined"),
    ]:
        assert error_of(apigateway.update_model, **key, patchOperations=patch(operation))[2].startswith(message)

    assert apigateway.delete_model(**key)["ResponseMetadata"]["HTTPStatusCode"] == 202
    for operation in [apigateway.get_model, apigateway.update_model, apigateway.delete_model]:
        assert error_of(operation, **key) == (404, "NotFoundException", "Invalid model name specified: Pet")


@pytest.mark.parametrize(
    ("name", "schema", "message"),
    [
        ("", "{}", "Model name must be non-empty"),
        ("a-b", "{}", "Model name must be alphanumeric: a-b"),
        ("A", "", "Model schema must have at least 1 property"),
        ("A", "{", "errors : [Invalid model schema specified]"),
        ("A", '{"$ref": "other.json"}', "errors : [Model reference must be in canonical form]"),
        ("A", json.dumps(reference({"id": "a"}, "Absent")), "errors : [Invalid model reference specified"),
    ],
)
def test_an_invalid_model_is_rejected(apigateway, api, name, schema, message):
    error = error_of(apigateway.create_model, restApiId=api["id"], name=name, schema=schema, contentType="text/xml")
    assert error[:2] == (400, "BadRequestException") and message in error[2]


def test_references_are_flattened_and_sampled(apigateway, api):
    tag = {"definitions": {"id": {"type": "integer"}}, "properties": {"id": {"$ref": "#/definitions/id"}}}
    create_model(apigateway, api, "Tag", tag)
    properties = {"name": {"type": "string"}, "tag": reference(api, "Tag"), "parent": reference(api, "Pet")}
    create_model(apigateway, api, "Pet", {"type": "object", "properties": properties})
    key = {"restApiId": api["id"], "modelName": "Pet"}
    assert json.loads(apigateway.get_model(**key, flatten=True)["schema"]) == {
        "type": "object",
        "properties": {"name": {"type": "string"}, "tag": {"$ref": "#/definitions/Tag"}, "parent": {"$ref": "#"}},
        "definitions": {"Tag": {**tag, "properties": {"id": {"$ref": "#/definitions/Tag/definitions/id"}}}},
    }
    header, sample = apigateway.get_model_template(**key)["value"].split("\n", 1)
    assert header == "#set($inputRoot = $input.path('$'))"
    assert json.loads(sample) == {"name": "foo", "tag": {"id": 42}, "parent": {}}


def test_the_template_of_nested_references_is_limited(apigateway, api):
    definitions = {
        f"d{n}": {"properties": {name: {"$ref": f"#/definitions/d{n + 1}"} for name in "abcd"}} for n in range(40)
    }
    create_model(apigateway, api, "Wide", {"type": "array", "items": definitions["d0"], "definitions": definitions})
    template = apigateway.get_model_template(restApiId=api["id"], modelName="Wide")["value"]
    assert "#foreach($elem in $inputRoot.TODO)" in template and len(template) < 1 << 20


def test_a_model_or_validator_in_use_cannot_be_deleted(apigateway, api):
    create_model(apigateway, api, "Pet", {})
    validator = apigateway.create_request_validator(restApiId=api["id"], name="body")["id"]
    method = {"restApiId": api["id"], "resourceId": api["rootResourceId"], "httpMethod": "ANY"}
    apigateway.put_method(
        **method, authorizationType="NONE", requestModels={"application/json": "Pet"}, requestValidatorId=validator
    )
    in_use = (409, "ConflictException", "Cannot delete model 'Pet', is referenced in method request: //ANY")
    assert error_of(apigateway.delete_model, restApiId=api["id"], modelName="Pet") == in_use
    assert error_of(apigateway.delete_request_validator, restApiId=api["id"], requestValidatorId=validator)[0] == 409
    apigateway.delete_method(**method)
    apigateway.delete_model(restApiId=api["id"], modelName="Pet")


def test_request_validator_lifecycle(apigateway, api):
    validator = {"name": "all", "validateRequestBody": True, "validateRequestParameters": True}
    assert_sets_every_member(apigateway, "CreateRequestValidator", validator, omitted=["restApiId"])
    created = members(apigateway.create_request_validator(restApiId=api["id"], **validator))
    key = {"restApiId": api["id"], "requestValidatorId": created["id"]}
    assert created == members(apigateway.get_request_validator(**key)) == {**validator, "id": created["id"]}
    assert apigateway.get_request_validators(restApiId=api["id"])["items"] == [created]

    disabled = {"validateRequestBody": False, "validateRequestParameters": False}
    operations = patch(
        ("replace", "/name", "none"), ("replace", "/validateRequestBody"), ("replace", "/validateRequestParameters", "x")
    )
    updated = apigateway.update_request_validator(**key, patchOperations=operations)
    assert members(updated, "id") == {"name": "none", **disabled}
    blank = error_of(apigateway.update_request_validator, **key, patchOperations=patch(("replace", "/name", "")))
    assert blank[2] == "Request Validator name cannot be blank"
    assert members(apigateway.create_request_validator(restApiId=api["id"]), "id") == disabled

    apigateway.delete_request_validator(**key)
    assert error_of(apigateway.get_request_validator, **key)[2] == "Invalid Request Validator identifier specified"
    missing_api = (400, "BadRequestException", "Invalid REST API identifier specified")
    assert error_of(apigateway.create_request_validator, restApiId="absent") == missing_api


def test_gateway_response_lifecycle(apigateway, api):
    key = {"restApiId": api["id"], "responseType": "THROTTLED"}
    default = {
        "responseType": "THROTTLED",
        "statusCode": "429",
        "responseParameters": {},
        "responseTemplates": DEFAULT_TEMPLATES,
        "defaultResponse": True,
    }
    assert members(apigateway.get_gateway_response(**key)) == default
    header = "gatewayresponse.header.Retry-After"
    custom = {"statusCode": "503", "responseParameters": {header: "'1'"}, "responseTemplates": {"text/plain": "wait"}}
    assert_sets_every_member(apigateway, "PutGatewayResponse", {**key, **custom})
    stored = members(apigateway.put_gateway_response(**key, **custom))
    assert stored == members(apigateway.get_gateway_response(**key)) == {**default, **custom, "defaultResponse": False}

    operations = patch(
        ("replace", "/statusCode", "420"),
        ("replace", f"/responseParameters/{header}", "'2'"),
        ("add", "/responseTemplates/text~1html", "<p>"),
        ("remove", "/responseTemplates/text~1plain"),
    )
    changed = {"statusCode": "420", "responseParameters": {header: "'2'"}, "responseTemplates": {"text/html": "<p>"}}
    assert members(apigateway.update_gateway_response(**key, patchOperations=operations)) == {**stored, **changed}
    for operation, message in [
        (("add", "/statusCode", "400"), "Invalid patch path /statusCode"),
        (("replace",), "Invalid patch path null"),
        (("replace", "/responseTemplates/a~1b", "x"), "Invalid parameter name specified"),
        (("add", "/responseTemplates/a~1b"), "Invalid null or empty value in responseTemplates"),
    ]:
        assert error_of(apigateway.update_gateway_response, **key, patchOperations=patch(operation))[2] == message

    apigateway.delete_gateway_response(**key)
    assert members(apigateway.get_gateway_response(**key)) == default
    assert error_of(apigateway.delete_gateway_response, **key)[2] == "Gateway response type not defined on api"
    for verb in ["get", "put", "update", "delete"]:
        operation = getattr(apigateway, f"{verb}_gateway_response")
        assert error_of(operation, **{**key, "responseType": "TEAPOT"})[1] == "ValidationException"
        missing = error_of(operation, **{**key, "restApiId": "absent"})
        assert missing[2] == f"Invalid API identifier specified {ACCOUNT}:absent"


def test_gateway_responses_inherit_from_their_class(cluster, apigateway):
    api_id = apigateway.import_rest_api(body=json.dumps(pets()))["id"]
    operations = patch(("replace", "/statusCode", "444"))
    apigateway.update_gateway_response(restApiId=api_id, responseType="DEFAULT_4XX", patchOperations=operations)
    apigateway.put_gateway_response(restApiId=api_id, responseType="THROTTLED")
    items = apigateway.get_gateway_responses(restApiId=api_id)["items"]
    listed = {item["responseType"]: (item.get("statusCode"), item["defaultResponse"]) for item in items}
    assert set(listed) == set(apigateway.meta.service_model.shape_for("GatewayResponseType").enum)
    assert listed["MISSING_AUTHENTICATION_TOKEN"] == ("444", True)
    assert (listed["THROTTLED"], listed["DEFAULT_5XX"]) == (("429", False), (None, True))
    deploy(apigateway, api_id)

    def is_served():
        assert cluster.invoke(api_id, "/prod/absent").status == 444

    eventually(is_served)
