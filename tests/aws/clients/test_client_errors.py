"""Clients get the real cause of an error, and a request never acts on another resource than the one that it names."""

import pytest
from harness import error_of
from lambda_support import unique


def test_a_grpc_client_can_request_the_details_in_a_status(cluster):
    grpc = pytest.importorskip("grpc")
    from google.protobuf import any_pb2, empty_pb2, unknown_fields

    address = cluster.ready["admin"][0].removeprefix("http://")
    with grpc.insecure_channel(address, [("grpc.enable_http_proxy", 0)]) as channel:
        get = channel.unary_unary("/sluice.admin.v1.Config/Get")
        with pytest.raises(grpc.RpcError) as bare:
            get(b"", timeout=60)
        with pytest.raises(grpc.RpcError) as failure:
            get(b"", timeout=60, metadata=[("sluice-error-format", "google.rpc.Status")])
    assert dict(bare.value.trailing_metadata())["grpc-status-details-bin"].startswith(b"\n\x07invalid")
    status = empty_pb2.Empty.FromString(dict(failure.value.trailing_metadata())["grpc-status-details-bin"])
    code, message, details = (field.data for field in unknown_fields.UnknownFieldSet(status))
    assert (code, message.decode()) == (grpc.StatusCode.INVALID_ARGUMENT.value[0], failure.value.details())
    details = any_pb2.Any.FromString(details)
    assert details.TypeName() == "sluice.admin.v1.ErrorDetails" and details.value.startswith(b"\n\x07invalid")


def test_the_id_of_a_private_domain_does_not_select_a_public_one(cluster):
    v1, v2, name = cluster.client("apigateway"), cluster.client("apigatewayv2"), f"{unique('public')}.example.test"
    v1.create_domain_name(domainName=name, endpointConfiguration={"types": ["REGIONAL"]})
    private = {"domainName": name, "domainNameId": "abc123"}
    for operation, arguments in [
        (v1.get_domain_name, private),
        (v1.update_domain_name, private),
        (v1.create_base_path_mapping, private | {"restApiId": "a"}),
        (v1.delete_domain_name, private),
        (v2.list_routing_rules, {"DomainName": name, "DomainNameId": "abc123"}),
    ]:
        assert error_of(operation, **arguments) == (404, "NotFoundException", "Invalid domain name identifier specified")
    v1.delete_domain_name(domainName=name)


def test_an_unsupported_log_resource_is_named(cluster):
    logs = cluster.client("logs")
    assert "Remove this call, or the resource aws_cloudwatch_log_stream" in error_of(logs.create_log_stream, logGroupName="a", logStreamName="b")[2]
    arguments = {"logGroupName": "a", "filterName": "b", "filterPattern": "", "destinationArn": "c"}
    assert "aws_cloudwatch_log_subscription_filter" in error_of(logs.put_subscription_filter, **arguments)[2]
