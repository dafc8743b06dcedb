"""Policy statements, and checks of denied management calls."""

import json

from harness import ACCOUNT, error_of
from lambda_support import unique

ALLOW_ALL = {"Effect": "Allow", "Action": "*", "Resource": "*"}
TRUST = json.dumps(
    {
        "Version": "2012-10-17",
        "Statement": [{"Effect": "Allow", "Principal": {"AWS": "*"}, "Action": "sts:AssumeRole"}],
    }
)
ARN = "arn:aws:apigateway:eu-west-1::"
ROLE = f"arn:aws:iam::{ACCOUNT}:role/"
FUNCTION = f"arn:aws:lambda:us-east-1:{ACCOUNT}:function:orders"


def denial(operation, **arguments):
    """Returns the message of a call that must be denied."""
    status, code, message = error_of(operation, **arguments)
    assert status in (400, 403) and code in ("AccessDenied", "AccessDeniedException"), (status, code, message)
    return message


def allow(action, resource="*"):
    return {"Effect": "Allow", "Action": action, "Resource": resource}


def deny(action, resource="*"):
    return {"Effect": "Deny", "Action": action, "Resource": resource}


def replace(path, value):
    return {"patchOperations": [{"op": "replace", "path": path, "value": value}]}


def clients(nodes, *statements):
    """Returns clients of both API versions for a new deployer with these policy statements."""
    key = nodes.create_user(unique("user"), "deployer", statements)
    return nodes.client("apigateway", key), nodes.client("apigatewayv2", key)


def assert_denied(text, *calls):
    for operation, arguments in calls:
        assert text in denial(operation, **arguments), (operation, arguments)


def statement(effect, path, principal="*", **elements):
    return {"Effect": effect, "Principal": {"AWS": principal}, "Action": "*", "Resource": f"execute-api:/*/GET/{path}", **elements}
