"""Data nodes poll SQS queues and invoke functions, on a production cluster."""

import contextlib
import hashlib
import itertools
import threading
import time
import urllib.parse

import pytest
from function_support import invoke
from queue_support import (
    QUEUE_REGION,
    bodies,
    expect,
    failures,
    messages_counted,
    start_worker,
)

NODES = (0, 1)


@pytest.fixture
def start(production, moto_url, tmp_path):
    """Returns a function that creates a worker and its queue. The visibility timeout equals the function's timeout."""
    with contextlib.ExitStack() as stack:

        def create(timeout=30, suffix="", cluster=production, **options):
            worker = stack.enter_context(start_worker(cluster, moto_url, tmp_path, timeout, **options))
            worker.create_queue(suffix, timeout)
            return worker

        yield create


@pytest.fixture
def start_limited(start, production):
    """Returns a function that creates the worker of a team that has a number of processes on each node."""

    def create(processes, **options):
        member = production.member("--max-function-processes", str(processes), "--allowed-networks", "127.0.0.0/8")
        worker = start(cluster=member, marked=False, **options)
        production.cli("credential", "set", worker.name, "--team", member.team, "--for-functions")
        return worker

    return create


@contextlib.contextmanager
def blocked(worker):
    """Makes the invocations from the queue wait until the block ends."""
    gate = threading.Event()
    worker.handle = lambda event: gate.wait(120) and None if "Records" in event else "direct"
    try:
        yield
    finally:
        gate.set()


def test_the_event_has_lambdas_shape_and_follows_an_alias(start, production):
    worker = start()
    worker.functions.publish_version(FunctionName=worker.name)
    worker.functions.update_function_configuration(FunctionName=worker.name, Timeout=29)
    worker.functions.publish_version(FunctionName=worker.name)
    routing = {"AdditionalVersionWeights": {"2": 1.0}}
    alias = worker.functions.create_alias(FunctionName=worker.name, Name="live", FunctionVersion="1", RoutingConfig=routing)["AliasArn"]
    attributes = {"size": {"DataType": "Number.int", "StringValue": "7"}, "key": {"DataType": "Binary", "BinaryValue": b"\0\1\2"}}
    sent = worker.sqs.send_message(QueueUrl=worker.queue_url, MessageBody='"caf\u00e9"\n', MessageAttributes=attributes)
    deleted = sum(messages_counted(production, node, "deleted") for node in NODES)
    worker.connect(":live")
    worker.wait_until_empty()
    ((record,),) = [event["Records"] for event in worker.events]
    assert (worker.events[0]["version"], worker.events[0]["arn"]) == ("2", alias)
    assert record.pop("receiptHandle")
    assert set(record.pop("attributes")) >= {"ApproximateReceiveCount", "SentTimestamp", "SenderId", "ApproximateFirstReceiveTimestamp"}
    lists = {"stringListValues": [], "binaryListValues": []}
    assert record == {
        "messageId": sent["MessageId"],
        "body": '"caf\u00e9"\n',
        "messageAttributes": {"size": {"stringValue": "7", "dataType": "Number.int", **lists}, "key": {"binaryValue": "AAEC", "dataType": "Binary", **lists}},
        "md5OfMessageAttributes": sent["MD5OfMessageAttributes"],
        "md5OfBody": hashlib.md5('"caf\u00e9"\n'.encode()).hexdigest(),
        "eventSource": "aws:sqs",
        "eventSourceARN": worker.arn,
        "awsRegion": QUEUE_REGION,
    }
    expect(lambda: sum(messages_counted(production, node, "deleted") for node in NODES), deleted + 1)


def deliver_whole_batches(worker):
    """Messages become visible again one at a time, so a poll in between would get only some of a batch."""
    lock = threading.Lock()

    def receive(action, arguments):
        if action != "ReceiveMessage":
            return None
        deadline = time.monotonic() + 10
        while time.monotonic() < deadline:
            with lock:
                visible, hidden = worker.depth()
                if visible and not hidden:
                    return 200, {"Messages": worker.sqs.receive_message(**arguments | {"QueueUrl": worker.queue_url})["Messages"]}
            if not visible + hidden:
                break
            time.sleep(0.1)
        return 200, {}

    worker.intercept = receive


@pytest.mark.slow
def test_only_failed_messages_return(start):
    worker = start(timeout=2)
    results = iter([lambda _: "raise", lambda _: {"batchItemFailures": [{"itemIdentifier": "unknown"}]}, failures])
    worker.handle = lambda event: next(results, lambda _: None)(next(record for record in event["Records"] if record["body"] == "b"))
    deliver_whole_batches(worker)
    worker.send("abc")
    worker.connect(FunctionResponseTypes=["ReportBatchItemFailures"])
    worker.wait_until_empty()
    assert [sorted(bodies(event)) for event in worker.events] == [["a", "b", "c"]] * 3 + [["b"]]
    assert worker.log().count("the whole batch has failed") == 1


@pytest.mark.slow
def test_a_fifo_group_is_repeated_in_order_from_its_failed_message(start):
    worker = start(timeout=2, suffix=".fifo")
    worker.handle = lambda event: failures(event["Records"][1]) if len(worker.events) == 1 else None
    worker.send("abcde", MessageGroupId="group")
    worker.connect(BatchSize=3, FunctionResponseTypes=["ReportBatchItemFailures"])
    worker.wait_until_empty()
    assert worker.received() == list("abc" + "bcde")
    attributes = worker.events[0]["Records"][0]["attributes"]
    assert attributes["MessageGroupId"] == "group"
    assert attributes["MessageDeduplicationId"] == hashlib.sha256(b"a").hexdigest()


@pytest.mark.slow
def test_a_failing_service_causes_no_duplicates(start):
    worker = start()
    polls, deletions = itertools.count(), itertools.count()

    def intercept(action, arguments):
        if action != "DeleteMessageBatch":
            return (500, {"__type": "InternalError"}) if next(polls) % 3 == 0 else None
        turn, entries = next(deletions), arguments["Entries"]
        if turn == 0:
            raise ConnectionResetError
        if turn in (1, 2) and len(entries) > 1:
            result = worker.sqs.delete_message_batch(QueueUrl=worker.queue_url, Entries=entries[1:])
            return 200, {"Successful": result["Successful"], "Failed": [{"Id": entries[0]["Id"], "Code": "InternalError", "SenderFault": False}]}
        return None

    worker.intercept = intercept
    worker.send(range(30))
    worker.connect()
    worker.wait_until_empty()
    assert sorted(map(int, worker.received())) == list(range(30))


@pytest.mark.slow
def test_a_queue_that_cannot_be_polled_is_a_problem_and_is_logged_once(start, production):
    worker = start(marked=False)
    worker.connect()

    def expect_cause(cause):
        expect(lambda: [cause in problem for problem in worker.problems()], [True] * len(NODES))
        assert worker.log().count(cause) == len(NODES)

    expect_cause("--for-functions")
    assert not worker.calls
    worker.intercept = lambda *_: (403, {"__type": "com.amazon.coral.service#AccessDenied", "message": "no access\nx-amz-security-token:hidden"})
    production.cli("credential", "set", worker.name, "--for-functions")
    expect_cause("AccessDenied: no access")
    assert "hidden" not in worker.log()
    worker.update(Enabled=False)
    expect(worker.problems, [])


@pytest.mark.slow
def test_polling_resumes_when_the_queue_is_repaired(start):
    worker = start()
    worker.connect(Enabled=False)
    worker.sqs.delete_queue(QueueUrl=worker.queue_url)
    worker.update(Enabled=True)
    expect(lambda: ["does not exist" in problem for problem in worker.problems()], [True, True])
    worker.intercept = lambda action, _: (400, {"__type": "AccessDenied"}) if action == "DeleteMessageBatch" else None
    worker.create_queue()
    worker.send("a")
    expect(lambda: ["cannot delete" in problem for problem in worker.problems()], [True])
    assert worker.received() == ["a"]


@pytest.mark.slow
def test_a_window_collects_a_batch_and_an_event_has_at_most_6_mb(start):
    worker = start()
    worker.connect(BatchSize=100, MaximumBatchingWindowInSeconds=5, Enabled=False)
    worker.send(range(25))
    worker.update(Enabled=True)
    expect(worker.depth, (0, 25))
    worker.send(range(25, 30))
    worker.wait_until_empty()
    assert sorted(map(int, worker.received())) == list(range(30))
    assert len(worker.events) <= len(NODES)

    worker.update(Enabled=False)
    worker.events.clear()
    for _ in range(30):
        worker.send(['"' * 250_000])
    worker.update(Enabled=True)
    worker.wait_until_empty()
    assert len(worker.received()) == 30
    assert max(len(event["Records"]) for event in worker.events) == 6 * 2**20 // 501_000


@pytest.mark.slow
def test_disabling_leaves_messages_in_the_queue_and_restarts_no_process(start_limited):
    worker = start_limited(1)
    worker.connect()
    with blocked(worker):
        for count, body in enumerate("ab", 1):
            worker.send(body)
            expect(lambda: worker.running, count)
    worker.wait_until_empty()
    worker.update(Enabled=False)
    worker.cluster.cli("function", "set", worker.name, "--description", "this command waits until every node has the change")
    # The polls in flight end within 5 s.
    time.sleep(6)
    worker.send("c")
    time.sleep(1)
    assert worker.depth() == (1, 0)
    assert worker.received() == ["a", "b"]
    worker.update(Enabled=True, BatchSize=5)
    worker.wait_until_empty()
    assert worker.received() == ["a", "b", "c"]
    assert worker.events[2]["process"] in [event["process"] for event in worker.events[:2]]


@pytest.mark.slow
def test_an_idle_mapping_rarely_calls_a_service_that_ignores_the_wait_time(start):
    worker = start()
    worker.intercept = lambda action, _: (200, {}) if action == "ReceiveMessage" else None
    worker.connect()
    expect(lambda: worker.calls["ReceiveMessage"] >= 7 * len(NODES), True)
    before = worker.calls.total()
    time.sleep(6)
    assert worker.calls.total() - before <= 4 * len(NODES)


@pytest.mark.slow
def test_a_node_takes_only_messages_that_it_has_a_process_for(start_limited):
    worker = start_limited(4)
    worker.send(range(20))
    with blocked(worker):
        worker.connect(BatchSize=1)
        # The team's other processes are left for requests to this function and to others.
        expect(lambda: worker.running, 2 * len(NODES))
        assert invoke(worker.functions, worker.name, {}) == "direct"
        assert worker.depth() == (16, 4)
    worker.wait_until_empty()
    assert {record["attributes"]["ApproximateReceiveCount"] for event in worker.events for record in event.get("Records", [])} == {"1"}


@pytest.mark.slow
def test_a_teams_queue_is_polled_within_its_network_limits(start, production):
    worker = start(cluster=(member := production.member("--denied-networks", "127.0.0.0/8")), marked=False)
    production.cli("credential", "set", worker.name, "--for-functions", "--team", member.team)
    worker.connect()
    expect(lambda: [f"team {member.team} may not connect" in problem for problem in worker.problems(production)], [True, True])
    assert "may not connect" in worker.log()
    assert not worker.calls


@pytest.mark.slow
def test_a_draining_node_finishes_its_batches_and_takes_no_more(start_limited, production):
    worker = start_limited(1, timeout=60)
    address = urllib.parse.urlsplit(production.ready["gateway"][1]).netloc
    (node,) = [line["id"] for line in production.cli("node", "list")["items"] if line["address"] == address]

    def state():
        return next(line["state"] for line in production.cli("node", "list")["items"] if line["id"] == node)

    worker.send(range(12))
    try:
        with blocked(worker):
            worker.connect(BatchSize=1)
            expect(lambda: worker.running, 2)
            received = messages_counted(production, 1, "received")
            production.cli("node", "drain", node, "--wait=false")
            time.sleep(8)
            assert state() == "draining"
        worker.wait_until_empty()
        expect(state, "drained")
        assert (len(worker.events), messages_counted(production, 1, "received")) == (12, received)
    finally:
        production.cli("node", "drain", node, "--undo")


@pytest.mark.slow
def test_the_maximum_concurrency_holds_across_failures(start, production):
    worker = start(timeout=20)
    worker.handle = lambda _: time.sleep(0.5)
    worker.send(range(600))
    worker.connect(BatchSize=1, ScalingConfig={"MaximumConcurrency": 3})

    def expect_full_use():
        count = len(worker.events)
        expect(lambda: len(worker.events) > count + 9 and worker.running, 3, timeout=60)

    expect_full_use()
    production.change_leader()
    expect_full_use()
    with production.killed("control", 1), production.killed("control", 2):
        time.sleep(12)
        expect_full_use()
    production.leader()
    for node in NODES:
        with production.killed("data", node):
            expect_full_use()
    assert worker.peak == 3


@pytest.mark.slow
@pytest.mark.parametrize("count", [30, pytest.param(1000, marks=pytest.mark.slow)])
def test_a_killed_node_loses_no_message(start_limited, production, count):
    # Batches get five of seven processes.
    worker = start_limited(7 if count > 100 else 1, timeout=4 if count < 100 else 15)
    worker.send(range(count))
    with contextlib.ExitStack() as stack:
        with blocked(worker):
            worker.connect()
            expect(lambda: worker.running, 10 if count > 100 else 2)
            stack.enter_context(production.killed("data", 1))
        worker.wait_until_empty(timeout=300)
    received = worker.received()
    print(f"received {len(received)}, distinct {len(set(received))}, duplicates {len(received) - len(set(received))}")
    assert set(received) == {str(number) for number in range(count)}
    # The killed node's batches were not deleted, so they ran again.
    assert len(received) > count
