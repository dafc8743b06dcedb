"""Arguments that aim any AWS operation at the objects of `stack_resource_cases`. The operations come from botocore's models."""

import datetime
import functools
import json
import re

from edge_support import visibility
from harness import archive
from stack_resource_cases import RULE, STAGE_ARN, definition, policy

HOUR = datetime.timedelta(hours=1)
CODE = archive({"index.py": "changed"})
TEMPLATE = json.dumps({"Resources": {"Key": {"Type": "AWS::ApiGateway::ApiKey"}}})
TRUST = json.dumps(policy("sts:AssumeRole", Principal={"AWS": "*"}))
METRIC = {"Namespace": "AWS/ApiGateway", "MetricName": "5XXError", "Dimensions": [{"Name": "ApiName", "Value": "rest#"}]}
GROUP = {"RuleGroupReferenceStatement": {"ARN": "${Group.Arn}"}}
ARN = "arn:aws:apigateway:us-east-1::"

# For each service, the value of every input member with this name.
MEMBERS = {
    "apigateway": {
        "restApiId": "${Rest#}", "resourceId": "${Path}", "parentId": "${Path}", "httpMethod": "GET", "statusCode": "201", "stageName": "prod",
        "authorizerId": "${Authorizer}", "modelName": "${Model}", "requestValidatorId": "${Validator}", "responseType": "THROTTLED",
        "documentationPartId": "${Part}", "documentationVersion": "v1", "deploymentId": "${Deployment}", "apiKey": "${Key}", "keyId": "${Key}",
        "keyType": "API_KEY", "usagePlanId": "${Plan#}", "clientCertificateId": "${Client#}", "vpcLinkId": "${Link}", "domainName": "${Domain}",
        "basePath": "(none)", "resourceArn": ARN + "/restapis/${Rest#}", "cloneFrom": "${Rest#}", "regionalCertificateArn": "${Certificate}",
        "apiStages": [{"apiId": "${Rest#}", "stage": "prod"}], "includeValue": True, "includeValues": True, "exportType": "oas30",
        "sdkType": "javascript", "authorizationType": "NONE", "mode": "merge",
        "patchOperations": [{"op": "replace", "path": "/description", "value": "changed"}], "body": json.dumps(definition("/b")),
    },
    "apigatewayv2": {
        "ApiId": "${Socket#}", "AuthorizerId": "${AuthorizerV2}", "DeploymentId": "${DeploymentV2}", "IntegrationId": "${Mock}", "RouteId": "${Route}",
        "IntegrationResponseId": "${MockResponse}", "RouteResponseId": "${RouteResponse}", "ModelId": "${ModelV2}", "StageName": "prod", "Stage": "prod",
        "DomainName": "${DomainV2}", "ApiMappingId": "${Mapping}", "RoutingRuleId": "${Rule.RoutingRuleId}", "VpcLinkId": "${LinkV2}",
        "ResourceArn": ARN + "/apis/${Socket#}", "Description": "changed", "Actions": RULE["Actions"], "Specification": "OAS30", "OutputType": "JSON",
        "Conditions": [{"MatchBasePaths": {"AnyOf": ["new"]}}], "RequestParameterKey": "route.request.header.x", "Body": json.dumps(definition("/b")),
        "DomainNameConfigurations": [{"CertificateArn": "${Certificate}"}], "Schema": "{}",
    },
    "lambda": {
        "FunctionName": "${Function}", "Name": "live", "FunctionVersion": "1", "Role": "${Role.Arn}", "Resource": "${Function.Arn}",
        "LayerName": "shared#", "VersionNumber": 1, "Arn": "${LayerVersion}", "Description": "changed", "ZipFile": CODE, "Code": {"ZipFile": CODE},
        "Content": {"ZipFile": CODE}, "Runtime": "python3.12", "Handler": "index.handler", "Action": "lambda:InvokeFunction", "Principal": "*",
        "UUID": "${EventSource}", "EventSourceArn": "arn:aws:sqs:us-east-1:000000000000:jobs#",
    },
    "iam": {
        "RoleName": "${Role}", "UserName": "${User}", "PolicyArn": "${Managed}", "AccessKeyId": "${AccessKey}", "PolicyName": "own", "VersionId": "v1",
        "PolicyDocument": json.dumps(policy("*")), "AssumeRolePolicyDocument": TRUST, "Description": "changed",
    },
    "sts": {"RoleArn": "${Role.Arn}"},
    "logs": {
        "logGroupName": "${LogGroup}", "resourceArn": "${LogGroup.LogGroupArn}", "policyName": "logs#",
        "policyDocument": json.dumps(policy("logs:*", Principal="*", Resource="*")),
    },
    "cloudwatch": {
        "AlarmName": "${Alarm}", "AlarmNames": ["${Alarm}"], "ResourceARN": "${Alarm.Arn}", **METRIC,
        "Period": 60, "Statistic": "Sum", "Statistics": ["SampleCount"], "Threshold": 5, "EvaluationPeriods": 1, "ComparisonOperator": "LessThanThreshold",
        "MetricDataQueries": [{"Id": "count", "MetricStat": {"Metric": METRIC, "Period": 60, "Stat": "SampleCount"}}],
    },
    "acm": {"CertificateArn": "${Certificate}", "ResourceArn": "${Certificate}", "DomainName": "${Domain}", "Certificate": "${Pem}", "PrivateKey": "${KeyPem}"},
    "wafv2": {
        "Name": "named#", "Scope": "REGIONAL", "WebACLArn": "${Acl.Arn}", "ResourceARN": "${Acl.Arn}", "ResourceArn": STAGE_ARN, "ResourceType": "API_GATEWAY",
        "DefaultAction": {"Block": {}}, "VisibilityConfig": visibility("changed"), "Addresses": [], "RegularExpressionList": [],
        "LoggingConfiguration": {"ResourceArn": "${Acl.Arn}", "LogDestinationConfigs": ["${LogGroup.LogGroupArn}"]},
    },
    "cloudformation": {"StackName": "${AWS::StackName}", "ChangeSetName": "pending", "LogicalResourceId": "Key", "ExportName": "export#", "TemplateBody": TEMPLATE},
    "ssm": {"Name": "${Parameter}"},
    "s3": {"Bucket": "${StagingBucket}", "Key": "object#", "UploadId": "${Upload}", "Delete": {"Objects": [{"Key": "object#"}]}},
}

# Exceptions, for the operations whose `service.Name` matches. `None` omits a member.
OVERRIDES = {
    r"wafv2.*WebACL": {"Id": "${Acl.Id}"},
    r"wafv2.*RuleGroup": {"Id": "${Group.Id}"},
    r"wafv2.*IPSet": {"Id": "${Addresses.Id}"},
    r"wafv2.*RegexPatternSet": {"Id": "${Patterns.Id}"},
    r"wafv2.*LoggingConfiguration": {"ResourceArn": "${Acl.Arn}"},
    r"logs.*ResourcePolic(y|ies)": {"resourceArn": None},
    r"logs.PutLogGroupDeletionProtection": {"logGroupIdentifier": "${LogGroup}"},
    r"cloudformation.GetTemplateSummary": {"TemplateBody": None},
    r"apigateway.UpdateAccount": {"patchOperations": [{"op": "remove", "path": "/cloudwatchRoleArn"}]},
    r"apigateway.UpdateUsage": {"patchOperations": [{"op": "replace", "path": "/remaining", "value": "1"}]},
    r"apigateway.ImportApiKeys": {"body": "name,key,usageplanIds\nnew,a-value-of-twenty-characters,${Plan#}\n", "failOnWarnings": True},
    r"apigatewayv2.(ExportApi|ReimportApi|DeleteCorsConfiguration)": {"ApiId": "${Http#}", "StageName": None},
    r"lambda.AddLayerVersionPermission": {"Action": "lambda:GetLayerVersion"},
    r"lambda.*FunctionEventInvokeConfig": {"MaximumRetryAttempts": 0},
    r"lambda.*ProvisionedConcurrencyConfig": {"Qualifier": "live"},
    r"lambda.CreateFunction": {"FunctionName": "new"},
    r"lambda.ListFunctions": {"FunctionVersion": "ALL"},
    r"lambda.(Get|Update|Delete)Layer": {"LayerName": "layer#"},
    r"apigatewayv2.CreateApi": {"ProtocolType": "HTTP"},
    r"apigateway.CreateVpcLink": {"targetArns": ["arn:aws:elasticloadbalancing:us-east-1:000000000000:loadbalancer/net/new/0123456789abcdef"]},
    r"wafv2.CheckCapacity": {"Rules": [{"Name": "group", "Priority": 1, "OverrideAction": {"None": {}}, "VisibilityConfig": visibility("group"), "Statement": GROUP}]},
    r"iam.UpdateAssumeRolePolicy": {"PolicyDocument": TRUST},
}


@functools.cache
def now():
    """The time of the first call. A constant would be too old, because pytest can import this module hours before its tests run."""
    return datetime.datetime.now(datetime.UTC)


def periods():
    """The members that select recent usage and metrics, by service."""
    today = str(now().date())
    return {"apigateway": {"startDate": today, "endDate": today}, "cloudwatch": {"StartTime": now() - HOUR, "EndTime": now() + HOUR}}


def arguments(service, operation):
    """Sets the members that have a value above, and fills the other required ones."""
    values = MEMBERS[service] | periods().get(service, {})
    for pattern, overrides in OVERRIDES.items():
        if re.fullmatch(pattern, f"{service}.{operation.name}"):
            values |= overrides
    shape = operation.input_shape
    return filler(shape) | {name: values[name] for name in shape.members if values.get(name) is not None} if shape else {}


def filler(shape):
    match shape.type_name:
        case "structure":
            return {name: filler(shape.members[name]) for name in shape.required_members}
        case "list":
            return [filler(shape.member)]
        case "map":
            return {"team": filler(shape.value)}
        case "string":
            return shape.enum[0] if shape.enum else "team"
        case other:
            return {"boolean": False, "timestamp": now(), "blob": b"team"}.get(other, 1)
