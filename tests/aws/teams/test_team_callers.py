"""Policies trust the callers of other teams only as they were when a statement was saved, or by the team's name."""

import json

import pytest
from harness import ACCOUNT, REGION, error_of
from lambda_support import definition, unique
from signing_support import deploy_iam_api, signed_status
from team_gateway import ROLE, start_gateway

SOURCE = f"arn:aws:execute-api:{REGION}:{ACCOUNT}:"
ALLOW = {"Effect": "Allow", "Action": "execute-api:Invoke", "Resource": "*"}
EVERYONE = ALLOW | {"Principal": "*"}
BY_TAG = {"aws:PrincipalTag/team": "bank"}


@pytest.fixture(scope="module")
def gateway(tmp_path_factory):
    with start_gateway(tmp_path_factory.mktemp("callers")) as running:
        yield running


@pytest.fixture(scope="module")
def shop(gateway):
    return gateway.team()


@pytest.fixture(scope="module")
def bank(gateway):
    return gateway.team()


def document(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def create_role(member, name, **trust):
    """Creates a role that allows everything, has the tag team=bank and trusts everyone."""
    iam, statement = member.client("iam"), {"Effect": "Allow", "Principal": "*", "Action": "sts:AssumeRole"} | trust
    iam.create_role(RoleName=name, AssumeRolePolicyDocument=document(statement), Tags=[{"Key": "team", "Value": "bank"}])
    iam.put_role_policy(RoleName=name, PolicyName="all", PolicyDocument=document(ALLOW | {"Action": "*"}))


def delete_role(member, name):
    member.client("iam").delete_role_policy(RoleName=name, PolicyName="all")
    member.client("iam").delete_role(RoleName=name)


def assume(member, name):
    key = member.client("sts").assume_role(RoleArn=ROLE + name, RoleSessionName="test")["Credentials"]
    return {"accessKeyId": key["AccessKeyId"], "secretAccessKey": key["SecretAccessKey"], "sessionToken": key["SessionToken"]}


def new_caller(member, name):
    create_role(member, name)
    return assume(member, name)


def allow_role(name):
    return ALLOW | {"Principal": {"AWS": ROLE + name}}


def statuses(gateway, key, *api_ids):
    gateway.wait()
    return [signed_status(gateway.data, api_id, key) for api_id in api_ids]


def replace_policy(member, api_id, *statements):
    apigateway = member.client("apigateway")
    apigateway.update_rest_api(restApiId=api_id, patchOperations=[{"op": "replace", "path": "/policy", "value": document(*statements)}])
    apigateway.create_deployment(restApiId=api_id, stageName="prod")


def permit(member, function, principal="apigateway.amazonaws.com", **source):
    member.client("lambda").add_permission(FunctionName=function, StatementId=unique("s"), Action="lambda:InvokeFunction", Principal=principal, **source)


def shared_function(gateway, owner, user):
    function = owner.create_function()
    gateway.cli("team", "share", user.name, f"function/{function}")
    return function


@pytest.mark.parametrize("owner", ["bank", "platform"])
def test_a_missing_name_matches_no_other_team_until_its_statement_is_saved_again(gateway, shop, bank, owner):
    holder, name = bank if owner == "bank" else gateway.no_team, unique("auditor")
    api_id = deploy_iam_api(holder.client("apigateway"), allow_role(name))
    exempting = deploy_iam_api(holder.client("apigateway"), EVERYONE, ALLOW | {"Effect": "Deny", "NotPrincipal": {"AWS": ROLE + name}})
    key = new_caller(shop, name)
    assert statuses(gateway, key, api_id, exempting) == [403, 403]
    replace_policy(holder, api_id, allow_role("unrelated"), allow_role(name))
    assert statuses(gateway, key, api_id) == [403]
    replace_policy(holder, api_id, allow_role(name) | {"Sid": "Again"})
    assert statuses(gateway, key, api_id) == [200]


def test_a_name_stays_with_the_owner_that_it_had(gateway, shop, bank):
    partner, name = gateway.team(), unique("auditor")
    key = new_caller(partner, name)
    api_id = deploy_iam_api(bank.client("apigateway"), allow_role(name))
    assert statuses(gateway, key, api_id) == [200]
    for previous, member, status in [(partner, shop, 403), (shop, partner, 200)]:
        delete_role(previous, name)
        key = new_caller(member, name)
        bank.client("apigateway").create_deployment(restApiId=api_id, stageName="prod")
        assert statuses(gateway, key, api_id) == [status]


def test_an_earlier_deployment_keeps_its_callers(gateway, shop, bank):
    name, apigateway = unique("auditor"), bank.client("apigateway")
    key = new_caller(shop, name)
    api_id = deploy_iam_api(apigateway, allow_role(name))
    first = apigateway.get_stage(restApiId=api_id, stageName="prod")["deploymentId"]
    for other in ("second", "third"):
        replace_policy(bank, api_id, allow_role(other))
    assert statuses(gateway, key, api_id) == [403]
    apigateway.update_stage(restApiId=api_id, stageName="prod", patchOperations=[{"op": "replace", "path": "/deploymentId", "value": first}])
    assert statuses(gateway, key, api_id) == [200]


def test_a_tag_or_pattern_matches_only_a_named_team(gateway, shop, bank):
    own, platform, foreign = (new_caller(member, unique("ci")) for member in (bank, gateway.no_team, shop))
    conditions = {"StringEquals": BY_TAG}, {"ArnLike": {"aws:PrincipalArn": ROLE + "ci*"}}
    apis = [deploy_iam_api(bank.client("apigateway"), EVERYONE | {"Condition": condition}) for condition in conditions]
    assert [statuses(gateway, key, *apis) for key in (own, platform, foreign)] == [[200, 200], [200, 200], [403, 403]]
    for api_id, condition in zip(apis, conditions, strict=True):
        replace_policy(bank, api_id, EVERYONE | {"Condition": condition | {"StringLike": {"sluice:CallerTeam": shop.name}}})
    assert statuses(gateway, foreign, *apis) == [200, 200]
    assert statuses(gateway, new_caller(gateway.team(), unique("ci")), *apis) == [403, 403]


def test_a_move_keeps_the_callers_that_a_policy_trusts_and_adds_none(gateway, shop, bank):
    trusted, late = unique("trusted"), unique("late")
    keys = [new_caller(bank, trusted)]
    api_id = deploy_iam_api(bank.client("apigateway"), allow_role(trusted), allow_role(late))
    keys.append(new_caller(shop, late))
    for objects in [[f"api/{api_id}"], [f"role/{trusted}", f"role/{late}"]]:
        reply = gateway.cli("team", "assign", gateway.team().name, *objects)
        assert reply["count"] == len(objects)
        assert [statuses(gateway, key, api_id) for key in keys] == [[200], [403]]


def test_a_function_does_not_trust_a_role_that_was_missing(gateway, shop, bank):
    function, name = shared_function(gateway, bank, shop), unique("invoker")
    permit(bank, function, ROLE + name)
    create_role(shop, name)
    api_id = shop.deploy(definition(function, credentials=ROLE + name))
    assert gateway.statuses(api_id) == [500]
    permit(bank, function, ROLE + name)
    assert gateway.statuses(api_id) == [200]


def test_a_trust_policy_never_admits_another_team(shop, bank):
    roles = {team: unique("role") for team in (shop, bank)}
    for team, name in roles.items():
        create_role(bank, name, Condition={"StringEquals": {"sluice:CallerTeam": team.name}})
    assume(bank, roles[bank])
    for member, name in [(bank, roles[shop]), (shop, roles[shop]), (shop, roles[bank])]:
        assert error_of(member.client("sts").assume_role, RoleArn=ROLE + name, RoleSessionName="test")[:2] == (403, "AccessDenied")
