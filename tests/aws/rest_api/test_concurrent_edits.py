"""Parallel edits of one API through all control nodes, as Terraform sends them. The clients do not retry."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from botocore.exceptions import ClientError
from harness import start_cluster
from routing import MOCK, add_authorizer, add_method, patches

WRITERS = 10
NODES = 3


@pytest.fixture(scope="module")
def clients(tmp_path_factory):
    log_path = tmp_path_factory.mktemp("three-nodes") / "dev.log"
    with start_cluster(log_path, "--control-nodes", str(NODES), "--data-nodes", "1") as cluster:
        yield [cluster.client("apigateway", node) for node in range(NODES)]


@pytest.fixture
def api(clients, request):
    return clients[0].create_rest_api(name=request.node.name)


def in_parallel(clients, work):
    """Runs `work(client, number)` for each writer and returns the results."""
    with ThreadPoolExecutor(WRITERS) as pool:
        return list(pool.map(lambda number: work(clients[number % NODES], number), range(WRITERS)))


def test_separate_routes_are_all_built(clients, api):
    def build(client, number):
        authorizer = add_authorizer(client, api, name=f"a{number}")["authorizerId"]
        key = add_method(client, api, f"/r{number}/{{id}}", authorizationType="CUSTOM", authorizerId=authorizer)
        client.put_integration(**key, **MOCK)
        client.update_resource(restApiId=api["id"], resourceId=key["resourceId"], **patches(("replace", "/pathPart", "all")))
        client.put_integration_response(**key, statusCode="200")
        # The next node sees the write at once.
        assert clients[(number + 1) % NODES].get_integration_response(**key, statusCode="200")["statusCode"] == "200"
        return key

    keys = in_parallel(clients, build)
    items = clients[1].get_resources(restApiId=api["id"], embed=["methods"])["items"]
    built = {item["path"]: item["resourceMethods"]["GET"] for item in items if "resourceMethods" in item}
    assert set(built) == {f"/r{number}/all" for number in range(WRITERS)}
    assert all("200" in method["methodIntegration"]["integrationResponses"] for method in built.values())
    in_parallel(clients, lambda client, number: client.delete_resource(restApiId=api["id"], resourceId=keys[number]["resourceId"]))
    assert len(clients[2].get_resources(restApiId=api["id"])["items"]) == 1 + WRITERS


def test_edits_of_one_method_are_all_stored(clients, api):
    key = add_method(clients[0], api)

    def first(client, number):
        if number == 0:
            client.put_integration(**key, **MOCK)
        client.put_method_response(**key, statusCode=str(200 + number))

    def second(client, number):
        client.put_integration_response(**key, statusCode=str(200 + number), selectionPattern=str(number))
        client.update_method(**key, **patches(("add", f"/requestParameters/method.request.header.H{number}", "true")))
        client.update_integration(**key, **patches(("add", f"/requestTemplates/text~1t{number}", "x")))

    in_parallel(clients, first)
    in_parallel(clients, second)
    for client in clients:
        method = client.get_method(**key)
        integration = method["methodIntegration"]
        maps = (method["methodResponses"], method["requestParameters"], integration["integrationResponses"])
        assert [len(entries) for entries in maps] == [WRITERS] * 3
        assert len(integration["requestTemplates"]) == WRITERS + 1


@pytest.mark.parametrize(("part", "error"), [("same", "ConflictException"), ("{{v{}}}", "BadRequestException")])
def test_exactly_one_of_clashing_resources_is_created(clients, api, part, error):
    def create(client, number):
        try:
            client.create_resource(restApiId=api["id"], parentId=api["rootResourceId"], pathPart=part.format(number))
        except ClientError as failure:
            return failure.response["Error"]["Code"]
        return "created"

    assert sorted(in_parallel(clients, create)) == [error] * (WRITERS - 1) + ["created"]
    assert len(clients[0].get_resources(restApiId=api["id"])["items"]) == 2
