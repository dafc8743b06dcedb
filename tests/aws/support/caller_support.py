"""An API whose Lambda authorizer takes any token for the URL-encoded name of the caller."""

import contextlib
import json
import urllib.parse

from availability_support import start_backend
from files_support import document, rest_api, write
from harness import ACCOUNT, REGION
from lambda_support import unique, uri
from ownership_support import MOCK


@contextlib.contextmanager
def start_caller_api(cli, directory):
    """Yields the API's ID and the tokens that the authorizer has seen. `/prod/keyed` also needs the token to be an API key."""
    name, tokens = unique("callers"), []

    def authorize(handler):
        token = json.loads(handler.rfile.read(int(handler.headers["Content-Length"])))["authorizationToken"]
        tokens.append(token)
        policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "execute-api:Invoke", "Resource": "*"}]}
        handler.respond(json.dumps({"principalId": urllib.parse.unquote(token), "usageIdentifierKey": token, "policyDocument": policy}).encode())

    api = rest_api(name, MOCK)
    method = api["spec"]["resources"]["/"]["methods"]["GET"]
    method |= {"authorizationType": "CUSTOM", "authorizer": "check"}
    api["spec"]["resources"]["/keyed"] = {"methods": {"GET": method | {"apiKeyRequired": True}}}
    function = uri(f"arn:aws:lambda:{REGION}:{ACCOUNT}:function:{name}")
    authorizer = {"type": "TOKEN", "authorizerUri": function, "identitySource": "method.request.header.Authorization"}
    api["spec"] |= {"apiKeySource": "AUTHORIZER", "authorizers": {"check": authorizer}}
    with start_backend(authorize) as url:
        cli("apply", "-f", write(directory, document("Function", name, endpoint=url), api))
        yield cli("api", "get", name)["id"], tokens
