"""Runs CloudFormation operations across each kill, and verifies their results."""

import contextlib
import itertools
import json
import time
from concurrent.futures import ThreadPoolExecutor
from enum import Enum
from typing import TYPE_CHECKING, Any

from cluster import Process
from report import expect
from stack_support import failing, function, mock_api, resource
from traffic import Gateway
from writes import Management, wait_on_each

if TYPE_CHECKING:
    from scenario import Soak

OPERATION_TIMEOUT = 60
POLL_PERIOD = 0.5
# Usage plans have generated IDs and may share a name, so the cluster would accept one that is created twice.
PLANS = 8


class Operation(Enum):
    """The operations in the life of a stack, each with its final status."""

    CREATE = "CREATE_COMPLETE"
    UPDATE = "UPDATE_COMPLETE"
    ROLLBACK = "UPDATE_ROLLBACK_COMPLETE"
    DELETE = "DELETE_COMPLETE"


def resources_for(name: str, text: str) -> dict[str, Any]:
    """Returns an API that responds with `text`, from a mock for GET and from a function for POST."""
    resources = mock_api(text) | {"Function": function(text, FunctionName=name)}
    uri = {"Fn::Sub": "arn:aws:apigateway:${AWS::Region}:lambda:path/2015-03-31/functions/${Function.Arn}/invocations"}
    post = {"HttpMethod": "POST", "Integration": {"Type": "AWS_PROXY", "IntegrationHttpMethod": "POST", "Uri": uri}}
    resources["Post"] = resource("ApiGateway::Method", **resources["Get"]["Properties"] | post)
    resources[f"Deployment{text}"]["DependsOn"] = ["Get", "Post"]
    return resources | {f"Plan{number}": resource("ApiGateway::UsagePlan", UsagePlanName=name, Description=text) for number in range(PLANS)}


class StackCycle:
    """Creates a stack, updates it, makes an update fail, deletes it, and starts again with the same name."""

    def __init__(self, soak: "Soak", name: str, clients: dict[str, Management]) -> None:
        self.soak, self.name = soak, name
        self.cloudformation, self.apigateway, self.functions = clients["cloudformation"], clients["apigateway"], clients["lambda"]
        self.operations = enumerate(itertools.cycle(Operation))
        self.operation, self.id, self.text = Operation.DELETE, "", ""

    def start(self) -> None:
        number, self.operation = next(self.operations)
        text = f"Version{number}"
        resources = resources_for(self.name, text)
        if self.operation is Operation.ROLLBACK:
            resources["Failing"] = failing(*resources)
        else:
            self.text = text
        template = json.dumps({"Resources": resources})
        if self.operation is Operation.CREATE:
            self.id = self.cloudformation.write("create_stack", StackName=self.name, TemplateBody=template)["StackId"]
        elif self.operation is Operation.DELETE:
            self.cloudformation.write("delete_stack", StackName=self.name)
        else:
            self.cloudformation.write("update_stack", StackName=self.name, TemplateBody=template)

    def finish(self, leader_killed_at: float | None = None) -> None:
        deadline = time.monotonic() + OPERATION_TIMEOUT
        while (status := self._status()).endswith("_IN_PROGRESS") and time.monotonic() < deadline:
            time.sleep(POLL_PERIOD)
        events = self.cloudformation.call("describe_stack_events", StackName=self.id)["StackEvents"]
        failures = {event["LogicalResourceId"]: event.get("ResourceStatusReason") for event in events if "FAILED" in event["ResourceStatus"]}
        expect(status == self.operation.value, f"{self.name}: expected {self.operation.value}, found {status}; failures: {failures}")
        expect(set(failures) <= {"Failing"}, f"{self.name}: resources failed: {failures}")
        self._check_objects()
        wait_on_each(self.soak.cluster.data, self._check_responses)
        self.soak.report.count(f"stacks: {status}")
        if leader_killed_at and events[0]["Timestamp"].timestamp() > leader_killed_at:
            self.soak.report.count(f"stacks: {status} under a new leader")

    def _status(self) -> str:
        return self.cloudformation.call("describe_stacks", StackName=self.id)["Stacks"][0]["StackStatus"]

    def _check_objects(self) -> None:
        """The cluster must have exactly the objects that the stack lists."""

        def named(operation: str) -> list[dict[str, Any]]:
            return [item for item in self.apigateway.call(operation, limit=500)["items"] if item["name"] == self.name]

        plans = named("get_usage_plans")
        found = [item["id"] for item in plans + named("get_rest_apis")]
        found += [self.name for item in self.functions.call("list_functions")["Functions"] if item["FunctionName"] == self.name]
        if self.operation is Operation.DELETE:
            expect(not found, f"{self.name}: objects remain after the deletion: {found}")
            return
        listed = self.cloudformation.call("describe_stack_resources", StackName=self.id)["StackResources"]
        ids = {item["LogicalResourceId"]: item.get("PhysicalResourceId") for item in listed}
        expect(set(ids) == set(resources_for(self.name, self.text)), f"{self.name}: the resources of {self.text} are {sorted(ids)}")
        self.soak.apis.ids[self.name] = ids["Api"]
        found += [item["id"] for item in self.apigateway.call("get_deployments", restApiId=ids["Api"])["items"]]
        expected = sorted(value for name, value in ids.items() if name not in ("Get", "Post", "Stage"))
        expect(sorted(found) == expected, f"{self.name}: expected the objects {expected}, found {sorted(found)}")
        descriptions = {plan["description"] for plan in plans}
        expect(descriptions == {self.text}, f"{self.name}: expected usage plans of {self.text}, found {descriptions}")

    def _check_responses(self, process: Process) -> None:
        expected = 403 if self.operation is Operation.DELETE else self.text
        with contextlib.closing(Gateway(self.soak.apis, process)) as gateway:
            for method in ("GET", "POST"):
                response = gateway.request(self.name, method, "/", statuses=(200, 403))
                found = response.body.decode() if response.status == 200 else response.status
                assert found == expected, f"{process.node.name}: {method} of {self.name}: expected {expected}, found {found}"


class Stacks:
    """One stack in each phase of the cycle, so that a kill of the leader can interrupt every kind of operation."""

    def __init__(self, soak: "Soak") -> None:
        self.soak = soak
        clients = {service: Management(soak, service, f"stacks {service}") for service in ("cloudformation", "apigateway", "lambda")}
        self.cycles = [StackCycle(soak, f"stack-{number}", clients) for number in range(len(Operation))]
        for phase, cycle in enumerate(self.cycles):
            for _ in range(phase):
                cycle.start()
                cycle.finish()

    def start(self) -> None:
        """Returns when the cluster has accepted each stack's next operation."""
        with ThreadPoolExecutor(len(self.cycles)) as pool:
            for cycle in self.cycles:
                pool.submit(self.soak.attempt, cycle.start)

    def finish(self, leader_killed_at: float | None) -> None:
        for cycle in self.cycles:
            self.soak.attempt(lambda cycle=cycle: cycle.finish(leader_killed_at))
