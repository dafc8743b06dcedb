"""aws:ResourceTag, aws:RequestTag and aws:TagKeys on the management port. Requests go through a follower, with TLS."""

import json

import pytest
from access_support import TRUST, denial
from harness import ACCOUNT, REGION
from lambda_support import create_function, definition, unique
from secure_cluster import start_control_nodes
from stack_support import Stack, resource
from tls_support import Identity

ARN = f"arn:aws:apigateway:{REGION}::"
DEV, PROD = {"Env": "dev"}, {"Env": "prod"}


def statement(effect, operator=None, key=None, value=None, action="*"):
    return {"Effect": effect, "Action": action, "Resource": "*"} | ({"Condition": {operator: {key: value}}} if operator else {})


def pairs(tags):
    return [{"Key": key, "Value": value} for key, value in tags.items()]


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with start_control_nodes(tmp_path_factory.mktemp("tags"), count=2) as running:
        yield running


def user(nodes, *statements):
    key = nodes.create_user(unique("user"), "deployer", statements)
    return lambda service: nodes.client(service, key)


@pytest.fixture(scope="module")
def owner(nodes):
    return user(nodes)


@pytest.fixture(scope="module")
def developer(nodes):
    by_tag = [statement("Allow", "StringEquals", f"aws:{key}/env", "dev") for key in ("RequestTag", "ResourceTag")]
    return user(nodes, *by_tag, statement("Allow", action="iam:PassRole"))


def create(client, kind, tags, directory):
    """Creates a resource, and returns the arguments that delete it."""
    name = unique("tagged")
    match kind:
        case "rest_api":
            return {"restApiId": client.create_rest_api(name=name, tags=tags)["id"]}
        case "api_key":
            return {"apiKey": client.create_api_key(name=name, tags=tags)["id"]}
        case "usage_plan":
            return {"usagePlanId": client.create_usage_plan(name=name, tags=tags)["id"]}
        case "api":
            return {"ApiId": client.create_api(Name=name, ProtocolType="HTTP", Tags=tags)["ApiId"]}
        case "function":
            return {"FunctionName": create_function(client, Tags=tags)["FunctionArn"]}
        case "role":
            client.create_role(RoleName=name, Path="/app/", AssumeRolePolicyDocument=TRUST, Tags=pairs(tags))
            return {"RoleName": name}
        case "log_group":
            client.create_log_group(logGroupName=f"/app/{name}", tags=tags)
            return {"logGroupName": f"/app/{name}"}
        case "alarms":
            metric = {"Namespace": "AWS/ApiGateway", "MetricName": "Count", "Statistic": "Sum", "Period": 60, "EvaluationPeriods": 1}
            client.put_metric_alarm(AlarmName=f"app/{name}", Threshold=1.0, ComparisonOperator="GreaterThanThreshold", Tags=pairs(tags), **metric)
            return {"AlarmNames": [f"app/{name}"]}
        case "certificate":
            identity = Identity(directory, f"{name}.example.com")
            files = {"Certificate": identity.file.read_bytes(), "PrivateKey": identity.key_file.read_bytes()}
            return {"CertificateArn": client.import_certificate(**files, Tags=pairs(tags))["CertificateArn"]}
        case "ip_set":
            summary = client.create_ip_set(Name=name, Scope="REGIONAL", IPAddressVersion="IPV4", Addresses=[], Tags=pairs(tags))["Summary"]
            return {"Name": name, "Scope": "REGIONAL", "Id": summary["Id"], "LockToken": summary["LockToken"]}


SERVICES = {"rest_api": "apigateway", "api_key": "apigateway", "usage_plan": "apigateway", "api": "apigatewayv2", "function": "lambda"}
SERVICES |= {"role": "iam", "log_group": "logs", "alarms": "cloudwatch", "certificate": "acm", "ip_set": "wafv2"}


@pytest.mark.parametrize("kind", SERVICES)
def test_tags_decide_who_creates_and_deletes(owner, developer, kind, tmp_path):
    client = developer(SERVICES[kind])
    delete = getattr(client, f"delete_{kind}")
    assert "no identity-based policy allows" in denial(lambda: create(client, kind, PROD, tmp_path))
    assert "no identity-based policy allows" in denial(delete, **create(owner(SERVICES[kind]), kind, PROD, tmp_path))
    delete(**create(client, kind, DEV, tmp_path))


def test_the_parts_of_an_api_inherit_its_tags_and_imports_supply_tags(owner, developer):
    def file(value):
        return json.dumps(definition("f") | {"tags": [{"name": "Env", "x-amazon-apigateway-tag-value": value}]})

    client = developer("apigateway")
    denial(client.import_rest_api, body=file("prod"))
    api = {"restApiId": client.import_rest_api(body=file("dev"))["id"]}
    arn = f"{ARN}/restapis/{api['restApiId']}"
    client.create_deployment(**api, stageName="live")
    client.get_stage(**api, stageName="live")
    owner("apigateway").tag_resource(resourceArn=f"{arn}/stages/live", tags=PROD)
    denial(client.get_stage, **api, stageName="live")
    denial(client.untag_resource, resourceArn=f"{arn}/stages/live", tagKeys=["Env"])
    client.untag_resource(resourceArn=arn, tagKeys=["Env"])
    denial(client.get_resources, **api)


def test_tag_keys_are_a_set(nodes):
    client = user(nodes, statement("Allow", "ForAllValues:StringEquals", "aws:TagKeys", ["a", "b"]))("apigateway")
    for tags in ({}, {"a": "1"}, {"a": "1", "b": "2"}):
        client.create_api_key(name="key", tags=tags)
    denial(client.create_api_key, name="key", tags={"a": "1", "c": "3"})

    protected = user(nodes, statement("Deny", "ForAnyValue:StringEquals", "aws:TagKeys", "Env"))
    name = unique("tagged")
    protected("iam").create_role(RoleName=name, AssumeRolePolicyDocument=TRUST)
    protected("logs").create_log_group(logGroupName=name)
    for untag, member, target in [
        (protected("apigateway").untag_resource, "tagKeys", {"resourceArn": f"{ARN}/apikeys/{client.create_api_key(name='key')['id']}"}),
        (protected("iam").untag_role, "TagKeys", {"RoleName": name}),
        (protected("logs").untag_log_group, "tags", {"logGroupName": name}),
        (protected("logs").untag_resource, "tagKeys", {"resourceArn": f"arn:aws:logs:{REGION}:{ACCOUNT}:log-group:{name}"}),
    ]:
        untag(**target, **{member: ["A"]})
        assert "explicit deny" in denial(untag, **target, **{member: ["A", "Env"]})


def test_ambiguous_and_ignored_tags_grant_nothing(owner, developer):
    client = developer("apigateway")
    assert "ambiguous tag" in denial(client.create_rest_api, name="both", tags={"Env": "dev", "env": "prod"})
    client.meta.events.register("before-call.*.DeleteRestApi", lambda params, **_: params.update(body=json.dumps({"tags": DEV}).encode()))
    denial(client.delete_rest_api, restApiId=owner("apigateway").create_rest_api(name="prod", tags=PROD)["id"])


@pytest.mark.slow
def test_a_stack_cannot_set_or_remove_a_protected_tag(nodes):
    no_removal = statement("Deny", "ForAnyValue:StringEquals", "aws:TagKeys", "Env", "apigateway:DELETE")
    client = user(nodes, no_removal, statement("Deny", "StringEquals", "aws:RequestTag/Env", "prod"))("cloudformation")

    def template(tags):
        return {"Key": resource("ApiGateway::ApiKey", Tags=pairs(tags))}

    Stack(client).create(template(PROD), "ROLLBACK_COMPLETE")
    stack = Stack(client)
    stack.create(template(DEV))
    stack.update(template(PROD), "UPDATE_ROLLBACK_COMPLETE")
    stack.update(template({"Other": "tag"}), "UPDATE_ROLLBACK_COMPLETE")
    stack.update(template({"Env": "test"}))
