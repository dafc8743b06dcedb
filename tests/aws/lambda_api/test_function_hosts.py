"""How changes of functions reach the data nodes, and what clients see if no data node runs functions."""

import json
import signal
import threading

from harness import eventually, request
from lambda_support import code, create_function, definition, deploy
from secure_cluster import start_control_nodes, start_data_node


def test_disabled_functions_are_reported(tmp_path):
    with start_control_nodes(tmp_path, "--plaintext") as nodes:
        key = nodes.create_user("ci", "deployer")
        client = nodes.client("lambda", key)
        function = create_function(client)
        name = {"FunctionName": function["FunctionName"]}
        assert function["State"] == "Active"

        # A leader that has just started does not know yet which data nodes are connected.
        def has_reason():
            assert "--limits-functions" in client.get_function_configuration(**name).get("StateReason", "")

        eventually(has_reason)
        with start_data_node(nodes) as node:
            api_id = deploy(nodes.client("apigateway", key), definition(function["FunctionArn"]))
            assert "not enabled on any data node" in client.get_function(**name)["Configuration"]["StateReason"]
            for _ in range(3):
                assert request(f"{node.urls['http']}/prod/pets/7", headers={"Host": f"{api_id}.execute-api.localhost"}).status == 502

            def is_logged_once():
                assert (tmp_path / "data.log").read_text().count("functions are disabled on this data node") == 1

            eventually(is_logged_once)
        with start_data_node(nodes, "--limits-functions=1"):

            def has_no_reason():
                assert "StateReason" not in client.get_function_configuration(**name)

            eventually(has_no_reason)


def test_changes_return_after_the_data_node_serves_them(tmp_path):
    with start_control_nodes(tmp_path, "--plaintext") as nodes, start_data_node(nodes, "--limits-functions=4") as node:
        key = nodes.create_user("ci", "deployer")
        client = nodes.client("lambda", key)
        name = {"FunctionName": create_function(client, Publish=True)["FunctionName"]}
        alias = client.create_alias(**name, Name="live", FunctionVersion="1")
        api_id = deploy(nodes.client("apigateway", key), definition(alias["AliasArn"]))

        def served_after(operation, **arguments):
            """Pauses the data node during the start of a change, and returns its first response after the change."""
            node.process.send_signal(signal.SIGSTOP)
            resumed = threading.Event()

            def resume():
                resumed.set()
                node.process.send_signal(signal.SIGCONT)

            threading.Timer(0.2, resume).start()
            operation(**name, **arguments)
            assert resumed.is_set()
            response = request(f"{node.urls['http']}/prod/pets/7", headers={"Host": f"{api_id}.execute-api.localhost"})
            return json.loads(response.body) if response.status == 200 else response.status

        assert served_after(client.update_alias, Name="live", FunctionVersion="$LATEST")["version"] == "$LATEST"
        assert served_after(client.update_function_code, ZipFile=code("two"))["code"] == "two"
        assert served_after(client.update_function_configuration, Environment={"Variables": {"COLOR": "red"}})["color"] == "red"
        other = {"Qualifier": "live", "StatementId": "other"}
        assert served_after(client.add_permission, **other, Action="lambda:InvokeFunction", Principal="s3.amazonaws.com") == 500
        assert served_after(client.remove_permission, **other) == 500
        assert served_after(client.add_permission, **other, Action="lambda:InvokeFunction", Principal="*")["code"] == "two"
        assert served_after(client.delete_alias, Name="live") == 500
        assert served_after(client.delete_function) == 500


def test_deleted_alias_does_not_fall_back_to_the_latest_code(cluster, apigateway):
    client = cluster.client("lambda")
    name = {"FunctionName": create_function(client, Publish=True)["FunctionName"]}
    api_id = deploy(apigateway, definition(client.create_alias(**name, Name="live", FunctionVersion="1")["AliasArn"]))
    assert cluster.invoke(api_id, "/prod/pets/7").status == 200
    client.delete_alias(**name, Name="live")
    client.delete_function(**name, Qualifier="1")
    assert cluster.invoke(api_id, "/prod/pets/7").status == 500
