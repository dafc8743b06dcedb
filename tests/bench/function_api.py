"""Sluice with an HTTP API whose route has a JWT authorizer and calls a warm Node.js function."""

import contextlib
import sys
from pathlib import Path

from proxies import Backend, Sluice, Workload, get

sys.path.append(str(Path(__file__).resolve().parents[2] / "deploy/package/training"))
from issuer import AUDIENCE, SCOPE, Issuer

FUNCTION_WORKLOAD = Workload("HTTP API with a JWT authorizer and a warm Node.js function, 1 KB", 1024)
PROCESSES = 4
HANDLER = """
const body = 'x'.repeat(%d)
exports.handler = async (event) => ({ statusCode: event.requestContext.authorizer.jwt.claims.sub === 'ann' ? 200 : 500, body })
"""


class FunctionApi(Sluice):
    """The function's processes share the data node's core. All requests have one token, whose verification the node caches for 10 s."""

    def __init__(self, stack: contextlib.ExitStack, directory: Path, workload: Workload, backend: Backend, program: Path) -> None:
        self.issuer = Issuer(directory.parent)
        flags = (f"--limits-functions={PROCESSES}", f"--backend-ca-file={self.issuer.certificate}")
        super().__init__(stack, directory, workload, backend, program, *flags)
        self.headers["Authorization"] = f"Bearer {self.issuer.token('ann')}"
        self.wait_for(self.port, workload.path, self.headers)
        status, _ = get(self.port, workload.path, self.headers | {"Authorization": f"Bearer {self.issuer.token('ann', 'other')}"})
        assert status == 401, f"a token for another audience got the status {status}"

    def deploy(self, workload: Workload, backend_port: int) -> str:
        (self.directory / "code").mkdir()
        function = {
            "runtime": "nodejs26.x",
            "handler": "index.handler",
            "code": {"path": str(self.write("code/index.js", HANDLER % workload.body_bytes).parent)},
            "memorySize": 512,
            "reservedConcurrentExecutions": PROCESSES,
            "provisionedConcurrentExecutions": PROCESSES,
        }
        authorizer = {
            "type": "JWT",
            "identitySource": ["$request.header.Authorization"],
            "jwtConfiguration": {"issuer": self.issuer.url, "audience": [AUDIENCE]},
        }
        arn = "arn:aws:lambda:us-east-1:000000000000:function:benchmark"
        integration = {"integrationType": "AWS_PROXY", "integrationUri": arn, "payloadFormatVersion": "2.0"}
        route = {"integration": integration, "authorizer": "users", "authorizationScopes": [SCOPE]}
        routes = {f"GET {workload.path.removeprefix('/prod')}": route}
        api = {"routes": routes, "authorizers": {"users": authorizer}, "stages": {"prod": {"deploy": True}}}
        return self.apply([("Function", function), ("HttpApi", api)])["HttpApi"]
