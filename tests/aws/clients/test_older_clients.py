"""`sluice env`, and clients that use version 2 of the AWS SDK for JavaScript, which ignores AWS_ENDPOINT_URL."""

import json
import os
import subprocess
from pathlib import Path

import pytest
from function_support import loopback_only
from harness import SLUICE, archive, eventually
from lambda_support import create_function, invoke
from moto_support import start_moto
from production_cluster import start_production

SERVICE = {
    "service": "notes",
    "frameworkVersion": "3",
    "provider": {"name": "aws", "runtime": "nodejs18.x"},
    "functions": {"list": {"handler": "index.handler", "events": [{"http": "GET /notes"}]}},
}
OUTSIDE_CALLS = """
const S3 = require("aws-sdk/clients/s3"), SQS = require("aws-sdk/clients/sqs");
exports.handler = async () => {
  const [s3, sqs] = [new S3(), new SQS()];
  await s3.createBucket({ Bucket: "older-sdk" }).promise();
  const { QueueUrl } = await sqs.createQueue({ QueueName: "older" }).promise();
  await sqs.sendMessage({ QueueUrl: QueueUrl.replace(/^http:..[^/]+/, "https://sqs.us-east-1.amazonaws.com"), MessageBody: "sent" }).promise();
  return {
    message: (await sqs.receiveMessage({ QueueUrl }).promise()).Messages[0].Body,
    link: s3.getSignedUrl("getObject", { Bucket: "older-sdk", Key: "a" }),
    explicit: new SQS({ endpoint: "http://127.0.0.1:9" }).endpoint.port,
  };
};
"""


def programs():
    return Path(os.environ.get("OLD_NODE_CLIENTS") or pytest.skip("OLD_NODE_CLIENTS is not set"))


def shell(cluster, directory, script, **variables):
    """Runs a script after `sluice env`, in a shell that has only the cluster's credentials."""
    own = {name: value for name, value in cluster.environment.items() if name.startswith("SLUICE_") or "KEY" in name}
    environment = {"PATH": os.environ["PATH"], "HOME": str(directory), "AWS_EC2_METADATA_DISABLED": "true", "SLS_TELEMETRY_DISABLED": "1"}
    command = ["bash", "-ec", f'eval "$("$0" env)"; {script}', SLUICE]
    done = subprocess.run(command, cwd=directory, env=environment | own | variables, capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_env_names_the_cluster_and_no_secret(production, tmp_path):
    member, home = production.member(), tmp_path / "a user's \"home\""
    home.mkdir()
    script = 'eval "$("$0" env)"; node -p "JSON.stringify(process.env)"'
    seen = json.loads(shell(member, home, script, NODE_OPTIONS="--no-warnings"))
    assert seen["AWS_ENDPOINT_URL"] in production.ready["management"]
    assert (seen["AWS_REGION"], seen["AWS_CA_BUNDLE"], seen["NODE_EXTRA_CA_CERTS"]) == ("us-east-1", *[str(production.ca_file)] * 2)
    assert seen["NODE_OPTIONS"].startswith("--no-warnings ") and seen["NODE_OPTIONS"].count("--require") == 1
    assert not any(secret in str(member.cli("env")) for secret in (member.key["secretAccessKey"], member.key["accessKeyId"]))


@pytest.mark.slow
@loopback_only
def test_serverless_3_and_a_bundled_sdk_reach_the_cluster(tmp_path, addon_env):
    project, tools = tmp_path / "project", programs()
    project.mkdir()
    (project / "serverless.json").write_text(json.dumps(SERVICE))
    (project / "index.js").write_text("exports.handler = async () => ({ statusCode: 200, body: 'notes' });")
    with start_moto() as moto, start_production(tmp_path, moto, addon_env) as cluster:
        shell(cluster, project, f"{tools}/sls deploy")
        (api,) = cluster.client("apigateway").get_rest_apis()["items"]

        def serves():
            assert cluster.invoke(api["id"], "/dev/notes").body == b"notes"

        eventually(serves)
        shell(cluster, project, f"{tools}/sls remove")
        assert cluster.client("apigateway").get_rest_apis()["items"] == []

        command = [tools / "esbuild", "--bundle", "--minify", "--platform=node"]
        bundle = subprocess.run(command, input=OUTSIDE_CALLS, cwd=tools.parents[1], capture_output=True, text=True, timeout=120, check=True).stdout
        client = cluster.client("lambda")
        _, result = invoke(client, create_function(client, Code={"ZipFile": archive({"index.js": bundle})})["FunctionName"])
        assert (result.get("message"), result.get("explicit")) == ("sent", 9), result
        assert result["link"].startswith(f"{moto}/older-sdk/a?") and "X-Amz-Signature" in result["link"]
