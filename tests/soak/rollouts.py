"""Rolls out a failing and a healthy canary in turn, and verifies each decision and its effect."""

import contextlib
import itertools
import time
from typing import TYPE_CHECKING, Any

from cluster import Process, running
from harness import eventually
from report import expect
from rollout_support import QUICK, deploy_api, start_server
from traffic import Gateway, ProcessKilledError
from writes import Management, wait_on_each

if TYPE_CHECKING:
    from scenario import Soak

API = "rollout"
STEPS = "40,60"
# The value of the stage variable for which the backend responds with 500.
FAILING = "bad"
ROLLOUT_TIMEOUT = 120
POLL_PERIOD, REQUESTS_PER_POLL = 2, 8
# A canary of these steps serves all or none of this many requests with a probability of less than one in a million.
CONCLUSIVE_REQUESTS = 30


class Rollouts:
    def __init__(self, soak: "Soak") -> None:
        self.soak, self.cluster = soak, soak.cluster
        self.management = Management(soak, "apigateway", API)
        self.server = self.cluster.stack.enter_context(start_server())
        soak.apis.ids[API] = deploy_api(self.cluster.cli, self.cluster.directory, API, self.server)
        self.numbers = itertools.count()
        self.baseline, self.baseline_id = "old", self._stage()["deploymentId"]
        # The processes that have served the result of the last rollout. A restarted node may briefly serve an older one.
        self.up_to_date: set[Process] = set()

    def step(self) -> None:
        number, leader_kills = next(self.numbers), self.soak.report.counts["kills: leader"]
        canary, expected = (f"version{number}", "PROMOTED") if number % 2 else (FAILING, "ROLLED_BACK")
        self.cluster.cli("api", "deploy", API, "--stage", "prod", "--rollout", STEPS, "--variable", f"v={canary}", *QUICK)
        stage = self._send_traffic_until_decided(canary)
        rollout = stage["rollout"]
        unused_id = rollout["deploymentId"]
        if rollout["state"] == "PROMOTED":
            self.baseline, self.baseline_id, unused_id = canary, rollout["deploymentId"], self.baseline_id
        self.up_to_date.clear()
        expect(rollout["state"] == expected, f"rollout {number}: expected {expected}, found {rollout}")
        found = (stage["deploymentId"], stage["variables"], stage.get("canarySettings"))
        expect(found == (self.baseline_id, {"v": self.baseline}, None), f"rollout {number} is {expected}, but its stage is {stage}")
        self.soak.report.count(f"rollouts: {expected}")
        if self.soak.report.counts["kills: leader"] > leader_kills:
            self.soak.report.count(f"rollouts: {expected} with a kill of the leader")
        wait_on_each(self.cluster.data, self._check_serves_only_baseline)
        eventually(lambda: self._check_webhook(rollout))
        self.management.write("delete_deployment", repeated="NotFoundException", restApiId=self.soak.apis.ids[API], deploymentId=unused_id)

    def _stage(self) -> dict[str, Any]:
        return self.cluster.cli("stage", "get", API, "prod")

    def _send_traffic_until_decided(self, canary: str) -> dict[str, Any]:
        deadline = time.monotonic() + ROLLOUT_TIMEOUT
        while (stage := self._stage())["rollout"]["state"] in ("RUNNING", "WAITING") and time.monotonic() < deadline:
            for process in running(self.cluster.data):
                with contextlib.suppress(ProcessKilledError):
                    others = self._served_versions(process, REQUESTS_PER_POLL) - {self.baseline, canary}
                    problem = f"{process.node.name} served {others} during the rollout from {self.baseline} to {canary}"
                    expect(not others or process not in self.up_to_date, problem)
            time.sleep(POLL_PERIOD)
        return stage

    def _served_versions(self, process: Process, requests: int) -> set[str]:
        versions = set()
        with contextlib.closing(Gateway(self.soak.apis, process)) as gateway:
            for _ in range(requests):
                response = gateway.request(API, "GET", "/pets", statuses=(200, 500))
                version = response.body.decode().removeprefix("/")
                expect((response.status == 500) == (version == FAILING), f"{process.node.name}: {API} API: {response.status} {version}")
                versions.add(version)
        self.soak.report.count(f"requests: {API} API", requests)
        return versions

    def _check_serves_only_baseline(self, process: Process) -> None:
        found = self._served_versions(process, CONCLUSIVE_REQUESTS)
        assert found == {self.baseline}, f"{process.node.name}: expected only {self.baseline} after the rollout, found {found}"
        self.up_to_date.add(process)

    def _check_webhook(self, rollout: dict[str, Any]) -> None:
        """A new leader may repeat the event."""
        found = {event["type"] for event in self.server.events if event["data"]["rollout"]["deploymentId"] == rollout["deploymentId"]}
        assert found == {f"rollout.{rollout['state'].lower()}"}, f"the webhook received {sorted(found)} for {rollout}"
