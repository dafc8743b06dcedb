"""An API whose routes fail in different ways. Its stage writes no logs."""

import base64
import json

from harness import ACCOUNT, REGION, archive, eventually

CODE = """def handler(event, context):
    if event["resource"] == "/orders/{id}":
        return {"statusCode": 200, "body": []}
    raise ValueError(f"<img src=x onerror=alert(1)> {event['headers'].get('authorization') or event['headers'].get('Authorization')}")
"""


def mock(status):
    responses = {status: {"statusCode": status}}
    integration = {"type": "MOCK", "requestTemplates": {"application/json": '{"statusCode": 200}'}, "integrationResponses": responses}
    return {"methodResponses": responses, "methodIntegration": integration}


def apply(cluster, directory, *objects):
    path = directory / "objects.yaml"
    path.write_text("\n---\n".join(json.dumps({"kind": kind, "name": name, "spec": spec}) for kind, name, spec in objects))
    cluster.cli("apply", "-f", path)
    return {api["name"]: api["id"] for api in cluster.cli("api", "list")["items"]}


def rest_api(name, methods):
    return "RestApi", name, {"resources": {path: {"methods": {"GET": method}} for path, method in methods.items()}, "stages": {"prod": {"deploy": True}}}


def deploy_shop(cluster, directory):
    """Deploys the API `shop`, and returns its ID once every data node serves it."""
    function = {"runtime": "python3.12", "handler": "index.handler", "code": {"zipFile": base64.b64encode(archive({"index.py": CODE})).decode()}}
    uri = f"arn:aws:apigateway:{REGION}:lambda:path/2015-03-31/functions/arn:aws:lambda:{REGION}:{ACCOUNT}:function:orders/invocations"
    call = {"methodIntegration": {"type": "AWS_PROXY", "httpMethod": "POST", "uri": uri}}
    methods = {"/ok": mock("200"), "/gone": mock("410"), "/orders/{id}": call, "/accounts/{iban}": call}
    account = ("Account", "account", {"redactedNames": ["iban"]})
    api_id = apply(cluster, directory, account, ("Function", "orders", function), rest_api("shop", methods))["shop"]

    def is_served():
        assert {cluster.invoke(api_id, "/prod/ok", node=node).status for node in range(len(cluster.ready["gateway"]))} == {200}

    eventually(is_served)
    return api_id
