"""Function code, layers and trust stores that are read from S3."""

import json

import pytest
from edge_support import deploy, import_certificate
from harness import archive, error_of, eventually
from lambda_support import code, create_function, invoke, unique
from tls_support import Edge, new_domain_name, outcome

KEY = "builds/a b+c"


@pytest.fixture
def bucket(moto_cluster):
    s3, name = moto_cluster.client("s3"), unique("bucket")
    s3.create_bucket(Bucket=name)
    s3.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
    return name


def upload(cluster, bucket, body):
    return cluster.client("s3").put_object(Bucket=bucket, Key=KEY, Body=body)["VersionId"]


def test_code_and_layers_are_read_from_object_versions(moto_cluster, bucket):
    client, source = moto_cluster.client("lambda"), {"S3Bucket": bucket, "S3Key": KEY}
    layer = archive({"data.txt": "text"})
    layer_version, first, _ = (upload(moto_cluster, bucket, body) for body in (layer, code("one"), code("two")))
    published = client.publish_layer_version(LayerName=bucket, Content={**source, "S3ObjectVersion": layer_version})
    assert published["Content"]["CodeSize"] == len(layer)
    name = create_function(client, Code={**source, "S3ObjectVersion": first})["FunctionName"]
    assert invoke(client, name)[1]["code"] == "one"
    client.update_function_code(FunctionName=name, **source)
    for change, text in [({"S3Key": "absent"}, "NoSuchKey"), ({"ZipFile": layer}, "ZipFile"), ({"S3ObjectStorageMode": "REFERENCE"}, "COPY")]:
        _, kind, message = error_of(client.update_function_code, FunctionName=name, **source | change)
        assert kind == "InvalidParameterValueException" and text in message
    assert invoke(client, name)[1]["code"] == "two"


def test_without_a_relay_the_error_names_the_remedy(cluster):
    status, _, message = error_of(create_function, client=cluster.client("lambda"), Code={"S3Bucket": "code", "S3Key": "k"})
    assert status == 400 and "--relay-services" in message


def test_each_domain_has_its_own_copy_of_a_trust_store(moto_cluster, bucket, tmp_path):
    edge, v1, v2 = Edge(moto_cluster, tmp_path), moto_cluster.client("apigateway"), moto_cluster.client("apigatewayv2")
    authorities, api_id = [edge.new_authority("old"), edge.new_authority("new")], deploy(v1)
    clients = [authority.issue("client") for authority in authorities]
    settings, names = {"TruststoreUri": f"s3://{bucket}/{KEY}"}, [new_domain_name(), new_domain_name()]

    def assert_accepts(name, expected):
        assert [outcome(lambda one=one: edge.get(name, "/open", context=edge.context(one))) == 200 for one in clients] == expected

    assert "NoSuchKey" in error_of(v2.create_domain_name, DomainName=names[0], MutualTlsAuthentication=settings)[2]
    upload(moto_cluster, bucket, authorities[0].pem)
    for name in names:
        configuration = {"CertificateArn": import_certificate(moto_cluster.client("acm"), edge.authority.issue(name))}
        created = v2.create_domain_name(DomainName=name, DomainNameConfigurations=[configuration], MutualTlsAuthentication=settings)
        assert created["MutualTlsAuthentication"] == settings
        assert created["DomainNameConfigurations"][0]["HostedZoneId"] == v1.get_domain_name(domainName=name)["regionalHostedZoneId"]
        v2.create_api_mapping(DomainName=name, ApiId=api_id, Stage="prod")
    invalid, version = upload(moto_cluster, bucket, "text"), upload(moto_cluster, bucket, authorities[1].pem)
    patch = {"op": "replace", "path": "/mutualTlsAuthentication/truststoreVersion"}
    v1.update_domain_name(domainName=names[0], patchOperations=[{**patch, "value": version}])
    assert error_of(v1.update_domain_name, domainName=names[0], patchOperations=[{**patch, "value": invalid}])[0] == 400
    v2.update_domain_name(DomainName=names[1], MutualTlsAuthentication=settings)
    eventually(lambda: assert_accepts(names[0], [False, True]))
    assert_accepts(names[1], [True, False])

    assert bucket in json.dumps(moto_cluster.cli("trust-store", "list"))
    v2.update_domain_name(DomainName=names[0], MutualTlsAuthentication={"TruststoreUri": ""})
    v2.delete_domain_name(DomainName=names[1])
    assert bucket not in json.dumps(moto_cluster.cli("trust-store", "list"))
