"""A portal's reference follows the imported file, and its samples are short enough to read."""

import json

import pytest
from browser_support import run_in_browser

pytest.importorskip("joserfc")
from portal_support import import_api, publish


@pytest.mark.slow
def test_operations_follow_the_file_and_a_sample_starts_with_the_required_fields(cluster, tmp_path):
    schema = {"type": "object", "required": ["to"], "properties": {name: {"type": "string"} for name in ["cc", "to", "subject"]}}

    def operation(summary, **members):
        return {"summary": summary, "tags": ["Emails"], "responses": {"200": {"description": "ok"}}, **members}

    send = operation("Send", requestBody={"content": {"application/json": {"schema": schema}}})
    paths = {"/emails": {"post": send, "get": operation("List")}, "/drafts": {"delete": operation("Discard"), "put": operation("Store")}}
    file = tmp_path / "emails.json"
    file.write_text(json.dumps({"openapi": "3.0.1", "info": {"title": "emails", "version": "1"}, "paths": paths}))
    _, site, published = publish(cluster, import_api(cluster, file))
    assert [one["summary"] for item in published["paths"].values() for one in item.values()] == ["Send", "List", "Discard", "Store"]
    bodies = run_in_browser("portal_reference_browser.cjs", origin=site.origin())
    assert bodies == [{"to": "string"}, {"cc": "string", "to": "string", "subject": "string"}]
