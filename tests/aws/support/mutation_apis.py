"""Generates random REST and HTTP APIs from features, each of which is one route and its traffic.

`BACKEND` and `ISSUER` stand for the URLs of the test's servers.
"""

import json
import re
import uuid
from collections import Counter

from lambda_support import uri
from mutation_backend import ORIGINS, POPULAR

REST = "RestApi"
HTTP = "HttpApi"
JSON = "application/json"
XML = "application/xml"
POOL = "arn:aws:cognito-idp:us-east-1:000000000000:userpool/us-east-1_"
ALLOW = {"Effect": "Allow", "Principal": "*", "Action": "execute-api:Invoke", "Resource": "execute-api:/*"}
CORS_HEADER = "method.response.header.Access-Control-Allow-"
LOG_FORMAT = '$context.identity.sourceIp "$context.httpMethod $context.path $context.protocol" $context.status $context.requestId'


def function(name):
    return uri(f"arn:aws:lambda:us-east-1:000000000000:function:{name}")


def rest_proxy(backend_path="items", **method):
    return {"integration": {"type": "HTTP_PROXY", "httpMethod": "ANY", "uri": f"BACKEND/v1/{backend_path}"}, **method}


def http_proxy(backend_path="items", **route):
    return {"integration": {"integrationType": "HTTP_PROXY", "integrationMethod": "ANY", "integrationUri": f"BACKEND/v1/{backend_path}"}, **route}


def non_proxy(integration, template, **method):
    headers = {f"{CORS_HEADER}Origin": "'*'", f"{CORS_HEADER}Methods": "'GET,PUT'", f"{CORS_HEADER}Headers": "'authorization,x-api-key'"}
    responses = {
        "200": {"statusCode": "200", "responseParameters": headers, "responseTemplates": {JSON: template}},
        "404": {"statusCode": "404", "selectionPattern": "4\\d\\d"},
    }
    declared = {status: {"statusCode": status, "responseParameters": dict.fromkeys(headers, False)} for status in ("200", "202", "404")}
    return {"integration": integration | {"integrationResponses": responses}, "methodResponses": declared, **method}


MOCK = non_proxy({"type": "MOCK", "requestTemplates": {JSON: '{"statusCode": 200}'}}, '{"healthy": true, "release": "$stageVariables.release"}')
MAPPINGS = {"integration.request.header.X-Backend-Key": "'key'", "integration.request.header.X-Backend-Tenant": "method.request.header.X-Tenant"}
UPLOAD = {"type": "HTTP", "httpMethod": "POST", "uri": "BACKEND/v1/upload", "passthroughBehavior": "WHEN_NO_MATCH"}
TEMPLATES = dict.fromkeys([JSON, XML], '{"name": "rex"}')
PARAMETERS = {"method.request.header.X-Tenant": False, "method.request.querystring.page": False}
HTTP_MAPPINGS = {"overwrite:header.x-backend-key": "key", "overwrite:header.x-backend-tenant": "$request.header.x-tenant"}
# A feature without a `verb` or a `path` gets a random one. Its path is below /FEATURE.
FEATURES = {
    REST: {
        "plain": rest_proxy(),
        "slow": rest_proxy("slow", verb="GET", path=""),
        "head": rest_proxy(verb="HEAD"),
        "any": rest_proxy(verb="ANY"),
        "greedy": rest_proxy("{proxy}", verb="ANY", path="/{proxy+}"),
        "tenant": rest_proxy(verb="GET", path="/{tenant}/status"),
        "keyed": rest_proxy(apiKeyRequired=True),
        "token": rest_proxy(authorizationType="CUSTOM", authorizer="token"),
        "request": rest_proxy(authorizationType="CUSTOM", authorizer="request", apiKeyRequired=True),
        "pool": rest_proxy(authorizationType="COGNITO_USER_POOLS", authorizer="pool"),
        "validated": rest_proxy(requestValidator="all", requestParameters=PARAMETERS),
        "unvalidated": rest_proxy(requestValidator="body", requestParameters=dict.fromkeys(PARAMETERS, True)),
        "model": rest_proxy(verb="POST", requestValidator="body", requestModels={JSON: "Pet"}),
        "function": {"integration": {"type": "AWS_PROXY", "httpMethod": "POST", "uri": function("app")}},
        "mock": MOCK,
        "preflight": MOCK | {"verb": "OPTIONS"},
        "mapped": non_proxy(
            {"type": "HTTP", "httpMethod": "GET", "uri": "BACKEND/v1/strict", "requestParameters": MAPPINGS},
            "$input.json('$')",
            requestParameters=PARAMETERS,
        ),
        "upload": non_proxy(UPLOAD | {"requestTemplates": TEMPLATES}, "{}", verb="POST"),
        "never": non_proxy(UPLOAD | {"requestTemplates": TEMPLATES, "passthroughBehavior": "NEVER"}, "{}", verb="POST"),
    },
    HTTP: {
        "plain": http_proxy(),
        "slow": http_proxy("slow", verb="GET", path=""),
        "head": http_proxy(verb="HEAD"),
        "any": http_proxy(verb="ANY"),
        "greedy": http_proxy("{proxy}", verb="ANY", path="/{proxy+}"),
        "default": http_proxy(verb="$default", path="/{proxy+}"),
        "tenant": http_proxy(verb="GET", path="/{tenant}/status"),
        "jwt": http_proxy(authorizationType="JWT", authorizer="jwt", authorizationScopes=["read", "write"]),
        "request": http_proxy(authorizationType="CUSTOM", authorizer="request"),
        "function": {"integration": {"integrationType": "AWS_PROXY", "integrationUri": function("app"), "payloadFormatVersion": "2.0"}},
        "mapped": {"integration": http_proxy("strict")["integration"] | {"requestParameters": HTTP_MAPPINGS}},
    },
}
PET = {
    "name": {"type": "string"},
    "age": {"type": "number"},
    "kind": {"enum": ["cat", "dog"]},
    "tags": {"type": "array", "items": {"type": "string"}},
    "owner": {"$ref": "https://apigateway.amazonaws.com/restapis/x/models/Owner"},
    "chip": {"oneOf": [{"type": "integer"}, {"type": "object", "required": ["code"]}]},
}
BODIES = [
    (JSON, '{"name": "rex"}'),
    (JSON, '{"name": "Tom 2", "age": 2.5, "kind": "cat", "tags": ["a", "a"], "owner": {}, "chip": 7}'),
    (JSON, '{"name": "rex", "chip": {"code": "a"}}'),
    (JSON, "{}"),
    (XML, "<name>rex</name>"),
    ("text/plain", "name"),
]
LAMBDA_AUTHORIZER = {"authorizerUri": function("allow"), "authorizerResultTtlInSeconds": 0}
REST_SOURCE = {"identitySource": "method.request.header.Authorization"}
HTTP_SOURCE = {"identitySource": ["$request.header.Authorization"]}
SETTINGS = {
    REST: {
        "authorizers": {
            "token": {"type": "TOKEN", **LAMBDA_AUTHORIZER, **REST_SOURCE},
            "request": {"type": "REQUEST", **LAMBDA_AUTHORIZER, **REST_SOURCE},
            "pool": {"type": "COGNITO_USER_POOLS", "providerARNs": [f"{POOL}own"], **REST_SOURCE},
        },
        "requestValidators": {"all": {"validateRequestBody": True, "validateRequestParameters": True}, "body": {"validateRequestBody": True}},
        "models": {"Pet": {"type": "object", "required": ["name"], "properties": PET}, "Owner": {"type": "object"}},
        "policy": [ALLOW],
    },
    HTTP: {
        "authorizers": {
            "jwt": {"type": "JWT", "jwtConfiguration": {"issuer": "ISSUER/issuer/own", "audience": ["shop", "app"]}, **HTTP_SOURCE},
            "request": {"type": "REQUEST", "authorizerPayloadFormatVersion": "2.0", "enableSimpleResponses": True, **LAMBDA_AUTHORIZER, **HTTP_SOURCE},
        },
        "corsConfiguration": {"allowOrigins": ORIGINS, "allowMethods": ["GET", "PUT"], "allowHeaders": ["authorization", "x-api-key"]},
    },
}


def copy(value):
    """Unlike `deepcopy`, also separates the parts that features share."""
    return json.loads(json.dumps(value))


def generate(rng, kind, feature):
    """Returns an API with `feature` and two other ones."""
    others = [name for name in FEATURES[kind] if name not in (feature, "slow")]
    routes = {}
    for name in [feature, *rng.sample(others, 2)]:
        route = {"verb": rng.choice(["GET", "ANY"]), "path": rng.choice(["", "/{id}", "/{id}/details"])} | FEATURES[kind][name]
        routes[name] = route | {"path": f"/{name}{route['path']}"}
    variables = {"variables": {"release": "one"}} if kind == REST else {}
    return copy(SETTINGS[kind] | {"routes": routes, "stage": variables | {"accessLogSettings": {"format": LOG_FORMAT}}})


def traffic(rng, route):
    """Returns the number of requests for each target of a route."""
    path = route["path"]
    if "{proxy+}" in path:
        counts = dict.fromkeys(POPULAR, 600) | {"orders/7/invoice": 2, "gone": 5}
        counts |= {f"users/{number}": 1 for number in rng.sample(range(10_000), 200)}
        return Counter({path.replace("{proxy+}", rest): count for rest, count in counts.items()})
    ids = ["admin", str(rng.choice([rng.randrange(1000), uuid.UUID(int=rng.getrandbits(128))]))]
    targets = [re.sub(r"\{\w+\}", one, path) for one in ids]
    return Counter({target: rng.randint(1, 50) for target in [*targets, f"{targets[1]}?page=2"]})


def to_spec(kind, api):
    """Converts an API to the `spec` of `sluice apply`."""
    spec = copy(api)
    spec["stages"] = {"prod": spec.pop("stage")}
    for route in spec.pop("routes").values():
        verb = route.pop("verb")
        path = route.pop("path")
        if kind == HTTP:
            spec.setdefault("routes", {})[verb if verb == "$default" else f"{verb} {path}"] = route
            continue
        integration = route["methodIntegration"] = route.pop("integration")
        if "{proxy}" in integration.get("uri", ""):
            route["requestParameters"] = {"method.request.path.proxy": True}
            integration["requestParameters"] = {"integration.request.path.proxy": "method.request.path.proxy"}
        spec.setdefault("resources", {}).setdefault(path, {"methods": {}})["methods"][verb] = route
    if kind == REST:
        spec["models"] = {name: {"contentType": JSON, "schema": json.dumps(schema)} for name, schema in spec["models"].items()}
    if "policy" in spec:
        spec["policy"] = json.dumps({"Version": "2012-10-17", "Statement": spec["policy"]})
    return spec
