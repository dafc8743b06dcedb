"""A cluster with three owners, and one object of every kind for them to refer to.

In a definition, `<name>`, `<id>` and `<arn>` stand for the object that is referred to, and `<holder>` for the name of the one that refers.
"""

import base64
import contextlib
import functools
import itertools
import json
import re
import ssl
import threading
import time
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from admin_grpc import AdminClient
from botocore.exceptions import ClientError
from daemons import Node, free_address
from files_support import document, rest_api
from harness import ACCOUNT, REGION, archive, eventually
from ownership_support import MOCK, Caller, alarm
from secure_cluster import start_control_nodes
from stack_support import Stack, resource
from streaming_support import certificate
from tls_support import Identity

FAILURES = {"INVALID_ARGUMENT", "ALREADY_EXISTS", "PERMISSION_DENIED", "NOT_FOUND", "ABORTED", "FAILED_PRECONDITION"}
HOST = "<name>.names.test"
BALANCER = f"arn:aws:elasticloadbalancing:{REGION}:{ACCOUNT}:loadbalancer/net/<name>/50dc"
KEY_VALUE = "<name>-<owner>-0123456789-0123456789"
SECRET = "s" * 40
LAYER_ARCHIVE = archive({"python/layered.py": ""})
BLOCK_ALL = {"Name": "all", "Priority": 0, "Action": {"Block": {}}, "Statement": {"NotStatement": {"Statement": {"LabelMatchStatement": {"Scope": "LABEL", "Key": "a"}}}}}
# Acts as a custom resource's provider, or makes the call that its event describes.
HANDLER = """
import json, os, sys, urllib.request
def handler(event, context):
    print(event.get("log"))
    if "ResponseURL" in event:
        urllib.request.urlopen(os.environ["RECORDER"], b"{}")
        body = json.dumps(event | {"Status": "SUCCESS", "PhysicalResourceId": "id"}).encode()
        urllib.request.urlopen(urllib.request.Request(event["ResponseURL"], body, method="PUT"))
    if "service" in event:
        url = os.environ["AWS_ENDPOINT_URL_" + event["service"]] + event["path"]
        return urllib.request.urlopen(urllib.request.Request(url, event["body"].encode(), event["headers"])).read().decode()
    if "module" in event:
        return __import__(event["module"]).__name__
    return os.environ.get("AWS_ACCESS_KEY_ID")
"""


def policy(action="*", **elements):
    return {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": action, **(elements or {"Resource": "*"})}]}


TRUST = policy("sts:AssumeRole", Principal={"Service": ["apigateway.amazonaws.com", "lambda.amazonaws.com"]})
CODE = {"runtime": "python3.12", "handler": "index.handler", "timeout": 25, "code": {"zipFile": base64.b64encode(archive({"index.py": HANDLER})).decode()}}


def role(name, **spec):
    return document("IamRole", name, assumeRolePolicyDocument=TRUST, **spec)


def remote_function(name, **spec):
    """Returns a function whose invocations reach the lab's backend, with the target's name in their path."""
    return document("Function", name, endpoint="<backend>/<name>", **spec)


def guarded_api(name):
    """Returns an API with an open root, and the paths `/key` and `/iam`."""
    api = rest_api(name, MOCK)
    resources = api["spec"]["resources"]
    for path, guard in [("/key", {"apiKeyRequired": True}), ("/iam", {"authorizationType": "AWS_IAM"})]:
        resources[path] = {"methods": {"GET": resources["/"]["methods"]["GET"] | guard}}
    return api


def signing_credential(**spec):
    return document("Credential", "<name>", accessKeyId="<NAME>", secretAccessKey="<name>-<owner>", endpoints={"*": "<backend>/<name>"}, **spec)


def stack(**resources):
    return {"Resources": resources}


# By kind, or by kind and variant: a template, or documents of which the first is the object itself.
TARGETS = {
    "api": [guarded_api("<name>")],
    "api:http": stack(Api=resource("ApiGatewayV2::Api", {"DeletionPolicy": "Retain"}, Name="<name>", ProtocolType="HTTP", Target="<backend>")),
    "api:websocket": [
        document("WebSocketApi", "<name>", routeSelectionExpression="$request.body.a", routes={"$default": {"integration": {"integrationType": "MOCK"}}})
    ],
    "function": [remote_function("<name>")],
    "function:local": [document("Function", "<name>", **CODE, environment={"variables": {"RECORDER": "<backend>/<name>"}})],
    "function:policy": [
        remote_function("<name>", policy=json.dumps(policy("lambda:InvokeFunction", Principal={"AWS": f"arn:aws:iam::{ACCOUNT}:role/<first>"}, Resource="*")))
    ],
    "key": [document("ApiKey", "<name>", value=KEY_VALUE)],
    "plan": [document("UsagePlan", "<name>")],
    "alarm": [alarm("<name>", "Errors", namespace="AWS/Lambda", dimensions={"FunctionName": "absent"})],
    "portal": [document("Portal", "<name>", domainName=f"<owner>-{HOST}"), document("DomainName", f"<owner>-{HOST}")],
    "role": [role("<name>", inlinePolicies={"all": policy()})],
    "user": [document("IamUser", "<name>", inlinePolicies={"all": policy()})],
    "access-key": [document("IamAccessKey", "<NAME>", userName="of-<owner>", secretAccessKey=SECRET)],
    "policy": [document("IamPolicy", "<name>", policyDocument=policy())],
    "layer": [document("Layer", "<name>", versions={"1": {"code": {"sha256": "<layer>"}}})],
    "credential": [signing_credential()],
    "credential:admin": [signing_credential(forFunctions=True)],
    "vpc-link": [document("VpcLink", "<name>", id="<name>", targetArns=["<address>"])],
    "vpc-link:admin": [document("VpcLink", "<name>", id="<name>", targetArns=["<address>"], mappedArns=[BALANCER])],
    "domain": [document("DomainName", HOST, routingMode="ROUTING_RULE_THEN_API_MAPPING")],
    "certificate": [document("Certificate", "<name>", certificate="<certificate>", privateKey="<key>")],
    "trust-store": [document("TrustStore", "<name>", certificates="<ca>", uri="s3://pki/<name>.pem")],
    "client-certificate": [document("ClientCertificate", "<name>", pemEncodedCertificate="<certificate>", privateKey="<key>")],
    "web-acl": [document("WebAcl", "<name>", defaultAction={"Block": {}})],
    "rule-group": [document("RuleGroup", "<name>", capacity=10, rules=[BLOCK_ALL])],
    "ip-set": [document("IpSet", "<name>", addresses=["127.0.0.0/8"])],
    "regex-pattern-set": [document("RegexPatternSet", "<name>", regularExpressionList=[{"RegexString": "/"}])],
    "stack": stack(Key=resource("ApiGateway::ApiKey")) | {"Outputs": {"Value": {"Value": "text", "Export": {"Name": "<name>"}}}},
    "parameter": stack(Parameter=resource("SSM::Parameter", {"DeletionPolicy": "Retain"}, Name="<name>", Type="String", Value="<name>")),
    "bucket": stack(ServerlessDeploymentBucket=resource("S3::Bucket", BucketName="<name>")),
    "log-group": None,
    "log-resource-policy": None,
}
# After a deletion, other teams cannot take these names for a while.
RESERVED = {"function", "log-group", "vpc-link", "web-acl"}
KIND_NAMES = {"RestApi": "api", "HttpApi": "api", "WebSocketApi": "api", "ApiKey": "key", "UsagePlan": "plan", "DomainName": "domain"}


def kind_name(document_kind):
    return KIND_NAMES.get(document_kind) or re.sub("(?<=.)([A-Z])", r"-\1", document_kind.removeprefix("Iam")).lower()


def key_id(name):
    return f"AKIA{name.upper():X<16}"


def expand(definition, values):
    return json.loads(re.sub(r"<([a-z]+|[A-Z]+)>", lambda match: json.dumps(values[match[1]])[1:-1], json.dumps(definition)))


@dataclass
class Created:
    """What one definition has created. `objects` are as the `Teams` service names them."""

    owner: "Owner"
    name: str
    values: dict
    objects: list = field(default_factory=list)
    stack: Stack | None = None
    # The client that applied the documents.
    author: AdminClient | None = None

    @functools.cached_property
    def api_id(self):
        return self.stack.ids().get("Api") if self.stack else next((one["id"] for one in self.objects if one["kind"] == "api"), None)


class Owner:
    """A deployer who applies files with gRPC, and uses AWS's API for the kinds without a file form."""

    def __init__(self, lab, team):
        nodes = lab.nodes
        self.lab = lab
        self.team = team
        self.name = team or "platform"
        self.last_error = ""
        if team:
            key = Caller(nodes, team, "--allowed-domains", "*.names.test").key
        else:
            nodes.create_operator("platform", "deployer")
            key = nodes.create_user("platform-aws", "deployer")
        # The timeout is below the time for which a control node retries a conflict: a taken name must fail at once.
        self.client = functools.cache(lambda service: nodes.client(service, key, read_timeout=20))
        self.grpc = AdminClient(nodes, nodes.directory / f"{self.name}.token", lab.admin.methods)
        self.values = lab.values | {"owner": self.name}
        self._anchor = document("IamUser", f"of-{self.name}")
        assert self._apply(self.grpc, [self._anchor])

    def _apply(self, client, documents, **options):
        objects = [{"kind": one["kind"], "name": one["name"], "specJson": json.dumps(one["spec"])} for one in documents]
        result = client.call("Config/Apply", {"objects": objects, **options})
        assert result.code in FAILURES | {"OK"}, result
        self.last_error = result.text
        return result.message.get("objects")

    def call(self, service, operation, **arguments):
        try:
            return getattr(self.client(service), operation)(**arguments)
        except ClientError as error:
            self.last_error = str(error)
            return None

    def wait_for(self, deployed):
        """Returns the status in which a stack's operation ends."""

        def status():
            found = deployed.describe()["StackStatus"]
            assert not found.endswith("_IN_PROGRESS")
            return found

        return eventually(status, timeout=120)

    def create(self, name, definition, values, author=None):
        """Applies documents or deploys a template. Returns None if that is rejected."""
        created = Created(self, name, values | self.values)
        definition = expand(definition, created.values)
        if isinstance(definition, list):
            created.author = author or self.grpc
            results = self._apply(created.author, definition, owner=name)
            if not results:
                return None
            ids = {(one["kind"], one["name"]): one.get("id", one["name"]) for one in results}
            created.objects = [{"kind": kind_name(one["kind"]), "id": ids[one["kind"], one["name"]]} for one in definition]
            return created
        created.stack = Stack(self.client("cloudformation"), **definition)
        response = self.call("cloudformation", "create_stack", **created.stack.arguments({}, StackName=name))
        if not response:
            return None
        created.stack.name = created.stack.id = response["StackId"]
        created.objects = [{"kind": "stack", "id": created.stack.id.rpartition("/")[2]}]
        if self.wait_for(created.stack) == "CREATE_COMPLETE":
            return created
        self.last_error = created.stack.reasons()
        created.stack.delete()
        return None

    def define(self, variant, name):
        """Creates one of `TARGETS`. Returns None if that is rejected."""
        kind = variant.partition(":")[0]
        values = {"name": name, "NAME": key_id(name), "first": f"h{name[1:]}"}
        if kind == "layer":
            values["layer"] = self.grpc.ok("Functions/UploadCode", {"chunk": base64.b64encode(LAYER_ARCHIVE).decode()})["code"]["sha256"]
        if variant.endswith(":admin"):
            # Only an admin can give it these settings.
            created = self.lab.platform.create(name, TARGETS[variant], values, self.lab.admin)
            assert created, self.lab.platform.last_error
            self.lab.force_move(created, self)
        elif TARGETS[variant]:
            # A stack that only creates the object must not compete for its name.
            is_helper = isinstance(TARGETS[variant], dict) and kind != "stack"
            created = self.create(self.lab.new_name() if is_helper else name, TARGETS[variant], values)
        else:
            created = self._create_log_object(kind, name) and Created(self, name, values, [{"kind": kind, "id": name}])
        if not created:
            return None
        created.name = name
        if created.stack and kind not in ("stack", "bucket"):
            created.objects = [{"kind": kind, "id": one} for one in created.stack.ids().values()]
            created.stack.delete()
            created.stack = None
        created.values = values | {"id": created.objects[0]["id"]} | self._parts(variant, created)
        return created

    def _create_log_object(self, kind, name):
        if kind == "log-group":
            return self.call("logs", "create_log_group", logGroupName=name)
        return self.call("logs", "put_resource_policy", policyName=name, policyDocument=json.dumps({"Version": "2012-10-17", "Statement": []}))

    def _parts(self, variant, created):
        """Returns the generated IDs that templates need."""
        found = created.objects[0]["id"]
        if variant == "api":
            apis = self.client("apigateway")
            return {"root": apis.get_rest_api(restApiId=found)["rootResourceId"], "deployment": apis.get_stage(restApiId=found, stageName="prod")["deploymentId"]}
        if variant == "api:websocket":
            (route,) = self.client("apigatewayv2").get_routes(ApiId=found)["Items"]
            return {"route": route["RouteId"], "integration": route["Target"].partition("/")[2]}
        if variant in ("web-acl", "rule-group", "ip-set", "regex-pattern-set"):
            listed = getattr(self.client("wafv2"), f"list_{variant.replace('-', '_')}s")(Scope="REGIONAL")
            (items,) = [one for one in listed.values() if isinstance(one, list)]
            return {"arn": next(one["ARN"] for one in items if one["Name"] == created.name)}
        return {}

    def delete(self, created):
        """Returns whether the objects were deleted."""
        first = created.objects[0]
        if created.stack:
            return self.call("cloudformation", "delete_stack", StackName=created.stack.id) and self.wait_for(created.stack) == "DELETE_COMPLETE"
        if created.author is self.grpc:
            return self._apply(created.author, [self._anchor], owner=created.name, prune=True)
        if created.author:
            target = {"kind": f"KIND_{first['kind'].upper().replace('-', '_')}", "ids": [first["id"]]}
            return self.lab.admin.call("Config/Change", {"operations": [{"delete": {"target": target}}]}).code == "OK"
        service, operation, member = {
            "api": ("apigatewayv2", "delete_api", "ApiId"),
            "parameter": ("ssm", "delete_parameter", "Name"),
            "log-group": ("logs", "delete_log_group", "logGroupName"),
            "log-resource-policy": ("logs", "delete_resource_policy", "policyName"),
        }[first["kind"]]
        return self.call(service, operation, **{member: first["id"]})


class Recorder(BaseHTTPRequestHandler):
    """Stands for every backend, remote function and AWS service."""

    def do_POST(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.paths.append(self.path)
        action = self.headers.get("X-Amz-Target", "")
        if "ReceiveMessage" in action:
            time.sleep(0.2)
        # Without an ID, a message counts as undelivered, and its function could not move.
        body = b'{"MessageId": "1"}' if "SendMessage" in action else b"{}"
        with contextlib.suppress(OSError):
            self.wfile.write(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))

    do_GET = do_POST


class Lab:
    def __init__(self, nodes, exits):
        self.nodes = nodes
        self._exits = exits
        self._numbers = itertools.count()
        self.admin = AdminClient(nodes, nodes.create_operator("root", "admin"))
        self.ca = Identity(nodes.directory, "ca", is_ca=True)
        self.identity = self.ca.issue("*.names.test")
        self.paths = []
        mutual_tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=self.ca.file)
        mutual_tls.load_cert_chain(*certificate(nodes.directory, "localhost"))
        mutual_tls.verify_mode = ssl.CERT_REQUIRED
        address = self._start_recorder()
        self.values = {"address": address, "backend": f"http://{address}", "secure": f"https://{self._start_recorder(mutual_tls)}".replace("127.0.0.1", "localhost")}
        self.values |= {"certificate": self.identity.pem, "key": self.identity.key_pem, "ca": self.ca.pem}
        self.shop, self.bank, self.platform = self.owners = [Owner(self, team) for team in ["shop", "bank", None]]
        self._add_common_objects()
        usage = nodes.run("team", "assign", "shop", "unknown")
        self.kinds = re.search(r"the kinds are ([a-z, -]+)", usage.stdout + usage.stderr)[1].split(", ")
        token = nodes.directory / "data.token"
        token.write_text(nodes.cli("cluster", "token", "create", "--role", "data")["token"])
        flags = ["--control", nodes.admin_url, "--join-token-file", token, "--limits-functions=16", "--cores=1"]
        self.data = Node(exits, nodes.directory / "data", "data", *flags, addresses={"https": free_address()}).start().wait_until_ready()

    def _add_common_objects(self):
        """Gives every owner a certificate and a staged archive, for the templates that need one besides their target."""
        common = self.platform.define("certificate", "common")
        assert self.platform.create("bootstrap", stack(StagingBucket=resource("S3::Bucket", BucketName="artifacts")), {})
        for owner in self.owners:
            self.share(common, owner)
            owner.client("s3").put_object(Bucket="artifacts", Key="layer.zip", Body=LAYER_ARCHIVE)

    def _start_recorder(self, tls=None):
        server = self._exits.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Recorder))
        server.paths = self.paths
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=[0.1], daemon=True).start()
        self._exits.callback(server.shutdown)
        return f"127.0.0.1:{server.server_port}"

    def new_name(self):
        return f"n{next(self._numbers):05}"

    def others(self, owner):
        return [one for one in self.owners if one is not owner]

    def sync(self):
        """Waits until the data node serves all earlier changes."""
        assert not self.admin.ok("Fleet/Wait", {"staleTimeoutMs": 30_000}).get("staleNodes")

    def move(self, created, owner, **options):
        def attempt():
            result = self.admin.call("Teams/Assign", {"team": owner.team or "", "objects": created.objects, **options})
            # An event counts as pending until its data node's next report.
            assert "pending events" not in result.text, result.text
            return result

        return eventually(attempt)

    def force_move(self, created, owner):
        result = self.move(created, owner, force=True)
        assert result.code == "OK", result
        created.owner = owner

    def share(self, created, owner):
        self.admin.ok("Teams/Share", {"objects": created.objects, "addTeams": [owner.team or "none"]})

    def unshare(self, created, owner, **options):
        return self.admin.call("Teams/Share", {"objects": created.objects, "removeTeams": [owner.team or "none"], **options})


@contextlib.contextmanager
def start_lab(directory):
    with start_control_nodes(directory) as nodes, contextlib.ExitStack() as exits:
        yield Lab(nodes, exits)
