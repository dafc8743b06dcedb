"""Sets every setting that AWS lacks, lets each writer that speaks AWS's model write again, and checks that the settings remain.

The settings are the fields that the schema marks with the option `native`.
"""

import json
import re

import pytest
from aws_proxy import aws_proxy
from files_support import document, write
from harness import ACCOUNT, error_of, eventually, start_cluster
from lambda_support import create_function, deploy
from lambda_support import definition as function_api
from migrate_support import Source, run
from native_support import (
    AUTHORIZER_URI,
    BACKEND,
    DEFAULTS,
    LOG,
    OBJECTS,
    OF_API,
    OF_PROXY,
    SETTINGS,
    Objects,
    prepare,
    template,
)
from paths import ROOT
from stack_support import Stack, ref, resource

ROOTS = "Account Alarm ApiKey Authorizer Certificate DomainName Function Method RestApi Route RouteIntegration Stage UsagePlan VpcLink"
# The fields that AWS's models lack, and that need no mark.
NOT_SETTINGS = {
    "the cluster sets it": "level previousDeploymentId cacheEpoch authorizerCacheEpoch emptyMaps sealedValue valueHash sealedVariables lastVersion "
    "updatedDate",
    "each import derives it from its file": "trailingSlashPaths",
    "it is only an input": "expiresInSeconds",
    "AWS's API sets it": "allowMissingBackends basePathPosition dimensionOrder region sha256 signedRegion",
    "AWS has it in another form": "documentation routeResponses mappings issuers defaultAlgorithms loadBalancerArns network certificateId lambdaSettings "
    "eventInvokeConfigs acme",
    "it is an alternative to the archive that AWS's API sends": "directory",
}
# AWS has no such object. Its API and a migration only replace the certificates of a stored copy.
OF_TRUST_STORES = {("TrustStore", "revocationLists"), ("TrustStore", "chainSource")}
OTHER_TYPE = "the writer replaces the type that needs the setting"
APIS = {"RestApi", "HttpApi", "WebSocketApi"}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    directory = tmp_path_factory.mktemp("cluster")
    with start_cluster(directory / "dev.log", "--control-nodes", "1", "--data-nodes", "1") as running:
        running.log = directory / "dev.log"
        prepare(running, directory)
        yield running


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    directory = tmp_path_factory.mktemp("source")
    with start_cluster(directory / "dev.log", "--control-nodes", "1", "--data-nodes", "1") as running, aws_proxy(running.endpoint) as proxy:
        prepare(running, directory)
        yield Source(running, proxy)


@pytest.fixture
def objects(cluster, tmp_path):
    stack = Stack(cluster.client("cloudformation"))
    ids = stack.create(template(stack.name, 1)).ids()
    created = Objects(cluster, tmp_path, stack.name, certificate=ids["Certificate"].split("/")[-1])
    created.stack, created.ids = stack, ids
    yield created
    stack.delete()


def schema():
    """Returns the comment, type, JSON name and mark of each field, by message."""
    text = "".join(path.read_text() for path in (ROOT / "proto/sluice/model/v1").glob("*.proto"))
    field = re.compile(r"((?:  //.*\n)*)  (?:optional |repeated )?(?:map<\w+, )?(\w+)>? (\w+) = \d+( \[\(native\) = true])?")
    bodies = re.findall(r"^message (\w+) \{\n(.*?)^}", text, re.DOTALL | re.MULTILINE)
    return {
        message: [(comment, kind, re.sub("_(.)", lambda found: found[1].upper(), name), mark) for comment, kind, name, mark in field.findall(body)]
        for message, body in bodies
    }


def test_every_field_that_aws_lacks_is_marked(cluster):
    models = [cluster.client(name).meta.service_model for name in ("apigateway", "apigatewayv2", "lambda", "cloudwatch", "acm")]
    in_aws = {member.lower() for model in models for shape in model.shape_names for member in getattr(model.shape_for(shape), "members", ())}
    messages, exempt = schema(), " ".join(NOT_SETTINGS.values()).split()

    def unmarked(message):
        for comment, kind, name, mark in messages.get(message, []):
            if mark or "set by the leader" in comment.lower():
                continue
            if name.lower() in in_aws and "Not in AWS" not in comment:
                yield from unmarked(kind)
            elif name not in exempt:
                yield message, name

    assert {field for root in ROOTS.split() for field in unmarked(root)} == set()


def test_every_marked_field_has_a_value_here():
    marked = {(message, name) for message, fields in schema().items() for _, _, name, mark in fields if mark}
    assert {(message, name) for message, values in SETTINGS.values() for name in values} == marked - OF_TRUST_STORES


def replacements(**values):
    return [{"op": "replace", "path": f"/{name}", "value": value} for name, value in values.items()]


def root_method(objects, verb):
    api = objects.cluster.client("apigateway").get_rest_api(restApiId=objects.ids["Rest"])
    return {"restApiId": api["id"], "resourceId": api["rootResourceId"], "httpMethod": verb}


def update_operations(objects):
    cluster, ids, names = objects.cluster, objects.ids, objects.names
    rest, v2, functions = (cluster.client(name) for name in ("apigateway", "apigatewayv2", "lambda"))
    description = {"patchOperations": replacements(description="updated")}
    rest.update_rest_api(restApiId=ids["Rest"], **description)
    for verb in ("GET", "POST"):
        rest.update_method(**root_method(objects, verb), patchOperations=replacements(operationName=verb))
        rest.update_integration(**root_method(objects, verb), patchOperations=replacements(timeoutInMillis="900"))
    rest.update_authorizer(restApiId=ids["Rest"], authorizerId=ids["Guard"], patchOperations=replacements(authorizerResultTtlInSeconds="0"))
    values = {"*/*/metrics/enabled": "true", "~1/GET/logging/loglevel": "INFO", "accessLogSettings/format": "$context.requestId,$context.status"}
    for patches in (replacements(**values), [{"op": "remove", "path": path} for path in ("/*/*", "/~1/GET")], replacements(**values)):
        rest.update_stage(restApiId=ids["Rest"], stageName="live", patchOperations=patches)
    rest.create_deployment(restApiId=ids["Rest"], stageName="live")
    rest.update_usage_plan(usagePlanId=ids["Plan"], **description)
    rest.update_api_key(apiKey=ids["Key"], **description)
    rest.update_vpc_link(vpcLinkId=ids["Link"], **description)
    rest.update_account(patchOperations=replacements(cloudwatchRoleArn=f"arn:aws:iam::{ACCOUNT}:role/updated"))
    rest.update_domain_name(domainName=names["DomainName"], patchOperations=replacements(routingMode="ROUTING_RULE_ONLY"))
    v2.update_domain_name(DomainName=names["DomainName"], DomainNameConfigurations=[{"IpAddressType": "dualstack"}])
    limit = {"ThrottlingRateLimit": 5}
    for api in ("Http", "Socket"):
        v2.update_api(ApiId=ids[api], Description="updated")
        v2.update_stage(ApiId=ids[api], StageName="live", DefaultRouteSettings=limit)
    for integration in ("Proxy", "Other"):
        v2.update_integration(ApiId=ids["Http"], IntegrationId=ids[integration], TimeoutInMillis=900)
    v2.update_stage(ApiId=ids["Http"], StageName="live", RouteSettings={"GET /a": limit}, AccessLogSettings=LOG)
    v2.delete_route_settings(ApiId=ids["Http"], StageName="live", RouteKey="GET /a")
    for function in ("Function", "Endpoint"):
        functions.update_function_configuration(FunctionName=names[function], Description="updated")
    cluster.client("acm").add_tags_to_certificate(CertificateArn=ids["Certificate"], Tags=[{"Key": "updated", "Value": "yes"}])
    cluster.client("cloudwatch").disable_alarm_actions(AlarmNames=[names["Alarm"]])


def put_operations(objects):
    cluster = objects.cluster
    for verb in ("GET", "POST"):
        cluster.client("apigateway").put_integration(**root_method(objects, verb), type="HTTP_PROXY", integrationHttpMethod="GET", uri=BACKEND)
    cluster.client("cloudwatch").put_metric_alarm(**template(objects.stack.name, 2)["Alarm"]["Properties"], AlarmActions=[BACKEND])
    cluster.client("lambda").put_function_concurrency(FunctionName=objects.names["Function"], ReservedConcurrentExecutions=1)


def type_changes(objects):
    rest, v2, ids = objects.cluster.client("apigateway"), objects.cluster.client("apigatewayv2"), objects.ids
    rest.put_integration(**root_method(objects, "GET"), type="MOCK")
    token = replacements(type="TOKEN", authorizerUri=AUTHORIZER_URI, identitySource="method.request.header.Authorization")
    rest.update_authorizer(restApiId=ids["Rest"], authorizerId=ids["Guard"], patchOperations=token)
    function = {"IntegrationType": "AWS_PROXY", "IntegrationMethod": "POST", "IntegrationUri": AUTHORIZER_URI, "PayloadFormatVersion": "2.0"}
    for integration in ("Proxy", "Other"):
        v2.update_integration(ApiId=ids["Http"], IntegrationId=ids[integration], **function)


def definitions(objects):
    """Returns OpenAPI files with the routes of the REST API and of the HTTP API."""

    def definition(api, routes, **members):
        paths = {}
        for verb, path in routes:
            integration = {"type": "http_proxy", "httpMethod": "GET", "uri": BACKEND, **members}
            paths.setdefault(path, {})[verb] = {"responses": {}, "x-amazon-apigateway-integration": integration}
        return {"openapi": "3.0.1", "info": {"title": objects.names[api], "version": "1"}, "paths": paths}

    rest = definition("RestApi", [("get", "/"), ("post", "/")])
    guard = {"type": "apiKey", "name": "Authorization", "in": "header", "x-amazon-apigateway-authtype": "custom"}
    rest["components"] = {"securitySchemes": {"guard": guard | {"x-amazon-apigateway-authorizer": {"type": "token", "authorizerUri": AUTHORIZER_URI}}}}
    rest["paths"]["/"]["post"]["security"] = [{"guard": []}]
    return rest, definition("HttpApi", [("get", "/a"), ("get", "/b")], payloadFormatVersion="1.0")


def import_operations(objects, mode="overwrite"):
    rest, http = map(json.dumps, definitions(objects))
    first = objects.cluster.client("apigateway").put_rest_api(restApiId=objects.ids["Rest"], mode=mode, body=rest, failOnWarnings=True)
    second = objects.cluster.client("apigatewayv2").reimport_api(ApiId=objects.ids["Http"], Body=http, FailOnWarnings=True)
    return str(first["warnings"] + second["Warnings"])


def merging_import(objects):
    return import_operations(objects, "merge")


def import_command(objects):
    results = []
    for api, definition in zip(("Rest", "Http"), definitions(objects), strict=True):
        (objects.directory / "api.json").write_text(json.dumps(definition))
        results.append(objects.cluster.run("api", "import", objects.directory / "api.json", "--update", objects.ids[api]))
    assert [result.returncode for result in results] == [0, 0], results
    return str(results)


def stack_update(objects):
    return objects.stack.update(template(objects.stack.name, 2)).reasons()


def stack_update_without_parents(objects):
    return objects.stack.update(template(objects.stack.name, 2, has_parents=False)).reasons()


REPLACED_TYPES = dict.fromkeys(["aggregation", "urlConfiguration"], OTHER_TYPE)
# By writer: the objects that it writes, and the settings that it removes from them, with the reason.
WRITERS = {
    update_operations: (OBJECTS, {}),
    put_operations: ({"RestApi", "Alarm", "Function"}, {"Integration.aggregation": OTHER_TYPE}),
    type_changes: ({"RestApi", "HttpApi"}, dict.fromkeys([*OF_PROXY, "RouteIntegration.aggregation", "urlConfiguration"], OTHER_TYPE)),
    import_operations: ({"RestApi", "HttpApi"}, REPLACED_TYPES),
    merging_import: ({"RestApi", "HttpApi"}, REPLACED_TYPES),
    import_command: ({"RestApi", "HttpApi"}, REPLACED_TYPES),
    stack_update: (OBJECTS - {"Endpoint"}, REPLACED_TYPES),
    stack_update_without_parents: (OBJECTS - {"Endpoint"}, REPLACED_TYPES | {"escapeFormulas": "the template removes the access log"}),
}
# These share their code with another writer.
VARIANTS = {merging_import, import_command, stack_update_without_parents}


def check(objects, expected_writes, exceptions, read_warnings):
    written, lost = objects.changes()
    assert written == expected_writes
    assert lost == {name for name in objects.initial if {name[-1], ".".join(name[-2:])} & exceptions.keys()}

    def has_warned():
        assert set(re.findall(r"setting (\w+) is removed", read_warnings())) == {name[-1] for name in lost}

    eventually(has_warned, timeout=5)


@pytest.mark.parametrize("writer", [pytest.param(one, id=one.__name__, marks=[pytest.mark.slow] if one in VARIANTS else []) for one in WRITERS])
def test_a_writer_retains_each_setting_or_warns(cluster, objects, writer):
    start = cluster.log.stat().st_size
    output = writer(objects)
    # Only the log can have the warnings of an operation whose response has no field for them.
    check(objects, *WRITERS[writer], lambda: cluster.log.read_bytes()[start:].decode() if output is None else str(output))


def test_a_migration_retains_each_setting_or_warns(cluster, source, tmp_path):
    stack = Stack(source.cluster.client("cloudformation"))

    def resources(release):
        """A migration copies a plan, a key or a domain only if it leads to a stage."""
        found = template(stack.name, release)
        found["Plan"]["Properties"]["ApiStages"] = [{"ApiId": ref("Rest"), "Stage": ref("RestStage")}]
        found["KeyPlan"] = resource("ApiGateway::UsagePlan", ApiStages=found["Plan"]["Properties"]["ApiStages"])
        found["Member"] = resource("ApiGateway::UsagePlanKey", KeyId=ref("Key"), KeyType="API_KEY", UsagePlanId=ref("KeyPlan"))
        found["Mapping"] = resource("ApiGateway::BasePathMapping", DomainName=ref("Domain"), RestApiId=ref("Rest"), Stage=ref("RestStage"))
        # AWS's export omits an authorizer that no method uses.
        found["Post"]["Properties"] |= {"AuthorizationType": "CUSTOM", "AuthorizerId": ref("Guard")}
        return found

    def migrate():
        done = run(cluster, "--endpoint-url", source.proxy.url, "--overwrite", "--skip-functions")
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout + done.stderr

    stack.create(resources(1))
    migrate()
    copied = APIS | {"UsagePlan", "ApiKey", "DomainName"}
    objects = Objects(cluster, tmp_path, stack.name, copied)
    stack.update(resources(2))
    output = migrate()
    check(objects, copied, REPLACED_TYPES, lambda: output)
    stack.delete()


@pytest.mark.slow
def test_a_migration_retains_a_functions_processes_but_not_the_endpoint_that_it_replaces(cluster, source, tmp_path):
    name, arn = source.create("remote")
    api_id = deploy(source.apis, function_api(arn))
    cluster.cli("apply", "-f", write(tmp_path, document("Function", name, endpoint=BACKEND, credential="native")))
    assert (name, "setting-removed") in source.migrate(cluster, api_id, "--replace-function", name)[1]
    [file] = cluster.cli("get", "Function", name)["items"]
    assert not file["spec"].keys() & {"endpoint", "credential"}

    file["spec"]["provisionedConcurrentExecutions"] = 0
    cluster.cli("apply", "-f", write(tmp_path, file))
    source.functions.update_function_configuration(FunctionName=name, Description="updated")
    assert source.migrate(cluster, api_id, "--overwrite")[0][name] == "changed"
    assert cluster.cli("get", "Function", name)["items"][0]["spec"]["provisionedConcurrentExecutions"] == 0


def test_a_stack_with_a_body_retains_a_setting_until_it_conflicts(cluster, tmp_path):
    def api(kind, release):
        integration = {"type": kind, "httpMethod": "GET", "uri": f"{BACKEND}{release}"}
        paths = {"/": {"get": {"responses": {}, "x-amazon-apigateway-integration": integration}}}
        return {"Rest": resource("ApiGateway::RestApi", Body={"openapi": "3.0.1", "info": {"title": stack.name, "version": "1"}, "paths": paths})}

    def export():
        [file] = cluster.cli("get", "RestApi", stack.name)["items"]
        return file, file["spec"]["resources"]["/"]["methods"]["GET"]["methodIntegration"]

    stack = Stack(cluster.client("cloudformation"))
    stack.create(api("http_proxy", 1))
    file, integration = export()
    integration["backendProtocol"] = "HTTP2"
    cluster.cli("apply", "-f", write(tmp_path, file))
    stack.update(api("http_proxy", 2))
    assert export()[1]["backendProtocol"] == "HTTP2"
    assert "setting backendProtocol is removed" in str(stack.update(api("http", 3)).reasons())
    assert "backendProtocol" not in export()[1]
    stack.delete()


def test_a_setting_that_only_compilation_rejects_is_removed_too(cluster, tmp_path):
    integration = {"integrationType": "HTTP_PROXY", "integrationMethod": "GET", "integrationUri": BACKEND, "responseTransferMode": "STREAM"}
    routes = {"GET /a": {"integration": integration | {"requestTransferMode": "STREAM"}}}
    cluster.cli("apply", "-f", write(tmp_path, document("HttpApi", "streams", routes=routes)))
    v2 = cluster.client("apigatewayv2")
    [api_id] = [api["ApiId"] for api in v2.get_apis()["Items"] if api["Name"] == "streams"]
    [stored] = v2.get_integrations(ApiId=api_id)["Items"]
    v2.update_integration(ApiId=api_id, IntegrationId=stored["IntegrationId"], ResponseParameters={"200": {"overwrite:header.a": "$response.body.a"}})
    text = json.dumps(cluster.cli("get", "HttpApi", "streams"))
    assert "requestTransferMode" in text and "responseTransferMode" not in text


def test_a_write_that_conflicts_with_the_defaults_fails_because_they_guard_routes(cluster, tmp_path):
    defaults = {"apiKeyRequired": True, "cors": {"allowOrigins": ["https://a.example"]}}
    cluster.cli("apply", "-f", write(tmp_path, document("HttpApi", "guarded", defaults=defaults)))
    api_id = cluster.cli("api", "get", "guarded")["id"]
    assert error_of(cluster.client("apigatewayv2").update_api, ApiId=api_id, CorsConfiguration={"AllowOrigins": ["*"]})[0] == 400
    assert cluster.cli("api", "get", "guarded")["defaults"] == defaults


def test_an_earlier_client_cannot_remove_a_setting_beside_one_that_the_leader_retains(cluster, tmp_path):
    admin = pytest.importorskip("admin_grpc").PlaintextClient(cluster)
    cluster.cli("apply", "-f", write(tmp_path, document("HttpApi", "earlier", **OF_API, **DEFAULTS)))

    def rewrite(*unknown):
        stored = admin.ok("Config/Get", {"ref": {"kind": "KIND_REST_API", "ids": [cluster.cli("api", "get", "earlier")["id"]]}})["stored"]
        api = {name: value for name, value in stored["document"]["restApi"].items() if name not in unknown}
        put = {"document": {"restApi": api}, "expectedVersion": stored["version"], "clientLevel": 5}
        return admin.call("Config/Change", {"operations": [{"put": put}]})

    assert "does not know and would remove" in rewrite("relaxedChecks", "defaults").text
    assert rewrite("defaults").code == "OK"
    assert cluster.cli("api", "get", "earlier").items() >= (OF_API | DEFAULTS).items()


def test_a_file_removes_all_that_it_omits_except_the_defaults(objects):
    # The account's file has rules of its own, and an endpoint is required.
    own = OBJECTS - {"Account", "Endpoint"}
    objects.apply({one: objects.plain_files[one] for one in own})
    assert objects.changes()[1] == {name for name in objects.initial if name[0] in own} - objects.named("defaults")


def test_an_earlier_client_cannot_remove_a_destination_beside_a_reservation(cluster):
    admin = pytest.importorskip("admin_grpc").PlaintextClient(cluster)
    functions = cluster.client("lambda")
    name = create_function(functions)["FunctionName"]
    functions.put_function_concurrency(FunctionName=name, ReservedConcurrentExecutions=1)
    destination = {"OnFailure": {"Destination": f"arn:aws:sqs:us-east-1:{ACCOUNT}:failed"}}
    functions.put_function_event_invoke_config(FunctionName=name, DestinationConfig=destination)
    stored = admin.ok("Config/Get", {"ref": {"kind": "KIND_FUNCTION", "ids": [name]}})["stored"]
    del stored["document"]["function"]["eventInvokeConfigs"]["$LATEST"]["onFailure"]
    put = {"document": stored["document"], "expectedVersion": stored["version"]}
    assert "does not know and would remove" in admin.call("Config/Change", {"operations": [{"put": put}]}).text
