"""Stores and returns notes. The region, the keys and DynamoDB's address come from the environment, as on Lambda."""

import os
from typing import Any

import boto3  # type: ignore[import-not-found, import-untyped, unused-ignore]

table = boto3.resource("dynamodb").Table(os.environ["TABLE"])


def handler(event: dict[str, Any], _context: object) -> dict[str, Any]:
    key = {"id": event["pathParameters"]["id"]}
    if event["requestContext"]["http"]["method"] == "PUT":
        table.put_item(Item={**key, "text": event.get("body", "")})
        return {"statusCode": 204}
    note = table.get_item(Key=key).get("Item")
    return {"statusCode": 200, "body": note["text"]} if note else {"statusCode": 404}
