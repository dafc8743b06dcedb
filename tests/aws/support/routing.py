"""Helpers for the tests of resources, methods and integrations."""

MOCK = {"type": "MOCK", "requestTemplates": {"application/json": '{"statusCode": 200}'}}


def members(response):
    return {name: value for name, value in response.items() if name != "ResponseMetadata"}


def status_of(response):
    return response["ResponseMetadata"]["HTTPStatusCode"]


def patches(*operations):
    """Returns the `patchOperations` argument for (op, path) and (op, path, value) tuples."""
    return {"patchOperations": [dict(zip(("op", "path", "value"), operation, strict=False)) for operation in operations]}


def bad_request(message):
    return 400, "BadRequestException", message


def not_found(message):
    return 404, "NotFoundException", message


def conflict(message):
    return 409, "ConflictException", message


def missing(noun):
    return not_found(f"Invalid {noun} identifier specified")


def function_uri(name):
    function = f"arn:aws:lambda:us-east-1:000000000000:function:{name}"
    return f"arn:aws:apigateway:us-east-1:lambda:path/2015-03-31/functions/{function}/invocations"


def add_resource(client, api, path):
    """Creates the resources of a path below the root, and returns the ID of the last."""
    resource_id = api["rootResourceId"]
    for part in filter(None, path.split("/")):
        resource_id = client.create_resource(restApiId=api["id"], parentId=resource_id, pathPart=part)["id"]
    return resource_id


def add_method(client, api, path="/", http_method="GET", **arguments):
    """Creates a method and its resources, and returns the arguments that name it."""
    key = {"restApiId": api["id"], "resourceId": add_resource(client, api, path), "httpMethod": http_method}
    client.put_method(**key, **{"authorizationType": "NONE", **arguments})
    return key


def add_authorizer(client, api, **arguments):
    """Creates an authorizer, by default of type TOKEN, and returns the arguments that name it."""
    defaults = {
        "name": "guard",
        "type": "TOKEN",
        "authorizerUri": function_uri("guard"),
        "identitySource": "method.request.header.Authorization",
    }
    created = client.create_authorizer(restApiId=api["id"], **{**defaults, **arguments})
    return {"restApiId": api["id"], "authorizerId": created["id"]}
