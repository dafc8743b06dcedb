"""Sources for the tests of `sluice check`."""

MOCK = {"type": "mock", "requestTemplates": {"application/json": '{"statusCode": 200}'}, "responses": {"default": {"statusCode": "200"}}}
BROKEN = MOCK | {"requestTemplates": {"application/json": "#if("}}


def openapi(integration):
    operation = {"x-amazon-apigateway-integration": integration} if integration else {}
    return {"openapi": "3.0.1", "info": {"title": "pets", "version": "1"}, "paths": {"/pets": {"get": operation}}}


def resource(name, **properties):
    return {"Type": name if "Custom" in name else f"AWS::{name}", "Properties": properties}


def function(**properties):
    role = "arn:aws:iam::000000000000:role/r"
    return resource("Lambda::Function", **{"Runtime": "python3.12", "Handler": "a.b", "Role": role, "Code": "src/"} | properties)


def api_stack(**api):
    deployment = resource("ApiGateway::Deployment", RestApiId={"Ref": "Api"}, StageName="prod")
    return {"Api": resource("ApiGateway::RestApi", **api), "Deployment": deployment}
