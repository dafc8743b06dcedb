"""A function's AWS calls to its own cluster: invocations, the parameters of stacks, and management calls."""

import base64
import contextlib
import json
import re
import signal
import socket
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

import pytest
from function_caller import (
    CALLER,
    TRUST,
    Caller,
    create_parameters,
    policy,
)
from function_support import create_function, invoke
from harness import ACCOUNT, aws_session, error_of, eventually, request, start_cluster
from lambda_support import definition, deploy, unique
from stack_support import Stack, resource

# Makes the caller a proxy integration.
PROXY = """
call = handler
def handler(event, context):
    return {"statusCode": 200, "body": json.dumps(call(json.loads(event["body"]), context))}
"""
CALLEE = """
def handler(event, context):
    print("line of", context.function_name, event.get("mark"))
    if "fail" in event:
        raise ValueError(event["fail"])
    return [event, context.invoked_function_arn.split(":", 6)[6], context.client_context and context.client_context.custom]
"""
LOOP = """
import boto3
client = boto3.client("lambda")
def handler(event, context):
    print("depth", event)
    try:
        client.invoke(FunctionName=context.function_name, InvocationType="Event", Payload=str(event + 1))
    except client.exceptions.RecursiveInvocationException:
        print("stopped at", event)
"""
JAVASCRIPT = """
import { CloudWatch } from '@aws-sdk/client-cloudwatch';
import { Lambda } from '@aws-sdk/client-lambda';
import { SSM } from '@aws-sdk/client-ssm';
import { STS } from '@aws-sdk/client-sts';
export const handler = async ({ FunctionName, Name }) => [
  JSON.parse((await new Lambda().invoke({ FunctionName })).Payload.transformToString()),
  (await new SSM().getParameter({ Name })).Parameter.Value,
  (await new STS().getCallerIdentity()).Arn.split('/').pop(),
  await new CloudWatch().describeAlarms().catch((error) => error.message.includes('no management grant') || error.message),
];
"""


def function_arn(name):
    return f"arn:aws:lambda:us-east-1:{ACCOUNT}:function:{name}"


def create_callee(cluster):
    name = unique("callee")
    create_function(cluster.client("lambda"), name, {"app.py": CALLEE})
    return name


def expect_log(cluster, name, text):
    def check():
        assert text in json.dumps(cluster.cli("function", "logs", name))

    eventually(check)


def assert_equal(actual, expected):
    assert actual == expected


def start_service(stack):
    """Starts a server that responds with the request's path. Returns its URL and the signatures that it receives."""
    received = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            received.append(self.headers["Authorization"])
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps(self.path).encode())

    server = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Handler))
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    stack.callback(server.shutdown)
    return f"http://127.0.0.1:{server.server_port}", received


@pytest.fixture(params=["production", "moto_cluster"])
def any_cluster(request):
    return request.getfixturevalue(request.param)


@pytest.fixture
def outside(moto_url):
    return lambda service: aws_session("test", "test").client(service, endpoint_url=moto_url)


def test_a_function_invokes_another_as_far_as_its_role_allows(any_cluster):
    callee, caller = create_callee(any_cluster), Caller(any_cluster)
    denied = caller.expect("AccessDeniedException", "lambda", "invoke", FunctionName=callee)
    assert f"assumed-role/{caller.name}/{caller.name} is not authorized to perform: lambda:InvokeFunction" in denied["Message"]
    caller.allow(("Allow", "lambda:InvokeFunction", function_arn(callee)))
    response = caller.expect(None, "lambda", "invoke", FunctionName=callee, Payload='{"n": 7}')
    assert (response["Payload"], response["ExecutedVersion"]) == ([{"n": 7}, callee, None], "$LATEST")


@pytest.mark.slow
def test_invoke_has_lambdas_options_and_errors(production):
    callee = create_callee(production)
    functions = production.client("lambda")
    functions.create_alias(FunctionName=callee, Name="live", FunctionVersion=functions.publish_version(FunctionName=callee)["Version"])
    caller = Caller(production, ("Allow", "lambda:InvokeFunction", "*"))
    context = base64.b64encode(b'{"custom": {"a": "b"}}').decode()
    response = caller.expect(None, "lambda", "invoke", FunctionName=function_arn(f"{callee}:live"), ClientContext=context, LogType="Tail")
    assert (response["Payload"], response["ExecutedVersion"]) == ([{}, f"{callee}:live", {"a": "b"}], "1")
    assert f"line of {callee}" in base64.b64decode(response["LogResult"]).decode()
    failed = caller.invoke(callee, {"fail": "no"}, Qualifier="1")
    assert (failed["FunctionError"], failed["Payload"]["errorMessage"]) == ("Unhandled", "no")
    assert caller.invoke(callee, InvocationType="DryRun")["StatusCode"] == 204
    assert caller.invoke(callee, {"mark": "queued"}, InvocationType="Event")["StatusCode"] == 202
    expect_log(production, callee, f"line of {callee} queued")
    for arguments, code in [
        ({"Qualifier": "none"}, "ResourceNotFoundException"),
        ({"Qualifier": "1", "FunctionName": f"{callee}:live"}, "InvalidParameterValueException"),
        ({"Payload": "{"}, "InvalidRequestContentException"),
        ({"ClientContext": "W10="}, "InvalidRequestContentException"),
        ({"InvocationType": "Later"}, "ValidationException"),
    ]:
        assert caller.call("lambda", "invoke", **{"FunctionName": callee} | arguments)["Code"] == code
    functions.put_function_concurrency(FunctionName=callee, ReservedConcurrentExecutions=0)
    caller.expect("TooManyRequestsException", "lambda", "invoke", FunctionName=callee)
    # A function that waits for its own only process is throttled instead of timing out.
    functions.put_function_concurrency(FunctionName=caller.name, ReservedConcurrentExecutions=1)
    caller.expect("TooManyRequestsException", "lambda", "invoke", FunctionName=caller.name)


@pytest.mark.slow
def test_the_sdk_for_javascript_finds_the_cluster(production):
    callee, role, name = create_callee(production), Caller(production, ("Allow", "*", "*")).name, unique("js")
    create_parameters(production, {name: "red"})
    create_function(production.client("lambda"), name, {"app.mjs": JAVASCRIPT}, role=role, Runtime="nodejs20.x")
    assert invoke(production.client("lambda"), name, {"FunctionName": callee, "Name": name}) == [[{}, callee, None], "red", name, True]


@pytest.mark.slow
def test_a_loop_of_invocations_ends(production):
    looping = Caller(production, ("Allow", "lambda:InvokeFunction", "*"), code=LOOP)
    looping.functions.put_function_concurrency(FunctionName=looping.name, ReservedConcurrentExecutions=1)
    looping.functions.invoke(FunctionName=looping.name, Payload="1")
    expect_log(production, looping.name, "stopped at 16")


@pytest.mark.slow
def test_other_names_and_remote_functions_are_called_with_a_credential(production, tmp_path):
    with contextlib.ExitStack() as stack:
        url, received = start_service(stack)
        caller, remote = Caller(production, ("Allow", "lambda:InvokeFunction", function_arn("remote-*"))), unique("remote")
        (tmp_path / "secret").write_text("secret")
        key = ("--access-key-id", "AKIAROLEXXXXXXXXXXXX", "--secret-access-key-file", str(tmp_path / "secret"))
        production.cli("credential", "create", caller.name, *key, "--endpoint", f"*={url}", "--for-functions")
        production.cli("function", "create", remote, "--endpoint", f"{url}/remote")
        eventually(lambda: assert_equal(caller.invoke(remote).get("Payload"), f"/remote/2015-03-31/functions/{remote}/invocations"))
        assert received[-1] is None
        assert caller.invoke("elsewhere", Qualifier="live")["Payload"] == "/2015-03-31/functions/elsewhere/invocations?Qualifier=live"
        assert "Credential=AKIAROLEXXXXXXXXXXXX/" in received[-1] and "/lambda/aws4_request" in received[-1]
        other_key = {"aws_access_key_id": "AKIAOTHER", "aws_secret_access_key": "other"}
        assert "another key" in caller.call("lambda", "invoke", other_key, FunctionName="elsewhere")["Message"]
        # An endpoint for the service itself is explicit.
        production.cli("credential", "set", caller.name, "--endpoint", f"lambda={url}/explicit")
        eventually(lambda: assert_equal(caller.invoke(caller.name).get("Payload"), f"/explicit/2015-03-31/functions/{caller.name}/invocations"))


@pytest.mark.slow
def test_parameters_of_stacks_hide_and_join_outside_ones(production, outside):
    path = unique("/shop")
    create_parameters(production, {f"{path}/a": "stack a", f"{path}/b": "stack b", f"{path}/deep/c": "stack c"})
    for name in "ad":
        outside("ssm").put_parameter(Name=f"{path}/{name}", Type="String", Value=f"outside {name}")
    caller = Caller(production)
    assert caller.expect(None, "ssm", "get_parameter", Name=f"{path}/d")["Parameter"]["Value"] == "outside d"
    assert caller.call("ssm", "get_parameter", Name=f"{path}/a")["Code"] == "AccessDeniedException"
    assert caller.call("ssm", "get_parameters_by_path", Path=path)["Code"] == "AccessDeniedException"
    caller.allow(("Allow", "ssm:Get*", f"arn:aws:ssm:us-east-1:{ACCOUNT}:parameter{path}*"))
    parameter = caller.call("ssm", "get_parameter", Name=f"{path}/a")["Parameter"]
    assert parameter["Value"] == "stack a" and caller.call("ssm", "get_parameter", Name=parameter["ARN"])["Parameter"] == parameter
    several = caller.call("ssm", "get_parameters", Names=[f"{path}/{name}" for name in "adz"])
    assert ([one["Value"] for one in several["Parameters"]], several["InvalidParameters"]) == (["stack a", "outside d"], [f"{path}/z"])

    def by_path(**arguments):
        page = caller.call("ssm", "get_parameters_by_path", Path=path, **arguments)
        assert len(page["Parameters"]) <= arguments.get("MaxResults", 10)
        rest = by_path(**arguments | {"NextToken": page["NextToken"]}) if page.get("NextToken") else []
        return [one["Value"] for one in page["Parameters"]] + rest

    assert by_path() == by_path(MaxResults=1) == ["stack a", "stack b", "outside d"]
    assert by_path(Recursive=True, MaxResults=2) == ["stack a", "stack b", "stack c", "outside d"]
    caller.call("ssm", "put_parameter", Name=f"{path}/e", Type="String", Value="written")
    assert outside("ssm").get_parameter(Name=f"{path}/e")["Parameter"]["Value"] == "written"


@pytest.mark.slow
def test_management_calls_need_a_grant_and_the_roles_policies(any_cluster, outside):
    caller, name = Caller(any_cluster, ("Allow", "apigateway:POST", "arn:aws:apigateway:*::/apikeys")), unique("key")
    denied = caller.expect("AccessDeniedException", "apigateway", "create_api_key", name=name)
    remedy = re.search("`sluice (.*?)`", denied["Message"])[1].split()
    assert any_cluster.cli(*remedy)["functionRole"] == caller.name
    key = caller.call("apigateway", "create_api_key", name=name)
    assert [one["id"] for one in any_cluster.client("apigateway").get_api_keys(nameQuery=name)["items"]] == [key["id"]]
    assert name not in str(outside("apigateway").get_api_keys()["items"])
    assert f"assumed-role/{caller.name}/{caller.name}" in json.dumps(any_cluster.cli("audit", "list"))
    for service, operation in [("apigateway", "get_api_keys"), ("iam", "list_roles"), ("logs", "describe_log_groups"), ("cloudformation", "list_stacks")]:
        assert "no identity-based policy allows" in caller.call(service, operation)["Message"]
    unsupported = caller.call("cloudwatch", "put_metric_data", Namespace="shop", MetricData=[{"MetricName": "orders", "Value": 1}])
    assert "PutMetricData" in unsupported["Message"] and "an endpoint for this service" in unsupported["Message"]
    assert caller.call("sts", "get_caller_identity")["Arn"] == f"arn:aws:sts::{ACCOUNT}:assumed-role/{caller.name}/{caller.name}"
    assert caller.call("sts", "assume_role", RoleArn="arn:aws:iam::123456789012:role/outside", RoleSessionName="app")["Credentials"]
    any_cluster.cli("iam", "grant", "revoke", f"role:{caller.name}")
    assert "no management grant" in caller.call("apigateway", "create_api_key", name=name)["Message"]


@pytest.mark.slow
def test_a_grant_lists_the_functions_and_versions_that_have_its_role(production):
    caller, other = Caller(production), Caller(production)
    grant = ("iam", "grant", "create", "--function-role", caller.name, "--role", "viewer")
    version = caller.functions.publish_version(FunctionName=caller.name)["Version"]
    assert production.cli(*grant)["functions"] == [caller.name, f"{caller.name}:{version}"]
    caller.functions.update_function_configuration(FunctionName=caller.name, Role=f"arn:aws:iam::{ACCOUNT}:role/{other.name}")
    assert production.cli(*grant)["functions"] == [f"{caller.name}:{version}"]


@pytest.mark.slow
def test_the_endpoint_closes_connections_that_identify_no_function(production):
    caller = Caller(production)
    url = urlsplit(eventually(lambda: invoke(caller.functions, caller.name))["AWS_ENDPOINT_URL_LAMBDA"])
    address = (url.hostname, url.port)
    with socket.create_connection(address, timeout=30) as silent, socket.create_connection(address, timeout=30) as unknown:
        unknown.sendall(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")
        with unknown.makefile("rb") as response:
            assert response.read().startswith(b"HTTP/1.1 403")
        assert silent.recv(1) == b""


def test_a_teams_function_stays_within_its_team(production):
    member, foreign, path = production.member(), create_callee(production), unique("/platform")
    create_parameters(production, {path: "secret"})
    production.cli("key", "create", unique("platform"))
    # The team may not use the default credential, so the function has only a placeholder key.
    caller = Caller(member, ("Allow", "*", "*"))
    caller.expect(None, "lambda", "invoke", FunctionName=create_callee(member))
    assert caller.invoke(foreign)["Code"] == "ResourceNotFoundException"
    production.cli("team", "share", member.team, f"function/{foreign}")
    eventually(lambda: assert_equal("must both allow it" in caller.invoke(foreign)["Message"], True))
    role_arn = f"arn:aws:iam::{ACCOUNT}:role/{caller.name}"
    production.client("lambda").add_permission(FunctionName=foreign, StatementId="team", Action="lambda:InvokeFunction", Principal=role_arn)
    assert "LogResult" not in caller.expect(None, "lambda", "invoke", FunctionName=foreign, LogType="Tail")
    assert caller.invoke("elsewhere")["Code"] == "ResourceNotFoundException"
    assert caller.call("ssm", "get_parameter", Name=path)["Code"] == "ParameterNotFound"
    assert "no credential" in caller.call("sts", "get_session_token")["Message"]
    # Unsigned calls, and clients with a key of their own, still reach the other services.
    assert "AWS_ENDPOINT_URL" not in json.load(member.client("lambda").invoke(FunctionName=caller.name)["Payload"])

    attached = caller.iam.create_policy(PolicyName=caller.name, PolicyDocument=policy(("Deny", "iam:*", "*")))["Policy"]["Arn"]
    caller.iam.attach_role_policy(RoleName=caller.name, PolicyArn=attached)
    grant = ("iam", "grant", "create", "--function-role", caller.name, "--role")
    assert member.run(*grant, "deployer").returncode != 0
    assert "cannot be admins" in production.run(*grant, "admin", "--team", member.team).stderr
    granted = production.cli(*grant, "deployer", "--team", member.team)
    assert (granted["team"], granted["functions"]) == (member.team, [caller.name])
    own = caller.call("apigateway", "create_api_key", name="own")
    assert [key["id"] for key in caller.call("apigateway", "get_api_keys")["items"]] == [own["id"]]
    assert "explicit deny" in caller.call("iam", "list_roles")["Message"]
    for change in [
        lambda: caller.allow(("Allow", "apigateway:*", "*")),
        lambda: caller.iam.create_policy_version(PolicyArn=attached, PolicyDocument=policy(("Allow", "iam:*", "*")), SetAsDefault=True),
        lambda: create_function(caller.functions, unique("second"), {"app.py": CALLER}, role=caller.name),
    ]:
        assert "only an admin can" in error_of(change)[2]

    # Only functions use the endpoint. A grant ends with its role, and a URL with its function.
    url, remote = invoke(caller.functions, caller.name)["AWS_ENDPOINT_URL_LAMBDA"] + "/2015-03-31/functions/elsewhere/invocations", unique("remote")
    member.cli("function", "create", remote, "--endpoint", url)
    refused = caller.expect("ServiceUnavailableException", "lambda", "invoke", FunctionName=remote)
    assert "cluster's own ports" in refused["Message"]
    production.cli("iam", "role", "delete", caller.name, "--yes", "--team", member.team)
    caller.iam.create_role(RoleName=caller.name, AssumeRolePolicyDocument=json.dumps(TRUST))
    eventually(lambda: assert_equal("no management grant" in str(caller.call("apigateway", "get_api_keys")), True))
    assert request(url, "POST", b"{}").status == 404
    caller.functions.delete_function(FunctionName=caller.name)
    eventually(lambda: assert_equal(request(url, "POST", b"{}").status, 403))


@pytest.mark.slow
def test_a_granted_function_uses_every_service_and_deploys_a_stack(production):
    caller, stack = Caller(production, ("Allow", "*", "*")), Stack(production.client("cloudformation"))
    production.cli("iam", "grant", "create", "--function-role", caller.name, "--role", "deployer")
    caller.expect(None, "cloudformation", "create_stack", **stack.arguments({"Group": resource("Logs::LogGroup", LogGroupName=stack.name)}))
    stack.wait("CREATE_COMPLETE")
    assert caller.call("logs", "describe_log_groups", logGroupNamePrefix=stack.name)["logGroups"]
    assert caller.call("lambda", "get_function_configuration", FunctionName=function_arn(caller.name))["Handler"] == "app.handler"
    assert caller.call("iam", "get_role", RoleName=caller.name)["Role"]["RoleName"] == caller.name
    assert "only an admin can" in caller.call("iam", "delete_role_policy", RoleName=caller.name, PolicyName="calls")["Message"]
    assert "WebACLs" in caller.call("wafv2", "list_web_acls", Scope="REGIONAL")
    assert "Items" in caller.call("apigatewayv2", "get_apis")
    assert "CertificateSummaryList" in caller.call("acm", "list_certificates")
    assert "MetricAlarms" in caller.call("cloudwatch", "describe_alarms")


@pytest.mark.slow
def test_calls_survive_failures_of_the_control_plane(production):
    callee, name = create_callee(production), unique("/colour")
    create_parameters(production, {name: "red"})
    caller = Caller(production, ("Allow", ["lambda:InvokeFunction", "ssm:GetParameter", "apigateway:GET"], "*"), code=CALLER + PROXY)
    production.cli("iam", "grant", "create", "--function-role", caller.name, "--role", "viewer")
    api_id = deploy(production.client("apigateway"), definition(function_arn(caller.name)))

    def call(service, operation, **arguments):
        event = {"service": service, "operation": operation, "client": {}, "arguments": arguments}
        response = production.invoke(api_id, "/prod/pets/7", "POST", json.dumps(event))
        assert response.status == 200, response.body
        return response.json()

    def assert_calls_work():
        assert call("lambda", "invoke", FunctionName=callee).get("Payload") == [{}, callee, None]
        assert call("ssm", "get_parameter", Name=name)["Parameter"]["Value"] == "red"

    eventually(assert_calls_work)
    with production.killed("control", production.leader()):
        eventually(lambda: assert_equal("items" in call("apigateway", "get_api_keys"), True))
    services = [machine.services["control"] for machine in production.machines]
    try:
        for service in services:
            service.stop(signal.SIGKILL)
        assert_calls_work()
        for service, operation in [("apigateway", "get_api_keys"), ("iam", "list_roles"), ("cloudwatch", "list_metrics")]:
            assert "control plane" in call(service, operation)["Message"]
    finally:
        for service in services:
            service.start()
        production.leader()
    eventually(lambda: assert_equal("items" in call("apigateway", "get_api_keys"), True))


@pytest.mark.slow
def test_another_owners_function_does_not_capture_a_call_to_an_outside_function(production, tmp_path):
    shop, bank, name = production.member(), production.member(), unique("billing")
    (tmp_path / "secret").write_text("secret")
    with contextlib.ExitStack() as stack:
        url, _ = start_service(stack)
        callers = [Caller(owner, ("Allow", "*", "*")) for owner in (bank, production)]
        for caller in callers:
            key = ("--access-key-id", "KEY", "--secret-access-key-file", str(tmp_path / "secret"))
            production.cli("credential", "create", caller.name, *key, "--endpoint", f"*={url}", "--for-functions")
        production.cli("team", "share", bank.team, f"credential/{callers[0].name}")
        create_function(shop.client("lambda"), name, {"app.py": CALLEE})
        for caller in callers:
            for target in (name, f"arn:aws:lambda:eu-west-1:111111111111:function:{name}"):
                assert caller.expect(None, "lambda", "invoke", FunctionName=target)["Payload"].endswith(f"{name}/invocations")
    for caller in callers:
        deleted = production.run("credential", "delete", caller.name, "--yes")
        assert deleted.returncode == 0 and "default credential" in deleted.stdout + deleted.stderr


@pytest.mark.slow
def test_another_owners_api_does_not_capture_a_call_to_outside_connections(production):
    shop, bank, apis = production.member(), production.member(), []
    for owner in (bank, shop):
        client = owner.client("apigatewayv2")
        api = client.create_api(Name=unique("chat"), ProtocolType="WEBSOCKET", RouteSelectionExpression="$request.body.action")["ApiId"]
        integration = client.create_integration(ApiId=api, IntegrationType="MOCK")["IntegrationId"]
        client.create_route(ApiId=api, RouteKey="$default", Target=f"integrations/{integration}")
        owner.cli("api", "deploy", api, "--stage", "prod")
        apis.append(api)
    caller = Caller(bank, ("Allow", "execute-api:*", "*"))
    url = invoke(caller.functions, caller.name, {})["AWS_ENDPOINT_URL_APIGATEWAYMANAGEMENTAPI"]
    # The runtimes send this request to decide whether a client's endpoint is the cluster.
    hosts = [f"{api}.execute-api.us-east-1.amazonaws.com" for api in apis]
    assert [request(f"{url}/@connections/outside", "OPTIONS", headers={"Host": host}).status for host in hosts] == [204, 421]


def test_a_development_cluster_needs_no_outside_service(tmp_path, addon_env):
    with start_cluster(tmp_path / "dev.log", env=addon_env) as cluster:
        callee, caller = create_callee(cluster), Caller(cluster, ("Allow", "lambda:InvokeFunction", "*"))
        assert caller.expect(None, "lambda", "invoke", FunctionName=callee)["Payload"] == [{}, callee, None]
