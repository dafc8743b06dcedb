"""Two teams deploy the same examples with OpenTofu, the SAM CLI, the CDK and osls."""

import contextlib
import re

import pytest
from aws_team_support import Member, start_data_node
from deployed import backend
from function_support import loopback_only
from harness import Cluster, eventually
from secure_cluster import start_control_nodes
from stack_clients import (
    CdkProject,
    SamProject,
    ServerlessProject,
    expect_message,
    printed_url,
)
from terraform_example import check_created, check_destroyed, example
from terraform_stack import PROVIDER_VERSIONS, find_tofu

pytestmark = pytest.mark.slow

# Data sources that list what the caller sees.
LISTS = """
data "aws_lambda_functions" "all" {}
data "aws_iam_roles" "all" {}
data "aws_cloudwatch_log_groups" "all" {}
data "aws_api_gateway_api_keys" "all" {}
output "visible" {
  value = [data.aws_lambda_functions.all.function_names, data.aws_iam_roles.all.names,
           data.aws_cloudwatch_log_groups.all.log_group_names, data.aws_api_gateway_api_keys.all.items[*].name]
}
"""


def test_two_teams_apply_the_terraform_example(tmp_path):
    tofu = find_tofu(PROVIDER_VERSIONS[-1])
    with start_control_nodes(tmp_path, count=2) as nodes, contextlib.ExitStack() as stack, backend({"orders": []}) as orders:
        gateway = Cluster({"management": nodes.endpoints, "gateway": [start_data_node(stack, nodes).urls["http"]]})
        members, projects, outputs = {}, {}, {}
        for team in ("alpha", "omega"):
            members[team] = Member(nodes, team)
            projects[team] = example(tofu, tmp_path / team, nodes.endpoints[-1], **members[team].environment)
            for file in projects[team].directory.glob("*.tf"):
                file.write_text(re.sub(r'(name += "/?)(pets|orders|gateway|gold|alice)', rf"\1{team}-\2", file.read_text()))
            outputs[team] = projects[team].apply()
            nodes.cli("vpc-link", "set", f"{team}-orders", "--team", team, "--target", orders.address)
        for team, other in [("alpha", "omega"), ("omega", "alpha")]:
            eventually(lambda team=team: check_created(gateway, outputs[team]))
            (projects[team].directory / "lists.tf").write_text(LISTS)
            plan = projects[team].run("plan")
            assert "without changing any real infrastructure" in " ".join(plan.split()), plan
            assert f'"{team}-alice"' in plan and other not in plan
            (projects[team].directory / "lists.tf").unlink()
        projects["alpha"].destroy()
        check_destroyed(members["alpha"].client)
        projects["omega"].assert_empty_plan()
        check_created(gateway, outputs["omega"])


@pytest.mark.parametrize("project_type", [SamProject, CdkProject, ServerlessProject])
@loopback_only
def test_two_teams_deploy_with_one_bootstrap_stack(tmp_path, monkeypatch, addon_env, project_type):
    monkeypatch.setenv("SLUICE_ADDON_DIR", addon_env["SLUICE_ADDON_DIR"])
    with start_control_nodes(tmp_path) as nodes, contextlib.ExitStack() as stack:
        start_data_node(stack, nodes)
        platform = project_type(tmp_path / "platform", Member(nodes, "platform", has_team=False).environment)
        platform.bootstrap()
        if project_type is SamProject:
            platform.run("package", "--resolve-s3")
        urls = []
        for team in ("alpha", "omega"):
            project = project_type(tmp_path / team, Member(nodes, team).environment)
            project.assumes_roles = False
            for file in filter(lambda path: path.is_file(), project.directory.iterdir()):
                file.write_text(re.sub(r'hello(?=-(sam|cdk))|(?<="service": ")hello', team, file.read_text()))
            urls.append(printed_url(project.deploy()))
            expect_message(urls[-1], "Hello")
        project.run(*project.delete)
        expect_message(urls[1], 403, 404)
        expect_message(urls[0], "Hello")
