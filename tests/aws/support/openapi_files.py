"""A sample OpenAPI file, and helpers for the tests of APIs, models, imports and documentation."""

import json

INTEGRATION = "x-amazon-apigateway-integration"


def pets():
    """Returns an OpenAPI file whose `GET /pets` is a mock that responds with `[]`."""
    content = {"application/json": {"schema": {"$ref": "#/components/schemas/Pets"}}}
    operation = {
        "summary": "List pets",
        "parameters": [{"name": "page", "in": "query", "schema": {"type": "string"}}],
        "responses": {"200": {"description": "The pets", "content": content}},
        INTEGRATION: {
            "type": "mock",
            "requestTemplates": {"application/json": '{"statusCode": 200}'},
            "responses": {"default": {"statusCode": "200", "responseTemplates": {"text/plain": "[]"}}},
        },
    }
    schemas = {
        "Pet": {"type": "object", "properties": {"name": {"type": "string"}}},
        "Pets": {"type": "array", "items": {"$ref": "#/components/schemas/Pet"}},
        "Unused": {"type": "object"},
    }
    return {
        "openapi": "3.0.1",
        "info": {"title": "pets", "description": "A pet store", "version": "1.0"},
        "servers": [{"url": "https://pets.example/a/b"}],
        "paths": {"/pets": {"get": operation}},
        "components": {"schemas": schemas},
    }


def deploy(apigateway, api_id):
    """Deploys an API to the stage `prod`, and returns its ID."""
    apigateway.create_deployment(restApiId=api_id, stageName="prod")
    return api_id


def export(apigateway, api_id, export_type="oas30", **parameters):
    response = apigateway.get_export(restApiId=api_id, stageName="prod", exportType=export_type, parameters=parameters)
    return json.load(response["body"])


def members(response, *omitted):
    return {name: value for name, value in response.items() if name not in ("ResponseMetadata", *omitted)}


def patch(*operations):
    """Converts (op, path) and (op, path, value) tuples to patch operations."""
    return [dict(zip(("op", "path", "value"), operation, strict=False)) for operation in operations]
