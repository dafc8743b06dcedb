"""Rules that AWS's services enforce and moto does not. Every stand-in for an outside service applies them."""

import base64
import contextlib
import functools
import hashlib
import json
import re
import urllib.parse
from typing import NamedTuple
from xml.sax.saxutils import escape

import botocore.session

# The services that Sluice calls for itself. Their parameters are checked against botocore's models.
MODELLED = {"cloudformation", "cognito-idp", "secretsmanager", "servicediscovery", "ssm", "sts"}
TEMPLATE_BODY_BYTES_MAX = 51_200


class Rejection(NamedTuple):
    status: int
    code: str
    message: str = ""

    def body(self, headers):
        """Returns the error in the protocol of the request with these headers."""
        if "X-Amz-Target" in headers:
            return json.dumps({"__type": self.code, "message": self.message}).encode()
        error = f"<Error><Code>{self.code}</Code><Message>{escape(self.message)}</Message></Error>"
        return (error if "/s3/aws4_request" in headers.get("Authorization", "") else f"<ErrorResponse>{error}</ErrorResponse>").encode()


def check(method, target, headers, body):
    """Returns the `Rejection` for the first rule that a signed request breaks, or None. Header names must be case-insensitive."""
    scope = re.search(r"/([\w-]+)/aws4_request, ?SignedHeaders=([^,]+)", headers.get("Authorization", ""))
    if not scope:
        return None
    service, signed = scope[1], scope[2].split(";")
    path, _, query = target.partition("?")
    query = dict(urllib.parse.parse_qsl(query, keep_blank_values=True))
    if service == "s3":
        rejections = [*s3_signature(signed, headers), *s3_body(method, headers, body), *s3_limits(method, path, query, headers, body)]
        return next(iter(rejections), None)
    return next(parameters(service, query, headers, body), None) if service in MODELLED else None


def s3_signature(signed, headers):
    names = {name.lower() for name in dict(headers.items())} - {"x-amz-content-sha256", *signed}
    if unsigned := sorted(name for name in names if name.startswith("x-amz-") or name in ("host", "content-md5")):
        yield Rejection(403, "AccessDenied", f"There were headers present in the request which were not signed: {', '.join(unsigned)}")
    if "X-Amz-Content-SHA256" not in headers:
        yield Rejection(400, "InvalidRequest", "Missing required header for this request: x-amz-content-sha256")


def s3_body(method, headers, body):
    payload = headers.get("X-Amz-Content-SHA256", "")
    if payload.startswith("STREAMING-"):
        if "X-Amz-Decoded-Content-Length" not in headers:
            yield Rejection(411, "MissingContentLength", "You must provide the x-amz-decoded-content-length header")
        return
    if "Transfer-Encoding" in headers:
        yield Rejection(501, "NotImplemented", "A header you provided implies functionality that is not implemented: Transfer-Encoding")
    if method == "PUT" and "Content-Length" not in headers and "X-Amz-Copy-Source" not in headers and body:
        yield Rejection(411, "MissingContentLength", "You must provide the Content-Length HTTP header")
    if payload not in ("UNSIGNED-PAYLOAD", hashlib.sha256(body).hexdigest()):
        yield Rejection(400, "XAmzContentSHA256Mismatch", "The provided 'x-amz-content-sha256' header does not match what was computed")
    if headers.get("Content-MD5") not in (None, base64.b64encode(hashlib.md5(body).digest()).decode()):
        yield Rejection(400, "BadDigest", "The Content-MD5 you specified did not match what we received")


def s3_limits(method, path, query, headers, body):
    if len(urllib.parse.unquote_to_bytes(path.lstrip("/").partition("/")[2])) > 1024:
        yield Rejection(400, "KeyTooLongError", "Your key is too long")
    if not (number := query.get("partNumber", "1")).isdigit() or not 1 <= int(number) <= 10_000:
        yield Rejection(400, "InvalidArgument", "Part number must be an integer between 1 and 10000, inclusive")
    if method == "POST" and "delete" in query:
        if not any(name.lower().startswith(("content-md5", "x-amz-checksum-", "x-amz-trailer")) for name in dict(headers.items())):
            yield Rejection(400, "InvalidRequest", "Missing required header for this request: Content-MD5")
        if body.count(b"<Object>") > 1000:
            yield Rejection(400, "MalformedXML", "A request can delete at most 1000 objects")


@functools.cache
def model(service):
    return botocore.session.get_session().get_service_model(service)


def parameters(service, query, headers, body):
    """Checks the top-level parameters of a request in the JSON or the query protocol."""
    if target := headers.get("X-Amz-Target"):
        code, operation, values = "ValidationException", target.rpartition(".")[2], json.loads(body or "{}")
    else:
        code, values = "ValidationError", query | dict(urllib.parse.parse_qsl(body.decode(), keep_blank_values=True))
        operation = values.get("Action")
    if operation not in model(service).operation_names:
        yield Rejection(400, "InvalidAction", f"{service} has no operation {operation}")
        return
    shape = model(service).operation_model(operation).input_shape
    for name, member in shape.members.items() if shape else ():
        if name in values:
            rules = broken_constraints(member, values[name])
        else:
            rules = ["not be null"] if name in shape.required_members and not any(key.startswith(f"{name}.") for key in values) else []
        for rule in rules:
            yield Rejection(400, code, f"1 validation error detected: Value at '{name}' failed to satisfy constraint: Member must {rule}")
    if service == "cloudformation":
        yield from cloudformation(operation, values)


def broken_constraints(shape, value):
    if shape.type_name not in ("string", "list", "integer"):
        return
    what, size = ("value", int(value)) if shape.type_name == "integer" else ("length", len(value))
    if size < shape.metadata.get("min", size):
        yield f"have {what} greater than or equal to {shape.metadata['min']}"
    if size > shape.metadata.get("max", size):
        yield f"have {what} less than or equal to {shape.metadata['max']}"
    if value not in shape.metadata.get("enum", [value]):
        yield f"satisfy enum value set: {shape.metadata['enum']}"
    # Python cannot compile some of Java's patterns.
    with contextlib.suppress(re.error):
        if "pattern" in shape.metadata and not re.search(shape.metadata["pattern"], value):
            yield f"satisfy regular expression pattern: {shape.metadata['pattern']}"


def cloudformation(operation, values):
    """The rules that the API reference states only in its text."""
    if len(values.get("TemplateBody", "").encode()) > TEMPLATE_BODY_BYTES_MAX:
        rule = f"Member must have length less than or equal to {TEMPLATE_BODY_BYTES_MAX}"
        yield Rejection(400, "ValidationError", f"1 validation error detected: Value at 'templateBody' failed to satisfy constraint: {rule}")
    if "TemplateBody" in values and "TemplateURL" in values:
        yield Rejection(400, "ValidationError", "Exactly one of TemplateBody or TemplateUrl must be specified")
    if operation == "CreateStack" and not re.fullmatch(r"[a-zA-Z][-a-zA-Z0-9]{0,127}", values.get("StackName", "")):
        yield Rejection(400, "ValidationError", "A stack name has at most 128 letters, digits and hyphens, and starts with a letter")
