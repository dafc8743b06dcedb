"""Collects the counters and failures of all threads."""

import collections
import datetime
import threading
import time

PRINTED_FAILURES = 30


class CheckError(Exception):
    """The cluster did something that it must not do. Unlike an `AssertionError`, it ends `eventually` at once."""


def expect(condition, message):
    if not condition:
        raise CheckError(message)


class Report:
    def __init__(self, log):
        self.counts = collections.Counter()
        self.failures = 0
        self._log, self._lock, self._start = log, threading.Lock(), time.monotonic()
        self._last_kill = None

    def count(self, name, amount=1):
        with self._lock:
            self.counts[name] += amount

    def event(self, text, is_printed=True):
        """Logs a line with the time in UTC, as in the logs of the nodes."""
        now = datetime.datetime.now(datetime.UTC)
        line = f"{now:%H:%M:%S.%f}"[:-3] + f" {time.monotonic() - self._start:6.1f} s  {text}"
        with self._lock:
            print(line, file=self._log, flush=True)
            if is_printed:
                print(line, flush=True)

    def kill(self, name, role):
        self._last_kill = (f"{name} ({role})", time.monotonic())
        self.count(f"kills: {role}")
        self.event(f"killed {name} ({role})")

    def fail(self, text):
        with self._lock:
            self.failures += 1
        kill = self._last_kill
        context = f"{time.monotonic() - kill[1]:.3f} s after the kill of {kill[0]}" if kill else "before the first kill"
        self.event(f"FAILURE, {context}: {text}", is_printed=self.failures <= PRINTED_FAILURES)
