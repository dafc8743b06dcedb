"""A restore names the credentials that it revives, and can leave them revoked."""

import json
import subprocess
import uuid

import pytest
from admin_grpc import PlaintextClient
from harness import SLUICE
from lambda_support import unique
from protection_support import proxy, rest_api, start_backend
from tls_support import Edge, certificate_id, outcome


class Incident:
    """Saves a state with five keys and a client certificate. Then makes a mistake in a stage, and revokes all but one key."""

    def __init__(self, cluster, directory, backend_url):
        self.cluster, self.admin, self.edge = cluster, PlaintextClient(cluster), Edge(cluster, directory)
        self.api = rest_api(cluster, {"GET /a": {"apiKeyRequired": True, **proxy(backend_url)}, "GET /open": proxy(backend_url)})
        self.names = {fate: unique(fate) for fate in ("rotated", "disabled", "deleted", "removed", "untouched")}
        self.values = {fate: uuid.uuid4().hex for fate in self.names}
        keys = [("ApiKey", name, {"value": self.values[fate], "enabled": True}) for fate, name in self.names.items()]
        self.edge.apply(*keys, ("UsagePlan", self.api.name, {"apiStages": [{"api": self.api.name, "stage": "prod"}], "keys": list(self.names.values())}))
        authority = self.edge.new_authority("clients")
        self.certificate = authority.issue("client")
        self.domain = self.edge.domain(trust={"certificates": authority.pem}, mappings=[{"apiId": self.api.id, "stage": "prod"}])
        self.backup = str(directory / "backup")
        cluster.cli("cluster", "backup", self.backup)
        self.revision = self.admin.revision()["number"]

        self.api.set("description=mistake")
        self.values["new value"] = cluster.cli("key", "rotate", self.names["rotated"], "--overlap", "0s")["value"]
        cluster.cli("key", "disable", self.names["disabled"])
        cluster.cli("key", "delete", self.names["deleted"], "--yes")
        cluster.cli("plan", "remove-key", self.api.name, self.names["removed"], "--yes")
        self.edge.apply(("TrustStore", certificate_id(self.domain), {"certificates": authority.pem, "revocationLists": authority.revocation_list(self.certificate)}))
        self.serial = f"{self.certificate.certificate.serial_number:x}"

    def source(self, kind):
        return [self.backup] if kind == "file" else ["--to", self.revision]

    def valid(self):
        self.admin.wait_until_served()
        valid = {fate for fate, value in self.values.items() if self.api.call(headers={"x-api-key": value}).status == 200}
        status = outcome(lambda: self.edge.get(self.domain, "/open", context=self.edge.context(self.certificate)))
        return valid | ({"certificate"} if status == 200 else set())

    def assert_named(self, text):
        for expected in (self.names["rotated"], self.names["disabled"], self.names["deleted"], self.names["removed"], self.serial):
            assert expected in text
        assert self.names["untouched"] not in text


@pytest.fixture
def incident(cluster, tmp_path):
    with start_backend() as backend:
        yield Incident(cluster, tmp_path, backend.url)


@pytest.mark.parametrize("kind", ["revision", pytest.param("file", marks=pytest.mark.slow)])
def test_a_restore_names_what_it_revives_before_and_after_its_confirmation(cluster, incident, kind):
    command = [SLUICE, "--control", cluster.ready["admin"][0], "cluster", "restore", *incident.source(kind)]
    unconfirmed = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    assert unconfirmed.returncode == 2
    incident.assert_named(unconfirmed.stderr)
    assert incident.valid() == {"untouched", "new value"}
    incident.assert_named(str(cluster.cli("cluster", "restore", *incident.source(kind), "--yes")["warnings"]))
    assert incident.valid() == {"untouched", "rotated", "disabled", "deleted", "removed", "certificate"}


@pytest.mark.parametrize("kind", ["file", pytest.param("revision", marks=pytest.mark.slow)])
def test_a_restore_can_retain_revocations(cluster, incident, kind):
    result = cluster.cli("cluster", "restore", *incident.source(kind), "--retain-revocations", "--yes")
    incident.assert_named(str(result["retainedRevocations"]))
    assert result["warnings"] == []
    assert incident.valid() == {"untouched", "new value"}
    assert cluster.cli("stage", "get", incident.api.name, "prod")["description"] == "protected"
    assert cluster.cli("key", "get", incident.names["rotated"], "--show-value")["value"] == incident.values["new value"]


def test_undoing_a_restore_with_the_flag_does_not_keep_what_that_restore_revived(cluster, incident):
    replaced = cluster.cli("cluster", "restore", *incident.source("revision"), "--yes")["replaced"]["number"]
    result = cluster.cli("cluster", "restore", "--to", str(replaced), "--retain-revocations", "--yes")
    assert result["retainedRevocations"]["items"] == []
    assert incident.valid() == {"untouched", "new value"}


def test_a_replaced_authority_is_retained_only_if_it_is_known_to_be_the_later_one(cluster, incident):
    incident.edge.apply(("TrustStore", certificate_id(incident.domain), {"certificates": incident.edge.new_authority("new").pem}))
    replaced = cluster.cli("cluster", "restore", *incident.source("revision"), "--retain-revocations", "--yes")["replaced"]["number"]
    assert "certificate" not in incident.valid()
    cluster.cli("cluster", "restore", *incident.source("revision"), "--yes")
    undone = cluster.run("cluster", "restore", "--to", str(replaced), "--retain-revocations", "--yes")
    assert undone.returncode == 1 and "either version may be the revoked one" in undone.stderr


def test_a_revision_number_undoes_a_later_change_that_data_nodes_do_not_receive(cluster):
    name = unique("alarm")
    alarm = {"Namespace": "AWS/ApiGateway", "MetricName": "Count", "Statistic": "Sum", "Period": 60, "EvaluationPeriods": 1}
    dimensions = [{"Name": "ApiName", "Value": "pets"}]
    cloudwatch = cluster.client("cloudwatch")
    cloudwatch.put_metric_alarm(AlarmName=name, Threshold=1, ComparisonOperator="GreaterThanThreshold", Dimensions=dimensions, **alarm)
    revision = cluster.cli("key", "create", unique("key"))["revision"]["number"]
    cloudwatch.delete_alarms(AlarmNames=[name])
    cluster.cli("cluster", "restore", "--to", str(revision), "--yes")
    assert [found["AlarmName"] for found in cloudwatch.describe_alarms(AlarmNames=[name])["MetricAlarms"]] == [name]


def test_undoing_a_restore_brings_back_the_changes_without_a_revision(cluster):
    revision = cluster.cli("key", "create", unique("key"))["revision"]["number"]
    draft = cluster.cli("api", "create", unique("draft"))["id"]
    replaced = cluster.cli("cluster", "restore", "--to", str(revision), "--yes")["replaced"]["number"]
    assert cluster.run("api", "get", draft).returncode == 1
    cluster.cli("cluster", "restore", "--to", str(replaced), "--yes")
    assert cluster.cli("api", "get", draft)["id"] == draft


@pytest.mark.parametrize("source", ["revision", pytest.param("file", marks=pytest.mark.slow)])
def test_a_restore_names_the_access_that_a_detached_or_deleted_plan_regains(cluster, incident, source):
    plan = incident.api.name
    cluster.cli("plan", "detach", plan, incident.api.name, "prod", "--yes")
    command = [SLUICE, "--control", cluster.ready["admin"][0], "cluster", "restore", *incident.source(source)]
    preview = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    assert f"usage plan {plan} for stage prod" in preview.stderr
    retained = cluster.cli("cluster", "restore", *incident.source(source), "--retain-revocations", "--yes")["retainedRevocations"]
    assert f"usage plan {plan} for stage prod" in str(retained)
    assert incident.valid() == set()

    cluster.cli("plan", "delete", plan, "--yes")
    result = cluster.cli("cluster", "restore", *incident.source(source), "--retain-revocations", "--yes")
    assert incident.names["untouched"] in str(result["retainedRevocations"])
    assert incident.valid() == set()


def test_a_restore_names_a_returning_stage_policy_and_overlapping_value(cluster, incident):
    api, key, user, policy = incident.api.name, incident.names["untouched"], unique("user"), unique("policy")
    iam = cluster.client("iam")
    allow = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "execute-api:Invoke", "Resource": "*"}]}
    arn = iam.create_policy(PolicyName=policy, PolicyDocument=json.dumps(allow))["Policy"]["Arn"]
    iam.create_user(UserName=user)
    iam.attach_user_policy(UserName=user, PolicyArn=arn)
    cluster.cli("api", "deploy", api, "--stage", "debug")
    revision = incident.admin.revision()["number"]
    iam.detach_user_policy(UserName=user, PolicyArn=arn)
    cluster.cli("stage", "delete", api, "debug", "--yes")
    cluster.cli("key", "rotate", key, "--overlap", "1h")
    warnings = str(cluster.cli("cluster", "restore", "--to", revision, "--yes")["warnings"])
    for expected in (f"policies of IAM user {user}", f"brings back stage debug of API {api}", f"a replaced value of API key {key}"):
        assert expected in warnings


def test_a_restore_names_the_deleted_objects_and_former_owners_that_return(cluster, incident):
    api, role, team, store = incident.api.name, unique("role"), unique("team"), certificate_id(incident.domain)
    closed, moved = (rest_api(cluster, {"GET /a": proxy("http://127.0.0.1:9")}).name for _ in range(2))
    cluster.cli("iam", "role", "create", role)
    cluster.cli("team", "create", team)
    cluster.cli("team", "assign", team, f"api/{moved}")
    cluster.cli("api", "set", api, "disableExecuteApiEndpoint=true")
    cluster.cli("api", "deploy", api, "--stage", "prod")
    revision = incident.admin.revision()["number"]
    cluster.cli("iam", "role", "delete", role, "--yes")
    cluster.cli("api", "delete", closed, "--yes")
    cluster.cli("domain", "delete", incident.domain, "--yes")
    cluster.cli("team", "assign", "none", f"api/{moved}")
    cluster.cli("trust-store", "set", store, "--chain-source", "STORE")
    warnings = str(cluster.cli("cluster", "restore", "--to", revision, "--retain-revocations", "--yes")["warnings"])
    for deleted in (f"IAM role {role}", f"API {closed}", f"domain {incident.domain}"):
        assert f"brings back the deleted {deleted}" in warnings
    for expected in (f"IAM callers, the API {moved}", "which no client can reach now", "accept intermediate authorities"):
        assert expected in warnings
