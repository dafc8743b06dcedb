"""Creates, updates and deletes functions through the Lambda API, and verifies the code that each data node runs."""

import contextlib
import itertools
import json
from typing import TYPE_CHECKING

from cluster import Process
from harness import archive
from lambda_support import ROLE
from traffic import Gateway
from websocket_support import function_uri
from writes import Management, Writer, wait_on_each

if TYPE_CHECKING:
    from scenario import Soak

API = "functions"
# Each route with the qualifier that it calls.
ROUTES = {"/published": ":1", "/latest": ""}
HANDLER = """
import os

def handler(event, context):
    print("invoked", context.aws_request_id)
    return {"statusCode": 200, "body": "%s " + os.environ["SECRET"]}
"""


class FunctionWriter(Writer):
    """Publishes a new function, replaces its code, and points an API at it. Version 1 must retain the first code."""

    id_field = "functionName"

    def __init__(self, soak: "Soak") -> None:
        super().__init__(soak, 2, ("function", "list"))
        self.management, self.apigateway = Management(soak, "lambda", API), Management(soak, "apigateway", API)
        self.numbers, self.current = itertools.count(), "echo"
        resources = {}
        for path, qualifier in ROUTES.items():
            integration = {"type": "AWS_PROXY", "httpMethod": "POST", "uri": function_uri("${stageVariables.function}" + qualifier)}
            resources[path] = {"methods": {"GET": {"methodIntegration": integration}}}
        spec = {"resources": resources, "stages": {"prod": {"deploy": True, "variables": {"function": self.current}}}}
        applied = soak.cluster.cli("apply", "-f", "-", text=json.dumps({"kind": "RestApi", "name": API, "spec": spec}))
        soak.apis.ids[API] = applied["items"][0]["id"]

    def is_audited(self, object_id: str) -> bool:
        # Stacks create functions too.
        return object_id.startswith("function-")

    def create(self) -> None:
        name = f"function-{next(self.numbers)}"
        first, second = (archive({"app.py": HANDLER % f"{name}{path}"}) for path in ROUTES)
        settings = {"Role": ROLE, "Runtime": "python3.12", "Handler": "app.handler", "Timeout": 10, "Publish": True}
        settings |= {"Code": {"ZipFile": first}, "Environment": {"Variables": {"SECRET": f"secret-of-{name}"}}}
        self.management.write("create_function", repeated="ResourceConflictException", FunctionName=name, **settings)
        self.objects[name] = set()
        self.management.write("update_function_code", FunctionName=name, ZipFile=second)
        patch = [{"op": "replace", "path": "/variables/function", "value": name}]
        self.apigateway.write("update_stage", restApiId=self.soak.apis.ids[API], stageName="prod", patchOperations=patch)
        self.current = name
        self.check_data_nodes()
        self.soak.report.count("functions released")

    def delete(self, name: str) -> None:
        self.management.write("delete_function", repeated="ResourceNotFoundException", FunctionName=name)
        self.soak.report.count("functions deleted")

    def check_data_nodes(self) -> None:
        wait_on_each(self.soak.cluster.data, self._check_responses)

    def _check_responses(self, process: Process) -> None:
        with contextlib.closing(Gateway(self.soak.apis, process)) as gateway:
            for path in ROUTES:
                expected, found = f"{self.current}{path} secret-of-{self.current}", gateway.request(API, "GET", path).body.decode()
                assert found == expected, f"{process.node.name}: expected `{expected}` from the function, found `{found}`"
