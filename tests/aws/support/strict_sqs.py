"""Gives moto's queues two guarantees of SQS: concurrent calls lose no message, and a FIFO group is delivered in order.

Moto reads the groups in flight only once for a long poll, and skips the first message of a batch that it delivers again.
"""

import functools
import threading
import time

from moto.sqs.models import SQSBackend

LOCK = threading.RLock()


def locked(method):
    @functools.wraps(method)
    def call(*arguments, **named):
        with LOCK:
            return method(*arguments, **named)

    return call


def receive_message(self, queue_name, count, wait_seconds_timeout, *arguments, receive=SQSBackend.receive_message, **named):
    deadline = time.monotonic() + wait_seconds_timeout
    while True:
        with LOCK:
            queue = self.get_queue(queue_name)
            queue.pending_messages.difference_update([message for message in queue.pending_messages if message.visible])
            messages = receive(self, queue_name, count, 0, *arguments, **named)
        if messages or time.monotonic() >= deadline:
            return messages
        time.sleep(0.1)


def is_retained(self, queue_name, message):
    """Moto's own check counts the queue's messages nine times, so receiving one batch from a backlog of 1,000 takes half a second."""
    return time.time() < message.sent_timestamp / 1000 + self.get_queue(queue_name).message_retention_period


def install():
    SQSBackend.is_message_valid_based_on_retention_period = is_retained
    SQSBackend.receive_message = receive_message
    for name in ("send_message", "delete_message", "change_message_visibility"):
        setattr(SQSBackend, name, locked(getattr(SQSBackend, name)))
