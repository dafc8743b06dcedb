"""Lambda's layer operations."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import ACCOUNT, REGION, archive, assert_sets_every_member, error_of
from lambda_support import create_function, invoke, unique
from secure_cluster import start_control_nodes

INVALID = (400, "InvalidParameterValueException")
MISSING = (404, "ResourceNotFoundException")
USES_LAYER = {"ZipFile": archive({"index.js": "exports.handler = async () => require('shared')"})}


@pytest.fixture(scope="module")
def client(cluster):
    return cluster.client("lambda")


@pytest.fixture
def name():
    return unique("layer")


def publish(client, name, mark="one", **members):
    content = {"ZipFile": archive({"nodejs/node_modules/shared.js": f"module.exports = '{mark}'"})}
    return client.publish_layer_version(LayerName=name, Content=content, **members)


def listed(client, name, **filters):
    pages = client.get_paginator("list_layers").paginate(**filters)
    return next((layer for layer in pages.search("Layers") if layer["LayerName"] == name), None)


def test_versions_are_published_listed_and_never_renumbered(client, name):
    settings = {"Description": "d", "LicenseInfo": "MIT", "CompatibleRuntimes": ["nodejs20.x"], "CompatibleArchitectures": ["arm64"]}
    assert_sets_every_member(client, "PublishLayerVersion", settings, omitted=["LayerName", "Content"])
    first = publish(client, name, **settings)
    del first["ResponseMetadata"]
    assert first["LayerVersionArn"] == f"arn:aws:lambda:{REGION}:{ACCOUNT}:layer:{name}:1"
    assert settings.items() <= first.items() and first["CreatedDate"] and first["Content"]["CodeSize"] > 0
    assert first.items() <= client.get_layer_version(LayerName=first["LayerArn"], VersionNumber=1).items()
    assert first.items() <= client.get_layer_version_by_arn(Arn=first["LayerVersionArn"]).items()
    with ThreadPoolExecutor(4) as pool:
        assert sorted(pool.map(lambda _: publish(client, name)["Version"], range(9))) == list(range(2, 11))
    pages = client.get_paginator("list_layer_versions").paginate(LayerName=name, PaginationConfig={"PageSize": 4})
    assert list(pages.search("LayerVersions[].Version")) == list(range(10, 0, -1))
    assert listed(client, name)["LatestMatchingVersion"]["Version"] == 10
    assert listed(client, name, CompatibleRuntime="nodejs20.x")["LatestMatchingVersion"]["Version"] == 1
    assert listed(client, name, CompatibleArchitecture="x86_64") is None
    for number in range(1, 12):
        client.delete_layer_version(LayerName=name, VersionNumber=number)
    assert listed(client, name) is None
    assert error_of(client.get_layer_version, LayerName=name, VersionNumber=1)[:2] == MISSING
    assert error_of(client.publish_layer_version, LayerName=name, Content={"ZipFile": b"text"})[:2] == INVALID
    assert publish(client, name)["Version"] == 11


def test_functions_and_versions_retain_a_deleted_layer(client, name):
    one, two = publish(client, name), publish(client, name, "two")
    created = create_function(client, Code=USES_LAYER, Layers=[one["LayerVersionArn"]], Publish=True)
    key = {"FunctionName": created["FunctionName"]}
    assert created["Layers"] == [{"Arn": one["LayerVersionArn"], "CodeSize": one["Content"]["CodeSize"]}]
    assert client.publish_version(**key)["Version"] == "1"
    client.update_function_configuration(**key, Layers=[two["LayerVersionArn"]])
    for number in (1, 2):
        client.delete_layer_version(LayerName=name, VersionNumber=number)
    client.update_function_configuration(**key, Description="edited")
    assert client.publish_version(**key)["Version"] == "2"
    assert [invoke(client, key["FunctionName"], Qualifier=number)[1] for number in ("1", "2", "$LATEST")] == ["one", "two", "two"]
    assert error_of(create_function, client=client, Layers=[one["LayerVersionArn"]])[:2] == INVALID
    assert "Layers" not in client.update_function_configuration(**key, Layers=[])


def test_a_public_layer_needs_a_mapping(cluster, client, name):
    public = f"arn:aws:lambda:{REGION}:017000801446:layer:{name}"
    publish(client, name)
    assert "--layer-mapping" in error_of(create_function, client=client, Layers=[f"{public}:1"])[2]
    assert error_of(client.delete_layer_version, LayerName=public, VersionNumber=1)[:2] == MISSING
    cluster.cli("account", "set", "--layer-mapping", f"{public}={name}")
    created = create_function(client, Code=USES_LAYER, Layers=[f"{public}:15"])
    cluster.cli("account", "set", "--layer-mapping", f"{public}=none")
    assert (created["Layers"][0]["Arn"], invoke(client, created["FunctionName"])[1]) == (f"{public}:15", "one")


def test_permissions_are_stored(client, name):
    arn, key = publish(client, name)["LayerVersionArn"], {"LayerName": name, "VersionNumber": 1}
    grant = {**key, "StatementId": "all", "Action": "lambda:GetLayerVersion", "Principal": "*", "OrganizationId": "o-0123456789"}
    added, found = client.add_layer_version_permission(**grant), client.get_layer_version_policy(**key)
    assert json.loads(found["Policy"])["Statement"] == [json.loads(added["Statement"])]
    assert arn in found["Policy"] and "o-0123456789" in found["Policy"]
    assert error_of(client.add_layer_version_permission, **grant)[0] == 409
    assert error_of(client.remove_layer_version_permission, **key, StatementId="all", RevisionId="stale")[0] == 412
    client.remove_layer_version_permission(**key, StatementId="all", RevisionId=added["RevisionId"])
    assert error_of(client.get_layer_version_policy, **key)[:2] == MISSING


def test_a_layer_resource_has_tags_and_owns_the_versions(client, name):
    publish(client, name)
    assert error_of(client.delete_layer, LayerName=name)[:2] == MISSING
    arn = client.create_layer(LayerName=name, Description="old", Tags={"a": "1"})["LayerArn"]
    assert error_of(client.create_layer, LayerName=name)[0] == 409
    client.update_layer(LayerName=arn, Description="new")
    client.tag_resource(Resource=arn, Tags={"b": "2"})
    client.untag_resource(Resource=arn, TagKeys=["a"])
    assert (client.get_layer(LayerName=name)["Description"], client.list_tags(Resource=arn)["Tags"]) == ("new", {"b": "2"})
    client.delete_layer(LayerName=name)
    assert error_of(client.get_layer, LayerName=name)[:2] == MISSING
    assert client.list_layer_versions(LayerName=name)["LayerVersions"] == []


def test_policies_restrict_reading_and_attaching_a_layer(tmp_path):
    with start_control_nodes(tmp_path, count=2) as nodes:
        deny = {"Effect": "Deny", "Action": "lambda:GetLayerVersion", "Resource": "arn:aws:lambda:*:*:layer:private:*"}
        client = nodes.client("lambda", nodes.create_user("ci", "deployer", [deny]))
        shared, private = (publish(client, name)["LayerVersionArn"] for name in ("shared", "private"))
        function = create_function(client, Layers=[shared])["FunctionName"]
        for arn in (private, private.replace(REGION, "eu-west-1")):
            assert error_of(client.get_layer_version_by_arn, Arn=arn)[0] == 403
            assert error_of(client.get_layer_version, LayerName=arn.removesuffix(":1"), VersionNumber=1)[0] == 403
            assert error_of(create_function, client=client, Layers=[shared, arn])[0] == 403
            assert error_of(client.update_function_configuration, FunctionName=function, Layers=[arn])[0] == 403
        viewer = nodes.client("lambda", nodes.create_user("reader", "viewer"))
        assert listed(viewer, "shared") and error_of(publish, client=viewer, name="shared")[0] == 403
