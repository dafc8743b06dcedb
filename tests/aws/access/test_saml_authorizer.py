"""deploy/examples/saml-authorizer."""

import base64
import subprocess
import sys
from datetime import UTC, datetime, timedelta

import pytest
from function_support import (
    EXAMPLES,
    create_function,
    publish_layer,
    python_layer,
    read_tree,
)
from harness import start_cluster

signxml = pytest.importorskip("signxml")
etree = pytest.importorskip("lxml.etree")

EXAMPLE = EXAMPLES / "saml-authorizer"
ASSERTION = """<saml:Assertion xmlns:saml="urn:oasis:names:tc:SAML:2.0:assertion" ID="{id}" Version="2.0" IssueInstant="{start}">
<saml:Issuer>{issuer}</saml:Issuer>
<saml:Subject><saml:NameID>{subject}</saml:NameID><saml:SubjectConfirmation Method="urn:oasis:names:tc:SAML:2.0:cm:bearer">
<saml:SubjectConfirmationData NotOnOrAfter="{confirmed}" Recipient="{recipient}"/></saml:SubjectConfirmation></saml:Subject>
<saml:Conditions NotBefore="{start}" NotOnOrAfter="{end}">
<saml:AudienceRestriction><saml:Audience>{audience}</saml:Audience></saml:AudienceRestriction></saml:Conditions>
</saml:Assertion>"""
TRUSTED = {"issuer": "urn:idp", "audience": "urn:api", "recipient": "urn:app"}


def create_provider(directory, name):
    key, certificate = directory / f"{name}.key", directory / f"{name}.pem"
    command = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=idp", "-keyout", key, "-out", certificate]
    subprocess.run(command, capture_output=True, check=True)
    return {"key": key.read_bytes(), "cert": certificate.read_text()}


def in_hours(hours):
    return (datetime.now(UTC) + timedelta(hours=hours)).strftime("%Y-%m-%dT%H:%M:%SZ")


def assertion(provider, **changes):
    fields = TRUSTED | {"id": "a", "subject": "user-1", "start": in_hours(-2), "end": in_hours(2), "confirmed": in_hours(2)}
    root = etree.fromstring(ASSERTION.format_map(fields | changes))
    signer = signxml.XMLSigner(c14n_algorithm=signxml.CanonicalizationMethod.EXCLUSIVE_XML_CANONICALIZATION_1_0)
    return etree.tostring(signer.sign(root, **provider) if provider else root)


def test_only_a_valid_assertion_is_authorized(tmp_path):
    provider = create_provider(tmp_path, "idp")
    with start_cluster(tmp_path / "dev.log", env={"PYTHONPATH": ""}) as cluster:
        client = cluster.client("lambda")
        layer = publish_layer(client, "signxml", python_layer("signxml", "lxml", "cryptography", "certifi", "_cffi_backend"))
        files = read_tree(EXAMPLE / "function") | {"idp.pem": provider["cert"]}
        variables = {f"SAML_{name.upper()}": value for name, value in TRUSTED.items()}
        settings = {"Runtime": f"python3.{sys.version_info.minor}", "Handler": "authorizer.handler", "MemorySize": 128}
        create_function(client, "saml-authorizer", files, variables, Layers=[layer], **settings)
        cluster.cli("api", "import", EXAMPLE / "openapi.yaml")
        cluster.cli("api", "deploy", "saml", "--stage", "prod")
        api_id = cluster.cli("api", "get", "saml")["id"]

        def call(document):
            return cluster.invoke(api_id, "/prod/whoami", headers={"Authorization": b"SAML " + base64.b64encode(document)})

        valid = assertion(provider)
        assert call(valid).body == call(valid.replace(b"user-1", b"user<!---->-1")).body == b"user-1"
        unsigned = assertion(None, id="b", subject="admin")
        invalid = {
            "altered": valid.replace(b"user-1", b"admin"),
            "expired": assertion(provider, end=in_hours(-1)),
            "expired confirmation": assertion(provider, confirmed=in_hours(-1)),
            "early": assertion(provider, start=in_hours(1)),
            "other key": assertion(create_provider(tmp_path, "other")),
            "unsigned": unsigned,
            "wrapped": unsigned.replace(b"</saml:Assertion>", valid + b"</saml:Assertion>"),
            "not XML": b"text",
        } | {name: assertion(provider, **{name: "urn:other"}) for name in TRUSTED}
        assert {name: call(document).status for name, document in invalid.items()} == dict.fromkeys(invalid, 401)
