"""Methods and method responses."""

from harness import assert_sets_every_member, error_of
from routing import (
    add_authorizer,
    add_method,
    bad_request,
    conflict,
    members,
    missing,
    not_found,
    patches,
    status_of,
)

HEADER = "method.response.header.ETag"
INVALID_AUTHORIZER = bad_request(
    "Invalid authorizer ID specified. Setting the authorization type to CUSTOM or COGNITO_USER_POOLS requires a valid "
    "authorizer."
)


def test_defaults_and_delete(apigateway, api):
    key = {"restApiId": api["id"], "resourceId": api["rootResourceId"], "httpMethod": "ANY"}
    created = apigateway.put_method(**key, authorizationType="none")
    expected = {"httpMethod": "ANY", "authorizationType": "NONE", "apiKeyRequired": False}
    assert (status_of(created), members(created), members(apigateway.get_method(**key))) == (201, expected, expected)
    exists = conflict("Method already exists for this resource")
    assert error_of(apigateway.put_method, **key, authorizationType="NONE") == exists
    assert status_of(apigateway.delete_method(**key)) == 204
    for operation in (apigateway.get_method, apigateway.update_method, apigateway.delete_method):
        assert error_of(operation, **key) == missing("Method")
        assert error_of(operation, **{**key, "resourceId": "nothing"}) == missing("Resource")
        assert error_of(operation, **{**key, "restApiId": "nothing"}) == missing("Resource")


def test_round_trip_and_every_patch_path(apigateway, api):
    pool = add_authorizer(apigateway, api, name="pool", type="COGNITO_USER_POOLS", providerARNs=["arn:pool"])
    apigateway.create_model(restApiId=api["id"], name="Pet", contentType="application/json", schema='{"type":"object"}')
    key = {"restApiId": api["id"], "resourceId": api["rootResourceId"], "httpMethod": "POST"}
    settings = {
        "authorizationType": "COGNITO_USER_POOLS",
        "authorizerId": pool["authorizerId"],
        "authorizationScopes": ["write", "read"],
        "apiKeyRequired": True,
        "operationName": "AddPet",
        "requestParameters": {"method.request.querystring.a": True, "method.request.header.B": False},
        "requestModels": {"application/json": "Pet", "text/plain": "Empty"},
        "requestValidatorId": apigateway.create_request_validator(restApiId=api["id"], name="all")["id"],
    }
    assert_sets_every_member(apigateway, "PutMethod", {**key, **settings})
    apigateway.put_method(**key, **settings)
    assert members(apigateway.get_method(**key)) == {"httpMethod": "POST", **settings}

    scopes = patches(("add", "/authorizationScopes", "admin"), ("remove", "/authorizationScopes", "write"))
    assert apigateway.update_method(**key, **scopes)["authorizationScopes"] == ["read", "admin"]
    guard = add_authorizer(apigateway, api)["authorizerId"]
    updated = apigateway.update_method(
        **key,
        **patches(
            ("replace", "/authorizationType", "CUSTOM"),
            ("replace", "/authorizerId", guard),
            ("remove", "/authorizationScopes"),
            ("replace", "/apiKeyRequired", "no"),
            ("replace", "/operationName"),
            ("replace", "/requestValidatorId"),
            ("replace", "/requestParameters/method.request.querystring.a", "false"),
            ("remove", "/requestParameters/method.request.header.B"),
            ("add", "/requestParameters/method.request.path.c", "true"),
            ("replace", "/requestModels/application~1json", "Error"),
            ("remove", "/requestModels/text~1plain"),
            ("add", "/requestModels/$default", "Pet"),
        ),
    )
    assert members(updated) == {
        "httpMethod": "POST",
        "authorizationType": "CUSTOM",
        "authorizerId": guard,
        "apiKeyRequired": False,
        "requestParameters": {"method.request.querystring.a": False, "method.request.path.c": True},
        "requestModels": {"application/json": "Error", "$default": "Pet"},
    }
    assert "authorizerId" not in apigateway.update_method(**key, **patches(("replace", "/authorizationType", "NONE")))


def test_put_errors(apigateway, api):
    key = {"restApiId": api["id"], "resourceId": api["rootResourceId"], "httpMethod": "GET"}
    verbs = "Invalid HttpMethod specified. Valid options are GET,PUT,POST,DELETE,PATCH,OPTIONS,HEAD,ANY"
    expression = (
        "Invalid mapping expression specified: Validation Result: warnings : [], errors : [Invalid mapping expression "
        "specified: id]"
    )
    scopes = "Authorization Scopes are only valid for COGNITO_USER_POOLS authorization type"
    twice = {"method.request.header.a": True, "method.request.querystring.a": True}
    for arguments, expected in [
        ({"restApiId": "nothing"}, missing("Resource")),
        ({"resourceId": "nothing"}, missing("Resource")),
        ({"httpMethod": "FETCH"}, bad_request(verbs)),
        ({"authorizationType": "CUSTOM"}, INVALID_AUTHORIZER),
        ({"authorizationType": "CUSTOM", "authorizerId": "nothing"}, INVALID_AUTHORIZER),
        ({"authorizationScopes": ["read"]}, bad_request(scopes)),
        ({"requestValidatorId": "nothing"}, bad_request("Invalid Request Validator identifier specified")),
        ({"requestModels": {"application/json": "Pet"}}, bad_request("Invalid model identifier specified: Pet")),
        ({"requestParameters": {"id": True}}, bad_request(expression)),
        ({"requestParameters": twice}, bad_request("Parameter names must be unique across querystring, header and path")),
    ]:
        assert error_of(apigateway.put_method, **{**key, "authorizationType": "NONE", **arguments}) == expected
    assert error_of(apigateway.put_method, **key, authorizationType="OPEN")[:2] == (400, "BadRequestException")
    assert error_of(apigateway.get_method, **key) == missing("Method")


def test_a_rejected_patch_changes_nothing(apigateway, api):
    key = add_method(apigateway, api)
    before = members(apigateway.get_method(**key))
    for patch, expected in [
        (("add", "/operationName", "x"), bad_request("Invalid patch operation specified. Must be one of: [replace]")),
        (("replace", "/httpMethod", "PUT"), bad_request("Invalid patch path /httpMethod")),
        (("replace", "/requestParameters", "x"), bad_request("Invalid patch path /requestParameters")),
        (("add", "/requestModels/text/x", "Empty"), bad_request("Invalid patch path /requestModels/text/x")),
        (("add",), bad_request("Invalid patch path null")),
        (("remove", "/requestParameters/method.request.path.a"), not_found("Invalid parameter name specified")),
        (("replace", "/authorizationType", "CUSTOM"), INVALID_AUTHORIZER),
    ]:
        both = patches(("replace", "/apiKeyRequired", "true"), patch)
        assert error_of(apigateway.update_method, **key, **both) == expected
    assert members(apigateway.get_method(**key)) == before


def test_response_round_trip_and_every_patch_path(apigateway, api):
    method = add_method(apigateway, api)
    key = {**method, "statusCode": "200"}
    settings = {"responseParameters": {HEADER: False}, "responseModels": {"application/json": "Empty"}}
    assert_sets_every_member(apigateway, "PutMethodResponse", {**key, **settings})
    assert status_of(apigateway.put_method_response(**key, **settings)) == 201
    assert members(apigateway.get_method_response(**key)) == {"statusCode": "200", **settings}
    assert error_of(apigateway.put_method_response, **key) == conflict("Response already exists for this resource")
    updated = apigateway.update_method_response(
        **key,
        **patches(
            ("replace", f"/responseParameters/{HEADER}", "true"),
            ("add", "/responseParameters/method.response.header.Age", "false"),
            ("remove", "/responseModels/application~1json"),
        ),
    )
    expected = {"statusCode": "200", "responseParameters": {HEADER: True, "method.response.header.Age": False}}
    assert (status_of(updated), members(updated)) == (201, expected)
    assert apigateway.get_method(**method)["methodResponses"] == {"200": expected}
    assert status_of(apigateway.delete_method_response(**key)) == 204
    assert "methodResponses" not in apigateway.get_method(**method)


def test_a_map_that_was_set_to_empty_is_returned(apigateway, api):
    method = add_method(apigateway, api, requestParameters={})
    key = {**method, "statusCode": "200"}
    apigateway.put_method_response(**key, responseModels={})
    found = apigateway.get_method(**method)
    assert (found["requestParameters"], "requestModels" in found) == ({}, False)
    assert found["methodResponses"] == {"200": {"statusCode": "200", "responseModels": {}}}
    apigateway.delete_method_response(**key)
    assert members(apigateway.put_method_response(**key)) == {"statusCode": "200"}


def test_response_errors(apigateway, api):
    key = {**add_method(apigateway, api), "statusCode": "200"}
    for operation in (apigateway.get_method_response, apigateway.update_method_response, apigateway.delete_method_response):
        assert error_of(operation, **key) == not_found("Invalid Response status code specified")
    unknown_model = error_of(apigateway.put_method_response, **key, responseModels={"text/x": "Pet"})
    assert unknown_model == bad_request("Invalid model identifier specified: Pet")
    apigateway.put_method_response(**key)
    for patch, expected in [
        (("replace", f"/responseParameters/{HEADER}", "true"), not_found("Invalid parameter name specified")),
        (("remove", "/responseModels/text~1x"), not_found("Content-Type specified was not found")),
        (("remove", "/other/x"), bad_request("Invalid patch path /other/x")),
    ]:
        assert error_of(apigateway.update_method_response, **key, **patches(patch)) == expected
    message = (
        "2 validation errors detected: Value 'set' at 'updateMethodResponseInput.patchOperations.1.member.op' failed to "
        "satisfy constraint: Member must satisfy enum value set: [add, remove, move, test, replace, copy]; Value '2xx' at "
        r"'statusCode' failed to satisfy constraint: Member must satisfy regular expression pattern: [1-5]\d\d"
    )
    failed = error_of(apigateway.update_method_response, **{**key, "statusCode": "2xx"}, **patches(("set", "/a")))
    assert failed == (400, "ValidationException", message)
