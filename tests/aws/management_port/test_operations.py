"""Compares the operations that the port serves with botocore's models."""

import re

import boto3
import pytest
from botocore import xform_name
from botocore.config import Config
from botocore.exceptions import ClientError
from harness import request, start_cluster

UNSUPPORTED = "Sluice does not support this operation"
# The API Gateway operations for VPC endpoints' access to private domains.
NOT_SERVED = re.compile("DomainNameAccessAssociation")
# The operations of other services that Terraform, `aws logs tail` and the metric commands need.
REQUIRED = {
    "sts": "GetCallerIdentity AssumeRole",
    "iam": """CreateRole GetRole DeleteRole PutRolePolicy GetRolePolicy DeleteRolePolicy AttachRolePolicy DetachRolePolicy ListRolePolicies
        ListAttachedRolePolicies ListInstanceProfilesForRole CreatePolicy GetPolicy DeletePolicy CreatePolicyVersion GetPolicyVersion
        DeletePolicyVersion ListPolicyVersions UpdateRoleDescription TagRole UntagRole TagPolicy UntagPolicy""",
    "lambda": """CreateFunction GetFunction DeleteFunction ListVersionsByFunction GetFunctionCodeSigningConfig AddPermission RemovePermission
        GetPolicy CreateAlias GetAlias UpdateAlias DeleteAlias UpdateFunctionCode GetFunctionConfiguration UpdateFunctionConfiguration
        PublishVersion TagResource UntagResource Invoke ListFunctions""",
    "logs": "CreateLogGroup DeleteLogGroup DescribeLogGroups PutRetentionPolicy ListTagsForResource TagResource UntagResource FilterLogEvents",
    "cloudwatch": "PutMetricAlarm DescribeAlarms DeleteAlarms ListTagsForResource TagResource UntagResource ListMetrics GetMetricStatistics",
    "acm": """ImportCertificate RequestCertificate DescribeCertificate GetCertificate ListCertificates DeleteCertificate
        ListTagsForCertificate AddTagsToCertificate RemoveTagsFromCertificate""",
    "wafv2": """CreateWebACL GetWebACL UpdateWebACL DeleteWebACL ListWebACLs CreateIPSet GetIPSet UpdateIPSet DeleteIPSet ListIPSets
        AssociateWebACL DisassociateWebACL GetWebACLForResource PutLoggingConfiguration GetLoggingConfiguration
        DeleteLoggingConfiguration ListTagsForResource TagResource UntagResource""",
}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """A cluster of its own, because some operations succeed without arguments."""
    with start_cluster(tmp_path_factory.mktemp("operations") / "dev.log") as running:
        yield running


def retrying_client(cluster, service):
    config = Config(retries={"mode": "standard", "total_max_attempts": 2}, parameter_validation=False, inject_host_prefix=False)
    return boto3.client(service, endpoint_url=cluster.endpoint, config=config)


def is_served(client, name):
    """Calls an operation with only the labels of its path. No such call may fail with an error that SDKs retry."""
    shape = client.meta.service_model.operation_model(name).input_shape
    members = shape.members.items() if shape else ()
    labels = {member: "x" if one.type_name == "string" else 1 for member, one in members if one.serialization.get("location") == "uri"}
    try:
        getattr(client, xform_name(name))(**labels)
    except ClientError as error:
        metadata = error.response["ResponseMetadata"]
        assert metadata["HTTPStatusCode"] < 500 and metadata["RetryAttempts"] == 0, error
        assert error.response["Error"]["Message"] and not error.response["Error"]["Code"].isdigit(), error
        return not error.response["Error"]["Message"].startswith(UNSUPPORTED)
    return True


def served_operations(client):
    return {name for name in client.meta.service_model.operation_names if is_served(client, name)}


def test_api_gateway_serves_all_but_the_listed_operations(cluster):
    client = retrying_client(cluster, "apigateway")
    expected = {name for name in client.meta.service_model.operation_names if not NOT_SERVED.search(name)}
    assert served_operations(client) == expected
    # Each call reached the handler of its own operation.
    assert handled_operations(cluster, "apigateway") == expected


def test_version_2_serves_all_but_portals(cluster):
    client = retrying_client(cluster, "apigatewayv2")
    not_served = re.compile("Portal|Product")
    assert served_operations(client) == {name for name in client.meta.service_model.operation_names if not not_served.search(name)}


@pytest.mark.parametrize("service", REQUIRED)
def test_other_services_serve_what_a_stack_needs_and_reject_the_rest(cluster, service):
    client = retrying_client(cluster, service)
    served = served_operations(client)
    assert set(REQUIRED[service].split()) <= served
    assert handled_operations(cluster, client.meta.service_model.signing_name) == served


@pytest.mark.parametrize(
    ("service", "operation"),
    [("s3", "ListBuckets"), ("sns", "ListTopics"), ("ec2", "DescribeVpcs"), ("sqs", "ListQueues"), ("route53", "ListHostedZones")],
)
def test_an_unsupported_service_returns_an_error_that_is_not_retried(cluster, service, operation):
    assert not is_served(retrying_client(cluster, service), operation)


def handled_operations(cluster, service):
    metrics = request(f"{cluster.endpoint}/metrics").body.decode()
    return set(re.findall(f'sluice_management_requests_total{{service="{service}",operation="(\\w+)"', metrics)) - {"other"}
