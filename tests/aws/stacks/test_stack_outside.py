"""The outside stacks of retained resources, and the size limit of their templates."""

import json

import boto3
import pytest
from harness import error_of, start_cluster
from stack_support import Stack, resource


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, moto_url):
    with start_cluster(tmp_path_factory.mktemp("outside") / "dev.log", "--aws-endpoint", moto_url) as running:
        yield running


def test_a_retained_resource_survives_the_deletion_of_its_outside_stack(cluster, moto_url):
    outside, queues, tables = (boto3.client(service, endpoint_url=moto_url) for service in ("cloudformation", "sqs", "dynamodb"))
    key = {"KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}], "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}]}
    stack = Stack(cluster.client("cloudformation"))

    def resources(suffix):
        return {
            "Table": resource("DynamoDB::Table", {"DeletionPolicy": "Retain"}, BillingMode="PAY_PER_REQUEST", **key),
            "Queue": resource("SQS::Queue", {"UpdateReplacePolicy": "Retain"}, QueueName=stack.name + suffix),
        }

    ids = stack.create(resources("old")).ids()
    tables.put_item(TableName=ids["Table"], Item={"id": {"S": "1"}})
    stack.update(resources("new")).delete()
    remains = [one["StackName"] for one in outside.list_stacks()["StackSummaries"] if stack.name in one["StackName"] and one["StackStatus"] != "DELETE_COMPLETE"]
    assert len(remains) == 2
    for name in remains:
        assert f"The outside stack {name} can be deleted" in stack.reasons()
        outside.delete_stack(StackName=name)
    assert tables.scan(TableName=ids["Table"])["Count"] == 1
    assert [url.split("/")[-1] for url in queues.list_queues(QueueNamePrefix=stack.name)["QueueUrls"]] == [f"{stack.name}old"]


def test_a_state_machine_that_exceeds_the_outside_limit_is_rejected_before_anything_changes(cluster):
    client = cluster.client("cloudformation")
    bucket = Stack(client).create({"StagingBucket": resource("S3::Bucket")}).ids()["StagingBucket"]
    definition = {"Comment": "x" * 60_000, "StartAt": "End", "States": {"End": {"Type": "Succeed"}}}
    cluster.client("s3").put_object(Bucket=bucket, Key="machine.json", Body=json.dumps(definition))
    for source in [{"Definition": definition}, {"DefinitionS3Location": {"Bucket": bucket, "Key": "machine.json"}}]:
        machine = resource("StepFunctions::StateMachine", RoleArn="arn:aws:iam::123456789012:role/any", **source)
        message = error_of(client.create_change_set, **Stack(client).arguments({"Machine": machine}, ChangeSetName="c", ChangeSetType="CREATE"))[2]
        assert "[Resources.Machine]" in message and "CloudFormation accepts 51200" in message
