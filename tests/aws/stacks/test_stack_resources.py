"""Creates, updates, replaces and deletes every CloudFormation resource type, and reads the result from its service."""

import functools
import json
import re

import pytest
from botocore.exceptions import ClientError
from harness import archive, error_of, eventually, start_cluster
from secure_cluster import start_control_nodes
from stack_resource_cases import (
    CASES,
    DEPENDS_ON,
    TAGS,
    definition,
    policy,
    transform,
    without_volatile,
)
from stack_support import Stack, failing, function, mock_api, ref, resource

TRUST = {"AssumeRolePolicyDocument": policy("sts:AssumeRole", Principal={"Service": "lambda.amazonaws.com"})}


class AllTypes:
    """A stack of all cases. Its outputs have the values that their reads and optional properties refer to."""

    def __init__(self, cluster):
        self.client = functools.cache(cluster.client)
        self.stack = Stack(self.client("cloudformation"))
        self.references = sorted(set(re.findall(r"\$\{.*?}", str(CASES))))

    def template(self, number, with_optional, names=CASES):
        def convert(value):
            value = value.replace("#", str(number)) if isinstance(value, str) else value
            return {"Fn::Sub": value} if "${" in str(value) else value

        outputs = {f"O{index}": {"Value": convert(text)} for index, text in enumerate(self.references)}
        self.stack.sections["Outputs"] = outputs if names is CASES else {}
        properties = {name: CASES[name].required | (CASES[name].optional if with_optional else {}) for name in names}
        return {convert(name): resource(CASES[name].type, {"DependsOn": DEPENDS_ON.get(name, [])}, **transform(properties[name], convert)) for name in names}

    def resolver(self, number):
        outputs = self.stack.outputs()

        def resolve(value):
            if not isinstance(value, str):
                return value
            return re.sub(r"\$\{.*?}", lambda found: outputs[f"O{self.references.index(found[0])}"], value).replace("#", str(number))

        return resolve

    def read(self, resolve, names=CASES):
        """Returns the response for each case, or None if its resource does not exist."""
        responses = dict.fromkeys(names)
        for name in names:
            service, operation, arguments = CASES[name].read
            try:
                responses[name] = without_volatile(getattr(self.client(service), operation)(**transform(arguments, resolve)))
            except ClientError as error:
                # A bucket or parameter that no stack has created belongs to the relay.
                assert re.search("NotFound|NoSuch|Nonexistent|is not relayed", str(error)), name
        return responses

    def assert_has_optional_values(self, resolve):
        for name, response in self.read(resolve).items():
            values = []
            transform(transform(CASES[name].optional, resolve), values.append)
            missing = [value for value in values if str(value).lower().lstrip("/") not in str(response).lower()]
            assert response and not missing, (name, missing, response)

    def existing(self, resolve):
        return {name for name, response in self.read(resolve).items() if response and any(response.values())}


@pytest.fixture
def all_types(tmp_path):
    with start_cluster(tmp_path / "dev.log", "--control-nodes", "1", "--data-nodes", "1") as cluster:
        Stack(cluster.client("cloudformation")).create({"SamCliSourceBucket": resource("S3::Bucket", BucketName="artifacts")})
        cluster.client("s3").put_object(Bucket="artifacts", Key="layer.zip", Body=archive({"python/shared.py": ""}))
        yield AllTypes(cluster)


@pytest.fixture
def stack(cluster):
    return Stack(cluster.client("cloudformation"))


def test_every_type_is_created_updated_reset_replaced_and_deleted(all_types):
    stack = all_types.stack.create(all_types.template(1, False))
    ids, first = stack.ids(), all_types.resolver(1)
    initial = all_types.read(first)
    assert [name for name, response in initial.items() if not response] == []

    stack.update(all_types.template(1, True))
    all_types.assert_has_optional_values(first)
    assert [name for name, response in all_types.read(first).items() if CASES[name].optional and response == initial[name]] == []

    stack.update(all_types.template(1, False))
    assert all_types.read(first) == initial and stack.ids() == ids

    stack.update(all_types.template(2, True))
    second = all_types.resolver(2)
    all_types.assert_has_optional_values(second)
    # These two reads have no argument.
    assert all_types.existing(first) == {"Account", "LogPolicy"}, stack.reasons()

    stack.delete()
    assert all_types.existing(second) == {"Account"}
    # All names are free again.
    stack.create(all_types.template(2, True))


@pytest.mark.slow
def test_every_type_is_rolled_back(all_types):
    stack = all_types.stack.create(all_types.template(1, False))
    resolve = all_types.resolver(1)
    initial = all_types.read(resolve)
    for number in (1, 2):
        resources = all_types.template(number, True)
        assert "Last: " in stack.update(resources | {"Last": failing(*resources)}, "UPDATE_ROLLBACK_COMPLETE").reasons()
        assert all_types.read(resolve) == initial, stack.reasons()


@pytest.mark.slow
def test_every_type_is_deleted_while_its_parent_remains(all_types):
    stack = all_types.stack.create(all_types.template(1, False))
    resolve, names = all_types.resolver(1), list(CASES)
    while True:
        needed = str([(CASES[name].required, DEPENDS_ON.get(name)) for name in names])
        leaves = [name for name in names if name != "Account" and not re.search(rf"\$\{{{name}[.}}]|\['{name}']", needed)]
        if not leaves:
            break
        names = [name for name in names if name not in leaves]
        stack.update(all_types.template(1, False, names))
        remaining = {name: response for name, response in all_types.read(resolve, leaves).items() if response and any(response.values())}
        # A gateway response returns to its default, and overrides leave the stage.
        assert remaining.pop("Response", {}).get("defaultResponse", True) and set(remaining) <= {"Overrides"}, stack.reasons()
    assert names == ["Account"]


def test_a_deployment_with_a_stage_name_moves_and_restores_the_stage(cluster, stack):
    def resources(text):
        template = mock_api(text)
        template[f"Deployment{text}"]["Properties"]["StageName"] = template.pop("Stage")["Properties"]["StageName"]
        return template

    def serves_second():
        assert cluster.invoke(stack.ids()["Api"], "/prod/").body == b"second"

    stack.create(resources("first")).update(resources("second"))
    stack.update(resources("third") | {"Last": failing("Deploymentthird")}, "UPDATE_ROLLBACK_COMPLETE")
    eventually(serves_second)
    assert len(cluster.client("apigateway").get_deployments(restApiId=stack.ids()["Api"])["items"]) == 1
    stack.delete()


def test_a_changed_definition_is_imported_and_properties_take_precedence(apigateway, stack):
    def api(path, **properties):
        body = definition(path) | {"x-amazon-apigateway-policy": policy("execute-api:Invoke", Principal="*", Resource="execute-api:/body")}
        return {"Api": resource("ApiGateway::RestApi", Body=body, DisableExecuteApiEndpoint=True, FailOnWarnings=True, **properties)}

    own = {"Policy": policy("execute-api:Invoke", Principal="*", Resource="execute-api:/property")}
    key = {"restApiId": stack.create(api("/a", **own)).update(api("/b", **own)).ids()["Api"]}
    assert {item["path"] for item in apigateway.get_resources(**key)["items"]} == {"/", "/b"}
    assert "property" in apigateway.get_rest_api(**key)["policy"]
    stack.update(api("/b"))
    found = apigateway.get_rest_api(**key)
    assert "body" in found["policy"] and found["disableExecuteApiEndpoint"] and found["name"] == "imported"


def test_a_role_retains_policies_that_others_added(cluster, stack):
    iam, document = cluster.client("iam"), policy("s3:GetObject")
    own = {"Policies": [{"PolicyName": "own", "PolicyDocument": document}], "ManagedPolicyArns": ["arn:aws:iam::aws:policy/ReadOnlyAccess"]}
    key = {"RoleName": stack.create({"Role": resource("IAM::Role", **TRUST, **own)}).ids()["Role"]}
    iam.put_role_policy(**key, PolicyName="other", PolicyDocument=json.dumps(document))
    assert iam.list_role_policies(**key)["PolicyNames"] == ["other", "own"] and iam.list_attached_role_policies(**key)["AttachedPolicies"]
    role = {"Role": resource("IAM::Role", **TRUST)}
    same_name = {"Policy": resource("IAM::Policy", Roles=[ref("Role")], PolicyName="other", PolicyDocument=document)}
    assert "already exists" in stack.update(role).update(role | same_name, "UPDATE_ROLLBACK_COMPLETE").reasons()
    assert iam.list_role_policies(**key)["PolicyNames"] == ["other"] and not iam.list_attached_role_policies(**key)["AttachedPolicies"]


def test_unsupported_and_invalid_properties_are_named(stack):
    resources = {
        "Function": function("a", VpcConfig={"SubnetIds": [ref("Role")]}, Timeout="soon", Code={"ImageUri": "image"}, FileSystemConfigs=[]),
        "Role": resource("IAM::Role", PermissionsBoundary="arn:aws:iam::aws:policy/ReadOnlyAccess"),
        "Acl": resource("WAFv2::WebACL", Scope="CLOUDFRONT", Rules=[{"Name": "a", "Statement": {"OtherStatement": {}}}]),
    }
    message = error_of(stack.client.create_stack, **stack.arguments(resources))[2]
    expected = ["VpcConfig", "Timeout", "Code.ImageUri", "PermissionsBoundary", "AssumeRolePolicyDocument", "Scope", "OtherStatement"]
    assert [name for name in expected if name not in message] == [] and "FileSystemConfigs" not in message


def test_an_update_needs_the_rights_of_the_update_operations(tmp_path):
    with start_control_nodes(tmp_path) as nodes:
        denied = [{"Effect": "Deny", "Action": ["lambda:UpdateFunctionCode", "iam:UpdateAssumeRolePolicy"], "Resource": "*"}]
        denied.append({"Effect": "Deny", "Action": "apigateway:PUT", "Resource": "arn:aws:apigateway:*::/tags/*apikeys*"})
        stack = Stack(nodes.client("cloudformation", nodes.create_user("creator", "deployer", policy("*")["Statement"] + denied)))
        resources = {"Function": function("a"), "Role": resource("IAM::Role", **TRUST), "Key": resource("ApiGateway::ApiKey")}
        stack.create(resources)
        for change, action in [
            ({"Function": function("b")}, "lambda:UpdateFunctionCode"),
            ({"Role": resource("IAM::Role", AssumeRolePolicyDocument=policy("sts:AssumeRole", Principal={"AWS": "*"}))}, "iam:UpdateAssumeRolePolicy"),
            ({"Key": resource("ApiGateway::ApiKey", Tags=TAGS)}, "apigateway:PUT"),
        ]:
            assert action in stack.update(resources | change, "UPDATE_ROLLBACK_COMPLETE").reasons()
        stack.update(resources | {"Key": resource("ApiGateway::ApiKey", Enabled=True)}).delete()
