"""The socket on which the bundled Node.js and Python runtimes get their events, and a function that misuses it."""

import json
import sys
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection
from urllib.parse import urlsplit

import pytest
from harness import archive, eventually
from http_api_support import HttpApi
from lambda_support import create_function, invoke

# Each handler runs the code in the request body, and returns the path with the IDs of its process and request.
PYTHON = r"""
import os, select, struct, subprocess, sys, threading, time, uuid
PROCESS = uuid.uuid4().hex
del select.poll  # As eventlet.monkey_patch() does.
def handler(event, context):
    channel = sys._getframe(2).f_locals["client"]
    descriptor, token = channel.socket.fileno(), channel.token
    frame = lambda body, token=token, kind=b"\0": struct.pack(">I", 9 + len(body)) + token + kind + body
    send = lambda data: os.write(descriptor, data)
    result = {"path": event["rawPath"], "process": PROCESS, "request": context.aws_request_id}
    print("log", event["rawPath"])
    exec(event.get("body", ""), {**globals(), **locals()})
    return result
"""
NODE = r"""
const fs = require('fs'), { execSync } = require('child_process'), id = require('crypto').randomUUID()
const descriptor = [3, 4, 5].find((number) => fs.fstatSync(number).isSocket())
exports.handler = async (event, context) => {
  const result = { path: event.rawPath, process: id, request: context.awsRequestId }
  console.log('log', event.rawPath)
  await eval(event.body ?? '')
  return result
}
"""
FILES = {"index.js": NODE, "index.py": PYTHON, "awslambdaric.py": "raise ImportError"}


class Function:
    def __init__(self, cluster, runtime, processes, memory_mib=512):
        self.cluster, self.client = cluster, cluster.client("lambda")
        created = create_function(self.client, Runtime=runtime, Code={"ZipFile": archive(FILES)}, MemorySize=memory_mib)
        self.name = created["FunctionName"]
        self.client.put_function_concurrency(FunctionName=self.name, ReservedConcurrentExecutions=processes)
        self.api = HttpApi(cluster)
        self.api.function("$default", created["FunctionArn"])
        self.api.deploy()

    def call(self, path, code=""):
        response = self.api.call(path, "POST", code.encode(), content_type="text/plain")
        return json.loads(response.body) | {"status": response.status}

    def wait_for_log(self, message):
        def check():
            assert message in [item["message"] for item in self.cluster.cli("function", "logs", self.name)["items"]]

        eventually(check)

    def assert_serves(self):
        """Returns the ID of the process that serves the last call."""
        results = [self.call(f"/next/{number}") for number in range(2)]
        assert [result.get("path") for result in results] == ["/next/0", "/next/1"]
        return results[-1]["process"]


@pytest.fixture(scope="module")
def functions(production):
    member = production.member()
    created = {"python": Function(member, f"python3.{sys.version_info.minor}", 1), "node": Function(member, "nodejs20.x", 1)}
    yield created
    for function in created.values():
        function.client.delete_function(FunctionName=function.name)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("language", "code", "expected"),
    [
        ("python", "send(b'plain text')", 500),
        ("python", "send(bytes(4))", 500),
        ("python", "send(frame(b'{}', kind=b'x'))", 500),
        ("python", "while True: send(frame(b'{}', bytes(8)))", 500),
        ("python", "send(frame(b'{}')[:-1]); os._exit(0)", 500),
        ("python", "os.close(descriptor)", 500),
        ("python", "send(frame(b'{\"path\": \"unsolicited\"}', bytes(8)))", "/own"),
        ("python", "send(frame(b'{\"path\": \"early\"}')); time.sleep(0.3)", "early"),
        ("python", "send(frame(b'{\"path\": \"twice\"}') * 2)", "twice"),
        ("python", "send(frame(b'{\"path\": \"then part\"}') + frame(b'{}')[:6]); time.sleep(0.3)", "then part"),
        ("python", "os.fork() and os.wait()", "/own"),
        ("python", "subprocess.run(f'! echo text >&{descriptor}', shell=True, close_fds=False, check=True)", "/own"),
        ("node", "fs.writeSync(descriptor, 'plain text')", 500),
        ("node", "fs.closeSync(descriptor)", 500),
        ("node", "execSync(`! echo text >&${descriptor}`)", "/own"),
        ("node", "new Promise(() => setImmediate(() => { throw new Error('uncaught') }))", 500),
    ],
)
def test_misuse_affects_only_its_own_call(functions, language, code, expected):
    result = functions[language].call("/own", code)
    assert result.get("path", result["status"]) == expected
    functions[language].assert_serves()


def test_a_response_survives_an_immediate_exit(cluster):
    exiting, echoing = (Function(cluster, f"python3.{sys.version_info.minor}", 4) for _ in range(2))
    code = "send(frame(b'{\"path\": \"last\"}')); os._exit(0)"
    # Large calls keep the traffic threads busy, so that the host's thread notices the exit first.
    calls = [(exiting, code), (echoing, "result['echo'] = event['body'] #" + "x" * 500_000)] * 24
    with ThreadPoolExecutor(8) as pool:
        results = list(pool.map(lambda call: call[0].call("/own", call[1]), calls))
    assert [result.get("path") for result in results] == ["last", "/own"] * 24


@pytest.mark.slow
def test_an_idle_process_that_writes_is_replaced(functions):
    function = functions["python"]
    code = "threading.Timer(0.5, lambda: (print('writing'), send(frame(b'{}')[:6]))).start()"
    process = function.call("/own", code)["process"]
    function.wait_for_log("writing")
    assert function.assert_serves() != process


@pytest.mark.parametrize(("language", "code"), [("python", "result['echo'] = event['body'] * COUNT #"), ("node", "result.echo = event.body.repeat(COUNT) //")])
def test_large_events_and_responses(functions, language, code):
    function, body = functions[language], code.replace("COUNT", "2") + "é€" * 200_000
    process = function.assert_serves()
    assert function.call("/large", body)["echo"] == body * 2
    assert function.assert_serves() == process
    error = invoke(function.client, function.name, {"rawPath": "/", "body": code.replace("COUNT", "300000")})[1]
    assert error["errorType"] == "Function.ResponseSizeTooLarge"
    function.assert_serves()


@pytest.mark.slow
def test_a_call_runs_to_its_end_after_its_client_disconnects(functions):
    function = functions["python"]
    process = function.assert_serves()
    connection = HTTPConnection(urlsplit(function.cluster.ready["gateway"][0]).netloc)
    headers = {"Host": f"{function.api.id}.execute-api.localhost", "Content-Type": "text/plain"}
    connection.request("POST", "/abandoned", "time.sleep(0.5); print('finished')", headers)
    function.wait_for_log("log /abandoned")
    connection.close()
    assert function.assert_serves() == process
    function.wait_for_log("finished")


def test_a_process_is_replaced_before_trace_ids_fill_its_memory(cluster):
    function = Function(cluster, f"python3.{sys.version_info.minor}", 1, memory_mib=128)
    # The IDs take a sixteenth of the memory after about 925 calls.
    responses = [function.api.call("/", x_amzn_trace_id=f"Root={number:08966}") for number in range(950)]
    processes = [json.loads(response.body)["process"] for response in responses]
    assert processes[0] == processes[900] != processes[-1]


def test_responses_and_logs_stay_with_their_calls_on_several_threads(cluster):
    function = Function(cluster, "nodejs20.x", 2)
    # Every tenth call writes enough to move its process off the traffic thread.
    codes = [f"for (let i = 0; i < {300 if number % 10 == 0 else 1}; i++) console.log(i)" for number in range(40)]
    with ThreadPoolExecutor(6) as pool:
        results = list(pool.map(lambda number: function.call(f"/{number}", codes[number]), range(40)))
    logs = cluster.cli("function", "logs", function.name)["items"]
    for number, result in enumerate(results):
        assert result["path"] == f"/{number}"
        lines = [item["message"] for item in logs if item["requestId"] == result["request"]]
        assert lines == [f"log /{number}", *map(str, range(300 if number % 10 == 0 else 1))]
