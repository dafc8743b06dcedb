"""Serves moto on the loopback port MOTO_PORT, with the resource types that its CloudFormation lacks.

Every stack must pass cfn-lint, which has CloudFormation's schemas. A type in `EFFECTS` is created with its service's own operation in moto.
Any other missing type is only recorded, and gets generated attributes. The name of each such type is appended to the file MOCKED_TYPES.
"""

import functools
import io
import json
import os
import sys
import uuid
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "aws/support"))

import boto3
import strict_moto
from aws_rules import Rejection
from botocore.exceptions import ClientError
from cfnlint.api import lint
from cfnlint.core import get_rules
from cfnlint.schema import PROVIDER_SCHEMA_MANAGER
from moto.cloudformation import parsing
from moto.cloudformation.exceptions import ValidationError
from werkzeug import Request, Response
from werkzeug.serving import run_simple

PORT = int(os.environ["MOTO_PORT"])
RULES = get_rules([], ["W", "I"], [])


@functools.cache
def client(service, region):
    return boto3.Session("mock", "mock").client(service, region, endpoint_url=f"http://127.0.0.1:{PORT}")


def call(service, operation, properties):
    """Calls an operation with those properties that are its parameters."""
    members = service.meta.service_model.operation_model(service.meta.method_to_api_mapping[operation]).input_shape.members
    return getattr(service, operation)(**{name: value for name, value in properties.items() if name in members})


def policy(properties):
    document = properties["PolicyDocument"]
    return document if isinstance(document, str) else json.dumps(document)


# Each effect creates its resource, yields the attributes, and then deletes the resource.
def queue_policy(sqs, properties, _):
    for url in properties["Queues"]:
        sqs.set_queue_attributes(QueueUrl=url, Attributes={"Policy": policy(properties)})
    yield {}
    for url in properties["Queues"]:
        sqs.set_queue_attributes(QueueUrl=url, Attributes={"Policy": ""})


def topic_policy(sns, properties, _):
    for arn in properties["Topics"]:
        sns.set_topic_attributes(TopicArn=arn, AttributeName="Policy", AttributeValue=policy(properties))
    yield {}


def bucket_policy(s3, properties, _):
    s3.put_bucket_policy(Bucket=properties["Bucket"], Policy=policy(properties))
    yield {}
    s3.delete_bucket_policy(Bucket=properties["Bucket"])


def subscription(sns, properties, _):
    arn = call(sns, "subscribe", properties | {"ReturnSubscriptionArn": True})["SubscriptionArn"]
    yield {"Ref": arn, "Arn": arn}
    sns.unsubscribe(SubscriptionArn=arn)


def global_table(dynamodb, properties, name):
    table = call(dynamodb, "create_table", {"TableName": name} | properties | {"BillingMode": "PAY_PER_REQUEST"})["TableDescription"]
    yield {"Ref": table["TableName"], "Arn": table["TableArn"]}
    dynamodb.delete_table(TableName=table["TableName"])


def pool_domain(cognito, properties, _):
    call(cognito, "create_user_pool_domain", properties)
    yield {"Ref": properties["Domain"]}
    call(cognito, "delete_user_pool_domain", properties)


def resource_server(cognito, properties, _):
    call(cognito, "create_resource_server", properties)
    yield {"Ref": properties["Identifier"]}


def security_group(ec2, properties, name):
    """moto's own type fails for a repeated rule, which the CDK generates."""
    group = call(ec2, "create_security_group", {"GroupName": name, "Description": properties["GroupDescription"]} | properties)["GroupId"]
    yield {"Ref": group, "GroupId": group}
    ec2.delete_security_group(GroupId=group)


def vpc_endpoint(ec2, properties, _):
    """moto's own type has no attributes, and is never deleted."""
    settings = {name: properties[name] for name in ("VpcId", "ServiceName", "VpcEndpointType", "SubnetIds", "SecurityGroupIds") if name in properties}
    endpoint = ec2.create_vpc_endpoint(**settings)["VpcEndpoint"]
    entries = [f"{entry['HostedZoneId']}:{entry['DnsName']}" for entry in endpoint["DnsEntries"]]
    yield {"Ref": endpoint["VpcEndpointId"], "Id": endpoint["VpcEndpointId"], "DnsEntries": entries, "NetworkInterfaceIds": endpoint["NetworkInterfaceIds"]}
    ec2.delete_vpc_endpoints(VpcEndpointIds=[endpoint["VpcEndpointId"]])


def route_table(ec2, properties, _):
    """moto never deletes this type or the next, and then cannot delete their VPC."""
    table = call(ec2, "create_route_table", properties)["RouteTable"]["RouteTableId"]
    yield {"Ref": table, "RouteTableId": table}
    ec2.delete_route_table(RouteTableId=table)


def route_table_association(ec2, properties, _):
    association = call(ec2, "associate_route_table", properties)["AssociationId"]
    yield {"Ref": association, "Id": association}
    ec2.disassociate_route_table(AssociationId=association)


EFFECTS = {
    "AWS::EC2::RouteTable": ("ec2", route_table),
    "AWS::EC2::SubnetRouteTableAssociation": ("ec2", route_table_association),
    "AWS::EC2::SecurityGroup": ("ec2", security_group),
    "AWS::EC2::VPCEndpoint": ("ec2", vpc_endpoint),
    "AWS::SQS::QueuePolicy": ("sqs", queue_policy),
    "AWS::SNS::TopicPolicy": ("sns", topic_policy),
    "AWS::SNS::Subscription": ("sns", subscription),
    "AWS::S3::BucketPolicy": ("s3", bucket_policy),
    "AWS::DynamoDB::GlobalTable": ("dynamodb", global_table),
    "AWS::Cognito::UserPoolDomain": ("cognito-idp", pool_domain),
    "AWS::Cognito::UserPoolResourceServer": ("cognito-idp", resource_server),
}


class MockedResource:
    """Has the methods that moto's CloudFormation calls to create and delete a resource."""

    def __init__(self, type_name, name, properties, account, region):
        with open(os.environ["MOCKED_TYPES"], "a") as log:
            print(type_name, file=log)
        schema, identifier = PROVIDER_SCHEMA_MANAGER.get_resource_schema(region, type_name), uuid.uuid4().hex[:14]
        _, service, kind = type_name.lower().split("::")
        arn = f"arn:aws:{service}:{region}:{account}:{kind}/{identifier}"
        generated = {attribute: arn if attribute.lower().endswith("arn") else identifier for attribute in schema.get_atts}
        self.effect = iter([{}])
        if type_name in EFFECTS:
            service, effect = EFFECTS[type_name]
            self.effect = effect(client(service, region), properties, name)
        try:
            self.attributes = generated | {key: properties[key] for key in generated if key in properties} | next(self.effect)
        except ClientError as error:
            raise ValidationError(message=str(error)) from error
        primary = schema.schema["primaryIdentifier"][-1].removeprefix("/properties/")
        self.physical_resource_id = self.attributes.get("Ref") or (generated | properties).get(primary, name)

    @classmethod
    def create_from_cloudformation_json(cls, name, resource, account, region, **_):
        return cls(resource["Type"], name, resource["Properties"], account, region)

    @staticmethod
    def has_cfn_attr(_):
        """cfn-lint has checked the attributes."""
        return True

    def get_cfn_attribute(self, name):
        return self.attributes[name]

    def is_created(self):
        return True

    def delete(self, *_):
        next(self.effect, None)


def application(environ, start_response):
    request = Request(environ)
    environ["wsgi.input"] = io.BytesIO(request.get_data())
    if template := request.form.get("TemplateBody"):
        region = request.headers["Authorization"].split("/")[2]
        if errors := [match.message for match in lint(template, RULES, [region]) if match.rule.id.startswith("E")]:
            return Response(Rejection(400, "ValidationError", "; ".join(errors)).body(request.headers), 400)(environ, start_response)
    return strict_moto.application(environ, start_response)


if __name__ == "__main__":
    parsing.resource_class_from_type = lambda name: MockedResource if name in EFFECTS else parsing.get_model_map().get(name, MockedResource)
    strict_moto.strict_sqs.install()
    run_simple("127.0.0.1", PORT, application, threaded=True, request_handler=strict_moto.werkzeug_app.MotoRequestHandler)
