"""`sluice compare` reads logs with the stage's access log format, detects other formats, and accounts for every record."""

import csv
import io
import json
import re

import pytest
from deployed import backend
from streaming_support import Api

CLF = '$context.identity.sourceIp $context.identity.caller $context.identity.user [$context.requestTime] "$context.httpMethod $context.resourcePath $context.protocol" $context.status $context.responseLength $context.requestId'
CSV = re.sub(r'[\[\]"]', "", CLF).replace(" ", ",")
XML = '<request id="$context.requestId"> <httpMethod>$context.httpMethod</httpMethod> <path>$context.path</path> <status>$context.status</status> </request>'
SERVERLESS = "requestId: $context.requestId, ip: $context.identity.sourceIp, httpMethod: $context.httpMethod, resourcePath: $context.resourcePath, status: $context.status"
TERRAFORM = '{"context":{"error":{"message":"$context.error.message"},"requestId":"$context.requestId","routeKey":"$context.routeKey","status":"$context.status"}}'
RENAMED = '{"id": "$context.requestId", "path": "$context.resourcePath", "in": {"line": "$context.httpMethod $context.path"}, "code": $context.status, "ms": $context.integrationLatency}'
DETECTED = {
    "serverless": SERVERLESS,
    "serverless with a path": f"{SERVERLESS}, path: $context.path",
    "terraform": TERRAFORM,
    "clf": CLF,
    "csv": CSV,
    "xml": XML,
    "clf with a path": f"{CLF} $context.path",
    "csv with a path": f"{CSV},$context.path",
    "http clf with a path": f"{CLF} $context.path".replace("resourcePath", "routeKey"),
    "http csv with a path": f"{CSV},$context.path".replace("resourcePath", "routeKey"),
}
CUSTOM = {
    "renamed json": RENAMED,
    "json with unescaped quotes": RENAMED.replace("$context.requestId", "$context.requestId $context.identity.userAgent"),
    "path first": "$context.path,$context.identity.userAgent,$context.status,$context.httpMethod,$context.requestId;",
    "logfmt": "id=$context.requestId agent=$context.identity.userAgent verb=$context.httpMethod code=$context.status to=$context.path",
    "like a comment": "#$context.requestId $context.status $context.routeKey ($context.path)",
    "time first": "$context.requestTime|$context.requestId|$context.routeKey|$context.path|$context.status",
}
FORMATS = DETECTED | CUSTOM
AMBIGUOUS = [name for name in DETECTED if re.search("(clf|csv) with", name)]


def records(log_format):
    """Returns four records as AWS writes them, without escaping."""
    values = {"identity.sourceIp": "192.0.2.1", "identity.userAgent": 'Mozilla/5.0 (KHTML, "like" Gecko) é', "protocol": "HTTP/1.1"}
    values |= {"requestTime": "02/Jan/2026:03:04:05 +0000", "requestId": "c6af9ac6-7b61", "httpMethod": "GET", "status": "200"}

    def record(path, route):
        own = values | {"path": f"/prod{path}", "resourcePath": route, "routeKey": f"GET {route}"}
        return re.sub(r"\$context\.([\w.]+)", lambda found: own.get(found[1], "-"), log_format)

    return [record("/pets", "/pets"), *(record(f"/pets/{number}", "/pets/{id}") for number in (1, 2, 3))]


def expected(log_format, count=4):
    return count, [], {"/pets", "/pets/1", "/pets/2", "/pets/3"} if "$context.path" in log_format else {"/pets"}


@pytest.fixture(scope="module")
def read(cluster, tmp_path_factory):
    """Returns a function that returns a file's number of requests, its problems, and the paths that reach the old gateway."""
    path = tmp_path_factory.mktemp("logs") / "access.log"
    with backend({}) as server:
        integration = {"type": "HTTP_PROXY", "httpMethod": "GET", "uri": f"http://{server.address}/new"}
        api = Api.rest(cluster, dict.fromkeys(["/pets", "/pets/{id}"], integration))

        def run(stage_format, content):
            cluster.cli("stage", "set", api.id, "prod", f"accessLogSettings/format={stage_format or '$context.requestId'}")
            path.write_text(content)
            server.paths.clear()
            done = cluster.run("compare", api.id, "--stage", "prod", "--against", f"http://{server.address}", "--requests", str(path), "--rate", "none")
            report = json.loads(done.stdout)
            assert not [one for route in report["routes"] for one in route["differences"] if one["at"] == "route"]
            return report["requests"], [line["problem"] for line in report["badLines"]], set(server.paths) - {"/new"}

        yield run


@pytest.mark.parametrize("name", [pytest.param(name, marks=[] if name in ("logfmt", "renamed json") else [pytest.mark.slow]) for name in FORMATS])
def test_the_format_of_the_stage_is_used(read, name):
    assert read(FORMATS[name], "\n".join(records(FORMATS[name]))) == expected(FORMATS[name])


@pytest.mark.slow
@pytest.mark.parametrize("name", DETECTED)
def test_another_format_is_detected(read, name):
    for stage_format in (None, CLF, CSV, SERVERLESS, RENAMED):
        assert read(stage_format, "\n".join(records(DETECTED[name]))) == expected(DETECTED[name]), stage_format


@pytest.mark.slow
@pytest.mark.parametrize("name", [name for name in FORMATS if name not in AMBIGUOUS])
def test_records_without_line_breaks_are_split(read, name):
    """The longer file exceeds the limit for a line."""
    for stage_format in [FORMATS[name], *([None] if name in ("clf", "csv", "xml") else [])]:
        for copies in (1, 1500):
            assert read(stage_format, "".join(records(FORMATS[name]) * copies)) == expected(FORMATS[name], 4 * copies)


@pytest.mark.slow
@pytest.mark.parametrize("name", AMBIGUOUS)
def test_a_path_that_runs_into_the_next_record_is_reported(read, name):
    for stage_format in (FORMATS[name], None):
        count, problems, paths = read(stage_format, "".join(records(FORMATS[name])))
        assert (count, paths) == (1, {"/pets/3"})
        assert [problem.startswith("nothing separates the path") for problem in problems] == [True] * 3


@pytest.mark.slow
def test_records_that_cannot_be_split_are_reported(read):
    for log_format in (SERVERLESS, "$context.requestId,$context.httpMethod,$context.path,$context.status"):
        count, [problem], _ = read(None, "".join(records(log_format)))
        assert count == 0
        assert "several records" in problem


@pytest.mark.slow
def test_a_truncated_record_is_reported(read):
    for log_format in (CLF, CSV, SERVERLESS):
        lines = records(log_format)
        lines[1] = lines[1].partition("/pets")[0]
        for stage_format in (log_format, None):
            for separator in ("\n", ""):
                assert read(stage_format, separator.join(lines))[1], (log_format, stage_format, separator)


@pytest.mark.slow
@pytest.mark.parametrize("name", CUSTOM)
def test_the_format_applies_inside_exports(read, name):
    lines = records(CUSTOM[name])
    table = io.StringIO()
    csv.writer(table).writerows([["@timestamp", "@message"], *(["1", f"{line}\n"] for line in lines)])
    events = json.dumps({"events": [{"message": line} for line in lines]})
    for content in (table.getvalue(), events, "\n".join(f"2026-01-02T03:04:05.678Z {line}" for line in lines)):
        assert read(CUSTOM[name], content) == expected(CUSTOM[name])


def test_a_quote_inside_a_cell_does_not_join_rows(read):
    content = 'agent,path,message\n5" screen,/pets/1,-\n"a, ""b""", "/pets/2,3","two\nlines"\n7" screen,/pets/4,-\n'
    assert read(None, content) == (3, [], {"/pets/1", "/pets/2,3", "/pets/4"})
