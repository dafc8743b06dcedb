"""A client for every gRPC method of a control node, built from server reflection. Messages are dictionaries in protobuf's JSON form."""

from dataclasses import dataclass

import grpc
from google.protobuf import descriptor_pool, json_format, message_factory
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import (
    ProtoReflectionDescriptorDatabase,
)

ADMIN_PACKAGE = "sluice.admin.v1."


@dataclass
class Result:
    code: str
    # The last response message, or an empty one.
    message: dict
    # Everything that the server sent, including error details.
    text: str


class AdminClient:
    """Calls the last control node, which forwards changes to the leader if there are several."""

    def __init__(self, nodes, token_file, methods=None):
        token = grpc.access_token_call_credentials(token_file.read_text().strip())
        credentials = grpc.composite_channel_credentials(grpc.ssl_channel_credentials(nodes.ca_file.read_bytes()), token)
        self.channel = grpc.secure_channel(nodes._admin_urls[-1].removeprefix("https://"), credentials, [("grpc.enable_http_proxy", 0)])
        self.methods = methods or self._reflect()

    def _reflect(self):
        database = ProtoReflectionDescriptorDatabase(self.channel)
        pool = descriptor_pool.DescriptorPool(database)
        services = [pool.FindServiceByName(name) for name in database.get_services() if name.startswith("sluice.")]
        return {f"{service.full_name.removeprefix(ADMIN_PACKAGE)}/{method.name}": method for service in services for method in service.methods}

    def call(self, name, request):
        """Sends one message, or a list of them as a stream."""
        method = self.methods[name]
        input_type, output_type = map(message_factory.GetMessageClass, [method.input_type, method.output_type])
        messages = [json_format.ParseDict(one, input_type()) for one in (request if isinstance(request, list) else [request])]
        path = f"/{method.containing_service.full_name}/{method.name}"
        send = self.channel.stream_stream(path, input_type.SerializeToString, output_type.FromString)
        try:
            responses = [json_format.MessageToDict(response) for response in send(iter(messages), timeout=60)]
        except grpc.RpcError as error:
            return Result(error.code().name, {}, f"{error.details()} {error.trailing_metadata()}")
        return Result("OK", responses[-1], str(responses))

    def ok(self, name, request):
        result = self.call(name, request)
        assert result.code == "OK", f"{name} {request}: {result}"
        return result.message


class PlaintextClient(AdminClient):
    """Calls the first control node of a cluster without TLS."""

    def __init__(self, cluster):
        self.channel = grpc.insecure_channel(cluster.ready["admin"][0].removeprefix("http://"), [("grpc.enable_http_proxy", 0)])
        self.methods = self._reflect()

    def revision(self):
        return self.ok("Config/List", {"kind": "KIND_ACCOUNT"})["revision"]

    def last_write(self):
        """Returns the audit entry of the last change. Unlike the revision, it also shows changes that data nodes do not receive."""
        entries = self.ok("Audit/List", {"pageSize": 5, "outcome": "done"}).get("items", [])
        return next((one for one in entries if not one["method"].endswith("/Get")), None)

    def wait_until_served(self):
        assert self.ok("Fleet/Wait", {"revision": self.revision(), "timeoutMs": 30_000}).get("served")
