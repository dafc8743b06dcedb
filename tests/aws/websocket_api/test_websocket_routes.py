"""The routes, integrations and limits of WebSocket APIs, with the `websockets` client."""

import functools
import json
import struct
import time

import pytest
from harness import archive, error_of, eventually
from lambda_support import ROLE, unique
from websocket_support import (
    CONTEXT_HEADERS,
    ECHO,
    TIMEOUT,
    TWO_WAY,
    WHOAMI,
    WebSocketApi,
    call,
    close_code,
    error_message,
    frame,
    function_uri,
    http_proxy,
    lambda_proxy,
    mock,
    receive_frame,
    start_backend,
)

HANDLER = """
import json, os
def handler(event, context):
    with open(os.environ["EVENTS"], "a") as events:
        events.write(json.dumps(event) + "\\n")
    if "methodArn" in event:
        effect = event["queryStringParameters"]["token"]
        statement = {"Effect": effect, "Action": "execute-api:Invoke", "Resource": event["methodArn"]}
        policy = {"Version": "2012-10-17", "Statement": [statement]}
        return {"principalId": "ada", "policyDocument": policy, "context": {"room": "blue"}}
    if "requestContext" not in event:
        if event.get("fail"):
            raise Exception(event["fail"])
        return event
    if event["requestContext"]["eventType"] == "CONNECT":
        status = int(event.get("queryStringParameters", {}).get("status", 200))
        return {"statusCode": status, "headers": {"Sec-WebSocket-Protocol": "v2"} if "Sec-WebSocket-Protocol" in event["headers"] else {}}
    if event.get("body") == "crash":
        raise Exception("crash")
    return {"statusCode": 200, "body": event.get("body"), "isBase64Encoded": event["isBase64Encoded"]}
"""


@pytest.fixture
def deploy(cluster):
    return lambda routes, **settings: WebSocketApi(cluster.ready["admin"][0], cluster.ready["gateway"], routes, **settings)


@pytest.fixture
def backend():
    with start_backend() as server:
        yield server


@pytest.fixture(scope="module")
def function(cluster, tmp_path_factory):
    """Returns the name of a function, and a function that returns its events for one API."""
    name, path = unique("ws"), tmp_path_factory.mktemp("function") / "events"
    settings = {"Runtime": "python3.12", "Handler": "app.handler", "Role": ROLE, "Timeout": 30}
    code, environment = {"ZipFile": archive({"app.py": HANDLER})}, {"Variables": {"EVENTS": str(path)}}
    cluster.client("lambda").create_function(FunctionName=name, Code=code, Environment=environment, **settings)
    return name, lambda api: [json.loads(line) for line in path.read_text().splitlines() if api.id in line]


def test_the_selection_expression_picks_a_route_and_never_a_reserved_one(deploy):
    routes = {"chat/join": mock("$context.routeKey $context.eventType $stageVariables.color"), "$connect": WHOAMI}
    api = deploy(
        routes, routeSelectionExpression="${request.body.service}${request.body.action}", stage={"variables": {"color": "red"}}
    )
    with api.connect() as client:
        assert call(client, {"service": "chat/", "action": "join"}) == "chat/join MESSAGE red"
        for message in ("not json", {"action": "other"}, {"action": "$connect"}, {"action": "@connections"}):
            assert error_message(client, message) == "Forbidden"
        # The connection follows a deployment.
        api.apply({"$default": ECHO})
        for text in ('{"action": "$disconnect"}', "é\n"):
            assert call(client, text) == text


def test_only_a_handshake_at_the_stage_root_is_served(deploy):
    api = deploy({"$default": ECHO})
    response = api.http("/prod")
    assert (response.status, response.headers["Sec-WebSocket-Version"]) == (426, "13")
    assert (api.http("/prod/other").status, api.rejection(query="/other")) == (403, 403)
    with api.raw(pipelined=frame(0x81, b"early")) as raw:
        assert receive_frame(raw) == (0x81, b"early")


def test_a_function_receives_the_events_of_aws(deploy, function):
    name, events = function
    routes = {"$connect": lambda_proxy(name), "$disconnect": lambda_proxy(name), "$default": lambda_proxy(name, **TWO_WAY)}
    api = deploy({**routes, "quiet": lambda_proxy(name)}, stage={"webSocketLimits": {"binaryMessages": True}})
    with api.connect(query="?a=1&a=2", headers={"X-Room": "blue"}, subprotocols=["v1", "v2"]) as client:
        assert client.subprotocol == "v2"
        assert [call(client, "hello"), call(client, b"\x00\x01")] == ["hello", b"\x00\x01"]
        client.send('{"action": "quiet"}')
        assert error_message(client, "crash") == "Internal server error"
        client.close(4000, "done")

    def has_disconnected():
        assert len(events(api)) == 6

    eventually(has_disconnected)
    connect, message, binary, *_, disconnect = events(api)
    assert (connect["headers"]["X-Room"], connect["multiValueQueryStringParameters"]) == ("blue", {"a": ["1", "2"]})
    assert message == {"body": "hello", "isBase64Encoded": False, "requestContext": message["requestContext"]}
    assert (binary["body"], binary["isBase64Encoded"]) == ("AAE=", True)
    contexts = [event["requestContext"] for event in (connect, message, disconnect)]
    common = "routeKey eventType extendedRequestId requestTime messageDirection stage connectedAt requestTimeEpoch"
    common += " identity requestId domainName connectionId apiId"
    own = [set(), {"messageId"}, {"disconnectStatusCode", "disconnectReason"}]
    assert [set(context) ^ set(common.split()) for context in contexts] == own
    assert [context["eventType"] for context in contexts] == ["CONNECT", "MESSAGE", "DISCONNECT"]
    assert len({(context["connectionId"], context["connectedAt"], context["domainName"]) for context in contexts}) == 1
    assert (contexts[2]["disconnectStatusCode"], contexts[2]["disconnectReason"]) == (4000, "done")
    assert api.rejection(query="?status=401") == 401


def test_an_authorizer_protects_the_handshake_and_its_context_reaches_messages(deploy, function):
    name, events = function
    authorizer = {"type": "REQUEST", "authorizerUri": function_uri(name), "identitySource": ["route.request.querystring.token"]}
    connect = {"authorizer": "check", "requestParameters": {"route.request.header.X-Room": True}}
    routes = {"$connect": connect, "$default": mock("$context.authorizer.principalId $context.authorizer.room")}
    api = deploy(routes, authorizers={"check": authorizer})
    assert [api.rejection(query="?token=Deny"), api.rejection(query="?token=Allow")] == [403, 400]
    assert api.rejection() == 401
    with api.connect(query="?token=Allow", headers={"X-Room": "x"}) as client:
        assert call(client, "who") == "ada blue"
    assert events(api)[0]["methodArn"].endswith(f":{api.id}/prod/$connect")
    assert (events(api)[0]["headers"]["Upgrade"], events(api)[0]["multiValueHeaders"]["Connection"]) == ("websocket", ["upgrade"])


def test_messages_count_for_the_caller_of_their_handshake(cluster, deploy, function):
    authorizer = {"type": "REQUEST", "authorizerUri": function_uri(function[0]), "identitySource": ["route.request.querystring.token"]}
    routes = {"$connect": {"authorizer": "check"}, "$default": mock("$context.callerPlan.caller")}
    api = deploy(routes, authorizers={"check": authorizer})
    with api.connect(query="?token=Allow") as client:
        # The plan also applies to a connection that is already open.
        cluster.cli("plan", "create", api.name, "--quota", "2/month", "--per", "context:room")
        cluster.cli("plan", "attach", api.name, api.id, "prod")
        api.cli("api", "deploy", api.name, "--stage", "prod")
        assert [call(client, "who"), call(client, "who"), error_message(client, "who")] == ["blue", "blue", "Limit Exceeded"]
    assert api.rejection(query="?token=Allow") == 429
    cluster.cli("plan", "delete", api.name, "--yes")


def test_disconnect_follows_a_connect_whose_client_has_left(deploy, backend):
    api = deploy({"$connect": http_proxy(backend.url + "/held"), "$disconnect": http_proxy(backend.url)})

    def is_connecting():
        assert backend.of_route("$connect")

    with api.start_handshake():
        eventually(is_connecting)
    # This round trip lets the data node notice the closed socket.
    assert api.http("/prod").status == 426
    assert not backend.of_route("$disconnect")
    backend.release.set()
    backend.expect_disconnects([1006])
    assert len({seen["headers"]["connectionId"] for seen in backend.requests}) == 1


def test_non_proxy_integrations_select_templates_and_responses(deploy, backend, function):
    templates = {"V1": "one $input.path('$.text')", "$default": "other"}
    ok = {"templateSelectionExpression": "${integration.response.statuscode}", "responseTemplates": {"200": "ok: $input.body"}}
    http = {
        "integrationType": "HTTP",
        "integrationMethod": "POST",
        "integrationUri": backend.url + "/status/{status}",
        "requestParameters": {**CONTEXT_HEADERS, "integration.request.path.status": "route.request.body.status"},
        "templateSelectionExpression": "$request.body.version",
        "requestTemplates": templates,
        "integrationResponses": {"/2\\d\\d/": ok, "/4\\d\\d/": {"responseTemplates": {"$default": "refused"}}},
    }
    failures = {"/bad.*/": {"responseTemplates": {"$default": "failed: $input.path('$.errorMessage')"}}, "$default": {}}
    aws = {"integrationType": "AWS", "integrationMethod": "POST", "integrationUri": function_uri(function[0])}
    routes = {"http": {**TWO_WAY, "integration": http}, "aws": {**TWO_WAY, "integration": {**aws, "integrationResponses": failures}}}
    api = deploy(routes)
    with api.connect() as client:
        assert call(client, {"action": "http", "status": 200, "version": "V1", "text": "hi"}) == "ok: one hi"
        assert call(client, {"action": "http", "status": 200, "version": "v1"}) == "ok: other"
        assert call(client, {"action": "http", "status": 404}) == "refused"
        assert error_message(client, {"action": "http", "status": 500}) == "Internal server error"
        assert json.loads(call(client, {"action": "aws"})) == {"action": "aws"}
        assert call(client, {"action": "aws", "fail": "bad input"}) == "failed: bad input"
    refusing = {"integrationType": "HTTP", "integrationMethod": "POST", "integrationUri": backend.url + "/status/403"}
    api.apply({"$connect": {"integration": {**refusing, "integrationResponses": {"$default": {}}}}})
    assert api.rejection() == 403


def test_the_selected_model_validates_a_message(deploy):
    models = {name: {"schema": json.dumps({"type": "object", "required": [name.lower()]})} for name in ("Old", "New")}
    route = {**ECHO, "modelSelectionExpression": "$request.body.v", "requestModels": {"2": "New", "$default": "Old"}}
    with deploy({"$default": route}, models=models).connect() as client:
        for message in ({"v": 2, "new": 1}, {"v": 1, "old": 1}):
            assert json.loads(call(client, message)) == message
        for message in ({"v": 2, "old": 1}, {"new": 1}, "not json", '{"v": 1, "v": 2, "old": 1}'):
            assert error_message(client, message) == "Invalid request body"


def test_route_limits_and_usage_plans_apply_to_each_message(cluster, deploy, apigateway):
    limit = {"throttlingRateLimit": 0.001, "throttlingBurstLimit": 1}
    api = deploy({"$connect": {"apiKeyRequired": True}, "slow": ECHO, "$default": ECHO}, stage={"routeSettings": {"slow": limit}})
    stages, quota = [{"apiId": api.id, "stage": "prod"}], {"limit": 4, "period": "MONTH"}
    plan = apigateway.create_usage_plan(name=api.name, apiStages=stages, quota=quota)
    key = apigateway.create_api_key(name=api.name, enabled=True)
    apigateway.create_usage_plan_key(usagePlanId=plan["id"], keyId=key["id"], keyType="API_KEY")
    api.apply({"$connect": {"apiKeyRequired": True}, "slow": ECHO, "$default": WHOAMI}, stage={"routeSettings": {"slow": limit}})
    assert api.rejection() == 403
    with api.connect(headers={"x-api-key": key["value"]}) as client:
        assert call(client, '{"action": "slow"}') == '{"action": "slow"}'
        assert error_message(client, {"action": "slow"}) == "Too Many Requests"
        assert call(client, "third") == call(client, "fourth")
        # Until the leader confirms that no quota remains, the rejection is "Too Many Requests".
        deadline = time.monotonic() + TIMEOUT
        while (message := error_message(client, "fifth")) == "Too Many Requests" and time.monotonic() < deadline:
            time.sleep(0.05)
        assert message == "Limit Exceeded"

        def is_rejected(reason):
            assert error_message(client, "sixth") == reason

        for expiry, reason in [("1s", "Forbidden"), ("none", "Limit Exceeded")]:
            cluster.cli("key", "set", key["id"], "--expires", expiry)
            eventually(functools.partial(is_rejected, reason))
        apigateway.delete_api_key(apiKey=key["id"])
        eventually(lambda: is_rejected("Forbidden"))


def test_invalid_frames_close_only_their_connection(deploy, backend):
    api = deploy({"$default": ECHO, "$disconnect": http_proxy(backend.url)})
    with api.connect() as bystander:
        assert call(bystander, ["x" * 32768] * 4) == "x" * 131072
        for message, code in [(b"binary", 1003), ("x" * 32769, 1009), (["x" * 32768] * 4 + ["x"], 1009)]:
            with api.connect() as client:
                client.send(message)
                assert close_code(client) == code
        for data, code in [(frame(0xC1, b"reserved bit"), 1002), (b"\x81\x01x", 1002), (frame(0x81, b"\xff"), 1007)]:
            with api.raw() as raw:
                raw.sendall(data)
                first_byte, payload = receive_frame(raw)
                assert (first_byte, struct.unpack(">H", payload[:2])) == (0x88, (code,))
        api.raw().close()
        with api.raw() as raw:
            raw.sendall(frame(0x88, b""))
            assert receive_frame(raw) == (0x88, b"")
        backend.expect_disconnects([1003, 1009, 1009, 1002, 1002, 1007, 1006, 1005])
        assert bystander.ping().wait(TIMEOUT) and call(bystander, "still here") == "still here"


def test_timeouts_and_a_deleted_stage_close_with_1001(deploy, cluster):
    limits = [{"idleTimeoutSeconds": 1}, {"connectionDurationSeconds": 1}, {}]
    apis = [deploy({"$default": ECHO}, stage={"webSocketLimits": one}) for one in limits]
    with apis[0].connect() as idle, apis[1].connect() as old, apis[2].connect() as orphan:
        cluster.cli("stage", "delete", apis[2].id, "prod", "--yes")
        assert [close_code(client) for client in (idle, old, orphan)] == [1001] * 3


def test_messages_in_flight_are_bounded_and_finish_before_disconnect(deploy, backend):
    api = deploy({"$default": http_proxy(backend.url + "/held"), "$disconnect": http_proxy(backend.url), "who": WHOAMI})
    with api.raw() as raw, api.connect() as other:
        raw.sendall(frame(0x81, b"work") * 40 + frame(0x88, b"\x03\xe8"))

        def is_saturated():
            assert len(backend.requests) >= 16

        eventually(is_saturated)
        assert call(other, {"action": "who"}) and len(backend.requests) == 16
        backend.release.set()
        backend.expect_disconnects([1000])
        assert [seen["headers"]["routeKey"] for seen in backend.requests] == ["$default"] * 40 + ["$disconnect"]


@pytest.mark.slow
def test_a_backlog_is_routed_although_the_backend_outlasts_the_closing_timeout(deploy, backend):
    routes = {"$default": http_proxy(backend.url + "/held"), "$disconnect": http_proxy(backend.url)}
    api = deploy(routes, stage={"webSocketLimits": {"connectionDurationSeconds": 1}})
    with api.raw() as raw:
        raw.sendall(frame(0x81, b"work") * 40)
        assert receive_frame(raw)[1][:2] == struct.pack(">H", 1001)
        raw.sendall(frame(0x88, b"\x03\xe9"))
        # The closing timeout is 5 s.
        time.sleep(6)
        backend.release.set()
        backend.expect_disconnects([1001])
    assert len(backend.of_route("$default")) == 40


def test_messages_that_arrived_are_routed_after_a_response_fails(deploy, backend):
    api = deploy({"$default": http_proxy(backend.url + "/held", **TWO_WAY), "$disconnect": http_proxy(backend.url)})
    with api.raw() as raw:
        raw.sendall(frame(0x81, b"work") * 100)
    backend.release.set()
    backend.expect_disconnects([1006])
    assert len(backend.of_route("$default")) == 100


def test_a_client_that_stops_reading_has_a_bounded_queue(deploy):
    api = deploy({"$default": WHOAMI})
    management = api.management()
    with api.raw(pipelined=frame(0x81, b"who")) as stalled, api.connect() as other:
        connection_id, path = receive_frame(stalled)[1].decode(), "/prod/@connections/"
        statuses = (api.http(path + connection_id, "POST", bytes(131072)).status for _ in range(1000))
        assert next(status for status in statuses if status != 200) == 429
        management.post_to_connection(ConnectionId=call(other, "who"), Data=b"not delayed")
        assert other.recv(TIMEOUT) == "not delayed"
        too_large = error_of(management.post_to_connection, ConnectionId=connection_id, Data=bytes(131073))
        assert too_large[:2] == (413, "PayloadTooLargeException")


def test_events_are_logged_and_counted(deploy, cluster):
    log_format = "$context.eventType $context.routeKey $context.status $context.connectionId $context.requestId"
    stage = {"accessLogSettings": {"format": log_format}, "defaultRouteSettings": {"loggingLevel": "INFO"}}
    api = deploy({"who": WHOAMI, "$disconnect": WHOAMI}, stage=stage)
    with api.connect() as client:
        connection_id, request_id = call(client, {"action": "who"}), json.loads(call(client, "unmatched"))["requestId"]
    cloudwatch = cluster.client("cloudwatch")

    def total(metric):
        dimensions = [{"Name": "ApiId", "Value": api.id}, {"Name": "Stage", "Value": "prod"}]
        now = int(time.time())
        window = {"StartTime": now - 600, "EndTime": now + 60, "Period": 60, "Statistics": ["Sum"]}
        found = cloudwatch.get_metric_statistics(Namespace="AWS/ApiGateway", MetricName=metric, Dimensions=dimensions, **window)
        return sum(point["Sum"] for point in found["Datapoints"])

    def check():
        lines = api.cli("logs", "query", api.id)
        for line in ("CONNECT $connect 101", "MESSAGE who 200", "MESSAGE $unmatched 403", "DISCONNECT $disconnect 200"):
            assert f"{line} {connection_id}" in lines
        assert [total(metric) for metric in ("ConnectCount", "MessageCount", "ClientError")] == [1, 4, 1]
        assert "Starting execution for request" in api.cli("logs", "request", request_id)

    eventually(check)
    assert "no route matches the message" in api.cli("logs", "request", request_id)


def test_route_test_runs_a_message_without_a_connection(deploy, cluster, tmp_path):
    (tmp_path / "message").write_text('{"action": "ping"}')
    api = deploy({"$connect": {"authorizationType": "AWS_IAM"}, "ping": mock("pong to $context.connectionId"), "$default": ECHO})
    report = json.dumps(cluster.cli("route", "test", api.id, "POST", "/", "--body", tmp_path / "message"))
    assert "pong to test-connection-id=" in report


def test_an_http_backend_echoes_text_binary_and_empty_messages(deploy, backend):
    """This API is also the echo server for conformance suites."""
    limits = {"binaryMessages": True, "messageBytes": 1 << 20, "frameBytes": 1 << 20}
    with deploy({"$default": http_proxy(backend.url, **TWO_WAY)}, stage={"webSocketLimits": limits}).connect() as client:
        for message in ("", "text", b"", b"also valid text", b"\xff" * (1 << 20)):
            assert call(client, message) == message
