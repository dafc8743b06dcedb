"""Each team's part of the maxima that all teams have in common, and its limit on stored bytes."""

import json
import os

import pytest
from aws_team_support import Member
from edge_support import deploy
from files_support import apply, document, failure, rejection
from harness import archive, error_of
from lambda_support import unique
from ownership_support import alarm
from secure_cluster import start_control_nodes
from stack_support import Stack, api_keys
from tls_support import new_domain_name


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with start_control_nodes(tmp_path_factory.mktemp("team-capacity")) as running:
        yield running


def new_team(nodes, *flags):
    """Returns a member of a new team, and the token file of another."""
    member = Member(nodes, unique("team"), *flags)
    token = nodes.directory / f"{member.name}.token"
    nodes.cli("operator", "create", member.name, "--role", "deployer", "--team", member.name, "--token-file-out", token)
    return member, token


def test_a_new_team_gets_a_fifth_of_the_alarms_and_its_file_stays_unchanged(nodes):
    member, token = new_team(nodes)
    assert apply(nodes, document("Team", member.name)) == ["unchanged"]
    assert nodes.problems("team-unlimited") == []
    dimensions = {"ApiId": deploy(member.client("apigateway"))}
    alarms = [alarm(f"{member.name}-{number}", "Count", dimensions=dimensions) for number in range(201)]
    apply(nodes, *alarms[:200], operator=token)
    assert "would have 201 alarms, but its limit is 200" in rejection(nodes, alarms[200], operator=token)

    nodes.cli("team", "set", member.name, "--max-capacity-percent", "1")
    assert apply(nodes, alarm(alarms[0]["name"], "Latency", dimensions=dimensions), operator=token) == ["changed"]
    member.client("cloudwatch").delete_alarms(AlarmNames=[alarms[0]["name"]])
    assert "would have 200 alarms, but its limit is 10" in rejection(nodes, alarms[0], operator=token)
    nodes.cli("team", "set", member.name, "--max-capacity-percent", "100")
    apply(nodes, *alarms, operator=token)


def test_limits_are_validated(nodes):
    for spec in [{"maxCapacityPercent": 0}, {"maxCapacityPercent": 101}, {"maxStoredBytes": -1}]:
        assert next(iter(spec)) in rejection(nodes, document("Team", "invalid", **spec))
    assert "expected a size" in failure(nodes, "team", "create", "invalid", "--max-stored-bytes", "1MB")


def test_mappings_are_limited_only_on_a_shared_domain(nodes):
    member, _ = new_team(nodes, "--max-capacity-percent", "1")
    client, shared, own = member.client("apigateway"), new_domain_name(), new_domain_name()
    apply(nodes, document("DomainName", shared), document("DomainName", own))
    nodes.cli("team", "share", member.name, f"domain/{shared}")
    nodes.cli("team", "assign", member.name, f"domain/{own}")
    stage = {"restApiId": deploy(client), "stage": "prod"}
    for domain, count in [(shared, 6), (own, 7)]:
        for number in range(count):
            client.create_base_path_mapping(domainName=domain, basePath=f"p{number}", **stage)
    assert "its limit is 6" in error_of(client.create_base_path_mapping, domainName=shared, basePath="more", **stage)[2]
    other = new_team(nodes, "--max-capacity-percent", "1")[0]
    nodes.cli("team", "share", other.name, f"domain/{shared}")
    other.client("apigateway").create_base_path_mapping(domainName=shared, basePath="other", restApiId=deploy(other.client("apigateway")), stage="prod")


def test_health_checked_targets_are_limited(nodes):
    _, token = new_team(nodes, "--max-capacity-percent", "1")
    targets = [f"127.0.0.1:{port}" for port in range(20_000, 20_050)]
    checked = {"targetArns": targets, "healthCheck": {"healthCheckProtocol": "TCP"}}
    apply(nodes, document("VpcLink", "first", **checked), document("VpcLink", "second", targetArns=targets), operator=token)
    assert "100 health-checked targets, but its limit is 81" in rejection(nodes, document("VpcLink", "second", **checked), operator=token)


def test_stacks_are_limited(nodes):
    client = new_team(nodes, "--max-capacity-percent", "1")[0].client("cloudformation")
    for _ in range(20):
        client.create_change_set(**Stack(client).arguments(api_keys(1, "key")), ChangeSetName="first", ChangeSetType="CREATE")
    assert "has 20 stacks, and its limit is 20" in error_of(Stack(client).create, resources=api_keys(1, "key"))[2]


def test_code_counts_until_its_layer_version_is_deleted(nodes):
    member, _ = new_team(nodes, "--max-stored-bytes", "1MiB", "--max-objects", "1")
    client, first, second = member.client("lambda"), unique("layer"), unique("layer")

    def publish(name):
        return client.publish_layer_version(LayerName=name, Content={"ZipFile": archive({"data": os.urandom(400_000)})})

    publish(first)
    publish(first)
    assert "--max-stored-bytes" in error_of(publish, name=first)[2]
    nodes.cli("team", "set", member.name, "--max-stored-bytes", "0")
    for version in (1, 2):
        client.delete_layer_version(LayerName=first, VersionNumber=version)
    nodes.cli("team", "set", member.name, "--max-stored-bytes", "1MiB")
    publish(second)
    assert "would own 2 objects" in error_of(publish, name=first)[2]


@pytest.mark.parametrize(("flag", "value", "count"), [("--max-stored-bytes", "1MiB", 3), ("--max-capacity-percent", "1", 35)])
def test_deployments_count_their_definitions(nodes, flag, value, count):
    member, _ = new_team(nodes, flag, value)
    client = member.client("apigateway")
    api = {"restApiId": deploy(client)}
    client.create_model(**api, name="Big", contentType="application/json", schema="{}")

    def edit(number):
        schema = json.dumps({"description": f"{number:03}" * 100_000})
        client.update_model(**api, modelName="Big", patchOperations=[{"op": "replace", "path": "/schema", "value": schema}])

    for number in range(count):
        edit(number)
        client.create_deployment(**api, stageName="prod")
    assert flag in error_of(edit, number=count)[2]

    # Above its limit, a team can still roll back and delete.
    nodes.cli("team", "set", member.name, "--max-stored-bytes", "0")
    oldest = min(client.get_deployments(**api, limit=100)["items"], key=lambda one: one["createdDate"])["id"]
    client.update_stage(**api, stageName="prod", patchOperations=[{"op": "replace", "path": "/deploymentId", "value": oldest}])
    client.delete_model(**api, modelName="Big")
    [resource] = [one["id"] for one in client.get_resources(**api)["items"] if one["path"] == "/open"]
    client.delete_method(**api, resourceId=resource, httpMethod="GET")
    client.delete_rest_api(**api)
    nodes.cli("team", "set", member.name, "--max-stored-bytes", "16KiB")
    deploy(client)
