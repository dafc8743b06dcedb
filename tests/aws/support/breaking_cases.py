"""Pairs of API definitions, and the breaking changes from the first to the second.

An expected change is the start of `ROUTE ! MESSAGE` if it is certain, or of `ROUTE ? MESSAGE` if it may break.
"""

import json

FUNCTION = "arn:aws:apigateway:us-east-1:lambda:path/2015-03-31/functions/arn:aws:lambda:us-east-1:000000000000:function:{}/invocations"
POOL = "arn:aws:cognito-idp:us-east-1:000000000000:userpool/us-east-1_{}"
MODEL = "https://apigateway.amazonaws.com/restapis/x/models/{}"
PAGE, TENANT = "method.request.querystring.page", "method.request.header.X-Tenant"
ALLOW = {"Effect": "Allow", "Principal": "*", "Action": "execute-api:Invoke", "Resource": "execute-api:/*"}
DENY = ALLOW | {"Effect": "Deny", "Resource": "execute-api:/*/GET/a"}
TEXT, KEY, IAM = {"type": "string"}, {"apiKeyRequired": True}, {"authorizationType": "AWS_IAM"}
JSON = "POST /a {} model Body (application/json): {}"


def routes(names):
    return names if isinstance(names, dict) else {name: {} for name in names}


def rest(methods=("GET /a",), **spec):
    resources = {}
    for name, fields in routes(methods).items():
        verb, path = name.split()
        resources.setdefault(path, {"methods": {}})["methods"][verb] = {"methodIntegration": {"type": "MOCK"}, **fields}
    validators = {"all": {"validateRequestBody": True, "validateRequestParameters": True}, "body": {"validateRequestBody": True}}
    return "RestApi", {"resources": resources, "requestValidators": validators, **spec}


def http(keys, **spec):
    integration = {"integrationType": "AWS_PROXY", "integrationUri": FUNCTION.format("backend")}
    return "HttpApi", {"routes": {key: {"integration": integration, **fields} for key, fields in routes(keys).items()}, **spec}


def socket(keys, **spec):
    all_routes = {key: {"integration": {"integrationType": "MOCK"}, **fields} for key, fields in routes(keys).items()}
    return "WebSocketApi", {"routeSelectionExpression": "$request.body.action", "routes": all_routes, **spec}


def models(**schemas):
    return {name: {"schema": json.dumps(schema), "contentType": "application/json"} for name, schema in schemas.items()}


def body(schema, validator="all", key="application/json", **others):
    method = {"requestModels": {key: "Body"}} | ({"requestValidator": validator} if validator else {})
    return rest({"POST /a": method}, models=models(Body=schema, **others))


def fields(required=None, **properties):
    return {"type": "object", "properties": properties} | ({"required": required} if required else {})


def needs(parameter, validator="all", route="GET /a"):
    return rest({route: {"requestParameters": {parameter: True}, "requestValidator": validator}})


def policy(*statements, **method):
    return rest({"GET /a": method}, policy=json.dumps({"Version": "2012-10-17", "Statement": statements}))


def custom(name="auth", function="auth", **settings):
    authorizer = {"type": "REQUEST", "authorizerUri": FUNCTION.format(function), "identitySource": TENANT, **settings}
    return rest({"GET /a": {"authorizationType": "CUSTOM", "authorizer": name}}, authorizers={name: authorizer})


def pools(names, scopes=()):
    authorizer = {"type": "COGNITO_USER_POOLS", "providerARNs": [POOL.format(name) for name in names], "identitySource": TENANT}
    method = {"authorizationType": "COGNITO_USER_POOLS", "authorizer": "auth", "authorizationScopes": scopes}
    return rest({"GET /a": method}, authorizers={"auth": authorizer})


def jwt(scopes=(), issuer="a", audience=("shop",), source="header.Authorization"):
    configuration = {"issuer": f"https://127.0.0.1/{issuer}", "audience": audience}
    authorizer = {"type": "JWT", "identitySource": f"$request.{source}", "jwtConfiguration": configuration}
    return http({"GET /a": {"authorizer": "auth", "authorizationScopes": scopes}}, authorizers={"auth": authorizer})


def message(schema, **spec):
    return socket({"send": {"requestModels": {"$default": "Body"}}}, models=models(Body=schema), **spec)


def tree(**leaf):
    return body(fields(root={"$ref": MODEL.format("Node")}), Node=fields(next={"$ref": MODEL.format("Node")}, name=TEXT | leaf))


def either(**leaf):
    return body({"oneOf": [{"$ref": "#/definitions/a"}, {"type": "null"}], "definitions": {"a": TEXT | leaf}})


def both(**leaf):
    return body({"allOf": [{"$ref": MODEL.format("Base")}, fields(b=TEXT)]}, Base=fields(a=TEXT | leaf))


CLOSED = {"additionalProperties": False}
CASES = {
    "removed method": (rest(["GET /a", "PUT /a"]), rest(), "PUT /a ! removed"),
    "added method": (rest(), rest(["GET /a", "PUT /a"])),
    "renamed path parameter": (needs("method.request.path.id", route="GET /{id}"), needs("method.request.path.pet", route="GET /{pet}")),
    "falls to ANY": (rest(["GET /a", "ANY /a"]), rest(["ANY /a"])),
    "falls to a protected greedy path": (
        rest(),
        rest({"ANY /{proxy+}": KEY}),
        "GET /a ! for requests that now go to ANY /{proxy+}, an API key",
        "GET /a ? removed; its requests now go to ANY /{proxy+}",
    ),
    "ANY is narrowed": (rest(["ANY /a"]), rest(), "ANY /a ! removed; only some of its requests now go to GET /a"),
    "greedy path is narrowed": (rest(["GET /{p+}"]), rest(["GET /{p}"]), "GET /{p+} ! removed; only some"),
    "new method takes requests": (rest(["ANY /{p+}"]), rest({"ANY /{p+}": {}, "GET /a": IAM}), "ANY /{p+} ! for requests that now go to GET /a, AWS_IAM"),
    "new open method": (rest(["ANY /{p+}"]), rest(["ANY /{p+}", "GET /a"])),
    "API key": (rest(), rest({"GET /a": KEY}), "GET /a ! an API key is now required"),
    "source of keys": (rest({"GET /a": KEY}), rest({"GET /a": KEY}, apiKeySource="AUTHORIZER"), " ? the source of API keys"),
    "opened": (rest({"GET /a": KEY | IAM}), rest()),
    "default endpoint": (rest(), rest(disableExecuteApiEndpoint=True), " ? the default endpoint"),
    "required parameter": (rest(), needs(PAGE), "GET /a ! query parameter page is now required"),
    "unchecked parameter": (rest(), needs(PAGE, "body")),
    "validator checks parameters": (needs(TENANT, "body"), needs(TENANT), "GET /a ! header x-tenant is now required"),
    "case of a header": (needs(TENANT), needs(TENANT.lower())),
    "authorization type": (custom(), rest({"GET /a": IAM}), "GET /a ! the authorization changes from CUSTOM to AWS_IAM"),
    "renamed authorizer": (custom(), custom("other")),
    "another authorizer": (custom(), custom("other", "backend"), "GET /a ? authorizer other has another function"),
    "identity source": (custom(), custom(identitySource=f"{TENANT}, {PAGE}"), "GET /a ! authorizer auth now needs query parameter page"),
    "unchecked identity source": (custom(), custom(identitySource=PAGE, authorizerResultTtlInSeconds=0)),
    "token pattern": (custom(type="TOKEN"), custom(type="TOKEN", identityValidationExpression="^a"), "GET /a ? authorizer auth has a new rule"),
    "removed pool": (pools("ab"), pools("a"), "GET /a ! authorizer auth no longer accepts user pool"),
    "pool without scopes": (pools("a", ["read"]), pools("a"), "GET /a ! an ID token"),
    "new policy": (rest(), policy(DENY | {"Effect": "Allow"}), " ? the resource policy changes"),
    "policy denies": (policy(ALLOW), policy(ALLOW, DENY), " ? the resource policy changes"),
    "looser policy": (policy(DENY, ALLOW), policy(ALLOW | {"Sid": "All"})),
    "removed policy": (policy(ALLOW), rest()),
    "removed policy with IAM": (policy(ALLOW, **IAM), rest({"GET /a": IAM}), " ? the resource policy changes"),
    "validator checks the body": (body(TEXT, None), body(TEXT), JSON.format("!", "the body is now validated")),
    "unchecked model": (body(TEXT, None), body(fields(["a"]), None)),
    "narrower content type": (body(TEXT, key="$default"), body(TEXT)),
    "optional property": (body(fields(a=TEXT) | CLOSED), body(fields(a=TEXT | {"description": "A"}, b=TEXT) | CLOSED)),
    "required property": (body(fields(a=TEXT)), body(fields(["a"], a=TEXT)), JSON.format("!", "$.a is now required")),
    "read-only property": (body(fields()), body(fields(["id"], id=TEXT | {"readOnly": True}))),
    "removed property": (body(fields(a=TEXT)), body(fields())),
    "forbidden property": (body(fields(a=TEXT) | CLOSED), body(fields() | CLOSED), JSON.format("!", "$.a is no longer allowed")),
    "closed object": (body(fields()), body(fields() | CLOSED), JSON.format("!", "$.* is no longer allowed")),
    "looser rules": (
        body(fields(["a"], a={"type": "integer", "minimum": 1, "maximum": 5}, b={"enum": [1]}, c=TEXT | {"pattern": "a"})),
        body(fields(a={"type": "number", "minimum": 0, "format": "double"}, b={"enum": [2, 1]}, c=TEXT | {"nullable": True, "minLength": 0})),
    ),
    "narrower type": (body({"type": "number"}), body({"type": "integer"}), JSON.format("!", '$ now has type "integer"')),
    "no longer nullable": (body(TEXT | {"nullable": True}), body(TEXT), JSON.format("!", "$ now has type")),
    "fewer values": (body({"items": {"enum": [1, 2]}}), body({"items": {"enum": [1]}}), JSON.format("!", "$[*] now has enum [1]")),
    "higher minimum": (body({"minimum": -2}), body({"minimum": -1}), JSON.format("!", "$ now has minimum -1")),
    "another pattern": (body({"pattern": "a"}), body({"pattern": "b"}), JSON.format("?", "$ may be stricter, because pattern")),
    "recursive reference": (tree(maxLength=9), tree(maxLength=5), JSON.format("!", "$.root.name now has maxLength 5")),
    "looser reference": (tree(maxLength=5), tree(maxLength=9)),
    "inlined reference": (body({"$ref": MODEL.format("Name")}, Name=TEXT), body(TEXT)),
    "reference in oneOf": (either(), either(minLength=1), JSON.format("!", "$ now has minLength 1")),
    "title in oneOf": (either(), either(title="A")),
    "reference in allOf": (both(), both(format="email"), JSON.format("!", "$.a now has format")),
    "flattened allOf": (both(), body(fields(a=TEXT | {"maxLength": 1})), JSON.format("?", "$ may be stricter, because allOf")),
    "further anyOf branch": (body({"anyOf": [TEXT]}), body({"anyOf": [{"type": "null"}, TEXT]})),
    "HTTP: removed route": (http(["GET /a", "$default"]), http(["GET /a"]), "$default ! removed"),
    "HTTP: falls to $default": (http(["GET /a", "$default"]), http(["$default"]), "GET /a ? removed; its requests now go to $default"),
    "HTTP: renamed path parameter": (http(["GET /a/{id}"]), http(["GET /a/{pet}"]), "GET /a/{id} ? the integration or authorizer now sees GET /a/{pet}"),
    "HTTP: authorizer": (http(["GET /a"]), jwt(), "GET /a ! JWT authorization is now required"),
    "HTTP: first scope": (jwt(), jwt(["read"]), "GET /a ! a token now needs the scope read"),
    "HTTP: fewer scopes": (jwt(["read", "all"]), jwt(["all"]), "GET /a ! a token now needs the scope all"),
    "HTTP: more scopes and audiences": (jwt(["read"]), jwt(["read", "all"], audience=["shop", "app"])),
    "HTTP: issuer": (jwt(), jwt(issuer="b"), "GET /a ! authorizer auth no longer accepts audience shop of issuer https://127.0.0.1/a"),
    "HTTP: audience": (jwt(), jwt(audience=["app"]), "GET /a ! authorizer auth no longer accepts audience shop"),
    "HTTP: identity source": (jwt(), jwt(source="querystring.token"), "GET /a ! authorizer auth now needs query parameter token"),
    "WebSocket: removed route": (socket(["send", "ping"]), socket(["ping"]), "send ! removed"),
    "WebSocket: falls to $default": (socket(["send", "$default"]), socket(["$default"]), "send ? removed; its requests now go to $default"),
    "WebSocket: removed events": (socket(["$connect", "$disconnect", "send"]), socket(["send"])),
    "WebSocket: first $connect": (socket(["send"]), socket({"send": {}, "$connect": IAM}), "$connect ! AWS_IAM authorization", "$connect ? integration is added"),
    "WebSocket: parameter": (
        socket(["$connect"]),
        socket({"$connect": {"requestParameters": {"route.request.querystring.room": True}}}),
        "$connect ! query parameter room is now required",
    ),
    "WebSocket: model": (message(fields()), message(fields(["to"])), "send ! model Body ($default): $.to is now required"),
    "WebSocket: unchecked model": (message(fields()), message(fields(["to"]), disableSchemaValidation=True)),
    "WebSocket: selection": (socket(["send"]), socket(["send"], routeSelectionExpression="$request.body.op"), " ? the route selection"),
}
