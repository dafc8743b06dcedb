"""A function's metrics in the console. The scenario is in console_function_metrics.cjs."""

import pytest
from browser_support import run_in_browser
from lambda_support import create_function, invoke


@pytest.mark.slow
def test_a_functions_page_shows_its_metrics_and_leads_to_an_alarm(cluster):
    client = cluster.client("lambda")
    name = create_function(client)["FunctionName"]
    for event in [{}, {}, {"fail": "on purpose"}]:
        invoke(client, name, event)
    run_in_browser("console_function_metrics.cjs", url=cluster.ready["console"][0], name=name)
    alarm = cluster.cli("alarm", "get", name)
    assert (alarm["metricName"], alarm["dimensions"]) == ("Errors", {"FunctionName": name})
    cluster.cli("alarm", "delete", name, "--yes")
