"""The URLs at which functions are reached: an API's endpoint, but no function URL."""

import urllib.parse

from harness import archive, error_of, eventually, request, start_cluster
from lambda_support import create_function
from production_cluster import manual_commands


def test_no_function_has_a_url(cluster):
    client = cluster.client("lambda")
    function = create_function(client)
    name = function["FunctionName"]
    assert client.list_function_url_configs(FunctionName=name)["FunctionUrlConfigs"] == []
    for operation in (client.get_function_url_config, client.update_function_url_config, client.delete_function_url_config):
        assert error_of(operation, FunctionName=name)[:2] == (404, "ResourceNotFoundException")
    assert error_of(client.list_function_url_configs, FunctionName="missing")[:2] == (404, "ResourceNotFoundException")
    status, _, message = error_of(client.create_function_url_config, FunctionName=name, AuthType="NONE")
    assert status == 400 and f"--protocol-type HTTP --target '{function['FunctionArn']}'" in message


def test_with_the_manuals_setting_a_redirect_stays_in_its_api(tmp_path):
    code = 'exports.handler = async (event) => event.rawPath == "/home" ? "home" : { statusCode: 302, headers: { location: "/home" } };'
    with start_cluster(tmp_path / "dev.log", "--control-nodes", "1", "--data-nodes", "1") as cluster:
        gateway = cluster.ready["gateway"][0]
        (command,) = manual_commands("deploy/docs/run-your-application.md", "--execute-api-url", {"http://execute-api.localhost:8080": "URL"})
        cluster.cli(*command.replace("URL", gateway.replace("127.0.0.1", "execute-api.localhost")).split()[1:])
        arn = create_function(cluster.client("lambda"), Code={"ZipFile": archive({"index.js": code})})["FunctionArn"]
        endpoint = cluster.client("apigatewayv2").create_api(Name="site", ProtocolType="HTTP", Target=arn)["ApiEndpoint"]

        def get(url):
            # Not every system resolves subdomains of localhost.
            parts = urllib.parse.urlsplit(url)
            return request(gateway + parts.path, headers={"Host": parts.netloc})

        def check():
            location = get(f"{endpoint}/login").headers["location"]
            assert get(urllib.parse.urljoin(endpoint, location)).body == b"home"

        eventually(check)
