"""Applies configuration files to the control nodes of `secure_cluster`."""

import json


def document(kind, name, **spec):
    return {"kind": kind, "name": name, "spec": spec}


def write(directory, *documents):
    path = directory / "objects.yaml"
    path.write_text("\n---\n".join(map(json.dumps, documents)))
    return path


def apply(nodes, *documents, operator=None):
    """Returns the effect on each object."""
    return effects(nodes.cli("apply", "-f", write(nodes.directory, *documents), operator=operator))


def effects(result):
    return [item["effect"] for item in result["items"]]


def failure(nodes, *arguments, operator=None):
    """Returns the output of a command that must fail."""
    done = nodes.run(*arguments, operator=operator)
    assert done.returncode != 0, done.stdout
    return done.stdout + done.stderr


def rejection(nodes, *documents, operator=None):
    return failure(nodes, "apply", "-f", write(nodes.directory, *documents), operator=operator)


def default_credential(url, **account):
    """Returns the objects that make `main` the default credential."""
    key = {"accessKeyId": "MAINKEY", "secretAccessKey": "main-secret", "sessionToken": "main-token"}
    credential = document("Credential", "main", endpoints={"*": url}, **key)
    return [document("Account", "account", defaultCredential="main", **account), credential]


def rest_api(name, integration, **stage):
    """Returns an API with the method `GET /` and the stage `prod`."""
    method = {"methodIntegration": integration, "methodResponses": {"200": {"statusCode": "200"}}}
    return document("RestApi", name, resources={"/": {"methods": {"GET": method}}}, stages={"prod": {"deploy": True, **stage}})
