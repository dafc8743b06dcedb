"""Probes that use a reference at run time. Each takes the lab, the holder and the target, and returns whether the target took effect."""

import base64
import contextlib
import json
import socket
import ssl
import time
import uuid

import tls_support
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from harness import REGION, request
from reference_lab import KEY_VALUE, SECRET, expand, key_id

# How long a probe waits for an effect that follows its trigger asynchronously.
DELAY_SECONDS = 2


def happens(condition):
    deadline = time.monotonic() + DELAY_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.1)
    return True


def watch_backend(lab, target):
    """Returns a function that reports whether the backend has since been called in the target's name."""
    start = len(lab.paths)
    return lambda: any(target.name in path for path in lab.paths[start:])


def get(lab, api_id, path="/", headers=None):
    return request(f"{lab.data.urls['http']}/prod{path}", headers={"Host": f"{api_id}.execute-api.localhost", **(headers or {})})


def get_domain(lab, holder, target, path):
    name = target.name if target.objects[0]["kind"] == "domain" else holder.name
    return request(lab.data.urls["http"] + path, headers={"Host": f"{name}.names.test", "X-Version": "1"})


def invoke(holder, event, **options):
    """Returns the function's result as text, which is empty if it failed."""
    payload = base64.b64encode(json.dumps(event).encode()).decode()
    response = holder.owner.grpc.call("Functions/Invoke", {"functionName": holder.name, "payload": payload, **options}).message
    return "" if response.get("failed") else base64.b64decode(response.get("payload", "")).decode()


def calls_backend(lab, holder, target):
    was_called = watch_backend(lab, target)
    get(lab, holder.api_id)
    return was_called()


def blocks(lab, holder, target):
    return "Forbidden" in get(lab, holder.api_id or target.api_id).body.decode()


def admits_key(lab, holder, target):
    value = expand(KEY_VALUE, holder.values) + ("" if holder.api_id else f"-{holder.name}")
    return get(lab, holder.api_id or target.api_id, "/key", {"X-Api-Key": value}).status == 200


def admits_signature(lab, holder, _):
    signed = AWSRequest("GET", f"http://{holder.api_id}.execute-api.localhost/prod/iam")
    SigV4Auth(Credentials(key_id(holder.name), SECRET), "execute-api", REGION).add_auth(signed)
    return get(lab, holder.api_id, "/iam", dict(signed.headers)).status == 200


def serves_domain(lab, holder, target):
    return get_domain(lab, holder, target, "/").status == 200


def serves_portal(lab, holder, target):
    return get_domain(lab, holder, target, "/api/catalog").status == 200


def lists_in_portal(lab, holder, target):
    return target.values["id"].encode() in get_domain(lab, holder, target, "/api/catalog").body


def completes_handshake(lab, holder, _):
    context = ssl.create_default_context(cafile=lab.ca.file)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    context.load_cert_chain(lab.identity.file, lab.identity.key_file)
    host = f"{holder.name}.names.test"
    with contextlib.suppress(OSError), context.wrap_socket(socket.create_connection(lab.data.addresses["https"].split(":"), 30), server_hostname=host) as tls:
        return bool(tls_support.get(tls, host).status)
    return False


def signs_invocation(lab, holder, target):
    was_called = watch_backend(lab, target)
    invoke(holder, {})
    return was_called()


def receives_key(_, holder, target):
    return key_id(target.name) in invoke(holder, {})


def imports_layer(_, holder, __):
    return "layered" in invoke(holder, {"module": "layered"})


def invokes_function(lab, holder, target):
    """The holder's code invokes the target, or else the function `<holder>-callee`."""
    was_called = watch_backend(lab, target)
    name = target.name if target.objects[0]["kind"] == "function" else f"{holder.name}-callee"
    result = invoke(holder, {"service": "LAMBDA", "path": f"/2015-03-31/functions/{name}/invocations", "body": "{}", "headers": {}})
    return bool(result) or was_called()


def reads_parameter(_, holder, target):
    headers = {"X-Amz-Target": "AmazonSSM.GetParameter", "Content-Type": "application/x-amz-json-1.1"}
    return target.name in invoke(holder, {"service": "SSM", "path": "/", "body": json.dumps({"Name": target.name}), "headers": headers})


def delivers(event):
    def probe(lab, holder, target):
        was_called = watch_backend(lab, target)
        invoke(holder, event, invocationType="Event")
        return happens(was_called)

    return probe


def polls(lab, _, target):
    # A poll that started before the last change may still be on its way.
    time.sleep(1)
    return happens(watch_backend(lab, target))


def writes_log(lab, holder, target):
    """Any line of the holder counts that was written since the first probe after the target's last move."""
    mark = holder.values.setdefault(f"mark {id(target)} {target.owner.name}", uuid.uuid4().hex)
    if holder.api_id:
        get(lab, holder.api_id, headers={"User-Agent": mark})
    else:
        invoke(holder, {"log": mark})
    return happens(lambda: mark in str(target.owner.call("logs", "filter_log_events", logGroupName=target.name)))


def updates_stack(_, holder, __):
    """Deploys the template again, with a new value in place of `first run`."""
    body = json.dumps(holder.stack.sections).replace("first run", uuid.uuid4().hex)
    if not holder.owner.call("cloudformation", "update_stack", StackName=holder.stack.id, TemplateBody=body):
        return False
    return holder.owner.wait_for(holder.stack) == "UPDATE_COMPLETE"


def calls_provider(lab, holder, target):
    was_called = watch_backend(lab, target)
    updates_stack(lab, holder, target)
    return was_called()
