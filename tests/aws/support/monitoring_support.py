"""APIs and traffic for the tests of logs, metrics and alarms."""

import json
import uuid

from harness import eventually


def unique(prefix):
    return f"{prefix}-{uuid.uuid4().hex[:12]}"


def deploy_mock_api(apigateway, name, *stages):
    """Deploys an API whose only method is `GET /pets`, and returns its ID. Any other path returns 403."""
    integration = {
        "type": "mock",
        "requestTemplates": {"application/json": '{"statusCode": 200}'},
        "responses": {"default": {"statusCode": "200"}},
    }
    method = {"responses": {"200": {"description": "ok"}}, "x-amazon-apigateway-integration": integration}
    document = {"openapi": "3.0.1", "info": {"title": name, "version": "1"}, "paths": {"/pets": {"get": method}}}
    api_id = apigateway.import_rest_api(body=json.dumps(document))["id"]
    for stage in stages:
        apigateway.create_deployment(restApiId=api_id, stageName=stage)
    return api_id


def wait_for(read, expected):
    """Waits until `read` returns `expected`."""

    def check():
        assert read() == expected

    eventually(check)
