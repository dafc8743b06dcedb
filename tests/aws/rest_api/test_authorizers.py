"""Authorizers."""

import json

from harness import assert_sets_every_member, error_of
from routing import (
    MOCK,
    add_authorizer,
    add_method,
    bad_request,
    conflict,
    function_uri,
    members,
    missing,
    patches,
    status_of,
)

SOURCE = "method.request.header.Authorization"
ISSUER = {
    "issuer": "https://login.example.com/realms/shop",
    "audiences": ["shop", "admin"],
    "additionalClaims": [{"claimName": "tenant", "format": "SINGLE_STRING", "required": True, "expectedValues": ["a"]}],
}
JWT = {"issuers": [ISSUER], "defaultAlgorithms": ["RS256", "ES256"]}


def test_defaults_and_delete(apigateway, api):
    key = add_authorizer(apigateway, api)
    assert members(apigateway.get_authorizer(**key)) == {
        "id": key["authorizerId"],
        "name": "guard",
        "type": "TOKEN",
        "authType": "custom",
        "authorizerUri": function_uri("guard"),
        "identitySource": SOURCE,
    }
    method = add_method(apigateway, api, "/pets", authorizationType="CUSTOM", authorizerId=key["authorizerId"])
    in_use = conflict("Cannot delete authorizer 'guard', is referenced in method: GET//pets")
    assert error_of(apigateway.delete_authorizer, **key) == in_use
    apigateway.delete_method(**method)
    assert status_of(apigateway.delete_authorizer(**key)) == 202
    for operation in ("get", "update", "delete", "test_invoke"):
        assert error_of(getattr(apigateway, f"{operation}_authorizer"), **key) == missing("Authorizer")


def test_round_trip_and_every_patch_path(apigateway, api):
    settings = {
        "name": "guard",
        "type": "TOKEN",
        "providerARNs": ["arn:first"],
        "authType": "oauth2",
        "authorizerUri": function_uri("guard"),
        "authorizerCredentials": "arn:aws:iam::000000000000:role/gateway",
        "identitySource": SOURCE,
        "identityValidationExpression": "(?!Basic).+",
        "authorizerResultTtlInSeconds": 0,
    }
    assert_sets_every_member(apigateway, "CreateAuthorizer", {"restApiId": api["id"], **settings}, ["jwtConfiguration"])
    key = add_authorizer(apigateway, api, **settings)
    assert members(apigateway.get_authorizer(**key)) == {"id": key["authorizerId"], **settings}
    updated = apigateway.update_authorizer(
        **key,
        **patches(
            ("replace", "/name", "other"),
            ("replace", "/type", "REQUEST"),
            ("add", "/providerARNs", "arn:second"),
            ("remove", "/providerARNs", "arn:first"),
            ("replace", "/authType", "custom"),
            ("replace", "/authorizerUri", function_uri("other")),
            ("replace", "/authorizerCredentials", ""),
            ("replace", "/identitySource", "stageVariables.a, context.stage"),
            ("add", "/identitySource", "method.request.querystring.token"),
            ("remove", "/identitySource", "stageVariables.a"),
            ("replace", "/identityValidationExpression", ""),
            ("replace", "/authorizerResultTtlInSeconds", "3600"),
        ),
    )
    assert members(updated) == {
        "id": key["authorizerId"],
        "name": "other",
        "type": "REQUEST",
        "providerARNs": ["arn:second"],
        "authType": "custom",
        "authorizerUri": function_uri("other"),
        "identitySource": "context.stage,method.request.querystring.token",
        "authorizerResultTtlInSeconds": 3600,
    }


def test_pagination(apigateway, api):
    names = [f"a{number}" for number in range(5)]
    for name in names:
        add_authorizer(apigateway, api, name=name)
    pages = apigateway.get_paginator("get_authorizers").paginate(restApiId=api["id"], PaginationConfig={"PageSize": 2})
    found = [[item["name"] for item in page["items"]] for page in pages]
    assert ([len(page) for page in found], sorted(name for page in found for name in page)) == ([2, 2, 1], names)


def test_errors(apigateway, api):
    add_authorizer(apigateway, api)
    other = add_authorizer(apigateway, api, name="other")
    duplicate = bad_request("Authorizer name must be unique. Authorizer guard already exists in this RestApi.")
    assert error_of(lambda: add_authorizer(apigateway, api)) == duplicate
    assert error_of(apigateway.update_authorizer, **other, **patches(("replace", "/name", "guard"))) == duplicate
    assert error_of(lambda: add_authorizer(apigateway, api, type="BASIC"))[1] == "ValidationException"
    assert error_of(lambda: add_authorizer(apigateway, {"id": "nothing"}))[0] == 409
    assert error_of(apigateway.get_authorizers, restApiId="nothing")[0] == 404
    for patch in [
        ("replace", "/id", "x"),
        ("replace", "/authorizerResultTtlInSeconds", "3601"),
        ("replace", "/authorizerResultTtlInSeconds", "long"),
        ("replace", "/identitySource", "Authorization"),
        ("replace", "/jwtConfiguration", json.dumps(JWT)),
    ]:
        assert error_of(apigateway.update_authorizer, **other, **patches(patch))[:2] == (400, "BadRequestException")


def test_jwt_round_trip(apigateway, api):
    settings = {"name": "jwt", "type": "JWT", "identitySource": SOURCE, "jwtConfiguration": JWT}
    created = apigateway.create_authorizer(restApiId=api["id"], **settings)
    key = {"restApiId": api["id"], "authorizerId": created["id"]}
    assert members(apigateway.get_authorizer(**key)) == {"id": created["id"], **settings}
    changed = {**JWT, "defaultAlgorithms": ["RS512"]}
    patch = patches(("replace", "/jwtConfiguration", json.dumps(changed)))
    assert apigateway.update_authorizer(**key, **patch)["jwtConfiguration"] == changed


def test_the_authorization_type_jwt_requires_a_jwt_authorizer(apigateway, api):
    authorizer = add_authorizer(apigateway, api)["authorizerId"]
    apigateway.put_integration(**add_method(apigateway, api, authorizationType="JWT", authorizerId=authorizer), **MOCK)
    status, _, message = error_of(apigateway.create_deployment, restApiId=api["id"], stageName="prod")
    assert status == 400 and "requires a JWT authorizer" in message


def test_invalid_jwt_configurations(apigateway, api):
    reserved = [{"claimName": "iss", "format": "SINGLE_STRING"}]
    for configuration, field in [
        ({**JWT, "defaultAlgorithms": ["HS256"]}, "defaultAlgorithms"),
        ({**JWT, "issuers": []}, "issuers"),
        ({**JWT, "issuers": [ISSUER, ISSUER]}, "issuers[1].issuer"),
        ({**JWT, "issuers": [{**ISSUER, "issuer": "http://login.example.com"}]}, "issuers[0].issuer"),
        ({**JWT, "issuers": [{**ISSUER, "audiences": [""]}]}, "issuers[0].audiences"),
        ({**JWT, "issuers": [{**ISSUER, "additionalClaims": reserved}]}, "issuers[0].additionalClaims[0].claimName"),
    ]:
        arguments = {"restApiId": api["id"], "name": "jwt", "type": "JWT", "jwtConfiguration": configuration}
        status, _, message = error_of(apigateway.create_authorizer, **arguments)
        assert status == 400 and f"jwtConfiguration.{field}:" in message
