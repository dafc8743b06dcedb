"""Builds CloudFormation templates and deploys them with boto3."""

import json
import uuid

from harness import error_of, eventually

CAPABILITIES = ["CAPABILITY_NAMED_IAM"]


def resource(kind, attributes=None, **properties):
    return {"Type": f"AWS::{kind}", "Properties": properties, **(attributes or {})}


def ref(name):
    return {"Ref": name}


def log_group(name, **attributes):
    return resource("Logs::LogGroup", attributes, LogGroupName=name)


def failing(*after):
    """A resource that passes the change set and then fails, because its API does not exist."""
    return resource("ApiGateway::RequestValidator", {"DependsOn": list(after)}, RestApiId="missing123", Name="check")


def api_keys(count, name):
    """Resources with generated IDs and equal names, so that a repeated creation would go unnoticed by the cluster."""
    return {f"Key{number}": resource("ApiGateway::ApiKey", Name=name) for number in range(count)}


def function(text, **properties):
    code = {"ZipFile": f"def handler(event, context):\n    return {{'statusCode': 200, 'body': '{text}'}}\n"}
    defaults = {"Runtime": "python3.12", "Handler": "index.handler", "Role": "arn:aws:iam::123456789012:role/any", "Code": code, "Timeout": 30}
    return resource("Lambda::Function", **defaults | properties)


def mock_api(text):
    """A REST API whose stage `prod` responds with `text`. Its deployment's logical ID changes with the text, as with SAM and the CDK."""
    integration = {
        "Type": "MOCK",
        "RequestTemplates": {"application/json": '{"statusCode": 200}'},
        "IntegrationResponses": [{"StatusCode": "200", "ResponseTemplates": {"application/json": text}}],
    }
    root = {"RestApiId": ref("Api"), "ResourceId": {"Fn::GetAtt": ["Api", "RootResourceId"]}}
    return {
        "Api": resource("ApiGateway::RestApi", Name=ref("AWS::StackName")),
        "Get": resource("ApiGateway::Method", **root, HttpMethod="GET", AuthorizationType="NONE", Integration=integration, MethodResponses=[{"StatusCode": "200"}]),
        f"Deployment{text}": resource("ApiGateway::Deployment", {"DependsOn": "Get"}, RestApiId=ref("Api")),
        "Stage": resource("ApiGateway::Stage", RestApiId=ref("Api"), StageName="prod", DeploymentId=ref(f"Deployment{text}")),
    }


class Stack:
    """One stack. `sections` are the parts of its template besides `Resources`."""

    def __init__(self, client, **sections):
        self.client = client
        self.sections = sections
        self.name = self.id = f"s{uuid.uuid4().hex[:10]}"
        self.uses_id = False

    def run_by_id(self, client):
        """Continues with a client of the platform, which needs the ID of a team's stack."""
        self.client = client
        self.uses_id = True

    def selector(self):
        return self.id if self.uses_id else self.name

    def arguments(self, resources, **options):
        return {"StackName": self.selector(), "TemplateBody": json.dumps({"Resources": resources, **self.sections}), "Capabilities": CAPABILITIES} | options

    def create(self, resources, expected="CREATE_COMPLETE", **options):
        self.id = self.client.create_stack(**self.arguments(resources, **options))["StackId"]
        return self.wait(expected)

    def update(self, resources, expected="UPDATE_COMPLETE", **options):
        self.client.update_stack(**self.arguments(resources, **options))
        return self.wait(expected)

    def delete(self, expected="DELETE_COMPLETE", **options):
        self.client.delete_stack(StackName=self.selector(), **options)
        return self.wait(expected)

    def wait(self, expected):
        """Waits for the end of the operation and checks its status, unless `expected` is None."""

        def has_ended():
            assert not self.describe()["StackStatus"].endswith("_IN_PROGRESS")

        if expected:
            eventually(has_ended, timeout=240)
            assert self.describe()["StackStatus"] == expected, self.reasons()
        return self

    def describe(self):
        return self.client.describe_stacks(StackName=self.id)["Stacks"][0]

    def outputs(self):
        return {output["OutputKey"]: output["OutputValue"] for output in self.describe()["Outputs"]}

    def ids(self):
        return {one["LogicalResourceId"]: one.get("PhysicalResourceId") for one in self.client.describe_stack_resources(StackName=self.id)["StackResources"]}

    def events(self):
        """Returns the events, oldest first."""
        return self.client.describe_stack_events(StackName=self.id)["StackEvents"][::-1]

    def reasons(self):
        return "\n".join(f"{event['LogicalResourceId']}: {event['ResourceStatusReason']}" for event in self.events() if "ResourceStatusReason" in event)


def rejection(stack, resources, **options):
    return error_of(stack.client.create_change_set, **stack.arguments(resources, ChangeSetName="check", ChangeSetType="CREATE", **options))[2]
