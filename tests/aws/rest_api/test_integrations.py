"""Integrations and integration responses."""

import json

from harness import assert_sets_every_member, error_of, eventually
from routing import (
    MOCK,
    add_method,
    bad_request,
    function_uri,
    members,
    missing,
    not_found,
    patches,
    status_of,
)

PROXY = {"type": "HTTP_PROXY", "integrationHttpMethod": "GET", "uri": "http://127.0.0.1:9/"}
HEADER = "method.response.header.ETag"


def invalid_expression(text):
    return bad_request(
        "Invalid mapping expression specified: Validation Result: warnings : [], errors : [Invalid mapping expression "
        f"specified: {text}]"
    )


def test_defaults_replacement_and_delete(apigateway, api):
    key = add_method(apigateway, api)
    defaults = {
        "passthroughBehavior": "WHEN_NO_MATCH",
        "timeoutInMillis": 29000,
        "cacheNamespace": key["resourceId"],
        "cacheKeyParameters": [],
    }
    created = apigateway.put_integration(**key, **{**PROXY, "type": "MOCK"})
    assert (status_of(created), members(created)) == (201, {"type": "MOCK", **defaults})
    apigateway.put_integration_response(**key, statusCode="200")
    apigateway.put_integration(**key, **PROXY)
    expected = {"type": "HTTP_PROXY", "httpMethod": "GET", "uri": PROXY["uri"], "connectionType": "INTERNET", **defaults}
    assert apigateway.get_method(**key)["methodIntegration"] == expected
    assert status_of(apigateway.delete_integration(**key)) == 204
    for operation in (apigateway.get_integration, apigateway.update_integration, apigateway.delete_integration):
        assert error_of(operation, **key) == missing("Integration")


def test_round_trip_and_every_patch_path(apigateway, api):
    key = add_method(apigateway, api)
    settings = {
        "type": "HTTP_PROXY",
        "uri": "https://orders.internal/{id}",
        "connectionType": "VPC_LINK",
        "connectionId": "${stageVariables.link}",
        "credentials": "arn:aws:iam::000000000000:role/gateway",
        "requestParameters": {
            "integration.request.path.id": "method.request.querystring.id",
            "integration.request.header.Authorization": "'Bearer first'",
        },
        "requestTemplates": {"application/json; charset=utf-8": "#set($a = 1)\n", "text/plain": "a"},
        "passthroughBehavior": "NEVER",
        "cacheNamespace": "orders",
        "cacheKeyParameters": ["method.request.querystring.id", "method.request.header.Accept"],
        "contentHandling": "CONVERT_TO_TEXT",
        "timeoutInMillis": 900000,
        "tlsConfig": {"insecureSkipVerification": True},
        "responseTransferMode": "STREAM",
        "integrationTarget": "arn:aws:elasticloadbalancing:us-east-1:000000000000:loadbalancer/app/orders/1",
    }
    arguments = {**key, **settings, "integrationHttpMethod": "POST"}
    assert_sets_every_member(apigateway, "PutIntegration", arguments)
    expected = {**settings, "httpMethod": "POST"}
    assert members(apigateway.put_integration(**arguments)) == members(apigateway.get_integration(**key)) == expected

    updated = apigateway.update_integration(
        **key,
        **patches(
            ("replace", "/uri", "http://127.0.0.1:9/"),
            ("replace", "/httpMethod", "PUT"),
            ("replace", "/connectionType", "INTERNET"),
            ("replace", "/connectionId", ""),
            ("replace", "/credentials", ""),
            ("remove", "/requestParameters/integration.request.path.id"),
            ("replace", "/requestParameters/integration.request.header.Authorization", "'Bearer second'"),
            ("add", "/requestParameters/integration.request.header.Id", "context.requestId"),
            ("remove", "/requestTemplates/application~1json; charset=utf-8"),
            ("replace", "/requestTemplates/text~1plain", "b"),
            ("add", "/requestTemplates/text~1xml", ""),
            ("replace", "/passthroughBehavior", "WHEN_NO_TEMPLATES"),
            ("replace", "/cacheNamespace", "other"),
            ("remove", "/cacheKeyParameters/method.request.querystring.id", ""),
            ("replace", "/cacheKeyParameters/method.request.header.Accept", ""),
            ("add", "/cacheKeyParameters/method.request.header.Range", ""),
            ("replace", "/contentHandling", ""),
            ("replace", "/timeoutInMillis", "50"),
            ("replace", "/tlsConfig/insecureSkipVerification", "false"),
            ("replace", "/responseTransferMode", "BUFFERED"),
            ("replace", "/integrationTarget", ""),
        ),
    )
    assert members(updated) == {
        "type": "HTTP_PROXY",
        "uri": "http://127.0.0.1:9/",
        "httpMethod": "PUT",
        "connectionType": "INTERNET",
        "requestParameters": {
            "integration.request.header.Authorization": "'Bearer second'",
            "integration.request.header.Id": "context.requestId",
        },
        "requestTemplates": {"text/plain": "b", "text/xml": None},
        "passthroughBehavior": "WHEN_NO_TEMPLATES",
        "cacheNamespace": "other",
        "cacheKeyParameters": ["method.request.header.Accept", "method.request.header.Range"],
        "timeoutInMillis": 50,
        "tlsConfig": {"insecureSkipVerification": False},
        "responseTransferMode": "BUFFERED",
    }


def test_a_backend_credential_stays_encrypted_in_exports(cluster, apigateway, api):
    key = add_method(apigateway, api)
    parameters = {"integration.request.header.Authorization": "'Bearer backend-secret'"}
    apigateway.put_integration(**key, **PROXY, requestParameters=parameters)
    apigateway.put_method_response(**key, statusCode="200")
    root = apigateway.get_resources(restApiId=api["id"], embed=["methods"])["items"][0]
    assert root["resourceMethods"]["GET"]["methodIntegration"]["requestParameters"] == parameters
    exported = json.dumps(cluster.cli("api", "export", api["id"]))
    assert "sealed:" in exported and "backend-secret" not in exported


def test_put_errors(cluster, apigateway, api):
    key = add_method(apigateway, api)
    s3 = "arn:aws:apigateway:us-east-1:s3:path/bucket/key"
    unsupported = "Integrations of type 'AWS_PROXY' currently only supports Lambda function and Firehose stream invocations."
    types = (
        "1 validation error detected: Value 'FTP' at 'putIntegrationInput.type' failed to satisfy constraint: Member must "
        "satisfy enum value set: [HTTP, MOCK, AWS_PROXY, HTTP_PROXY, AWS]"
    )
    no_action = bad_request("AWS ARN for integration must contain path or action")
    content_type = bad_request("Validation Result: warnings : [], errors : [Invalid content type specified: json]")
    boolean = (400, "SerializationException", "class java.lang.Boolean can not be converted to an String")
    unchecked = cluster.client("apigateway", parameter_validation=False)
    for arguments, expected in [
        ({"httpMethod": "PUT"}, missing("Method")),
        ({"resourceId": "nothing"}, missing("Resource")),
        ({"type": "FTP"}, (400, "ValidationException", types)),
        ({"integrationHttpMethod": ""}, bad_request("Enumeration value for HttpMethod must be non-empty")),
        ({"uri": "orders"}, bad_request("Invalid HTTP endpoint specified for URI")),
        ({"type": "AWS"}, bad_request("Invalid ARN specified in the request")),
        ({"type": "AWS", "uri": "arn:aws:iam::000000000000:role/a"}, no_action),
        ({"type": "AWS", "uri": s3}, bad_request("Role ARN must be specified for AWS integrations")),
        ({"type": "AWS_PROXY", "uri": s3}, bad_request(unsupported)),
        ({"timeoutInMillis": 49}, bad_request("Timeout should be between 50 ms and 300000 ms")),
        ({"requestParameters": {"id": "'1'"}}, invalid_expression("id")),
        ({"requestParameters": {"integration.request.path.id": "1"}}, invalid_expression("1")),
        ({"requestParameters": {"integration.request.path.id": True}}, boolean),
        ({"requestTemplates": {"json": "{}"}}, content_type),
    ]:
        assert error_of(unchecked.put_integration, **{**key, **PROXY, **arguments}) == expected
    assert error_of(apigateway.get_integration, **key) == missing("Integration")
    apigateway.put_integration(**key, type="AWS_PROXY", integrationHttpMethod="POST", uri=function_uri("created-later"))
    retype = patches(("replace", "/type", "MOCK"))
    assert error_of(apigateway.update_integration, **key, **retype) == bad_request("Invalid patch path /type")


def test_response_round_trip_and_every_patch_path(apigateway, api):
    method = add_method(apigateway, api)
    apigateway.put_integration(**method, **MOCK)
    key = {**method, "statusCode": "404"}
    settings = {
        "selectionPattern": r"(?!200)\d{3}",
        "responseParameters": {HEADER: "integration.response.header.ETag", "method.response.header.Age": "'1'"},
        "responseTemplates": {"application/json": "{}", "text/plain": "a"},
        "contentHandling": "CONVERT_TO_BINARY",
    }
    assert_sets_every_member(apigateway, "PutIntegrationResponse", {**key, **settings})
    assert status_of(apigateway.put_integration_response(**key, **settings)) == 201
    assert members(apigateway.get_integration_response(**key)) == {"statusCode": "404", **settings}
    updated = apigateway.update_integration_response(
        **key,
        **patches(
            ("replace", "/selectionPattern", ""),
            ("replace", "/contentHandling", "CONVERT_TO_TEXT"),
            ("replace", f"/responseParameters/{HEADER}", "'a'"),
            ("remove", "/responseParameters/method.response.header.Age"),
            ("remove", "/responseTemplates/application~1json"),
            ("add", "/responseTemplates/text~1html", "<p>"),
        ),
    )
    assert members(updated) == {
        "statusCode": "404",
        "selectionPattern": "",
        "contentHandling": "CONVERT_TO_TEXT",
        "responseParameters": {HEADER: "'a'"},
        "responseTemplates": {"text/plain": "a", "text/html": "<p>"},
    }
    apigateway.put_integration_response(**key, responseTemplates={})
    responses = apigateway.get_integration(**method)["integrationResponses"]
    assert responses == {"404": {"statusCode": "404", "responseTemplates": {}}}
    assert status_of(apigateway.delete_integration_response(**key)) == 204
    assert "integrationResponses" not in apigateway.get_integration(**method)


def test_response_errors(apigateway, api):
    method = add_method(apigateway, api)
    key = {**method, "statusCode": "200"}
    assert error_of(apigateway.put_integration_response, **key) == missing("Integration")
    assert error_of(apigateway.put_integration_response, **{**key, "httpMethod": "PUT"}) == missing("Method")
    apigateway.put_integration(**method, **MOCK)
    for operation in ("get", "update", "delete"):
        failed = error_of(getattr(apigateway, f"{operation}_integration_response"), **key)
        assert failed == not_found("Invalid Response status code specified")
    put = apigateway.put_integration_response
    assert error_of(put, **{**key, "statusCode": "600"})[1] == "ValidationException"
    assert error_of(put, **key, responseParameters={HEADER: "*"}) == invalid_expression("*")
    assert error_of(put, **key, selectionPattern="2[")[:2] == (400, "BadRequestException")


def test_a_deployed_mock_responds(cluster, apigateway, api):
    key = add_method(apigateway, api, "/pets/{id}", requestParameters={})
    apigateway.put_integration(**key, **MOCK)
    apigateway.put_integration_response(
        **key,
        statusCode="200",
        selectionPattern="",
        responseParameters={HEADER: "'v1'"},
        responseTemplates={"text/html; charset=utf-8": "<p>$input.params('id')</p>"},
    )
    apigateway.put_method_response(**key, statusCode="200", responseParameters={HEADER: True})
    apigateway.create_deployment(restApiId=api["id"], stageName="prod")

    def check():
        response = cluster.invoke(api["id"], "/prod/pets/7")
        assert (response.status, response.body, response.headers["ETag"]) == (200, b"<p>7</p>", "v1")
        assert response.headers["Content-Type"] == "text/html; charset=utf-8"

    eventually(check)
