"""A function that calls AWS services with its own role."""

import json

from function_support import create_function, invoke
from harness import eventually
from lambda_support import unique
from stack_support import Stack, resource

# Makes the call in its event, and returns the response or the error.
CALLER = """
import boto3, botocore.config, botocore.exceptions, json, os
def handler(event, context):
    if not event:
        return dict(os.environ)
    config = botocore.config.Config(retries={"total_max_attempts": 1}, parameter_validation=False)
    try:
        response = getattr(boto3.client(event["service"], config=config, **event["client"]), event["operation"])(**event["arguments"])
    except botocore.exceptions.ClientError as error:
        return error.response["Error"]
    if "Payload" in response:
        response["Payload"] = json.loads(response["Payload"].read() or "null")
    return json.loads(json.dumps(response, default=str))
"""
TRUST = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": {"Service": "lambda.amazonaws.com"}, "Action": "sts:AssumeRole"}]}
NO_METADATA = {"AWS_EC2_METADATA_DISABLED": "true"}


def policy(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": effect, "Action": action, "Resource": arn} for effect, action, arn in statements]})


class Caller:
    """A function with a role of the same name."""

    def __init__(self, cluster, *statements, code=CALLER):
        self.cluster, self.name, self.functions, self.iam = cluster, unique("caller"), cluster.client("lambda"), cluster.client("iam")
        self.iam.create_role(RoleName=self.name, AssumeRolePolicyDocument=json.dumps(TRUST))
        if statements:
            self.allow(*statements)
        create_function(self.functions, self.name, {"app.py": code}, NO_METADATA, role=self.name)

    def allow(self, *statements):
        self.iam.put_role_policy(RoleName=self.name, PolicyName="calls", PolicyDocument=policy(*statements))

    def call(self, service, operation, client=None, **arguments):
        return invoke(self.functions, self.name, {"service": service, "operation": operation, "client": client or {}, "arguments": arguments})

    def invoke(self, name, event=None, **arguments):
        return self.call("lambda", "invoke", FunctionName=name, Payload=json.dumps(event or {}), **arguments)

    def expect(self, code, *call, **arguments):
        """Waits until a call has this error code, or succeeds if it is None. Data nodes get changes with a short delay."""

        def check():
            response = self.call(*call, **arguments)
            assert response.get("Code") == code, response
            return response

        return eventually(check)


def create_parameters(cluster, values):
    resources = {f"P{number}": resource("SSM::Parameter", Name=name, Type="String", Value=value) for number, (name, value) in enumerate(values.items())}
    Stack(cluster.client("cloudformation")).create(resources)
