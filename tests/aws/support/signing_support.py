"""Signed requests to deployed APIs."""

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from harness import REGION, request
from lambda_support import deploy, unique


def deploy_iam_api(apigateway, *statements):
    """Deploys an API whose GET /{name} needs a signature, with these statements as its resource policy."""
    mock = {"type": "mock", "requestTemplates": {"application/json": '{"statusCode": 200}'}, "responses": {"default": {"statusCode": "200"}}}
    method = {"x-amazon-apigateway-integration": mock, "security": [{"iam": []}], "responses": {"200": {"description": "OK"}}}
    scheme = {"type": "apiKey", "name": "Authorization", "in": "header", "x-amazon-apigateway-authtype": "awsSigv4"}
    document = {"openapi": "3.0.1", "info": {"title": unique("api"), "version": "1"}, "paths": {"/{name}": {"get": method}}}
    document["components"] = {"securitySchemes": {"iam": scheme}}
    if statements:
        document["x-amazon-apigateway-policy"] = {"Statement": statements}
    return deploy(apigateway, document)


def signed_status(data_node, api_id, key, name="any"):
    signed = AWSRequest("GET", f"{data_node.urls['http']}/prod/{name}", {"Host": f"{api_id}.execute-api.localhost"})
    SigV4Auth(Credentials(key["accessKeyId"], key["secretAccessKey"], key.get("sessionToken")), "execute-api", REGION).add_auth(signed)
    return request(signed.url, headers=dict(signed.headers)).status
