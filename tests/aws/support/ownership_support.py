"""Members of teams, and small objects for the tests of ownership."""

import base64
import contextlib
import functools
import json
import re
import subprocess

import files_support
from daemons import Node
from files_support import document, rest_api
from harness import ACCOUNT, REGION, archive
from lambda_support import uri

MOCK = {"type": "MOCK", "requestTemplates": {"application/json": '{"statusCode": 200}'}, "integrationResponses": {"200": {"statusCode": "200"}}}
BACKEND = "http://127.0.0.1:9"


class Caller:
    """The deployer of a new team, or the first admin if there is no team."""

    def __init__(self, nodes, team=None, *flags):
        self.nodes, self.team, token = nodes, team, None
        if team:
            token = nodes.directory / f"{team}.token"
            nodes.cli("team", "create", team, *flags)
            nodes.cli("operator", "create", team, "--role", "deployer", "--team", team, "--token-file-out", token)
        self.cli = functools.partial(nodes.cli, operator=token)
        self.run = functools.partial(nodes.run, operator=token)
        self.apply = functools.partial(files_support.apply, nodes, operator=token)
        self.rejection = functools.partial(files_support.rejection, nodes, operator=token)
        self.failure = functools.partial(files_support.failure, nodes, operator=token)

    @functools.cached_property
    def key(self):
        self.nodes.cli("iam", "user", "create", f"{self.team}-aws")
        return self.nodes.cli("iam", "grant", "create", "--user", f"{self.team}-aws", "--role", "deployer", "--team", self.team, "--management-only")

    def client(self, service):
        return self.nodes.client(service, self.key)

    def apply_in(self, team, *documents):
        return files_support.effects(self.cli("apply", "-f", files_support.write(self.nodes.directory, *documents), "--team", team))

    def objects(self):
        return sorted(f"{item['kind']}/{item['name'] or item['id']}" for item in self.cli("team", "objects", "--all", "--page-size", "500")["items"])

    def api_id(self, name):
        return self.cli("api", "get", name)["id"]

    def export(self, kind, name):
        exported = self.cli("get", kind, name)
        return exported["items"][0] if "items" in exported else exported

    def sealed_value(self, kind, name):
        return re.search(r'sealed:[^"]+', json.dumps(self.export(kind, name)))[0]


@contextlib.contextmanager
def start_gateway(nodes):
    """Starts a data node, and yields its URL."""
    token = nodes.directory / "data.token"
    token.write_text(nodes.cli("cluster", "token", "create", "--role", "data")["token"])
    with contextlib.ExitStack() as stack:
        data = Node(stack, nodes.directory / "data", "data", "--control", nodes.admin_url, "--join-token-file", token, "--limits-functions=4")
        yield data.start().wait_until_ready().urls["http"]


@contextlib.contextmanager
def restarted_without(process, flags):
    """Restarts a control node without `flags`, such as those that hold its feature level."""
    process.terminate()
    process.wait()
    with subprocess.Popen([one for one in process.args if one not in (*flags, "--bootstrap")], stderr=subprocess.DEVNULL) as restarted:
        try:
            yield
        finally:
            restarted.kill()


def function(name, **spec):
    code = {"zipFile": base64.b64encode(archive({"index.js": "exports.handler = async () => ({statusCode: 200})"})).decode()}
    return document("Function", name, **{"runtime": "nodejs20.x", "handler": "index.handler", "timeout": 25, "code": code, **spec})


def credential(name, secret="secret"):
    return document("Credential", name, accessKeyId="KEY", secretAccessKey=secret, endpoints={"*": BACKEND})


def function_arn(name):
    return f"arn:aws:lambda:{REGION}:{ACCOUNT}:function:{name}"


def role_arn(name):
    return f"arn:aws:iam::{ACCOUNT}:role/{name}"


def calls_function(name, **fields):
    return {"type": "AWS_PROXY", "httpMethod": "POST", "uri": uri(function_arn(name)), **fields}


def calls_service(role):
    return MOCK | {"type": "AWS", "httpMethod": "POST", "uri": f"arn:aws:apigateway:{REGION}:dynamodb:action/Scan", "credentials": role_arn(role)}


def proxy(**fields):
    return {"type": "HTTP_PROXY", "httpMethod": "GET", "uri": BACKEND, **fields}


def api_with_secret(name, value):
    return rest_api(name, proxy(requestParameters={"integration.request.header.Authorization": value}))


def alarm(name, metric="Count", **spec):
    rule = {"statistic": "Sum", "comparisonOperator": "GreaterThanThreshold", "threshold": 0, "period": 10, "evaluationPeriods": 1}
    return document("Alarm", name, metricName=metric, **rule, **spec)
