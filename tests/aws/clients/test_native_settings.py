"""Sets every setting that AWS does not have, lets another writer write without it, and checks the documented result.

The settings come from the schema: a field is native if its comment says so, or if no shape of AWS's models has its name.
"""

import json
import re

import pytest
from files_support import write
from paths import ROOT
from rollout_support import SECRET
from stack_support import Stack, ref, resource

ROOTS = ["RestApi", "Stage", "Method", "Authorizer", "Route", "RouteIntegration", "UsagePlan", "ApiKey", "VpcLink", "DomainName", "Function", "Alarm"]
NOT_SETTINGS = {
    "the cluster sets it": "level previousDeploymentId cacheEpoch authorizerCacheEpoch emptyMaps sealedValue valueHash sealedVariables lastVersion",
    "it is only an input": "expiresInSeconds",
    "AWS's API sets it": "allowMissingBackends basePathPosition dimensionOrder region sha256",
    "AWS has it in another form": "documentation routeResponses mappings issuers defaultAlgorithms loadBalancerArns network certificateId lambdaSettings eventInvokeConfigs",
    "it defines a backend that AWS's API cannot create": "aggregation directory credential",
}
OF_METHOD = {"protection": {"maxInFlight": 50}, "cacheStaleIfErrorSeconds": 60}
OF_PROXY = {"webSocketPassthrough": True, "backendProtocol": "HTTP1", "requestTransferMode": "BUFFERED"}
# By the kind of a file and the message in it: the path and a value of each setting.
SETTINGS = {
    ("RestApi", "Stage"): {
        **{("methodSettings", key, name): value for key in ("*/*", "~1/GET") for name, value in OF_METHOD.items()},
        ("accessLogSettings", "escapeFormulas"): False,
        ("rateLimitHeaders",): True,
        ("redactedNames",): ["pin"],
        ("reverseProxy",): True,
        ("lambdaCredential",): "lambda",
        ("mcp",): {"enabled": True},
        ("rolloutPolicy",): {"stepSeconds": 60},
        ("rolloutWebhook",): {"url": "http://127.0.0.1:1/hook", "signingSecret": SECRET},
    },
    ("RestApi", "Method"): {("methodIntegration", name): value for name, value in OF_PROXY.items()},
    ("HttpApi", "Stage"): {
        **{(*entry, name): value for entry in [("defaultRouteSettings",), ("routeSettings", "GET /a")] for name, value in OF_METHOD.items()},
        ("accessLogSettings", "escapeFormulas"): False,
    },
    ("HttpApi", "RouteIntegration"): {
        **{(name,): value for name, value in OF_PROXY.items()},
        ("responseTransferMode",): "BUFFERED",
        ("cacheKeyParameters",): ["$request.querystring.page"],
    },
    ("WebSocketApi", "Stage"): {("webSocketLimits",): {"idleTimeoutSeconds": 60}, ("defaultRouteSettings", "protection"): OF_METHOD["protection"]},
    ("UsagePlan", "UsagePlan"): {("mode",): "no-wait", ("onIsolation",): "closed", ("quotaOnUnavailable",): "allow"}
    | {("per",): "claim:sub", ("when",): "claim:tier=pro", ("maxCallers",): 500},
    ("ApiKey", "ApiKey"): {("expiresDate",): 4_000_000_000},
    ("VpcLink", "VpcLink"): {
        ("healthCheck",): {"healthCheckProtocol": "TCP"},
        ("mappedArns",): ["arn:aws:elasticloadbalancing:us-east-1:000000000000:loadbalancer/net/native/50dc"],
        ("cloudMap",): {"refreshIntervalSeconds": 20},
    },
    ("Alarm", "Alarm"): {("signingSecret",): SECRET},
}
LOG = {"DestinationArn": "arn:aws:logs:us-east-1:000000000000:log-group:native", "Format": "$context.requestId"}
BACKEND = "http://127.0.0.1:1/"


def native_fields(cluster):
    """Returns the root message and the name of each native field."""
    models = [cluster.client(name).meta.service_model for name in ("apigateway", "apigatewayv2", "lambda", "cloudwatch")]
    in_aws = {member.lower() for model in models for shape in model.shape_names for member in getattr(model.shape_for(shape), "members", ())}
    schema = "".join(path.read_text() for path in (ROOT / "proto/sluice/model/v1").glob("*.proto"))
    field = re.compile(r"((?:  //.*\n)*)  (?:optional |repeated )?(?:map<\w+, )?(\w+)>? (\w+) = ")
    messages = {name: field.findall(body) for name, body in re.findall(r"^message (\w+) \{\n(.*?)^}", schema, re.DOTALL | re.MULTILINE)}

    def walk(message):
        for comment, kind, name in messages.get(message, []):
            if name.replace("_", "") in in_aws and "Not in AWS" not in comment:
                yield from walk(kind)
            elif "set by the leader" not in comment.lower():
                yield re.sub("_(.)", lambda found: found[1].upper(), name)

    return {(root, name) for root in ROOTS for name in walk(root)}


def template(name, release, has_parents=True):
    """Every resource changes with `release`. With `has_parents`, stages set the fields that contain native settings."""
    text, number = {"Description": f"release {release}"}, {"ThrottlingBurstLimit": 100 + release}
    rest, http = {"RestApiId": ref("Rest")}, {"ApiId": ref("Http")}
    settings = {
        "Rest": {"MethodSettings": [{"ResourcePath": "/*", "HttpMethod": "*", **number}], "AccessLogSetting": LOG},
        "Http": {"DefaultRouteSettings": number, "RouteSettings": {"GET /a": number}, "AccessLogSettings": LOG},
        "Socket": {"DefaultRouteSettings": number},
    }
    settings = {api: text | (own if has_parents else {}) for api, own in settings.items()}
    proxy = {"Type": "HTTP_PROXY", "IntegrationHttpMethod": "GET", "Uri": f"{BACKEND}{release}"}
    alarm = {"Namespace": "AWS/ApiGateway", "MetricName": "Count", "Statistic": "Sum", "Period": 60, "EvaluationPeriods": 1, "Threshold": release}
    return {
        "Rest": resource("ApiGateway::RestApi", Name=f"{name}-RestApi", **text),
        "Get": resource("ApiGateway::Method", **rest, ResourceId={"Fn::GetAtt": ["Rest", "RootResourceId"]}, HttpMethod="GET", Integration=proxy),
        f"Release{release}": resource("ApiGateway::Deployment", **rest),
        "RestStage": resource("ApiGateway::Stage", **rest, StageName="live", DeploymentId=ref(f"Release{release}"), **settings["Rest"]),
        "Http": resource("ApiGatewayV2::Api", Name=f"{name}-HttpApi", ProtocolType="HTTP", **text),
        "Proxy": resource("ApiGatewayV2::Integration", **http, **text, IntegrationType="HTTP_PROXY", IntegrationMethod="GET", IntegrationUri=BACKEND, PayloadFormatVersion="1.0"),
        "Route": resource("ApiGatewayV2::Route", **http, RouteKey="GET /a", Target={"Fn::Sub": "integrations/${Proxy}"}),
        "HttpStage": resource("ApiGatewayV2::Stage", **http, StageName="live", **settings["Http"]),
        "Socket": resource("ApiGatewayV2::Api", Name=f"{name}-WebSocketApi", ProtocolType="WEBSOCKET", RouteSelectionExpression="$request.body.action"),
        "SocketStage": resource("ApiGatewayV2::Stage", ApiId=ref("Socket"), StageName="live", **settings["Socket"]),
        "Plan": resource("ApiGateway::UsagePlan", UsagePlanName=f"{name}-UsagePlan", Throttle={"RateLimit": release, "BurstLimit": release}),
        "Key": resource("ApiGateway::ApiKey", Name=f"{name}-ApiKey", **text),
        "Link": resource("ApiGateway::VpcLink", Name=f"{name}-VpcLink", TargetArns=["127.0.0.1:1"], **text),
        "Alarm": resource("CloudWatch::Alarm", AlarmName=f"{name}-Alarm", ComparisonOperator="GreaterThanThreshold", **alarm),
    }


def part(document, message):
    """Returns the only instance of a message in a file."""
    spec = document["spec"]
    if message == "Stage":
        return spec["stages"]["live"]
    if message == "Method":
        return spec["resources"]["/"]["methods"]["GET"]
    if message == "RouteIntegration":
        integration = spec["routes"]["GET /a"]["integration"]
        return spec["integrations"][integration] if isinstance(integration, str) else integration
    return spec


def entries(files):
    """Yields the name of each setting, the object that has it, and a value for it."""
    for (kind, message), settings in SETTINGS.items():
        for path, value in settings.items():
            parent = part(files[kind], message)
            for key in path[:-1]:
                parent = parent.setdefault(key, {})
            yield (kind, message, *path), parent, value


class Objects:
    """A stack whose objects have all settings."""

    def __init__(self, cluster, directory):
        self.cluster, self.directory = cluster, directory
        self.stack = Stack(cluster.client("cloudformation"))
        self.ids = self.stack.create(template(self.stack.name, 1)).ids()
        self.plain_files, files = self.export(), self.export()
        for name, parent, value in entries(files):
            parent[name[-1]] = value
        self.apply(files)
        self.initial = self.values()
        assert [name for name, value in self.initial.items() if value is None] == []

    def export(self):
        return {kind: self.cluster.cli("get", kind, f"{self.stack.name}-{kind}")["items"][0] for kind in dict(list(SETTINGS))}

    def apply(self, files):
        self.cluster.cli("apply", "-f", write(self.directory, *files.values()))

    def values(self):
        return {name: parent.get(name[-1]) for name, parent, _ in entries(self.export())}

    def lost(self):
        return {name for name, value in self.values().items() if value != self.initial[name]}

    def named(self, *names):
        return {name for name in self.initial if set(name) & set(names)}


@pytest.fixture
def objects(cluster, tmp_path):
    created = Objects(cluster, tmp_path)
    yield created
    created.stack.delete()


def test_every_native_field_of_the_schema_has_a_value_here(cluster):
    covered = {(message, path[-1]) for (_, message), settings in SETTINGS.items() for path in settings}
    exempt, native = " ".join(NOT_SETTINGS.values()).split(), native_fields(cluster)
    assert {field for field in native - covered if field[1] not in exempt} == set()
    assert covered <= native


def test_a_stack_retains_all_but_the_option_of_an_access_log_that_it_removes(objects):
    objects.stack.update(template(objects.stack.name, 2))
    assert objects.lost() == set()
    objects.stack.update(template(objects.stack.name, 3, has_parents=False))
    assert objects.lost() == objects.named("escapeFormulas")


def test_update_stage_retains_all(cluster, objects):
    rest, v2 = cluster.client("apigateway"), cluster.client("apigatewayv2")
    values = {"/*/*/metrics/enabled": "true", "/~1/GET/logging/loglevel": "INFO", "/accessLogSettings/format": "$context.requestId,$context.status"}
    replacements = [{"op": "replace", "path": path, "value": value} for path, value in values.items()]
    for patches in (replacements, [{"op": "remove", "path": path} for path in ("/*/*", "/~1/GET")], replacements):
        rest.update_stage(restApiId=objects.ids["Rest"], stageName="live", patchOperations=patches)
    http, limit = {"ApiId": objects.ids["Http"], "StageName": "live"}, {"ThrottlingRateLimit": 5}
    v2.update_stage(**http, DefaultRouteSettings=limit, RouteSettings={"GET /a": limit}, AccessLogSettings=LOG)
    v2.delete_route_settings(**http, RouteKey="GET /a")
    v2.update_stage(ApiId=objects.ids["Socket"], StageName="live", DefaultRouteSettings=limit)
    assert objects.lost() == set()


def test_an_import_replaces_only_those_of_integrations(cluster, objects):
    def definition(kind, path, **members):
        integration = {"type": "http_proxy", "httpMethod": "GET", "uri": BACKEND, **members}
        paths = {path: {"get": {"responses": {}, "x-amazon-apigateway-integration": integration}}}
        return json.dumps({"openapi": "3.0.1", "info": {"title": f"{objects.stack.name}-{kind}", "version": "1"}, "paths": paths})

    cluster.client("apigateway").put_rest_api(restApiId=objects.ids["Rest"], mode="overwrite", body=definition("RestApi", "/"))
    cluster.client("apigatewayv2").reimport_api(ApiId=objects.ids["Http"], Body=definition("HttpApi", "/a", payloadFormatVersion="1.0"))
    assert objects.lost() == objects.named("Method", "RouteIntegration")


def test_a_file_removes_all_that_it_omits(objects):
    objects.apply(objects.plain_files)
    assert objects.lost() == set(objects.initial)
