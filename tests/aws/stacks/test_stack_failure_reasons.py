"""What a user learns about a stack that cannot work, and how early."""

import re

import pytest
from botocore import UNSIGNED
from custom_resource_support import Provider, custom
from function_support import wait_for_status
from harness import error_of, eventually
from lambda_support import unique
from production_cluster import ProductionCluster
from secure_cluster import start_control_nodes, start_data_node
from stack_support import Stack, function, ref, rejection, resource

PYTHON = """
import cfnresponse, os
def handler(event, context):
    if event["RequestType"] == "Create":
        raise ValueError("cannot log in with " + event["ResourceProperties"]["Password"] + " or " + os.environ["KEY"])
    cfnresponse.send(event, context, "SUCCESS", {})
"""
NODE = """
exports.handler = (event, context) => {
  if (event.RequestType === 'Create') throw new Error('cannot log in with ' + event.ResourceProperties.Password + ' or ' + process.env.KEY);
  require('cfn-response').send(event, context, 'SUCCESS', {});
};
"""


def failure(cluster, code, runtime="python3.12", **options):
    """Returns a stack whose custom resource has timed out, and the reason.

    A cold start on a busy machine can outlast the timeout, so `Gate` holds the stack until every data node has started the function.
    """
    stack = Stack(cluster.client("cloudformation"), Parameters={"Password": {"Type": "String", "NoEcho": True, "Default": "open-sesame"}})
    variables = {"KEY": {"Fn::GetAtt": ["Key", "SecretAccessKey"]}}
    with Provider() as provider:
        resources = {
            "User": resource("IAM::User"),
            "Key": resource("IAM::AccessKey", UserName=ref("User")),
            "Fn": function("", Code={"ZipFile": code}, Runtime=runtime, FunctionName=stack.name, Environment={"Variables": variables}),
            "Version": resource("Lambda::Version", FunctionName=ref("Fn"), ProvisionedConcurrencyConfig={"ProvisionedConcurrentExecutions": 1}),
            "GateFn": provider.resources()["Fn"],
            "Gate": custom("GateFn") | {"DependsOn": "Version", "DeletionPolicy": "Retain"},
            "Seed": custom(ServiceToken=ref("Version"), ServiceTimeout=3, Password=ref("Password")) | {"DependsOn": "Gate"},
        }
        provider.gate.clear()
        stack.create(resources, None, **options)
        provider.next()
        wait_for_status(cluster.client("lambda"), "READY", FunctionName=stack.name, Qualifier="1")
    stack.wait("CREATE_FAILED" if options else "ROLLBACK_COMPLETE")
    return stack, first_failure(stack)


def first_failure(stack):
    return next(event["ResourceStatusReason"] for event in stack.events() if event["ResourceStatus"] == "CREATE_FAILED")


@pytest.mark.parametrize(("code", "runtime"), [(PYTHON, "python3.12"), pytest.param(NODE, "nodejs22.x", marks=pytest.mark.slow)], ids=["python", "node"])
def test_a_timeout_quotes_the_error_of_a_function_that_the_rollback_deletes(production, code, runtime):
    stack, reason = failure(production.member(), code, runtime)
    assert f":function:{stack.name}:1 logged" in reason and "cannot log in with **** or ****" in reason
    assert "open-sesame" not in stack.reasons()


def test_a_timeout_quotes_a_failed_import(cluster):
    resources = {"Fn": function("", Code={"ZipFile": "import absent"}), "Seed": custom(ServiceTimeout=3)}
    stack = Stack(cluster.client("cloudformation")).create(resources, "CREATE_FAILED", DisableRollback=True)
    assert "No module named 'absent'" in first_failure(stack)


@pytest.mark.slow
def test_a_caller_who_may_not_read_logs_gets_only_the_invocations_id(production):
    user, iam = unique("no-logs"), production.client("iam")
    iam.create_user(UserName=user)
    statements = '[{"Effect": "Allow", "Action": "*", "Resource": "*"}, {"Effect": "Deny", "Action": "logs:FilterLogEvents", "Resource": "*"}]'
    iam.put_user_policy(UserName=user, PolicyName="all", PolicyDocument=f'{{"Version": "2012-10-17", "Statement": {statements}}}')
    key = production.cli("iam", "grant", "create", "--user", user, "--role", "deployer", "--management-only")
    stack, reason = failure(ProductionCluster(production.machines, production.ready, "", key), PYTHON, DisableRollback=True)
    assert "cannot log in" not in reason
    request_id = re.search(rf":function:{stack.name}:1 for requestId \[(.+)\]", reason)[1]
    assert "cannot log in" in str(production.cli("function", "logs", stack.name, "--request", request_id))
    stack.delete()


def test_a_function_that_cannot_run_has_a_warning(tmp_path, cluster):
    with start_control_nodes(tmp_path, "--plaintext") as nodes, start_data_node(nodes):
        client = nodes.client("cloudformation", nodes.create_user("ci", "deployer"))

        # A leader that has just started does not know yet which data nodes are connected.
        def has_warning():
            reasons = Stack(client).create({"Fn": function("")}).reasons()
            assert "Fn: Warning: running functions is not enabled on any data node" in reasons and "--limits-functions" in reasons

        eventually(has_warning)
    stack = Stack(cluster.client("cloudformation")).create({"Fn": function("", Environment={"Variables": {"AWS_LWA_PORT": "8080"}})})
    assert "Sluice runs no extensions" in stack.reasons() and "--limits-functions" not in stack.reasons()
    stack.delete()


@pytest.mark.slow
@pytest.mark.parametrize("fixture", ["cluster", "production"])
def test_an_unsigned_call_of_an_outside_service_gets_a_remedy(request, fixture):
    cognito = request.getfixturevalue(fixture).client("cognito-idp", signature_version=UNSIGNED)
    status, code, message = error_of(cognito.initiate_auth, ClientId="client", AuthFlow="USER_PASSWORD_AUTH")
    assert (status, code) == (400, "UnsupportedOperationException")
    assert "does not relay unsigned calls" in message and f"AWS_ENDPOINT_URL_{cognito.meta.service_model.service_id.upper().replace(' ', '_')}" in message


def test_the_change_set_rejects_a_users_aws_managed_policy_and_a_pools_trigger(moto_cluster):
    policies = [ref("Own"), {"Fn::Sub": "arn:${AWS::Partition}:iam::aws:policy/AmazonAPIGatewayInvokeFullAccess"}]
    resources = {
        "Own": resource("IAM::ManagedPolicy", PolicyDocument={"Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"}]}),
        "User": resource("IAM::User", ManagedPolicyArns=policies),
        "Fn": function(""),
        "Pool": resource("Cognito::UserPool", LambdaConfig={"PreSignUp": {"Fn::GetAtt": ["Fn", "Arn"]}}),
    }
    message = rejection(Stack(moto_cluster.client("cloudformation")), resources)
    assert "[Resources.User.Properties.ManagedPolicyArns] Sluice attaches AWS-managed policies only to roles" in message
    assert "remove the pool's trigger" in message and "queue" not in message
