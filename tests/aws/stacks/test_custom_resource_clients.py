"""The custom resources that the CDK and Serverless Framework generate, with their own handlers, on a production cluster."""

import json

import pytest
from harness import aws_session
from lambda_support import unique
from stack_clients import CdkProject, ServerlessProject
from stack_support import Stack

pytestmark = pytest.mark.slow

CDK_APP = """
const cdk = require("aws-cdk-lib");
const { aws_iam: iam, aws_lambda: lambda, aws_s3: s3, custom_resources: cr } = cdk;
const stack = new cdk.Stack(new cdk.App(), "NAME");

const onEventHandler = new lambda.Function(stack, "OnEvent", {
  code: lambda.Code.fromInline("exports.handler = async (event) => ({ Data: { Sum: `${event.ResourceProperties.Term}+1` } })"),
  runtime: lambda.Runtime.NODEJS_22_X,
  handler: "index.handler",
  functionName: "NAME",
  timeout: cdk.Duration.seconds(30),
  logRetention: 7,
});
const { serviceToken } = new cr.Provider(stack, "Provider", { onEventHandler });
const serviceTimeout = cdk.Duration.seconds(120);
const sum = new cdk.CustomResource(stack, "Sum", { serviceToken, serviceTimeout, properties: { Term: 1 } });

const bucket = new s3.Bucket(stack, "Bucket", { bucketName: "NAME", autoDeleteObjects: true, removalPolicy: cdk.RemovalPolicy.DESTROY });
// moto's CloudFormation has no bucket policies.
bucket.policy.node.defaultChild.addMetadata("Sluice", { Existing: { PhysicalId: "policy" } });
const put = new cr.AwsCustomResource(stack, "Put", {
  onCreate: {
    service: "S3",
    action: "PutObject",
    parameters: { Bucket: bucket.bucketName, Key: "sum", Body: sum.getAttString("Sum") },
    physicalResourceId: cr.PhysicalResourceId.of("sum"),
  },
  policy: cr.AwsCustomResourcePolicy.fromSdkCalls({ resources: ["*"] }),
  installLatestAwsSdk: false,
  serviceTimeout,
});
new cdk.CfnOutput(stack, "Tag", { value: put.getResponseField("ETag") });

const { LogGroupResourcePolicy } = require(require.resolve("aws-cdk-lib").replace("index.js", "aws-events-targets/lib/log-group-resource-policy.js"));
const principals = [new iam.ServicePrincipal("events.amazonaws.com")];
const policyStatements = [new iam.PolicyStatement({ actions: ["logs:PutLogEvents"], resources: ["*"], principals })];
new LogGroupResourcePolicy(stack, "LogPolicy", { policyName: "NAME", policyStatements });
"""


@pytest.fixture
def buckets(production):
    types = production.cli("account", "get")["stackResourceTypes"]
    production.cli("account", "set", "--stack-resource-types", "AWS::S3::Bucket")
    yield
    production.cli("account", "set", "--stack-resource-types", ",".join(types))


@pytest.mark.usefixtures("buckets")
def test_the_cdk_handlers_run_unchanged(production, moto_url, tmp_path):
    name, project, logs = unique("custom"), CdkProject(tmp_path, production.environment), production.client("logs")
    s3 = aws_session("OUTSIDEKEY", "outside-secret").client("s3", endpoint_url=moto_url)

    def has_policy():
        return name in [one["policyName"] for one in logs.describe_resource_policies()["resourcePolicies"]]

    (project.directory / "app.js").write_text(CDK_APP.replace("NAME", name))
    project.bootstrap()
    project.deploy()
    stack, stored = Stack(production.client("cloudformation")), s3.get_object(Bucket=name, Key="sum")
    stack.id = name
    assert (stored["Body"].read(), stored["ETag"]) == (b"1+1", stack.outputs()["Tag"])
    assert logs.describe_log_groups(logGroupNamePrefix=f"/aws/lambda/{name}")["logGroups"][0]["retentionInDays"] == 7
    assert has_policy()
    project.run(*project.delete)
    assert name not in [one["Name"] for one in s3.list_buckets()["Buckets"]]
    assert not has_policy()


def test_serverless_enables_logs_without_a_grant(production, tmp_path):
    member = production.member()
    project = ServerlessProject(tmp_path, member.environment)
    path = project.directory / "serverless.json"
    service = json.loads(path.read_text()) | {"service": unique("logs")}
    service["provider"]["logs"] = {"restApi": True}
    # A copy of the generated resource under another type runs the real handler, which fails because its role has no grant.
    token = {"Fn::GetAtt": ["CustomDashresourceDashapigwDashcwDashroleLambdaFunction", "Arn"]}
    copy = {"Type": "Custom::Copy", "DeletionPolicy": "Retain", "Properties": {"ServiceToken": token, "ServiceTimeout": 120}}
    path.write_text(json.dumps(service))
    project.deploy()
    assert member.client("apigateway").get_account()["cloudwatchRoleArn"].endswith("serverlessApiGatewayCloudWatchRole")
    path.write_text(json.dumps(service | {"resources": {"Resources": {"Copy": copy}}}))
    assert "Received response status [FAILED]" in project.deploy(status=1)
    project.run(*project.delete)
