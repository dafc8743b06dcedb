"""Errors that clients of every wire protocol must be able to parse."""

import pytest
from harness import error_of, request

CREDENTIAL = "test/20260101/us-east-1/iam/aws4_request"
FORM = {
    "Content-Type": "application/x-www-form-urlencoded",
    "Authorization": f"AWS4-HMAC-SHA256 Credential={CREDENTIAL}, SignedHeaders=host, Signature=0",
}


@pytest.mark.parametrize(
    ("service", "operation", "code"),
    [
        ("iam", "list_groups", "InvalidAction"),
        ("sts", "get_session_token", "InvalidAction"),
        ("cloudformation", "list_stack_sets", "InvalidAction"),
        ("s3", "list_buckets", "InvalidAction"),
        ("ec2", "describe_vpcs", "InvalidAction"),
        ("route53", "list_hosted_zones", "InvalidAction"),
        ("dynamodb", "list_tables", "UnknownOperationException"),
        ("kms", "list_keys", "UnknownOperationException"),
        ("eks", "list_clusters", "UnknownOperationException"),
    ],
)
def test_an_unknown_operation_has_a_clear_error(cluster, service, operation, code):
    status, found, message = error_of(getattr(cluster.client(service), operation))
    assert (status, found) == (400, code)
    assert message.startswith("Sluice does not support this operation")


@pytest.mark.parametrize(
    ("body", "code"),
    [
        ("Version=2010-05-08", "MissingAction"),
        ("Action=GetRole&RoleName=a&RoleName=b", "MalformedInput"),
        ("Action=ListRoles&MaxItems=many", "MalformedInput"),
        ("Action=ListRoles&" + "a." * 1000 + "a=1", "MalformedInput"),
        ("Action=GetRole", "ValidationError"),
    ],
    ids=["no action", "repeated", "not a number", "deep", "missing member"],
)
def test_a_malformed_form_is_rejected(cluster, body, code):
    response = request(cluster.endpoint + "/", "POST", body, FORM)
    assert response.status == 400 and f"<Code>{code}</Code>".encode() in response.body
