"""apigatewayv2: APIs, quick create, CORS, VPC links, tags, and the separation from version 1."""

import datetime
import http.server
import threading

import pytest
from harness import (
    assert_sets_every_member,
    error_of,
    eventually,
    request,
    start_cluster,
)

FUNCTION = "arn:aws:lambda:us-east-1:000000000000:function:missing"
ROLE = "arn:aws:iam::000000000000:role/invoker"
ARN = "arn:aws:apigateway:us-east-1::"
CORS = {
    "AllowCredentials": True,
    "AllowHeaders": ["x-a"],
    "AllowMethods": ["GET"],
    "AllowOrigins": ["https://example.com"],
    "ExposeHeaders": ["x-b"],
    "MaxAge": 5,
}


class EchoPath(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", str(len(self.path)))
        self.end_headers()
        self.wfile.write(self.path.encode())

    def log_message(self, *_):
        pass


@pytest.fixture(scope="module")
def backend():
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), EchoPath) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.fixture(scope="module")
def v2(cluster):
    return cluster.client("apigatewayv2")


def test_an_api_has_aws_defaults(v2):
    api = v2.create_api(Name="defaults", ProtocolType="HTTP")
    assert api["ResponseMetadata"]["HTTPStatusCode"] == 201
    assert abs(api["CreatedDate"] - datetime.datetime.now(datetime.UTC)) < datetime.timedelta(minutes=5)
    assert api["RouteSelectionExpression"] == "$request.method $request.path"
    assert api["ApiKeySelectionExpression"] == "$request.header.x-api-key"
    assert (api["DisableExecuteApiEndpoint"], api["IpAddressType"], api["Tags"]) == (False, "ipv4", {})
    assert "CorsConfiguration" not in api


def test_every_member_of_an_api_is_returned_and_updates_merge(v2):
    members = {
        "Name": "members",
        "ProtocolType": "HTTP",
        "Description": "text",
        "Version": "7",
        "ApiKeySelectionExpression": "$context.authorizer.usageIdentifierKey",
        "RouteSelectionExpression": "${request.method} ${request.path}",
        "CorsConfiguration": CORS,
        "DisableSchemaValidation": True,
        "DisableExecuteApiEndpoint": True,
        "IpAddressType": "dualstack",
        "Tags": {"team": "a"},
    }
    assert_sets_every_member(v2, "CreateApi", members, omitted=["Target", "RouteKey", "CredentialsArn"])
    api_id = v2.create_api(**members)["ApiId"]
    assert v2.get_api(ApiId=api_id).items() >= members.items()
    changes = {"Name": "renamed", "Description": "", "CorsConfiguration": {"MaxAge": 0}}
    assert v2.update_api(ApiId=api_id, **changes).items() >= (members | changes).items()
    v2.delete_cors_configuration(ApiId=api_id)
    assert "CorsConfiguration" not in v2.get_api(ApiId=api_id)
    assert "CorsConfiguration" not in v2.update_api(ApiId=api_id, CorsConfiguration={})
    v2.delete_api(ApiId=api_id)
    assert error_of(v2.get_api, ApiId=api_id) == (404, "NotFoundException", f"Invalid API identifier specified {api_id}")


def test_invalid_apis_are_rejected(v2):
    message = "Invalid protocol specified. Must be one of [HTTP, WEBSOCKET]"
    assert error_of(v2.create_api, Name="invalid", ProtocolType="REST") == (400, "BadRequestException", message)
    socket = {"ProtocolType": "WEBSOCKET", "RouteSelectionExpression": "$request.body.action"}
    for members, expected in [
        ({"ProtocolType": "WEBSOCKET"}, "route selection expression"),
        (socket | {"CorsConfiguration": CORS}, "corsConfiguration"),
        (socket | {"Target": FUNCTION}, "only for HTTP APIs"),
        ({"ProtocolType": "HTTP", "RouteKey": "GET /"}, "require a target"),
        ({"ProtocolType": "HTTP", "Target": "backend"}, "must be a URL"),
        ({"ProtocolType": "HTTP", "Target": FUNCTION, "RouteKey": "nonsense"}, "route key"),
    ]:
        status, _, message = error_of(v2.create_api, Name="invalid", **members)
        assert status == 400 and expected in message, message
    assert "invalid" not in [api["Name"] for api in v2.get_apis()["Items"]]


def test_quick_create_serves_requests_at_the_endpoint_at_once(v2, backend):
    api = v2.create_api(Name="quick", ProtocolType="HTTP", Target=backend)
    assert request(api["ApiEndpoint"] + "/pets/7").body == b"/pets/7"
    v2.update_api(ApiId=api["ApiId"], RouteKey="GET /one", Target=backend + "/moved")
    assert request(api["ApiEndpoint"] + "/one").body == b"/moved"
    assert request(api["ApiEndpoint"] + "/pets/7").status == 404


def test_managed_documents_can_be_updated_but_not_deleted(v2):
    api = {"ApiId": v2.create_api(Name="managed", ProtocolType="HTTP", Target=FUNCTION, CredentialsArn=ROLE)["ApiId"]}
    [route], [integration], [stage] = (get(**api)["Items"] for get in (v2.get_routes, v2.get_integrations, v2.get_stages))
    assert all(item["ApiGatewayManaged"] for item in (route, integration, stage))
    assert (route["RouteKey"], route["Target"]) == ("$default", f"integrations/{integration['IntegrationId']}")
    expected = {"IntegrationType": "AWS_PROXY", "IntegrationMethod": "POST", "PayloadFormatVersion": "2.0"}
    assert integration.items() >= (expected | {"CredentialsArn": ROLE, "TimeoutInMillis": 30000}).items()
    assert (stage["StageName"], stage["AutoDeploy"]) == ("$default", True)
    assert v2.get_deployment(**api, DeploymentId=stage["DeploymentId"])["AutoDeployed"]

    route_id, integration_id = {"RouteId": route["RouteId"]}, {"IntegrationId": integration["IntegrationId"]}
    for operation, members in [
        (v2.update_route, route_id | {"RouteKey": "GET /"}),
        (v2.delete_route, route_id),
        (v2.delete_integration, integration_id),
        (v2.delete_stage, {"StageName": "$default"}),
    ]:
        status, _, message = error_of(operation, **api, **members)
        assert status == 400 and "managed by API Gateway" in message
    assert v2.update_integration(**api, **integration_id, TimeoutInMillis=100)["ApiGatewayManaged"]
    v2.update_api(**api, CredentialsArn="")
    assert "CredentialsArn" not in v2.get_integration(**api, **integration_id)
    v2.delete_api(**api)


def test_vpc_links_and_tags(v2):
    members = {"Name": "link", "SubnetIds": ["subnet-1"], "SecurityGroupIds": ["sg-1"], "Tags": {"a": "1"}}
    assert_sets_every_member(v2, "CreateVpcLink", members)
    link_id = v2.create_vpc_link(**members)["VpcLinkId"]
    expected = members | {"Name": "renamed", "VpcLinkStatus": "AVAILABLE", "VpcLinkVersion": "V2"}
    assert v2.update_vpc_link(VpcLinkId=link_id, Name="renamed").items() >= expected.items()
    api_id = v2.create_api(Name="tagged", ProtocolType="HTTP", Tags={"a": "1"})["ApiId"]
    v2.create_stage(ApiId=api_id, StageName="$default", Tags={"a": "1"})
    for path in [f"/vpclinks/{link_id}", f"/apis/{api_id}", f"/apis/{api_id}/stages/$default"]:
        v2.tag_resource(ResourceArn=ARN + path, Tags={"b": "2", "c": "3"})
        v2.untag_resource(ResourceArn=ARN + path, TagKeys=["a", "c"])
        assert v2.get_tags(ResourceArn=ARN + path)["Tags"] == {"b": "2"}
    v2.delete_vpc_link(VpcLinkId=link_id)
    assert error_of(v2.get_vpc_link, VpcLinkId=link_id)[2] == f"Invalid VpcLink identifier specified {link_id}"


def test_each_version_sees_only_its_own_resources(cluster, apigateway, v2):
    rest = [apigateway.create_rest_api(name="separate")["id"] for _ in range(3)]
    routed = [v2.create_api(Name="separate", ProtocolType="HTTP")["ApiId"] for _ in range(3)]
    old_link = apigateway.create_vpc_link(name="old", targetArns=["127.0.0.1:1"])["id"]
    new_link = v2.create_vpc_link(Name="new", SubnetIds=["subnet-1"])["VpcLinkId"]

    def listed(client, operation, items, key):
        pages = client.get_paginator(operation).paginate(PaginationConfig={"PageSize": 2})
        ids = [item[key] for page in pages for item in page[items]]
        assert len(ids) == len(set(ids))
        return set(ids)

    assert listed(apigateway, "get_rest_apis", "items", "id") & {*rest, *routed} == set(rest)
    assert listed(v2, "get_apis", "Items", "ApiId") & {*rest, *routed} == set(routed)
    assert listed(apigateway, "get_vpc_links", "items", "id") & {old_link, new_link} == {old_link}
    assert {link["VpcLinkId"] for link in v2.get_vpc_links()["Items"]} & {old_link, new_link} == {new_link}
    for operation, members in [
        (apigateway.get_rest_api, {"restApiId": routed[0]}),
        (apigateway.delete_rest_api, {"restApiId": routed[0]}),
        (apigateway.get_stages, {"restApiId": routed[0]}),
        (apigateway.put_rest_api, {"restApiId": routed[0], "body": b"{}"}),
        (apigateway.create_rest_api, {"name": "clone", "cloneFrom": routed[0]}),
        (apigateway.get_tags, {"resourceArn": f"{ARN}/restapis/{routed[0]}"}),
        (apigateway.delete_vpc_link, {"vpcLinkId": new_link}),
        (v2.delete_api, {"ApiId": rest[0]}),
        (v2.get_models, {"ApiId": rest[0]}),
        (v2.get_tags, {"ResourceArn": f"{ARN}/apis/{rest[0]}"}),
        (v2.get_vpc_link, {"VpcLinkId": old_link}),
    ]:
        assert error_of(operation, **members)[:2] == (404, "NotFoundException"), members
    # `sluice dev` also finds the service of an unsigned request.
    assert request(f"{cluster.endpoint}/v2/apis/{routed[0]}").json()["createdDate"].endswith("Z")


def test_the_account_sets_the_endpoint_and_a_reset_removes_everything(tmp_path):
    with start_cluster(tmp_path / "dev.log", "--control-nodes", "1", "--data-nodes", "1") as own:
        client = own.client("apigatewayv2")
        own.cli("account", "set", "--execute-api-url", "https://execute-api.example.com")
        api = client.create_api(Name="a", ProtocolType="WEBSOCKET", RouteSelectionExpression="$request.body.action")
        assert api["ApiEndpoint"] == f"wss://{api['ApiId']}.execute-api.example.com"
        client.create_api(Name="b", ProtocolType="HTTP", Target=FUNCTION)
        client.create_vpc_link(Name="c", SubnetIds=["subnet-1"])
        assert request(own.endpoint + "/_sluice/reset", "POST").status < 300
        assert client.get_apis()["Items"] == client.get_vpc_links()["Items"] == []


def test_cloudwatch_has_the_metric_names_and_log_groups_of_version_2(cluster, v2, backend):
    api = v2.create_api(Name="watched", ProtocolType="HTTP", Target=backend, RouteKey="GET /pets")
    start = datetime.datetime.now(datetime.UTC) - datetime.timedelta(minutes=2)
    assert [request(api["ApiEndpoint"] + path).status for path in ("/pets", "/other")] == [200, 404]
    cloudwatch, dimensions = cluster.client("cloudwatch"), [{"Name": "ApiId", "Value": api["ApiId"]}]

    def total(name):
        period = {"StartTime": start, "EndTime": start + datetime.timedelta(minutes=10), "Period": 60}
        metric = {"Namespace": "AWS/ApiGateway", "MetricName": name, "Dimensions": dimensions}
        return sum(point["Sum"] for point in cloudwatch.get_metric_statistics(**metric, **period, Statistics=["Sum"])["Datapoints"])

    def has_metrics():
        assert [total(name) for name in ("Count", "4xx", "5xx")] == [2, 1, 0]

    eventually(has_metrics)
    names = {metric["MetricName"] for metric in cloudwatch.list_metrics(Dimensions=dimensions)["Metrics"]}
    assert names == {"Count", "DataProcessed", "4xx", "5xx", "Latency", "IntegrationLatency"}

    socket = v2.create_api(Name="logged", ProtocolType="WEBSOCKET", RouteSelectionExpression="$request.body.action")
    v2.create_stage(ApiId=socket["ApiId"], StageName="prod", RouteSettings={"$connect": {"LoggingLevel": "INFO"}})
    name = f"/aws/apigateway/{socket['ApiId']}/prod"
    groups = cluster.client("logs").describe_log_groups(logGroupNamePrefix=name)["logGroups"]
    assert [group["logGroupName"] for group in groups] == [name]
