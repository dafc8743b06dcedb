"""Calls the API of sdk_support.py with the Python SDK. mypy reports an ignored error that does not occur."""

import json
import os
import typing
from dataclasses import replace
from unittest import TestCase

import pets_sdk as sdk
from pets_sdk.models import Awkward, Pet

settings, raises = json.loads(os.environ["SETTINGS"]), TestCase().assertRaises
aws = sdk.AwsCredentials(settings["id"], settings["secret"], settings["region"], settings["session"])
client = sdk.Client(api_key=settings["key"], token=lambda: "letmein", aws=aws, credentials={"X-Tenant": "acme", "sig": "a&b"})

pet: Pet = {"id": 7, "name": settings["awkward"], "kind": "dog", "parent": {"name": "Max"}, "toys": [{"label": "ball"}]}
unnamed: Pet = {}  # type: ignore[typeddict-item]
fish: Pet = {"name": "Nemo", "kind": "fish"}  # type: ignore[typeddict-item]
assert typing.get_args(typing.get_type_hints(Awkward)[settings["awkward"]]) == (settings["awkward"], "x")
assert client.add_pet(body=pet).data == pet
assert client.get_pet(id="a b", tag=["é&", True]).data["path"] == "/pets/a%20b?tag=%C3%A9%26&tag=true"
updated = client.update_pet(id=1, body={"name": "Rex"}).data
assert (updated["method"], updated["headers"]["authorization"], updated["body"]) == ("PATCH", "Bearer letmein", '{"name": "Rex"}')
assert client.feed_pet(id=1).data["body"] == ""
assert client.get_tenant().status == 200
assert not {"x-api-key", "authorization"} & set(client.ping().data["headers"])

photo = bytes(range(256))
assert client.put_photo(body=photo).body == photo
file = client.file_post(key="a b/é", body="text", extra_query={"a-b": "* +", "a": ["2", "1"]}).data
assert (file["path"].split("?")[0], file["body"]) == ("/files/a%20b/%C3%A9", "text")

with raises(sdk.NotFoundError) as missing:
    client.get_pet(id=1, x_status=404)
assert missing.exception.data["method"] == "GET"
with raises(sdk.ApiError) as redirect:
    client.get_pet(id=1, x_status=302)
assert redirect.exception.status == 302
raises(sdk.InvalidResponseError, client.add_pet, body=photo)
raises(ValueError, client.file_get, key="../pets/1")
wrong = sdk.Client(token="wrong", aws=replace(aws, secret_access_key="wrong"))
with raises(sdk.ForbiddenError) as forbidden:
    wrong.get_pet(id=1)
assert str(forbidden.exception) == "HTTP 403: Forbidden"
raises(sdk.UnauthorizedError, wrong.feed_pet, id=1)
raises(sdk.ForbiddenError, wrong.put_photo, body=photo)
