"""Passes each order in a batch to the billing function, and reports those that failed so that the queue repeats only them."""

import json
import os
from typing import Any

import boto3  # type: ignore[import-not-found, import-untyped, unused-ignore]

functions = boto3.client("lambda")


def handler(event: dict[str, Any], _context: object) -> dict[str, Any]:
    failures = []
    for record in event["Records"]:
        response = functions.invoke(FunctionName=os.environ["BILLING_FUNCTION"], Payload=json.dumps({"order": record["body"]}))
        if "FunctionError" in response:
            failures.append({"itemIdentifier": record["messageId"]})
    return {"batchItemFailures": failures}
