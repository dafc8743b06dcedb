"""A function's log group has Lambda's records and reports, and follows its LoggingConfig."""

import base64
import importlib.util
import json
import re
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest
from botocore.exceptions import ClientError
from files_support import document, write
from harness import archive, error_of, eventually
from lambda_support import ROLE, create_function, invoke, unique

TIME = r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z"
PYTHON_RUNTIME = f"python3.{sys.version_info.minor}"
NODE = r"""
exports.handler = async (event, context) => {
  if (event.sleep) await new Promise((resolve) => setTimeout(resolve, event.sleep))
  if (event.exit) process.exit(3)
  if (event.fail) throw Object.assign(new TypeError('broken'), { code: 7 })
  if (event.quiet) return context.logStreamName
  if (event.flood) {
    for (let i = 0; i < 4; i++) { process.stdout.write(`${i}`.repeat(10000) + '\n'); console.log(`${i}\n`.repeat(20000)) }
    return
  }
  console.debug({ detail: 1 })
  process.stdout.write('plain\n{"_aws":{},"orders":1}\n{"level":"ERROR","own":true}\nopen')
  console.error('failed', new Error('x'))
  require('child_process').execSync('echo child >&2', { stdio: 'inherit' })
  process.stderr.write('last')
}
"""
PYTHON = r"""
import logging
def handler(event, context):
    logging.debug("hidden")
    logging.info("chosen", extra={"order": 7})
    print("one\ntwo")
    logging.warning("first\nsecond")
    raise ValueError("no good")
"""
POWERTOOLS = """
from aws_lambda_powertools import Logger, Metrics
logger, metrics = Logger(service="shop"), Metrics(namespace="Shop")
@metrics.log_metrics
def handler(event, context):
    logger.debug("detail")
    metrics.add_metric("orders", "Count", 1)
"""
BOOTSTRAP = r"""#!/usr/bin/env python3
import os, struct, urllib.request
api = f"http://{os.environ['AWS_LAMBDA_RUNTIME_API']}/2018-06-01/runtime/invocation"
while event := urllib.request.urlopen(f"{api}/next"):
    os.write(int(os.environ["_LAMBDA_TELEMETRY_LOG_FD"]), struct.pack(">II", 0xA55A0001, 3) + b"a\nb")
    urllib.request.urlopen(f"{api}/{event.headers['lambda-runtime-aws-request-id']}/response", b"1").close()
"""
RUBY = r"""
require 'logger'
def handler(event:, context:)
  logger = Logger.new($stdout)
  logger.debug('detail')
  logger.warn("é\nb")
end
"""
JAVA = r"""
import com.amazonaws.services.lambda.runtime.Context;
public class App { public void run(Object event, Context context) { context.getLogger().log("a\nb"); throw new IllegalStateException("no"); } }
"""


def events(cluster, group, **members):
    return cluster.client("logs").filter_log_events(logGroupName=group, **members)["events"]


class Function:
    def __init__(self, cluster, files=None, **members):
        self.cluster, self.client = cluster, cluster.client("lambda", read_timeout=180)
        created = create_function(self.client, Code={"ZipFile": archive(files or {"index.js": NODE})}, **{"MemorySize": 256, **members})
        self.name, self.group = created["FunctionName"], created["LoggingConfig"]["LogGroup"]

    def messages(self, **members):
        return [event["message"] for event in events(self.cluster, self.group, **members) if not event["logStreamName"].startswith("sluice/")]

    def run(self, event=None, **members):
        """Returns the request ID, and the messages that the invocation added."""
        before = len(self.messages())
        response = invoke(self.client, self.name, event, **members)[0]
        return response["ResponseMetadata"]["RequestId"], self.messages()[before:]


def assert_match(messages, patterns):
    assert len(messages) == len(patterns), messages
    for message, pattern in zip(messages, patterns, strict=True):
        assert re.fullmatch(pattern, message, re.DOTALL), (message, pattern)


def reported(request_id, *output, end=""):
    measured = r"Duration: [\d.]+ ms\tBilled Duration: \d+ ms\tMemory Size: 256 MB\tMax Memory Used: [1-9]\d* MB"
    return [rf"START RequestId: {request_id} Version: \$LATEST", *output, f"END RequestId: {request_id}", f"REPORT RequestId: {request_id}\t{measured}\t{end}"]


COLD = r"Init Duration: [\d.]+ ms\t"


def test_a_console_call_is_one_event_between_start_and_report(production):
    function = Function(production.member())
    rid, messages = function.run()
    error = rf"{TIME}\t{rid}\tERROR\tfailed Error: x\n    at .*"
    plain = ["plain", '{"_aws":{},"orders":1}', '{"level":"ERROR","own":true}', "open"]
    assert_match(messages, reported(rid, rf"{TIME}\t{rid}\tDEBUG\t{{ detail: 1 }}", *plain, error, "child", "last", end=COLD))
    assert_match(function.messages(filterPattern="ERROR failed"), [error])
    # The native API returns only the function's own messages, as in earlier releases.
    items = function.cluster.cli("function", "logs", function.name, "--request", rid)["items"]
    assert (len(items), items[0]["message"], items[0]["level"]) == (8, "{ detail: 1 }", "DEBUG")
    assert [item["message"] for item in function.cluster.cli("function", "logs", function.name, "--request", rid, "--reports")["items"]][-1] == messages[-1]

    response = invoke(function.client, function.name, {"fail": True}, LogType="Tail")[0]
    rid, tail = response["ResponseMetadata"]["RequestId"], base64.b64decode(response["LogResult"]).decode().splitlines()
    thrown = rf'{TIME}\t{rid}\tERROR\tInvoke Error \t{{"errorType":"TypeError","errorMessage":"broken",.*"code":7}}'
    assert_match(tail, reported(rid, thrown, end=f"({COLD})?"))
    assert function.messages(filterPattern=f'"{rid}"') == tail

    rid = invoke(function.client, function.name, {"quiet": True}, InvocationType="Event")[0]["ResponseMetadata"]["RequestId"]
    eventually(lambda: assert_match(function.messages(filterPattern=f'"{rid}"'), reported(rid, end=f"({COLD})?")))


def test_a_report_names_a_timeout_a_crash_and_a_failed_start(cluster):
    function = Function(cluster, Timeout=1)
    rid, messages = function.run({"exit": True})
    assert_match(messages, reported(rid, ".*exit status 3", end=COLD + "Status: error\tError Type: Runtime.ExitError"))
    function.run({"quiet": True})
    rid, messages = function.run({"sleep": 60_000})
    assert_match(messages, reported(rid, ".*Task timed out after 1.00 seconds", end="Status: timeout"))
    rid, messages = Function(cluster, Handler="absent.handler").run()
    status = "Status: error\tError Type: Runtime.ImportModuleError"
    start = [rf"{TIME}\tundefined\tERROR\tUncaught Exception \t.*", rf"INIT_REPORT Init Duration: [\d.]+ ms\tPhase: init\t{status}"]
    assert_match(messages, start + reported(rid, end=status))


def test_output_that_fills_the_pipe_stays_whole_and_in_order(cluster):
    output = Function(cluster).run({"flood": True})[1][1:-2]
    assert [message.split("\t")[-1] for message in output] == [text for digit in "0123" for text in (digit * 10000, f"{digit}\n" * 20000)]


def test_an_error_that_refers_to_itself_is_logged(cluster):
    code = "exports.handler = async () => { const error = new Error('looped'); throw Object.assign(error, { body: 'x'.repeat(2e5), error }) }"
    rid, messages = Function(cluster, {"index.js": code}).run()
    assert_match(messages, reported(rid, '.*Invoke Error .*"errorMessage":"looped".*', end=COLD))


def test_each_process_has_a_stream(cluster):
    function, logs = Function(cluster), cluster.client("logs")
    with ThreadPoolExecutor() as pool:
        results = list(pool.map(lambda _: invoke(function.client, function.name, {"sleep": 2000, "quiet": True}), range(2)))
    for response, stream in results:
        assert re.fullmatch(r"\d{4}/\d\d/\d\d/\[\$LATEST\][0-9a-f]{32}", stream)
        messages = [event["message"] for event in logs.get_log_events(logGroupName=function.group, logStreamName=stream)["events"]]
        assert_match(messages, reported(response["ResponseMetadata"]["RequestId"], end=COLD))
        assert function.messages(logStreamNames=[stream]) == messages
    listed = logs.describe_log_streams(logGroupName=function.group, orderBy="LastEventTime")["logStreams"]
    assert {stream["logStreamName"] for stream in listed} - {f"sluice/{function.name}"} == {stream for _, stream in results}
    combined = logs.get_log_events(logGroupName=function.group, logStreamName=f"function/{function.name}")["events"]
    assert len(combined) == len(events(cluster, function.group))
    assert error_of(logs.get_log_events, logGroupName=function.group, logStreamName="absent")[1] == "ResourceNotFoundException"


def test_the_json_format_filters_by_level(cluster):
    function = Function(cluster, LoggingConfig={"LogFormat": "JSON", "ApplicationLogLevel": "WARN"})
    rid, messages = function.run()
    start, metrics, own, error, report = map(json.loads, messages)
    assert (start["type"], start["record"]) == ("platform.start", {"requestId": rid, "version": "$LATEST"})
    assert re.fullmatch(TIME, start["time"]) and start["time"] <= error["timestamp"] <= report["time"]
    assert (metrics, own) == ({"_aws": {}, "orders": 1}, {"level": "ERROR", "own": True})
    assert (error["level"], error["requestId"], error["errorType"], error["errorMessage"]) == ("ERROR", rid, "Error", "x")
    assert (report["type"], report["record"]["status"]) == ("platform.report", "success")
    assert set(report["record"]["metrics"]) == {"durationMs", "billedDurationMs", "memorySizeMB", "maxMemoryUsedMB", "initDurationMs"}

    function.client.update_function_configuration(FunctionName=function.name, LoggingConfig={"LogFormat": "JSON", "SystemLogLevel": "WARN"})
    assert function.run({"quiet": True})[1] == []
    assert invoke(function.client, function.name, {"quiet": True}, LogType="Tail")[0].get("LogResult", "") == ""
    assert json.loads(function.run({"exit": True})[1][-1])["record"]["errorType"] == "Runtime.ExitError"


@pytest.mark.parametrize("runtime_client", ["built-in", "awslambdaric"])
def test_python_records(cluster, runtime_client):
    if runtime_client == "awslambdaric" and not importlib.util.find_spec("awslambdaric"):
        pytest.skip("awslambdaric is not installed")
    files = {"index.py": PYTHON} | ({"awslambdaric.py": "raise ImportError"} if runtime_client == "built-in" else {})
    function = Function(cluster, files, Runtime=PYTHON_RUNTIME)
    rid, messages = function.run()
    records = [rf"\[WARNING\]\t{TIME}\t{rid}\tfirst\nsecond", r"\[ERROR\] ValueError: no good\nTraceback .*"]
    assert_match(messages, reported(rid, "one", "two", *records, end=COLD))
    function.client.update_function_configuration(FunctionName=function.name, LoggingConfig={"LogFormat": "JSON", "ApplicationLogLevel": "INFO"})
    rid, (_, info, *printed, warning, error, _) = function.run()
    assert {"level": "INFO", "message": "chosen", "logger": "root", "requestId": rid, "order": 7}.items() <= json.loads(info).items()
    assert (printed, json.loads(warning)["message"], json.loads(error)["errorType"]) == (["one", "two"], "first\nsecond", "ValueError")


def test_powertools_follows_the_level_and_its_metrics_have_no_prefix(cluster):
    pytest.importorskip("aws_lambda_powertools")
    function = Function(cluster, {"index.py": POWERTOOLS}, Runtime=PYTHON_RUNTIME, LoggingConfig={"LogFormat": "JSON", "ApplicationLogLevel": "DEBUG"})
    _, record, metrics, _ = map(json.loads, function.run()[1])
    assert (record["message"], metrics["orders"], "_aws" in metrics) == ("detail", [1], True)


def test_a_custom_runtime_frames_its_records(cluster):
    assert Function(cluster, {"bootstrap": BOOTSTRAP}, Runtime="provided.al2023").run()[1][1:-2] == ["a\nb"]


@pytest.mark.skipif(not shutil.which("ruby"), reason="ruby is not installed")
def test_ruby_records(cluster):
    function = Function(cluster, {"index.rb": RUBY}, Runtime="ruby3.3")
    rid, messages = function.run()
    assert_match(messages[1:-2], [rf"D, \[.*\] DEBUG {rid} -- : detail", rf"W, \[.*\]  WARN {rid} -- : é\nb"])
    function.client.update_function_configuration(FunctionName=function.name, LoggingConfig={"LogFormat": "JSON"})
    rid, (_, record, _) = function.run()
    assert {"level": "WARN", "message": "é\nb", "requestId": rid}.items() <= json.loads(record).items()


@pytest.mark.skipif(not shutil.which("ruby"), reason="ruby is not installed")
def test_ruby_leaves_the_version_of_logger_to_the_function(cluster):
    code = "def handler(event:, context:)\n  puts Gem.loaded_specs.key?('logger')\n  Logger.new($stdout).warn('late')\nend\n"
    rid, messages = Function(cluster, {"index.rb": code}, Runtime="ruby3.3").run()
    assert_match(messages[-4:-2], ["false", rf"W, \[.*\]  WARN {rid} -- : late"])


@pytest.mark.skipif(not shutil.which("javac"), reason="javac is not installed")
def test_java_records(cluster, tmp_path):
    for name, body in {"Context": "LambdaLogger getLogger();", "LambdaLogger": "void log(String message);"}.items():
        (tmp_path / f"{name}.java").write_text(f"package com.amazonaws.services.lambda.runtime; public interface {name} {{ {body} }}")
    (tmp_path / "App.java").write_text(JAVA)
    subprocess.run(["javac", "-J-XX:TieredStopAtLevel=1", "-d", tmp_path, *tmp_path.glob("*.java")], check=True)
    files = {str(file.relative_to(tmp_path)): file.read_bytes() for file in tmp_path.rglob("*.class")}
    function = Function(cluster, files, Runtime="java17", Handler="App::run")
    assert_match(function.run()[1][1:-2], ["a\nb", r"java.lang.IllegalStateException: no\n\tat App.run.*"])
    function.client.update_function_configuration(FunctionName=function.name, LoggingConfig={"LogFormat": "JSON", "ApplicationLogLevel": "ERROR"})
    rid, (_, record, _) = function.run()
    assert {"level": "ERROR", "AWSRequestId": rid}.items() <= json.loads(record).items()


def test_events_stay_in_the_group_of_their_version(cluster):
    first, second = unique("/first"), unique("/second")
    function = Function(cluster, LoggingConfig={"LogGroup": first})
    function.client.publish_version(FunctionName=function.name)
    earlier = function.run({"quiet": True})[0]
    function.client.update_function_configuration(FunctionName=function.name, LoggingConfig={"LogGroup": second})
    latest, published = function.run({"quiet": True})[0], function.run({"quiet": True}, Qualifier="1")[0]

    def started(group):
        return [event["message"].split()[2] for event in events(cluster, group, filterPattern="START")]

    assert (started(first), started(second)) == ([earlier, published], [latest])
    cluster.client("logs").create_log_group(logGroupName=first)
    cluster.client("logs").delete_log_group(logGroupName=first)
    assert (started(first), started(second)) == ([], [latest])


def test_events_stay_in_a_group_that_their_function_has_left(cluster):
    first, second = unique("/first"), unique("/second")
    function = Function(cluster, LoggingConfig={"LogGroup": first})
    earlier = function.run({"quiet": True})[0]
    function.client.update_function_configuration(FunctionName=function.name, LoggingConfig={"LogGroup": second})
    invoke(function.client, function.name, {"quiet": True})

    def check():
        try:
            found = events(cluster, first, filterPattern="START")
        except ClientError:
            # The data node has not shipped them yet.
            found = []
        assert [event["message"].split()[2] for event in found] == [earlier]

    eventually(check)
    cluster.client("logs").create_log_group(logGroupName=first)
    check()


def applying(cluster, directory, **spec):
    code = {"code": {"zipFile": base64.b64encode(archive({"index.js": NODE})).decode()}, "runtime": "nodejs20.x", "handler": "index.handler"}
    if "version" in spec:
        spec = {"versions": {"1": code | spec["version"]}}
    return cluster.run("apply", "-f", write(directory, document("Function", unique("f"), **code, **spec)))


def test_invalid_logging_settings_are_rejected(cluster, tmp_path):
    for name in ["a b", "a:b", "x" * 513]:
        members = {"FunctionName": "invalid", "Role": ROLE, "Runtime": "nodejs20.x", "Handler": "a.b", "Code": {"ZipFile": archive({"a.js": ""})}}
        assert error_of(cluster.client("lambda").create_function, **members, LoggingConfig={"LogGroup": name})[1] == "ValidationException"
    for settings in [{"logFormat": "json"}, {"logGroup": "a b"}, {"systemLogLevel": "INFO"}, {"logFormat": "JSON", "applicationLogLevel": "LOUD"}]:
        done = applying(cluster, tmp_path, lambdaSettings=settings)
        assert done.returncode != 0 and f"lambdaSettings.{list(settings)[-1]}" in done.stdout + done.stderr
    assert applying(cluster, tmp_path, lambdaSettings={"logFormat": "JSON", "systemLogLevel": "WARN"}).returncode == 0


@pytest.mark.slow
def test_a_team_cannot_use_the_group_of_another_owners_version(production, tmp_path):
    bank, shop, group = production.member(), production.member(), unique("/bank")
    function = Function(bank, LoggingConfig={"LogGroup": group})
    function.client.publish_version(FunctionName=function.name)
    function.client.update_function_configuration(FunctionName=function.name, LoggingConfig={"LogGroup": unique("/bank")})
    assert function.run({"quiet": True}, Qualifier="1")[1]
    settings = {"lambdaSettings": {"logGroup": group}}
    for spec in [settings, {"version": settings}]:
        done = applying(shop, tmp_path, **spec)
        assert done.returncode != 0 and f"cannot use log group {group}" in done.stdout + done.stderr, done
    assert error_of(shop.client("logs").filter_log_events, logGroupName=group)[1] == "ResourceNotFoundException"
