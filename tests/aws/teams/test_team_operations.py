"""Calls every AWS operation as a member of one team against the objects of another.

The owner then repeats each call. It must get another result, which shows that the ownership check decided and not a bad argument.
"""

import contextlib
import json
import re

import pytest
from aws_team_support import Member, start_data_node
from botocore import xform_name
from botocore.exceptions import ClientError
from deployed import backend
from harness import eventually, request
from secure_cluster import start_control_nodes
from stack_resource_cases import BACKEND, CASES, DEPENDS_ON, transform, without_volatile
from stack_support import Stack, api_keys, resource
from team_operation_arguments import CODE, MEMBERS, OVERRIDES, TRUST, arguments
from tls_support import Identity

pytestmark = pytest.mark.slow

# Part of the names of the owner's objects.
MARK = "7351937"
# The operations of staging. All others of these services belong to the relay.
STAGING = {
    "ssm": "GetParameter",
    "s3": """PutObject GetObject HeadObject DeleteObject DeleteObjects CreateMultipartUpload UploadPart CompleteMultipartUpload
        AbortMultipartUpload ListObjects ListObjectsV2 HeadBucket GetBucketLocation GetBucketVersioning GetBucketEncryption""",
}
# These succeed without effect or content if the object does not exist.
LENIENT = """apigateway.GetUsagePlanKeys lambda.ListLayerVersions lambda.DeleteLayerVersion cloudformation.DeleteChangeSet cloudformation.DeleteStack
    cloudwatch.GetMetricStatistics cloudwatch.GetMetricData cloudwatch.ListMetrics cloudwatch.DescribeAlarms cloudwatch.DescribeAlarmsForMetric
    cloudwatch.DescribeAlarmHistory cloudwatch.DisableAlarmActions cloudwatch.EnableAlarmActions cloudwatch.DeleteAlarms
    lambda.ListEventSourceMappings"""
# The operations that may have the same result for both teams, by reason.
SAME_RESULT = {
    "no object": """apigateway.GetSdkType apigateway.GetSdkTypes wafv2.DescribeManagedRuleGroup wafv2.ListAvailableManagedRuleGroups
        cloudformation.ValidateTemplate""",
    "the name is taken": "iam.CreateRole iam.CreateUser logs.CreateLogGroup cloudformation.CreateStack",
    "always rejected": "sts.AssumeRoleWithSAML sts.AssumeRoleWithWebIdentity cloudformation.SetStackPolicy",
    "only the effect differs": """apigateway.UpdateAccount lambda.DeleteLayerVersion cloudformation.DeleteChangeSet cloudwatch.DeleteAlarms
        cloudwatch.DisableAlarmActions cloudwatch.EnableAlarmActions""",
}


class Objects:
    """A team with an object of every type, and with requests in its metrics and logs."""

    def __init__(self, nodes, gateway, address):
        self.owner = owner = Member(nodes, "owner", "--allowed-domains", "*.example.test")
        self.address, identity = address, Identity(nodes.directory, "*.example.test")
        certificate = owner.client("acm").import_certificate(Certificate=identity.pem, PrivateKey=identity.key_pem)["CertificateArn"]
        bucket = Stack(owner.client("cloudformation")).create({"StagingBucket": resource("S3::Bucket")}).ids()["StagingBucket"]
        owner.client("s3").put_object(Bucket=bucket, Key=f"object{MARK}", Body=CODE)
        upload = owner.client("s3").create_multipart_upload(Bucket=bucket, Key=f"object{MARK}")["UploadId"]
        known = {"Certificate": certificate, "StagingBucket": bucket, "Upload": upload, "Pem": identity.pem, "KeyPem": identity.key_pem}
        self.values = {f"${{{name}}}": value for name, value in known.items()}
        self.stack = Stack(owner.client("cloudformation"))
        self.create_stack({name: case for name, case in CASES.items() if name not in known})

        def has_telemetry():
            request(f"{gateway}/prod/a", headers={"Host": self.resolve("${Rest#}.execute-api.localhost")})
            assert self.call(owner, "logs.FilterLogEvents")["events"] and self.call(owner, "cloudwatch.GetMetricStatistics")["Datapoints"]

        def has_alarm_history():
            assert self.call(owner, "cloudwatch.DescribeAlarmHistory")["AlarmHistoryItems"]

        eventually(has_telemetry, timeout=120)
        # The alarm first changes its state after the minute of those requests has ended.
        eventually(has_alarm_history, timeout=180)

    def create_stack(self, cases):
        changes = {
            "Rest#": {"Name": "rest#"},
            "Link": {"TargetArns": [self.address]},
            "Role": {"AssumeRolePolicyDocument": json.loads(TRUST.replace('"AWS": "*"', '"AWS": "*", "Service": "lambda.amazonaws.com"'))},
            "LayerVersion": {"Content": {"S3Bucket": "${StagingBucket}", "S3Key": "object#"}},
            "Alarm": {"Dimensions": [{"Name": "ApiName", "Value": "rest#"}]},
        }

        def convert(value):
            value = self.resolve(value)
            return {"Fn::Sub": value} if "${" in str(value) else value

        resources = {}
        for name, case in cases.items():
            properties = transform(case.required | case.optional | changes.get(name, {}), convert)
            resources[convert(name)] = resource(case.type, {"DependsOn": DEPENDS_ON.get(name, [])}, **properties)
        references = sorted(set(re.findall(r"\$\{.*?}", str([CASES, MEMBERS, OVERRIDES]))) - set(self.values))
        outputs = {f"O{index}": {"Value": convert(text)} for index, text in enumerate(references)}
        self.stack.sections["Outputs"] = outputs | {"Export": {"Value": MARK, "Export": {"Name": f"export{MARK}"}}}
        found = self.stack.create(resources).outputs()
        self.values |= {text: found[f"O{index}"] for index, text in enumerate(references)}
        self.stack.client.create_change_set(**self.stack.arguments(resources | api_keys(1, "more"), ChangeSetName="pending"))
        Stack(self.stack.client).create(api_keys(1, {"Fn::ImportValue": f"export{MARK}"}))

    def resolve(self, value):
        if not isinstance(value, str):
            return value
        value = re.sub(r"\$\{.*?}", lambda found: self.values.get(found[0], found[0]), value)
        return value.replace("#", MARK).replace(BACKEND, f"http://{self.address}/")

    def arguments(self, operation):
        service, name = operation.split(".")
        return transform(arguments(service, self.owner.client(service).meta.service_model.operation_model(name)), self.resolve)

    def call(self, member, operation):
        """Returns the response or the error."""
        service, name = operation.split(".")
        try:
            response = getattr(member.client(service), xform_name(name))(**self.arguments(operation))
        except ClientError as error:
            assert error.response["ResponseMetadata"]["HTTPStatusCode"] < 500, error
            return {"Error": error.response["Error"]}
        return transform(without_volatile(response), lambda value: value.read() if hasattr(value, "read") else value)

    def identifiers_in(self, value):
        # Lambda's errors expand any function name to an ARN.
        text = str(value).replace("Function not found: arn:", "")
        return {one for one in (MARK, *self.values.values()) if len(one) >= 6 and one in text}


@pytest.fixture(scope="module")
def results(tmp_path_factory):
    with start_control_nodes(tmp_path_factory.mktemp("team-operations")) as nodes, contextlib.ExitStack() as stack, backend({}) as server:
        objects = Objects(nodes, start_data_node(stack, nodes).urls["http"], server.address)
        owner, other = objects.owner, Member(nodes, "other", "--allowed-domains", "*.example.test")
        operations = [
            f"{service}.{name}" for service in MEMBERS for name in STAGING.get(service, "").split() or owner.client(service).meta.service_model.operation_names
        ]
        reads = [name for name in operations if phase(name) == 0 and not re.search("LogEvents|LogStreams|Metric|History|GetSdk$", name)]
        # Otherwise, EnableAlarmActions would undo a DisableAlarmActions that took effect.
        operations.sort(key=lambda name: name == "cloudwatch.DisableAlarmActions")
        objects.before = {name: objects.call(owner, name) for name in reads}
        objects.of_other = {name: objects.call(other, name) for name in operations}
        objects.after = {name: objects.call(owner, name) for name in reads}
        served = [name for name in operations if name.split(".")[0] in STAGING or "not support this operation" not in str(objects.of_other[name])]
        # Children have more arguments or longer names than their parents, and are deleted first.
        served.sort(key=lambda name: (phase(name), -len(objects.arguments(name)), -len(name.split(".")[1])))
        objects.of_owner = {name: objects.call(owner, name) for name in served}
        objects.aimed = [name for name in served if objects.identifiers_in(objects.arguments(name))]
        print(f"{len(operations)} operations, {len(served)} served, {len(objects.aimed)} name an object of the owner")
        return objects


def phase(operation):
    if re.search(r"\.(Get|List|Describe|Head|Export|Filter)", operation):
        return 0
    if operation.startswith("cloudformation"):
        return 3 if operation.endswith("ExecuteChangeSet") else 4
    return 2 if re.search(r"\.(Delete|Remove|Detach|Disassociate|Abort)", operation) else 1


def test_no_response_reveals_an_object(results):
    leaks = {name: result for name, result in results.of_other.items() if results.identifiers_in(result) - results.identifiers_in(results.arguments(name))}
    assert leaks == {}


def test_no_call_changes_an_object(results):
    assert results.after == results.before


def test_calls_that_name_an_object_fail_or_return_nothing(results):
    succeeded = {name: results.of_other[name] for name in results.aimed if "Error" not in results.of_other[name]}
    assert set(succeeded) == set(LENIENT.split()), succeeded
    for name, response in succeeded.items():
        content = [one["Values"] for one in response.get("MetricDataResults", [])] or [value for key, value in response.items() if key != "Label"]
        assert not any(content), name


def test_the_owner_gets_another_result(results):
    same = {name: result for name, result in results.of_owner.items() if result == results.of_other[name]}
    assert {name: result for name, result in same.items() if name not in " ".join(SAME_RESULT.values()).split()} == {}
