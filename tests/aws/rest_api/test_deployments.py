"""Deployments, VPC links and the account. No test waits after a change: the response implies that it is served."""

from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection

import pytest
from deployed import (
    add_route,
    backend,
    bad_request,
    function_uri,
    members,
    not_found,
    patch,
)
from harness import ACCOUNT, assert_sets_every_member, error_of, start_cluster

ROLE = f"arn:aws:iam::{ACCOUNT}:role/gateway"
BALANCER = f"arn:aws:elasticloadbalancing:us-east-1:{ACCOUNT}:loadbalancer/net/orders/50dc6c495c0c9188"
POST = {"integrationHttpMethod": "POST"}
GET = {"type": "HTTP_PROXY", "integrationHttpMethod": "GET"}
ALLOW = {
    "principalId": "user",
    "policyDocument": {
        "Version": "2012-10-17",
        "Statement": [{"Effect": "Allow", "Action": "execute-api:Invoke", "Resource": "*"}],
    },
}


def test_a_deployment_without_a_stage_stays_until_it_is_deleted(apigateway, api):
    add_route(apigateway, api, "pets", apiKeyRequired=True)
    first = apigateway.create_deployment(restApiId=api["id"], description="first", stageName="")
    add_route(apigateway, api, "later")
    second = apigateway.create_deployment(restApiId=api["id"])
    ids = {"restApiId": api["id"], "deploymentId": first["id"]}
    assert apigateway.get_stages(restApiId=api["id"])["item"] == []
    assert members(apigateway.get_deployment(**ids)) == {"id": first["id"], "description": "first"}
    summary = apigateway.get_deployment(**ids, embed=["apisummary"])["apiSummary"]
    assert summary == {"/pets": {"GET": {"authorizationType": "NONE", "apiKeyRequired": True}}}
    pages = apigateway.get_paginator("get_deployments").paginate(restApiId=api["id"], PaginationConfig={"PageSize": 1})
    assert [[item["id"] for item in page["items"]] for page in pages] == [[second["id"]], [first["id"]]]

    updated = apigateway.update_deployment(**ids, patchOperations=[patch("replace", "/description", "new")])
    assert (updated["description"], updated["createdDate"]) == ("new", first["createdDate"])
    assert error_of(apigateway.update_deployment, **ids, patchOperations=[patch("replace", "/id", "x")])[0] == 400

    apigateway.create_stage(**ids, stageName="prod")
    in_use = bad_request("Active stages pointing to this deployment must be moved or deleted")
    assert error_of(apigateway.delete_deployment, **ids) == in_use
    apigateway.delete_stage(restApiId=api["id"], stageName="prod")
    apigateway.delete_deployment(**ids)
    assert error_of(apigateway.get_deployment, **ids) == not_found("Invalid Deployment identifier specified")


def test_a_deployment_creates_and_updates_its_stage(cluster, apigateway, api):
    add_route(apigateway, api, "pets")
    ids = {"restApiId": api["id"], "stageName": "prod"}
    first = apigateway.create_deployment(**ids, variables={"v": "main", "other": "1"})
    assert cluster.invoke(api["id"], "/prod/pets").body == b"v=main"
    canary = {"percentTraffic": 100.0, "stageVariableOverrides": {"v": "canary"}, "useStageCache": True}
    settings = {"cacheClusterEnabled": True, "cacheClusterSize": "1.6", "tracingEnabled": True}
    arguments = ids | settings | {"canarySettings": canary, "variables": {"other": "2"}}
    arguments |= {"description": "second", "stageDescription": "live"}
    assert_sets_every_member(apigateway, "CreateDeployment", arguments)
    second = apigateway.create_deployment(**arguments)
    assert members(apigateway.get_stage(**ids)) == settings | {
        "stageName": "prod",
        "deploymentId": first["id"],
        "description": "live",
        "cacheClusterStatus": "AVAILABLE",
        "methodSettings": {},
        "variables": {"v": "main", "other": "2"},
        "canarySettings": canary | {"deploymentId": second["id"]},
    }
    assert cluster.invoke(api["id"], "/prod/pets").body == b"v=canary"
    assert "Non canary deployment not supported on stage prod" in error_of(apigateway.create_deployment, **ids)[2]


def test_a_rejected_deployment_changes_nothing(apigateway, api):
    def rejection(**arguments):
        return error_of(apigateway.create_deployment, restApiId=api["id"], **arguments)

    assert error_of(apigateway.create_deployment, restApiId="missing")[0] == 404
    assert rejection() == bad_request("The REST API doesn't contain any methods")
    ids = {"restApiId": api["id"], "resourceId": api["rootResourceId"], "httpMethod": "GET"}
    apigateway.put_method(**ids, authorizationType="NONE")
    assert rejection(stageName="prod") == bad_request("No integration defined for method")
    apigateway.put_integration(**ids, type="MOCK")
    assert rejection(stageName="a b") == bad_request("Stage name only allows a-zA-Z0-9_")
    assert "variables" in rejection(stageName="prod", variables={"a-b": "1"})[2]
    assert rejection(stageName="prod", cacheClusterSize="2")[1] == "ValidationException"
    assert rejection(canarySettings={"percentTraffic": 5})[2].endswith("Provided value is null")
    assert "Stage prod must already be created" in rejection(stageName="prod", canarySettings={"percentTraffic": 5})[2]
    assert apigateway.get_deployments(restApiId=api["id"])["items"] == []


def test_parallel_deployments_to_a_new_stage_all_succeed(apigateway, api):
    add_route(apigateway, api, "pets")
    with ThreadPoolExecutor(8) as pool:
        made = list(pool.map(lambda _: apigateway.create_deployment(restApiId=api["id"], stageName="prod"), range(8)))
    listed = apigateway.get_deployments(restApiId=api["id"])["items"]
    assert sorted(item["id"] for item in listed) == sorted(item["id"] for item in made)


@pytest.mark.parametrize(
    "integration",
    [
        {"type": "AWS_PROXY", "uri": function_uri("absent"), **POST},
        {"type": "AWS", "uri": "arn:aws:apigateway:us-east-1:sqs:path/1/queue", "credentials": ROLE, **POST},
        {"uri": "http://127.0.0.1:1/", "connectionType": "VPC_LINK", "connectionId": "absent", **GET},
        {"uri": "http://${stageVariables.absent}/", **GET},
        {"type": "AWS_PROXY", "uri": function_uri("absent"), "integrationHttpMethod": "GET"},
    ],
    ids=["function", "credential", "link", "variable", "invalid"],
)
def test_an_integration_that_cannot_run_fails_only_its_method(cluster, apigateway, api, integration):
    add_route(apigateway, api, "good")
    add_route(apigateway, api, "bad", integration)
    apigateway.create_deployment(restApiId=api["id"], stageName="prod")
    apigateway.update_stage(restApiId=api["id"], stageName="prod", patchOperations=[patch("replace", "/description", "x")])
    assert cluster.invoke(api["id"], "/prod/good").status == 200
    assert cluster.invoke(api["id"], "/prod/bad").status == 500
    with pytest.raises(AssertionError, match="methodIntegration"):
        cluster.cli("api", "deploy", api["id"], "--stage", "strict")


def test_caller_credentials_are_refused_at_deployment(apigateway, api):
    uri = "arn:aws:apigateway:us-east-1:sqs:path/1/queue"
    integration = {"type": "AWS", "uri": uri, "credentials": "arn:aws:iam::*:user/*", **POST}
    add_route(apigateway, api, "queue", integration, authorizationType="AWS_IAM")
    status, _, message = error_of(apigateway.create_deployment, restApiId=api["id"], stageName="prod")
    assert status == 400 and "credentials" in message


def add_protected_route(apigateway, api, function, integration=None):
    authorizer = apigateway.create_authorizer(
        restApiId=api["id"],
        name="token",
        type="TOKEN",
        authorizerUri=function_uri(function),
        authorizerCredentials=ROLE,
        identitySource="method.request.header.Authorization",
    )
    add_route(apigateway, api, "pets", integration, authorizationType="CUSTOM", authorizerId=authorizer["id"])


def test_the_authorizer_cache_is_flushed_and_a_missing_authorizer_fails_closed(cluster, apigateway, api, request):
    # Each worker thread has its own cache, so all requests use one connection.
    connection = HTTPConnection(cluster.gateway.removeprefix("http://"), timeout=60)
    request.addfinalizer(connection.close)

    def status():
        headers = {"Host": f"{api['id']}.execute-api.localhost", "Authorization": "token"}
        connection.request("GET", "/prod/pets", headers=headers)
        response = connection.getresponse()
        response.read()
        return response.status

    ids = {"restApiId": api["id"], "stageName": "prod"}
    add_protected_route(apigateway, api, "flushed")
    apigateway.create_deployment(**ids)
    assert status() == 500
    with backend(ALLOW) as function:
        cluster.cli("function", "create", "flushed", "--endpoint", f"http://{function.address}")
        apigateway.flush_stage_cache(**ids)
        assert (status(), status(), len(function.paths)) == (200, 200, 1)
        apigateway.update_stage(**ids, patchOperations=[patch("replace", "/description", "x")])
        assert (status(), len(function.paths)) == (200, 1)
        for calls in (2, 3):
            apigateway.flush_stage_authorizers_cache(**ids)
            assert (status(), status(), len(function.paths)) == (200, 200, calls)
        cluster.cli("function", "delete", "flushed", "--yes")
        apigateway.flush_stage_cache(**ids)
        assert status() == 500


def test_a_role_as_credentials_invokes_local_functions(cluster, apigateway, api, tmp_path):
    source = f"exports.handler = async (event) => event.methodArn ? {ALLOW} : {{statusCode: 200, body: 'local'}};"
    (tmp_path / "index.js").write_text(source)
    runtime = ("--runtime", "nodejs20.x", "--handler", "index.handler")
    cluster.cli("function", "create", "with-role", "--directory", str(tmp_path), *runtime)
    integration = {"type": "AWS_PROXY", "uri": function_uri("with-role"), "credentials": ROLE, **POST}
    add_protected_route(apigateway, api, "with-role", integration)
    apigateway.create_deployment(restApiId=api["id"], stageName="prod")
    assert cluster.invoke(api["id"], "/prod/pets", headers={"Authorization": "token"}).body == b"local"


def test_a_link_to_a_load_balancer_serves_once_it_has_backends(cluster, apigateway, api):
    arguments = {"name": "orders", "description": "d", "targetArns": [BALANCER], "tags": {"team": "a"}}
    assert_sets_every_member(apigateway, "CreateVpcLink", arguments)
    link = apigateway.create_vpc_link(**arguments)
    assert members(link) == arguments | {"id": link["id"], "status": "PENDING"}
    assert f"sluice vpc-link map {BALANCER}" in apigateway.get_vpc_link(vpcLinkId=link["id"])["statusMessage"]
    with backend({}) as server:
        through_link = {"connectionType": "VPC_LINK", "connectionId": link["id"]}
        add_route(apigateway, api, "pets", {"uri": f"http://{server.address}/", **through_link, **GET})
        ids = {"restApiId": api["id"], "stageName": "prod"}
        apigateway.create_deployment(**ids)
        assert (cluster.invoke(api["id"], "/prod/pets").status, server.paths) == (500, [])
        with pytest.raises(AssertionError, match="is not mapped to any backend"):
            cluster.cli("api", "deploy", api["id"], "--stage", "strict")
        cluster.cli("vpc-link", "set", link["id"], "--target", server.address)
        renames = [patch("replace", "/name", "new"), patch("replace", "/description", "e")]
        updated = members(apigateway.update_vpc_link(vpcLinkId=link["id"], patchOperations=renames))
        ready = {"status": "AVAILABLE", "statusMessage": "Your vpc link is ready for use"}
        assert updated == members(link) | ready | {"name": "new", "description": "e"}
        assert updated in apigateway.get_vpc_links(limit=500)["items"]
        apigateway.flush_stage_cache(**ids)
        assert cluster.invoke(api["id"], "/prod/pets").status == 200
        apigateway.delete_vpc_link(vpcLinkId=link["id"])
        assert cluster.invoke(api["id"], "/prod/pets").status == 500
    assert error_of(apigateway.get_vpc_link, vpcLinkId=link["id"]) == not_found("Invalid Vpc Link identifier specified")


def test_link_targets_are_arns_or_addresses(apigateway):
    assert apigateway.create_vpc_link(name="direct", targetArns=["127.0.0.1:1"])["targetArns"] == ["127.0.0.1:1"]
    assert error_of(apigateway.create_vpc_link, name="", targetArns=[BALANCER]) == bad_request("Name cannot be empty")
    malformed = bad_request("Invalid ARN. ARN is not well formed nlb")
    assert error_of(apigateway.create_vpc_link, name="a", targetArns=["nlb"]) == malformed


def test_the_account_stores_a_role_until_terraform_resets_it(apigateway):
    def update(*operations):
        return members(apigateway.update_account(patchOperations=list(operations)))

    initial = {
        "throttleSettings": {"burstLimit": 5000, "rateLimit": 10000.0},
        "features": ["UsagePlans"],
        "apiKeyVersion": "4",
    }
    for reset in (patch("replace", "/cloudwatchRoleArn"), patch("replace", "/cloudwatchRoleArn", "")):
        update(patch("replace", "/cloudwatchRoleArn", ROLE), patch("add", "/features", "UsagePlans"))
        assert members(apigateway.get_account()) == initial | {"cloudwatchRoleArn": ROLE}
        assert update(reset) == initial
    for wrong in (("replace", "/cloudwatchRoleArn", "role"), ("remove", "/features", "UsagePlans"), ("add", "/x", "1")):
        assert error_of(apigateway.update_account, patchOperations=[patch(*wrong)])[:2] == (400, "BadRequestException")


def test_deployments_of_one_second_stay_in_order_after_updates_and_restores(tmp_path):
    with start_cluster(tmp_path / "dev.log") as cluster:
        apigateway = cluster.client("apigateway")
        api = apigateway.create_rest_api(name="ordered")
        add_route(apigateway, api, "pets")
        oldest_first = [apigateway.create_deployment(restApiId=api["id"])["id"] for _ in range(10)]

        def assert_order():
            assert [one["id"] for one in cluster.cli("deployment", "list", "ordered")["items"]] == oldest_first[::-1]

        for deployment in oldest_first[::-2]:
            operations = [{"op": "replace", "path": "/description", "value": "edited"}]
            apigateway.update_deployment(restApiId=api["id"], deploymentId=deployment, patchOperations=operations)
        assert_order()
        for name in ("first.backup", "second.backup"):
            cluster.cli("cluster", "backup", tmp_path / name)
            cluster.cli("cluster", "restore", tmp_path / name, "--yes")
            assert_order()
