"""A template for each reference of a stack resource type that `teams/references.yaml` declares."""

import json

import reference_probes as probes
from edge_support import visibility
from harness import ACCOUNT, REGION
from ownership_support import (
    BACKEND,
    MOCK,
    calls_function,
    calls_service,
    function_arn,
)
from reference_cases import (
    ATTACHED,
    BY_VARIABLE,
    CALLEE,
    CERTIFICATE,
    CHECKED,
    EDIT,
    FAILING_EVENT,
    FUNCTION,
    GRANTS,
    GROUP,
    HOLDER,
    LATE,
    LAYER,
    LOG_FORMAT,
    MUTUAL_TLS,
    OWN_HOST,
    POLICY,
    QUEUE,
    ROLE,
    SENDS_MESSAGE,
    Case,
    invokes,
    private_route,
    through,
    waf_rule,
)
from reference_lab import BALANCER, HANDLER, HOST, KEY_VALUE, TRUST, policy, stack
from stack_support import function, ref, resource

IN_REST = {"RestApiId": ref("Api")}
IN_HTTP = {"ApiId": ref("Api")}
ACCESS_LOG = {"DestinationArn": GROUP, "Format": LOG_FORMAT}
VARIABLES = {"f": "<name>"}
WAF = {"Name": HOLDER, "Scope": "REGIONAL", "VisibilityConfig": visibility(HOLDER)}
MOCK_METHOD = {"Type": "MOCK", "RequestTemplates": MOCK["requestTemplates"], "IntegrationResponses": [{"StatusCode": "200"}]}


def arn(logical_id):
    return {"Fn::GetAtt": [logical_id, "Arn"]}


def properties(fields):
    """Converts the fields of an integration's document."""
    renamed = {"httpMethod": "IntegrationHttpMethod"}
    return {renamed.get(key, key[0].upper() + key[1:]): value for key, value in fields.items() if key != "integrationResponses"}


def openapi(integration):
    return {"openapi": "3.0.1", "info": {"title": HOLDER}, "paths": {"/": {"get": {"x-amazon-apigateway-integration": integration}}}}


def rest(integration=None, method=None, stage=None, deployment=None, **resources):
    """Returns a REST API with the stage `prod`, which the deployment creates if it has properties."""
    get = {"ResourceId": {"Fn::GetAtt": ["Api", "RootResourceId"]}, "HttpMethod": "GET", "AuthorizationType": "NONE", "MethodResponses": [{"StatusCode": "200"}]}
    if integration and "openapi" in integration:
        resources["Api"] = resource("ApiGateway::RestApi", Body=integration)
    else:
        resources["Api"] = resource("ApiGateway::RestApi", Name=HOLDER)
        resources["Get"] = resource("ApiGateway::Method", **IN_REST, **get | (method or {}), Integration=properties(integration or MOCK_METHOD))
    resources["Deployment"] = resource("ApiGateway::Deployment", {"DependsOn": "Get" if "Get" in resources else "Api"}, **IN_REST, **deployment or {})
    if not deployment:
        resources["Stage"] = resource("ApiGateway::Stage", **IN_REST, StageName="prod", DeploymentId=ref("Deployment"), **stage or {})
    return stack(**resources)


def http(integration=None, route=None, stage=None, api=None, **resources):
    resources["Api"] = resource("ApiGatewayV2::Api", **api or {"Name": HOLDER, "ProtocolType": "HTTP"})
    if integration:
        resources["Integration"] = resource("ApiGatewayV2::Integration", **IN_HTTP, **properties(integration))
        resources["Route"] = resource("ApiGatewayV2::Route", **IN_HTTP, RouteKey="$default", Target={"Fn::Sub": "integrations/${Integration}"}, **route or {})
    return stack(**resources, Stage=resource("ApiGatewayV2::Stage", {"DependsOn": list(resources)}, **IN_HTTP, StageName="prod", AutoDeploy=True, **stage or {}))


def quick_api(target, **more):
    return resource("ApiGatewayV2::Api", Name=HOLDER, ProtocolType="HTTP", Target=target, **more)


def code(**settings):
    return function("", **{"FunctionName": HOLDER, "Code": {"ZipFile": HANDLER}} | settings)


def guarded():
    """Returns a function that reports its invocations to the backend, and whose policy admits no API."""
    source = "import urllib.request\ndef handler(event, context):\n    urllib.request.urlopen('<backend>/<name>')\n"
    permission = resource("Lambda::Permission", FunctionName=ref("Callee"), Action="lambda:InvokeFunction", Principal="s3.amazonaws.com")
    return {"Callee": code(FunctionName=CALLEE, Code={"ZipFile": source}), "Permission": permission}


def custom(kind, **settings):
    return {"Type": f"Custom::{kind}", "Properties": {"ServiceToken": function_arn("unused"), **settings}}


def rest_cases():
    call = probes.calls_backend
    yield Case("ApiGateway::RestApi.Body", "function", LATE, call, rest(openapi(calls_function("<name>"))))
    yield Case("ApiGateway::Method.Integration.Uri", "function", LATE, call, rest(calls_function("<name>")))
    yield Case("ApiGateway::Method.Integration.ConnectionId", "vpc-link", LATE, call, rest(through("<name>")))
    yield Case("ApiGateway::Method.Integration.Credentials", "credential", LATE, call, rest(calls_service("<name>")))
    link = resource("ApiGatewayV2::VpcLink", Name=HOLDER, SubnetIds=["subnet-1"])
    yield Case("ApiGateway::Method.Integration.IntegrationTarget", "vpc-link:admin", LATE, call, rest(through(ref("Link"), integrationTarget=BALANCER), Link=link))
    link = resource("ApiGateway::VpcLink", Name=HOLDER, TargetArns=[BALANCER])
    yield Case("ApiGateway::VpcLink.TargetArns", "vpc-link:admin", LATE, call, rest(through(ref("Link")), Link=link))
    canary = {"PercentTraffic": 100, "StageVariableOverrides": VARIABLES}
    for path, target, binding, probe, integration, stage in [
        ("Variables", "function", LATE, call, BY_VARIABLE, {"Variables": VARIABLES}),
        ("CanarySetting.StageVariableOverrides CanarySettings.stage_variable_overrides", "function", LATE, call, BY_VARIABLE, {"Variables": {"f": "absent"}, "CanarySetting": canary}),
        ("AccessLogSetting.DestinationArn", "log-group", LATE, probes.writes_log, None, {"AccessLogSetting": ACCESS_LOG}),
        ("ClientCertificateId", "client-certificate", ATTACHED, call, openapi(MUTUAL_TLS), {"ClientCertificateId": "<name>"}),
    ]:
        yield Case(f"ApiGateway::Stage.{path}", target, binding, probe, rest(integration, stage=stage))
        described = rest(integration, deployment={"StageName": "prod", "StageDescription": stage})
        yield Case(f"ApiGateway::Deployment.StageDescription.{path}", target, binding, probe, described)
    second = resource("ApiGateway::Deployment", **IN_REST, StageName=ref("Stage"), DeploymentCanarySettings=canary)
    template = rest(BY_VARIABLE, stage={"Variables": {"f": "absent"}}, Canary=second)
    yield Case("ApiGateway::Deployment.DeploymentCanarySettings.StageVariableOverrides", "function", LATE, call, template)


def authorizer_cases():
    protected = {"AuthorizationType": "CUSTOM", "AuthorizerId": ref("Check")}
    for target, name, v1, v2, more in [("function", "<name>", "AuthorizerUri", "AuthorizerUri", {}), ("role", CALLEE, "AuthorizerCredentials", "AuthorizerCredentialsArn", guarded())]:
        settings = {"Name": "check", "AuthorizerResultTtlInSeconds": 0, "AuthorizerUri": calls_function(name)["uri"]}
        check = resource("ApiGateway::Authorizer", **IN_REST, Type="REQUEST", **{v1: ROLE} | settings)
        yield Case(f"ApiGateway::Authorizer.{v1}", target, LATE, probes.calls_backend, rest(method=protected, Check=check, **more))
        check = resource("ApiGatewayV2::Authorizer", **IN_HTTP, AuthorizerType="REQUEST", AuthorizerPayloadFormatVersion="2.0", **{v2: ROLE} | settings)
        yield Case(f"ApiGatewayV2::Authorizer.{v2}", target, LATE, probes.calls_backend, http(invokes(function_arn("absent")), protected, Check=check, **more))


def http_cases():
    call = probes.calls_backend
    by_variable = function_arn("${stageVariables.f}")
    body = openapi(calls_function("<name>", payloadFormatVersion="1.0"))
    yield Case("ApiGatewayV2::Api.Body", "function", LATE, call, http(api={"Body": body}))
    yield Case("ApiGatewayV2::Api.Target", "function", LATE, call, stack(Api=quick_api(FUNCTION)))
    yield Case("ApiGatewayV2::Api.CredentialsArn", "role", LATE, call, stack(Api=quick_api(arn("Callee"), CredentialsArn=ROLE), **guarded()))
    yield Case("ApiGatewayV2::Integration.IntegrationUri", "function", LATE, call, http(invokes(FUNCTION)))
    yield Case("ApiGatewayV2::Integration.ConnectionId", "vpc-link", LATE, call, http(private_route("<name>", BACKEND)))
    yield Case("ApiGatewayV2::Integration.CredentialsArn", "credential", LATE, call, http(SENDS_MESSAGE))
    for path, target, probe, stage in [
        ("StageVariables", "function", call, {"StageVariables": VARIABLES}),
        ("AccessLogSettings.DestinationArn", "log-group", probes.writes_log, {"StageVariables": {"f": "absent"}, "AccessLogSettings": ACCESS_LOG}),
    ]:
        yield Case(f"ApiGatewayV2::Stage.{path}", target, LATE, probe, http(invokes(by_variable), stage=stage))
        overrides = resource("ApiGatewayV2::ApiGatewayManagedOverrides", **IN_HTTP, Stage=stage)
        yield Case(f"ApiGatewayV2::ApiGatewayManagedOverrides.Stage.{path}", target, LATE, probe, stack(Api=quick_api(by_variable), Overrides=overrides))
    socket = {"Name": HOLDER, "ProtocolType": "WEBSOCKET", "RouteSelectionExpression": "$request.body.a"}
    template = http({"integrationType": "MOCK"}, api=socket, stage={"ClientCertificateId": "<name>"})
    yield Case("ApiGatewayV2::Stage.ClientCertificateId", "client-certificate", ATTACHED, None, template)


def function_cases():
    def caller(**settings):
        return {"Code": code(Role=arn("Role")), "Role": resource("IAM::Role", AssumeRolePolicyDocument=TRUST, **settings)}

    def config(**settings):
        return resource("Lambda::EventInvokeConfig", FunctionName=ref("Code"), Qualifier="$LATEST", MaximumRetryAttempts=0, **settings)

    yield Case("Lambda::Function.Role", "role", LATE, probes.invokes_function, stack(Code=code(Role=ROLE), **guarded()))
    yield Case("Lambda::Function.Layers", "layer", ATTACHED, probes.imports_layer, stack(Code=code(Layers=[LAYER])))
    yield Case("Lambda::Function.LoggingConfig.LogGroup", "log-group", LATE, probes.writes_log, stack(Code=code(LoggingConfig={"LogGroup": "<name>"})))
    template = stack(Code=code(Role=ROLE, DeadLetterConfig={"TargetArn": QUEUE}), Config=config())
    yield Case("Lambda::Function.DeadLetterConfig.TargetArn", "credential:admin", LATE, probes.delivers(FAILING_EVENT), template)
    for outcome, event in [("OnSuccess", {}), ("OnFailure", FAILING_EVENT)]:
        template = stack(Code=code(Role=ROLE), Config=config(DestinationConfig={outcome: {"Destination": QUEUE}}))
        yield Case(f"Lambda::EventInvokeConfig.DestinationConfig.{outcome}.Destination", "credential:admin", LATE, probes.delivers(event), template)
    source = resource("Lambda::EventSourceMapping", FunctionName=ref("Code"), EventSourceArn=QUEUE)
    yield Case("Lambda::EventSourceMapping.EventSourceArn", "credential:admin", LATE, probes.polls, stack(Code=code(Role=ROLE), Source=source))
    yield Case("IAM::Role.ManagedPolicyArns", "policy", ATTACHED, probes.invokes_function, stack(**caller(ManagedPolicyArns=[POLICY]), **guarded()))
    yield Case("IAM::User.ManagedPolicyArns", "policy", ATTACHED, None, stack(User=resource("IAM::User", ManagedPolicyArns=[POLICY])))
    yield Case("IAM::AccessKey.UserName", "user", ATTACHED, None, stack(Key=resource("IAM::AccessKey", UserName="<name>")))
    target, grant, probe = GRANTS[0]
    yield Case("IAM::Role.Policies.PolicyDocument", target, LATE, probe, stack(**caller(Policies=[{"PolicyName": "calls", "PolicyDocument": grant}])))
    for kind, settings in [
        ("IAM::ManagedPolicy", {"Roles": [ref("Role")]}),
        ("IAM::Policy", {"PolicyName": "calls", "Roles": [ref("Role")]}),
        ("IAM::RolePolicy", {"PolicyName": "calls", "RoleName": ref("Role")}),
    ]:
        yield Case(f"{kind}.PolicyDocument", target, LATE, probe, stack(**caller(), Policy=resource(kind, PolicyDocument=grant, **settings)))


def domain_cases():
    handshake = probes.completes_handshake
    for kind, path, settings in [
        ("ApiGateway::DomainName", "CertificateArn", {"CertificateArn": CERTIFICATE}),
        ("ApiGateway::DomainName", "RegionalCertificateArn", {"RegionalCertificateArn": CERTIFICATE, "EndpointConfiguration": {"Types": ["REGIONAL"]}}),
        ("ApiGatewayV2::DomainName", "DomainNameConfigurations.CertificateArn", {"DomainNameConfigurations": [{"CertificateArn": CERTIFICATE}]}),
    ]:
        yield Case(f"{kind}.{path}", "certificate", ATTACHED, handshake, stack(Domain=resource(kind, DomainName=OWN_HOST, **settings)))
        if path != "CertificateArn":
            common = json.loads(json.dumps(settings).replace("<name>", "common"))
            domain = resource(kind, DomainName=OWN_HOST, MutualTlsAuthentication={"TruststoreUri": "s3://pki/<name>.pem"}, **common)
            yield Case(f"{kind}.MutualTlsAuthentication.TruststoreUri", "trust-store", ATTACHED, handshake, stack(Domain=domain))
    certificates = [{"CertificateArn": CERTIFICATE.replace("<name>", "common")}]
    domain = resource("ApiGatewayV2::DomainName", DomainName=OWN_HOST, DomainNameConfigurations=certificates, RoutingMode="ROUTING_RULE_THEN_API_MAPPING")
    for kind, member in [("ApiGateway::BasePathMapping", "RestApiId"), ("ApiGatewayV2::ApiMapping", "ApiId")]:
        mapping = resource(kind, DomainName=ref("Domain"), Stage="prod", **{member: "<id>"})
        yield Case(f"{kind}.{member}", "api", ATTACHED, probes.serves_domain, stack(Domain=domain, Mapping=mapping))
        mapping = resource(kind, DomainName=HOST, Stage=ref("Stage"), **{member: ref("Api")})
        yield Case(f"{kind}.DomainName", "domain", EDIT, probes.serves_domain, rest(Mapping=mapping))

    def rule(domain_arn, api_id, stage):
        conditions = [{"MatchHeaders": {"AnyOf": [{"Header": "X-Version", "ValueGlob": "1"}]}}]
        return resource("ApiGatewayV2::RoutingRule", DomainNameArn=domain_arn, Priority=1, Conditions=conditions, Actions=[{"InvokeApi": {"ApiId": api_id, "Stage": stage}}])

    template = stack(Domain=domain, Rule=rule({"Fn::GetAtt": ["Domain", "DomainNameArn"]}, "<id>", "prod"))
    yield Case("ApiGatewayV2::RoutingRule.Actions.InvokeApi.ApiId", "api", ATTACHED, probes.serves_domain, template)
    template = rest(Rule=rule(f"arn:aws:apigateway:{REGION}:{ACCOUNT}:/domainnames/{HOST}", ref("Api"), ref("Stage")))
    yield Case("ApiGatewayV2::RoutingRule.DomainNameArn", "domain", EDIT, probes.serves_domain, template)


def protection_cases():
    def association(acl, stage="${Api}/stages/${Stage}"):
        return resource("WAFv2::WebACLAssociation", ResourceArn={"Fn::Sub": f"arn:aws:apigateway:{REGION}::/restapis/{stage}"}, WebACLArn=acl)

    def acl(*rules):
        return resource("WAFv2::WebACL", **WAF, DefaultAction={"Allow" if rules else "Block": {}}, Rules=rules)

    def member(plan, key):
        return resource("ApiGateway::UsagePlanKey", UsagePlanId=plan, KeyId=key, KeyType="API_KEY")

    yield Case("WAFv2::WebACLAssociation.WebACLArn", "web-acl", ATTACHED, probes.blocks, rest(Association=association("<arn>")))
    yield Case("WAFv2::WebACLAssociation.ResourceArn", "api", EDIT, probes.blocks, stack(Acl=acl(), Association=association(arn("Acl"), "<id>/stages/prod")))
    yield Case("WAFv2::WebACL.Rules", "rule-group", ATTACHED, probes.blocks, rest(Acl=acl(waf_rule("rule-group", "<arn>")), Association=association(arn("Acl"))))
    group = resource("WAFv2::RuleGroup", **WAF, Capacity=10, Rules=[waf_rule("ip-set", "<arn>")])
    template = rest(Group=group, Acl=acl(waf_rule("rule-group", arn("Group"))), Association=association(arn("Acl")))
    yield Case("WAFv2::RuleGroup.Rules", "ip-set", ATTACHED, probes.blocks, template)
    key = resource("ApiGateway::ApiKey", Enabled=True, Value=KEY_VALUE + "-<holder>")
    plan = resource("ApiGateway::UsagePlan", ApiStages=[{"ApiId": "<id>", "Stage": "prod"}])
    yield Case("ApiGateway::UsagePlan.ApiStages.ApiId", "api", ATTACHED, probes.admits_key, stack(Plan=plan, Key=key, Member=member(ref("Plan"), ref("Key"))))
    yield Case("ApiGateway::UsagePlanKey.KeyId", "key", ATTACHED, None, stack(Plan=resource("ApiGateway::UsagePlan"), Member=member(ref("Plan"), "<id>")))
    yield Case("ApiGateway::UsagePlanKey.UsagePlanId UsagePlanKey.plan_id", "plan", EDIT, None, stack(Key=key, Member=member("<id>", ref("Key"))))
    rule = {"Namespace": "AWS/ApiGateway", "MetricName": "Count", "Statistic": "Sum", "Period": 60, "EvaluationPeriods": 1, "Threshold": 1}
    alarm = resource("CloudWatch::Alarm", **rule, ComparisonOperator="GreaterThanThreshold", Dimensions=[{"Name": "ApiId", "Value": "<id>"}])
    yield Case("CloudWatch::Alarm.Dimensions.Value", "api", CHECKED, None, stack(Alarm=alarm))


def template_cases():
    """The references that are not in a type's table of properties."""
    seed = custom("Seed", ServiceToken=FUNCTION, ServiceTimeout=30, Value="first run")
    yield Case("Template.ServiceToken", "function:local", CHECKED, probes.calls_provider, stack(Seed=seed))
    for name, target, value, sections in [
        ("ImportValue", "stack", {"Fn::ImportValue": "<name>"}, {}),
        ("GetStackOutput", "stack", {"Fn::GetStackOutput": {"StackName": "<name>", "OutputName": "Value"}}, {}),
        ("DynamicReference", "parameter", "{{resolve:ssm:<name>}}", {}),
        ("ParameterValue", "parameter", ref("P"), {"Parameters": {"P": {"Type": "AWS::SSM::Parameter::Value<String>", "Default": "<name>"}}}),
    ]:
        key = resource("ApiGateway::ApiKey", Description={"Fn::Join": [" ", [value, "first run"]]})
        binding = ATTACHED if name == "ImportValue" else CHECKED
        yield Case(f"Template.{name}", target, binding, probes.updates_stack, stack(Key=key) | sections)


def edit_cases():
    """Resources that are a part of an object outside their stack. Deploying and deleting the stack is their only use."""
    inline = {"PolicyName": HOLDER, "PolicyDocument": policy("s3:GetObject")}
    authorizer = {"Name": HOLDER, "AuthorizerUri": calls_function("absent")["uri"]}
    parts = {
        ("api", "RestApiId", "<id>"): {
            "ApiGateway::Resource": {"ParentId": "<root>", "PathPart": HOLDER},
            "ApiGateway::Method": {"ResourceId": "<root>", "HttpMethod": "PUT", "Integration": MOCK_METHOD},
            "ApiGateway::Authorizer": authorizer | {"Type": "TOKEN", "IdentitySource": "method.request.header.A"},
            "ApiGateway::Model": {},
            "ApiGateway::RequestValidator": {},
            "ApiGateway::GatewayResponse": {"ResponseType": "THROTTLED"},
            "ApiGateway::DocumentationPart": {"Location": {"Type": "API"}, "Properties": "{}"},
            "ApiGateway::DocumentationVersion": {"DocumentationVersion": "v1"},
            "ApiGateway::Stage": {"StageName": HOLDER, "DeploymentId": "<deployment>"},
            "ApiGateway::Deployment": {},
        },
        ("api:websocket", "ApiId", "<id>"): {
            "ApiGatewayV2::Integration": {"IntegrationType": "MOCK"},
            "ApiGatewayV2::Route": {"RouteKey": HOLDER},
            "ApiGatewayV2::IntegrationResponse": {"IntegrationId": "<integration>", "IntegrationResponseKey": "$default"},
            "ApiGatewayV2::RouteResponse": {"RouteId": "<route>", "RouteResponseKey": "$default"},
            "ApiGatewayV2::Authorizer": authorizer | {"AuthorizerType": "REQUEST"},
            "ApiGatewayV2::Model": {"Name": HOLDER, "Schema": {"type": "object"}},
            "ApiGatewayV2::Stage": {"StageName": HOLDER},
            "ApiGatewayV2::Deployment": {},
        },
        ("api:http", "ApiId", "<id>"): {"ApiGatewayV2::ApiGatewayManagedOverrides": {"Route": {"OperationName": HOLDER}}},
        ("function:local", "FunctionName", FUNCTION): {
            "Lambda::Version": {},
            "Lambda::Alias": {"Name": "live", "FunctionVersion": "$LATEST"},
            "Lambda::Permission": {"Action": "lambda:InvokeFunction", "Principal": "apigateway.amazonaws.com"},
            "Lambda::EventInvokeConfig": {"Qualifier": "$LATEST", "MaximumRetryAttempts": 1},
            "Lambda::EventSourceMapping": {"EventSourceArn": QUEUE, "Enabled": False},
        },
        ("layer", "LayerVersionArn", LAYER): {"Lambda::LayerVersionPermission": {"Action": "lambda:GetLayerVersion", "Principal": "*"}},
        ("layer", "LayerName", "<name>"): {"Lambda::LayerVersion": {"Content": {"S3Bucket": "artifacts", "S3Key": "layer.zip"}}},
        ("role", "RoleName", "<name>"): {"IAM::RolePolicy": inline},
        ("user", "UserName", "<name>"): {"IAM::UserPolicy": inline},
        ("role", "Roles", ("<name>",)): {"IAM::Policy": inline, "IAM::ManagedPolicy": {"PolicyDocument": policy()}},
        ("user", "Users", ("<name>",)): {"IAM::Policy": inline, "IAM::ManagedPolicy": {"PolicyDocument": policy()}},
        ("web-acl", "ResourceArn", "<arn>"): {"WAFv2::LoggingConfiguration": {"LogDestinationConfigs": [GROUP.replace("<name>", "aws-waf-logs-a")]}},
    }
    for (target, member, value), types in parts.items():
        for kind, settings in types.items():
            yield Case(f"{kind}.{member}", target, EDIT, None, stack(Part=resource(kind, **settings, **{member: value})))
    retention = custom("LogRetention", LogGroupName="<name>", RetentionInDays=1, RemovalPolicy="destroy")
    yield Case("Logs::LogRetention.LogGroupName", "log-group", EDIT, None, stack(Part=retention))


STACK_CASES = [*rest_cases(), *authorizer_cases(), *http_cases(), *function_cases(), *domain_cases(), *protection_cases(), *template_cases(), *edit_cases()]
