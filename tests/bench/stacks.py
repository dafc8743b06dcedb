"""Measures the deployment of CloudFormation stacks on three control nodes and two data nodes, with TLS. Needs boto3 and pytest.

    stacks.py PATH_OF_SLUICE [RUNS [RESOURCES...]]
"""

import os
import statistics
import sys
import tempfile
import time
from pathlib import Path

os.environ["SLUICE_BINARY"] = str(Path(sys.argv[1]).resolve())
sys.path.insert(0, str(Path(__file__).parents[1] / "aws/support"))

from daemons import free_address
from production_cluster import start_production
from stack_support import Stack, function, mock_api, ref, resource

RUNS = int(sys.argv[2]) if len(sys.argv) > 2 else 3
SIZES = [int(size) for size in sys.argv[3:]] or [10, 50, 500]


def template(size):
    """Returns one REST API in which each path has a method, a function and its permission."""
    resources = mock_api("bench")
    for number in range(size):
        name, path = f"Function{number}", f"Path{number}"
        uri = {"Fn::Sub": f"arn:aws:apigateway:${{AWS::Region}}:lambda:path/2015-03-31/functions/${{{name}.Arn}}/invocations"}
        method = {"HttpMethod": "GET", "AuthorizationType": "NONE", "Integration": {"Type": "AWS_PROXY", "IntegrationHttpMethod": "POST", "Uri": uri}}
        resources |= {
            name: function(name),
            f"Permission{number}": resource("Lambda::Permission", FunctionName=ref(name), Action="lambda:InvokeFunction", Principal="apigateway.amazonaws.com"),
            path: resource("ApiGateway::Resource", RestApiId=ref("Api"), ParentId={"Fn::GetAtt": ["Api", "RootResourceId"]}, PathPart=path),
            f"Get{number}": resource("ApiGateway::Method", RestApiId=ref("Api"), ResourceId=ref(path), **method),
        }
    resources = dict(list(resources.items())[:size])
    resources["Deploymentbench"]["DependsOn"] = [name for name in resources if name.startswith("Get")]
    return resources


def measure(client, size):
    """Returns the seconds from the request to the last event, for the creation and the deletion."""
    stack, resources, seconds = Stack(client), template(size), []
    for operation, status in [(lambda: stack.create(resources, None), "CREATE_COMPLETE"), (lambda: stack.delete(None), "DELETE_COMPLETE")]:
        start = time.time()
        operation()
        # Faster polling would compete with the nodes for the processor.
        while stack.describe()["StackStatus"].endswith("_IN_PROGRESS") and time.time() < start + 900:
            time.sleep(1)
        seconds.append(stack.wait(status).events()[-1]["Timestamp"].timestamp() - start)
    return seconds


# The stacks call no outside service, so nothing listens at its address.
with tempfile.TemporaryDirectory() as directory, start_production(Path(directory), f"http://{free_address()}", {}) as cluster:
    runs = [{size: measure(cluster.client("cloudformation"), size) for size in SIZES} for _ in range(RUNS)]
    for index, verb in enumerate(["create", "delete"]):
        medians = {size: statistics.median(run[size][index] for run in runs) for size in SIZES}
        print(verb, ", ".join(f"{size} resources {median:.2f} s" for size, median in medians.items()), sep="; ")
    print("targets: create 50 resources in under 5 s, and 500 in at most 12 times as long")
