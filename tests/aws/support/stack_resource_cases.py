"""One resource of each CloudFormation type, with optional properties and the call that reads it.

In a string, `${Name}` is passed to Fn::Sub, and `#` stands for a number whose change replaces every resource.
"""

import re
from dataclasses import dataclass

from edge_support import header_is, rule, visibility

VOLATILE = re.compile("ResponseMetadata|RevisionId|LastModified.*|last.*(Date|Time)|Last(Updated|Deployment).*|.*Timestamp|State([A-Z].*)?")


@dataclass
class Case:
    type: str
    # The service, the operation and its arguments.
    read: tuple[str, str, dict]
    required: dict
    # An update adds these. Each of their values must appear in the response of `read`.
    optional: dict


def case(kind, read, required, **optional):
    return Case(kind, read, required, optional)


def reader(service):
    return lambda operation, **arguments: (service, operation, arguments)


def policy(action, **more):
    return {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": action, **(more or {"Resource": "*"})}]}


def definition(path):
    backend = {"type": "http_proxy", "httpMethod": "GET", "uri": BACKEND}
    return {"openapi": "3.0.1", "info": {"title": "imported"}, "paths": {path: {"get": {"x-amazon-apigateway-integration": backend}}}}


v1, v2, iam, functions, logs, waf = map(reader, ["apigateway", "apigatewayv2", "iam", "lambda", "logs", "wafv2"])
BACKEND = "http://127.0.0.1:9/"
TAGS, TAG_MAP = [{"Key": "team", "Value": "blue"}], {"team": "blue"}
REST, IN_REST, SOCKET = {"RestApiId": "${Rest#}"}, {"restApiId": "${Rest#}"}, {"ApiId": "${Socket#}"}
INVOKE = "arn:aws:apigateway:us-east-1:lambda:path/2015-03-31/functions/${Function.Arn}/invocations"
STAGE_ARN = "arn:aws:apigateway:us-east-1::/restapis/${Rest#}/stages/${Stage}"
ACCESS_LOG = {"DestinationArn": "${LogGroup.LogGroupArn}", "Format": "$context.requestId"}
TEMPLATES = {"application/json": "custom body"}
FUNCTION, WAF = {"FunctionName": "${Function}"}, {"Name": "named#", "Scope": "REGIONAL"}
RULE = {"DomainNameArn": "${DomainV2.DomainNameArn}", "Actions": [{"InvokeApi": {"ApiId": "${Rest#}", "Stage": "${Stage}"}}]}

CASES = {
    "Rest#": case(
        "ApiGateway::RestApi", v1("get_rest_api", **IN_REST), {"Name": "rest"},
        Description="text", BinaryMediaTypes=["image/png"], MinimumCompressionSize="123", ApiKeySourceType="AUTHORIZER", Tags=TAGS,
        EndpointConfiguration={"Types": ["REGIONAL"]}, Policy=policy("execute-api:Invoke", Principal="*", Resource="*"),
    ),
    "Imported#": case(
        "ApiGateway::RestApi", v1("get_rest_api", restApiId="${Imported#}"), {"Body": definition("/a")},
        Name="renamed", DisableExecuteApiEndpoint=True, Tags=TAGS,
    ),
    "Path": case("ApiGateway::Resource", v1("get_resource", **IN_REST, resourceId="${Path}"), REST | {"ParentId": "${Rest#.RootResourceId}", "PathPart": "a"}),
    "Method": case(
        "ApiGateway::Method", v1("get_method", **IN_REST, resourceId="${Path}", httpMethod="GET"),
        REST | {"ResourceId": "${Path}", "HttpMethod": "GET", "Integration": {"Type": "MOCK"}},
        AuthorizationType="CUSTOM", AuthorizerId="${Authorizer}", RequestValidatorId="${Validator}", RequestModels={"application/json": "${Model}"},
        RequestParameters={"method.request.header.X": "true"}, MethodResponses=[{"StatusCode": 201}],
        Integration={"Type": "HTTP", "IntegrationHttpMethod": "PUT", "Uri": BACKEND, "IntegrationResponses": [{"StatusCode": 201, "ResponseTemplates": TEMPLATES}]},
    ),
    "Authorizer": case(
        "ApiGateway::Authorizer", v1("get_authorizer", **IN_REST, authorizerId="${Authorizer}"),
        REST | {"Name": "token", "Type": "TOKEN", "AuthorizerUri": INVOKE, "IdentitySource": "method.request.header.Token"},
        AuthorizerResultTtlInSeconds=17, IdentityValidationExpression="bearer.*",
    ),
    "Model": case("ApiGateway::Model", v1("get_model", **IN_REST, modelName="${Model}"), REST, Description="text", Schema={"type": "array"}),
    "Validator": case("ApiGateway::RequestValidator", v1("get_request_validator", **IN_REST, requestValidatorId="${Validator}"), REST, ValidateRequestBody=True),
    "Response": case(
        "ApiGateway::GatewayResponse", v1("get_gateway_response", **IN_REST, responseType="THROTTLED"), REST | {"ResponseType": "THROTTLED"},
        StatusCode=420, ResponseTemplates=TEMPLATES,
    ),
    "Part": case(
        "ApiGateway::DocumentationPart", v1("get_documentation_part", **IN_REST, documentationPartId="${Part}"),
        REST | {"Location": {"Type": "API"}, "Properties": '{"summary": "old"}'}, Properties={"summary": "text"},
    ),
    "Docs": case(
        "ApiGateway::DocumentationVersion", v1("get_documentation_version", **IN_REST, documentationVersion="${Docs}"),
        REST | {"DocumentationVersion": "v1"}, Description="text",
    ),
    "Deployment": case("ApiGateway::Deployment", v1("get_deployment", **IN_REST, deploymentId="${Deployment}"), REST, Description="text"),
    "WithStage": case(
        "ApiGateway::Deployment", v1("get_stage", restApiId="${Imported#}", stageName="dev"), {"RestApiId": "${Imported#}", "StageName": "dev"},
        StageDescription={"Variables": {"Colour": "green"}, "ThrottlingBurstLimit": 77, "Tags": TAGS},
    ),
    "Stage": case(
        "ApiGateway::Stage", v1("get_stage", **IN_REST, stageName="${Stage}"), REST | {"DeploymentId": "${Deployment}", "StageName": "prod"},
        Variables={"Colour": 55}, AccessLogSetting=ACCESS_LOG, ClientCertificateId="${Client#}", CanarySetting={"PercentTraffic": 12.5}, Tags=TAGS,
        MethodSettings=[{"ResourcePath": "/~1a", "HttpMethod": "GET", "ThrottlingBurstLimit": 77}, {"ResourcePath": "/*", "HttpMethod": "*", "LoggingLevel": "INFO"}],
    ),
    "Key": case("ApiGateway::ApiKey", v1("get_api_key", apiKey="${Key}", includeValue=True), {"Name": "key#"}, Enabled=True, Description="text", Tags=TAGS),
    "Plan#": case(
        "ApiGateway::UsagePlan", v1("get_usage_plan", usagePlanId="${Plan#}"), {},
        UsagePlanName="gold", Quota={"Limit": 99, "Period": "DAY"}, Tags=TAGS,
        ApiStages=[{"ApiId": "${Rest#}", "Stage": "${Stage}", "Throttle": {"/a/GET": {"BurstLimit": 77, "RateLimit": 7.5}}}],
    ),
    "PlanKey": case(
        "ApiGateway::UsagePlanKey", v1("get_usage_plan_key", usagePlanId="${Plan#}", keyId="${Key}"), {"UsagePlanId": "${Plan#}", "KeyId": "${Key}", "KeyType": "API_KEY"}
    ),
    "Account": case("ApiGateway::Account", v1("get_account"), {}, CloudWatchRoleArn="${Role.Arn}"),
    "Client#": case("ApiGateway::ClientCertificate", v1("get_client_certificate", clientCertificateId="${Client#}"), {}, Description="text", Tags=TAGS),
    "Link": case("ApiGateway::VpcLink", v1("get_vpc_link", vpcLinkId="${Link}"), {"Name": "link", "TargetArns": ["127.0.0.1:#"]}, Description="text", Tags=TAGS),
    "Certificate": case(
        "CertificateManager::Certificate", reader("acm")("list_tags_for_certificate", CertificateArn="${Certificate}"),
        {"DomainName": "a#.example.test", "SubjectAlternativeNames": ["b#.example.test"], "ValidationMethod": "DNS"}, Tags=TAGS,
    ),
    "Domain": case(
        "ApiGateway::DomainName", v1("get_domain_name", domainName="${Domain}"), {"DomainName": "A#.example.test", "RegionalCertificateArn": "${Certificate}"},
        EndpointConfiguration={"IpAddressType": "dualstack"}, Tags=TAGS,
    ),
    "BasePath": case(
        "ApiGateway::BasePathMapping", v1("get_base_path_mapping", domainName="${Domain}", basePath="(none)"), REST | {"DomainName": "${Domain}"}, Stage="${Stage}"
    ),
    "DomainV2": case(
        "ApiGatewayV2::DomainName", v2("get_domain_name", DomainName="${DomainV2}"),
        {"DomainName": "b#.example.test", "DomainNameConfigurations": [{"CertificateArn": "${Certificate}"}], "RoutingMode": "ROUTING_RULE_THEN_API_MAPPING"},
        Tags=TAG_MAP,
    ),
    "Mapping": case(
        "ApiGatewayV2::ApiMapping", v2("get_api_mapping", DomainName="${DomainV2}", ApiMappingId="${Mapping}"),
        {"DomainName": "${DomainV2}", "ApiId": "${Rest#}", "Stage": "${Stage}"}, ApiMappingKey="shop/v1",
    ),
    "Rule": case(
        "ApiGatewayV2::RoutingRule", v2("get_routing_rule", DomainName="${DomainV2}", RoutingRuleId="${Rule.RoutingRuleId}"),
        RULE | {"Priority": 1, "Conditions": [{"MatchBasePaths": {"AnyOf": ["beta"]}}]},
        Priority=77, Conditions=[{"MatchHeaders": {"AnyOf": [{"Header": "x-version", "ValueGlob": "two*"}]}}],
    ),
    "Http#": case(
        "ApiGatewayV2::Api", v2("get_api", ApiId="${Http#}"), {"Name": "http", "ProtocolType": "HTTP", "Target": BACKEND},
        CorsConfiguration={"AllowOrigins": ["https://shop.example.test"], "MaxAge": 77}, Description="text", Tags=TAG_MAP,
    ),
    "ImportedV2#": case("ApiGatewayV2::Api", v2("get_api", ApiId="${ImportedV2#}"), {"Body": definition("/a")}, DisableExecuteApiEndpoint=True),
    "Overrides": case(
        "ApiGatewayV2::ApiGatewayManagedOverrides", v2("get_stage", ApiId="${Http#}", StageName="$default"),
        {"ApiId": "${Http#}", "Integration": {"TimeoutInMillis": 500}, "Route": {"OperationName": "all"}}, Stage={"StageVariables": {"Colour": "green"}},
    ),
    "Proxy": case(
        "ApiGatewayV2::Integration", v2("get_integration", ApiId="${Http#}", IntegrationId="${Proxy}"),
        {"ApiId": "${Http#}", "IntegrationType": "HTTP_PROXY", "IntegrationMethod": "GET", "IntegrationUri": BACKEND, "PayloadFormatVersion": 1.0},
        ResponseParameters={"200": {"ResponseParameters": [{"Destination": "append:header.x", "Source": "added"}]}}, TimeoutInMillis=777,
    ),
    "Socket#": case("ApiGatewayV2::Api", v2("get_api", **SOCKET), {"Name": "socket", "ProtocolType": "WEBSOCKET", "RouteSelectionExpression": "$request.body.a"}),
    "Mock": case("ApiGatewayV2::Integration", v2("get_integration", **SOCKET, IntegrationId="${Mock}"), SOCKET | {"IntegrationType": "MOCK"}, RequestTemplates=TEMPLATES),
    "MockResponse": case(
        "ApiGatewayV2::IntegrationResponse", v2("get_integration_response", **SOCKET, IntegrationId="${Mock}", IntegrationResponseId="${MockResponse}"),
        SOCKET | {"IntegrationId": "${Mock}", "IntegrationResponseKey": "$default"}, ResponseTemplates=TEMPLATES,
    ),
    "Route": case(
        "ApiGatewayV2::Route", v2("get_route", **SOCKET, RouteId="${Route}"), SOCKET | {"RouteKey": "$connect", "Target": "integrations/${Mock}"},
        AuthorizationType="CUSTOM", AuthorizerId="${AuthorizerV2}", RequestParameters={"route.request.header.x": {"Required": True}},
    ),
    "RouteResponse": case(
        "ApiGatewayV2::RouteResponse", v2("get_route_response", **SOCKET, RouteId="${Route}", RouteResponseId="${RouteResponse}"),
        SOCKET | {"RouteId": "${Route}", "RouteResponseKey": "$default"}, ModelSelectionExpression="chosen",
    ),
    "AuthorizerV2": case(
        "ApiGatewayV2::Authorizer", v2("get_authorizer", **SOCKET, AuthorizerId="${AuthorizerV2}"),
        SOCKET | {"Name": "check", "AuthorizerType": "REQUEST", "AuthorizerUri": INVOKE}, IdentitySource=["route.request.header.Token"],
    ),
    "ModelV2": case("ApiGatewayV2::Model", v2("get_model", **SOCKET, ModelId="${ModelV2}"), SOCKET | {"Name": "Order", "Schema": {"type": "object"}}, Description="text"),
    "DeploymentV2": case("ApiGatewayV2::Deployment", v2("get_deployment", **SOCKET, DeploymentId="${DeploymentV2}"), SOCKET, Description="text"),
    "StageV2": case(
        "ApiGatewayV2::Stage", v2("get_stage", **SOCKET, StageName="${StageV2}"), SOCKET | {"StageName": "prod", "DeploymentId": "${DeploymentV2}"},
        AutoDeploy=True, AccessLogSettings=ACCESS_LOG, RouteSettings={"$connect": {"ThrottlingBurstLimit": 77}}, Tags=TAG_MAP,
    ),
    "LinkV2": case("ApiGatewayV2::VpcLink", v2("get_vpc_link", VpcLinkId="${LinkV2}"), {"Name": "second", "SubnetIds": ["subnet-#"]}, Tags=TAG_MAP),
    "Function": case(
        "Lambda::Function", functions("get_function", **FUNCTION),
        {"FunctionName": "function#", "Role": "${Role.Arn}", "Runtime": "python3.12", "Handler": "index.handler", "Code": {"ZipFile": "pass"}},
        Environment={"Variables": {"PORT": 8077}}, Timeout="77", Layers=["${LayerVersion}"], ReservedConcurrentExecutions=13, Tags=TAGS,
        LoggingConfig={"LogFormat": "JSON"}, TracingConfig={"Mode": "Active"},
    ),
    "Version": case("Lambda::Version", functions("get_function_configuration", FunctionName="${Version}"), FUNCTION),
    "SameVersion": case("Lambda::Version", functions("get_function_configuration", FunctionName="${SameVersion}"), FUNCTION),
    "Alias": case(
        "Lambda::Alias", functions("get_alias", **FUNCTION, Name="live"), FUNCTION | {"Name": "live", "FunctionVersion": "${Version.Version}"},
        Description="text", RoutingConfig={"AdditionalVersionWeights": [{"FunctionVersion": "${SameVersion.Version}", "FunctionWeight": 0.25}]},
    ),
    "Permission": case(
        "Lambda::Permission", functions("get_policy", FunctionName="${Alias}"),
        {"FunctionName": "${Alias}", "Action": "lambda:InvokeFunction", "Principal": "apigateway.amazonaws.com"},
    ),
    "EventInvoke": case(
        "Lambda::EventInvokeConfig", functions("get_function_event_invoke_config", **FUNCTION), FUNCTION | {"Qualifier": "$LATEST"},
        MaximumEventAgeInSeconds=7777,
    ),
    "EventSource": case(
        "Lambda::EventSourceMapping", functions("get_event_source_mapping", UUID="${EventSource}"),
        FUNCTION | {"EventSourceArn": "arn:aws:sqs:us-east-1:000000000000:jobs#", "Enabled": False},
        BatchSize=7777, MaximumBatchingWindowInSeconds=277, FunctionResponseTypes=["ReportBatchItemFailures"], ScalingConfig={"MaximumConcurrency": 777},
    ),
    "Layer": case("Lambda::Layer", functions("list_tags", Resource="${Layer.Arn}"), {"LayerName": "layer#"}, Tags=TAGS),
    "LayerVersion": case(
        "Lambda::LayerVersion", functions("get_layer_version_by_arn", Arn="${LayerVersion}"),
        {"LayerName": "shared#", "Content": {"S3Bucket": "artifacts", "S3Key": "layer.zip"}},
    ),
    "LayerPermission": case(
        "Lambda::LayerVersionPermission", functions("get_layer_version_policy", LayerName="shared#", VersionNumber=1),
        {"LayerVersionArn": "${LayerVersion}", "Action": "lambda:GetLayerVersion", "Principal": "*"},
    ),
    "Role": case(
        "IAM::Role", iam("get_role", RoleName="${Role}"),
        {"Path": "/path#/", "AssumeRolePolicyDocument": policy("sts:AssumeRole", Principal={"Service": "lambda.amazonaws.com"})},
        Description="text", MaxSessionDuration=7777, Tags=TAGS,
    ),
    "User": case("IAM::User", iam("list_attached_user_policies", UserName="${User}"), {"UserName": "user#"}, ManagedPolicyArns=["${Managed}"]),
    "AccessKey": case("IAM::AccessKey", iam("list_access_keys", UserName="${User}"), {"UserName": "${User}"}, Status="Inactive"),
    "Managed": case(
        "IAM::ManagedPolicy", iam("list_entities_for_policy", PolicyArn="${Managed}"), {"Path": "/path#/", "PolicyDocument": policy("s3:GetObject")}, Roles=["${Role}"]
    ),
    "Policy": case(
        "IAM::Policy", iam("list_role_policies", RoleName="${Role}"), {"Roles": ["${Role}"], "PolicyName": "first", "PolicyDocument": policy("s3:GetObject")},
        PolicyName="renamed",
    ),
    "RolePolicy": case(
        "IAM::RolePolicy", iam("get_role_policy", RoleName="${Role}", PolicyName="own"),
        {"RoleName": "${Role}", "PolicyName": "own", "PolicyDocument": policy("s3:GetObject")}, PolicyDocument=policy("s3:PutObject"),
    ),
    "UserPolicy": case(
        "IAM::UserPolicy", iam("get_user_policy", UserName="${User}", PolicyName="own"),
        {"UserName": "${User}", "PolicyName": "own", "PolicyDocument": policy("s3:GetObject")}, PolicyDocument=policy("s3:PutObject"),
    ),
    "LogGroup": case("Logs::LogGroup", logs("describe_log_groups", logGroupNamePrefix="${LogGroup}"), {"LogGroupName": "aws-waf-logs-a/#"}, RetentionInDays=731),
    "LogPolicy": case(
        "Logs::ResourcePolicy", logs("describe_resource_policies"), {"PolicyName": "logs#", "PolicyDocument": policy("logs:Put*", Principal="*", Resource="*")},
        PolicyDocument=policy("logs:CreateLogStream", Principal="*", Resource="*"),
    ),
    "Alarm": case(
        "CloudWatch::Alarm", reader("cloudwatch")("describe_alarms", AlarmNames=["${Alarm}"]),
        {"AlarmName": "errors/#", "Namespace": "AWS/ApiGateway", "MetricName": "5XXError", "Statistic": "Sum", "Period": "60", "EvaluationPeriods": 1}
        | {"Threshold": 1, "ComparisonOperator": "GreaterThanThreshold"},
        AlarmDescription="text", TreatMissingData="ignore", Dimensions=[{"Name": "ApiName", "Value": "rest"}], AlarmActions=[BACKEND],
    ),
    "Addresses": case(
        "WAFv2::IPSet", waf("get_ip_set", **WAF, Id="${Addresses.Id}"), WAF | {"IPAddressVersion": "IPV4", "Addresses": []}, Addresses=["192.0.2.0/24"], Description="text"
    ),
    "Patterns": case(
        "WAFv2::RegexPatternSet", waf("get_regex_pattern_set", **WAF, Id="${Patterns.Id}"), WAF | {"RegularExpressionList": ["a"]}, RegularExpressionList=["evil.*"]
    ),
    "Group": case(
        "WAFv2::RuleGroup", waf("get_rule_group", **WAF, Id="${Group.Id}"), WAF | {"Capacity": 50, "VisibilityConfig": visibility("group")},
        Rules=[rule("header", "1", header_is("forbidden"))],
    ),
    "Acl": case(
        "WAFv2::WebACL", waf("get_web_acl", **WAF, Id="${Acl.Id}"), WAF | {"DefaultAction": {"Allow": {}}, "VisibilityConfig": visibility("acl")},
        Rules=[rule("addresses", 1, {"IPSetReferenceStatement": {"Arn": "${Addresses.Arn}"}})],
    ),
    "AclLogs": case(
        "WAFv2::LoggingConfiguration", waf("get_logging_configuration", ResourceArn="${Acl.Arn}"),
        {"ResourceArn": "${Acl.Arn}", "LogDestinationConfigs": ["${LogGroup.LogGroupArn}"]}, RedactedFields=[{"SingleHeader": {"Name": "token"}}],
    ),
    "Association": case("WAFv2::WebACLAssociation", waf("get_web_acl_for_resource", ResourceArn=STAGE_ARN), {"ResourceArn": STAGE_ARN, "WebACLArn": "${Acl.Arn}"}),
    "Parameter": case("SSM::Parameter", reader("ssm")("get_parameter", Name="${Parameter}"), {"Name": "/shop/#", "Type": "String", "Value": "old"}, Value="text"),
    "StagingBucket": case("S3::Bucket", reader("s3")("list_objects_v2", Bucket="${StagingBucket}"), {"BucketName": "staging-#"}),
}
DEPENDS_ON = {"Deployment": ["Method"], "DeploymentV2": ["Route"]}


def transform(value, convert):
    if isinstance(value, dict):
        return {key: transform(item, convert) for key, item in value.items()}
    return [transform(item, convert) for item in value] if isinstance(value, list) else convert(value)


def without_volatile(value):
    if isinstance(value, dict):
        counter = "DeploymentId" if value.get("AutoDeploy") else "Version" if "Value" in value else None
        return {key: without_volatile(item) for key, item in value.items() if key != counter and not VOLATILE.fullmatch(key)}
    return [without_volatile(item) for item in value] if isinstance(value, list) else value
