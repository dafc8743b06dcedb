"""Staging buckets and the CDK's role sessions, with TLS and real signatures through a follower, and without a relay."""

import io
import json
import os

import pytest
from harness import ACCOUNT, archive, error_of
from secure_cluster import start_control_nodes

BUCKET = "staged"
PARAMETER = "/cdk-bootstrap/test/version"
WAIT = {"Delay": 0.2, "MaxAttempts": 600}


def create_stack(nodes, name, resources):
    stacks = nodes.client("cloudformation", nodes.key)
    stacks.create_stack(StackName=name, TemplateBody=json.dumps({"Resources": resources}))
    stacks.get_waiter("stack_create_complete").wait(StackName=name, WaiterConfig=WAIT)


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with start_control_nodes(tmp_path_factory.mktemp("staging"), count=2) as running:
        running.key = running.create_user("deployer", "deployer")
        resources = {
            "StagingBucket": {"Type": "AWS::S3::Bucket", "Properties": {"BucketName": BUCKET}},
            "CdkBootstrapVersion": {"Type": "AWS::SSM::Parameter", "Properties": {"Type": "String", "Name": PARAMETER, "Value": "30"}},
        }
        create_stack(running, "toolkit", resources)
        yield running


@pytest.fixture(scope="module")
def s3(nodes):
    return nodes.client("s3", nodes.key)


def read(s3, key, **arguments):
    return s3.get_object(Bucket=BUCKET, Key=key, **arguments)["Body"].read()


def assume(nodes, key, role):
    trust = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": {"AWS": ACCOUNT}, "Action": "sts:AssumeRole"}]}
    arn = nodes.client("iam", nodes.key).create_role(RoleName=role, AssumeRolePolicyDocument=json.dumps(trust))["Role"]["Arn"]
    session = nodes.client("sts", key).assume_role(RoleArn=arn, RoleSessionName="test")["Credentials"]
    return {name[0].lower() + name[1:]: value for name, value in session.items()}


def test_objects_are_stored_listed_and_deleted(nodes, s3):
    keys = ["list/12:30 a+b&é", "list/dir/1", "list/dir/2", "list/z"]
    for key in keys:
        s3.put_object(Bucket=BUCKET, Key=key, Body=key.encode(), Metadata={"filesha256": "x"}, ServerSideEncryption="AES256")
    assert read(nodes.client("s3", nodes.key, node=0), keys[0]) == keys[0].encode()
    assert s3.head_object(Bucket=BUCKET, Key=keys[0])["Metadata"] == {"filesha256": "x"}
    for operation in ("list_objects", "list_objects_v2"):
        pages = s3.get_paginator(operation).paginate(Bucket=BUCKET, Prefix="list/", Delimiter="/", PaginationConfig={"PageSize": 1})
        assert list(pages.search("Contents[].Key || CommonPrefixes[].Prefix")) == [keys[0], "list/dir/", "list/z"]
    s3.delete_object(Bucket=BUCKET, Key=keys[0])
    s3.delete_objects(Bucket=BUCKET, Delete={"Objects": [{"Key": key} for key in keys]})
    assert s3.list_objects_v2(Bucket=BUCKET, Prefix="list/")["KeyCount"] == 0
    assert "is not relayed" in error_of(s3.list_objects_v2, Bucket="other")[2]


def test_a_multipart_upload_becomes_a_layer(nodes, s3):
    code = archive({"data": os.urandom(9 << 20)})
    s3.upload_fileobj(io.BytesIO(code), BUCKET, "code")
    assert read(s3, "code", Range="bytes=8000000-9000000") == code[8_000_000:9_000_001]
    layer = nodes.client("lambda", nodes.key).publish_layer_version(LayerName="staged", Content={"S3Bucket": BUCKET, "S3Key": "code"})
    assert layer["Content"]["CodeSize"] == len(code)


def test_a_rejected_upload_changes_nothing(nodes, s3):
    target = {"Bucket": BUCKET, "Key": "unchanged"}
    s3.put_object(Body=b"old", **target)
    for arguments, code in [
        ({"ChecksumCRC32": "AAAAAA=="}, "BadDigest"),
        ({"ContentMD5": "A" * 22 + "=="}, "BadDigest"),
        ({"SSEKMSKeyId": "key"}, "NotImplemented"),
        ({"Body": io.BytesIO(bytes(51 << 20))}, "EntityTooLarge"),
    ]:
        assert error_of(s3.put_object, **{"Body": b"new", **target, **arguments})[1] == code
    assert error_of(nodes.client("s3", nodes.create_user("viewer", "viewer")).put_object, Body=b"new", **target)[0] == 403
    upload = {"UploadId": s3.create_multipart_upload(**target)["UploadId"], **target}
    s3.upload_part(PartNumber=1, Body=b"new", **upload)
    assert error_of(s3.complete_multipart_upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": "0"}]}, **upload)[1] == "InvalidPart"
    s3.abort_multipart_upload(**upload)
    assert error_of(s3.upload_part, PartNumber=1, Body=b"new", **upload)[1] == "NoSuchUpload"
    assert read(s3, "unchanged") == b"old"


def test_missing_bootstrap_resources_have_awss_errors(nodes):
    assert error_of(nodes.client("ssm", nodes.key).get_parameter, Name="/cdk-bootstrap/other/version")[1] == "ParameterNotFound"
    assert error_of(nodes.client("ecr", nodes.key).describe_repositories, repositoryNames=["a"])[1] == "RepositoryNotFoundException"


def test_a_cdk_session_has_only_the_current_rights_of_its_source(nodes):
    source = nodes.create_user("source", "deployer", [{"Effect": "Deny", "Action": "s3:DeleteObject", "Resource": "*"}])
    deploy, files, other = (assume(nodes, source, role) for role in ("cdk-a-deploy-role-1", "cdk-a-file-publishing-role-1", "clients"))
    assert ":assumed-role/cdk-a-deploy-role-1/" in nodes.client("sts", deploy).get_caller_identity()["Arn"]
    assert nodes.client("ssm", deploy).get_parameter(Name=PARAMETER)["Parameter"]["Value"] == "30"
    assert nodes.client("cloudformation", deploy).describe_stacks()["Stacks"]
    nodes.client("s3", files).put_object(Bucket=BUCKET, Key="asset", Body=b"")
    assert "explicit deny" in error_of(nodes.client("s3", files).delete_object, Bucket=BUCKET, Key="asset")[2]
    for key, service, operation in [(deploy, "lambda", "list_functions"), (files, "cloudformation", "list_stacks"), (other, "cloudformation", "list_stacks")]:
        assert "temporary access keys" in error_of(getattr(nodes.client(service, key), operation))[2]
    nodes.client("iam", nodes.key).delete_role(RoleName="cdk-a-file-publishing-role-1")
    assert error_of(nodes.client("s3", files).list_objects_v2, Bucket=BUCKET)[0] == 403
    nodes.cli("iam", "grant", "revoke", source["accessKeyId"])
    assert error_of(nodes.client("cloudformation", deploy).describe_stacks)[0] == 403


def test_a_template_is_sealed_and_survives_a_restore(nodes, s3, tmp_path):
    secret = os.urandom(16).hex().encode()
    s3.put_object(Bucket=BUCKET, Key="template", Body=secret)
    assert not any(secret in path.read_bytes() for path in nodes.directory.rglob("*.log"))
    nodes.cli("cluster", "backup", tmp_path / "backup")
    s3.delete_object(Bucket=BUCKET, Key="template")
    nodes.cli("cluster", "restore", tmp_path / "backup", "--yes")
    assert read(s3, "template") == secret


@pytest.mark.slow
def test_eviction_spares_the_artifacts_of_stacks(nodes, s3):
    for key in ("evict/needed", "evict/unused"):
        s3.put_object(Bucket=BUCKET, Key=key, Body=archive({"file": key}))
    content = {"S3Bucket": BUCKET, "S3Key": "evict/needed"}
    create_stack(nodes, "layer", {"Layer": {"Type": "AWS::Lambda::LayerVersion", "Properties": {"Content": content}}})
    for number in range(11):
        s3.put_object(Bucket=BUCKET, Key=f"filler/{number}", Body=b"PK" * (24 << 20), ChecksumAlgorithm="SHA256")
    assert [one["Key"] for one in s3.list_objects_v2(Bucket=BUCKET, Prefix="evict/")["Contents"]] == ["evict/needed"]
