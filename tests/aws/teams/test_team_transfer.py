"""Moving and sharing objects, pruning, the limit of objects, and ownership in backups."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from files_support import document, effects, rest_api, write
from harness import error_of, eventually, request
from http_api_support import echo_backend
from ownership_support import (
    BACKEND,
    MOCK,
    Caller,
    alarm,
    api_with_secret,
    calls_function,
    calls_service,
    credential,
    function,
    function_arn,
    proxy,
    role_arn,
    start_gateway,
)
from secure_cluster import start_control_nodes
from tls_support import Identity


@pytest.fixture(scope="module")
def admin(tmp_path_factory):
    with start_control_nodes(tmp_path_factory.mktemp("transfer")) as nodes:
        yield Caller(nodes)


def plan(name, api, *keys):
    return document("UsagePlan", name, apiStages=[{"api": api, "stage": "prod"}], keys=keys)


def test_a_move_never_separates_objects_silently(admin):
    member = Caller(admin.nodes, "heirs")
    handler = function("old", lambdaSettings={"role": role_arn("old")})
    admin.apply(handler, document("IamRole", "old"), rest_api("old", calls_function("old")), document("ApiKey", "old"), plan("old", "old", "old"))
    assert "would lose access to function old" in admin.failure("team", "assign", "heirs", "api/old")
    assert admin.cli("team", "assign", "heirs", "api/old", "--with-related", "--dry-run")["count"] == 5
    assert member.objects() == []
    admin.cli("team", "assign", "heirs", "api/old", "--with-related")
    assert member.objects() == ["api/old", "function/old", "key/old", "plan/old", "role/old"]
    assert "assign function old to team heirs" in json.dumps(admin.cli("audit", "list"))
    assert admin.cli("team", "assign", "heirs", "api/old")["count"] == 0

    assert not admin.nodes.problems("function-missing")
    assert admin.cli("team", "assign", "none", "function/old", "--force")["diagnostics"]
    assert admin.nodes.problems("function-missing")
    for arguments, message in [(["typo", "api/old"], "team typo does not exist"), (["heirs", "api/typo"], "no api with")]:
        assert message in admin.failure("team", "assign", *arguments)


def undeployed(name, integration=MOCK, **spec):
    """Returns a REST API with the method `GET /` and no stage."""
    return document("RestApi", name, resources=rest_api(name, integration)["spec"]["resources"], **spec)


def route_api(kind, name, **spec):
    selection = {"routeSelectionExpression": "$request.body.action"} if kind == "WebSocketApi" else {}
    return document(kind, name, **selection, **spec)


def invokes(name):
    return {"integrationType": "AWS_PROXY", "integrationUri": function_arn(name)}


def authorizers(name, **fields):
    return {"a": {"type": "REQUEST", "authorizerResultTtlInSeconds": 0, "authorizerUri": calls_function(name)["uri"], **fields}}


def link(name):
    return document("VpcLink", name, id=name, targetArns=["127.0.0.1:9"])


def backend_cases():
    """Yields a name, the kind of an object with that name, the object, and an API that names it without a stage that depends on it."""
    name = "rest"
    yield name, "function", function(name), undeployed(name, calls_function(name))
    name = "aggregate"
    calls = [{"name": "a", **calls_function(name)}]
    yield name, "function", function(name), undeployed(name, {"type": "AGGREGATE", "aggregation": {"calls": calls}})
    name = "authorizer"
    yield name, "function", function(name), undeployed(name, authorizers=authorizers(name))
    name = "link01"
    yield name, "vpc-link", link(name), undeployed(name, proxy(connectionType="VPC_LINK", connectionId=name))
    name = "service"
    yield name, "credential", credential(name), undeployed(name, calls_service(name))
    name = "invoker"
    yield name, "role", document("IamRole", name), undeployed(name, calls_function("absent", credentials=role_arn(name)))
    name = "lenient"
    yield name, "function", function(name), rest_api(name, calls_function(name), allowMissingBackends=True)
    for kind in ["HttpApi", "WebSocketApi"]:
        name = f"{kind.lower()}-route"
        yield name, "function", function(name), route_api(kind, name, routes={"$default": {"integration": invokes(name)}})
        name = f"{kind.lower()}-unattached"
        yield name, "function", function(name), route_api(kind, name, integrations={"spare": invokes(name)})
    name = "link02"
    private = {"integrationType": "HTTP_PROXY", "integrationMethod": "GET", "integrationUri": BACKEND, "connectionType": "VPC_LINK", "connectionId": name}
    yield name, "vpc-link", link(name), route_api("HttpApi", name, routes={"$default": {"integration": private}})


def assert_inseparable(admin, name, kind):
    """Checks that the API `name` and the object `kind/name` move only together, whichever of them is named."""
    api, used = f"api/{name}", f"{kind}/{name}"
    admin.cli("team", "create", name)
    for moved, team in [(api, name), (used, "none"), (used, name), (api, "none")]:
        assert "would lose access to" in admin.failure("team", "assign", team, moved)
        assert admin.cli("team", "assign", team, moved, "--with-related")["count"] == 2


@pytest.mark.parametrize(("name", "kind", "used", "api"), [pytest.param(*case, id=case[0]) for case in backend_cases()])
def test_an_api_moves_with_the_objects_that_its_definition_names(admin, name, kind, used, api):
    admin.apply(used, api)
    assert_inseparable(admin, name, kind)


@pytest.mark.parametrize(
    ("name", "kind", "used", "integration"),
    [
        pytest.param("next", "function", function("next"), calls_function("${stageVariables.name}"), id="function"),
        pytest.param("signer", "credential", credential("signer"), calls_service("${stageVariables.name}"), id="credential"),
    ],
)
def test_undeployed_changes_are_resolved_with_the_variables_of_a_stage(admin, name, kind, used, integration):
    admin.apply(used, rest_api(name, MOCK, variables={"name": name}))
    admin.apply(rest_api(name, integration, variables={"name": name}, deploy=False))
    assert_inseparable(admin, name, kind)


def test_a_moved_api_can_be_deployed_for_the_first_time(admin):
    member = Caller(admin.nodes, "launch")
    admin.apply(function("draft"), function("unrelated"), undeployed("draft", calls_function("draft")))
    admin.cli("team", "assign", "launch", "api/draft", "--with-related")
    assert member.objects() == ["api/draft", "function/draft"]
    assert member.cli("api", "deploy", "draft", "--stage", "prod", "--wait=false")["deploymentId"]


def test_a_team_retains_a_shared_link_that_an_undeployed_api_names(admin):
    member = Caller(admin.nodes, "tenants")
    admin.apply(link("link03"))
    admin.cli("team", "share", "tenants", "vpc-link/link03")
    member.apply(undeployed("tenant", proxy(connectionType="VPC_LINK", connectionId="link03")))
    assert "would lose access to" in admin.failure("team", "unshare", "tenants", "vpc-link/link03")


def test_a_stack_moves_with_its_resources_and_a_user_with_its_keys(admin):
    first, second = Caller(admin.nodes, "first"), Caller(admin.nodes, "second")
    template = {"Resources": {"Key": {"Type": "AWS::ApiGateway::ApiKey", "Properties": {"Name": "stacked"}}}}
    stacks, wait = first.client("cloudformation"), {"StackName": "app", "WaiterConfig": {"Delay": 0.1, "MaxAttempts": 600}}
    stacks.create_stack(StackName="app", TemplateBody=json.dumps(template))
    stacks.get_waiter("stack_create_complete").wait(**wait)
    first.cli("iam", "user", "create", "robot")
    key = admin.cli("iam", "access-key", "create", "robot", "--team", "first")["accessKeyId"]
    assert admin.cli("team", "assign", "second", "stack/app", "user/robot")["count"] == 4
    assert {"key/stacked", f"access-key/{key}"} <= set(second.objects()) - set(first.objects())
    stacks = second.client("cloudformation")
    stacks.delete_stack(StackName="app")
    stacks.get_waiter("stack_delete_complete").wait(**wait)
    assert not [name for name in second.objects() if name.startswith(("stack/", "key/"))]


def test_a_shared_object_is_usable_but_read_only(admin):
    member = Caller(admin.nodes, "guests")
    admin.apply(credential("common"), function("private"), document("Credential", "node", credentialSource="Environment"))
    admin.cli("team", "share", "guests", "credential/common")
    assert "assign credential common to no team, shared with guests" in json.dumps(admin.cli("audit", "list"))
    member.apply(rest_api("guest", calls_service("common")))
    assert "may use it but not change it" in member.rejection(credential("common", "another"))
    assert "not encrypted for team" in member.rejection(credential("copy", member.sealed_value("Credential", "common")))
    assert "would lose access to credential common" in admin.failure("team", "unshare", "guests", "credential/common")
    admin.cli("team", "share", "guests", "function/private")
    assert member.objects() == ["api/guest", "credential/common"]
    assert "identity of the data nodes" in admin.failure("team", "share", "guests", "credential/node")

    member.cli("api", "delete", "guest", "--yes")
    assert "still has the operator guests" in admin.failure("team", "delete", "guests", "--yes")
    admin.cli("operator", "delete", "guests", "--yes")
    assert "still owns or shares objects" in admin.failure("team", "delete", "guests", "--yes")
    admin.cli("team", "unshare", "guests", "credential/common", "function/private")
    admin.cli("team", "delete", "guests", "--yes")


def test_teams_map_their_own_paths_on_a_shared_domain(admin):
    name, members = "*.shared.test", [Caller(admin.nodes, team) for team in ["left", "right"]]
    identity = Identity(admin.nodes.directory, "ca", is_ca=True).issue(name)
    admin.apply(document("Certificate", "wild", certificate=identity.pem, privateKey=identity.key_pem), document("DomainName", name, certificateId="wild"))
    assert "host name" in members[0].rejection(document("DomainName", "left.shared.test"))
    for member in members:
        admin.cli("team", "share", member.team, f"domain/{name}")
        member.apply(rest_api("site", MOCK))
        member.client("apigateway").create_base_path_mapping(domainName=name, basePath=member.team, restApiId=member.api_id("site"), stage="prod")
    left, right = members

    def paths(caller):
        return sorted(mapping["basePath"] for mapping in caller.export("DomainName", name)["spec"].get("mappings", []))

    def domain(**spec):
        return document("DomainName", name, certificateId="wild", **spec)

    assert (paths(left), paths(admin)) == (["left"], ["left", "right"])
    for path in ["right", "right/v2"]:
        assert "already served outside" in left.rejection(domain(mappings=[{"api": "site", "stage": "prod", "basePath": path}]))
    assert "only its own mappings" in left.rejection(domain(routingMode="ROUTING_RULE_ONLY"))
    assert error_of(left.client("apigateway").delete_domain_name, domainName=name)[0] == 403
    left.apply(domain())
    assert paths(admin) == ["right"]
    assert "still used by domain" in right.failure("api", "delete", "site", "--yes")
    admin.cli("team", "share", "left", "certificate/wild")
    assert left.apply(document("DomainName", "left.shared.test", certificateId="wild")) == ["created"]


def test_mappings_of_different_owners_overlap_in_neither_order(admin):
    name, (early, late) = "paths.test", [Caller(admin.nodes, team) for team in ["early", "late"]]
    admin.apply(rest_api("fallback", MOCK), document("DomainName", name, mappings=[{"api": "fallback", "stage": "prod"}]))

    def mapping(member, path):
        return document("DomainName", name, mappings=[{"api": "site", "stage": "prod", "basePath": path}])

    for member in (early, late):
        admin.cli("team", "share", member.team, f"domain/{name}")
        member.apply(rest_api("site", MOCK))
    early.apply(mapping(early, "bank/login"))
    for path in ["bank", "bank/login/x"]:
        assert "already served outside team late" in late.rejection(mapping(late, path))
        domain = admin.export("DomainName", name)
        domain["spec"]["mappings"].append({"api": "fallback", "stage": "prod", "basePath": path})
        assert "already served outside the platform" in admin.rejection(domain)
    assert late.apply(mapping(late, "bank/logout")) == ["changed"]


def test_a_move_shares_an_api_with_the_platforms_plan(admin):
    Caller(admin.nodes, "metered")
    admin.apply(rest_api("metered", MOCK), plan("metered", "metered"))
    assert [item["sharedWith"] for item in admin.cli("team", "assign", "metered", "api/metered")["items"]] == [["none"]]
    assert "would lose access to" in admin.failure("team", "unshare", "none", "api/metered")
    admin.apply(document("ApiKey", "metered"), plan("metered", "metered", "metered"))
    admin.cli("team", "assign", "metered", "key/metered")
    assert "would lose access to" in admin.failure("team", "unshare", "none", "key/metered")


def test_pruning_stays_within_the_callers_team(admin):
    callers = [admin, Caller(admin.nodes, "red"), Caller(admin.nodes, "blue")]
    for caller in callers:
        caller.cli("apply", "-f", write(admin.nodes.directory, credential(f"of-{caller.team}")), "--owner", "ci")
    admin.cli("team", "share", "red", "credential/of-blue")
    for caller in callers:
        result = caller.cli("apply", "-f", write(admin.nodes.directory, credential(f"new-{caller.team}")), "--owner", "ci", "--prune", "--yes")
        assert effects(result) == ["created", "deleted"] and result["items"][1]["name"] == f"of-{caller.team}"


def test_the_object_limit_is_exact_under_concurrent_creation(admin):
    member = Caller(admin.nodes, "small", "--max-objects", "5")
    with ThreadPoolExecutor(8) as pool:
        results = list(pool.map(lambda number: member.run("key", "create", f"k{number}"), range(8)))
    assert sum("its limit is 5" in result.stderr for result in results) == 3
    admin.apply(credential("gift"))
    assert "its limit is 5" in admin.failure("team", "assign", "small", "credential/gift")
    member.cli("key", "delete", member.objects()[0].removeprefix("key/"), "--yes")
    admin.cli("team", "assign", "small", "credential/gift")
    assert len(member.cli("team", "objects", "--all", "--page-size", "1")["items"]) == 5


def test_a_restore_returns_owners_and_counts(admin):
    member, backup = Caller(admin.nodes, "saved", "--max-objects", "2"), admin.nodes.directory / "backup"
    member.apply(api_with_secret("saved", "'token'"), document("ApiKey", "saved"))
    admin.cli("cluster", "backup", backup)
    admin.cli("team", "assign", "none", "api/saved", "key/saved")
    member.apply(credential("later"))
    admin.cli("cluster", "restore", backup, "--yes")
    assert member.objects() == ["api/saved", "key/saved"]
    assert "its limit is 2" in member.rejection(credential("later"))


@pytest.mark.slow
def test_a_large_plan_moves_in_batches_and_survives_a_change_of_leader(tmp_path):
    with start_control_nodes(tmp_path, count=3) as nodes:
        nodes.leader()
        first, second = Caller(nodes, "first"), Caller(nodes, "second", "--max-objects", "2501")
        plan_id = first.cli("plan", "create", "gold")["id"]
        (tmp_path / "keys.csv").write_text("name,key,usageplanIds\n" + "".join(f"k{n},{n:030},{plan_id}\n" for n in range(2500)))
        first.cli("key", "import", tmp_path / "keys.csv")
        assert nodes.cli("team", "assign", "second", "plan/gold")["count"] == 2501
        nodes.cli("cluster", "transfer-leader")
        assert (len(first.objects()), len(second.objects())) == (0, 2501)
        assert "its limit is 2501" in second.rejection(credential("more"))


@pytest.mark.slow
def test_secrets_and_alarms_of_teams_under_traffic_and_after_a_key_rotation(tmp_path):
    with start_control_nodes(tmp_path) as nodes, echo_backend() as backend, start_gateway(nodes) as gateway:
        busy, idle = Caller(nodes, "busy"), Caller(nodes, "idle")
        for member in [idle, busy]:
            api = rest_api("site", proxy(uri=backend, requestParameters={"integration.request.header.Authorization": f"'{member.team}'"}))
            member.apply(api, alarm(member.team, namespace="AWS/ApiGateway", dimensions={"ApiName": "site"}))
        exported, host = busy.export("RestApi", "site"), f"{busy.api_id('site')}.execute-api.localhost"
        nodes.cli("cluster", "rotate-key", "--credentials")

        def state(member):
            return member.client("cloudwatch").describe_alarms()["MetricAlarms"][0]["StateValue"]

        def fires():
            response = request(f"{gateway}/prod/", headers={"Host": host})
            assert response.status == 200 and response.json()["headers"]["authorization"] == ["busy"]
            assert state(busy) == "ALARM"

        eventually(fires, timeout=90)
        assert state(idle) == "INSUFFICIENT_DATA"
        for copy in [exported | {"name": "old"}, busy.export("RestApi", "site") | {"name": "new"}]:
            assert "not encrypted for team idle" in idle.rejection(copy)
            assert busy.apply(copy) == ["created"]


def test_the_platforms_file_of_a_shared_domain_leaves_the_teams_mappings(admin):
    member, domain = Caller(admin.nodes, "mapper"), document("DomainName", "common.test")
    admin.apply(domain)
    admin.cli("team", "share", "mapper", "domain/common.test")
    member.apply(rest_api("mapped", MOCK))
    member.cli("domain", "map", "common.test", "mapped", "prod", "--base-path", "mapper")
    assert admin.apply(domain) == admin.apply(admin.export("DomainName", "common.test")) == ["unchanged"]
    assert [mapping["basePath"] for mapping in member.export("DomainName", "common.test")["spec"]["mappings"]] == ["mapper"]


def test_the_platform_selects_its_own_object_among_those_of_one_name(admin):
    member = Caller(admin.nodes, "namesake")
    member.apply(rest_api("twin", MOCK), rest_api("only-theirs", MOCK))
    admin.apply(rest_api("twin", MOCK))
    own = admin.api_id("twin")
    assert own != member.api_id("twin")
    exported = [item["name"] for item in admin.cli("get", "RestApi", "--team", "none")["items"]]
    assert exported.count("twin") == 1 and "only-theirs" not in exported
    listed = [item["id"] for item in admin.cli("team", "objects", "none", "--all")["items"]]
    assert own in listed and member.api_id("twin") not in listed
