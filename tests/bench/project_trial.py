"""Deploys, calls and deletes one project on `sluice dev`."""

import contextlib
import datetime
import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "aws/support"))

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from harness import REGION, SLUICE, aws_session, eventually, request, start_cluster
from joserfc import jwk, jwt
from moto.utilities.utils import load_resource
from project_inputs import DOMAIN
from websockets.exceptions import WebSocketException
from websockets.sync.client import connect

ERROR = r"(?m)^.*(?:Error:\n|Error|FAILED|Template error).*(?:\n *[\[-].*)*"
MOTO_PORT = 5000
MOTO = f"http://127.0.0.1:{MOTO_PORT}"


def commands(tool, directory, arguments):
    """Returns the commands that deploy the project, and the one that deletes it."""
    if tool == "sam":
        sam, name = os.environ["SAM_CLI"], ["--stack-name", directory.name[:40].strip("-")]
        flags = ["--resolve-s3", "--no-confirm-changeset", "--capabilities", "CAPABILITY_IAM", "CAPABILITY_NAMED_IAM", "CAPABILITY_AUTO_EXPAND"]
        return [[sam, "deploy", *name, *flags, *arguments]], [sam, "delete", *name, "--no-prompts"]
    if tool == "cdk":
        cdk = [os.environ["CDK_CLI"], "--no-notices"]
        # Synthesis is slow, so later runs reuse the cloud assembly. An argument can differ between runs.
        is_current = (directory / "cdk.out/manifest.json").exists() and not arguments
        deploy = [*cdk, "--app", "cdk.out", "deploy", "--all", "--require-approval=never"]
        return [deploy] if is_current else [[*cdk, "synth", "--quiet", *arguments], deploy], [*cdk, "--app", "cdk.out", "destroy", "--all", "--force"]
    is_current = re.search(r"frameworkVersion: *\W*4", next(directory.glob("serverless.[yt][ams]*")).read_text())
    osls = os.environ["OSLS_CLI"] if is_current else f"{os.environ['OLD_NODE_CLIENTS']}/osls"
    return [[osls, "deploy", *arguments]], [osls, "remove"]


def import_certificate(cluster):
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.datetime.now(datetime.UTC)
    name = x509.Name.from_rfc4514_string(f"CN={DOMAIN}")
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, now, now + datetime.timedelta(days=90))
    certificate = builder.add_extension(x509.SubjectAlternativeName([x509.DNSName(DOMAIN)]), critical=False).sign(key, hashes.SHA256())
    private = key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    return cluster.client("acm").import_certificate(Certificate=certificate.public_bytes(serialization.Encoding.PEM), PrivateKey=private)["CertificateArn"]


def cognito_token():
    """Returns the token of the client credentials flow, signed with moto's key. moto has no token endpoint."""
    cognito = aws_session().client("cognito-idp", endpoint_url=MOTO)
    pool = cognito.list_user_pools(MaxResults=1)["UserPools"][0]["Id"]
    client = cognito.list_user_pool_clients(UserPoolId=pool)["UserPoolClients"][0]["ClientId"]
    scopes = cognito.describe_user_pool_client(UserPoolId=pool, ClientId=client)["UserPoolClient"]["AllowedOAuthScopes"]
    claims = {"iss": f"https://cognito-idp.{REGION}.amazonaws.com/{pool}", "sub": client, "client_id": client, "token_use": "access"}
    claims |= {"scope": " ".join(scopes), "iat": int(time.time()), "exp": int(time.time()) + 3600}
    return jwt.encode({"kid": "dummy", "alg": "RS256"}, claims, jwk.RSAKey.import_key(load_resource("cognitoidp/resources/jwks-private.json")))


class Trials:
    def __init__(self, cluster, home, logs):
        self.cluster, self.home, self.logs = cluster, home, logs
        self.certificate = import_certificate(cluster)
        with open(logs / "bootstrap.log", "w") as log:
            assert self.shell([os.environ["CDK_CLI"], "--no-notices", "bootstrap", f"aws://000000000000/{REGION}"], home, log), "cdk bootstrap failed"

    def shell(self, command, directory, log):
        """Runs a client after `sluice env`, and returns whether it succeeded."""
        environment = {"HOME": str(self.home), "PATH": f"{directory}/.venv/bin:{os.environ['PATH']}", "SLUICE_CONTROL": self.cluster.ready["admin"][0]}
        environment |= {"AWS_ACCESS_KEY_ID": "dev", "AWS_SECRET_ACCESS_KEY": "dev", "AWS_EC2_METADATA_DISABLED": "true", "NO_COLOR": "1", "COLUMNS": "400"}
        environment |= {"SAM_CLI_TELEMETRY": "0", "CDK_DISABLE_CLI_TELEMETRY": "true", "SLS_TELEMETRY_DISABLED": "1"}
        environment |= {"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": str(directory.parent / ".wheels")}
        command = ["bash", "-ec", 'eval "$("$0" env)"; exec "$@"', SLUICE, *command]
        done = subprocess.run(command, cwd=directory, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log, timeout=1800, check=False)
        return done.returncode == 0

    def stages(self):
        rest, others = self.cluster.client("apigateway"), self.cluster.client("apigatewayv2")
        found = {(api["id"], stage["stageName"]) for api in rest.get_rest_apis()["items"] for stage in rest.get_stages(restApiId=api["id"])["item"]}
        return found | {(api["ApiId"], stage["StageName"]) for api in others.get_apis()["Items"] for stage in others.get_stages(ApiId=api["ApiId"])["Items"]}

    def send(self, api, stage, inputs):
        """Returns the status and the start of the response."""
        method, path = inputs.request.split()
        path, host = path if stage == "$default" else f"/{stage}{path}", f"{api}.execute-api.localhost"
        if method == "WEBSOCKET":
            address = socket.create_connection(("127.0.0.1", int(self.cluster.gateway.rpartition(":")[2])))
            try:
                with connect(f"ws://{host}/{stage}", sock=address, additional_headers={"Auth": "secret"}) as connection:
                    connection.send(inputs.body)
                    message = connection.recv(30)
                    return 200 if inputs.body in message else 500, message
            except (WebSocketException, TimeoutError) as error:
                return 500, str(error)
        headers = {"Host": host, "Content-Type": "application/json"}
        if inputs.credential == "api-key":
            headers["x-api-key"] = self.cluster.client("apigateway").get_api_keys(includeValues=True)["items"][0]["value"]
        elif inputs.credential == "iam":
            iam, signed = self.cluster.client("iam"), AWSRequest(method, self.cluster.gateway + path, headers, inputs.body)
            iam.create_user(UserName=api)
            policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "execute-api:Invoke", "Resource": "*"}]}
            iam.attach_user_policy(UserName=api, PolicyArn=iam.create_policy(PolicyName=api, PolicyDocument=json.dumps(policy))["Policy"]["Arn"])
            key = iam.create_access_key(UserName=api)["AccessKey"]
            SigV4Auth(Credentials(key["AccessKeyId"], key["SecretAccessKey"]), "execute-api", REGION).add_auth(signed)
            headers = dict(signed.headers)
        elif inputs.credential:
            headers["Authorization"] = cognito_token() if inputs.credential == "cognito" else inputs.credential
        responses = []

        def is_served():
            responses.append(request(self.cluster.gateway + path, method, inputs.body, headers))
            assert responses[-1].status not in (403, 404)

        with contextlib.suppress(AssertionError):
            eventually(is_served, timeout=3)
        return responses[-1].status, responses[-1].body[:200].decode(errors="replace")

    def run(self, tool, directory, inputs, name):
        if inputs.unbuildable:
            return {"unbuildable": inputs.unbuildable}
        deploy, delete = commands(tool, directory, [argument.format(certificate=self.certificate) for argument in inputs.arguments])
        before, mocked = self.stages(), self.logs / "mocked-types"
        mocked.write_text("")
        with open(self.logs / f"{name}.log", "w") as log:
            result = {"deployed": all(self.shell(command, directory, log) for command in deploy), "served": False}
            if result["deployed"]:
                # SAM adds a stage named Stage.
                api, stage = min(self.stages() - before, key=lambda one: one[1] == "Stage")
                result["response"] = self.send(api, stage, inputs)
                result["served"] = result["response"][0] == inputs.status and inputs.expected in result["response"][1]
            else:
                result["error"] = re.findall(ERROR, Path(log.name).read_text())[:1]
            result["deleted"] = self.shell(delete, directory, log) and self.stages() == before
        return result | {"mocked": sorted(set(mocked.read_text().split()))}


@contextlib.contextmanager
def start_trials(logs):
    def is_listening():
        with socket.socket() as probe:
            assert probe.connect_ex(("127.0.0.1", MOTO_PORT)) == 0

    logs.mkdir(exist_ok=True)
    command = [sys.executable, "-B", Path(__file__).with_name("project_services.py")]
    environment = os.environ | {"MOTO_PORT": str(MOTO_PORT), "MOCKED_TYPES": str(logs / "mocked-types")}
    with contextlib.ExitStack() as stack:
        log = stack.enter_context(open(logs / "moto.log", "w"))
        stack.callback(stack.enter_context(subprocess.Popen(command, env=environment, stdout=log, stderr=log)).terminate)
        eventually(is_listening, timeout=300)
        cluster = stack.enter_context(start_cluster(logs / "sluice.log", "--aws-endpoint", MOTO, env={"PYTHONPATH": "", "NODE_PATH": ""}))
        yield Trials(cluster, Path(stack.enter_context(tempfile.TemporaryDirectory())), logs)
