"""REST APIs and their tags."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import ACCOUNT, assert_sets_every_member, error_of
from openapi_files import deploy, members, patch, pets

POLICY = {
    "Version": "2012-10-17",
    "Statement": [{"Effect": "Allow", "Principal": "*", "Action": "execute-api:Invoke", "Resource": "execute-api:/*"}],
}


def test_a_new_api_has_the_defaults_of_aws(apigateway):
    created = apigateway.create_rest_api(name="defaults", binaryMediaTypes=[])
    assert created["ResponseMetadata"]["HTTPStatusCode"] == 201
    assert members(created, "id", "rootResourceId", "createdDate") == {
        "name": "defaults",
        "apiKeySource": "HEADER",
        "endpointConfiguration": {"types": ["EDGE"], "ipAddressType": "ipv4"},
        "disableExecuteApiEndpoint": False,
        "securityPolicy": "TLS_1_0",
        "apiStatus": "AVAILABLE",
    }
    assert members(apigateway.get_rest_api(restApiId=created["id"])) == {**members(created), "tags": {}}
    assert [model["name"] for model in apigateway.get_models(restApiId=created["id"])["items"]] == ["Empty", "Error"]


def test_every_member_round_trips(apigateway):
    arguments = {
        "name": "everything",
        "description": "All members",
        "version": "v1",
        "binaryMediaTypes": ["image/png", "*/*"],
        "minimumCompressionSize": 0,
        "apiKeySource": "AUTHORIZER",
        "endpointConfiguration": {"types": ["PRIVATE"], "ipAddressType": "dualstack", "vpcEndpointIds": ["vpce-1"]},
        "policy": json.dumps(POLICY, indent=2),
        "tags": {"team": "pets"},
        "disableExecuteApiEndpoint": True,
        "securityPolicy": "SecurityPolicy_TLS13_1_3_2025_09",
        "endpointAccessMode": "STRICT",
    }
    assert_sets_every_member(apigateway, "CreateRestApi", arguments, omitted=["cloneFrom"])
    read = apigateway.get_rest_api(restApiId=apigateway.create_rest_api(**arguments)["id"])
    assert read["policy"].startswith(r"{\"Version\":\"2012-10-17\",") and r"execute-api:\/*" in read["policy"]
    assert json.loads(json.loads(f'"{read["policy"]}"')) == POLICY
    assert members(read, "id", "rootResourceId", "createdDate", "apiStatus", "policy") == members(arguments, "policy")


@pytest.mark.parametrize(
    ("arguments", "code", "message"),
    [
        ({"description": ""}, "BadRequestException", "Description cannot be an empty string"),
        ({"minimumCompressionSize": -1}, "BadRequestException", "Invalid minimum compression size, must be between"),
        ({"policy": "{"}, "BadRequestException", "Invalid policy document."),
        ({"apiKeySource": "COOKIE"}, "ValidationException", "1 validation error detected: Value 'COOKIE'"),
        ({"endpointConfiguration": {"types": []}}, "BadRequestException", "REGIONAL Configuration and EDGE"),
        ({"endpointConfiguration": {"types": ["EDGE", "REGIONAL"]}}, "BadRequestException", "Cannot create an api"),
        ({"endpointConfiguration": {"types": ["X"], "ipAddressType": "y"}}, "ValidationException", "2 validation"),
        ({"description": "", "endpointConfiguration": {"types": ["X"]}}, "ValidationException", "1 validation error detected: Value '[X]'"),
        ({"apiKeySource": "X", "endpointConfiguration": {"ipAddressType": "y"}}, "ValidationException", "2 validation"),
        (
            {"endpointConfiguration": {"types": ["PRIVATE"], "ipAddressType": "ipv4"}},
            "BadRequestException",
            "Only dualstack",
        ),
        ({"tags": {"aws:owner": "x"}}, "BadRequestException", 'tags["aws:owner"]: '),
    ],
)
def test_an_invalid_api_is_rejected(apigateway, arguments, code, message):
    status, actual_code, actual_message = error_of(apigateway.create_rest_api, name="invalid", **arguments)
    assert (status, actual_code) == (400, code)
    assert actual_message.startswith(message)


def test_apis_with_one_name_are_listed_in_pages_and_deleted(apigateway):
    ids = {apigateway.create_rest_api(name="twin")["id"] for _ in range(3)}
    pages = list(apigateway.get_paginator("get_rest_apis").paginate(PaginationConfig={"PageSize": 2}))
    assert len(pages) > 1
    assert {api["id"] for page in pages for api in page["items"] if api["name"] == "twin"} == ids
    for api_id in ids:
        assert apigateway.delete_rest_api(restApiId=api_id)["ResponseMetadata"]["HTTPStatusCode"] == 202
        missing = (404, "NotFoundException", f"Invalid API identifier specified {ACCOUNT}:{api_id}")
        for operation in [apigateway.get_rest_api, apigateway.update_rest_api, apigateway.delete_rest_api]:
            assert error_of(operation, restApiId=api_id) == missing


def test_every_patch_path(apigateway, api):
    def update(*operations):
        return apigateway.update_rest_api(restApiId=api["id"], patchOperations=patch(*operations))

    updated = update(
        ("replace", "/name", "renamed"),
        ("replace", "/description", "text"),
        ("replace", "/version", "2"),
        ("replace", "/apiKeySource", "AUTHORIZER"),
        ("replace", "/disableExecuteApiEndpoint", "true"),
        ("replace", "/minimumCompressionSize", "10"),
        ("replace", "/policy", "{}"),
        ("replace", "/securityPolicy", "TLS_1_2"),
        ("replace", "/endpointAccessMode", "BASIC"),
        ("add", "/binaryMediaTypes/image~1png"),
        ("add", "/binaryMediaTypes/-", "ignored"),
        ("replace", "/binaryMediaTypes/image~1png", "image/gif"),
        ("replace", "/endpointConfiguration/types/EDGE", "PRIVATE"),
        ("add", "/endpointConfiguration/vpcEndpointIds", "vpce-1"),
    )
    assert members(updated, "id", "rootResourceId", "createdDate", "apiStatus") == {
        "name": "renamed",
        "description": "text",
        "version": "2",
        "apiKeySource": "AUTHORIZER",
        "disableExecuteApiEndpoint": True,
        "minimumCompressionSize": 10,
        "policy": "{}",
        "securityPolicy": "TLS_1_2",
        "endpointAccessMode": "BASIC",
        "binaryMediaTypes": ["-", "image/gif"],
        "endpointConfiguration": {"types": ["PRIVATE"], "ipAddressType": "dualstack", "vpcEndpointIds": ["vpce-1"]},
        "tags": {},
    }
    cleared = update(
        ("remove", "/description"),
        ("replace", "/minimumCompressionSize"),
        ("replace", "/policy", ""),
        ("remove", "/binaryMediaTypes/-"),
        ("remove", "/binaryMediaTypes/image~1gif"),
        ("remove", "/endpointConfiguration/vpcEndpointIds", "vpce-1"),
        ("replace", "/endpointConfiguration/types/0", "REGIONAL"),
        ("replace", "/endpointConfiguration/ipAddressType", "ipv4"),
    )
    assert not {"description", "minimumCompressionSize", "policy", "binaryMediaTypes"} & set(cleared)
    assert cleared["endpointConfiguration"] == {"types": ["REGIONAL"], "ipAddressType": "ipv4"}


@pytest.mark.parametrize(
    ("operation", "message"),
    [
        (("add", "/binaryMediaTypes", "image/png"), "Invalid patch path /binaryMediaTypes"),
        (("add", "/minimumCompressionSize", "1"), "Invalid patch operation specified. Must be one of: [replace]"),
        (("replace", "/minimumCompressionSize", "x"), "Invalid minimum compression size"),
        (("replace", "/endpointConfiguration/types/0", "x"), "Invalid EndpointTypes specified."),
        (("replace", "/endpointConfiguration/ipAddressType", "x"), "ipAddressType must be either ipv4 or dualstack."),
    ],
)
def test_an_invalid_patch_changes_nothing(apigateway, api, operation, message):
    operations = patch(("replace", "/name", "renamed"), operation)
    assert error_of(apigateway.update_rest_api, restApiId=api["id"], patchOperations=operations)[2].startswith(message)
    assert apigateway.get_rest_api(restApiId=api["id"])["name"] == api["name"]


def test_an_unenforceable_security_policy_prevents_deployment(apigateway):
    path, unenforceable, enforceable = "/securityPolicy", "SecurityPolicy_TLS13_1_3_FIPS_2025_09", "SecurityPolicy_TLS13_1_3_2025_09"
    api_id = apigateway.import_rest_api(body=json.dumps(pets()))["id"]
    apigateway.update_rest_api(restApiId=api_id, patchOperations=patch(("replace", path, unenforceable)))
    status, _, message = error_of(apigateway.create_deployment, restApiId=api_id)
    assert status == 400 and path[1:] in message and unenforceable in message
    apigateway.update_rest_api(restApiId=api_id, patchOperations=patch(("replace", path, enforceable)))
    deploy(apigateway, api_id)


def test_a_clone_has_the_contents_but_not_the_settings_of_its_source(apigateway):
    source = apigateway.import_rest_api(body=json.dumps(pets()))["id"]
    clone = apigateway.create_rest_api(name="clone", cloneFrom=source, tags={"copy": "yes"})
    apigateway.delete_rest_api(restApiId=source)
    assert (clone["name"], clone["tags"], clone.get("description")) == ("clone", {"copy": "yes"}, None)
    resources = {item["path"]: item for item in apigateway.get_resources(restApiId=clone["id"])["items"]}
    assert resources["/"]["id"] == resources["/pets"]["parentId"] == clone["rootResourceId"]
    assert f"/restapis/{clone['id']}/models/Pet" in apigateway.get_model(restApiId=clone["id"], modelName="Pets")["schema"]
    deploy(apigateway, clone["id"])
    missing = error_of(apigateway.create_rest_api, name="clone", cloneFrom=source)
    assert missing == (404, "NotFoundException", f"Invalid API identifier specified {ACCOUNT}:{source}")


def test_deleting_an_api_removes_its_stages_from_usage_plans(apigateway):
    ids = [deploy(apigateway, apigateway.import_rest_api(body=json.dumps(pets()))["id"]) for _ in range(2)]
    stages = [{"apiId": api_id, "stage": "prod"} for api_id in ids]
    plan = apigateway.create_usage_plan(name="shared", apiStages=stages)
    apigateway.delete_rest_api(restApiId=ids[0])
    assert apigateway.get_usage_plan(usagePlanId=plan["id"])["apiStages"] == stages[1:]


def test_every_kind_of_resource_can_be_tagged(apigateway):
    api_id = deploy(apigateway, apigateway.import_rest_api(body=json.dumps(pets()))["id"])
    key = apigateway.create_api_key(name="tagged")
    balancer = f"arn:aws:elasticloadbalancing:us-east-1:{ACCOUNT}:loadbalancer/net/pets/1"
    for path in [
        f"/restapis/{api_id}",
        f"/restapis/{api_id}/stages/prod",
        f"/apikeys/{key['id']}",
        f"/usageplans/{apigateway.create_usage_plan(name='tagged')['id']}",
        f"/vpclinks/{apigateway.create_vpc_link(name='tagged', targetArns=[balancer])['id']}",
    ]:
        arn = f"arn:aws:apigateway:us-east-1::{path}"
        assert apigateway.get_tags(resourceArn=arn)["tags"] == {}
        apigateway.tag_resource(resourceArn=arn, tags={"a": "1", "b": "2", "c d": ""})
        apigateway.tag_resource(resourceArn=arn, tags={"a": "3"})
        apigateway.untag_resource(resourceArn=arn, tagKeys=["b", "c d", "absent"])
        assert apigateway.get_tags(resourceArn=arn)["tags"] == {"a": "3"}
        assert error_of(apigateway.get_tags, resourceArn=f"{arn}x")[:2] == (404, "NotFoundException")
    assert apigateway.get_api_key(apiKey=key["id"], includeValue=True)["value"] == key["value"]
    assert error_of(apigateway.get_tags, resourceArn="arn:aws:s3:::bucket")[:2] == (400, "BadRequestException")


def test_parallel_changes_of_one_api_are_all_applied(apigateway, api):
    def change(number):
        arn = f"arn:aws:apigateway:us-east-1::/restapis/{api['id']}"
        apigateway.tag_resource(resourceArn=arn, tags={str(number): "x"})
        apigateway.create_request_validator(restApiId=api["id"], name=str(number))
        apigateway.put_gateway_response(restApiId=api["id"], responseType="THROTTLED", statusCode="429")
        location = {"type": "MODEL", "name": str(number)}
        apigateway.create_documentation_part(restApiId=api["id"], location=location, properties="{}")

    with ThreadPoolExecutor(10) as pool:
        list(pool.map(change, range(10)))
    assert len(apigateway.get_rest_api(restApiId=api["id"])["tags"]) == 10
    assert len(apigateway.get_request_validators(restApiId=api["id"])["items"]) == 10
    assert len(apigateway.get_documentation_parts(restApiId=api["id"])["items"]) == 10
