"""What change sets, events, status reasons and tags report about a stack."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import error_of
from stack_support import (
    Stack,
    api_keys,
    failing,
    function,
    log_group,
    mock_api,
    ref,
    resource,
)

UNKNOWN = "{{changeSet:KNOWN_AFTER_APPLY}}"
PASSWORD = {"Parameters": {"Password": {"Type": "String", "NoEcho": True, "Default": "open-sesame"}}}


@pytest.fixture
def stack(cluster):
    return Stack(cluster.client("cloudformation"))


def parameter(value, **properties):
    return resource("SSM::Parameter", Type="String", Value=value, **properties)


def propose(stack, resources, kind="UPDATE"):
    created = stack.client.create_change_set(**stack.arguments(resources, ChangeSetName="next", ChangeSetType=kind))
    stack.id = created["StackId"]
    return created["Id"]


def changes(stack, change_set, **options):
    found = stack.client.describe_change_set(ChangeSetName=change_set, **options)["Changes"]
    return {one["ResourceChange"]["LogicalResourceId"]: one["ResourceChange"] for one in found}


def test_a_change_set_lists_dependent_resources_and_values(stack):
    def resources(value):
        return {
            "A": parameter(value, Description={"Fn::Base64": ref("Password")}),
            "B": parameter({"Fn::GetAtt": ["A", "Value"]}),
            "C": log_group({"Fn::Sub": stack.name + "${B.Value}"}),
            "D": parameter(ref("C")),
            "Unaffected": parameter({"Fn::GetAtt": ["A", "Arn"]}),
        }

    stack.sections = PASSWORD
    change_set = propose(stack.create(resources("1")), resources("2"))
    listed = changes(stack, change_set)
    assert {name: [(one["Evaluation"], one["ChangeSource"], one.get("CausingEntity")) for one in change["Details"]] for name, change in listed.items()} == {
        "A": [("Static", "DirectModification", None)],
        "B": [("Dynamic", "ResourceAttribute", "A.Value")],
        "C": [("Dynamic", "ResourceAttribute", "B.Value")],
        "D": [("Dynamic", "ResourceReference", "C")],
    }
    assert [change["Replacement"] for change in listed.values()] == ["False", "False", "Conditional", "False"] and "BeforeContext" not in listed["A"]

    listed = changes(stack, change_set, IncludePropertyValues=True)
    targets = [listed[name]["Details"][0]["Target"] for name in "AB"]
    assert [(one["Path"], one["BeforeValue"], one["AfterValue"]) for one in targets] == [("/Properties/Value", "1", "2"), ("/Properties/Value", "1", UNKNOWN)]
    for member, value in [("BeforeContext", "1"), ("AfterContext", "2")]:
        assert json.loads(listed["A"][member]) == {"Properties": {"Type": "String", "Value": value, "Description": "****"}}

    stack.client.execute_change_set(ChangeSetName=change_set)
    statuses = [event["ResourceStatus"] for event in stack.wait("UPDATE_COMPLETE").events() if event["LogicalResourceId"] == "C"]
    assert statuses == [f"{verb}_{end}" for verb in ("CREATE", "UPDATE", "DELETE") for end in ("IN_PROGRESS", "COMPLETE")]


@pytest.mark.parametrize(("value", "expected"), [("shop", "CREATE_COMPLETE"), (ref("Password"), "ROLLBACK_COMPLETE")])
def test_a_change_set_can_precede_its_export_which_cannot_make_a_secret_a_name(stack, value, expected):
    change_set = propose(stack, {"Key": resource("ApiGateway::ApiKey", Name={"Fn::ImportValue": stack.name})}, "CREATE")
    assert "No export named" in error_of(stack.client.execute_change_set, ChangeSetName=change_set)[2]
    Stack(stack.client, **PASSWORD, Outputs={"Name": {"Value": value, "Export": {"Name": stack.name}}}).create(api_keys(1, "key"))
    stack.client.execute_change_set(ChangeSetName=change_set)
    assert ("cannot use a NoEcho parameter" in stack.wait(expected).reasons()) == (value != "shop")


def test_an_update_reads_the_latest_value_of_an_ssm_reference(cluster, apigateway, stack):
    source = Stack(stack.client).create({"Colour": parameter("red", Name=f"/{stack.name}")})
    resources = {"Key": resource("ApiGateway::ApiKey", Description=f"is {{{{resolve:ssm:/{stack.name}}}}}")}
    key = stack.create(resources).ids()["Key"]
    assert error_of(stack.update, resources=resources)[2] == "No updates are to be performed."
    source.update({"Colour": parameter("blue", Name=f"/{stack.name}")})
    stack.update(resources | {"Bad": failing("Key")}, "UPDATE_ROLLBACK_COMPLETE")
    assert apigateway.get_api_key(apiKey=key)["description"] == "is red"
    change_set = propose(stack, resources)
    assert [one["Target"]["Name"] for one in changes(stack, change_set)["Key"]["Details"]] == ["Description"]
    stack.client.execute_change_set(ChangeSetName=change_set)
    stack.wait("UPDATE_COMPLETE")
    assert apigateway.get_api_key(apiKey=key)["description"] == "is blue"


def test_objects_name_their_stack_and_resources_have_their_metadata(cluster, apigateway, stack):
    stack.sections = PASSWORD
    metadata = {"Metadata": {"Owner": "shop", "Api": ref("Api"), "Hint": {"Fn::Base64": ref("Password")}}}
    resources = mock_api("a") | {"Code": function("a"), "Http": resource("ApiGatewayV2::Api", metadata, Name=stack.name, ProtocolType="HTTP", Tags={"own": "tag"})}
    ids, functions = stack.create(resources).ids(), cluster.client("lambda")

    def tags(logical_id):
        return {"aws:cloudformation:logical-id": logical_id, "aws:cloudformation:stack-id": stack.id, "aws:cloudformation:stack-name": stack.name}

    assert apigateway.get_rest_api(restApiId=ids["Api"])["tags"] == tags("Api")
    assert apigateway.get_stages(restApiId=ids["Api"])["item"][0]["tags"] == tags("Stage")
    assert apigateway.get_tags(resourceArn=f"arn:aws:apigateway:us-east-1::/restapis/{ids['Api']}/stages/prod")["tags"] == tags("Stage")
    assert cluster.client("apigatewayv2").get_api(ApiId=ids["Http"])["Tags"] == tags("Http") | {"own": "tag"}
    code = functions.get_function(FunctionName=ids["Code"])
    assert code["Tags"] == functions.list_tags(Resource=code["Configuration"]["FunctionArn"])["Tags"] == tags("Code")

    details = {name: stack.client.describe_stack_resource(StackName=stack.name, LogicalResourceId=name)["StackResourceDetail"] for name in ("Http", "Api")}
    assert json.loads(details["Http"]["Metadata"]) == {"Owner": "shop", "Api": ids["Api"], "Hint": "****"} and "Metadata" not in details["Api"]
    stack.delete()


def test_the_status_reason_names_the_first_failed_resource_and_its_reason(cluster, stack):
    def assert_explained():
        failure = next(event["ResourceStatusReason"] for event in stack.events() if event["ResourceStatus"] == "CREATE_FAILED")
        assert cluster.cli("stack", "get", stack.id)["statusReason"] == f"The following resource(s) failed to create: [Bad]. Bad: {failure}"

    stack.create({"Bad": failing()}, "ROLLBACK_COMPLETE")
    assert_explained()
    assert "StackStatusReason" not in stack.delete().describe()
    stack.create(api_keys(1, "key")).update(api_keys(1, "key") | {"Bad": failing()}, "UPDATE_ROLLBACK_COMPLETE")
    assert_explained()


def test_a_stack_that_waits_for_a_slot_says_so(cluster):
    client = cluster.client("cloudformation", max_pool_connections=20)
    stacks = [Stack(client) for _ in range(20)]
    resources = {f"Note{number}": resource("CDK::Metadata") for number in range(60)}
    change_sets = [propose(stack, resources, "CREATE") for stack in stacks]
    with ThreadPoolExecutor(len(stacks)) as pool:
        list(pool.map(lambda change_set: client.execute_change_set(ChangeSetName=change_set), change_sets))
    queued = [stack for stack in stacks if "Queued until other stack operations end" in stack.wait("CREATE_COMPLETE").reasons()]
    assert queued and all("StackStatusReason" not in stack.describe() for stack in queued)
