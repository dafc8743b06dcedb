import json


def handler(event: dict[str, object], context: object) -> dict[str, object]:
    print("request for", event["path"])
    return {"statusCode": 200, "body": json.dumps({"message": "Hello"})}
