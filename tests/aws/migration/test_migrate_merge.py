"""Later runs of `sluice migrate aws` copy what changed on AWS, retain what changed here, and report what changed on both sides."""

import pytest
from edge_support import (
    create_nested_web_acl,
    import_certificate,
    key_of,
    stage_arn,
)
from lambda_support import definition, deploy
from migrate_support import Source
from migration_pair import migration_pair, reset, start_source
from tls_support import Edge, new_domain_name

PlaintextClient = pytest.importorskip("admin_grpc").PlaintextClient

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    with start_source(tmp_path_factory.mktemp("source")) as running:
        yield running


@pytest.fixture
def pair(source, cluster):
    with migration_pair(source, reset(cluster)) as sides:
        yield sides


class Document:
    """One object in one cluster."""

    def __init__(self, client, kind, object_id):
        self.client = client
        self.ref = {"kind": f"KIND_{kind}", "ids": object_id.split("/")}

    def get(self, field):
        [document] = self.client.ok("Config/Get", {"ref": self.ref})["stored"]["document"].values()
        return document.get(field)

    def set(self, field, value):
        stored = self.client.ok("Config/Get", {"ref": self.ref})["stored"]["document"]
        self.client.ok("Config/Change", {"operations": [{"put": {"document": {kind: one | {field: value} for kind, one in stored.items()}}}]})

    def delete(self):
        self.client.ok("Config/Change", {"operations": [{"delete": {"target": self.ref}}]})

    def exists(self):
        return self.client.call("Config/Get", {"ref": self.ref}).code == "OK"


def create_domain(pair):
    name = pair.aws.cluster.client("apigatewayv2").create_domain_name(DomainName=new_domain_name())["DomainName"]
    pair.aws.client.create_base_path_mapping(domainName=name, restApiId=pair.aws.api_id, stage="prod")
    return name


def create_function(pair):
    name, arn = Source(pair.aws.cluster, pair.proxy).create("one")
    deploy(pair.aws.client, definition(arn))
    return name


def create_firewall(pair):
    wafv2 = pair.aws.cluster.client("wafv2")
    summaries = create_nested_web_acl(wafv2)
    wafv2.associate_web_acl(WebACLArn=summaries[-1]["ARN"], ResourceArn=stage_arn(pair.aws.api_id))
    return [key_of(summary)["Id"] for summary in summaries]


DESCRIPTIONS = ("description", "local", "aws")
TAGS = ("tags", {"cost": "sales"})
# For each kind: a function that creates an object, a field with its values here and on AWS, and a field that only AWS changes.
KINDS = {
    "API_KEY": (lambda pair: pair.aws.create_key()["id"], DESCRIPTIONS, ("name", "renamed")),
    "USAGE_PLAN": (lambda pair: pair.aws.create_plan("prod"), DESCRIPTIONS, ("name", "renamed")),
    "STAGE": (lambda pair: pair.stage_id, ("variables", {"v": "local"}, {"v": "aws"}), ("description", "aws")),
    "DOMAIN_NAME": (create_domain, ("routingMode", "ROUTING_RULE_ONLY", "ROUTING_RULE_THEN_API_MAPPING"), TAGS),
    "FUNCTION": (create_function, ("timeout", 7, 8), ("description", "aws")),
    "IP_SET": (lambda pair: create_firewall(pair)[0], ("addresses", ["192.0.2.1/32"], ["192.0.2.2/32"]), ("description", "aws")),
    "REGEX_PATTERN_SET": (lambda pair: create_firewall(pair)[1], DESCRIPTIONS, TAGS),
    "RULE_GROUP": (lambda pair: create_firewall(pair)[2], DESCRIPTIONS, TAGS),
    "WEB_ACL": (lambda pair: create_firewall(pair)[3], DESCRIPTIONS, TAGS),
}


def top_level(fields):
    return {field.replace("[", ".").split(".")[0] for field in fields}


@pytest.mark.parametrize("kind", KINDS)
def test_each_field_is_copied_retained_or_a_conflict(pair, kind):
    create, (field, local_value, aws_value), (other_field, other_value) = KINDS[kind]
    object_id = create(pair)
    aws = Document(PlaintextClient(pair.aws.cluster), kind, object_id)
    local = Document(pair.admin, kind, object_id)
    original = aws.get(other_field)
    assert pair.run().effects[object_id] == "created"

    local.set(field, local_value)
    aws.set(other_field, other_value)
    report = pair.migrate()
    assert (local.get(field), local.get(other_field)) == (local_value, other_value)
    item = report.items[object_id]
    assert (item["effect"], top_level(item["fields"]), top_level(item["retained"])) == ("changed", {other_field}, {field})
    assert field in report.message(object_id, "local-change-retained")
    report = pair.run()
    assert report.effects[object_id] == "unchanged", report.text

    aws.set(field, aws_value)
    aws.set(other_field, original)
    for report in (pair.migrate(status=1), pair.run()):
        assert report.effects[object_id] == "failed" and field in report.message(object_id, "changed-on-both-sides")
        assert (local.get(field), local.get(other_field)) == (local_value, other_value)
    assert pair.migrate("--overwrite").effects[object_id] == "changed"
    assert (local.get(field), local.get(other_field) or None) == (aws_value, original or None)

    # The same change on both sides is no conflict, and becomes the base of the next comparison.
    local.set(field, local_value)
    aws.set(field, local_value)
    assert pair.run().effects[object_id] == "unchanged"
    aws.set(field, aws_value)
    assert pair.run().effects[object_id] == "changed" and local.get(field) == aws_value


@pytest.mark.parametrize("kind", ["USAGE_PLAN", "STAGE", "DOMAIN_NAME", "REST_API"])
def test_a_deletion_on_either_side_is_not_repeated_or_undone(pair, kind):
    object_id = KINDS[kind][0](pair) if kind in KINDS else pair.aws.api_id
    local = Document(pair.admin, kind, object_id)
    pair.migrate()
    local.delete()
    for report in (pair.migrate(), pair.run()):
        assert report.effects[object_id] == "skipped" and "local-change-retained" in report.text and not local.exists()
    assert pair.migrate("--overwrite").effects[object_id] == "created"
    Document(PlaintextClient(pair.aws.cluster), kind, object_id).delete()
    pair.migrate("--overwrite")
    assert local.exists()


def test_a_deployed_fix_is_retained_until_it_is_overwritten(pair):
    assert pair.run().status == 0
    pair.local.protect_admin()
    pair.aws.set_stage(description="aws")
    item = pair.migrate().items[pair.stage_id]
    pair.expect(403, path="/prod/admin")
    assert (item["fields"], item["retained"]) == (["description"], ["deploymentId"])

    pair.aws.add_route("new")
    pair.aws.deploy()
    assert "deploymentId" in pair.migrate(status=1).message(pair.stage_id, "changed-on-both-sides")
    pair.expect(403, path="/prod/admin")
    assert pair.run("--overwrite").status == 0
    pair.expect(200, path="/prod/new")
    pair.expect(200, path="/prod/admin")


def test_another_stage_does_not_replace_the_editable_definition_of_a_fix(pair):
    pair.aws.deploy("test")
    pair.migrate()
    pair.local.protect_admin()
    pair.aws.add_route("new")
    pair.aws.deploy("test")
    pair.migrate(status=1).message(f"{pair.aws.api_id}/test", "local-changes")
    pair.local.deploy()
    pair.expect(403, path="/prod/admin")


@pytest.mark.parametrize("is_automatic", [True, False])
def test_a_deployed_fix_of_an_http_api_is_retained(pair, is_automatic):
    def deploy_stage(client):
        if not is_automatic:
            client.create_deployment(**api, StageName="prod")

    aws = pair.aws.cluster.client("apigatewayv2")
    local = pair.local.cluster.client("apigatewayv2")
    api = {"ApiId": aws.create_api(Name="http", ProtocolType="HTTP")["ApiId"]}
    backend = {"IntegrationUri": f"{pair.aws.cluster.endpoint}/readyz", "IntegrationMethod": "GET", "PayloadFormatVersion": "1.0"}
    target = "integrations/" + aws.create_integration(**api, IntegrationType="HTTP_PROXY", **backend)["IntegrationId"]
    aws.create_route(**api, RouteKey="GET /admin", Target=target)
    aws.create_stage(**api, StageName="prod", AutoDeploy=is_automatic)
    deploy_stage(aws)
    pair.local.api_id = api["ApiId"]
    stage_id = f"{api['ApiId']}/prod"
    pair.migrate()
    pair.expect(200, path="/prod/admin")
    local.update_route(**api, RouteId=local.get_routes(**api)["Items"][0]["RouteId"], AuthorizationType="AWS_IAM")
    deploy_stage(local)
    report = pair.migrate()
    pair.expect(403, path="/prod/admin")
    assert report.items[stage_id]["retained"] == ["deploymentId"]
    aws.create_route(**api, RouteKey="GET /new", Target=target)
    deploy_stage(aws)
    pair.migrate(status=1).message(stage_id, "changed-on-both-sides")
    pair.expect(403, path="/prod/admin")
    pair.migrate("--overwrite")
    pair.expect(200, path="/prod/new")


def test_an_authority_that_was_removed_from_a_trust_store_here_stays_removed(pair, tmp_path):
    edge = Edge(pair.aws.cluster, tmp_path)
    name = new_domain_name()
    trusted, removed, added = (edge.new_authority(one).pem for one in ("trusted", "removed", "added"))
    edge.apply(("TrustStore", "clients", {"certificates": trusted, "uri": "s3://stores/clients.pem"}))
    arn = import_certificate(pair.aws.cluster.client("acm"), edge.authority.issue(name))
    pair.aws.client.create_domain_name(domainName=name, regionalCertificateArn=arn, mutualTlsAuthentication={"truststoreUri": "s3://stores/clients.pem"})
    pair.proxy.objects["/stores/clients.pem"] = trusted + removed
    [store_id] = [item["id"] for item in pair.migrate().items.values() if item["kind"] == "TrustStore"]
    store = Document(pair.admin, "TRUST_STORE", store_id)
    store.set("certificates", trusted)
    assert "certificates" in pair.migrate().message(store_id, "local-change-retained")
    pair.proxy.objects["/stores/clients.pem"] += added
    pair.migrate(status=1).message(store_id, "changed-on-both-sides")
    assert store.get("certificates").count("BEGIN") == 1
    pair.migrate("--overwrite")
    assert store.get("certificates").count("BEGIN") == 3


def test_usage_is_copied_alone(pair):
    plan = pair.aws.create_plan("prod", quota={"limit": 100, "period": "DAY"})
    exhausted, disabled, deleted = (pair.aws.create_key(plan) for _ in range(3))
    pair.migrate()
    pair.aws.set_key(disabled, enabled="false")
    pair.local.delete_key(deleted)
    pair.aws.protect_admin()
    new = pair.aws.create_key(plan)
    pair.proxy.usage[f"/usageplans/{plan}/usage"] = {key["id"]: lambda _: [100, 0] for key in (exhausted, deleted, new)}
    report = pair.migrate("--usage-only")
    assert report.effects == {f"{plan}/{exhausted['id']}": "created", plan: "skipped"}
    assert "lacks 2 of its keys" in report.message(plan, "usage-not-copied")
    pair.expect(429, exhausted)
    pair.expect(200, disabled)
    pair.expect(403, new, deleted)
    pair.expect(200, path="/prod/admin")
